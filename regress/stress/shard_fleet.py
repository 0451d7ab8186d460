"""The run of test_shard_fleet.py: four executors share eight keys; three of them are frozen in the
middle of their work until their shards have moved, the fourth does their work, they are thawed."""
import json
from collections import Counter
from pathlib import Path

from databases import one, open_database
from program import Program, wait_until
from stress.shard_worker import NAMESPACE, SPACE

WORKERS, SHARDS = 4, 8
LEASE_MS, REVOKE_MS = 2000, 10000
WORKER = Path(__file__).with_name("shard_worker.py")
FIRST, IN_FLIGHT, SECOND, LAST = 2, 3, 5, 8  # units of work

OWNERS = "SELECT shard, epoch, address FROM shard_assignments WHERE space = ?"


class Fleet:
    def __init__(self, folder, place):
        self.folder, self.place = folder, place
        self.database = open_database(place)
        self.database.rows("SELECT shard_space_create(?, ?, ?, ?)", SPACE, SHARDS, LEASE_MS,
                           REVOKE_MS)
        self.database.rows("SELECT fence_namespace_set(?, 'required', ?, ?)", NAMESPACE, False,
                           SPACE)
        self.keys = self.a_key_of_each_shard()
        self.programs = [self.start(number) for number in range(WORKERS)]
        self.before = self.after = None  # shard -> (epoch, address), around the time of the freeze
        self.words = {}            # what each frozen worker said after it was thawed
        self.late_statuses = None  # what they changed of the status

    def start(self, number):
        return Program(["python3", WORKER, number, json.dumps(self.place),
                        json.dumps(self.keys)], self.folder / f"worker{number}", takes_orders=True)

    def close(self):
        for program in self.programs:
            program.end()
        self.database.close()

    def a_key_of_each_shard(self):
        found = {}
        for i in range(100000):
            found.setdefault(one(self.database, "SELECT shard_of(?, ?)", SPACE, f"key-{i}"),
                             f"key-{i}")
            if len(found) == SHARDS:
                return [key for _, key in sorted(found.items())]
        raise AssertionError("a shard has no key")

    # ---- what the database says --------------------------------------------------------

    def owners(self):
        return {shard: (epoch, address) for shard, epoch, address in
                self.database.rows(OWNERS, SPACE)}

    def loads(self):
        return Counter(address for _, address in self.owners().values() if address is not None)

    def finished(self):
        """key -> {unit: who finished it, in the order of the log}."""
        found = {key: {} for key in self.keys}
        for key, payload in self.database.rows(
                "SELECT key, payload FROM oplog_entries WHERE namespace = ? ORDER BY key, idx",
                NAMESPACE):
            word, unit, number = bytes(payload).decode().split()
            if word == "finish":
                found.setdefault(key, {}).setdefault(int(unit), []).append(int(number))
        return found

    def statuses(self):
        rows = self.database.rows("SELECT key, value FROM fenced_values WHERE namespace = ?",
                                  NAMESPACE)
        return {key: bytes(value).decode() for key, value in rows}

    # ---- the run -----------------------------------------------------------------------

    def order(self, text, *numbers):
        for number in numbers or range(WORKERS):
            self.programs[number].order(text)

    def spread(self):
        """Waits until each has its two shards."""
        def is_spread():
            self.database.rows("SELECT shard_rebalance(?)", SPACE)
            return sorted(self.loads().values()) == [SHARDS // WORKERS] * WORKERS
        wait_until(is_spread)

    def wait_until_all_is(self, status):
        wait_until(lambda: self.statuses() == {key: status for key in self.keys})

    def run_until_thawed(self):
        for program in self.programs:
            program.wait_until_it_says("registered")
        self.spread()
        self.order(f"units {FIRST}")
        self.wait_until_all_is(f"done {FIRST}")
        *frozen, left = range(WORKERS)
        self.freeze(frozen)
        self.take_over(left)
        for number in frozen:
            self.programs[number].thaw()
        for number in frozen:
            self.programs[number].wait_until_it_says("thawed")
            self.words[number] = self.programs[number].said()
        self.late_statuses = {key: value for key, value in self.statuses().items()
                              if value != f"done {SECOND}"}

    def serve_again(self):
        *frozen, _ = range(WORKERS)
        for number in frozen:
            self.programs[number].wait_until_it_says("lapsed")
        self.spread()
        self.order(f"units {LAST}")
        self.wait_until_all_is(f"done {LAST}")

    def freeze(self, numbers):
        self.before = self.owners()
        self.order(f"freeze {IN_FLIGHT}", *numbers)
        for number in numbers:
            self.programs[number].wait_until_it_says("begun")
            self.programs[number].wait_until_stopped()

    def take_over(self, left):
        address = f"worker-{left}"
        wait_until(lambda: self.loads() == {address: SHARDS})
        self.after = self.owners()
        self.order(f"units {SECOND}", left)
        self.wait_until_all_is(f"done {SECOND}")

    # ---- what became of it -------------------------------------------------------------

    def wrong_units(self, units):
        """(key, unit, by whom) of what was not finished exactly once, of the first so many units."""
        found = self.finished()
        return [(key, unit, found[key].get(unit, [])) for key in self.keys
                for unit in range(1, units + 1) if len(found[key].get(unit, [])) != 1]

    def new_keys(self):
        """Claimed by who had lost their shard."""
        rows = self.database.rows("SELECT key FROM oplog_metadata WHERE namespace = ?", NAMESPACE)
        return sorted({key for key, in rows} - set(self.keys))

    def late_codes(self):
        """What the thawed workers' calls were answered: {(word, code): how often}."""
        lines = [line.split() for words in self.words.values() for line in words.splitlines()]
        return Counter((line[1], line[2]) for line in lines if line[0] == "late")
