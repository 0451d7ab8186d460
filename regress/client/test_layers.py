"""In Python and Node, a folder uses only itself, the folders below it, and the shared modules."""
import ast
import os
import re

import pytest
import variant

# From the bottom. The other modules at the top hold the public classes.
LAYERS = ["shared", "connection", "lease", "transaction", "fleet", "public"]
SHARED = {"arguments", "clock", "copies", "current", "errors", "extension", "logger", "runtime",
          "signals", "timing"}


def python_imports(path):
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.ImportFrom) and node.level:
            names = [node.module] if node.module else [one.name for one in node.names]
            yield from (path.parents[node.level - 1] / name.replace(".", "/") for name in names)
        elif isinstance(node, (ast.Import, ast.ImportFrom)):
            assert "fencedb" not in ast.unparse(node), f"{path} must import by a relative name"


def node_imports(path):
    """Types count too, except the package's own declarations."""
    names = re.findall(r"""(?:require\(|import\(|from )['"](\.[^'"]*)""", path.read_text())
    return [path.parent / name for name in names if not name.endswith("/index")]


def layer(path, top):
    first, *rest = os.path.relpath(path, top).split("/")
    name = first.lstrip("_").partition(".")[0]
    assert name in LAYERS[1:-1] or not rest, f"{path} is in none of the four folders"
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
