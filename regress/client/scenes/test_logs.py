"""An owner's read misses no entry: neither one that was trimmed, nor the last that it knows."""
import re
import uuid

import pytest
from client.scenes.scene_stage import EVERYWHERE, plays

LONGER_THAN_A_PAGE = 1100


def write_three(stage, key):
    """As an earlier owner, whose arguments it returns."""
    me = f"'scene', '{key}', 1, '{uuid.uuid4()}'"
    stage.one(f"SELECT oplog_metadata_upsert({me})")
    for idx, text in (1, "a"), (2, "b"), (5, "c"):
        stage.one(f"SELECT fenced_append_text({me}, {idx}, '{text}')")
    return me


@EVERYWHERE
def test_a_read_without_a_first_idx_skips_gaps_and_trimmed_entries(stage):
    a = stage.actor(lease=60000)
    for through, left in (0, "a,b,c"), (2, "c"), (5, "-"):
        key = f"k{through}"
        stage.one(f"SELECT fenced_drop_prefix({write_three(stage, key)}, {through})")
        assert [a.ask(f"acquire {key} 0"), a.ask(f"read {key} -"), a.ask(f"read {key} 6")] == [
            "2", left, "-"]
    assert [a.ask("append k5 d"), a.ask("read k5 6")] == ["6", "d"]
    assert [a.ask("acquire new 0"), a.ask("read new 0")] == ["1", "-"]


def write_log(stage, key, indexes, trimmed_through=0):
    """As an earlier owner. Each payload is its idx."""
    me = f"'scene', '{key}', 1, '{uuid.uuid4()}'"
    stage.one(f"SELECT oplog_metadata_upsert({me})")
    stage.database.rows("BEGIN")
    for idx in indexes:
        stage.one(f"SELECT fenced_append_text({me}, {idx}, '{idx}')")
    stage.one(f"SELECT fenced_drop_prefix({me}, {trimmed_through})")
    stage.database.rows("COMMIT")


def trimmed_by(order):
    """The idx that the order's error names."""
    assert order.answer() == "other"
    return int(re.search(r"was trimmed through idx (\d+)", " ".join(order.reply()))[1])


@EVERYWHERE
def test_a_read_from_a_trimmed_idx_fails_and_keeps_the_key(stage):
    a = stage.actor()
    write_log(stage, "k", range(1, 11), trimmed_through=7)
    write_log(stage, "empty", range(1, 4), trimmed_through=3)
    assert [a.ask("acquire k 0"), a.ask("acquire empty 0")] == ["2", "2"]

    assert [trimmed_by(a.send(f"read {words}"))
            for words in ("k 1", "k 5", "k 7", "empty 3")] == [7, 7, 7, 3]
    assert [a.ask(f"read {words}") for words in ("k 8", "k -", "k 11", "empty 4", "empty -")] == [
        "8,9,10", "8,9,10", "-", "-", "-"]
    assert [a.ask("append k x"), a.losses()] == ["11", []]


@EVERYWHERE
def test_a_gap_is_not_taken_for_a_trim(stage):
    a = stage.actor()
    write_log(stage, "late", [100, 101])
    write_log(stage, "sparse", [10, 20, 30], trimmed_through=10)
    assert [a.ask("acquire late 0"), a.ask("acquire sparse 0")] == ["2", "2"]

    assert [a.ask("read late 1"), a.ask("read sparse 11"), a.ask("read sparse 21")] == [
        "100,101", "20,30", "30"]


@EVERYWHERE
def test_a_trim_may_follow_a_reader_but_not_overtake_it(stage):
    a = stage.actor()
    write_log(stage, "k", range(1, LONGER_THAN_A_PAGE + 1))
    assert a.ask("acquire k 0") == "2"

    followed = a.send("read k 1 pause").paused()
    assert a.ask("trim k 1") == "1"
    assert followed.go().split(",") == [str(idx) for idx in range(1, LONGER_THAN_A_PAGE + 1)]

    overtaken = a.send("read k - pause").paused()
    assert a.ask(f"trim k {LONGER_THAN_A_PAGE - 1}").isdigit()
    overtaken.go()
    assert trimmed_by(overtaken) == LONGER_THAN_A_PAGE - 1


@pytest.mark.parametrize("installed", ["0.10.0"])
@plays("postgresql", "sql")
def test_a_server_that_cannot_report_trims_is_read_unchecked(stage):
    a = stage.actor()
    write_log(stage, "k", range(1, 4), trimmed_through=2)

    assert [a.ask("acquire k 0"), a.ask("read k 1"), a.ask("append k x")] == ["2", "3", "4"]


@EVERYWHERE
def test_a_deleted_log_does_not_pass_for_an_empty_one(stage):
    a, successor = stage.actor(lease=600000), f"'scene', 'k', 2, '{uuid.uuid4()}'"
    assert [a.ask("acquire k 0"), a.ask("append k a")] == ["1", "1"]
    stage.one(f"SELECT oplog_metadata_upsert({successor})")
    stage.one(f"SELECT fenced_delete({successor})")

    assert a.ask("read k 0") == "refused"


@plays("postgresql", "sql")
def test_a_read_that_misses_a_known_entry_fails(stage, place):
    """The entries vanish, as they would if a read reached a standby after all."""
    a = stage.actor(lease=60000)
    write_three(stage, "inherited")
    assert [a.ask("acquire inherited 0"), a.ask("acquire own 0")] == ["2", "1"]
    assert [a.ask("append own a"), a.ask("append own b")] == ["1", "2"]
    place.server.sql("ALTER TABLE fence_internal.entry DISABLE TRIGGER ALL;"
                     " DELETE FROM fence_internal.entry WHERE idx > 1", stage.address["dbname"])

    for key, last in ("inherited", 5), ("own", 2):
        for begin in 0, last:
            read = a.send(f"read {key} {begin}")
            assert read.answer() == "other"
            assert f"was not read up to idx {last}," in " ".join(read.reply())
