"""`fence run` on both engines, with real commands, signals and terminals."""
import contextlib
import json
import shlex
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from client.command import (FENCE, LEASE, LOOP, SURVIVORS, Shell, await_waiters, fence_run, started,
                            state_of, status_of, survivors)
from databases import one
from log_file import new_writer
from places import AND_SQL_EDITION, NOT_ON_SQLITE, ON_SQLITE
from program import LONGEST, wait_until

STUBBORN = "trap '' TERM; " + LOOP.replace("& echo", "& trap 'echo got TERM' TERM; echo")


def assert_succeeds_alone(successor):
    assert (status_of(successor), successor.said()) == (0, "successor 2\n")


@pytest.mark.quick
@AND_SQL_EDITION
def test_the_command_gets_the_ownership_in_its_environment(run, database, monkeypatch):
    monkeypatch.setenv("FENCE_EPOCH", "of an outer run")
    program = started(run(f"echo $FENCE_NAMESPACE $FENCE_KEY $FENCE_EPOCH $FENCE_WRITER; {LOOP}"))
    namespace, key, epoch, writer, _ = program.said().split()
    assert (namespace, key, epoch) == ("n", "k", "1")
    database.rows("SELECT fenced_append('n', 'k', 1, ?, 1, ?)", writer, b"entry")
    Path("go").touch()
    assert status_of(program) == 0
    assert (survivors(), database.rows("SELECT * FROM fence_leases")) == ([], [])
    assert fence_run("run -- -n k -- printenv FENCE_NAMESPACE FENCE_EPOCH") == "-n\n1\n"


def test_exit_status(run):
    assert status_of(run("exit 42")) == 42
    assert status_of(run("kill -USR1 $$", "--no-wait")) == 128 + signal.SIGUSR1
    assert "could not run ./missing: No such" in fence_run("run n k --no-wait -- ./missing", 127)
    assert "could not run /: Permission denied" in fence_run("run n k --no-wait -- /", status=126)
    fence_run("run n k --no-wait -- true")


@ON_SQLITE
@pytest.mark.usefixtures("run")
@pytest.mark.parametrize("lease, minutes", [("1h05m", 65), ("1d", 1440), ("1m60s60000ms", 3),
                                            ("1.25h", 75), ("0.05h", 3)])
def test_a_duration_can_have_several_parts(lease, minutes):
    [shown] = json.loads(fence_run(f"run n k --lease {lease} -- {FENCE} status --json"))["leases"]
    assert minutes - 1 < shown["remaining_ms"] / 60000 <= minutes


@AND_SQL_EDITION
def test_three_take_turns_and_status_shows_them(run, database):
    first = started(run(f"echo in 1 >> turns; {LOOP}; echo out 1 >> turns"))
    others = []
    for number in 2, 3:
        others.append(run(f"echo in {number} >> turns; sleep 0.1; echo out $FENCE_EPOCH >> turns"))
        await_waiters(database, len(others))
    for line in "status n k", "top --count 1":
        [lease] = json.loads(fence_run(f"{line} --json"))["leases"]
        assert (lease["key"], lease["epoch"], lease["waiters"]) == ("k", "1", 2)
        assert 0 < lease["remaining_ms"] <= 30000
    assert "leases: none" in fence_run("status n other")
    for flag in "--no-wait", "--wait 50ms":
        assert "ZF016" in fence_run(f"run n k {flag} -- touch turns.busy", status=5)
    Path("go").touch()
    assert [status_of(program) for program in (first, *others)] == [0, 0, 0]
    assert Path("turns").read_text() == "in 1\nout 1\nin 2\nout 2\nin 3\nout 3\n"
    assert not Path("turns.busy").exists()


@AND_SQL_EDITION
def test_a_waiter_that_is_interrupted_leaves_the_queue(run, database):
    first = started(run(LOOP))
    for number in signal.SIGTERM, signal.SIGUSR1:
        waiter = run("echo ran")
        await_waiters(database, 1)
        waiter.process.send_signal(number)
        assert (status_of(waiter), waiter.said()) == (-number, "")
        assert one(database, "SELECT waiters FROM fence_leases") == 0
    Path("go").touch()
    assert status_of(first) == 0
    assert_succeeds_alone(run(SURVIVORS, "--no-wait"))


@pytest.mark.parametrize("engine", ["postgresql"], indirect=True)
def test_a_second_signal_ends_a_waiter_that_cannot_resign(run, database, proxied):
    proxy, url = proxied
    one(database, "SELECT fence_acquire('n', 'k', 600000)")
    waiter = run("echo ran", "--lease", "1h", "--timeout", "1h", "--url", url)
    await_waiters(database, 1)
    proxy.freeze()
    wait_until(lambda: waiter.process.terminate() or waiter.process.poll())
    assert (status_of(waiter), "ran" in waiter.said().split()) == (-signal.SIGTERM, False)


