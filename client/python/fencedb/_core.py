"""The logic of a session: getting keys. _session.py runs it with or without asyncio."""
from __future__ import annotations

import json
import os
import weakref
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import Any, Callable
from uuid import UUID, uuid4

from . import _sql as sql
from ._arguments import Duration, label_text, lease_seconds
from ._errors import (ConnectionLost, Contended, Refused, SetupError, Unconfirmed, UnknownOutcome,
                      is_locked, sqlstate)
from ._keeper import Keeper
from ._lease import Lease, left_open
from ._link import FileLink, ReadOnly
from ._links import Links, twice, writing
from ._runtime import Runtime, log, now, wake

LONG_WAIT = 5  # seconds until a campaign says whom it waits for
DETAIL: dict[str, Any] = dict.fromkeys((
    "code", "namespace", "key", "asserted_epoch", "stored_epoch", "asserted_writer",
    "stored_writer", "already_stored", "deleted", "label", "remaining_ms"))
sessions: dict[int, weakref.ref[Core]] = {}


def all_sessions() -> list[Core]:
    return [core for one in list(sessions.values()) if (core := one())]


def forget(number: int, keeper: Keeper, _: object) -> None:
    """A session that was dropped without keys must not leave its thread behind."""
    sessions.pop(number, None)
    keeper.stopped_at = min(keeper.stopped_at, now())


def forget_parent() -> None:
    """After a fork, the keys and connections remain the parent's."""
    for core in all_sessions():
        core.forked = True
        for owner in core.keeper.owners:
            owner._loss = Refused("the key belongs to the parent process")
            if owner._link and core.links.sqlite:
                import ctypes  # closing it at exit would roll the parent's transaction back
                ctypes.pythonapi.Py_IncRef(ctypes.py_object(owner._link.db))
    sessions.clear()
    left_open.clear()
    vars(writing).clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=forget_parent)


class Core:
    def __init__(self, connect: Callable[[], Any], runtime: Runtime, lease: Duration,
                 label: str | None, single: bool = False) -> None:
        self.runtime, self.lease, self.label = runtime, lease_seconds(lease), label_text(label)
        # With the defaults, this is just above the server's own limit, commit_wait.
        self.links = Links(connect, runtime, single, patience=min(max(self.lease * 0.4, 5), 30))
        self.keeper = Keeper(self.links, self.lease)
        self.opening = runtime.Gate()
        self.opened = self.closed = self.forked = False
        self.sleepers: list[Callable[[], object]] = []

    def again(self) -> Core:
        """A new session like this closed one."""
        return Core(self.links.connect, self.runtime, timedelta(seconds=self.lease), self.label,
                    self.links.single)

    def require_open(self) -> None:
        if self.closed or self.forked:
            raise RuntimeError("the session is closed" if self.closed else
                               "the session belongs to the parent process; create a new one")

    async def open(self) -> None:
        """Opens both connections, so that an owner never lacks one to renew on."""
        self.require_open()
        while not await self.opening.enter(1):
            pass
        links = self.links
        try:
            if not self.opened:
                await links.prepare(links.renewing, links.patience)
                await links.give(await links.take(links.patience))
                self.opened = True
                sessions[id(self)] = weakref.ref(self, partial(forget, id(self), self.keeper))
                self.keeper.start()
        except BaseException as error:
            await links.renewing.close()
            raise SetupError(str(error)) if isinstance(error, ReadOnly) else error
        finally:
            self.opening.leave()

    async def close(self) -> None:
        if self.forked:
            return
        self.closed, reachable = True, True
        wake(self.sleepers)
        try:
            for owner in list(self.keeper.owners):
                reachable &= await owner._give_up(at_once=reachable)
        finally:
            try:
                await self.keeper.stop()
            finally:
                await self.links.close()

    async def make_way(self) -> None:
        """Call before a write, so that a busy writer cannot lock out the renewals on SQLite."""
        if self.links.sqlite and now() >= self.keeper.due_at and not self.links.may_block_itself():
            link = await self.links.take(self.links.patience)
            try:
                await self.keeper.renew_due(link, own=False)
            finally:
                await self.links.give(link)

    async def begin_owning(self, owner: Lease, epoch: int, writer: str, last: object,
                           sent: float) -> None:
        me = owner.namespace, owner.key, epoch, writer
        if now() - sent >= self.lease / 3:  # too little of the lease may be left, or none began
            sent = now()
            await self.links.ask(sql.RENEW, *me, self.keeper.lease_ms)
        self.require_open()
        owner._own(me, int(str(last or 0)), sent)

    async def claim(self, owner: Lease, epoch: int, writer: str | UUID | None) -> None:
        await self.open()
        await self.make_way()
        me = owner.namespace, owner.key, epoch, str(writer or uuid4())
        try:
            (last,), = await self.links.ask(sql.CLAIM, *me)
            if not self.links.sqlite:  # a paused predecessor may have locked the key's rows
                await self.links.ask(sql.EVICT, *me)
            await self.begin_owning(owner, epoch, me[3], last, sent=-self.lease)
        except BaseException as error:
            if isinstance(error, ConnectionLost) or not isinstance(error, Exception) or self.closed:
                await self.keeper.resign(me)
            raise UnknownOutcome(str(error)) if isinstance(error, Unconfirmed) else error

    async def acquire(self, owner: Lease, wait: float) -> bool:
        """False if the owner is for a tick that is done."""
        campaign = Campaign(self, owner, wait)
        await self.open()
        try:
            if not await campaign.run():
                return False
            if await owner._is_done():  # the previous owner may have finished it just now
                await owner._give_up()
                return False
            return True
        except BaseException as error:
            if owner._me:
                await owner._give_up()
            raise UnknownOutcome(str(error)) if isinstance(error, Unconfirmed) else error
        finally:
            if campaign.entered and not owner._me:
                await self.keeper.resign(campaign.who, at_once=not campaign.locked)


