#!/usr/bin/python3
"""What a record lock by delegation costs on PostgreSQL, beside other locks, by turns in one run:
requests, flushes, WAL, switches of the server's processes, and time.

usage: scripts/pg run bench/record_locks.py [SECONDS]   (make bench-pg)
"""
import contextlib
import statistics
import sys
import threading
import time
from pathlib import Path

import psycopg
from lock_services import missing, present
from lock_sessions import Advisory, Delegation, RowLock, Table
from pg_rates import flush_for_real, rate, set_and_wait

ROUNDS = 5
TIMES = 60  # in each round
HANDED = "  … handed to another who waits"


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


class Work:
    """run(number of the time) answers how many seconds it took. beside: whose time is divided by
    that of this one."""

    def __init__(self, title, sessions, run, beside=None):
        self.title, self.sessions, self.run, self.beside = title, sessions, run, beside
        self.pids = {pid for session in sessions for pid in session.processes()}
        self.times = []
        self.used = [0, 0, 0, 0]

    def usage(self):
        requests = sum(session.requests for session in self.sessions)
        flushes, wal = [session.usage() for session in self.sessions][-1]  # the last one sees all
        return requests, flushes, wal, switches(self.pids)

    def go_on(self):
        before = self.usage()
        self.times += [self.run(len(self.times) + i) for i in range(TIMES)]
        self.used = [sum - then + now for sum, then, now in zip(self.used, before, self.usage())]

    def median(self):
        return 1000 * statistics.median(self.times)

    def __str__(self):
        requests, flushes, wal, switched = (one / len(self.times) for one in self.used)
        ratio = f"{self.beside.median() / self.median():8.1f}" if self.beside else ""
        return (f"{self.title:46} {requests:8.1f} {flushes:8.2f} {wal:6.0f} {switched:9.1f}"
                f" {self.median():8.3f} {ratio}".rstrip())


def pair(session, name):
    session.lock(name)
    session.unlock(name)


class Handover:
    """From the release by one session to the lock of the other, which waits for it by then."""

    def __init__(self, observer, holder, other):
        self.observer, self.holder, self.other = observer, holder, other
        holder.lock("handed")

    def __call__(self, _):
        got = []
        asked = self.other.requests

        def wait():
            while not self.other.lock("handed"):
                time.sleep(0.001)
            got.append(time.perf_counter())

        waiter = threading.Thread(target=wait)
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


def compare(observer, makers):
    """Each locks and unlocks a name, and hands one from a session to another; the first of them is
    what the others are compared with."""
    pairs, handovers = [], []
    for make in makers:
        one, holder, other = make(), make(), make()
        pairs.append(Work(one.title, [one], lambda _, by=one: timed(pair, by, "warm"),
                          pairs[0] if pairs else None))
        handovers.append(Work(HANDED, [holder, other], Handover(observer, holder, other),
                              handovers[0] if handovers else None))
    return [work for both in zip(pairs, handovers) for work in both]


def under_a_delegation():
    session, other = Delegation(), Delegation()
    session.lock("own")
    plain = Work("write to a row of a plain table", [session], lambda _: timed(session.write_plainly, "own"))
    return [
        Work("Fence: first grant of a key, release", [other], lambda i: timed(pair, other, f"cold{i}")),
        Work("Fence: lock again while the delegation goes on", [session],
             lambda _: timed(session.lock_again, "own")),
        Work("Fence: renewal", [session], lambda _: timed(session.renew, "own")),
        Work("Fence: write to a protected row", [session], lambda _: timed(session.write, "own"), plain),
        plain]


def one_client(observer):
    with contextlib.ExitStack() as opened:
        makers = [Table, Delegation, Advisory, RowLock]
        for service in present():
            place = opened.enter_context(service.server())
            makers.append(lambda kind=service, where=place: kind(*where))
        works = under_a_delegation() + compare(observer, makers)
        for _ in range(ROUNDS):
            for work in works:
                work.go_on()
    print(f"{'one client':46} requests  flushes    WAL  switches       ms  times as fast")
    print("\n".join(map(str, works)), flush=True)


# ---- pairs a second, by pgbench -----------------------------------------------------------------

HOLDER = "'00000000-0000-4000-8000-' || lpad((:client_id)::text, 12, '0')"
SCRIPTS = {
    "Fence": f"SELECT fence.delegation_grant('bench', 'c' || :client_id, {HOLDER}, 30000, 0)->>'token' AS token \\gset\n"
             f"SELECT fence.delegation_release('bench', 'c' || :client_id, {HOLDER}, :token);\n",
    "lock table": "UPDATE lock SET owner = 'me', until = now() + interval '30 s' WHERE name = 'c' || :client_id"
                  " AND (owner IS NULL OR until < now()) RETURNING 1;\n"
                  "UPDATE lock SET owner = NULL WHERE name = 'c' || :client_id AND owner = 'me';\n",
    "advisory locks": "SELECT pg_advisory_lock(:client_id);\nSELECT pg_advisory_unlock(:client_id);\n"}


def many_clients(observer, seconds):
    print("\npairs a second, and how many times those of the others")
    for clients in (1, 8):
        rates = [{name: rate(script, observer, clients, seconds) for name, script in SCRIPTS.items()}
                 for _ in range(3)]
        middle = {name: statistics.median(one[name] for one in rates) for name in SCRIPTS}
        others = ", ".join(f"{name} {one:.0f} ({middle['Fence'] / one:.1f})"
                           for name, one in middle.items() if name != "Fence")
        print(f"{clients} clients: Fence {middle['Fence']:.0f}, {others}", flush=True)


def old_snapshot(observer):
    """Which keeps every dead version of a row that is locked again and again."""
    def rates():
        return ", ".join(f"{rate(SCRIPTS['Fence'], observer, 1, 3):.0f}" for _ in range(4))

    print(f"\npairs a second, every 3 s: {rates()}", flush=True)
    with psycopg.connect("") as reader:
        reader.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        reader.execute("SELECT count(*) FROM lock")
        print(f"the same while another session keeps a snapshot: {rates()}", flush=True)


def make_tables(observer):
    observer.execute("CREATE TABLE lock(name text PRIMARY KEY, owner text, until timestamptz) WITH (fillfactor = 50)")
    observer.execute("INSERT INTO lock SELECT 'c' || i FROM generate_series(0, 7) AS i"
                     " UNION ALL VALUES ('warm'), ('handed')")
    observer.execute("CREATE TABLE lock_row AS SELECT name FROM lock")
    for table in ("protected", "plain"):
        observer.execute(f"CREATE TABLE {table}(key text COLLATE \"C\" PRIMARY KEY, value bigint NOT NULL)")
        observer.execute(f"INSERT INTO {table} VALUES ('own', 0)")
    observer.execute("SELECT fence.fence_protect('protected', 'bench', '[\"key\"]', by => 'delegation')")


def main():
    for package in missing():
        print(f"{package} is not installed, and left out (scripts/deps bench)")
    with psycopg.connect("", autocommit=True) as observer:
        flush_for_real(observer)
        make_tables(observer)
        observer.execute("VACUUM")  # else the first to read a page of the catalog may tidy it, in the log
        # Or what the server flushes meanwhile would count as waited for.
        set_and_wait(observer, "wal_writer_delay", "10s")
        observer.execute("SELECT pg_stat_force_next_flush()")  # of its own work, up to now
        one_client(observer)
        set_and_wait(observer, "wal_writer_delay", "200ms")
        many_clients(observer, int(sys.argv[1]) if len(sys.argv) > 1 else 3)
        old_snapshot(observer)


if __name__ == "__main__":
    main()
