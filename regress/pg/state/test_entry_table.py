"""The table of entries where it is partitioned, or has row security. The conformance suite runs on
partitions as well, and test_batches.py on both."""
import subprocess

import psycopg
import pytest
from pg.locks import Database, outcome
from pghost import ServerError
from scene import owner

KEYS = [f"key{number}" for number in range(12)]


def fill(scene, partitions):
    scene.install_anew(partitions)
    for key in KEYS:
        scene.claim(1, key)
        scene.append(1, 1, key, key)


def findings(scene):
    return scene.observer.execute("SELECT object, problem FROM fence.fence_doctor()").fetchall()


# ---- partitions -------------------------------------------------------------------------

def test_entries_stand_where_the_server_looks_for_them(home):
    fill(home, 1)
    before = findings(home)
    fill(home, 3)
    assert findings(home) == before
    assert home.ask("SELECT count(DISTINCT tableoid) FROM fence_internal.entry") == 3
    for key in KEYS:
        assert home.ask("SELECT payload FROM fence_internal.entry WHERE key = %s", key) == key.encode()
    for table in "entry", "entry_1":
        for write in "DELETE FROM {}", "TRUNCATE {}", "UPDATE {} SET key = 'moved'":
            assert outcome(home.observer.execute, write.format(f"fence_internal.{table}")) == "ZF005"
        assert outcome(home.ask, "SELECT fence.fence_protect(%s, 'n', key => 'a')", f"fence_internal.{table}") == "ZF012"


@pytest.mark.parametrize("change", ["ALTER TABLE fence_internal.entry DETACH PARTITION {}",
                                    "ALTER TABLE {} ADD CHECK (idx < 2)", "CREATE INDEX ON {}((idx + 1))"])
def test_partition_that_is_not_as_made_is_not_taken_for_a_log(home, change):
    fill(home, 3)
    part = home.ask("SELECT tableoid::regclass::text FROM fence_internal.entry WHERE key = 'key0'")
    home.connect().execute(change.format(part))
    assert [outcome(home.append, 1, 2, key="key0"), outcome(home.claim, 2, "key0"), outcome(home.log, "key0")] == ["ZF012"] * 3
    assert home.ask("SELECT count(*) FROM fence.fence_verify() WHERE object LIKE 'table fence_internal.entry%%'") == 1


@pytest.mark.parametrize("change", ["ALTER TABLE fence_internal.entry ADD CHECK (idx < 2)",
                                    "CREATE INDEX ON fence_internal.entry((idx + 1))",
                                    "CREATE TRIGGER more AFTER UPDATE ON fence_internal.entry FOR EACH ROW"
                                    " EXECUTE FUNCTION suppress_redundant_updates_trigger()"])
def test_what_partitions_have_from_their_table_is_repaired_there(home, change):
    fill(home, 2)
    before = findings(home)
    home.observer.execute(change)
    home.observer.execute(home.ask("SELECT string_agg(repair, ';') FROM fence_internal.own_table_faults()"))
    assert findings(home) == before


@pytest.mark.parametrize("dumped, options, restored, whole", [
    (3, [], 3, True), (1, [], 4, True), (3, ["--load-via-partition-root"], 1, True), (3, [], 1, False), (4, [], 2, False)])
def test_restore_is_adopted_only_where_the_entries_have_found_their_tables(server, home, dumped, options, restored, whole):
    fill(home, dumped)
    dump = server.run("pg_dump", *options, home.server.name)
    copy = Database(server)
    copy.sql("DROP EXTENSION fence")
    subprocess.run(["psql", "-Xq", copy.name], input=dump, text=True, check=True,
                   env={**server.environment(), "PGOPTIONS": f"-c fence.entry_partitions={restored}"})
    assert (copy.sql("SELECT count(*) FROM fence.oplog_entries") == str(len(KEYS))) == whole
    if whole:
        assert copy.sql("SELECT fence.fence_adopt()") == "2"
        assert copy.sql("SELECT entry_partitions FROM fence_internal.lineage WHERE generation = 2") == str(restored)
    else:
        with pytest.raises(ServerError, match=f"fence.entry_partitions={dumped}"):
            copy.sql("SELECT fence.fence_adopt()")
    copy.drop()


@pytest.mark.parametrize("table", ["entry", "record"])
def test_table_that_another_extension_has_taken_over_takes_no_write(home, table):
    """Known by Citus's internal trigger, and by no other. Citus itself is served: regress/pg/citus."""
    home.claim(1)
    home.observer.execute("CREATE FUNCTION queue_truncate() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';"
                          f" CREATE TRIGGER shell AFTER TRUNCATE ON fence_internal.{table} EXECUTE FUNCTION queue_truncate();"
                          " UPDATE pg_trigger SET tgisinternal = true WHERE tgname = 'shell'")
    assert home.append(1, 1, by=home.connect()) == 1
    home.observer.execute("ALTER FUNCTION queue_truncate RENAME TO citus_truncate_trigger")
    with pytest.raises(psycopg.Error, match=f"fence_internal.{table} is managed by another extension"):
        home.append(1, 2, by=home.connect())


