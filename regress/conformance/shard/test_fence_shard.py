"""fence_shard: its values, who may use it, and restores of a table that depends on it."""
import contextlib
import json
import random
import re
import subprocess
import uuid

import log_file
import psycopg
import pytest
import variant
from conformance.vectors.ring_hash import shard_of
from copies import dump, run
from databases import code_of, one
from places import AND_SQL_EDITION, NOT_ON_SQLITE, ON_POSTGRESQL, ON_SQLITE
from pgserver import USER
from psycopg.conninfo import conninfo_to_dict
from sql_edition import INSTALLER
from templates import unique

VECTORS = json.loads((variant.TOP / "regress/conformance/vectors/ring_hash.json").read_bytes())
UUID = uuid.UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11")
JOB = ["""CREATE TABLE job(id text PRIMARY KEY, state text,
            shard integer NOT NULL CHECK (shard = fence_shard(id, 64)))""",
       """SELECT fence_protect('job', 'workers', '["shard"]')""",
       "SELECT fence_protect_columns('job', NULL, 'anyone')"]
# With each overload.
ITEM = ["""CREATE TABLE item(id bigint NOT NULL, name text NOT NULL, token uuid NOT NULL,
             shard integer GENERATED ALWAYS AS (fence_shard(id, 64)) STORED,
             CHECK (fence_shard(name, 64) <> fence_shard('refused', 64)))""",
        "CREATE UNIQUE INDEX by_shards ON item(fence_shard(id, 64), fence_shard(name, 64),"
        " fence_shard(token, 64))"]


def insert_job(key, error=0):
    return f"INSERT INTO job VALUES ('{key}', 'new', {shard_of(key, 64) + error})"


def insert_item(number, name="a"):
    return f"INSERT INTO item(id, name, token) VALUES ({number}, '{name}', '{UUID}')"


def create_tables(database):
    for sql in (*JOB, *ITEM, insert_job("first"), insert_item(1)):
        database.rows(sql)


def assert_tables_work(execute):
    execute(insert_job("second"))
    execute(insert_item(2))
    for sql, error in ((insert_job("third", error=1), "(?i)check constraint"),
                       (insert_item(3, "refused"), "(?i)check constraint"),
                       (insert_item(1), "(?i)unique constraint")):
        with pytest.raises(Exception, match=error):
            execute(sql)
    assert execute("SELECT id, shard FROM item ORDER BY id").fetchall() == [
        (number, shard_of(str(number), 64)) for number in (1, 2)]


def assert_job_is_protected(execute):
    with pytest.raises(Exception, match="not_asserted"):
        execute("UPDATE job SET state = 'done'")


@pytest.fixture(name="role")
def new_role(place_server):
    """It has no privilege on Fence. Ask for it before the database, which is then dropped first."""
    name = unique("role")
    place_server.sql(f"CREATE ROLE {name} LOGIN")
    yield name
    place_server.sql(f"DROP ROLE {name}")


@AND_SQL_EDITION
def test_the_vectors_and_random_keys(database):
    chance = random.Random(1)
    cases = [(vector["key"], vector["shards"], vector["shard"]) for vector in VECTORS["shards"]]
    for _ in range(300):
        key = "".join(chance.choices("\x01az\x7fÿ日🔒", k=chance.choice([1, 2, 9, 36, 256])))
        shards = chance.choice([2**31 - 1, 2**30, chance.randrange(1, 2**31)])
        cases.append((key, shards, shard_of(key, shards)))
    assert [case for case in cases if database.call("fence_shard", *case[:2]) != case[2]] == []


@NOT_ON_SQLITE
def test_each_type_of_key_on_postgresql(database):
    database.rows("CREATE DOMAIN number AS integer")
    keys = {"7::smallint": "7", "7::integer": "7", "7::number": "7", "'7'::varchar": "7",
            f"'{-2**63}'::bigint": str(-2**63), f"'{UUID.hex.upper()}'::uuid": str(UUID)}
    for sql, key in keys.items():
        assert one(database, f"SELECT fence_shard({sql}, 4096)") == shard_of(key, 4096), sql
    for kind in "text", "bigint", "uuid":
        assert code_of(database, f"SELECT fence_shard(NULL::{kind}, 64)") == "ZF010"


@ON_SQLITE
def test_each_type_of_argument_on_sqlite(database):
    for key, shards in (7, 4096), (7.0, 4096.0), ("7", "4096"):
        assert database.call("fence_shard", key, shards) == shard_of("7", 4096)
    for arguments in (7.5, 64), (b"7", 64), ("a\0b", 64), (7, 2**31), (7, 1.5), (7, "many"):
        assert code_of(database, "SELECT fence_shard(?, ?)", *arguments) == "ZF010", arguments


def test_a_file_in_utf_16_gives_the_same_shard():
    with contextlib.closing(log_file.connect(":memory:", variant.extension())) as db:
        db.executescript("PRAGMA encoding = 'UTF-16le'; CREATE TABLE t AS SELECT '日🔒' AS key")
        assert db.execute("SELECT fence_shard(key, 4096), encoding FROM t, pragma_encoding"
                          ).fetchall() == [(shard_of("日🔒", 4096), "UTF-16le")]


