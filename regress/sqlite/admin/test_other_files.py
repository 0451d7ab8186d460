"""Files of format 1 with the contents of the kept one, in the shapes that it does not have."""

import contextlib
import subprocess

import pytest
from fenced_file import EXTENSION, connect
from sqlite.every_call import contents, copy_of_fixture, plain

pytestmark = pytest.mark.long


@pytest.mark.parametrize("shape", [
    "encoding = 'UTF-16le'", "encoding = 'UTF-16be'", "auto_vacuum = FULL",
    "auto_vacuum = INCREMENTAL", "secure_delete = ON",
])
def test_a_file_of_another_shape_is_upgraded(tmp_path, shape):
    path, kept = tmp_path / "old.db", copy_of_fixture(tmp_path)
    dump = subprocess.check_output(["sqlite3", "-cmd", f".load {EXTENSION}", kept, ".dump"])
    with plain(path) as db:
        db.executescript(f"PRAGMA {shape};" + dump.decode())
    before = contents(path)
    assert ("UTF-16" in before[2][-1]) == shape.startswith("encoding")
    with contextlib.closing(connect(path, isolation_level=None)) as db, \
            contextlib.closing(connect(kept, isolation_level=None)) as model:
        assert db.execute("SELECT format FROM fence_control_v1").fetchone() == (1,)
        for connection in (db, model):
            assert connection.execute("SELECT fence_install()").fetchone() == (7,)
        found = "SELECT * FROM fence_verify"
        assert db.execute(found).fetchall() == model.execute(found).fetchall()
        assert db.execute("PRAGMA integrity_check").fetchone() == ("ok",)
        key = "ключ \U0001f512"
        read = "SELECT idx, payload FROM oplog_read('überall', ?)"
        assert db.execute(read, (key,)).fetchall() == [(1, "é".encode())]
    schema, rows, header = contents(path)
    assert set(schema) == set(contents(kept)[0])
    for table in before[1].keys() - {"fence_control_v1"}:
        assert rows[table] == before[1][table]
    assert header[1:] == before[2][1:], "the header, except for the version of the schema"
