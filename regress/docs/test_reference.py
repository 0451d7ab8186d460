"""docs/reference describes exactly what the running engines and the command `fence` offer.

A signature is a code span that begins a line: `name(arguments) → result` for a function and
`name(columns)` for a view, followed by "(PostgreSQL only)" or "(SQLite only)" where that applies.
"""
import fnmatch
import re
import sqlite3
import subprocess
from collections import Counter
from contextlib import closing
from typing import Iterator

import psycopg
import pytest
import transcript
from docs.examples_database import connect, run
from manual import ENGINES, FOLDER, PAGES, SIGNATURE, SIGNATURES, functions, statements
from pgserver import Server
from sql_edition import LACKED

pytestmark = pytest.mark.quick

SETTING = re.compile(r"^\| `(\w+)` \| ([\w, ]+) \| (\w+) \| (\w+) to (\w+) \|", re.M)
PUBLIC_FUNCTIONS = "pg_proc WHERE pronamespace = 'fence'::regnamespace"
PUBLIC_VIEWS = "pg_class WHERE relnamespace = 'fence'::regnamespace"


def views(engine: str) -> dict[str, list[str]]:
    return {one.name: one.arguments for one in SIGNATURES
            if not one.result and engine in one.engines}


def settings(implementation: str) -> dict[str, tuple[str, ...]]:
    """The default, the minimum and the maximum of each."""
    return {row[0]: row[2:] for row in SETTING.findall(PAGES["settings"])
            if implementation in row[1].split(", ")}


def names_after(page: str, start: str) -> set[str]:
    """The code spans from `start` to the end of its paragraph or list item."""
    found = re.search(start.replace(" ", r"\s+") + r"(.*?)\n(?:\n|- )", PAGES[page], re.S)
    assert found, f"{page}.md no longer says: {start}"
    return set(re.findall(r"`([\w*]+)`", found[1]))


def marked(words: str) -> set[str]:
    return set(re.findall(rf"^`(\w+)\(.*` \(.*\b{words}\b", "\n".join(PAGES.values()), re.M))


@pytest.fixture
def pg(server: Server) -> Iterator[psycopg.Connection]:
    with server.connect() as db:
        yield db


@pytest.fixture
def lite(request, tmp_path) -> Iterator[sqlite3.Connection]:
    with closing(connect("SQLite", request, tmp_path)) as db:
        yield db


def added(lite: sqlite3.Connection, sql: str) -> set[tuple]:
    """The rows that a query returns only with Fence loaded."""
    with closing(sqlite3.connect(":memory:")) as plain:
        return set(lite.execute(sql)) - set(plain.execute(sql))


# ---- functions and views ---------------------------------------------------------------

@pytest.mark.parametrize("engine", ENGINES)
def test_nothing_is_described_twice(engine):
    count = Counter((one.name, bool(one.result)) for one in SIGNATURES if engine in one.engines)
    assert [name for name, times in count.items() if times > 1] == []


def test_every_heading_that_names_a_function_is_followed_by_its_signature():
    for text in PAGES.values():
        for name, following in re.findall(r"^## (\w+_\w+)\n\n(.*)", text, re.M):
            assert following.startswith(f"`{name}(")


def test_every_function_is_called_by_an_example():
    examples = "".join(sql for page in PAGES for engine in ENGINES
                       for _, sql, _ in statements(FOLDER / f"{page}.md", engine))
    called = set(re.findall(r"(\w+)\(", examples))
    assert {one.name for one in SIGNATURES if one.result} - called == set()


def test_postgresql_has_these_signatures(pg):
    def as_documented(arguments: str, result: str) -> tuple[str, str]:
        arguments = re.sub(r"::[\w\[\]]+| text\b(?!\[)", "", arguments).replace("DEFAULT", "=")
        return arguments, re.sub(r" \w+(?=[,)])", "", result)

    # An overload is an SQL function with the name of a function that was created before it.
    rows = pg.execute("SELECT DISTINCT ON (proname) proname, pg_get_function_arguments(oid),"
                      f" pg_get_function_result(oid) FROM {PUBLIC_FUNCTIONS} ORDER BY proname, oid")
    assert ({one.name: (", ".join(one.arguments), one.result) for one in functions("PostgreSQL")}
            == {name: as_documented(arguments, result) for name, arguments, result in rows})


