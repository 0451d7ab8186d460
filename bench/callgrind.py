"""Instructions of a backend for an entry, which no other work on the machine changes.

Callgrind writes its count out whenever MARK is called. A work is done once to warm up, then n times,
then 3n times: the difference of the last two holds neither start-up nor the marks.
"""
import re

from work import Work

MARK = "pg_conf_load_time"
SETTINGS = {"autovacuum": "off", "jit": "off", "max_prepared_transactions": 0}


def command(server):
    return ["valgrind", "--quiet", "--tool=callgrind", "--vgdb=no", f"--dump-before={MARK}",
            f"--callgrind-out-file={server.folder}/counts.%p"]


def stretches(work, entries=150):
    times = max(8, entries // work.entries)
    return 10, times, 3 * times


def dumps(server):
    return set(server.folder.glob("counts.*.*"))


def total(dump):
    return int(re.search(rb"^totals: (\d+)", dump.read_bytes(), re.M)[1])


def by_driver(stage, works, entries=150):
    """{name: instructions} of one session that speaks the extended protocol to a server which was
    started under command(). n is about so many entries."""
    load, found = stage.load(Work([])), {}
    load.sql("RESET synchronous_commit")
    for i, (name, work) in enumerate(works.items()):
        load.prepare(work)
        _, few, many = all_times = stretches(work, entries)
        for times in all_times:
            load.run(times=times)
            load.sql(f"SELECT {MARK}()")
        short, long = (total(stage.server.folder / f"counts.{load.pids[0]}.{3 * i + mark}") for mark in (2, 3))
        found[name] = (long - short) / (many - few) / work.entries
    return found
