"""The examples `shards` of both engines: workers share the messages of many keys. One is frozen
until its shards have moved, wakes up, is refused, and gets its share again."""
import contextlib
import os
import re
import signal
import sqlite3
import subprocess
from collections import Counter

import pytest
import variant
from docs import example_stage
from docs import sqlite_stage
from docs.recipes import behind_router, let_the_router_look_up
from program import LONGEST, Program, wait_until

pytestmark = pytest.mark.long

# Leases: one that runs out soon, and one that does not, however busy the machine is.
SHORT, LONG = 1, 20
IN_FRONT_OF_A_WRITE = ("before", 1, "fenced_append")

ENTRIES = "SELECT idx FROM oplog_entries WHERE namespace = 'messages' ORDER BY idx"


class OnSqlite(sqlite_stage.Stage):
    readme = sqlite_stage.EXAMPLES / "README.md"

    def __init__(self, folder):
        super().__init__(folder, "shards", sqlite_stage.PYTHON)

    def start_worker(self, address, lease=SHORT, **watch):
        return self.start("worker", "--lease", lease, address, self.file, **watch)

    def freeze(self, program):
        """Not while it writes to the file: then the others would wait for it."""
        while True:
            program.freeze()
            with contextlib.closing(sqlite3.connect(self.file, isolation_level=None)) as other:
                try:
                    other.execute("BEGIN IMMEDIATE")
                    return
                except sqlite3.OperationalError:
                    program.thaw()

    def unbind(self):
        self.ask("SELECT fence_namespace_set('messages', 'required', false, NULL)")

    def environment(self):
        return {**os.environ, "FENCE_EXTENSION": self.extension}


class OnPostgresql(example_stage.Stage):
    readme = example_stage.EXAMPLES / "README.md"

    def __init__(self, server, folder):
        super().__init__(server, folder, "shards")
        self.admin.execute("SET search_path = public, fence")
        self.set_lease(SHORT)

    def set_lease(self, seconds):
        self.ask("SELECT shard_space_create('workers', 64, %s)", seconds * 1000)

    def start_worker(self, address, lease=SHORT, **watch):
        self.set_lease(lease)
        return self.start("worker.py", address, self.dsn("message_worker"), **watch)

    def freeze(self, program):
        program.freeze()

    def unbind(self):
        """The right to the space came with the namespace: another one gives it now."""
        self.ask("SELECT fence_namespace_set('other', 'required', shard_space => 'workers')")
        self.ask("SELECT fence_grant_writer('message_worker', 'other')")
        self.ask("SELECT fence_namespace_set('messages', 'required', false, NULL)")

    def environment(self):
        environment = self.server.environment()
        return {**environment, "PGDATABASE": self.database,
                "PATH": f"{self.server.bindir}:{environment['PATH']}"}


@pytest.fixture(name="stage")
def fixture_stage(engine, tmp_path, request):
    stage = (OnSqlite(tmp_path) if engine == "sqlite"
             else OnPostgresql(request.getfixturevalue("server"), tmp_path))
    yield stage
    stage.close()


def shares(stage):
    return Counter(address for address, in stage.ask(
        "SELECT address FROM shard_assignments WHERE address IS NOT NULL"))


def wait_until_shared_by(stage, *addresses):
    def is_shared():
        found = shares(stage)
        return set(found) == set(addresses) and max(found.values()) - min(found.values()) <= 1
    wait_until(is_shared)


def add_messages(stage, keys):
    """One for each key."""
    values = ", ".join(f"('{key}', 'hello')" for key in keys)
    stage.admin.execute(f"INSERT INTO message(key, body) VALUES {values}")


def wait_until_handled(stage, count):
    """Each of the first so many messages once, and nothing else."""
    wait_until(lambda: len(stage.ask(ENTRIES)) >= count)
    assert stage.ask(ENTRIES) == [(number,) for number in range(1, count + 1)]


def test_whoever_was_frozen_until_its_shards_moved_stores_nothing_and_serves_again(stage):
    keys = [f"key {number}" for number in range(30)]
    first = stage.start_worker("first", stop=IN_FRONT_OF_A_WRITE)
    others = [stage.start_worker(address) for address in ("second", "third")]
    wait_until_shared_by(stage, "first", "second", "third")
    add_messages(stage, keys)
    first.wait_until_stopped()
    wait_until_handled(stage, 30)
    assert set(shares(stage)) == {"second", "third"}

    first.thaw()
    first.wait_until_it_says("first is refused: ZF001")
    wait_until_shared_by(stage, "first", "second", "third")
    add_messages(stage, keys)
    wait_until_handled(stage, 60)
    for program in (first, *others):
        program.wait_until_it_says("handled")
    assert re.search("`(first is refused: ZF001.*?)`", stage.readme.read_text())[1] in first.said()


