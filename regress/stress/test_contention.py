"""Processes of contender.py compete for the lease on one key."""
import itertools
import os
import random
import time
from collections import Counter, namedtuple
from functools import partial

import pytest
import variant
from program import wait_until
from stress.contender import Acquirer, Deposer, Mixer
from workers import LOST_CONNECTION, Crew, kill

TURNS = 400
FAULT_SECONDS = float(os.environ.get("STRESS_SECONDS", "20"))
LONG_LEASE_MS, SHORT_LEASE_MS = 30000, 300
ROUNDING_S = 0.002  # the database counts whole milliseconds
# SQLite has one write lock, so a process frozen in a transaction blocks the file until it thaws.
STAGES = {"sqlite": ["between read and write"],
          "postgresql": ["between read and write", "with row locks", "before a renewal commits",
                         "before the claim commits"]}

Event = namedtuple("Event", "process time epoch detail")


class Contest(Crew):
    def __init__(self, place, folder, lease_ms, count=8, role=Acquirer):
        super().__init__(place, folder, [role] * count + [Deposer] * (role is Mixer),
                         tolerated=LOST_CONNECTION, lease_ms=lease_ms)
        self.lease_ms, self.count = lease_ms, count
        self.ask("CREATE TABLE counter(value bigint)", "INSERT INTO counter VALUES (0)",
                 "CREATE TABLE turn(epoch bigint, by_deposer integer, value bigint)",
                 "SELECT fence_protect('counter', 'count', '[]', 'k')",
                 "SELECT fence_protect('turn', 'count', '[]', 'k')")
        self.go()

    def events(self, what):
        return [Event(note.member, note.time, *note.facts) for note in self.notes(what)]

    def noted_by(self, member, what, since=0):
        return any(note.member is member for note in self.notes(what, since))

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
        assert (self.notes("unexpected"), self.damage()) == ([], [])

    def is_shared_fairly(self, count=TURNS):
        """Whether each contender gets from half to twice an equal share of so many turns."""
        wait_until(lambda: len(self.notes("wrote")) >= count, 120)
        self.stop()
        turns = Counter(note.member for note in self.notes("acquired"))
        print("turns:", shares := [turns[member] for member in self.members])
        return all(0.5 <= share * self.count / turns.total() <= 2 for share in shares)

    # ---- faults: each returns when it is over ----------------------------------------------------

    def freeze_owner(self, member, stage, meanwhile=lambda: None):
        self.stop_at(member, stage)
        meanwhile()
        self.wait_for("wrote")
        member.thaw()

    def freeze_anywhere(self, member):
        member.freeze()
        time.sleep(2 * self.lease_ms / 1000)
        member.thaw()

    def kill_owner(self, member):
        self.stop_at(member, "between read and write")
        kill(self, member)

    def depose(self, times=1):
        for _ in range(times):
            since = time.monotonic()
            self.members[-1].order("depose")
            wait_until(partial(self.notes, "corrected", since))

    def stop_deposer(self):
        """With its depose uncommitted, which keeps everybody else waiting."""
        self.stop_at(self.members[-1], "between read and write\ndepose")
        return self.members[-1]

    def freeze_deposer(self):
        deposer, since = self.stop_deposer(), time.monotonic()
        time.sleep(2 * self.lease_ms / 1000)
        deposer.thaw()
        wait_until(lambda: self.notes("corrected", since))

    def linger(self, member, meanwhile=lambda: None):
        """The others wait for longer than a lease lasts, so only renewals keep them out."""
        own = partial(self.noted_by, member, since=time.monotonic())
        member.order("linger")
        wait_until(lambda: own("renewed"))
        meanwhile()
        wait_until(lambda: own("lingered") or own("failed"))


@pytest.mark.long(but="postgresql")
def test_eight_contenders_take_turns(place, tmp_path):
    with Contest(place, tmp_path, LONG_LEASE_MS) as contest:
        assert contest.is_shared_fairly()
        assert contest.notes("failed") + contest.notes("not the owner at release") == []
        contest.check()


