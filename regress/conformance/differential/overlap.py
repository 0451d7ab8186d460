"""Three sessions whose transactions overlap on one key, step by step on both PostgreSQL editions.

Their answers, the stored rows and the terminated sessions must agree. Which of two waiters goes on
first is chance, so only one statement at a time stays blocked.
"""
import collections
import dataclasses
import json
import random
import re
import time

from app_scene import LEVELS
from conformance.differential.sessions import BLOCKED, NAMES, TERMINATED
from pg_calls import owner
from psycopg.pq import TransactionStatus

HOUR = 3_600_000
# A waiter's place in the line counts for two seconds, so a later difference gives no verdict.
PASSED_AFTER_S = 1.9
CALLS = {
    "acquire": "SELECT fence.try_fence_acquire({key}, {hour})",
    "acquire briefly": "SELECT fence.try_fence_acquire({key}, 0)",
    # Without another volatile function, a try in autocommit would be refused.
    "try lock": "SELECT fence.try_fence_lock({key}, {hour}), random()",
    "campaign": "SELECT fence.fence_campaign({key}, {writer}, {hour})",
    "once": "SELECT fence.fence_once({key}, {writer}, {epoch}, NULL, {hour})",
    "step": "SELECT fence.fence_step({key}, {epoch}, {writer}, '{steps} failed')",
    "finish": "SELECT fence.fence_finish({key}, {epoch}, {writer}, '{epoch}/', '{steps}')",
    "depose": "SELECT fence.fence_depose({key})",
    "depose at": "SELECT fence.fence_depose({key}, {epoch})",
    "renew many": "SELECT fence.fence_renew_many({owners}, {hour})",
    "renew": "SELECT fence.fence_renew({key}, {epoch}, {writer}, {hour})",
    "release": "SELECT fence.fence_release({key}, {epoch}, {writer})",
    "resign": "SELECT fence.fence_resign({key}, {writer})",
    "purge": "SELECT fence.fence_purge({namespace}, 0)",
    "assert": "SELECT fence.fence_assert({key}, {epoch}, {writer})",
    "update": "UPDATE {table} SET n = n + 1",
    "BEGIN": "BEGIN ISOLATION LEVEL {level}",
    "SAVEPOINT": "SAVEPOINT s",
    "ROLLBACK TO": "ROLLBACK TO s",
    "ROLLBACK": "ROLLBACK",
    "COMMIT": "COMMIT",
}
TAKES = {"acquire", "acquire briefly", "try lock", "campaign", "once", "depose", "depose at"}
MAY_EVICT = {*TAKES, "renew many", "renew", "release", "resign", "COMMIT"}
OWNERS = {"assert", "step", "finish", "renew", "renew many", "release", "resign"}
NEVER_BLOCK = {"assert", "step", "BEGIN", "SAVEPOINT", "ROLLBACK TO", "ROLLBACK"}
OUTSIDE = {"BEGIN": 12, "acquire": 1, "acquire briefly": 3, "campaign": 2, "depose": 1,
           "depose at": 1, "renew many": 1, "renew": 1, "release": 3, "resign": 3, "purge": 2,
           "once": 2, "finish": 1, "try lock": 2}
# The SQL edition takes and renews many keys only at READ COMMITTED.
INSIDE = {"assert": 8, "update": 5, "renew": 2, "release": 2, "resign": 1, "SAVEPOINT": 2,
          "ROLLBACK TO": 2, "ROLLBACK": 0.5, "COMMIT": 3, "step": 3, "finish": 1}
READ_COMMITTED = {**INSIDE, "acquire": 2, "campaign": 3, "depose": 3, "depose at": 1,
                  "renew many": 1, "once": 1, "try lock": 2}
# Whether a release gets a row of history depends on the clock, and `evicted` on who was idle.
STORED = """SELECT json_build_array((SELECT n FROM {table}),
  (SELECT json_agg(json_build_array(epoch, writer IS NOT NULL)) FROM fence.oplog_status {where}),
  (SELECT json_agg(json_build_array(epoch, waiters)) FROM fence.fence_leases {where}),
  (SELECT count(*) FROM fence.fence_candidates {where}),
  (SELECT min(value::text) FROM fence.fenced_values {where} AND name = 'fence.tick'),
  (SELECT floor FROM fence.fence_namespaces {where}),
  (SELECT json_agg(json_build_array(cause, epoch, label, since IS NULL, lease_ms, next_epoch,
      next_label) ORDER BY seq)
    FROM fence.fence_history {where} AND cause <> 'released'))"""
LOST = {"ZF001", "ZF002", "ZF003", "ZF004", "f"}


