"""All that differs between threads and asyncio.

The package's logic is written once, as coroutines. With Threads they block and never suspend, so
`run_blocking` runs them without an event loop."""
import asyncio
import math
import select
import socket
import sys
import threading
import weakref
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from contextvars import ContextVar, copy_context
from functools import partial
from typing import Any

from ._fork import refuse_master_of_uwsgi

Work = Callable[[], Coroutine[Any, Any, None]]
GiveUp = Callable[[], object]  # ends a wait before its deadline, unless it is `never`
Wait = Callable[[Awaitable[Any]], Awaitable[Any]]  # lets the running event loop finish a call


def run_blocking[Result](coroutine: Coroutine[Any, Any, Result]) -> Result:
    """Runs a coroutine that blocks instead of suspending."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        result: Result = done.value
        return result
    raise AssertionError("a synchronous call was suspended")


def never() -> bool:
    return False


def wake(sleepers: list[Callable[[], object]]) -> None:
    """Ends their `sleep`. It takes no lock, so a signal handler may call it."""
    for sleeper in sleepers[:]:
        sleeper()


class Threads:
    awaits = False

    @staticmethod
    def me() -> object:
        return weakref.ref(threading.current_thread())

    @staticmethod
    def loop() -> asyncio.AbstractEventLoop | None:
        return None

    @staticmethod
    async def result(value: Any) -> Any:
        return value

    @staticmethod
    def as_work(work: Work) -> Callable[[], Any]:
        """In the form that an application's work has."""
        return lambda: run_blocking(work())

    @staticmethod
    def spawn(work: Work) -> None:
        refuse_master_of_uwsgi()
        threading.Thread(target=copy_context().run, args=(lambda: run_blocking(work()),),
                         name="fencedb", daemon=True).start()

    @staticmethod
    async def sleep(seconds: float, sleepers: list[Callable[[], object]],
                    done: Callable[[], object]) -> None:
        """Ends early if `done()` holds, or on `wake(sleepers)`."""
        # Not an Event, whose set() can deadlock in a signal handler, nor a SimpleQueue, whose get()
        # never returns if the thread is descheduled for its whole timeout (seen in Python 3.11).
        lock = threading.Lock()
        lock.acquire()

        def sleeper() -> None:
            with suppress(RuntimeError):  # it was woken already
                lock.release()
        sleepers.append(sleeper)
        try:
            if not done():
                lock.acquire(timeout=max(seconds, 0))
        finally:
            sleepers.remove(sleeper)

    @staticmethod
    async def ready(sock: socket.socket, write: bool, seconds: float) -> bool:
        if sys.platform == "win32":
            return any(select.select([sock], [sock] * write, [], seconds))
        poll = select.poll()  # select() fails above descriptor 1,023
        poll.register(sock, select.POLLIN | write * select.POLLOUT)
        return bool(poll.poll(seconds * 1000))

    class Gate:
        def __init__(self) -> None:
            self.lock = threading.RLock()  # a signal handler must not wait for its own thread

        async def enter(self, seconds: float) -> bool:
            return self.lock.acquire(timeout=seconds)

        def leave(self) -> None:
            self.lock.release()


def resolve(future: asyncio.Future[bool], value: bool) -> None:
    if not future.done():
        future.set_result(value)


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def worker() -> object:
    """Returns the running task, or else the running thread."""
    return running_loop() and asyncio.current_task() or threading.current_thread()


def is_ended_thread(one: object) -> bool:
    """It avoids `is_alive`, which raises for an ended thread that Python did not start."""
    return isinstance(one, threading.Thread) and one not in threading.enumerate()


def cancellations() -> int:
    """Returns how often the running task has been asked to end."""
    task = asyncio.current_task()
    return task.cancelling() if task else 0


def resolve_from_any_thread(future: asyncio.Future[bool]) -> None:
    if future.get_loop() is running_loop():
        return resolve(future, True)
    with suppress(RuntimeError):  # its loop is closed
        future.get_loop().call_soon_threadsafe(resolve, future, True)


async def outcome(future: asyncio.Future[bool], seconds: float) -> bool:
    """False after `seconds`."""
    timer = future.get_loop().call_later(seconds, resolve, future, False)
    try:
        return await future
    finally:
        timer.cancel()


