"""What a server does about the commits that it has missed: it mints above them and waits their
leases out. The standbys here were stopped before the primary's last commits."""
import itertools
import json
import re
from contextlib import ExitStack
from types import SimpleNamespace

import psycopg
import pytest
from copies import Log, by_psql, outcome as answer
from pg.failovers import HOUR, TERM_AHEAD, acquire, lease, left_ms, let_pass, remove, session
from pg.leases import Space, boot_ms
from pg.lives import past_guards
from pg.locks import Lock, make_table, outcome
from pgserver import Server
from release import create_extension
from replica import ColdCopy, Replica
from scene import owner, wait_until
from sql_edition import SqlServer

PORTS = itertools.count(5560)
CONF = {"shared_buffers": "8MB", "wal_keep_size": "256MB"}  # a backup must not strand a standby
T1, T2, T3 = (f"{2:016x}-{1:016x}-{counter:016x}" for counter in (1, 2, 3))


def as_owner(db, call, key, owned):
    return answer(db, f"SELECT fence.{call}('n', '{key}', {owned['epoch']}, '{owned['writer']}')")


def through(db, space):
    there = Space.__new__(Space)
    there.connection, there.name, there.shards = db, space.name, space.shards
    return there


def mint(db, past):
    """One of everything that Fence mints, each of which the standbys know less about."""
    again = through(db, past.unknown_space)
    again.set_times(HOUR)
    leases = [through(db, past.fleet).register("host")[1], again.register("host")[1]]
    return [*(int(acquire(db, key)["epoch"]) for key in ("known", "unknown", "deleted")),
            *(lease.shards[0] for lease in leases), Lock(db, "any").grant(1).token]


def assert_above(later, earlier):
    assert [new > old for new, old in zip(later, earlier)] == [True] * 6, (later, earlier)
    assert max(later[:5]) < 2**53


def commit_what_is_replicated(primary, past):
    with session(primary) as db:
        db.execute("SELECT fence.delegation_scope_set('files', 'external')")
        Lock(db, "short", "files").grant(1, 100)
        acquire(db, "known")
        db.execute("BEGIN; SELECT fence.fence_lock('n', 'locked'); COMMIT")
        log = Log(db, "deleted")
        log.claim(1)
        db.execute("SELECT fence.fenced_delete('n', 'deleted', 1, %s)", [owner(1)])
        Log(db, "claimed").claim(1)
        past.leased = {key: acquire(db, key, HOUR) for key in ("leased", "leased too")}
        past.fleet, past.idle, past.renewed = Space(db), Space(db), Space(db, lease_ms=1000)
        past.fleet.register("host")
        past.executor, _ = past.renewed.register()
    primary.sql("CREATE DATABASE data")
    data = SimpleNamespace(sql=lambda text: primary.sql(text, "data"))
    data.sql(create_extension(primary, "0.1.0") + "; ALTER EXTENSION fence UPDATE")
    data.sql("SELECT fence.membership_install(2, '%s')" % json.dumps(["elsewhere"]))
    make_table(data)
    with session(primary, database="data") as db:
        Lock(db, "of 0.1.0").accept(1, T1)
        Log(db, "of 0.1.0").claim(1)
        # That release stored the holder's hash without the term of the acceptance.
        db.execute(past_guards("token_floor", "UPDATE fence_internal.token_floor"
                                              " SET holder = substr(holder, 1, 16)"))
        Lock(db, "of 0.1.0").write(1, T1, "still valid")
        assert Log(db, "of 0.1.0").append(1, 1) == 1
        Lock(db, "row").accept(1, T1)


def commit_what_is_lost(primary, past):
    with session(primary) as db:
        past.unknown_space = Space(db)
        past.minted = mint(db, past)
        with db.transaction():
            past.locked = answer(db, "SELECT fence.fence_lock('n', 'locked')")
        Lock(db, "device", "files").grant(1, 60_000)
        Log(db, "claimed").claim(2)
        past.idle.connection = db
        past.idle.register()
    with session(primary, database="data") as db:
        Lock(db, "row").accept(2, T2)
        assert outcome(Lock(db, "row").write, 1, T1, "late") == "ZF008"


@pytest.fixture(scope="module")
def past():
    """The primary has stopped. past.standby() is one more copy of its standby, not yet started."""
    with Server(conf=CONF) as primary, ExitStack() as servers:
        def make(kind=Replica, **more):
            port = next(PORTS)
            made = kind(primary, f"replica{port}", port, **more)
            servers.callback(made.stop)
            return made
        found = SimpleNamespace(primary=primary, make=make)
        commit_what_is_replicated(primary, found)
        behind = make().start()
        behind.catch_up()
        behind.stop("fast")
        primary.sql("CREATE DATABASE restored")
        by_psql(primary, "fence", "restored")
        commit_what_is_lost(primary, found)
        primary.stop()
        found.standby = lambda: make(ColdCopy, of=behind)
        yield found


