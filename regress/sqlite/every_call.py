"""Each call of Fence that has to do with the file, as SQL, on a copy of the file of format 1
(regress/sqlite/fixtures). That none is forgotten is asked of the library itself."""

import contextlib
import pathlib
import shutil
import sqlite3

from fenced_file import TOP

FIXTURE = TOP / "regress/sqlite/fixtures/format-1.db"
SCRIPT = TOP / "regress/sqlite/fixtures/make-format-1.sql"
A = "aaaaaaaa-0000-4000-8000-000000000001"
B = "bbbbbbbb-0000-4000-8000-000000000002"

OWNED = f"'orders', 'o-1', 7, '{A}'"  # who owns that key of the fixture, so nothing else is refused
CLAIM = f"'orders', 'o-1', 8, '{A}'"

# By name, with and without what may be left out. None: no call of that many arguments can be right.
CALLS = {
    "fence_install": [""],
    "fence_repair": [""],
    "fence_config": ["'evict_after'", "'evict_after', 3000"],
    "fence_check": [OWNED],
    "fence_anchor": [""],
    "fence_namespace_set": [
        "'new', 'optional'", "'new', 'optional', 1", "'new', 'optional', 1, NULL",
    ],
    "fence_policy_set": ["'local'"],
    "fence_purge": ["'orders', 0"],
    "fence_reset": ["'orders', 'reset', 5"],
    "oplog_metadata_upsert": [CLAIM],
    "oplog_metadata_upsert_many": [f"""'orders', '[{{"key": "o-1", "epoch": 8}}]', '{A}'"""],
    "try_oplog_metadata_upsert": [CLAIM],
    **{name: ["'orders', 'new'", "'orders', 'new', 0", "'orders', 'new', 0, 0"]
       for name in ("fence_acquire", "try_fence_acquire")},
    "fence_renew": [OWNED, f"{OWNED}, 0"],
    "fence_release": [OWNED],
    "fenced_append": [f"{OWNED}, 200, 'new'"],
    "fenced_append_text": [f"{OWNED}, 200, 'new'"],
    "fenced_put_text": [f"{OWNED}, 'name', 'value'"],
    "fence_assert_keys": [f"""'orders', '["o-1"]', 7, '{A}'"""],
    "fenced_append_many": [f"{OWNED}, '[]', x''", f"{OWNED}, '[200]', fence_blobs('new'), 110"],
    "fenced_put": [f"{OWNED}, 'name', 'value'"],
    "fenced_remove": [f"{OWNED}, 'status'"],
    "fenced_drop_prefix": [f"{OWNED}, 2"],
    "fenced_delete": [OWNED],
    "fence_protect": [
        None, """'account', 'orders', '["id"]'""", "'account', 'orders', '[]', 'k'",
        "'account', 'orders', '[]', 'k', 'epoch'", "'account', 'orders', '[]', 'k', 'epoch', 'refuse'",
    ],
    "fence_unprotect": ["'account'"],
    "fence_assert": [OWNED],
    "fence_assert_many": [f"""'orders', '["o-1"]', 7, '{A}'"""],
    "fence_assert_shard": [f"'s', 0, 0, '{A}'"],
    "shard_space_create": ["'s', 8", "'s', 8, 60000", "'s', 8, 60000, 5000"],
    "shard_of": ["'s', 'k'"],
    "shard_release": [f"'s', '{A}', '[0]'"],
    "shard_rebalance": ["'s'"],
    "executor_register": [f"'s', '{A}', '{B}', 'h'", f"'s', '{A}', '{B}', 'h', '[]'"],
    "executor_renew": [f"'s', '{A}'", f"'s', '{A}', '[]'", f"'s', '{A}', '[]', '[]'"],
    "executor_deregister": [f"'s', '{A}'"],
    "membership_install": ["2, '[\"a\"]'", "2, '[\"a\"]', NULL"],
    "membership_stage": ["2, '[\"a\"]'", "2, '[\"a\"]', NULL"],
    "membership_activate": ["1", "1, NULL"],
    "membership_current": [""],
    "membership_drain_status": [""],
    "home_set_name": ["'local'"],
    "home_of": ["'s', 'k'"],
    "delegation_grant": [f"'s', 'k', '{A}', 1000, 0{more}" for more in (
        "", ", 'request'", ", NULL, NULL", ", NULL, NULL, 1")],
    "delegation_renew": [f"'s', 'k', '{A}', 'x', 1000"],
    "delegation_renew_all": [f"'{A}', 1000"],
    "delegation_recall": ["'s', 'k'"],
    "delegation_release": [f"'s', 'k', '{A}', 'x'"],
    "delegation_release_all": [f"'{A}'"],
    "delegation_assert": [f"'s', 'k', '{A}', 'x'"],
    "delegation_accept": [f"'s', 'k', '{A}', 'x'"],
    "delegation_scope_set": ["'s'", "'s', 'external'"],
    "fenced_publish": [f"'orders', 'empty', 0, '{B}', 'orders', 'reset', 2"],
}
TABLES = {
    "fenced_append": "INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload) "
                     f"VALUES ({OWNED}, 200, 'new')",
    "oplog_read": "SELECT * FROM oplog_read('orders', 'o-1')",
    "oplog_keys": "SELECT * FROM oplog_keys('orders')",
    "delegation_pending": f"SELECT * FROM delegation_pending('{A}')",
}
# They answer without looking at the file, say what it is, or serve Fence itself.
OTHERS = {
    "fence_version", "fence_fingerprint", "fence_key", "fence_blobs", "fence_capabilities",
    "fence_verify", "fence_doctor", "fence_refusals", "fence_stat",
    "fence", "fence_statements", "fence_transaction", "fence_guard_v1", "fence_check_v1",
    "fence_clock_v1", "fence_read_ahead_v1",
}


