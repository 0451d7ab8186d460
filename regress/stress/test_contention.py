"""Processes of contender.py compete for the lease on one key."""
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
from sql_edition import APP, INSTALLER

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
    def __init__(self, start, place, lease_ms, count=CONTENDERS, role="acquirer"):
        self.start, self.place, self.lease_ms = start, place, lease_ms
        self.sql_edition = f"user={APP}" in str(place[1]).split()
        self.programs, self.read_to, self.seen = {}, Counter(), []  # programs: their roles
        self.ask("CREATE TABLE counter(value bigint)", "INSERT INTO counter VALUES (0)",
                 "CREATE TABLE turn(epoch bigint, by_deposer integer, value bigint)",
                 "SELECT fence_protect('counter', 'count', '[]', 'k')",
                 "SELECT fence_protect('turn', 'count', '[]', 'k')")
        self.contenders = [self.spawn(role) for _ in range(count)]
        self.deposers = [self.spawn("deposer")] if role == "mixer" else []
        wait_until(lambda: len(self.events("ready")) == len(self.alive))

    @property
    def alive(self):
        return self.contenders + self.deposers

    def ask(self, *statements):
        place = (self.place[0], f"{self.place[1]} user={INSTALLER}") if self.sql_edition \
            else self.place
        with contextlib.closing(open_database(place)) as database:
            return [database.rows(statement) for statement in statements][-1]

    def spawn(self, role):
        program = self.start(sys.executable, Path(__file__).with_name("contender.py"), role,
                             self.lease_ms, *self.place, takes_orders=True)
        self.programs[program] = role
        return program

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
        """Owners that had neither released, nor been deposed, nor let their lease expire when
        another acquired. So a renewal and a takeover have both succeeded."""
        until = {event.epoch: event.detail for event in self.events("renewed")}
        for event in self.events("releases"):
            until[event.epoch] = min(until[event.epoch], event.time)
        early = [event for event in self.events("acquired")
                 if event.time + ROUNDING_S < until.get(event.epoch - 1, 0)]
        deposed = self.ask("SELECT epoch FROM turn WHERE by_deposer = 1")
        return [event for event in early if (event.epoch - 1,) not in deposed]

    def shared_epochs(self):
        owners = Counter(event.epoch for event in self.events("acquired"))
        return [epoch for epoch, count in owners.items() if count > 1]

    def lost_updates(self):
        acknowledged = {(event.epoch, event.detail) for what in ("wrote", "corrected")
                        for event in self.events(what)}
        turns = self.ask("SELECT epoch, value FROM turn ORDER BY epoch, by_deposer, value")
        return [*(acknowledged - set(turns)),
                *(turn for number, turn in enumerate(turns, 1) if turn[1] != number)]

    def check(self):
        assert self.displaced() == []
        assert self.shared_epochs() == []
        assert self.lost_updates() == []
        assert self.ask("SELECT value FROM counter") == self.ask("SELECT count(*) FROM turn")
        if not self.sql_edition:  # which has no fence_verify
            assert self.ask("SELECT * FROM fence_verify(NULL, NULL) WHERE severity = 'error'") == []

    def shares(self):
        """Each contender's turns, as a multiple of an equal share."""
        turns = Counter(event.process for event in self.events("acquired"))
        return [turns[program] * len(self.alive) / turns.total() for program in self.alive]

    # ---- faults: each returns when it is over ----------------------------------------------------

    def freeze_owner(self, program, stage, meanwhile=lambda: None):
        program.order(f"stop {stage}")
        program.wait_until_stopped()
        meanwhile()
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
        peers = self.deposers if program in self.deposers else self.contenders
        peers[peers.index(program)] = successor = self.spawn(self.programs[program])
        successor.order("go")
        # It connects only once, so the next fault must not be a restart that comes first.
        wait_until(lambda: any(event.process is successor for event in self.events("ready")))

    def depose(self, times=1):
        for _ in range(times):
            since = time.monotonic()
            self.deposers[0].order("depose")
            wait_until(partial(self.events, "corrected", since))

    def stop_deposer(self):
        """With its depose uncommitted, which keeps everybody else waiting."""
        [deposer] = self.deposers
        deposer.order("stop between read and write")
        deposer.order("depose")
        deposer.wait_until_stopped()
        return deposer

    def freeze_deposer(self):
        deposer, since = self.stop_deposer(), time.monotonic()
        time.sleep(2 * self.lease_ms / 1000)
        deposer.thaw()
        wait_until(lambda: self.events("corrected", since))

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


