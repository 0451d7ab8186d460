"""Each hook passes the cases that all languages share."""
import asyncio
import contextlib
import functools
import gc
import sys
import time

import pytest
from client.current_owner.stage import (CASES, EXPECTED_IN_LOG, NAMESPACE, SHORT_LEASE, Stage,
                                        combinations)
from client.python.either import connector, do, fencedb, in_loop, inside
from client.python.hooked import DJANGO, ENGINES, HOOKED, POOLS
from places import ON_POSTGRESQL

pytestmark = [pytest.mark.also_oldest, EXPECTED_IN_LOG]


class Failed(Exception):
    pass


def words_for(error, with_causes):
    words = {"error", getattr(error, "sqlstate", None), getattr(error, "pgcode", None)}
    if isinstance(error, Failed):
        words.add("failed")
    if isinstance(error, fencedb.FenceError):
        words |= {error.code, type(error).__name__.lower(),
                  "is not done" in str(error) and "not_done",
                  "was rolled back after" in str(error) and "rolled_back"}
    return words | (words_for(error.__cause__, True) if with_causes and error.__cause__ else set())


class Player:
    def __init__(self, application, stage, open_session, proxy, log):
        self.log, self.application, self.stage, self.proxy = log, application, stage, proxy
        self.open_session, self.owners, self.words = open_session, {}, set()

    async def play(self, steps):
        for step in steps:
            try:
                await self.perform(step)
            except Exception as error:
                if isinstance(error, AssertionError):  # a block could replace it by its refusal
                    pytest.fail(f"{step[:2]}: {error}")
                # SQLAlchemy does not call the hook for the COMMIT of an evicted connection whose
                # error the work has swallowed.
                if type(error).__name__ != "PendingRollbackError":
                    self.words = words_for(error, step.verb not in ("own", "job", "use"))
                if step.error not in self.words:
                    if step.error:
                        pytest.fail(f"{step[:3]} raised {error!r}")
                    raise
            else:
                if step.error:
                    pytest.fail(f"{step[:3]} raised nothing")

    async def perform(self, step):
        if hasattr(self.stage, step.verb):
            return getattr(self.stage, step.verb)(step.text)
        result = getattr(self, step.verb)(step)
        if not hasattr(result, "__aenter__"):
            return await do(result)
        async with result:
            await self.play(step.steps)

    @contextlib.asynccontextmanager
    async def own(self, step):
        key, _, limit = step.text.partition(" ")
        session = self.open_session(limit)
        get = session.acquire if step.verb == "own" else functools.partial(session.once, tick=1)
        async with inside(get(NAMESPACE, key, wait=0,
                              max_hold=SHORT_LEASE if limit == "max_hold" else None)) as owner:
            self.owners[key] = owner
            assert owner and fencedb.current_owner() is owner
            yield

    job = own

    async def skipped(self, step):
        async with inside(self.open_session("").once(NAMESPACE, step.text, 1, wait=0)) as owner:
            assert owner is None

    def warnings(self, step):
        count, _, text = step.text.partition(" ")
        assert sum(text in message for message in self.log.messages) == int(count)

    async def take(self, step):
        self.owners[step.text] = await do(self.open_session("").acquire(NAMESPACE, step.text))

    def use(self, step):
        return self.owners[step.text].use()

    def unfenced(self, _):
        return inside(fencedb.unfenced())

    def transaction(self, _):
        return self.application.transaction()

    def sql(self, step):
        return self.application.execute(step.text)

    def write(self, step):
        return self.application.execute(f"INSERT INTO note VALUES ({step.text})")

    def read(self, _):
        return self.application.execute("SELECT count(*) FROM note")

    async def value(self, step):
        wanted, _, query = step.text.partition(" ")
        assert await self.application.execute(query) == wanted

    def fail(self, _):
        raise Failed

    def later(self, step):
        async def task():
            await self.resumed.wait()
            await self.play(step.steps)
        self.resumed = asyncio.Event()
        self.task = asyncio.create_task(task())

    async def resume(self, _):
        self.resumed.set()
        await self.task

    async def notice(self, step):
        with pytest.raises(fencedb.Refused):
            await do(self.owners[step.text].check())

    async def trips(self, step):
        await self.play(step.steps)  # a driver may prepare each statement at its first use
        before = self.proxy.obey("trips")
        await self.play(step.steps)
        most = int(step.text) + (self.last_trips if step.text[0] == "+" else 0)
        self.last_trips = self.proxy.obey("trips") - before
        assert bool(most) <= self.last_trips <= most

    async def for_leases(self, step):
        end = time.monotonic() + int(step.text) * SHORT_LEASE
        while time.monotonic() < end:
            await self.play(step.steps)
            await asyncio.sleep(0.05)

    async def level(self, step):
        """It counts the client's lines that run, and the objects that stay."""
        def trace(frame, event, _):
            lines[-1] += event == "line"
            return trace if "/fencedb/" in frame.f_code.co_filename else None

        lines, objects, part = [], [], step.steps * (int(step.text) // 20)
        for number in range(20):
            if is_counted := number in (0, 19):
                lines.append(0)
                sys.settrace(trace)
            try:
                await self.play(part)
            finally:
                sys.settrace(None)
            if is_counted:
                gc.collect()
                objects.append(len(gc.get_objects()))
        assert 0 < lines[1] <= lines[0] * 1.05 and objects[1] < objects[0] + 2000


@pytest.mark.parametrize("case, framework, engine", list(combinations(
    [POOLS, ENGINES, DJANGO], in_gate={"pool_manual", "sqlalchemy_asyncpg", "django"})))
@in_loop
async def test_case(case, framework, place, database, request, caplog):
    application, stage = HOOKED[framework](), Stage(database)
    proxy = "'trips'" in str(CASES[case]) and request.getfixturevalue("proxy")

    @functools.cache
    def open_session(limit):
        session = (fencedb.AsyncSession if application.awaits else fencedb.Session)(
            functools.partial(connector(place, application.awaits), place[1]),
            SHORT_LEASE if limit else 300, max_stall=SHORT_LEASE if limit == "max_stall" else None)
        sessions.push_async_callback(lambda: do(session.close()))
        return session

    async with application.open(proxy.dsn if proxy else place[1]):
        async with contextlib.AsyncExitStack() as sessions:
            await Player(application, stage, open_session, proxy, caplog).play(CASES[case])
        assert fencedb.current_owner() is None
        stage.assert_no_open_transaction()


@pytest.mark.parametrize("framework", ["pool", "sqlalchemy_asyncpg", "django"])
@ON_POSTGRESQL
@in_loop
async def test_require_owner_refuses_a_statement_without_one(framework, place, stage, session):
    async with HOOKED[framework]().open(place[1], require_owner=True) as application:
        with pytest.raises(fencedb.Refused, match="no owner is current"):
            await application.execute("INSERT INTO note VALUES (1)")
        async with application.transaction():
            with session.acquire("app", "a"):
                await application.execute("INSERT INTO note VALUES (2)")
        with fencedb.unfenced():
            await application.execute("INSERT INTO note VALUES (3)")
    stage.stored("2 3")
