"""Instructions of a backend for an entry, which no other work on the machine changes.

Callgrind writes its count out whenever MARK is called. A work is done once to warm up, then n times,
then 3n times: the difference of the last two holds neither start-up nor the marks.
"""
import itertools
import re
import subprocess

from work import CONSTANTS, PAYLOAD_BYTES, Work, key_of, parse

MARK = "pg_conf_load_time"
SETTINGS = {"autovacuum": "off", "jit": "off", "max_prepared_transactions": 0}


def command(server):
    return ["valgrind", "--quiet", "--tool=callgrind", "--vgdb=no", f"--dump-before={MARK}",
            f"--callgrind-out-file={server.folder}/counts.%p"]


def stretches(work):
    times = max(8, 150 // work.entries)
    return 10, times, 3 * times


def total(dump):
    return int(re.search(rb"^totals: (\d+)", dump.read_bytes(), re.M)[1])


def counts(server, pid, works):
    found = {}
    for i, (name, work) in enumerate(works.items()):
        _, few, many = stretches(work)
        short, long = (total(server.folder / f"counts.{pid}.{3 * i + mark}") for mark in (2, 3))
        found[name] = (long - short) / (many - few) / work.entries
    return found


def by_driver(stage, works):
    """{name: instructions} of one session that speaks the extended protocol to a server which was
    started under command()."""
    load = stage.load(Work([]))
    load.sql("RESET synchronous_commit")
    for work in works.values():
        load.prepare(work)
        for times in stretches(work):
            load.run(times=times)
            load.sql(f"SELECT {MARK}()")
    return counts(stage.server, load.pids[0], works)


def literal(kind, work, idxs):
    if kind in ("idxs", "payloads"):
        return "{" + ",".join(literal(kind[:-1], work, idxs) for _ in range(work.batch)) + "}"
    if kind == "idx":
        return str(next(idxs))
    return str({**CONSTANTS, "key": key_of(0, work.prefix), "payload": "x" * PAYLOAD_BYTES}[kind])


def script(works):
    names = {}
    idxs = itertools.count(100_000)  # between what a stage has and what a Load adds
    for work in works.values():
        statements = list(map(parse, work.statements))
        for text, kinds in statements:
            if kinds and text not in names:
                names[text] = f"s{len(names)}"
                yield f"PREPARE {names[text]} AS {text}"
        for times in stretches(work):
            for text, kinds in statements * times:
                values = ", ".join(f"'{literal(kind, work, idxs)}'" for kind in kinds)
                yield f"EXECUTE {names[text]}({values})" if kinds else text
            yield f"SELECT {MARK}()"


def by_execute(stage, works):
    """{name: instructions} of PREPARE and EXECUTE in single-user mode; the server must be stopped."""
    server = stage.server
    with subprocess.Popen([*command(server), server.bindir / "postgres", "--single", "-D", server.data,
                           "-c", "exit_on_error=on", stage.database], cwd=server.folder, text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                          **server.identity) as process:
        try:
            _, log = process.communicate("\n".join(script(works)) + "\n")
        finally:
            process.terminate()
    if process.returncode:
        raise RuntimeError(log)
    return counts(server, process.pid, works)
