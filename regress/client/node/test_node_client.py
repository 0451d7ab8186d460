"""The package fencedb for Node: its node:test programs on both engines, its types, and ESLint."""
import json
import os
import re
import shutil
from pathlib import Path

import pytest
import sources
import variant
from commands import run, succeed
from node_modules import link_modules, node_path
from pooler import Pooler
from psycopg.conninfo import conninfo_to_dict
from sql_edition import APP

HERE = Path(__file__).parent
MODULES = variant.built("node/node_modules")
NESTED = "already a transaction in progress"  # an ORM's BEGIN inside the owner's


def node(*words, **variables):
    return run("timeout", "120", "node", *words,
               env={**os.environ, "NODE_PATH": node_path(), **variables})


def passes(database, variables, names=()):
    database.rows("CREATE TABLE note(key text NOT NULL, text text, UNIQUE (key, text))")
    database.rows("""SELECT fence_protect('note', 'app', '["key"]')""")
    shared = "both", "sessions", "jobs", "outages", "options", "values", "stalls"
    own = ["sqlite"] if "SQLITE_FILE" in variables else ["postgresql", "pools"]
    for name in names or [*shared, *own]:
        status, output = node("--expose-gc", "--test-reporter=tap", HERE / f"{name}.js",
                              **variables)
        assert status == 0 and re.search(r"^# pass [1-9]\d*\n# fail 0\n", output, re.M), output


@pytest.mark.parametrize("engine", ["sqlite"])
def test_on_sqlite(place, database):
    passes(database, {"SQLITE_FILE": place[1]})


@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.expects_in_log(NESTED)
def test_on_postgresql(place, database, server):
    server.sql("DROP EXTENSION fence; CREATE SCHEMA IF NOT EXISTS fence")
    with Pooler(server, connections=2) as pooler:
        passes(database, {**server.variables(), "PGDATABASE": conninfo_to_dict(place[1])["dbname"],
                          "POOLER": str(pooler.folder), "EMPTY_SCHEMA": "fence"})


@pytest.mark.long
@pytest.mark.parametrize("engine", ["sql"])
@pytest.mark.expects_in_log(f"fence terminated process|{NESTED}")
def test_on_the_sql_edition(place, database, sql_server):
    with Pooler(sql_server, connections=2) as pooler:
        passes(database, {**sql_server.variables(), "PGUSER": APP, "POOLER": str(pooler.folder),
                          "PGDATABASE": conninfo_to_dict(place[1])["dbname"]})


@pytest.mark.parametrize("engine", ["sqlite", "postgresql"])
@pytest.mark.parametrize("name", ["fleets", "handles", "stops"])
def test_work_in_the_background(place, database, name):
    passes(database, {"SQLITE_FILE": place[1]} if place[0] == "sqlite" else
           {**place.server.variables(), "PGDATABASE": conninfo_to_dict(place[1])["dbname"]},
           [name])


@pytest.mark.long
@pytest.mark.parametrize("engine", ["sqlite"])
def test_the_longest_wait_for_a_leaders_work(place, database):
    passes(database, {"SQLITE_FILE": place[1], "WAITS_LONG": "1"}, ["stops"])


@pytest.mark.parametrize("engine", ["postgresql"])
def test_no_claim_after_what_happened_on_the_applications_connection(place, database):
    passes(database, {**place.server.variables(),
                      "PGDATABASE": conninfo_to_dict(place[1])["dbname"]}, ["failovers"])


@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.parametrize("name", ["trouble", "hangs", "connections"])
def test_trouble_after_a_good_start(place, database, name):
    passes(database, {**place.server.variables(),
                      "PGDATABASE": conninfo_to_dict(place[1])["dbname"]}, [name])


@pytest.mark.parametrize("library, advice", [(None, "install a C++ compiler"),
                                             ("damaged", "reinstall fencedb on this machine")])
def test_a_module_imports_it_by_name_without_its_library(tmp_path, library, advice):
    shutil.copytree(variant.TOP / "client/node", tmp_path / "node_modules/fencedb")
    if library:
        (tmp_path / "node_modules/fencedb/fence.so").write_text(library)
    (tmp_path / "main.mjs").write_text(f"""
        import Database from '{MODULES}/better-sqlite3/lib/index.js';
        import {{ Owner, SetupError, sqlEdition }} from 'fencedb';
        await Owner.acquire(() => new Database('{tmp_path}/app.db'), 'app', 1)
          .catch((error) => console.log(error instanceof SetupError, error.message));
        try {{ sqlEdition(); }} catch (error) {{ console.log(`${{error}}`); }}""")
    status, output = node(tmp_path / "main.mjs")
    assert status == 0 and output.startswith("true ") and advice in output
    assert "SetupError: fencedb was installed without the SQL edition" in output


