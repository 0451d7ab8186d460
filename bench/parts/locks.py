"""Record locks vs other locks: requests, flushes, WAL, context switches and latency."""
import contextlib
import functools
import itertools
import statistics
import subprocess
import tempfile
import threading
import time
from pathlib import Path

import sqlite_driver
from lock_services import Etcd, Redis
from lock_sessions import Advisory, Delegation, RowLock, Table
from rounds import compare, interleave
from stage import Stage
from work import WRITER, Work, key_in_sql

TIMES = 30  # in each round
HELD_TIMES = 10_000
PAIRS = {
    "fence": Work(["SELECT fence.delegation_grant({namespace}, {key}, {uuid}, 30000, 0)->>'token'",
                   "SELECT fence.delegation_release({namespace}, {key}, {uuid}, {token})"]),
    "table": Work(["UPDATE lock SET owner = {uuid}, until = now() + interval '30 s' WHERE name = {key}"
                   " AND (owner IS NULL OR until < now()) RETURNING 1",
                   "UPDATE lock SET owner = NULL WHERE name = {key} AND owner = {uuid}"], slow=True),
    "advisory": Work(["SELECT pg_advisory_lock({number})", "SELECT pg_advisory_unlock({number})"])}


def timed(call, *arguments):
    begin = time.perf_counter()
    call(*arguments)
    return time.perf_counter() - begin


def switches(pids):
    """How often processes, or their threads, left a processor: each time somebody wakes them."""
    found = 0
    for pid in pids:
        for status in Path(f"/proc/{pid}/task").glob("*/status"):
            for line in status.read_text().splitlines():
                if "voluntary_ctxt_switches" in line:
                    found += int(line.split()[1])
    return found


class Case:
    """once() answers how many seconds it took."""

    def __init__(self, title, sessions, once):
        self.title, self.sessions, self.once = title, sessions, once
        self.pids = {pid for session in sessions for pid in session.processes()}

    def usage(self):
        flushes, wal = [session.usage() for session in self.sessions][-1]  # the last one sees all
        return {"requests": sum(session.requests for session in self.sessions), "flushes": flushes,
                "wal": wal, "switches": switches(self.pids)}

    def one_round(self):
        before = self.usage()
        took = statistics.median(self.once() for _ in range(TIMES))
        return {what: (now - before[what]) / TIMES for what, now in self.usage().items()} | {"p50_ms": 1000 * took}


def pair(session, name):
    session.lock(name)
    session.unlock(name)


class Handover:
    """From the release by one session to the lock of the other, which waits for it by then."""

    def __init__(self, observer, holder, other):
        self.observer, self.holder, self.other = observer, holder, other
        holder.lock("handed")

    def __call__(self):
        got = []
        asked = self.other.requests

        def wait():
            while not self.other.lock("handed"):
                time.sleep(0.001)
            got.append(time.perf_counter())

        waiter = threading.Thread(target=wait, daemon=True)
        waiter.start()
        while self.other.requests == asked or not (self.other.polls or self.other_sleeps()):
            time.sleep(0.001)
        begin = time.perf_counter()
        self.holder.unlock("handed")
        waiter.join()
        self.holder, self.other = self.other, self.holder
        return got[0] - begin

    def other_sleeps(self):
        return self.observer.execute("SELECT wait_event_type IN ('Lock', 'Extension') FROM pg_stat_activity"
                                     " WHERE pid = %s", self.other.processes()).fetchone()[0]


def pair_and_handover(stage, name, make):
    one, holder, other = make(), make(), make()
    return {f"{name}.pair": Case(one.title, [one], lambda: timed(pair, one, "warm")),
            f"{name}.handoff": Case("… handoff to a waiter", [holder, other],
                                    Handover(stage.session, holder, other))}


def under_a_delegation(stage):
    session, other = Delegation(stage.dsn), Delegation(stage.dsn)
    session.lock("own")
    cold = (f"cold{i}" for i in itertools.count())
    return {
        "delegation.first": Case("Fence: first grant of a key, release", [other], lambda: timed(pair, other, next(cold))),
        "delegation.renew": Case("Fence: renewal", [session], lambda: timed(session.renew, "own")),
        "delegation.write": Case("Fence: write to a protected row", [session], lambda: timed(session.write, "own")),
        "plain.write": Case("write to a row of a plain table", [session], lambda: timed(session.write_plainly, "own"))}


def measure_cases(cases, scale, report, title, remark):
    found = interleave(cases, scale.long_rounds, lambda name: cases[name].one_round())
    report.table(title, ("variant", "requests", "flushes", "WAL bytes", "context switches", "p50 ms"), [
        (cases[name].title, *(report.note(f"{name}.{what}", figure).median for what, figure in vars(one).items()))
        for name, one in found.items()], remark)


def one_client(stage, scale, report):
    kinds = {"delegation": (Delegation, stage.dsn), "lock.table": (Table, stage.dsn)}
    cases = {}
    if scale.thorough:
        cases = under_a_delegation(stage)
        kinds |= {"lock.advisory": (Advisory, stage.dsn), "lock.row": (RowLock, stage.dsn),
                  "lock.redis": (Redis, stage.enter_context(Redis.server())),
                  "lock.etcd": (Etcd, stage.enter_context(Etcd.server()))}
    for name, (kind, place) in kinds.items():
        cases |= pair_and_handover(stage, name, functools.partial(kind, place))
    measure_cases(cases, scale, report, "Record locks, one client",
                  "A lock table, Redis and etcd do not stop the write of a holder whose lease has expired."
                  " WAL bytes are counted for PostgreSQL only.")


