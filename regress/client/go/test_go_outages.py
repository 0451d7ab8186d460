"""The Go client behind a silent host and a pooler, and under a role that its login sets."""
import re

import pytest
import readme_leader
import transcript
import variant
from client.scenes.scene_stage import EVICTS, SHORT, Stage
from databases import one
from go_programs import application
from places import ON_POSTGRESQL
from pooler import Pooler
from program import wait_until
from silent_host import SilentHost

GUIDE = variant.TOP / "docs/guide/go.md"
DRIVERS = pytest.mark.parametrize("client", ["go", "go_pgx4", "go_pq"])


def leader_on_pgx_4(text, folder):
    page = (variant.TOP / "docs/operations/failover.md").read_text()
    opening, = (body for _, body in transcript.BLOCK.findall(page) if "DialFunc" in body)
    return application(folder, text.replace(
        '_ "github.com/jackc/pgx/v5/stdlib"',
        '"net"; "github.com/jackc/pgx/v4"; "github.com/jackc/pgx/v4/stdlib"').replace(
        'sql.Open("pgx", "")', f'func(url string) (*sql.DB, error) {{\n{opening}}}("")'), "pgx4")


@ON_POSTGRESQL
@pytest.mark.parametrize("pgx, timeout", [
    (5, "2"), pytest.param(4, "", marks=pytest.mark.long),
    pytest.param(5, "6", marks=pytest.mark.long, id="past the deadline")])
def test_the_leader_of_the_guide_passes_a_silent_host(pgx, timeout, place_server, database, start,
                                                      tmp_path):
    def ticks():
        return one(database, "SELECT count(*) FROM tick")

    text = readme_leader.save("leader.go", tmp_path, GUIDE).read_text()
    (tmp_path / "leader.go").unlink()
    program = application(tmp_path, text) if pgx == 5 else leader_on_pgx_4(text, tmp_path)
    database.rows("CREATE TABLE tick(epoch bigint)")
    database.rows("SELECT fence_protect('tick', 'services', '[]', 'scheduler')")
    with SilentHost(place_server) as first, SilentHost(place_server) as second:
        leader = start(program, environment={
            **place_server.variables(), "PGDATABASE": one(database, "SELECT current_database()"),
            "PGHOST": f"{first.host},{second.host}", "PGPORT": f"{first.port},{second.port}",
            "PGCONNECT_TIMEOUT": timeout, "PGTARGETSESSIONATTRS": "read-write",
            "PGSSLMODE": "prefer" if pgx == 5 else "disable"})
        wait_until(ticks)
        first.drop()
        before = ticks()
        wait_until(lambda: ticks() > before + 1)  # one may have been on its way
        leader.kill()


@ON_POSTGRESQL
def test_a_standby_does_not_hide_the_error_of_the_primary(place, database, start):
    stage = Stage("go", place, database, start)
    assert stage.actor("b").ask("acquire held 0") == "1"
    (port, primary), host = stage.proxy(), stage.address["host"]
    a = stage.actor(lease=600, host=f"{host},{host}", port=f"{port},{stage.address['port']}",
                    target_session_attrs="read-write")
    wait = a.send("acquire held -")
    wait_until(lambda: "a" in stage.line("held"))
    database.rows(f"ALTER DATABASE {stage.address['dbname']}"
                  " SET default_transaction_read_only = on")  # as a standby answers
    primary("refuse 57P03 the database system is shutting down")
    primary("cut")
    wait_until(lambda: re.search("shutting down.*; .*read only connection", a.said()))

    primary("refuse 28000 role is not permitted to log in")
    assert re.search("not permitted to log in.*; giving up, because logins have been refused for"
                     " ten leases$", " ".join(wait_until(wait.reply)))
    assert r"\u000" not in a.said()


@pytest.mark.long(but="go")
@EVICTS
@DRIVERS
@pytest.mark.parametrize("engine", ["sql"])
def test_a_transaction_that_is_evicted_behind_pgbouncer_is_refused(client, place, database,
                                                                   place_server, start):
    stage = Stage(client, place, database, start)
    with Pooler(place_server, connections=3) as pooler:
        a = stage.actor(lease=600000, host=pooler.folder, port=pooler.port)
        assert a.ask("acquire k 0") == "1"
        write = a.send("write k lost pause").paused()
        assert stage.actor("b", SHORT).ask("claim k 2") == "2"
        wait_until(lambda: not stage.one("SELECT count(*) FROM fence_holders"))

        assert (write.go(), stage.notes()) == ("refused", [])


@DRIVERS
@ON_POSTGRESQL
def test_a_statement_is_cancelled_under_a_role_that_the_login_sets(client, place, database,
                                                                   place_server, start, request):
    def running():
        return stage.one("SELECT count(*) FROM pg_stat_activity WHERE usename = 'go_login'"
                         " AND wait_event = 'PgSleep'")

    stage = Stage(client, place, database, start)
    place_server.sql(f"CREATE ROLE go_login LOGIN NOINHERIT IN ROLE {stage.address['user']};"
                     f" ALTER ROLE go_login SET role = {stage.address['user']}")
    request.addfinalizer(lambda: place_server.sql("DROP ROLE go_login"))
    a = stage.actor(lease=1000, max_stall=2000, user="go_login")
    a.lead("k")
    a.hang("k statement")
    wait_until(running)

    wait_until(lambda: not running())
