"""What a conformance file cannot hold: huge input, text that is not JSON, control characters."""
import json
import random
import re
import resource
import sqlite3
from typing import Any, Callable, Iterator

import psycopg
import pytest
from conformance.engines import TOP, Postgresql, SqlEdition, Sqlite
from conformance.run import EXECUTORS, WRITERS
from pgserver import Server

WRITER, EXECUTOR = WRITERS["w1"], EXECUTORS["e1"]
MEMORY_CAP = 2 << 30


class Database:
    """Calls functions with bound arguments, as a program does."""

    def __init__(self, connection: Any) -> None:
        self.connection = connection
        self.is_sqlite = isinstance(connection, sqlite3.Connection)

    def call(self, function: str, *arguments: Any) -> Any:
        """An argument that is a list holds an SQL expression. All others are bound."""
        places = [one[0] if isinstance(one, list) else "?" if self.is_sqlite else "%s"
                  for one in arguments]
        bound = [one for one in arguments if not isinstance(one, list)]
        sql = f"SELECT {function}({', '.join(places)})"
        return self.connection.execute(sql, bound).fetchone()[0]

    def error(self, function: str, *arguments: Any) -> str:
        """The message, which begins with the code. Empty if the call succeeds."""
        try:
            self.call(function, *arguments)
        except sqlite3.Error as error:
            return str(error)
        except psycopg.Error as error:
            return f"{error.sqlstate} {error}"
        return ""

    def filler(self, size: int) -> list[str]:
        """Made by the database: libpq takes minutes to send so much without blocking."""
        return [f"zeroblob({size})" if self.is_sqlite else
                f"convert_to(repeat('x', (SELECT {size})), 'UTF8')"]

    def payload(self, size: int) -> str:
        payload = self.filler(size)
        error, = {call.partition("\n")[0] for call in (
            self.error("fenced_append", "n", "k", 1, WRITER, 1, payload),
            self.error("fenced_put", "n", "k", 1, WRITER, "name", payload))}
        return error

    def batch(self, count: int, size: int = 0) -> str:
        idxs: Any = array("1", count)
        payloads = f"zeroblob({count * (size + 4)})"
        if not self.is_sqlite:
            # The subquery keeps the planner from making a second copy.
            idxs = [f"array_fill(1::bigint, (SELECT ARRAY[{count}]))"]
            payloads = f"array_fill(repeat('x', {size})::bytea, (SELECT ARRAY[{count}]))"
        return self.error("fenced_append_many", "n", "k", 1, WRITER, idxs, [payloads])


@pytest.fixture(name="capped_server", scope="module")
def server_under_the_cap() -> Iterator[Server]:
    with Server() as server:
        server.stop()
        server.start(under=("prlimit", f"--as={MEMORY_CAP}"))
        yield server


@pytest.fixture(name="engines", scope="module")
def all_engines(capped_server: Server) -> Iterator[dict[str, Database]]:
    with pytest.MonkeyPatch.context() as patch:
        for name, value in capped_server.variables().items():
            patch.setenv(name, value)
        with Sqlite().session() as sqlite, Postgresql().session() as postgresql, \
                SqlEdition().session() as edition:
            engines = {"sqlite": Database(sqlite.connection),
                       "postgresql": Database(postgresql.connection)}
            for db in engines.values():
                db.call("shard_space_create", "s", 1, 86400000)
                db.call("executor_register", "s", EXECUTOR, WRITER, "here")
            engines["sql"] = Database(edition.connection)
            for db in engines.values():
                db.connection.execute("CREATE TABLE t(id text NOT NULL)")
            yield engines


@pytest.fixture(name="db", params=["sqlite", "postgresql"])
def one_engine(engines: dict[str, Database], request: Any) -> Iterator[Database]:
    """The process that Fence runs in has the memory cap. For SQLite it is this one, so the cap
    comes on top of what earlier tests have left mapped."""
    soft, hard = resource.getrlimit(resource.RLIMIT_AS)
    if request.param == "sqlite":
        with open("/proc/self/statm") as pages:
            mapped = int(pages.read().split()[0]) * resource.getpagesize()
        resource.setrlimit(resource.RLIMIT_AS, (mapped + MEMORY_CAP, hard))
    yield engines[request.param]
    resource.setrlimit(resource.RLIMIT_AS, (soft, hard))


def array(element: str, count: int) -> str:
    return "[" + f"{element}," * (count - 1) + f"{element}]"


