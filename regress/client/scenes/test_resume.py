"""Leaders and fleets after a failover, a restore or a restart. docs/operations/failover.md has the
rules. Unless a scene sets it, failover_wait is 60 s, which outlasts every wait of a scene."""
import contextlib

import pytest
from client.scenes.fleet_stage import NEVER, Fleet, held_by
from client.scenes.scene_stage import IN_JAVA, SHORT, STEADY, holds_for, minimal, plays, stage_on
from databases import answer, open_database
from program import LONGEST, wait_until

ON_POSTGRESQL = plays("postgresql", "sql", without={"cpp"})
LONG = plays("postgresql", "sql", without={"cpp"}, long=True)


def restore(stage):
    """To Fence this is a failover, and it needs no second server."""
    stage.one("SELECT fence_declare_restore()")


def failover_wait_runs(stage, key="new"):
    tried = answer(stage.database, "SELECT try_fence_acquire('scene', ?)", key)
    return not tried["owned"]


def write_again(stage, epochs, seconds=LONGEST):
    """Waits for a row of each key above its epoch in `epochs`, and returns the new ones."""
    def written():
        found = dict(stage.database.rows("SELECT key, max(epoch) FROM work GROUP BY key"))
        return all(found.get(key, 0) > epoch for key, epoch in epochs.items()) and found
    return wait_until(written, seconds)


def has_no_owner(stage, key="k"):
    return stage.one("SELECT writer IS NULL FROM oplog_status WHERE key = ?", key)


def is_released(stage, key="k"):
    """Waits until the first owner has released the key, or has claimed it instead."""
    wait_until(lambda: has_no_owner(stage, key) or stage.epoch(key) > 1)
    return stage.epoch(key) == 1


def waits(stage, actor):
    """The leader of the key k, at epoch 1, campaigns again and has not ended the key's wait."""
    wait_until(lambda: stage.epoch("k") > 1 or stage.one(
        "SELECT count(*) FROM fence_candidates WHERE key = 'k' AND position > 0"))
    holds_for(1, lambda: stage.epoch("k") == 1)
    return actor.terms() == [1]


@pytest.mark.long(but="go")
@ON_POSTGRESQL
def test_leaders_and_fleets_resume_after_two_promotions(stage_with_standby):
    stage, fleet = stage_with_standby, Fleet(stage_with_standby, 2)
    for dead in "member/3/0", "member/2/0":  # the first from before the fleet was resized
        fleet.take(dead)
    stage.expire_leases()
    leaders = stage.actor("b", 60000), stage.actor("c", 60000, max_stall=60000)
    member = fleet.alone("write", lease=60000)
    orders = leaders[0].lead("j"), leaders[1].lead("k"), member.send("wait")
    assert [member.ask("open 0 x"), member.ask("append x 1")] == ["1", "1"]
    epochs = write_again(stage, dict.fromkeys("jk01", 0))

    for idx in 2, 3:
        stage.fail_over()
        epochs = write_again(stage, epochs)
        assert member.ask("append x late") == "refused"
        assert int(member.ask("open 0 x")) > 10**15
        assert member.ask("append x y") == str(idx)
        assert failover_wait_runs(stage) and not any(order.reply() for order in orders)
        assert sorted(fleet.members().values()) == ["a", "b", "c"]  # with the leaders
        if idx == 2:
            stage.move_term_ahead()
            stage.add_standby()


@plays("postgresql", without={"cpp"})
def test_after_a_crash_a_live_member_takes_its_key_again_and_keeps_its_shards(client, own, start):
    def member_epochs():
        return [epoch for key, _, epoch in fleet.leased() if not key.isdigit()]

    with stage_on(own, client, start) as stage:
        port, proxy = stage.proxy()
        fleet = Fleet(stage, 2)
        member = fleet.alone("return", lease=NEVER, port=port)
        waiting, before = member.send("wait"), fleet.owners()
        fleet.take("member/2/99")
        proxy("bar fence_renew")  # which would list it too
    own.restart("immediate")

    with contextlib.closing(open_database(stage.place, administrator=True)) as stage.database:
        wait_until(lambda: member_epochs() == [2])
        assert fleet.owners() == before and len(held_by(member)) == 2 and not waiting.reply()


@pytest.mark.long(but="node")
@ON_POSTGRESQL
@minimal
def test_a_leader_that_sends_nothing_and_idle_shards_resume(stage):
    port, proxy = stage.proxy()
    leader, fleet = stage.actor("b", 2 * STEADY), Fleet(stage, 3)
    if shards := 3 * stage.has("fleets"):
        fleet.alone("return", lease=NEVER, port=port)  # so no renewal is due
    leader.lead("k quiet")
    restore(stage)
    proxy("cut")

    wait_until(lambda: len(leader.terms()) == 2)
    wait_until(lambda: [epoch > 10**15 for _, epoch in fleet.owners().values()] == [True] * shards)
    assert failover_wait_runs(stage)


