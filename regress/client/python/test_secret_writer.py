"""No part of a writer reaches an error tracker, here the real sentry-sdk."""
import asyncio
import contextlib
import re
import sqlite3
import threading
import uuid

import pytest
from client.python.applications import ALL, ASYNC, ON_POSTGRESQL, ON_SQLITE
from client.python.either import do, everywhere, fencedb, in_loop, inside, terminate_others
from client.python.hooked import HOOKED
from program import LONGEST, wait_until


class Tracker:
    def __init__(self, sdk):
        self.sdk, self.sent = sdk, []

    @contextlib.contextmanager
    def failure(self, kind=Exception):
        with pytest.raises(kind) as raised:
            yield
        assert self.sdk.capture_exception(raised.value)

    def assert_hides(self, *writers, control="<secret>"):
        """A message may quote only a part, so this looks for any eight characters."""
        self.sdk.flush()
        text = "\n".join(self.sent)
        for writer in writers:
            parts = "|".join(writer[at:at + 8] for at in range(len(writer) - 7))
            assert [text[max(found.start() - 200, 0):found.end()]
                    for found in re.finditer(parts, text)][:3] == []
        assert control in text  # so variables were recorded


@pytest.fixture(name="tracker")
def sentry_in_memory():
    import sentry_sdk

    class Memory(sentry_sdk.transport.Transport):
        def capture_envelope(self, envelope):
            tracker.sent += [item.get_bytes().decode() for item in envelope.items]

    tracker = Tracker(sentry_sdk)
    # This integration would replace ThreadPoolExecutor.submit for all later tests of the process.
    threads = pytest.importorskip("sentry_sdk.integrations.threading").ThreadingIntegration()
    sentry_sdk.init("http://key@sentry.invalid/1", transport=Memory, traces_sample_rate=1,
                    attach_stacktrace=True, disabled_integrations=[threads])
    with sentry_sdk.isolation_scope():
        yield tracker
    sentry_sdk.get_client().close()
    sentry_sdk.get_global_scope().set_client(None)


@pytest.mark.parametrize("engine, driver, awaits", [
    (*pair, pair[1] in ASYNC) for pair in (*ON_SQLITE, *ON_POSTGRESQL)])
@in_loop
async def test_a_failed_assertion(tracker, open_session, place, driver, database, engine):
    async def fails(call, before=lambda: None):
        with tracker.failure(), tracker.sdk.start_span(name="request"):
            async with ALL[driver](place) as (db, execute):
                await do(execute("SELECT 1"))  # SQLAlchemy connects only now
                before()
                await do(call(db))

    async with open_session() as session:
        with contextlib.suppress(fencedb.Refused):
            async with inside(session.once("bank", 7, 1)) as job:
                if engine != "sqlite":  # this error quotes the statement
                    database.rows("ALTER SCHEMA fence RENAME TO gone")
                    await fails(job.assert_on)
                    database.rows("ALTER SCHEMA gone RENAME TO fence")
                database.rows("SELECT fence_depose('bank', '7')")
                await fails(job.finish)
        owner = await do(session.acquire("bank", 8))
        if engine != "sqlite":
            await fails(owner.assert_on, lambda: terminate_others(database))
        database.rows("SELECT fence_depose('bank', '8')")
        await fails(owner.assert_on)
    tracker.assert_hides(job.writer, owner.writer)
    assert type(owner.writer) is str and repr(owner.writer) == f"'{uuid.UUID(owner.writer)}'"


@everywhere
@in_loop
async def test_refused_calls(tracker, open_session, database):
    async def transaction(owner):
        async with inside(owner.transaction()):
            pass

    calls = [transaction, lambda owner: owner.check(), lambda owner: owner.append("a"),
             lambda owner: owner.put("a", "b"), lambda owner: owner.get("a"),
             lambda owner: owner.trim(1)]
    given = str(uuid.uuid4()).lower  # so that this frame does not show it
    async with open_session() as session:
        owners = [await do(session.acquire("bank", key)) for key in range(len(calls))]
        fleet = await do(session.join("fleet", 1))
        await asyncio.to_thread(wait_until, lambda: fleet.shards)
        with fleet.admit("a") as shard:
            owners.append(await do(shard.open("bank", "a")))
        for owner, call in zip(owners, [*calls, transaction]):
            database.rows("SELECT fence_depose('bank', ?)", owner.key)
            with tracker.failure(fencedb.Refused):
                await do(call(owner))
        with tracker.failure(fencedb.Refused):
            await do(session.claim("bank", 0, 0, writer=given()))
    tracker.assert_hides(given(), *(owner.writer for owner in owners))


@pytest.mark.parametrize("engine", ["sqlite"])
def test_the_stacks_of_a_campaign_and_a_renewal(tracker, place):
    def report(action, _, function, *more):
        if action == sqlite3.SQLITE_FUNCTION and function in ("fence_campaign", "fence_renew_many"):
            tracker.sdk.capture_message(function)
            if function == "fence_renew_many":
                renewed.set()
        return sqlite3.SQLITE_OK

    def connect():
        db = sqlite3.connect(place[1])
        db.set_authorizer(report)
        return db

    renewed = threading.Event()
    with fencedb.Owner(connect, "bank", 7, lease=4) as owner:
        assert renewed.wait(LONGEST)
    tracker.assert_hides(owner.writer)


@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.parametrize("framework", HOOKED)
@in_loop
async def test_a_hooks_failed_assertion(tracker, place, stage, session, framework):
    async with HOOKED[framework]().open(place[1]) as application:
        with tracker.failure(fencedb.Refused), tracker.sdk.start_span(name="request"):
            with session.once("app", "a", 1) as owner:
                await application.execute("SELECT 1")
                stage.rows("ALTER SCHEMA fence RENAME TO gone")  # this error quotes the statement
                with tracker.failure():
                    await application.execute("SELECT 1")
                stage.rows("ALTER SCHEMA gone RENAME TO fence")
                stage.depose("a")
                await application.execute("SELECT 1")
    # psycopg drops the pipeline's frames from its errors, so no recorded variable has the writer.
    tracker.assert_hides(owner.writer, control=f"\"'{framework}'\"")