def test_whoever_was_replaced_at_its_address_stops(stage):
    first = stage.start_worker("same", lease=LONG, stop=IN_FRONT_OF_A_WRITE)
    add_messages(stage, ["key"])
    first.wait_until_stopped()
    second = stage.start_worker("same", lease=LONG)
    second.wait_until_it_says("same handled message 1")
    first.thaw()
    assert first.process.wait(LONGEST) != 0
    assert "ZF012" in first.said()
    add_messages(stage, ["key"])
    second.wait_until_it_says("same handled message 2")


def test_epochs_that_are_in_the_way_are_passed(stage):
    """A stranger's, who has claimed keys while the namespace was not bound to the shards."""
    worker = stage.start_worker("first", lease=LONG)
    worker.wait_until_it_says("first owns 64 shards")
    stage.unbind()
    stranger = "'11111111-1111-4111-8111-111111111111'"
    for key, epoch in (("above", 50), ("beside", 0), ("deleted", 0)):
        stage.ask(f"SELECT oplog_metadata_upsert('messages', '{key}', {epoch}, {stranger})")
    stage.ask(f"SELECT fenced_delete('messages', 'deleted', 0, {stranger})")
    add_messages(stage, ["above", "beside", "deleted"])
    wait_until_handled(stage, 3)
    assert stage.ask("SELECT key, epoch FROM oplog_metadata ORDER BY key") == [
        ("above", 51), ("beside", 1), ("deleted", 1)]


def test_a_worker_starts_while_the_file_is_locked(tmp_path):
    with contextlib.closing(OnSqlite(tmp_path)) as stage:
        first = stage.start_worker("first")
        first.wait_until_it_says("first owns 64 shards")
        stage.ask("BEGIN IMMEDIATE")
        second = stage.start_worker("second")
        wait_until(lambda: first.said().count("the file is busy") >= 3)
        stage.ask("ROLLBACK")
        second.wait_until_it_says("second owns")


# ---- the README --------------------------------------------------------------------------

class Reader:
    """Does what the chapter about shards says, in its order. What it shows of a worker must have
    been said before the next command is run; other output is compared."""

    def __init__(self, stage):
        self.stage, self.workers, self.read = stage, {}, Counter()
        (stage.folder / "examples").symlink_to(variant.TOP / "examples")

    def run(self, command):
        kill = re.fullmatch(r"kill -(\w+) \$\(pgrep -f '.* (\w+)'\)", command)
        if kill and kill[1] == "STOP":
            self.stage.freeze(self.workers[kill[2]])
        elif kill:
            self.workers[kill[2]].process.send_signal(getattr(signal, f"SIG{kill[1]}"))
        elif "worker.py" in command:
            address = command.split()[-2]
            program = Program(["env", "-C", self.stage.folder, *command.split()],
                              self.stage.folder / address, self.stage.environment())
            self.workers[address] = program
            self.stage.programs.append(program)
        else:
            return subprocess.run(command, shell=True, cwd=self.stage.folder, text=True,
                                  env=self.stage.environment(), stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, timeout=LONGEST, check=False).stdout
        return ""

    def wait_for(self, line):
        address = line.split()[0]
        program = self.workers[address]
        shown = re.compile(re.escape(line).replace("…", ".+") + "\n")
        wait_until(lambda: shown.search(program.said(), self.read[address]))
        self.read[address] = shown.search(program.said(), self.read[address]).end()


def test_the_readme_shows_what_is_printed(stage):
    chapter = stage.readme.read_text().partition("\n## Shards\n")[2]
    reader = Reader(stage)
    for session in re.findall(r"^```console\n(.*?)^```$", chapter, re.M | re.S):
        for command, shown in re.findall(r"^\$ (.*)\n((?:[^$].*\n)*)", session, re.M):
            printed = reader.run(command)
            said = [line for line in shown.splitlines() if line.split()[0] in reader.workers]
            for line in said:
                reader.wait_for(line)
            assert printed == "".join(f"{line}\n" for line in shown.splitlines()
                                      if line not in said)
    assert shares(stage) == {"first": 64}


def test_behind_a_router_a_message_is_handled_once(server, tmp_path):
    with contextlib.closing(example_stage.Stage(server, tmp_path, "shards")) as stage:
        send = "INSERT INTO message(key, body) VALUES ('ada', 'hello')"
        stage.admin.execute(send)
        with behind_router(server, num_init_children=1) as router:
            stage.admin.execute(send)
            dsn = stage.dsn("message_worker", port=router.port)
            let_the_router_look_up(dsn, "executor_register", "executor_renew", "shard_rebalance",
                                   "oplog_metadata_upsert")
            worker = stage.start("worker.py", "first", dsn)
            wait_until(lambda: worker.said().count("handled") >= 2)
        assert re.findall(r"handled message (\d)", worker.said()) == ["1", "2"]
