"""What the scenes leave out of fleets."""
import asyncio
import gc
import json
import runpy
import signal
import threading
import weakref
from uuid import UUID

import psycopg
import pytest
import variant
from client.python.either import (do, everywhere, fencedb, in_loop, inside, leases, on_postgresql,
                                  only, stored)
from program import LONGEST

VECTORS = variant.TOP / "regress/conformance/vectors"
NEVER = 600  # seconds of a drain that does not end during a test


@pytest.fixture(autouse=True)
def poll_often(monkeypatch):
    """Unlike a short lease, this is safe on a busy machine."""
    monkeypatch.setattr(fencedb._fleet.member, "fleet_interval", lambda lease: 0.05)


async def until(condition):
    """`in_loop` has the bound."""
    while not (value := condition()):
        await asyncio.sleep(0.01)
    return value


async def collected(is_alive):
    """A background thread may refer to the object until it has sent the release."""
    while is_alive():
        await asyncio.sleep(0.01)
        gc.collect()


async def alone(session, shards=1, work=None, **options):
    fleet = await do(session.join("bank", shards, work, **options))
    await until(lambda: len(fleet.shards) == shards)
    return fleet


def shard_of(fleet, key):
    with fleet.admit(key) as shard:
        return shard


def keys_of(number, shards):
    return (key for key in range(1000) if fencedb.shard_of(key, shards) == number)


def test_shard_of():
    vectors = json.loads((VECTORS / "ring_hash.json").read_bytes())
    kinds = {"0": 0, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11":
             UUID("A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11")}
    assert kinds.keys() <= {one["key"] for one in vectors["shards"]}
    for key, shards, shard in map(dict.values, vectors["shards"]):
        assert fencedb.shard_of(key, shards) == fencedb.shard_of(kinds.get(key, key),
                                                                 shards) == shard
    longest = runpy.run_path(VECTORS / "ring_hash.py")["shard_of"]("é" * 512, 2**31 - 1)
    assert fencedb.shard_of("é" * 512, 2**31 - 1) == longest
    for error, key, shards in [(ValueError, "", 1), (ValueError, "é" * 513, 1),
                               (ValueError, "a\0", 1), (ValueError, "a", 0), (TypeError, 1.0, 1),
                               (TypeError, True, 1), (TypeError, "a", 1.0)]:
        with pytest.raises(error):
            fencedb.shard_of(key, shards)


@pytest.mark.parametrize("kind", [fencedb.Session, fencedb.AsyncSession])
@in_loop
async def test_wrong_arguments_send_nothing(kind):
    def generator(shard):
        yield

    async def async_generator(shard):
        yield

    session = kind(lambda: pytest.fail("it connected"))
    for error, name, value in [
            (ValueError, "shards", 0), (ValueError, "shards", 4097), (TypeError, "shards", "4"),
            (ValueError, "drain", -1), (ValueError, "warmup", -1), (TypeError, "work", "serve"),
            (TypeError, "namespace", 7), (ValueError, "namespace", ""),
            (ValueError, "namespace", "é" * 128), (TypeError, "work", generator),
            (TypeError, "work", async_generator),
            *[(TypeError, "work", asyncio.sleep)] * (kind is fencedb.Session)]:
        with pytest.raises(error, match=name):
            session.join(**{"namespace": "bank", "shards": 4, name: value})
    with pytest.raises(ValueError, match="shards"):
        await do(session.locate("bank", 4097, "k"))


@pytest.mark.parametrize("engine, awaits", [("sqlite", False), ("postgresql", True)])
@in_loop
async def test_work_that_turns_out_to_be_of_the_wrong_kind_ends_the_fleet(open_session, database,
                                                                          awaits):
    async with open_session() as session:
        fleet = await do(session.join("bank", 1, lambda _: None if awaits else asyncio.sleep(0)))
        with pytest.raises(TypeError, match="AsyncSession"):
            await do(fleet.wait())
        assert leases(database) == []


