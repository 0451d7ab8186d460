"""What other writes of the session cost a protected table of the SQL edition."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
from bulk_postgres import Backend
from parts.sql_edition import APP, SqlStage
from pgserver import Server
from report import Report
from rounds import interleave
from scale import Scale
from work import NAMESPACE, WRITER

OTHER = "other"
# By table: its namespace.
TABLES = {"first": NAMESPACE, "same": NAMESPACE, "another": OTHER}
ASSERT = f"fence_assert('{{}}', '0', 1, '{WRITER}')"
# The notice tells the client when to read the backend's CPU time.
PROCEDURE = f"""CREATE PROCEDURE load_and_insert(loaded integer, keys integer)
    LANGUAGE plpgsql AS $$ BEGIN
      PERFORM {ASSERT.format(NAMESPACE)};
      INSERT INTO first SELECT 0 FROM generate_series(1, loaded);
      COMMIT;
      RAISE NOTICE 'loaded';
      PERFORM fence_assert_keys('{NAMESPACE}', ARRAY(SELECT generate_series(0, keys - 1)::text), 1,
        '{WRITER}');
      FOR key IN 0..keys - 1 LOOP
        INSERT INTO first VALUES (key);
      END LOOP;
    END $$"""


def prepare(stage: SqlStage, keys: int) -> None:
    stage.claim([str(key) for key in range(keys)])
    stage.sql(f"""SET search_path = public, fence; SELECT fence_grant_writer('{APP}', '{OTHER}');
                  SELECT oplog_metadata_upsert('{OTHER}', '0', 1, '{WRITER}'); {PROCEDURE}""")
    for table, namespace in TABLES.items():
        stage.sql(f"""CREATE TABLE {table}(owner bigint NOT NULL); GRANT ALL ON {table} TO {APP};
                      SELECT fence_protect('{table}', '{namespace}', '["owner"]')""")


def by_turns(backend: Backend, second: str, rows: int) -> dict[str, float]:
    backend.spend(f"BEGIN; SELECT {ASSERT.format(NAMESPACE)}, {ASSERT.format(TABLES[second])}")
    spent = backend.spend(f"WITH one AS (INSERT INTO first SELECT 0 FROM generate_series(1, {rows})"
                          f" RETURNING owner) INSERT INTO {second} TABLE one")
    backend.spend("COMMIT")
    return {"ms": spent / 1e6}


def after_load(backend: Backend, loaded: int, keys: int) -> dict[str, float]:
    began: list[int] = []

    def note(_notice: object) -> None:
        began.append(backend.cpu_ns())

    backend.connection.add_notice_handler(note)
    backend.spend(f"CALL load_and_insert({loaded}, {keys})")
    backend.connection.remove_notice_handler(note)
    return {"ms": (backend.cpu_ns() - began[0]) / 1e6}


def run(server: Server, scale: Scale, report: Report) -> None:
    rows, keys, rounds = scale.rows, scale.rows // 100, scale.long_rounds
    with SqlStage(server) as stage:
        prepare(stage, keys)
        one, two = interleave(("same", "another"), rounds, lambda second: by_turns(
            Backend(stage.connect()), second, rows)).values()
        # A new session, because the server's counts of rows outlast a transaction.
        alone, after = interleave((0, 5 * rows), rounds, lambda loaded: after_load(
            Backend(stage.connect()), loaded, keys)).values()
    report.table("The SQL edition: mixed writes", ("case", "baseline, CPU ms", "CPU ms", "ratio"), [
        ["one statement on two namespaces, vs on one", one.ms.median, two.ms.median,
         report.note("bulk.mixed.namespaces.cpu_ratio", two.ms / one.ms)],
        [f"{keys:,} INSERTs under as many keys after a procedure's bulk load, vs without the load",
         alone.ms.median, after.ms.median,
         report.note("bulk.mixed.after_load.cpu_ratio", after.ms / alone.ms)]])
