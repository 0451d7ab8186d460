"""The Python client's tests on PostgreSQL again, with conda-forge's psycopg instead of Debian's."""
import os

import pytest
import variant
from commands import succeed

FOLDER = "regress/client/python"
# These depend most on the driver: its transactions, its pool and its errors.
FIRST = {name: f"{FOLDER}/test_{name}.py" for name in ("owner", "pools", "session")}


@pytest.mark.parametrize("tests, words", [
    *(pytest.param([path], "not sqlite", id=name) for name, path in FIRST.items()),
    pytest.param([FOLDER, *(f"--ignore={path}" for path in FIRST.values())], "not sqlite",
                 id="others", marks=pytest.mark.long),
    pytest.param(["regress/client/scenes"], "python and not sqlite", id="scenes",
                 marks=[pytest.mark.long, pytest.mark.timeout(3600)])])
def test_with_the_newest_psycopg(tests, words, tmp_path):
    if not list(variant.built("python/conda-meta").glob("pytest-xdist-*")):
        pytest.skip(f"{variant.built('python')} lacks psycopg or pytest; run `scripts/deps ci`")
    # That Python has no other drivers and no ORMs, so their cases may skip even in CI.
    variables = {name: value for name, value in os.environ.items()
                 if name != "CI" and not name.startswith("PYTEST_")}
    output = succeed(variant.built("python/bin/python3"), "-m", "pytest", "--tb=short",
                     "-c", "regress/pytest.ini", f"--basetemp={tmp_path}/inner",
                     "-m", "quick or slow", "-k", words, *tests, env=variables)
    assert " passed" in output.splitlines()[-1], output
