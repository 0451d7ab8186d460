"""Decides from a test's marks and folder which parts run it. See ../README.md.

A part of the gate is named after the build on which it runs. What `make check-all` adds on that
build is the part `long-BUILD`. ../suites.mk prepares each build, and selects with --part."""
import os
import re
from collections.abc import Generator
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

import pytest

MARKS = (
    "quick: the first test of a feature, which `make check` runs",
    "long(part=None, but=None): only `make check-all` runs it",
    "spare: no part runs it, but a mutant may, and so does pytest if it is given no part",
    "every_build: also with assertions, and on PostgreSQL 18",
    "also_oldest: check-all repeats it on the oldest frameworks that the hooks support",
    # The other marks describe a test.
    "lint: a linter or a type checker",
    "minimal: a scene that every client must pass",
    "needs_server(build): it has a meaning only on 'asserts' or 'pg18'",
    "plain_build: it cannot run under a sanitizer or valgrind",
    "sql_edition: it uses the SQL edition, which the server with assertions does not run")
# Each of these patterns is the beginning of a test's ID.
# These repeat the same code for many inputs, so only `make check-all` runs them under ASan.
SLOW_UNDER_ASAN = ("client/test_cli[._]", "core/*_property_test.cc", *(
    f"sqlite/*/{name}_test.cc" for name in (
        "assert_argument", "connection_switch", "direct_write", "doctor", "durability", "growth",
        "argument", "call_forms", "guard_override", "number", "protected_indirect", "protected_odd",
        "protected_shape", "protected_write", "schema_reread", "upgrade_tampered", "verify_attack",
        "verify_healthy", "verify_reading")))
# `make check-all` repeats these on the other servers, also without the mark every_build.
SERVER_SUITES = ("pg/", "portable/", "conformance/differential/test_implementations.py",
                 "conformance/lease/test_once.py", "conformance/shard/test_fence_shard.py",
                 "conformance/test_conformance.py::*partitioned-", "client/test_lock_queues.py")
# These need an extension, a setting or stored data that only Debian's PostgreSQL 15 accepts.
ONLY_DEBIANS_SERVER = (
    "pg/citus/", "pg/admin/test_upgrade.py", "pg/tools/test_cron.py",
    "pg/tools/test_maintenance.py", "portable/neighbours/",
    "portable/test_install.py::test_the_dump_of_a_release*0.2.0",
    "*/test_doctor.py::test_setting_that_takes_a_restart")
# Another server would add nothing to these: the long rounds, and the cases that use only SQLite.
ON_ONE_SERVER = ("conformance/differential/*[[-]long[]-]", "conformance/*[[-]sqlite]",
                 "conformance/shard/*_in_utf_16_", "pg/diagnose/*::test_sqlite_")
# These run Django's tests in parallel, which Django 5.2 cannot do under Python's forkserver.
NOT_ON_OLDEST = ("docs/*::test_the_unit_tests_pass_on_sqlite", "docs/*_databases_are_dropped[[]2",
                 "docs/*::test_djangos_own_suite_passes", "docs/*::test_parallel_tests_need")
# These parts read only the files that name their marks. Collecting all would take each worker
# 12 s, and the other builds lack some of what the other files import.
WORDS = {"quick": r"\bquick\b", "mutants": "mutants", "pg19": "pg19", "oldest": "also_oldest",
         "majors": "INSTALLCHECK",
         **dict.fromkeys(("asserts", "pg18"), "every_build|needs_server")}
SUITES = Path(__file__).parents[1]


def is_in(name: str, patterns: tuple[str, ...]) -> bool:
    return any(fnmatch(name, f"{pattern}*") for pattern in patterns)


def is_repeated_on_other_servers(name: str) -> bool:
    return is_in(name, SERVER_SUITES) and not is_in(name, ONLY_DEBIANS_SERVER + ON_ONE_SERVER)


