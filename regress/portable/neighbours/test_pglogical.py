"""A database in use moves to another server with pglogical, by the blocks of its recipe."""
import subprocess
from typing import Iterator

import pytest
from portable.neighbours.checks import printed, require
from portable.sample import SUPERUSER, Database, append, claim, writers_at_work
from release import A
from sql_edition import APP, INSTALLER, SqlServer

# The tables are those that writers_at_work reads.
SET_UP = f"""
    CREATE TABLE job(id text PRIMARY KEY, v int, n serial);
    CREATE TABLE part(id text PRIMARY KEY, v int) PARTITION BY HASH (id);
    CREATE TABLE part_1 PARTITION OF part FOR VALUES WITH (MODULUS 1, REMAINDER 0);
    CREATE TABLE loose(id text PRIMARY KEY);
    GRANT ALL ON ALL TABLES IN SCHEMA public TO {APP};
    GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO {APP};
    SELECT fence_protect(name, 'orders', '["id"]')
    FROM unnest('{{job, part, loose}}'::regclass[]) AS name;
    SELECT fence_protect_mode('loose', 'warn'), fence_grant_writer('{APP}', 'orders'),
      fence_grant_reader('pg_monitor')"""
ACQUIRE = "SELECT fence_acquire('orders', '{}', {})".format
SEQUENCES = """SELECT array_agg(oid::regclass::text) FROM pg_class
    WHERE relnamespace = 'fence_internal'::regnamespace AND relkind = 'S'
      AND relpersistence = 'p'"""
STATE = ["TABLE job ORDER BY id", "TABLE part", "TABLE loose ORDER BY id",
         "TABLE oplog_status ORDER BY key", "TABLE fence_grants ORDER BY 1, 2",
         "SELECT * FROM oplog_read('orders', 'o-1', max => 99999)",
         "TABLE fence_protected_settings ORDER BY relation::text"]


@pytest.fixture(name="servers", scope="module")
def two_servers_with_pglogical(provider: SqlServer) -> Iterator[list[SqlServer]]:
    require(provider, "pglogical")
    conf = {"wal_level": "logical", "shared_preload_libraries": "pglogical",
            "max_worker_processes": 20}
    with SqlServer(extension=True, conf=conf) as old, SqlServer(extension=True, conf=conf) as new:
        if old.sql("SELECT current_setting('output_plugin_libraries', true)"):
            old.conf(output_plugin_libraries="pglogical_output")
        # So that no role or table has the same OID on both.
        new.sql("CREATE ROLE other; ALTER ROLE app RENAME TO former; CREATE ROLE app LOGIN")
        yield [old, new]


def step(database: Database, words: str, old: Database, new: Database) -> None:
    dsn = {"old": old.server.dsn(dbname=old.name), "new": new.server.dsn(dbname=new.name)}
    block = printed("../../examples/recipes/pglogical/README.md", words)
    command = ["bash", "-eo", "pipefail"] if "pg_dump" in block else [
        "psql", "-Xv", "ON_ERROR_STOP=1", *(f"--set={name}={one}" for name, one in dsn.items()),
        database.server.dsn(dbname=database.name)]
    try:
        done = subprocess.run(
            command, input=block, text=True, capture_output=True, timeout=120, check=False,
            env={**database.server.environment(), "OLD": dsn["old"], "NEW": dsn["new"]})
    except subprocess.TimeoutExpired:
        pytest.fail(new.server.log()[-2000:])
    assert done.returncode == 0, done.stderr


def owners_write(epoch: int, writer: str) -> str:
    return f"""BEGIN; SELECT fence_assert('orders', 'led', {epoch}, '{writer}');
        INSERT INTO job VALUES ('led', 1) ON CONFLICT (id) DO UPDATE SET v = job.v + 1;
        DELETE FROM part; INSERT INTO part SELECT id, v FROM job; COMMIT"""


def ways_past_the_protection(database: Database, *settings: str) -> set[str]:
    return {database.ask(SUPERUSER, f"{setting}; {write}") for setting in settings
            for write in ("UPDATE job SET v = 0", "DELETE FROM part_1", "TRUNCATE job")}


