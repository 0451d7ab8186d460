"""Processes that all begin one short transaction on a SQLite file at once. Prints what it took.

usage: sqlite_rush.py EXTENSION JOURNAL_MODE PROCESSES WAY

They do so twice, because a connection's first wait opens a second connection and compiles
statements, which that of a pooled one does not."""
import json
import os
import sqlite3
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

WAYS = {"immediate": ["BEGIN IMMEDIATE"], "fence_lock": ["BEGIN", "SELECT fence_lock('bench', 0)"]}
RUSHES = ("new", "pooled")
WORK_SECONDS = 0.002
BUSY_SECONDS = 60  # This is also how long fence_lock waits by default.


def connect(path: Path, extension: str) -> sqlite3.Connection:
    db = sqlite3.connect(path, isolation_level=None, timeout=BUSY_SECONDS)
    db.enable_load_extension(True)
    db.load_extension(extension)
    return db


def transact(db: sqlite3.Connection, way: str) -> dict[str, float]:
    cpu = time.process_time()
    for statement in WAYS[way]:
        db.execute(statement).fetchall()
    (count,), = db.execute("SELECT n FROM counter")
    time.sleep(WORK_SECONDS)
    db.execute("UPDATE counter SET n = ?", [count + 1])
    db.execute("COMMIT")
    return {"ended": time.monotonic(), "cpu": time.process_time() - cpu}


def work(path: Path, extension: str, way: str, gates: list[int], answers: int) -> None:
    """Answers when it is ready and after each rush. A gate opens at the end of its pipe."""
    def answer(value: object) -> None:
        os.write(answers, f"{json.dumps(value)}\n".encode())

    try:
        db = connect(path, extension)
        db.execute("SELECT n FROM counter").fetchall()
        answer({})
        for gate in gates[:-1]:
            os.read(gate, 1)
            answer(transact(db, way))
        # An exit costs more than a transaction, so none may fall into a rush.
        os.read(gates[-1], 1)
    except Exception as error:
        answer({"error": str(error)})
    finally:
        os._exit(0)


def rush(path: Path, extension: str, processes: int, way: str) -> dict[str, float]:
    gates = [os.pipe() for _ in range(len(RUSHES) + 1)]
    received, sent = os.pipe()
    for _ in range(processes):
        if os.fork() == 0:
            for _, opener in gates:
                os.close(opener)
            work(path, extension, way, [gate for gate, _ in gates], sent)
    os.close(sent)
    figures = {}
    with open(received, encoding="utf-8") as lines:
        def collect() -> list[dict[str, float]]:
            answers = [json.loads(lines.readline()) for _ in range(processes)]
            if errors := [answer["error"] for answer in answers if "error" in answer]:
                sys.exit(f"{len(errors)} of {processes} waiters failed under {way}: {errors[0]}")
            return answers

        collect()
        for name, (_, opener) in zip(RUSHES, gates, strict=False):
            began = time.monotonic()
            os.close(opener)
            answers = collect()
            figures[f"{name}_ms"] = 1000 * (max(one["ended"] for one in answers) - began)
            figures[f"{name}_cpu_seconds"] = sum(one["cpu"] for one in answers)
    os.close(gates[-1][1])
    for _ in range(processes):
        os.wait()
    return figures


def main() -> None:
    extension, journal_mode, processes, way = sys.argv[1:]
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "rush.db"
        with closing(connect(path, extension)) as db:
            db.executescript(f"""PRAGMA journal_mode = {journal_mode}; SELECT fence_install();
                CREATE TABLE counter(n); INSERT INTO counter VALUES (0);
                BEGIN; {WAYS['fence_lock'][1]}; COMMIT""")
        figures = rush(path, extension, int(processes), way)
        with closing(connect(path, extension)) as db:
            if db.execute("SELECT n FROM counter").fetchone() != (len(RUSHES) * int(processes),):
                sys.exit(f"an update was lost under {way}")
    print(json.dumps(figures))


if __name__ == "__main__":
    main()
