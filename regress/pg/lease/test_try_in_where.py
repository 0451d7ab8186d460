"""A try whose statement has a snapshot from before the previous holder's commit."""
import itertools
import uuid

import pytest
from app_scene import ON_BOTH_EDITIONS
from pg.handovers import HOUR
from pg.transaction_locks import TRIES, begin, waiting
from scene import NUMBERS, Background, wait_until

pytestmark = pytest.mark.every_build

# The observer holds advisory lock 7 to stop a statement between its snapshot and its try.
PAUSED = "CASE WHEN pg_advisory_xact_lock_shared(7) IS NOT NULL THEN {} END"
LOCKED = "SELECT fence.fence_lock('n', '{0}')"
ACQUIRED = f"SELECT fence.fence_acquire('n', '{{0}}', {HOUR})"


@pytest.fixture(name="key")
def number_as_key(scene):
    scene.key = str(next(NUMBERS))
    return scene.key


@pytest.fixture(name="attempt", params=TRIES)
def each_try(request):
    return TRIES[request.param].format


def paused_try(scene, call, during, level="READ COMMITTED"):
    """What a call for the key k returns if that function runs during its statement, and what it
    returns in the next statement."""
    (db := begin(scene)).execute(f"SET TRANSACTION ISOLATION LEVEL {level}")
    kind = "integer" if scene.key.isdigit() else "uuid"
    query = f"SELECT {{}} FROM unnest(ARRAY['{scene.key}'::{kind}]) AS k".format
    scene.observer.execute("SELECT pg_advisory_lock(7)")
    first = waiting(scene, db, lambda: scene.ask(query(PAUSED.format(call)), by=db))
    during()
    scene.observer.execute("SELECT pg_advisory_unlock(7)")
    results = [first.get(), first.error or scene.ask(query(call), by=db)]
    db.execute("COMMIT")
    return results


def lock_once(scene):
    scene.observer.execute(f"BEGIN; {LOCKED.format(scene.key)}; COMMIT")


@ON_BOTH_EDITIONS
def test_it_is_false_if_a_holder_has_come_and_gone(scene, key, attempt):
    """The key is new only in the first round."""
    for call in map(attempt, ["k::text", "k::text", "k", "fence.fence_key(k::text)"]):
        assert paused_try(scene, call, lambda: lock_once(scene)) == [False, True]
        assert paused_try(scene, call, lambda: None) == [True, True]
    scene.key = str(uuid.uuid4())
    assert paused_try(scene, attempt("k"), lambda: lock_once(scene)) == [False, True]


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("end, results", [("COMMIT", [False, True]), ("ROLLBACK", [True, True])])
def test_and_if_a_holder_from_before_the_statement_has_committed(scene, key, attempt, end, results):
    (holder := begin(scene)).execute(f"SAVEPOINT s; {LOCKED.format(key)}; RELEASE s")
    assert paused_try(scene, attempt("k"), lambda: holder.execute(end)) == results


@ON_BOTH_EDITIONS
def test_and_if_an_owner_has_released_the_key(scene, key, attempt):
    owner = scene.ask(ACQUIRED.format(key))
    assert paused_try(scene, attempt("k"), lambda: scene.ask(
        "SELECT fence.fence_release('n', %s, %s::bigint, %s)", key, owner["epoch"], owner["writer"])
    ) == [False, True]


@pytest.mark.sql_edition
@pytest.mark.parametrize("edition", ["sql"], indirect=True)
def test_also_with_pinned_search_paths(scene, key):
    scene.installer.execute("SELECT fence.fence_pin_search_path()")
    try:
        for call, argument in itertools.product(TRIES.values(), ["k::text", "k"]):
            assert paused_try(scene, call.format(argument),
                              lambda: lock_once(scene)) == [False, True]
    finally:
        scene.installer.execute("SELECT fence.fence_pin_search_path(false)")


@ON_BOTH_EDITIONS
def test_a_sweep_does_not_count(scene, key, attempt):
    def sweep():
        admin = getattr(scene, "installer", scene.observer)
        assert scene.ask("SELECT fence.fence_sweep('n', 0, NULL)", by=admin)["removed"]

    lock_once(scene)
    assert paused_try(scene, attempt("k"), sweep) == [True, True]


