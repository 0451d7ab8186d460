"""A process reads its own database as a file, which drops its locks, and so loses its WAL."""
import contextlib
import json
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

import pytest
from commands import succeed
from fenced_file import EPOCH, FORMS, OTHER, OWNER, append_by_select, connect, steps, stored
from sqlite.fenced_process import WORKER

KEY = f"'n', 'k', {EPOCH}, '{OWNER}'"
REFUSED = "^ZF012.*WAL.*was deleted.*restart the process"
SUCCESSORS = [(0, EPOCH), (1, EPOCH + 1)]


@pytest.fixture(name="owner")
def owner_in_wal(open_file):
    db = open_file(isolation_level=None)
    db.executescript("PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL")
    append_by_select(db, EPOCH, 0)
    return db


def lose_wal(path):
    for suffix in "", "-shm":  # In the newest SQLite, a lock on either file keeps the WAL.
        Path(f"{path}{suffix}").read_bytes()
    succeed(sys.executable, "-c", "import sqlite3, sys; db = sqlite3.connect(sys.argv[1]);"
            "db.execute('SELECT * FROM work').fetchall(); db.close()", path)
    assert not Path(f"{path}-wal").exists()


def take_over(start):
    successor = start(OTHER)
    assert successor.ask(f"claim {EPOCH + 1}") == "ok 0"
    assert successor.ask(f"append {EPOCH + 1} 1") == "ok 1"
    return successor


def entries(db):
    return db.execute("SELECT idx, epoch FROM oplog_entries ORDER BY idx").fetchall()


@pytest.mark.parametrize("form", FORMS)
def test_the_owner_does_not_overwrite_its_successor(path, owner, start, open_file, form):
    lose_wal(path)
    take_over(start).close()
    with pytest.raises(sqlite3.Error, match=REFUSED):
        FORMS[form](owner, EPOCH, 1)
    owner.close()
    assert entries(open_file()) == SUCCESSORS


def test_every_connection_of_the_process_is_refused(path, owner, open_file):
    lose_wal(path)
    for db in owner, open_file(isolation_level=None):
        for call in ["SELECT fence_acquire('n', 7)", "BEGIN; SELECT fence_lock('n', 7)",
                     f"SELECT fence_check({KEY})", f"BEGIN; SELECT fence_assert({KEY})"]:
            with pytest.raises(sqlite3.Error, match=REFUSED):
                db.executescript(call)
            db.rollback()
    (capabilities,), = owner.execute("SELECT fence_capabilities()")
    assert json.loads(capabilities)["fencing"] is False
    repairs = dict(owner.execute("SELECT object, repair FROM fence_doctor"))
    assert repairs[f"file {path}-shm"] == "-- restart this process"


def test_a_connection_that_has_turned_to_exclusive_locking_is_refused(path, owner):
    owner.execute("PRAGMA locking_mode = EXCLUSIVE").fetchall()
    append_by_select(owner, EPOCH, 1)
    lose_wal(path)
    with pytest.raises(sqlite3.Error, match=REFUSED):
        append_by_select(owner, EPOCH, 2)


@pytest.mark.parametrize("call", [f"fence_assert({KEY})", f"fenced_append({KEY}, 1, 'x')"],
                         ids=["assert", "append"])
def test_the_commit_checks_again(path, owner, start, open_file, call):
    owner.executescript(f"BEGIN; SELECT {call}; INSERT INTO work VALUES (1)")
    lose_wal(path)
    take_over(start).close()
    with pytest.raises(sqlite3.Error, match=REFUSED):
        owner.execute("COMMIT")
    assert not owner.in_transaction
    owner.close()
    db = open_file()
    assert (entries(db), steps(db)) == (SUCCESSORS, [])


def test_so_does_the_commit_of_a_call_in_autocommit(path, owner):
    owner.set_trace_callback(lambda sql: "BEGIN" in sql and lose_wal(path))
    with pytest.raises(sqlite3.Error, match=REFUSED):
        append_by_select(owner, EPOCH, 1)
    assert not owner.in_transaction