@dataclasses.dataclass
class Block:
    """A session's open transaction."""
    level: str
    has_savepoint: bool = False
    may_write: bool = False
    was_refused: bool = False
    takes: bool = False
    is_late: bool = False  # it was open during another session's takeover, and was spared then


# The rows of the table in docs/operations/managed.md, with the differences that each allows.
DOCUMENTED = {
    "Swallowed refusals": lambda block, ours, theirs: block.was_refused and ours == "ZF009",
    "Old snapshots": lambda block, ours, theirs: block.level != LEVELS[0] and (
        theirs in ("40001", "ZF003", "ZF004") or ours in LOST or theirs == "f"
        or (ours, theirs) == ("t", "ZF002")),  # it has missed the mark of fence_finish
    "Late eviction": lambda block, ours, theirs: block.is_late and TERMINATED in (ours, theirs),
}


class NoVerdict(Exception):
    """The two databases have come apart in a way that is allowed."""


def comparable(answer):
    """Without the minted writer, transaction IDs and the time that is left."""
    if isinstance(answer, str):
        return re.sub(r"\d+\.\d+\.\d+", "step", answer)
    if not isinstance(answer, dict):
        return json.dumps(answer, sort_keys=True)
    kept = {name: answer[name] for name in ("owned", "epoch", "code", "position", "state")
            if name in answer}
    return json.dumps({**kept, "leased": int(answer.get("remaining_ms") or 0) > 0})


