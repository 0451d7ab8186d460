"""The file loses its name while a connection has it open."""
import contextlib
import json
import shutil
import sqlite3
from pathlib import Path

import pytest
from fenced_file import EPOCH, OWNER, append_by_select, connect

KEY = f"'n', 'k', {EPOCH}, '{OWNER}'"
CALLS = ["SELECT fence_acquire('n', 7)", "BEGIN; SELECT fence_lock('n', 7)",
         f"SELECT fenced_append({KEY}, 9, 'x')", f"SELECT fence_renew({KEY})",
         f"SELECT fence_check({KEY})", f"BEGIN; SELECT fence_assert({KEY})"]


@pytest.mark.parametrize("mode", ["wal", "delete"])
@pytest.mark.parametrize("replaced", [True, False], ids=["replaced", "deleted"])
def test_calls_are_refused(template: Path, tmp_path: Path, mode: str, replaced: bool) -> None:
    live, backup = (Path(shutil.copy(template, tmp_path / name)) for name in ("live", "backup"))
    with contextlib.closing(connect(live)) as db:
        db.execute(f"PRAGMA journal_mode = {mode}").fetchall()
        for idx in range(3):
            append_by_select(db, EPOCH, idx)
        if replaced:
            backup.replace(live)
        else:
            live.unlink()
        for call in CALLS:
            with pytest.raises(sqlite3.Error, match="^ZF012.*moved, replaced or deleted"):
                db.executescript(call)
            db.rollback()
        (capabilities,), = db.execute("SELECT fence_capabilities()")
        assert json.loads(capabilities)["fencing"] is False
