"""From the SQL edition to the extension, by migrations/pg/fence-from-sql-edition.sql."""
import time

import pytest
import release
from copies import outcome
from portable.sample import (AUDITOR, RELEASES, SUPERUSER, Database, acquire, append, assert_fenced,
                             assert_only_writers_lock, claim, new_database, old_strings,
                             writers_at_work)
from release import A, B
from replica import Replica
from scene import Background, wait_until
from sql_edition import APP, INSTALLER, SqlServer

EDITION = "SELECT fence_capabilities()->>'edition'"
WAITING = "SELECT pid FROM pg_stat_activity WHERE query ~ '^DO .fence' AND wait_event = '{}'"
each_version = pytest.mark.parametrize("old", release.marked([None, *RELEASES]), indirect=True)


@pytest.fixture(scope="module")
def server():
    with SqlServer(extension=True, conf={"shared_buffers": "16MB"}) as running:
        running.sql(f"ALTER ROLE {APP} SET idle_in_transaction_session_timeout = '1min';"
                    f"ALTER ROLE {APP} SET statement_timeout = '1min'")
        yield running


@pytest.fixture
def old(server, request):
    version = getattr(request, "param", None)
    with new_database(server, version=version) as database:
        yield database.fill(version)


def script_of(server):
    return server.build / "pg/fence-from-sql-edition.sql"


def attempt(database, user=SUPERUSER, **variables):
    return database.psql(user, script_of(database.server), **variables)


def move(database):
    """Every view is the same afterwards, but for the grant that replaces the installer's rights."""
    before = database.views()
    printed = attempt(database)
    assert "ERROR" not in printed and "WARNING" not in printed, printed
    assert_moved(database, before)


def assert_moved(database, before=None):
    assert database.ask(SUPERUSER, EDITION) == "extension"
    after = database.views()
    for rows in after.values():
        rows[:] = [row for row in rows if row != repr((INSTALLER, None, True))]
    assert after == (before or after)
    assert database.rows(SUPERUSER, "SELECT * FROM fence_verify() WHERE severity <> 'info'") == []
    # The installer is now a writer, which owns tables and has no timeouts.
    assert [one for one in database.findings(SUPERUSER)
            if one[1] not in (f"role {INSTALLER}", "setting fsync")] == []
    assert database.rows(SUPERUSER, "SELECT nspname FROM pg_namespace WHERE nspname ~ 'fence'"
                                    " ORDER BY 1") == [("fence",), ("fence_internal",)]


def assert_refused(database, words, **how):
    before = database.dump()
    printed = attempt(database, **how)
    assert all(word in printed for word in words), printed
    assert database.dump() == before
    return printed


@pytest.mark.long(but="None")
@each_version
def test_everything_is_kept_and_the_owners_go_on(old):
    with old.connect(APP) as db:
        check = "SELECT fence_check('orders', 'o-1', %s, %s)"
        assert db.execute(check, (7, A), prepare=True).fetchone() == (True,)
        move(old)
        assert db.execute(check, (7, A), prepare=True).fetchone() == (True,)
        assert outcome(db, append("o-1", 7, A, 12, "y")) == 12
        assert outcome(db, append("o-1", 7, A, 1)) == "ZF013"
        assert outcome(db, acquire("released"))["epoch"] == "7"
        assert outcome(db, acquire("new"))["epoch"] == "1"
    assert_fenced(old)
    assert_only_writers_lock(old)
    assert old.ask(APP, f"SELECT fence_release('orders', 'leased', 8, '{A}')") is True
    assert old.ask(APP, acquire("leased"))["epoch"] == "9"
    assert old.ask(APP, "SELECT current_setting('fence.evict_after')") == "700"
    assert old.findings("auditor") == old.findings(INSTALLER)
    assert old.ask(INSTALLER, "SELECT fence_unprotect('job')") == ""

    before = old.dump()
    assert "already has the extension" in attempt(old)
    assert old.dump() == before


@pytest.mark.long
def test_the_history_is_kept_with_a_release_that_waits_for_its_successor(old):
    campaign = f"SELECT fence_campaign('orders', 'turns', '{A}', 100, '{{}}')"
    history = "SELECT seq, cause, label, next_label FROM fence_history WHERE key = 'turns'"
    old.execute(INSTALLER, "SELECT fence_config('history_rows', 5)")
    old.execute(APP, campaign.format("a"))
    old.execute(APP, "SELECT fence_depose('orders', 'turns')")
    old.execute(APP, campaign.format("b"))
    wait_until(lambda: len(old.rows(APP, history)) == 2)
    old.execute(APP, f"SELECT fence_resign('orders', 'turns', '{A}')")
    move(old)

    old.execute(APP, campaign.format("c"))
    assert old.rows(APP, f"{history} AND seq > 0 ORDER BY seq") == [
        (1, "deposed", "a", None), (2, "expired", "b", "c")]
    assert old.ask(APP, "SELECT current_setting('fence.history_rows')") == "5"


