"""sql/doctor-checks.md lists exactly the checks that each implementation has, and a test provokes
each of them. For SQLite's cases, DoctorCoverage in sqlite/diagnose/doctor_test.cc shows that."""
import inspect
import re

import pytest
import test_doctor
import test_doctor_grants
import test_doctor_homes
import test_doctor_roles
import test_doctor_shards
import test_doctor_tables
import test_doctor_too
from lease import test_handovers
from pgserver import TOP

COLUMNS = ("extension", "SQL edition", "SQLite")
ROWS = [cells for line in (TOP / "sql/doctor-checks.md").read_text().splitlines()
        if line.startswith("| ") and (cells := line[2:-2].split(" | "))[0] != "finds"]
MODULES = {"extension": (test_doctor, test_doctor_grants, test_doctor_homes, test_doctor_roles,
                         test_doctor_shards, test_doctor_tables, test_handovers),
           # portable/test_handovers_too.py runs the latter.
           "SQL edition": (test_doctor_too, test_handovers)}


def listed(column):
    return {kind for row in ROWS for kind in re.findall(r"`(\w+)`", row[1 + COLUMNS.index(column)])}


def provoked(modules):
    """doctor.each and doctor.provokes note the kinds without which a test fails."""
    return {kind for module in modules for test in vars(module).values()
            if inspect.isfunction(test) for kind in getattr(test, "kinds", ())}


def test_each_cell_names_checks_or_says_why_not():
    assert [row for row in ROWS if len(row) != 4 or not all(
        re.fullmatch(r"`\w+`( `\w+`)*|no: \w[^`]+", cell) for cell in row[1:])] == []


@pytest.mark.parametrize("column, fixture",
                         [("extension", "server"), ("SQL edition", "sql_server")])
def test_postgresql_has_and_provokes_the_listed_checks(request, column, fixture):
    kinds = request.getfixturevalue(fixture).sql("SELECT kind FROM fence_internal.weakness")
    assert sorted(kinds.split()) == sorted(listed(column))
    assert provoked(MODULES[column]) == listed(column)


def test_sqlite_has_the_listed_checks():
    header = (TOP / "sqlite_ext/diagnose/doctor_kinds.h").read_text()
    assert set(re.findall(r"\{Weakness::(\w+),", header)) == listed("SQLite")
