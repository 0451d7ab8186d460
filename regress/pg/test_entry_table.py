"""The table of entries where it is partitioned, or has row security. The conformance suite runs on
partitions as well, and test_batches.py on both."""
import subprocess

import psycopg
import pytest
from locks import Database, outcome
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


@pytest.mark.parametrize("dumped, options, restored", [(3, [], 3), (1, [], 4), (3, ["--load-via-partition-root"], 1)])
def test_dump_takes_all_partitions_along(server, home, dumped, options, restored):
    fill(home, dumped)
    dump = server.run("pg_dump", *options, home.server.name)
    copy = Database(server)
    copy.sql("DROP EXTENSION fence")
    subprocess.run(["psql", "-Xq", "-v", "ON_ERROR_STOP=1", copy.name], input=dump, text=True, check=True,
                   env={**server.environment(), "PGOPTIONS": f"-c fence.entry_partitions={restored}"})
    assert copy.sql("SELECT count(*) FROM fence.oplog_entries") == str(len(KEYS))
    assert copy.sql("SELECT count(DISTINCT tableoid) FROM fence_internal.entry") == str(restored)
    copy.drop()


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
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="needs USAGE on its schema"):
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
    """Nor behind an append of that very row which failed before the guard saw it."""
    direct = f"INSERT INTO fence_internal.entry VALUES (1, 1, 'n', '{home.key}', 'p')"
    assert outcome(bound.execute, direct) == "ZF005"
    for begin, end in ("BEGIN", "ROLLBACK"), ("BEGIN; SAVEPOINT s", "ROLLBACK TO s"):
        home.observer.execute(f"REVOKE INSERT ON fence_internal.entry FROM {bound.info.user}")
        bound.execute(begin)
        assert outcome(home.append, 1, 1, by=bound) == "42501"
        bound.execute(end)
        home.observer.execute(f"GRANT INSERT ON fence_internal.entry TO {bound.info.user}")
        assert outcome(bound.execute, direct) == "ZF005"
    assert home.log() == []


def test_owner_who_was_frozen_under_a_policy_holds_nobody_up_and_is_refused(home, bound):
    bound.execute("BEGIN")
    home.append(1, 1, "old", by=bound)
    home.without_waiting(home.claim, 2, by=home.connect())
    home.without_waiting(home.append, 2, 1, "new", by=home.connect(user=bound.info.user))
    assert outcome(bound.execute, "COMMIT") == "ZF001"
    assert home.log() == [(1, 2, "new")]


@pytest.mark.parametrize("body", ["RETURN NULL", "NEW.payload := 'x'; RETURN NEW", "NEW.epoch := 9; RETURN NEW"])
def test_entry_that_a_trigger_drops_or_changes_is_not_acknowledged(home, bound, body):
    home.observer.execute(f"CREATE FUNCTION meddle() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN {body}; END$$;"
                          " CREATE TRIGGER meddle BEFORE INSERT ON fence_internal.entry FOR EACH ROW EXECUTE FUNCTION meddle()")
    assert outcome(home.append, 1, 1, by=bound) == "ZF012"
    assert home.ask("SELECT count(*) FROM fence_internal.entry") == 0


def test_refusal_by_a_policy_does_not_log_the_writer(server, home, bound):
    home.claim(987654)
    assert outcome(bound.execute, home.append_sql(987654, 1, "'long'")) == "42501"
    assert owner(987654) not in server.log()
