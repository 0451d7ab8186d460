"""The SQLite extension of each platform, out of the packages that the part `platforms` builds."""
import contextlib
import json
import os
import re
import shutil
import sqlite3
import subprocess
import time
import uuid
from pathlib import Path

import pytest
from commands import succeed
from conformance import run
from conformance.engines import Packaged, Sqlite, Windows

pytestmark = pytest.mark.long("platforms")

WRITER = run.WRITERS["w1"]


def wine(*command, check=True):
    subprocess.run(command, env=Windows.environment, check=check, timeout=600,
                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def boot_wine():
    """The server stays until it is stopped: to a Windows program its start is the boot."""
    os.makedirs(Windows.environment["WINEPREFIX"], exist_ok=True)
    wine("wineserver", "--persistent")
    wine("wineboot")


def stop_wine():
    """Only the server of this prefix. There may be none."""
    wine("wineserver", "--kill", check=False)
    wine("wineserver", "--wait")


@pytest.fixture(scope="module", params=Packaged.LOADERS)
def linux(request):
    return Packaged(request.param)


@pytest.fixture(scope="module")
def windows():
    stop_wine()
    try:
        boot_wine()
        yield Windows()
    finally:
        stop_wine()


@pytest.fixture(scope="module", params=[*Packaged.LOADERS, "win32-x64"])
def engine(request):
    if request.param == "win32-x64":
        return request.getfixturevalue("windows")
    return Packaged(request.param)


@pytest.fixture
def path(tmp_path):
    """No code page of Windows has all of these letters."""
    return tmp_path / "größe-данные-鍵.db"


def opened(engine, path):
    return contextlib.closing(engine.connect(path))


def one(process, sql):
    [[value]] = process.execute(sql).fetchall()
    return value


def acquire(process, lease_ms, wait_ms=0):
    """Returns the arguments that name the new owner."""
    owner = json.loads(one(process, f"SELECT fence_acquire('n', 'k', {lease_ms}, {wait_ms})"))
    return f"'n', 'k', {owner['epoch']}, '{owner['writer']}'"


def life(engine, path):
    """What a new process takes for (boot, file), after it has acquired a key of its own."""
    with opened(engine, path) as process:
        process.execute("SELECT fence_install()")
        process.execute(f"SELECT fence_acquire('n', '{uuid.uuid4()}')")
        [row] = process.execute("SELECT boot, file FROM fence_life_v1").fetchall()
        return row


@pytest.mark.parametrize("file", run.find_files(run.HERE, []), ids=lambda file: file.stem)
def test_output_is_as_expected(engine, file):
    problem = run.check_file(engine, file, update=False)
    assert problem is None, problem


@pytest.mark.parametrize("journal", ["wal", "delete"])
def test_second_process_waits_for_the_lease_and_the_first_is_then_refused(engine, path, journal):
    def write(process, owner, text):
        for sql in ("BEGIN IMMEDIATE", f"SELECT fence_assert({owner})",
                    f"INSERT INTO job VALUES ('k', '{text}')", "COMMIT"):
            process.execute(sql)

    with opened(engine, path) as first:
        assert one(first, f"PRAGMA journal_mode = {journal}") == journal
        first.execute("SELECT fence_install()")
        first.execute("CREATE TABLE job (id TEXT NOT NULL, who TEXT)")
        first.execute("""SELECT fence_protect('job', 'n', '["id"]')""")
        with opened(engine, path) as second:
            began = time.monotonic()
            old = acquire(first, 4000)
            with pytest.raises(sqlite3.Error, match="^ZF016 "):
                acquire(second, 4000)
            write(first, old, "first")
            new = acquire(second, 4000, wait_ms=60000)
            assert time.monotonic() - began > 3.99
            write(second, new, "second")
            with pytest.raises(sqlite3.Error, match="^ZF001 stale_epoch"):
                write(first, old, "too late")
            first.execute("ROLLBACK")
            with pytest.raises(sqlite3.Error, match="^ZF001 stale_epoch"):
                first.execute(f"SELECT fenced_append({old}, 1, 'too late')")
            assert one(second, "SELECT group_concat(who) FROM job") == "first,second"


def test_processes_agree_on_boot_and_file_and_a_copy_is_another_file(engine, path):
    boot, file = life(engine, path)
    assert life(engine, path) == (boot, file)
    copy = shutil.copy2(path, path.with_stem(f"{path.stem}2"))
    boot_of_copy, file_of_copy = life(engine, copy)
    assert boot_of_copy == boot and file_of_copy != file


def test_a_dead_owners_lease_expires_while_two_builds_alternate(linux, path):
    """A build that took the other's file for a copy would start the lease again at each call."""
    builds = Sqlite(), linux
    with opened(builds[0], path) as owner:
        owner.execute("SELECT fence_install()")
        acquire(owner, 1000)
    expired = time.monotonic() + 1.1
    while time.monotonic() < expired:
        for build in builds:
            life(build, path)
    with opened(builds[0], path) as successor:
        assert acquire(successor, 1000).startswith("'n', 'k', 2,")
    assert life(builds[0], path) == life(builds[1], path)


def test_boot_id_is_the_kernels(linux, path):
    boot, _ = life(linux, path)
    assert str(uuid.UUID(bytes=boot)) == Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def test_boot_id_changes_when_wine_restarts(windows, path):
    boot, file = life(windows, path)
    stop_wine()
    boot_wine()
    next_boot, same_file = life(windows, path)
    assert next_boot != boot and same_file == file


def test_refusal_has_the_time_of_the_wall_clock(engine, path):
    with opened(engine, path) as process:
        process.execute("SELECT fence_install()")
        process.execute(f"SELECT oplog_metadata_upsert('n', 'k', 2, '{WRITER}')")
        before = time.time()
        with pytest.raises(sqlite3.Error, match="^ZF001 "):
            process.execute(f"SELECT fenced_append('n', 'k', 1, '{WRITER}', 1, 'a')")
        at = one(process, "SELECT unixepoch(at) FROM fence_refusals")
        assert before - 2 < at <= time.time()


def test_doctor_finds_a_hard_link_and_names_a_command_of_the_platform(engine, path):
    life(engine, path)
    os.link(path, path.with_name("link.db"))
    with opened(engine, path) as process:
        [finding] = [" ".join(map(str, row))
                     for row in process.execute("SELECT * FROM fence_doctor").fetchall()
                     if path.name in str(row)]
    assert "has 2 hard links" in finding
    assert ("fsutil" if engine.name == "win32-x64" else "find /") in finding


@pytest.mark.parametrize("vfs", ["win32-none", "win32-longpath-none"])
def test_vfs_without_locks_is_refused_on_windows(windows, path, vfs):
    life(windows, path)
    with opened(windows, f"file:{path}?vfs={vfs}") as process:
        with pytest.raises(sqlite3.Error, match="^ZF012 .* without file locking"):
            acquire(process, 1000)


def test_dll_needs_only_windows_and_exports_only_its_entry_points():
    headers = succeed("x86_64-w64-mingw32-objdump", "-p", Windows().library)
    assert set(re.findall(r"DLL Name: (\w+)", headers)) == {"ADVAPI32", "KERNEL32", "msvcrt",
                                                            "ntdll"}
    assert re.findall(r"^\t\[ *\d+\] (\w+)$", headers, re.M) == ["sqlite3_extension_init",
                                                                 "sqlite3_fence_init"]


def test_a_linux_library_needs_only_libc_and_exports_only_its_entry_points(linux):
    needed = re.findall(r"NEEDED.*\[(\w+)", succeed("readelf", "-d", linux.library))
    assert "libc" in needed and set(needed) <= {"ld", "libc", "libpthread"}
    symbols = succeed("readelf", "--dyn-syms", "-W", linux.library)
    assert sorted(re.findall(r"(?:GLOBAL|WEAK) +\w+ +\d+ (\w+)", symbols)) == [
        "sqlite3_extension_init", "sqlite3_fence_init"]
