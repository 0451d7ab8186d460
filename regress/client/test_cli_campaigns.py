"""Labels, waiting campaigns and `depose` in the command `fence`."""
import contextlib
import re
from pathlib import Path

import pytest
from client.command import answer, fence, on_terminal
from databases import code_of, one, open_database
from log_file import new_writer
from pgserver import Server
from places import AND_SQL_EDITION, NOT_ON_SQLITE, ON_POSTGRESQL, ON_SQLITE
from replica import Replica
from sql_edition import SqlServer

HOUR = 3_600_000
STEERING = "\x1b\x07\x7f\x9b\u061c\u200e\u200f\u2028\u202e\u2066"
HOSTILE = f'\x1b[2J\x1b]0;title\x07\r\nforged: {STEERING}é {{"code":"ZF001"}}; hint: \\'


@pytest.fixture(autouse=True)
def set_url(request, monkeypatch):
    if "database" in request.fixturenames:
        monkeypatch.setenv("FENCE_URL", request.getfixturevalue("url"))


def campaign(database, key, label, writer=None):
    writer = writer or new_writer()
    database.rows("SELECT fence_campaign('n', ?, ?, ?, ?)", key, writer, HOUR, label)
    return writer


def columns(rows, *names):
    return [tuple(row[name] for name in names) for row in rows]


@AND_SQL_EDITION
def test_status_and_top_show_who_holds_and_who_waits(database):
    for key, label in ("a", "a:0"), ("a", "a:1"), ("a", None), ("b", "b:0"), ("b", "b:1"):
        campaign(database, key, label)
    writer = new_writer()
    database.rows("SELECT oplog_metadata_upsert('n', 'claimed', 5, ?)", writer)
    database.rows("SELECT fence_renew('n', 'claimed', 5, ?, ?)", writer, HOUR)

    status, top = answer("status"), answer("top --count 1")

    for shown in status, top:
        assert list(shown["leases"][0]) == [
            "namespace", "key", "epoch", "writer", "remaining_ms", "waiters", "held_ms", "label"]
        assert columns(shown["leases"], "key", "epoch", "waiters", "label") == [
            ("a", "1", 2, "a:0"), ("b", "1", 1, "b:0"), ("claimed", "5", 0, None)]
        first, second, claimed = (row["held_ms"] for row in shown["leases"])
        assert HOUR > first >= second > 0 and claimed is None
        assert all(0 < row["waiting_ms"] < HOUR for row in shown["campaigns"])
    assert columns(status["campaigns"], "key", "position", "label") == [
        ("a", 1, "a:1"), ("a", 2, None), ("b", 1, "b:1")]
    assert columns(top["campaigns"], "key", "position") == [("a", 1), ("b", 1), ("a", 2)]
    narrowed = answer("status n b")
    assert columns(narrowed["leases"] + narrowed["campaigns"], "label") == [("b:0",), ("b:1",)]


@ON_POSTGRESQL
def test_ages_have_units_and_follow_the_clock_of_the_database(database, monkeypatch):
    ages = {"-1 hour": "0s", "5 minutes": r"5m\d\ds", "2 hours 3 minutes": "2h03m",
            "9611 hours": "400d11h"}
    database.rows("ALTER TABLE fence_internal.handover DISABLE TRIGGER ALL")
    for age in ages:
        campaign(database, age, age)
        database.rows("UPDATE fence_internal.handover SET at = now() - ?::interval WHERE key = ?",
                      age, age)
    library, = Path("/usr/lib").glob("*/faketime/libfaketime.so.1")
    monkeypatch.setenv("LD_PRELOAD", str(library))
    monkeypatch.setenv("ASAN_OPTIONS", "verify_asan_link_order=0", prepend=":")
    monkeypatch.setenv("FAKETIME", "+30d")
    monkeypatch.setenv("FAKETIME_DONT_FAKE_MONOTONIC", "1")

    shown = fence("status")

    assert re.search(r"waiters  held +label\n", shown)
    assert [age for age, text in ages.items() if not re.search(f" {text} +{age}\n", shown)] == []


def test_a_label_stays_text(database):
    for _ in range(2):
        campaign(database, "k", HOSTILE)
    for line in "status", "top -c 1":
        plain = fence(line)
        assert plain.count(r"\x1b[2J\x1b]0;title\x07\x0d\x0aforged: ") == 2
        assert not set(plain + fence(f"{line} --json")) & set(STEERING)
        shown = answer(line)
        assert columns(shown["leases"] + shown["campaigns"], "label") == [(HOSTILE,)] * 2
    screen = on_terminal("top -c 1").removeprefix("\x1b[H\x1b[J")
    assert r"\x1b[2J" in screen and not set(screen) & set(STEERING)
    refusal = answer("run n k --no-wait -- true", status=5)
    assert (refusal["state"], refusal["stored_epoch"]) == ("ZF016", "1")
    assert not set(fence("run n k --no-wait -- true", status=5)) & set(STEERING)


