"""Protected tables and the features of later majors."""
import psycopg
import pytest
from copies import outcome
from protected import assert_sql, make_table, rows, update_sql, write
from wire import FLUSH, SYNC, extended

pytestmark = pytest.mark.every_build

GENERATED = """
CREATE TABLE plain(a int NOT NULL, k int NOT NULL GENERATED ALWAYS AS (a) STORED,
  v int GENERATED ALWAYS AS (a) STORED);
CREATE TABLE whole(LIKE plain INCLUDING GENERATED) PARTITION BY LIST (a);
CREATE TABLE part PARTITION OF whole DEFAULT;
CREATE TABLE free(LIKE plain INCLUDING GENERATED);
INSERT INTO plain VALUES (1); INSERT INTO whole VALUES (1);
RESET ROLE;
SELECT fence.fence_protect(t, 'n', '["k"]') FROM unnest('{plain,whole}'::regclass[]) AS t;
SELECT fence.fence_guard_ddl(true);
SET ROLE table_owner"""
NOT_VALID = "ALTER TABLE t ALTER k DROP NOT NULL, ADD CONSTRAINT later NOT NULL k NOT VALID"
PROTECT = """SELECT fence.fence_protect('t', 'n', '["k"]')"""


def major(server):
    return int(server.sql("SHOW server_version_num")) // 10000


@pytest.fixture(name="since")
def owner_since(server):
    """since(major): a session of a role that creates tables. All that it does is undone."""
    with server.connect(autocommit=False) as db:
        def begin(first):
            if major(server) < first:
                pytest.skip("not in this major")
            db.execute("CREATE ROLE table_owner; GRANT CREATE ON SCHEMA public TO table_owner;"
                       " SET ROLE table_owner")
            return db

        yield begin
        db.rollback()


def refusal(db, sql):
    with pytest.raises(psycopg.Error) as caught, db.transaction():
        db.execute(sql)
    return f"{caught.value.sqlstate} {caught.value.diag.message_primary}"


@pytest.mark.expects_in_log("guard_broken")
def test_the_ddl_guard_refuses_a_new_expression(since):
    db = since(17)
    db.execute(GENERATED)
    for table in "plain", "whole", "part":
        for column in "k", "v":
            said = refusal(db, f"ALTER TABLE {table} ALTER a SET DEFAULT 0,"
                               f" ALTER {column} SET EXPRESSION AS (a + 100)")
            assert said.startswith("ZF020") and f"recomputes column {column} in every row" in said
        assert db.execute(f"SELECT k, v FROM {table}").fetchall() == [(1, 1)]

    db.execute("ALTER TABLE free ALTER k SET EXPRESSION AS (a + 100)")
    db.execute("ALTER TABLE plain ADD COLUMN r float DEFAULT random()")
    db.execute("RESET ROLE; ALTER TABLE plain ALTER k SET EXPRESSION AS (a + 100)")
    assert outcome(db, "SELECT k FROM plain") == 101


def test_a_key_that_may_be_null_in_old_rows_cannot_be_protected(since):
    db = since(18)
    db.execute("RESET ROLE; CREATE TABLE t(k int); INSERT INTO t VALUES (NULL);"
               " ALTER TABLE t ADD CONSTRAINT later NOT NULL k NOT VALID")
    said = refusal(db, PROTECT)
    assert said.startswith("ZF012") and "k has a NOT NULL constraint that is not validated" in said

    db.execute("UPDATE t SET k = 1; ALTER TABLE t VALIDATE CONSTRAINT later")
    db.execute(PROTECT)
    assert refusal(db, "UPDATE t SET k = 1").startswith("ZF005")


@pytest.mark.expects_in_log("guard_broken")
def test_a_key_that_loses_its_valid_constraint_is_refused_or_reported(since):
    db = since(18)
    db.execute(f"CREATE TABLE t(k int NOT NULL); RESET ROLE; {PROTECT};"
               " SELECT fence.fence_guard_ddl(true); SET ROLE table_owner")
    assert refusal(db, NOT_VALID).startswith("ZF020")

    db.execute(f"RESET ROLE; {NOT_VALID}")
    assert refusal(db, "INSERT INTO t VALUES (1)").startswith("ZF012")
    findings = "SELECT repair FROM fence.fence_doctor() WHERE problem LIKE '%NULL in key column k%'"
    [(repair,)] = db.execute(findings)
    db.execute(repair)
    assert db.execute(findings).fetchall() == []
    assert refusal(db, "INSERT INTO t VALUES (1)").startswith("ZF005")


def test_a_virtual_column_is_no_key(since):
    db = since(18)
    db.execute("RESET ROLE; CREATE TABLE t(a int, k int NOT NULL GENERATED ALWAYS AS (a) VIRTUAL)")
    assert "k is a virtual generated column" in refusal(db, PROTECT)


@pytest.mark.parametrize("superseded", [False, True])
@pytest.mark.parametrize("before", [0, 1])
def test_an_assertion_in_a_pipeline_without_begin(server, scene, wire, before, superseded):
    """From 18 on, the server opens a transaction block after the first statement of a pipeline."""
    make_table(server)
    scene.claim(1)
    write(scene, 1, "old")
    wire.send(extended("SELECT 1") * before, extended(assert_sql(scene, 1)),
              extended(update_sql(scene, "new")), FLUSH)
    accepted = before and major(server) >= 18
    until = "done UPDATE 1" if accepted else "error ZF012"
    assert wire.answers(("done UPDATE", "error"))[-1] == until
    if superseded:
        scene.without_waiting(scene.claim, 2)
    wire.send(SYNC)

    assert wire.answers() == (["error ZF001"] if accepted and superseded else []) + ["ready I"]
    assert rows(scene) == [(1, "new" if accepted and not superseded else "old")]
