"""What only the SQL edition's fence_history can get wrong. conformance/lease has the rules."""
import pytest
import release
from portable.sample import claim, new_database
from release import A, B
from scene import Background, wait_until
from sql_edition import APP, INSTALLER

HOUR = 3_600_000
ROWS = "SELECT key, seq, cause, label, next_label FROM fence_history ORDER BY key, seq"
KEPT = "SELECT key FROM fence_internal.released ORDER BY key"


def take(key, writer, label, lease_ms=HOUR):
    return f"SELECT fence_campaign('orders', '{key}', '{writer}', {lease_ms}, '{label}');"


def resign(key, writer=A):
    return f"SELECT fence_resign('orders', '{key}', '{writer}');"


def hold_for_a_minute(database, *keys):
    database.execute(APP, "".join(take(key, A, "a") for key in keys))
    database.execute(INSTALLER, "UPDATE fence_internal.handover SET at = at - interval '1 min'")


@pytest.fixture(name="database")
def empty_database(sql_server):
    with new_database(sql_server) as database:
        yield database


def test_what_a_release_keeps_goes_with_its_successor_a_purge_or_a_reset(database):
    hold_for_a_minute(database, "taken", "purged", "reset", "unkept", "unstored", "short")
    database.execute(INSTALLER, "UPDATE fence_internal.handover SET at = now() + interval '1 h'"
                                " WHERE key = 'short'")
    database.execute(APP, resign("taken") + resign("purged") + resign("unstored") + resign("short"))
    database.execute(APP, take("taken", B, "b"))
    database.execute(INSTALLER, "SELECT fence_config('history_rows', 0)")
    database.execute(APP, resign("unkept") + take("unstored", B, "b"))
    assert database.rows(INSTALLER, KEPT) == [("purged",)]
    assert database.rows(APP, ROWS) == [("purged", None, "released", "a", None),
                                        ("taken", 1, "released", "a", "b")]

    database.execute(INSTALLER, "SELECT fence_config('history_rows', 1), fence_purge('orders', 0)")
    database.execute(APP, resign("reset"))
    assert database.rows(INSTALLER, KEPT) == [("reset",)]
    database.execute(INSTALLER, "SELECT fence_test_reset()")
    assert database.rows(INSTALLER, KEPT) == []


@pytest.mark.parametrize("level", ["REPEATABLE READ", "SERIALIZABLE"])
def test_a_release_counts_a_renewal_that_its_snapshot_misses(database, level):
    database.execute(APP, take("k", A, "a", 100))
    database.execute(INSTALLER, "UPDATE fence_internal.handover SET at = at - interval '1 min'")
    wait_until(lambda: database.rows(APP, ROWS))
    with database.connect(APP) as owner:
        owner.execute(f"BEGIN ISOLATION LEVEL {level};" + resign("k"))
        database.execute(APP, f"BEGIN ISOLATION LEVEL {level};"
                              f" SELECT fence_renew('orders', 'k', 1, '{A}', {HOUR}); COMMIT")
        owner.execute("COMMIT")
    database.execute(APP, take("k", B, "b"))
    assert database.rows(APP, "SELECT cause, lease_ms FROM fence_history") == [("released", HOUR)]


def test_damaged_stale_and_locked_rows_stop_no_takeover(database):
    hold_for_a_minute(database, "k", "last", "stale")
    database.execute(APP, resign("k") + "SELECT fence_depose('orders', 'stale')")
    database.execute(INSTALLER, f"""
        SELECT fence_config('history_rows', 1);
        INSERT INTO fence_internal.history(namespace, key, seq, at, cause, epoch, evicted)
        VALUES ('orders', 'k', -5, 'infinity', 'released', 0, 0),
          ('orders', 'k', 1, now(), 'released', 0, 0),
          ('orders', 'last', {2**63 - 1}, now(), '?', 0, 0);
        INSERT INTO fence_internal.released VALUES ('orders', 'stale', 0, 'old', '-infinity')""")
    with database.connect(INSTALLER) as locker, database.connect(APP) as db:
        locker.execute("BEGIN; SELECT FROM fence_internal.history WHERE seq = 1 FOR UPDATE;"
                       " SELECT FROM fence_internal.released FOR UPDATE")
        db.execute("SET lock_timeout = '10s';" + take("k", B, "b") + take("stale", B, "b")
                   + claim("last", 2, B))
    assert [row[:3] for row in database.rows(APP, ROWS)] == [
        ("k", 1, "released"), ("k", 2, "released"), ("last", 2**63 - 1, "?"),
        ("stale", 1, "deposed")]


def test_a_later_restore_does_not_make_a_late_release_a_timely_one(database):
    database.execute(APP, take("k", A, "a", 100))
    wait_until(lambda: database.rows(APP, ROWS))
    database.execute(APP, resign("k"))
    database.execute(INSTALLER, "SELECT fence_declare_restore(), fence_lineage_accept()")
    database.execute(APP, take("k", B, "b"))
    assert database.rows(APP, ROWS) == [("k", 1, "expired", "a", "b")]


def test_an_acquire_that_waits_through_the_upgrade_writes_the_row(sql_server):
    with new_database(sql_server, version=release.LAST) as old:
        old.execute(APP, f"{claim('k', 1, A)}; SELECT fence_renew('orders', 'k', 1, '{A}', {HOUR})")
        waiter = Background(old.ask, APP, f"SELECT fence_acquire('orders', 'k', {HOUR}, {HOUR})")
        wait_until(lambda: old.ask(APP, "SELECT waiters FROM fence_leases"))
        assert old.psql(INSTALLER, sql_server.script, PGOPTIONS="-c lock_timeout=10s") == ""
        old.execute(INSTALLER, "UPDATE fence_internal.lease SET length_ms = 1")
        assert waiter.get()["epoch"] == "2"
        assert old.rows(APP, ROWS) == [("k", 1, "expired", None, None)]
