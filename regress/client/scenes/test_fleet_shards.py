"""What a member of a fleet may do with a shard, and how it gives the shard up."""
import itertools
import re
import time

import pytest
from client.scenes import cast
from client.scenes.fleet_stage import (EVERYWHERE, NEVER, ON_POSTGRESQL, Fleet, held_by, printed,
                                       wait_for_signal)
from client.scenes.scene_stage import STEADY, holds_for, plays
from program import wait_until


@pytest.mark.long(but="node")
@EVERYWHERE
def test_a_drain_waits_for_work_and_admissions_but_only_of_its_own_shard(stage):
    fleet = Fleet(stage, 3, STEADY)
    a, key = fleet.alone("stuck"), next(fleet.keys_of(1))
    request = a.send(f"admit {key} pause").paused()
    leave = a.send("leave")

    wait_until(lambda: sorted(fleet.owners()) == [0, 1])
    assert [fleet.members(), held_by(a), a.ask(f"admit {key}")] == [{}, [], "-"]
    holds_for(0.5, lambda: len(fleet.owners()) == 2)
    assert request.go() == "1"
    wait_until(lambda: list(fleet.owners()) == [0])
    assert not leave.reply()
    a.ask("go stuck")
    assert (leave.answer(), stage.notes(), stage.leases()) == ("ok", [key, "late"], 0)


@EVERYWHERE
def test_after_the_drain_time_a_shard_is_released_and_its_writes_are_refused(stage):
    fleet = Fleet(stage, 1)
    a = fleet.alone("stuck", drain=300, lease=NEVER)
    request = a.send("admit k pause").paused()
    assert a.ask("open 0 k") == "1"

    assert (a.ask("leave"), stage.leases()) == ("ok", 0)
    a.ask("go stuck")
    a.program.wait_until_it_says("late refused\n")
    assert [request.go(), a.ask("append k x"), stage.notes()] == ["refused", "refused", []]
    a.program.wait_until_it_says("did not end within its drain")


@EVERYWHERE
def test_closing_the_session_waits_for_the_drain(stage):
    a = Fleet(stage, 1, STEADY).alone("stuck", drain=6000)
    began = time.monotonic()
    a.close()

    assert time.monotonic() - began > 5.9 and stage.leases() == 0


@ON_POSTGRESQL
def test_a_statement_ends_with_its_shard(stage):
    """It would keep its row locks from the successor, even after the process has exited."""
    a = Fleet(stage, 1).alone(drain=0)
    stage.database.rows("CREATE FUNCTION hang() RETURNS boolean RETURN pg_sleep(600) IS NULL;"
                        " ALTER TABLE work ADD CHECK (NOT hang())")

    def is_running():
        return stage.one("SELECT count(*) FROM pg_stat_activity"
                         " WHERE datname = current_database() AND wait_event = 'PgSleep'")

    write = a.send("write 0 slow")
    wait_until(is_running)
    assert [a.ask("leave"), write.answer()] == ["ok", "refused"]
    a.close()
    wait_until(lambda: not is_running())


@ON_POSTGRESQL
def test_a_release_neither_waits_for_nor_joins_an_open_transaction(stage):
    a = Fleet(stage, 1).alone(drain=0, lease=NEVER)
    write = a.send("write 0 late pause").paused()

    assert a.ask("leave") == "ok"
    wait_until(lambda: stage.leases() == 0)
    assert (write.go(), stage.notes()) == ("refused", [])


@EVERYWHERE
def test_a_lost_shard_is_not_taken_again_while_its_work_runs(stage):
    fleet = Fleet(stage, 2, STEADY)
    a = fleet.alone("stuck")
    fleet.depose(0)

    wait_until(lambda: printed(a, "stopping") == [0])
    holds_for(1.5, lambda: fleet.owners() == {1: ("a", 1)})
    a.ask("go stuck")
    wait_until(lambda: held_by(a) == [0, 1])
    assert "late refused\n" in a.said()


@ON_POSTGRESQL
def test_a_silent_server_does_not_keep_work_from_hearing_of_sigterm(stage):
    port, proxy = stage.proxy()
    a = Fleet(stage, 16).alone(port=port, lease=NEVER)  # a call then gives up after 30 s
    terminate = wait_for_signal(a)
    proxy("hold scene")
    wait_until(lambda: proxy("unspent") == 0)
    proxy.program.freeze()
    order = terminate()

    wait_until(lambda: len(printed(a, "stopping")) == 16, 20)
    assert order.answer(25) == "ok"  # before the poll could give up, or 16 releases fail


