"""Claims and assertions while shards move, where several sessions are at it: a claim that hangs with
the lock of the space, a namespace that is bound while its keys are claimed, a commit of many keys."""
import itertools
import json

import psycopg
import pytest
from scene import Background, code_of, owner, wait_until
from wire import FLUSH, SYNC, Wire, extended

SPACES = itertools.count(1)


class Space:
    """A space of its own for each test, with a namespace of the same name that is bound to it."""

    def __init__(self, scene, shards=1):
        self.scene = scene
        self.name = f"space-{next(SPACES)}"
        self.owners = itertools.count(1)
        scene.ask("SELECT fence.shard_space_create(%s, %s, 600000, 0)", self.name, shards)

    def bind(self):
        return self.scene.ask("SELECT fence.fence_namespace_set(%s, 'required', false, %s)", self.name, self.name)

    def register(self, address="host", by=None):
        """(who has all shards of the address now, the epoch of shard 0)."""
        one = owner(next(self.owners))
        answer = self.scene.ask("SELECT fence.executor_register(%s, %s, %s, %s)", self.name, one, one,
                                address, by=by)
        return one, int(answer["shards"][0]["epoch"])

    def claim_sql(self, key, epoch, writer):
        return f"SELECT fence.oplog_metadata_upsert('{self.name}', '{key}', {epoch}, '{writer}')"

    def epoch(self):
        return self.scene.ask("SELECT epoch FROM fence.shard_assignments WHERE space = %s AND shard = 0",
                              self.name)


@pytest.fixture(name="space")
def space_of_one_shard(scene):
    return Space(scene)


def begin_by_shard(space, writer, epoch, table):
    connection = space.scene.connect("by shard")
    connection.execute("BEGIN")
    connection.execute("SELECT fence.fence_assert_shard(%s, 0, %s, %s)", [space.name, epoch, writer])
    connection.execute(f"INSERT INTO {table} VALUES ('a')")
    return connection


def suspend(wire, claim):
    """Its client took the row and stopped, so the statement goes on."""
    wire.send(extended(claim, rows=1), FLUSH)
    assert wire.answers("suspended") == ["parse", "bind", "row NULL", "suspended"]


def make_table(space, name, by="shard"):
    space.scene.observer.execute(f"CREATE TABLE {name} (id text PRIMARY KEY)")
    space.scene.observer.execute("SELECT fence.fence_protect(%s::regclass, %s, '[\"id\"]', by => %s)",
                                 [name, space.name, by])


def test_a_claim_whose_client_stopped_does_not_stop_the_shard_from_moving(scene, server, space):
    space.bind()
    writer, epoch = space.register()
    scene.observer.execute("SELECT set_config('fence.evict_after', '200ms', false)")
    hung = Wire(server)
    suspend(hung, space.claim_sql("k", epoch, writer))
    _, moved = space.register()
    assert moved == epoch + 1
    assert hung.answers("error")[-1] == "error 57P01"
    assert scene.ask("SELECT count(*) FROM fence.oplog_metadata WHERE namespace = %s", space.name) == 0
    hung.close()


def test_a_refused_claim_names_the_address_of_the_shards_owner(scene, space):
    space.bind()
    address = "host-" + "x" * 200
    _, epoch = space.register(address)
    tried = scene.ask(space.claim_sql("k", epoch, owner(77)).replace(".oplog", ".try_oplog"))
    with pytest.raises(psycopg.Error) as refused:
        scene.ask(space.claim_sql("k", epoch, owner(77)))
    assert (tried["owned"], json.loads(refused.value.diag.message_detail)["address"]) == (False, address)


def test_a_move_waits_for_no_open_transaction_that_has_asserted_the_shard(scene, space):
    space.bind()
    make_table(space, "moves")
    writer, epoch = space.register()
    frozen = begin_by_shard(space, writer, epoch, "moves")
    assert scene.without_waiting(space.register)[1] == epoch + 1
    with pytest.raises(psycopg.Error) as refused:
        frozen.execute("COMMIT")
    assert code_of(refused.value) == "ZF001"
    detail = json.loads(refused.value.diag.message_detail)
    assert (detail["space"], detail["shard"], detail["address"]) == (space.name, 0, "host")
    assert (detail["asserted_epoch"], detail["stored_epoch"]) == (str(epoch), str(epoch + 1))
    assert scene.ask("SELECT count(*) FROM moves") == 0