@pytest.mark.long
@pytest.mark.expects_in_log("not_asserted")
@pytest.mark.parametrize("edition, sequences",
                         [("extension", False), ("sql", False), ("sql", True)])
def test_the_source_goes_on_and_the_copy_refuses_its_owners(
        servers: list[SqlServer], edition: str, sequences: bool) -> None:
    old, new = (Database(server, f"{edition}_{sequences}".lower()) for server in servers)
    for database in old, new:
        database.server.create_database(database.name, install=False)
    if edition == "sql":
        old.server.psql(INSTALLER, "-f", old.server.script, database=old.name)
    else:
        old.execute(SUPERUSER, "CREATE EXTENSION fence")
    old.execute(INSTALLER if edition == "sql" else SUPERUSER, SET_UP)
    old.execute(APP, f"{claim('o-1', 1, A)}; {append('o-1', 1, A, 12)}")
    owner = old.ask(APP, ACQUIRE("led", 3_600_000))
    epoch, writer = int(owner["epoch"]), owner["writer"]
    replica = "SET session_replication_role = replica"

    def go_on() -> None:
        old.execute(APP, owners_write(epoch, writer))
        old.execute(APP, f"SELECT fence_renew('orders', 'led', {epoch}, '{writer}')")

    with writers_at_work(old) as errors:
        go_on()
        step(old, "pg_dump --schema-only", old, new)
        step(old, "create_node('old'", old, new)
        for name in old.ask(SUPERUSER, SEQUENCES) if sequences else []:
            old.execute(SUPERUSER,
                        f"SELECT pglogical.replication_set_add_sequence('default', '{name}', true)")
        go_on()
        step(new, "create_subscription", old, new)
        go_on()
        # Rows that name a table or a role, and the tables that had no primary key.
        old.execute(APP, "INSERT INTO loose VALUES ('unasserted')")
        old.execute(SUPERUSER, "SELECT fence_revoke_reader('pg_monitor'),"
                               f" fence_grant_writer('{APP}', 'later')")
        assert new.ask(APP, claim("early", 1, A)) == "ZF007"
        assert ways_past_the_protection(new, "RESET ALL") == {"ZF005"}
        assert ways_past_the_protection(old, replica) == {"ZF005"}
    assert set(errors) == {"ZF001"}
    step(old, "wait_slot_confirm_lsn", old, new)
    assert old.ask(APP, claim("late", 1, A)) == "25006"
    for query in STATE:
        assert new.rows(SUPERUSER, query) == old.rows(SUPERUSER, query) != []
    step(new, "drop_subscription", old, new)

    assert new.rows(SUPERUSER, "SELECT * FROM fence_doctor() WHERE severity = 'error'"
                               " AND object !~ '^setting'") == []
    assert new.ask(APP, owners_write(epoch, writer)) == "ZF007"
    assert ways_past_the_protection(new, "RESET ALL", replica) == {"ZF005"}
    assert new.ask(APP, ACQUIRE("unused", 1000)) == "ZF016"

    # Even an old server that is used again does not reach the copy's epochs.
    take_over = f"SELECT fence_depose('orders', 'led'); {ACQUIRE('led', 0)}"
    old.execute(APP, f"BEGIN READ WRITE; {take_over}; {take_over}; COMMIT")
    new.execute(SUPERUSER, "SELECT fence_lineage_accept(), fence_depose('orders', 'led')")
    successor = new.ask(APP, ACQUIRE("led", 0))
    highest = old.ask(APP, "SELECT epoch FROM oplog_status WHERE key = 'led'")
    assert int(successor["epoch"]) > highest > epoch + 1
    new.execute(APP, owners_write(successor["epoch"], successor["writer"]))
    assert new.ask(APP, "SELECT nextval('job_n_seq')") > old.ask(APP, "TABLE job_n_seq")

    new.execute(SUPERUSER,
                "SELECT pglogical.replication_set_add_all_tables('default', '{fence_internal}')")
    new.execute(APP, owners_write(successor["epoch"], successor["writer"]))
