"""fence_sweep with a clock, many keys or several connections. portable/test_sweep.py has the SQL
edition's cases of those that run only on the extension here."""
import contextlib
import json
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from databases import decoded, one, open_database
from log_file import new_writer
from places import AND_SQL_EDITION, NOT_ON_SQLITE, ON_POSTGRESQL, ON_SQLITE
from program import wait_until

AGE_MS, LEASE_MS, HOUR = 300, 100, 3_600_000
WRITER = new_writer()
MANY = json.dumps([f"other{n}" for n in range(70)])
CLAIMS = json.dumps([{"key": key, "epoch": 2} for key in json.loads(MANY)])
USES = {
    "renewal": "fence_renew({owner}, 3600000)",
    "batch": "fence_renew_many('{listed}', 3600000)",
    "append": "fenced_append({owner}, 0, 'p')",
    "put": "fenced_put({owner}, 'v', 'p')",
    "acquire": "fence_acquire('n', 'k', 3600000)",
    "claim": f"oplog_metadata_upsert('n', 'k', 1000, '{WRITER}')"}


@pytest.fixture(name="connect")
def connector(place):
    with contextlib.ExitStack() as opened:
        yield lambda: opened.enter_context(contextlib.closing(open_database(place)))


def sweep(database, age_ms=0, jobs=False):
    return decoded(database.call("fence_sweep", "n", age_ms, None, jobs))["removed"]


def acquire(database, key="k", lease_ms=0):
    """Returns the texts that USES needs."""
    taken = decoded(database.call("fence_acquire", "n", key, lease_ms))
    epoch, writer = taken["epoch"], taken["writer"]
    listed = {"namespace": "n", "key": key, "epoch": epoch, "writer": writer}
    return {"owner": f"'n', '{key}', {epoch}, '{writer}'", "listed": json.dumps([listed])}


def keys(database):
    return [key for key, in database.rows("SELECT key FROM oplog_status ORDER BY 1")]


def grow_old():
    time.sleep((AGE_MS + LEASE_MS) / 1000)


def ms_until_swept(database, event="1"):
    begin = time.monotonic()
    database.rows(f"SELECT {event}")
    wait_until(lambda: sweep(database, AGE_MS))
    return 1000 * (time.monotonic() - begin) + 2  # the database counts whole milliseconds


@AND_SQL_EDITION
def test_the_age_counts_from_the_last_event(database):
    for event, lasts_ms in (("fenced_delete({owner})", 0), ("fence_release({owner})", 0),
                            (f"fence_renew({{owner}}, {LEASE_MS})", LEASE_MS)):
        texts = acquire(database)
        grow_old()
        assert ms_until_swept(database, event.format(**texts)) >= lasts_ms + AGE_MS, event


@ON_SQLITE
def test_the_age_of_a_lease_restarts_in_a_copy(database, place, tmp_path):
    acquire(database, lease_ms=LEASE_MS)
    grow_old()
    database.rows("VACUUM INTO ?", path := str(tmp_path / "copy.db"))
    with contextlib.closing(open_database(("sqlite", path, place[2]))) as copy:
        assert ms_until_swept(copy) >= LEASE_MS + AGE_MS


@ON_POSTGRESQL
def test_the_age_of_a_lease_restarts_at_a_promotion(make_place):
    place = make_place(conf={"restore_command": "false"})
    with contextlib.closing(open_database(place)) as database:
        acquire(database, lease_ms=LEASE_MS)
    grow_old()
    place.server.stop()
    (place.server.data / "standby.signal").touch()
    place.server.start()
    place.server.sql("SELECT pg_promote()")
    with contextlib.closing(open_database(place)) as database:
        assert ms_until_swept(database) >= LEASE_MS + AGE_MS
        acquire(database)  # at an epoch that comes from the clock
        assert sweep(database) == 1


@AND_SQL_EDITION
def test_the_cursor_passes_each_key_once(database):
    names = sorted(f"{letter}{n}" for letter in "Za€" for n in range(84))
    database.rows(database.BEGIN)
    for number, key in enumerate(names):
        acquire(database, key, 0 if number % 2 else HOUR)
    database.rows("COMMIT")
    assert [decoded(database.call("fence_sweep", "n", age_ms, after))
            for age_ms, after in ((HOUR, names[1]), (HOUR, names[2]), (0, None), (0, names[249]))
            ] == [{"removed": 0, "next": names[251]}, {"removed": 0, "next": None},
                  {"removed": 125, "next": names[249]}, {"removed": 1, "next": None}]
    assert keys(database) == names[::2]


@NOT_ON_SQLITE
def test_a_key_stays_while_a_transaction_uses_it(database, connect):
    user = connect()
    user.call("oplog_metadata_upsert_many", "many", CLAIMS, WRITER)
    database.rows("SET lock_timeout = '5s'")  # it waits for no key
    assertion = "fence_assert({owner})"
    for use in (*USES.values(), assertion, "fence_depose('n', 'k')", "fence_lock('n', 'k')",
                "try_fence_lock('n', 'k')",
                f"fence_assert_many('many', '{MANY}', 2, '{WRITER}'), {assertion}"):
        texts = acquire(user)
        user.rows("BEGIN")
        user.rows("SELECT " + use.format(**texts))
        assert sweep(database) == 0, use
        user.rows("ROLLBACK")
        assert sweep(database) == 1, use


