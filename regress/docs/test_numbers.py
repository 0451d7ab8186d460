"""Every number of the list of attacks on SQLite has a test that carries it in its name.

The numbers that are missing here are not used in the list either.
"""
import pytest
import re
from pathlib import Path

pytestmark = pytest.mark.quick

REGRESS = Path(__file__).resolve().parents[1]
UNUSED = {7, 9, 10, 22, 32, 46, 53}
NUMBERS = set(range(1, 68)) - UNUSED

# A test of C++ (TEST_F(Suite, S30_S31_what_is_seen)) or of Python (def test_S58_...).
NAMES = re.compile(r"^TEST(?:_[FP])?\(\w+,\s*(\w+)\)|^def (test_\w+)\(", re.MULTILINE)


def numbers_with_a_test():
    found = set()
    for path in [*REGRESS.glob("sqlite/**/*_test.cc"), *REGRESS.glob("sqlite/**/test_*.py")]:
        for names in NAMES.findall(path.read_text(encoding="utf-8")):
            numbers = re.match(r"(?:test_)?((?:S\d+_)+)", "".join(names))
            found.update(int(number) for number in re.findall(r"\d+", numbers[1] if numbers else ""))
    return found


def test_every_number_of_the_list_has_a_test():
    assert sorted(NUMBERS - numbers_with_a_test()) == []


def test_no_test_has_a_number_that_is_not_in_the_list():
    assert sorted(numbers_with_a_test() - NUMBERS) == []
