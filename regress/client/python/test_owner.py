"""Owner on both engines and AsyncOwner on PostgreSQL (both editions), through one set of tests."""
import asyncio
import contextlib
import inspect
import sqlite3
import traceback
import uuid

import psycopg
import pytest
from client.python.either import (EXTENSIONS, do, everywhere, fencedb, in_loop, inside,
                                  on_postgresql, stored, terminate_others)
from databases import one


def take_over(database, epoch=9):
    database.rows("SELECT oplog_metadata_upsert('bank', '7', ?, ?)", epoch, str(uuid.uuid4()))


async def deposit(db):
    await do(db.execute("INSERT INTO account VALUES (7, 100)"))


@everywhere
@in_loop
async def test_an_owner_writes_and_its_successor_continues(own, database):
    async with own() as owner:
        assert (owner.epoch, await do(owner.append("é\\n"))) == (1, 1)
        async with inside(owner.transaction()) as db:
            await deposit(db)
            for _ in range(1000):  # more than one page
                await do(owner.append(b"\0"))
        with pytest.raises(fencedb.Contended):
            async with own(wait=0):
                pass
    with pytest.raises(fencedb.Refused, match="released"):
        await do(owner.append("late"))
    async with own(wait=0) as successor:
        assert (successor.epoch, await do(successor.append(b""))) == (2, 1002)
        entries = successor.read()
        entries = [e async for e in entries] if inspect.isasyncgen(entries) else list(entries)
    assert [entry.idx for entry in entries] == list(range(1, 1003))
    assert (entries[0], entries[-1]) == ((1, 1, "é\\n".encode()), (1002, 2, b""))
    assert stored(database)[0] == [(100,)]


async def next_of(entries):
    return await anext(entries, None) if inspect.isasyncgen(entries) else next(entries, None)


@everywhere
@in_loop
async def test_a_replay_holds_few_large_entries(own, database, monkeypatch):
    monkeypatch.setenv("PGOPTIONS", "-c bytea_output=escape -c search_path=")
    monkeypatch.setenv("PGCLIENTENCODING", "LATIN1")
    payloads = [b"\0\xff\\"] * 3 + [b"x" * 2**20] * 8
    async with own() as owner:
        for payload in payloads:
            await do(owner.append(payload))
        entries = owner.read()
        first = await next_of(entries)
        # What is yielded after the trim was held in memory.
        me = owner.epoch, owner.writer
        database.rows("SELECT fenced_drop_prefix('bank', '7', ?, ?, 11)", *me)
        database.rows("SELECT fenced_append('bank', '7', ?, ?, ?, ?)", *me, 2**63 - 1, b"last")
        held = [first, *[await next_of(entries) for _ in range(6)]]
        assert [entry.payload for entry in held] == payloads[:7]
        with pytest.raises(fencedb.FenceError, match="through idx 11, .* from idx 8;"):
            await next_of(entries)
        rest = owner.read(12)
        assert ((await next_of(rest)).payload, await next_of(rest)) == (b"last", None)


@everywhere
@in_loop
async def test_a_replay_holds_at_most_1000_entries(own, database):
    async with own() as owner:
        async with inside(owner.transaction()):
            for _ in range(1001):
                await do(owner.append(b""))
        entries = owner.read()
        await next_of(entries)
        database.rows("SELECT fenced_drop_prefix('bank', '7', 1, ?, 1001)", owner.writer)
        assert [await next_of(entries) for _ in range(999)][-1].idx == 1000
        with pytest.raises(fencedb.FenceError, match="trimmed through idx 1001"):
            await next_of(entries)


@everywhere
@in_loop
async def test_a_resend_beside_other_writes_is_a_conflict_at_the_commit(own, database):
    async with own() as owner:
        database.rows("SELECT fenced_append_text('bank', '7', 1, ?, 1, 'paid')", owner.writer)
        with pytest.raises(fencedb.Conflict, match="already stored") as raised:
            async with inside(owner.transaction()) as db:
                await do(owner.append("paid"))
                await deposit(db)
        assert owner.loss is raised.value and raised.value.detail["already_stored"] is True
    assert stored(database)[0] == []


