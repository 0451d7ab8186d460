"""Compiles one class of the Java client without one of its rules."""
import re

from java_programs import CLIENT, built_client, compiled


def mutated(name, intact, broken, folder):
    """Returns a folder to put in front of the client on the class path."""
    [source] = CLIENT.glob(f"*/src/main/**/{name}.java")
    text, count = re.subn(r"\s+".join(map(re.escape, intact.split())), broken, source.read_text())
    assert count == 1
    (mutant := folder / source.name).write_text(text)
    libraries = "boot3" if source.parent.name == "spring" else "jdbc"
    return compiled((mutant,), libraries, *built_client(libraries))
