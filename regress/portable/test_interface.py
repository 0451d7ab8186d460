"""A program finds the same functions and views in both editions. Each of them works in the SQL
edition, or says that it needs the extension."""
import re
from typing import Any, Iterator

import psycopg
import pytest
from release import A
from sql_edition import APP, INSTALLER, LACKED, SqlServer

pytestmark = pytest.mark.quick

# PL/pgSQL cannot take VARIADIC "any", so fence_key has overloads. Settings are not parameters, and
# linters leave out an extension's functions.
FUNCTIONS = "pg_proc WHERE pronamespace = 'fence'::regnamespace" \
            " AND proname NOT IN ('fence_key', 'fence_config', 'fence_pin_search_path')"
VIEWS = "pg_class WHERE relnamespace = 'fence'::regnamespace"
DECLARED = f"""
    SELECT proname, pg_get_function_arguments(oid), pg_get_function_result(oid),
      has_function_privilege('{APP}', oid, 'EXECUTE') FROM {FUNCTIONS}
    UNION ALL
    SELECT relname, (SELECT string_agg(attname || ' ' || atttypid::regtype, ', ' ORDER BY attnum)
      FROM pg_attribute WHERE attrelid = pg_class.oid AND attnum > 0), 'view',
      has_table_privilege('{APP}', oid, 'SELECT') FROM {VIEWS}"""
USES = f"""
    SELECT proname, format('SELECT * FROM fence.%s(%s)', proname,
      (SELECT string_agg('NULL::' || t::regtype, ', ') FROM unnest(proargtypes) AS t))
    FROM {FUNCTIONS}
    UNION ALL SELECT relname, 'SELECT * FROM fence.' || relname FROM {VIEWS}"""

Connection = psycopg.Connection[Any]


@pytest.fixture(name="editions", scope="module")
def both_editions(server: Any, sql_server: SqlServer) -> Iterator[tuple[Connection, Connection]]:
    with server.connect() as extension, sql_server.connect(user=INSTALLER) as edition:
        yield extension, edition


def outcome(connection: Connection, sql: str) -> str:
    try:
        connection.execute(sql)
    except psycopg.Error as error:
        return f"{error.sqlstate} {error.diag.message_primary}"
    return "works"


def test_arguments_results_and_privileges_are_the_same(editions: tuple[Connection, ...]) -> None:
    extension, edition = editions
    with extension.transaction(force_rollback=True):
        extension.execute(f"CREATE ROLE {APP}; SELECT fence.fence_grant_writer('{APP}')")
        expected = set(extension.execute(DECLARED))
    assert {"fence_acquire", "shard_of", "oplog_status"} < {row[0] for row in expected}
    assert set(edition.execute(DECLARED)) == expected


def test_each_answers_as_the_extension_does_or_names_it(editions: tuple[Connection, ...]) -> None:
    extension, edition = editions
    wrong = {}
    for name, sql in extension.execute(USES).fetchall():
        found = outcome(edition, sql)
        if not (re.match(rf"ZF012 .*\b{name}\b.*\bextension\b", found) if LACKED.fullmatch(name)
                else found == outcome(extension, sql)):
            wrong[sql] = found
    assert wrong == {}


@pytest.mark.parametrize("which", [0, 1], ids=["extension", "sql"])
def test_pure_functions_run_in_parallel_workers(editions: tuple[Connection, ...],
                                                which: int) -> None:
    db = editions[which]
    assert db.execute("SELECT DISTINCT proparallel FROM pg_proc WHERE provolatile = 'i'"
                      " AND pronamespace = 'fence'::regnamespace").fetchall() == [("s",)]
    query = f"""SELECT n FROM pair WHERE fence.fence_key(n, writer) = '7/{A}'
                AND fence.fence_shard(n, 64) = fence.fence_shard('7', 64)
                AND fence.fence_fingerprint(writer::uuid) = fence.fence_fingerprint('{A}')"""
    with db.transaction(force_rollback=True):
        db.execute(f"""CREATE TABLE pair AS SELECT generate_series(1, 100) AS n, '{A}' AS writer;
                       SET parallel_setup_cost = 0; SET min_parallel_table_scan_size = 0""")
        assert "Gather" in str(db.execute(f"EXPLAIN {query}").fetchall())
        for leader in ("on", "off"):
            db.execute(f"SET parallel_leader_participation = {leader}")
            assert db.execute(query).fetchall() == [(7,)]
            for wrong in ("fence_key(n, nullif(writer, writer))", "fence_fingerprint(n::text)",
                          "fence_shard(n, -n)::text"):
                # This statement has written before its parallel part begins.
                with db.transaction(force_rollback=True):
                    assert outcome(db, "CREATE TABLE kept AS SELECT n FROM pair"
                                       f" WHERE fence.{wrong} = ''").startswith("ZF010")


@pytest.mark.parametrize("writer", [A.upper(), f"{{{A}}}", A.replace("-", ""), "abcd-" * 7 + "abcd",
                                    "abcd-" * 8, f"{{{A}", f"{A}\n", f" {A}", "a-" + A[1:], ""])
def test_a_fingerprint_is_the_same_for_each_spelling(editions: tuple[Connection, ...],
                                                     writer: str) -> None:
    call = f"SELECT fence.fence_fingerprint('{writer}')"
    extension, edition = ((found := outcome(db, call)) == "works" and db.execute(call).fetchone()
                          or found for db in editions)
    assert edition == extension
