"""Plays each cell of the tables that compare the clients in docs/reference/clients.md.

The rows of `@Fenced` are played by a case in ../java/spring/shop/AnnotationCases.java."""
import os
import re
import time
from pathlib import Path

import public_names
import pytest
import variant
from client import comparison
from client.command import FENCE, printed, status_of
from client.comparison import LACKS, column
from client.scenes.scene_stage import EVICTS, STEADY, Order, Stage, holds_for
from node_modules import node_path
from program import wait_until

COMMAND = "`fence run`"
COLUMNS = {"python": "Python", "node": "Node", "go": "Go", "java": "Java", "cpp": "C++",
           "command": COMMAND, "python_async": "Python"}
CLIENTS = pytest.mark.parametrize("client", [
    pytest.param(one, marks=[pytest.mark.long] * (one == "python_async")) for one in COLUMNS])
ON_THE_EXTENSION = pytest.mark.parametrize("engine", ["postgresql"])
LIMIT = 0.25  # seconds, for a wait that is to run out
PER_SECOND = {"Seconds": 1, "Milliseconds": 10**3, "Nanoseconds": 10**9}
FIRST_PAUSE = STEADY / 5 / 1000
pytestmark = EVICTS


def name_of(row, client):
    return column("Names", COLUMNS[client])[row]


class Run:
    """`fence run` in the place of an actor's order. Its program prints its epoch."""

    def __init__(self, stage, key, *flags, nested=False, script="true"):
        run = [FENCE, "--url", stage.url(), "run", "scene", key]
        self.program = stage.start(*[*run, "--"] * nested, *run, *flags, "--", "sh", "-c",
                                   f"echo epoch $FENCE_EPOCH; {script}")

    def reply(self):
        return self.program.process.poll() is not None

    def answer(self):
        status = status_of(self.program)
        if status == 0:
            return (re.findall(r"^epoch (\d+)", self.program.said(), re.M) or ["skipped"])[0]
        is_busy = f"Status {status}" == name_of("The key is busy", "command")
        return "contended" if is_busy else "other"


def caller(stage):
    """Returns a function that begins one call, with a wait in milliseconds or with the default."""
    def by_command(key, call, wait=None, nested=False):
        flags = ["--tick=1"] * (call == "once") + [f"--wait={wait}ms"] * bool(wait)
        return Run(stage, key, *flags, nested=nested)

    def by_actor(key, call, wait=None, nested=False):
        return Order(actor, f"call {key} {wait or '-'} {'acquire ' * nested}{call}")

    actor = None if stage.client == "command" else stage.actor()
    return by_actor if actor else by_command


@pytest.fixture(name="stage")
def stage_also_for_the_command(client, place, database, start):
    stage = Stage(None, place, database, start)
    stage.client = client
    return stage


def played_here(table, client):
    cells = comparison.calls(table, COLUMNS[client])
    shorthand = name_of("Shorthand for a function", client)
    has = {"owning": shorthand != LACKS, "owning-job": shorthand != LACKS,
           "scheduled": shorthand == "`@Fenced`",
           "every": name_of("Shorthand for a periodic job", client) != LACKS}
    rows = [comparison.CALLS[row] for row in column(comparison.HEADINGS[table], COLUMNS[client])]
    assert list(cells) == [call for call in rows if has.get(call, True)]
    return {call: cell for call, cell in cells.items() if client != "java" or call not in has}


def occupy(stage, key):
    stage.one("SELECT fence_acquire('scene', ?, 600000)", key)


def runs_out(begin, limit=LIMIT):
    """The answer, if it has taken as long as the limit."""
    began, answer = time.monotonic(), begin().answer()
    return answer if time.monotonic() - began >= limit else "too early"


AT_ONCE = {"`Contended`": "contended", "Skips": "skipped", "Fails": "other", "Joins": "1"}


@ON_THE_EXTENSION
@CLIENTS
def test_a_busy_key(stage, client):
    begin, cells, orders = caller(stage), played_here("busy", client), {}
    for call in cells:
        occupy(stage, call)
        orders[call] = begin(call, call)
    waiting = {call: orders.pop(call) for call in cells if cells[call] == "Waits"}

    assert {call: orders[call].answer() for call in orders} == {
        call: AT_ONCE[cells[call]] for call in orders}
    wait_until(lambda: all(order.reply() or stage.one(
        "SELECT waiters FROM fence_leases WHERE key = ?", call) for call, order in waiting.items()))
    holds_for(LIMIT, lambda: not any(order.reply() for order in waiting.values()))
    for call in waiting:
        stage.one("SELECT fence_depose('scene', ?)", call)
    assert {call: waiting[call].answer() for call in waiting} == dict.fromkeys(waiting, "2")


@pytest.mark.long
@ON_THE_EXTENSION
@CLIENTS
def test_a_wait_that_runs_out(stage, client):
    begin = caller(stage)
    occupy(stage, "k")
    for call, cell in played_here("busy", client).items():
        if call != "every":  # It has no such option.
            assert runs_out(lambda: begin("k", call, round(LIMIT * 1000))) == (
                "skipped" if cell == "Skips" else "contended"), call


@ON_THE_EXTENSION
@CLIENTS
def test_a_nested_call(stage, client):
    begin = caller(stage)
    for row, cell in played_here("nested", client).items():
        call, wait = ("acquire", 600000) if row == "limited" else (row, None)
        if cell == "Waits":
            wait = wait and round(LIMIT * 1000)
            assert runs_out(lambda: begin(row, call, wait, nested=True)) == "contended", row
        else:
            assert begin(row, call, wait, nested=True).answer() == AT_ONCE[cell], row


