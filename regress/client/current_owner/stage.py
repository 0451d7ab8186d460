"""Reads cases.txt, and does those of its steps that go past the client."""
import contextlib
import json
import threading
import uuid
from pathlib import Path
from typing import NamedTuple

import pytest
from program import Program, wait_until

NAMESPACE = "app"
SHORT_LEASE = 3  # seconds
SCHEMA = ("CREATE TABLE public.note(n int PRIMARY KEY)", "GRANT ALL ON note TO PUBLIC",
          "CREATE FUNCTION public.add_note(int) RETURNS int LANGUAGE sql"
          " AS 'INSERT INTO public.note VALUES ($1) RETURNING n'")
OTHERS = "pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()"
EXPECTED_IN_LOG = pytest.mark.expects_in_log(
    "fence terminated process", "there is no transaction in progress", "can vacuum it")


class Step(NamedTuple):
    verb: str
    text: str
    error: str
    steps: list


def read_cases(path):
    levels = [[]]
    for line in path.read_text().splitlines():
        if line and not line.startswith("#"):
            action, _, error = line.strip().partition(" => ")
            verb, _, text = action.partition(" ")
            depth = (len(line) - len(line.lstrip())) // 2
            levels[depth].append(step := Step(verb, text, error, []))
            levels[depth + 1:] = [step.steps]
    return {case.verb: case.steps for case in levels[0]}


CASES = read_cases(Path(__file__).with_name("cases.txt"))
SLOW = {"a_job_costs_no_more_after_many_failures"}


def waits_for_a_lease(steps):
    return any(step.verb == "own" and " " in step.text or waits_for_a_lease(step.steps)
               for step in steps)


def combinations(groups, in_gate):
    """Each case with each name in the groups, on one edition. It is long for the other names than
    those `in_gate`, and a slow case for all but the first group."""
    for row, case in enumerate(CASES):
        for column, names in enumerate(groups):
            for at, name in enumerate(names):
                engine = ("postgresql", "sql")[(row // len(names) + column + at) % 2]
                is_long = name not in in_gate or (case in SLOW and column > 0)
                yield pytest.param(case, name, engine, marks=pytest.mark.long if is_long else ())


class Players:
    """Processes that play in another language. They start slowly, so each serves until it fails.

    A player reads its order as a line of JSON. For each step that the stage or the proxy must do,
    it writes "> " and a list of words, and reads the result. Its last step reports its faults."""

    def __init__(self, command, environment=None):
        self.command, self.environment, self.idle = command, environment, []

    def play(self, order, stage, proxy):
        player = self.idle.pop() if self.idle else Program(
            self.command, environment=self.environment, takes_orders=True)
        with contextlib.ExitStack() as unless_it_passes:
            unless_it_passes.callback(player.end)
            reply = {"shortLease": SHORT_LEASE * 1000, **order}
            while True:
                player.order(json.dumps(reply))
                while not (line := player.answer()).startswith("> "):
                    print(line)
                verb, *words = json.loads(line[2:])
                if verb == "ended":
                    break
                reply = proxy.obey(*words) if verb == "proxy" else getattr(stage, verb)(*words)
            assert not words[0], words[0]
            unless_it_passes.pop_all()
        self.idle.append(player)

    def close(self):
        for player in self.idle:
            player.kill()


class Stage:
    def __init__(self, database):
        self.rows, self.thread = database.rows, None
        for statement in SCHEMA:
            self.rows(statement)

    def prepare(self, statement):
        self.rows(statement)

    def depose(self, key):
        assert self.rows(f"SELECT fence_depose('{NAMESPACE}', '{key}')") == [(True,)]

    def take_over(self, key):
        self.depose(key)
        self.succeed(key)

    def succeed(self, key):
        """Waits for the key, and takes it."""
        poll = f"fence_campaign('{NAMESPACE}', '{key}', '{uuid.uuid4()}', 30000, 'successor')"
        wait_until(lambda: self.rows(f"SELECT {poll} ->> 'owned'") == [("true",)])

    def evict(self, key):
        """As a successor does. A short lease is left to expire."""
        pids = self.rows(f"SELECT pid FROM {OTHERS} AND backend_xid IS NOT NULL"
                         " AND state = 'idle in transaction'")
        is_long = self.lease_ms(key) > SHORT_LEASE * 1000
        (self.take_over if is_long else self.succeed)(key)
        assert len(pids) == 1
        self.rows(f"SELECT pg_terminate_backend(pid, 10000) FROM {OTHERS} AND pid = {pids[0][0]}")

    def depose_when_asleep(self, key):
        def depose():
            wait_until(lambda: self.rows(f"SELECT 1 FROM {OTHERS} AND wait_event = 'PgSleep'"))
            self.depose(key)
        self.thread = threading.Thread(target=depose)
        self.thread.start()

    def notes(self):
        return [n for n, in self.rows("SELECT n FROM note ORDER BY n")]

    def stored(self, numbers):
        if self.thread:
            self.thread.join()
        assert self.notes() == list(map(int, numbers.split()))

    def once_stored(self, number):
        wait_until(lambda: int(number) in self.notes())

    def lease_ms(self, key):
        return sum(ms for ms, in self.rows(
            f"SELECT remaining_ms FROM fence_leases WHERE key = '{key}'"))

    def held(self, key):
        assert self.lease_ms(key)

    def free(self, key):
        assert not self.lease_ms(key)

    def is_done(self, key):
        return bool(self.rows(f"SELECT 1 FROM fenced_values WHERE key = '{key}'"
                              " AND name = 'fence.finished'"))

    def due(self, key):
        assert not self.is_done(key)

    def done(self, key):
        assert self.is_done(key)

    def assert_no_open_transaction(self):
        wait_until(lambda: not self.rows(f"SELECT 1 FROM {OTHERS} AND state ~ 'in transaction'"))

    def assert_no_connection(self):
        wait_until(lambda: not self.rows(f"SELECT 1 FROM {OTHERS} AND backend_type ~ 'client'"))
