"""Keeps a process from waiting for a lease of its own. A caller is a thread or a task."""
from contextvars import ContextVar

from .._connection import statements as sql
from .._connection.transient_errors import ignoring_database_errors
from .candidate import Candidate
from .release_queue import release_of
from .session_state import all_sessions, left_open

# The owners whose blocks have ended in this context while a hooked transaction was open.
outlasted: ContextVar[tuple[Candidate, ...]] = ContextVar("fencedb_outlasted", default=())
IN_TRANSACTION = "the caller's open transaction holds it until it ends"


class OwnTraces:
    def __init__(self, candidate: Candidate, caller: object, endless: bool) -> None:
        self.pool, self.releases = candidate.session.pool, candidate.session.releases
        self.name, self.caller, self.endless = candidate.lease.name, caller, endless

    def deadlock(self) -> str | None:
        """Why the caller must not wait, if the key is taken."""
        if self.endless and self.is_held_by_caller():
            return "this thread or task already holds it"
        return IN_TRANSACTION if self.is_outlasted_by_caller() else None

    def is_held_by_caller(self) -> bool:
        """A guess: a pool's thread may have acquired the key for another request."""
        return any(one.name == self.name and one.holder == self.caller and not one.loss()
                   for session in all_sessions() if session.pool.place == self.pool.place
                   for one in list(session.renewal.leases))

    def is_outlasted_by_caller(self) -> bool:
        return any(one.outlasted_in and one.lease.name == self.name
                   and one.lease.holder == self.caller
                   and one.session.pool.place == self.pool.place for one in outlasted.get())

    async def is_left_open_by_caller(self) -> bool:
        left = left_open.get((self.pool.place, *self.name))
        return bool(self.endless and left and left[0] == self.caller and not await self.clear())

    async def clear(self) -> bool:
        """Ends the leases that this process meant to end. False if it would wait for ever, for a
        transaction of the caller."""
        releases = self.releases
        for message in list(releases.pending):
            if message.name == self.name:
                with ignoring_database_errors():
                    await releases.send(message)
                releases.start()
        if not (left := left_open.get(where := (self.pool.place, *self.name))):
            return True
        holder, xid, me = left
        status = None if xid else "aborted"  # on SQLite, the release waits for the transaction
        if xid:
            # The poll will meet the same outage, or the ID is another server's.
            with ignoring_database_errors():
                status, = await self.pool.ask(sql.STATUS, xid)
        if status == "in progress" and self.endless and holder == self.caller:
            return False
        if status == "committed" or status == "aborted" and await releases.submit(release_of(me)):
            left_open.pop(where, None)
        return True
