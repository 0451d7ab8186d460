"""Which databases arbitrate record locks: the membership of one of them, and how it moves. Several
databases are in test_homes.py."""
import json

import pytest
from pg.locks import Lock, outcome


class Membership:
    def __init__(self, scene):
        self.scene = scene

    def ask(self, call, *values):
        marks = ", ".join(["%s"] * len(values))
        return self.scene.ask(f"SELECT fence.{call}({marks})", *values)

    def change(self, call, epoch, homes, participants=None):
        self.ask(f"membership_{call}", epoch, json.dumps(homes), participants and json.dumps(participants))

    def stage(self, *arguments):
        self.change("stage", *arguments)

    def install(self, *arguments):
        self.change("install", *arguments)

    def activate(self, epoch):
        self.ask("membership_activate", epoch)

    def digest(self):
        return self.ask("membership_current")["digest"]

    def drain(self):
        """(whether it is complete, what is waited for, how many are out)"""
        answer = self.ask("membership_drain_status")
        return answer["complete"], answer["waiting_for"], answer["outstanding"]


@pytest.fixture(name="members")
def membership(home):
    return Membership(home)


@pytest.fixture(name="key")
def lock_of_its_own(home):
    return Lock(home.observer, "k")


# ---- who arbitrates --------------------------------------------------------------------

def test_node_that_is_not_listed_gets_nothing(members, key):  # R54
    members.install(2, ["local"], ["node-1", "node-2"])
    token = key.grant(1, node="node-1").token
    for stated in ({"node": "node-3"}, {"node": "node-"}, {}):
        assert outcome(key.grant, 2, wait_ms=30_000, **stated) == "ZF018"
        assert outcome(Lock(key.connection, "cold").grant, 2, **stated) == "ZF018"
    assert key.ask("SELECT count(*) FROM fence_internal.delegation") == 1
    assert key.pending(1) == [] and key.is_held_by(1, token)


# ---- it only moves forward -------------------------------------------------------------

def test_open_transactions_do_not_outlive_their_membership(home, members, key):  # R58
    """Of none of the holder's keys. He can give them back all the same."""
    other, by, owned = Lock(home.observer, "other"), home.connect(), home.connect()
    tokens = [lock.grant(1).token for lock in (key, other)]
    key.stage(1, tokens[0], "late", by)
    owned.execute("BEGIN")
    owned.execute(other.assert_sql(1, tokens[1]))
    members.install(2, ["local"])
    assert [outcome(session.execute, "COMMIT") for session in (by, owned)] == ["ZF008"] * 2
    assert key.value() is None
    for lock, token in zip((key, other), tokens):
        assert outcome(lock.renew, 1, token) == "ZF008"
        assert lock.holder() is None
        assert lock.release(1, token) is True


# ---- leaving ---------------------------------------------------------------------------

def test_home_that_leaves_is_done_when_nothing_is_out(home, members):  # R60, R61
    """One that still grants is not, though nobody holds anything; nor does one holder hide another.
    What is out can be given back."""
    assert members.drain() == (False, "leaving", 0)
    locks = [Lock(home.observer, f"k{number}") for number in range(4)]
    tokens = [lock.grant(holder).token for lock, holder in zip(locks, (1, 2, 2, 3))]
    assert locks[0].release(1, tokens[0]) is True
    assert members.drain() == (False, "leaving", 3)
    members.stage(2, ["remote"])
    assert members.drain() == (False, "delegations", 3)
    out = {one["holder"]: one["delegations"] for one in members.ask("membership_drain_status")["holders"]}
    assert out == {locks[0].fingerprint(2): 2, locks[0].fingerprint(3): 1}
    assert locks[1].release(2, tokens[1]) is True
    assert members.drain() == (False, "delegations", 2)
    assert [locks[2].release(2, tokens[2]), locks[3].release(3, tokens[3])] == [True, True]
    assert members.drain() == (True, None, 0)
    members.activate(2)
    assert members.drain() == (True, None, 0)
    assert outcome(locks[0].grant, 1) == "ZF014"


# ---- versions --------------------------------------------------------------------------

@pytest.mark.parametrize("column", ["ring", "protocol"])
def test_versions_that_lock_in_another_way_refuse_each_other(home, members, key, column):  # R73
    members.install(2, ["local"])
    token, digest = key.grant(1).token, members.digest()
    with home.observer.transaction():
        home.observer.execute("ALTER TABLE fence_internal.home DISABLE TRIGGER USER")
        home.observer.execute(f"UPDATE fence_internal.home SET {column} = 2")
        home.observer.execute("ALTER TABLE fence_internal.home ENABLE ALWAYS TRIGGER guard_rows")
    assert members.digest() != digest
    assert outcome(members.ask, "home_of", "locks", "k") == "ZF012"
    assert outcome(key.grant, 1) == "ZF012"
    assert outcome(key.write, 1, token, "late") == "ZF012"
    assert outcome(key.accept, 1, token) == "ZF012"
    assert key.value() is None
    assert home.observer.execute("SELECT object FROM fence.fence_doctor() WHERE object = 'membership'").fetchall()
    members.install(3, ["local"])
    assert key.grant(1).token > token
