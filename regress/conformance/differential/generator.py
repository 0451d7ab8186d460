"""Makes steps from a seed. It looks at the model, so that most calls are the owner's and
every way to success is walked often; what is left over is wrong in all ways."""
import random

from conformance.differential.arguments import CALLS
from conformance.differential.lease_generator import LeaseCalls
from conformance.differential.log_generator import BAD_NAMES, WRITERS, LogCalls
from conformance.differential.model import MAX
from conformance.differential.steps import TOKENS
from conformance.differential.table_generator import KEYS, NAMESPACES, TableCalls

BAD_KEYS = (None, "", "x" * 1025, "€" * 342)
BAD_WRITERS = (None, "", "me", "{w1", "e3e6ae2c")

OUTSIDE = {
    "oplog_metadata_upsert": 10, "try_oplog_metadata_upsert": 5, "oplog_metadata_upsert_many": 4,
    "fenced_append": 15, "insert_fenced_append": 6, "fenced_append_many": 9, "fence_check": 4,
    "fenced_drop_prefix": 4, "fenced_delete": 4, "fenced_put": 6, "fenced_remove": 5,
    "fenced_publish": 7, "fence_namespace_set": 2, "fence_purge": 1.2, "fence_reset": 2.5,
    "oplog_trimmed": 2, "fenced_append_new": 4,
    "oplog_read": 4, "oplog_keys": 3, "BEGIN": 7, "fence_assert": 0.5, "fence_assert_many": 0.3,
    "fence_protect": 1.5, "fence_unprotect": 0.4, "row_insert": 3, "row_ignore": 0.6,
    "row_upsert": 0.6, "row_replace": 0.8, "row_update": 2, "row_update_replace": 0.6,
    "row_delete": 0.8, "fence_acquire": 4, "try_fence_acquire": 2, "fence_renew": 4,
    "fence_release": 4, "fenced_append_text": 4, "fenced_put_text": 4, "fence_assert_keys": 0.3,
    "fence_campaign": 10, "fence_resign": 3, "fence_renew_many": 4, "fence_depose": 2.5,
    "fence_protect_columns": 1.2, "fence_protect_mode": 0.8, "fence_override": 0.1,
    "fence_once": 4, "fence_finish": 3, "fence_sweep": 2.5, "fence_lock": 1, "try_fence_lock": 1,
}
INSIDE = {
    "fenced_append": 15, "insert_fenced_append": 6, "fenced_append_many": 9, "fence_check": 4,
    "fenced_drop_prefix": 4, "fenced_put": 6, "fenced_remove": 5, "oplog_read": 4, "oplog_keys": 3,
    "oplog_trimmed": 2, "fenced_append_new": 4,
    "oplog_status": 1, "COMMIT": 6, "ROLLBACK": 2, "SAVEPOINT": 7, "ROLLBACK TO": 5, "RELEASE": 4,
    "fence_assert": 11, "fence_assert_many": 8, "fence_protect": 0.8, "fence_unprotect": 0.2,
    "row_insert": 10, "row_ignore": 2, "row_upsert": 4, "row_replace": 6, "row_update": 9,
    "row_update_replace": 4, "row_delete": 3, "fence_assert_keys": 3, "fenced_append_text": 1,
    "oplog_metadata_upsert": 6, "try_oplog_metadata_upsert": 2, "oplog_metadata_upsert_many": 2,
    "fenced_delete": 2, "fence_acquire": 4, "try_fence_acquire": 2, "fence_renew": 3,
    "fence_release": 5, "fence_campaign": 9, "fence_resign": 3, "fence_renew_many": 4,
    "fence_depose": 4, "fence_protect_columns": 1, "fence_protect_mode": 0.6, "fence_override": 1.5,
    "fence_once": 3, "fence_finish": 3, "fence_lock": 6, "try_fence_lock": 6,
    **{call: 0.4 for call, (_, is_a) in CALLS.items() if "alone" in is_a},
}
DOOMED = {**{call: 2 if is_a == "rows" else 1 for call, (_, is_a) in CALLS.items()},
          "COMMIT": 6, "ROLLBACK": 3, "SAVEPOINT": 2, "ROLLBACK TO": 6, "RELEASE": 1}
TAKE_NUMBERS = {call for call, (kinds, is_a) in CALLS.items()
                if kinds[1:2] == ["key"] and is_a != "alone"}


