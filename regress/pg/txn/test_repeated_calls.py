"""A call that finds its work done confirms an earlier commit, so it waits as that commit did."""
import contextlib

import pytest
from pg.handovers import POLLS, RESIGNING_POLL
from scene import Background, owner, wait_until
from synchronous import CANCELLED_WAIT, EDITIONS, with_both_editions

pytestmark = [pytest.mark.expects_in_log(CANCELLED_WAIT),
              pytest.mark.parametrize("edition_name", EDITIONS)]

A, B = f"'{owner(1)}'", f"'{owner(2)}'"
MINE = f"'n', %(key)s, 1, {A}"
DAY_MS = 86_400_000


def once(writer, schedule):
    return f"fence_once('n', %(key)s, {writer}, {schedule}, lease_ms => {DAY_MS})->>'state'"


def campaign(writer):
    return f"fence_campaign('n', %(key)s, {writer}, {DAY_MS})->'owned'"


def resign(writer):
    return f"fence_resign('n', %(key)s, {writer})"


def repeat(call, result, *before):
    return [CLAIM, *before, call], call, result


CLAIM = f"oplog_metadata_upsert({MINE})"
APPEND = f"fenced_append({MINE}, 1, 'p')"
PUT = f"fenced_put({MINE}, 'name', 'value')"
DELETE = f"fenced_delete({MINE})"
FINISH = f"fence_finish({MINE}, '7/' || (1000 * extract(epoch FROM now()::date))::bigint, '')"
DONE = [once(A, 7), FINISH, resign(A)]
# Each case has the calls that come first, the call that is watched, and its result.
WAITS = {
    "done": (DONE, once(B, 7), "done"),
    "overtaken": (DONE, once(B, 6), "overtaken"),
    "within the interval": (DONE, once(B, f"NULL, {3 * DAY_MS}"), "done"),
    "done while it waited in line": ([once(A, 7), once(B, 7), *DONE[1:]], once(B, 7), "done"),
    "done, and not yet released": (DONE[:2], once(B, 7), "done"),
    "done by the caller": (DONE[:2], once(A, 7), "done"),
    "done, with a waiter": ([once(A, 7), once(B, 8), FINISH], once(A, 7), "done"),
    "a job that is won": ([once(A, 7)], once(A, 7), "yours"),
    "a campaign that has won": ([campaign(A)], campaign(A), True),
    "finish": repeat(f"fence_finish({MINE}, '7/', '')", True),
    "release": repeat(f"fence_release({MINE})", False),
    "claim": repeat(CLAIM, None),
    "claim many": repeat("oplog_metadata_upsert_many('n', jsonb_build_array(jsonb_build_object("
                         f"'key', %(key)s::text, 'epoch', 1)), {A})->0->>'last'", None),
    "append": repeat(APPEND, 1),
    "append many": repeat(f"fenced_append_many({MINE}, '{{1,2}}', '{{a,b}}')", 0),
    "put": repeat(PUT, False),
    "remove": repeat(f"fenced_remove({MINE}, 'name')", False, PUT),
    "trim": repeat(f"fenced_drop_prefix({MINE}, 1)", 0, APPEND),
    "delete": repeat(DELETE, 0, APPEND),
    "depose": repeat("fence_depose('n', %(key)s)", False),
    "depose of another epoch": repeat("fence_depose('n', %(key)s, 0)", False),
}
# Clients repeat these without end, and each attempt that hung would keep a connection.
NEVER_WAITS = {
    "a campaign that joins the line": ([campaign(A)], campaign(B), False),
    "a campaign that loses again": ([campaign(A), campaign(B)], campaign(B), False),
    "a job that is busy": ([once(A, 7)], once(B, 7), "busy"),
    "resign from a new key": ([], resign(A), False),
    "resign from another's key": ([campaign(A)], resign(B), False),
    "resign from the line": ([campaign(A), campaign(B)], resign(B), True),
    "resign again": ([campaign(A), resign(A)], resign(A), False),
    "resign from a deleted key": ([campaign(A), DELETE], resign(A), False),
}


@pytest.fixture(name="pair", scope="module")
def pair_that_is_cut_off():
    with with_both_editions(wal_level="logical") as pair:
        pair.cut()
        yield pair


@pytest.fixture(name="connect")
def connector(pair, edition_name):
    """Meanwhile no page is pruned. That writes WAL, which could make any commit wait."""
    with contextlib.ExitStack() as opened:
        def connect(level="local", **more):
            return opened.enter_context(pair.primary.connect(
                **{**EDITIONS[edition_name], **more}, options=f"-c synchronous_commit={level}"))

        superuser = connect(user="postgres")
        superuser.execute("VACUUM (FREEZE)")
        superuser.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
        yield connect


def call(db, text, key):
    return db.execute(f"SELECT fence.{text}", {"key": key}).fetchone()[0]


def test_which_calls_wait_for_the_standby(pair, connect):
    local, watched = connect(), connect("on")

    def waits(key, before, text, result):
        for one in before:
            call(local, one, key)
        answer = Background(call, watched, text, key)
        wait_until(lambda: answer.done() or pair.waiters())
        if waited := not answer.done():
            pair.end_wait()
        assert (answer.get(), answer.error) == (result, None), key
        return waited

    waited = [key for key, case in {**WAITS, **NEVER_WAITS}.items() if waits(key, *case)]
    assert waited == list(WAITS)


def test_only_a_resignation_without_its_poll_waits_for_a_claim(pair, connect):
    """The rival's claim waits for the standby. To a lone resignation, it may be its own win."""
    db = connect()
    rival = Background(call, connect("on"), f"fence_campaign('n', %(key)s, {A})", "rival")
    wait_until(pair.waiters)
    db.execute("SET fence.evict_after = 100; SET fence.commit_wait = 100")
    try:
        for poll in POLLS:
            answer, = db.execute(RESIGNING_POLL.format(poll=poll),
                                 {"key": "rival", "writer": owner(2)}).fetchone()
            assert answer["owned"] is False
        if db.info.dbname == "extension":
            assert Background(call, db, resign(B), "rival").get() == "55P03"
    finally:
        pair.end_wait()
    assert rival.get()["owned"]


def test_a_skip_costs_one_transaction_id_and_little_wal_and_is_not_decoded(connect, edition_name):
    db, superuser = connect(), connect(user="postgres")
    for one in DONE:
        call(db, one, "cost")

    def used():
        return superuser.execute("SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint,"
                                 " pg_current_wal_insert_lsn() - '0/0'").fetchone()

    def cost():
        before = used()
        assert call(db, once(B, 7), "cost") == "done"
        return tuple(now - then for then, now in zip(before, used()))

    superuser.execute("SELECT pg_create_logical_replication_slot(%s, 'test_decoding', true)",
                      [edition_name])
    ids, wal_bytes = min(cost() for _ in range(3))  # the background writer adds WAL at times
    assert ids == 1 and 0 < wal_bytes < 300
    changes = "SELECT data FROM pg_logical_slot_get_changes(%s, NULL, NULL)"
    assert superuser.execute(changes, [edition_name]).fetchall() == []
    call(db, campaign(A), "decoded")
    assert superuser.execute(changes, [edition_name]).fetchall()
