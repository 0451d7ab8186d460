"""The Python client in the scenes: actor.py [--async] URL LEASE_MS LABEL [late].

See ../scenes/README.md. The orders are written once. Without --async each runs on a thread, and no
await suspends."""
import asyncio
import contextlib
import functools
import gc
import inspect
import itertools
import os
import queue
import signal
import sqlite3
import sys
import threading
import time
import tracemalloc

import fencedb
import psycopg

AWAITS = sys.argv[1] == "--async"
URL, LEASE_MS, LABEL, *LATE = sys.argv[1 + AWAITS:]
OPTIONS = {"lease": f"{LEASE_MS}ms", "label": LABEL}
KINDS = {fencedb.Refused: "refused", fencedb.Contended: "contended", fencedb.Conflict: "conflict",
         fencedb.SetupError: "setup", fencedb.ConnectionLost: "connection_lost",
         fencedb.UnknownOutcome: "unknown_outcome", asyncio.CancelledError: "cancelled"}
if SQLITE := URL.startswith("sqlite:"):
    MARK = "?"

    def connect(**options):
        db = sqlite3.connect(URL.removeprefix("sqlite:"),
                             int(os.environ.get("BUSY_MS", 20000)) / 1000, **options)
        if library := os.environ.get("ACTOR_SQLITE_LIBRARY"):  # instead of the package's
            db.enable_load_extension(True)
            db.load_extension(library)
        return db
else:
    driver = psycopg.AsyncConnection if AWAITS else psycopg.Connection
    connect, MARK = functools.partial(driver.connect, URL), "%s"
session = (fencedb.AsyncSession if AWAITS else fencedb.Session)(connect, **OPTIONS)
owners, watched, pauses, tasks, fleets = {}, set(), {}, {}, []


def say(*words):
    os.write(1, (" ".join(" ".join(map(str, words)).split()) + "\n").encode())


async def do(result):
    return await result if inspect.isawaitable(result) else result


def block_on(coroutine):
    try:
        coroutine.send(None)
    except StopIteration as done:
        return done.value
    raise AssertionError("an order was suspended")


@contextlib.asynccontextmanager
async def inside(manager):
    async with contextlib.AsyncExitStack() as stack:
        yield await stack.enter_async_context(manager) if AWAITS else stack.enter_context(manager)


def limit(ms):
    return None if ms == "-" else int(ms) / 1000


def keep(owner):
    owners[owner.key] = owner
    watched.add(owner)
    return owner.epoch


def kind_of(error):
    return next((KINDS[one] for one in KINDS if isinstance(error, one)), "other")


def report_losses():
    for owner in list(watched):
        if owner.loss and owner in watched:
            watched.discard(owner)
            if not str(owner.loss).endswith("the key was released"):  # by its fleet
                say("lost", owner.key, owner.loss.code or "-")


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
        elif step == "pause":
            await self.order.pause()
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
        pauses["stuck"] = self.unstuck = asyncio.Event() if AWAITS else threading.Event()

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
        say("stopping", shard.number)
        if self.kind == "write":
            await self.write(shard, "drained")
            say("drained", shard.number)
        elif self.kind == "stuck" and shard.number == 0:
            while not self.unstuck.is_set():
                with contextlib.suppress(asyncio.CancelledError):  # at the end of the drain
                    await do(self.unstuck.wait())
            try:
                await self.write(shard, "late")
                say("late ok")
            except Exception as error:
                say("late", kind_of(error))