@EVERYWHERE
def test_an_opened_key_has_one_owner_and_a_refusal_ends_only_that(stage):
    fleet = Fleet(stage, 2)
    a = fleet.alone()
    k, j = itertools.islice(fleet.keys_of(0), 2)
    together = [a.send(f"open 0 {k}") for _ in range(4)]
    assert [order.answer() for order in together] == ["1"] * 4
    assert [a.ask(order) for order in (
        f"open 1 {k}", f"append {k} x", f"release {k}", f"open 0 {k}", f"open 0 {j}")] == [
        "other", "1", "ok", "2", "1"]
    assert stage.one("SELECT count(*) FROM fence_leases WHERE namespace = 'actors'") == 0

    fleet.depose(k, "actors")
    assert [a.ask(order) for order in (
        f"append {k} y", f"append {j} y", f"open 0 {k}", f"append {k} z", "shards")] == [
        "refused", "1", "3", "2", "0,1"]
    assert fleet.owners() == {0: ("a", 1), 1: ("a", 1)}


@EVERYWHERE
def test_a_former_owner_that_has_not_noticed_opens_nothing(stage):
    fleet = Fleet(stage, 1)
    a = fleet.alone("stuck", lease=NEVER)
    fleet.depose(0)

    assert a.ask("open 0 k") == "refused"
    assert stage.one("SELECT count(*) FROM oplog_status WHERE namespace = 'actors'") == 0


@ON_POSTGRESQL
def test_the_default_isolation_level_does_not_matter(stage, place_server):
    place_server.sql(f"ALTER DATABASE {stage.address['dbname']}"
                     " SET default_transaction_isolation = 'repeatable read'")
    a = Fleet(stage, 1).alone()

    assert [a.ask(order) for order in ("open 0 k", "release k", "open 0 k", "append k x")] == [
        "1", "ok", "2", "1"]


@ON_POSTGRESQL
def test_a_member_that_froze_inside_an_open_does_not_keep_the_key(stage):
    fleet = Fleet(stage, 1, STEADY)
    port, proxy = stage.proxy()
    a = fleet.alone(port=port)
    b = fleet.join("b")
    proxy(f"hold {stage.commit}")
    a.send("open 0 k")
    wait_until(lambda: proxy("unspent") == 0)
    a.program.freeze()

    wait_until(lambda: printed(b, "gained"))
    assert b.ask("open 0 k").isdigit() and b.ask("append k x") == "1"


@pytest.mark.long(but="python")
@plays("postgresql", without={"cpp", *cast.GO})  # Go has its pool's limit
def test_hundreds_of_writing_shards_share_four_connections(stage):
    a, most = Fleet(stage, 256).join("a", "write", lease=NEVER), 0

    def all_have_written():
        nonlocal most
        most = max(most, len(stage.backends()))
        return stage.one("SELECT count(DISTINCT key) FROM work") == 256

    wait_until(all_have_written, 120)
    assert most <= 4 and a.losses() == []


@ON_POSTGRESQL
def test_transactions_that_hang_delay_no_poll_and_keep_no_turn_after_a_release(stage):
    fleet = Fleet(stage, 3, STEADY)
    releases = [fleet.take(1), fleet.take(2)]
    a = fleet.join("a", drain=0)
    wait_until(lambda: held_by(a) == [0])
    for release in releases:
        release()
    wait_until(lambda: len(printed(a, "gained")) == 3)
    stage.database.rows("ALTER TABLE work ADD CHECK"
                        " (note <> 'locked' OR pg_advisory_xact_lock(7)::text = '')")
    locker = stage.one("SELECT pg_backend_pid(), pg_advisory_lock(7)")
    paused, locked = a.send("write 1 late pause").paused(), a.send("write 2 locked")
    wait_until(lambda: stage.one("SELECT count(*) FROM pg_locks WHERE objid = 7 AND NOT granted"))
    write = a.send("write 0 next")
    line, = wait_until(lambda: re.findall("waiting for a connection.*\n", a.said()))
    for key, wait in (1, "the application"), (2, f"a lock of process {locker}"):
        assert re.search(rf"""['"]{key}['"][^;]*, where process \d+ waits for {wait}\b""", line)

    fleet.take("member/3/98")
    fleet.take("member/3/99")
    assert write.answer() == "ok"
    fleet.settle(a=1)
    assert (paused.go(), locked.answer(), stage.notes()) == ("refused", "refused", ["next"])
    assert "cannot evict" not in a.said()  # Go has read fence_holders for these long transactions