def stated_limits() -> dict[str, tuple[int, int]]:
    rows = re.findall(r"^\| (.+) \| ([\d,]+) \| ([\d,]+) \|$",
                      (TOP / "docs/limits.md").read_text(), re.MULTILINE)
    return {name: (int(least.replace(",", "")), int(most.replace(",", "")))
            for name, least, most in rows}


# For each row of the table, the error of a call with that much. Within the limit a call may still
# be refused for another reason.
Probe = Callable[[Database, int], str]
SMALL: dict[str, Probe] = {
    "Bytes in a key": lambda db, n: db.error("fence_check", "n", "k" * n, 1, WRITER),
    "Bytes in any other name, address or `request_id`":
        lambda db, n: db.error("fence_check", "n" * n, "k", 1, WRITER),
    "An epoch or idx": lambda db, n: db.error(
        "oplog_metadata_upsert_many", "top", f'[{{"key": "k{n}", "epoch": {n}}}]', WRITER),
    "Key columns": lambda db, n: db.error(
        "fence_protect", "t", "n", json.dumps([f"c{i}" for i in range(n)])),
    "Columns of an owner": lambda db, n: db.error(
        "fence_protect_columns", "t", json.dumps([f"c{i}" for i in range(n)])),
    "Shards in a space": lambda db, n: db.error("shard_space_create", "s", n),
    "Homes, and participants": lambda db, n: db.error("membership_stage", 1, array('"h"', n)),
    "Levels of nesting in a JSON argument": lambda db, n: db.error(
        "oplog_metadata_upsert_many", "deep",
        '[{"key": "k", "epoch": 0, "x": ' + "[" * (n - 2) + "]" * (n - 2) + "}]", WRITER),
    "`lease_ms` of a key (or 0 for no lease)":
        lambda db, n: db.error("fence_acquire", "l", f"k{n}", n),
    "`wait_ms` of a key": lambda db, n: db.error("fence_acquire", "w", f"k{n}", 0, n),
    "`lease_ms` of a shard space": lambda db, n: db.error("shard_space_create", f"l{n}", 1, n),
    "`revoke_ms` of a shard space":
        lambda db, n: db.error("shard_space_create", f"r{n}", 1, 1000, n),
    "`lease_ms` of a record lock":
        lambda db, n: db.error("delegation_grant", "l", f"k{n}", WRITER, n, 0),
    "`wait_ms` of a record lock":
        lambda db, n: db.error("delegation_grant", "w", f"k{n}", WRITER, 1000, n),
}
LARGE: dict[str, Probe] = {
    "Bytes in a payload or value on PostgreSQL": Database.payload,
    "Bytes in a payload or value on SQLite": Database.payload,
    "Entries in a batch": Database.batch,
    "Bytes in a batch, counting 4 more for each payload":
        lambda db, n: db.batch(1000, -(-n // 1000) - 4),
    "Claims in one call":
        lambda db, n: db.error("oplog_metadata_upsert_many", "n", array("0", n), WRITER),
    "Leases in one renewal": lambda db, n: db.error("fence_renew_many", array("0", n)),
    "Keys in one assertion":
        lambda db, n: db.error("fence_assert_many", "n", array("null", n), 1, WRITER),
    "Elements in a list of shards":
        lambda db, n: db.error("shard_release", "s", EXECUTOR, array("7", n)),
    "Bytes in a JSON argument":
        lambda db, n: db.error("shard_release", "s", EXECUTOR, '["' + "x" * (n - 4) + '"]'),
}
LITTLE_MEMORY = ("Claims in one call", "Leases in one renewal", "Elements in a list of shards")


def probed(rows: dict[str, Probe]) -> list[tuple[str, str]]:
    """Each engine with the rows that apply to it. The SQL edition leaves the length of JSON to the
    server. PL/pgSQL copies an array argument, so the largest batch exceeds the memory cap there."""
    others = {"sqlite": "PostgreSQL", "postgresql": "SQLite",
              "sql": "SQLite|[Ss]hard|Homes|record lock|Bytes in a (JSON|batch)"}
    return [(engine, row) for engine in others for row in rows
            if not re.search(others[engine], row)]


def names(limit: int, error: str) -> bool:
    return re.search(rf"\b{limit}\b", error) is not None


def test_every_stated_limit_has_a_probe() -> None:
    assert sorted(stated_limits()) == sorted([*SMALL, *LARGE])


@pytest.mark.parametrize("db, row", probed(SMALL), indirect=["db"])
def test_a_stated_range_is_the_one_that_is_enforced(db: Database, row: str) -> None:
    least, most = stated_limits()[row]
    probe = SMALL[row]
    for size in {most, least} if least > 1 else {most}:
        assert not probe(db, size).startswith("ZF010")
    for size in {most + 1, least - 1} if least > 1 else {most + 1}:
        message = re.split("; hint: |\n", probe(db, size))[0]
        assert message.startswith("ZF010") and names(most, message), message


def test_a_setting_out_of_range_is_told_its_range(engines: dict[str, Database]) -> None:
    for value in (-1, 60001, "x"):
        assert "setting recall_grace must be an integer from 0 to 60000;" in \
            engines["sqlite"].error("fence_config", "recall_grace", value)


@pytest.mark.parametrize("db, row", [
    pytest.param(engine, row, marks=[] if row in LITTLE_MEMORY else pytest.mark.long)
    for engine, row in probed(LARGE)], indirect=["db"])
def test_large_input_is_refused_and_nothing_is_lost(db: Database, row: str) -> None:
    most = stated_limits()[row][1]
    db.call("oplog_metadata_upsert", "kept", row, 1, WRITER)
    db.call("fenced_append", "kept", row, 1, WRITER, 1, b"before")
    error = LARGE[row](db, most + 1)
    assert names(most, error), error
    assert db.call("oplog_metadata_upsert", "kept", row, 1, WRITER) == 1
    assert db.call("fenced_append", "kept", row, 1, WRITER, 2, b"after") == 2


@pytest.mark.long
def test_what_users_bring_is_served(db: Database) -> None:
    keys = [f"k{i}" for i in range(100_000)]
    db.call("oplog_metadata_upsert_many", "big",
            json.dumps([{"key": key, "epoch": 1} for key in keys]), WRITER)
    db.connection.execute("BEGIN")
    db.call("fence_assert_many", "big", json.dumps(keys * 10), 1, WRITER)
    db.connection.execute("COMMIT")
    db.call("fenced_append", "big", "k0", 1, WRITER, 1, db.filler(300 << 20))
    stored = db.connection.execute("SELECT length(payload) FROM oplog_read('big', 'k0')")
    assert stored.fetchall() == [(300 << 20,)]


def test_long_exponents_are_not_expanded(db: Database) -> None:
    """As digits, each of these arrays would exceed the cap."""
    for number in ("1e131071", "-1e131071"):
        assert db.call("shard_release", "s", EXECUTOR, array(number, 20_000)) == 0
    reports = array('{"shard": 1e131071, "epoch": 1e-16383}', 20_000)
    assert db.error("executor_renew", "s", EXECUTOR, reports, reports) == ""


def json_texts() -> Iterator[str]:
    """Values that parsers disagree on, JSON5 among them, and random damage to sound ones."""
    for value in ("1,", "[1,]", '{"a":1,}', "{a:1}", "'a'", "0x1", "+1", ".5", "5.", "01", "-",
                  "1e", "NaN", "Infinity", "1/**/", "1//\n", "\f1", "\u00a01",
                  '"\\x41"', '"\\\n"', '"\t"',
                  '"\\u0000"', '"\\ud800"', '"\\udc00"', '"\\ud800\\u0041"', '"\\u00g0"', '"\x7f"',
                  "1e131071", "1e131072", "0.01e131073", "1e-16383", "1e-16384", "0e-16384",
                  "0e999999", "0e1073741823", "1e99999999999999999999", "TRUE", "nulll", "[}"):
        yield f'[{{"key": "k", "epoch": 1, "x": {value}}}]'
    chance = random.Random(1)
    sound = '[{"key":"\\u00e9\\ud83d\\udd12\\n", "epoch":120.0e-1,"x":[{"y":null},true]},' \
            '{"epoch":1,"key":"b","epoch":"7"}]'
    for _ in range(200):
        at = chance.randrange(len(sound))
        yield sound[:at] + chance.choice(["", *'[]{},:"\\ 019-+.eEudé']) + \
            sound[at + chance.randrange(3):]


def test_the_same_text_has_the_same_result(engines: dict[str, Database]) -> None:
    def result(db: Database, text: str) -> Any:
        db.connection.execute("BEGIN")
        error = db.error("oplog_metadata_upsert_many", "json", text, WRITER)
        found = re.search(r"(element|duplicate) [^;\n]*", error) if error[:5] == "ZF010" else None
        rows = None if error else db.connection.execute(
            "SELECT key, epoch FROM oplog_metadata WHERE namespace = 'json'").fetchall()
        db.connection.execute("ROLLBACK")
        return sorted(rows) if rows is not None else found[0] if found else "not JSON"

    kinds = set()
    for text in json_texts():
        expected = result(engines["postgresql"], text)
        assert result(engines["sqlite"], text) == expected, text
        assert result(engines["sql"], text) == expected, text
        kinds.add(expected[:7] if isinstance(expected, str) else "claimed")
    assert kinds == {"claimed", "element", "not JSO"}


ODD = "a\x1b[2J\r\n\x7f\x9b\u061c\u200f\u2028\u202e\u2066b"
ESCAPED = r"a\u001b[2J\u000d\u000a\u007f\u009b\u061c\u200f\u2028\u202e\u2066b"


def is_harmless(text: str) -> bool:
    return not set(text) & set(ODD) - set("a[2Jb\n") and "\nb" not in text


@pytest.mark.parametrize("db", ["sqlite", "postgresql", "sql"], indirect=True)
def test_an_error_escapes_names_and_its_detail_has_them_whole(db: Database) -> None:
    db.connection.execute(f'CREATE TABLE "{{{ODD}}}"(id text NOT NULL)')
    db.call("fence_protect", f'"{{{ODD}}}"', ODD, '["id"]')
    with pytest.raises((sqlite3.Error, psycopg.Error)) as raised:
        db.connection.execute(f'INSERT INTO "{{{ODD}}}" VALUES (\'{{{ODD}\')')
    error: Any = raised.value
    text = str(error) if db.is_sqlite else \
        f"{error.diag.message_primary} {error.diag.message_hint} {error.diag.message_detail}"
    assert is_harmless(text) and "\n" not in text
    detail = json.loads(text[text.index("{"):])
    assert (detail["code"], detail["namespace"], detail["key"]) == ("ZF005", ODD, "{" + ODD)


@pytest.mark.expects_in_log("guard_broken")
def test_the_server_log_gets_no_control_characters(
        engines: dict[str, Database], capped_server: Server) -> None:
    db, server = engines["postgresql"], capped_server
    run = db.connection.execute
    before = len(server.log())
    run(f'SET log_min_error_statement = panic; SET log_min_messages = notice; CREATE ROLE "{ODD}"')
    try:
        db.call("fence_grant_writer", ODD, "mine")
        db.call("fence_revoke_writer", ODD, "other")
        db.call("oplog_metadata_upsert", ODD, ODD, 9, WRITER)
        assert db.error("oplog_metadata_upsert", ODD, ODD, 8, WRITER).startswith("ZF001")
        db.call("fence_reset", ODD, ODD, 1)
        run(f'SET ROLE "{ODD}"')
        assert db.error("oplog_metadata_upsert", ODD, "k", 1, WRITER).startswith("42501")
        assert db.error("executor_renew", ODD, EXECUTOR).startswith("42501")
        run("RESET ROLE")
        with db.connection.transaction(force_rollback=True):
            run(f'CREATE TABLE "{ODD}"(id text NOT NULL)')
            db.call("fence_protect", f'"{ODD}"', "n", '["id"]')
            db.call("fence_guard_ddl", True)
            run(f'ALTER TABLE "{ODD}" DISABLE TRIGGER ALL')
        with pytest.raises(psycopg.Error):
            run(f'CREATE RULE "{ODD}" AS ON INSERT TO fence_internal.record DO NOTHING')
        with pytest.raises(psycopg.Error), db.connection.transaction():
            run(f'CREATE UNIQUE INDEX "{ODD}" ON fence_internal.record(key, namespace, epoch)')
            assert (f'DROP INDEX fence_internal."{ODD}"',) in \
                run("SELECT repair FROM fence_doctor()").fetchall()
            db.call("oplog_metadata_upsert", "n", "index", 1, WRITER)
    finally:
        run(f'RESET ROLE; DROP OWNED BY "{ODD}"; DROP ROLE "{ODD}"; RESET log_min_messages')
    log = server.log()[before:]
    assert is_harmless(log), log
    for words in ("role ", '{"namespace":"', 'denied for namespace "', 'denied for shard space "',
                  'bypass the rule "', 'have the index fence_internal."'):
        assert words + ESCAPED in log, log
    assert re.search(f"weakens a protected table: .*{re.escape(ESCAPED)}", log), log