@AND_SQL_EDITION
def test_a_long_wait_names_the_owner_and_ends_at_its_sigterm(run, database):
    first = started(run(LOOP, "--label", "web-1 backup", "--lease", "1h"))
    successor = run("true")
    await_waiters(database, 1)
    quiet = run("true", "--skip-status", "0")
    await_waiters(database, 2)
    last = run("true", "--json")
    for waiter in successor, last:
        waiter.wait_until_it_says("web-1 backup")
    assert database.rows("SELECT label FROM fence_candidates WHERE position = 1") == [
        (f"{socket.gethostname()}:{successor.process.pid}",)]
    first.process.terminate()
    assert [status_of(program) for program in (first, successor, quiet, last)] == [143, 0, 0, 0]
    assert (successor.said().count("\n"), quiet.said()) == (1, "")
    assert "waiting for" in json.loads(last.said())["warning"]


@AND_SQL_EDITION
@pytest.mark.usefixtures("run")
def test_a_run_inside_a_run_does_not_wait_for_itself(url, tmp_path):
    outer = f"run n k -- {FENCE} run"
    alias = url + ("?mode=rw" if url.startswith("sqlite") else "&application_name=inner")
    for inner, status in [("n k", 2), (f"n k -d {alias}", 2), (f"n between -- {FENCE} run n k", 2),
                          ("n k --no-wait", 5), ("n k --wait 50ms --skip-status 0", 5)]:
        assert "would wait for itself" in fence_run(f"{outer} {inner} -- true", status)
    fence_run(f"install -d sqlite:{tmp_path}/other")
    for inner in "n other", "other k", f"n k -d sqlite:{tmp_path}/other":
        assert fence_run(f"{outer} {inner} -- echo ran") == "ran\n"


@ON_SQLITE
def test_a_run_with_a_limit_may_outlast_the_run_that_started_it(run, database):
    outer = run(f"setsid {FENCE} run n k --wait 1h -- touch inner & {LOOP}")
    await_waiters(database, 1)
    Path("go").touch()
    assert status_of(outer) == 0
    wait_until(lambda: Path("inner").exists() and not database.rows("SELECT * FROM fence_leases"))


@AND_SQL_EDITION
def test_max_hold_ends_the_command_and_frees_the_key(run):
    program = run("exec sleep 100", "--max-hold", "300ms", "--lease", "1h")
    assert (status_of(program), program.said()) == (
        3, "fence: ownership was lost: the command ran for longer than --max-hold\n")
    fence_run("run n k --no-wait --max-hold 1h -- true")


@ON_SQLITE
def test_signals_are_forwarded(run):
    traps = "".join(f"trap 'echo got {name}' {name}; " for name in ("USR1", "USR2", "ALRM"))
    program = started(run(traps + LOOP))
    for name in "USR1", "USR2", "ALRM":
        program.process.send_signal(signal.Signals[f"SIG{name}"])
        program.wait_until_it_says(f"got {name}")
    program.process.terminate()
    assert status_of(program) == 128 + signal.SIGTERM
    ignoring = ["nohup", FENCE, *"run n k --no-wait -- sh -c".split(), "kill -HUP $PPID $$"]
    subprocess.run(ignoring, check=True, capture_output=True, timeout=LONGEST)


@ON_SQLITE
def test_with_single_child_the_command_decides_what_its_children_get(run, database):
    names = "TERM", "HUP", "USR1", "USR2"
    # A shell runs its pending traps in the order of their numbers, so WINCH shows that it got none.
    child = "".join(f"trap 'echo child got {name}' {name}; " for name in (*names, "WINCH")) + LOOP
    traps = "".join(f"trap 'echo got {name}' {name}; " for name in names)
    program = started(run(f"{traps} sh -c {shlex.quote(child)} & while :; do wait; done",
                          "--single-child", "--lease", LEASE))
    for name in *names, "WINCH":
        program.process.send_signal(signal.Signals[f"SIG{name}"])
        program.wait_until_it_says(f"got {name}")
    assert program.said().count("child got") == 1
    database.rows("SELECT fence_depose('n', 'k')")
    assert (status_of(program), survivors()) == (3, [])
    assert "child got TERM" in program.said()


@AND_SQL_EDITION
def test_a_takeover_ends_the_command(run, database):
    program = started(run(STUBBORN, "--lease", LEASE))
    database.rows("SELECT oplog_metadata_upsert('n', 'k', 9, ?)", new_writer())
    assert (status_of(program), survivors()) == (3, [])
    assert "got TERM" in program.said() and "ownership was lost: ZF001" in program.said()


@pytest.mark.parametrize("key", [
    "a;b", "a; this handle is latched (permanently stopped): to continue, b"])
