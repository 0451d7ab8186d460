"""How the members of a fleet divide its shards, as docs/guide/fleets.md describes it."""
import contextlib
import re
import time

import pytest
import variant
from client.scenes import cast
from client.scenes.fleet_stage import (EVERYWHERE, NEVER, ON_POSTGRESQL, Fleet, held_by, moves,
                                       printed, wait_for_signal)
from client.scenes.scene_stage import ENGINES, STEADY, Stage, holds_for, plays
from databases import open_database
from program import wait_until


@plays(*ENGINES, without={"cpp"}, first=pytest.mark.quick)
def test_a_member_serves_the_keys_of_its_shards_until_it_leaves(stage):
    fleet = Fleet(stage, 4)
    a = fleet.alone("none")
    shard = str(stage.one("SELECT fence_shard('é', 4)"))
    assert [a.ask(order) for order in ("shards", "shard_of é 4", "locate 4 é", "admit é")] == [
        "0,1,2,3", shard, "a", shard]

    assert [a.ask(order) for order in ("leave", "shards", "locate 4 é", "admit é")] == [
        "ok", "-", "-", "-"]
    assert (stage.notes(shard), stage.leases()) == (["é"], 0)


@EVERYWHERE
def test_a_member_reuses_slots_and_joins_again_without_its_key(stage):
    fleet = Fleet(stage, 2, STEADY)
    a = fleet.alone(warmup=NEVER)
    owners = fleet.owners()
    for _ in range(3):
        (key, label), = wait_until(fleet.members).items()
        assert label == "a" and int(re.fullmatch(r"member/2/(\d+)", key)[1]) < 2 + 16
        fleet.depose(key)

    wait_until(fleet.members)
    holds_for(1, lambda: fleet.owners() == owners and len(fleet.members()) == 1)
    assert printed(a, "stopping") == []


@EVERYWHERE
def test_the_older_member_has_the_larger_quota_and_the_newest_shards_go(stage):
    fleet = Fleet(stage, 13, STEADY)
    fleet.take(5)
    leave = fleet.take("member/13/0")  # sorts first by key
    a = fleet.join("a")
    first = fleet.settle(a=6, x=1)
    holds_for(1, lambda: fleet.owners() == first)
    leave()
    fleet.settle(a=12, x=1)

    fleet.take("member/13/0")
    assert first.items() <= fleet.settle(a=7, x=1).items()
    holds_for(1, lambda: len(held_by(a)) == 7)
    assert stage.line("5") == ["x"]


@EVERYWHERE
def test_what_only_one_poll_can_see_moves_nothing(stage):
    fleet = Fleet(stage, 12)
    leave = fleet.take("member/12/0")
    a = fleet.join("a", lease=30000)  # whose polls are a second apart
    owners = fleet.settle(a=6)

    time.sleep(0.5)  # a poll has just ended, and the next one is to fall into the gap
    began = time.monotonic()
    leave()
    time.sleep(0.8)  # the length of the gap
    fleet.take("member/12/0")
    gap_was_short = time.monotonic() - began < 0.95
    if gap_was_short:
        fleet.take("member/12/99", lease=850)
        holds_for(2.5, lambda: fleet.owners() == owners)
        assert printed(a, "stopping") == []
    else:  # the machine has stalled, and two polls may have agreed
        fleet.settle(a=6)


@EVERYWHERE
def test_a_new_process_waits_for_its_warmup_unless_it_is_needed(stage):
    fleet = Fleet(stage, 4, STEADY)
    a = fleet.alone(warmup=NEVER)  # no shard was taken
    fleet.join("b", warmup=NEVER)
    holds_for(1, lambda: list(fleet.members().values()) == ["a"])

    c, began = stage.actor("c", STEADY), time.monotonic()
    assert c.ask("join 4 0 1500 idle") == "ok"
    wait_until(lambda: "c" in fleet.members().values())
    assert time.monotonic() - began > 1.4
    fleet.settle(a=2, c=2)

    assert a.ask("leave") == "ok"
    fleet.settle(b=2, c=2)


@pytest.mark.long(but="go")
@EVERYWHERE
def test_a_join_a_sigterm_and_a_kill_each_make_the_fewest_moves(stage):
    fleet = Fleet(stage, 6, STEADY)
    a, b = fleet.grow("a", "b", work="write")
    two = fleet.settle(a=3, b=3)
    fleet.join("c")
    three = fleet.settle(a=2, b=2, c=2)
    assert moves(two, three) == 2

    assert wait_for_signal(a)().answer() == "ok"
    assert moves(three, two := fleet.settle(b=3, c=3)) == 2
    for shard, (label, epoch) in three.items():
        assert label != "a" or stage.one("SELECT count(*) FROM work WHERE note = 'drained'"
                                         " AND key = ? AND epoch = ?", str(shard), epoch) == 1

    b.program.kill()
    assert moves(two, fleet.settle(c=6)) == 3


