"""A program finds the same functions and views in both editions. Each of them works in the SQL
edition, or says that it needs the extension."""
import re
from typing import Any, Iterator

import psycopg
import pytest
from sql_edition import APP, INSTALLER, SqlServer

LACKED = re.compile(r"""delegation\w* | executor\w* | home_\w+ | membership_\w+ | shard_\w+
    | fenced_publish | fence_(assert_shard | distribute | guard_ddl | namespace_set | policy_set
    | refusals | reset | stat | verify)""", re.VERBOSE)
# PL/pgSQL cannot take VARIADIC "any", so fence_key has overloads. Settings are not parameters.
FUNCTIONS = "pg_proc WHERE pronamespace = 'fence'::regnamespace" \
            " AND proname NOT IN ('fence_key', 'fence_config')"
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
    with psycopg.connect(server.dsn(), autocommit=True) as extension, \
            psycopg.connect(sql_server.dsn(user=INSTALLER), autocommit=True) as edition:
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