def test_the_report_of_a_loss_keeps_a_key_with_a_semicolon(run, key):
    take_over = f"unset FENCE_WRITER; {FENCE} claim n '{key}' 9 >/dev/null; sleep 30"
    said = fence_run(f"run n '{key}' --lease {LEASE} -- sh -c \"{take_over}\"", status=3)
    assert f'"n/{key}"' in said and "hint" not in said and "latched" not in said.replace(key, "")


@AND_SQL_EDITION
def test_a_takeover_that_only_the_release_finds_is_reported(run):
    assert status_of(run(f"unset FENCE_WRITER; {FENCE} claim n k 9")) == 3


@NOT_ON_SQLITE
def test_cut_off_the_command_has_ended_before_another_starts(run, proxied):
    proxy, url = proxied
    first = started(run(STUBBORN, "--lease", LEASE, "--url", url))
    proxy.freeze()  # statements and new connections now hang
    assert_succeeds_alone(run(SURVIVORS))
    proxy.kill()
    assert status_of(first) == 3 and "got TERM" in first.said()


@ON_SQLITE
def test_locked_out_of_the_file_the_command_ends(run, database):
    first = started(run(STUBBORN, "--lease", LEASE))
    database.rows("BEGIN IMMEDIATE")
    wait_until(lambda: not survivors())
    database.rows("COMMIT")
    assert status_of(first) == 3 and "not renewed in time" in first.said()


@ON_SQLITE
def test_a_command_that_keeps_the_write_lock_is_told_the_cure(run, place):
    def write(seconds):
        return shlex.join([sys.executable, "-c",
                           f"import sqlite3, time; file = sqlite3.connect({place[1]!r});"
                           f" file.execute('BEGIN IMMEDIATE'); time.sleep({seconds})"])

    short = run(write(60), "--lease", LEASE)
    assert status_of(short) == 3 and "write lock" in short.said() and "--lease" in short.said()
    assert status_of(run(write(3), "--lease", "9s")) == 0


def test_kill_9_ends_the_whole_group(run):
    started(run(STUBBORN, "--lease", "1h")).kill()
    wait_until(lambda: not survivors())


@AND_SQL_EDITION
def test_stopped_alone_its_command_has_ended_before_another_starts(run, database, engine):
    first = started(run(STUBBORN, "--lease", LEASE))
    # Stopped in the middle of a renewal, it would keep SQLite's write lock.
    database.rows("BEGIN IMMEDIATE" if engine == "sqlite" else "BEGIN")
    first.freeze()
    database.rows("COMMIT")
    assert_succeeds_alone(run(SURVIVORS))
    first.thaw()
    assert status_of(first) == 3


@ON_SQLITE
@pytest.mark.parametrize("pipe", ["", " | cat"])
def test_a_command_uses_the_terminal_and_follows_job_control(run, database, pipe):
    script = "echo $$ > pids; while read line; do echo read:$line; done"
    line = f"{FENCE} run n k -- sh -c {shlex.quote(script)}{pipe}\n"
    with contextlib.closing(Shell()) as shell:
        shell.type("set -o pipefail\n", until="prompt>")
        shell.type(line + "one\n", until="read:one")
        shell.type("\x1a", until="Stopped")
        assert state_of(*survivors()) == "T"
        shell.type("fg\ntwo\n", until="read:two")
        shell.type("\x03", until="prompt>")
        shell.type("echo status:$?\n", until="status:130")
        assert database.rows("SELECT * FROM fence_leases") == []

        one(database, "SELECT fence_acquire('n', 'k', 60000)")
        shell.type(line, until="done")  # the echo
        await_waiters(database, 1)
        shell.type("\x03", until="prompt>")
        shell.type("echo status:$?\n", until="status:130")


@pytest.mark.parametrize("line, complaint", [
    *((line, "run takes NAMESPACE KEY -- COMMAND")
      for line in ("n k", "n k --", "n k true", "n -- true", "n -- k true", "n k extra -- true")),
    *((f"n k --lease={text} -- true", "from 100ms to 24h")
      for text in ("", "30", "0", "99ms", "25h", "0.099s", "-1s", "s", "1d1ms", "1h30", "1h,5m",
                   "1hm", "1.5d", ".5s", "1.5.5s", "1.5", f"{2**63 - 1}h", f"1s{2**63 - 1}ms")),
    ("n k --max-hold 0 -- true", "from 1ms to 24h"),
    *((f"n k --min-interval {text} -- true", "from 1ms to 100000000d")
      for text in ("60", "0s", "100000001d")),
    *((f"n k --tick={text} -- true", "--tick must be an integer") for text in ("", "1.5", "1x")),
    ("n k --skip-status 256 -- true", "from 0 to 255"),
    ("n k --wait 5 -- true", "from 0ms to 24h"),
    ("n k --wait 5s --no-wait -- true", "cannot be used together"),
    ("n k --follow -- true", "run does not accept --follow")])
def test_wrong_command_line(line, complaint):
    assert complaint in fence_run(f"--url sqlite:missing run {line}", status=2)