# In Node, a COMMIT waits a whole lease for its answer, and the key is not taken again before then.
@pytest.mark.parametrize("hang, seconds", [("stuck", LONGEST), ("inside", 45)],
                         ids=["before BEGIN", "before COMMIT"])
@LONG
def test_they_resume_if_the_old_connections_fall_silent(stage_with_standby, hang, seconds):
    stage = stage_with_standby
    port, proxy = stage.proxy()
    leader = stage.actor("b", 30000, port=port)
    member = Fleet(stage, 2).alone("write", lease=30000, port=port)
    leader.lead("k")
    epochs = write_again(stage, dict.fromkeys("k01", 0))
    hangs = leader.hang(f"k {hang}"), member.hang(f"0 {hang}"), member.hang(f"1 {hang}")
    proxy("silence")
    for one in hangs:
        one.go()
    stage.fail_over()

    write_again(stage, epochs, seconds)
    assert failover_wait_runs(stage)


@pytest.mark.long(but="go")
@ON_POSTGRESQL
@minimal
def test_after_an_outage_that_outlasts_trust_the_key_waits_for_failover_wait(stage_with_standby):
    stage = stage_with_standby
    a = stage.actor(lease=SHORT)
    leading = a.lead("k quiet")
    stage.stop_primary()
    wait_until(a.losses)
    stage.promote()

    assert is_released(stage) and waits(stage, a) and not leading.reply()


@LONG
def test_with_a_failover_wait_of_0_they_resume_after_any_outage(stage_with_standby):
    stage = stage_with_standby
    stage.set_failover_wait(0)
    leader, member = stage.actor("b", SHORT), Fleet(stage, 2).alone("write", lease=SHORT)
    leader.lead("k")
    write_again(stage, dict.fromkeys("k01", 0))
    stage.stop_primary()
    wait_until(lambda: not held_by(member))
    holds_for(SHORT / 1000, lambda: leader.terms() == [1])  # until no lease is trusted
    stage.promote()

    write_again(stage, dict.fromkeys("k01", 10**15))


@pytest.mark.long(but="python")
@plays("postgresql", without={"cpp"})
def test_under_quorum_they_outlast_a_primary_without_a_named_standby(stage_with_standby):
    stage = stage_with_standby

    def name_the_standby():
        stage.database.rows("ALTER SYSTEM SET synchronous_standby_names = '*'")
        stage.one("SELECT pg_reload_conf()")
        wait_until(lambda: stage.one("SELECT min(sync_state) FROM pg_stat_replication") == "sync")

    name_the_standby()
    stage.one("SELECT fence_policy_set('quorum')")
    leader, member = stage.actor("b", SHORT), Fleet(stage, 2).alone("write", lease=SHORT)
    orders = leader.lead("k"), member.send("wait")
    stage.stop_primary()
    wait_until(lambda: not held_by(member))
    holds_for(SHORT / 1000, lambda: leader.terms() == [1])  # until no lease is trusted
    stage.promote()

    assert stage.actor("late").ask("lead j") == "setup", "before a good start it is final"
    holds_for(1, lambda: not any(order.reply() for order in orders))
    stage.add_standby()
    name_the_standby()
    write_again(stage, dict.fromkeys("k01", 10**15))
    assert not any(order.reply() for order in orders)


@LONG
def test_a_restart_moves_few_shards(client, own, start):
    def labels():
        return {shard: label for shard, (label, _) in fleet.settle(a=4, b=4, c=4).items()}

    with stage_on(own, client, start) as stage:
        fleet = Fleet(stage, 12)
        members = fleet.grow(*"abc", work="write", lease=30000)
        before = labels()
    own.stop()
    holds_for(3, lambda: all(member.program.process.poll() is None for member in members))
    own.start()

    with contextlib.closing(open_database(stage.place, administrator=True)) as stage.database:
        rows = stage.database.rows
        counts = dict(rows("SELECT key, count(*) FROM work GROUP BY key"))
        wait_until(lambda: all(count > counts.get(key, 0) + 5 for key, count in rows(
            "SELECT key, count(*) FROM work GROUP BY key")))
        assert len(labels().items() - before.items()) <= 2


# The claim that ends a key's wait is never sent in the scenes below. Each has mutants.
@ON_POSTGRESQL
@minimal
def test_no_claim_without_a_failover(stage):
    port, proxy = stage.proxy()
    a = stage.actor(port=port)
    a.lead("k quiet")
    proxy("bar oplog_metadata_upsert")

    assert [a.ask("release k"), proxy("barred")] == ["ok", 0]


@ON_POSTGRESQL
@minimal
def test_no_claim_by_an_owner_that_was_frozen_beyond_its_trust(stage):
    a = stage.actor(lease=SHORT)
    a.lead("k quiet")
    a.program.freeze()
    wait_until(lambda: stage.leases() == 0)
    restore(stage)
    a.program.thaw()

    assert is_released(stage) and waits(stage, a)


