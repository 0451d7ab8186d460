"""What the file holds of record locks is what docs/internals/file-format.md says: read here
without any help of Fence."""

import contextlib
import hashlib
import json
import os
import sqlite3
import subprocess
import uuid

import pytest
from fenced_file import connect
from sqlite.state.format_reader import described_tables, number, siphash128, text

pytestmark = pytest.mark.quick

HOLDER = "5f0c3d52-8c1e-4b0e-9d0a-3d1f6c2b7e11"
COLUMNS = {  # in the order in which they are sealed, behind the number of the kind
    "life": (10, "incarnation counter clean began_ms boot file"),
    "scope": (11, "scope effects longest_ms before_ms incarnation"),
    "delegation": (12, "scope key holder epoch incarnation first counter deadline_ms recalled_ms"
                       " released recovery"),
    "waiter": (13, "seq scope key holder since_ms seen_ms until_ms"),
    "token_floor": (14, "scope key epoch incarnation counter holder"),
    "request": (16, "mark epoch incarnation counter deadline_ms recovery"),
}


def sealed(value):
    if isinstance(value, bytes):
        return value
    return text(value) if isinstance(value, str) else number(value)


def optional(value, nothing):
    return number(value is not None) + (nothing if value is None else value)


def seal_of(table, seal_key, row):
    kind, columns = COLUMNS[table]
    message = number(kind) + b"".join(sealed(row[column]) for column in columns.split())
    if table == "delegation":
        message += optional(row["request"], bytes(16))
    return siphash128(seal_key, message)


def seal_of_home(seal_key, row):
    nodes = row["participants"]
    return siphash128(
        seal_key, number(9) + text(row["name"]) + number(row["epoch"]) + number(row["active"]) +
        text(row["homes"]) + number(nodes is None) + text(nodes or b"") + number(row["ring"]) +
        number(row["protocol"]))


@pytest.fixture(name="path")
def fixture_path(tmp_path):
    path = tmp_path / "locks.db"
    with contextlib.closing(connect(path, isolation_level=None)) as db:
        for call in (
                "fence_install()", "delegation_scope_set('söcpe', 'external')",
                f"delegation_grant('söcpe', 'k', '{HOLDER}', 30000, 0)",
                f"delegation_grant('s', 'k', '{HOLDER}', 30000, 0, 'request')",
                "membership_install(2, '[\"öther\", \"b\"]', '[\"node\"]')",
                f"delegation_accept('s', 'k', '{HOLDER}',"
                " '0000000000000002-0000000000000007-0000000000000005')"):
            db.execute(f"SELECT {call}").fetchone()
    return path


def test_rows_are_sealed_as_the_document_says(path):
    with contextlib.closing(sqlite3.connect(path)) as file:
        file.row_factory = sqlite3.Row
        seal_key, = file.execute("SELECT seal_key FROM fence_control_v1").fetchone()
        for table, count in (("life", 1), ("scope", 1), ("delegation", 2), ("token_floor", 1),
                             ("request", 1)):
            rows = file.execute(f"SELECT * FROM fence_{table}_v1").fetchall()
            assert len(rows) == count
            for row in rows:
                assert row["seal"] == seal_of(table, seal_key, row), table
        home = file.execute("SELECT * FROM fence_home_v1").fetchone()
        assert home["seal"] == seal_of_home(seal_key, home)
        assert home["homes"] == b"\x01b\x06" + "öther".encode()
        assert home["participants"] == b"\x04node"
        life = file.execute("SELECT * FROM fence_life_v1").fetchone()
        status = os.stat(path)
        # Not every stat keeps the nanoseconds in %.9W. Without a time of birth, this prints "0 -".
        born = subprocess.check_output(["stat", "-c", "%W %w", path], text=True)
        born_ns = int(born.split()[0]) * 10**9 + int(born.partition(".")[2][:9] or 0)
        assert life["file"] == siphash128(bytes(16), b"".join(map(number, (
            os.major(status.st_dev), os.minor(status.st_dev), status.st_ino, born_ns))))
        granted = file.execute("SELECT * FROM fence_delegation_v1 WHERE scope = 's'").fetchone()
        assert granted["holder"] == hashlib.sha256(uuid.UUID(HOLDER).bytes).digest()[:16]
        assert granted["request"] == siphash128(seal_key, number(15) + text("request"))