def test_keys_are_not_distributed_without_citus(home):
    with pytest.raises(psycopg.Error, match="Citus is not installed") as refused:
        home.ask("SELECT fence.fence_distribute()")
    assert refused.value.sqlstate == "ZF012"


# ---- row security -----------------------------------------------------------------------

@pytest.fixture(name="bound")
def session_under_a_policy(home):
    role, session = home.writer_role("n")
    home.claim(1)
    home.secure_rows(role, "length(payload) < 4")
    return session


@pytest.mark.parametrize("partitions", [1, 2])
def test_policy_binds_whom_it_would_bind_in_an_insert(home, partitions):
    home.install_anew(partitions)
    role, writer = home.writer_role("n")
    home.claim(1)
    home.append(1, 1, "long", by=writer)
    home.observer.execute("ALTER TABLE fence_internal.entry ENABLE ROW LEVEL SECURITY")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="Grant the role USAGE on its schema"):
        home.append(1, 2, by=writer)
    home.secure_rows(role, "length(payload) < 4")
    assert home.append(1, 2, by=writer) == 2
    assert outcome(home.append, 1, 3, "long", by=writer) == "42501"
    assert home.append(1, 3, "long") == 3
    home.observer.execute("ALTER POLICY appends ON fence_internal.entry WITH CHECK (idx = 5)")
    home.observer.execute("VACUUM FULL fence_internal.entry")
    assert [outcome(home.append, 1, idx, "long", by=writer) for idx in (4, 5)] == ["42501", 5]
    assert [idx for idx, _, _ in home.log()] == [1, 2, 3, 5]


def test_right_to_insert_is_no_way_round_the_fence(home, bound):
    assert outcome(bound.execute, f"INSERT INTO fence_internal.entry VALUES (1, 1, 'n', '{home.key}', 'p')") == "ZF005"


def test_policy_may_ask_other_tables(home, bound):
    home.observer.execute("CREATE TABLE open AS SELECT 2 AS idx; GRANT SELECT ON open TO PUBLIC;"
                          " ALTER POLICY appends ON fence_internal.entry WITH CHECK"
                          " (EXISTS (SELECT FROM open WHERE open.idx = entry.idx) OR idx > (SELECT max(idx) + 1 FROM open))")
    assert [outcome(home.append, 1, idx, by=bound) for idx in (1, 2, 3, 4)] == ["42501", 2, "42501", 4]


def test_row_that_an_open_transaction_has_taken_back_is_not_waited_for(home, bound):
    bound.execute("BEGIN")
    home.append(1, 1, by=bound)
    home.ask("SELECT fence.fenced_drop_prefix('n', %s, 1, %s, 1)", home.key, owner(1), by=bound)
    assert home.without_waiting(home.append, 1, 1, by=home.connect(user=bound.info.user)) == 1
    home.without_waiting(home.connect().execute, "REINDEX TABLE fence_internal.record")


def test_owner_who_was_frozen_under_a_policy_holds_nobody_up_and_is_refused(home, bound):
    bound.execute("BEGIN")
    home.append(1, 1, "old", by=bound)
    home.without_waiting(home.claim, 2, by=home.connect())
    home.without_waiting(home.append, 2, 1, "new", by=home.connect(user=bound.info.user))
    assert outcome(bound.execute, "COMMIT") == "ZF001"
    assert home.log() == [(1, 2, "new")]


def test_rule_is_no_way_round_a_policy(home, bound):
    home.observer.execute("ALTER EVENT TRIGGER fence_triggers DISABLE")
    home.observer.execute("CREATE RULE swallow AS ON INSERT TO fence_internal.entry DO INSTEAD NOTHING")
    assert outcome(home.append, 1, 1, "long", by=bound) == "ZF012"


def test_refusal_by_a_policy_does_not_log_the_writer(server, home, bound):
    home.claim(987654)
    append = home.append_sql(987654, 1, "'long'")
    assert outcome(bound.execute, append) == "42501"
    home.observer.execute("ALTER POLICY appends ON fence_internal.entry WITH CHECK (key = current_setting('app.tenant'))")
    assert outcome(bound.execute, append) == "42704"
    bound.execute("SET row_security = off")
    assert outcome(bound.execute, append) == "42501"
    assert owner(987654) not in server.log()
