"""The history checker on histories that are written out here: each bad one has exactly its fault."""
import pytest
from history import (FALLING, INVENTED, LOST, MISSING, PRESENT, SUPERSEDED, TWO_HOLDERS, TWO_OWNERS,
                     Entry, Histories, superseded)

pytestmark = pytest.mark.quick

# (what A noted, what B noted, what is stored)
BAD = {
    "lost": (MISSING, "try a k 1; ack a 1", "", ""),
    "lost claim": (LOST, "try a ownership/claim 0; ack a 0", "", ""),
    "moved": (MISSING, "try a k 1; ack a 1", "", "k 2 1 a"),
    "overwritten": (MISSING, "try a k 1; ack a 1", "try b k 2; ack b 1", "k 1 2 b"),
    "from nowhere": (INVENTED, "", "", "k 1 1 x"),
    "stored twice": (INVENTED, "try a k 1; ack a 1", "", "k 1 1 a; k 2 1 a"),
    "in another log": (INVENTED, "try a k 1; ack a 1", "", "other 1 1 a"),
    "under a borrowed epoch": (INVENTED, "try a k 1", "", "k 1 2 a"),
    "split brain": (TWO_OWNERS, "try a k 1; ack a 1", "try b k 1; ack b 2", "k 1 1 a; k 2 1 b"),
    "zombie": (FALLING, "try a k 9; ack a 2", "try b k 10; ack b 1", "k 2 9 a; k 1 10 b"),
    "zombie at the same idx": (FALLING, "try a k 1", "try b k 2; ack b 1", "k 1 1 a; k 1 2 b"),
    "refused in vain": (PRESENT, "try a k 1; refused a", "", "k 1 1 a"),
    "lost update": (TWO_HOLDERS, "try a lock/k t1", "try b lock/k t2", "lock/k 1 t1 a; lock/k 1 t2 b"),
    "old holder comes back": (TWO_HOLDERS, "try a lock/k t1", "try b lock/k t2", "lock/k 2 t1 a; lock/k 1 t2 b"),
    "token given twice": (TWO_HOLDERS, "try a lock/k t1", "try b lock/k t1", ""),
}
GOOD = {
    "takeover": ("try a k 9; ack a 1; try c k 9; refused c", "try b k 10; ack b 2", "k 1 9 a; k 2 10 b"),
    "unknown either way": ("try a k 1; try c k 1", "", "k 1 1 a"),
    "logs apart": ("try a k 2; try c m 1", "try b l 1", "k 1 2 a; l 1 1 b"),
    "claims apart": ("try a ownership/claim 0; ack a 0", "try b ownership/claim 0",
                     "ownership/claim 0 0 a; ownership/claim 0 0 b"),
    "by turns": ("try a lock/k t1", "try b lock/k t2", "lock/k 1 t1 a; lock/k 2 t2 b"),
}


def items(text):
    return filter(None, text.split("; "))


def verdict(folder, a, b, stored, not_durable=()):
    for name, events in ("a", a), ("b", b):
        (folder / f"{name}.history").write_text("".join(f"0 {event}\n" for event in items(events)))
    entries = [Entry(log, int(idx), *rest) for log, idx, *rest in map(str.split, items(stored))]
    return [violation.kind for violation in Histories(folder).check(lambda: entries, not_durable)]


@pytest.mark.parametrize("name", BAD)
def test_bad_history(tmp_path, name):
    kind, *history = BAD[name]
    assert verdict(tmp_path, *history) == [kind]


@pytest.mark.parametrize("name", GOOD)
def test_good_history(tmp_path, name):
    assert verdict(tmp_path, *GOOD[name]) == []


def test_a_process_that_is_not_durable_may_lose_entries_only(tmp_path):
    a = "try a k 1; ack a 1; try c ownership/claim 0; ack c 0"
    assert verdict(tmp_path, a, "try b l 1; ack b 1", "", not_durable={"a"}) in ([LOST, MISSING], [MISSING, LOST])


@pytest.mark.parametrize("begun, kinds", [(2.5, []), (3.5, [SUPERSEDED])])
def test_a_write_that_begins_after_the_successor_has_written(tmp_path, begun, kinds):
    (tmp_path / "a.history").write_text(f"0 try a k 9\n1 ack a 1\n{begun} try c k 9\n4 ack c 2\n5 try d k 9\n")
    (tmp_path / "b.history").write_text("2 try b k 10\n3 ack b 3\n")
    assert [violation.kind for violation in superseded(Histories(tmp_path).read())] == kinds


def test_what_is_noted_during_a_check_counts_in_the_next(tmp_path):
    file, histories = tmp_path / "a.history", Histories(tmp_path)
    file.write_text("0 try a k")

    def read_entries():
        file.write_text("0 try a k 1\n0 try b k 1\n0 ack b 2\n")
        return [Entry("k", 1, "1", "a")]

    assert histories.check(read_entries) == []
    assert [violation.kind for violation in histories.check(read_entries)] == [MISSING]