def every_call(connection):
    """The statements, or an AssertionError that names what this list lacks."""
    functions = connection.execute(
        "SELECT DISTINCT name, narg FROM pragma_function_list WHERE name GLOB '*fence*'"
        " OR name GLOB '*oplog*' OR name GLOB 'shard_*' OR name GLOB 'executor_*'"
        " OR name GLOB 'delegation*' OR name GLOB 'membership_*' OR name GLOB 'home_*'").fetchall()
    modules = {name for name, in connection.execute(
        "SELECT name FROM pragma_module_list WHERE name GLOB 'fence*' OR name GLOB 'oplog*'"
        " OR name GLOB 'delegation*'")}
    unknown = {name for name, _ in functions} - CALLS.keys() - OTHERS
    assert not unknown, f"{unknown}: CALLS lacks them"
    assert not modules - TABLES.keys() - OTHERS, f"{modules}: TABLES lacks some of them"
    for name, arguments in CALLS.items():
        wanted = sum(1 for one, _ in functions if one == name)
        assert wanted in (0, len(arguments)), f"{name} takes {wanted} numbers of arguments"
        if wanted:
            yield from (f"SELECT {name}({one})" for one in arguments if one is not None)
    yield from TABLES.values()


def copy_of_fixture(folder, name="copy.db"):
    return pathlib.Path(shutil.copy(FIXTURE, folder / name))


def plain(path):
    """A connection without Fence, to be closed at the end of a with."""
    return contextlib.closing(sqlite3.connect(path, isolation_level=None))


def contents(path):
    """All that a file holds: its schema, the rows of each table, what stands in its header."""
    with plain(path) as connection:
        schema = connection.execute("SELECT type, name, tbl_name, sql FROM sqlite_schema").fetchall()
        tables = [name for kind, name, _, sql in schema
                  if kind == "table" and not sql.startswith("CREATE VIRTUAL")]
        rows = {name: connection.execute(f'SELECT rowid, * FROM "{name}"').fetchall()
                for name in tables}
        header = [connection.execute(f"PRAGMA {name}").fetchone()[0]
                  for name in ("schema_version", "user_version", "page_size", "encoding")]
    return schema, rows, header


def set_format(path, number):
    """As an administrator does who knows how: past the trigger that keeps the format."""
    with plain(path) as connection:
        name = "fence_control_update"
        sql = connection.execute("SELECT sql FROM sqlite_schema WHERE name = ?", (name,)).fetchone()
        connection.execute(f"DROP TRIGGER {name}")
        connection.execute("UPDATE fence_control_v1 SET format = ?", (number,))
        connection.execute(*sql)
        # The marker stands behind the triggers.
        connection.execute("PRAGMA writable_schema = 1")
        connection.execute("UPDATE sqlite_schema SET rowid = (SELECT max(rowid) + 1 FROM sqlite_schema)"
                           " WHERE name = 'fence'")
