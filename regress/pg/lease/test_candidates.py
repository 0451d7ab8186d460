"""What fence_candidates reads beside an old snapshot. Rows and pages are counted."""
from app_scene import ON_BOTH_EDITIONS
from pg.handovers import HOUR, renew_many
from scene import owner

pytestmark = ON_BOTH_EDITIONS

OWNERS = "SELECT key, label FROM fence.fence_candidates WHERE namespace = 'n' AND position = 0"
READ = """SELECT sum(pg_stat_get_xact_blocks_fetched(oid)) FROM pg_class
          WHERE relnamespace = 'fence_internal'::regnamespace AND relname ~ %s"""


def read(scene, query, tables=""):
    """(the rows, the pages that the second run reads of these tables)"""
    with scene.observer.transaction():
        scene.observer.execute(query, prepare=True)
        before = scene.ask(READ, tables)
        rows = scene.observer.execute(query, prepare=True).fetchall()
        return rows, scene.ask(READ, tables) - before


def campaign(scene, key, number=1):
    scene.ask("SELECT fence.fence_campaign('n', %s, %s, %s, 'l')", key, owner(number), HOUR)


def test_a_poll_reads_no_dead_leases_and_no_shards(scene):
    def keys(prefix, count):
        return [f"{prefix}{n}".ljust(500, "x") for n in range(count)]  # few fill many pages

    members, shards = keys("member/", 4), keys("", 20)
    poll = f"{OWNERS} AND key >= 'member' ORDER BY key"
    scene.connect().execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    for key in members + shards:
        campaign(scene, key)
    analyze = "ANALYZE fence_internal.record, fence_internal.lease, fence_internal.handover"
    scene.server.sql(analyze)
    listed, _ = read(scene, poll)
    assert listed == [(key, "l") for key in members]
    for plan in "from the small tables", "new":
        for _ in range(25):
            assert renew_many(scene, scene.observer, *members, *shards) == {}
        rows, pages = read(scene, poll)
        assert rows == listed and pages <= 12 * len(members), plan
        scene.server.sql(analyze)


def test_position_0_reads_no_waiters(scene):
    for number in 1, 2:
        campaign(scene, scene.key, number)
    query = f"{OWNERS} AND key = '{scene.key}'"
    assert read(scene, query, "^campaign") == ([(scene.key, "l")], 0)
    rows, pages = read(scene, query.replace("= 0", "= 1"), "^campaign")
    assert len(rows) == 1 and pages > 0


def test_a_search_lists_no_owner_with_the_lease_of_another_key_or_epoch(scene):
    campaign(scene, scene.key)
    scene.claim(1, key=scene.key + "+")
    query = f"{OWNERS} AND key IN ('{scene.key}', '{scene.key}+')"
    assert read(scene, query)[0] == [(scene.key, "l")]
    scene.claim(2)
    assert read(scene, query)[0] == []