def test_sqlite_has_these_scalar_functions_with_as_many_arguments(lite):
    documented = set()
    for name, arguments, result, _ in functions("SQLite"):
        if arguments and arguments[0].startswith("VARIADIC"):
            documented.add((name, -1))
        elif not result.startswith("TABLE"):
            required = sum("=" not in argument for argument in arguments)
            documented |= {(name, count) for count in range(required, len(arguments) + 1)}
    offered = added(lite, "SELECT name, narg FROM pragma_function_list")
    # Only Fence's own SQL calls the versioned ones.
    assert documented == {row for row in offered if not row[0].endswith("_v1")}


def test_postgresql_has_these_views(pg):
    assert views("PostgreSQL") == dict(pg.execute(
        "SELECT relname, ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = pg_class.oid"
        f" AND attnum > 0 ORDER BY attnum) FROM {PUBLIC_VIEWS}").fetchall())


def test_sqlite_has_these_views_and_table_valued_functions(lite):
    documented = {name: (columns, 0) for name, columns in views("SQLite").items()}
    documented |= {one.name: (one.result[len("TABLE("):-1].split(", "), len(one.arguments))
                   for one in functions("SQLite") if one.result.startswith("TABLE")}
    tables = added(lite, "SELECT name FROM sqlite_schema WHERE type = 'view' UNION"
                         " SELECT name FROM pragma_module_list WHERE name NOT LIKE 'pragma%'")
    offered = {}
    for name, in tables - {("fence",), ("fence_statements",), ("fence_transaction",),
                           ("fence_main_transaction",)}:
        columns = lite.execute("SELECT name, hidden FROM pragma_table_xinfo(?)", (name,)).fetchall()
        offered[name] = ([column for column, hidden in columns if not hidden],
                         sum(hidden for _, hidden in columns))
    assert documented == offered


def test_the_sql_edition_lacks_these_functions():
    # These two pages say so at their top.
    whole = {name for name, *_ in SIGNATURE.findall(PAGES["delegation"] + PAGES["shard"])}
    assert marked("not in the SQL edition") == {
        one.name for one in functions("PostgreSQL") if LACKED.fullmatch(one.name)} - whole


def test_the_sql_edition_has_this_format(sql_server):
    """The page's examples show the other two."""
    assert f"| SQL edition | {sql_server.sql('SELECT fence.fence_install()')} |" in PAGES["admin"]


# ---- what README.md says of all functions ------------------------------------------------

def test_sqlite_takes_no_other_names(lite):
    taken = {name for name, in lite.execute("SELECT name FROM sqlite_schema")}
    assert {name for name in taken - {one.name for one in SIGNATURES}
            if not re.match(r"fence(_|$)|sqlite_", name)} == set()


def test_sqlite_allows_these_functions_in_the_schema(lite):
    direct_only = 0x80000
    offered = added(lite, f"SELECT name FROM pragma_function_list WHERE flags & {direct_only} = 0")
    assert marked("pure") == {name for name, in offered if not name.endswith("_v1")}


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("page", ["admin", "delegation", "lease", "oplog", "protect", "shard"])
@pytest.mark.expects_in_log("there is (already a|no) transaction in progress")
def test_these_functions_refuse_a_transaction_block(page, engine, request, tmp_path):
    """Tries each example in a block that is rolled back, and then runs it as it is shown."""
    patterns = names_after("README", "must run outside a transaction block")
    with closing(connect(engine, request, tmp_path)) as db:
        in_block = False
        for _, sql, shown in statements(FOLDER / f"{page}.md", engine):
            in_block = {"BEGIN;": True, "COMMIT;": False}.get(sql.strip(), in_block)
            called = re.search(r"SELECT (?:.* FROM )?(\w+)\(", sql)
            if called and not in_block and "ERROR ZF012" not in shown:
                db.execute("BEGIN")
                refused = [row[0] for row in run(db, sql)] == ["ERROR ZF012"]
                db.execute("ROLLBACK")
                assert refused == any(fnmatch.fnmatch(called[1], one) for one in patterns), sql
            run(db, sql)


