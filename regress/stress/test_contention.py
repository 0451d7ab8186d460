"""Processes of contender.py compete for the lease on one key, on both engines."""
import contextlib
import itertools
import json
import os
import random
import sys
import time
from collections import Counter, namedtuple
from functools import partial
from pathlib import Path

import pytest
import variant
from pgserver import Server
from program import wait_until
from shard_database import open_database

pytestmark = pytest.mark.slow

CONTENDERS = 8
SHARING_SECONDS = 15
FAULT_SECONDS = float(os.environ.get("STRESS_SECONDS", "20"))
LONG_LEASE_MS, SHORT_LEASE_MS = 30000, 300
EVICT_AFTER_S = 1
ROUNDING_S = 0.002  # the database counts whole milliseconds
# SQLite has one write lock, so a process frozen in a transaction blocks the file until it thaws.
STAGES = {"sqlite": ["between read and write"],
          "postgresql": ["between read and write", "with row locks", "before a renewal commits",
                         "before the claim commits"]}

Event = namedtuple("Event", "process what epoch time detail")


class Contest:
    def __init__(self, start, place, lease_ms, count=CONTENDERS):
        self.start, self.place, self.lease_ms = start, place, lease_ms
        self.programs, self.read_to, self.seen = [], Counter(), []
        self.ask("CREATE TABLE counter(value bigint)", "INSERT INTO counter VALUES (0)",
                 "CREATE TABLE turn(epoch bigint, value bigint)",
                 "SELECT fence_protect('counter', 'count', '[]', 'k')",
                 "SELECT fence_protect('turn', 'count', '[]', 'k')")
        self.alive = [self.spawn() for _ in range(count)]
        wait_until(lambda: len(self.events("ready")) == count)

    def ask(self, *statements):
        with contextlib.closing(open_database(self.place)) as database:
            return [database.rows(statement) for statement in statements][-1]

    def spawn(self):
        self.programs.append(self.start(sys.executable, Path(__file__).with_name("contender.py"),
                                        self.lease_ms, *self.place, takes_orders=True))
        return self.programs[-1]

    def tell_all(self, order):
        for program in self.alive:
            program.order(order)

    def end(self):
        self.tell_all("end")
        assert [program.process.wait(120) for program in self.alive] == [0] * len(self.alive)

    def events(self, what, since=0):
        for program in self.programs:
            with program.output.open("rb") as file:
                file.seek(self.read_to[program])
                *lines, _ = file.read().split(b"\n")
            self.read_to[program] += sum(len(line) + 1 for line in lines)
            self.seen += [Event(program, *json.loads(line)) for line in lines]
        return [event for event in self.seen if event.what == what and event.time > since]

    def wait_for(self, what):
        since = time.monotonic()
        wait_until(lambda: self.events(what, since))

    # ---- violations: each list is empty unless Fence is wrong, however slow the machine is -------

    def displaced(self):
        """Owners that had neither released nor let their lease expire when another acquired."""
        until = {event.epoch: event.detail for event in self.events("renewed")}
        for event in self.events("releases"):
            until[event.epoch] = min(until[event.epoch], event.time)
        return [event for event in self.events("acquired")
                if event.time + ROUNDING_S < until.get(event.epoch - 1, 0)]

    def shared_epochs(self):
        owners = Counter(event.epoch for event in self.events("acquired"))
        return [epoch for epoch, count in owners.items() if count > 1]

    def lost_updates(self):
        acknowledged = {(event.epoch, event.detail) for event in self.events("wrote")}
        turns = self.ask("SELECT epoch, value FROM turn ORDER BY epoch")
        return [*(acknowledged - set(turns)),
                *(turn for number, turn in enumerate(turns, 1) if turn[1] != number)]

    def check(self):
        assert self.displaced() == []
        assert self.shared_epochs() == []
        assert self.lost_updates() == []
        assert self.ask("SELECT value FROM counter") == self.ask("SELECT count(*) FROM turn")
        assert self.ask("SELECT * FROM fence_verify(NULL, NULL) WHERE severity = 'error'") == []

    def shares(self):
        """Each contender's turns, as a multiple of an equal share."""
        turns = Counter(event.process for event in self.events("acquired"))
        return [turns[program] * len(self.alive) / turns.total() for program in self.alive]

    # ---- faults: each returns when it is over ----------------------------------------------------

    def freeze_owner(self, program, stage):
        program.order(f"stop {stage}")
        program.wait_until_stopped()
        self.wait_for("wrote")
        program.thaw()

    def freeze_anywhere(self, program):
        program.freeze()
        time.sleep(2 * self.lease_ms / 1000)
        program.thaw()

    def kill_owner(self, program):
        program.order("stop between read and write")
        program.wait_until_stopped()
        self.kill_anywhere(program)

    def kill_anywhere(self, program):
        program.kill()
        self.alive[self.alive.index(program)] = self.spawn()
        self.programs[-1].order("go")

    def linger(self, program, meanwhile=lambda: None):
        """The others wait for longer than a lease lasts, so only renewals keep them out."""
        since = time.monotonic()
        program.order("linger")

        def own(what):
            return [event for event in self.events(what, since) if event.process is program]
        wait_until(lambda: own("renewed"))
        meanwhile()
        wait_until(lambda: own("lingered") or own("error"))


