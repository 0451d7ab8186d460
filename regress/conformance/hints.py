"""Reads and writes hints.txt: each hint once, and under it the messages that have it.

The expected outputs omit hints, so that rewording one changes a single file.
"""
NAME = "hints.txt"


def read(folder):
    """Returns {name of a conformance file: {message: hint}}."""
    path = folder / NAME
    files = {}
    hint = None
    for line in path.read_text(encoding="utf-8").splitlines() if path.exists() else []:
        if line.startswith("  "):
            name, message = line[2:].split(": ", 1)
            if files.setdefault(name, {}).setdefault(message, hint) != hint:
                raise ValueError(f"{path} has two hints for{line[1:]}")
        else:
            hint = line
    return files


def text(files):
    uses = {}
    for name, hint_of in files.items():
        for message, hint in hint_of.items():
            uses.setdefault(hint, []).append(f"  {name}: {message}\n")
    return "".join(f"{hint}\n{''.join(sorted(uses[hint]))}" for hint in sorted(uses))


def write(folder, files):
    (folder / NAME).write_text(text(files), encoding="utf-8")
