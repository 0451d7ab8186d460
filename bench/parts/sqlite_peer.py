"""SQLite: instructions and bytes written of a log's calls vs a plain table of owners."""
# The modules of bench/ have no annotations and are not on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import callgrind
from pgserver import Server
from report import Report

# Each has its title, and how often it is repeated.
CALLS = {"append": ("one append", 256),
         "batch10": ("a batch of 10", 64),
         "batch1000": ("a batch of 1,000", 2),
         "append_put": ("an append and a put, in turn", 128),
         "claim": ("a claim", 32),
         "trim": ("a trim of 1,000 entries", 2),
         "delete": ("a delete of 1,000 entries", 2),
         "replay": ("a replay of 1,000 entries", 2)}


def count(build: Path, side: str, call: str) -> tuple[float, int]:
    """Returns the instructions and the bytes written of one call."""
    times = CALLS[call][1]
    with tempfile.TemporaryDirectory() as folder:
        written = subprocess.check_output(
            ["valgrind", "--quiet", "--tool=callgrind", f"--callgrind-out-file={folder}/counts",
             "--toggle-collect=*measured*", build / "bench/sqlite_peer", side, call, str(times)],
            env={**os.environ, "TMPDIR": folder, "FENCE_EXTENSION": f"{build}/sqlite/fence.so"})
        return callgrind.total(Path(folder, "counts")) / times, int(written)


def run(server: Server, _scale: Any, report: Report) -> None:
    rows = []
    for call, (title, _) in CALLS.items():
        (peer, peer_bytes), (fence, fence_bytes) = (
            count(server.build, side, call) for side in ("peer", "fence"))
        rows.append((title, peer, fence, report.note(f"sqlite_peer.{call}_ratio", fence / peer),
                     peer_bytes, fence_bytes))
    report.table("SQLite: a log beside the plain design",
                 ("call", "instructions: plain", "Fence", "ratio", "bytes written: plain", "Fence"),
                 rows)
