"""Scheduled jobs under `fence run`: what counts as done, and who skips."""
import json
import signal
from pathlib import Path

import pytest
import variant
from client.command import (FENCE, LEASE, LOOP, answer, await_waiters, fence, fence_run, started,
                            status_of)
from databases import one
from log_file import new_writer
from places import AND_SQL_EDITION, NOT_ON_SQLITE, ON_SQLITE
from program import wait_until

SCHEDULES = pytest.mark.parametrize("schedule", ["--tick=7", "--min-interval=1h"])
TICKS = json.loads((variant.TOP / "regress/conformance/vectors/ticks.json").read_bytes())
pytestmark = pytest.mark.usefixtures("run")


def runs(flags):
    return fence_run(f"run n k {flags} --skip-status 0 -- echo ran") == "ran\n"


@AND_SQL_EDITION
def test_a_tick_runs_once_and_covers_earlier_ones(database):
    assert [runs(f"--tick {tick}") for tick in (-1, 0, 0, 7, 7, 6, "008")] == [
        True, True, False, True, False, False, True]
    assert bytes(one(database, "SELECT value FROM fenced_values WHERE name = 'fence.tick'")) == b"8"
    assert one(database, "SELECT epoch FROM oplog_status") == 4, "a skip does not take the key"
    assert runs("") and runs(f"--tick {2**63 - 1}") and not runs(f"--tick {2**63 - 1}")


@ON_SQLITE
@pytest.mark.parametrize("zone", ["UTC0", "FAR-14"])
def test_a_date_stands_for_its_midnight_in_utc(database, monkeypatch, zone):
    monkeypatch.setenv("TZ", zone)
    for date, tick in TICKS["dates"].items():
        fence_run(f"run n {date} --tick {date} -- true")
        assert int(one(database, "SELECT value FROM fenced_values"
                       " WHERE key = ? AND name = 'fence.tick'", date)) == tick


@ON_SQLITE
def test_a_malformed_date_is_refused():
    for text in *TICKS["malformed"], "2027-01-31t03:00", "2027-01-31 ", str(2**63):
        assert f'a valid date such as 2027-01-31, not "{text}"' in fence_run(
            f"run n k --tick '{text}' -- echo ran", status=2)


@ON_SQLITE
def test_a_skip_warns_if_an_outer_run_holds_the_key():
    inner = f"{FENCE} run n k --tick 7 --no-wait --skip-status 0 -- true"
    assert runs("--tick 7") and fence_run(f"run n other -- {inner}") == ""
    assert "the caller itself holds the key" in fence_run(f"run n k -- {inner}")


@AND_SQL_EDITION
def test_an_interval_passes():
    assert [runs("--min-interval 1h"), runs("--min-interval 30d")] == [True, False]
    wait_until(lambda: runs("--min-interval 200ms"))
    assert not runs("--min-interval 1h --tick 1") and runs("--min-interval 1ms --tick 1")
    assert not runs("--min-interval 1ms --tick 1")


def let_pass(database, hours):
    """Moves the times that the key has stored into the past."""
    writer = new_writer()
    epoch = one(database, "SELECT epoch + 1 FROM oplog_status")
    database.rows("SELECT oplog_metadata_upsert('n', 'k', ?, ?)", epoch, writer)
    for name, value in database.rows("SELECT name, value FROM fenced_values"):
        database.rows("SELECT fenced_put('n', 'k', ?, ?, ?, ?)", epoch, writer, name,
                      b"%d" % (int(bytes(value)) - hours * 3_600_000))
    database.rows("SELECT fence_release('n', 'k', ?, ?)", epoch, writer)


@AND_SQL_EDITION
def test_a_late_retry_does_not_displace_the_next_period(database):
    fence_run("run n k --min-interval 22h -- false", status=1)
    let_pass(database, 4)
    assert runs("--min-interval 22h")
    let_pass(database, 17)
    assert not runs("--min-interval 22h")
    let_pass(database, 3)
    assert runs("--min-interval 22h"), "a day after the first attempt, and 20 h after the retry"


@ON_SQLITE
@pytest.mark.usefixtures("run")
def test_a_tick_that_is_a_midnight_has_its_date_except_in_json():
    dated = "1767225600 (2026-01-01)"
    assert runs("--tick 2026-01-01")
    assert f"for tick {dated} or a later one" in fence_run("run n k --tick 1767225600 -- false")
    assert f"for tick {dated}, which is later than tick 1767139200 (2025-12-31)" in fence_run(
        "run n k --tick 2025-12-31 -- false")
    assert dated in fence("status") and answer("status")["jobs"][0]["tick"] == "1767225600"


