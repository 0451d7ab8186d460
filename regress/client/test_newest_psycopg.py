"""The Python client's tests on PostgreSQL again, with conda-forge's psycopg instead of Debian's."""
import os

import pytest
import variant
from commands import succeed

# These depend most on the driver: transactions, its pool, and its errors.
FIRST = ["python/test_owner.py", "python/test_pools.py", "python/test_session.py"]
FOLDER = "regress/client"


@pytest.mark.parametrize("tests, words", [
    pytest.param([f"{FOLDER}/{name}" for name in FIRST], "not sqlite", id="first"),
    pytest.param([f"{FOLDER}/python", *(f"--ignore={FOLDER}/{name}" for name in FIRST)],
                 "not sqlite", id="others", marks=pytest.mark.long),
    pytest.param([f"{FOLDER}/scenes"], "python and not sqlite", id="scenes", marks=pytest.mark.long)])
def test_with_the_newest_psycopg(tests, words, tmp_path):
    if not list(variant.built("python/conda-meta").glob("pytest-xdist-*")):
        pytest.skip(f"{variant.built('python')} lacks psycopg or pytest; run `scripts/deps ci`")
    # That Python has no other drivers and no ORMs, so their cases may skip even in CI.
    variables = {name: value for name, value in os.environ.items()
                 if name != "CI" and not name.startswith("PYTEST_")}
    output = succeed(variant.built("python/bin/python3"), "-m", "pytest", "-c", "regress/pytest.ini",
                     "--tb=short", f"--basetemp={tmp_path}/inner", "-m", "quick or slow", "-k", words,
                     *tests, env=variables)
    assert " passed" in output.splitlines()[-1], output
