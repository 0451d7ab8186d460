#!/usr/bin/env python3
"""Compares Fence with plain SQL and hand-written checks, alternating between them in one run.
Starts its own server under TMPDIR, so that disk is measured. `make bench` builds what it needs."""
import argparse
import importlib
import os
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("scripts", "regress/support")]
import plot  # noqa: E402 (the lines before are for these)
import targets  # noqa: E402
from figure import Figure  # noqa: E402
from pgserver import Server  # noqa: E402
from report import Report  # noqa: E402
from scale import SCALES  # noqa: E402
from work import PAYLOAD_BYTES  # noqa: E402

# Each has run(server, scale, report).
BULK = ("bulk_sql", "bulk_extension", "bulk_sqlite", "bulk_mixed")
OTHERS = ("reads", "traces", "claims", "protect", "acquire", "quorum", "sql_edition", *BULK, "layout", "growth",
          "scaling", "buffers", "clients", "trips", "idle", "fleets", "recovery", "shortcuts", "pinned", "feed",
          "doctor")
PARTS = {name: importlib.import_module(f"parts.{name}") for name in targets.PARTS + OTHERS}

# Neither a checkpoint nor a vacuum is to fall into the round of one variant.
SETTINGS = {"fsync": "on", "shared_buffers": "1GB", "min_wal_size": "2GB", "max_wal_size": "8GB",
            "checkpoint_timeout": "1h", "autovacuum": "off", "max_connections": 200, "jit": "off"}


def parse_arguments():
    listed = "\n".join(f"  {name:14} {part.__doc__.splitlines()[0]}" for name, part in PARTS.items())
    listed += "\n  bulk           All of bulk_*. BULK_CASES='insert warn' selects statements of the first three."
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"parts:\n{listed}",
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--scale", choices=SCALES, default="full")
    parser.add_argument("--out", type=Path, help="folder for the results (default: build/bench)")
    parser.add_argument("parts", nargs="*", help="default: all at full scale, otherwise those with targets")
    arguments = parser.parse_args()
    arguments.parts = [part for name in arguments.parts for part in (BULK if name == "bulk" else [name])]
    for name in set(arguments.parts) - set(PARTS):
        parser.error(f"unknown part {name!r}; the parts are:\n{listed}")
    return arguments


def run_part(name, server, scale, report):
    """False if it failed, which is no reason to go without the others."""
    begin = time.monotonic()
    try:
        PARTS[name].run(server, scale, report)
        return True
    except Exception:
        traceback.print_exc()
        report.say(f"**The part `{name}` failed.**")
        return False
    finally:
        took = report.note(f"seconds.{name}", time.monotonic() - begin)
        report.save()
        print(f"({name}: {took:.0f} s)", file=sys.stderr)


def flush_ms(server):
    """Of one page beside the server's data. What is compared with a flush depends on it."""
    taken = []
    with tempfile.TemporaryFile(dir=server.folder) as file:
        for _ in range(200):
            begin = time.perf_counter()
            os.pwrite(file.fileno(), b"x" * 8192, 0)
            os.fdatasync(file.fileno())
            taken.append(1000 * (time.perf_counter() - begin))
    return Figure(taken)


def exit_by_signal(number, _frame):
    sys.exit(128 + number)


def main():
    arguments = parse_arguments()
    scale = SCALES[arguments.scale]
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, exit_by_signal)
    with Server(conf=SETTINGS) as server:
        os.sync()  # or the new cluster is written out during the first rounds
        report = Report(arguments.out or server.build / "bench")
        report.say(f"PostgreSQL {server.sql('SHOW server_version').split()[0]}, {os.cpu_count()} cores,"
                   f" payloads of {PAYLOAD_BYTES} bytes, scale {arguments.scale}. CPU is backend CPU time.\n"
                   "Ratios are computed per round: median (min..max). The baseline is a plain INSERT. With enough cores,\n"
                   f"each client shares one with its backend. A flush takes {report.note('disk.flush_ms', flush_ms(server))} ms.")
        good = [run_part(name, server, scale, report)
                for name in arguments.parts or (PARTS if scale.thorough else targets.PARTS)]
    summary = targets.tell(report)
    report.save()
    # The tables of all parts would push the targets off the screen.
    print(*(report.paragraphs if arguments.parts else summary), sep="\n\n")
    if scale.thorough:
        plot.draw_costs(report.folder / "cost.svg", report.figures)
    print(f"(saved in {report.folder}: latest.md, latest.json)", file=sys.stderr)
    return 0 if all(good) else 1


if __name__ == "__main__":
    sys.exit(main())
