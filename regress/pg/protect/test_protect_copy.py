"""Dumps, restores and copies of databases with protected tables: they are protected there as well,
or something fails loudly."""
import re

import psycopg
import pytest

from copies import COPIES, by_psql, dump, load, outcome, run
from pg_calls import claim_sql
from scene import Background, owner, wait_until

SCHEMA = """
CREATE TABLE accounts(id bigint PRIMARY KEY, balance bigint);
CREATE TABLE "Odd name"(a text NOT NULL, b uuid NOT NULL) PARTITION BY LIST (a);
CREATE TABLE part_x PARTITION OF "Odd name" FOR VALUES IN ('x');
CREATE TABLE part_y PARTITION OF "Odd name" FOR VALUES IN ('y') PARTITION BY HASH (b);
CREATE TABLE part_y0 PARTITION OF part_y FOR VALUES WITH (MODULUS 1, REMAINDER 0);
INSERT INTO accounts VALUES (1, 10), (2, 20);
INSERT INTO "Odd name" VALUES ('x', '00000000-0000-0000-0000-000000000001');
CREATE TABLE leader(id int PRIMARY KEY, task text);
SELECT fence.fence_protect('accounts', 'n', '["id"]', subscriber => 'apply');
SELECT fence.fence_protect('"Odd name"', 'n', '["a", "b"]');
SELECT fence.fence_protect('leader', 'n', key => 'leader');
SELECT fence.fence_protect_columns('accounts', '["balance"]');
SELECT fence.fence_protect_columns('"Odd name"', '[]'), fence.fence_protect_mode('leader', 'warn');
"""
REGISTRY = "SELECT t.*::text FROM fence_internal.protected AS t ORDER BY 1"
SETTINGS = "SELECT t::text FROM fence.fence_protected_settings AS t ORDER BY 1"
TRIGGERS = """SELECT tgrelid::regclass::text, tgname, tgenabled, tgtype, tgfoid::regproc::text
    FROM pg_trigger WHERE tgname ~ '^fence_' ORDER BY 1, 2"""
WEAK = "SELECT count(*) FROM pg_trigger WHERE tgname ~ '^fence_' AND tgenabled <> 'A'"
UPDATE = "UPDATE accounts SET balance = 0 WHERE id = 1 RETURNING id"
WHOLE = {name: copy for name, copy in COPIES.items() if not name.startswith("data only")}


@pytest.fixture(name="databases")
def make_databases(server):
    names = "protected_source", "protected_target"
    for name in names:
        server.sql(f"DROP DATABASE IF EXISTS {name}")
        server.sql(f"CREATE DATABASE {name}")
    server.sql("CREATE EXTENSION fence", database=names[0])
    with server.connect(dbname=names[0]) as source:
        source.execute(SCHEMA)
        source.execute(claim_sql("1", 5))
    yield names
    for name in names:
        server.sql(f"DROP DATABASE {name}")


def seen(server, database, query):
    with server.connect(dbname=database, autocommit=False) as connection:
        return connection.execute(query).fetchall()


def assert_sql(key, epoch):
    return f"SELECT fence.fence_assert('n', '{key}', {epoch}, '{owner(epoch)}')"


@pytest.mark.long(but="pg_restore")
@pytest.mark.parametrize("way", WHOLE)
def test_copy_is_protected(server, databases, way):
    source, target = databases
    WHOLE[way](server, source, target)
    for query in (REGISTRY, SETTINGS, TRIGGERS, "TABLE accounts", 'TABLE "Odd name"'):
        assert seen(server, target, query) == seen(server, source, query), query
    assert len(seen(server, target, TRIGGERS)) == 12
    with server.connect(dbname=target) as copy:
        assert outcome(copy, UPDATE) == "ZF005"
        assert outcome(copy, "TRUNCATE part_y0") == "ZF005"
        # A claim of the original opens nothing here, not even once the copy is adopted.
        with copy.transaction(force_rollback=True):
            assert outcome(copy, assert_sql("1", 5)) == "ZF007"
        assert outcome(copy, "SELECT fence.fence_adopt()") > 1
        with copy.transaction(force_rollback=True):
            assert outcome(copy, assert_sql("1", 5)) == "ZF007"
        assert outcome(copy, claim_sql("1", 6)) is None
        with copy.transaction():
            copy.execute(assert_sql("1", 6))
            assert outcome(copy, UPDATE) == 1
    assert seen(server, source, "TABLE accounts") == [(1, 10), (2, 20)]


