"""A workload in which sessions idle around the end of a lease.

Each step is a scene on a new key. Its sessions start at random times, in a thread each, and note
what their transactions did. stress_oracle.py decides which of them Fence was allowed to terminate.
"""
import contextlib
import json
import select
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
from databases import ERRORS, code_in
from log_file import new_writer
from stress.stress_oracle import EVICT_AFTER, Act
from stress.stress_workloads import Owner, Writer
from workers import LOST_CONNECTION

LEASE = 4 * EVICT_AFTER
LONG_LEASE = 60  # outlasts a scene
DEPOSE_PROTECTION = 30
REFUSALS = {"ZF001", "ZF002", "ZF003", "ZF016"}


class Actor:
    """One session. Each time that it notes is a bound: taken before a statement if it is a
    beginning, and after it if it is an end."""

    def __init__(self, worker):
        self.worker, self.random, self.db = worker, worker.random, None

    def connect(self):
        if self.db is None:
            self.alive = time.monotonic()
            self.db = self.worker.open()

    @contextlib.contextmanager
    def transaction(self, block=True):
        """Ends at the first error."""
        self.connect()
        # Through a pooler only a transaction block can tell its process. Any other transaction is
        # never idle, so Fence's log would name a process that has no reason to be terminated.
        pid = None if self.worker.pooled else self.db.connection.info.backend_pid
        self.acts = []
        self.began, self.idle, self.committed = time.monotonic(), 0, False
        try:
            if block:
                # A signal that was sent as the last transaction ended may arrive only now. The
                # caller's first statement then fails too, and a context manager cannot skip it.
                with contextlib.suppress(psycopg.OperationalError):
                    self.execute("BEGIN")
                    pid = pid or self.execute("SELECT pg_backend_pid()")[0][0]
            yield
            commits = not block or self.random.random() < 0.9
            if block:
                self.execute("COMMIT" if commits else "ROLLBACK")
            self.committed = commits
        except ERRORS as error:
            self.worker.note_failure(error)
            with contextlib.suppress(*ERRORS):
                self.db.connection.rollback()
        terminated, end = self.db.connection.closed, time.monotonic()
        self.worker.note("transaction", pid or 0, self.alive, end, self.idle,
                         terminated and bool(pid),
                         [act._replace(end=min(act.end, end)) for act in self.acts])
        if terminated:
            self.db = None

    def execute(self, statement, *parameters):
        before, self.began = self.began, time.monotonic()
        try:
            rows = self.db.rows(statement, *parameters)
        finally:
            self.idle = max(self.idle, time.monotonic() - before)
        self.alive = self.began
        return rows

    def call(self, function, *arguments):
        return self.execute(f"SELECT {function}(?{', ?' * len(arguments)})",
                            self.worker.NAMESPACE, *arguments)[0][0]

    @contextlib.contextmanager
    def act(self, what, key, epoch=None, protection=0):
        """Notes the act unless it is refused. One that fails otherwise may have had its effect."""
        begin = time.monotonic()
        self.acts.append(Act(what, key, epoch, begin, float("inf"), begin + protection))
        try:
            yield
        except ERRORS as error:
            if code_in(error) in REFUSALS:
                self.acts.pop()
            raise

    @contextlib.contextmanager
    def rolled_back(self):
        self.execute("SAVEPOINT s")
        kept = len(self.acts)
        yield
        self.execute("ROLLBACK TO s")
        self.acts[kept:] = [act._replace(end=time.monotonic()) for act in self.acts[kept:]]

    @contextlib.contextmanager
    def released(self):
        self.execute("SAVEPOINT s")
        yield
        self.execute("RELEASE s")

    def pause(self, most=LEASE):
        """Ends as soon as the server terminates the session, so that the time of that is known."""
        select.select([self.db.connection], [], [], self.random.uniform(most / 3, most))

    def work(self, until):
        while time.monotonic() < until:
            self.execute("SELECT pg_sleep(?)", EVICT_AFTER / 5)

    def use(self, owner):
        if self.random.random() < 0.5:
            self.call("fence_assert", *owner)
        else:
            self.call("fenced_append", *owner, time.monotonic_ns(), b"")

    def assert_key(self, owner):
        with self.act("asserted", owner.key, owner.epoch):
            self.use(owner)

    def renew(self, owner):
        with self.act("asserted", owner.key, owner.epoch):
            self.call("fence_renew", *owner, 1000 * LONG_LEASE)

    def renew_many(self, owner, namespace=None):
        leases = json.dumps([{"namespace": namespace or self.worker.NAMESPACE, **owner._asdict()}])
        # No rival wants a key of another namespace, so that renewal is no reason for an eviction.
        with contextlib.nullcontext() if namespace else self.act("renewed", owner.key):
            self.execute("SELECT fence_renew_many(?, ?)", leases, 1000 * LONG_LEASE)

    def evict(self, owner):
        with self.transaction(block=False), self.act("evicted", owner.key, owner.epoch):
            self.call("fence_evict", *owner)

    # The ways to take a key over. Each returns the new owner, if there is one.

    def acquire(self, key):
        lease = self.random.choice([LEASE / 2, LONG_LEASE])
        with self.act("took", key, protection=lease):
            got = self.call("fence_acquire", key, int(1000 * lease), self.random.choice([0, 200]))
        return Owner(key, int(got["epoch"]), got["writer"])

    def campaign(self, key):
        writer = new_writer()
        with self.act("took", key, protection=LONG_LEASE):
            got = self.call("fence_campaign", key, writer, 1000 * LONG_LEASE)
        if got["owned"]:
            return Owner(key, int(got["epoch"]), writer)
        self.acts.pop()
        return None

    def depose(self, key):
        with self.act("took", key, protection=DEPOSE_PROTECTION):
            self.call("fence_depose", key)

    def claim(self, key):
        owner = Owner(key, time.monotonic_ns(), new_writer())
        with self.act("chose", key):
            self.call("oplog_metadata_upsert", *owner)
        return owner


