"""The part of generator.py that makes the calls about a key's log and values."""
from conformance.differential.model import MAX
from conformance.differential.table_generator import KEYS, NAMESPACES

NAMES = ("a", "b")
PAYLOADS = ("", "a", "b", "ß", "\\x00")
LONG = "y" * 3000  # beyond what PostgreSQL keeps in the row as it is
WRITERS = ("w1", "w2", "w3")
BAD_NAMES = (None, "", "x" * 256, "€" * 86)


class LogCalls:
    def payload(self):
        if self.chance(0.02):
            return self.pick(None, LONG)
        return self.pick(*PAYLOADS)

    def entry(self, where):
        """(idx, payload): the next one, a repeat, or any."""
        key = self.model.key(where)
        if self.chance(0.02):
            return self.pick(None, -1, -MAX), self.payload()
        if key.entries and self.chance(0.3):
            idx = self.pick(*key.entries)
            same = key.entries[idx][1].decode()
            return idx, same if self.chance(0.7) else self.payload()
        if self.chance(0.6) and key.last < MAX:
            return max(key.last + 1, 1), self.payload()
        return MAX if self.chance(0.01) else self.random.randint(0, 8), self.payload()

    def fenced_append(self):
        who = self.written()
        return [*who, *self.entry(tuple(who[:2]))]

    fenced_append_text = fenced_append

    def insert_fenced_append(self):
        rows = [self.fenced_append() for _ in range(self.random.randint(1, 4))]
        if self.chance(0.6):  # one owner's, as a batch is
            who = self.written()
            rows = [[*who, *self.entry(tuple(who[:2]))] for _ in rows]
            for at, row in enumerate(rows):
                if isinstance(row[4], int) and self.chance(0.5) and row[4] < MAX - at:
                    row[4] += at
        return rows

    def fenced_append_many(self):
        who = self.written()
        key = self.model.key(tuple(who[:2]))
        entries = dict(self.entry(tuple(who[:2])) for _ in range(self.random.randint(0, 4)))
        if self.chance(0.6) and key.last < MAX - 4:
            entries = {key.last + 1 + at: self.pick(*PAYLOADS)
                       for at in range(self.random.randint(1, 3))}
        entries = {idx: payload or "" for idx, payload in entries.items()}
        idxs, payloads = list(entries), list(entries.values())
        if self.chance(0.05):
            idxs = self.pick(None, idxs + [3], idxs * 2)
            payloads = self.pick(None, payloads, payloads * 2)
        return [*who, idxs, payloads,
                *self.pick([], [None], [key.last], [self.random.randint(-2, 8)])]

    fenced_append_new = fenced_append_many

    def fenced_drop_prefix(self):
        who = self.written()
        last = self.model.key(tuple(who[:2])).last
        return [*who, self.pick(max(last, 0), max(last - 1, 0), self.random.randint(0, 8),
                                self.pick(0, MAX, -1, None))]

    def fenced_delete(self):
        return self.written()

    fence_release = fenced_delete

    def name(self):
        return self.pick(*BAD_NAMES) if self.chance(0.02) else self.pick(*NAMES)

    def fenced_put(self):
        who, name = self.written(), self.name()
        values = self.model.key(tuple(who[:2])).values
        same = name in values and self.chance(0.4)
        return [*who, name, values[name][1].decode() if same else self.payload()]

    fenced_put_text = fenced_put

    def fenced_remove(self):
        return [*self.written(), self.name()]

    def fenced_publish(self):
        who, staged = self.written(), self.where()
        key = self.model.key(staged)
        known = [key.published[1]] if key.published else [len(key.entries)]
        if key.published and self.chance(0.5):
            target = key.published[0]
            who = [*target, *self.owner(target)]
        return [*who, *staged, self.pick(*known, *known, self.small(), self.pick(-1, None, MAX))]

    def publication(self):
        """All that leads to a published log, and the repeat of it."""
        staged, target = self.random.sample([(namespace, key) for namespace in NAMESPACES
                                             for key in KEYS], 2)
        epoch = 1 + max(self.model.namespace(where[0]).floor if key.standing() == "none"
                        else key.epoch for where in (staged, target)
                        for key in [self.model.key(where)])
        count, writer = self.random.randint(1, 3), self.pick(*WRITERS)
        if epoch > MAX - 2:
            return [["fence_purge", target[0], 0]]
        plan, last = [], None
        for where in (staged, target):
            mode, key = self.model.namespace(where[0]).mode, self.model.key(where)
            last = None if mode == "unfenced" else epoch
            if last is not None:
                plan.append(["oplog_metadata_upsert", *where, epoch, writer])
            if key.last >= 0 or key.mark >= 0:
                plan.append(["fenced_delete", *where, last, writer])
                last = last and last + 1
                if last:
                    plan.append(["oplog_metadata_upsert", *where, last, writer])
            if where == staged:
                plan.append(["fenced_append_many", *where, last, writer,
                             list(range(1, count + 1)), [self.pick(*PAYLOADS)] * count])
                if self.chance(0.3):  # any epoch may have none
                    plan.append(["fenced_put", *where, last, writer, "a", "staged"])
        # Both must be owned alike; where one was claimed twice, so is the other.
        plan += [["oplog_metadata_upsert", *where, epoch + 1, writer] for where in (staged, target)
                 if last is not None]
        last = last and epoch + 1
        if self.chance(0.2):  # a target that is empty now, but was not
            plan += [["fenced_append", *target, last, writer, 1, "a"],
                     ["fenced_drop_prefix", *target, last, writer, 1]]
        publish = ["fenced_publish", *target, last, writer, *staged, count]
        return [*plan, publish, publish, [*publish[:-1], count + 1]]

    def oplog_trimmed(self):
        return [*self.where()]

    def oplog_read(self):
        return [*self.where(), *self.pick(
            [], [self.small()], [0, self.small()], [1, None, self.pick(0, 1, 2, None)],
            [self.pick(-1, MAX, None)], [0, MAX, self.pick(-1, MAX, 3)])]
