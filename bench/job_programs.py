"""The applications of bench/job/, and the lines that make them run a job.

A program takes `plain` or `hooked`, and a URL. A line of its input is `once` or `bare`, and then
units, all joined by semicolons. A unit is one step in autocommit, or several steps in a
transaction, joined by commas. The step `r7` reads row 7, `w7` updates it, and one that begins with
SELECT is sent as it is. Java also has `scan`, which reads the million values of the view `wide`.
The program answers with the milliseconds of CPU that the line took."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import shutil
from collections.abc import Callable
from pathlib import Path

import java_programs
from node_modules import generate_prisma, link_frameworks
from pgserver import TOP

SOURCES = TOP / "bench/job"
# By client: its title, what it needs under build/, and the argument of scripts/deps for that.
CLIENTS = {"django": ("Django", "python", "python"),
           "sqlalchemy": ("SQLAlchemy", "python", "python"),
           "pg": ("pg", "node-frameworks", "node-frameworks"),
           "prisma": ("Prisma", "node-frameworks", "node-frameworks"),
           "jdbc": ("JDBC", "jvm/jdbc", "java")}
ROWS, WRITES = 1000, 200
TABLES = f"""CREATE TABLE item(id int PRIMARY KEY, n int NOT NULL) WITH (fillfactor = 50);
    INSERT INTO item SELECT i, 0 FROM generate_series(0, {ROWS - 1}) AS i; ANALYZE item;
    CREATE VIEW wide AS SELECT {", ".join(f"i AS c{n}" for n in range(10))}
      FROM generate_series(1, 100000) AS i;
    GRANT ALL ON item, wide TO PUBLIC"""

Program = Callable[[str, str], list[object]]  # gives the command for a mode and a URL


def program(client: str, build: Path, folder: Path) -> Program:
    """Builds what the client needs. `folder` is empty, and must last while its programs run."""
    if client == "jdbc":
        # A warm JVM needs the optimising compiler, which the tests turn off.
        java = [word for word in java_programs.java_command("Job", SOURCES / "Job.java")
                if not word.startswith("-XX:TieredStopAtLevel")]
        return lambda mode, url: [*java, mode, java_programs.jdbc_url(url)]
    if client in ("pg", "prisma"):
        link_frameworks(folder)
        if client == "prisma":
            generate_prisma(Path(shutil.copy(SOURCES / "schema.prisma", folder)))
        command = [f"NODE_PATH={folder}/node_modules", "node", SOURCES / "job.js"]
    else:
        command = [f"PYTHONPATH={build}/python-package", build / "python/bin/python3",
                   SOURCES / "job.py"]
    return lambda mode, url: ["env", *command, client, mode, url]


def units(shape: str, writes: int) -> list[str]:
    """Two or three reads precede each write, five for every two. The shape `transactions` puts
    each such group into a transaction, and `reads` leaves out the writes."""
    groups = [[*(f"r{4 * n + i}" for i in range(2 + n % 2)), f"w{4 * n}"] for n in range(writes)]
    if shape == "transactions":
        return [",".join(group) for group in groups]
    return [step for group in groups for step in group if shape != "reads" or step[0] == "r"]


def line(guard: str, shape: str, writes: int = WRITES) -> str:
    """The job under `once`, under an advisory `lock`, or `bare`."""
    if guard == "lock":
        return ";".join(["bare", "SELECT pg_advisory_lock(1)", *units(shape, writes),
                         "SELECT pg_advisory_unlock(1)"])
    return ";".join([guard, *units(shape, writes)])
