"""docs/tutorial.md prints what it shows: on a server like that of `make pg-start`, and on the SQL
edition for a reader who is no superuser."""
import re
import sys

import pytest
import readme_leader
import transcript
from pgserver import USER, Server
from program import LONGEST
from sql_edition import SqlServer

NEW_INSTALLATION = True
PAGE = transcript.TOP / "docs/tutorial.md"
TEXT = PAGE.read_text("utf-8")
# What providers give their customers.
ADMIN = "CREATE ROLE admin LOGIN CREATEROLE CREATEDB"
DONE = "-- done --"


def on_the_sql_edition(text):
    """The page with the change that it asks of such a reader."""
    new, old = re.search(r"run `([^`]+)` in place of\s+`([^`]+)`", text).groups()
    return text.replace(old, new)


class Reader:
    """Goes through the page's commands and outputs, and can skip none."""

    def __init__(self, text, start, folder, variables):
        self.blocks = [block for block in transcript.BLOCK.findall(text) if block[0] != "python"]
        self.bash = lambda commands: start("env", "-C", folder, "bash", "-ec", commands,
                                           environment=variables, takes_orders=True)

    def take(self, language):
        found, text = self.blocks.pop(0)
        assert found == language, text
        return text

    def run(self):
        return self.bash(self.take("sh"))

    def paste_sql(self, psql):
        """psql prints an empty line for NULL and for void, which the page does not show."""
        while self.blocks[0][0] == "sql":
            sql = self.take("sql")
            psql.order(f"{sql}\\echo '{DONE}'")
            printed = "\n".join(filter(None, iter(psql.answer, DONE)))
            assert transcript.shows("\n".join(re.findall("--> (.*)", sql)), printed), sql + printed

    def sees(self, worker):
        assert transcript.shows(self.take("text"), f"{worker.answer()}\n"), worker.said()


@pytest.mark.parametrize("kind, user, text", [
    pytest.param(Server, USER, TEXT, id="extension"),
    pytest.param(SqlServer, "admin", on_the_sql_edition(TEXT), id="sql")])
@pytest.mark.expects_in_log("fence terminated process")
def test_the_tutorial(kind, user, text, start, tmp_path):
    readme_leader.save("worker.py", tmp_path, PAGE)
    (tmp_path / "fence.sql").symlink_to(transcript.TOP / "fence.sql")
    with kind() as server:
        server.sql(ADMIN)
        reader = Reader(text, start, tmp_path, {
            **server.variables(), **transcript.packages(), "PGUSER": user, "PSQLRC": "/dev/null",
            "PATH": f"{server.bindir}:{sys.prefix}/bin:/usr/bin:/bin"})
        psql = reader.run()
        reader.paste_sql(psql)

        reader.sees(reader.run())
        reader.paste_sql(psql)

        a = reader.run()
        reader.sees(a)
        b = reader.run()
        reader.sees(b)
        for worker in a, b:
            worker.order("")
            reader.sees(worker)
        assert [worker.process.wait(LONGEST) for worker in (a, b)] == [0, 0]

        reader.sees(reader.run())

        psql.order(r"\q")
        assert psql.process.wait(LONGEST) == 0
        cleaning = reader.run()
        assert (cleaning.process.wait(LONGEST), cleaning.said()) == (0, "")
        assert reader.blocks == []
        assert server.sql("SELECT to_regrole('worker')") == ""
