"""The logic of an owner, written once as coroutines. _owner.py runs it with or without asyncio."""
from __future__ import annotations

import json
import logging
import math
import sys
import time
from functools import partial
from typing import Any, Awaitable, Callable
from uuid import UUID

from ._errors import (Conflict, ConnectionLost, Contended, FenceError, Refused, Unconfirmed,
                      UnknownOutcome)
from ._session import ACQUIRE, APPEND, ASSERT, CHECK, RELEASE, RENEW, Session

log = logging.getLogger("fencedb")
DAY = 86400  # the longest lease, and the longest wait of one call
now: Callable[[], float] = time.monotonic
if sys.platform == "linux":
    # CLOCK_BOOTTIME also counts a suspension of the machine. Some builds of Python lack its name.
    now = partial(time.clock_gettime, getattr(time, "CLOCK_BOOTTIME", 7))


class Lease:
    epoch: int
    writer: str  # a secret: pass it only as a parameter
    _lost: Any  # an Event that is set together with _loss

    def __init__(self, session: Session, namespace: str, key: str | int | UUID, lease: float,
                 wait: float | None) -> None:
        if isinstance(key, bool) or not isinstance(key, (str, int, UUID)):
            raise TypeError(f"key must be a str, an int or a UUID, not {type(key).__name__}")
        if not 0.1 <= lease <= DAY:
            raise ValueError(f"lease must be 0.1 to {DAY} seconds, not {lease}")
        if wait is not None and not wait >= 0:
            raise ValueError(f"wait must be None or at least 0 seconds, not {wait}")
        self.namespace, self.key = namespace, str(key)
        self._session, self._lease, self._wait = session, lease, math.inf if wait is None else wait
        self._me: tuple[Any, ...] = ()  # namespace, key, epoch and writer, while they are ours
        self._last = 0
        self._last_at_begin: int | None = None  # None outside a transaction
        self._renew_at = self._lost_at = math.inf
        self._loss: FenceError | None = None

    def __repr__(self) -> str:
        return f"<{type(self).__name__} of {self.namespace!r}, {self.key!r}>"

    async def _pause(self, seconds: float) -> None:
        """Sleeps, but wakes when the key is lost."""
        raise NotImplementedError

    # ---- the lease -------------------------------------------------------------------------

    @property
    def loss(self) -> FenceError | None:
        """Why the key is no longer owned, or None. It sends nothing. Besides a refusal, the reason
        can be that renewals have failed until only a quarter of the lease is left."""
        if self._loss is None and now() >= self._lost_at:
            self._latch(Refused("the lease was not renewed in time and may expire"))
        return self._loss

    def _latch(self, error: FenceError) -> FenceError:
        if self._loss is None:
            self._loss = error
            self._lost.set()
        return error

    async def _wait_for_loss(self, timeout: float | None) -> FenceError | None:
        end = math.inf if timeout is None else now() + timeout
        while not self.loss and now() < end:
            # At most a second, because timers stand still while the machine is suspended.
            await self._pause(min(min(end, self._lost_at) - now(), 1))
        return self.loss

    async def _acquire(self) -> None:
        if self._me or self._loss:
            raise RuntimeError("an owner acquires only once; create a new one")
        end = now() + self._wait
        try:
            await self._session.run("")  # a wrong address fails now, not after the wait
            while not await self._try_acquire(end):
                await self._pause(0.05)
        except BaseException:
            await self._session.close()
            raise

    async def _try_acquire(self, end: float) -> bool:
        # Python handles no signal during a call of SQLite, so Ctrl-C needs short waits there.
        wait = min(max(end - now(), 0), 1 if self._session.sqlite else DAY)
        sent, owner = now(), None
        try:
            rows = await self._session.run(ACQUIRE, (
                self.namespace, self.key, round(self._lease * 1000), math.ceil(wait * 1000)))
            owner = json.loads(rows[0][0])
            me = self.namespace, self.key, int(owner["epoch"]), owner["writer"]
            if now() - sent < self._lease / 3:
                self._count_from(sent)
            else:  # the lease began at an unknown moment of the wait
                await self._renew(self._session, me)
        except Exception as error:
            # After the server's statement_timeout or lock_timeout, the last call does not wait.
            if wait and getattr(error, "sqlstate", "") in ("57014", "55P03"):
                return False
            if now() < end and (isinstance(error, (Contended, ConnectionLost))
                                or owner and isinstance(error, Refused)
                                or self._session.sqlite and "is locked" in str(error)):
                return False
            if isinstance(error, Unconfirmed):
                raise UnknownOutcome(str(error)) from None
            raise
        self._me, self._last = me, int(owner["last"] or 0)
        self.epoch, self.writer = me[2:]
        return True

    def _count_from(self, sent: float) -> None:
        # Two renewals can overlap, and the one that was sent first can return last.
        if self._lost_at == math.inf or sent + self._lease * 3 / 4 > self._lost_at:
            self._renew_at, self._lost_at = sent + self._lease / 3, sent + self._lease * 3 / 4

    async def _renew(self, session: Session, me: tuple[Any, ...]) -> None:
        sent = now()
        await session.run(RENEW, (*me, round(self._lease * 1000)))
        self._count_from(sent)

    async def _try_renew(self, session: Session, me: tuple[Any, ...]) -> bool:
        try:
            await self._renew(session, me)
            return True
        except Refused as refusal:
            self._latch(refusal)
        except Exception as error:
            log.warning("%r could not renew its lease: %s", self, error)
            self._renew_at = now() + min(self._lease / 20, 2)
        return False

    async def _renew_between_writes(self) -> None:
        """SQLite's lock has no queue, so a busy owner would lock out its other connection."""
        if self._session.sqlite and self._last_at_begin is None and not self.loss:
            await self._try_renew(self._session, self._me)

    async def _keep(self) -> None:
        """Renews on a connection of its own, so that a long transaction cannot delay it."""
        session, me = Session(self._session.connect, self._session.awaits, self._session), self._me
        try:
            while not await self._wait_for_loss(self._renew_at - now()):
                if now() >= self._renew_at and not await self._try_renew(session, me):
                    await session.close()  # it may lead to a former primary
        finally:
            await session.close()

    async def _release(self) -> None:
        if self._last_at_begin is not None:
            raise RuntimeError("cannot release the key inside its transaction")
        self._latch(Refused("the key was released"))
        me, self._me = self._me, ()
        try:
            if me:
                await self._twice(lambda: self._session.run(RELEASE, me))
        except Exception as error:
            log.warning("%r could not release its key: %s", self, error)
        finally:
            await self._session.close()

    # ---- calls as the owner ----------------------------------------------------------------

    def _require_key(self) -> None:
        if loss := self.loss:
            raise loss.with_traceback(None)
        if not self._me:
            raise RuntimeError("the key is not acquired yet; use the owner in a with statement")

    async def _call(self, sql: str, values: tuple[Any, ...]) -> Any:
        self._require_key()
        if self._last_at_begin is not None:
            self._session.require_transaction()  # or the call would commit by itself
        try:
            return await self._session.run(sql, values)
        except FenceError as error:
            raise self._noted(error)

    def _noted(self, error: Exception) -> Exception:
        return self._latch(error) if isinstance(error, (Refused, Conflict)) else error

    async def _twice(self, call: Callable[[], Awaitable[Any]]) -> Any:
        """An idle connection may have been closed unnoticed, so a new one gets a chance."""
        try:
            return await call()
        except ConnectionLost:
            pass
        return await call()

    async def _query(self, sql: str, values: tuple[Any, ...]) -> Any:
        return await self._twice(lambda: self._call(sql, values))

    async def _append(self, payload: bytes | str) -> int:
        if now() >= self._renew_at:
            await self._renew_between_writes()
        if self._session.db is None and self._last_at_begin is None:
            self._require_key()
            await self._session.run("")  # a failure to connect leaves no doubt about the entry
        idx = self._last + 1
        values = self._me + (idx, payload.encode() if isinstance(payload, str) else payload)
        try:
            await self._call(APPEND, values)
        except ConnectionLost:
            if self._last_at_begin is not None:
                raise
            try:
                await self._call(APPEND, values)  # the database stores a repeat only once
            except BaseException as error:
                raise self._in_doubt(error, appended=True) from None
        except BaseException as error:
            raise error if isinstance(error, Exception) else self._in_doubt(error, appended=True)
        self._last = idx
        return idx

    def _in_doubt(self, error: BaseException, appended: bool) -> BaseException:
        """What to raise if a commit got no reply, and `error` followed."""
        if isinstance(error, Refused):
            refusal = Refused(str(error), error.code, error.detail)
            refusal.in_doubt = True
            return refusal
        unknown = UnknownOutcome("the commit was not confirmed, so it may or may not have happened")
        if appended:  # the log's end is unknown, and the next append could pass for a repeat
            self._latch(unknown)
        return unknown if isinstance(error, Exception) else error

    # ---- transactions ----------------------------------------------------------------------

    async def _begin(self) -> Any:
        if self._last_at_begin is not None:
            raise RuntimeError("transactions of one owner cannot be nested; use a savepoint")
        if now() >= self._renew_at:
            await self._renew_between_writes()
        self._require_key()
        await self._twice(self._session.begin)
        self._last_at_begin = self._last
        try:
            await self._call(ASSERT, self._me)
        except BaseException as error:
            raise await self._abort(error)
        return self._session.db

    async def _commit(self) -> None:
        sent = False
        try:
            self._require_key()
            self._session.require_transaction()
            sent = True
            if not await self._session.commit():
                await self._session.run(CHECK, self._me)
                raise FenceError("the transaction was rolled back after an ignored error")
        except BaseException as error:
            raise await self._abort(error, sent)
        self._last_at_begin = None

    async def _abort(self, error: BaseException, committing: bool = False) -> BaseException:
        """Rolls the transaction back, and returns what to raise for the error that ended it."""
        assert self._last_at_begin is not None
        appended = self._last != self._last_at_begin
        self._last, self._last_at_begin = self._last_at_begin, None
        if not isinstance(error, Exception):
            await self._session.close()
            return self._in_doubt(error, appended) if committing else error
        error = self._session.convert(error)
        if isinstance(error, FenceError):  # the driver's error can quote a line of COPY
            error.__suppress_context__ = True
        await self._session.roll_back()
        if isinstance(error, ConnectionLost):  # the usual cause is eviction by a successor
            try:
                await self._query(CHECK, self._me)
            except Exception as failure:
                error = failure if isinstance(failure, Refused) else error
            return self._in_doubt(error, appended) if committing else error
        if isinstance(error, Refused) and self._me[:2] == (error.detail.get("namespace"),
                                                           error.detail.get("key")):
            self._latch(error)
        return error
