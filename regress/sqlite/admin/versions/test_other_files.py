"""Files of format 1 that the last release fills now, in the shapes that the kept one is not."""

import contextlib
import re
import subprocess

import pytest
from fenced_file import TOP, connect
from sqlite.every_call import SCRIPT, contents, copy_of_fixture, plain

pytestmark = pytest.mark.long


@pytest.mark.parametrize("shape", [
    "encoding = 'UTF-16le'", "encoding = 'UTF-16be'", "auto_vacuum = FULL",
    "auto_vacuum = INCREMENTAL", "secure_delete = ON",
])
def test_a_file_of_another_shape_is_upgraded(tmp_path, old_library, shape):
    path, kept = tmp_path / "old.db", copy_of_fixture(tmp_path)
    # No release can create format 1. The frozen script does, and fence_repair adds the marker.
    schema = re.sub(r" -- layer: \w+", "", (TOP / "migrations/sqlite/format-1.sql").read_text())
    control = "INSERT INTO fence_control_v1 VALUES (1, 1, randomblob(16), 0);"
    with plain(path) as db:
        db.executescript(f"PRAGMA {shape};" + schema.replace("CREATE TRIGGER", control + "CREATE TRIGGER", 1))
    subprocess.run(["sqlite3", "-bail", "-cmd", f".load {old_library}", "-cmd", f"PRAGMA {shape}", path],
                   input=SCRIPT.read_bytes().replace(b"fence_install()", b"fence_repair()"),
                   check=True, stdout=subprocess.DEVNULL, timeout=60)
    before = contents(path)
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
    assert header[1:] == before[2][1:], "what stands in the header of the file, but for the schema's"
