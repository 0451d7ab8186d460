"""Executors that return after the database was away for longer than their lease."""
from typing import Any

from databases import Database, decoded
from program import wait_until
from scene import owner

HOUR = 3_600_000


def register(database: Database, number: int) -> Any:
    lease = database.call("executor_register", "s", owner(number), owner(number + 10), f"h{number}")
    return decoded(lease)["shards"]


def test_the_first_to_return_leaves_the_others_their_shards(database: Database) -> None:
    database.call("shard_space_create", "s", 4, 1500, 0)

    def share() -> Any:
        """A slow machine may need another try."""
        register(database, 1)
        register(database, 2)
        database.call("shard_rebalance", "s")
        shards = [register(database, 1), register(database, 2)]
        return [len(some) for some in shards] == [2, 2] and shards

    before = wait_until(share)
    database.call("shard_space_create", "s", 4, HOUR, 0)  # The running leases keep their end.
    wait_until(lambda: database.rows("SELECT 1 FROM executors WHERE remaining_ms > 0") == [])
    assert register(database, 1) == before[0]
    assert database.rows(
        f"SELECT shards FROM executors WHERE remaining_ms BETWEEN {HOUR // 4} AND {HOUR // 2}"
    ) == [(2,)]
    assert decoded(database.call("executor_renew", "s", owner(2)))["shards"] == before[1]
