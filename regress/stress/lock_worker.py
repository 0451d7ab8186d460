"""A process that counts under a record lock, as programs do: ask for the key, read, think, write what
was read and one more. usage: lock_worker.py PATH EXTENSION SEED THINKING

Now and then, in the part THINKING of all cases, it thinks for longer than its lease lasts. Ends at the
end of its input."""

import random
import select
import sqlite3
import sys
import time
import uuid

import log_file

LEASE_MS = 300


def count_once(connection, me, thinking_s):
    ask = "SELECT json_extract(delegation_grant('s', 'k', ?, ?, 5000), '$.token')"
    token, = connection.execute(ask, (me, LEASE_MS)).fetchone()
    read, = connection.execute("SELECT v FROM counter").fetchone()
    time.sleep(thinking_s)
    connection.execute("BEGIN IMMEDIATE")
    connection.execute("SELECT delegation_assert('s', 'k', ?, ?)", (me, token)).fetchone()
    connection.execute("UPDATE counter SET v = ?", (read + 1,))
    connection.execute("INSERT INTO section VALUES (?, ?)", (read + 1, me))
    connection.execute("COMMIT")
    connection.execute("SELECT delegation_release('s', 'k', ?, ?)", (me, token)).fetchone()


def main():
    path, extension, seed, thinking = sys.argv[1:]
    chance = random.Random(int(seed))
    connection = log_file.connect(path, extension)
    me = str(uuid.uuid4())
    while not select.select([sys.stdin], [], [], 0)[0]:
        long = chance.random() < float(thinking)
        try:
            count_once(connection, me, chance.random() * (0.8 if long else 0.002))
        except sqlite3.Error as error:
            if connection.in_transaction:
                connection.execute("ROLLBACK")
            assert str(error)[:5] in ("ZF008", "ZF016"), error


if __name__ == "__main__":
    main()