@pytest.mark.parametrize("engine, wal_level, role", [
    ("sqlite", None, "mixer"), ("postgresql", "replica", "mixer"),
    ("postgresql", "logical", "acquirer"),
    pytest.param("postgresql", "logical", "mixer", marks=pytest.mark.long),
    pytest.param("sql", None, "mixer", marks=[
        pytest.mark.long,
        pytest.mark.expects_in_log("fence terminated process", "is not a PostgreSQL")])])
def test_no_update_is_lost_among_faults(start, engine, make_place, own_server, role):
    place = (engine, own_server.dsn()) if own_server else make_place()
    contest, chance = Contest(start, place, SHORT_LEASE_MS, role=role), random.Random(1)
    stages = STAGES[place[0]]
    faults = [partial(contest.freeze_owner, stage=stage) for stage in stages]
    faults += [contest.freeze_anywhere, contest.kill_owner, contest.kill_anywhere, contest.linger]
    if contest.deposers:
        faults += [partial(contest.freeze_owner, stage=stage, meanwhile=contest.depose)
                   for stage in stages[:2]]
        faults += [partial(contest.linger, meanwhile=contest.depose), lambda _: contest.depose(10),
                   lambda _: contest.freeze_deposer(),
                   lambda _: contest.kill_anywhere(contest.stop_deposer())]
    if own_server:
        faults += [partial(contest.linger, meanwhile=partial(own_server.restart, mode))
                   for mode in ("immediate", "fast")]
    contest.tell_all("go")
    end = time.monotonic() + FAULT_SECONDS / (2 if own_server else 1)  # the levels share the time
    for number, fault in enumerate(itertools.cycle(faults)):
        if number >= len(faults) and time.monotonic() > end:
            break
        fault(chance.choice(contest.contenders))
        contest.wait_for("wrote")
    if contest.deposers:
        wait_until(lambda: contest.events("deposed") or contest.depose())
        wait_until(lambda: len({event.detail for event in contest.events("acquired")}) == 2)
    contest.end()

    errors = Counter(event.detail for event in contest.events("error"))
    print(f"{len(contest.events('wrote'))} turns, {len(contest.events('deposed'))} deposed,"
          f" {number} faults, {errors}")
    contest.check()
    assert errors["ZF001"] + errors["ZF003"] > 0, "no thawed owner was refused"
    # A deposer waits for the rows of an owner whose commit waits for it. The owner must lose.
    assert {event.detail for event in contest.events("error")
            if contest.programs[event.process] == "deposer"} <= {"connection lost"}
    assert set(errors) <= {"ZF001", "ZF003", "not the owner at release", "connection lost",
                           *(["40P01"] if contest.deposers else [])}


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
    # An owner that thaws between two turns still gets ZF003, so it may take several freezes.
    wait_until(lambda: contest.lost_updates()
               or contest.freeze_owner(contest.alive[0], "between read and write"))


@pytest.mark.long
def test_without_the_check_of_ownership_a_deposed_owner_undoes_a_correction(start, make_place):
    contest = Contest(start, make_place(lacking(variant.OWNERSHIP_CHECK)), LONG_LEASE_MS, count=2,
                      role="mixer")
    contest.tell_all("go")
    wait_until(lambda: contest.lost_updates() or contest.freeze_owner(
        contest.alive[0], "between read and write", meanwhile=contest.depose))
