"""Builds an extension without one layer of core/base/layer.h at a time: a named test must fail.

Otherwise nobody would notice either when a change breaks that layer. witnesses.txt names the tests.
"""
import os
import re
import sys
from pathlib import Path

import edition_layers
import gate
import pytest
import sources
import variant
from commands import make_variable, run
from pgserver import TOP

TREES = {"sqlite": ("core/", "sqlite_ext/", "sql/sqlite/"),
         "postgresql": ("core/", "pg_ext/", "sql/pg/")}
ENGINES = (*TREES, "sql")


def read_witnesses():
    """{(engine, layer): the id of a pytest test or file}"""
    witnesses = {}
    for line in Path(__file__).with_name("witnesses.txt").read_text().splitlines():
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


def layers_of(engine):
    if engine == "sql":
        return set(edition_layers.LAYERS)
    text = "".join((TOP / path).read_text() for path in sources.files(".cc", ".h", ".sql")
                   if path.startswith(TREES[engine]))
    return set(re.findall(r"(?:Layer::|-- layer: )(\w+)", text))


def run_without(engine, layer, tests, folder):
    """pytest's exit status and output for the tests, against the build that lacks the layer."""
    if engine == "sqlite":
        build = {"FENCE_EXTENSION": variant.build_unchecked(layer)}
    else:
        make = variant.sql_build if engine == "sql" else variant.pg_build
        build = {"BUILD": str(make(layer).relative_to(TOP))}
    return run(sys.executable, "-m", "pytest", "-c", "regress/pytest.ini", "-x", "--timeout=120",
               "--tb=short", f"--basetemp={folder}", *tests, env={**os.environ, **build})


@pytest.mark.quick
def test_every_layer_has_a_witness_on_each_engine_that_uses_it():
    assert set(WITNESSES) == {(engine, layer) for engine in ENGINES for layer in layers_of(engine)}
    declared = re.findall(r"^  (\w+), +// ", (TOP / "core/base/layer.h").read_text(), re.M)
    assert set(declared) == {layer for engine, layer in WITNESSES if engine != "sql"}


@pytest.mark.quick
def test_every_replacement_fits_the_sql_edition():
    script = variant.built("fence.sql").read_text()
    for layer in edition_layers.LAYERS:
        assert edition_layers.without(script, layer) != script


def test_every_witness_runs_in_ci():
    """So each is known to pass on the intact build. Of a witness with parameters, any one case may
    be the only one that notices, so the gate must run all."""
    witnesses = {test.removeprefix("regress/") for test in WITNESSES.values()}
    runs, parts = gate.collect(*{test.split("::")[0] for test in witnesses}), make_variable("GATE")
    in_gate = {name for part, name in runs if part in parts}
    cases = {test: {name for _, name in runs if test in (name, name.partition("[")[0])}
             for test in witnesses}
    assert sorted(test for test, names in cases.items() if not names or names - in_gate) == []


@pytest.mark.long("mutants")
@pytest.mark.parametrize("engine", ENGINES)
def test_the_witness_of_another_layer_notices_nothing(engine, tmp_path):
    """So it is not the way in which a mutant is built and run that fails its witness."""
    status, output = run_without(engine, "keeps_line", [WITNESSES[engine, "override_ends"]],
                                 tmp_path)
    assert status == 0, output


@pytest.mark.long("mutants")
@pytest.mark.parametrize("engine, layer", WITNESSES)
def test_missing_layer_is_noticed(engine, layer, tmp_path):
    status, output = run_without(engine, layer, [WITNESSES[engine, layer]], tmp_path)
    # Not an error in a fixture: a server that does not start would notice every mutant.
    assert status == 1 and "\nFAILED " in output, output
    # Nor may it be a failure to copy a template or a cluster.
    assert not re.search(r"in (new_database|renew_database|enter_with_fence)\b", output), output
