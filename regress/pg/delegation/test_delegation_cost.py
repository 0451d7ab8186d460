"""A record lock that is taken again and again costs the same each time, whatever else goes on."""
import psycopg
import pytest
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
    with psycopg.connect(quiet.dsn(), autocommit=True) as session:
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
    with psycopg.connect(quiet.dsn()) as reader:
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
