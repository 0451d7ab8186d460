"""Random faults against processes that share logs, record locks and a lease, judged by the history checker.

Faults come in rounds, each kind once in a round. The seed repeats their order and their victims; how
processes interleave is the system's matter. It fails on a violation, where work does not go on after a
fault, and where a kind has not come at all. A full disk and a dead network need root.
"""
import argparse
import os
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from random import Random

import variant
from stress.soak_faults import FAULTS, NEED_ISOLATION
from stress.soak_world import WORLDS

UNSHARE = ["unshare", "--mount", "--net"]


def schedule(kinds, random, minutes):
    end = time.monotonic() + 60 * minutes
    while True:
        for kind in random.sample(kinds, len(kinds)):
            if minutes and time.monotonic() > end:
                return
            yield kind
        if not minutes:
            return


def is_unexpected(event):
    """A mistake, but for too many restarts at one address; or an append that got past the epoch, and was
    stopped by its idx only."""
    return event.what == "error" and ("ZF013" in event.words or
                                      event.words[0] == "programming" and "address" not in " ".join(event.words))


def do_harm(world, counts, options):
    """Returns what is wrong, as soon as something is."""
    random, next_check = Random(options.seed), 0
    world.start_all()
    world.wait_until_all_work()
    for kind in schedule(list(counts), random, options.minutes):
        try:
            FAULTS[world.engine][kind](world, Random(random.random()))
            world.wait_until_all_work()
        except AssertionError as error:
            return [f"stuck at {kind}: {error}"]
        counts[kind] += 1
        if (begun := time.monotonic()) >= next_check:
            if world.violations():
                break
            next_check = begun + 10 * (time.monotonic() - begun)  # a tenth of the time, however long it gets
    world.end_actors()
    damage = world.ask("SELECT * FROM fence_verify(NULL, NULL) WHERE severity = 'error'")
    return ([f"violation: {kind}: {evidence}" for kind, evidence in world.violations()]
            or [f"unexpected: {event}" for event in world.histories.read() if is_unexpected(event)]
            or [f"fence_verify: {row}" for row in damage]
            or [f"no fault of the kind: {kind}" for kind, count in counts.items() if count == 0])


def summarize(world, counts, seconds):
    for kind in FAULTS[world.engine]:
        print(f"  {kind:36}{counts.get(kind, 'left out: needs root'):>5}")
    events = Counter(event.what for event in world.histories.read() if event.process != "soak")
    print(f"  {sum(counts.values())} faults in {seconds:.0f} s; writes: {events['ack']} acknowledged, "
          f"{events['refused']} refused, {events['try'] - events['ack'] - events['refused']} unknown")


def soak(engine, options):
    print(f"{engine}: make soak ENGINES={engine} MINUTES={options.minutes:g} SEED={options.seed}", flush=True)
    counts = {kind: 0 for kind in FAULTS[engine] if options.isolated or kind not in NEED_ISOLATION}
    with WORLDS[engine](options.build, options.isolated) as world:
        world.set_up(megabytes=200 + int(10 * options.minutes))
        begun = time.monotonic()
        wrong = do_harm(world, counts, options)
        summarize(world, counts, time.monotonic() - begun)
        if wrong:
            kept = variant.built(f"soak/{engine}-{options.seed}")
            shutil.rmtree(kept, ignore_errors=True)
            shutil.copytree(world.folder, kept, ignore=shutil.ignore_patterns("tree", "data", ".s.*", "ballast"))
            print(*wrong[:10], f"FAILED; the histories are in {kept}", sep="\n", flush=True)
        else:
            print("  no violation", flush=True)
    return not wrong


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("engines", nargs="+", choices=WORLDS)
    parser.add_argument("--minutes", type=float, default=0, help="for each engine; 0: one round")
    parser.add_argument("--seed", type=int, default=Random().randrange(10**6))
    parser.add_argument("--build", default=variant.built(""), help="of the extensions under test")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.isolated and subprocess.run([*UNSHARE, "true"], capture_output=True, check=False).returncode == 0:
        os.execvp(UNSHARE[0], [*UNSHARE, sys.executable, *sys.argv, "--isolated"])
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, lambda caught, _frame: sys.exit(128 + caught))
    verdicts = [soak(engine, options) for engine in options.engines]
    sys.exit(0 if all(verdicts) else 1)


if __name__ == "__main__":
    main()
