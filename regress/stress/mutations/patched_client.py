"""Runs a test on a copy of a client, first intact and then with one piece of text replaced."""
import shutil
import sys

import gate
import variant
from commands import run

# client: its source, and where a build has it
SOURCES = {"python": (variant.built("python-package"), "python-package", "fencedb"),
           "node": (variant.built("node-package"), "node-package", "fencedb"),
           "java": (variant.TOP / "client/java/core/src/main/java/fencedb", "java-mutant", ""),
           "go_pq": (variant.TOP / "client/go", "go-mutant", "")}


def assert_noticed(client, rule, tmp_path):
    file, intact, broken, (tests, selection) = rule
    source, copy, package = SOURCES[client]
    build = tmp_path / "build"
    shutil.copytree(source, build / copy)
    (build / "go").mkdir()  # so that a mutant's programs do not replace the intact ones
    for part in variant.built("").iterdir():
        if not (build / part.name).exists():
            (build / part.name).symlink_to(part)

    def status():
        return run("env", f"BUILD={build}", sys.executable, "-B", "-m", "pytest", "-c",
                   "regress/pytest.ini", f"--basetemp={tmp_path}/inner", f"regress/client/{tests}",
                   "-x", "-k", selection.format(client=client))[0]

    assert status() == 0
    path = build / copy / package / file
    text = path.read_text()
    assert text.count(intact) == 1
    path.write_text(text.replace(intact, broken))
    assert status() == 1


def assert_in_gate(witnesses):
    """Takes pairs of a client and its test. The gate may play a scene on another engine than the
    mutant does, and with another driver of that language."""
    assert gate.left_out(
        (f"client/{tests}", selection.replace("{client}-postgresql", client.removesuffix("_pq")))
        for client, (tests, selection) in witnesses) == []
