"""What the extension reads from a plan and from the protocol, to find a lock that nothing uses, and
the forms of a resend that only it has. test_whole_transaction.py has those of both editions."""
import psycopg
import pytest
from scene import Background, Scene, owner
from wire import FLUSH, SYNC, Wire, extended

pytestmark = pytest.mark.every_build

TABLES = """CREATE TEMP TABLE a AS SELECT 1 AS n; CREATE TEMP TABLE b AS TABLE a; ANALYZE a, b;
    CREATE FUNCTION pg_temp.work(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
    CREATE FUNCTION pg_temp.same(int, int) RETURNS boolean IMMUTABLE LANGUAGE plpgsql
      AS 'BEGIN RETURN $1 = $2; END';
    CREATE OPERATOR pg_temp.=== (LEFTARG = int, RIGHTARG = int, FUNCTION = pg_temp.same)"""
# {f} is a built-in function, or one that could use the key.
QUERIES = {
    "hash join": "SELECT {lock} FROM a FULL JOIN b ON a.n = b.n AND {f}(a.n + b.n) > 0",
    "nested loop": "SELECT {lock} FROM a, b WHERE {f}(a.n + b.n) > 0",
    "union": "SELECT {lock} FROM a UNION ALL SELECT {f}(n) > 0 FROM b",
    "subquery": "SELECT {lock}, (SELECT {f}(n) FROM b)",
    "values": "SELECT {lock}, v FROM (VALUES (0), ({f}(1))) AS t(v)",
    "function scan": "SELECT {lock} FROM generate_series(1, {f}(1))",
    "aggregate": "SELECT sum({f}(n)) FROM a WHERE {lock}",
    "queue": "SELECT {f}(n) FROM a WHERE {lock} ORDER BY n LIMIT 1 FOR UPDATE SKIP LOCKED",
    "limit": "SELECT {lock} FROM a LIMIT {f}(1)",
    "user's operator": "SELECT {f}(n) FROM a WHERE n OPERATOR(pg_temp.===) 1 AND {lock}",
}


def code(db: psycopg.Connection[object], sql: str) -> object:
    return Background(lambda: db.execute(sql) and None).get()


@pytest.mark.parametrize("query", QUERIES.values(), ids=QUERIES)
def test_only_a_function_that_could_use_the_key_lets_a_select_pass(scene: Scene,
                                                                   query: str) -> None:
    (db := scene.connect()).execute(TABLES)
    lock = f"fence.try_fence_lock('n', '{scene.key}')"
    for function, expected in ("abs", "ZF012"), ("pg_temp.work", None):
        sql = query.format(lock=lock, f=function)
        assert code(db, sql) == expected, sql
        db.execute(f"DEALLOCATE ALL; PREPARE p AS {sql}")
        assert code(db, "EXECUTE p") == expected, sql
        assert code(db, "BEGIN; EXECUTE p; COMMIT") is None


def test_a_lone_lock_is_refused_before_it_waits(scene: Scene) -> None:
    db = scene.connect()
    scene.ask("SELECT fence.fence_acquire('n', %s, 3600000)", scene.key)
    db.execute("PREPARE p(text) AS SELECT fence.fence_lock('n', $1, 100, 0)")
    assert code(db, f"EXECUTE p('{scene.key}')") == "ZF012"
    assert code(db, f"SELECT fence.try_fence_lock('n', '{scene.key}')") == "ZF012"


@pytest.mark.parametrize("then, refused", [([], True), ([extended("SELECT 1")], False)],
                         ids=["nothing", "a statement"])
def test_after_a_late_sync_the_commit_decides(scene: Scene, then: list[bytes],
                                              refused: bool) -> None:
    wire = Wire(scene.server)
    wire.send(extended(f"SELECT fence.fence_lock('n', '{scene.key}')"), FLUSH)
    wire.answers("done")
    wire.send(*then, SYNC)
    assert ("error ZF012" in wire.answers()) is refused
    wire.close()
    assert scene.ask("SELECT count(*) FROM fence.oplog_status WHERE key = %s",
                     scene.key) == (not refused)


@pytest.mark.parametrize("mode, epoch", [("required", 1), ("optional", None), ("unfenced", None)])
def test_a_resend_by_copy_is_refused_beside_a_write_in_every_mode(scene: Scene, mode: str,
                                                                  epoch: int | None) -> None:
    def load(*others: str) -> None:
        with db.transaction():
            with db.cursor().copy("COPY fence.fenced_append FROM STDIN") as copy:
                copy.write_row((name, "k", epoch, owner(1), 1, b"paid"))
            for sql in others:
                db.execute(sql)

    db, name = scene.connect(), f"paid_{scene.key}"
    db.execute(f"CREATE TABLE {name}()")
    db.execute(f"SELECT fence.fence_namespace_set('{name}', '{mode}', true)")
    if epoch:
        db.execute(f"SELECT fence.oplog_metadata_upsert('{name}', 'k', 1, '{owner(1)}')")
    pay = f"INSERT INTO {name} DEFAULT VALUES"
    assert [Background(load, *others).get() for others in ([pay], [pay], [])] == [
        None, "ZF013", None]
    assert scene.ask(f"SELECT count(*) FROM {name}") == 1
