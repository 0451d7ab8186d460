"""The logic of an owner. _owner.py runs it with or without asyncio."""
from __future__ import annotations

import math
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Callable
from uuid import uuid4

from . import _sql as sql
from ._arguments import Duration, Key, key_text, seconds, text
from ._errors import (Conflict, ConnectionLost, FenceError, Refused, UnknownOutcome, is_disconnect,
                      is_locked, refusal_in)
from ._joined import Joined, join
from ._keeper import as_json
from ._link import Link
from ._links import twice, writing
from ._runtime import log, now, wake
from ._sql import Sql

if TYPE_CHECKING:
    from ._core import Core

TICK, MARK = "fence.tick", "fence.tick.run"
IGNORED = "the transaction was rolled back after an ignored error"
ROLLED_BACK = "the job's last transaction was rolled back, perhaps after an ignored error"
UNFINISHED = "the transaction given to finish was rolled back; a retry must call finish again"
OUTDATED = ("the SQLite file is locked, or has changed since this transaction first read it;"
            " acquire the key before the transaction begins, and assert it before any read")
# The latest keys that were released inside a transaction of the application, which may still be
# open or roll back. Maps database, namespace and key to the holder, transaction ID and owner.
left_open: dict[tuple[Any, ...], tuple[object, int, tuple[Any, ...]]] = {}


def in_doubt(refusal: FenceError) -> Refused:
    copy = Refused(str(refusal), refusal.code, refusal.detail)
    copy.in_doubt = True
    return copy


