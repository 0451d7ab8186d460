"""The application's side of actor.py: jobs, the work of shards, and hangs."""
import contextlib

import fencedb
from actor_base import (LABEL, SQLITE, Event, connect, do, inside, keep, kind_of, pauses, say,
                        wait_deafly)

SLOW = ("WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i FROM n) SELECT count(*) FROM n"
        if SQLITE else "SELECT pg_sleep(600)")
hangs = {}  # for each key, the Hang that its work takes at its next turn


class Hang:
    """The ways of the verb `hang`."""

    def __init__(self, order, how):
        self.order, self.how = order, how

    async def take(self, owner, wait_for_end):
        try:
            if self.how == "until-loss":
                say(self.order.id, "paused")
                await do(wait_for_end())
            elif self.how in ("stuck", "deaf"):
                await self.order.pause(deaf=self.how == "deaf")
            else:
                async with inside(owner.transaction()) as db:
                    await self.order.insert(db, owner, "hung")
                    if self.how == "inside":
                        await self.order.pause()
                    else:
                        await run_slowly(self.order, db)
        finally:
            say(self.order.id, "woke")


async def hang_if_told(owner, wait_for_end):
    if hang := hangs.pop(owner.key, None):
        await hang.take(owner, wait_for_end)


async def run_slowly(order, db):
    say(order.id, "paused")
    await do(db.execute(SLOW))


async def restart(db):
    for statement in "ROLLBACK", "BEGIN":
        await do(db.execute(statement))


class Job:
    """The steps of the verb `job`."""

    def __init__(self, order, tick, steps):
        self.order, self.tick, self.steps = order, tick, iter(steps)
        self.owner, self.connections, self.afterwards = None, {}, contextlib.AsyncExitStack()

    async def connection(self, name):
        if name not in self.connections:
            db = self.connections[name] = await do(
                connect(isolation_level=None) if SQLITE else connect(autocommit=True))
            self.afterwards.push_async_callback(lambda: do(db.close()))
            if SQLITE:
                fencedb.load(db)
        return self.connections[name]

    async def take_all(self, steps):
        for step in steps:
            if step in ("fail", "throw"):
                raise RuntimeError("thrown")
            with contextlib.suppress(Exception):
                await self.take(*step.split(":"))

    async def take(self, step, name=None):
        db = name and await self.connection(name)
        statements = {"begin": "BEGIN IMMEDIATE" if SQLITE else "BEGIN", "commit": "COMMIT",
                      "rollback": "ROLLBACK", "savepoint": "SAVEPOINT s", "undo": "ROLLBACK TO s",
                      "spoil": "SELECT * FROM no_such_table"}
        if step in statements:
            await do(db.execute(statements[step]))
        elif step == "insert":
            await self.order.insert(db, self.owner, self.tick)
        elif step == "restart":
            await restart(db)
        elif step == "pause":
            await self.order.pause()
        elif step == "slow":
            await run_slowly(self.order, db)
        elif step == "own[":
            steps = list(iter(self.steps.__next__, "]"))
            async with inside(self.owner.transaction()) as self.connections["o"]:
                await self.take_all(steps)
        elif step == "own-open":
            transaction = inside(self.owner.transaction())
            db = await transaction.__aenter__()
            self.afterwards.push_async_callback(transaction.__aexit__, KeyError, KeyError(), None)
            await self.order.insert(db, self.owner, self.tick)
        else:
            await do({"assert": self.owner.assert_on, "finish": self.owner.finish}[step](db))


class Work:
    """The kinds of work of the verb `join`."""

    def __init__(self, order, kind):
        self.order, self.kind, self.failed = order, kind, False
        pauses["stuck"] = self.unstuck = Event()

    async def write(self, shard, note):
        async with inside(shard.transaction()) as db:
            await self.order.insert(db, shard, note)

    async def run(self, shard):
        say("gained", shard.number, keep(shard))
        if self.kind == "return":
            return
        if self.kind == "broken" or self.kind == "fail" and shard.number == 0 and not self.failed:
            self.failed = True
            raise RuntimeError("thrown")
        while not await do(shard.wait_for_stop(0.2 if self.kind == "write" else None)):
            await self.write(shard, LABEL)
            await hang_if_told(shard, shard.wait_for_stop)
        say("stopping", shard.number)
        if self.kind == "write":
            await self.write(shard, "drained")
            say("drained", shard.number)
        elif self.kind == "stuck" and shard.number == 0:
            await wait_deafly(self.unstuck)
            try:
                await self.write(shard, "late")
                say("late ok")
            except Exception as error:
                say("late", kind_of(error))
