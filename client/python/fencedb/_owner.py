"""Ownership of one key for the length of a with statement."""
import math
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple, Self, overload

from ._arguments import Duration, Key, seconds
from ._clock import now
from ._connection import statements as sql
from ._connection.transient_errors import refusal_in
from ._errors import FenceError
from ._hook.adapter_psycopg_pool import wrap
from ._hook.current_block import Block, Using, end_innermost, raise_instead
from ._hook.end_of_block import end_ownership
from ._lease.campaign import acquire
from ._lease.session_state import SessionState
from ._lease.states import State
from ._logger import escape
from ._runtime import Threads, Turn, run_blocking
from ._storage import oplog, values
from ._transaction.of_application import assert_on, finish_on
from ._transaction.of_owner import OwnTransaction, in_doubt
from ._transaction.ownership import Ownership

if TYPE_CHECKING:
    import psycopg

# psycopg's connect is generic in its rows, and mypy infers no type for them if the function is
# passed without being called. So whatever takes a `connect` has a second overload for these.
# A class's own type variable cannot stand for them, which its __init__ has to ignore.
type Psycopg = psycopg.Connection[tuple[Any, ...]]
type AsyncPsycopg = psycopg.AsyncConnection[tuple[Any, ...]]
LAST_CALL = 1  # seconds for which a release under max_stall waits for another call


class Entry(NamedTuple):
    """One entry of a key's log, as a named tuple.

    Attributes:
        idx: The entry's position in the log.
        epoch: The epoch at which it was written, or None if it was written without one.
        payload: The entry's content.
    """

    idx: int
    epoch: int | None
    payload: bytes


def as_bytes(payload: bytes | str, name: str = "payload") -> bytes:
    if isinstance(payload, str):
        return payload.encode()
    try:
        return bytes(memoryview(payload))
    except TypeError:
        raise TypeError(f"{name} must be bytes or a str, not {type(payload).__name__}") from None


class Base:
    _wait: float | None = None  # set if the owner has a session of its own

    @classmethod
    def _of(cls, ownership: Ownership) -> Self:
        """An owner that shares a session."""
        owner = cls.__new__(cls)
        owner._adopt(ownership)
        return owner

    def _adopt(self, ownership: Ownership) -> None:
        self._ownership, self._lease = ownership, ownership.lease
        self._turn: Any = Turn() if ownership.session.runtime.awaits else threading.RLock()
        self.namespace, self.key = ownership.lease.name
        self._blocks: list[Block] = []  # of its with statements that are open

    def __repr__(self) -> str:
        return escape(f"<{type(self).__name__} of '{self.namespace}', '{self.key}'>")

    def _acquired(self, index: int) -> Any:
        if not self._lease.me:
            raise AttributeError("the key is not acquired yet; use the owner in a with statement")
        return self._lease.me[index]

    @property
    def epoch(self) -> int:
        """The number that rises with each new owner of the key."""
        return int(self._acquired(2))

    @property
    def writer(self) -> str:
        """The secret that identifies this owner in SQL. Pass it only as a parameter. It is a plain
        str, so an error tracker can record a variable of yours that holds it."""
        return str.__str__(self._acquired(3))  # a plain str, and no Secret

    @property
    def loss(self) -> FenceError | None:
        """Why the key is no longer owned, or None. It sends nothing. The reason can be a refusal,
        or that the lease was not renewed and only a quarter of it is left."""
        return self._lease.loss()

    def progress(self) -> None:
        """Tells `max_stall` that the work goes on. It sends nothing, and any thread may call it.

        An assertion, an append and the commit of `transaction()` count as progress too. So does the
        time in `wait_for_loss` or `wait_for_stop` with a timeout."""
        self._lease.progress.restart()

    def use(self) -> Using[Self]:
        """Makes this owner current in a with statement, for `follow_owner`. Its end does not
        release the key. It raises the loss if the key is known to be lost."""
        return Using(self)

    def wrap[Pool](self, pool: Pool) -> Pool:
        """Returns a stand-in for a pool, in which every transaction asserts the key. A statement
        outside a transaction runs in a new one. It covers cursors from `cursor()` and `execute()`,
        but not one that you construct, as in `psycopg.ClientCursor(db)`.

        Args:
            pool: A pool of psycopg_pool. Anything else raises TypeError.
        """
        wrapped: Pool = wrap(self._ownership, pool)
        return wrapped

    def _begin_block(self) -> None:
        self._blocks.append(block := Block(self._ownership, self))
        block.enter()

    async def _enter(self) -> None:
        if self._wait is None:
            return self._ownership.require_key()
        if self._lease.state is not State.WAITING:
            raise RuntimeError("an owner acquires only once; create a new one")
        session = self._ownership.session
        if session.closed:  # by a wait that ran out
            session.start_afresh()
        try:
            await acquire(self._ownership, self._wait)
        except BaseException:
            await session.close()
            raise

    def _wait_limit(self, releasing: bool) -> float:
        """How long the end waits for a call of another thread or task. That of a with statement
        lets the call finish, unless the key is gone."""
        bounded = self._ownership.session.max_stall < math.inf and (releasing or self._lease.error)
        return LAST_CALL if bounded else math.inf

    async def _end(self, ending: Awaitable[object]) -> None:
        try:
            await ending
        finally:
            if self._wait is not None:
                await self._ownership.session.close()


