"""Keeps documents in a folder, which stands for an object store that checks no epoch.

store.py FOLDER append KEY     asks for a line, and stores the document with that line added
store.py FOLDER read KEY       prints the document
store.py FOLDER garbage KEY    lists the objects that can never become the document again"""
import os
import sys
import uuid
from pathlib import Path
from urllib.parse import quote

import fencedb
import psycopg

POINTER = """SELECT convert_from(value, 'UTF8') FROM fence.fenced_values
             WHERE namespace = 'documents' AND key = %s AND name = 'current'"""


def prefix(key: str) -> str:
    """An object's name is KEY@EPOCH@UUID. Quoting removes every / and @ from the key."""
    return quote(key, safe="") + "@"


def epoch_of(name: str) -> int:
    return int(name.split("@")[1])


def upload(path: Path, data: bytes) -> None:
    """Returns when the object is durable, or a crash could leave a pointer to nothing."""
    with path.open("xb") as file:
        file.write(data)
        file.flush()
        os.fsync(file.fileno())
    folder = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)


def append(folder: Path, key: str) -> None:
    with fencedb.Owner[object](psycopg.connect, "documents", key, max_stall="10m") as owner:
        current = owner.get("current")
        data = (folder / current.decode()).read_bytes() if current else b""
        data += input("Line to add: ").encode() + b"\n"
        # No name is used twice, so a superseded owner's upload overwrites nothing.
        name = f"{prefix(key)}{owner.epoch}@{uuid.uuid4()}"
        upload(folder / name, data)
        # If this raises, keep the object: after UnknownOutcome, the pointer may name it.
        owner.put("current", name)


def pointer(key: str) -> str:
    """Needs no ownership."""
    with psycopg.connect() as db:
        row = db.execute(POINTER, [key]).fetchone()
    return str(row[0]) if row else sys.exit(f"there is no document {key}")


def read(folder: Path, key: str) -> None:
    sys.stdout.buffer.write((folder / pointer(key)).read_bytes())


def garbage(folder: Path, key: str) -> None:
    # An object at the pointer's epoch or a higher one may be about to become the document.
    epoch = epoch_of(pointer(key))
    for path in folder.glob(prefix(key) + "*"):
        if epoch_of(path.name) < epoch:
            print(path)


if __name__ == "__main__":
    commands = {"append": append, "read": read, "garbage": garbage}
    if len(sys.argv) != 4 or sys.argv[2] not in commands:
        sys.exit(__doc__)
    try:
        commands[sys.argv[2]](Path(sys.argv[1]), sys.argv[3])
    except fencedb.Refused as refusal:
        sys.exit(f"refused: {refusal}")
