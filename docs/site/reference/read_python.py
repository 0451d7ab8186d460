"""Reads the Python client with griffe. Its docstrings have sections in Google's style."""
import re
from pathlib import Path
from typing import Any, Iterator

import griffe  # type: ignore[import-not-found]  # only the site's Python has it
from entry import Entry, call

# Users meet these in signatures, although the package does not export them.
UNEXPORTED = ["_arguments.Duration", "_arguments.Key", "_arguments.Tick", "_session.OnOvertaken",
              "_join.Admission", "_async_session.Acquiring", "_join.Joining",
              "_hook.current_block.Using"]


def sections(thing: Any, kind: str) -> list[Any]:
    parsed = thing.docstring.parse("google", warnings=False) if thing.docstring else []
    return [section.value for section in parsed if section.kind.value == kind]


def items(thing: Any, kind: str) -> list[Any]:
    return [item for section in sections(thing, kind) for item in section]


def parameters_of(thing: Any) -> list[Any]:
    if thing.is_class:
        return parameters_of(thing.members["__init__"]) if "__init__" in thing.members else []
    return [one for one in thing.parameters if one.name != "self"]


def signature(thing: Any, parameters: list[Any]) -> str:
    shown: list[str] = []
    for one in parameters:
        if one.kind.value == "keyword-only" and "*" not in shown:
            shown.append("*")
        shown.append(f"{one.name}: {one.annotation}" + (f" = {one.default}" if one.default else ""))
    if thing.is_class:
        return call(f"class {thing.name}", shown, "") if shown else f"class {thing.name}"
    head = "".join(f"@{one.value}\n" for one in thing.decorators)
    head += "async def" if "async" in thing.labels else "def"
    return call(f"{head} {thing.name}", shown, f" -> {thing.returns}")


def describe(thing: Any, twin: Any, parent: str = "") -> Entry:
    """`twin` is the thing itself, or the blocking form of one for asyncio, which documents the
    arguments of both."""
    name, text = f"{parent}.{thing.name}".lstrip("."), "\n\n".join(sections(thing, "text"))
    if thing.is_attribute:
        shown = str(thing.annotation or "") if parent else f"{name} = {thing.value}"
        return Entry(name, shown, text, parent, is_field=bool(parent))
    described = {one.name: one.description
                 for one in items(twin, "parameters") + items(thing, "parameters")}
    # A class that documents no arguments is one that only the library constructs.
    parameters = parameters_of(thing) if described or not thing.is_class else []
    return Entry(
        name, signature(thing, parameters), text, parent,
        parameters=[Entry(one.name, str(one.annotation), described.get(one.name, ""),
                          default=str(one.default or "")) for one in parameters],
        errors=[(str(one.annotation), one.description) for one in items(thing, "raises")])


def with_members(thing: Any, twin: Any, exported: set[str]) -> Iterator[Entry]:
    entry = describe(thing, twin)
    yield entry
    if not thing.is_class:
        return
    entry.bases = [base.name for base in thing.resolved_bases if base.name in exported]
    entry.signature += "".join(f"({base})" for base in entry.bases)
    attributes = {one.name: one for one in items(twin, "attributes")}
    for name, one in attributes.items():
        yield Entry(f"{thing.name}.{name}", str(one.annotation), one.description, thing.name, True)
    # The members of a private base class are shown as the class's own.
    shown_elsewhere = {one.name for base in thing.resolved_bases if base.name in exported
                       for one in [base, *base.mro()]}
    members = {name: member for one in [*reversed(thing.mro()), thing]
               if one.name not in shown_elsewhere for name, member in one.members.items()}
    for name, member in members.items():
        if not name.startswith("_") and name not in attributes:
            yield describe(member, twin.all_members.get(name, member), thing.name)


def entries(folder: Path) -> list[Entry]:
    package = griffe.load("fencedb", search_paths=[folder])
    exported = list(map(str, package.exports))

    def find(path: str) -> Any:
        return package[path].final_target if package[path].is_alias else package[path]

    return [entry for path in [*exported, "__version__", *UNEXPORTED] for entry in with_members(
        find(path), find(re.sub("^Async|_async$", "", path)), set(exported))]
