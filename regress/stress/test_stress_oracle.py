"""Each rule of the oracle, on a small history. Mutants do not reach all of them."""
import pytest
from stress.stress_oracle import EVICT_AFTER, check

pytestmark = pytest.mark.quick

ROWS = [("k", 1, "entry", "5", b"1:5"), ("k", 2, "entry", "6", b"2:6")]
NOTES = [["stored", "k", 1, [5]], ["claimed", "k", 2, 5, True], ["saw", "k", 2, "1:5", False],
         ["taken", "k", 2, 5], ["trimmed", "j", 9, 10, 20], ["gone", "j", 9, 15, 25]]


@pytest.mark.parametrize("violations, notes, rows", [
    ([], [], []),
    (["late write"], [], [("k", 1, "value", "a", b"1:7")]),
    (["stale read"], [["claimed", "k", 3, 6, True], ["saw", "k", 3, "1:5", True]], []),
    (["wrong tail"], [["claimed", "k", 3, 5, True]], []),
    (["lost write"], [["stored", "k", 2, [7]]], []),
    (["lost write"], [["claimed", "k", 1, None, True], ["saw", "k", 1, "0:1", False]], []),
    (["append below a trim"], [["gone", "j", 9, 21, 25]], []),
    (["append below a trim"], [["gone", "j", 9, 1, 5]], []),
    (["duplicate"], [], [("k", 3, "entry", "6", b"3:6")]),
    (["two owners"], [["claimed", "k", 2, 5, True]], []),
    (["wrong refusal"], [["taken", "k", 1, 6]], []),
    (["unexpected XX000"], [["unexpected", "XX000", "text"]], []),
])
def test_the_oracle_names_the_violation(violations, notes, rows):
    assert list(check(NOTES + notes, ROWS + rows, []).violations) == violations


def act(what, begin=10, end=11, key="k", epoch=1, protected_until=0):
    return [what, key, epoch, begin, end, protected_until]


def victim(*acts, alive=10, end=11, idle=1, terminated=True):
    return ["transaction", 1, alive, end, idle, terminated, acts]


def other(*acts):
    return ["transaction", 2, 10, 12, 0, False, acts]


OPEN_ACQUIRE = act("took", protected_until=40)
BUSY = EVICT_AFTER / 2


@pytest.mark.parametrize("reason, notes", [
    ("an earlier owner", [victim(act("asserted")), other(act("took"))]),
    ("an earlier owner", [victim(act("asserted"), alive=19, end=20), other(act("chose"))]),
    ("an earlier owner", [victim(act("asserted"), terminated=False), victim(alive=12, end=30),
                          other(act("took"))]),
    ("the owner's session under fence_evict", [victim(act("asserted")), other(act("evicted"))]),
    ("an idle renewer", [victim(act("renewed"))]),
    ("an idle renewer", [victim(act("renewed"), terminated=False), ["logged", 1]]),
    ("a write without an epoch", [victim(act("wrote without an epoch"))]),
    ("an open claim past its protection", [victim(act("took", protected_until=10.5))]),
    ("an open claim past its protection", [victim(act("chose"))]),
    ("an open claim beside one at a chosen epoch",
     [victim(OPEN_ACQUIRE, idle=BUSY), other(act("chose"))]),
])
def test_the_oracle_allows_a_termination(reason, notes):
    report = check(notes, [], [])
    assert (report.violations, report.counts[reason]) == ({}, 1)


@pytest.mark.parametrize("notes", [
    [victim(), other(act("took"))],
    [victim(terminated=False), ["logged", 1]],
    [other(), ["logged", 1]],
    [victim(act("asserted")), other(act("renewed"))],
    [victim(act("asserted"), act("took", protected_until=40))],
    [victim(act("asserted"), idle=BUSY), other(act("took"))],
    [victim(act("asserted")), other(act("took", key="j"))],
    [victim(act("asserted")), other(act("took", begin=8, end=9))],
    [victim(act("asserted", end=10.2)), other(act("took", begin=10.5))],
    [victim(act("asserted"), terminated=False), victim(alive=14, end=15), other(act("took"))],
    [victim(act("asserted", epoch=2)), other(act("evicted"))],
    [victim(OPEN_ACQUIRE), other(act("evicted"))],
    [victim(OPEN_ACQUIRE), other(act("took"))],
    [victim(OPEN_ACQUIRE), other(act("chose", begin=11.5, end=12))],
    [victim(act("chose"), alive=14, end=15), other(act("chose"))],
    [victim(act("renewed"), idle=BUSY)],
])
def test_the_oracle_finds_an_innocent_victim(notes):
    assert list(check(notes, [], []).violations) == ["innocent session terminated"]
