"""Callers of fence_acquire and fence_lock that wait behind one another."""
import threading

import pytest
from scene import Background, repeat_until, wait_until
from wire import Wire, query

EDITION = "sql"
CAMPAIGN = "SELECT fence.fence_campaign('n', {key}, {writer}, 3600000)"
RESIGN = "SELECT fence.fence_resign('n', {key}, {writer})"
LOCK = {"function": "fence_lock", "lease_ms": 3_600_000}
WRITE = "SELECT pg_current_xact_id()"


class Waiter:
    """Has its ticket, unless its call has ended."""

    def __init__(self, scene, *before, wait_ms=120_000, lease_ms=0, function="fence_acquire"):
        self.scene, self.session, self.notices = scene, scene.connect(), []
        self.pid = self.session.info.backend_pid
        self.session.add_notice_handler(lambda one: self.notices.append(one.message_primary))
        assert scene.run(self.session, *before) is None
        self.call = Background(lambda: int(scene.ask(
            f"SELECT fence.{function}('n', %s, %s, %s)", scene.key, lease_ms, wait_ms,
            by=self.session)["epoch"]))
        wait_until(lambda: self.call.done() or scene.ask(
            "SELECT count(*) FROM pg_locks WHERE pid = %s AND objsubid = 2", self.pid))

    def blocks_on(self, other):
        return self.scene.ask("SELECT pg_blocking_pids(%s)", self.pid) == [other.pid]

    def polls(self):
        return self.scene.ask("SELECT wait_event = 'PgSleep' FROM pg_stat_activity WHERE pid = %s",
                              self.pid)


@pytest.fixture(autouse=True)
def owned(scene):
    assert scene.run(scene.observer, CAMPAIGN) is None


def served(scene, *waiters):
    """Their epochs, once the first owner has left."""
    assert scene.run(scene.observer, RESIGN) is None
    return [one.call.get() for one in waiters]


def test_each_waiter_blocks_on_the_nearest_that_is_left(scene):
    first, second, third = (Waiter(scene, "SET lock_timeout = '1min'") for _ in range(3))
    wait_until(lambda: first.polls() and second.blocks_on(first) and third.blocks_on(second))
    # The server reports a cancel that meets the end of an attempt as that attempt's timeout.
    wait_until(lambda: second.call.done() or second.session.cancel())
    wait_until(lambda: third.blocks_on(first))
    wait_until(lambda: "fence_acquire is waiting for the key" in third.notices)
    assert served(scene, first, second, third) == [2, "57014", 3]
    assert scene.ask("SHOW lock_timeout", by=third.session) == "1min"


def test_a_blocked_waiter_keeps_its_time_limits(scene):
    first = Waiter(scene)
    assert Waiter(scene, wait_ms=200).call.get() == "ZF016"
    late = scene.connect()
    assert scene.run(late, "SET statement_timeout = 500",
                     "SELECT fence.fence_acquire('n', {key}, 0, 60000)") == "57014"
    assert served(scene, first) == [2]


@pytest.mark.expects_in_log("fence terminated process")
def test_a_blocked_waiter_evicts_a_winner_that_has_paused(scene):
    first, second = Waiter(scene, "BEGIN"), Waiter(scene)
    wait_until(lambda: second.blocks_on(first))
    assert served(scene, first) == [2]
    scene.configure(evict_after=100)
    assert second.call.get() == 2
    scene.wait_for_exit(first.pid)


def test_a_waiter_behind_a_campaign_polls(scene):
    first = Waiter(scene)
    assert scene.run(scene.observer, CAMPAIGN, epoch=2) is None
    second = Waiter(scene)
    wait_until(second.polls)
    assert scene.run(scene.observer, RESIGN, epoch=2) is None
    wait_until(lambda: second.blocks_on(first))
    assert served(scene, first, second) == [2, 3]


@pytest.mark.parametrize("lock", ["SELECT FROM needed FOR UPDATE", "LOCK needed IN EXCLUSIVE MODE",
                                  "SELECT pg_advisory_xact_lock(1)"],
                         ids=["row", "table", "advisory"])
def test_a_later_waiter_that_blocks_the_owner_causes_no_deadlock(scene, lock):
    scene.installer.execute("CREATE TABLE IF NOT EXISTS needed AS SELECT 1 AS n")
    first, second = Waiter(scene, "BEGIN", lease_ms=3_600_000), Waiter(scene)
    assert served(scene, first) == [2]
    third = Waiter(scene, "BEGIN", lock, wait_ms=2500)
    assert scene.run(first.session, lock, "ROLLBACK") is None
    assert (third.call.get(), second.call.get()) == ("ZF016", 2)


@pytest.mark.parametrize("before, call", [("", {}), (WRITE, {}), (WRITE, LOCK)],
                         ids=["acquire", "acquire after a write", "lock after a write"])