@pytest.mark.parametrize("engine", ["postgresql"])
@in_loop
async def test_a_missing_grant_names_its_namespace(place, database):
    database.rows("CREATE ROLE fleet_member LOGIN")
    database.rows("SELECT fence_grant_writer('fleet_member', 'bank')")
    with fencedb.Session(lambda: psycopg.connect(place[1], user="fleet_member")) as session:
        with pytest.raises(fencedb.SetupError, match="'other'.*fence_grant_writer"):
            session.join("other", 1).wait()
        with pytest.raises(fencedb.SetupError, match=r"writer\('fleet_member', 'actors'\)"):
            shard_of(await alone(session), "k").open("actors", "k")


@everywhere
@in_loop
async def test_leaving_leaves_nothing_behind(open_session, database, awaits):
    def running():
        return {*threading.enumerate(), *asyncio.all_tasks()}

    handler = signal.getsignal(signal.SIGTERM)
    async with open_session() as session:
        before = running()
        fleet = await alone(session, 3, lambda shard: shard.wait_for_stop(), drain=NEVER)
        shard, member = shard_of(fleet, "k"), weakref.ref(fleet._member)
        assert isinstance(shard, fencedb.AsyncOwner if awaits else fencedb.Owner)
        assert isinstance(shard, fencedb.AsyncShard if awaits else fencedb.Shard)
        assert isinstance(fleet, fencedb.AsyncFleet if awaits else fencedb.Fleet)
        assert (shard.stopping, await do(shard.wait_for_stop(-1))) == (False, False)
        async with inside(fleet):
            pass
        await do(fleet.wait())
        assert shard.stopping and await do(shard.wait_for_stop()) and leases(database) == []
        await until(lambda: running() <= before)
        del fleet
        gc.collect()
        assert (member(), signal.getsignal(signal.SIGTERM)) == (None, handler)


@pytest.mark.parametrize("engine, awaits", [("sqlite", False), ("postgresql", True)])
@in_loop
async def test_work_may_leave_without_waiting_for_itself(open_session, database):
    async with open_session() as session:
        database.rows("SELECT fence_acquire('bank', '0', 600000)")
        fleet = await do(session.join("bank", 1, lambda _: fleet.leave(), NEVER, warmup=0))
        database.rows("SELECT fence_depose('bank', '0')")
        await do(fleet.wait())
        assert leases(database) == []


@only("sqlite")
@in_loop
async def test_only_an_error_that_does_not_pass_is_logged_with_its_stack(open_session, caplog):
    def work(shard):
        if shard.epoch == 3:
            return working.set()
        raise fencedb.ConnectionLost("gone\nvalues") if shard.epoch == 1 else KeyError

    working = threading.Event()
    async with open_session() as session:
        session.join("bank", 1, work)
        await until(working.is_set)
    passing, other = caplog.records
    assert passing.getMessage().endswith("failed: ConnectionLost: gone") and not passing.exc_info
    assert other.exc_info[0] is KeyError


@only("postgresql", awaits=True)
@in_loop
async def test_only_the_end_of_the_drain_cancels_work(open_session, caplog):
    async def work(shard):
        tasks.append(asyncio.current_task())
        if shard.epoch == 1:
            raise asyncio.CancelledError  # as from a task that it has awaited
        await asyncio.Event().wait()

    tasks = []
    async with open_session() as session, session.join("bank", 1, work, drain=0.1) as fleet:
        await until(lambda: len(tasks) == 2)
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(fleet.wait(), 0.01)
        assert fleet.shards == [0] and not tasks[1].done()
    await until(tasks[1].cancelled)
    assert caplog.text.count("its work failed") == 1


@everywhere
@in_loop
async def test_an_opened_key_gets_no_lease_and_is_forgotten_at_its_end(open_session, database):
    async with open_session() as session:
        shard = shard_of(fleet := await alone(session), "k")
        with pytest.raises(ValueError, match="namespace"):
            await do(shard.open("bank", "k"))
        database.rows("SELECT fence_acquire('actors', 'leased', 600000)")
        with pytest.raises(fencedb.Contended):
            await do(shard.open("actors", "leased"))

        released, refused, kept = [await do(shard.open("actors", key)) for key in "abc"]
        await do(released.release())
        database.rows("SELECT fence_depose('actors', 'b')")
        with pytest.raises(fencedb.Refused):
            await do(refused.append("late"))
        gone = weakref.WeakSet([released, refused])
        del released, refused
        await collected(lambda: gone)
        assert await do(shard.open("actors", "c")) is kept

        async with inside(kept.transaction()) as db:
            await do(kept.assert_on(db))
        assert await kept._ownership.probe() is None
        assert ("c",) not in leases(database)
        await do(fleet.leave())
        assert "shard has ended" in str(await do(kept.wait_for_loss()))
        database.rows("SELECT fence_check('actors', 'c', 1, ?)", kept.writer)


