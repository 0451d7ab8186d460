"""Mode warn, and changing a table's settings beside other sessions."""
import itertools
import threading

import pytest
from app_scene import ON_BOTH_EDITIONS
from pg.shared_table import PARTITIONED, PLAIN, shared_table  # noqa: F401
from scene import Background, wait_until

pytestmark = [ON_BOTH_EDITIONS, pytest.mark.expects_in_log("not_asserted")]

WARN = "SELECT fence_protect_mode('{t}', 'warn')"
REFUSE = "SELECT fence_protect_mode('{t}', 'refuse')"
WRITE = "UPDATE {t} SET state = 'done'"
PROTECT = """BEGIN; SELECT fence_protect('{t}', 'n', '["id"]');
             SELECT fence_protect_columns('{t}', '["state"]'); """ + WARN
layouts = pytest.mark.parametrize("definition", [PLAIN, PARTITIONED], ids=["plain", "partitioned"])


def warned_at(table):
    return table.settings("warned_at")[0]


def insert(key):
    return f"INSERT INTO {{t}}(id) VALUES ('{key}')"


@layouts
def test_a_transaction_gets_one_warning_that_names_the_writer(table, definition):
    table.create(definition).administer(WARN)
    assert table.code("BEGIN", WRITE, insert("other"), "TRUNCATE {t}", "COMMIT") is None
    (code, message), = table.app.warnings
    assert code == "ZF005"
    for name in table.name, f"n/{table.scene.key}", table.role, "web":
        assert f'"{name}"' in message

    for write, words in (insert(""), "invalid key"), ("TRUNCATE {t}", "truncated"):
        table.app.warnings.clear()
        assert table.code(write) is None
        assert [words in message for _, message in table.app.warnings] == [True]

    (severity, problem, repair), = table.findings()
    assert severity == "warning" and "mode warn" in problem
    table.administer(repair)
    assert table.code(insert("late")) == "ZF005"


def test_only_a_committed_write_sets_warned_at_and_none_waits_for_another(table):
    table.create().administer(WARN)
    assert table.code("BEGIN", WRITE, "ROLLBACK", "BEGIN", "SAVEPOINT s", WRITE, "ROLLBACK TO s",
                      "{assert}", WRITE, "COMMIT") is None
    assert warned_at(table) is None

    paused = table.connect()
    assert table.code("BEGIN", insert("paused"), by=paused) is None
    assert table.code("SET lock_timeout = 1", WRITE) is None
    assert warned_at(table) is not None


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
def test_warned_at_moves_once_a_second(table, level):
    table.create().administer(WARN)
    table.app.execute(f"SET default_transaction_isolation = '{level}'")
    seen = set()

    def write():
        assert table.code(WRITE) is None
        seen.add(warned_at(table))
        return len(seen) == 3

    wait_until(write)
    assert all((b - a).total_seconds() >= 1 for a, b in itertools.pairwise(sorted(seen)))


def test_a_superseded_owner_that_asserts_is_still_refused(table):
    table.create().administer(WARN)
    assert table.code("BEGIN", "{assert}", WRITE) is None
    table.scene.claim(2)
    assert table.code("COMMIT") == "ZF001"


def test_a_transaction_may_remove_fence_after_a_reported_write(scene):
    provider = getattr(scene.server, "provider", scene.server)
    name, is_edition = f"dropped_{scene.key}", hasattr(scene, "installer")
    if is_edition:
        provider.create_database(name)
    else:
        provider.sql(f"CREATE DATABASE {name}")
        provider.sql("CREATE EXTENSION fence", name)
    drop = "SCHEMA fence, fence_internal" if is_edition else "EXTENSION fence"
    provider.sql("CREATE TABLE run(id int); SELECT fence.fence_protect('run', 'n', key => 'k'),"
                 " fence.fence_protect_mode('run', 'warn')", name)
    provider.sql(f"BEGIN; INSERT INTO run VALUES (1); DROP {drop} CASCADE; COMMIT", name)
    assert provider.sql("TABLE run", name) == "1"
    provider.sql(f"DROP DATABASE {name}")


