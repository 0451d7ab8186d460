"""One psycopg connection with its default settings, which stands where a Load does."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import itertools
import os
import random
import time
import types

from stage import Stage
from work import CONSTANTS, PARAMETER, PAYLOAD_BYTES, Work, key_of

PAYLOAD = b"x" * PAYLOAD_BYTES


class PsycopgLoad:
    """For a work of one statement. It sends str, int and bytes, and the statement has no casts."""

    def __init__(self, stage: Stage, work: Work) -> None:
        self.work = work
        self.connection = stage.connect()
        self.pids = [self.connection.info.backend_pid]
        self.idxs = itertools.count(next(stage.first_idxs))
        self.random = random.Random(work.keys)  # every variant gets the same keys
        self.statement = PARAMETER.sub(r"%(\1)s", *work.statements)

    def sql(self, text: str) -> None:
        self.connection.execute(text)

    def run(self, times: int, seconds: float) -> types.SimpleNamespace:
        cores = os.sched_getaffinity(0)
        for pid in 0, *self.pids:  # as share_core() in load.cc
            os.sched_setaffinity(pid, [min(cores)])
        begin, done = time.perf_counter(), 0
        while done < times and (done == 0 or time.perf_counter() - begin < seconds):
            key = key_of(self.random.randrange(self.work.keys))
            self.connection.execute(self.statement, CONSTANTS | {
                "key": key, "idx": next(self.idxs), "payload": PAYLOAD})
            done += 1
        os.sched_setaffinity(0, cores)
        return types.SimpleNamespace(done=done, seconds=time.perf_counter() - begin)