@on_postgresql
@in_loop
async def test_transactions_inside_others_do_not_wait_for_a_turn(open_session, database):
    async with open_session() as session:
        fleet = await alone(session, 2)
        keys = [next(keys_of(number, 2)) for number in (0, 1)]
        first, second = (shard_of(fleet, key) for key in keys)
        async with inside(first.transaction()), inside(second.transaction()):
            actor = await do(first.open("actors", keys[0]))
            async with inside(actor.transaction()):
                await do(actor.append("inner"))
    assert stored(database)[1] == [b"inner"]


@only("postgresql", awaits=True)
@in_loop
async def test_an_append_that_waits_holds_up_no_poll(open_session, database):
    def blocked():
        return database.rows("SELECT pid FROM pg_locks WHERE NOT granted"
                             " AND relation = 'fence_internal.entry'::regclass")

    async with open_session(lease=NEVER) as session:
        shard = shard_of(await alone(session), "k")
        actor = await shard.open("actors", "k")
        await actor.append("first")
        database.rows("BEGIN")
        database.rows("LOCK fence_internal.entry")
        append = asyncio.create_task(actor.append("second"))
        first_try = await until(blocked)
        assert await session.locate("bank", 1, "k")  # on the connection of the polls
        assert blocked() == first_try and not append.done()
        database.rows("ROLLBACK")
        assert await append == 2


@pytest.mark.parametrize("engine, awaits", [("postgresql", True), ("sql", True)])
@pytest.mark.parametrize("opened", [False, True])
@in_loop
async def test_a_lost_shard_cancels_its_statement(open_session, database, opened):
    def running():
        return database.rows("SELECT pid FROM pg_stat_activity"
                             " WHERE datname = current_database() AND wait_event = 'PgSleep'")

    async def hang(owner):
        async with owner.transaction() as db:
            await db.execute("SELECT pg_sleep(600)")

    async with open_session() as session:
        shard = shard_of(await alone(session), "k")
        task = asyncio.create_task(hang(await shard.open("actors", "k") if opened else shard))
        await until(running)
        shard._ownership.lease.lost_at = 0  # as if no renewal had come through
        assert shard.loss
        with pytest.raises(fencedb.Refused):
            await task
        await until(lambda: not running())


@only("postgresql", awaits=True)
@in_loop
async def test_a_long_line_for_a_turn_is_logged_once(open_session, caplog, monkeypatch):
    async def write(shard, go):
        async with shard.transaction():
            await go.wait()

    async with open_session() as session:
        fleet = await alone(session, 4)
        monkeypatch.setattr(fencedb._fleet.connection_limit, "LONG_WAIT", 0)
        for count in 1, 2:
            go = asyncio.Event()
            writes = asyncio.gather(*(write(shard_of(fleet, next(keys_of(number, 4))), go)
                                      for number in range(4)))
            await until(lambda: len(fleet._member.turns.line) == 2)
            go.set()
            await writes
            assert caplog.text.count("waiting for a connection") == count


@only("postgresql", awaits=True)
@in_loop
async def test_cancelled_transactions_and_opens_keep_no_turn(open_session):
    async def write(shard):
        async with shard.transaction():
            await asyncio.Event().wait()

    async with open_session() as session:
        fleet = await alone(session, 4)
        keys = [next(keys_of(number, 4)) for number in range(4)]
        shards = [shard_of(fleet, key) for key in keys]
        for steps in range(12):
            tasks = [*map(asyncio.create_task, map(write, shards)),
                     asyncio.create_task(shards[0].open("actors", keys[0]))]
            for _ in range(steps):
                await asyncio.sleep(0.001)
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
        assert await (await shards[0].open("actors", keys[0])).append("a") == 1