def while_held(stage, report):
    """By the client library itself."""
    first, later, seconds = subprocess.run(
        [stage.server.build / "bench/held_lock", stage.server.url(dbname=stage.database), str(HELD_TIMES)],
        stdout=subprocess.PIPE, text=True, check=True).stdout.split()
    if first == "0":
        raise RuntimeError("held_lock does not see what libpq sends")
    report.note("delegation.steady.messages", int(later))
    took = report.note("delegation.steady.lock_us", float(seconds) * 1e6 / HELD_TIMES)
    report.say(f"{HELD_TIMES:,} locks under a held delegation: {later} messages, {took:.2f} µs per lock.\n"
               "Polls and renewals are not counted, because they depend on time and not on the number of locks.")


def many_clients(stage, scale, report):
    def row(title, key, clients):
        fence, table, advisory = compare(stage, stage.loads(PAIRS, clients), scale, "on").values()
        return (title, fence.rate.median, table.rate.median, advisory.rate.median,
                report.note(f"delegation.{key}.throughput_ratio", fence.rate / table.rate))

    rows = [row(clients, f"clients{clients}", clients) for clients in (1, 8)]
    if scale.thorough:
        # It keeps every dead version of a row that is locked again and again.
        stage.connect().execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM lock")
        rows.append(row("1, with an old snapshot", "old_snapshot", 1))
    report.table("Locks and releases per second, synchronous_commit on",
                 ("clients", "Fence", "lock table", "advisory locks", "Fence vs lock table"), rows)


def on_sqlite(folder, extension, scale, report):
    def grant_and_release():
        token, = fenced.execute("SELECT delegation_grant('bench', 'warm', ?, 30000, 0)->>'token'", [WRITER]).fetchone()
        fenced.execute("SELECT delegation_release('bench', 'warm', ?, ?)", [WRITER, token]).fetchone()

    def update_twice():
        plain.execute("UPDATE lock SET owner = ?, until = unixepoch() + 30 WHERE name = 'warm'"
                      " AND (owner IS NULL OR until < unixepoch())", [WRITER])
        plain.execute("UPDATE lock SET owner = NULL WHERE name = 'warm' AND owner = ?", [WRITER])

    rows = []
    with (contextlib.closing(sqlite_driver.open_file(folder / "fenced.db", extension)) as fenced,
          contextlib.closing(sqlite_driver.open_file(folder / "plain.db", None)) as plain):
        plain.executescript("CREATE TABLE lock(name TEXT PRIMARY KEY, owner TEXT, until INTEGER);"
                            " INSERT INTO lock(name) VALUES ('warm')")
        for sync in "full", "normal":
            for db in fenced, plain:
                db.execute(f"PRAGMA synchronous = {sync}")
            fence, table = (one.us for one in interleave([grant_and_release, update_twice], 3 * scale.rounds, lambda call: {
                "us": 1e6 * statistics.median(timed(call) for _ in range(TIMES))}).values())
            rows.append((sync.upper(), fence.median, table.median,
                         report.note(f"delegation.sqlite.{sync}.throughput_ratio", table / fence)))
    report.table("Record locks on SQLite, from Python: µs for a lock and its release",
                 ("synchronous", "Fence", "lock table", "throughput vs lock table"), rows)


def make_tables(observer):
    observer.execute("CREATE TABLE lock(name text PRIMARY KEY, owner text, until timestamptz) WITH (fillfactor = 50)")
    observer.execute(f"INSERT INTO lock SELECT {key_in_sql('i')} FROM generate_series(0, 7) AS i"
                     " UNION ALL VALUES ('warm'), ('handed'), ('own')")
    observer.execute("CREATE TABLE lock_row AS SELECT name FROM lock")
    for table in ("protected", "plain"):
        observer.execute(f"CREATE TABLE {table}(key text COLLATE \"C\" PRIMARY KEY, value bigint NOT NULL)")
        observer.execute(f"INSERT INTO {table} VALUES ('own', 0)")
    observer.execute("SELECT fence.fence_protect('protected', 'bench', '[\"key\"]', by => 'delegation')")


@contextlib.contextmanager
def counting_flushes(stage):
    stage.sql("VACUUM")  # else the first to read a page of the catalog may tidy it, in the log
    stage.wal()  # reports its own work, up to now
    # Or what the server flushes meanwhile would count as waited for.
    stage.server.conf(wal_writer_delay="10s")
    try:
        yield
    finally:
        stage.server.conf(wal_writer_delay=None)


def run(server, scale, report):
    with Stage(server) as stage:
        make_tables(stage.session)
        with counting_flushes(stage):
            one_client(stage, scale, report)
        while_held(stage, report)
        many_clients(stage, scale, report)
    with tempfile.TemporaryDirectory() as folder:
        on_sqlite(Path(folder), server.build / "sqlite/fence.so", scale, report)
