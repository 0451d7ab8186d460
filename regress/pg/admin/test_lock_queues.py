"""Every later request waits behind one that is in a lock's queue, so no administrator's call may
stay there. docs/internals/locks.md lists the locks."""
import time

import pytest
import release
from lock_queues import (EACH_EDITION, JOB, PAUSE, PROTECT, PURGE, STILL_WAITING, SWEEP, Change,
                         installed)
from program import wait_until
from scene import Background, owner
from sql_edition import SqlServer

CLAIM = f"oplog_metadata_upsert('n', 'job', 1, '{owner(1)}')"
CLAIMS = f"""oplog_metadata_upsert_many('n',
    '[{{"key": "a", "epoch": 1}}, {{"key": "b", "epoch": 1}}]', '{owner(1)}')"""
GRANT = f"delegation_grant('n', 'job', '{owner(1)}', 60000, 30000)"


@pytest.fixture(name="server", scope="module")
def server_for_both_editions():
    with SqlServer(extension=True) as server:
        yield server


@pytest.fixture
def version():
    return None


@pytest.fixture
def db(server, edition, version):
    with installed(server, edition, version) as database:
        yield database


@pytest.mark.parametrize("edition, call, statement, removal", [
    ("extension", JOB, "CALL job()", SWEEP),
    ("extension", CLAIM, "DO {body}", PURGE),
    pytest.param("extension", CLAIM, f"SELECT {{call}}, {PAUSE}", SWEEP, marks=pytest.mark.long),
    pytest.param("sql", JOB, "CALL job()", SWEEP, marks=pytest.mark.long),
    pytest.param("sql", CLAIM, "DO {body}", PURGE, marks=pytest.mark.long)],
    ids=["call", "do", "select", "sql-call", "sql-do"])
def test_the_floor_rises_beside_a_statement_that_has_claimed(db, call, statement, removal):
    db.leave_old_key()
    job = db.pause_after(call, statement)
    assert db.ask(removal) == 1
    db.resume()
    assert job.get() == "done"
    # The key was claimed before the floor rose, so its lower epoch holds.
    assert db.ask(f"SELECT fence_check('n', 'job', 1, '{owner(1)}')")
    assert db.ask("SELECT fence_acquire('n', 'old', 0)->>'epoch'") == "8"


@pytest.mark.parametrize("rule", ["'unfenced'", "'required', shard_space => 's'"])
def test_a_procedure_cannot_commit_a_claim_that_a_new_rule_has_overtaken(db, rule):
    db.ask("SELECT shard_space_create('s', 4)")
    job = db.pause_after(JOB)
    db.ask(f"SELECT fence_namespace_set('n', {rule})")
    db.resume()
    assert job.get() == "ZF012"
    assert db.ask("SELECT count(*) FROM report") == db.ask("SELECT count(*) FROM oplog_status") == 0


@pytest.mark.parametrize("statement", [f"DO $$ BEGIN PERFORM {CLAIM}; END $$",
                                       f"BEGIN; SELECT {CLAIM}; COMMIT"], ids=["do", "block"])
def test_a_claim_cannot_commit_if_its_namespace_is_bound_while_it_writes(db, statement):
    db.ask("SELECT shard_space_create('s', 4)")
    blocker = db.connect()
    with blocker.transaction():
        blocker.execute("LOCK fence_internal.record IN SHARE MODE")
        claim = db.start(statement)
        db.ask("SELECT fence_namespace_set('n', 'required', shard_space => 's')")
    assert claim.get() == "ZF012"


@pytest.mark.parametrize("call, change", [
    pytest.param(CLAIMS, SWEEP, id="sweep", marks=pytest.mark.every_build),
    pytest.param(GRANT, PURGE, id="purge", marks=pytest.mark.long),
    pytest.param(GRANT, "SELECT delegation_scope_set('files', 'external')", id="scope")])
def test_a_change_waits_for_a_slow_statement_outside_the_queue(db, call, change):
    db.leave_old_key()
    db.ask(f"SELECT {GRANT}")  # A database's first grant blocks the others until it commits.
    job = db.pause_after(call)
    for limit in "lock_timeout", "fence.commit_wait":
        hasty = db.connect()
        hasty.execute(f"SET fence.commit_wait = '1h'; SET {limit} = 300")
        assert Background(hasty.execute, change).get() == "55P03"
    db.observer.execute(f"ALTER DATABASE {db.database} SET fence.commit_wait = '1h'")
    changing = db.start(change, waits_for="Extension")
    db.ask("SELECT fence_acquire('n', 'healthy', 60000)")
    db.ask(f"SELECT delegation_grant('n', 'healthy', '{owner(2)}', 60000, 30000)")
    db.resume()
    assert (job.get(), changing.get()) == ("done", "done")


@pytest.mark.parametrize("edition, version", [
    pytest.param(edition, version, marks=() if version == "0.5.0" else pytest.mark.long)
    for edition, first in [("extension", 0), ("sql", 1)] for version in release.VERSIONS[first:5]])