@pytest.mark.long
def test_what_was_changed_after_the_setup_is_kept(old):
    old.execute(SUPERUSER, "CREATE ROLE gone; SELECT fence_grant_writer('gone');"
                           "DROP OWNED BY gone; DROP ROLE gone")
    old.execute(INSTALLER, f"""
        ALTER TABLE part RENAME a TO was_a; ALTER TABLE part RENAME b TO a;
        CREATE TABLE part_2 PARTITION OF part FOR VALUES IN (2);
        DROP TRIGGER fence_insert ON job; DROP TRIGGER fence_update ON job;
        CREATE TABLE dropped(id int PRIMARY KEY); SELECT fence_protect('dropped', 'n', '["id"]');
        DROP TABLE dropped;
        REVOKE EXECUTE ON FUNCTION fence_evict(text, text, bigint, text),
          fence_evict(text, text, bigint, uuid), fence_evict(text, bigint, bigint, text),
          fence_evict(text, bigint, bigint, uuid), fence_evict(text, uuid, bigint, text),
          fence_evict(text, uuid, bigint, uuid) FROM {APP};
        REVOKE EXECUTE ON FUNCTION fenced_remove(text, text, bigint, text, text) FROM {APP};
        REVOKE SELECT ON fenced_values FROM auditor;
        GRANT SELECT ON fence_grants TO auditor""")
    assert "ERROR" not in attempt(old, PGOPTIONS="-c fence.entry_partitions=3"
                                                 f" -c {old_strings(old.server)}"
                                                 " -c quote_all_identifiers=on")
    assert_moved(old)
    assert old.rows(APP, "SELECT relation::text, key_columns FROM fence_protected ORDER BY 1") == [
        ("\"Lea'der\"", []), ("job", ["id"]), ("part", ["a", "was_a"])]
    assert_fenced(old)
    assert old.ask(INSTALLER, "TRUNCATE part_2") == "ZF005"
    assert old.ask(APP, "SELECT count(*) FROM oplog_read('orders', 17)") == 0  # an overload
    assert old.ask(APP, f"SELECT fence_evict('orders', 'o-1', 7, '{A}')") == "42501"
    assert old.ask(APP, f"SELECT fenced_remove('orders', 'o-1', 7, '{A}', 'kept')") == "42501"
    assert old.ask("auditor", "SELECT count(*) FROM fenced_values") == "42501"
    assert old.ask("auditor", "SELECT count(*) FROM fence_grants") == 3


@pytest.mark.long
@pytest.mark.expects_in_log("not_asserted")
def test_the_settings_of_protected_tables_are_kept(old):
    old.execute(INSTALLER, """
        SELECT fence_protect_columns('job', '["v"]', 'anyone'), fence_protect_mode('job', 'warn');
        SELECT fence_protect_columns('part', '[]')""")
    old.execute(APP, "UPDATE job SET v = 5")
    before = old.settings()
    assert "ERROR" not in attempt(old)
    assert old.settings() == before and before[1][-1] is not None
    assert old.ask(INSTALLER, "SELECT fence_protect_mode('job', 'refuse')") == ""
    assert [old.ask(APP, f"UPDATE job SET v = {v} RETURNING v") for v in (5, 6)] == [5, "ZF005"]


@pytest.mark.long
def test_rows_that_a_trim_or_delete_had_to_leave_do_not_return(old):
    with old.connect(SUPERUSER) as locker, old.connect(APP) as db:
        locker.execute("BEGIN; SELECT FROM fence_internal.entry FOR SHARE;"
                       "SELECT FROM fence_internal.value FOR SHARE")
        db.execute(f"SELECT fenced_drop_prefix('orders', 'trimmed', 2, '{A}', 3)")
        db.execute(f"SELECT fenced_remove('orders', 'o-1', 7, '{A}', 'kept')")
        db.execute(f"SELECT fenced_delete('orders', 'again', 5, '{B}')")
        db.execute(claim("again", 6, A))
        locker.execute("ROLLBACK")
    hidden = "SELECT count(*) FROM fence_internal.entry WHERE key IN ('trimmed', 'again')"
    assert old.ask(SUPERUSER, hidden) == 2
    move(old)
    assert old.ask(APP, append("again", 6, A, 1)) == 1