class Tasks:
    awaits = True
    running: set[asyncio.Task[None]] = set()  # the loop keeps only weak references

    @staticmethod
    def me() -> object:
        return weakref.ref(asyncio.current_task())

    @staticmethod
    def loop() -> asyncio.AbstractEventLoop | None:
        return asyncio.get_running_loop()

    @staticmethod
    async def result(value: Any) -> Any:
        return await value

    @staticmethod
    def as_work(work: Work) -> Callable[[], Any]:
        return work

    @classmethod
    def spawn(cls, work: Work) -> asyncio.Task[None]:
        cls.running.add(task := asyncio.create_task(work()))
        task.add_done_callback(cls.running.discard)
        return task

    @staticmethod
    async def sleep(seconds: float, sleepers: list[Callable[[], object]],
                    done: Callable[[], object]) -> None:
        future = asyncio.get_running_loop().create_future()
        sleepers.append(sleeper := partial(resolve_from_any_thread, future))
        try:
            if not done():
                await outcome(future, seconds)
        finally:
            sleepers.remove(sleeper)

    @staticmethod
    async def ready(sock: socket.socket, write: bool, seconds: float) -> bool:
        loop, fd = asyncio.get_running_loop(), sock.fileno()
        loop.add_reader(fd, resolve, future := loop.create_future(), True)
        if write:
            loop.add_writer(fd, resolve, future, True)
        try:
            return await outcome(future, seconds)
        finally:
            loop.remove_reader(fd)
            if write:
                loop.remove_writer(fd)

    class Gate:
        def __init__(self) -> None:
            self.held = False
            self.line: deque[asyncio.Future[bool]] = deque()

        async def enter(self, seconds: float) -> bool:
            if not self.held:
                self.held = True
                return True
            self.line.append(future := asyncio.get_running_loop().create_future())
            try:
                return await outcome(future, seconds)
            except BaseException:
                if not future.cancel() and not future.cancelled() and future.result():
                    self.leave()
                raise

        def leave(self) -> None:
            while self.line:
                if not (future := self.line.popleft()).done():
                    return future.set_result(True)
            self.held = False


Runtime = type[Threads] | type[Tasks]
inner_locks: ContextVar[tuple[asyncio.Lock, ...]] = ContextVar("fencedb", default=())


class Detached:
    """A call that goes on when its caller stops waiting for it."""

    def __init__(self, call: Callable[[], Awaitable[object]]) -> None:
        self.call = call
        self.ticket = threading.Lock()  # taken for good when the call begins or is withdrawn
        self.ended = False
        self.error: BaseException | None = None
        self.sleepers: list[Callable[[], object]] = []

    async def start(self, runtime: Runtime) -> None:
        try:
            task: Any = runtime.spawn(self.run)
        except RuntimeError as error:
            if "new thread" not in str(error):  # Python starts none during its exit.
                raise
            return await self.run()
        if task:  # it can be cancelled before its first line
            task.add_done_callback(lambda _: self.withdraw())

    async def run(self) -> None:
        if self.ticket.acquire(blocking=False):
            try:
                await self.call()
            except GeneratorExit:  # its loop is gone
                self.sleepers.clear()
                raise
            except BaseException as error:
                self.error = error
                if not isinstance(error, Exception):  # even if nobody waits for it
                    raise
            finally:
                self.ended = True
                del self.call  # a cycle would keep a dropped session connected
                wake(self.sleepers)

    def withdraw(self) -> None:
        """Ends it, unless it has begun."""
        if self.ticket.acquire(blocking=False):
            self.error, self.ended = asyncio.CancelledError(), True
            wake(self.sleepers)

    def has_ended(self) -> bool:
        return self.ended

    def then(self, action: Callable[[], object]) -> None:
        """Runs it once, when the call has ended."""
        once = threading.Lock()
        self.sleepers.append(lambda: once.acquire(blocking=False) and action())
        if self.ended:
            wake(self.sleepers)


class Turn:
    """An RLock for tasks: while one holds it, that task and those it starts share an inner lock."""

    def __init__(self) -> None:
        self.locks = [asyncio.Lock()]

    def lock(self) -> asyncio.Lock:
        if len(self.locks) == 1:
            return self.locks[0]
        return next((one for one in self.locks[::-1] if one in inner_locks.get()), self.locks[0])

    @asynccontextmanager
    async def within(self, seconds: float) -> AsyncIterator[bool]:
        """Yields whether it got the lock in time."""
        lock = self.lock()
        if seconds == math.inf:
            async with lock:
                yield True
            return
        entering = asyncio.create_task(lock.acquire())  # not wait_for: see `outcome`
        try:
            await asyncio.wait([entering], timeout=seconds)
            yield entering.done()
        finally:
            if not entering.cancel() and not entering.cancelled():
                lock.release()

    @asynccontextmanager
    async def hold(self) -> AsyncIterator[None]:
        async with self.lock():
            self.locks.append(inner := asyncio.Lock())
            before = inner_locks.get()
            inner_locks.set((*before, inner))
            try:
                yield
            finally:
                self.locks.remove(inner)
                inner_locks.set(before)
