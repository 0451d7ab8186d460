"""An owner keeps named values, and trims its log."""
import re
import uuid

import psycopg
from client.scenes.fleet_stage import Fleet
from client.scenes.scene_stage import ENGINES, plays, stage_on
from pooler import Pooler
from program import wait_until
from replica import Replica

EVERYWHERE = plays(*ENGINES, without={"cpp"})
ON_POSTGRESQL = plays("postgresql", "sql", without={"cpp"})


def owner_of_three(stage, **address):
    a = stage.actor(lease=600000, **address)
    assert [a.ask("acquire k 0"), *(a.ask(f"append k {text}") for text in "abc")] == list("1123")
    return a


def values(stage):
    return {name: bytes(value).decode()
            for name, value in stage.database.rows("SELECT name, value FROM fenced_values")}


def commit_of(stage):
    """The end of the string tells it from READ COMMITTED."""
    return f"{stage.commit}\0"


def keep_a_checkpoint(stage, **address):
    a = owner_of_three(stage, **address)
    assert [a.ask("get k v"), a.ask("put k v ''"), a.ask("get k v")] == ["-", "ok", "''"]
    assert [a.ask("put k v old"), a.ask("put k v \\xé"), a.ask("put k v \\xé")] == ["ok"] * 3
    assert [a.ask("trim k 0"), a.ask("trim k 1"), a.ask("trim k 1")] == ["0", "1", "0"]

    assert a.ask("snapshot k undone 2 fail") == "other"
    assert [a.ask("get k snapshot"), a.ask("read k 0")] == ["-", "b,c"]
    assert [a.ask("snapshot k s 2 commit"), a.ask("read k 0")] == ["1,s", "c"]

    assert [a.ask(f"trim k {2**63 - 1}"), a.ask("read k 0"), a.ask("append k d")] == ["1", "-", "4"]
    assert [a.ask("trim k 4"), a.ask("release k"), a.ask("get k v")] == ["1", "ok", "refused"]
    assert [a.ask("acquire k 0"), a.ask("read k 0"), a.ask("append k e")] == ["2", "-", "5"]
    assert [a.ask("get k v"), a.ask("acquire j 0"), a.ask("get j v")] == ["\\xé", "1", "-"]
    assert values(stage) == {"v": "\\xé", "snapshot": "s"}


@EVERYWHERE
def test_an_owner_keeps_a_checkpoint(stage):
    keep_a_checkpoint(stage)


@ON_POSTGRESQL
def test_it_does_so_through_a_pooler(stage, place_server):
    with Pooler(place_server, connections=2) as pooler:
        keep_a_checkpoint(stage, host=pooler.folder, port=pooler.port)


@EVERYWHERE
def test_bad_input_changes_nothing_and_keeps_the_key(stage):
    a, longest = owner_of_three(stage), "é" * 127 + "n"
    for order, word in ((f"put k {longest}n x", "name"), (f"get k {longest}n", "name"),
                        ("put k a\0b x", "name"), ("get k a\0b", "name"), ("trim k -1", "through")):
        kind, _, *message = wait_until(a.send(order).reply)[1:]
        assert kind == "other" and word in " ".join(message) and "must" in message

    assert [a.ask(f"put k {longest} x"), a.ask(f"get k {longest}")] == ["ok", "x"]
    assert (values(stage), stage.log()) == ({longest: "x"}, ["a", "b", "c"])


@EVERYWHERE
def test_a_superseded_owner_gets_and_changes_nothing(stage):
    a = stage.actor(lease=600000)  # no renewal tells it of the loss
    orders = "get {} v", "get {} missing", "put {} v late", "trim {} 1", "snapshot {} late 1 commit"
    for number, order in enumerate(orders):
        key = f"k{number}"
        assert [a.ask(f"acquire {key} 0"), a.ask(f"append {key} a")] == ["1", "1"]
        successor = f"'scene', '{key}', 2, '{uuid.uuid4()}'"
        stage.one(f"SELECT oplog_metadata_upsert({successor})")
        stage.one(f"SELECT fenced_put_text({successor}, 'v', 'new')")

        assert wait_until(a.send(order.format(key)).reply)[:3] == ["error", "refused", "ZF001"]
        wait_until(lambda: key in a.losses())
        assert stage.log(key) == ["a"]
    assert stage.one("SELECT count(*) FROM fenced_values WHERE epoch = 1") == 0