@LONG
@minimal
def test_no_claim_by_an_owner_that_had_stalled(stage):
    port, proxy = stage.proxy()
    a = stage.actor(lease=STEADY, max_stall=STEADY, port=port)
    a.lead("k")
    proxy("bar fence_release")
    a.hang("k until-loss")
    a.program.wait_until_it_says("has stalled")
    proxy("bar fence_campaign")
    restore(stage)
    wait_until(lambda: proxy("barred"))
    proxy("admit")

    assert is_released(stage) and waits(stage, a)


@ON_POSTGRESQL
@pytest.mark.parametrize("loss", [
    "fence_depose('scene', 'k')", "oplog_metadata_upsert('scene', 'k', 2, gen_random_uuid()::text)"
], ids=["ZF003", "ZF001"])
@minimal
def test_no_claim_after_a_refusal_whose_cause_the_failover_has_lost(stage_with_standby, loss):
    stage = stage_with_standby
    a = stage.actor(lease=NEVER)
    a.lead("k")
    hang = a.hang("k stuck")
    stage.stop_standby()
    stage.one(f"SELECT {loss}")
    assert a.ask("write k late") == "refused"
    stage.fail_over()
    hang.go()

    assert waits(stage, a)


@ON_POSTGRESQL
@minimal
def test_no_claim_after_a_release_that_went_unanswered(stage):
    port, proxy = stage.proxy()
    a = stage.actor(lease=NEVER, port=port)
    a.lead("k quiet")
    proxy("bar fence_release")
    a.send("release k")
    wait_until(lambda: proxy("barred"))
    holds_for(1, lambda: not has_no_owner(stage))  # until the attempts are in the background
    restore(stage)
    # An attempt may repeat its statement, so only a later one would ask about the failover.
    barred = proxy("barred")
    wait_until(lambda: proxy("barred") > barred + 3 or stage.epoch("k") > 1)
    proxy("admit")

    assert is_released(stage) and failover_wait_runs(stage, "k")


@ON_POSTGRESQL
@pytest.mark.parametrize("fault", ["cut-before", "hold"])
@minimal
def test_no_second_claim_after_one_that_went_unanswered(stage, fault):
    port, proxy = stage.proxy()
    a = stage.actor(lease=NEVER, port=port)
    a.lead("k")
    proxy(f"{fault} oplog_metadata_upsert")
    restore(stage)

    assert is_released(stage) and waits(stage, a) and not proxy("unspent")


@IN_JAVA  # the next scene without its fleet
def test_no_claim_for_a_lease_or_a_job(stage):
    a = stage.actor(lease=NEVER)
    assert a.ask("acquire k 0") == "1"
    job = a.send("job j 1 - 0 pause").paused()
    restore(stage)

    assert [a.ask("release k"), job.go()] == ["ok", "refused"]
    assert all(is_released(stage, key) and failover_wait_runs(stage, key) for key in "jk")


@ON_POSTGRESQL
def test_no_claim_for_other_keys(stage):
    a = Fleet(stage, 1).alone("return", lease=NEVER)
    assert [a.ask("acquire k 0"), a.ask("open 0 x")] == ["1", "1"]
    job = a.send("once j 1 0 pause").paused()
    restore(stage)

    assert [a.ask("append k late"), a.ask("append x late"), job.go()] == ["refused"] * 3
    assert [a.ask("release k"), a.ask("release x")] == ["ok"] * 2
    assert is_released(stage, "j") and is_released(stage, "k") and stage.epoch("x", "actors") == 1
    assert failover_wait_runs(stage, "k") and failover_wait_runs(stage, "j")


@pytest.mark.long(but="cpp")
@plays("postgresql", "sql")
@minimal
def test_free_and_new_keys_wait_and_so_does_one_that_plain_sql_releases(stage):
    me = "'scene', 'k', 1, '00000000-0000-4000-8000-000000000001'"
    stage.one(f"SELECT oplog_metadata_upsert({me}), fence_renew({me})")
    a, b = stage.actor("a"), stage.actor("b")
    assert [a.ask("acquire free 0"), a.ask("release free")] == ["1", "ok"]
    restore(stage)
    assert stage.one(f"SELECT fence_release({me})")

    assert [a.ask(f"acquire {key} 0") for key in ("k", "free", "new")] == ["contended"] * 3
    b.send("lead k")
    waiting = [b, Fleet(stage, 2, STEADY).join("c", cold=True)] if stage.has("fleets") else [b]
    wait_until(lambda: all("failover_wait" in actor.said() for actor in waiting))
    holds_for(1, lambda: {actor.said().count("failover_wait") for actor in waiting} == {1})
    assert a.said().count("failover_wait") == 3 and not b.terms()