@ON_BOTH_EDITIONS
def test_nor_does_the_statements_own_claim(scene, key):
    assert scene.ask(f"""SELECT ARRAY[
        fence.fence_release('n', '{key}', epoch, writer), fence.try_fence_lock('n', '{key}'),
        fence.try_fence_lock('n', '{key}')]
        FROM jsonb_to_record(fence.fence_acquire('n', '{key}')) AS (epoch bigint, writer text)""",
                     by=begin(scene)) == [True] * 3


@ON_BOTH_EDITIONS
def test_an_acquire_answers_with_the_latest_owner(scene, key):
    def take_over():
        rival.update(scene.ask(ACQUIRED.format(key), by=scene.connect("rival")))

    rival = {}
    lock_once(scene)
    for answer in paused_try(scene, "fence.try_fence_acquire('n', k)", take_over):
        assert answer.pop("remaining_ms") > HOUR / 2
        assert answer.items() >= {"owned": False, "code": "ZF016", "stored_epoch": rival["epoch"],
                                  "label": "rival"}.items()


@ON_BOTH_EDITIONS
def test_an_acquire_goes_by_the_latest_lease(scene, key):
    """The owner stays the same, so the snapshot's record says nothing against either result."""
    def outlast():
        renew(100)
        wait_until(lambda: not scene.ask(
            "SELECT count(*) FROM fence.fence_leases WHERE key = %s", key))

    def renew(lease_ms):
        scene.ask("SELECT fence.fence_renew('n', %s, %s::bigint, %s, %s)", key, owner["epoch"],
                  owner["writer"], lease_ms)

    for during, owned in (outlast, True), (lambda: renew(HOUR), False):
        owner = scene.ask("SELECT fence.fence_acquire('n', %s, 100)", key)
        assert paused_try(scene, TRIES["acquire"].format("k"), during) == [owned] * 2


@ON_BOTH_EDITIONS
def test_an_acquire_that_may_wait_follows_any_holder(scene, key):
    call = "fence.try_fence_acquire('n', k, 0, 60000) -> 'owned'"
    assert paused_try(scene, call, lambda: lock_once(scene)) == [True, True]
    (holder := begin(scene)).execute(LOCKED.format(key))
    db = scene.connect()
    waiter = waiting(scene, db, lambda: scene.ask(f"SELECT {call} FROM abs({key}) AS k", by=db))
    holder.execute("COMMIT")
    assert waiter.get() is True


@ON_BOTH_EDITIONS
def test_an_acquire_that_can_never_win_in_its_transaction_raises_an_error(scene, key):
    lock_once(scene)
    assert paused_try(scene, TRIES["acquire"].format("k"), lambda: lock_once(scene),
                      "REPEATABLE READ")[0] == "ZF012"


@ON_BOTH_EDITIONS
def test_a_loop_that_polls_in_one_block_wins(scene, key, attempt):
    (holder := begin(scene)).execute(LOCKED.format(key))
    db = scene.connect()
    poll = waiting(scene, db, db.execute, f"""DO $$ BEGIN
        WHILE NOT {attempt(key)} LOOP PERFORM pg_sleep(0.01); END LOOP;
        END $$""")
    holder.execute("COMMIT")
    assert poll.get() and not poll.error


@ON_BOTH_EDITIONS
@pytest.mark.parametrize("query", [
    "SELECT id FROM {} WHERE paid = 0 AND fence.try_fence_lock('n', id) LIMIT 1",
    "SELECT id FROM {}, fence.try_fence_acquire('n', id, 0) AS a"
    " WHERE paid = 0 AND (a ->> 'owned')::boolean LIMIT 1"], ids=TRIES)
def test_four_workers_pay_each_row_once(scene, key, query):
    def work():
        db = scene.connect()
        while scene.ask(f"SELECT count(*) FROM due_{key} WHERE paid = 0", by=db):
            with db.transaction():
                for row in db.execute(query.format(f"due_{key}")).fetchall():
                    db.execute(f"UPDATE due_{key} SET paid = paid + 1 WHERE id = %s", row)

    scene.observer.execute(f"CREATE TABLE due_{key} AS SELECT '{key}/' || i AS id, 0 AS paid"
                           " FROM generate_series(1, 60) AS i")
    assert [call.get(100) for call in [Background(work) for _ in range(4)]] == [None] * 4
    assert scene.ask(f"SELECT array_agg(DISTINCT paid) FROM due_{key}") == [1]
