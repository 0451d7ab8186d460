"""The part of generator.py that makes the calls about leases."""
from conformance.differential.lease_model import HOUR
from conformance.differential.model import MAX
from conformance.differential.steps import TOKENS

LEASES = (0, HOUR, 2 * HOUR)
BAD_LEASES = (None, -1, 99, 24 * HOUR + 1)
TICKS = (-1, 9, 10)
CANDIDATES = ("w1", "w2", "w3", "w4", "w5")
LABELS = (None, "", "host:1", "host:2", 'é "x" {y} \'z\'', "€" * 85)
# A silent waiter is passed after two seconds, which the model cannot tell. So none stays for long.
LONGEST_WAIT = 60  # steps
BAD_MEMBERS = {
    "namespace": (None, "", "x" * 256, 7, ["n"]),
    "key": (None, "", "x" * 1025, True, 1.5, 2**63),
    "epoch": (None, -1, "-1", 2**63, str(2**63), 1.5, "", "one", True),
    "writer": (None, "", "me", "{w1", 1),
}


class LeaseCalls:
    """For a Generator, whose `joined` has the number of the step at which each waiter came."""

    def waiters(self):
        return [(where, writer) for where, line in self.model.now.lines.items() for writer in line]

    def dismissal(self):
        """A step that ends a wait that has lasted long enough, or None."""
        self.joined = {one: self.joined.get(one, self.count) for one in self.waiters()}
        for (where, writer), since in self.joined.items():
            if self.count - since > LONGEST_WAIT and not self.model.stack:
                if self.model.namespace(where[0]).mode == "unfenced":
                    return ["fence_namespace_set", where[0], "optional"]
                return ["fence_resign", *where, TOKENS[writer]]
        return None

    def contested(self):
        """A key: often one that the transaction has released or locked, or that has a line or an
        owner."""
        if self.model.now.releases and self.chance(0.7):
            return self.pick(*self.model.now.releases)[0]
        if self.model.now.locks and self.chance(0.7):
            return self.pick(*self.model.now.locks)[0]
        if self.waiters() and self.chance(0.5):
            return self.pick(*self.waiters())[0]
        return self.pick(*self.owned()) if self.owned() and self.chance(0.5) else self.where()

    def calls_beside_lock(self):
        """Chance alone would seldom lock a key again, or end the lock's ownership before that."""
        if self.model.now.locks and not self.model.doomed and self.chance(0.6):
            yield self.pick("fence_lock", "fence_lock", "fence_resign", "fence_depose")

    def candidate(self, where):
        """A writer: the owner's, a waiter's, or any."""
        known = [*self.model.line(where), *filter(None, [self.model.key(where).writer])]
        if known and self.chance(0.8 if self.model.is_released(where) else 0.4):
            return TOKENS[self.pick(*known)]
        return self.pick(None, "", "me") if self.chance(0.05) else self.pick(*CANDIDATES)

    def lease_ms(self):
        return self.pick(*BAD_LEASES) if self.chance(0.04) else self.pick(*LEASES)

    def fence_acquire(self):
        wait_ms = self.pick(None, -1, 24 * HOUR + 1) if self.chance(0.03) else 1
        where = self.contested() if self.chance(0.4) else self.where()
        return [*where, self.lease_ms(), *self.pick([], [0], [wait_ms])]

    try_fence_acquire = fence_acquire

    def fence_lock(self):
        """It always passes wait_ms, because the default would wait a minute for a lease."""
        namespace, key, *rest = self.fence_acquire()
        if self.model.now.claims and self.chance(0.7):
            namespace, key = self.pick(*self.model.now.claims)
        return [namespace, key, *rest, 0][:4]

    def try_fence_lock(self):
        return self.fence_lock()[:self.pick(2, 3)]

    def fence_renew(self):
        return [*self.written(), self.lease_ms()]

    def fence_campaign(self):
        where = self.contested()
        writer = self.candidate(where)
        lease_ms = self.lease_ms() if self.chance(0.2) else self.pick(HOUR, 2 * HOUR)
        if self.chance(0.02):
            return [*where, writer, lease_ms, self.pick("x" * 256, "€" * 86)]
        # The contract does not say whether a poll can change the label of its place.
        labels = {TOKENS[one]: [label] for one, label in self.model.line(where).items()}
        return [*where, writer, lease_ms, *labels.get(writer, self.pick([], *zip(LABELS)))]

    def fence_once(self):
        namespace, key, writer, *rest = self.fence_campaign()
        if self.chance(0.03):  # which of two bad arguments is named is nobody's promise
            return [namespace, key, "w1", None, None, HOUR]
        return [namespace, key, writer, self.pick(*TICKS), self.pick(None, 0), *rest]

    def fence_finish(self):
        if self.chance(0.03):  # only one bad argument, as in fence_once
            run, owner = self.pick(None, "", "1"), [*self.written()[:2], 1, "w1"]
        else:
            run, owner = f"{self.pick(*TICKS)}/", self.written()
        return [*owner, run, *self.pick([], [None], [""], ["failed"])]

    def fence_resign(self):
        where = self.contested()
        return [*where, self.candidate(where)]

    def fence_depose(self):
        where = self.contested()
        stored = self.model.key(where).epoch
        if self.chance(0.04):
            return [*where, self.pick(-1, -MAX)]
        return [*where, *self.pick([], [None], [max(stored, 0)], [self.epoch_near(stored)])]

    def fence_sweep(self):
        after = self.where()[1] if self.chance(0.3) else None
        return [*self.fence_purge(), after,
                *([None] if self.chance(0.03) else self.pick([], [False], [True], [True]))]

    def listed_owner(self):
        namespace, key, epoch, writer = self.fence_assert()
        if epoch is not None and self.chance(0.4):
            epoch = self.pick(str(epoch), float(epoch) if epoch < 1000 else epoch)
        return {"namespace": namespace, "key": 42 if key == "42" and self.chance(0.5) else key,
                "epoch": epoch, "writer": writer}

    def fence_renew_many(self):
        if self.chance(0.04):  # which of two bad arguments is named is nobody's promise
            return [[], self.pick(*BAD_LEASES)]
        owners = [self.listed_owner() for _ in range(self.random.randint(0, 5))]
        if self.chance(0.12):
            good, name = self.listed_owner(), self.pick(*BAD_MEMBERS)
            lacking = {each: value for each, value in good.items() if each != name}
            wrong = {**good, name: self.pick(*BAD_MEMBERS[name])}
            owners.insert(self.random.randint(0, len(owners)),
                          self.pick(wrong, wrong, wrong, lacking, self.pick(None, 1, [good])))
        return [self.pick(None, {}, 1) if self.chance(0.02) else owners, self.pick(*LEASES)]
