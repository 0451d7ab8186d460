"""The build on a user's system. check-fresh tests it in an empty Debian."""
import os
import shutil
import sys

import pytest
from commands import run

# The tests' targets export it, and a user does not.
AS_A_USER = {name: value for name, value in os.environ.items() if name != "FENCE_WERROR"}


@pytest.mark.lint
@pytest.mark.parametrize("target, stops", [("built", True), ("demo", False), ("pg", False)])
def test_a_warning_stops_only_the_build_for_the_tests(target, stops, tmp_path):
    """The target first compiles one file with a warning, and then meets a rule that ends make."""
    (tmp_path / "planted.h").write_text("static int planted;\n")
    first = f"{tmp_path}/obj/library/core/base/limit.o"
    status, output = run("make", f"BUILD={tmp_path}", "PRECOMPILED_STANDARD=", "SQL=", "CORE_OBJ=",
                         f"EXTRA_CXXFLAGS=-include {tmp_path}/planted.h", "--old-file=pg-headers",
                         f"--eval={target}: {first} end", "--eval=end: ; exit 7", target,
                         env=AS_A_USER)
    assert status != 0 and "planted" in output and "unused-variable" in output
    assert os.path.exists(first) != stops


@pytest.mark.parametrize("program", ["/nonexistent", "/bin/true"])
def test_a_bad_pg_config_is_an_error_before_anything_is_compiled(program, tmp_path):
    status, output = run("make", f"BUILD={tmp_path}", f"PG_CONFIG={program}", "pg")
    assert status != 0 and f"PG_CONFIG is '{program}'" in output and not any(tmp_path.iterdir())


@pytest.mark.parametrize("wanted, lacking, named", [
    ("demo", None, None), ("demo-pg", None, None), ("check", None, None),
    ("demo", "python3", "python3"), ("sqlite-shell", "sqlite3", "sqlite3"),
    ("pg", "pg_config", "postgresql-server-dev")])
def test_without_apt_it_uses_what_is_there_or_names_what_is_missing(wanted, lacking, named,
                                                                    tmp_path):
    tools = ("cat clang-22 cmp dirname g++ git ls make pg_config pgbouncer pkg-config sed sqlite3"
             " tail").split()
    paths = {name: shutil.which(name, path="/usr/bin:/usr/sbin") for name in tools}
    # A link from elsewhere would not find the libraries of this Python's environment.
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
    python.chmod(0o755)
    for name, path in {**paths, "python3": python}.items():
        if name != lacking:
            (tmp_path / name).symlink_to(path)
    said = run("scripts/deps", wanted, env={"PATH": str(tmp_path)})
    if named:
        assert said[0] == 1 and f"these Debian packages: {named}\n" in said[1]
    else:
        assert (said[0], "deps:" in said[1]) == (0, False)
