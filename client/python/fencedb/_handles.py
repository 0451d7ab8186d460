"""A leader and a periodic job that run in the background of a web server."""
import atexit
import inspect
from collections.abc import Callable, Generator
from contextlib import suppress
from typing import Any, Self

from ._arguments import Duration, Key, key_text, seconds, short_text
from ._async_owner import AsyncOwner
from ._background import STOP_TIMEOUT, WRONG_WORK, Background, Leading
from ._current import require_function
from ._errors import Refused
from ._fork import notice_fork
from ._hook.current_block import Using
from ._lease.session_state import SessionState, all_sessions
from ._logger import describe
from ._owner import Owner
from ._owning import signature_of
from ._periodic import Periodic
from ._runtime import run_blocking

Create = Callable[[], Background]


@atexit.register
def stop_threads() -> None:
    """Python ends their threads without a release, and a WSGI application has no other hook."""
    notice_fork()
    for session in all_sessions():
        if not session.runtime.awaits:
            run_blocking(session.leave_all(session.handles))


def checked_name(namespace: str, key: Key) -> tuple[str, str]:
    """The database would object only in the background."""
    return short_text("namespace", namespace), short_text("key", key_text(key), 1024)


def check_work(session: SessionState, work: Any, *parameters: str) -> None:
    require_function("work", work)
    if inspect.iscoroutinefunction(work) and not session.runtime.awaits:
        raise TypeError(WRONG_WORK)
    try:
        with suppress(ValueError):  # a built-in function may have no signature
            signature_of(work, follow_wrapped=False).bind(*parameters)
    except TypeError:
        raise TypeError(f"work must take the arguments ({', '.join(parameters)})") from None


def leading(session: SessionState, namespace: str, key: Key, work: Any) -> Create:
    name = checked_name(namespace, key)
    if work is not None:
        check_work(session, work, "owner")
    return lambda: Leading(session, name, work)


def periodic(session: SessionState, namespace: str, key: Key, period: Duration, work: Any,
             max_hold: Duration | None) -> Create:
    name, hold = checked_name(namespace, key), seconds("max_hold", max_hold)
    if not (length := round(seconds("period", period), 6)).is_integer() or length < 1:
        raise ValueError(f"period must be a whole number of seconds, at least 1, not {period}")
    check_work(session, work, "owner", "tick")
    return lambda: Periodic(session, name, work, int(length), hold)


class BaseHandle:
    def __init__(self, create: Create) -> None:
        self._create, self._background = create, create()

    def start(self) -> Self:
        """Starts the handle, unless it runs already, and returns it at once. Call it in the process
        that is to do the work: a forked child does not inherit a running handle."""
        background = self._background
        if not background.session.runs(background) or background.is_stopping():
            self._background = self._create()
            self._background.start()
        return self

    @property
    def is_stuck(self) -> bool:
        """Whether work that does not end keeps this handle from campaigning. Only the end of that
        work or a restart helps, so let a liveness check fail while it is true.

        A leader is stuck if its work goes on long after its key was lost. A periodic job is stuck
        while three of its abandoned runs are alive."""
        return self._background.is_stuck()


class Handle(BaseHandle):
    """Work on a thread of its own, from `Session.every` or `Session.leader`. Its with statement
    starts and stops it. It also stops when its session closes, and when Python exits normally.

    It logs each error, pauses, and tries again. It installs no signal handler. If the process uses
    Django, it closes old connections before and after the work."""

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self, timeout: Duration | None = STOP_TIMEOUT) -> None:
        """Waits for the work to end, and releases the key. A job's run goes on meanwhile. A
        leader's `wait_for_loss` returns, and its further calls raise `Refused`.

        Args:
            timeout: Seconds after which the key is released although the work still runs. None
                means no limit.
        """
        run_blocking(self._background.leave(seconds("timeout", timeout)))


class AsyncHandle(BaseHandle):
    """`Handle` for asyncio, where the work is a task. Use it in `async with`, or await it to start
    it."""

    def __await__(self) -> Generator[Any, None, Self]:
        yield from ()
        return self.start()

    async def __aenter__(self) -> Self:
        return self.start()

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    async def stop(self, timeout: Duration | None = STOP_TIMEOUT) -> None:
        """`Handle.stop` for asyncio. A leader's work is cancelled at once, and a job's run after
        `timeout`."""
        await self._background.leave(seconds("timeout", timeout))


class BaseLeader[Kind](BaseHandle):
    def _owner(self) -> Any:
        owner = self._background.owner
        return owner if owner and not owner.loss and not self._background.is_stopping() else None

    @property
    def is_leader(self) -> bool:
        """Whether this process believes that it leads. It fences nothing, so write inside `use`."""
        return self._owner() is not None

    @property
    def epoch(self) -> int | None:
        """The epoch of the present term, or None unless this process leads."""
        return owner.epoch if (owner := self._owner()) else None

    def use(self) -> Using[Kind]:
        """Makes the leader's owner current in a with statement, as `Owner.use` does.

        Raises:
            Refused: unless this process leads.
        """
        if not (owner := self._owner()):
            raise Refused(f"this process is not the leader of {describe(*self._background.name)}")
        return Using(owner)


class Leader[Connection](BaseLeader[Owner[Connection]], Handle):
    """A leader that shares a session, from `Session.leader`."""


class AsyncLeader[Connection](BaseLeader[AsyncOwner[Connection]], AsyncHandle):
    """`Leader` for asyncio."""
