"""Saves the manual's programs, and takes a leader through a pause, a takeover and a SIGTERM."""
import re
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import transcript
from manual import statements
from program import LONGEST, wait_until

README = transcript.TOP / "README.md"
GUIDES = transcript.TOP / "docs/guide"
LEADERS = GUIDES / "leaders.md"
# Each of these pages begins its SQL with a table for its program, and protects that table.
PAGES = {"leader": LEADERS, "nightly": GUIDES / "scheduled.md", "pay": GUIDES / "drivers.md"}
# The guide's member needs PostgreSQL and a table. This one runs anywhere, and says what it owns.
MEMBER = """import fencedb, psycopg

def work(shard):
    while not shard.wait_for_stop(1):
        print(f"working on shard {shard.number}", flush=True)

session = fencedb.Session(psycopg.connect, max_stall=60)
with session.join("mail", 4, work) as fleet:
    fleet.wait()
"""


def source_of(name: str, page: Path) -> str:
    """The block that begins with this file name in a comment."""
    source, = (body for _, body in transcript.BLOCK.findall(page.read_text(encoding="utf-8"))
               if body.split()[:2] in (["#", name], ["//", name]))
    return str(source)


def save(name: str, folder: Path, page: Path | None = None) -> Path:
    """Saves a program of this page, or else of PAGES, or MEMBER. The leaders of LEADERS and of the
    Go guide get a lease of 10 s, because tests wait for it to expire."""
    if page is None and name == "member.py":
        source = MEMBER
    else:
        page = page or PAGES[Path(name).stem]
        source = source_of(name, page)
    if page == LEADERS:
        source = source.replace("max_stall", "lease=10, max_stall")
        source = source.replace("maxStall", "lease: '10s', maxStall")
    if name == "leader.go":
        source = source.replace("WithMaxStall", "WithLease(10*time.Second), fencedb.WithMaxStall")
    # A program that is just starting from this file must not find it empty.
    written = folder / f"{name}.new"
    written.write_text(source)
    return written.replace(folder / name)


def table_of(program: str) -> str:
    """The SQL that creates and protects the table of a program of PAGES."""
    return "".join(sql for _, sql, _ in statements(PAGES[program], "PostgreSQL")[:2])


def create_tables(db: Any) -> None:
    """What PAGES add to the README's set-up."""
    for program in PAGES:
        db.execute(table_of(program))
    db.execute("GRANT INSERT ON tick, report, payment TO app")


def play(server: Any, start_leader: Callable[[], Any], **administrator: str) -> None:
    with server.connect(**administrator) as db:
        def ask(sql: str) -> Any:
            return db.execute(sql).fetchone()[0]

        def epochs() -> Any:
            return ask("SELECT coalesce(string_agg(epoch::text, '' ORDER BY at), '') FROM tick")

        if not ask("SELECT to_regclass('tick')"):
            db.execute(table_of("leader"))
        first = start_leader()
        wait_until(epochs)
        first.freeze()
        second = start_leader()
        wait_until(lambda: "2" in epochs())
        first.thaw()
        wait_until(lambda: ask("SELECT count(*) FROM fence.fence_candidates") == 2)
        assert "scheduler" in first.said()

        expiry = ask("SELECT (now() + remaining_ms * interval '1 ms')::text"
                     " FROM fence.fence_leases")
        second.process.send_signal(signal.SIGTERM)
        wait_until(lambda: ask("SELECT max(epoch) FROM fence.fence_leases") == 3)
        assert ask(f"SELECT now() < '{expiry}'"), "it waited for the lease to expire"
        second.process.wait(LONGEST)
        wait_until(lambda: "3" in epochs())
        first.kill()
        assert re.fullmatch("1+2+3+", epochs())
        db.execute("DROP TABLE tick")
