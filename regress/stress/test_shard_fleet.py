"""A fleet of executors on shards: whoever was frozen until its shards had moved changes nothing,
and serves again. A process each, a real SIGSTOP; with the checks compiled out it goes wrong."""
import json
import sys
import threading
import uuid

import pytest
import variant
from databases import Refused, answer, code_of, one, open_database
from program import wait_until
from stress import shard_fleet


@pytest.fixture(name="start_fleet")
def fleet_starter(make_place, tmp_path):
    """Starts a fleet; it is ended with the test."""
    fleets = []

    def make(without=None):
        fleets.append(shard_fleet.Fleet(tmp_path, make_place(without)))
        return fleets[-1]

    yield make
    for fleet in fleets:
        fleet.close()


def test_work_in_flight_is_finished_exactly_once_and_all_serve_again(start_fleet):
    fleet = start_fleet()
    fleet.run_until_thawed()
    fleet.serve_again()

    assert fleet.wrong_units(shard_fleet.LAST) == []
    assert fleet.late_statuses == {}
    assert fleet.new_keys() == []
    assert fleet.late_codes() == {(word, "ZF001"): 6 for word in ("append", "put", "claim")}
    # Each shard of a frozen one has moved, to a higher epoch; those of the fourth have not.
    assert fleet.after == {shard: (epoch if address == "worker-3" else fleet.after[shard][0],
                                   "worker-3")
                           for shard, (epoch, address) in fleet.before.items()}
    assert all(fleet.after[shard][0] > epoch for shard, (epoch, address) in fleet.before.items()
               if address != "worker-3")
    # All four have served once more, in the end.
    last = [by for units in fleet.finished().values() for by in units[shard_fleet.LAST]]
    assert sorted(last) == [0, 0, 1, 1, 2, 2, 3, 3]


@pytest.mark.long("mutants")
def test_without_the_checks_units_are_finished_twice_and_new_keys_are_taken(start_fleet):
    fleet = start_fleet(variant.OWNERSHIP_CHECK)
    fleet.run_until_thawed()

    in_flight = [len(by) for _, unit, by in fleet.wrong_units(shard_fleet.SECOND)
                 if unit == shard_fleet.IN_FLIGHT]
    assert in_flight == [2] * 6
    assert fleet.late_codes() == {(word, "None"): 6 for word in ("append", "put", "claim")}
    assert len(fleet.new_keys()) == 6


# What people complain about in systems that lease work out, each as the case it is, on both
# engines. A number is that of a pain in regress/cases.md.
#
# Of it these are for a client library, and stand here as what the database does for it:
#   5   to renew while work takes long (here: who did not is refused afterwards)
#   22  to count what is left from before the call was sent (here: an answer has no instant in it)
#   42  to stop admitting work before it deregisters (here: the lease never comes back)
# Elsewhere: 28 and 30 (the very moment of a deadline, the last epoch there is) in regress/core and
# regress/conformance/shard/shards.sql, 31 (ahead of the record) in shards_claims.sql.

SPACE = "s"
SHORT_MS, LONG_MS = 300, 60000
REGISTER = "SELECT executor_register(?, ?, ?, ?, ?)"
RENEW = "SELECT executor_renew(?, ?)"
CLAIM = "SELECT oplog_metadata_upsert('n', ?, ?, ?)"
APPEND = "SELECT fenced_append('n', ?, ?, ?, ?, ?)"


class Executor:
    """A process of its own to the database: a connection, a writer, a lease."""

    def __init__(self, place, address):
        self.place, self.address = place, address
        self.database = open_database(place)
        self.id, self.writer = str(uuid.uuid4()), str(uuid.uuid4())

    def register(self, previous=None):
        held = [{"shard": shard, "epoch": epoch} for shard, epoch in (previous or {}).items()]
        return shards_of(answer(self.database, REGISTER, SPACE, self.id, self.writer, self.address,
                                json.dumps(held)))

    def renew(self):
        return shards_of(answer(self.database, RENEW, SPACE, self.id))

    def refused(self, sql, *values):
        return code_of(self.database, sql, *values)

    def deregister(self):
        return bool(one(self.database, "SELECT executor_deregister(?, ?)", SPACE, self.id))


def shards_of(found):
    return {one["shard"]: int(one["epoch"]) for one in found["shards"]}


@pytest.fixture(name="fleet")
def make_fleet(place):
    """Executors of a space with two shards, and an observer that is none."""
    opened = []

    class Fleet:
        database = open_database(place)

        def create(self, lease_ms, shards=2):
            self.database.rows("SELECT shard_space_create(?, ?, ?)", SPACE, shards, lease_ms)

        def executor(self, address):
            opened.append(Executor(place, address))
            return opened[-1]

        def bind(self):
            self.database.rows("SELECT fence_namespace_set('n', 'required', ?, ?)", False, SPACE)

        def wait_until_lapsed(self, address):
            sql = "SELECT count(*) FROM executors WHERE address = ? AND remaining_ms > 0"
            wait_until(lambda: one(self.database, sql, address) == 0)

    fleet = Fleet()
    fleet.create(LONG_MS)
    yield fleet
    for executor in opened:
        executor.database.close()
    fleet.database.close()


