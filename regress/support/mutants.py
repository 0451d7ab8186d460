"""Runs tests on a build that lacks one layer of core/base/layer.h or of edition_layers.py."""
import os
import re
import sys
from pathlib import Path

import variant
from commands import run
from pgserver import TOP


def read_witnesses() -> dict[tuple[str, str], str]:
    """{(engine, layer): the id of a pytest test or file}"""
    witnesses = {}
    for line in (TOP / "regress/stress/mutations/witnesses.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            engine, layer, test = line.split(maxsplit=2)
            if short := re.fullmatch(r"conformance (\w+)", test):
                test = (f"conformance/test_conformance.py::test_output_is_as_expected"
                        f"[{engine}-{short[1]}]")
            elif short := re.fullmatch(r"installcheck ([\w/]+)", test):
                test = f"pg/test_installcheck.py::test_output_is_as_expected[{short[1]}]"
            witnesses[engine, layer] = f"regress/{test}"
    return witnesses


WITNESSES = read_witnesses()
# The part `citus` runs these, because only its server can.
NEED_CITUS = [one for one, test in WITNESSES.items() if test.startswith("regress/pg/citus/")]


def run_without(engine: str, layer: str, tests: list[str], folder: Path) -> tuple[int, str]:
    """pytest's exit status and output for the tests, against the build that lacks the layer."""
    if engine == "sqlite":
        build = {"FENCE_EXTENSION": variant.build_unchecked(layer)}
    else:
        make = variant.sql_build if engine == "sql" else variant.pg_build
        build = {"BUILD": str(make(layer).relative_to(TOP))}
    return run(sys.executable, "-m", "pytest", "-c", "regress/pytest.ini", "-x", "--timeout=120",
               "--tb=short", f"--basetemp={folder}", *tests, env={**os.environ, **build})


def assert_noticed(engine: str, layer: str, folder: Path) -> None:
    """Fails unless the layer's witness fails without it. That run keeps its files in the folder."""
    status, output = run_without(engine, layer, [WITNESSES[engine, layer]], folder)
    # Not an error in a fixture: a server that does not start would notice every mutant.
    assert status == 1 and "\nFAILED " in output, output
    # Nor may it be a failure to copy a template or a cluster.
    assert not re.search(r"in (new_database|renew_database|enter_with_fence)\b", output), output