@pytest.mark.parametrize("runtime, driver, kind", [
    (None, "node:sqlite", "DatabaseSync"),
    ("bun/bin/bun", "bun:sqlite", "Database"), (None, "@electric-sql/pglite", "PGlite")])
def test_another_driver_is_told_of_the_supported_ones(tmp_path, runtime, driver, kind):
    if runtime and not variant.built(runtime).exists():
        pytest.skip(f"{variant.built(runtime)} is not installed; run `scripts/deps ci`")
    link_modules(tmp_path)
    (tmp_path / "main.cjs").write_text(f"""
        const {{ Owner, Session, lead }} = require('fencedb');
        const Kind = require('{driver}').{kind};
        Kind.setCustomSQLite?.('libsqlite3.so.0');  // conda-forge's Bun finds none by itself
        const db = new Kind('{tmp_path / "app.db" if "sqlite" in driver else ""}');
        const connect = () => db;
        Promise.allSettled([Owner.acquire(connect, 'app', 1), lead(connect, 'app', 1, () => {{}}),
          new Session(connect).join('app', 1)]).then((results) => {{
          for (const {{ reason }} of results) console.log(`${{reason}}`);
          process.exit();
        }});""")
    output = succeed("timeout", "120", variant.built(runtime) if runtime else "node",
                     tmp_path / "main.cjs")
    assert output.count("SetupError: fencedb supports the drivers pg and better-sqlite3") == 3
    if driver == "node:sqlite":
        (tmp_path / "load.cjs").write_text("""
            const { load } = require('fencedb'), { DatabaseSync } = require('node:sqlite');
            require('assert').throws(() => load(new DatabaseSync(':memory:')), /allowExtension/);
            load(new DatabaseSync(':memory:', { allowExtension: true }));""")
        succeed("timeout", "120", "node", tmp_path / "load.cjs")


@pytest.mark.lint
def test_types(tmp_path):
    link_modules(tmp_path)
    package = [path for path in sources.files(".js") if path.startswith("client/node/")]
    files = *package, HERE / "usage.ts", shutil.copy(HERE / "postgres_js.mts", tmp_path)
    (tmp_path / "tsconfig.json").write_text(json.dumps({
        "files": [str(variant.TOP / file) for file in files],
        "compilerOptions": {
            "noEmit": True, "checkJs": True, "strict": True, "skipLibCheck": True,
            "target": "esnext", "module": "nodenext", "lib": ["esnext"], "types": ["node"],
            "typeRoots": [f"{MODULES}/@types"], "paths": {"*": [f"{MODULES}/@types/*"]}}}))
    succeed(MODULES / ".bin/tsc", "--project", tmp_path)


@pytest.mark.lint
def test_eslint():
    assert node(MODULES / ".bin/eslint", "--config", HERE / "eslint.config.js", "--max-warnings=0",
                *sources.files(".js", ".mjs")) == (0, "")


@pytest.mark.long(but="postgresql")
@pytest.mark.parametrize("engine, program", [
    ("postgresql", "early_ends"), ("sql", "early_ends"), ("postgresql", "tracing")])
@pytest.mark.expects_in_log("fence terminated process|there is no transaction in progress")
def test_transactions_under_a_tracer_and_ended_early(place, database, program):
    address = conninfo_to_dict(place[1])
    with Pooler(place.server, connections=2) as pooler:
        passes(database, {**place.server.variables(), "PGUSER": address["user"],
                          "PGDATABASE": address["dbname"], "POOLER": str(pooler.folder)}, [program])


@pytest.mark.parametrize("engine", ["sqlite"])
def test_a_transaction_whose_file_is_closed(place, database):
    passes(database, {"SQLITE_FILE": place[1]}, ["early_close"])


@pytest.mark.long
@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.parametrize("way", ["without an owner", "with a key for each request", "in one block"])
def test_memory_stays_flat_under_a_tracer(place, database, way):
    passes(database, {**place.server.variables(), "WAY": way,
                      "PGDATABASE": conninfo_to_dict(place[1])["dbname"]}, ["memory"])
