"""The calls of a session that wait for the same key share one place in the key's line."""
import math
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress

from .._clock import now
from .._connection.secret import new_writer
from .._runtime import wake
from .outcome import Outcome
from .release_queue import Message
from .states import Lease

Name = tuple[str, ...]  # namespace and key


class Waiter:
    def __init__(self) -> None:
        self.sleepers: list[Callable[[], object]] = []

    def wake(self) -> None:
        wake(self.sleepers)


class Place:
    """A writer's place in a key's line. It passes from call to call, until one wins."""

    def __init__(self, name: Name) -> None:
        self.who = (*name, new_writer())
        self.entry: Message | None = None  # undoes what the database may know of this writer
        self.unanswered_at = -math.inf  # when it last gave up on a poll, which may still run
        self.position, self.moved_at = 0, now()


class Queue:
    """Only its first call polls. In an outage, it counts as one call."""

    def __init__(self, name: Name, kind: object) -> None:
        self.name, self.kind = name, kind
        self.calls: list[Waiter] = []
        self.place = Place(name)
        self.began = now()
        self.answered = False  # whether one of its polls was
        self.outcome: Outcome | None = None  # of its last poll
        # Both count from the start of its last poll.
        self.has_newcomer = self.was_released = False

    def report(self, outcome: Outcome) -> None:
        before, self.outcome = self.outcome, outcome
        if not before:  # calls whose time is up are waiting for one
            for call in self.calls[1:]:
                call.wake()


class Waiters:
    def __init__(self, most_turns: int) -> None:
        self.queues: dict[Name, dict[object, Queue]] = {}
        self.lock = threading.RLock()
        self.callers: dict[object, Waiter] = {}  # by thread or task
        self.won: weakref.WeakValueDictionary[Name, Lease] = weakref.WeakValueDictionary()
        self.most_turns = most_turns
        self.turns: list[Waiter] = []  # that want to poll again, of which the first ones may

    def join(self, call: Waiter, name: Name, kind: object) -> Queue:
        """Calls share a queue if their `kind` is equal."""
        with self.lock:
            queues = self.queues.setdefault(name, {})
            queue = queues[kind] = queues.get(kind) or Queue(name, kind)
            queue.calls.append(call)
            queue.has_newcomer = True
        return queue

    def leave(self, call: Waiter, name: Name, kind: object) -> Queue | None:
        """Returns the queue, if it has ended with this call. It can be repeated."""
        self.end_turn(call)
        with self.lock:
            queue = self.queues.get(name, {}).get(kind)
            if not queue or call not in queue.calls:
                return None
            queue.calls.remove(call)
            if queue.calls:
                queue.calls[0].wake()
                return None
            del self.queues[name][kind]
            if not self.queues[name]:
                del self.queues[name]
        return queue

    def holds(self, name: Name) -> bool:
        lease = self.won.get(name)
        return bool(lease and not lease.error)

    def note_release(self, name: Name) -> None:
        """It takes no lock, so a signal handler may call it."""
        for queue in list(self.queues.get(name, {}).values()):
            queue.was_released, queue.place.moved_at = True, now()
            for call in queue.calls[:1]:
                call.wake()

    def has_turn(self, call: Waiter) -> bool:
        return call in self.turns[:self.most_turns]

    def end_turn(self, call: Waiter) -> None:
        with suppress(ValueError):  # it has asked for none
            self.turns.remove(call)
            for other in self.turns[:self.most_turns]:
                other.wake()
