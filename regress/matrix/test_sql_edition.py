"""Every public call in every calling context on the SQL edition, by a role that is no superuser."""
import re
import subprocess
from pathlib import Path

import pytest
from matrix import calls
from matrix import pg_cell
from matrix import pg_contexts
from matrix import pg_jobs
from matrix.calls import ANYWHERE, BLOCK, ROW
from matrix.pg_cell import SCHEMA, SETTINGS
from pgserver import USER
from sql_edition import APP, INSTALLER, LACKED, SqlServer
from templates import renew_database

VERSION, LIBRARIES = subprocess.check_output(
    [SqlServer().pg_config, "--version", "--pkglibdir"], text=True).splitlines()
MAJOR = int(re.findall(r"\d+", VERSION)[0])
HAS_CRON = Path(LIBRARIES, "pg_cron.so").exists()
# These two read or write what only a superuser may.
HELPERS = "; ".join(f"ALTER ROUTINE {name} OWNER TO {USER}; ALTER ROUTINE {name} SECURITY DEFINER"
                    for name in ("probe", "copy_entry"))
ADMINISTRATIVE = f"""
    SELECT proname FROM pg_proc WHERE pronamespace = 'fence'::regnamespace
      AND NOT has_function_privilege('{APP}', oid, 'EXECUTE')
    UNION SELECT relname FROM pg_class WHERE relnamespace = 'fence'::regnamespace
      AND NOT has_table_privilege('{APP}', oid, 'SELECT, INSERT')"""
DIFFERENCES = {
    "doctor": {"setup": f"{calls.table('gone')}; SELECT {calls.protect('gone')}; DROP TABLE gone"},
    "remove": {"keeps": ROW},
    "protect": {"keeps": 10 * ROW},
    "protect columns": {"keeps": 4 * ROW},  # it replaces a trigger
    "override": {"keeps": 8},  # the server's array of subtransaction ids, which doubles
    "purge": {"needs": ANYWHERE, "keeps": ROW},
    "sweep": {"needs": ANYWHERE, "keeps": ROW},
    **dict.fromkeys(("adopt", "accept lineage"), {"needs": ANYWHERE}),
    "declare restore": {"needs": ANYWHERE, "keeps": 24},  # that array, and those of its savepoints
}
# Until a procedure ends, the server keeps 300 bytes whenever its COMMIT fires a deferred trigger
# that is SECURITY DEFINER. PostgreSQL 17 and later keep 700.
CONTEXTS = {
    **pg_contexts.CONTEXTS,
    "procedure": pg_contexts.CONTEXTS["procedure"]._replace(keeps=1000 if MAJOR < 17 else 2000)}


def adapted(name, call):
    if call.needs == BLOCK:  # an assertion needs no block if its transaction may use the key
        call = (call if call.is_write else call.beside_work())._replace(needs=ANYWHERE)
    return call._replace(**DIFFERENCES.get(name, {}))


# test_interface.py shows that the others raise ZF012.
CALLS = {name: call for name, call in calls.table_of(calls.SQL_EDITION, adapted).items()
         if not any(map(LACKED.fullmatch, calls.words(f"{call.sql} {call.setup} {call.each}")))}


@pytest.fixture(name="host", scope="module")
def own_server():
    cron = pg_jobs.SETTINGS if HAS_CRON else {}
    with SqlServer(conf={"wal_level": "logical", **SETTINGS, **cron}) as host:
        yield host


@pytest.fixture(name="failures")
def run_in_new_database(host):
    def run_as(role, rows, context, from_workers, cell):
        if not from_workers:
            return pg_cell.failures(host, context, rows, role, INSTALLER, cell)
        with pg_jobs.Jobs(host, len(rows), host.restart, role) as jobs:
            return pg_cell.failures(host, context, rows, role, INSTALLER, pg_cell.BriefCell, jobs)

    def run(context, table, from_workers=False, cell=pg_cell.PgCell):
        administrative = set(host.sql(ADMINISTRATIVE).split())
        tables = {APP: {}, INSTALLER: {}}  # a declared restore changes the later epochs
        for name, call in table.items():
            tables[INSTALLER if calls.words(call.sql) & administrative else APP][name] = call
        return "\n".join(filter(None, (run_as(role, rows, context, from_workers, cell)
                                       for role, rows in tables.items())))

    host.sql_as(INSTALLER, SCHEMA)
    host.sql(HELPERS)
    yield run
    renew_database(host)


# The gate has every context on the extension.
IN_GATE = "autocommit", "block", "savepoint", "exception_block"


@pytest.mark.parametrize("name", [
    pytest.param(name, marks=() if name in IN_GATE else pytest.mark.long) for name in CONTEXTS])
def test_every_call_briefly(failures, name):
    if failed := failures(CONTEXTS[name], CALLS, cell=pg_cell.BriefCell):
        pytest.fail(failed, pytrace=False)


@pytest.mark.long
@pytest.mark.parametrize("name", CONTEXTS)
def test_every_call(failures, name):
    if failed := failures(CONTEXTS[name], CALLS):
        pytest.fail(failed, pytrace=False)


@pytest.mark.long
@pytest.mark.parametrize("name", pg_contexts.ROUTINES)
def test_every_call_in_a_new_session(failures, name):
    if failed := failures(CONTEXTS[name], CALLS, cell=pg_cell.NewSessionCell):
        pytest.fail(failed, pytrace=False)


@pytest.mark.skipif(not HAS_CRON, reason="the server of PG_CONFIG has no pg_cron")
@pytest.mark.long
@pytest.mark.parametrize("name", pg_jobs.CONTEXTS)
def test_from_a_worker(failures, name):
    if failed := failures(CONTEXTS[name], CALLS, from_workers=True):
        pytest.fail(failed, pytrace=False)


@pytest.mark.quick
def test_the_table_has_every_public_function_and_view(sql_server):
    public = {name for name in sql_server.sql(pg_cell.PUBLIC).split() if not LACKED.fullmatch(name)}
    assert "fence_config" in public
    assert public - calls.names_in(CALLS) == set()
