"""Fleets in `fence status`."""
import pytest
from client.command import answer, fence
from client.fleet_keys import FleetKeys
from log_file import new_writer
from places import AND_SQL_EDITION, ON_SQLITE


@pytest.fixture(name="fleet")
def keys_of_a_fleet(database, url, monkeypatch):
    monkeypatch.setenv("FENCE_URL", url)
    return FleetKeys(database)


def shown(operands=""):
    """The rows of both sections."""
    status = answer(f"status {operands}")
    return [[tuple(row.values()) for row in status[name]] for name in ("fleets", "members")]


def text():
    return "fleets:" + fence("status").partition("\n\nfleets:")[2].partition("\nkeys")[0]


@AND_SQL_EDITION
def test_members_and_shards_without_an_owner(fleet):
    assert shown() == [[], []] and "fleets" not in fence("status")
    fleet.take("a:1", "member/16/9", 0, 1, 10)
    fleet.take("twice", "member/16/3", "member/16/4", 5, 6, 8)
    fleet.take("idle", "member/16/5")
    fleet.take("draining", "member/16/6", 11)
    fleet.release("member/16/6")
    fleet.take(None, "member/16/7", 12)
    fleet.take("waits for a shard", 0)
    fleet.take("another size", "member/32/0")
    fleet.take("other keys", 16, "02", "3x", "-4", "member/16", "member/16/x", "member/016/1")

    assert text() == """fleets:
  namespace  shards  members  owned  ownerless
  workers    16      5        8      2-4, 7, 9, 13-15

members:
  namespace  members  shards  label
  workers    1        1       -
  workers    1        3       a:1
  workers    0        1       draining
  workers    1        0       idle
  workers    2        3       twice
"""
    status = answer("status")
    assert list(status) == ["database", "keys", "leases", "campaigns", "jobs", "fleets", "members"]
    assert status["fleets"] == [{"namespace": "workers", "shards": 16, "members": 5, "owned": 8,
                                 "ownerless": "2-4, 7, 9, 13-15"}]
    assert status["members"][1] == {"namespace": "workers", "members": 1, "shards": 3,
                                    "label": "a:1"}


@AND_SQL_EDITION
def test_no_member_is_left(fleet, database):
    fleet.take("a", "member/4/0", 0, 1, 2, 3)
    assert shown() == [[("workers", 4, 1, 4, None)], [("workers", 1, 4, "a")]]
    fleet.release("member/4/0", 0)
    assert shown() == [[("workers", 4, 0, 3, "0")], [("workers", 0, 3, "a")]]
    fleet.release()
    assert shown() == [[("workers", 4, 0, 0, "0-3")], []]
    assert database.call("fence_purge", "workers", 0) == 5
    assert shown() == [[], []]

    fleet.take_and_die("member/4/0", 0)
    assert database.call("fence_purge", "workers", 0) == 0
    assert shown() == [[("workers", 4, 0, 0, "0-3")], []]

    fleet.take("smaller", "member/2/0", 0)
    assert shown()[0] == [("workers", 2, 1, 1, "1")]
    fleet.release("member/2/0")
    assert shown()[0] == [("workers", None, 0, 1, "all others")]
    fleet.release()
    assert shown()[0] == [("workers", None, 0, 0, "all")]
    fence("depose workers member/4/0")
    assert database.call("fence_purge", "workers", 0) == 3
    assert shown() == [[], []]


@AND_SQL_EDITION
def test_operands_and_limit(fleet, database):
    fleet.take("a", "member/2/0", 0)
    fleet.take("b", "member/2/1", 1)
    FleetKeys(database, "mail").take("c", "member/1/0")
    FleetKeys(database, "club").take("d", "member/7", "member/7/", "member/0/1", "member/4097/1", 7)
    writer = new_writer()
    database.call("oplog_metadata_upsert", "club", "member/7/1", 1, writer)
    database.call("fenced_append", "club", "member/7/1", 1, writer, 1, b"a log is no member")
    mail, workers = ("mail", 1, 1, 0, "0"), ("workers", 2, 2, 2, None)

    assert shown()[0] == [mail, workers]
    assert shown("mail") == shown("--limit 1") == [[mail], [("mail", 1, 0, "c")]]
    assert shown("workers --limit 1") == [[workers], [("workers", 1, 1, "a")]]
    assert shown("workers 0") == shown("workers/0") == [[], []]
    assert "fleets (more rows not shown):" in fence("status --limit 1")


@ON_SQLITE
def test_the_text_fits_80_columns_and_a_label_stays_text(fleet):
    fleet.namespace, label = "n" * 255, "\x1b[2J\r\n\u202e" + "long" * 60
    fleet.take(label, "member/4096/0", *range(3900, 4096, 3))

    lines = text().splitlines()

    assert max(map(len, lines)) <= 80
    assert lines[-1].endswith(r"  1        66      \x1b[2J\x0d\x0a\xe2\x80\xaelo>")
    (*_, ranges), = shown()[0]
    start = lines[1].index("ownerless")
    assert " ".join(line[start:] for line in lines[2:lines.index("")]) == ranges
    assert ranges.startswith("0-3899, 3901-3902, ") and ranges.endswith(", 4093-4094")
    assert shown()[1] == [(fleet.namespace, 1, 66, label)]