class Campaign:
    def __init__(self, core: Core, owner: Lease, wait: float) -> None:
        self.core, self.links, self.owner = core, core.links, owner
        self.name = owner.namespace, owner.key
        self.who = (*self.name, str(uuid4()))
        self.began = now()
        self.end = self.began + wait
        self.entered = False  # whether the database may know this writer
        self.locked = False  # whether the last poll found the SQLite file locked
        self.answer: dict[str, Any] = {}

    async def run(self) -> bool:
        await self.clear_own_traces()
        position, moved_at, told, first = 0, now(), False, True
        while True:
            self.core.require_open()
            pause = 0.0
            try:
                if await self.owner._is_done():
                    return False
                if await twice(self.poll):
                    return True
                obstacle = (f"it is leased to {self.answer.get('label') or 'another owner'} for"
                            f" another {self.answer['remaining_ms']} ms"
                            if self.answer.get("remaining_ms") else "another caller is ahead")
                if first and self.is_held_by_caller():
                    raise await self.contended("this thread or task already holds it")
                first = False
            except Exception as error:
                self.locked = is_locked(error)
                if not (self.locked or sqlstate(error) in ("55P03", "57014", "40001", "40P01")
                        or now() < self.end and (isinstance(error, ConnectionLost) or isinstance(
                            error, Refused) and self.answer.get("owned"))):
                    raise
                obstacle, pause = str(error), 0.05
                if self.locked:
                    obstacle = "an open transaction, maybe the caller's, locks the SQLite file"
            if now() >= self.end:
                raise await self.contended(obstacle)
            if not told and now() - self.began >= LONG_WAIT:
                told = True
                log.warning("waiting for key %r in namespace %r: %s", *self.name[::-1], obstacle)
            if position != (position := self.answer.get("position", 1)):
                moved_at = now()
            pause = min(max((now() - moved_at) / 10, 0.002 * position, pause), 0.5)
            await self.core.runtime.sleep(min(pause, self.end - now()), self.core.sleepers,
                                          lambda: self.core.closed)

    async def poll(self) -> bool:
        core, links = self.core, self.links
        await core.make_way()
        link = await links.take(links.patience)
        entered, sent, self.answer = self.entered, now(), {}
        try:
            if isinstance(link, FileLink):  # Python handles no signal while SQLite waits
                link.wait_at_most(min(link.timeout_ms / 1000, max(self.end - sent, 0)) or None)
            self.entered = not link.old
            (text,), = await (
                links.run(link, sql.TRY_ACQUIRE, (*self.name, core.keeper.lease_ms), links.patience)
                if link.old else links.run(link, sql.CAMPAIGN, (
                    *self.who, core.keeper.lease_ms, core.label), links.patience))
        except Exception as error:
            if not isinstance(error, ConnectionLost):  # the call was rolled back
                self.entered = entered
            raise
        finally:
            if isinstance(link, FileLink):
                link.wait_at_most(None)
            await links.give(link)
        self.locked, self.answer = False, json.loads(text)
        if self.answer["owned"]:
            await core.begin_owning(self.owner, int(self.answer["epoch"]), self.answer.get(
                "writer", self.who[2]), self.answer["last"], sent)
        return bool(self.answer["owned"])

    def is_held_by_caller(self) -> bool:
        me = self.core.runtime.me()
        return any(one.key == self.name[1] and one.namespace == self.name[0] and one._holder == me
                   and not one.loss for core in all_sessions()
                   if core.links.place == self.links.place for one in list(core.keeper.owners))

    async def clear_own_traces(self) -> None:
        """Keeps this process from waiting for a lease of its own that it meant to end."""
        keeper = self.core.keeper
        for who in list(keeper.unresigned):
            if who[:2] == self.name:
                with suppress(Exception):
                    await keeper.send_resignation(who)
        if not (left := left_open.get(where := (self.links.place, *self.name))):
            return
        holder, xid, me = left
        status = "aborted"  # on SQLite, the release below waits for the transaction
        if xid:
            try:
                (status,), = await self.links.ask(sql.STATUS, xid)
            except Exception:  # the campaign will meet the same outage, and knows what to do
                return
        if status == "in progress" and holder == self.core.runtime.me():
            raise await self.contended("the caller's open transaction holds it until it ends")
        if status == "committed" or status == "aborted" and await keeper.resign(me):
            left_open.pop(where, None)

    async def contended(self, obstacle: str) -> Contended:
        namespace, key = self.name
        detail = DETAIL | self.answer | {"code": "ZF016", "namespace": namespace, "key": key}
        detail.pop("owned", None)
        if not self.locked:
            with suppress(Exception):
                (detail["stored_epoch"], detail["stored_writer"]), = await self.links.call(
                    sql.RECORD, self.name)
        return Contended(f"ZF016 contended: cannot acquire key {key!r} in namespace {namespace!r}:"
                         f" {obstacle}", "ZF016", detail)