def test_an_upgrade_that_meets_a_dump_gives_up(db, edition):
    script = db.server.script.read_text() if edition == "sql" else "ALTER EXTENSION fence UPDATE"
    session = db.connect(user=db.installer)
    with db.dump():
        for setting, limit in ("50ms", "50ms"), ("0", "2s"):
            session.execute(f"SET lock_timeout = '{setting}'")
            upgrade = Background(session.execute, script)
            assert upgrade.get() == "55P03"
            assert f"lock timeout of {limit}" in upgrade.error.diag.message_primary
            assert "repeat the upgrade" in upgrade.error.diag.message_hint
    with session.transaction():
        session.execute(script)
        assert db.ask("SHOW lock_timeout", by=session) == "0"


@pytest.mark.long
@EACH_EDITION
@pytest.mark.parametrize("version", [release.LAST])
def test_an_upgrade_gives_up_behind_an_open_grant(db):
    with db.observer.transaction():
        db.ask("SELECT fence_grant_reader('app')")
        assert Background(db.upgrade).get() == "55P03"
    db.upgrade()


@STILL_WAITING
@EACH_EDITION
@pytest.mark.every_build
def test_a_change_of_protection_waits_in_tries(db, edition):
    unprotect = "SELECT fence_unprotect('{}')"
    waiting = {"new": PROTECT, "again": PROTECT, "ended": unprotect,
               "warns": "SELECT fence_protect_mode('{}', 'warn')",
               "opens": "SELECT fence_protect_columns('{}', NULL, 'anyone')",
               "mended": "SELECT fence_internal.protect_partitions('{}')" if edition == "sql"
               else "SELECT fence_internal.complete_triggers('{}'::regclass, false)"}
    changes = {**waiting, "cancelled": unprotect, "hasty": "SET lock_timeout = 1;" + unprotect,
               "patient": "SET lock_timeout = '1h';" + unprotect,
               "timed": "SET statement_timeout = 5500;" + unprotect,
               # The server starts no timer here, as if it had reported only the lock's timeout.
               "untimed": "DO $$BEGIN SET statement_timeout = 1; PERFORM fence_unprotect('{}');"
                          " END$$"}
    for table in changes:
        db.observer.execute(f"CREATE TABLE {table}(n int) PARTITION BY LIST (n);"
                            f" CREATE TABLE {table}_a PARTITION OF {table} FOR VALUES IN (1);"
                            f" CREATE TABLE {table}_b PARTITION OF {table} DEFAULT;"
                            + (PROTECT.format(table) if table != "new" else ""))
    db.observer.execute("DROP TRIGGER fence_truncate ON mended_a;"
                        " DROP TRIGGER fence_truncate ON mended_b")
    writer, began = db.connect(), time.monotonic()
    with writer.transaction():
        writer.execute(f"LOCK {', '.join(f'{table}_b' for table in changes)} IN ROW EXCLUSIVE MODE")
        calls = {table: Change(db, change.format(table)) for table, change in changes.items()}
        assert calls["hasty"].get() == "55P03"
        assert "repeat the call" in calls["hasty"].error.diag.message_hint
        calls["cancelled"].wait_until_in("PgSleep")
        assert time.monotonic() - began >= 5
        wait_until(lambda: calls["cancelled"].session.cancel() or calls["cancelled"].done())
        assert {calls[table].get() for table in ("cancelled", "timed", "untimed")} == {"57014"}
        for event in "PgSleep", "relation", "PgSleep":
            calls["new"].wait_until_in(event)
        for table in waiting:  # A failed try has released the parent and the other partition.
            assert Change(db, f"BEGIN; LOCK ONLY {table}, {table}_a IN ROW EXCLUSIVE MODE;"
                              " COMMIT").get() == "done"
    for table in waiting:
        assert (calls[table].get(), calls[table].reports) == ("done", ["LOG", "WARNING"]), table
    assert (calls["patient"].get(), calls["patient"].reports) == ("done", ["LOG"])
    with db.observer.transaction():
        db.ask(PROTECT.format("new"))
        assert db.ask("SHOW lock_timeout") == "0"


@STILL_WAITING
@pytest.mark.long
@pytest.mark.parametrize("edition", ["sql"])  # The extension keeps triggers that are right.
def test_the_second_of_two_migrations_lets_writers_pass_while_it_waits_for_a_reader(db):
    db.observer.execute("CREATE TABLE job()")
    first, reader = db.connect(), db.connect()
    reader.execute("BEGIN; TABLE job")
    first.execute("BEGIN;" + PROTECT.format("job"))
    second = db.start(PROTECT.format("job"))
    first.execute("COMMIT")
    assert Change(db, "BEGIN; LOCK job IN ROW EXCLUSIVE MODE; COMMIT").get() == "done"
    reader.execute("COMMIT")
    assert second.get() == "done"
