"""Batches whose rows are stored together before any index knows of them, on each kind of table."""
import random

import pytest
from pg.locks import outcome
from scene import Background, owner, wait_until


@pytest.fixture(name="connect", params=["plain", "partitioned", "row security"])
def table_of_a_kind(request, home):
    """Makes sessions that write to it."""
    if request.param == "partitioned":
        home.install_anew(3)
    role, _ = home.writer_role("n")
    if request.param == "row security":
        home.secure_rows(role, "true")
    home.claim(1)
    yield lambda: home.connect(user=role)
    assert home.observer.execute("SELECT * FROM fence.fence_verify() WHERE severity = 'error'").fetchall() == []


def payload(idx):
    """Empty, short, and too long for a page."""
    return str(idx).encode() * (9000 if idx % 97 == 0 else idx % 50)


def send(scene, by, idxs, epoch=1, other=None):
    payloads = [b"other" if idx == other else payload(idx) for idx in idxs]
    return scene.ask("SELECT fence.fenced_append_many('n', %s, %s, %s, %s, %s)", scene.key, epoch, owner(epoch),
                     list(idxs), payloads, by=by)


def check_log(scene, idxs):
    """By the index, and past it."""
    wanted = [(idx, payload(idx)) for idx in idxs]
    assert [(idx, text.encode()) for idx, _, text in scene.log()] == wanted
    assert sorted(scene.observer.execute("SELECT idx, payload FROM fence_internal.entry")) == wanted


def test_batch_is_stored_once_around_what_is_there_or_not_at_all(home, connect):
    writer, there = connect(), [0, 97, 255, 256, 257, 699]
    assert send(home, writer, there) == 6
    assert outcome(send, home, writer, range(700), other=257) == "ZF013"
    check_log(home, there)
    assert send(home, writer, range(700)) == 694
    assert send(home, writer, range(700)) == 0
    home.claim(2)
    assert outcome(send, home, writer, range(700, 710)) == "ZF001"
    assert outcome(send, home, writer, range(699, 710), 2) == "ZF013"
    check_log(home, range(700))


def test_batch_waits_in_its_middle_for_another_session_of_the_owner(home, connect):
    """Under an old snapshot, too, what that commits is a repeat and no 40001."""
    first, second = connect(), connect()
    second.execute("SET default_transaction_isolation = serializable")
    for begin, end, new in (0, "COMMIT", 8), (10, "ROLLBACK", 10):
        first.execute("BEGIN")
        send(home, first, [begin + 5])
        batch = Background(send, home, second, range(begin, begin + 10))
        wait_until(home.waiting)
        assert send(home, first, [begin + 7]) == 1  # the batch's row of it holds nobody up
        first.execute(end)
        assert batch.get() == new
    check_log(home, range(20))


def test_sessions_that_send_the_same_batches_store_each_entry_once(home, connect):
    def work(session):
        session.execute("SET default_transaction_isolation = 'repeatable read'")
        return sum(send(home, session, range(begin, begin + 5)) for begin in range(0, 900, 5))

    assert sum(one.get() for one in [Background(work, session) for session in (connect(), connect(), home.connect())]) == 900
    check_log(home, range(900))


def test_indexes_that_somebody_has_added_are_filled(home):
    home.observer.execute("CREATE EXTENSION amcheck; CREATE INDEX more ON fence_internal.entry(epoch, idx) INCLUDE (key);"
                          " CREATE INDEX ON fence_internal.entry USING hash(payload);"
                          " CREATE INDEX ON fence_internal.entry USING brin(idx) WITH (pages_per_range = 1)")
    home.claim(1)
    assert send(home, None, range(900)) == 900
    for index in "more", "entry_pkey":
        home.ask("SELECT bt_index_parent_check(%s, true)", f"fence_internal.{index}")
    home.observer.execute("SET enable_seqscan = off")
    assert home.ask("SELECT idx FROM fence_internal.entry WHERE payload = %s", payload(776)) == 776


def test_index_is_in_the_order_that_a_session_without_fence_expects(home):
    """Fence compares short texts by itself."""
    keys = [begin + end for begin in ("", "a" * 124, "b" * 250) for end in ("a", "aa", "aaa", "B", " ", "\x01", "\x7f", "é", "😀")]
    random.Random(1).shuffle(keys)
    for key in keys:
        home.key = key
        home.claim(1)
        assert [send(home, None, range(1, 40)) for _ in range(2)] == [39, 0]
    other = home.connect()
    other.execute("CREATE EXTENSION amcheck; SELECT bt_index_parent_check('fence_internal.entry_pkey', true, true)")
    found = other.execute("SELECT key FROM fence_internal.entry WHERE idx = 1 ORDER BY namespace, key")
    assert [key for key, in found] == sorted(keys)
