"""shard_revision as time passes. shards_depose.sql has what needs no clock."""
from databases import Database, decoded, open_database
from program import wait_until
from scene import owner

HOUR = 3_600_000


def test_an_expired_lease_is_due_until_its_shards_move(database: Database) -> None:
    database.call("shard_space_create", "s", 2, 100)
    database.call("executor_register", "s", owner(1), owner(11), "dies")
    wait_until(lambda: database.call("shard_revision", "s") is None)
    assert database.rows("SELECT address FROM shard_assignments") == [("dies",)] * 2
    database.call("shard_space_create", "s", 2, HOUR)
    lease = decoded(database.call("executor_register", "s", owner(2), owner(12), "lives"))
    assert database.call("shard_revision", "s") == int(lease["revision"])


def test_it_reads_the_whole_space_without_writing(place, database: Database) -> None:
    database.call("shard_space_create", "s", 2, HOUR)
    lease = decoded(database.call("executor_register", "s", owner(1), owner(11), "idle"))
    database.call("shard_space_create", "s", 2, HOUR)  # The stored time is now due.
    other = open_database(place)
    try:
        other.rows("BEGIN IMMEDIATE" if database.is_sqlite else "BEGIN READ ONLY")
        reader = database if database.is_sqlite else other
        assert reader.call("shard_revision", "s") == int(lease["revision"])
        if not database.is_sqlite:
            assert other.rows("SELECT pg_current_xact_id_if_assigned()") == [(None,)]
    finally:
        other.close()
