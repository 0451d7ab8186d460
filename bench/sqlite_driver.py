"""Appends and reads from Python's sqlite3, in WAL mode at NORMAL, vs the same on a plain table."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import itertools
import sqlite3
import time
import uuid
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from report import Report
from rounds import interleave
from work import PAYLOAD_BYTES

PAYLOAD = b"x" * PAYLOAD_BYTES
WRITER = str(uuid.uuid4())
ENTRIES = 200_000  # of the log that is read
LOG = "namespace = 'bench' AND key = 'read'"
NUMBERS = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {ENTRIES})"
ROWS = "SELECT idx, epoch, payload FROM"

# name: title, calls in a round, Fence's statement, the plain one. ?1 is an idx.
READS = {
    "entry": ("one entry from oplog_entries", 500,
              f"{ROWS} oplog_entries WHERE {LOG} AND idx = ?1",
              f"{ROWS} entry WHERE {LOG} AND idx = ?1"),
    "last_ten": ("the last ten", 200,
                 f"{ROWS} oplog_entries WHERE {LOG} ORDER BY idx DESC LIMIT 10",
                 f"{ROWS} entry WHERE {LOG} ORDER BY idx DESC LIMIT 10"),
    "last_idx": ("last_idx from oplog_status", 500,
                 f"SELECT last_idx FROM oplog_status WHERE {LOG}",
                 f"SELECT max(idx) FROM entry WHERE {LOG}"),
    "replay": ("1,000 entries by oplog_read", 8,
               f"{ROWS} oplog_read('bench', 'read', ?1, NULL, 1000)",
               f"{ROWS} entry WHERE {LOG} AND idx >= ?1 ORDER BY idx LIMIT 1000")}
APPENDS = 1000  # in a round: enough for a checkpoint

Call = Callable[[], object]


def open_file(path: Path, extension: Path | None) -> sqlite3.Connection:
    db = sqlite3.connect(path, isolation_level=None)
    db.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL")
    if extension is None:
        db.execute("CREATE TABLE entry(namespace TEXT, key TEXT, idx INTEGER, epoch INTEGER,"
                   " payload BLOB, PRIMARY KEY (namespace, key, idx))")
        return db
    db.enable_load_extension(True)
    db.load_extension(str(extension))
    db.execute("SELECT fence_install()").fetchone()
    for key in ("read", "written"):
        db.execute("SELECT oplog_metadata_upsert('bench', ?, 1, ?)", (key, WRITER)).fetchone()
    return db


def appends(fenced: sqlite3.Connection, plain: sqlite3.Connection) -> dict[str, Call]:
    one, other = itertools.count(1), itertools.count(1)
    return {"fence": lambda: fenced.execute("SELECT fenced_append(?, ?, ?, ?, ?, ?)", (
                "bench", "written", 1, WRITER, next(one), PAYLOAD)).fetchone(),
            "plain": lambda: plain.execute("INSERT INTO entry VALUES (?, ?, ?, ?, ?)", (
                "bench", "written", next(other), 1, PAYLOAD))}


def fill(fenced: sqlite3.Connection, plain: sqlite3.Connection) -> None:
    fenced.execute(f"{NUMBERS} INSERT INTO fenced_append SELECT 'bench', 'read', 1, ?, i, ? FROM n",
                   (WRITER, PAYLOAD))
    plain.execute(f"{NUMBERS} INSERT INTO entry SELECT 'bench', 'read', i, 1, ? FROM n", (PAYLOAD,))
    for db in (fenced, plain):
        db.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()


def reader(db: sqlite3.Connection, sql: str) -> Call:
    starts = itertools.cycle([[idx] if "?1" in sql else []
                              for idx in range(1, ENTRIES - 1000, 7919)])
    return lambda: db.execute(sql, next(starts)).fetchall()


def run(folder: Path, extension: Path, rounds: int, report: Report) -> None:
    def compare(name: str, title: str, times: int, calls: dict[str, Call]) -> list[object]:
        def measure(variant: str) -> dict[str, float]:
            call, begin = calls[variant], time.process_time()
            for _ in range(times):
                call()
            return {"us": (time.process_time() - begin) * 1e6 / times}

        found = interleave(calls, 3 * rounds, measure)
        ratio = found["fence"].us / found["plain"].us
        return [title, found["plain"].us.median, found["fence"].us.median,
                report.note(f"sqlite.python.{name}.cpu_ratio", ratio)]

    with (closing(open_file(folder / "fenced.db", extension)) as fenced,
          closing(open_file(folder / "plain.db", None)) as plain):
        rows = [compare("append", "append", APPENDS, appends(fenced, plain))]
        fill(fenced, plain)
        for name, (title, times, ours, theirs) in READS.items():
            calls = {"fence": reader(fenced, ours), "plain": reader(plain, theirs)}
            assert calls["fence"]() == calls["plain"]() != [], name
            rows.append(compare(name, title, times, calls))
    report.table("SQLite: from Python", ("call", "plain µs", "Fence µs", "ratio"), rows,
                 f"CPU time of the process. The log that is read has {ENTRIES:,} entries.")
