"""What the workers of test_stress.py do. The workloads are at the end."""
import json
import time
from collections import namedtuple

from databases import is_sql_edition
from log_file import new_writer
from stress.stress_oracle import payload
from workers import Worker

LEVELS = ["read committed", "repeatable read", "serializable"]
CLAIM_EVERY = 0.010
Owner = namedtuple("Owner", "key epoch writer")
SCHEMA = ["CREATE TABLE work(key text NOT NULL, epoch bigint NOT NULL, idx bigint, payload bytea)",
          "CREATE INDEX work_key ON work(key, epoch)",
          """SELECT fence_protect('work', 'stress', '["key"]')"""]
WRITTEN = """
    SELECT key, epoch, 'entry' AS kind, CAST(idx AS text) AS name, payload
      FROM oplog_entries WHERE namespace = 'stress'
    UNION ALL SELECT key, epoch, 'value', name, value FROM fenced_values WHERE namespace = 'stress'
    UNION ALL SELECT key, epoch, 'row', CAST(idx AS text), payload FROM work"""


class Writer(Worker):
    pooled = False  # through PgBouncer in transaction mode

    def open(self):
        db = super().open()
        if self.pooled:
            db.connection.prepare_threshold = None
        return db

    def call(self, function, *arguments):
        return self.db.call(function, "stress", *arguments)

    def older(self, key, epoch):
        """The payloads that earlier owners have left, with spaces between them."""
        joined = ("group_concat(payload, ' ')" if self.db.is_sqlite
                  else "string_agg(encode(payload, 'escape'), ' ')")
        return self.db.rows(f"SELECT {joined} FROM ({WRITTEN}) AS written"
                            " WHERE key = ? AND epoch < ?", key, epoch)[0][0] or ""

    def append_many(self, owner, idxs, payloads):
        if self.db.is_sqlite:
            rows = ", ".join(["('stress', ?, ?, ?, ?, ?)"] * len(idxs))
            self.db.rows(f"INSERT INTO fenced_append VALUES {rows}",
                         *(value for entry in zip(idxs, payloads) for value in (*owner, *entry)))
        else:
            self.db.rows("SELECT fenced_append_many('stress', ?, ?, ?, ?::bigint[], ?)",
                         *owner, idxs, payloads)


class Claimant(Writer):
    """Takes a key over every ten milliseconds, and offers the ownership to the followers."""
    SPARED = True
    KEEPS = True
    claims = 0

    def connect(self):
        super().connect()
        if self.db.is_sqlite:
            self.db.spin_when_busy()
            self.db.rows("PRAGMA synchronous = NORMAL")
        else:  # the time to plan older() would hide a write that is only just late
            self.db.rows("SET plan_cache_mode = force_generic_plan")
        if is_sql_edition(self.place):  # which takes claims at no other level
            self.db.rows("SET default_transaction_isolation = 'read committed'")

    def key(self):
        return f"k{self.claims // 20}"  # short logs are cheap to read

    def step(self):
        self.offer(*self.claim())
        time.sleep(CLAIM_EVERY)

    def claim(self):
        self.claims += 1
        owner = Owner(self.key(), 2 * self.claims, new_writer())
        tail = self.call("oplog_metadata_upsert", *owner)
        self.read_older(owner)
        self.note("claimed", owner.key, owner.epoch, tail, self.KEEPS)
        return owner, tail

    def read_older(self, owner):
        self.note("saw", owner.key, owner.epoch, self.older(owner.key, owner.epoch), False)

    def offer(self, owner, tail):
        (self.folder / "next").write_text(json.dumps([owner, tail or 0]))
        (self.folder / "next").replace(self.folder / "offer")


class DeletingClaimant(Claimant):
    """Deletes the key after one claim in ten, and claims it again later."""
    KEEPS = False

    def key(self):
        return f"k{self.claims % 3}"

    def step(self):
        owner, tail = self.claim()
        if self.chance(0.1):
            begin = time.monotonic()
            self.call("fenced_delete", *owner)
            self.note("trimmed", owner.key, float("inf"), begin, time.monotonic())
            self.note("did", "delete")
            # To the oracle a delete is a claim that finds nothing, at an epoch that no claim uses.
            owner = owner._replace(epoch=owner.epoch + 1)
            self.note("claimed", owner.key, owner.epoch, None, False)
            self.note("saw", owner.key, owner.epoch, "", False)
        else:
            self.offer(owner, tail)
        time.sleep(CLAIM_EVERY)
        self.read_older(owner)  # a late write may be trimmed before the run ends