@pytest.fixture(name="prepared")
def with_schema(server, databases):
    """Given the schema without its rows and without Fence's state."""
    source, target = databases
    load(server, dump(server, source, "--schema-only"), target)
    return source, target


def test_rows_go_in_until_the_copy_is_adopted(server, prepared):
    """pg_restore -j brings rows when the triggers are there already. It is the owner of the tables."""
    source, target = prepared
    file = dump(server, source, "-Fc")
    assert run(server, "pg_restore", "--exit-on-error", "--data-only", "-d", target, file) == (0, "")
    insert = "INSERT INTO accounts VALUES (3, 30) RETURNING id"
    with server.connect(dbname=target) as copy:
        assert outcome(copy, UPDATE) == "ZF005"
        assert outcome(copy, insert) == 3
        copy.execute("CREATE ROLE loader; GRANT ALL ON accounts TO loader; SET ROLE loader")
        assert outcome(copy, insert.replace("3, 30", "4, 40")) == "ZF005"
        copy.execute("RESET ROLE; DROP OWNED BY loader; DROP ROLE loader")
        assert outcome(copy, "SELECT fence.fence_adopt()") > 1
        assert outcome(copy, insert.replace("3, 30", "5, 50")) == "ZF005"
    assert seen(server, target, "SELECT id FROM accounts ORDER BY id") == [(1,), (2,), (3,)]


def test_adoption_waits_for_a_restore_under_way(server, prepared):
    source, target = prepared
    file = dump(server, source, "-Fc")
    assert run(server, "pg_restore", "--exit-on-error", "--data-only", "-d", target, file) == (0, "")
    with server.connect(dbname=target) as copy, server.connect(dbname=target) as loading:
        loading.execute("BEGIN; INSERT INTO accounts VALUES (3, 30)")
        adoption = Background(lambda: copy.execute("SELECT fence.fence_adopt()").fetchone()[0])
        wait_until(lambda: seen(server, target, "SELECT count(*) FROM pg_locks WHERE NOT granted") == [(1,)])
        loading.execute("INSERT INTO accounts VALUES (4, 40); COMMIT")
        assert adoption.get() > 1
        assert outcome(loading, "INSERT INTO accounts VALUES (5, 50) RETURNING id") == "ZF005"


def test_a_caught_refusal_keeps_no_lock_of_the_registry(server, prepared):
    _, target = prepared
    with server.connect(dbname=target) as copy:
        copy.execute("BEGIN; SAVEPOINT s")
        assert outcome(copy, "INSERT INTO accounts VALUES (3, 30) RETURNING id") == "ZF012"
        copy.execute("ROLLBACK TO s")
        held = "SELECT count(*) FROM pg_locks WHERE relation = 'fence_internal.protected'::regclass AND mode = 'ShareLock'"
        assert outcome(copy, held) == 0


