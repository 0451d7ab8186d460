"""A call that is repeated on one key does not walk the row versions that its predecessors left,
whether an old snapshot keeps them or its own transaction. Pages are counted, commits included."""
import os

import pytest
from pgserver import Server
from scene import Scene, owner

CALLS = int(os.environ.get("FENCE_CALLS", 1000))
SAMPLE = 50
PAGES = """SELECT sum(pg_stat_get_blocks_fetched(oid) + pg_stat_get_xact_blocks_fetched(oid))
           FROM pg_class WHERE relnamespace = 'fence_internal'::regnamespace"""

# `k` is the key and `i` counts the rounds; `own` stands for the namespace, key, epoch and writer.
QUEUE = "PERFORM fenced_append({own}, i, 'p'); {end} PERFORM fenced_drop_prefix({own}, i);"
PUT = "PERFORM fenced_put({own}, 'v', int8send(i));"
REMOVE = PUT + "{end} PERFORM fenced_remove({own}, 'v');"
CLAIM = "e := i + 1; PERFORM oplog_metadata_upsert({own}); {end}"
ROUNDS = {
    "queue": QUEUE,
    "queue with expected_last": QUEUE.replace("_append({own}, i, 'p')", (
        "_append_many({own}, ARRAY[i], ARRAY['p'::bytea], i - 1)")),
    "put": PUT,
    "put and remove": REMOVE,
    "renew": "PERFORM fence_renew({own}, 60000);",
    "claim": CLAIM,
    "claim and queue": CLAIM + QUEUE,
    "claim and put": CLAIM + PUT,
    "claim, put and remove": CLAIM + REMOVE,
    "acquire and release": "SELECT a->>'epoch', a->>'writer' INTO e, w FROM fence_acquire('n', k)"
                           " AS a; {end} PERFORM fence_release({own});",
    "unfenced append": "PERFORM fenced_append({own}, i, 'p');",
    "unfenced queue": QUEUE,
    "unfenced put and remove": REMOVE,
}


@pytest.fixture(name="scene", scope="module")
def beside_an_old_snapshot():
    with Server(conf={"autovacuum": "off", "stats_fetch_consistency": "none",
                      "synchronous_commit": "off", "search_path": "fence"}) as server:
        scene = Scene(server)
        scene.ask("SELECT fence_namespace_set('free', 'unfenced')")
        scene.connect().execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        yield scene
        scene.close()


@pytest.mark.parametrize("end", ["COMMIT;", ""], ids=["committed", "in one transaction"])
@pytest.mark.parametrize("name", ROUNDS)
def test_a_late_round_touches_no_more_pages_than_an_early_one(scene, name, end):
    key, session = f"{name} {end}", scene.connect()
    own = "'free', k, NULL, NULL" if name.startswith("unfenced") else "'n', k, e, w"
    scene.claim(0, key)
    if not end:
        session.execute("BEGIN")

    def pages(first, count):
        before = scene.ask(PAGES, by=session)
        session.execute(f"""DO $$ DECLARE k text := '{key}'; e bigint := 0; w text := '{owner(0)}';
            BEGIN FOR j IN {first}..{first + count - 1} LOOP DECLARE i bigint := j; BEGIN
              {ROUNDS[name].format(own=own, end=end)} {end}
            END; END LOOP; END $$""")
        return float(scene.ask(PAGES, by=session) - before) / count

    pages(0, 100)
    early = pages(100, SAMPLE)
    pages(100 + SAMPLE, CALLS - 100 - SAMPLE)
    late = pages(CALLS, SAMPLE)
    session.close()
    print(f"{key} {early:.1f} pages a round at the 100th, {late:.1f} at the {CALLS}th")
    assert 0 < late <= 1.5 * early + 1  # the indexes grow by a level