@ON_POSTGRESQL
def test_a_snapshot_that_is_overtaken_before_its_commit_is_undone(stage):
    late = owner_of_three(stage).send("snapshot k late 3 pause").paused()
    stage.one(f"SELECT oplog_metadata_upsert('scene', 'k', 2, '{uuid.uuid4()}')")

    assert (late.go(), values(stage), stage.log()) == ("refused", {}, ["a", "b", "c"])


@EVERYWHERE
def test_a_shard_and_the_keys_that_it_opens_have_them_too(stage):
    a = Fleet(stage, 1).alone()
    assert a.ask("open 0 k") == "1"
    for key in "0", "k":
        assert [a.ask(f"append {key} a"), a.ask(f"append {key} b")] == ["1", "2"]
        assert [a.ask(f"put {key} v {key}"), a.ask(f"get {key} v")] == ["ok", key]
        assert [a.ask(f"trim {key} 1"), a.ask(f"snapshot {key} s 2 commit")] == ["1", "1,s"]
    assert [a.ask("leave"), a.ask("get k v"), a.ask("put k v late")] == ["ok", "refused", "refused"]


@ON_POSTGRESQL
def test_a_lost_request_or_reply_is_sent_again(stage):
    port, proxy = stage.proxy()
    a = owner_of_three(stage, port=port)
    for fate, idx in ("before", 1), ("after", 2):
        for name, text in ("call", f"value-{fate}"), ("end", commit_of(stage)):
            proxy(f"cut-{fate} {text}")
            assert a.ask(f"put k {name} value-{fate}") == "ok"
            assert values(stage)[name] == f"value-{fate}"
        proxy(f"cut-{fate} {commit_of(stage)}")
        assert a.ask(f"trim k {idx}") == "1"
        proxy(f"cut-{fate} fenced_values")
        assert a.ask("get k end") == f"value-{fate}"
    assert (stage.log(), proxy("unspent")) == (["c"], 0)

    for _ in range(10):  # more than any client's attempts
        proxy(f"cut-after {commit_of(stage)}")
    assert a.ask("put k v doubt") == "unknown_outcome"
    assert (a.ask("get k v"), a.losses()) == ("doubt", [])


@plays("postgresql", "sql", without={"cpp"}, long=True)  # it waits for a timeout
def test_a_put_that_was_stuck_in_the_network_does_not_undo_a_later_one(stage):
    port, proxy = stage.proxy()
    a = stage.actor(lease=14000, port=port)  # a longer lease makes the clients wait longer
    assert [a.ask("acquire k 0"), a.ask("put k v first")] == ["1", "ok"]
    proxy("hold stuck-value")
    assert [a.ask("put k v stuck-value"), a.ask("put k v later")] == ["ok", "ok"]
    proxy("free")

    assert a.ask("get k v") == "later"


@ON_POSTGRESQL
def test_a_standby_does_not_answer_a_get(client, own, start):
    """A pooler changes its server, which the client's open connections cannot notice."""
    with stage_on(own, client, start) as stage, Pooler(own) as pooler:
        a = stage.actor(lease=600000, host=pooler.folder, port=pooler.port)
        assert [a.ask("acquire k 0"), a.ask("put k v stale")] == ["1", "ok"]
        standby = Replica(own, "standby", 5433).start()
        try:
            standby.ask("SELECT pg_wal_replay_pause()")
            assert a.ask("put k v new") == "ok"
            settings = pooler.folder / "pgbouncer.ini"
            settings.write_text(settings.read_text().replace(f"port={own.port}", "port=5433"))
            with psycopg.connect(pooler.dsn(dbname="pgbouncer"), autocommit=True) as console:
                console.execute("RELOAD")

            assert wait_until(a.send("get k v").reply)[0] == "error"
            # Not only the check that follows, which another pooler could send to the primary.
            assert re.search(r"STATEMENT: .*fenced_values",
                             standby.folder.with_suffix(".log").read_text())
        finally:
            standby.stop()
