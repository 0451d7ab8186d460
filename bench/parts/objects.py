"""Loading a row in Django or SQLAlchemy outside a block, with the hook vs without."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code=import
import sys
from contextlib import ExitStack

from figure import highest
from parts import trips
from pgserver import TOP, Server
from report import Report
from rounds import interleave
from scale import Scale
from stage import Stage

ROWS = 1000
TABLE = ("CREATE TABLE item AS SELECT id, id AS n, id::text AS name, true AS open,"
         " id * 0.01 AS price, now() AS made"
         f" FROM generate_series(1, {ROWS}) AS id; ALTER TABLE item ADD PRIMARY KEY (id)")
FRAMEWORKS = {"django": "Django", "sqlalchemy": "SQLAlchemy"}
# Each has a model, the rows of a query, and the queries of a round. The hook's cost for a row does
# not depend on its columns, so many narrow rows are the worst case.
LOADS = {"narrow": ("Narrow", ROWS, 4), "wide": ("Wide", ROWS, 3), "single": ("Wide", 1, 50)}


def run(server: Server, scale: Scale, report: Report) -> None:
    rows = []
    with Stage(server) as stage:
        stage.sql(TABLE)
        for framework, title in FRAMEWORKS.items():
            with ExitStack() as started:
                programs = {mode: started.enter_context(trips.started(
                    "env", f"PYTHONPATH={server.build}/python-package", sys.executable,
                    TOP / "bench/objects/loader.py", framework, mode, trips.url_of(stage.dsn)))
                    for mode in ("plain", "hooked")}
                for name, load in LOADS.items():
                    def measure(mode: str) -> dict[str, float]:
                        return {"us": float(programs[mode](" ".join(map(str, load))))}

                    interleave(programs, 2, measure)
                    found = interleave(programs, 6 * scale.rounds, measure)
                    plain, hooked = found["plain"].us, found["hooked"].us
                    rows.append([title, name, plain, hooked, report.note(
                        f"objects.{framework}.{name}.ratio", hooked / plain)])
    report.note("objects.ratio", highest(row[-1] for row in rows))
    report.table("Loading an object outside a block: µs of the client's CPU",
                 ("framework", "load", "plain", "hooked", "ratio"), rows,
                 f"A query loads {ROWS:,} narrow rows of 2 columns, as many wide ones of 6, or a"
                 " single wide one.")
