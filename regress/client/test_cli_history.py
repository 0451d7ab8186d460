"""`fence history`. timeline_test.cc has the drawing itself."""
import contextlib
import re
import sqlite3
import time
from datetime import datetime, timedelta, timezone

import pytest
from client.command import LEASE, LOOP, answer, fence, started, status_of
from client.fleet_keys import FleetKeys
from log_file import new_writer
from places import AND_SQL_EDITION, ON_SQLITE
from program import wait_until

COLUMNS = """namespace key seq at cause epoch label since held_ms lease_ms silent_ms next_epoch
    next_label role evicted""".split()
TIME, SPAN = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ", r"\d[\d.ms]+"


@pytest.fixture(name="keys")
def keys_of_a_namespace(database, url, monkeypatch):
    monkeypatch.setenv("FENCE_URL", url)
    return FleetKeys(database, "n")


def cells(line):
    return [re.split("  +", row) for row in fence(line).splitlines()]


def keep_ends_apart():
    """An end is the sum of two times in whole milliseconds, so ends that are closer can swap."""
    apart = time.monotonic() + 0.005
    wait_until(lambda: time.monotonic() > apart)


@AND_SQL_EDITION
def test_a_leader_is_frozen_replaced_and_deposed(run, keys, database, engine):
    frozen = started(run(LOOP, "--label", "web-1", "--lease", LEASE))
    database.rows(database.BEGIN)  # on SQLite it must not freeze with the file's lock
    frozen.freeze()
    database.rows("COMMIT")
    deposed = started(run(LOOP, "--label", "web-2", "--lease", "6s"))
    fence("depose n k")
    keys.take("web-3", "k")

    by = "" if engine == "sqlite" else r" by \w+"
    assert re.fullmatch(rf"""at +epoch +owner +held +ended +next
{TIME}  1 +web-1 +{SPAN} +expired, silent {SPAN} of 2s(, evicted \d)? +web-2
{TIME}  2 +web-2 +{SPAN} +deposed{by}(, silent {SPAN} of 6s)? +-
now +3 +web-3 +{SPAN}
""", fence("history n k"))
    first, second = answer("history n/k")["history"]
    assert list(first) == COLUMNS and first["held_ms"] >= 1900 and first["since"] < first["at"]
    assert (first["seq"], first["epoch"], first["next_epoch"], second["next_epoch"]) == (
        1, "1", "2", None)
    lanes = {line.split()[0]: line for line in fence("history n --timeline").splitlines() if line}
    assert "X" in lanes["web-1"] and "D" in lanes["web-2"] and lanes["web-3"].endswith(" 1")
    assert status_of(deposed) == 3 and "deposed" in deposed.said()


@AND_SQL_EDITION
def test_operands_limit_and_labels(keys, database):
    assert (fence("history"), answer("history")) == ("history: none\n", {"history": []})
    assert fence("history n --timeline") == "history: none (no keys in this namespace)\n"
    label = "\x1b[2J\r\n\u202e"
    for name, key in (label, "k"), ("7", "k"), (None, "l"):
        keys.take(name, key)
        database.call("fence_depose", "n", key)
        keep_ends_apart()
    keys.take_and_die("z")

    assert [row[1:4] for row in cells("history n")] == [
        ["key", "epoch", "owner"], ["k", "1", r"\x1b[2J\x0d\x0a\xe2\x80\xae"], ["k", "2", "7"],
        ["l", "1", "-"], ["z", "1", "dead"]]
    assert cells("history")[-1][1] == "n/z" and cells("history n z")[-1][-1] == "nobody yet"
    assert [row["label"] for row in answer("history n k --since 1h")["history"]] == [label, "7"]
    assert [row[1] for row in cells("history n/k --limit 1")[1:]] == ["epoch", "2"]
    assert "--limit" in fence("history n -n 3") and "--limit" not in fence("history n -n 4")
    assert not set(fence("history --json") + fence("history n --timeline")) & set("\x1b\u202e")


