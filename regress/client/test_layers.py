"""In Python and Node, a folder uses only itself, the folders below it, and the shared modules. No
files import each other in a circle."""
import ast
import graphlib
import os
import re

import pytest
import variant

# From the bottom. The other modules at the top hold the public classes.
LAYERS = ["shared", "connection", "lease", "transaction", "storage", "hook", "fleet", "public"]
SHARED = {"arguments", "clock", "copies", "current", "errors", "extension", "fork", "logger",
          "runtime", "signals", "timing"}


def python_imports(path):
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.ImportFrom) and node.level:
            names = [node.module] if node.module else [one.name for one in node.names]
            for name in names:
                used = path.parents[node.level - 1] / name.replace(".", "/")
                yield from ([used / one.name for one in node.names] if used.is_dir() else [used])
        elif isinstance(node, (ast.Import, ast.ImportFrom)):
            assert "fencedb" not in ast.unparse(node), f"{path} must import by a relative name"


def node_imports(path, types=r"|import\(|from "):
    """Types count too, except the package's own declarations."""
    names = re.findall(rf"""(?:require\({types})['"](\.[^'"]*)""", path.read_text())
    return [path.parent / name for name in names if not name.endswith("/index")]


def node_requires(path):
    return node_imports(path, types="")


def layer(path, top):
    first, *rest = os.path.relpath(path, top).split("/")
    name = first.lstrip("_").partition(".")[0]
    assert name in LAYERS[1:-1] or not rest, f"{path} is in none of the folders"
    return name if name in LAYERS else "shared" if name in SHARED else "public"


@pytest.mark.parametrize("folder, suffix, imports", [
    ("python/fencedb", "py", python_imports), ("node", "js", node_imports)])
def test_no_folder_imports_one_above_it(folder, suffix, imports):
    top = variant.TOP / "client" / folder
    uses = {(path, used): (layer(path, top), layer(used, top))
            for path in top.rglob(f"*.{suffix}") for used in imports(path)}

    assert {user for user, _ in uses.values()} >= set(LAYERS[1:])
    assert [files for files, (user, used) in uses.items()
            if LAYERS.index(used) > LAYERS.index(user)] == []


@pytest.mark.parametrize("folder, suffix, imports", [
    ("python/fencedb", "py", python_imports), ("node", "js", node_requires)])
def test_no_files_import_each_other_in_a_circle(folder, suffix, imports):
    top = variant.TOP / "client" / folder
    uses = {path.resolve(): {used.resolve().with_suffix(f".{suffix}") for used in imports(path)}
            for path in top.rglob(f"*.{suffix}")}

    assert set().union(*uses.values()) <= set(uses), "an import was misread"
    graphlib.TopologicalSorter(uses).prepare()  # Its error names the files of a circle.