def is_waiting(table, connection):
    return wait_until(lambda: connection.info.backend_pid
                      in [pid for pid, *_ in table.scene.waiting()])


@pytest.mark.parametrize("definition, written", [(PLAIN, "{t}"), (PARTITIONED, "{t}_1")],
                         ids=["plain", "partitioned"])
def test_switching_to_refuse_waits_for_writers_and_blocks_no_reader(table, definition, written):
    table.create(definition).administer(WARN)
    write = WRITE.replace("{t}", written)
    late, reader = table.connect(), table.connect()
    assert table.code("BEGIN", write) is None
    switch = Background(table.administer, REFUSE)
    is_waiting(table, table.admin)
    refused = Background(lambda: table.code(write, by=late))
    is_waiting(table, late)
    assert table.code("SET lock_timeout = 1", "TABLE {t}", by=reader) is None

    assert table.code("COMMIT") is None
    assert (switch.get(), refused.get()) == (None, "ZF005")


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
@pytest.mark.parametrize("loose, strict, write", [
    (WARN, REFUSE, WRITE),
    ("SELECT fence_protect_columns('{t}', '[]')", "SELECT fence_protect_columns('{t}', NULL)",
     WRITE),
    ("SELECT fence_protect_columns('{t}', NULL, 'anyone')",
     "SELECT fence_protect_columns('{t}', NULL)", insert("new"))],
    ids=["mode", "columns", "inserts"])
def test_an_older_snapshot_does_not_keep_the_old_settings(table, level, loose, strict, write):
    table.create().administer(loose)
    begin = f"BEGIN ISOLATION LEVEL {level}"
    assert table.code(begin, write, "ROLLBACK", begin, "TABLE {t}") is None
    table.administer(strict)
    assert table.code(write, "COMMIT") in ("ZF005", "40001")


def test_an_older_snapshot_is_not_refused_for_good_by_a_table_that_begins_in_mode_warn(table):
    table.create(protect=False)
    assert table.code("BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE {t}") is None
    table.administer(PROTECT + "; COMMIT")
    assert table.code(WRITE, "COMMIT") in (None, "40001")


@layouts
def test_the_first_protection_neither_waits_for_readers_nor_blocks_them(table, definition):
    table.create(definition, protect=False)
    assert table.code("SET lock_timeout = 1", "BEGIN", "TABLE {t}") is None
    table.administer("SET lock_timeout = 1; " + PROTECT)
    assert table.code("COMMIT", "TABLE {t}") is None
    table.administer("COMMIT")


@layouts
def test_a_live_table_goes_from_unprotected_to_warn_to_refuse(table, definition):
    table.create(definition, protect=False)
    stop = threading.Event()
    results = {"read": [], "asserted": [], "unasserted": []}

    def repeat(kind, statements):
        by = table.connect()
        by.execute("SET lock_timeout = 1" if kind == "read" else "SELECT")
        while not stop.is_set():
            code = table.code(*statements(len(results[kind])), by=by)
            results[kind].append(code)

    def let_each_run():
        before = {kind: len(codes) for kind, codes in results.items()}
        wait_until(lambda: all(len(results[kind]) > before[kind] + 50 for kind in results))

    clients = [Background(repeat, *one) for one in [
        ("read", lambda _: ["SELECT count(*) FROM {t}"]),
        ("asserted", lambda _: ["BEGIN", "SELECT count(*) FROM {t}", "{assert}",
                                WRITE + " WHERE id = {key}", "COMMIT"]),
        ("unasserted", lambda number: ["BEGIN", insert(number), "SELECT pg_sleep(0.002)",
                                       "COMMIT"])]]
    try:
        let_each_run()
        table.administer(PROTECT + "; COMMIT")
        let_each_run()
        assert set(results["unasserted"]) == {None} and warned_at(table) is not None
        table.administer(REFUSE)
        stored = table.ask("SELECT count(*) FROM {t}")
        let_each_run()
    finally:
        stop.set()
    assert [client.get() for client in clients] == [None] * 3
    assert set(results["read"]) == set(results["asserted"]) == {None}
    assert results["unasserted"][-1] == "ZF005"
    assert table.ask("SELECT count(*) FROM {t}") == stored