@pytest.mark.parametrize("refused", [True, False], ids=["refused", "unaware"])
def test_closing_leaves_the_successors_wal_alone(path, owner, start, open_file, refused):
    lose_wal(path)
    take_over(start).kill()  # Its commits are only in its WAL.
    if refused:
        with pytest.raises(sqlite3.Error, match=REFUSED):
            append_by_select(owner, EPOCH, 1)
    owner.close()
    assert entries(open_file()) == SUCCESSORS


CORRECT = {
    "checkpoint": "PRAGMA wal_checkpoint(TRUNCATE)",
    "vacuum": "VACUUM",
    "vacuum_into": "VACUUM INTO '{path}.copy'",
    "delete": "PRAGMA journal_mode = DELETE",
    "delete_and_back": "PRAGMA journal_mode = DELETE; PRAGMA journal_mode = WAL",
    "exclusive": "PRAGMA locking_mode = EXCLUSIVE",
    "exclusive_without_shm": "PRAGMA journal_mode = DELETE; PRAGMA locking_mode = EXCLUSIVE;"
                             "PRAGMA journal_mode = WAL",
}


@pytest.fixture(name="leak", params=[False, True], ids=["alone", "beside_a_leak"])
def leaked_connection(request, template, path):
    """A connection that is still open on a deleted file of the same name."""
    with contextlib.closing(connect(path)) as db:
        if request.param:
            db.executescript("PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL")
            append_by_select(db, EPOCH, 0)
            for suffix in "", "-wal", "-shm":
                Path(f"{path}{suffix}").unlink()
            shutil.copy(template, path)
        yield


@pytest.mark.parametrize("name", CORRECT)
def test_a_correct_program_passes(leak, path, owner, name):
    script = CORRECT[name].format(path=path)
    owner.executescript(script)
    append_by_select(owner, EPOCH, 1)
    owner.executescript(f"BEGIN; SELECT fence_assert({KEY}); INSERT INTO work VALUES (1); COMMIT")
    assert (stored(owner), steps(owner)) == ([0, 1], [1])
    owner.close()
    assert not Path(f"{path}-wal").exists() and not Path(f"{path}-shm").exists()


def test_exclusive_locking_from_the_start_passes(leak, path, open_file):
    db = open_file(isolation_level=None)
    db.executescript("PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL")
    append_by_select(db, EPOCH, 0)
    assert stored(db) == [0] and not Path(f"{path}-shm").exists()


# The mount lives in a namespace of its own, and ends with the command.
ON_OVERLAY = """set -e; cd "$1"; shift; mkdir top merged
mount -t tmpfs none top; mkdir top/upper top/work
mount -t overlay -o lowerdir=lower,upperdir=top/upper,workdir=top/work none merged
echo mounted; exec "$@"
"""


def test_an_overlay_mount_passes(path, owner, tmp_path):
    """The first open for writing copies all three files to another file system."""
    (tmp_path / "lower").mkdir()
    succeed("cp", path, f"{path}-wal", f"{path}-shm", tmp_path / "lower")
    orders = [f"append {EPOCH} 1", "sql PRAGMA journal_mode = DELETE",
              "sql PRAGMA journal_mode = WAL", f"append {EPOCH} 2", f"append {EPOCH} 3"]
    ran = subprocess.run(
        ["unshare", "--map-root-user", "--mount", "sh", "-c", ON_OVERLAY, "sh", tmp_path,
         sys.executable, WORKER, f"merged/{path.name}", OWNER, "0"],
        input="\n".join(orders), text=True, capture_output=True, timeout=60, check=False)
    if not ran.stdout.startswith("mounted"):
        pytest.skip(f"cannot mount an overlay: {ran.stderr}")
    assert ran.stdout.splitlines()[2:] == ["ok 1", "ok delete", "ok wal", "ok 2", "ok 3"], ran


def test_a_check_costs_one_system_call(path, owner, tmp_path):
    def calls(times):
        orders = f"append {EPOCH} 0\n" + f"check {EPOCH}\n" * times
        subprocess.run(["strace", "-o", tmp_path / "trace", "-e", "trace=%file",
                        sys.executable, WORKER, path, OWNER, "0"],
                       input=orders, text=True, stdout=subprocess.DEVNULL, timeout=60, check=True)
        trace = (tmp_path / "trace").read_text()
        return trace.count('-shm"'), trace.count("/proc/self/maps")

    of_index, of_maps = calls(0)
    assert calls(10) == (of_index + 10, of_maps)
