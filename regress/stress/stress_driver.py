"""Runs workers against one database, a process each, and injects faults.

A worker repeats its `step` and notes what happened in a file of its own, which outlasts a kill.
stress_oracle.py compares those notes with the database.

A new workload is a subclass of Worker (stress_workloads.py). A new fault is a function here."""
import contextlib
import itertools
import json
import multiprocessing
import os
import random
import re
import signal
import time
from collections import Counter

import stress_oracle
from stress_databases import ERRORS, WRITTEN, code_of

LOST_CONNECTION = {"57P01", "57P02", "none"}
EVICTED = re.compile(r"fence terminated process (\d+)")
OVERTIME = 120  # seconds that a run may wait for its `until`


class Worker:
    EXPECTED = set()  # the codes with which a step may fail
    CLAIMANT = False  # it claims in autocommit, and only a server crash disturbs it

    def __init__(self, connect, folder, seed, expected):
        self.connect, self.folder, self.seed, self.expected = connect, folder, seed, expected
        self.random = random.Random(seed)
        self.db = None

    def step(self):
        raise NotImplementedError

    def failed(self, code):
        """Called after the rollback of a step that failed."""

    def chance(self, probability):
        return self.random.random() < probability

    def note(self, event, *facts):
        self.notes.write(json.dumps([event, *facts]).encode() + b"\n")

    def run(self):
        driver = multiprocessing.parent_process().pid
        with open(self.folder / f"notes{self.seed}", "wb", buffering=0) as self.notes:
            while os.getppid() == driver and not (self.folder / "stop").exists():
                try:
                    self.db = self.db or self.connect(f"worker{self.seed}", self.CLAIMANT)
                    self.step()
                except ERRORS as error:
                    self.recover(error)

    def note_failure(self, error):
        code = code_of(error)
        self.note("failed", code)
        if code not in self.expected:
            self.note("unexpected", code, f"{type(self).__name__}: {error}")
        return code

    def recover(self, error):
        code = self.note_failure(error)
        if self.db is None:
            time.sleep(0.01)  # leaves the CPU to the server's recovery
        else:
            try:
                self.db.connection.rollback()
            except ERRORS:
                self.db = None
        self.failed(code)


def freeze(stress, victim):
    os.kill(stress.processes[victim].pid, signal.SIGSTOP)
    stress.thaws.setdefault(victim, time.monotonic() + stress.random.choice([0.02, 0.05, 0.1, 0.4]))


def kill(stress, victim):
    stress.end(victim)
    stress.start(type(victim))


def end_session(stress, victim):
    stress.database.server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                               f" WHERE application_name = 'worker{victim.seed}'")


def crash(stress, _victim):
    stress.database.server.restart("immediate")


class Stress:
    """workload: a Worker class for each process. faults: the seconds between two of each fault."""

    def __init__(self, database, folder, workload, faults=None):
        self.database, self.folder, self.workload = database, folder, workload
        self.faults, self.injected = faults or {}, Counter()
        self.due = {fault: time.monotonic() + gap for fault, gap in self.faults.items()}
        self.random, self.seeds = random.Random(1), itertools.count()
        self.processes, self.thaws = {}, {}  # by worker

    def run(self, seconds, until):
        """Runs for that long, and then until(report) or for OVERTIME. Returns the last report."""
        try:
            for role in self.workload:
                self.start(role)
            deadline = time.monotonic() + seconds + OVERTIME
            self.disturb(seconds)
            while not until(self.report()) and time.monotonic() < deadline:
                self.disturb(3)
            self.stop()
        finally:
            for worker in list(self.processes):
                self.end(worker)
        report = self.report(stopped=True)
        print(report)
        return report

    def start(self, role):
        expected = role.EXPECTED if role.CLAIMANT else role.EXPECTED | self.database.conflicts
        if crash in self.faults or (self.faults and not role.CLAIMANT):
            expected = expected | LOST_CONNECTION
        worker = role(self.database.connect, self.folder, next(self.seeds), expected)
        process = multiprocessing.get_context("spawn").Process(target=worker.run, daemon=True)
        process.start()
        self.processes[worker] = process

    def end(self, worker):
        self.thaws.pop(worker, None)
        process = self.processes.pop(worker)
        process.kill()
        process.join()

    def thaw(self, due):
        for worker in [worker for worker, when in self.thaws.items() if when <= due]:
            del self.thaws[worker]
            os.kill(self.processes[worker].pid, signal.SIGCONT)

    def disturb(self, seconds):
        end = time.monotonic() + seconds
        while (now := time.monotonic()) < end:
            assert all(process.is_alive() for process in self.processes.values()), "a worker died"
            self.thaw(now)
            for fault in [fault for fault, when in self.due.items() if when <= now]:
                fault(self, self.random.choice([one for one in self.processes if not one.CLAIMANT]))
                self.injected[fault.__name__] += 1
                self.due[fault] = time.monotonic() + self.faults[fault]
            time.sleep(0.01)
        self.thaw(float("inf"))

    def stop(self):
        (self.folder / "stop").touch()
        for worker, process in self.processes.items():
            process.join(60)
            assert process.exitcode == 0, f"{type(worker).__name__} did not end well"

    def report(self, stopped=False):
        # Notes are read before rows, so that no write seems lost. A last line may be incomplete.
        notes = [json.loads(line) for path in self.folder.glob("notes*")
                 for line in path.read_bytes().split(b"\n")[:-1]]
        if self.database.server:
            notes += [["logged", int(pid)] for pid in EVICTED.findall(self.database.server.log())]
        with contextlib.closing(self.database.connect()) as db:
            rows = db.execute(WRITTEN).fetchall()
            report = stress_oracle.check(notes, rows, db.damage() if stopped else [])
        report.counts.update(self.injected)
        return report
