"""Holders in processes of their own, that take record locks, use them and give them back as fast as
they can, each at its home, and note what they had.

    with Contenders(8, folder, keys=["k"], homes={"local": server.dsn()}) as contenders:
        ...
        tenures, codes = contenders.finish()

  keys      of which each takes one after another
  homes     {name: connection string}
  data      the home to whose table account it writes under each lock; left out: it writes nothing
  lease_ms, wait_ms
"""
import collections
import itertools
import time
from typing import NamedTuple, Optional

import psycopg
from pg.locks import Lock
from workers import Crew, Worker


class Tenure(NamedTuple):
    """Of one key. Times are seconds of a clock that all processes share."""
    holder: int
    key: str
    home: str
    token: str
    asked: float
    begin: float           # the grant is answered
    end: float             # the release is about to be sent, or the time was over before
    value: Optional[int]   # what was committed under it


class Contenders(Crew):
    def __init__(self, count, folder, homes, **what):
        super().__init__(("postgresql", [*homes.values()][0]), folder, [Holder] * count, homes=homes, **what)
        self.go()

    def finish(self):
        """([Tenure] in the order of their beginnings, {code of a refusal: how often})"""
        self.stop()
        return sorted((Tenure(*note.facts) for note in self.notes("had")), key=lambda one: one.begin), self.codes()


def overlapping(tenures):
    """Pairs that had one key at one time, of those in order of their beginnings."""
    by_key = collections.defaultdict(list)
    for one in tenures:
        by_key[one.key].append(one)
    return [(one, after) for key in by_key.values() for one, after in itertools.pairwise(key)
            if after.begin < one.end]


class Holder(Worker):
    data, lease_ms, wait_ms = None, 30_000, 30_000

    def connect(self):
        super().connect()
        self.holder = self.seed + 1
        self.homes = {name: psycopg.connect(dsn, autocommit=True) for name, dsn in self.homes.items()}

    def attempt(self, call, *arguments):
        try:
            return call(*arguments)
        except psycopg.Error as error:
            self.note_failure(error)
            return None

    def step(self):
        lock = Lock(self.random.choice(list(self.homes.values())), self.random.choice(self.keys))
        home = lock.ask(f"SELECT fence.home_of({lock.name})")
        if home is None:
            time.sleep(0.005)  # while the membership changes
            return
        lock.connection = self.homes[home]
        asked = time.monotonic()
        granted = lock.grant(self.holder, self.lease_ms, self.wait_ms)
        begin = time.monotonic()
        value = self.attempt(self.write, lock, home, granted.token) if self.data else None
        end = min(time.monotonic(), asked + self.lease_ms / 1000)
        lock.release(self.holder, granted.token)
        self.note("had", self.holder, lock.key, home, granted.token, asked, begin, end, value)

    def write(self, lock, home, token):
        """One more than was there."""
        by = self.homes[self.data]
        if home != self.data:
            lock.accept(self.holder, token, by)
        with by.transaction():
            by.execute(lock.assert_sql(self.holder, token))
            value = int(lock.value(by) or 0) + 1
            by.execute(lock.write_sql(value))
        return value
