"""Each libFuzzer program for $FUZZ_SECONDS, from a fixed seed.

Inputs that reach new code are kept beside the program, so a later run continues from them. An
input that breaks it is kept as PROGRAM.crash-...
"""
import os
from pathlib import Path

import pytest
import variant
from commands import succeed

pytestmark = pytest.mark.long("fuzz")


@pytest.mark.parametrize("name", sorted(path.stem for path in Path(__file__).parent.glob("*.cc")))
def test_fuzzer_finds_nothing(name):
    program = variant.built(f"fuzz/regress/stress/fuzz/{name}")
    corpus = program.with_suffix(".corpus")
    corpus.mkdir(exist_ok=True)
    succeed(program, "-seed=1", f"-max_total_time={os.environ.get('FUZZ_SECONDS', 15)}",
            "-timeout=10", "-verbosity=0", f"-artifact_prefix={program}.", corpus)