class Generator(LeaseCalls, LogCalls, TableCalls):
    def __init__(self, seed, model, calls=None):
        self.random = random.Random(seed)
        self.model = model
        self.plan = []
        self.count = 0  # of steps
        self.joined = {}
        wanted = set(calls or CALLS)
        self.tables = [{call: weight for call, weight in table.items()
                        if call in wanted or call not in CALLS}
                       for table in (OUTSIDE, INSIDE, DOOMED)]

    def step(self):
        self.count += 1
        if dismissal := self.dismissal():
            return dismissal
        # Half a plan's steps are followed by something else, which may well upset it.
        if self.plan and not self.model.stack and self.chance(0.7):
            return self.plan.pop(0)
        table = self.tables[0 if not self.model.stack else 2 if self.model.doomed else 1]
        call = self.random.choices(list(table), table.values())[0]
        call = next((one for one in self.calls_beside_lock() if one in table), call)
        call = next((one for one in self.calls_beside_rows() if one in table), call)
        if call == "fenced_publish" and not self.model.stack and self.chance(0.4):
            self.plan = self.plan or self.publication()
            return self.plan.pop(0)
        step = [call, *getattr(self, call.lower().replace(" ", "_"))()]
        if call in TAKE_NUMBERS and step[2] == "42" and self.chance(0.5):
            step[2] = 42
        return step

    def calls_beside_rows(self):
        """Random steps seldom release with nothing asserted, or commit a resend, beside a write."""
        now = self.model.now
        if now.written and not now.asserted and self.chance(0.4):
            yield "fence_release"
        if now.resent and self.chance(0.4):
            yield "COMMIT" if now.written else self.pick("COMMIT", "row_insert")

    def chance(self, share):
        return self.random.random() < share

    def pick(self, *values):
        return self.random.choice(values)

    # ---- arguments -----------------------------------------------------------------

    def where(self):
        where = (self.pick(*NAMESPACES), self.pick(*KEYS))
        if self.chance(0.015):
            return self.pick((self.pick(*BAD_NAMES), where[1]), (where[0], self.pick(*BAD_KEYS)))
        if self.model.now.claims and self.chance(0.4):
            return self.pick(*self.model.now.claims)
        return where

    def writer(self):
        return self.pick(*BAD_WRITERS) if self.chance(0.02) else self.pick(*WRITERS)

    def small(self):
        return self.random.randint(0, 6)

    def epoch_near(self, epoch):
        if self.chance(0.03):
            return self.pick(-1, -MAX, None, None)
        if self.chance(0.01):
            return MAX
        return self.pick(min(epoch + 1, MAX), max(epoch - 1, 0), max(epoch, 0), self.small())

    def owner(self, where):
        """(epoch, writer) of a write."""
        key, mode = self.model.key(where), self.model.namespace(where[0]).mode
        if self.chance({"required": 0.02, "optional": 0.4, "unfenced": 0.8}[mode]):
            return None, self.pick(None, "me", self.writer())
        token = TOKENS.get(key.writer)
        asserted = self.model.now.asserted.get(where)
        if asserted is not None and self.chance(0.15):
            return min(asserted + self.pick(0, 1), MAX), self.pick(*WRITERS)
        if token is None or self.chance(0.2):
            return self.epoch_near(key.epoch), self.pick(token or "w1", self.writer())
        if self.chance(0.06):
            return key.epoch, self.pick(*WRITERS)
        return key.epoch, self.pick(token, token, f"{{{token}}}" if token in WRITERS else token)

    def claimant(self, where):
        key = self.model.key(where)
        token = TOKENS.get(key.writer)
        floor = self.model.namespace(where[0]).floor if key.standing() == "none" else key.epoch
        if self.chance(0.55):
            return min(floor + self.pick(1, 1, 2), MAX), self.writer()
        if token and self.chance(0.3):
            return key.epoch, token
        return self.epoch_near(floor), self.writer()

    def written(self):
        where = self.where()
        # A key without an owner refuses all but a claim: that is soon seen enough of.
        if self.model.key(where).standing() != "owned" and self.chance(0.6):
            where = self.where()
        return [*where, *self.owner(where)]

    # ---- calls ---------------------------------------------------------------------

    def oplog_metadata_upsert(self):
        where = self.where()
        return [*where, *self.claimant(where)]

    try_oplog_metadata_upsert = oplog_metadata_upsert

    def oplog_metadata_upsert_many(self):
        namespace, claims = self.pick(*NAMESPACES), []
        for key in self.random.sample(KEYS, self.random.randint(0, 3)):
            epoch = self.claimant((namespace, key))[0]
            claims.append({"key": key, "epoch": 0 if epoch is None else epoch})
        if self.chance(0.08):
            return [self.pick(None, namespace),
                    self.pick(None, [{"key": "", "epoch": 1}], claims * 2,
                              [*claims, {"key": "new", "epoch": 2**63}]), self.writer()]
        return [namespace, claims, self.writer()]

    def fence_check(self):
        where = self.where()
        return [*where, *(self.owner(where) if self.chance(0.8) else self.claimant(where))]

    def fence_namespace_set(self):
        namespace = "m" if self.chance(0.8) else "n"
        mode = "required" if namespace == "n" else self.pick("required", "unfenced", "optional")
        if self.chance(0.1):
            return self.pick([None, mode], ["", mode], [namespace, "off"], [namespace, None],
                             [namespace, mode, None], [namespace, mode, True, "space"])
        return [namespace, mode, *self.pick([], [self.chance(0.5)], [self.chance(0.5), None])]

    def fence_purge(self):
        return [self.where()[0], self.pick(0, 0, 0, MAX, 10**12, self.pick(-1, None))]

    def fence_reset(self):
        where = self.where()
        epoch = self.model.key(where).epoch
        # From the ceiling nothing else leads back.
        far = [other for other, key in self.model.now.keys.items() if key.epoch > MAX - 9]
        if far and self.chance(0.7):
            return [*self.pick(*far), self.small()]
        return [*where, self.pick(max(epoch - 1, 0), max(epoch - 1, 0), max(epoch, 0),
                                  self.small(), -1)]

    def owned(self):
        return {where: key for where, key in self.model.now.keys.items()
                if key.standing() == "owned"}

    def fence_assert(self):
        owned = self.owned()
        if not owned or self.chance(0.15):
            return self.written()
        where = self.pick(*owned)
        epoch, token = owned[where].epoch, TOKENS[owned[where].writer]
        if self.chance(0.02):
            return [*where, epoch, self.pick(*BAD_WRITERS)]
        if self.chance(0.22):
            return [*where, min(max(epoch + self.pick(-1, 0, 1), 0), MAX), self.pick(*WRITERS)]
        return [*where, epoch, token]

    def fence_assert_many(self):
        namespace, key, epoch, writer = self.fence_assert()
        owned = [where[1] for where, key in self.owned().items()
                 if (where[0], key.epoch, TOKENS[key.writer]) == (namespace, epoch, writer)]
        owned += [key] if key not in BAD_KEYS else []
        keys = [self.pick(*owned) if owned and self.chance(0.95) else self.where()[1]
                for _ in range(self.random.randint(0, 3))]
        if self.model.now.asserted and self.chance(0.15):  # perhaps at another epoch
            namespace, asserted = self.pick(*self.model.now.asserted)
            keys.append(asserted)
        return [namespace, None if self.chance(0.06) else keys, epoch, writer]

    fence_assert_keys = fence_assert_many

    # ---- reads ---------------------------------------------------------------------

    def oplog_keys(self):
        prefix = self.pick("", "k", "k%", "%", "_", "é", None, self.pick("x" * 1025, "K", "k1x"))
        after = self.pick(None, None, "", "k", "k1", "z", "l" * 1024, "x" * 1025)
        return [self.where()[0], *self.pick([], [prefix], [prefix, after], [
            prefix, after, self.pick(0, 1, 2, None, -1, MAX)])]

    # ---- transactions --------------------------------------------------------------

    def begin(self):
        return self.pick([], ["IMMEDIATE"])

    def commit(self):
        return []

    rollback = oplog_metadata = oplog_status = oplog_entries = commit
    fenced_values = fence_namespaces = fence_protected = fence_leases = item = named = commit
    fence_candidates = fence_history = fence_protected_settings = commit

    def savepoint(self):
        return [self.pick("s", "t")]

    def rollback_to(self):
        return [self.pick(*[name for name, _ in self.model.stack[1:]] or ["none"])]

    release = rollback_to
