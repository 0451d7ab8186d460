"""Every client computes its timers as the shared vectors say. The scenes show that it uses them."""
import importlib
import json
import re

import pytest
import variant
from client.python.either import fencedb
from commands import succeed
from go_programs import go
from java_programs import java_command
from timing_vectors import BATCH, FIXED, FORMULAS, HANGING, LEASES, PAUSES, REMINDERS, WORK_PAUSES

# A name, its argument if it is a function, and its value. A series begins after 0. An argument is
# in milliseconds, or it is a count, which is text here.
TIMERS = [*((name, None, ms) for name, ms in FIXED.items()),
          *(("connect_pause", *pair) for pair in zip([0, *PAUSES], PAUSES)),
          *(("next_reminder", *pair) for pair in zip([0, *REMINDERS], REMINDERS)),
          *(("hanging_connect_pause", str(count), ms) for count, ms in enumerate(HANGING)),
          *((name, *pair) for name in FORMULAS for pair in zip(LEASES, FORMULAS[name]))]
OF_OWN_POOL = ["idle_limit", "ping_after", "ping_deadline", "growth_pause",
               "growth_pause_after_break"]
CLIENT = variant.TOP / "client"


def camel(name):
    return re.sub("_(.)", lambda found: found[1].upper(), name)


def typed(argument, duration):
    return argument if isinstance(argument, str) else duration.format(argument)


def printed_by_go(numbers, folder):
    source = (CLIENT / "go/timing.go").read_text().replace("package fencedb", "package main")
    lines = "".join(f"println({number})\n" for number in numbers)
    (folder / "main.go").write_text(f"{source}\nfunc main() {{\n{lines}}}")
    return list(map(int, go("run", folder / "main.go").split()))


def printed_by_java(numbers, folder):
    lines = "".join(f"System.out.println({number});\n" for number in numbers)
    (folder / "Main.java").write_text(
        f"package fencedb; class Main {{ public static void main(String[] none) {{\n{lines}}} }}")
    return list(map(int, succeed(*java_command("fencedb.Main", folder / "Main.java")).split()))


# Each of these returns the size of a batch, and then the milliseconds of each timer.
def python(timers, _):
    timing = importlib.import_module(f"{fencedb.__name__}._timing")
    values = [name.upper() if ms is None else f"{name}({typed(ms, '{} / 1000')})"
              for name, ms in timers]
    return [timing.RENEWAL_BATCH, *(1000 * eval(value, vars(timing)) for value in values)]


def node(timers, _):
    values = [name.upper() if ms is None else f"{camel(name)}({ms})" for name, ms in timers]
    return json.loads(succeed("node", "-p", "with (require(process.argv[1]))"
                              f" JSON.stringify([RENEWAL_BATCH, {', '.join(values)}])",
                              CLIENT / "node/timing.js"))


def golang(timers, folder):
    values = [camel(name) + ("" if ms is None else f"({typed(ms, '{} * time.Millisecond')})")
              for name, ms in timers]
    return printed_by_go(["renewalBatch", *(f"{one}.Milliseconds()" for one in values)], folder)


def cpp(timers, folder):
    values = [name + ("" if ms is None else f"(std::chrono::milliseconds({ms}))")
              for name, ms in timers]
    lines = "".join(f"std::cout << ' ' << {value}.count();\n" for value in values)
    (folder / "main.cc").write_text(
        '#include <iostream>\n#include "client/src/lease/timing.h"\nusing namespace fence;\n'
        f"int main() {{\nstd::cout << renewal_batch;\n{lines}}}")
    succeed("c++", "-std=c++23", "-I", variant.TOP, "-o", folder / "main", folder / "main.cc")
    return list(map(int, succeed(folder / "main").split()))


def java(timers, folder):
    values = [f"Timing.{name.upper()}" if ms is None else
              f"new Timing({ms} * 1000000L).{camel(name)}()" if name in FORMULAS else
              f"Timing.{camel(name)}({typed(ms, '{} * 1000000L')})" for name, ms in timers]
    return printed_by_java(["Timing.RENEWAL_BATCH", *(f"Timing.millis({one})" for one in values)],
                           folder)


@pytest.mark.parametrize("client, lacks", [
    (java, {"eager_poll_pause", "eager_wait", "longest_job_pause"}),
    (python, []), (node, []), (golang, ["longest_job_pause", *OF_OWN_POOL]),
    (cpp, ["connect_pause", "hanging_connect_pause", "commit_deadline", "term_interval",
           "fleet_interval", "longest_job_pause", "wait_overrun"])])
def test_the_vectors(client, lacks, tmp_path):
    expected = {(name, argument): ms for name, argument, ms in TIMERS if name not in lacks}
    batch, *values = client(list(expected), tmp_path)

    assert batch == BATCH
    assert dict(zip(expected, values)) == pytest.approx(expected)


def test_the_pauses_after_failed_work(tmp_path):
    """Each client counts failures in its own way. Here a fleet's interval is 1 ms."""
    rule = importlib.import_module(f"{fencedb.__name__}._lease.work_pause")
    pause, in_python = rule.NO_PAUSE, []
    for _ in WORK_PAUSES:
        pause = rule.doubled_pause(pause, 0.001)
        in_python.append(pause[0])
    _, *in_node = node([("work_pause", f"10, {n + 1}") for n in range(len(WORK_PAUSES))], tmp_path)
    in_go = printed_by_go([f"nextWorkPause({one})" for one in [0, *WORK_PAUSES[:-1]]], tmp_path)

    assert [in_python, in_node, in_go] == [WORK_PAUSES] * 3


@pytest.mark.parametrize("client, name, lease", [(python, "job_pause", 30),
                                                 (node, "run_pause", 30_000)])
def test_the_pause_of_a_periodic_job_has_a_limit(client, name, lease, tmp_path):
    _, *pauses = client([(name, f"{lease}, {failures}") for failures in (11, 12, 2000)], tmp_path)

    assert pauses == [2_048_000, FIXED["longest_job_pause"], FIXED["longest_job_pause"]]


def test_the_pauses_after_failed_work_in_java(tmp_path):
    pauses = [f"new Timing(10).workPause({one})" for one in [0, *WORK_PAUSES[:-1]]]

    assert printed_by_java(pauses, tmp_path) == WORK_PAUSES
