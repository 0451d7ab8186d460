"""Behind pgpool-II, which sends reads to a standby that has seen nothing of the scene."""
import re
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
import variant
from client.command import answer, fence, fence_run
from client.scenes.fleet_stage import Fleet
from client.scenes.router_stage import stage_behind
from client.scenes.scene_stage import EVICTS, ON_POSTGRESQL, SHORT, minimal, plays
from pgserver import USER
from places import NOT_ON_SQLITE
from program import LONGEST, wait_until
from router import Router


@pytest.fixture(name="stage")
def stage_behind_router(router, client, start):
    with stage_behind(router, client, start) as stage:
        yield stage


@pytest.mark.long(but="python")
@ON_POSTGRESQL
def test_two_owners_that_count_through_a_log_lose_no_increment(stage):
    actors = stage.actor("a", 60000), stage.actor("b", 60000)
    for actor in actors * 10:
        assert actor.ask("acquire k 0").isdigit()
        count = max(map(int, re.findall(r"\d+", actor.ask("read k 0"))), default=0)
        assert actor.ask(f"append k {count + 1}").isdigit()
        assert actor.ask("release k") == "ok"

    assert stage.log() == [str(count) for count in range(1, 21)]


@pytest.mark.long
@ON_POSTGRESQL
def test_a_tick_runs_once(stage):
    a, b = stage.actor("a"), stage.actor("b")

    assert [a.ask("once k 9 0"), b.ask("once k 9 0"), b.ask("job k 8 - 0")] == [
        "ran", "skipped", "overtaken:9"]
    assert stage.notes() == ["9"]


@pytest.mark.long
@ON_POSTGRESQL
def test_a_new_owner_gets_the_last_value(stage):
    a, b = stage.actor("a"), stage.actor("b")

    assert [a.ask("once k 9 0"), b.ask("acquire k 0"), b.ask("get k fence.tick")] == [
        "ran", "2", "9"]
    if stage.client != "cpp":
        assert [b.ask("put k v 1"), b.ask("get k v"), b.ask("append k x")] == ["ok", "1", "1"]
        assert [b.ask("snapshot k s 0 commit"), b.ask("trim k 1")] == ["0,s", "1"]


@pytest.mark.long
@plays("postgresql", "sql", without={"cpp"})
def test_the_members_of_a_fleet_see_each_other(stage):
    fleet = Fleet(stage, 2)
    a = fleet.alone()
    fleet.grow("b")
    owners = fleet.settle(a=1, b=1)

    for shard, (label, _) in owners.items():
        assert a.ask(f"locate 2 {next(fleet.keys_of(shard))}") == label
    assert stage.actor("c").ask("join 3 0 0 idle") == "setup"


@pytest.mark.long
@ON_POSTGRESQL
@minimal
def test_an_owner_that_is_frozen_in_a_transaction_is_evicted(stage):
    a, b = stage.actor("a", SHORT), stage.actor("b", 60000)
    assert a.ask("acquire k 0") == "1"
    late = a.send("write k late pause").paused()
    a.program.freeze()
    assert [b.ask("acquire k -"), b.ask("write k new")] == ["2", "ok"]
    a.program.thaw()

    assert (late.go(), stage.notes()) == ("refused", ["new"])


@pytest.mark.long
@EVICTS
@NOT_ON_SQLITE
def test_only_a_dead_server_is_detached(own, start):
    """The evicted owner's COMMIT arrives while its backend exits, which resets pgpool-II's
    connection. A lock on the backend's temporary table makes that moment last."""
    with ThreadPoolExecutor() as threads, Router(own, log_per_node_statement="on") as router:
        with stage_behind(router, "cpp", start) as stage, own.connect(**stage.address) as old, \
                own.connect(dbname=stage.address["dbname"]) as brake:
            me = f"'scene', 'k', 1, '{uuid.uuid4()}'"
            for sql in (f"SELECT fence.oplog_metadata_upsert({me})", "CREATE TEMP TABLE brake()",
                        "BEGIN", f"SELECT fence.fence_assert({me})"):
                old.execute(sql)
            pid, schema = old.execute(
                "INSERT INTO work VALUES ('k', 1, 'late')"
                " RETURNING pg_backend_pid(), pg_my_temp_schema()::regnamespace::text").fetchone()
            with brake.transaction():
                brake.execute(f"LOCK {schema}.brake")
                new = stage.actor("b", 60000)
                assert [new.ask("claim k 2"), new.ask("write k new")] == ["2", "ok"]
                wait_until(lambda: "shutdown by administrative command" in router.log.read_text())
                commit = threads.submit(old.execute, "COMMIT")
                wait_until(lambda: f"pid: {pid} statement: COMMIT" in router.log.read_text())

            assert isinstance(commit.exception(LONGEST), psycopg.Error)
            assert not re.findall(r"received degenerate backend request.*", router.log.read_text())
            assert (router.attached(), stage.notes()) == (["primary", "standby"], ["new"])

        router.standby.stop()
        wait_until(lambda: time.sleep(0.1) or router.attached() == ["primary"])