@pytest.mark.long
def test_a_lease_keeps_what_is_left_of_it(old):
    old.execute(SUPERUSER, "UPDATE fence_internal.lease SET length_ms = 900")
    old.execute(APP, f"SELECT fence_renew('orders', 'o-1', 7, '{A}', 100)")
    wait_until(lambda: old.ask(APP, "SELECT count(*) FROM fence_leases") == 0)
    old.execute(APP, f"SELECT fence_renew('orders', 'leased', 8, '{A}', 600000)")
    left = "SELECT remaining_ms FROM fence_leases WHERE key = 'leased'"
    began, before = time.monotonic(), old.ask(APP, left)
    move(old)
    assert 0 < before - old.ask(APP, left) < (time.monotonic() - began) * 1000 + 100
    assert old.ask(APP, acquire("o-1"))["epoch"] == "8"
    assert old.ask(APP, "SELECT try_fence_acquire('orders', 'leased', 0)")["owned"] is False


@pytest.mark.long
@pytest.mark.expects_in_log("wal_level.* is insufficient")
def test_objects_of_users_are_named_and_not_dropped(old):
    objects = {
        "view public.report": "VIEW report AS TABLE oplog_status",
        "function public.leader()": "FUNCTION leader() RETURNS text RETURN fence_version()",
        "index public.by_key": "INDEX by_key ON job(fence_key(id, v))",
        "table fence.mine": "TABLE fence.mine(n int)",
        "function fence.helper()": "FUNCTION fence.helper() RETURNS int RETURN 1",
        "column r of table public.kept": "TABLE kept(r fence_leases)",
        "trigger tell on table fence_internal.entry": "TRIGGER tell BEFORE UPDATE ON"
        " fence_internal.entry FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()",
        "publication of table fence_internal.value in publication feed":
        "PUBLICATION feed FOR TABLE fence_internal.value"}
    old.execute(INSTALLER, ";".join(f"CREATE {one}" for one in objects.values()))
    printed = assert_refused(old, ["ZF012"])
    assert sorted(printed.partition("DETAIL:  ")[2].partition("\nHINT")[0].split("\n")) == sorted(
        objects)

    old.execute(INSTALLER, "DROP FUNCTION leader; DROP INDEX by_key; DROP TABLE kept;"
                           "ALTER TABLE fence.mine SET SCHEMA public; DROP FUNCTION helper;"
                           "DROP TRIGGER tell ON fence_internal.entry; DROP PUBLICATION feed")
    old.server.psql(SUPERUSER, "-1", "-c", "DROP VIEW report", "-f", script_of(old.server),
                    "-c", "CREATE VIEW report AS TABLE fence.oplog_status", database=old.name)
    assert_moved(old)
    assert old.ask(SUPERUSER, "SELECT count(*) FROM public.report") == 8


@pytest.mark.long
@each_version
def test_a_refusal_changes_nothing(old, server):
    assert_refused(old, ["42501", "superuser"], user=INSTALLER)
    assert_refused(old, ["ZF012", "SERIALIZABLE"],
                   PGOPTIONS="-c default_transaction_isolation=serializable")
    old.execute(INSTALLER, "ALTER TABLE part ALTER b DROP NOT NULL")
    assert_refused(old, ["ZF012", "cannot protect table public.part: key column b"])
    old.execute(INSTALLER, "CREATE OR REPLACE FUNCTION fence.fence_version() RETURNS text"
                           " RETURN '0.99.0'")
    assert_refused(old, ["ZF012", "does not know version 0.99.0"])
    with new_database(server, install=False) as empty:
        assert_refused(empty, ["ZF012", "does not have the SQL edition"])


@pytest.mark.long
def test_a_killed_move_changes_nothing(old, server):
    """It is held at its last step, when it has dropped the SQL edition."""
    old.execute(SUPERUSER, """
        CREATE FUNCTION hold() RETURNS event_trigger LANGUAGE plpgsql
          AS 'BEGIN PERFORM pg_sleep(60); END';
        CREATE EVENT TRIGGER hold ON ddl_command_end WHEN TAG IN ('DROP SCHEMA')
          EXECUTE FUNCTION hold()""")
    before = old.dump()
    moving = Background(attempt, old)
    wait_until(lambda: server.sql(WAITING.format("PgSleep")))
    server.sql("CHECKPOINT")
    server.kill9()
    moving.get()
    server.start()
    assert old.dump() == before
    old.execute(SUPERUSER, "DROP EVENT TRIGGER hold")
    move(old)
    assert_fenced(old)


