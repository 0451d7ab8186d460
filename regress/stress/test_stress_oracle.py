"""Each rule of the oracle, on a small history. Mutants do not reach all of them."""
import pytest
from stress_oracle import check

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
