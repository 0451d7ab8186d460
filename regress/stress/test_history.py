"""The history checker on histories that are written out here: each bad one has exactly its fault."""
import pytest
from history import FALLING, INVENTED, MISSING, PRESENT, TWO_HOLDERS, TWO_OWNERS, Entry, Histories

# (what A noted, what B noted, what is stored)
BAD = {
    "lost": (MISSING, "try a k 1; ack a 1", "", ""),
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
    "by turns": ("try a lock/k t1", "try b lock/k t2", "lock/k 1 t1 a; lock/k 2 t2 b"),
}


def items(text):
    return filter(None, text.split("; "))


def verdict(folder, a, b, stored):
    for name, events in ("a", a), ("b", b):
        (folder / f"{name}.history").write_text("".join(f"0 {event}\n" for event in items(events)))
    entries = [Entry(log, int(idx), *rest) for log, idx, *rest in map(str.split, items(stored))]
    return [violation.kind for violation in Histories(folder).check(lambda: entries)]


@pytest.mark.parametrize("name", BAD)
def test_bad_history(tmp_path, name):
    kind, *history = BAD[name]
    assert verdict(tmp_path, *history) == [kind]


@pytest.mark.parametrize("name", GOOD)
def test_good_history(tmp_path, name):
    assert verdict(tmp_path, *GOOD[name]) == []


def test_what_is_noted_during_a_check_counts_in_the_next(tmp_path):
    file, histories = tmp_path / "a.history", Histories(tmp_path)
    file.write_text("0 try a k")

    def read_entries():
        file.write_text("0 try a k 1\n0 try b k 1\n0 ack b 2\n")
        return [Entry("k", 1, "1", "a")]

    assert histories.check(read_entries) == []
    assert [violation.kind for violation in histories.check(read_entries)] == [MISSING]
