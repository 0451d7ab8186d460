"""sql/doctor-checks.md lists exactly the checks that each implementation has, and a test provokes
each of them. For SQLite's cases, DoctorCoverage in sqlite/diagnose/doctor_test.cc shows that."""
import re
import runpy

import pytest
from pgserver import TOP

COLUMNS = ("extension", "SQL edition", "SQLite")
ROWS = [cells for line in (TOP / "sql/doctor-checks.md").read_text().splitlines()
        if line.startswith("| ") and (cells := line[2:-2].split(" | "))[0] != "finds"]
TESTS = ("pg/diagnose/test_doctor*.py", "pg/lease/test_handovers.py", "portable/test_doctor.py")


def listed(column):
    return {kind for row in ROWS for kind in re.findall(r"`(\w+)`", row[1 + COLUMNS.index(column)])}


def provoked(edition):
    """doctor.each and doctor.provokes note the kinds without which a test fails."""
    return {kind for pattern in TESTS for path in (TOP / "regress").glob(pattern)
            for name, test in runpy.run_path(path).items() if name.startswith("test_")
            for its, kind in getattr(test, "kinds", ()) if its == edition}


def test_each_cell_names_checks_or_says_why_not():
    assert [row for row in ROWS if len(row) != 4 or not all(
        re.fullmatch(r"`\w+`( `\w+`)*|no: \w[^`]+", cell) for cell in row[1:])] == []


@pytest.mark.parametrize("column, edition", [("extension", "extension"), ("SQL edition", "sql")],
                         indirect=["edition"], scope="module")
def test_postgresql_has_and_provokes_the_listed_checks(server, column, edition):
    kinds = server.sql("SELECT kind FROM fence_internal.weakness")
    assert sorted(kinds.split()) == sorted(listed(column))
    assert provoked(edition) == listed(column)


def test_sqlite_has_the_listed_checks():
    header = (TOP / "sqlite_ext/diagnose/doctor_kinds.h").read_text()
    assert set(re.findall(r"\{Weakness::(\w+),", header)) == listed("SQLite")
