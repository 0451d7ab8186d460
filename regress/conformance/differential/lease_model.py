"""What the contract says about leases, campaigns, deposing and history: one more part of the model.

There is no clock here. No lease expires, no waiter is passed or loses its place, and no release
gets a row of history.
"""
from conformance.differential.model import MAX, Refused, demand
from conformance.minted import fingerprint, stand_in

HISTORY_ROWS = 16
JOB_VALUES = {"fence.tick", "fence.attempted", "fence.finished", "fence.skipped", "fence.step"}
UNIX_US = 2 * 10**15  # no generated epoch is near it
UNTOLD = "00000000"  # stands for the fingerprint of any writer that try_fence_lock has minted
HOUR = 3600000  # leases last whole hours, so that none expires and what is left can be rounded


class Leases:
    """For a Model: a key has its lease, and `now` has the lines."""

    def remaining(self, where):
        key = self.key(where)
        *owner, ms = key.lease
        return ms if key.standing() == "owned" and owner == [key.epoch, key.writer] else 0

    def extend(self, where, lease_ms):
        key, ms = self.key(where), max(lease_ms, self.remaining(where))
        if lease_ms:
            self.set_key(where, key._replace(lease=(key.epoch, key.writer, ms)))
        return {"remaining_ms": ms}

    def is_released(self, where):
        """By the open transaction, so the record still names its owner."""
        return (where, self.key(where).epoch) in self.now.releases

    def obstacle(self, where):
        """What a caller that does not get the key is told about its owner."""
        ms = 0 if self.is_released(where) else self.remaining(where)
        return {"remaining_ms": ms, "label": self.key(where).label if ms else None}

    def line(self, where):
        """{writer: label}, in order of arrival."""
        return self.now.lines.get(where, {})

    def set_line(self, where, line):
        self.now = self.now._replace(lines={**self.now.lines, where: line})

    def leave_line(self, where, writer):
        line = self.line(where)
        self.set_line(where, {other: label for other, label in line.items() if other != writer})
        return writer in line

    def has_turn(self, where, writer=None):
        """A transaction that has changed the key's owner passes the line, which waits for it."""
        passes = where in self.now.claims or self.is_released(where)
        first = next(iter(self.line(where)), writer)
        return not self.obstacle(where)["remaining_ms"] and (passes or first == writer)

    def take(self, where, writer, lease_ms, label=None):
        epoch = max(self.key(where).epoch, self.namespace(where[0]).floor, 0) + 1
        demand(epoch <= MAX, "ZF011")
        last = self.oplog_metadata_upsert(where, epoch, writer)
        self.set_key(where, self.key(where)._replace(label=label, has_since=True))
        self.hand_over(where, epoch)
        return {"epoch": epoch, "last": last, **self.extend(where, lease_ms)}

    def owns(self, where):
        """Whether the open transaction has taken the key, and has not given it up."""
        is_owned = self.key(where).standing() == "owned" and not self.is_released(where)
        return is_owned and where in self.now.claims

    def note_lock(self, where):
        lock = (where, self.key(where).epoch)
        self.now = self.now._replace(locks=(*self.now.locks, lock))
        self.all_locks += (lock,)

    def tell_writer(self, where):
        """The writer of a lock or a try. A try's stays known after ROLLBACK TO."""
        def told(state):
            if (where, epoch) not in state.locks or state.keys[where].writer != UNTOLD:
                return state
            key = state.keys[where]._replace(writer=fingerprint(stand_in(self.minted)))
            return state._replace(keys={**state.keys, where: key})

        epoch = self.key(where).epoch
        if self.key(where).writer == UNTOLD:
            self.minted += 1
            self.now, self.stack = told(self.now), [(name, told(then)) for name, then in self.stack]
        return next((writer for writer in map(stand_in, range(self.minted, 0, -1))
                     if fingerprint(writer) == self.key(where).writer), None)

    def record(self, where, cause, next_epoch=None):
        """Before the key loses its owner, if it has one."""
        key, hours = self.key(where), self.remaining(where) // HOUR or None
        if key.standing() == "owned":
            row = (cause, key.epoch, key.label, hours, next_epoch, None, 0, key.has_since,
                   key.has_since, hours is not None)
            rows = (*self.now.history.get(where, ()), row)[-HISTORY_ROWS:]
            self.now = self.now._replace(history={**self.now.history, where: rows})

    def record_takeover(self, where, epoch, writer):
        if self.obstacle(where)["remaining_ms"] and writer != self.key(where).writer:
            self.record(where, "superseded", epoch)

    def note_attempt(self, where, before, epoch, writer):
        values = self.key(where).values
        previous = 0 if before.deleted else max(before.epoch, 0)
        settled = max(values.get("fence.finished", (0, None))[0],
                      int(values.get("fence.skipped", (None, 0))[1]))
        if epoch - 1 > previous and previous <= settled:
            self.fenced_put(where, epoch, writer, "fence.skipped", str(epoch - 1).encode())
        if "fence.attempted" not in values:
            self.fenced_put(where, epoch, writer, "fence.attempted", b"0")

    # ---- calls ---------------------------------------------------------------------

    def fence_acquire(self, where, lease_ms, _wait_ms=0):
        demand(self.namespace(where[0]).mode != "unfenced", "ZF012")
        demand(self.has_turn(where), "ZF016", **self.obstacle(where),
               **{"stored_writer": self.key(where).writer} if self.remaining(where) else {})
        writer = stand_in(self.minted + 1)
        taken = self.take(where, fingerprint(writer), lease_ms)
        self.minted += 1
        return {"writer": writer, **taken}

    def try_fence_acquire(self, *wanted):
        try:
            return {"owned": True, **self.fence_acquire(*wanted)}
        except Refused as refusal:
            demand(refusal.code == "ZF016", refusal.code)
            return {"owned": False, **refusal.detail}

    def fence_lock(self, where, lease_ms, _wait_ms):
        demand(self.stack, "ZF012")
        key = self.key(where)
        if self.owns(where) and (where, key.epoch) in self.now.locks:
            return {"epoch": key.epoch, "writer": self.tell_writer(where),
                    "last": None if key.last == -1 else key.last, "remaining_ms": lease_ms}
        taken = self.fence_acquire(where, 0)
        self.note_lock(where)
        return {**taken, "remaining_ms": lease_ms}

    def try_fence_lock(self, where, _lease_ms=None):
        demand(self.stack and self.namespace(where[0]).mode != "unfenced", "ZF012")
        if self.owns(where):
            return True
        if wins := self.has_turn(where):
            self.take(where, UNTOLD, 0)
            self.note_lock(where)
        return wins

    def fence_campaign(self, where, writer, lease_ms, label=None):
        key = self.key(where)
        if (key.standing(), key.writer) == ("owned", writer) and not self.is_released(where):
            won = {"epoch": key.epoch, "last": None if key.last == -1 else key.last,
                   **self.fence_renew(where, key.epoch, writer, lease_ms)}
        elif self.has_turn(where, writer):
            won = self.take(where, writer, lease_ms, label or None)
        else:
            if writer not in self.line(where):
                self.set_line(where, {**self.line(where), writer: label or None})
            return {"owned": False, "position": list(self.line(where)).index(writer) + 1,
                    **self.obstacle(where)}
        self.leave_line(where, writer)
        return {"owned": True, **won}

    def fence_once(self, where, writer, tick, _interval, lease_ms, label=None):
        _, stored = self.key(where).values.get("fence.tick", (None, None))
        if stored is not None and int(stored) >= tick:
            self.fence_resign(where, writer)
            return {"state": "done" if int(stored) == tick else "overtaken", "owned": False,
                    "tick": int(stored)}
        before = self.key(where)
        polled = self.fence_campaign(where, writer, lease_ms, label)
        if polled["owned"]:
            self.note_attempt(where, before, polled["epoch"], writer)
        return {"state": "yours" if polled["owned"] else "busy", **polled}

    def fence_finish(self, where, epoch, writer, run, steps=None):
        tick, values = run.removesuffix("/").encode(), self.key(where).values
        if steps is not None:
            if (values.get("fence.finished"), values.get("fence.tick", "--")[1]) == (
                    (epoch, b""), tick):
                return True
            self.judge_write(where, epoch, writer)
        if not steps:
            if int(values.get("fence.tick", (epoch, tick))[1]) <= int(tick):
                self.fenced_put(where, epoch, writer, "fence.tick", tick)
            self.fenced_put(where, epoch, writer, "fence.finished", b"")  # see sides.result_of
        return not steps

    def fence_renew(self, where, epoch, writer, lease_ms):
        self.enter(where, epoch, writer)
        return self.extend(where, lease_ms)

    def fence_renew_many(self, owners, lease_ms):
        refused = []
        for index, (where, epoch, writer) in enumerate(owners):
            try:
                demand(self.namespace(where[0]).mode != "unfenced", "ZF012")
                self.judge(where, epoch, writer)
                self.extend(where, lease_ms)
            except Refused as refusal:
                refused.append({"index": index, "code": refusal.code})
        return refused

    def fence_release(self, where, epoch, writer):
        key = self.key(where)
        own_delete = key.deleted and (key.epoch, key.writer) == (epoch, writer)
        if self.now.written and not self.now.asserted and not own_delete:
            self.judge_write(where, epoch, writer)
        return self.release_if_owned(where, epoch, writer)

    def release_if_owned(self, where, epoch, writer):
        key = self.key(where)
        if (key.standing(), key.epoch, key.writer) != ("owned", epoch, writer):
            return False
        self.note(where, epoch)
        self.now = self.now._replace(releases=(*self.now.releases, (where, epoch)))
        return True

    def fence_resign(self, where, writer):
        left = self.leave_line(where, writer)
        return self.release_if_owned(where, self.key(where).epoch, writer) or left

    def fence_depose(self, where, epoch=None):
        key = self.key(where)
        demand(self.namespace(where[0]).mode != "unfenced", "ZF012")
        if epoch not in (None, key.epoch):
            return False
        self.note(where, max(key.epoch, 0), claimed=True)
        self.record(where, "deposed")
        return self.end_ownership(where)

    def fence_sweep(self, namespace, older_than_ms, after, jobs=False):
        """Ages are as in fence_purge, and no namespace has enough keys for a second call."""
        def goes(where, key):
            has_data = key.last >= 0 or set(key.values) - (JOB_VALUES if jobs else set())
            return (where[1] > (after or "") and self.now.handovers.get(where) == key.epoch
                    and older_than_ms == 0 and not self.remaining(where) and not has_data
                    and key.epoch <= UNIX_US)

        demand(self.namespace(namespace).mode != "unfenced", "ZF012")
        return {"removed": self.forget(namespace, goes), "next": None}

    # ---- what they show ------------------------------------------------------------

    def fence_leases(self):
        return [(*where, key.epoch, key.writer, len(self.line(where)))
                for where, key in self.rows() if self.remaining(where)]

    def fence_history(self):
        return [(*where, place, *row) for where, rows in sorted(self.now.history.items())
                for place, row in enumerate(rows, 1)]

    def fence_candidates(self):
        owners = [(*where, 0, key.label, key.epoch) for where, key in self.rows()
                  if self.remaining(where)]
        return sorted(owners + [(*where, position, label, None) for where in self.now.lines
                                for position, label in enumerate(self.line(where).values(), 1)])