@ON_POSTGRESQL
def test_a_claim_that_is_too_large_for_the_lock_table_is_not_waited_for(database, connect):
    database.rows("SELECT fence_release({owner})".format(**acquire(database, "0")))
    user = connect()
    with user.connection.transaction():
        user.call("oplog_metadata_upsert_many", "n",
                  json.dumps([{"key": str(n), "epoch": 2} for n in range(5000)]), WRITER)
        assert sweep(database) == 0


@NOT_ON_SQLITE
def test_a_role_needs_execute_and_sweeps_only_what_it_may_write(database, place):
    role = "sweeper_" + one(database, "SELECT current_database()")
    place.server.sql(f"CREATE ROLE {role} LOGIN")
    database.call("fence_grant_writer", role, "n")
    database.call("fence_grant_reader", role)
    acquire(database)
    with contextlib.closing(open_database(("postgresql", f"{place[1]} user={role}"))) as sweeper:
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            sweep(sweeper)
        database.rows(f"GRANT EXECUTE ON FUNCTION fence_sweep TO {role}")
        assert sweep(sweeper) == 1
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            sweeper.call("fence_sweep", "m", 0, None)
    assert database.rows("SELECT severity, object FROM fence_doctor()"
                         " WHERE problem ~ 'fence_sweep'") == [("info", f"role {role}")]


def test_a_waiter_for_a_record_lock_keeps_waiting(database, connect):
    database.call("delegation_grant", "n", "k", WRITER, 300_000, 0)
    acquire(database)
    with ThreadPoolExecutor() as pool:
        waiter = pool.submit(connect().call, "delegation_grant", "n", "k", new_writer(), 30_000,
                             30_000)
        wait_until(lambda: waiter.done() or database.rows("SELECT 1 FROM delegation_waiters"))
        assert sweep(database) == 1
        database.call("delegation_release_all", WRITER)
        assert "token" in decoded(waiter.result())


@contextlib.contextmanager
def paused_sweep(connect, statement, lock):
    """Runs the statement until it needs that lock, which is released at the end."""
    blocker, sweeper = connect(), connect()
    blocker.rows("BEGIN")
    blocker.rows(lock)
    with ThreadPoolExecutor() as pool:
        call = pool.submit(sweeper.rows, statement)
        try:
            pid = sweeper.connection.info.backend_pid
            wait_until(lambda: blocker.call("pg_blocking_pids", pid))
            yield blocker
        finally:
            blocker.rows("COMMIT")
        call.result()


@ON_POSTGRESQL
def test_a_key_stays_that_changes_after_the_sweep_has_chosen_it(database, connect):
    for use in USES.values():
        acquire(database, "first")
        texts = acquire(database)
        with paused_sweep(connect, "SELECT fence_sweep('n', 0, NULL)",
                          "LOCK fence_internal.record IN SHARE MODE") as owner:
            owner.rows("SELECT " + use.format(**texts))
        assert keys(database) == ["k"], use
        database.call("fence_depose", "n", "k")
        database.rows("SELECT fenced_delete({owner})".format(**acquire(database)))


@ON_POSTGRESQL
def test_commits_are_locked_out_only_if_the_floor_rises(database, connect):
    for key in "ab":
        acquire(database, key)
    database.call("fence_sweep", "n", 0, "a")
    committer = connect()
    committer.rows("BEGIN")
    committer.rows("LOCK fence_internal.namespace IN ROW SHARE MODE")
    database.rows("SET fence.commit_wait = 100")
    assert sweep(database) == 1
    acquire(database)
    with pytest.raises(psycopg.errors.LockNotAvailable):
        sweep(database)


@ON_POSTGRESQL
def test_behind_a_paused_sweep_another_gives_up_and_removes_nothing(database, connect):
    for key in "ab":
        acquire(database, key)
    database.rows("SET fence.commit_wait = 100")
    with paused_sweep(connect, "SELECT fence_sweep('n', 0, 'a'), pg_advisory_xact_lock(1)",
                      "SELECT pg_advisory_xact_lock(1)"):
        with pytest.raises(psycopg.errors.LockNotAvailable):
            sweep(database)
    assert keys(database) == ["a"]


@ON_POSTGRESQL
@pytest.mark.every_build
def test_a_key_goes_whole_or_not_at_all(database, connect):
    owner = acquire(database, lease_ms=HOUR)["owner"]
    database.rows(f"SELECT fence_finish({owner}, '9/')")
    database.call("fence_depose", "n", "k")

    def rows():
        return [one(database, f"SELECT count(*) FROM fence_internal.{table}")
                for table in ("record", "value", "lease", "handover", "history")]

    user = connect()
    for locked in "record", "value WHERE name = 'fence.tick'":
        with user.connection.transaction():
            user.rows(f"SELECT FROM fence_internal.{locked} FOR UPDATE")
            assert (sweep(database, jobs=True), rows()) == (0, [1, 2, 1, 1, 1])
    assert (sweep(database, jobs=True), rows()) == (1, [0] * 5)
