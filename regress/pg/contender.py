"""Holders in processes of their own, that take record locks, use them and give them back as fast as
they can, each at its home, and say in the end what they had.

    with Contenders(8, keys=["k"], homes={"local": server.dsn()}) as contenders:
        ...
        tenures, codes = contenders.stop()

Called with a JSON object, it is one of them:
  holder    its number
  keys      of which it takes one after another
  homes     {name: connection string}
  data      the home to whose table account it writes under each lock; left out: it writes nothing
  lease_ms, wait_ms
"""
import collections
import itertools
import json
import random
import select
import subprocess
import sys
import time
from typing import NamedTuple, Optional

import psycopg
from locks import Lock
from scene import code_of

PYTHON = "/usr/bin/python3"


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


class Contenders:
    def __init__(self, count, **what):
        self.processes = [
            subprocess.Popen([PYTHON, __file__, json.dumps({"holder": holder, **what})],
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            for holder in range(1, count + 1)]

    def __enter__(self):
        """They begin when all are ready."""
        for process in self.processes:
            assert process.stdout.readline() == "ready\n"
        for process in self.processes:
            process.stdin.write("go\n")
            process.stdin.flush()
        return self

    def stop(self):
        """([Tenure] in the order of their beginnings, {code of a refusal: how often})"""
        for process in self.processes:
            process.stdin.close()
        tenures, codes = [], collections.Counter()
        for process in self.processes:
            answer = json.loads(process.stdout.readline())
            tenures += [Tenure(*one) for one in answer["tenures"]]
            codes.update(answer["codes"])
        return sorted(tenures, key=lambda one: one.begin), codes

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.wait()
            process.stdout.close()


def overlapping(tenures):
    """Pairs that had one key at one time, of those in order of their beginnings."""
    by_key = collections.defaultdict(list)
    for one in tenures:
        by_key[one.key].append(one)
    return [(one, after) for key in by_key.values() for one, after in itertools.pairwise(key)
            if after.begin < one.end]


class Holder:
    def __init__(self, holder, keys, homes, data=None, lease_ms=30_000, wait_ms=30_000):
        self.holder, self.keys, self.data = holder, keys, data
        self.lease_ms, self.wait_ms = lease_ms, wait_ms
        self.homes = {name: psycopg.connect(dsn, autocommit=True) for name, dsn in homes.items()}
        self.codes = collections.Counter()
        self.tenures = []

    def attempt(self, call, *arguments):
        try:
            return call(*arguments)
        except psycopg.Error as error:
            self.codes[code_of(error)] += 1
            return None

    def take_one(self):
        lock = Lock(random.choice(list(self.homes.values())), random.choice(self.keys))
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
        self.tenures.append(Tenure(self.holder, lock.key, home, granted.token, asked, begin, end, value))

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

    def run(self):
        print("ready", flush=True)
        sys.stdin.readline()
        while not select.select([sys.stdin], [], [], 0)[0]:
            self.attempt(self.take_one)
        print(json.dumps({"tenures": self.tenures, "codes": self.codes}), flush=True)


if __name__ == "__main__":
    Holder(**json.loads(sys.argv[1])).run()
