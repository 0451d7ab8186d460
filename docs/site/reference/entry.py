"""What the readers of the four languages hand to generate.py."""
from dataclasses import dataclass, field


@dataclass
class Entry:
    """One declaration. Overloads are entries of the same name. Texts are Markdown."""

    name: str  # as a user writes it: `lead`, `Session.once`, `Session::once`
    signature: str  # of a field, only its type
    text: str
    parent: str = ""  # the type under which it is listed
    is_field: bool = False
    default: str = ""  # of a field
    bases: list[str] = field(default_factory=list)
    parameters: list["Entry"] = field(default_factory=list)
    returns: str = ""
    errors: list[tuple[str, str]] = field(default_factory=list)  # a type, and when it is raised


def call(head: str, parameters: list[str], tail: str) -> str:
    """A function's signature, with a line for each parameter if it is long."""
    line = f"{head}({', '.join(parameters)}){tail}"
    if len(line) <= 80 or not parameters:
        return line
    return f"{head}(\n    " + ",\n    ".join(parameters) + f"\n){tail}"
