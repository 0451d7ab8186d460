"""How the SQL edition skips a held key without reading pg_locks: by its holder's period lock."""
from typing import Any

import pytest
from pg.handovers import HOUR, evicts, session, wait_until_idle_for
from pg.transaction_locks import begin, lock, try_lock

EDITION = "sql"
pytestmark = pytest.mark.sql_edition
KEY_LOCK = "fence_internal.key_lock('n', {key})"
# These periods last over four hours.
PERIOD_LOCK = f"{KEY_LOCK} # (fence_internal.current_period(5) - %d)"


def hold(scene: Any, function: str, periods_ago: int = 0) -> None:
    assert scene.run(scene.connect(), "BEGIN",
                     f"SELECT {function}({PERIOD_LOCK % periods_ago})") is None


def reads_of_a_skip(scene: Any) -> int:
    """How many calls of functions that read pg_locks a skip makes."""
    (db := scene.connect(user="postgres")).execute("SET track_functions = pl; SET ROLE app; BEGIN")
    assert try_lock(scene, db) is False
    return int(scene.ask("""SELECT coalesce(sum(calls), 0)
        FROM pg_stat_xact_user_functions JOIN pg_proc ON oid = funcid
        WHERE prosrc ~ 'fence_internal[.](lock|hold)\\M'""", by=db))


@pytest.mark.parametrize("take, lease_ms", [(lock, 120_000), (try_lock, 24 * HOUR)])
def test_a_skip_does_not_read_pg_locks(scene: Any, take: Any, lease_ms: int) -> None:
    assert take(scene, begin(scene), lease_ms)
    assert reads_of_a_skip(scene) == 0


@pytest.mark.parametrize("periods_ago, reads", [(1, 0), (2, 1)])
def test_a_period_lock_counts_until_the_end_of_the_next_period(
        scene: Any, periods_ago: int, reads: int) -> None:
    """An uncommitted acquire has no period lock of its own."""
    scene.ask("SELECT fence.fence_acquire('n', %s, %s)", scene.key, HOUR, by=begin(scene))
    hold(scene, "pg_advisory_xact_lock", periods_ago)
    assert reads_of_a_skip(scene) == reads


@pytest.mark.parametrize("lease_ms, period_ms", [
    (100, 15_000 / 4**5), (29_999, 3750), (30_000, 15_000), (119_999, 15_000), (120_000, 60_000),
    (24 * HOUR, 15_000 * 4**5)])
def test_a_holder_takes_the_longest_period_that_fits_twice_into_its_lease(
        scene: Any, lease_ms: int, period_ms: float) -> None:
    assert scene.ask("SELECT fence_internal.show_period('n', %s, %s)", scene.key, lease_ms,
                     by=(db := begin(scene)))
    taken = scene.fill(f"""SELECT date_part('epoch', now()) * 1000 / (id # {KEY_LOCK})
        FROM fence_internal.hold WHERE pid = pg_backend_pid()""")
    assert scene.ask(taken, by=db) == pytest.approx(period_ms, rel=0.001)


@evicts
def test_a_try_does_not_take_another_try_for_a_holder_within_its_lease(scene: Any) -> None:
    lock(scene, holder := begin(scene), 100)
    hold(scene, "pg_advisory_xact_lock_shared")
    wait_until_idle_for(scene, holder, 300)
    assert try_lock(scene, session(scene))
    scene.wait_for_exit(holder.info.backend_pid)


def test_a_holder_without_a_period_lock_is_spared_within_its_lease(scene: Any) -> None:
    scene.ask("SELECT fence.fence_acquire('n', %s, %s)", scene.key, HOUR, by=(db := begin(scene)))
    wait_until_idle_for(scene, db, 300)
    assert try_lock(scene, session(scene)) is False
    assert db.execute("COMMIT").statusmessage == "COMMIT"


def test_a_free_key_is_not_skipped(scene: Any) -> None:
    hold(scene, "pg_advisory_xact_lock")
    assert try_lock(scene, session(scene))


def test_a_held_key_hides_no_error(scene: Any) -> None:
    lock(scene, begin(scene))
    call = "SELECT fence.try_fence_lock('n', {key}, %s)"
    assert scene.run(scene.writer_role("other")[1], "BEGIN", call % HOUR) == "42501"
    for before, lease_ms, code in [("BEGIN", 99, "ZF010"), ("BEGIN", "NULL", "ZF010"),
                                   ("BEGIN READ ONLY", HOUR, "25006"),
                                   ("BEGIN ISOLATION LEVEL REPEATABLE READ", HOUR, "ZF012")]:
        assert scene.run(scene.connect(), before, call % lease_ms) == code