def test_waiters_keep_their_order_and_read_pg_locks_only_when_woken(
        scene, sql_server, before, call):
    sql_server.sql("GRANT SET ON PARAMETER track_functions TO app")
    waiters = [Waiter(scene) for _ in range(5)]
    last = Waiter(scene, "SET track_functions = pl", f"BEGIN; {before}; SAVEPOINT s", wait_ms=1200,
                  **call)
    sql_server.sql("REVOKE SET ON PARAMETER track_functions FROM app")
    assert last.call.get() == "ZF016"
    last.session.execute("ROLLBACK TO s")
    assert scene.ask("""SELECT sum(calls)
        FROM pg_stat_xact_user_functions JOIN pg_proc ON oid = funcid
        WHERE prosrc ~ 'fence_internal[.](lock|hold)\\M'""", by=last.session) == 1
    assert served(scene, *waiters) == [2, 3, 4, 5, 6]


def test_a_ticket_that_a_later_waiter_has_just_waited_for_is_no_waiters(scene):
    ticket = "SELECT pg_advisory_xact_lock{}(fence_internal.queue('n', {{key}}), {})"
    assert scene.run(scene.connect(), "BEGIN", ticket.format("", 1),
                     ticket.format("_shared", 3)) is None
    assert scene.run(scene.installer, "BEGIN", ticket.format("_shared", 2)) is None
    assert scene.installer.execute(scene.fill(
        "SELECT ticket, earlier FROM fence_internal.read_queue(ROW('n', {key}, 0, NULL))"
    )).fetchone() == (2, None)


def test_callers_behind_the_same_ticket_do_not_wait_for_each_other(scene):
    """Two later callers pass the first ticket back and forth, so that it is never free."""
    def pass_on(db):
        db.execute(scene.fill("""SAVEPOINT s;
            SELECT pg_advisory_xact_lock(fence_internal.queue('n', {key}), 1), pg_sleep(0.02);
            ROLLBACK TO s"""))

    _, second = Waiter(scene), Waiter(scene, wait_ms=20_000)
    stop, later = threading.Event(), [scene.connect(), scene.connect()]
    for db in later:
        assert scene.run(db, "BEGIN", "SELECT pg_advisory_xact_lock_shared("
                                      "fence_internal.queue('n', {key}), 3)") is None
    loops = [Background(repeat_until, stop, lambda db=db: pass_on(db)) for db in later]
    try:
        wait_until(lambda: {db.info.backend_pid for db in later}
                   <= {pid for pid, *_ in scene.waiting()})
        assert served(scene, second) == [3]
    finally:
        stop.set()
    assert [one.get() for one in loops] == [None, None]


def test_a_deadlock_behind_the_first_waiter_ends_only_the_waiter_that_is_in_it(scene, sql_server):
    """The server looks for it only in the first waiter, which the cycle passes through."""
    sql_server.sql("GRANT SET ON PARAMETER deadlock_timeout TO app")
    served(scene)
    holder = scene.connect()
    assert scene.run(holder, "SET deadlock_timeout = '1h'", "BEGIN",
                     "SELECT fence.fence_lock('n', {key})") is None
    first = Waiter(scene, "SET deadlock_timeout = 10", "BEGIN", **LOCK)
    sql_server.sql("REVOKE SET ON PARAMETER deadlock_timeout FROM app")
    second = Waiter(scene, "BEGIN; SELECT pg_advisory_xact_lock(1)", wait_ms=20_000, **LOCK)
    assert scene.run(holder, "SELECT pg_advisory_xact_lock(1)", "COMMIT") is None
    assert (first.call.get(), second.call.get()) == (3, "40P01")


@pytest.mark.parametrize("due_ms, owed", [("NULL", 1), (0, 0)], ids=["first call", "later call"])
def test_the_notices_of_a_long_wait_come_far_apart(scene, due_ms, owed):
    """They would otherwise fill the socket of a client that has stopped reading, whose session
    would then never leave the queue. The call is that of fence_acquire after an hour."""
    notices = []
    scene.observer.add_notice_handler(notices.append)
    assert scene.run(scene.observer, f"""SELECT fence_internal.acquire(current_user, 'n', {{key}},
        0, 3602500, now() - interval '1 hour', {due_ms})""") == "ZF016"
    assert len(notices) <= owed


@pytest.mark.parametrize("waited", ["0", "1 hour"])
def test_a_waiter_whose_client_has_gone_does_not_get_the_key(scene, sql_server, waited):
    wire = Wire(sql_server)
    wire.send(query("SET client_min_messages = error"))  # Rails and Sequelize hide notices too.
    wire.answers()
    wire.send(query(scene.fill(f"""SELECT fence_internal.acquire(current_user, 'n', {{key}},
        3600000, 7200000, now() - interval '{waited}', 0)""")))
    wait_until(lambda: scene.ask(
        "SELECT count(*) FROM pg_locks WHERE pid = %s AND objsubid = 2", wire.pid))
    wire.close()
    assert served(scene, Waiter(scene)) == [2]
