"""regress/cases.md defines exactly the case numbers that tests cite, and new tests cite none."""
import re

import pytest
import sources
from pgserver import TOP

pytestmark = pytest.mark.quick


def cited_in(path):
    text = (TOP / path).read_text(encoding="utf-8")
    cited = {f"{kind}{int(number)}" for kind, number in
             re.findall(r"(?<![A-Za-z0-9])([SPLRM])(\d\d?)(?![A-Za-z0-9])", text)}
    lists = re.findall(r"(?i:pains?[ _]|def test_)(\d+(?:(?:, |[ _]and[ _])\d+)*)", text)
    return cited | {f"pain {number}" for one in lists for number in re.findall(r"\d+", one)}


def paths(found):
    return [path for path in found if path.startswith("regress/")]


def test_the_cited_numbers_are_the_defined_ones():
    page = (TOP / "regress/cases.md").read_text(encoding="utf-8")
    tests = paths(sources.files(".py", ".cc", ".h", ".sql", ".spec", ".js"))
    assert set().union(*map(cited_in, tests)) == set(re.findall(r"^- \*\*(.+?)\*\* ", page, re.M))


def test_new_tests_cite_none():
    assert [path for path in paths(sources.new(".py", ".cc", ".h")) if cited_in(path)] == []
