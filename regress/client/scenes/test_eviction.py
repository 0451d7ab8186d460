"""An owner that is frozen in a transaction with row locks, where the installer has no GRANT."""
import json
import re

import pytest
import variant
from client.scenes.fleet_stage import Fleet
from client.scenes.scene_stage import EVICTS, SHORT, STEADY, minimal, plays
from program import LONGEST, wait_until
from sql_edition import APP, INSTALLER
from templates import unique

WARNS = pytest.mark.expects_in_log("fence cannot evict process")
# It would steer a terminal, and confuse a formatter.
KEY, SHOWN = "%s%d\x1b[2J\u202e", r"%s%d\u001b[2J\u202e"


@pytest.fixture(autouse=True)
def no_grant(engine, request):
    if engine == "sql":
        with request.getfixturevalue("sql_server").without_grant():
            yield
    else:
        yield


@pytest.fixture(name="roles")
def roles_that_cannot_evict(stage, engine):
    """The logins of a former owner and its successor. The extension evicts all but superusers."""
    server, name, role = stage.place.server, stage.address["dbname"], unique("role")
    server.sql(f"CREATE ROLE {role} LOGIN; SELECT fence.fence_grant_writer('{role}');"
               f"GRANT pg_read_all_data, pg_write_all_data TO {role}", name)
    yield (role, APP) if engine == "sql" else (stage.address["user"], role)
    # The server is shared, and the doctor reports such a member in every database.
    server.sql(f"REVOKE pg_read_all_data, pg_write_all_data FROM {role}", "postgres")


def add_jobs(stage, *keys):
    """A write with the note `job` also updates the row of its key's job."""
    stage.database.rows("CREATE TABLE job(key text NOT NULL, done boolean DEFAULT false)")
    for key in keys:
        stage.database.rows("INSERT INTO job VALUES (?)", str(key))
    stage.database.rows("""SELECT fence_protect('job', 'scene', '["key"]')""")
    stage.database.rows("CREATE FUNCTION do_job() RETURNS trigger LANGUAGE plpgsql AS"
                        " 'BEGIN UPDATE job SET done = true WHERE key = NEW.key; RETURN NULL; END'")
    stage.database.rows("CREATE TRIGGER do_job AFTER INSERT ON work FOR EACH ROW"
                        " WHEN (NEW.note = 'job') EXECUTE FUNCTION do_job()")


def jobs_left(stage):
    return stage.one("SELECT count(*) FROM job WHERE NOT done")


def freeze_in_jobs(stage, role, *keys):
    """Returns the process of each key's transaction."""
    add_jobs(stage, *keys)
    a = stage.actor("a", SHORT, user=role)
    for key in keys:
        assert a.ask(f"acquire {key} 0") == "1"
        a.send(f"write {key} job pause").paused()
    stage.freeze(a)
    return [stage.one("SELECT pid FROM fence_holders WHERE key = ? AND pid IN (SELECT pid FROM"
                      " pg_locks WHERE relation = 'job'::regclass)", key) for key in keys]


def warning(pid, key, engine="sql"):
    grant = ("; to let Fence do that, have all owners log in as one role, or GRANT"
             f" pg_signal_backend, pg_monitor TO {INSTALLER};"
             " docs/operations/eviction.md lists other causes, such as a COPY that may be alive")
    return (f"fence cannot evict process {pid}, whose open transaction may block the owner of key"
            f' "scene/{key}"; if it is paused, run SELECT pg_terminate_backend({pid}) as its role'
            + grant * (engine == "sql"))


def warnings_in(text):
    return re.findall("fence cannot evict .*", text)


@pytest.mark.long(but="go")
@plays("sql", without={"cpp"})
def test_all_jobs_are_done_while_a_member_stays_frozen(stage):
    fleet = Fleet(stage, 8, STEADY)
    add_jobs(stage, *range(8))
    a = fleet.alone(lease=SHORT)
    hanging = [a.send(f"write {shard} job pause").paused() for shard in (0, 1)]
    stage.freeze(a)
    b = fleet.join("job", "write")  # its label is the note of its writes
    wait_until(lambda: jobs_left(stage) == 0)

    assert warnings_in(b.said()) == []
    a.program.thaw()
    assert [order.go() for order in hanging] == ["refused"] * 2


@pytest.mark.long(but="node")
@WARNS
@plays("sql")
@minimal
def test_a_successor_names_the_session_of_another_role_once_for_each_key(stage, roles):
    pids = freeze_in_jobs(stage, roles[0], KEY, "k")
    expected, b = [warning(pids[0], SHOWN), warning(pids[1], "k")], stage.actor("b", STEADY)
    assert b.ask(f"acquire {KEY} -") == "2"
    slow = b.send(f"write {KEY} slow pause").paused()  # Go reads the view only for such a one
    b.program.wait_until_it_says(expected[0])
    assert [slow.go(), b.ask(f"release {KEY}")] == ["ok", "ok"]

    blocked = []
    for key in KEY, "k":
        assert b.ask(f"acquire {key} -").isdigit()
        blocked.append(b.send(f"write {key} job"))
    b.program.wait_until_it_says(expected[1])
    wait_until(lambda: stage.place.server.log().count(f"cannot evict process {pids[0]},") > 1)
    assert jobs_left(stage) == 2

    for remedy in re.findall(r"SELECT pg_terminate_backend\(\d+\)", b.said()):
        stage.place.server.sql_as(roles[0], remedy)
    assert [order.answer() for order in blocked] == ["ok", "ok"]
    b.close()
    assert warnings_in(b.said()) == expected


@pytest.mark.long(but="go_pool")
@WARNS
@EVICTS
@pytest.mark.parametrize("client, engine", [
    ("go_pool", "postgresql"), ("go_pq", "sql"),
    pytest.param("go", "sql", marks=pytest.mark.long)])
def test_go_names_it_although_the_blocked_write_has_exhausted_the_pool(stage, roles, engine,
                                                                       monkeypatch):
    pid, = freeze_in_jobs(stage, roles[0], "k")
    monkeypatch.setenv("MOST_CONNECTIONS", "2")
    b = stage.actor("b", STEADY, user=roles[1])
    assert b.ask("acquire k -") == "2"
    blocked = b.send("write k job")
    b.program.wait_until_it_says(warning(pid, "k", engine) + "\n")

    stage.place.server.sql(f"SELECT pg_terminate_backend({pid})")
    assert (blocked.answer(), b.losses()) == ("ok", [])


@WARNS
@pytest.mark.parametrize("client, engine", [("cpp", "sql")])
def test_fence_run_names_it_even_where_it_is_silent_about_waits(stage, roles):
    pid, = freeze_in_jobs(stage, roles[0], "k")
    run = stage.start(variant.built("client/fence"), "run", "--url", stage.url(), "--json",
                      "--wait", "1h", "--skip-status", "9", "scene", "k", "--", "true")
    assert run.process.wait(LONGEST) == 0
    assert json.loads(run.said()) == {"warning": warning(pid, "k")}
