"""The Java programs of each release, on the current server and on that of their release."""
from pathlib import Path

import pytest
from commands import succeed
from java_programs import java_command, jdbc_url
from sql_edition import INSTALLER


def passes(program, libraries, dsn):
    package, name = program.split(".")
    folder = Path(__file__).with_name(package)
    command = java_command(program, folder / "Checks.java", folder / f"{name}.java",
                           libraries=libraries, options=[f"-Durl={jdbc_url(dsn)}"])
    assert "done" in succeed("timeout", "120", *command).splitlines()


@pytest.mark.parametrize("program, libraries, engine, installed", [
    ("written_for_0_6_0.OnJdbc", "jdbc", "postgresql", None),
    pytest.param("written_for_0_6_0.OnJdbc", "jdbc", "postgresql", "0.6.0", marks=pytest.mark.long),
    ("written_for_0_6_0.OnJdbc", "jdbc", "sql", "0.6.0"),
    ("written_for_0_6_0.OnSpring", "boot3", "postgresql", None),
    pytest.param("written_for_0_6_0.OnSpring", "boot4", "sql", "0.6.0", marks=pytest.mark.long)])
def test_a_program_for_a_release_runs_unchanged(program, libraries, place):
    passes(program, libraries, place[1])


def test_a_program_for_a_release_installs_the_sql_edition(sql_server):
    with sql_server.database(install=False) as name:
        passes("written_for_0_6_0.OnJdbc", "jdbc", sql_server.dsn(user=INSTALLER, dbname=name))