class Round:
    """sides: the Sessions of the extension and of the SQL edition."""

    def __init__(self, sides, seed):
        self.sides, self.random = sides, random.Random(seed)
        self.table = f"round{seed}"  # and its namespace
        self.owners = [(1, [owner(1)] * 2)]  # an epoch, and its writer on each side
        self.steps = ["", ""]  # the latest on each side
        self.is_owned = False  # as committed
        self.blocks = {}
        self.pending = None  # (session, call) of the blocked statement
        self.sent_at = {}  # a session: a time before either side got its latest statement
        self.line_since = None
        self.transcript = []
        self.coverage = collections.Counter()

    def run(self, count):
        """Raises AssertionError for a difference, with the steps that led to it."""
        for side in self.sides:
            side.observer.execute(f"""
                CREATE TABLE {self.table}(id text PRIMARY KEY, n integer);
                INSERT INTO {self.table} VALUES ('k', 0); GRANT ALL ON {self.table} TO PUBLIC;
                SELECT fence.fence_protect('{self.table}', '{self.table}', '["id"]')""")
        try:
            for _ in range(count):
                self.take(*self.choose())
        except NoVerdict:
            self.coverage["no verdict"] += 1
        finally:
            for name in NAMES:
                self.disconnect(name)

    def choose(self):
        name = self.random.choice([one for one in NAMES if (one,) != (self.pending or ())[:1]])
        block = self.blocks.get(name)
        calls = dict((READ_COMMITTED if block.level == LEVELS[0] else INSIDE) if block else OUTSIDE)
        if self.sides[0].status(name) == TransactionStatus.INERROR:
            calls = {"ROLLBACK TO": 3, "ROLLBACK": 1}
        if block and not block.has_savepoint:
            del calls["ROLLBACK TO"]
        # What is certain to be refused comes seldom.
        for call in calls:
            if not (block.may_write if call == "update" else self.is_owned or call not in OWNERS):
                calls[call] /= 10
        if not block and self.is_owned and any(one.takes for one in self.blocks.values()):
            calls["release"] = calls["resign"] = calls["BEGIN"]  # which then meet an open claim
        if self.pending:
            calls = {call: calls[call] for call in calls if call in (*NEVER_BLOCK, "COMMIT")}
        call, = self.random.choices([*calls], calls.values())
        # Mostly the latest owner, also while its takeover is not committed.
        who = self.random.choice(self.owners[-1:] * 6 + self.owners[-3:])
        if call in ("campaign", "once") and self.random.random() < 0.6:
            who = (who[0], [owner(self.random.randrange(2, 5))] * 2)
        return name, call, who, self.random.choice(LEVELS[:1] * 3 + LEVELS)

    def sql(self, call, epoch, writer, level, steps):
        listed = [{"namespace": self.table, "key": "k", "epoch": epoch, "writer": writer}]
        return CALLS[call].format(key=f"'{self.table}', 'k'", namespace=f"'{self.table}'",
                                  table=self.table, epoch=epoch, writer=f"'{writer}'", hour=HOUR,
                                  owners=f"'{json.dumps(listed)}'", level=level, steps=steps)

    def take(self, name, call, who, level):
        extension, edition = self.sides
        for side in self.sides if call in MAY_EVICT or self.pending else ():
            side.wait_until_due(besides=name)
        self.sent_at[name] = time.monotonic()
        for side, writer, steps in zip(self.sides, who[1], self.steps):
            side.send(name, self.sql(call, who[0], writer, level, steps))
        self.transcript.append(f"{name}: {self.sql(call, who[0], who[1][0], level, self.steps[0])}")
        if call == "BEGIN":
            self.blocks[name] = Block(level)
        # Only the extension's waits are all waits for a lock, so it says what to expect.
        ours = extension.finish(name, or_blocked=True)
        theirs = edition.finish(name, or_blocked=ours == BLOCKED)
        if ours == theirs == BLOCKED and self.pending:
            ours, theirs = (side.cancel(name) for side in self.sides)
        earlier = self.pending
        if ours == theirs == BLOCKED:
            self.pending = (name, call, who)
            self.coverage[call, BLOCKED] += 1
        else:
            self.ended(name, call, who, ours, theirs)
        if earlier and (ours := extension.finish(earlier[0], or_blocked=True)) != BLOCKED:
            self.pending = None
            self.note_takeover(*earlier[:2])  # the session that unblocked it was busy
            self.compare_terminated()
            self.transcript.append(f"{earlier[0]} goes on")
            self.ended(*earlier, ours, edition.finish(earlier[0]))
        self.compare_terminated()
        self.note_takeover(name, call)
        where = f"WHERE namespace = '{self.table}'"
        stored = [side.ask(STORED.format(table=self.table, where=where)) for side in self.sides]
        self.compare("stored", *stored)
        self.is_owned = any(is_owned for _, is_owned in stored[0][1] or [])

    def note_takeover(self, name, call):
        if name in self.blocks:
            self.blocks[name].takes |= call in TAKES
        takers = {one for one, block in self.blocks.items() if block.takes}
        for one, block in self.blocks.items():
            block.is_late |= bool((takers | ({name} if call in TAKES else set())) - {one})

    def ended(self, name, call, who, *answers):
        ours, theirs = map(comparable, answers)
        self.transcript.append(f"  {ours}")
        self.coverage[call, re.sub(r'"(epoch|position)": \S+ ', "", ours)] += 1
        block = self.blocks.get(name)
        if '"position"' in ours:
            self.line_since = self.line_since or self.sent_at[name]
        if ours != theirs and self.is_documented(block, ours, theirs):
            if call == "COMMIT" and "COMMIT" in (ours, theirs):
                # The SQL edition must not commit what the extension has refused for its ownership.
                self.compare(call, ours in LOST, False)
                raise NoVerdict
            if call in TAKES:  # one side may have evicted for it
                raise NoVerdict
            return self.disconnect(name)
        self.compare(call, ours, theirs)
        if ours == TERMINATED:
            self.disconnect(name)
        elif call in ("COMMIT", "ROLLBACK"):
            del self.blocks[name]
        if '"owned": true' in ours:
            self.owners.append((answers[0]["epoch"], [one.get("writer", writer)
                                                      for one, writer in zip(answers, who[1])]))
        if ours.startswith("step"):
            self.steps = answers
        if block:
            block.may_write |= call in {*TAKES, "assert", "renew", "step", "finish"}
            block.has_savepoint |= call == "SAVEPOINT"
            block.was_refused |= ours.startswith("ZF")

    def is_documented(self, block, ours, theirs):
        row = next((row for row, allows in DOCUMENTED.items()
                    if block and allows(block, ours, theirs)), None)
        if row:
            self.coverage[row] += 1
            self.transcript.append(f"  the SQL edition: {theirs} ({row})")
        return row

    def compare_terminated(self):
        gone = [side.terminated() | {name for name in NAMES
                                     if side.status(name) == TransactionStatus.UNKNOWN}
                for side in self.sides]
        for name in sorted(gone[0] | gone[1]):
            ours, theirs = (TERMINATED if name in one else "spared" for one in gone)
            self.transcript.append(f"  {name} is {ours}")
            self.coverage[TERMINATED] += 1
            if ours != theirs and not self.is_documented(self.blocks.get(name), ours, theirs):
                self.compare(f"session {name}", ours, theirs)
            self.disconnect(name)

    def disconnect(self, name):
        self.blocks.pop(name, None)
        for side in self.sides:
            if side.status(name) != TransactionStatus.IDLE:
                side.reconnect(name)

    def compare(self, what, ours, theirs):
        waited = time.monotonic() - (self.line_since or time.monotonic())
        if ours != theirs and waited > PASSED_AFTER_S:
            raise NoVerdict
        assert ours == theirs, "\n".join([*self.transcript, f"{what}: the extension has {ours},"
                                                            f" and the SQL edition {theirs}"])
