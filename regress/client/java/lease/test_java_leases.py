"""Runs the cases of LeaseCases.java."""
import contextlib
import re
from pathlib import Path

import pytest
import variant
from java_programs import java_command, jdbc_url
from program import LONGEST, Program
from sql_edition import INSTALLER, SqlServer
from templates import released_database

SOURCE = Path(__file__).with_name("LeaseCases.java")
TICKS = variant.TOP / "regress/conformance/vectors/ticks.json"
CASES = re.findall(r"void (test\w+)", SOURCE.read_text(encoding="utf-8"))
LONG = {"testAttemptsToConnectThatHangAreSpacedButNotCapped": pytest.mark.long}


@pytest.fixture(name="jvm", scope="module")
def one_jvm():
    command = java_command("fencedb.LeaseCases", SOURCE.parent, options=[f"-Dticks={TICKS}"])
    with contextlib.closing(Program(command, takes_orders=True)) as program:
        yield program


@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.parametrize("case", [pytest.param(one, marks=LONG.get(one, ())) for one in CASES])
def test_case(jvm, place, case):
    jvm.order(f"{case} {jdbc_url(place[1])}")

    assert jvm.answer(6 * LONGEST) == "ok"


@pytest.mark.parametrize("problem", ["Missing", "TooOld"])
def test_a_refused_session_works_after_the_clients_own_install(
        jvm: Program, sql_server: SqlServer, problem: str) -> None:
    with (sql_server.database(install=False) if problem == "Missing" else
          released_database(sql_server, "0.3.0")) as name:
        url = jdbc_url(sql_server.dsn(user=INSTALLER, dbname=name))
        jvm.order(f"installWhereFenceIs{problem} {url}")

        assert jvm.answer(6 * LONGEST) == "ok"