@ON_SQLITE
def test_top_is_readable_with_200_waiters(database):
    database.rows("BEGIN")
    for number in range(201):
        campaign(database, "leader", f"web-{number}.example.org:4711")
    for number in range(9):
        campaign(database, f"job-{number}-{new_writer()}", "worker:1")
    campaign(database, "next", "holder")
    campaign(database, "next", "long" * 60)
    database.rows("COMMIT")

    lines = on_terminal("top --count 1").removeprefix("\x1b[H\x1b[J").splitlines()

    screen = "\n".join(lines)
    assert len(lines) < 24 and max(map(len, lines)) <= 80, screen
    for row in (r"leader +\d+ +200 +\d\w+ +web-0\.example\.org", r"job-0-\S+> +\d+ .* worker:1",
                r"leader +1 +\d\w+ +web-1\.example\.org:4711", r"next +1 +\d\w+ +longlong\w+>",
                r"leader +3 .* web-3\."):
        assert re.search(row, screen), screen
    assert "campaigns (more rows not shown):" in lines and "holders" in screen


@AND_SQL_EDITION
def test_depose(database):
    owner, waiter = campaign(database, "k", "owner"), campaign(database, "k", "waiter")
    assert answer("depose n k 2", status=1) == {"depose": {"deposed": False}}
    assert code_of(database, "SELECT fence_check('n', 'k', 1, ?)", owner) is None
    assert answer("depose n k 1") == {"depose": {"deposed": True}}
    assert code_of(database, "SELECT fence_check('n', 'k', 1, ?)", owner) == "ZF003"

    campaign(database, "k", "waiter", waiter)
    assert fence("depose n k 1", status=1).endswith(
        "no\n  reason   the key is now owned at epoch 2\n")
    assert fence("depose n k") == "depose:\n  deposed  yes\n"
    assert "the key has no owner" in fence("depose n k", status=1)
    fence("depose n typo", status=1)
    assert one(database, "SELECT count(*) FROM oplog_status") == 1


def test_depose_of_a_bound_key_recalls_its_shard(database):
    database.rows("SELECT shard_space_create('s', 16, 3600000, 3600000)")
    database.rows("SELECT fence_namespace_set('n', 'required', false, 's')")
    shard = one(database, "SELECT shard_of('s', 'k')")
    recalled = "SELECT shard FROM shard_assignments WHERE next IS NOT NULL"
    assert "the shard has no owner" in fence("depose n k", status=1)
    database.rows("SELECT executor_register('s', ?, ?, 'here')", new_writer(), new_writer())
    assert "the shard is now owned at epoch 0" in fence("depose n k 7", status=1)
    assert database.rows(recalled) == []
    for command in "depose n k 0", "depose n k":
        assert answer(command) == {"depose": {"deposed": True, "space": "s", "shard": shard}}
        assert database.rows(recalled) == [(shard,)]


@NOT_ON_SQLITE
@pytest.mark.expects_in_log("fence terminated process")
def test_depose_removes_a_frozen_owner_although_another_waits(database, place):
    owner, waiter = campaign(database, "k", "owner"), campaign(database, "k", "waiter")
    with contextlib.closing(open_database(place)) as frozen:
        frozen.rows("BEGIN")
        frozen.rows("SELECT fence_assert('n', 'k', 1, ?)", owner)
        assert len(answer("holders n k")["holders"]) == 1
        fence("depose n k 1")
        assert answer("holders n k")["holders"] == []
    campaign(database, "k", "waiter", waiter)
    assert columns(answer("status n k")["leases"], "epoch", "label") == [("2", "waiter")]


@ON_SQLITE
def test_depose_checks_its_operands(database):
    campaign(database, "k", "owner")
    assert "takes NAMESPACE KEY [EPOCH]" in fence("depose n", status=2)
    for epoch in "one", "''", "-- -1":
        assert "EPOCH must be an integer" in fence(f"depose n k {epoch}", status=2)
    assert one(database, "SELECT count(*) FROM fence_leases") == 1


@pytest.mark.parametrize("kind", [Server, SqlServer])
def test_on_a_standby(kind, monkeypatch):
    with kind() as server, contextlib.ExitStack() as stack:
        primary = open_database(("postgresql", server.dsn()))
        stack.callback(primary.close)
        for label in "owner", "waiter":
            campaign(primary, "k", label)
        standby = Replica(server, "standby", 5433)
        stack.callback(standby.stop)
        standby.start().catch_up()
        monkeypatch.setenv("FENCE_URL", server.url(port=standby.port))

        for shown in answer("status"), answer("top --count 1"):
            lease, = shown["leases"]
            assert (lease["label"], lease["held_ms"] > 0, shown["campaigns"]) == ("owner", True, [])
        assert "read-only" in fence("depose n k", status=4)