def promoted(past):
    standby = past.standby().start()
    standby.promote()
    return standby


def restarted_alone(past):
    standby = past.standby()
    (standby.folder / "standby.signal").unlink()
    standby.start().wait_for_end_of_recovery()
    assert standby.ask("SELECT timeline_id FROM pg_control_checkpoint()") == 1
    return standby


@pytest.fixture(scope="module", params=[promoted, restarted_alone])
def successor(past, request):
    """For tests that leave each other's keys alone."""
    server = request.param(past)
    yield server
    remove(server)


def test_earlier_owners_are_refused(past, successor):
    with session(successor) as db:
        log = Log(db, "claimed")
        assert (log.append(1, 1), log.claim(1), log.append(2, 1)) == ("ZF007",) * 3
        assert as_owner(db, "fence_renew", "leased", past.leased["leased"]) == "ZF007"
        # A chosen epoch waits for nothing, and the key's later owners wait for no missed lease.
        assert (log.claim(3), log.append(3, 1), log.append(1, 2)) == (None, 1, "ZF001")
        assert int(acquire(db, "claimed")["epoch"]) > past.minted[0] + 3


def test_what_is_minted_is_above_what_was_lost(past, successor):
    with session(successor, 0) as db:
        assert_above(mint(db, past), past.minted)
        assert db.execute("SELECT * FROM fence.fence_verify()").fetchall() == []


