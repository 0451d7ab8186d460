"""The Java programs of each release, on the current server and on that of their release."""
from pathlib import Path

import pytest
from commands import succeed
from java_programs import java_command, jdbc_url
from release import VERSIONS, marked
from sql_edition import INSTALLER

HERE = Path(__file__).parent
RELEASES = VERSIONS[VERSIONS.index("0.6.0"):]


def package_of(release):
    return f"written_for_{release.replace('.', '_')}"


def passes(program, libraries, dsn, releases=RELEASES):
    """The programs of all releases share one compilation, and those that run share one JVM."""
    sources = [HERE / package_of(release) / f"{name}.java"
               for release in RELEASES for name in ("Checks", program)]
    command = java_command("InTurn", HERE / "InTurn.java", *sources, libraries=libraries,
                           options=[f"-Durl={jdbc_url(dsn)}"])
    said = succeed("timeout", "120", *command,
                   *(f"{package_of(release)}.{program}" for release in releases))
    assert said.splitlines().count("done") == len(releases)


@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.parametrize("program, libraries", [("OnJdbc", "jdbc"), ("OnSpring", "boot3")])
def test_the_programs_for_the_releases_run_unchanged(program, libraries, place):
    passes(program, libraries, place[1])


@pytest.mark.parametrize("installed", marked(RELEASES))
@pytest.mark.parametrize("program, libraries, engine", [
    ("OnJdbc", "jdbc", "sql"),
    pytest.param("OnJdbc", "jdbc", "postgresql", marks=pytest.mark.long),
    pytest.param("OnSpring", "boot4", "sql", marks=pytest.mark.long)])
def test_a_program_for_a_release_on_its_server(program, libraries, place, installed):
    passes(program, libraries, place[1], [installed])


def test_a_program_for_a_release_installs_the_sql_edition(sql_server):
    with sql_server.database(install=False) as name:
        passes("OnJdbc", "jdbc", sql_server.dsn(user=INSTALLER, dbname=name), ["0.6.0"])