def builds_of(item: pytest.Item) -> tuple[set[str], set[str]]:
    """The builds on which the test runs, and those on which `make check-all` repeats it."""
    name, mark = item.nodeid, item.get_closest_marker
    if server := mark("needs_server"):
        return set(server.args), set()
    if name.startswith("support/test_tidy.py"):
        return {"tidy"}, set()
    if is_in(name, SLOW_UNDER_ASAN) and not mark("plain_build"):
        return {"main"}, {"asan"}
    if mark("gtest") and not mark("plain_build"):
        return {"asan"}, {"main"}
    without_asserts = mark("sql_edition") or mark("plain_build") or name.startswith("portable/")
    servers = {"pg18"} if without_asserts else {"pg18", "asserts"}
    repeats = servers if is_repeated_on_other_servers(name) else set()
    if mark("also_oldest") and not is_in(name, NOT_ON_OLDEST):
        return {"main"}, {"oldest"}
    return ({"main", *servers}, set()) if mark("every_build") else ({"main"}, repeats)


def has_parameter(item: pytest.Item, parameter: str) -> bool:
    return f"-{parameter}-" in f"-{item.name.partition('[')[2].removesuffix(']')}-"


def parts_of(item: pytest.Item) -> set[str]:
    """The mark long wins over quick, wherever each stands."""
    if item.get_closest_marker("spare"):
        return set()
    long = [mark for mark in item.iter_markers("long")
            if "but" not in mark.kwargs or not has_parameter(item, mark.kwargs["but"])]
    if named := {part for mark in long for part in mark.args}:
        return named
    if long and item.nodeid.startswith("client/scenes/"):
        return {"long-scenes"}
    builds, repeats = builds_of(item)
    if long:
        return {f"long-{build}" for build in builds | repeats}
    parts = builds | {f"long-{build}" for build in repeats}
    # The order of locks can differ in any major, and `majors` runs none of the other repeats.
    if item.nodeid.startswith("pg/test_installcheck.py::test_output_is_as_expected[specs/"):
        parts.add("majors")
    return parts - {"main", "long-main"} | {"quick"} if item.get_closest_marker("quick") else parts


def may_hold(path: Path, part: str) -> bool:
    if part in ("long-asserts", "long-pg18") and is_repeated_on_other_servers(
            os.path.relpath(path, SUITES)):
        return True
    return bool(re.search(WORDS.get(part.removeprefix("long-"), ""), path.read_text()))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", action="append", default=[], help="run only the tests of this part")
    parser.addoption("--write-parts", type=Path, metavar="FILE",
                     help="write a line for each part of each test: the part, a tab and the ID")


def pytest_configure(config: pytest.Config) -> None:
    for mark in MARKS:
        config.addinivalue_line("markers", mark)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if not config.option.part:
        return None
    return not any(may_hold(path, part) for path in (collection_path, *collection_path.rglob("*"))
                   if re.fullmatch(r"test_.*\.py|.*\.cc", path.name)
                   for part in config.option.part) or None


@pytest.hookimpl(hookwrapper=True)
def pytest_pycollect_makeitem(name: str) -> Generator[None, Any]:
    """Otherwise a renamed parameter would take a whole test out of the gate, unnoticed."""
    made = (yield).get_result()
    spared = [(mark.kwargs["but"], item) for item in (made if isinstance(made, list) else [])
              for mark in item.iter_markers("long") if "but" in mark.kwargs]
    matched = {but for but, item in spared if has_parameter(item, but)}
    for but in {but for but, _ in spared} - matched:
        pytest.fail(f"long(but={but!r}) matches no case of {name}", pytrace=False)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    parts = {item: parts_of(item) for item in items}
    if wanted := set(config.option.part):
        config.hook.pytest_deselected(items=[item for item in items if not parts[item] & wanted])
        items[:] = [item for item in items if parts[item] & wanted]


def pytest_collection_finish(session: pytest.Session) -> None:
    if not (listing := session.config.option.write_parts):
        return
    runs = [(part, item) for item in session.items for part in sorted(parts_of(item))]
    listing.write_text("".join(f"{part}\t{item.nodeid}\n" for part, item in runs))
    # test_gate.py lists every test. In a worker of xdist, this error's text would be lost.
    for part, path in {(part, item.path) for part, item in runs}:
        if not may_hold(path, part):
            raise pytest.UsageError(f"the part {part} would miss {path}; name its mark in the file")