def share(contest, seconds):
    contest.tell_all("go")
    time.sleep(seconds)
    contest.end()
    shares = contest.shares()
    print(f"{len(contest.events('wrote'))} turns, shares {min(shares):.2f} to {max(shares):.2f}")
    return 0.5 <= min(shares) and max(shares) <= 2


def test_eight_contenders_take_turns(start, place):
    contest = Contest(start, place, LONG_LEASE_MS)

    assert share(contest, SHARING_SECONDS), contest.shares()
    assert contest.events("error") == []
    contest.check()


@pytest.fixture(name="own_server")
def server_to_restart(wal_level):
    with Server(conf={"wal_level": wal_level}) if wal_level else contextlib.nullcontext() as server:
        yield server


@pytest.mark.parametrize("engine, wal_level", [("sqlite", None), ("postgresql", "replica"),
                                               ("postgresql", "logical")])
def test_no_update_is_lost_among_faults(start, engine, make_place, own_server):
    place = (engine, own_server.dsn()) if own_server else make_place()
    contest, chance = Contest(start, place, SHORT_LEASE_MS), random.Random(1)
    faults = [partial(contest.freeze_owner, stage=stage) for stage in STAGES[engine]]
    faults += [contest.freeze_anywhere, contest.kill_owner, contest.kill_anywhere, contest.linger]
    if own_server:
        faults += [partial(contest.linger, meanwhile=partial(own_server.restart, mode))
                   for mode in ("immediate", "fast")]
    contest.tell_all("go")
    end = time.monotonic() + FAULT_SECONDS / (2 if own_server else 1)  # the levels share the time
    for number, fault in enumerate(itertools.cycle(faults)):
        if number >= len(faults) and time.monotonic() > end:
            break
        fault(chance.choice(contest.alive))
        contest.wait_for("wrote")
    contest.end()

    errors = Counter(event.detail for event in contest.events("error"))
    print(f"{len(contest.events('wrote'))} turns, {number} faults, {errors}")
    contest.check()
    assert errors["ZF001"] + errors["ZF003"] > 0, "no thawed owner was refused"
    assert set(errors) <= {"ZF001", "ZF003", "not the owner at release", "connection lost"}


@pytest.mark.parametrize("engine, stage", [(one, stage) for one in STAGES for stage in STAGES[one]])
def test_a_frozen_owner_is_replaced_in_time(start, place, stage):
    contest = Contest(start, place, SHORT_LEASE_MS, count=2)
    frozen, successor = contest.alive
    contest.tell_all("go")
    contest.freeze_owner(frozen, stage)
    wait_until(lambda: any(event.process is frozen for event in contest.events("error")))
    contest.end()

    [stop] = contest.events("stops")
    # Until the successor has committed a write to the row that the frozen owner may have locked.
    took = contest.events("wrote", stop.time)[0].time - stop.time
    print(f"replaced after {took:.2f} s")
    assert took <= SHORT_LEASE_MS / 1000 + EVICT_AFTER_S + 0.5
    contest.check()


def lacking(layers):
    return {"sqlite": layers, "postgresql": layers}


@pytest.mark.long
def test_without_the_check_of_the_lease_owners_are_displaced(start, make_place):
    contest = Contest(start, make_place(lacking("lease_holds")), LONG_LEASE_MS)
    contest.tell_all("go")
    wait_until(contest.displaced)


@pytest.mark.long
def test_without_the_check_of_the_queue_shares_are_unequal(start, make_place):
    """Without the queue chance decides, and chance is sometimes fair."""
    contests = (Contest(start, make_place(lacking("fair_queue")), LONG_LEASE_MS) for _ in range(20))
    assert not all(share(contest, 3) for contest in contests)


@pytest.mark.long
def test_without_the_check_of_ownership_an_update_is_lost(start, make_place):
    contest = Contest(start, make_place(lacking(variant.OWNERSHIP_CHECK)), SHORT_LEASE_MS, count=2)
    contest.tell_all("go")
    contest.freeze_owner(contest.alive[0], "between read and write")
    wait_until(contest.lost_updates)
