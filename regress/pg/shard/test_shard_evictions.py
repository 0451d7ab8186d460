"""Three executors write a table that is protected by shard, and one freezes in a transaction."""
import itertools

import psycopg
import pytest
from pg.handovers import evicts, session
from pg.leases import Space
from scene import Background, owner, wait_until

pytestmark = evicts

NUMBERS = itertools.count(1)


class Fleet:
    """The first executor has the only shard, and a lease that ends when the test says so."""

    def __init__(self, scene, by="shard"):
        self.scene, self.space = scene, Space(scene.connect(), shards=1)
        self.table = f"by_shard{next(NUMBERS)}"  # and its namespace
        scene.ask("SELECT fence.fence_namespace_set(%s, 'required', false, %s)",
                  self.table, self.space.name)
        scene.observer.execute(f"""
            CREATE TABLE {self.table}(id text PRIMARY KEY, v text);
            INSERT INTO {self.table} VALUES ('k', 'new');
            SELECT fence.fence_protect('{self.table}', '{self.table}', '["id"]', NULL, '{by}')""")
        self.first, self.second, self.third = (self.space.register()[0] for _ in range(3))
        self.frozen = scene.connect()
        self.pid = self.frozen.info.backend_pid

    def of(self, lease, epoch):
        return f"{epoch}, '{owner(lease + 1_000_000)}'"

    def write(self, lease, epoch, assertion="fence_assert_shard('{space}', 0, {of})"):
        call = assertion.format(space=self.space.name, table=self.table, of=self.of(lease, epoch))
        return f"BEGIN; SELECT fence.{call}; UPDATE {self.table} SET v = 'epoch {epoch}'"

    def move_shard(self):
        """Without a call that evicts. Returns the executor that inherits it."""
        assert self.space.deregister(self.first)
        heir = self.space.assignments()[0][1]
        return next(one for one in (self.second, self.third)
                    if self.scene.ask("SELECT fence.fence_fingerprint(%s)", owner(one)) == heir)

    def wait_until_due(self):
        wait_until(lambda: self.scene.ask(
            "SELECT state_change < clock_timestamp() - interval '210 ms' FROM pg_stat_activity"
            " WHERE pid = %s", self.pid))

    def value(self):
        return self.scene.ask(f"SELECT v FROM {self.table}")


@pytest.mark.quick
def test_the_heir_writes_the_rows_of_a_frozen_executor(scene):
    """With one connection, so that no renewal can run while its UPDATE waits."""
    fleet = Fleet(scene)
    fleet.frozen.execute(fleet.write(fleet.first, 0))
    heir, new = fleet.move_shard(), session(scene, evict_after=1000)
    Background(new.execute, fleet.write(heir, 1) + "; COMMIT").get()
    assert fleet.value() == "epoch 1"
    assert {0: 1} in [fleet.space.renew(one).shards for one in (fleet.second, fleet.third)]
    with pytest.raises(psycopg.OperationalError):
        fleet.frozen.execute("COMMIT")


def test_so_does_one_that_claims_the_key(scene):
    fleet, claim = Fleet(scene, by="epoch"), "oplog_metadata_upsert('{table}', 'k', {of})"
    fleet.frozen.execute(fleet.write(fleet.first, 0, claim) + "; COMMIT")
    fleet.frozen.execute(fleet.write(fleet.first, 0, "fence_assert('{table}', 'k', {of})"))
    heir, new = fleet.move_shard(), session(scene)
    Background(new.execute, fleet.write(heir, 1, claim) + "; COMMIT").get()
    assert fleet.value() == "epoch 1"


@pytest.mark.parametrize("call", ["renewal", "registration", "fence_evict", "rebalance"])
def test_a_call_evicts_the_earlier_owner_of_a_shard(scene, call):
    fleet = Fleet(scene)
    fleet.frozen.execute(fleet.write(fleet.first, 0))
    heir, by = fleet.move_shard(), session(scene)
    fleet.wait_until_due()
    if call == "fence_evict":  # of a key that nobody has claimed
        assert scene.ask(f"SELECT fence.fence_evict('{fleet.table}', 'k', {fleet.of(heir, 1)})",
                         by=by) == 1
    elif call == "rebalance":  # which needs no executor's secrets
        fleet.space.rebalance(by=by)
    elif call == "renewal":
        fleet.space.renew(heir, by=by)
    else:
        fleet.space.register(lease=heir, by=by)
    scene.wait_for_exit(fleet.pid)


def test_the_present_owner_is_spared_however_long_it_idles(scene):
    fleet, by = Fleet(scene), session(scene)
    fleet.frozen.execute(fleet.write(fleet.first, 0))
    fleet.wait_until_due()
    for one in fleet.first, fleet.second:
        fleet.space.renew(one, by=by)
    fleet.space.rebalance(by=by)
    assert fleet.frozen.execute("COMMIT").statusmessage == "COMMIT"
    assert fleet.value() == "epoch 0"


@pytest.mark.parametrize("call, evicted", [
    ("fence_assert_shard('{space}', 0, {of})", 0),
    ("oplog_metadata_upsert('{table}', 'other', {of})", 0),
    ("fence_assert_shard('{space}', 0, {of}), fence.fence_assert('{table}', 'k', {of})", 1)],
    ids=["shard", "other key", "that key"])
def test_an_executor_evicts_its_own_session_only_for_a_key_that_it_used(scene, call, evicted):
    fleet, by = Fleet(scene), session(scene)
    of = fleet.of(fleet.first, 0)
    claim = f"SELECT fence.oplog_metadata_upsert('{fleet.table}', 'k', {of})"
    by.execute(claim)
    fleet.frozen.execute(
        "BEGIN; SELECT fence." + call.format(space=fleet.space.name, table=fleet.table, of=of))
    fleet.wait_until_due()
    by.execute(claim)
    assert scene.ask(f"SELECT fence.fence_evict('{fleet.table}', 'k', {of})", by=by) == evicted
    if evicted:
        scene.wait_for_exit(fleet.pid)
    else:
        assert fleet.frozen.execute("COMMIT").statusmessage == "COMMIT"
