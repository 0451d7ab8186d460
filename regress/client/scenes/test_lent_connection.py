"""The owner's transaction on SQLite, which SQLite can roll back under the application's feet."""
import pytest
from client.scenes.scene_stage import plays

# Each of these fails, and makes SQLite roll the whole transaction back.
ROLLBACKS = {
    "conflict": "INSERT OR ROLLBACK INTO note VALUES (1, '')",
    "full_disk": "PRAGMA max_page_count = 1; INSERT INTO note VALUES (9, zeroblob(10000000))"}


@pytest.fixture(name="owner")
def owner_beside_an_unprotected_table(stage):
    stage.database.rows("CREATE TABLE note(n integer PRIMARY KEY, filler)")
    actor = stage.actor(lease=600000)
    assert actor.ask("acquire k 0") == "1"
    return actor


def insert(number):
    return f"INSERT INTO note VALUES ({number}, '')"


def notes(stage):
    return [number for number, in stage.database.rows("SELECT n FROM note ORDER BY n")]


@pytest.mark.parametrize("cause", ROLLBACKS)
@plays("sqlite")
def test_nothing_is_stored_after_sqlite_has_rolled_back(stage, owner, cause):
    late = owner.send(f"script k {insert(1)}; {ROLLBACKS[cause]}; pause; {insert(2)};"
                      f" BEGIN; {insert(3)}; COMMIT").paused()
    stage.one("SELECT fence_depose('scene', 'k')")

    assert late.go() in ("other", "refused") and notes(stage) == []
    assert [owner.ask("acquire j 0"), owner.ask(f"script j {insert(4)}")] == ["1", "ok"]
    assert notes(stage) == [4]


@plays("sqlite", without={"cpp"})  # Any error ends its transaction.
def test_a_duplicate_savepoints_and_ddl_leave_the_transaction_whole(stage, owner):
    statements = [insert(1), insert(1), insert(2), "SAVEPOINT s", insert(3), "ROLLBACK TO s",
                  insert(4), "RELEASE s", "CREATE INDEX by_filler ON note(filler)", insert(5)]

    assert owner.ask(f"script k {'; '.join(statements)}") == "ok"
    assert notes(stage) == [1, 2, 4, 5]
    assert stage.one("SELECT count(*) FROM sqlite_schema WHERE name = 'by_filler'") == 1
