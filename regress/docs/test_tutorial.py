"""docs/tutorial.md prints what it shows, for a reader who is no superuser."""
import sys

import readme_leader
import transcript
from program import LONGEST
from sql_edition import SqlServer

NEW_INSTALLATION = True
PAGE = transcript.TOP / "docs/tutorial.md"
# What providers give their customers.
ADMIN = "CREATE ROLE admin LOGIN CREATEROLE CREATEDB"
DONE = "-- done --"


class Reader:
    """Goes through the page's commands and outputs, and can skip none."""

    def __init__(self, start, folder, variables):
        self.blocks = [block for block in transcript.BLOCK.findall(PAGE.read_text("utf-8"))
                       if block[0] != "python"]
        self.bash = lambda *arguments: start("env", "-C", folder, "bash", *arguments,
                                             environment=variables, takes_orders=True)
        self.terminal = self.bash()

    def take(self, language):
        found, text = self.blocks.pop(0)
        assert found == language, text
        return text

    def run_until_a_worker(self):
        while self.blocks and not self.blocks[0][1].startswith("python3"):
            command = self.take("sh")
            shown = self.take("text") if self.blocks and self.blocks[0][0] == "text" else ""
            self.terminal.order(f"{command}echo '{DONE}'")
            printed = [line.rstrip() for line in iter(self.terminal.answer, DONE)]
            assert "\n".join(printed).rstrip() == shown.rstrip(), command

    def start_worker(self):
        # The page does not show the client's log, whose lines depend on the reader's pace.
        return self.bash("-c", f"exec 2>>log {self.take('sh')}")

    def sees(self, worker):
        assert transcript.shows(self.take("text"), f"{worker.answer()}\n"), worker.said()


def test_the_tutorial(start, tmp_path):
    readme_leader.save("worker.py", tmp_path, PAGE)
    (tmp_path / "fence.sql").symlink_to(transcript.TOP / "fence.sql")
    with SqlServer() as server:
        server.sql(ADMIN)
        reader = Reader(start, tmp_path, {
            **server.variables(), **transcript.packages(), "PGUSER": "admin", "PSQLRC": "/dev/null",
            "PATH": f"{server.bindir}:{sys.prefix}/bin:/usr/bin:/bin"})
        reader.run_until_a_worker()

        a = reader.start_worker()
        reader.sees(a)
        b = reader.start_worker()
        a.freeze()
        reader.sees(b)
        a.thaw()
        for worker in a, b:
            worker.order("")
            reader.sees(worker)
        assert [worker.process.wait(LONGEST) for worker in (a, b)] == [0, 0]

        reader.run_until_a_worker()
        assert reader.blocks == []
        assert server.sql("SELECT count(*) FROM pg_roles WHERE rolname LIKE 'shop%'") == "0"