@pytest.mark.parametrize("engine, awaits", [("sqlite", False)])
@pytest.mark.parametrize("table", ["a {b}", 'a {"code":"ZF'])
@in_loop
async def test_the_detail_is_found_whatever_the_names(own, database, table):
    quoted = '"' + table.replace('"', '""') + '"'
    database.rows(f"CREATE TABLE {quoted}(id text PRIMARY KEY NOT NULL)")
    database.rows("""SELECT fence_protect(?, 'bank', '["id"]')""", table)
    async with own() as owner:
        with pytest.raises(fencedb.FenceError) as raised, owner.transaction() as db:
            db.execute(f"INSERT INTO {quoted} VALUES (?)", (table,))
    assert (raised.value.code, raised.value.detail["key"]) == ("ZF005", table)


@everywhere
@in_loop
async def test_an_error_rolls_back_and_stays_the_callers_own(own, database):
    async with own() as owner:
        with pytest.raises((psycopg.IntegrityError, sqlite3.IntegrityError)):
            async with inside(owner.transaction()) as db:
                await do(owner.append("undone"))
                await deposit(db)
                await deposit(db)
        with pytest.raises(fencedb.FenceError, match="^ZF005 .*bank/8"):
            async with inside(owner.transaction()) as db:
                await do(db.execute("INSERT INTO account VALUES (8, 1)"))
        with pytest.raises(fencedb.FenceError, match="already ended"):
            async with inside(owner.transaction()) as db:
                await do(db.rollback())
                await do(owner.append("outside"))
        with pytest.raises(fencedb.FenceError, match="already ended"):
            async with inside(owner.transaction()) as db:
                await do(db.rollback())
                await do(db.execute("BEGIN"))
                await do(owner.append("in another transaction"))
        assert await do(owner.append("kept")) == 1
    assert stored(database) == ([], [b"kept"])


@pytest.mark.parametrize("engine, awaits", [("sqlite", False)])
@in_loop
async def test_a_busy_owner_does_not_lock_out_its_own_renewals(own):
    async with own(lease=4) as owner:
        for _ in range(32):
            with owner.transaction():
                assert owner.wait_for_loss(0.1) is None


@pytest.mark.parametrize("engine, awaits", EXTENSIONS)  # needs fence_stat and fence_reset
@in_loop
async def test_the_first_refusal_is_latched_and_hides_the_writer(own, database):
    async with own() as owner:
        take_over(database)
        with pytest.raises(fencedb.Refused) as first:
            await do(owner.append("late"))
        refusals = database.rows("SELECT sum(count) FROM fence_stat")
        database.rows("SELECT fence_reset('bank', '7', 0)")
        database.rows("SELECT oplog_metadata_upsert('bank', '7', 1, ?)", owner.writer)
        with pytest.raises(fencedb.Refused) as second:  # although the database would accept it
            async with inside(owner.transaction()):
                pass
        assert second.value is first.value is owner.loss
        assert database.rows("SELECT sum(count) FROM fence_stat") == refusals
    shown = "".join(traceback.format_exception(first.value)) + repr(owner) + str(owner.loss.detail)
    assert "ZF001 stale_epoch" in shown and owner.writer not in shown


@on_postgresql
@in_loop
async def test_a_refused_copy_does_not_put_the_writer_into_the_traceback(own, database):
    async with own() as owner:
        with pytest.raises(fencedb.Refused) as refused:
            async with inside(owner.transaction()) as db:
                take_over(database)
                async with inside(db.cursor().copy("COPY fence.fenced_append FROM STDIN")) as copy:
                    await do(copy.write_row(("bank", "7", 1, owner.writer, 1, b"a")))
    assert owner.writer not in "".join(traceback.format_exception(refused.value))


@on_postgresql
@in_loop
async def test_commit_is_refused_after_a_takeover(own, database):
    async with own() as owner:
        with pytest.raises(fencedb.Refused, match="^ZF001") as refused:
            async with inside(owner.transaction()) as db:
                await deposit(db)
                take_over(database)
        assert owner.loss is refused.value and not refused.value.in_doubt
    assert stored(database) == ([], [])


