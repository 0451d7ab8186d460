"""Interrupts each call whose length depends on input or data. Needs only the standard library."""
import json
import sqlite3
import sys

N = 3000
W = "11111111-1111-4111-8111-111111111111"
NUMBERS = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {N})"
KEYS = [f"k{i}" for i in range(N)]
VALUES = {"idxs": json.dumps(list(range(1, N + 1))), "frames": b"\0\0\0\1x" * N,
          "keys": json.dumps(KEYS),
          "claims": json.dumps([{"key": key, "epoch": 1} for key in KEYS])}

# In an order in which each one, repeated without the interrupt, leaves work for those that follow.
LONG = [
    f"SELECT oplog_metadata_upsert_many('n', :claims, '{W}')",
    f"SELECT fenced_append_many('n', 'k0', 1, '{W}', :idxs, :frames)",
    f"SELECT fenced_append_many('n', 'k0', 1, '{W}', :idxs, :frames) AS again",
    f"{NUMBERS} INSERT INTO fenced_append SELECT 'n', 'k1', 1, '{W}', i, 'x' FROM n",
    f"SELECT count(*) FROM oplog_read('n', 'k0', 0, NULL, {N})",
    f"SELECT count(*) FROM oplog_keys('n', '', NULL, {N})",
    "SELECT count(*) FROM fence_verify",
    f"SELECT fenced_publish('n', 'k2', 1, '{W}', 'n', 'k0', {N})",
    f"SELECT fenced_drop_prefix('n', 'k2', 1, '{W}', {N})",
    f"SELECT fenced_delete('n', 'k1', 1, '{W}')",
    f"SELECT shard_space_create('s', {N})",
    f"SELECT executor_register('s', '{W}', '{W}', 'here')",
    f"SELECT executor_renew('s', '{W}')",
    "SELECT shard_rebalance('s')",
    "SELECT shard_depose('s', 0)",
    "SELECT count(*) FROM fence_doctor",
    f"SELECT shard_release('s', '{W}', :idxs)",
    f"SELECT executor_deregister('s', '{W}')",
    f"SELECT delegation_renew_all('{W}', 300000)",
    "SELECT membership_drain_status()",
    f"SELECT delegation_release_all('{W}')",
    "SELECT fence_purge('gone', 0)",
    f"BEGIN; SELECT fence_assert_many('n', :later_keys, 1, '{W}')",
]
VALUES["later_keys"] = json.dumps(KEYS[3:])

# Loops over arguments. Were one to reach the fault at the end, the answer would be ZF010.
FAULTY = [
    f"SELECT fenced_append_many('n', 'k5', 1, '{W}', stop(rtrim(:idxs, ']')), :frames)",
    f"SELECT fenced_append_many('n', 'k5', 1, '{W}', '[1]', stop(:frames))",
    f"SELECT oplog_metadata_upsert_many('n', stop(rtrim(:claims, ']') || ',1]'), '{W}')",
    f"SELECT fence_assert_many('n', stop(rtrim(:keys, ']') || ',null]'), 1, '{W}')",
    f"SELECT shard_release('s', '{W}', stop(rtrim(:idxs, ']') || ',null]'))",
]


def contents(db):
    tables = db.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall()
    return [db.execute(f"SELECT * FROM {name}").fetchall() for name, in tables]


def expect_interrupted(db, sql):
    try:
        db.execute(sql, VALUES).fetchall()
    except sqlite3.OperationalError as error:
        assert str(error) == "interrupted", (sql, error)
    else:
        raise AssertionError(f"not interrupted: {sql}")


def interrupt_midway(db, sql):
    """Returns the steps that SQLite took afterwards."""
    steps = -5 * N

    def count():
        nonlocal steps
        steps += 1
        if steps == 0:
            db.interrupt()

    db.set_progress_handler(count, 1)
    expect_interrupted(db, sql)
    db.set_progress_handler(None, 0)
    return steps


def main(extension):
    db = sqlite3.connect(":memory:", isolation_level=None)
    db.enable_load_extension(True)
    db.load_extension(extension)
    db.create_function("stop", 1, lambda value: db.interrupt() or value)
    db.execute("SELECT fence_install()").fetchall()
    db.execute("SELECT fence_config('max_delegations_per_holder', ?)", (N,)).fetchall()
    db.execute(f"SELECT oplog_metadata_upsert_many('gone', :claims, '{W}')", VALUES).fetchall()
    for key in KEYS:
        db.execute(f"SELECT delegation_grant('s', ?1, '{W}', 300000, 0),"
                   f" fenced_delete('gone', ?1, 1, '{W}')", (key,)).fetchall()
    for script in LONG:
        *begin, sql = script.split("; ")
        before = contents(db)
        for statement in begin:
            db.execute(statement)
        assert interrupt_midway(db, sql) < 200, sql  # what is left of one internal statement
        assert begin or not db.in_transaction, sql
        assert contents(db) == before, sql
        db.execute(sql, VALUES).fetchall()
        db.commit()
    for sql in FAULTY:
        expect_interrupted(db, sql)
    assert db.execute("SELECT * FROM fence_verify WHERE severity = 'error'").fetchall() == []


if __name__ == "__main__":
    main(sys.argv[1])