def test_a_missed_lease_on_a_key_is_waited_out(successor):
    with session(successor, HOUR) as db:
        tried = lease(db, "missed")
        assert (tried["code"], HOUR // 2 < tried["remaining_ms"] <= HOUR) == ("ZF016", True)
        with pytest.raises(psycopg.Error, match="failover or restore may have lost a lease"):
            db.execute("SELECT fence.fence_acquire('n', 'missed')")
        before = boot_ms()
        passed = HOUR - lease(db, "missed")["remaining_ms"]
        db.execute(f"SET fence.failover_wait = {passed + 300}")
        assert lease(db, "missed", wait_ms=30_000)["owned"] is True
        assert boot_ms() >= before + 298


def test_a_key_that_was_only_locked_is_available_at_once(past, successor):
    with session(successor, HOUR) as db, db.transaction():
        locked = answer(db, "SELECT fence.fence_lock('n', 'locked', wait_ms => 0)")
        assert int(locked["epoch"]) > int(past.locked["epoch"])


@pytest.mark.parametrize("kind", [Server, SqlServer])
def test_an_acquire_without_a_lease_waits_only_if_the_recorded_epoch_had_one(kind):
    def past_of(key, *calls):
        for call in calls:
            answer(db, "SELECT fence." + call.format(f"'n', '{key}'", f"'{owner(1)}'"))
        return key

    claim, renew = "oplog_metadata_upsert({}, 1, {})", "fence_renew({}, 1, {}, 100)"
    release, delete = "fence_release({}, 1, {})", "fenced_delete({}, 1, {})"
    with kind() as server, session(server) as db:
        free = [past_of("new"), past_of("claimed", claim),
                past_of("acquired", "fence_acquire({}, 0)"),
                past_of("locked", "fence_lock({}); SELECT"),
                past_of("released", claim, release), past_of("deleted", claim, delete),
                past_of("checked", claim, "fence_renew({}, 1, {}, 0)"),
                past_of("leased earlier", claim, renew, "oplog_metadata_upsert({}, 2, {})")]
        waiting = [past_of("leased", "fence_acquire({}, 100)"), past_of("renewed", claim, renew),
                   past_of("leased and released", claim, renew, release),
                   past_of("leased and deposed", claim, renew, "fence_depose({})")]
        assert db.execute("SELECT count(*) FROM fence.oplog_status").fetchone()[0] >= 9
        db.execute("SELECT fence.fence_declare_restore()")
        for key in free + waiting:
            assert lease(db, key)["remaining_ms"] > 1000, key
        with db.transaction(force_rollback=True):
            for key in free + waiting:
                won = answer(db, f"SELECT fence.try_fence_lock('n', '{key}')")
                assert won is (key in free), key
        assert [key for key in free + waiting if acquire(db, key)["owned"]] == free
        for key in waiting:
            with db.transaction(force_rollback=True):
                assert answer(db, f"SELECT fence.fence_lock('n', '{key}', 100, 0)") == "ZF016", key
        assert [lease(db, key)["owned"] for key in free] == [True] * len(free)


def test_a_missed_lease_in_an_external_scope_is_waited_out(successor):
    """The longest that the standby knows of is 100 ms."""
    with session(successor) as db:
        with pytest.raises(psycopg.Error) as refused:
            Lock(db, "device", "files").grant(2)
        assert refused.value.sqlstate == "ZF017"
        assert 1000 < int(re.search(r"(\d+) ms", refused.value.diag.message_primary)[1]) <= 60_200
        assert int(answer(db, "SELECT fence.membership_drain_status()")["remaining_ms"]) > 1000
        assert Lock(db, "device", "inside").grant(2).recovery is True
        db.execute("SET fence.failover_wait = 1")
        wait_until(lambda: outcome(Lock(db, "device", "files").grant, 2) != "ZF017")


def test_shards_of_a_missed_executor_are_withheld(past, successor):
    with session(successor, HOUR) as db:
        space = through(db, past.idle)
        executor, first = space.register()
        previous = json.dumps([{"shard": 0, "epoch": 0}])
        again = answer(db, space.register_sql(executor, f"host-{executor}")[:-1]
                       + f", '{previous}')")
        assert (first.shards, again["shards"], space.renew(executor).shards) == ({}, [], {})
        # No lease in the space is longer than lease_ms, and a renewal notices when that is over.
        space.set_times(HOUR - lease(db, "probe")["remaining_ms"] + 300)
        wait_until(lambda: len(space.renew(executor).shards) == 4)


def test_an_executor_keeps_its_shards_although_renewals_were_missed(past, successor):
    with session(successor, 0) as db:
        space = through(db, past.renewed)
        wait_until(lambda: boot_ms() > space.deadline(past.executor))
        assert space.register()[1].shards == {}
        assert len(space.renew(past.executor).shards) == 4


def test_a_holder_whose_successor_was_missed_stays_refused(successor):
    with session(successor, database="data") as db:
        assert outcome(Lock(db, "of 0.1.0").write, 1, T1, "late") == "ZF008"
        assert Log(db, "of 0.1.0").append(1, 2) == "ZF007"
        row = Lock(db, "row")
        assert outcome(row.write, 1, T1, "late") == "ZF008"
        assert outcome(row.accept, 1, T1) == "ZF008"
        assert outcome(row.write, 1, T1, "late") == "ZF008"
        assert (row.accept(2, T2), row.accept(2, T2), row.accept(2, T3)) == (True, False, True)
        row.write(2, T3, "new")
        assert row.value() == "new"


def test_an_outdated_owner_can_release_its_lease(past, successor):
    with session(successor, 0) as db:
        for key, block in ("leased", False), ("leased too", True):
            owned = past.leased[key]
            assert lease(db, key)["remaining_ms"] > HOUR // 2
            assert answer(db, f"SELECT epoch FROM fence.fence_leases WHERE key = '{key}'") == 1
            assert as_owner(db, "fence_release", key, {**owned, "writer": owner(9)}) is False
            with db.transaction() if block else ExitStack():
                assert as_owner(db, "fence_release", key, owned) is True
            with session(successor, HOUR) as careful:  # its successor may have been missed
                assert lease(careful, key)["code"] == "ZF016"
            assert lease(db, key)["owned"] is True


def test_siblings_mint_in_the_order_of_their_promotions(past):
    """On timelines 2, 3 and 2."""
    first = promoted(past)
    child = past.make(of=first).start()
    minted, incarnations = [past.minted], []
    for promote in (lambda: first, lambda: child.promote() or child, lambda: promoted(past)):
        server = promote()
        with session(server, 0) as db:
            minted.append(mint(db, past))
            incarnations.append(through(db, past.idle).register()[1].incarnation)
        remove(server)
        assert_above(minted[-1], minted[-2])
    assert incarnations == sorted(set(incarnations))


def test_the_wait_counts_from_the_promotion_and_no_restart_repeats_it(past):
    standby = past.standby().start()
    let_pass(200)
    before = boot_ms()
    standby.promote()
    let_pass(200)
    frozen = session(standby)
    frozen.execute("BEGIN")  # the first caller blocks nobody, and its rollback undoes nothing
    assert Log(frozen, "open").claim(1) is None
    with session(standby, HOUR) as db:
        passed = HOUR - lease(db, "missed")["remaining_ms"]
        assert 200 <= passed <= boot_ms() - before + 20
        assert Log(db, "k").claim(1) is None
    noted = boot_ms()
    standby.stop()
    with session(standby.start(), HOUR) as db:
        before = boot_ms()
        assert HOUR - lease(db, "missed")["remaining_ms"] >= before - noted
        assert Log(db, "k").append(1, 1) == 1
    remove(standby)


@pytest.mark.parametrize("take_over", [promoted, restarted_alone])
def test_an_accepted_change_keeps_everything_and_waits_for_nothing(past, take_over):
    server = take_over(past)
    with session(server) as db, session(server, database="data") as data:
        assert lease(db, "known")["code"] == "ZF016"
        for one in (session(server), data):
            one.execute("SELECT fence.fence_lineage_accept()")
        assert (acquire(db, "known")["epoch"], Log(db, "claimed").append(1, 1)) == ("2", 1)
        assert through(db, past.idle).register()[1].shards[0] == 0
        Lock(data, "row").write(1, T1, "goes on")
        assert Log(db, "later").claim(1) is None
    server.stop("fast")
    moved = past.make(ColdCopy, of=server).start()
    with session(moved) as db:
        logs = Log(db, "claimed"), Log(db, "later")
        assert [log.append(1, 2) for log in logs] == ["ZF007"] * 2
        db.execute("SELECT fence.fence_lineage_accept()")
        assert [log.append(1, 2) for log in logs] == [2, 2]
    remove(server, moved)


def follow(past, server):
    """Gives the server a synchronous standby."""
    standby = past.make(of=server).start()
    with session(server) as db:
        db.execute("ALTER SYSTEM SET synchronous_standby_names = '*'")
        db.execute("SELECT pg_reload_conf()")
    wait_until(lambda: server.ask("SELECT min(sync_state) FROM pg_stat_replication") == "sync")
    return standby


def test_quorum_spares_the_wait_only_where_it_has_covered_everything(past):
    first = promoted(past)
    second = follow(past, first)
    with session(first) as db:
        db.execute("SELECT fence.fence_policy_set('quorum')")
        assert lease(db, "new")["code"] == "ZF016"  # it was set too late
        db.execute(TERM_AHEAD)
    second.catch_up()
    remove(first)
    second.promote()
    third = follow(past, second)
    with session(second) as db:
        assert lease(db, "new")["code"] == "ZF016"  # the earlier wait had not ended
        db.execute("SELECT fence.fence_lineage_accept()")
        backup = past.make(of=second, standby=False)
        owned = acquire(db, "unknown", HOUR)
    remove(second)
    third.promote()
    fourth = follow(past, third)
    with session(third) as db:
        assert lease(db, "new")["owned"] is True
        assert lease(db, "unknown")["remaining_ms"] > HOUR // 2
        assert as_owner(db, "fence_renew", "unknown", owned) == "ZF007"
        assert as_owner(db, "fence_release", "unknown", owned) is True
        assert int(acquire(db, "unknown")["epoch"]) > int(owned["epoch"])
    remove(third, fourth)
    backup.recover(restore_command="false", recovery_target="immediate")
    backup.start().wait_for_end_of_recovery()
    with session(backup) as db:
        assert lease(db, "unknown")["code"] == "ZF016"
    remove(backup)


@pytest.fixture
def primary(past):
    past.primary.start()
    yield past.primary
    past.primary.stop()


def test_a_restored_dump_mints_above_and_waits(past, primary):
    with session(primary, HOUR, "restored") as db:
        wait_until(lambda: left_ms(db, "leased") < HOUR - 200)  # reading has started the clock
        before = boot_ms()
        db.execute("SELECT fence.fence_adopt()")
        for key in "unknown", "leased":
            assert HOUR - lease(db, key)["remaining_ms"] <= boot_ms() - before + 2
        assert HOUR - left_ms(db, "leased") <= boot_ms() - before + 2
        session(primary, database="restored").execute("SELECT fence.fence_lineage_accept()")
        assert Log(db, "claimed").append(1, 1) == "ZF007"
        assert_above(mint(db, past), past.minted)


def test_the_original_keeps_its_claims_and_small_epochs(past, primary):
    """Also where its file system had no birth times when Fence was installed."""
    for server in ("server", "0"):
        primary.sql(past_guards("term", f"UPDATE fence_internal.term SET server = {server}"))
        with session(primary) as db:
            assert Log(db, "claimed").check(2) is True
            assert acquire(db, f"new {server}")["epoch"] == "1"
    assert primary.sql("SELECT server <> 0 FROM fence_internal.term") == "t"


def test_a_new_term_is_replayed_under_wal_consistency_checking():
    with Server(conf={"wal_consistency_checking": "all", "full_page_writes": "off"}) as server:
        server.sql("CHECKPOINT")
        server.sql(past_guards("term", "UPDATE fence_internal.term SET server = 1"))  # as in a copy
        with session(server, 0) as db:
            epoch = acquire(db, "k")["epoch"]
        server.restart("immediate")
        assert server.sql("SELECT copies, (SELECT epoch FROM fence.oplog_metadata)"
                          " FROM fence_internal.term") == f"1|{epoch}"