@pytest.mark.long(but="python")
@ON_THE_EXTENSION
@CLIENTS
def test_a_plain_number(stage, client):
    cell = column("Units", COLUMNS[client])["A plain number"]
    occupy(stage, "k")
    if client == "command":
        run = Run(stage, "k", "--wait=1")
        assert run.answer() == "other" and "must be a duration" in run.program.said()
        assert cell == "Not accepted"
    elif cell == "Not accepted":
        assert stage.actor().ask("number k 0") == "uncompilable"
    else:
        actor = stage.actor()
        assert actor.ask("number k 0") == "contended"  # A slow login would look like the wait.
        assert runs_out(lambda: actor.send(f"number k {PER_SECOND[cell]}"), 1) == "contended"


ENDS = {"Returns": "return", "Fails": "throw", "Loses the key": "stay"}
# For each column: CALL of the verb `term`, and the row of "Names" that says who has it.
LEADERS = {"`lead`": ("lead", "Lead, in a call that blocks"),
           "`lead` with `retry`": ("retry", "Lead, in a call that blocks"),
           "`leader`": ("leader", "Lead in the background")}


def check_end_of_term(stage, actor, key, call, end, cell):
    def has_term(epoch):
        return f"leading {key} {epoch}\n" in actor.said()

    began, order = time.monotonic(), actor.send(f"term {key} {call} {end}")
    wait_until(lambda: has_term(1))
    if end == "stay":
        stage.one("SELECT fence_depose('scene', ?)", key)
    if cell == "Keeps the key":
        holds_for(2 * FIRST_PAUSE, lambda: stage.line(key) == ["a"] and not has_term(2))
    elif cell in ("Campaigns again", "Releases the key, pauses, and campaigns again"):
        wait_until(lambda: has_term(2) or order.reply())
        assert not order.reply() and ("Releases" in cell) == (end != "stay")
        assert "pauses" not in cell or time.monotonic() - began >= FIRST_PAUSE
    else:
        assert order.answer() == {"Releases the key, and returns": "ok",
                                  "Releases the key, and raises the error": "other"}[cell]
        assert stage.line(key) == [] and (end != "throw" or "thrown" in order.reply())


@pytest.mark.long
@ON_THE_EXTENSION
@pytest.mark.parametrize("client, title", [
    (client, title) for client in COLUMNS for title, (_, row) in LEADERS.items()
    if name_of(row, client) != LACKS])
def test_the_end_of_a_leaders_work(stage, title):
    actor = stage.actor(lease=STEADY)
    for row, cell in column("The end of a leader's work", title).items():
        check_end_of_term(stage, actor, ENDS[row], LEADERS[title][0], ENDS[row], cell)


@pytest.mark.long
@ON_THE_EXTENSION
@pytest.mark.parametrize("client", ["command"])
def test_the_end_of_a_program(stage):
    cells = column("The end of a leader's work", COMMAND)
    for row, status in ("Returns", 0), ("Fails", 7):
        assert status_of(Run(stage, "k", script=f"exit {status}").program) == status
        assert stage.line() == []
        assert cells.pop(row) == "Releases the key, and exits with the program's status"

    run = Run(stage, "k", f"--lease={STEADY}ms", script="echo $$ started; exec sleep 60").program
    run.wait_until_it_says("started")
    stage.one("SELECT fence_depose('scene', 'k')")
    assert cells == {"Loses the key": f"Ends the program, and exits with status {status_of(run)}"}
    assert not Path("/proc", re.search(r"(\d+) started", run.said())[1]).exists()
    assert name_of("The key is lost", "command") == f"Status {status_of(run)}"


def public_names_of(client, monkeypatch):
    """An option is also there under its bare name."""
    if client == "command":
        return {"fence run", *re.findall(r"--[\w-]+", printed("run --help")[0])}
    if client == "python":
        monkeypatch.syspath_prepend(variant.TOP / "client/python")
        names = public_names.of_python(__import__("fencedb"))
    elif client == "node":
        names = public_names.of_node(Path(node_path().split(os.pathsep)[0]))
    else:
        names = getattr(public_names, f"of_{client}")()
    options = r"(?:acquire|Session)\((\w+)\)|(?:Options|Fenced)\.(\w+)$"
    names |= {found[1] or found[2] for name in names if (found := re.search(options, name))}
    if client == "cpp":  # clang's names have no parameters
        header = (public_names.HEADERS / "session.h").read_text()
        names |= set(re.findall(r"^  Session\(.*<Duration> (\w+)\);", header, re.M))
    return names


@pytest.mark.long(but="python")
@pytest.mark.parametrize("client", [one for one in COLUMNS if one != "python_async"])
def test_the_names(client, monkeypatch):
    """A client has each name in its column, and at a dash none like the others in that row."""
    def names_in(cell):
        return {name.replace("::", ".").lstrip("@") for name in re.findall("`(.*?)`", cell)}

    def stem(name):
        return re.sub("[_-]", "", name.rpartition(".")[2]).lower()

    public = public_names_of(client, monkeypatch)
    for heading in "Names", "Beyond the core":
        for row, cell in column(heading, COLUMNS[client]).items():
            if cell != LACKS:
                assert names_in(cell) <= public and (names_in(cell) or client == "command"), row
                continue
            others = {name for title in COLUMNS.values()
                      for name in names_in(column(heading, title)[row])}
            if "Owner" in others:  # Every client has that type, and `acquire` on another one.
                assert not {"Owner.acquire", "Owner.Acquire", "NewOwner", "Owner(connect)"} & public
            else:  # A type, such as C++'s Transaction, is no call.
                calls = {stem(name) for name in public if name in others or "." in name
                         or not name[0].isupper()}
                assert not set(map(stem, others)) & calls, row