@on_postgresql
@in_loop
async def test_an_ignored_error_does_not_pass_for_a_commit(own):
    async with own() as owner:
        with pytest.raises(fencedb.FenceError, match="rolled back"):
            async with inside(owner.transaction()) as db:
                with contextlib.suppress(psycopg.Error):
                    await do(db.execute("SELECT 1 / 0"))


@on_postgresql
@in_loop
async def test_an_evicted_owner_learns_that_it_was_superseded(own, database):
    async with own() as owner:
        with pytest.raises(fencedb.Refused, match="^ZF001") as refused:
            async with inside(owner.transaction()) as db:
                await deposit(db)
                take_over(database)
                terminate_others(database)
        assert refused.value.in_doubt and owner.loss.code == "ZF001"
    assert stored(database) == ([], [])


@on_postgresql
@in_loop
async def test_lost_replies(own, database, proxy):
    async with own(proxy.dsn, {"prepare_threshold": None}) as owner:
        proxy.obey("cut-after once")
        assert await do(owner.append("once")) == 1
        proxy.obey("cut-after COMMIT")
        with pytest.raises(fencedb.UnknownOutcome):
            async with inside(owner.transaction()) as db:
                await deposit(db)
        assert owner.loss is None
        proxy.obey("cut-after twice")
        proxy.obey("cut-before twice")
        with pytest.raises(fencedb.UnknownOutcome):
            await do(owner.append("twice"))
        assert isinstance(owner.loss, fencedb.UnknownOutcome)
    assert stored(database) == ([(100,)], [b"once", b"twice"])


@on_postgresql
@in_loop
async def test_a_hanging_renewal_is_a_loss_before_the_lease_ends(own, database, proxy):
    for _ in range(5):  # each new connection hangs too
        proxy.obey("hold fence_renew")
    async with own(proxy.dsn, lease=5) as owner:
        assert (await do(owner.wait_for_loss())).code is None
        assert one(database, "SELECT count(*) FROM fence_leases") == 1
        proxy.obey("free")


@on_postgresql
@in_loop
async def test_it_waits_through_timeouts_and_keeps_the_drivers_options(own, database):
    database.rows("SELECT fence_acquire('bank', '7', 1500)")
    options = {"options": "-c statement_timeout=1000", "row_factory": psycopg.rows.dict_row}
    async with own(driver=options) as owner:
        async with inside(owner.transaction()) as db:
            row = await do((await do(db.execute("SELECT 1 AS n"))).fetchone())
        with pytest.raises(fencedb.Contended):
            async with own(driver=options, wait=1):  # both limits end at once
                pass
    assert (owner.epoch, row) == (2, {"n": 1})


@everywhere
@in_loop
async def test_a_label_does_not_confuse_the_detail(own, database):
    label = '} {"code":"ZF001"}; hint: \\\n'
    database.rows("SELECT fence_campaign('bank', '7', ?, 60000, ?)", str(uuid.uuid4()), label)
    with pytest.raises(fencedb.Contended) as raised:
        async with own(wait=0):
            pass
    assert (raised.value.code, raised.value.detail["label"]) == ("ZF016", label)


@pytest.mark.parametrize("engine, awaits", [("postgresql", True)])
@in_loop
async def test_tasks_take_turns_and_a_cancelled_append_ends_the_ownership(own, database, proxy):
    async with own(proxy.dsn) as owner:
        async def outside():
            await begun.wait()
            return await owner.append("outside")
        begun = asyncio.Event()
        other = asyncio.create_task(outside())
        with contextlib.suppress(KeyError):
            async with owner.transaction():
                begun.set()
                assert await asyncio.gather(owner.append("a"), owner.append("b")) == [1, 2]
                raise KeyError
        assert await other == 1
        proxy.obey("hold cancelled")
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(owner.append("cancelled"), 0.1)
        assert isinstance(owner.loss, fencedb.UnknownOutcome)
    assert database.rows("SELECT * FROM fence_leases") == []


@on_postgresql
@in_loop
async def test_an_append_joins_the_pipeline_of_its_transaction(own, database):
    async with own() as owner, inside(owner.transaction()) as db, inside(db.pipeline()):
        await deposit(db)
        assert await do(owner.append(bytearray(b"a"))) == 1
    assert stored(database) == ([(100,)], [b"a"])
