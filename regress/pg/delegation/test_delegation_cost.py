"""A record lock that is taken again and again costs the same each time, whatever else goes on."""
from typing import Any, Callable

import psycopg
import pytest
from pg.locks import Database, Lock
from pgserver import Server
from scene import owner

HOLDER = owner(1)
GRANT = "SELECT fence.delegation_grant('n', 'hot', %s, 30000, 0)->>'token'"
RELEASE = "SELECT fence.delegation_release('n', 'hot', %s, %s)"
PAIRS = 1000


@pytest.fixture(name="quiet", scope="module")
def server_without_vacuum():
    with Server(conf={"autovacuum": "off"}) as server:
        yield server


@pytest.fixture(name="session")
def session_of_the_holder(quiet):
    with quiet.connect() as session:
        yield session


def pair(session):
    token = session.execute(GRANT, [HOLDER]).fetchone()[0]
    assert session.execute(RELEASE, [HOLDER, token]).fetchone()[0]


def most_blocks(session):
    """That one of some grants has touched."""
    blocks = []
    for _ in range(60):
        plan = session.execute(f"EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) {GRANT}", [HOLDER])
        blocks.append(plan.fetchone()[0][0]["Plan"]["Shared Hit Blocks"])
    return max(blocks)


def test_an_old_snapshot_does_not_slow_it_down(quiet, session):
    pair(session)
    before = most_blocks(session)
    with quiet.connect(autocommit=False) as reader:
        reader.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        reader.execute("SELECT count(*) FROM fence.delegations")
        for _ in range(PAIRS):
            pair(session)
        assert most_blocks(session) < 2 * before


def test_its_table_does_not_grow(session):
    session.execute("VACUUM FULL fence_internal.delegation")
    pages = "SELECT pg_relation_size('fence_internal.delegation') / 8192"
    before = session.execute(pages).fetchone()[0]
    for _ in range(PAIRS):
        pair(session)
    assert session.execute(pages).fetchone()[0] <= before + 1


def in_steps(session: psycopg.Connection[Any], count: int, step: str) -> None:
    """Runs the statement for i from 1 to count, each time in a transaction of its own."""
    session.execute(f"DO $$ BEGIN FOR i IN 1..{count} LOOP {step}; COMMIT; END LOOP; END $$")


def rows_read(session: psycopg.Connection[Any], work: Callable[[], object]) -> int:
    def so_far() -> int:
        session.execute("SELECT pg_stat_force_next_flush()")
        return int(session.execute("""
            SELECT sum(pg_stat_get_tuples_returned(oid)) FROM pg_class
            WHERE relname LIKE 'delegation%' AND relkind IN ('r', 'i')""").fetchall()[0][0])

    before = so_far()
    work()
    return so_far() - before


def every_call(session: psycopg.Connection[Any]) -> None:
    """By two holders in turn."""
    for holder in 1, 2, 1, 2:
        lock = Lock(session, f"own{holder}", "n")
        token = lock.renew(holder, lock.grant(holder).token).token
        assert len(lock.ask("SELECT fence.delegation_renew_all(%s, 30000)", owner(holder))) == 1
        with session.transaction():
            session.execute(lock.assert_sql(holder, token))
        assert lock.recall()
        assert lock.release(holder, *lock.pending(holder))
        lock.grant(holder)
        assert lock.ask("SELECT fence.delegation_release_all(%s)", owner(holder)) == 1


TAKE = "fence.delegation_grant('n', 'k' || i, '{}', 300000, 0)->>'token'"
GIVE = f"PERFORM fence.delegation_release_all('{HOLDER}')"
PAIR = f"PERFORM {TAKE.format(HOLDER)}; COMMIT; {GIVE}"
CROWDS = {"held by others": "PERFORM " + TAKE.format("' || md5(i::text)::uuid || '"),
          "held by another": f"PERFORM {TAKE.format(owner(3))}",
          "released": PAIR,
          "released twice": f"{PAIR}; COMMIT; {PAIR}"}


@pytest.mark.parametrize("crowd", CROWDS)
def test_calls_do_not_read_locks_that_they_do_not_concern(quiet: Server, crowd: str) -> None:
    home = Database(quiet)
    # The database is counted anew on the way, and the last session has to know of that.
    dsn = home.dsn(options="'-cfence.max_delegations=1500 -cfence.recall_grace=60s'")
    with psycopg.connect(dsn, autocommit=True) as session:
        in_steps(session, 1000, PAIR.replace("'k' || i", "'hot'"))
        in_steps(session, 1000, CROWDS[crowd])
        every_call(session)  # and marks the index entries of dead rows
    with psycopg.connect(dsn, autocommit=True) as session:
        # Up to 64 released locks stay listed, and a holder's list is read in 4 calls of 9.
        most = 700 if crowd == "released twice" else 150
        assert rows_read(session, lambda: every_call(session)) < most


def test_holders_in_turn_do_not_count_their_locks_each_time(quiet: Server) -> None:
    with Database(quiet).connect() as session:
        def take_turns() -> None:
            for holder in (1, 2) * 10:
                lock = Lock(session, f"own{holder}")
                assert lock.release(holder, lock.grant(holder).token)

        for holder in 1, 2:
            in_steps(session, 300, "PERFORM " + TAKE.format(owner(holder)).replace("'k'", f"'k{holder}-'"))
        take_turns()
        assert rows_read(session, take_turns) < 100