class Follower(Writer):
    """Accepts some of the claimant's offers, so an owner can have several sessions. Otherwise it
    goes on writing under its old ownership, as a process does that was paused."""
    offer = owner = None
    tail = tries = 0

    def step(self):
        path = self.folder / "offer"
        if path.exists() and (offer := path.read_text()) != self.offer:
            self.offer = offer
            if self.chance(0.55):
                owner, self.tail = json.loads(offer)
                self.owner, self.tries = Owner(*owner), 50
        if self.tries > 0:
            self.write()
        else:
            time.sleep(0.002)

    def failed(self, code):
        self.tries -= code != "ZF013"

    def next_idx(self, reach):
        """A third lies up to `reach` below the tail, where steps of two leave gaps."""
        if self.chance(1 / 3):
            return max(0, self.tail - self.random.randint(0, reach))
        self.tail += 2
        return self.tail


class Appender(Follower):
    EXPECTED = {"ZF001", "ZF009", "ZF013"}
    idx = None  # of the last single append

    def failed(self, code):
        super().failed(code)
        if code == "ZF013":
            self.note("taken", self.owner.key, self.owner.epoch, self.idx)

    def write(self):
        way, = self.random.choices([self.batch, self.autocommit, self.block], [1, 4, 5])
        way(sorted({self.next_idx(20) for _ in range(self.random.randint(1, 4))}))

    def append(self, idx):
        self.idx = idx
        self.call("fenced_append", *self.owner, idx, payload(self.owner.epoch, idx))

    def stored(self, idxs):
        self.note("stored", self.owner.key, self.owner.epoch, idxs)

    def batch(self, idxs):
        """Long enough for a claim to commit between its first check and its last."""
        self.idx, idxs = None, list(range(idxs[-1], idxs[-1] + 30))
        self.append_many(self.owner, idxs, [payload(self.owner.epoch, idx) for idx in idxs])
        self.stored(idxs)

    def autocommit(self, idxs):
        for idx in idxs:
            self.append(idx)
            self.stored([idx])

    def block(self, idxs):
        kept = []
        self.db.rows(self.db.BEGIN)
        for idx in idxs:
            if savepoint := self.chance(0.3):
                self.db.rows("SAVEPOINT s")
            self.append(idx)
            if savepoint and self.chance(0.5):
                self.db.rows("ROLLBACK TO s")
            else:
                kept.append(idx)
        if self.chance(0.5):
            time.sleep(self.random.random() * CLAIM_EVERY)
        if self.chance(0.1):
            self.db.rows("ROLLBACK")
        else:
            self.db.rows("COMMIT")
            self.stored(kept)


class Editor(Follower):
    """Appends, trims, puts and removes."""
    # 40P01: one session of an owner appends and then trims, and another does the reverse.
    EXPECTED = {"ZF001", "ZF002", "ZF003", "ZF009", "ZF013", "40P01"}

    def choose(self):
        idx, name, epoch = self.next_idx(9), self.random.choice("ab"), self.owner.epoch
        return self.random.choices([
            ("fenced_append", idx, payload(epoch, idx)),
            ("fenced_drop_prefix", max(0, self.tail - self.random.randint(0, 6))),
            ("fenced_put", name, payload(epoch, time.monotonic_ns())),
            ("fenced_remove", name)], [8, 2, 4, 1])[0]

    def write(self):
        calls = [self.choose() for _ in range(self.random.choice([1, 1, 1, 2, 4]))]
        key, block, begin = self.owner.key, len(calls) > 1, time.monotonic()
        if block:
            self.db.rows("BEGIN")
        for function, *arguments in calls:
            self.call(function, *self.owner, *arguments)
        if block:
            time.sleep(self.random.random() * CLAIM_EVERY)
            self.db.rows("COMMIT")
        for function, idx, *_ in calls:
            self.note("did", function)
            if function == "fenced_drop_prefix":
                self.note("trimmed", key, idx, begin, time.monotonic())
            elif function == "fenced_append" and not block and not self.finds(idx):
                self.note("gone", key, idx, begin, time.monotonic())

    def finds(self, idx):
        return self.db.rows("SELECT epoch FROM oplog_read('stress', ?, ?, ?)",
                            self.owner.key, idx, idx) == [(self.owner.epoch,)]


class Rewriter(Writer):
    """Moves the ownership records away from the places that sessions have cached."""

    def step(self):
        self.db.rows("VACUUM FULL fence_internal.record")
        self.note("did", "rewrite")
        time.sleep(0.05)


