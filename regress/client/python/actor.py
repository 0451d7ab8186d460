"""The Python client in the scenes: actor.py [--async] URL LEASE_MS LABEL [late].

See ../scenes/README.md. The orders are written once. Without --async each runs on a thread, and no
await suspends."""
import asyncio
import contextlib
import gc
import itertools
import queue
import signal
import threading
import time
import tracemalloc

import fencedb
import psycopg
from actor_base import (AWAITS, LABEL, LATE, MARK, OPTIONS, Event, block_on, connect, deaf_waits,
                        do, inside, keep, kind_of, limit, owners, pauses, say, session, wait_deafly,
                        watched)
from actor_work import Hang, Job, Work, hang_if_told, hangs, restart

tasks, fleets = {}, []


def as_work(work):
    return work if AWAITS else lambda *arguments: block_on(work(*arguments))


def report_losses():
    for owner in list(watched):
        if owner.loss and owner in watched:
            watched.discard(owner)
            if not str(owner.loss).endswith("the key was released"):  # by its fleet
                say("lost", owner.key, owner.loss.code or "-")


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
        if pause == "restart":
            await restart(db)
        elif pause:
            await self.pause()

    async def pause(self, deaf=False):
        go = pauses[self.id] = Event()
        say(self.id, "paused")
        await (wait_deafly(go) if deaf else do(go.wait()))

    async def acquire(self, key, wait, max_hold="-"):
        return keep(await do(session.acquire("scene", key, limit(wait), limit(max_hold))))

    async def alone(self, key, wait):
        kind = fencedb.AsyncOwner if AWAITS else fencedb.Owner
        owner = kind(connect, "scene", key, wait=limit(wait), **OPTIONS)
        return keep(await owner.__aenter__() if AWAITS else owner.__enter__())

    async def claim(self, key, epoch):
        return keep(await do(session.claim("scene", key, int(epoch))))

    async def hold(self, prefix, count):
        for number in range(int(count)):
            await self.acquire(f"{prefix}{number}", "-")

    async def nested(self, key):
        async with inside(session.acquire("scene", key)):
            await do(session.acquire("scene", key))

    async def call(self, key, wait, call, *inner):
        async def work(owner, _tick=None):
            answers.append(await self.call(key, wait, *inner) if inner else owner.epoch)
            ran.set()

        async def decorated():
            await work(fencedb.current_owner())

        answers, ran = [], Event()
        options = {} if inner or wait == "-" else {"wait": limit(wait)}
        if call == "every":
            async with inside(session.every("scene", key, "1h", as_work(work))):
                await do(ran.wait())
        elif call in ("owning", "owning-job"):
            tick = (lambda: 1) if call == "owning-job" else None
            await do(session.owning("scene", key, tick=tick, **options)(as_work(decorated))())
        else:
            async with inside(session.once("scene", key, 1, **options) if call == "once"
                              else session.acquire("scene", key, **options)) as owner:
                if owner:
                    await work(owner)
        return answers[0] if answers else "skipped"

    async def number(self, key, wait):
        await do(session.acquire("scene", key, float(wait)))

    async def term(self, key, call, end):
        async def work(owner):
            say("leading", key, owner.epoch)
            if owner.epoch > 1 or end == "stay":
                await do(owner.wait_for_loss())
            elif end == "throw":
                raise RuntimeError("thrown")

        if call == "leader":
            session.leader("scene", key, as_work(work)).start()
            await do(Event().wait())
        lead = fencedb.lead_async if AWAITS else fencedb.lead
        await do(lead(connect, "scene", key, as_work(work), retry=call == "retry", **OPTIONS))

    async def cancel(self, order):
        tasks[order].cancel()

    async def append(self, key, text):
        return await do(owners[key].append(text))

    async def read(self, key, from_idx, pause=None):
        read = owners[key].read() if from_idx == "-" else owners[key].read(int(from_idx))
        texts = []
        while entry := await anext(read, None) if AWAITS else next(read, None):
            texts.append(entry.payload.decode())
            if pause and len(texts) == 1:
                await self.pause()
        return ",".join(texts) or "-"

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

    async def script(self, key, *words):
        async with inside(owners[key].transaction()) as db:
            for statement in " ".join(words).split(";"):
                with contextlib.suppress(Exception):
                    await (self.pause() if statement.strip() == "pause"
                           else do(db.execute(statement)))

    async def within(self, key, other, note):
        async with inside(owners[key].transaction()):
            await self.write(other, note)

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

    async def progress(self, key):
        owners[key].progress()

    async def rest(self, key, timeout):
        return "lost" if await do(owners[key].wait_for_loss(limit(timeout))) else "-"

    async def hang(self, key, how):
        hangs[key] = Hang(self, how)

    async def lead(self, key, how=None):
        async def work(owner):
            say("leading", key, keep(owner))
            while not await do(owner.wait_for_loss(0.05)):
                if how != "quiet":
                    async with inside(owner.transaction()) as db:
                        await self.insert(db, owner, LABEL)
                    await hang_if_told(owner, owner.wait_for_loss)
        options = OPTIONS | ({"retry": True} if how == "retry" else {})
        if AWAITS:
            await fencedb.lead_async(connect, "scene", key, work, **options)
        else:
            fencedb.lead(connect, "scene", key, lambda owner: block_on(work(owner)), **options)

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
    for go in deaf_waits:  # or asyncio.run would wait for work that ignores its cancellation
        go.set()


if __name__ == "__main__":
    asyncio.run(with_tasks()) if AWAITS else with_threads()