@NOT_ON_SQLITE
def test_the_settings_of_the_session_do_not_matter(database):
    database.rows("""CREATE FUNCTION octet_length(text) RETURNS integer RETURN 1;
                     CREATE FUNCTION get_byte(bytea, integer) RETURNS integer RETURN 1;
                     SET search_path = public, pg_catalog; SET client_encoding = LATIN1""")
    assert database.call("fence.fence_shard", "Zürich", 4096) == shard_of("Zürich", 4096)


@pytest.mark.long(but="new")
@NOT_ON_SQLITE
@pytest.mark.parametrize("installed", [None, "0.3.0"], ids=["new", "upgraded"])
def test_a_producer_needs_no_privilege_on_fence(role, engine, installed, place, database):
    if installed:
        database.connection.execute(place.server.script.read_text() if engine == "sql"
                                    else "ALTER EXTENSION fence UPDATE")
    create_tables(database)
    database.rows(f"GRANT SELECT, INSERT, UPDATE ON job, item TO {role}")
    with psycopg.connect(place[1], user=role, autocommit=True) as producer:
        assert_tables_work(producer.execute)
        assert_job_is_protected(producer.execute)
        with pytest.raises(psycopg.Error, match="key is empty"):
            producer.execute(insert_job(""))
    assert database.rows("SELECT * FROM fence_doctor() WHERE object = 'role PUBLIC'") == []


def restore(server, file, target, user, entries, *options):
    """Restores these entries of the dump's table of contents, in their order."""
    listed = server.folder / "entries"
    listed.write_text("\n".join(entries))
    assert run(server, "pg_restore", "-U", user, "-d", target, "-L", listed, *options,
               file) == (0, "")


@pytest.fixture(name="dumped")
def dump_and_empty_database(role, place, database):
    """(server, file, its entries, an empty database). `role` owns the table with the index."""
    server, source = place.server, conninfo_to_dict(place[1])["dbname"]
    create_tables(database)
    server.sql(f"ALTER TABLE item OWNER TO {role}", source)
    file, target = dump(server, source, "-Fc"), unique("restored")
    server.sql(f"CREATE DATABASE {target}")
    server.sql(f"GRANT CREATE ON SCHEMA public TO {role}", target)
    yield server, file, re.findall(r"^\d.*", run(server, "pg_restore", "-l", file)[1], re.M), target
    server.sql(f"DROP DATABASE {target} WITH (FORCE)")


@pytest.mark.parametrize("engine", ["sql"], indirect=True)
@pytest.mark.parametrize("first", ["fence_internal", "public"])
def test_the_installer_restores_the_sql_edition(role, dumped, first):
    """The index is built as the table's owner, before any privilege is restored."""
    server, file, entries, target = dumped
    server.sql(f"ALTER DATABASE {target} OWNER TO {INSTALLER}; GRANT {role} TO {INSTALLER}")
    grants = [entry for entry in entries if " ACL " in entry]
    entries = [entry for entry in entries if entry not in grants]
    data = [at for at, entry in enumerate(entries) if " TABLE DATA " in entry]
    start, end = data[0], data[-1] + 1
    rows = sorted(entries[start:end], key=lambda entry: f" DATA {first} " not in entry)
    # In two sessions, as a parallel restore has them. One would reuse the plans of the CHECK.
    for part in entries[:start] + rows, entries[end:] + grants:
        restore(server, file, target, INSTALLER, part)
    with server.connect(dbname=target, user=INSTALLER) as installer:
        installer.execute("SELECT fence.fence_adopt()")
        assert_tables_work(installer.execute)
        assert_job_is_protected(installer.execute)


@ON_POSTGRESQL
@pytest.mark.parametrize("first", ["fence_internal", "public"])
def test_an_owner_restores_its_tables_beside_the_extension(role, dumped, first):
    """The extension and its data are left to a superuser. fence_adopt restores the triggers."""
    server, file, entries, target = dumped
    server.sql(f"CREATE EXTENSION fence; GRANT USAGE ON SCHEMA fence TO {role}", target)
    steps = [(role, "TABLE public"), *sorted(
        [(USER, "TABLE DATA fence_internal"), (role, "TABLE DATA public")],
        key=lambda step: first not in step[1]), (role, "(INDEX|CONSTRAINT) public")]
    for user, kind in steps:
        restore(server, file, target, user,
                [entry for entry in entries if re.search(rf"\d {kind} ", entry)], "--no-owner")
    server.sql("SELECT fence.fence_adopt()", target)
    with server.connect(dbname=target, user=role) as owner:
        assert_tables_work(owner.execute)
        assert_job_is_protected(owner.execute)


@ON_SQLITE
@pytest.mark.parametrize("trusted", ["on", "off"])
def test_a_dump_of_sqlite_restores(place, database, tmp_path, trusted):
    pragma = f"PRAGMA trusted_schema = {trusted}"
    database.rows(pragma)
    create_tables(database)
    restored = tmp_path / "restored.db"
    subprocess.run(["sqlite3", "-bail", "-cmd", f".load {place[2]}", "-cmd", pragma, restored],
                   input=subprocess.check_output(["sqlite3", place[1], ".dump"]), check=True)
    with contextlib.closing(log_file.connect(restored, place[2])) as db:
        db.execute(pragma)
        db.execute("SELECT fence_install()")
        assert_tables_work(db.execute)
        assert_job_is_protected(db.execute)
        assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
