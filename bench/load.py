"""Clients that do a Work: a process of load.cc, and what its backends have used."""
import json
import subprocess
import types
from pathlib import Path

from work import CONSTANTS, PAYLOAD_BYTES, parse

ENDLESS = 10**9


def cpu_ns(*pids):
    """For how long these processes have run so far."""
    return sum(int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) for pid in pids)


def word_of(kind):
    if kind not in CONSTANTS:
        return kind
    return ("#" if isinstance(CONSTANTS[kind], int) else "=") + str(CONSTANTS[kind])


class Load:
    def __init__(self, program, dsn, clients, first_idx):
        self.process = subprocess.Popen([program, dsn, str(clients), str(first_idx)], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)
        self.pids = self.answer()
        self.work = None

    def close(self):
        with self.process:
            self.process.kill()

    def tell(self, *words):
        print(*words, sep="\t", file=self.process.stdin, flush=True)

    def answer(self):
        line = self.process.stdout.readline()
        if not line.endswith("\n"):
            raise RuntimeError("the load generator exited")
        return json.loads(line)

    def ask(self, *words):
        self.tell(*words)
        return self.answer()

    def sql(self, text):
        self.ask("sql", text)

    def prepare(self, work):
        self.work = work
        self.ask("work", work.keys, work.prefix, work.batch, PAYLOAD_BYTES, work.recovery)
        for text, kinds in map(parse, work.statements):
            self.ask("statement", text, *map(word_of, kinds))

    def start(self, times=ENDLESS, seconds=3600, pace=0):
        """Each client does its work so many times or for so long, at most once in `pace` seconds."""
        self.tell("run", times, seconds, pace)

    def finish(self):
        """Has done, seconds, p50_ms, p99_ms and p100_ms."""
        return types.SimpleNamespace(**self.answer())

    def run(self, **limits):
        self.start(**limits)
        return self.finish()
