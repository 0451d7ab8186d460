"""The shard calls take their arguments in the types that drivers send."""
import itertools
import uuid

from pg.leases import Space
from scene import Scene, owner

EXECUTOR, WRITER = uuid.UUID(owner(1)), uuid.UUID(owner(2))
TEXTS = ["", "::text", "::varchar"]
NUMBERS = ["", "::smallint", "::integer", "::bigint"]
WRITERS = [*TEXTS, "::uuid"]


def test_a_writers_role_passes_uuids(scene: Scene) -> None:
    space = Space(scene.observer, shards=64)
    role, db = scene.writer_role()
    scene.ask("SELECT fence.fence_grant_writer(%s)", role)
    for ids in itertools.product((EXECUTOR, str(EXECUTOR)), (WRITER, str(WRITER))):
        lease = space.ask("SELECT fence.executor_register(%s, %s, %s, 'a')", space.name, *ids,
                          by=db)
        assert (lease["executor"], len(lease["shards"])) == (str(EXECUTOR), 64)
    me = space.name, EXECUTOR
    assert space.ask("SELECT fence.executor_renew(%s, %s)", *me, by=db)["shards"] == lease["shards"]
    assert space.ask("SELECT fence.shard_release(%s, %s, '[0]')", *me, by=db) == 1
    assert space.ask("SELECT fence.executor_deregister(%s, %s)", *me, by=db) is True
    assert space.ask("SELECT fence.shard_of(%s, %s)", *me, by=db) == space.ask(
        "SELECT fence.shard_of(%s, %s)", space.name, str(EXECUTOR))


def test_no_mix_of_types_makes_an_assertion_ambiguous(scene: Scene) -> None:
    space = Space(scene.observer, shards=1)
    space.ask("SELECT fence.executor_register(%s, %s, %s, 'a')", space.name, EXECUTOR, WRITER)
    for name, shard, epoch, writer in itertools.product(TEXTS, NUMBERS, NUMBERS, WRITERS):
        with scene.observer.transaction():
            space.ask(f"SELECT fence.fence_assert_shard('{space.name}'{name}, '0'{shard},"
                      f" '0'{epoch}, '{WRITER}'{writer})")
            assert scene.ask("SELECT count(*) FROM fence.fence_holders"
                             " WHERE pid = pg_backend_pid()") == 1
