"""Many keys on a few connections."""
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, overload
from uuid import UUID

from ._arguments import Duration, Key, Tick, integer, schedule, seconds
from ._connection.secret import new_writer
from ._fleet.member import Member
from ._fleet.roster import locate
from ._handles import Handle, Leader, leading, periodic
from ._hook.current_block import Skipped
from ._join import Fleet, Shard, start
from ._lease.campaign import acquire
from ._lease.candidate import claim
from ._lease.job import Job
from ._lease.session_state import SessionState
from ._owner import Owner, Psycopg
from ._owning import Owning
from ._runtime import Threads, run_blocking
from ._skips import OnOvertaken, is_due
from ._transaction.ownership import Ownership


class Session[Connection]:
    """Owns any number of keys, and renews their leases on one thread. Threads may share it.

    It connects when its with statement begins, or at its first call. That raises `ConnectionLost`
    for a wrong address, and `SetupError` if Fence is missing or too old. The end of the with
    statement closes it. In a forked child, the session starts afresh and owns nothing.

    Args:
        connect: Returns a new psycopg 3 or sqlite3 connection each time it is called.
        lease: Seconds for which each renewal keeps other processes out, 0.1 to 86,400.
        label: Names this process to others, in up to 255 bytes. None means `host:pid`.
        max_stall: Seconds without progress after which a key is no longer renewed; at least the
            lease. The key is then lost, and its open `transaction()` is ended. `Owner.progress`
            says what counts as progress. With None, the key is kept, and a warning is logged if the
            work of a leader, a shard or a job without `max_hold` shows no progress for ten
            leases. `math.inf` keeps the key
            without that warning.
        max_connections: The most connections to PostgreSQL, at least 3. One renews, one is kept
            for calls, and calls and transactions share the rest in order of arrival. Nested
            transactions, and the two of a fleet, may exceed it. With None, all calls share the
            kept connection, and each open transaction has its own. It has no effect on SQLite.
    """

    @overload
    def __init__(self, connect: Callable[[], Connection], lease: Duration = ...,
                 label: str | None = ..., *, max_stall: Duration | None = ...,
                 max_connections: int | None = ...) -> None: ...

    @overload
    def __init__(self: Session[Psycopg], connect: Callable[[], Psycopg], lease: Duration = ...,
                 label: str | None = ..., *, max_stall: Duration | None = ...,
                 max_connections: int | None = ...) -> None: ...

    def __init__(self, connect: Callable[[], Connection],  # type: ignore[misc]
                 lease: Duration = 30, label: str | None = None, *,
                 max_stall: Duration | None = None, max_connections: int | None = None) -> None:
        self._state = SessionState(connect, Threads, lease, label, max_stall, max_connections)

    def __enter__(self) -> Session[Connection]:
        run_blocking(self._state.open())
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Stops every handle, leaves every fleet, releases every key, and closes the connections.
        Each call that is waiting for a key raises RuntimeError."""
        run_blocking(self._state.close())

    def acquire(self, namespace: str, key: Key, wait: Duration | None = None,
                max_hold: Duration | None = None) -> Owner[Connection]:
        """Waits in line for a key and returns its owner. Use the owner in a with statement, or call
        `Owner.release`.

        Once the database has answered one of its polls, the wait outlasts every error of the
        database. If `wait` ends during such an error, it raises that error. On PostgreSQL, a
        positive `wait` is exceeded by at most 2 seconds, once the session has connected.

        The session's calls for one key get it in order, except that `wait=0` tries at once.

        Args:
            namespace: The group of keys, 1 to 255 bytes. It need not be created first.
            key: The key to own, 1 to 1,024 bytes.
            wait: Seconds to wait for the key and for the database. None means no limit.
            max_hold: Seconds after which the lease is no longer renewed. None means no limit.

        Raises:
            Contended: if the key is still taken after `wait`. Without a limit on `wait`, at once if
                this thread already holds the key.
            ConnectionLost: if the database is still unreachable after `wait`. Without a limit on
                `wait`, at once if the session has never been able to connect. Also if logins are
                refused for ten leases without a break.
        """
        ownership = Ownership(self._state, namespace, key, max_hold)
        run_blocking(acquire(ownership, seconds("wait", wait)))
        return Owner._of(ownership)

    def claim(self, namespace: str, key: Key, epoch: int, max_hold: Duration | None = None,
              writer: str | UUID | None = None) -> Owner[Connection]:
        """Takes a key at an epoch that a queue or a shard assigned, and returns its owner. It does
        not wait for another owner's lease.

        Args:
            namespace: The group of keys, 1 to 255 bytes. It need not be created first.
            key: The key to own, 1 to 1,024 bytes.
            epoch: The assigned epoch.
            max_hold: Seconds after which the lease is no longer renewed. None means no limit.
            writer: The writer of the shard's executor. Pass it only for a namespace that is bound
                to shards, which accepts no other writer. Then keep one owner for each key, because
                a second would have the same epoch and writer. None generates a new writer.

        Raises:
            Refused: unless the epoch is above the key's.
        """
        writer = new_writer(writer)
        ownership = Ownership(self._state, namespace, key, max_hold)
        run_blocking(claim(ownership, integer("epoch", epoch), writer))
        return Owner._of(ownership)

    @contextmanager
    def once(self, namespace: str, key: Key, tick: Tick | None = None, wait: Duration | None = None,
             max_hold: Duration | None = None, *, min_interval: Duration | None = None,
             on_overtaken: OnOvertaken | None = None) -> Iterator[Owner[Connection] | None]:
        """Runs the block of a with statement as a scheduled job. It waits for the key as
        `Session.acquire` does, and yields the owner, or None if the job is to be skipped. It needs
        `tick`, `min_interval` or both.

        The block runs in either case, so put the work under `if owner:`. In the block of a skipped
        job, a connection of `follow_owner` refuses statements, except in `unfenced`.

        The run is done when the transaction given to `Owner.finish` commits. Without that call, it
        is done when the block ends normally, whatever errors it has caught. The few exceptions are
        in docs/reference/clients.md. A skip is logged with its reason.

        Args:
            namespace: The group of keys, 1 to 255 bytes. It need not be created first.
            key: The job's name, 1 to 1,024 bytes.
            tick: Identifies this run, usually by its date or scheduled time. The job is skipped if
                this tick or a later one is done.
            wait: Seconds to wait for the key and for the database. None means no limit.
            max_hold: Seconds after which the lease is no longer renewed. None means no limit.
            min_interval: The job is skipped if the last successful run began less than this many
                seconds ago.
            on_overtaken: Is called with the later tick, if the job is skipped because a later tick
                is done. None logs a warning instead.

        Raises:
            FenceError: if the block ends normally, but the job stays due.
        """
        job = Job(*schedule(tick, min_interval))
        ownership = Ownership(self._state, namespace, key, max_hold, job)
        if run_blocking(is_due(ownership, wait, on_overtaken)):
            with Owner[Connection]._of(ownership) as owner:
                yield owner
        else:
            with Skipped(ownership):
                yield None

    @overload
    def owning[Function: Callable[..., Any]](
            self, namespace: str, key: Key, *, wait: Duration | None = ...,
            max_hold: Duration | None = ..., min_interval: None = ..., tick: None = ...
    ) -> Callable[[Function], Function]: ...

    @overload
    def owning[**Arguments, Result](
            self, namespace: str, key: Key, *, wait: Duration | None = ...,
            max_hold: Duration | None = ..., min_interval: Duration,
            tick: Callable[[], Tick] | None = ...
    ) -> Callable[[Callable[Arguments, Result]], Callable[Arguments, Result | None]]: ...

    @overload
    def owning[**Arguments, Result](
            self, namespace: str, key: Key, *, wait: Duration | None = ...,
            max_hold: Duration | None = ..., min_interval: Duration | None = ...,
            tick: Callable[[], Tick]
    ) -> Callable[[Callable[Arguments, Result]], Callable[Arguments, Result | None]]: ...

    def owning(self, namespace: str, key: Key, *, wait: Duration | None = 0,
               max_hold: Duration | None = None, min_interval: Duration | None = None,
               tick: Callable[[], Tick] | None = None) -> Callable[[Any], Any]:
        """Returns a decorator that runs each call of a function in the block of `Session.acquire`.
        With `follow_owner`, that fences the function's queries. A call that is already inside a
        block of its key joins that owner, unless it is a job.

        With `tick` or `min_interval`, each call is a job of `Session.once`. If the key is busy or
        the job is not due, the call logs that and returns None, without running the function.

        Put it below any decorator that registers the function, such as a task's or a route's. Pass
        IDs and read inside the function, because an object that was loaded earlier may be stale.

        Args:
            namespace: The group of keys, 1 to 255 bytes. It need not be created first.
            key: A format for `str.format`, whose fields name the function's parameters, as in
                `"{order_id}"` or `"{request.user.id}"`.
            wait: Seconds to wait for the key and for the database. None means no limit.
            max_hold: Seconds after which the lease is no longer renewed. None means no limit.
            min_interval: The job is not due if the last successful run began less than this many
                seconds ago.
            tick: Is called without arguments at each call, and returns the job's tick. For a daily
                job, return today's date in a time zone that all replicas share.

        Raises:
            Contended: from a call, if the key is still taken after `wait`. For a job, only
                during the wait after a failover.
            TypeError: for a generator, an async function, a task of a queue such as Celery, a
                field that names no parameter, or a `tick` that is no function. From a call, if a
                field is no str, int, UUID, date or Decimal, nor an Enum of those.
        """
        return Owning(self._state, namespace, key, wait, max_hold, min_interval, tick).decorate

    def leader(self, namespace: str, key: Key,
               work: Callable[[Owner[Connection]], object] | None = None) -> Leader[Connection]:
        """Returns a handle that campaigns for a key in the background, and again after each loss.
        Use it in a with statement, or call `Handle.start`.

        Args:
            namespace: The group of keys, 1 to 255 bytes. It need not be created first.
            key: The key to own, 1 to 1,024 bytes.
            work: Is called with the owner at the start of each term. If it returns, the term goes
                on. If it raises, the key is released. It must end when the key is lost.
        """
        return Leader(leading(self._state, namespace, key, work))

    def every(self, namespace: str, key: Key, period: Duration,
              work: Callable[[Owner[Connection], int], object], *,
              max_hold: Duration | None = None) -> Handle:
        """Returns a handle that runs a job once in each period, in one of the processes that have
        such a handle. Use it in a with statement, or call `Handle.start`.

        Only the present period's job runs, also at the start. A failed run is retried until the
        period ends, after a pause that doubles each time, up to an hour. That repeats what it had
        committed, unless it has called `Owner.finish`.

        A run that goes on for a lease after it has lost its key is abandoned, and later runs go on.
        With three such runs alive, the handle waits for one to end, and `Handle.is_stuck` is true.

        Args:
            namespace: The group of keys, 1 to 255 bytes. It need not be created first.
            key: The job's name, 1 to 1,024 bytes.
            period: Whole seconds. Periods count from 1970 by the database's clock, so those of
                `"1d"` begin at midnight UTC.
            work: Is called with the owner and the tick: the period's start in Unix seconds.
            max_hold: Seconds after which a run's lease is no longer renewed. None means no limit.
        """
        return Handle(periodic(self._state, namespace, key, period, work, max_hold))

    def join(self, namespace: str, shards: int,
             work: Callable[[Shard[Connection]], object] | None = None, drain: Duration = 10,
             warmup: Duration = 10) -> Fleet[Connection]:
        """Makes this process a member of a fleet: the processes that divide a namespace's shards
        among themselves. It returns after one read, and balances in the background.

        If the database is unreachable, it logs that, and returns a fleet without shards that keeps
        trying. If an error below then occurs later, `Fleet.wait` raises it. Once the database has
        answered one of its campaigns, the member outlasts every other error of the database.

        With `max_stall`, a shard whose work or admissions stall is lost, and is taken again after
        its drain. If the shard stalls again while its earlier work still runs, the member leaves
        the fleet, and `Fleet.wait` raises `Refused`.

        Args:
            namespace: The fleet's name, 1 to 255 bytes. Use this namespace for nothing else.
            shards: The number of shards, 1 to 4,096. All members must use the same number.
            work: Is called on a new thread with each shard that the member gains. If it raises, the
                error is logged, and the shard is taken again after a pause that doubles with each
                failure in a row.
            drain: Seconds for which a stopping shard waits for its work and admissions to end. The
                shard is then released, and its open transaction is cancelled.
            warmup: Seconds for which a new process takes no shard. The wait ends early if a member
                leaves, or if no shard is taken.

        Raises:
            ConnectionLost: if the session's first login is refused, or later ones for ten leases
                without a break.
            SetupError: if the oldest member has another number of shards, the database's Fence is
                missing or too old, or Citus distributes the database.
        """
        member = Member(self._state, namespace, shards, work, drain, warmup, Shard._of_held)
        run_blocking(start(member))
        return Fleet(member)

    def locate(self, namespace: str, shards: int, key: Key) -> str | None:
        """Returns the label of the member that owns the key's shard, or None if the shard has no
        owner. It sends one query, and the caller need not be a member.

        Args:
            namespace: The fleet's name.
            shards: The fleet's number of shards.
            key: The key to look for.

        Raises:
            SetupError: if the fleet has another number of shards.
        """
        return run_blocking(locate(self._state, namespace, shards, key))
