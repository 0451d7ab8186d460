"""An existing application of projects/, to which a framework's guide adds its files."""
import contextlib
import itertools
import os
import re
import shutil
import signal
import sys
from http.client import HTTPConnection
from pathlib import Path

import transcript
from program import LONGEST, Program, wait_until
from sql_edition import APP

PROJECTS = Path(__file__).with_name("projects")
# For the handles' work. A replica is named by its process group.
CHORES = """CREATE TABLE sweep(replica int, tick bigint);
            CREATE TABLE relay(replica int)"""
NUMBERS = itertools.count(1)
START_UP = 4 * LONGEST  # seconds for a wait that includes the start of a framework


def blocks(guide, language):
    text = (transcript.TOP / f"docs/guide/{guide}.md").read_text(encoding="utf-8")
    return [body for found, body in transcript.BLOCK.findall(text) if found == language]


def protection(guide, table, namespace, key):
    """The two steps to which the guide links, for its own table: in mode warn, and in refuse."""
    text = (transcript.TOP / f"docs/guide/{guide}.md").read_text(encoding="utf-8")
    assert "(current-owner.md#find-what-escapes)" in text
    mode = f"SELECT fence.fence_protect_mode('{table}', '%s');"
    protect = f"SELECT fence.fence_protect('{table}', '{namespace}', {key});"
    return protect + mode % "warn", mode % "refuse"


def apply_diff(folder, diff):
    heading, *lines = diff.splitlines()
    path = folder / heading.removeprefix(" // ")
    old, new = ("".join(f"{line[1:]}\n" for line in lines if not line.startswith(other))
                for other in "+-")
    before, after = path.read_text().split(old)
    path.write_text(before + new + after)
    return path


class Project(contextlib.ExitStack):
    sources = "**/*.py"
    interpreter = sys.executable, "-um"

    def __init__(self, guide, folder, server, database, original=None):
        super().__init__()
        self.guide, self.server, self.database = guide, server, database
        self.folder = shutil.copytree(original or PROJECTS / guide, folder / guide, symlinks=True)
        self.db = self.enter_context(server.connect(dbname=database))
        self.quotes = set()

    def follow_guide(self, last=None):
        """Saves each block in the file that its first line names, up to that of the file `last`."""
        for block in blocks(self.guide, "python"):
            name, continued, code = re.fullmatch(r"# (\S+\.py)(, continued)?\n(.*)", block,
                                                 re.S).groups()
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            with (self.folder / name).open("a" if continued else "w") as file:
                file.write(code)
            if name == last:
                return

    def edit(self, pattern, replacement):
        """Changes the only place in the project that matches."""
        path, = (path for path in self.folder.glob(self.sources)
                 for _ in re.finditer(pattern, path.read_text()))
        path.write_text(re.sub(pattern, replacement, path.read_text()))

    def remove_hook(self):
        self.edit(r"fencedb\.follow_owner\(\w+\)", "pass")

    def take_lease_from_environment(self):
        self.edit(r"(.*Session\(lambda.*)\)", r"import os\n\1, lease=os.environ['LEASE'])")

    def start(self, module, *words, user=APP, **variables):
        """The program has its own process group, which ends with the project."""
        program = Program(
            ["env", "-C", self.folder, *self.interpreter, module, *words],
            self.folder / f"{module}{next(NUMBERS)}.log", own_session=True, environment={
                **self.server.variables(), **transcript.packages(), "PGUSER": user,
                "PGDATABASE": self.database, "DATABASE_URL": f"postgresql:///{self.database}",
                "DJANGO_SETTINGS_MODULE": "mysite.settings",
                "HOME": str(self.folder), "XDG_RUNTIME_DIR": str(self.folder), **variables})
        self.callback(assert_no_false_warning, program)
        self.callback(program.end)
        self.callback(signal_group, program, signal.SIGKILL)
        return program

    def run(self, *command, status=0, **options):
        program = self.start(*command, **options)
        assert program.process.wait(START_UP) == status
        return program.said()

    def serve(self, *command):
        """Returns the server, and a function that returns the status of a request."""
        server = self.start(*command)
        address = wait_until(lambda: re.search(r"running on http://(\S+) ", server.said()),
                             START_UP)[1]

        def post(path):
            with contextlib.closing(HTTPConnection(address, timeout=LONGEST)) as connection:
                connection.request("POST", path)
                return connection.getresponse().status
        return server, post

    def rows(self, query, *values):
        return self.db.execute(query, values or None).fetchall()

    def wait_for_quote(self):
        """Returns the ID of a further process that has called `quote`."""
        pipe = wait_until(lambda: set(self.folder.glob("quote.*")) - self.quotes, START_UP).pop()
        self.quotes.add(pipe)
        return int(pipe.suffix[1:])

    def answer_quote(self, pid, cents):
        (self.folder / f"quote.{pid}").write_text(str(cents))


def assert_no_false_warning(program):
    assert not re.findall(".*(?:is done, although|on_commit callback has).*", program.said())


def signal_group(program, number):
    if program.process.returncode is None:  # afterwards, its ID can be another process's
        os.killpg(program.process.pid, number)
