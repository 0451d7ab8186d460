"""A try whose statement has a snapshot from before the previous holder's commit."""
import pytest
from app_scene import ON_BOTH_EDITIONS
from pg.handovers import HOUR
from pg.transaction_locks import begin, waiting
from scene import NUMBERS, Background

pytestmark = pytest.mark.every_build

# The observer holds advisory lock 7 to stop a statement between its snapshot and its try.
PAUSED = "CASE WHEN pg_advisory_xact_lock_shared(7) IS NOT NULL THEN {} END"
LOCKED = "SELECT fence.fence_lock('n', '{0}')"
ACQUIRED = f"SELECT fence.fence_acquire('n', '{{0}}', {HOUR})"


@pytest.fixture(name="key")
def number_as_key(scene):
    scene.key = str(next(NUMBERS))
    return scene.key


def paused_try(scene, during, argument="k::text"):
    """What a try returns if that function runs during its statement, and then the next try."""
    db = begin(scene)
    call = f"fence.try_fence_lock('n', {argument})"
    query = f"SELECT {{}} FROM unnest(ARRAY[{scene.key}]) AS k".format
    scene.observer.execute("SELECT pg_advisory_lock(7)")
    first = waiting(scene, db, lambda: scene.ask(query(PAUSED.format(call)), by=db))
    during()
    scene.observer.execute("SELECT pg_advisory_unlock(7)")
    results = [first.get(), scene.ask(query(call), by=db)]
    db.execute("COMMIT")
    return results


def lock_once(scene):
    scene.observer.execute(f"BEGIN; {LOCKED.format(scene.key)}; COMMIT")


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("argument", ["k::text", "k", "fence.fence_key(k::text)"])
def test_it_is_false_if_a_holder_has_come_and_gone(scene, key, argument):
    for _ in "a new key", "a known key":
        assert paused_try(scene, lambda: lock_once(scene), argument) == [False, True]
    assert paused_try(scene, lambda: None, argument) == [True, True]


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("end, results", [("COMMIT", [False, True]), ("ROLLBACK", [True, True])])
def test_and_if_a_holder_from_before_the_statement_has_committed(scene, key, end, results):
    (holder := begin(scene)).execute(f"SAVEPOINT s; {LOCKED.format(key)}; RELEASE s")
    assert paused_try(scene, lambda: holder.execute(end)) == results


@ON_BOTH_EDITIONS
def test_and_if_an_owner_has_released_the_key(scene, key):
    owner = scene.ask(ACQUIRED.format(key))
    assert paused_try(scene, lambda: scene.ask(
        "SELECT fence.fence_release('n', %s, %s::bigint, %s)", key, owner["epoch"], owner["writer"])
    ) == [False, True]


@pytest.mark.sql_edition
@pytest.mark.parametrize("edition", ["sql"], indirect=True)
def test_also_with_pinned_search_paths(scene, key):
    scene.installer.execute("SELECT fence.fence_pin_search_path()")
    try:
        for argument in "k::text", "k":
            assert paused_try(scene, lambda: lock_once(scene), argument) == [False, True]
    finally:
        scene.installer.execute("SELECT fence.fence_pin_search_path(false)")


@ON_BOTH_EDITIONS
def test_a_sweep_does_not_count(scene, key):
    def sweep():
        admin = getattr(scene, "installer", scene.observer)
        assert scene.ask("SELECT fence.fence_sweep('n', 0, NULL)", by=admin)["removed"]

    lock_once(scene)
    assert paused_try(scene, sweep) == [True, True]


@ON_BOTH_EDITIONS
def test_nor_does_the_statements_own_claim(scene, key):
    assert scene.ask(f"""SELECT ARRAY[
        fence.fence_release('n', '{key}', epoch, writer), fence.try_fence_lock('n', '{key}'),
        fence.try_fence_lock('n', '{key}')]
        FROM jsonb_to_record(fence.fence_acquire('n', '{key}')) AS (epoch bigint, writer text)""",
                     by=begin(scene)) == [True] * 3


@ON_BOTH_EDITIONS
def test_a_loop_that_polls_in_one_block_wins(scene, key):
    (holder := begin(scene)).execute(LOCKED.format(key))
    db = scene.connect()
    poll = waiting(scene, db, db.execute, f"""DO $$ BEGIN
        WHILE NOT fence.try_fence_lock('n', '{key}') LOOP PERFORM pg_sleep(0.01); END LOOP;
        END $$""")
    holder.execute("COMMIT")
    assert poll.get() and not poll.error


@ON_BOTH_EDITIONS
def test_four_workers_pay_each_row_once(scene, key):
    def work():
        db = scene.connect()
        while scene.ask(f"SELECT count(*) FROM due_{key} WHERE paid = 0", by=db):
            with db.transaction():
                for row in db.execute(f"SELECT id FROM due_{key} WHERE paid = 0"
                                      " AND fence.try_fence_lock('n', id) LIMIT 1").fetchall():
                    db.execute(f"UPDATE due_{key} SET paid = paid + 1 WHERE id = %s", row)

    scene.observer.execute(f"CREATE TABLE due_{key} AS SELECT '{key}/' || i AS id, 0 AS paid"
                           " FROM generate_series(1, 60) AS i")
    assert [call.get(100) for call in [Background(work) for _ in range(4)]] == [None] * 4
    assert scene.ask(f"SELECT array_agg(DISTINCT paid) FROM due_{key}") == [1]
