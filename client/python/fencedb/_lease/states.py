"""What this process knows about its lease on one key. Nothing here asks the database."""
import logging
import math
import threading
from collections.abc import Callable
from contextlib import nullcontext
from enum import Enum, auto
from typing import Any, NamedTuple

from .._clock import now
from .._errors import FenceError, Refused
from .._fork import notice_fork
from .._logger import describe, log_event
from .._runtime import Runtime, wake
from .._timing import loss_after, renewal_interval
from .stall_watch import Progress

SUPERSEDED = "ZF001", "ZF003"  # the database has ended the ownership, so no release is needed
EARLY = "; the lease had not expired, so the owner was deposed or superseded"


class State(Enum):
    WAITING = auto()
    HELD = auto()  # also while it is expiring, which `may_renew` tells
    LOST = auto()  # the database may still count this owner, so a release must follow
    RELEASED = auto()
    INHERITED = auto()  # a forked child's copy, which sends nothing


class Settings(NamedTuple):
    """What a lease must know of its session."""

    seconds: float
    label: str
    sqlite: bool


class Lease:
    settings: Settings
    # A key that was opened under a shard has no lease of its own, and ends with that of the shard.
    shard: Lease | None = None
    owner: Any = None  # what every `open` of such a key returns
    standing = False  # a leader's key, a shard or a member key, which is wanted again at once
    is_member_key = False
    is_unlimited_job = False  # It has no max_hold, so it keeps its key if it hangs.
    lost = False  # it has ended other than by a release
    superseded = False  # some call was refused with one of those codes, even after a loss
    release_sent = False  # even without an answer, or in the application's transaction
    release_unlogged = False  # it was held until its release, whose result is not yet known
    unanswered_at = -math.inf  # as in the Place that has won it

    def __init__(self, namespace: str, key: str) -> None:
        self.name = namespace, key
        self.state = State.WAITING
        self.me: tuple[Any, ...] = ()  # namespace, key, epoch and writer, once it is acquired
        self.holder: object = None  # the thread or task that acquired it
        self.renew_at = self.lost_at = self.held_until = math.inf
        self.progress = Progress()
        self.claim_ticket = threading.Lock()  # taken for good by the claim after a failover
        self.error: FenceError | None = None  # the first reason why it is no longer held
        self.on_cut: Callable[[], object] | None = None
        self.sleepers: list[Callable[[], object]] = []
        self.opened: dict[tuple[str, str], Lease] = {}  # under this shard, and still held

    def begin(self, me: tuple[Any, ...], settings: Settings, holder: object, max_hold: float,
              sent: float) -> None:
        self.me, self.settings, self.holder, self.state = me, settings, holder, State.HELD
        self.held_until = now() + max_hold
        self.progress.restart()
        self.count_from(sent)

    def begin_under(self, shard: Lease, epoch: int, writer: str, owner: object) -> None:
        self.progress = shard.progress
        self.begin((*self.name, epoch, writer), shard.settings, None, math.inf, sent=math.inf)
        self.shard, self.owner, shard.opened[self.name] = shard, owner, self
        self.loss()  # the shard may have ended just now

    def log(self, level: int, event: str, message: str, *values: object,
            exc_info: BaseException | None = None) -> None:
        """Logs an event with the key's fields. The lease itself logs `acquired`, `released`,
        `not-released` and `lost`."""
        fields = {"label": self.settings.label, "namespace": self.name[0], "key": self.name[1],
                  "epoch": self.me[2]}
        log_event(level, event, fields, message, *values, exc_info=exc_info)

    def log_change(self, event: str) -> None:
        if self.standing and not self.is_member_key:
            self.log(logging.INFO, event, "%s %s %s at epoch %s", self.settings.label, event,
                     describe(*self.name), self.me[2])

    def log_released(self) -> None:
        """Call when the database has answered the release."""
        is_due, self.release_unlogged = self.release_unlogged, False
        if is_due:
            self.log_change("released")

    def log_not_released(self, reason: str) -> None:
        self.release_unlogged = False
        self.log(logging.WARNING, "not-released", "could not give up %s: %s", describe(*self.name),
                 reason)

    def shortest_ms(self) -> int:
        """For a renewal that is only a check. On an opened key, it must not start a lease."""
        return 0 if self.shard else 100

    def count_from(self, sent: float) -> None:
        # Two renewals can overlap, and the one that was sent first can return last.
        lost_at = sent + loss_after(self.settings.seconds)
        if self.lost_at == math.inf or lost_at > self.lost_at:
            self.renew_at, self.lost_at = sent + renewal_interval(self.settings.seconds), lost_at

    def may_renew(self) -> bool:
        if self.progress.stalled or now() >= self.held_until:
            self.renew_at = math.inf
        return self.renew_at < math.inf

    def loss(self) -> FenceError | None:
        notice_fork()
        if self.shard and (cause := self.shard.loss()) and self.error is None:
            self.error, self.state = Refused(f"the key's shard has ended: {cause}"), State.LOST
            self.announce_end()
        elif self.error is None and now() >= self.lost_at:
            reason = "the lease was not renewed in time and may expire"
            if self.progress.stalled:
                reason = "the work stalled for longer than max_stall"
            elif self.renew_at == math.inf:
                reason = "the key was held for longer than max_hold"
            elif self.settings.sqlite:
                reason += "; a long write transaction may have locked the SQLite file"
            self.lose(Refused(reason), cut=True)
        return self.error

    def require(self) -> None:
        if loss := self.loss():
            raise loss.with_traceback(None)
        if self.state is State.WAITING:
            raise RuntimeError("the key is not acquired yet; use the owner in a with statement")

    def note_refusal(self, code: str | None) -> None:
        if code in SUPERSEDED:
            self.superseded = True

    def lose(self, error: FenceError, cut: bool = False) -> FenceError:
        """`cut` also ends the owner's transaction, in which a statement may hang."""
        self.note_refusal(error.code)
        if self.error is None:
            self.lost, self.error, self.state = True, error, State.LOST
            # Once there is a successor, the refusal no longer mentions a depose.
            early = error.code == "ZF001" and now() < self.lost_at < math.inf
            self.log(logging.WARNING, "lost", "%s lost %s: %s%s", self.settings.label,
                     describe(*self.name), error, EARLY if early else "")
            if cut and (on_cut := self.on_cut):
                on_cut()
            self.announce_end()
        return error

    def stop(self, reason: str) -> None:
        """Tells the work to end, as a loss does. The release follows when it has ended."""
        if self.state is State.HELD and self.error is None:
            self.error = Refused(reason)
            self.announce_end()

    def announce_end(self) -> None:
        if self.shard and self.shard.opened.get(self.name) is self:
            self.shard.opened.pop(self.name, None)
        for lease in list(self.opened.values()):
            lease.loss()
        wake(self.sleepers)

    def release(self) -> bool:
        """Returns whether the database must be told."""
        if self.is_inherited():
            return False
        before = self.state
        error = self.error = self.error or Refused("the key was released")
        self.state, self.on_cut = State.RELEASED, None
        self.announce_end()
        if before is State.HELD:
            self.release_unlogged = True
        return before in (State.HELD, State.LOST) and error.code not in SUPERSEDED

    def is_inherited(self) -> bool:
        notice_fork()
        return self.state is State.INHERITED

    def leave_to_parent(self) -> None:
        self.error, self.state = Refused("the key belongs to the parent process"), State.INHERITED
        for lease in self.opened.values():
            lease.leave_to_parent()

    async def wait(self, runtime: Runtime, seconds: float, done: Callable[[], object]) -> None:
        """Until `done()`, which a loss must make true. An endless wait may only be watching work
        that hangs elsewhere, so it is no progress."""
        end = now() + seconds
        with self.progress.waiting() if seconds < math.inf else nullcontext():
            while not done() and now() < end:
                # At most a second, because timers stand still while the machine is suspended.
                await runtime.sleep(min(min(end, self.lost_at) - now(), 1), self.sleepers, done)