@only("sqlite")
@in_loop
async def test_an_open_transaction_on_sqlite_does_not_prolong_the_drain(open_session, database):
    async with open_session({"timeout": NEVER}) as session:
        fleet = await alone(session, drain=0)
        with pytest.raises(fencedb.Refused), shard_of(fleet, "k").transaction() as db:
            db.execute("INSERT INTO account VALUES (0, 100)")
            fleet.leave()
        await until(lambda: leases(database) == [])
    assert stored(database)[0] == []


@only("postgresql", awaits=True)
@in_loop
async def test_a_second_member_in_the_process_waits_for_the_drain_of_a_lost_shard(open_session,
                                                                                  database):
    async with open_session() as session:
        first = await alone(session, drain=NEVER)
        second = await session.join("bank", 1, warmup=0)
        with first.admit("k") as shard:
            await shard.release()
            leaving = asyncio.create_task(first.leave())
            await until(lambda: second._member.quota == 1)
            await asyncio.sleep(0.3)  # some more polls
            assert second.shards == []
        await leaving
        await until(lambda: second.shards == [0])


POLL_OFTEN = "fencedb._fleet.member.fleet_interval = lambda lease: 0.05"
MEMBERS = {False: """
def work(shard):
    say("serving")
    shard.wait_for_stop()
    shard.append("drained")
with fencedb.Session(connect) as session:
    session.join("bank", 1, work, drain=600).wait()
    say("left")""", True: """
async def work(shard):
    say("serving")
    await shard.wait_for_stop()
    await shard.append("drained")
async def main():
    async with fencedb.AsyncSession(connect_async) as session:
        await (await session.join("bank", 1, work, drain=600)).wait()
        say("left")
asyncio.run(main())"""}
# So that no signal comes before `wait` handles it.
SAYS_WAITING = """
def own(*_):
    say("own handler")
def announce():
    while signal.getsignal(signal.SIGTERM) is own:
        time.sleep(0.01)
    os.write(1, b"waiting\\n")
signal.signal(signal.SIGTERM, own)
__import__("threading").Thread(target=announce).start()"""


@pytest.mark.parametrize("engine, awaits", [("sqlite", False), ("postgresql", True)])
@pytest.mark.parametrize("sent, status, last_words", [
    (signal.SIGTERM, 0, "own handler\nleft\n"),
    (signal.SIGINT, -signal.SIGINT, "KeyboardInterrupt\n")])
def test_a_signal_drains_a_member(run, database, awaits, sent, status, last_words):
    program = run(POLL_OFTEN + SAYS_WAITING + MEMBERS[awaits])
    program.wait_until_it_says("serving")
    program.wait_until_it_says("waiting")
    program.process.send_signal(sent)
    assert program.process.wait(LONGEST) == status and program.said().endswith(last_words)
    assert (leases(database), stored(database)[1]) == ([], [b"drained"])


@pytest.mark.parametrize("engine", ["postgresql"])
def test_the_end_of_the_event_loop_ends_a_fleet(run, database):
    program = run(POLL_OFTEN + """
session = fencedb.AsyncSession(connect_async)
async def main():
    fleet = await session.join("bank", 1, lambda shard: shard.wait_for_stop(), drain=600)
    while not fleet.shards:
        await asyncio.sleep(0.01)
    return fleet
fleet = asyncio.run(main())
say(fleet.shards)
asyncio.run(fleet.wait())
asyncio.run(session.close())""")
    assert (program.process.wait(LONGEST), program.said()) == (0, "[]\n")


@pytest.mark.parametrize("engine", ["postgresql"])
def test_a_child_leaves_the_fleet_to_its_parent(run, database):
    program = run(POLL_OFTEN + """
with fencedb.Session(connect) as session, session.join("bank", 1, drain=600) as fleet:
    while not fleet.shards:
        time.sleep(0.01)
    with fleet.admit("k") as shard, shard.open("actors", "k") as actor, shard.transaction():
        if os.fork() == 0:
            for call in fleet.wait, actor.check, lambda: shard.open("actors", "j"):
                try:
                    call()
                except Exception as error:
                    say("parent process" in str(error))
            say(fleet.shards, fleet.admit("k").__enter__())
            sys.exit()
        os.wait()
        say(actor.append("parent"), fleet.shards, shard.epoch)""")
    assert program.process.wait(LONGEST) == 0
    assert program.said() == "True\nTrue\nTrue\n[] None\n1 [0] 1\n"