@pytest.mark.long(but="Mixer")
@pytest.mark.parametrize("engine, wal_level, role", [
    ("sqlite", None, Mixer), ("postgresql", "replica", Mixer), ("postgresql", "logical", Acquirer),
    pytest.param("postgresql", "logical", Mixer, marks=pytest.mark.long),
    pytest.param("sql", None, Mixer, marks=[
        pytest.mark.long, pytest.mark.expects_in_log("fence terminated process")])])
def test_no_update_is_lost_among_faults(make_place, tmp_path, wal_level, role):
    place, chance = make_place(conf=wal_level and {"wal_level": wal_level}), random.Random(1)
    with Contest(place, tmp_path, SHORT_LEASE_MS, role=role) as contest:
        stages = STAGES[place[0]]
        faults = [partial(contest.freeze_owner, stage=stage) for stage in stages]
        faults += [contest.freeze_anywhere, contest.kill_owner, partial(kill, contest),
                   contest.linger]
        if role is Mixer:
            faults += [partial(contest.freeze_owner, stage=stage, meanwhile=contest.depose)
                       for stage in stages[:2]]
            faults += [partial(contest.linger, meanwhile=contest.depose),
                       lambda _: contest.depose(10), lambda _: contest.freeze_deposer(),
                       lambda _: kill(contest, contest.stop_deposer())]
        if wal_level:
            faults += [partial(contest.linger, meanwhile=partial(place.server.restart, mode))
                       for mode in ("immediate", "fast")]
        end = time.monotonic() + FAULT_SECONDS / (2 if wal_level else 1)  # the levels share it
        for number, fault in enumerate(itertools.cycle(faults)):
            if number >= len(faults) and time.monotonic() > end:
                break
            fault(chance.choice(contest.members[:contest.count]))
            contest.wait_for("wrote")
        if role is Mixer:
            wait_until(lambda: contest.notes("deposed") or contest.depose())
            wait_until(lambda: len({event.detail for event in contest.events("acquired")}) == 2)
        contest.stop()

        print(f"{len(contest.notes('wrote'))} turns, {number} faults, {contest.codes()}")
        contest.check()
        assert {"ZF001", "ZF003"} & set(contest.codes()), "no thawed owner was refused"


@pytest.mark.parametrize("engine, stage", [(one, stage) for one in STAGES for stage in STAGES[one]])
def test_an_owner_is_replaced_while_it_is_frozen(place, tmp_path, stage):
    """Its successor commits a write to the row that it may have locked."""
    with Contest(place, tmp_path, SHORT_LEASE_MS, count=2) as contest:
        contest.freeze_owner(contest.members[0], stage)
        wait_until(lambda: contest.noted_by(contest.members[0], "failed"))
        contest.stop()
        contest.check()


@pytest.mark.long("mutants")
def test_without_the_check_of_the_lease_an_owner_is_displaced(make_place, tmp_path):
    with Contest(make_place("lease_holds"), tmp_path, LONG_LEASE_MS) as contest:
        contest.stop_at(contest.members[0], "between read and write")
        wait_until(contest.displaced)


@pytest.mark.long("mutants")
def test_without_the_check_of_the_queue_shares_are_unequal(make_place, tmp_path):
    """Without the queue chance decides, and chance is sometimes fair."""
    def is_fair(number):
        (folder := tmp_path / str(number)).mkdir()
        with Contest(make_place("fair_queue"), folder, LONG_LEASE_MS) as contest:
            return contest.is_shared_fairly(TURNS // 4)

    assert not all(map(is_fair, range(20)))


@pytest.mark.long("mutants")
@pytest.mark.parametrize("role, lease_ms", [(Acquirer, SHORT_LEASE_MS), (Mixer, LONG_LEASE_MS)])
def test_without_the_check_of_ownership_an_update_is_lost(make_place, tmp_path, role, lease_ms):
    """After its lease has expired, or by undoing the correction of a deposer."""
    with Contest(make_place(variant.OWNERSHIP_CHECK), tmp_path, lease_ms, 2, role) as contest:
        meanwhile = contest.depose if role is Mixer else lambda: None
        # An owner that thaws between two turns still gets ZF003, so it may take several freezes.
        wait_until(lambda: contest.lost_updates() or contest.freeze_owner(
            contest.members[0], "between read and write", meanwhile))