def test_readers_and_writers_have_these_privileges(page_server):
    with page_server.connect() as db:
        db.execute("CREATE ROLE reader; CREATE ROLE writer; SELECT fence.fence_grant_reader("
                   "'reader'), fence.fence_grant_writer('writer', 'orders')")
        usable = {role: {name for name, in db.execute(
            f"SELECT proname FROM {PUBLIC_FUNCTIONS} AND has_function_privilege(%s, oid, 'EXECUTE')"
            f" UNION SELECT relname FROM {PUBLIC_VIEWS} AND has_table_privilege(%s, oid, 'SELECT')",
            (role, role))} for role in ("reader", "writer")}
    everything = {one.name for one in SIGNATURES if "PostgreSQL" in one.engines}
    on_the_page = {name for name, _, result, _ in SIGNATURE.findall(PAGES["admin"]) if result}
    reserved = names_after("admin", "- Only administrators") | marked("administrators")
    assert usable["writer"] == everything - on_the_page - reserved
    assert usable["reader"] == (set(views("PostgreSQL")) - names_after("admin", "- Readers")
                                | marked("readers too"))


# ---- settings, errors and commands -------------------------------------------------------

def test_postgresql_has_these_settings(pg):
    pg.execute("SELECT fence.fence_version()")
    rows = pg.execute("SELECT name, boot_val, coalesce(min_val, 'off'), coalesce(max_val, 'on')"
                      " FROM pg_settings WHERE name LIKE 'fence.%'")
    assert settings("extension") == {row[0].removeprefix("fence."): row[1:] for row in rows}


def test_the_sql_edition_has_these_settings(sql_server):
    with sql_server.connect() as db:
        rows = db.execute("SELECT name, fence.fence_config(name)::text, lowest::text, highest::text"
                          " FROM fence_internal.setting_value")
        assert settings("SQL edition") == {row[0]: row[1:] for row in rows}


def test_sqlite_has_no_other_settings():
    """SQLite cannot list them, so these names come from the source."""
    stored = (transcript.TOP / "core/base/setting.cc").read_text(encoding="utf-8")
    of_connection = (transcript.TOP / "sqlite_ext/admin/config.cc").read_text(encoding="utf-8")
    assert set(settings("SQLite")) == {*re.findall(r'\{"(\w+)", \d', stored),
                                       *re.findall(r'name == "(\w+)"', of_connection)}


# `lent` can be set only inside a savepoint, as the tests of the loan do.
@pytest.mark.parametrize("name", sorted(settings("SQLite").keys() - {"lent"}))
def test_a_setting_of_sqlite_has_this_default_and_range(lite, name):
    default, least, most = map(int, settings("SQLite")[name])
    assert lite.execute("SELECT fence_config(?)", (name,)).fetchall() == [(default,)]
    for value in (most, least):
        assert lite.execute("SELECT fence_config(?, ?)", (name, value)).fetchall() == [(value,)]
    for outside in (least - 1, most + 1):
        with pytest.raises(sqlite3.OperationalError, match="^ZF010 "):
            # As text, because one maximum is the greatest integer.
            lite.execute("SELECT fence_config(?, ?)", (name, str(outside))).fetchall()
    assert lite.execute("SELECT fence_config(?)", (name,)).fetchall() == [(least,)]


def test_both_engines_have_these_codes(pg, lite):
    listed = re.findall(r"^\| (ZF\d+) `(\w+)`", PAGES["errors"], re.M)
    assert listed == pg.execute("SELECT code, name FROM fence.fence_stat ORDER BY 1").fetchall()
    assert listed == lite.execute("SELECT code, name FROM fence_stat ORDER BY 1").fetchall()


def test_these_codes_mark_the_transaction_rollback_only():
    rules = (transcript.TOP / "core/base/refusal.cc").read_text(encoding="utf-8")
    assert (re.findall(r"^\| (ZF\d+) `\w+` \\\*", PAGES["errors"], re.M)
            == re.findall(r'"(ZF\d+)", "\w+", true', rules))


def test_the_command_has_these_subcommands():
    usage = subprocess.check_output([transcript.extension().parents[1] / "client/fence", "--help"],
                                    text=True)
    cells = re.findall(r"^\| (`[a-z]+`[^|]*) \|", PAGES["cli"].split("\n## ")[0], re.M)
    assert sorted(re.findall(r"\w+", " ".join(cells))) == sorted(
        re.findall(r"^  ([a-z]+) ", usage, re.M))
