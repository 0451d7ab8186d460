"""The time of `fence status` with ten times the jobs."""
import contextlib
import sqlite3
import subprocess
import time
import uuid
from typing import Any, Iterator

from parts.sql_edition import SqlStage
from pgserver import Server, url_of
from report import Report
from rounds import interleave
from scale import Scale
from stage import Stage
from work import NAMESPACE

CHUNK = 50  # of the claims in one transaction


@contextlib.contextmanager
def database(server: Server, title: str, jobs: int) -> Iterator[tuple[Any, str]]:
    """A session, and the URL for the command."""
    if title == "sqlite":
        path = f"{server.folder}/status{jobs}.db"
        with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as session:
            session.enable_load_extension(True)
            session.load_extension(f"{server.build}/sqlite/fence.so")
            session.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;"
                                  " SELECT fence_install()")
            yield session, f"sqlite:{path}"
    else:
        base = SqlStage if title == "sql" else Stage
        with type("Sized", (base,), {"database": f"status{jobs}"})(server) as stage:
            stage.sql("SET search_path = fence")
            yield stage.session, url_of(stage.dsn)


def fill(session: Any, jobs: int) -> None:
    """Each job has succeeded. A tenth has failed since, and another tenth is running."""
    writer = f"'{uuid.uuid4()}'"
    job = f"'{NAMESPACE}', 'job' || i"
    for call, which in ((f"fence_once({job}, {writer}, 1)", "true"),
                        (f"fence_finish({job}, 1, {writer}, '1/')", "true"),
                        (f"fence_resign({job}, {writer})", "true"),
                        (f"fence_once({job}, {writer}, 2, NULL, 3600000)", "i % 10 < 2"),
                        (f"fence_resign({job}, {writer})", "i % 10 = 0")):
        for first in range(0, jobs, CHUNK):
            session.execute("BEGIN")
            session.execute(
                f"WITH RECURSIVE s(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM s WHERE i + 1"
                f" < {min(jobs, first + CHUNK)}) SELECT {call} FROM s WHERE {which}").fetchall()
            session.execute("COMMIT")


def status_ms(server: Server, url: str, jobs: int) -> dict[str, float]:
    begin = time.perf_counter()
    shown = subprocess.check_output([f"{server.build}/client/fence", "status", "--json", "-d", url])
    taken = time.perf_counter() - begin
    if shown.count(b'"failed":true') != jobs // 10:
        raise RuntimeError("`fence status` did not list the failed jobs")
    return {"ms": 1000 * taken}


def run(server: Server, scale: Scale, report: Report) -> None:
    few, many = scale.records[:2]
    rows = []
    for title in "extension", "sql", "sqlite":
        with contextlib.ExitStack() as stack:
            urls = {}
            for jobs in few, many:
                session, urls[jobs] = stack.enter_context(database(server, title, jobs))
                fill(session, jobs)
            found = interleave(urls, scale.long_rounds,
                               lambda jobs, at=urls: status_ms(server, at[jobs], jobs))
        rows.append((title, found[few].ms, found[many].ms,
                     report.note(f"status.{title}.growth", found[many].ms / found[few].ms)))
    report.table("fence status --json", ("", f"ms, {few:,} jobs", f"ms, {many:,} jobs", "ratio"),
                 rows, "The tables have never been analyzed. A ratio of 10 is linear.")
