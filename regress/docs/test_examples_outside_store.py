"""examples/recipes/outside_store: owners that are frozen or killed around their upload."""
import sys
from pathlib import Path

import pytest
import transcript
import variant
from program import LONGEST

pytestmark = pytest.mark.long

RECIPE = variant.TOP / "examples/recipes/outside_store"
KEY = "../a@1/*"  # which must not be read as a path, an epoch or a pattern


class Store:
    def __init__(self, server, start, folder):
        self.server, self.start, self.folder = server, start, folder
        folder.mkdir()

    def run(self, role, command, *before):
        variables = {**self.server.variables(), **transcript.packages(), "PGUSER": role}
        return self.start(sys.executable, *before, RECIPE / "store.py", self.folder, command, KEY,
                          environment=variables, takes_orders=True)

    def view(self, command):
        program = self.run("viewer", command)
        assert program.process.wait(LONGEST) == 0
        return program.said()

    def append(self, line):
        editor = self.run("editor", "append")
        editor.order(line)
        assert editor.process.wait(LONGEST) == 0

    def end_the_lease(self):
        """Instead of waiting 30 seconds. The owner still trusts its lease, and sends its put."""
        self.server.sql(f"SELECT fence.fence_depose('documents', '{KEY}')")

    def objects(self):
        return sorted(path.read_text() for path in self.folder.iterdir())

    def collect_garbage(self):
        for path in self.view("garbage").splitlines():
            Path(path).unlink()


@pytest.fixture(name="store")
def store_with_one_line(recipe_server, start, tmp_path):
    store = Store(recipe_server, start, tmp_path / "objects")
    store.append("one")
    return store


def test_a_late_upload_overwrites_nothing_and_does_not_move_the_pointer(store):
    paused = store.run("editor", "append")
    paused.wait_until_it_says("Line to add:")
    paused.freeze()
    store.end_the_lease()
    store.append("two")
    paused.order("late")
    paused.thaw()

    assert paused.process.wait(LONGEST) == 1 and "refused: " in paused.said()
    assert store.objects() == ["one\n", "one\nlate\n", "one\ntwo\n"]
    (store.folder / "..%2Fa@1@of-another-key").write_text("other\n")
    store.collect_garbage()
    assert store.objects() == ["one\ntwo\n", "other\n"]
    assert store.view("read") == "one\ntwo\n"


def test_a_kill_between_the_upload_and_the_pointer_leaves_the_old_version(store):
    killed = store.run("editor", "append", variant.TOP / "regress/docs/stop_at.py",
                       "before-send", 1, "fenced_put")
    killed.order("lost")
    killed.wait_until_stopped()
    store.collect_garbage()  # must spare an upload whose put may still come
    assert store.objects() == ["one\n", "one\nlost\n"]
    killed.kill()

    assert store.view("read") == "one\n"
    store.end_the_lease()
    store.append("two")
    assert store.view("read") == "one\ntwo\n"