@pytest.mark.long
@pytest.mark.parametrize("old", [None, *RELEASES[1:]], indirect=True)
def test_open_transactions_end_before_the_move(old, server):
    """Not from 0.2.0, whose upgrade drops a view that its waiters hold."""
    with old.connect(APP) as owner, old.connect(APP) as superseded, old.connect(APP) as waiter:
        owner.execute("BEGIN;" + append("trimmed", 2, A, 4, "in time"))
        superseded.execute(f"BEGIN; {append('o-1', 7, A, 13, 'late')}; UPDATE job SET v = 9")
        old.execute(APP, claim("o-1", 8, B))
        old.execute(INSTALLER, "SELECT fence_config('commit_wait', 300)")
        printed = assert_refused(old, ["55P03", "could not lock fence_internal.record"])
        assert all(str(db.info.backend_pid) in printed for db in (owner, superseded))

        old.execute(INSTALLER, "SELECT fence_config('commit_wait', 60000)")
        waiting = Background(waiter.execute, "SELECT fence_acquire('orders', 'leased', 0, 60000)")
        wait_until(lambda: old.ask(APP, "SELECT waiters FROM fence_leases"))
        moving = Background(attempt, old)
        wait_until(lambda: server.sql(WAITING.format("relation")))
        second = Background(attempt, old)
        assert Background(superseded.execute, "COMMIT").get() == "ZF001"
        owner.execute("COMMIT")
        assert waiting.get() == "57014"
        assert "ERROR" not in moving.get()
        assert "already has the extension" in second.get()
    assert old.ask(APP, "SELECT payload FROM oplog_read('orders', 'trimmed', 4)") == b"in time"
    assert old.ask(APP, "SELECT v FROM job") == 1
    assert old.ask(APP, append("o-1", 8, B, 13)) == 13


@pytest.mark.long
def test_an_old_snapshot_gives_no_superseded_write(old):
    with old.connect(APP) as db:
        db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        move(old)
        old.execute(APP, claim("o-1", 8, B))
        assert outcome(db, "SELECT count(*) FROM oplog_read('orders', 'o-1')") == 0  # as documented
        assert outcome(db, append("o-1", 7, A, 13)) == "ZF001"


@pytest.mark.long
@each_version
def test_under_traffic_no_write_is_lost_or_late(old):
    with writers_at_work(old) as errors:
        assert "ERROR" not in attempt(old)
    assert_moved(old)
    assert not {"ZF002", "ZF003", "ZF004", "ZF007", "ZF013"} & set(errors)


@pytest.mark.long
@pytest.mark.parametrize("options", [[], ["--no-owner", "--no-acl"]], ids=["same_roles", "bare"])
def test_dump_at_the_provider_restore_adopt_move(sql_server, server, options, tmp_path):
    with new_database(sql_server) as managed, new_database(server, install=False) as own:
        managed.fill().run(INSTALLER, "pg_dump", "-Fc", "-f", tmp_path / "dump")
        lost = managed.ask(APP, acquire("trimmed"))["epoch"]
        own.execute(SUPERUSER, AUDITOR)
        assert own.run(SUPERUSER, "pg_restore", *options, tmp_path / "dump") == (0, "")
        assert_refused(own, ["ZF007", "fence_adopt"])
        assert own.ask(SUPERUSER, "SELECT fence_adopt()") == 2
        own.execute(SUPERUSER, claim("again", 6, A))
        move(own)
        assert own.ask(APP, append("o-1", 7, A, 13)) == "ZF007"
        assert own.ask(APP, append("again", 6, A, 2)) == 2
        assert own.ask(APP, acquire("trimmed", 100))["code"] == "ZF016"
        assert own.ask(SUPERUSER, "SELECT fence_lineage_accept()") == 2
        assert int(own.ask(APP, acquire("trimmed", 100))["epoch"]) > int(lost)
        assert own.ask(APP, claim("o-1", 7, A)) == "ZF007"
        assert own.ask(APP, "SELECT fence_purge('orders', 0)") == "42501"
        assert own.ask(APP, claim("o-1", 8, B)) == 12


@pytest.mark.long
@pytest.mark.parametrize("accepted", [False, True])
def test_after_a_promotion(old, server, accepted):
    """Without fence_lineage_accept, the move is the first call on the promoted server."""
    standby = Replica(server, f"standby{accepted}", 5433).start()
    try:
        standby.promote()
        lost = int(old.ask(APP, acquire("trimmed"))["epoch"])
        new = Database(server, old.name, standby.port)
        if accepted:
            new.execute(INSTALLER, "SELECT fence_lineage_accept()")
        move(new)
        assert new.ask(APP, append("o-1", 7, A, 13)) == (13 if accepted else "ZF007")
        if not accepted:
            assert 30_000 < new.ask(APP, acquire("trimmed", 100))["remaining_ms"] <= 60_000
            new.execute(INSTALLER, "SELECT fence_lineage_accept()")
        assert int(new.ask(APP, acquire("trimmed", 100))["epoch"]) > lost
    finally:
        standby.stop()


@pytest.mark.long
def test_a_server_that_tells_the_installer_less_than_the_superuser(server):
    with new_database(server, install=False) as database:
        database.execute(SUPERUSER, "REVOKE EXECUTE ON FUNCTION pg_control_system,"
                                    " pg_current_wal_lsn FROM PUBLIC")
        server.install(database.name)
        move(database.fill())
        assert_fenced(database)