def test_a_claim_opens_rows_of_either_kind_while_its_owner_has_the_shard(scene, space):
    """by => 'any': the shard moves between the row and the commit, and its new owner never claims the key."""
    space.bind()
    make_table(space, "either", by="any")
    writer, epoch = space.register()
    assert scene.ask(space.claim_sql("a", epoch, writer)) is None
    late = scene.connect("by key")
    late.execute("BEGIN")
    late.execute("SELECT fence.fence_assert(%s, 'a', %s, %s)", [space.name, epoch, writer])
    late.execute("INSERT INTO either VALUES ('a')")
    scene.without_waiting(space.register)
    with pytest.raises(psycopg.Error) as refused:
        late.execute("COMMIT")
    assert code_of(refused.value) == "ZF001"
    assert scene.ask("SELECT count(*) FROM either") == 0


def test_who_asserted_a_lost_shard_and_stopped_is_seen_and_ended(scene, space):
    """It holds the lock of a row that the new owner wants."""
    space.bind()
    make_table(space, "evicts")
    scene.observer.execute("SELECT set_config('fence.evict_after', '200ms', false)")
    frozen = begin_by_shard(space, *space.register(), "evicts")
    holders = "SELECT namespace, key, state, space, shard FROM fence.fence_holders WHERE pid = %s"
    pid = frozen.info.backend_pid
    assert scene.observer.execute(holders, [pid]).fetchall() == [(None, None, "current", space.name, 0)]
    writer, epoch = space.register()
    assert scene.observer.execute(holders, [pid]).fetchall() == [(None, None, "superseded", space.name, 0)]
    assert scene.ask(space.claim_sql("a", epoch, writer)) is None
    assert scene.ask("SELECT fence.fence_drain(%s, 'a', %s, %s, 50)", space.name, epoch, writer) is False
    assert scene.ask("SELECT fence.fence_evict(%s, 'a', %s, %s)", space.name, epoch, writer) == 1
    scene.wait_for_exit(pid)
    assert scene.ask("SELECT fence.fence_drain(%s, 'a', %s, %s, 0)", space.name, epoch, writer) is True
    begin_by_shard(space, writer, epoch, "evicts").execute("COMMIT")


def test_who_has_lost_the_shard_ends_no_session_of_its_successor(scene, space):
    """It still owns the record of a key, which nobody has claimed since."""
    space.bind()
    make_table(space, "works")
    scene.observer.execute("SELECT set_config('fence.evict_after', '100ms', false)")
    writer, epoch = space.register()
    assert scene.ask(space.claim_sql("a", epoch, writer)) is None
    successor = begin_by_shard(space, *space.register(), "works")
    assert scene.ask("SELECT fence.fence_evict(%s, 'a', %s, %s)", space.name, epoch, writer) == 0
    assert scene.ask("SELECT fence.fence_drain(%s, 'a', %s, %s, 0)", space.name, epoch, writer) is True
    successor.execute("COMMIT")


def test_a_row_opened_by_a_key_alone_is_not_committed_behind_the_binding(scene, space):
    """by => 'any': from then on the key's owner needs the shard as well."""
    make_table(space, "outside", by="any")
    assert scene.ask(space.claim_sql("a", 5, owner(9))) is None
    early = scene.connect("early")
    early.execute("BEGIN")
    early.execute("SELECT fence.fence_assert(%s, 'a', 5, %s)", [space.name, owner(9)])
    early.execute("INSERT INTO outside VALUES ('a')")
    space.bind()
    with pytest.raises(psycopg.Error) as refused:
        early.execute("COMMIT")
    assert code_of(refused.value) == "ZF012"
    assert scene.ask("SELECT count(*) FROM outside") == 0


def test_a_namespace_is_bound_behind_a_table_that_is_being_protected_by_shard(scene, space):
    """Open for long as a migration may be, it holds up no commit."""
    space.bind()
    scene.observer.execute("CREATE TABLE migrated (id text PRIMARY KEY)")
    migration = scene.connect("migration")
    migration.execute("BEGIN")
    migration.execute("SELECT fence.fence_protect('migrated', %s, '[\"id\"]', by => 'shard')", [space.name])
    administrator = scene.connect("administrator")
    unbinding = Background(lambda: administrator.execute("SELECT fence.fence_namespace_set(%s, 'required', false, NULL)", [space.name]))
    wait_until(scene.waiting)
    writer, epoch = space.register()
    waits = [administrator.info.backend_pid]
    assert scene.without_waiting(scene.ask, space.claim_sql("b", epoch, writer), besides=waits) is None
    migration.execute("COMMIT")
    assert unbinding.get() == "ZF012"