def test_4_what_a_crashed_process_held_is_taken_over_when_its_short_lease_is_over(fleet, place, start):
    fleet.create(SHORT_MS)
    fleet.bind()
    crashed = start(sys.executable, "-c", CRASHES, json.dumps(place))
    held = shards_of(json.loads(crashed.answer()))
    crashed.kill()
    assert held == {0: 0, 1: 0}

    fleet.create(LONG_MS)  # from now on
    other = fleet.executor("b:1")
    other.register()
    assert wait_until(other.renew) == {0: 1, 1: 1}
    one(other.database, CLAIM, "k", 1, other.writer)


CRASHES = f"""
import json, signal, sys, uuid, databases
found = databases.answer(databases.open_database(json.loads(sys.argv[1])), "{REGISTER}", "{SPACE}",
                         str(uuid.uuid4()), str(uuid.uuid4()), "a:1", "[]")
print(json.dumps(found), flush=True)
signal.pause()
"""


def test_5_who_did_not_renew_during_long_work_cannot_finish_it_late(fleet):
    fleet.create(SHORT_MS)
    fleet.bind()
    slow, second = fleet.executor("a:1"), fleet.executor("b:1")
    slow.register()
    one(slow.database, CLAIM, "k", 0, slow.writer)
    fleet.wait_until_lapsed("a:1")
    fleet.create(LONG_MS)
    assert second.register() == {0: 1, 1: 1}
    one(second.database, CLAIM, "k", 1, second.writer)

    assert slow.refused(APPEND, "k", 0, slow.writer, 1, b"finished") == "ZF001"
    one(second.database, APPEND, "k", 1, second.writer, 1, b"finished")
    assert slow.refused(RENEW, SPACE, slow.id) == "ZF021"


def test_6_everybody_sees_who_owns_it_and_an_equal_epoch_is_not_enough(fleet):
    fleet.bind()
    owner, other = fleet.executor("a:1"), fleet.executor("b:1")
    assert owner.register() == {0: 0, 1: 0}
    other.register()

    with pytest.raises(Refused) as caught:
        one(other.database, CLAIM, "k", 0, other.writer)
    assert caught.value.code == "ZF002"
    shown = one(fleet.database, "SELECT fence_fingerprint(?)", owner.writer)
    assert caught.value.detail["stored_writer"] == shown
    assert caught.value.detail["address"] == "a:1"
    assert fleet.database.rows("SELECT DISTINCT writer, address FROM shard_assignments") == [
        (shown, "a:1")]


def test_20_and_21_a_renewal_that_had_to_wait_is_judged_by_the_time_after_it(fleet, engine):
    """The lease is alive when the call comes, and over when it gets its lock."""
    fleet.create(SHORT_MS)
    executor = fleet.executor("a:1")
    holder = open_database(executor.place)
    executor.register()
    if engine == "sqlite":
        holder.rows("BEGIN IMMEDIATE")
    else:
        holder.rows("BEGIN")
        holder.rows("LOCK TABLE fence_internal.executor IN ACCESS EXCLUSIVE MODE")
    found = []
    waiting = threading.Thread(target=lambda: found.append(renew_code(executor)))
    waiting.start()
    if engine == "postgresql":
        wait_until(lambda: one(holder, "SELECT count(*) FROM pg_locks WHERE NOT granted") == 1)
    wait_until(lambda: one(holder, "SELECT remaining_ms FROM executors") == 0)
    holder.rows("COMMIT")
    holder.close()
    waiting.join(30)
    assert found == ["ZF021"]


def renew_code(executor):
    """On a connection of this thread's own, as SQLite's in Python wants it."""
    database = open_database(executor.place)
    try:
        return code_of(database, RENEW, SPACE, executor.id)
    finally:
        database.close()


@pytest.mark.parametrize("view", ["executors", "shard_assignments"])
def test_22_and_23_times_are_durations_and_no_call_is_told_a_time(fleet, view):
    """So it does not matter what the clocks of two machines show."""
    executor = fleet.executor("a:1")
    executor.register()
    found = answer(executor.database, RENEW, SPACE, executor.id)
    assert sorted(found) == ["executor", "incarnation", "remaining_ms", "revision", "revoke",
                             "shards"]
    assert 0 < int(found["remaining_ms"]) <= LONG_MS
    # SQLite reads the clock for each row, so they can differ.
    assert {0 < left <= LONG_MS
            for left, in fleet.database.rows(f"SELECT remaining_ms FROM {view}")} == {True}


