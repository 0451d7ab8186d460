"""The last release and this version work on one file side by side."""

import contextlib

import pytest
from fenced_file import EPOCH, OTHER, OWNER, connect
from sqlite.fenced_process import assert_superseded
from sqlite.line import ACQUIRE, FAR, Line, epoch_of

pytestmark = pytest.mark.long

FORMAT = "sql SELECT json_extract(fence_capabilities(), '$.format')"
ERRORS = "sql SELECT count(*) FROM fence_verify WHERE severity = 'error'"


def log_of(path):
    with contextlib.closing(connect(path)) as connection:
        return connection.execute("SELECT idx, epoch FROM oplog_read('n', 'k')").fetchall()


@pytest.mark.parametrize("form", ["append", "insert"])
def test_claims_alternate_and_each_zombie_is_refused_by_the_other_version(versions, path, form):
    old, new = versions.both()
    owner, zombie, epoch, idx, by = old, new, EPOCH, 1, OTHER
    assert owner.ask(f"{form} {epoch} {idx}") == f"ok {idx}"
    for _ in range(6):
        owner, zombie, last = zombie, owner, idx
        epoch, idx = epoch + 1, idx + 1
        assert owner.ask(f"claim {epoch}") == f"ok {last}"
        assert_superseded(zombie.ask(f"{form} {epoch - 1} {idx}"), epoch - 1, by)
        assert_superseded(zombie.ask(f"check {epoch - 1}"), epoch - 1, by)
        assert_superseded(zombie.ask(f"claim {epoch - 1}"), epoch - 1, by)
        assert owner.ask(f"{form} {epoch} {idx}") == f"ok {idx}"
        by = OWNER if by == OTHER else OTHER
    assert log_of(path) == [(idx, EPOCH + idx - 1) for idx in range(1, 8)]
    assert old.ask(FORMAT) == new.ask(FORMAT) == "ok 7"
    assert (old.ask(ERRORS), new.ask(ERRORS)) == ("ok 0", "ok 0")


def test_of_both_versions_one_wins_a_claim_of_the_same_epoch(versions, path):
    old, new = versions.both()
    for epoch in range(EPOCH + 1, EPOCH + 21):
        for process in (old, new):
            process.order(f"claim {epoch}")
        answers = {process: process.answer() for process in (old, new)}
        winners = [process for process, answer in answers.items() if answer.startswith("ok ")]
        assert len(winners) == 1, answers
        for process, answer in answers.items():
            appended = process.ask(f"append {epoch} {epoch}")
            if process in winners:
                assert appended == f"ok {epoch}"
            else:
                assert answer.startswith("error SQLITE_AUTH ZF002 "), answer
                assert appended.startswith("error SQLITE_AUTH ZF002 "), appended
    assert log_of(path) == [(epoch, epoch) for epoch in range(EPOCH + 1, EPOCH + 21)]


@pytest.mark.parametrize("stopped", ["old", "new"])
def test_an_owner_stopped_outside_a_call_is_superseded_by_the_other_version(versions, path, stopped):
    old, new = versions.both()
    owner, successor, by = (old, new, OTHER) if stopped == "old" else (new, old, OWNER)
    assert new.ask(f"claim {EPOCH + 1}") == "ok None"
    epoch = EPOCH + 1 if stopped == "new" else EPOCH + 2
    if stopped == "old":
        assert old.ask(f"claim {epoch}") == "ok None"
    assert owner.ask(f"append {epoch} 1") == "ok 1"
    owner.freeze()

    assert successor.ask(f"claim {epoch + 1}") == "ok 1"
    assert successor.ask(f"append {epoch + 1} 2") == "ok 2"
    owner.thaw()

    assert_superseded(owner.ask(f"append {epoch} 2"), epoch, by)
    assert_superseded(owner.ask(f"insert {epoch} 3"), epoch, by)
    assert log_of(path) == [(1, epoch), (2, epoch + 1)]


def test_the_new_version_reads_and_goes_on_with_what_the_old_one_wrote(versions, path):
    """And the reverse: a deleted key's floor, a trim and a mode hold in both."""
    old, new = versions.both()
    writer = f"'{OWNER}'"
    for here, there, key in ((old, new, "x"), (new, old, "y")):
        owned = f"'n', '{key}', 3, {writer}"
        assert here.ask(f"sql SELECT oplog_metadata_upsert({owned})") == "ok None"
        batch = f"fenced_append_many({owned}, '[1,2,3]', fence_blobs('a', 'b', 'c'))"
        assert here.ask(f"sql SELECT {batch}") == "ok 3"
        assert there.ask(f"sql SELECT {batch}") == "ok 0", "a repeat"
        assert there.ask(f"sql SELECT fenced_drop_prefix({owned}, 2)") == "ok 2"
        assert here.ask(f"sql SELECT fenced_append({owned}, 2, 'late')").startswith(
            "error SQLITE_CONSTRAINT_FUNCTION ZF013 ")
        assert here.ask(f"sql SELECT fenced_put({owned}, 'v', 'one')") == "ok 1"
        assert there.ask(f"sql SELECT fenced_put({owned}, 'v', 'one')") == "ok 0"
        assert there.ask(f"sql SELECT fenced_delete({owned})") == "ok 1"
        assert here.ask(f"sql SELECT fenced_delete({owned})") == "ok 0"
        assert here.ask(f"sql SELECT oplog_metadata_upsert({owned})").startswith(
            "error SQLITE_AUTH ZF001 ")
        assert here.ask(f"sql SELECT fence_namespace_set('{key}', 'unfenced')") == "ok None"
        write = f"fenced_append('{key}', 'm', NULL, NULL, 1, 'x')"
        assert there.ask(f"sql SELECT {write}") == "ok 1"
    assert (old.ask(ERRORS), new.ask(ERRORS)) == ("ok 0", "ok 0")
    assert log_of(path) == []


def test_waiters_that_began_before_the_upgrade_are_served_in_order_beside_new_ones(versions, path):
    def wait(process):
        return process, line.join(lambda: process.order(f"sql {ACQUIRE}"))

    owner, upgrader = versions.both()
    with contextlib.closing(connect(path, isolation_level=None, timeout=60)) as db:
        line = Line(db)
        waiters = [wait(versions.old()), wait(owner)]
        assert upgrader.ask("sql SELECT fence_install()") == "ok 7"
        waiters.append(wait(upgrader))
        line.add_campaigns(FAR)
        waiters += [wait(start()) for start in (versions.new, versions.old, versions.new)]
        line.end_campaigns()
        line.release()
        epochs = [epoch_of(process.answer().removeprefix("ok ")) for process, _ in waiters]
        assert epochs == [EPOCH + 1 + i for i in range(6)]
        assert line.places() == {}
