"""Saves the manual's programs, and takes a leader through a pause, a takeover and a SIGTERM."""
import re
import signal
from pathlib import Path
from typing import Any, Callable

import transcript
from manual import statements
from program import LONGEST, wait_until

README = transcript.TOP / "README.md"
PROGRAMS = transcript.TOP / "docs/guide/programs.md"


def save(name: str, folder: Path, page: Path = PROGRAMS) -> Path:
    """The block that begins with this file name in a comment. The leaders of PROGRAMS and of the
    Go guide get a lease of 10 s, because tests wait for it to expire."""
    source, = (body for _, body in transcript.BLOCK.findall(page.read_text(encoding="utf-8"))
               if body.split()[:2] in (["#", name], ["//", name]))
    if page == PROGRAMS and name.startswith("leader."):
        source = source.replace("max_stall", "lease=10, max_stall")
        source = source.replace("maxStall", "lease: '10s', maxStall")
    if name == "leader.go":
        source = source.replace("WithMaxStall", "WithLease(10*time.Second), fencedb.WithMaxStall")
    # A program that is just starting from this file must not find it empty.
    written = folder / f"{name}.new"
    written.write_text(source)
    return written.replace(folder / name)


def create_tables(db: Any) -> None:
    """What PROGRAMS adds to the README's set-up."""
    for _, sql, _ in statements(PROGRAMS, "PostgreSQL"):
        db.execute(sql)
    grant, = re.findall("`(GRANT .*?)`", PROGRAMS.read_text(encoding="utf-8"))
    db.execute(grant)


def play(server: Any, start_leader: Callable[[], Any], **administrator: str) -> None:
    with server.connect(**administrator) as db:
        def ask(sql: str) -> Any:
            return db.execute(sql).fetchone()[0]

        def epochs() -> Any:
            return ask("SELECT coalesce(string_agg(epoch::text, '' ORDER BY at), '') FROM tick")

        if not ask("SELECT to_regclass('tick')"):
            for _, sql, _ in statements(PROGRAMS, "PostgreSQL")[:2]:
                db.execute(sql)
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
