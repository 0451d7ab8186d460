"""Read, increment, write under a record lock: any number of processes lose no update, and the file
is not locked between the read and the write.

    counter.py TIMES FILE
"""
import os
import sqlite3
import sys
import uuid

LOCK = ("counters", "hits", str(uuid.uuid4()))  # scope, key, this process as a holder


def increment(db):
    token, = db.execute("SELECT json_extract(delegation_grant(?, ?, ?, 30000, 30000), '$.token')", LOCK).fetchone()
    n, = db.execute("SELECT n FROM counter WHERE name = 'hits'").fetchone()
    # However long it pauses here: if anybody else had the key since the grant, the token is refused.
    db.execute("BEGIN IMMEDIATE")
    with db:  # commits, or rolls back
        db.execute("SELECT delegation_assert(?, ?, ?, ?)", (*LOCK, token)).fetchone()
        db.execute("UPDATE counter SET n = ? WHERE name = 'hits'", (n + 1,))
        db.execute("SELECT delegation_release(?, ?, ?, ?)", (*LOCK, token)).fetchone()  # with the commit


def main(times, file):
    db = sqlite3.connect(file, isolation_level=None, timeout=30)
    db.enable_load_extension(True)
    db.load_extension(os.environ.get("FENCE_EXTENSION", "fence"))
    done = 0
    while done < times:
        try:
            increment(db)
            done += 1
        except sqlite3.DatabaseError as error:
            if not str(error).startswith("ZF008"):
                raise
            print("lost the lock: nothing was stored", flush=True)
    print("counted", done)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