@AND_SQL_EDITION
def test_a_key_without_a_lease_ends_with_how_it_stands(keys, database):
    def last_line():
        return cells("history n k")[-1]

    keys.take("a", "k")
    keys.release("k")
    assert last_line() == ["now", "1", "-", "-", "released"]
    database.call("oplog_metadata_upsert", "n", "k", 9, writer := new_writer())
    assert last_line() == ["now", "9", "-", "-", "held without a lease"]
    database.call("fenced_delete", "n", "k", 9, writer)
    assert last_line() == ["now", "9", "-", "-", "deleted"]
    keys.take("b", "k")
    database.call("fence_depose", "n", "k")
    assert last_line()[1:3] == ["10", "b"]


@AND_SQL_EDITION
@pytest.mark.usefixtures("keys")
def test_only_the_epoch_that_finished_a_job_is_done(database):
    # Without a lease, no ownership gets a row, however long it takes.
    for epoch, ended in (1, "done"), (2, "released"):
        owner = "n", "k", epoch, new_writer()
        database.call("oplog_metadata_upsert", *owner)
        if ended == "done":
            database.call("fence_finish", *owner, "7/")
        assert cells("history n k")[-1][-1] == "held without a lease"
        database.call("fence_release", *owner)
        assert cells("history n/k")[-1] == ["now", str(epoch), "-", "-", ended]


def let_age(database, seconds):
    """Until every running lease and every row of the history is that old."""
    times = database.rows("SELECT since FROM fence_candidates UNION SELECT at FROM fence_history")
    last = max(datetime.fromisoformat(str(one)) for one, in times)
    wait_until(lambda: (datetime.now(timezone.utc) - last).total_seconds() > seconds)


@AND_SQL_EDITION
def test_the_last_owner_is_named_once(keys, database):
    keys.take("a", "first")
    keys.take("b", "second", "deleted")
    let_age(database, 1.1)  # a shorter ownership is not recorded
    keys.release("first")
    keep_ends_apart()
    keys.release("second", "deleted")
    database.call("oplog_metadata_upsert", "n", "deleted", 9, writer := new_writer())
    database.call("fenced_delete", "n", "deleted", 9, writer)

    _, row = cells("history n first")
    assert row[1:3] + row[4:] == ["1", "a", "released", "nobody yet"]
    assert [(row["seq"], row["cause"]) for row in answer("history n first")["history"]] == [
        (None, "released")]
    assert [row[-1] for row in cells("history n deleted")[1:]] == ["epoch 9", "deleted"]
    drawn = fence("history n --timeline")
    assert "incomplete" not in drawn and re.search(r"\na +[1~][1~= ]* 0\n", drawn), drawn
    wait_until(lambda: cells("history n first --since 1s")[-1][:3] == ["now", "1", "a"])

    keys.take("c", "first")
    assert [(row[1], row[-1]) for row in cells("history n")[1:] if row[1] != "deleted"] == [
        ("first", "c"), ("second", "nobody yet")], "in the order of their ends"


@AND_SQL_EDITION
def test_rows_before_the_period_are_neither_drawn_nor_missed(keys, database):
    def handover(label, key):
        keys.take(label, key)
        database.call("fence_depose", "n", key)

    handover("gone", "k")
    let_age(database, 2)
    # A fixed start keeps the next handover in the period, however late the command runs.
    since = datetime.now(timezone.utc) - timedelta(seconds=1)
    handover("new", "k")

    drawn = fence(f"history n --timeline --since {since:%Y-%m-%dT%H:%M:%SZ}")
    assert "\nnew " in drawn and "gone" not in drawn and "incomplete" not in drawn


@AND_SQL_EDITION
def test_the_timeline_of_a_fleet(keys, database):
    keys.take("a", "member/4/0", 0, 1, 2)
    keys.take("b", "member/4/1", 3)
    keys.take("gone", "member/4/2")
    keys.release(2, "member/4/2")
    database.call("fence_depose", "n", "1")

    lines = fence("history n --timeline --since 24h").splitlines()

    assert [line.split() for line in lines[3:5]] == [["a", "D", "1"], ["b", "1", "1"]]
    assert lines[-1] == "incomplete: 1 release that no successor has recorded yet, not drawn"
    assert "\n(2 others) " in fence("history n --timeline --limit 1")