class Rival(Writer):
    """Takes the key over inside a transaction, writes at every isolation level, and goes on when it
    has lost the key."""
    # Refusals of a superseded owner and of a takeover above READ COMMITTED, a busy key, a deadlock.
    EXPECTED = {"ZF001", "ZF002", "ZF003", "ZF012", "ZF016", "40P01"}
    owner = fillers = None

    def failed(self, code):
        if self.chance(0.5):
            self.owner = None

    def step(self):
        self.fillers = self.fillers or self.claim_fillers()
        key = f"k{int(time.monotonic())}"  # a new one each second is cheap to read
        if self.owner and self.owner.key != key:
            self.owner = None
        if self.owner and self.chance(0.8):
            self.work()
        else:
            self.take_over(key)

    def claim_fillers(self):
        """More keys than a commit locks one by one."""
        keys, epoch, writer = [f"{self.seed}-{n}" for n in range(70)], self.epoch(), new_writer()
        self.db.rows("SELECT oplog_metadata_upsert('stress', key, ?, ?)"
                     " FROM unnest(?::text[]) AS key", epoch, writer, keys)
        return keys, epoch, writer

    def epoch(self):
        """Above all that fence_acquire has minted since the last one of these."""
        return time.monotonic_ns() // 1000

    def dawdle(self):
        if self.chance(0.5):
            time.sleep(self.random.random() * 0.005)

    def write(self, owner, kinds=("append", "batch", "value", "row")):
        """Returns the numbers of what it wrote."""
        kind, number = self.random.choice(kinds), time.monotonic_ns()
        content = payload(owner.epoch, number)
        if kind == "batch":
            numbers = [number - 1, number]
            self.append_many(owner, numbers, [payload(owner.epoch, one) for one in numbers])
            return numbers
        if kind == "append":
            self.call("fenced_append", *owner, number, content)
        elif kind == "value":
            self.call("fenced_put", *owner, str(number), content)
        else:
            self.call("fence_assert", *owner)
            self.db.rows("INSERT INTO work VALUES (?, ?, ?, ?)", *owner[:2], number, content)
        return [number]

    def work(self):
        level = self.random.choice(LEVELS)
        if self.chance(0.3):
            self.db.rows(f"SET default_transaction_isolation = '{level}'")
            numbers = self.write(self.owner, ("append", "batch", "value"))
        else:
            self.db.rows(f"BEGIN ISOLATION LEVEL {level}")
            numbers = self.write(self.owner)
            if self.chance(0.3):
                self.call("fence_assert_keys", *self.fillers)
            if self.chance(0.1):
                self.db.rows("SET CONSTRAINTS ALL IMMEDIATE")
            self.dawdle()
            self.db.rows("COMMIT")
        self.note("stored", self.owner.key, self.owner.epoch, numbers)

    def claim(self, key):
        """Returns the new owner and the tail."""
        if self.chance(0.5):
            lease = self.call("fence_acquire", key, 0)
            tail = lease["last"] and int(lease["last"])
            return Owner(key, int(lease["epoch"]), lease["writer"]), tail
        owner = Owner(key, self.epoch(), new_writer())
        return owner, self.call("oplog_metadata_upsert", *owner)

    def take_over(self, key):
        self.db.rows("RESET default_transaction_isolation")
        self.db.rows("BEGIN")
        if self.chance(0.1):
            self.db.rows("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            self.db.rows("SELECT 1")
        wrote = self.owner and self.chance(0.7) and self.write(self.owner)
        self.dawdle()
        # Only after a write does the rollback have an assertion to restore.
        if self.chance(0.7 if wrote else 0.1):
            self.db.rows("SAVEPOINT s")
            self.write(self.claim(key)[0])
            self.db.rows("ROLLBACK TO s; RELEASE s")
            if wrote:  # a rival needs time to take the key, and to read it
                time.sleep(self.random.random() * 0.05)
            if self.chance(0.7):
                self.db.rows("COMMIT")
                return
        owner, tail = self.claim(key)
        inside = self.older(key, owner.epoch)
        numbers = self.write(owner)
        self.dawdle()
        self.db.rows("COMMIT")
        self.owner = owner
        self.note("saw", key, owner.epoch, inside, True)
        self.note("claimed", key, owner.epoch, tail, True)
        self.note("stored", key, owner.epoch, numbers)
        self.note("saw", key, owner.epoch, self.older(key, owner.epoch), False)


APPENDS = [Claimant, *[Appender] * 3]
EDITS = [DeletingClaimant, *[Editor] * 3]
RIVALS = [Rival] * 4
