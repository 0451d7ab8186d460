"""A log cannot fork after a failed cursor, and the changelog's query finds one that has."""
import re

import psycopg
import pytest
from pgserver import TOP
from portable.sample import append, claim, new_database
from program import wait_until
from release import A, B
from scene import Background
from sql_edition import APP, INSTALLER

FIND_FORKS, = re.findall(r"```sql\n(SELECT [^`]* AS epochs[^`]*)```",
                         (TOP / "CHANGELOG.md").read_text(encoding="utf-8"))
CLAIMS = f"oplog_metadata_upsert('orders', k, 2, '{B}')"


def fetch_once_and_fail(db, call):
    """The call succeeds for key 1, and is refused for key 2."""
    db.execute(f"BEGIN; DECLARE c CURSOR FOR SELECT {call} FROM unnest('{{1, 2}}'::text[]) AS k")
    db.execute("FETCH c")
    with pytest.raises(psycopg.Error, match="stale_epoch"):
        db.execute("SAVEPOINT s; FETCH c")
    db.execute("ROLLBACK TO s")


def overtake(database, call, late, then):
    """Returns the result of the late statement, which runs before the cursor's commit."""
    with database.connect(APP) as first, database.connect(APP) as second:
        fetch_once_and_fail(first, call)
        result = Background(lambda: second.execute(late).fetchone()[0])
        wait_until(lambda: result.done() or database.ask(
            INSTALLER, "SELECT count(*) FROM pg_locks WHERE NOT granted"))
        first.execute(f"{then}; COMMIT")
        return result.get()


def prepare(database):
    database.execute(INSTALLER, "SELECT fence_config('evict_after', 3600000)")
    database.execute(APP, f"{claim(1, 1, A)}; {claim(2, 9, A)}")


@pytest.mark.long(but="0.5.0")
@pytest.mark.parametrize("version", ["0.4.0", "0.5.0"])
@pytest.mark.parametrize("idx, epochs", [(1, [1, 2]), (2, [1])], ids=["same idx", "unseen entry"])
def test_the_query_finds_a_fork_before_and_after_the_upgrade(sql_server, version, idx, epochs):
    with new_database(sql_server, version=version) as database:
        prepare(database)
        database.fill()
        assert database.rows(INSTALLER, FIND_FORKS) == []
        assert overtake(database, CLAIMS, append(1, 1, A, 1), append(1, 2, B, idx)) == 1
        assert database.rows(INSTALLER, FIND_FORKS) == [("orders", "1", 1, epochs)]
        assert database.psql(INSTALLER, sql_server.script) == ""
        assert database.rows(INSTALLER, FIND_FORKS) == [("orders", "1", 1, epochs)]


@pytest.mark.parametrize("version", [None, "0.5.0"], ids=["new", "upgraded"])
def test_the_old_owner_waits_for_the_claim_and_is_refused(sql_server, version):
    with new_database(sql_server, version=version) as database:
        database.psql(INSTALLER, sql_server.script)
        prepare(database)
        assert overtake(database, CLAIMS, append(1, 1, A, 1), append(1, 2, B, 1)) == "ZF001"
        assert database.rows(APP, "SELECT idx, epoch FROM oplog_entries") == [(1, 2)]
        assert database.rows(INSTALLER, FIND_FORKS) == []


def test_a_claim_waits_for_a_check_that_ran_early_in_the_cursor(sql_server):
    """The second SET CONSTRAINTS makes the commit's check, and leaves only its lock."""
    with new_database(sql_server) as database:
        prepare(database)
        database.execute(APP, f"""CREATE FUNCTION checked(k text) RETURNS void LANGUAGE sql AS $$
            SELECT fenced_append('orders', k, 1, '{A}', 1, 'p');
            SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL IMMEDIATE $$""")
        assert overtake(database, "checked(k)", claim(1, 2, B), "SELECT") == 1


def test_a_declared_restore_waits_for_the_claim_of_a_new_key(sql_server):
    with new_database(sql_server) as database:
        database.execute(APP, claim(2, 9, A))
        database.execute(INSTALLER, f"GRANT EXECUTE ON FUNCTION fence_declare_restore TO {APP}")
        assert overtake(database, CLAIMS, "SELECT fence_declare_restore()", "SELECT") == 2
        assert database.ask(APP, append(1, 2, B, 1)) == "ZF007"