def test_a_change_of_mode_keeps_a_binding_that_was_made_while_it_waited(scene, space):
    call = f"fence.fence_namespace_set('{space.name}'"
    scene.ask("SELECT pg_advisory_lock(1)")
    binding = Background(scene.connect().execute, f"""DO $$ BEGIN
        PERFORM {call}, 'required', false, '{space.name}'); PERFORM pg_advisory_xact_lock(1); END $$""")
    wait_until(scene.waiting)
    change = Background(scene.connect().execute, f"SELECT {call}, 'optional')")
    wait_until(lambda: len(scene.waiting()) == 2)
    scene.ask("SELECT pg_advisory_unlock(1)")
    assert (binding.get().statusmessage, change.get().statusmessage) == ("DO", "SELECT 1")
    assert scene.ask("SELECT ARRAY[mode, shard_space] FROM fence.fence_namespaces"
                     " WHERE namespace = %s", space.name) == ["optional", space.name]


def test_drain_does_not_wait_for_the_owners_own_shards(scene, space):
    space.bind()
    make_table(space, "drains")
    writer, epoch = space.register()
    assert scene.ask(space.claim_sql("a", epoch, writer)) is None
    begin_by_shard(space, writer, epoch, "drains")
    assert scene.ask("SELECT fence.fence_drain(%s, 'a', %s, %s, 0)", space.name, epoch, writer) is True


def test_drain_waits_for_an_earlier_epoch_of_the_key_beside_the_current_shard(scene, space):
    space.bind()
    make_table(space, "mixes")
    first, earlier = space.register()
    assert scene.ask(space.claim_sql("a", earlier, first)) is None
    writer, epoch = space.register()
    mixed = begin_by_shard(space, writer, epoch, "mixes")
    mixed.execute("SELECT fence.fence_assert(%s, 'a', %s, %s)", [space.name, earlier, first])
    assert not scene.ask("SELECT fence.fence_drain(%s, 'a', %s, %s, 0)", space.name, epoch, writer)


@pytest.mark.parametrize("moves", [False, True])
def test_a_commit_of_very_many_keys_judges_its_shard_as_well(scene, space, moves):
    space.bind()
    make_table(space, f"many_{moves}")
    writer, epoch = space.register()
    keys = [f"k{i}" for i in range(100)]
    claims = json.dumps([{"key": key, "epoch": epoch} for key in keys])
    scene.ask("SELECT fence.oplog_metadata_upsert_many(%s, %s, %s)", space.name, claims, writer)
    bulk = begin_by_shard(space, writer, epoch, f"many_{moves}")
    bulk.execute("SELECT fence.fence_assert_many(%s, %s, %s, %s)", [space.name, json.dumps(keys), epoch, writer])
    if moves:
        scene.without_waiting(space.register)
        with pytest.raises(psycopg.Error) as refused:
            bulk.execute("COMMIT")
        assert code_of(refused.value) == "ZF001"
    else:
        bulk.execute("COMMIT")
    assert scene.ask(f"SELECT count(*) FROM many_{moves}") == (0 if moves else 1)


def test_a_namespace_is_bound_after_the_claims_under_way(scene, server, space):
    writer, _ = space.register()
    scene.observer.execute("SELECT set_config('fence.commit_wait', '20s', false)")
    hung = Wire(server)
    claims = '[{"key": "old", "epoch": 40}, {"key": "other", "epoch": 1}]'
    suspend(hung, f"SELECT fence.oplog_metadata_upsert_many('{space.name}', '{claims}', '{owner(7)}')->0->>'last'")
    binding = Background(space.bind)
    watcher = scene.connect()
    wait_until(lambda: watcher.execute("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Extension'").fetchone()[0])
    hung.send(SYNC)
    hung.answers()
    assert binding.get() == ""
    assert space.epoch() == 41
    assert scene.ask(space.claim_sql("old", 41, writer)) is None
    hung.close()


def test_a_transaction_with_an_asserted_shard_is_not_prepared(scene, space):
    space.bind()
    make_table(space, "prepared")
    writer, epoch = space.register()
    open_one = begin_by_shard(space, writer, epoch, "prepared")
    with pytest.raises(psycopg.Error) as refused:
        open_one.execute("PREPARE TRANSACTION 'shard'")
    assert code_of(refused.value) == "ZF006"