class Lease:
    epoch: int
    writer: str  # a secret: pass it only as a parameter
    _renew_at: float
    _lost_at: float

    def _prepare(self, core: Core, namespace: str, key: Key, max_hold: Duration | None = None,
                 tick: int | None = None) -> None:
        self.namespace, self.key = text("namespace", namespace), key_text(key)
        self._core, self._links, self._tick = core, core.links, tick
        self._max_hold = seconds("max_hold", max_hold)
        self._me: tuple[Any, ...] = ()  # namespace, key, epoch and writer, once it is acquired
        self._holder: object = None  # the thread or task that acquired it
        self._renew_at = self._lost_at = self._held_until = math.inf
        self._loss: FenceError | None = None
        self._sleepers: list[Callable[[], object]] = []
        self._given_up = self._finished = self._wrapped = False
        self._last = self._last_at_begin = 0
        self._link: Link | None = None  # of its own open transaction
        self._joined: list[Joined] = []  # the application's last transaction, and any still open
        self._committed = True  # whether the last of its own or wrapped transactions did

    def __repr__(self) -> str:
        return f"<{type(self).__name__} of {self.namespace!r}, {self.key!r}>"

    # ---- the lease -------------------------------------------------------------------------

    def _own(self, me: tuple[Any, ...], last: int, sent: float) -> None:
        self._me, self._last, self._holder = me, last, self._core.runtime.me()
        self.epoch, self.writer = me[2:]
        self._held_until = now() + self._max_hold
        self._count_from(sent)
        self._core.keeper.add(self)

    def _count_from(self, sent: float) -> None:
        # Two renewals can overlap, and the one that was sent first can return last.
        lease = self._core.lease
        if self._lost_at == math.inf or sent + lease * 3 / 4 > self._lost_at:
            self._renew_at, self._lost_at = sent + lease / 3, sent + lease * 3 / 4

    def _may_renew(self) -> bool:
        if now() >= self._held_until:
            self._renew_at = math.inf
        return self._renew_at < math.inf

    @property
    def loss(self) -> FenceError | None:
        """Why the key is no longer owned, or None. It sends nothing. Besides a refusal, the reason
        can be that the lease was not renewed, so that only a quarter of it is left."""
        if self._loss is None and now() >= self._lost_at:
            reason = "the lease was not renewed in time and may expire"
            if self._renew_at == math.inf:
                reason = "the key was held for longer than max_hold"
            elif self._links.sqlite:
                reason += "; a long write transaction may have locked the SQLite file"
            self._latch(Refused(reason), cut=True)
        return self._loss

    def _latch(self, error: FenceError, cut: bool = False) -> FenceError:
        """`cut` also ends the owner's transaction, in which a statement may hang."""
        if self._loss is None:
            self._loss = error
            if not self._given_up:
                log.warning("%s lost key %r in namespace %r: %s", self._core.label, self.key,
                            self.namespace, error)
            if cut and (link := self._link):
                link.cut()
            wake(self._sleepers)
        return error

    async def _wait_for_loss(self, timeout: Duration | None) -> FenceError | None:
        overdue = isinstance(timeout, (int, float)) and timeout < 0
        end = now() + (0 if overdue else seconds("timeout", timeout))
        while not self.loss and now() < end:
            # At most a second, because timers stand still while the machine is suspended.
            await self._core.runtime.sleep(min(min(end, self._lost_at) - now(), 1), self._sleepers,
                                           self._is_lost)
        return self.loss

    def _is_lost(self) -> bool:
        return self.loss is not None

    def _stop_owning(self) -> bool:
        """Returns whether the database may still count this owner."""
        had_it = bool(self._me) and not self._given_up
        self._given_up = True
        self._latch(Refused("the key was released"))
        self._core.keeper.owners.discard(self)
        return had_it and self._loss is not None and self._loss.code not in ("ZF001", "ZF003")

    async def _give_up(self, at_once: bool = True) -> bool:
        """False if the release was left to the background."""
        if self._core.forked or not self._stop_owning():
            return True
        return await self._core.keeper.resign(self._me, at_once)

    # ---- calls as the owner ----------------------------------------------------------------

    def _require_key(self) -> None:
        if loss := self.loss:
            raise loss.with_traceback(None)
        if not self._me:
            raise RuntimeError("the key is not acquired yet; use the owner in a with statement")

    def _require_transaction(self, link: Link) -> None:
        if link.is_broken():
            raise ConnectionLost("the connection of this transaction broke")
        if not link.in_transaction():
            raise FenceError("the transaction has already ended; do not commit it, roll it back"
                             " or ignore its errors")

    def _noted(self, error: Exception) -> Exception:
        return self._latch(error) if isinstance(error, (Refused, Conflict)) else error

    async def _call(self, query: Sql, values: tuple[Any, ...]) -> Any:
        """Runs in the owner's transaction, if it has one."""
        self._require_key()
        try:
            if link := self._link:
                self._require_transaction(link)  # or the call would commit by itself
                return await link.run(query, values, self._links.patience)
            return await twice(lambda: self._links.call(query, values, give_up=self._is_lost))
        except FenceError as error:
            raise self._loss if self._loss and is_disconnect(error) else self._noted(error)

    async def _append(self, payload: bytes) -> int:
        links, idx = self._links, self._last + 1
        values = self._me + (idx, payload)
        if self._link:
            await self._call(sql.APPEND, values)
            self._last = idx
            return idx
        if links.sqlite:
            await self._core.make_way()
        self._require_key()
        try:  # a failure to connect leaves no doubt about the entry
            link = await links.take(links.patience, self._is_lost)
        except ConnectionLost as error:
            raise self._loss or error
        try:
            try:
                await links.run(link, sql.APPEND, values, links.patience, self._is_lost)
            finally:
                await links.give(link)
        except ConnectionLost:
            try:
                self._require_key()  # the database stores a repeat only once
                await links.call(sql.APPEND, values, give_up=self._is_lost)
            except BaseException as error:
                raise self._in_doubt(error, appended=True) from None
        except Exception as error:
            raise self._noted(error)
        except BaseException as error:
            raise self._in_doubt(error, appended=True)
        self._last = idx
        return idx

    def _in_doubt(self, error: BaseException, appended: bool) -> BaseException:
        """What to raise if a commit got no reply, and `error` followed."""
        if isinstance(error, Refused):
            return in_doubt(self._latch(error))
        unknown = UnknownOutcome("the commit was not confirmed, so it may or may not have happened")
        if appended:  # the log's end is unknown, and the next append could pass for a repeat
            self._latch(unknown)
        return unknown if isinstance(error, Exception) else error

    async def _explain(self, error: Exception) -> Exception:
        """The refusal behind an error of a transaction that asserted the key, or that error."""
        if refusal := refusal_in(error):
            refusal.__suppress_context__ = True  # the driver's error can quote a line of COPY
            error = refusal
        if isinstance(error, Refused) and self._me[:2] == (error.detail.get("namespace"),
                                                           error.detail.get("key")):
            self._latch(error)
        elif is_disconnect(error) or isinstance(error, ConnectionError):
            # The usual cause is eviction. Unlike a check, a renewal waits for the evictor's commit.
            try:
                self._require_key()
                await twice(lambda: self._links.call(sql.RENEW, (*self._me, 100), 0, self._is_lost))
            except Exception as failure:
                self._noted(failure)
            if isinstance(self._loss, Refused):
                return self._loss
        return error

    # ---- its own transactions --------------------------------------------------------------

    async def _begin(self) -> Any:
        if self._link:
            raise RuntimeError("transactions of one owner cannot be nested; use a savepoint")
        links = self._links

        async def begin() -> Link:
            self._require_key()
            link = await links.take(links.patience, self._is_lost, lend=True)
            try:
                await links.run(link, sql.begin(link.db), (), links.patience, self._is_lost)
            except BaseException:
                await links.give(link)
                raise
            return link
        self._committed = False
        await self._core.make_way()
        try:
            link = self._link = await twice(begin)
        except ConnectionLost as error:
            raise self._loss or error
        self._last_at_begin = self._last
        if links.sqlite:
            vars(writing)[links.place] = lambda: link.lent
        try:
            await self._call(sql.ASSERT, self._me)
        except BaseException as error:
            raise await self._abort(error)
        return link.db

    async def _commit(self) -> None:
        link, sent = self._link, False
        assert link
        try:
            self._require_key()
            self._require_transaction(link)
            sent = True
            if not await link.commit(max(self._links.patience, self._core.lease), self._is_lost):
                sent = False
                await link.run(sql.CHECK, self._me, self._links.patience)
                raise FenceError(IGNORED)
        except BaseException as error:
            raise await self._abort(error, sent)
        self._link, self._committed = None, True
        await self._links.give(link)

    async def _abort(self, error: BaseException, committing: bool = False) -> BaseException:
        """Rolls the transaction back, and returns what to raise for the error that ended it."""
        link, appended = self._link, self._last != self._last_at_begin
        assert link
        if self._core.forked:
            return error
        self._link, self._last, self._committed = None, self._last_at_begin, False
        broke = link.is_broken() and is_disconnect(error)
        try:
            # After a refused COMMIT there is none, and the server would log a warning.
            if isinstance(error, Exception) and not link.is_broken() and link.in_transaction():
                with suppress(Exception):
                    await link.run(sql.ROLLBACK, (), self._links.patience, self._is_lost)
        finally:
            if link.is_broken() or link.in_transaction():
                await link.close()
            await self._links.give(link)
        if not isinstance(error, Exception):
            return self._in_doubt(error, appended) if committing else error
        if broke and not isinstance(error, FenceError):
            error = ConnectionLost(f"no connection to the database: {error}")
        error = await self._explain(error)
        return self._in_doubt(error, appended) if committing and broke else error

    # ---- the application's transactions, and the end of the block ----------------------------

    async def _run_in(self, joined: Joined, query: Sql, *values: object) -> Any:
        try:
            return await joined.run(query, *values)
        except Exception as error:
            explained: Exception = FenceError(OUTDATED)
            if joined.sqlite and str(error).startswith(("ZF001", "ZF002", "ZF003", "ZF004")):
                await self._call(sql.CHECK, self._me)  # the snapshot may be older than the owner
            elif not is_locked(error) and (explained := await self._explain(error)) is error:
                raise
        raise explained

    async def _assert_on(self, connection: object) -> Joined:
        self._require_key()
        joined = await join(connection, self._core.runtime.awaits)
        if joined.sqlite != self._links.sqlite:
            raise TypeError("the connection must lead to the database that the key is in")
        self._joined = [one for one in self._joined
                        if one.db is not joined.db and one.may_be_open()]
        self._joined.append(joined)
        if joined.sqlite:
            # This asserts too. As a write, it keeps renewals from outdating the snapshot.
            keeper = self._core.keeper
            await self._run_in(joined, sql.RENEW, *self._me,
                               keeper.lease_ms if self._may_renew() else 100)
            if now() >= keeper.due_at:  # busy transactions may be keeping the renewals out
                with suppress(Exception):
                    await joined.run(sql.RENEW_MANY, as_json(keeper.due()), keeper.lease_ms)
            vars(writing)[self._links.place] = joined.may_be_open
        else:
            joined.xid = await self._run_in(joined, sql.JOIN, *self._me)
        if self._tick is not None:
            joined.mark = uuid4().hex
            await (self._run_in(joined, sql.PUT, *self._me, MARK, joined.mark) if joined.sqlite
                   else self._run_in(joined, sql.MARK, joined.mark))
        return joined

    async def _finish(self, connection: object) -> None:
        if self._tick is None:
            raise RuntimeError("only an owner from session.once has a tick to finish")
        await self._mark_tick(await self._assert_on(connection))
        self._finished = True

    async def _mark_tick(self, joined: Joined) -> None:
        await self._run_in(joined, sql.PUT, *self._me, TICK, str(self._tick))
        if joined.sqlite:
            await self._run_in(joined, sql.REMOVE, *self._me, MARK)

    async def _value(self, name: str, joined: Joined | None = None) -> str:
        if joined:
            return bytes(await self._run_in(joined, sql.VALUE, *self._me[:2], name) or b"").decode()
        rows = await self._links.ask(sql.VALUE, self.namespace, self.key, name)
        return str(rows[0][0].decode(errors="replace")) if rows else ""

    async def _is_done(self, joined: Joined | None = None) -> bool:
        if self._tick is None or not (last := await self._value(TICK, joined)):
            return False
        try:
            return int(last) >= self._tick
        except ValueError:
            raise FenceError(f"the value {TICK} of key {self.key!r} is no integer") from None

    async def _status(self, joined: Joined) -> str:
        return str((await self._links.ask(sql.STATUS, joined.xid))[0][0])

    async def _work_stands(self, inside: Joined | None) -> bool:
        """Whether the last transactions have committed, or are `inside` and not rolled back."""
        if not (self._committed and self._joined):
            return self._committed
        last = self._joined[-1]
        if not last.mark:  # its assertion failed
            return False
        if last.sqlite:
            return await self._value(MARK, inside) == last.mark
        if last is inside:
            return last.mark in (await self._run_in(last, sql.MARKS) or "")
        return await self._status(last) == "committed"

    async def _conclude(self) -> None:
        """The normal end of the block."""
        still_open = [one for one in self._joined if one.may_be_open() and (
            one.sqlite or one.xid and await self._status(one) == "in progress")]
        if len(still_open) > 1 or self._link:
            if self._link and self._tick is None:
                return
            raise FenceError("the block ended with several transactions open, or the owner's own;"
                             " end them inside it")
        inside = still_open[0] if still_open else None
        if inside:
            self._require_key()
        if self._tick is not None and not (self._finished and await self._is_done(inside)):
            self._require_key()
            if self._finished or not await self._work_stands(inside):
                await self._call(sql.CHECK, self._me)
                raise FenceError(f"tick {self._tick} is not done, because " + (
                    UNFINISHED if self._finished else ROLLED_BACK))
            await (self._mark_tick(inside) if inside else self._mark_tick_alone())
        self._tick = None  # settled, also for an enclosing with statement
        if inside:
            await self._run_in(inside, sql.ASSERT, *self._me)  # a release does not raise a refusal
            await self._run_in(inside, sql.RELEASE, *self._me)
            self._stop_owning()
            left_open[(self._links.place, *self._me[:2])] = self._holder, inside.xid, self._me
            for oldest in list(left_open)[:-1000] if len(left_open) > 2000 else ():
                left_open.pop(oldest, None)

    async def _mark_tick_alone(self) -> None:
        try:
            await self._call(sql.PUT, (*self._me, TICK, str(self._tick)))
        except ConnectionLost as error:
            raise self._in_doubt(error, appended=False) from None
        if self._links.sqlite and self._joined:
            await self._call(sql.REMOVE, (*self._me, MARK))

    async def _leave(self, error: BaseException | None) -> None:
        """Ends the with statement, and raises what it should raise instead of `error`."""
        if self._core.forked:
            return
        try:
            if error is None and (not self._given_up or self._tick is not None):
                await self._conclude()
            elif isinstance(error, Exception) and (self._joined or self._wrapped):
                if (explained := await self._explain(error)) is not error:
                    if is_disconnect(error) and not await self._was_aborted():
                        raise in_doubt(self._loss or Refused(str(explained)))
                    raise explained
        finally:
            await self._give_up(at_once=not self._links.may_block_itself() or not any(
                one.may_be_open() for one in self._joined))

    async def _was_aborted(self) -> bool:
        with suppress(Exception):
            return bool(self._loss and self._loss.code
                        and await self._status(self._joined[-1]) == "aborted")
        return False
