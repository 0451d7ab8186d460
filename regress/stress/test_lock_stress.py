"""Three processes read, think and write under one record lock, while they are killed and frozen:
no update is lost. Without the checks some are. (Scenario R72.)"""

import contextlib
import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path

import log_file
import pytest
import variant

pytestmark = pytest.mark.slow

SECONDS = float(os.environ.get("STRESS_SECONDS", "20"))
WORKER = Path(__file__).with_name("lock_worker.py")


class Worker:
    def __init__(self, path, extension, seed, thinking=0.1):
        self.process = subprocess.Popen(
            [sys.executable, WORKER, path, extension, str(seed), str(thinking)],
            stdin=subprocess.PIPE)

    def freeze(self, seconds):
        self.process.send_signal(signal.SIGSTOP)
        time.sleep(seconds)
        self.process.send_signal(signal.SIGCONT)

    def end(self):
        self.process.stdin.close()
        return self.process.wait(60)

    def close(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()


def make_counter(path, extension):
    connection = log_file.connect(path, extension)
    connection.execute("PRAGMA journal_mode = WAL")
    connection.execute("SELECT fence_install()")
    connection.execute("SELECT fence_config('recall_grace', 100)")
    connection.execute("CREATE TABLE counter(v INTEGER)")
    connection.execute("CREATE TABLE section(v INTEGER, holder TEXT)")
    connection.execute("INSERT INTO counter VALUES (0)")
    for table in ("counter", "section"):
        connection.execute(f"SELECT fence_protect('{table}', 's', '[]', 'k', 'delegation')")
    return connection


def count_under_stress(path, extension, seconds, enough=lambda connection: False):
    """Returns what was written, in the order of the commits, and how many workers were killed."""
    chance = random.Random(7)
    killed = 0
    with contextlib.ExitStack() as stack:
        connection = stack.enter_context(contextlib.closing(make_counter(path, extension)))
        workers = [Worker(path, extension, seed) for seed in range(3)]
        stack.callback(lambda: [worker.close() for worker in workers])
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and not enough(connection):
            time.sleep(chance.random() * 0.3)
            place = chance.randrange(len(workers))
            if chance.random() < 0.5:
                workers[place].freeze(chance.random() * 0.6)
            else:
                workers[place].close()
                killed += 1
                workers[place] = Worker(path, extension, 100 + killed)
        assert [worker.end() for worker in workers] == [0, 0, 0]
        total, = connection.execute("SELECT v FROM counter").fetchone()
        written = [v for v, in connection.execute("SELECT v FROM section ORDER BY rowid")]
        errors = "SELECT * FROM fence_verify WHERE severity = 'error'"
        assert connection.execute(errors).fetchall() == []
    assert not written or written[-1] == total
    return written, killed


def test_no_update_is_lost(tmp_path):
    written, killed = count_under_stress(str(tmp_path / "count.db"), variant.extension(), SECONDS)
    assert written == list(range(1, len(written) + 1))
    # The test has met what it is about.
    assert len(written) > 3 * SECONDS
    assert killed > SECONDS / 4
    print(f"{len(written)} sections, {killed} processes killed, no update lost")


@pytest.mark.long
def test_without_the_checks_updates_are_lost(tmp_path):
    unchecked = variant.build_unchecked(variant.LOCK_CHECK)

    def is_lost(connection):
        return connection.execute("SELECT count(*) > count(DISTINCT v) FROM section").fetchone()[0]

    written, _ = count_under_stress(str(tmp_path / "count.db"), unchecked, 60, is_lost)
    assert len(written) > len(set(written))


def test_a_hot_key_is_shared_fairly(tmp_path):
    path = str(tmp_path / "count.db")
    with contextlib.ExitStack() as stack:
        connection = stack.enter_context(contextlib.closing(make_counter(path, variant.extension())))
        connection.execute("SELECT fence_config('recall_grace', 60000)")
        workers = [Worker(path, variant.extension(), seed, thinking=0) for seed in range(3)]
        stack.callback(lambda: [worker.close() for worker in workers])

        def turns():
            """Whose they were, from the moment at which all three were there."""
            found = [one for one, in connection.execute("SELECT holder FROM section ORDER BY rowid")]
            return found[max(found.index(one) for one in set(found)):] if len(set(found)) == 3 else []

        deadline = time.monotonic() + 60
        while len(turns()) < 300:
            assert time.monotonic() < deadline
            time.sleep(0.05)
        assert [worker.end() for worker in workers] == [0, 0, 0]
        served = turns()
    shares = [served.count(holder) / len(served) for holder in set(served)]
    assert min(shares) > 0.2, shares