class Scene(Writer):
    NAMESPACE = "stress"
    EXPECTED = {*REFUSALS, *LOST_CONNECTION, "ZF009", "40P01", "55P03"}
    actors = None
    scenes = 0

    def step(self):
        parts = self.parts()
        self.actors = self.actors or [Actor(self) for _ in parts]
        for actor in self.actors:
            actor.connect()
        self.scenes += 1
        self.key = f"{self.seed}-{self.scenes}"
        self.set_up()
        with ThreadPoolExecutor(len(parts)) as threads:
            list(threads.map(lambda part, actor: part(actor), parts, self.actors))
        self.note("did", type(self).__name__)

    def set_up(self):
        """Runs before the parts."""

    def start_within(self, seconds):
        time.sleep(self.random.uniform(0, seconds))


class Handover(Scene):
    def parts(self):
        return [self.owner_works, self.owner_keeps, self.rival, self.late_rival, self.bystander,
                self.renew_for_successors]

    def set_up(self):
        lease = self.call("fence_acquire", self.key, int(1000 * LEASE))
        self.owner = Owner(self.key, int(lease["epoch"]), lease["writer"])
        self.deadline, self.successors = time.monotonic() + LEASE, []

    def after_deadline(self, least, most):
        return self.deadline + LEASE * self.random.uniform(least, most)

    def start_at(self, moment):
        time.sleep(max(0, moment - time.monotonic()))

    def owner_works(self, actor):
        self.start_within(LEASE / 2)
        with actor.transaction():
            with actor.rolled_back() if self.chance(0.25) else contextlib.nullcontext():
                actor.assert_key(self.owner)
                if self.chance(0.3):
                    actor.work(self.after_deadline(-0.5, 0.75))
            actor.pause(3 * LEASE)

    def owner_keeps(self, actor):
        """Renews so late that it commits after the deadline, or evicts, or stays away."""
        if self.chance(0.45):
            self.start_at(self.after_deadline(-0.5, -0.1))
            with actor.transaction():
                with actor.released() if self.chance(0.5) else contextlib.nullcontext():
                    actor.renew_many(self.owner)
                if self.chance(0.75):
                    actor.work(self.after_deadline(0.4, 0.8))
                else:
                    actor.pause(2 * LEASE)
        elif self.chance(0.8):
            self.start_at(self.after_deadline(-0.3, 1))
            actor.evict(self.owner)

    def rival(self, actor):
        self.start_at(self.after_deadline(-0.1, 0.4))
        self.take_over(actor, [6, 3, 2, 2])

    def late_rival(self, actor):
        if self.chance(0.7):
            self.start_at(self.after_deadline(0.3, 1))
            self.take_over(actor, [3, 1, 1, 3])

    def take_over(self, actor, weights):
        take, = self.random.choices([actor.acquire, actor.campaign, actor.depose, actor.claim],
                                    weights)
        owner, block = None, self.chance(0.75)
        with actor.transaction(block):
            if block and self.chance(0.15):
                with actor.rolled_back():
                    take(self.key)
            else:
                owner = take(self.key)
            # This is noted as no assertion: the claim is protected, whatever else it does.
            if block and owner and self.chance(0.5):
                actor.use(owner)
            if block:
                actor.pause(1.5 * LEASE)
        if owner and actor.committed and self.chance(0.7):
            self.successors.append(owner)
            with actor.transaction():
                actor.assert_key(owner)
                actor.pause()

    def bystander(self, actor):
        """Idles all the while, as the owner of another key, after a batch renewal in another
        namespace, or after reading this key."""
        owner = None
        with actor.transaction(block=False):
            owner = actor.claim(f"{self.key} aside")
        with actor.transaction(block=False):
            elsewhere = Owner(self.key, 1, new_writer())
            actor.execute("SELECT oplog_metadata_upsert('elsewhere', ?, ?, ?)", *elsewhere)
        with actor.transaction():
            if self.chance(0.5):
                actor.renew_many(elsewhere, "elsewhere")
            elif owner is None or self.chance(0.5):
                actor.execute("SELECT count(*) FROM oplog_read(?, ?, 0)",
                              self.NAMESPACE, self.key)
            else:
                actor.assert_key(owner)
            actor.pause(2 * LEASE)

    def renew_for_successors(self, actor):
        """As a client does, on a session of its own. That evicts earlier owners, and no others."""
        for turn in range(1, 5):
            self.start_at(self.deadline + turn * LEASE / 2)
            for owner in self.successors:
                with actor.transaction(block=False):
                    self.random.choice([actor.renew, actor.renew_many])(owner)


class WithoutEpoch(Scene):
    """Needs a namespace in mode `optional`, and so the extension."""
    NAMESPACE = "legacy"

    def parts(self):
        return [self.write, self.claim]

    def write(self, actor):
        with actor.transaction():
            with actor.act("wrote without an epoch", self.key):
                actor.call("fenced_append", self.key, None, None, 1, b"")
            actor.pause()

    def claim(self, actor):
        self.start_within(LEASE)
        with actor.transaction(block=False):
            actor.claim(self.key)


HANDOVERS = [Handover] * 8