@pytest.mark.long
@NOT_ON_SQLITE
@pytest.mark.parametrize("client", ["cpp"])
def test_the_command_shows_the_primary(stage, monkeypatch):
    monkeypatch.setenv("FENCE_URL", stage.url())
    assert [fence_run("run --tick 1 scene j -- echo ran").count("ran\n") for _ in "12"] == [1, 0]
    a = stage.actor("holder", 60000)
    assert [a.ask("acquire k 0"), a.ask("append k first")] == ["1", "1"]

    assert "holder" in fence("status scene k") and "first" in fence("tail scene k")
    assert "holder" in fence("history scene k")
    assert "fsync" in fence(f"doctor --url {stage.url(user=USER)}", status=1)  # off in tests


@pytest.mark.long
@NOT_ON_SQLITE
@pytest.mark.parametrize("client", ["cpp"])
def test_a_reader_can_still_use_the_standby_itself(stage, router):
    a, name, reader = stage.actor(), stage.address["dbname"], f"reader_{uuid.uuid4().hex}"
    assert [a.ask("acquire k 0"), a.ask("append k first")] == ["1", "1"]
    router.server.sql(f"CREATE ROLE {reader} LOGIN; SELECT fence.fence_grant_reader('{reader}')",
                      name)
    router.lag()
    url = stage.url(port=router.standby.port, user=reader)

    assert "first" in fence(f"tail --url {url} scene k")
    assert answer(f"status --url {url} scene k")["keys"][0]["key"] == "k"
    assert router.reads_of_standby(name)


@pytest.mark.long
@pytest.mark.parametrize("engine", ["sql"])
@pytest.mark.parametrize("settings, after_assertion", [
    ({}, [(1,)]),
    ({"disable_load_balance_on_write": "off", "write_function_list": "fence[.].*"}, [])])
def test_the_manual_s_advice(own, start, settings, after_assertion):
    """psycopg uses the extended protocol for a binary result."""
    page = (variant.TOP / "docs/operations/poolers.md").read_text()
    log, = re.findall(r"^WITH on_primary .*?;", page, re.M | re.S)
    table = re.sub(r"\(.*\)", "(SELECT * FROM lag)", log)
    me = f"'orders', 'o-17', 1, '{uuid.uuid4()}'"
    with Router(own, **settings) as router, stage_behind(router, None, start) as stage, \
            own.connect(**stage.address, prepare_threshold=None) as db:
        db.execute(f"SELECT fence.oplog_metadata_upsert({me})")
        db.execute(f"SELECT fence.fenced_append_text({me}, 1, 'created')")

        def rows(query):
            simple, extended = (db.execute(query, binary=one).fetchall() for one in (False, True))
            assert simple == extended
            return simple

        assert rows("SELECT * FROM fence.oplog_entries") == []
        assert settings or rows("SELECT * FROM fence.oplog_read('orders', 'o-17')") == []
        assert (rows(log), rows(table)) == ([(1, 1, b"created")], [(1,)])
        for binary in False, True:
            db.execute("BEGIN READ ONLY")
            assert rows("SELECT * FROM lag") == []
            assert db.execute(table, binary=binary).fetchall() == [(1,)]
            db.execute("COMMIT")
            with db.transaction():
                db.execute(f"SELECT fence.fence_assert({me})", binary=binary)
                assert rows("SELECT * FROM lag") == after_assertion
        assert router.reads_of_standby(stage.address["dbname"])
