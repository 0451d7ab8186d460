"""Random statements on random protected tables, beside the same table without protection.

Whatever a statement does, no row of a key that was not asserted changes, or with `columns` none of
its owner's columns. And with all keys asserted it does just what it does on the twin.
"""
import ast
import collections
import random
import sqlite3

import pytest
from fenced_file import OTHER, OWNER, claim, connect

STATEMENTS = 80
VALUES = ["1", "2", "3", "4", "5", "0", "-2", "NULL", "'1'", "3.0"]
OWNERS = ["'mine'"] * 5 + ["'theirs'"] * 2 + ["'MINE'"]


def table(rng):
    """Its CREATE TABLE, and the names under which its rows are numbered."""
    number = rng.choice(["INTEGER PRIMARY KEY", "INTEGER PRIMARY KEY ON CONFLICT REPLACE",
                         "INTEGER PRIMARY KEY DESC", "INTEGER UNIQUE", "TEXT", "key"])
    unique = rng.choice(["UNIQUE", "UNIQUE ON CONFLICT REPLACE", "NOT NULL DEFAULT 3 UNIQUE",
                         "NOT NULL ON CONFLICT REPLACE DEFAULT 2 UNIQUE ON CONFLICT REPLACE"])
    affinity = rng.choice(["", "INTEGER", "TEXT", "REAL", "NUMERIC"])
    others = [rng.choice(["UNIQUE(u, w)", "UNIQUE(owner, w)", "UNIQUE(w)",
                          "UNIQUE(owner COLLATE NOCASE, w)"])]
    end = ""
    if number == "key":
        number = rng.choice(["INTEGER", "TEXT COLLATE NOCASE"])
        others.append(rng.choice(["PRIMARY KEY(id)", "PRIMARY KEY(id COLLATE BINARY)",
                                  "PRIMARY KEY(id, owner)", "PRIMARY KEY(owner, w, id)"]))
        end = " WITHOUT ROWID"
    collation = rng.choice(["", " COLLATE NOCASE", " NOT NULL"])
    columns = [f"id {number}", f"owner TEXT{collation}", f"u {affinity} {unique}", "w"]
    names = ["id"] if end else ["id", "rowid", "oid", "_rowid_"]
    return f"CREATE TABLE t({', '.join(columns + others)}){end}", names


def statement(rng, names):
    def value():
        return rng.choice(VALUES)

    def owner():
        return rng.choice(OWNERS)

    way = rng.choice(["", "", "OR REPLACE", "OR REPLACE", "OR IGNORE", "OR ABORT"])
    name = rng.choice(names)
    where = rng.choice(["owner = 'mine'", "owner = 'theirs'", f"id = {value()}", f"u = {value()}",
                        "1", f"w = {value()} AND owner = 'mine'"])
    kind = rng.randrange(10)
    if kind < 4:
        upsert = rng.choice(["", "", " ON CONFLICT DO NOTHING",
                             f" ON CONFLICT DO UPDATE SET w = {value()}",
                             f" ON CONFLICT DO UPDATE SET owner = {owner()}, u = {value()}"])
        return (f"INSERT {way} INTO t({name}, owner, u, w)"
                f" VALUES ({value()}, {owner()}, {value()}, {value()}){upsert}")
    if kind == 4:
        return f"INSERT {way} INTO t(owner, w) VALUES ({owner()}, {value()})"
    if kind < 8:
        changes = rng.sample([f"{name} = {value()}", f"owner = {owner()}", f"u = {value()}",
                              f"w = {value()}", "u = u + 1"], rng.choice([1, 1, 2]))
        return f"UPDATE {way} t SET {', '.join(changes)} WHERE {where}"
    if kind == 8:
        return f"DELETE FROM t WHERE {where}"
    return f"INSERT {way} INTO t(owner, u, w) SELECT owner, u + 1, w FROM t WHERE {where}"


# What a table with triggers does otherwise than one without is SQLite's own affair: the order in
# which an UPDATE takes its rows, and that REPLACE looks twice where DELETE triggers recurse.
TWIN = "".join(f"CREATE TRIGGER on_{event} BEFORE {event} ON t BEGIN SELECT 1; END;"
               for event in ("INSERT", "UPDATE", "DELETE"))


def rows(connection):
    return sorted(map(repr, connection.execute("SELECT * FROM t")))


def run(connection, sql, keys=()):
    """What the statement answered, and the rows that it left; then it is undone."""
    connection.execute("BEGIN")
    for key, writer in keys:
        connection.execute("SELECT fence_assert('n', ?, 1, ?)", (key, writer)).fetchall()
    answer = None
    try:
        connection.execute(sql).fetchall()
    except sqlite3.Error as error:
        answer = str(error)
    left = rows(connection)
    connection.execute("ROLLBACK")
    return answer, left


def others(left):
    return [row for row in left if "'mine'" not in row]


MINE = [("mine", OWNER)]
ALL = [*MINE, ("theirs", OTHER), ("MINE", OTHER)]


def owned(left):
    """Of the rows of other keys, the columns that belong to the owner in a shared table."""
    return collections.Counter(repr(ast.literal_eval(row)[1:3]) for row in others(left))


@pytest.mark.long(but="owner")
@pytest.mark.parametrize("inserts", [None, "owner", "anyone"])
@pytest.mark.parametrize("seed", range(12))
def test_random_statements_change_rows_of_asserted_keys_only(path, seed, inserts):
    rng = random.Random(seed)
    guarded = connect(path, isolation_level=None)
    guarded.execute("PRAGMA synchronous = OFF")
    for key, writer in ALL:
        claim(guarded, 1, writer, key)
    twin = sqlite3.connect(":memory:", isolation_level=None)
    create, names = table(rng)
    for connection in (guarded, twin):
        connection.execute(create)
    for _ in range(8):
        insert = (f"INSERT OR IGNORE INTO t VALUES ({rng.randint(1, 5)},"
                  f" {rng.choice(OWNERS[4:7])}, {rng.randint(1, 5)}, {rng.randint(1, 3)})")
        for connection in (guarded, twin):
            connection.execute(insert)
    guarded.execute("SELECT fence_protect('t', 'n', '[\"owner\"]')").fetchall()
    if inserts:
        guarded.execute("SELECT fence_protect_columns('t', '[\"u\"]', ?)", (inserts,))
    twin.executescript(TWIN)
    recursive = rng.randrange(2)
    for connection in (guarded, twin):
        connection.execute(f"PRAGMA recursive_triggers = {recursive}")

    before = rows(guarded)
    assert before == rows(twin)
    for _ in range(STATEMENTS):
        sql = statement(rng, names)
        what = f"{create}; {sql}"
        answer, left = run(guarded, sql, MINE)
        if inserts is None:
            assert others(left) == others(before), what
        elif inserts == "anyone" and sql.startswith("INSERT"):
            assert owned(left) >= owned(before), what
        else:
            assert owned(left) == owned(before), what
        answer, left = run(guarded, sql, ALL)
        # A key may not be NULL, which the twin does not mind.
        if answer is None or not answer.startswith("ZF010 "):
            assert (answer, left) == run(twin, sql), what
    guarded.close()
    twin.close()