class Owner[Connection](Base):
    """The owner of one key. Once the key is lost, every call raises that error and sends nothing.

    The end of its with statement releases the key. Owners usually come from `lead` or a `Session`.
    An owner that you construct opens its own session, with two connections, and acquires the key
    when the with statement begins.

    Args:
        connect: Returns a new psycopg 3 or sqlite3 connection each time it is called.
        namespace: The group of keys, 1 to 255 bytes. It need not be created first.
        key: The key to own, 1 to 1,024 bytes.
        lease: Seconds for which each renewal keeps other processes out, 0.1 to 86,400.
        wait: Seconds to wait for the key and for the database. None means no limit.
        max_hold: Seconds after which the lease is no longer renewed. None means no limit.
        label: Names this process to others, in up to 255 bytes. None means `host:pid`.
        max_stall: Seconds without progress after which the key is no longer renewed. None means no
            limit. `Session` has the rules.

    Attributes:
        namespace (str): The key's namespace.
        key (str): The key, as text.
    """

    @overload
    def __init__(self, connect: Callable[[], Connection], namespace: str, key: Key, *,
                 lease: Duration = ..., wait: Duration | None = ...,
                 max_hold: Duration | None = ..., label: str | None = ...,
                 max_stall: Duration | None = ...) -> None: ...

    @overload
    def __init__(self: Owner[Psycopg], connect: Callable[[], Psycopg], namespace: str, key: Key, *,
                 lease: Duration = ..., wait: Duration | None = ...,
                 max_hold: Duration | None = ..., label: str | None = ...,
                 max_stall: Duration | None = ...) -> None: ...

    def __init__(self, connect: Callable[[], Connection],  # type: ignore[misc]
                 namespace: str, key: Key, *, lease: Duration = 30, wait: Duration | None = None,
                 max_hold: Duration | None = None, label: str | None = None,
                 max_stall: Duration | None = None) -> None:
        session = SessionState(connect, Threads, lease, label, max_stall, single=True)
        self._adopt(Ownership(session, namespace, key, max_hold))
        self._wait = seconds("wait", wait)

    def __enter__(self) -> Owner[Connection]:
        run_blocking(self._enter())
        self._begin_block()
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        """Releases the key, inside the transaction given to assert_on if that is still open. If a
        takeover has ended that transaction, it raises Refused instead of the driver's error."""
        final = run_blocking(end_innermost(self._blocks, error, awaits=False))
        self._end_in_turn(lambda: end_ownership(self._ownership, final), releasing=False)
        raise_instead(final, error)

    def release(self) -> None:
        """Gives the key up now, so an open transaction cannot commit. It is safe in a signal
        handler. If the database cannot be reached, it goes on trying in the background.

        It first waits for any call or `transaction()` of this owner in another thread, however long
        that takes. With `max_stall` it waits at most a second, and then ends that call."""
        self._end_in_turn(self._ownership.give_up, releasing=True)

    def _end_in_turn(self, ending: Callable[[], Awaitable[object]], releasing: bool) -> None:
        if self._lease.is_inherited():  # the lock may be held by a thread that is gone
            return
        limit = self._wait_limit(releasing)
        in_turn = self._turn.acquire(timeout=-1 if limit == math.inf else limit)
        try:
            if not in_turn:
                run_blocking(self._ownership.give_up_in_use())
            run_blocking(self._end(ending()))
        finally:
            if in_turn:
                self._turn.release()

    def wait_for_loss(self, timeout: Duration | None = None) -> FenceError | None:
        """Waits for the key to be lost, and returns `loss`, which is None after a timeout.

        Args:
            timeout: Seconds. None means no limit. Only a wait with a limit counts as progress.
        """
        return run_blocking(self._ownership.wait_for_loss(timeout))

    def check(self) -> None:
        """Asks the database whether the key is still owned. Raises `Refused` if it is not."""
        with self._turn:
            run_blocking(self._ownership.check())

    def assert_on(self, connection: object) -> None:
        """Asserts the key in your own open transaction. Raises `Refused` if the key is lost, and
        `FenceError` if no transaction is open.

        If the key is lost or released later, your COMMIT raises the driver's error and not
        `Refused`. A successor may also evict the transaction, which terminates your connection.

        Args:
            connection: A connection of psycopg, psycopg2, sqlite3 or Django, or a connection or
                session of SQLAlchemy.
        """
        run_blocking(assert_on(self._ownership, connection))

    def finish(self, connection: object) -> None:
        """Asserts the key, and marks the run of `Session.once` as done if this transaction commits.
        Call it first in the transaction, and let that transaction's error leave the job.

        Args:
            connection: Has the job's main transaction open. `Owner.assert_on` lists the types.
        """
        run_blocking(finish_on(self._ownership, connection))

    def append(self, payload: bytes | str) -> int:
        """Appends an entry to the key's log and returns its idx. Inside `transaction()` it commits
        with the transaction. Raises `Refused` if the key is lost, and `UnknownOutcome` if the reply
        is lost and a resend gets none either.

        Args:
            payload: The entry's content. A str is stored as UTF-8.
        """
        if type(payload) is not bytes:
            payload = as_bytes(payload)
        with self._turn:
            ownership, lease = self._ownership, self._lease
            session = ownership.session
            own = getattr(session.pool.local, "connection", None)
            if (own is None or own.busy or own.db is None or lease.error or ownership.connection
                    or ownership.turns or now() >= session.renewal.due_at):
                return run_blocking(oplog.append(ownership, payload))
            # The usual case on SQLite, where the coroutines would add a sixth to the cost.
            idx = ownership.last + 1
            try:
                own.busy = True
                own.cursor.execute(sql.APPEND.sqlite, lease.me + (idx, payload)).fetchall()
                ownership.last = ownership.stored = idx
                lease.progress.restart()
            except Exception as error:
                raise ownership.noted(refusal_in(error) or session.pool.advised(error)) from None
            except BaseException as error:
                raise in_doubt(lease, error, appended=True)
            finally:
                own.busy = False
            return idx

    def read(self, from_idx: int = 0) -> Iterator[Entry]:
        """Yields the log's entries, fetching about 4 MiB at a time. Raises `FenceError` instead of
        skipping an entry, because it was trimmed or the log ends too early. The key stays owned.

        Args:
            from_idx: The lowest idx to yield. With 0, it begins at the first entry that remains.
        """
        while True:
            with self._turn:
                page = run_blocking(oplog.read_page(self._ownership, from_idx))
            if not page:
                return
            yield from map(Entry._make, page)
            from_idx = page[-1][0] + 1

    def put(self, name: str, value: bytes | str) -> None:
        """Stores a named value of the key, which its next owner gets too. Inside `transaction()` it
        commits with the transaction.

        Raises `Refused` if the key is lost, `ConnectionLost` if nothing was stored, and
        `UnknownOutcome` if the reply is lost and a resend fails too. It is safe to call again.

        Args:
            name: 1 to 255 bytes. An earlier value of this name is replaced.
            value: The content. A str is stored as UTF-8.
        """
        with self._turn:
            run_blocking(values.put(self._ownership, name, as_bytes(value, "value")))

    def get(self, name: str) -> bytes | None:
        """Returns a named value, or None if there is none. It reads from the primary, or inside
        `transaction()` in the transaction. Raises `Refused` if the key is no longer owned.

        Args:
            name: The name that was given to `Owner.put`.
        """
        with self._turn:
            return run_blocking(values.get(self._ownership, name))

    def trim(self, through_idx: int) -> int:
        """Removes the start of the log for good, and returns the number of entries removed. It
        commits and raises as `Owner.put` does.

        Args:
            through_idx: The highest idx to remove. The next append continues after the log's last
                idx, even if no entry is left.
        """
        with self._turn:
            return run_blocking(oplog.trim(self._ownership, through_idx))

    @contextmanager
    def transaction(self) -> Iterator[Connection]:
        """Yields a connection in a transaction that has asserted the key. The transaction commits
        when the with statement ends, or rolls back if the block raises.

        Raises `Refused` if the key is lost, `ConnectionLost` if the connection broke and nothing
        was stored, and `UnknownOutcome` if the commit got no reply. If the block itself has
        committed, rolled back or closed the connection, it raises a plain `FenceError`."""
        with self._turn:
            transaction = OwnTransaction(self._ownership)
            db = run_blocking(transaction.begin()).db
            try:
                yield db
            except BaseException as error:
                raise run_blocking(transaction.abort(error))
            run_blocking(transaction.commit())