class Order:
    def __init__(self, line):
        self.id, self.verb, *self.words = line.split()

    async def obey(self):
        try:
            value = await getattr(self, self.verb)(*self.words)
            say(self.id, "ok", "" if value is None else value)
        except (Exception, asyncio.CancelledError) as error:
            say(self.id, "error", kind_of(error), getattr(error, "code", None) or "-", error)

    async def insert(self, db, owner, note, pause=None):
        try:
            await do(db.execute(f"INSERT INTO work VALUES ({MARK}, {MARK}, {MARK})",
                                (owner.key, owner.epoch, note)))
        except psycopg.Error as error:
            if not owner.key.startswith("wrapped"):
                raise
            from django.db import DatabaseError
            raise DatabaseError(*error.args) from error
        if pause:
            await self.pause()

    async def pause(self):
        go = pauses[self.id] = asyncio.Event() if AWAITS else threading.Event()
        say(self.id, "paused")
        await do(go.wait())

    async def acquire(self, key, wait, max_hold="-"):
        return keep(await do(session.acquire("scene", key, limit(wait), limit(max_hold))))

    async def claim(self, key, epoch):
        return keep(await do(session.claim("scene", key, int(epoch))))

    async def hold(self, prefix, count):
        for number in range(int(count)):
            await self.acquire(f"{prefix}{number}", "-")

    async def nested(self, key):
        async with inside(session.acquire("scene", key)):
            await do(session.acquire("scene", key))

    async def cancel(self, order):
        tasks[order].cancel()

    async def append(self, key, text):
        return await do(owners[key].append(text))

    async def read(self, key, from_idx):
        read = owners[key].read(int(from_idx))
        entries = [entry async for entry in read] if AWAITS else read
        return ",".join(entry.payload.decode() for entry in entries) or "-"

    async def put(self, key, name, text):
        await do(owners[key].put(name, text.strip("'")))

    async def get(self, key, name):
        value = await do(owners[key].get(name))
        return "-" if value is None else value.decode() or "''"

    async def trim(self, key, through_idx):
        return await do(owners[key].trim(int(through_idx)))

    async def snapshot(self, key, text, through_idx, end):
        async with inside(owners[key].transaction()):
            await self.put(key, "snapshot", text)
            answer = f"{await self.trim(key, through_idx)},{await self.get(key, 'snapshot')}"
            if end == "fail":
                raise RuntimeError("thrown")
            if end == "pause":
                await self.pause()
        return answer

    async def write(self, key, note, pause=None):
        async with inside(owners[key].transaction()) as db:
            await self.insert(db, owners[key], note, pause)

    async def once(self, key, tick, wait, pause=None):
        async with inside(session.once("scene", key, int(tick), limit(wait))) as owner:
            if owner:
                async with inside(owner.transaction()) as db:
                    await self.insert(db, owner, tick, pause)
                    await do(owner.finish(db))
        return "ran" if owner else "skipped"

    async def job(self, key, tick, interval, wait, *steps):
        job, stored = Job(self, tick, steps), []
        once = session.once("scene", key, None if tick == "-" else int(tick), limit(wait),
                            min_interval=limit(interval), on_overtaken=stored.append)
        async with job.afterwards:
            try:
                async with inside(once) as job.owner:
                    if job.owner:
                        await job.take_all(itertools.takewhile("end".__ne__, job.steps))
            finally:
                if job.owner:
                    await job.take_all(job.steps)
        return "ran" if job.owner else f"overtaken:{stored[0]}" if stored else "skipped"

    async def go(self, order):
        pauses.pop(order).set()

    async def release(self, key):
        watched.discard(owners[key])
        await do(owners[key].release())

    async def lead(self, key):
        async def work(owner):
            say("leading", key, owner.epoch)
            while not await do(owner.wait_for_loss(0.05)):
                async with inside(owner.transaction()) as db:
                    await self.insert(db, owner, LABEL)
        if AWAITS:
            await fencedb.lead_async(connect, "scene", key, work, **OPTIONS)
        else:
            fencedb.lead(connect, "scene", key, lambda owner: block_on(work(owner)), **OPTIONS)

    async def join(self, shards, drain, warmup, kind):
        run = Work(self, kind).run
        work = None if kind == "none" else run if AWAITS else lambda shard: block_on(run(shard))
        fleets.append(await do(session.join("scene", int(shards), work, limit(drain),
                                            limit(warmup))))

    async def wait(self):
        def announce():
            while signal.getsignal(signal.SIGTERM) is before:
                if ended.wait(0.01):
                    return
            say(self.id, "waiting")

        before, ended = signal.getsignal(signal.SIGTERM), threading.Event()
        in_background(announce)
        try:
            await do(fleets[-1].wait())
        finally:
            ended.set()

    async def leave(self):
        await do(fleets[-1].leave())

    async def shards(self):
        return ",".join(map(str, fleets[-1].shards)) or "-"

    async def shard_of(self, key, shards):
        return fencedb.shard_of(key, int(shards))

    async def locate(self, shards, key):
        return await do(session.locate("scene", int(shards), key)) or "-"

    async def admit(self, key, pause=None):
        async with inside(fleets[-1].admit(key)) as shard:
            if not shard:
                return "-"
            if pause:
                await self.pause()
            async with inside(shard.transaction()) as db:
                await self.insert(db, shard, key)
            return shard.number

    async def open(self, number, key):
        return keep(await do(owners[number].open("actors", key)))

    async def memory(self):
        if not tracemalloc.is_tracing():  # it is slow, and only differences matter
            tracemalloc.start()
        gc.collect()
        return tracemalloc.get_traced_memory()[0]


def in_background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def read_orders(take):
    for line in open(0):
        take(Order(line))
    take(None)


def with_threads():
    def watch():
        while True:
            report_losses()
            time.sleep(0.1)

    def take(order):
        if order and order.verb not in ("lead", "wait"):
            in_background(block_on, order.obey())
        else:
            if not order and fleets:  # the main thread may be in `wait`
                in_background(session.close)
            for_main_thread.put(order)  # only it gets signals

    for_main_thread = queue.SimpleQueue()
    with contextlib.closing(session) if LATE else session:
        say("ready")
        in_background(watch)
        in_background(read_orders, take)
        while order := for_main_thread.get():
            block_on(order.obey())
        watched.clear()


async def with_tasks():
    def take(order):
        if order:
            tasks[order.id] = asyncio.create_task(order.obey())
        else:
            ended.set()

    loop, ended = asyncio.get_running_loop(), asyncio.Event()
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(session.close)
        if not LATE:
            await session.__aenter__()
        say("ready")
        in_background(read_orders, lambda order: loop.call_soon_threadsafe(take, order))
        while not ended.is_set():
            report_losses()
            await asyncio.sleep(0.1)
    if "stuck" in pauses:  # or asyncio.run would wait for work that ignores its cancellation
        pauses["stuck"].set()


if __name__ == "__main__":
    asyncio.run(with_tasks()) if AWAITS else with_threads()
