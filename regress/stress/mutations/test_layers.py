"""Builds an extension without one layer of core/base/layer.h at a time: a named test must fail.

Otherwise nobody would notice either when a change breaks that layer. witnesses.txt names the tests.
"""
import re

import edition_layers
import gate
import pytest
import sources
import variant
from commands import make_variable
from mutants import NEED_CITUS, WITNESSES, assert_noticed, run_without
from pgserver import TOP

TREES = {"sqlite": ("core/", "sqlite_ext/", "sql/sqlite/"),
         "postgresql": ("core/", "pg_ext/", "sql/pg/")}
ENGINES = (*TREES, "sql")


def layers_of(engine):
    if engine == "sql":
        return set(edition_layers.LAYERS)
    text = "".join((TOP / path).read_text() for path in sources.files(".cc", ".h", ".sql")
                   if path.startswith(TREES[engine]))
    return set(re.findall(r"(?:Layer::|-- layer: )(\w+)", text))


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
@pytest.mark.parametrize("engine, layer", [one for one in WITNESSES if one not in NEED_CITUS])
def test_missing_layer_is_noticed(engine, layer, tmp_path):
    assert_noticed(engine, layer, tmp_path)