@EVERYWHERE
def test_a_frozen_member_loses_its_shards_and_writes_no_more(stage):
    fleet = Fleet(stage, 4, STEADY)
    a, _ = fleet.grow("a", "b", work="write")
    before = fleet.settle(a=2, b=2)
    stage.freeze(a)
    assert moves(before, fleet.settle(b=4)) == 2
    rows = "SELECT count(*) FROM work WHERE " + " OR ".join(
        f"key = '{shard}' AND epoch = {epoch}" for shard, (label, epoch) in before.items()
        if label == "a")
    stored = stage.one(rows)

    a.program.thaw()
    fleet.settle(a=2, b=2)
    assert stage.one(rows) == stored


@EVERYWHERE
def test_a_wrong_size_is_an_error_and_disturbs_nobody(stage):
    fleet = Fleet(stage, 4, STEADY)
    fleet.alone()
    before, b = fleet.leased(), stage.actor("b")
    assert [b.ask(f"join {size} 0 0 idle") for size in (0, 4097, 5)] == ["other", "other", "setup"]
    assert [b.ask("locate 5 k"), b.ask("locate 4 k")] == ["setup", "a"]
    assert re.search(r"error setup .*(\b4\b.*\b5\b|\b5\b.*\b4\b)", b.said())
    assert fleet.leased() == before

    fleet.take("member/5/0")  # as when two start together
    fleet.take("other")
    holds_for(1.5, lambda: fleet.leased()[:5] == before)


@EVERYWHERE
def test_a_wrong_size_that_shows_later_ends_the_wait(stage):
    fleet = Fleet(stage, 4)
    fleet.take(0)
    order = fleet.join("a", warmup=NEVER).send("wait")
    fleet.take("member/5/0")

    assert (order.answer(), stage.leases()) == ("setup", 2)


@EVERYWHERE
def test_work_that_fails_stops_only_its_shard(stage):
    fleet = Fleet(stage, 3)
    a = fleet.join("a", "fail")

    wait_until(lambda: fleet.owners() == {0: ("a", 2), 1: ("a", 1), 2: ("a", 1)})
    assert "thrown" in a.said() and printed(a, "stopping") == []


@EVERYWHERE
def test_work_that_keeps_failing_is_tried_less_and_less_often(stage):
    a, began = stage.actor(lease=STEADY), time.monotonic()
    assert a.ask("join 1 0 0 broken") == "ok"

    wait_until(lambda: len(printed(a, "gained")) >= 4)
    assert time.monotonic() - began > (2 + 4 + 8) * STEADY / 10000


@EVERYWHERE
def test_work_that_returns_keeps_its_shard_until_that_is_released(stage):
    fleet = Fleet(stage, 2, STEADY)
    a = fleet.alone("return")
    holds_for(1, lambda: fleet.owners() == {0: ("a", 1), 1: ("a", 1)})

    assert a.ask("release 1") == "ok"
    wait_until(lambda: fleet.owners() == {0: ("a", 1), 1: ("a", 2)})


@ON_POSTGRESQL
def test_a_lost_reply_or_connection_ends_no_fleet_and_strands_no_shard(stage):
    fleet = Fleet(stage, 4)
    port, proxy = stage.proxy()
    release = fleet.take(3)
    a = fleet.join("a", port=port, lease=60000)
    fleet.settle(a=3, x=1)
    proxy("cut")
    proxy("cut-after fence_campaign")
    release()

    wait_until(lambda: held_by(a) == [0, 1, 2, 3])  # sooner than a stranded lease would expire
    assert (a.ask("leave"), proxy("unspent")) == ("ok", 0)
    wait_until(lambda: stage.leases() == 0)


@plays("sqlite", without={"cpp", *cast.GO})
def test_a_file_without_fence_is_named(client, engine, start, tmp_path):
    place = engine, str(tmp_path / "empty.db"), variant.extension()
    with contextlib.closing(open_database(place)) as database:
        a = Stage(client, place, database, start, protected=False).actor(late=True)
        for order in "locate 1 k", "join 1 0 0 idle":
            _, kind, *words = wait_until(a.send(order).reply)
            assert kind == "setup" and "fence_install()" in " ".join(words)