@ON_SQLITE
def test_the_status_and_message_of_a_skip(run):
    fence_run("run n k --tick 7 --min-interval 1h -- true")
    for flags, reason in [("--tick 7", "for tick 7 or a later one"), ("-m 1h", "within 1h"),
                          ("--tick 5", "for tick 7, which is later than tick 5"),
                          ("-T 8 -m 1h", "for tick 8 or a later one, or within 1h")]:
        assert fence_run(f"run n k {flags} -- false") == (
            f"fence: skipped: the command has already succeeded {reason}\n")
    assert fence_run("run n k --tick 001 --skip-status 75 -- false", status=75).endswith(
        "for tick 7, which is later than tick 1\n")
    started(run(LOOP))
    for flags in "--tick 7", "--no-wait", "--wait 20ms", "--tick 8 --no-wait":
        assert fence_run(f"run n k {flags} --skip-status 75 -- true", status=75) == ""
    assert "ZF016" in fence_run("run n k --tick 8 --no-wait -- true", status=5)
    assert "label must be" in fence_run(f"run n k -S 0 --label {'x' * 256} -- true", status=2)


@NOT_ON_SQLITE
def test_the_status_of_a_skip_does_not_hide_the_wait_after_a_failover(database):
    assert runs("--tick 7")
    database.call("fence_declare_restore")
    for flags in "--no-wait", "--wait 20ms", "--tick 8 --no-wait", "--tick 8 --wait 20ms":
        said = fence_run(f"run n k {flags} --skip-status 0 -- echo ran", status=5)
        assert "ZF016" in said and "can lower failover_wait" in said and said.count("\n") == 1
    assert fence_run("run n k --tick 7 --no-wait --skip-status 75 -- echo ran", status=75) == ""


@AND_SQL_EDITION
@SCHEDULES
def test_three_hosts_with_the_same_line_run_the_job_once(run, database, schedule):
    hosts = [run(f"echo $FENCE_EPOCH >> runs; {LOOP}", schedule) for _ in range(3)]
    await_waiters(database, 2)
    Path("go").touch()
    assert [status_of(host) for host in hosts] == [0, 0, 0]
    assert not runs(schedule), "a host whose clock is late"
    assert Path("runs").read_text() == "1\n"
    assert database.rows("SELECT * FROM fence_candidates") == []


@AND_SQL_EDITION
@SCHEDULES
def test_only_a_command_that_succeeds_by_itself_counts(run, schedule):
    assert status_of(run("exit 1", schedule)) == 1
    assert status_of(run("kill -KILL $$", schedule)) == 128 + signal.SIGKILL
    fence_run(f"run n k {schedule} -- ./missing", status=127)
    polite = f"trap 'exit 0' TERM HUP; {LOOP}"
    assert status_of(run(polite, schedule, "--max-hold", "200ms")) == 3
    assert status_of(run(f"{FENCE} depose n k", schedule)) == 3
    for number in signal.SIGTERM, signal.SIGHUP:
        program = started(run(polite, schedule))
        program.process.send_signal(number)
        assert status_of(program) == 0 and "does not count as done" in program.said()

    program = started(run(f"trap 'echo resized' WINCH; {LOOP}", schedule))
    program.process.send_signal(signal.SIGWINCH)
    program.wait_until_it_says("resized")
    Path("go").touch()
    assert status_of(program) == 0 and not runs(schedule)


@AND_SQL_EDITION
def test_a_waiter_repeats_the_run_of_a_host_that_was_killed(run, database):
    first = started(run(LOOP, "--tick=7", "--lease", LEASE))
    waiters = [run("echo $FENCE_EPOCH >> runs", "--tick=7") for _ in range(2)]
    await_waiters(database, 2)
    first.kill()
    assert [status_of(waiter) for waiter in waiters] == [0, 0]
    assert Path("runs").read_text() == "2\n"


@NOT_ON_SQLITE
def test_success_is_recorded_although_connections_are_lost(run, proxied):
    proxy, url = proxied
    for count, order in enumerate(["cut-before fence_finish", "cut-after fence_finish"], 2):
        proxy.order(order)
        wait_until(lambda lines=count: proxy.said().count("\n") == lines)
    assert status_of(run("true", "--tick=7", "--url", url)) == 0
    proxy.order("unspent")
    wait_until(lambda: proxy.said().endswith("\n0\n"))
    assert not runs("--tick=7")


@NOT_ON_SQLITE
def test_under_a_stricter_default_isolation(monkeypatch):
    monkeypatch.setenv("PGOPTIONS", r"-c default_transaction_isolation=repeatable\ read")
    assert [runs("--tick=7"), runs("--tick=7")] == [True, False]