def test_every_order_that_the_dump_allows_restores(server, databases):
    """As pg_restore -j does it: definitions first, then whatever has its dependencies done. Triggers
    come as early as they can, and the registry's rows at each place among the other rows."""
    source, target = databases
    file = dump(server, source, "-Fc")
    listed = run(server, "pg_restore", "-l", "-v", file)[1]
    entries = re.findall(r"^((\d+); .*)\n(?:;\tdepends on:(.*))?", listed, re.MULTILINE)
    rows = [line for line, _, _ in entries if " TABLE DATA " in line]
    registry, = (line for line in rows if " fence_internal protected " in line)
    rows.remove(registry)
    own = [line for line in rows if " fence_internal " in line]
    users = [line for line in rows if line not in own]
    needs = {line: {other for other, number, _ in entries if number in numbers.split()}
             for line, _, numbers in entries}
    for line in needs:  # pg_restore makes what depends on a table wait for its rows
        needs[line] |= {data for data in users if data != line and needs[data] & needs[line]
                        and " TABLE DATA " not in line and " TABLE ATTACH " not in line}
    early = False
    for place in range(len(users) + 1):
        order, waiting = [], [line for line in needs if " TABLE DATA " not in line]
        for data in [*own, *users[:place], registry, *users[place:], None]:
            while ready := [line for line in waiting if needs[line] <= set(order)]:
                order.append(ready[0])
                waiting.remove(ready[0])
            order += [data] if data else []
        assert waiting == []
        first_trigger = next(i for i, line in enumerate(order) if " TRIGGER " in line)
        early |= any(first_trigger < order.index(data) < order.index(registry) for data in users)
        (server.folder / "order").write_text("\n".join(order))
        server.sql(f"DROP DATABASE {target}")
        server.sql(f"CREATE DATABASE {target}")
        assert run(server, "pg_restore", "--exit-on-error", "-L", server.folder / "order",
                   "-d", target, file) == (0, ""), order
        for query in (REGISTRY, SETTINGS, TRIGGERS, "TABLE accounts", 'TABLE "Odd name"'):
            assert seen(server, target, query) == seen(server, source, query), query
    assert early, "no order had rows between a trigger and the registry"


def test_a_schema_only_copy_works_after_fence_install(server, prepared):
    source, target = prepared
    with server.connect(dbname=target) as copy:
        with pytest.raises(psycopg.Error) as refused:
            copy.execute("INSERT INTO accounts VALUES (1, 10)")
        assert "fence_install()" in refused.value.diag.message_hint
        for _ in range(2):
            assert outcome(copy, "SELECT fence.fence_install()") == 4
        listed = "SELECT t::text FROM fence.fence_protected AS t ORDER BY 1"
        assert seen(server, target, listed) == seen(server, source, listed)
        assert seen(server, target, SETTINGS) == [
            (row.replace("warn", "refuse"),) for row, in seen(server, source, SETTINGS)]
        assert seen(server, target, "SELECT * FROM fence_internal.protection_faults()") == []
        assert outcome(copy, "INSERT INTO accounts VALUES (1, 10)") == "ZF005"
        assert outcome(copy, claim_sql("1", 1)) is None
        with copy.transaction():
            copy.execute(assert_sql("1", 1))
            assert outcome(copy, "INSERT INTO accounts VALUES (1, 10) RETURNING id") == 1


def test_a_copy_finds_its_key_behind_a_dropped_column(server, databases):
    source, target = databases
    server.sql("CREATE TABLE gap(gone int, id int PRIMARY KEY); ALTER TABLE gap DROP gone;"
               " SELECT fence.fence_protect('gap', 'n', '[\"id\"]')", database=source)
    by_psql(server, source, target)
    server.sql("SELECT fence.fence_adopt()", database=target)
    assert seen(server, target, "SELECT * FROM fence_internal.protection_faults()") == []


def test_disabled_triggers_come_back_weak_and_are_mended(server, prepared):
    """P31: pg_restore enables them again, and not ALWAYS."""
    source, target = prepared
    file = dump(server, source, "-Fc")
    assert run(server, "pg_restore", "--exit-on-error", "--data-only", "--disable-triggers", "-d",
               target, file) == (0, "")
    assert seen(server, target, "TABLE accounts") == [(1, 10), (2, 20)]
    assert seen(server, target, WEAK) != [(0,)]
    with server.connect(dbname=target) as copy:
        notices = []
        copy.add_notice_handler(lambda notice: notices.append(notice.message_primary))
        assert outcome(copy, "SELECT fence.fence_adopt()") > 1
        assert any("Fence triggers back to ENABLE ALWAYS" in notice for notice in notices)
        assert outcome(copy, WEAK) == 0
        copy.execute("SET session_replication_role = replica")
        assert outcome(copy, UPDATE) == "ZF005"
    assert seen(server, target, TRIGGERS) == seen(server, source, TRIGGERS)


def test_table_that_was_dropped_is_not_dumped(server, databases):
    """Its row stays behind, and would be no table's in the copy."""
    source, target = databases
    server.sql("DROP TABLE leader", database=source)
    by_psql(server, source, target)
    names = "SELECT relation::text FROM fence_internal.protected"
    assert set(seen(server, target, names)) == {("accounts",), ('"Odd name"',)}