def test_25_a_zombie_that_wakes_up_does_not_fence_who_has_its_shards(fleet):
    fleet.create(SHORT_MS)
    fleet.bind()
    zombie, rightful = fleet.executor("a:1"), fleet.executor("b:1")
    held = zombie.register()
    fleet.wait_until_lapsed("a:1")
    fleet.create(LONG_MS)
    taken = rightful.register()
    assert taken == {0: 1, 1: 1}
    one(rightful.database, CLAIM, "k", 1, rightful.writer)

    assert zombie.refused(RENEW, SPACE, zombie.id) == "ZF021"
    assert zombie.register(held) == {}
    assert zombie.refused(CLAIM, "k", 2, zombie.writer) == "ZF004"
    assert rightful.renew() == taken
    one(rightful.database, APPEND, "k", 1, rightful.writer, 1, b"goes on")
    # The way back is to be given some.
    assert one(fleet.database, "SELECT shard_rebalance(?)", SPACE) == 1


def test_27_who_slept_and_nobody_raced_keeps_what_it_had(fleet):
    fleet.create(SHORT_MS)
    fleet.bind()
    laptop = fleet.executor("a:1")
    held = laptop.register()
    one(laptop.database, CLAIM, "k", 0, laptop.writer)
    fleet.wait_until_lapsed("a:1")
    fleet.create(LONG_MS)

    assert laptop.refused(RENEW, SPACE, laptop.id) == "ZF021"
    one(laptop.database, APPEND, "k", 0, laptop.writer, 1, b"its epoch alone decides")
    assert laptop.register(held) == held
    one(laptop.database, APPEND, "k", 0, laptop.writer, 2, b"goes on")


def test_29_a_registration_that_is_tried_again_uses_up_no_epochs(fleet):
    executor = fleet.executor("a:1")
    for _ in range(100):
        assert executor.register() == {0: 0, 1: 0}
        assert executor.renew() == {0: 0, 1: 0}


def test_34_of_two_that_race_each_epoch_of_a_shard_belongs_to_one(fleet):
    seen, problems = [], []

    def come_and_go(number):
        try:
            for turn in range(8):
                executor = Executor(fleet_place, f"host-{number}:{turn}")
                given = executor.register()
                seen.extend((shard, epoch, executor.id) for shard, epoch in given.items())
                later = executor.renew()
                seen.extend((shard, epoch, executor.id) for shard, epoch in later.items())
                executor.deregister()
                executor.database.close()
        except Exception as problem:  # pylint: disable=broad-except (told by the test)
            problems.append(problem)

    fleet_place = fleet.executor("observer").place
    threads = [threading.Thread(target=come_and_go, args=(number,)) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(60)
    assert problems == []
    owners = {}
    for shard, epoch, executor in seen:
        assert owners.setdefault((shard, epoch), executor) == executor
    # Each epoch was given to somebody, though one that came between two calls is not seen here.
    assert len(owners) > 8
    newest = one(fleet.database, "SELECT max(epoch) FROM shard_assignments")
    assert newest >= max(epoch for _, epoch in owners)


def test_42_a_lease_that_was_given_up_never_comes_back(fleet):
    draining, other = fleet.executor("a:1"), fleet.executor("b:1")
    draining.register()
    other.register()
    assert draining.deregister()
    assert other.renew() == {0: 1, 1: 1}

    assert draining.refused(RENEW, SPACE, draining.id) == "ZF021"
    assert draining.refused(REGISTER, SPACE, draining.id, draining.writer, "a:1", "[]") == "ZF021"
    assert not draining.deregister()
    assert other.renew() == {0: 1, 1: 1}


def test_64_how_long_nobody_has_owned_a_shard_is_shown(fleet):
    sql = "SELECT executor, ownerless_ms FROM shard_assignments WHERE space = ? ORDER BY shard"
    for executor, since in fleet.database.rows(sql, SPACE):
        assert executor is None and since >= 0
    executor = fleet.executor("a:1")
    executor.register()
    assert [since for _, since in fleet.database.rows(sql, SPACE)] == [None, None]
    executor.deregister()
    first = fleet.database.rows(sql, SPACE)
    assert [owner for owner, _ in first] == [None, None]
    wait_until(lambda: fleet.database.rows(sql, SPACE)[0][1] > first[0][1])
    assert [problem for problem in weaknesses(fleet.database) if "shard" in problem] != []


def weaknesses(database):
    """The doctor is a table on one engine and a function on the other."""
    call = "fence_doctor()" if not database.is_sqlite else "fence_doctor"
    return [f"{object_} {problem}" for object_, problem in
            database.rows(f"SELECT object, problem FROM {call}")]


def test_65_who_dies_right_after_it_has_registered_blocks_nothing(fleet):
    """There is no state between not owning and owning: a lease is whole, and ends by itself."""
    fleet.create(SHORT_MS)
    dead, other = fleet.executor("a:1"), fleet.executor("b:1")
    assert dead.register() == {0: 0, 1: 0}
    dead.database.close()
    fleet.create(LONG_MS)  # from now on
    other.register()
    assert wait_until(lambda: other.renew() or None) == {0: 1, 1: 1}