def test_the_page_gives_the_tags_and_the_order_of_the_columns():
    """test_file_format.py compares the page's columns with those of a file."""
    described = described_tables()
    for table, (kind, columns) in COLUMNS.items():
        tag, listed = described[f"fence_{table}_v1"]
        sealed_columns = columns.split() + ["request"] * (table == "delegation")
        assert (tag, [name for name in listed if name != "id"]) == (kind, sealed_columns)


def test_homes_that_hash_otherwise_do_not_work_together(path):
    """As a later version may store it."""
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as file:
        file.row_factory = sqlite3.Row
        seal_key, = file.execute("SELECT seal_key FROM fence_control_v1").fetchone()
        home = dict(file.execute("SELECT * FROM fence_home_v1").fetchone(), ring=2)
        file.execute("DROP TRIGGER fence_home_update")
        file.execute("UPDATE fence_home_v1 SET ring = 2, seal = ?", (seal_of_home(seal_key, home),))
    token = "0000000000000002-0000000000000007-0000000000000006"
    with contextlib.closing(connect(path, isolation_level=None)) as db:
        calls = ["home_of('s', 'k')", f"delegation_grant('s', 'k', '{HOLDER}', 1000, 0)",
                 f"delegation_accept('s', 'k', '{HOLDER}', '{token}')"]
        for call in calls:
            with pytest.raises(sqlite3.Error, match="^ZF012 .*different hash or lock protocol"):
                db.execute(f"SELECT {call}")
        db.execute("BEGIN")
        with pytest.raises(sqlite3.Error, match="^ZF012 .*different hash or lock protocol"):
            db.execute(f"SELECT delegation_assert('s', 'k', '{HOLDER}', '{token}')")
        db.execute("ROLLBACK")
        assert json.loads(db.execute("SELECT membership_current()").fetchone()[0])["epoch"] == "2"


def forge_life(path, **columns):
    with contextlib.closing(sqlite3.connect(path)) as file:
        file.row_factory = sqlite3.Row
        file.create_function("fence_guard_v1", -1, lambda *_: 1)
        seal_key, = file.execute("SELECT seal_key FROM fence_control_v1").fetchone()
        row = dict(file.execute("SELECT * FROM fence_life_v1").fetchone(), **columns)
        file.execute("UPDATE fence_life_v1 SET boot = ?, file = ?, seal = ?",
                     (row["boot"], row["file"], seal_of("life", seal_key, row)))
        file.commit()


def test_a_second_container_cannot_void_the_locks_of_the_first(tmp_path):
    path = tmp_path / "shared.db"
    grant = "SELECT delegation_grant('s', ?, ?, ?, 0)"
    with contextlib.closing(connect(path, isolation_level=None)) as db:
        db.execute("SELECT fence_install()")
        db.execute(grant, ("first", HOLDER, 60000))
        forge_life(path, boot=bytes(range(16)))
        with pytest.raises(sqlite3.OperationalError, match="^ZF012 .* different boot ID"):
            db.execute(grant, ("second", HOLDER, 60000))
        assert db.execute("SELECT boot FROM fence_life_v1").fetchone() == (bytes(range(16)),)


def test_a_file_that_comes_to_another_machine_waits_out_what_was_granted_there(path):
    forge_life(path, boot=bytes(range(16)), file=bytes(range(16)))
    with contextlib.closing(connect(path, isolation_level=None)) as db:
        db.execute("SELECT membership_install(3, '[\"local\"]')").fetchone()
        with pytest.raises(sqlite3.OperationalError, match="ZF017"):
            db.execute(f"SELECT delegation_grant('söcpe', 'l', '{HOLDER}', 1000, 0)").fetchone()