@ON_SQLITE
@pytest.mark.usefixtures("keys")
def test_what_the_table_says_of_each_row(place):
    rows = [("released", 2450, 30000, 15000, 2, "b", None, 0),
            ("released", 3_600_000, 30000, 15001, 3, None, None, 0),
            ("expired", 4600, 2000, 2100, 4, "b", "app", 2),
            ("deposed", 300, 2000, 1900, None, None, "admin", 0),
            ("superseded", None, None, None, 9, None, None, 0)]
    starts = "2020-01-01T23:59:57Z", "2020-01-01T00:00:00Z", *["2020-01-01T23:59:55Z"] * 2, None
    with contextlib.closing(sqlite3.connect(place[1], isolation_level=None)) as file:
        file.execute("DROP VIEW fence_history")
        file.execute(f"CREATE TABLE fence_history({', '.join(COLUMNS)})")
        for seq, ((cause, *rest), since) in enumerate(zip(rows, starts), 1):
            file.execute(f"INSERT INTO fence_history VALUES ({', '.join('?' * len(COLUMNS))})",
                         ("n", "k", seq, "2020-01-02T00:00:00.000Z", cause, seq, "a", since, *rest))

    assert fence("history n k") == """\
at                    epoch  owner  held   ended                                  next
2020-01-01T23:59:59Z  1      a      2.4s   released                               b
2020-01-01T01:00:00Z  2      a      1h     released, silent 15s of 30s, free 23h  epoch 3
2020-01-01T23:59:59Z  3      a      4.6s   expired, silent 2.1s of 2s, evicted 2  b
2020-01-01T23:59:55Z  4      a      300ms  deposed by admin, silent 1.9s of 2s    -
2020-01-02T00:00:00Z  5      a      -      superseded                             epoch 9
"""
    assert [row[2] for row in cells("history n --limit 4")[2:]] == ["4", "1", "3", "5"]
    assert fence("history --since 1d") == "history: none\n"
    for since, count in {"2020-01-02T00:00:00Z": 5, "2020-01-02T00:00:00.001000Z": 0,
                         "2020-01-02": 5, "2020-01-02 00:01 UTC": 0, "2020-01-02 01:00:00+01": 5,
                         "2020-01-02T05:30+05:30": 5, "2020-01-01T19:01-0500": 0,
                         "1577923200000": 5, "1577923200001": 0, "300ms": 0}.items():
        assert len(answer(f"history --since '{since}'")["history"]) == count, since


@AND_SQL_EDITION
def test_since_takes_the_times_that_are_printed(keys, database, monkeypatch):
    monkeypatch.setenv("TZ", "EST5")
    keys.take("a", "k")
    database.call("fence_depose", "n", "k")
    [row] = answer("history n")["history"]
    assert answer(f"history n --since {row['at']}")["history"] == [row]
    earlier = datetime.now(timezone.utc) - timedelta(hours=22)
    for form, start in ("%FT%TZ", "%T"), ("%T", "%T"), ("%R", "%R:00"), ("%m-%d", "00:00:00"):
        drawn = fence(f"history n --timeline --since {earlier:{form}}")
        assert drawn.startswith(f"{earlier:%FT{start}}Z to ") and "\na " in drawn
    assert "\na " in fence("history n --timeline --since 0001-01-01")
    assert "later than the database's time" in fence("history --since 9999-12-31", status=2)


def test_wrong_options():
    for line, complaint in (("--timeline", "NAMESPACE"), ("n --timeline --json", "no JSON"),
                            ("--since 60", "such as 500ms"),
                            *((f"--since {text}", "or a time such as") for text in (
                                "2026-02-30", "2026-00-01", "2026-12-31T", "24:00", "16:00CET"))):
        assert complaint in fence(f"history {line}", status=2)
