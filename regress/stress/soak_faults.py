"""The faults of a soak. Each returns when it is over, and fails unless it was seen to strike."""
import contextlib
import os
import signal
import time
from functools import partial

from program import wait_until
from stress.soak_world import ROLES


def seat_of(role, random):
    return random.choice([seat for seat, one in enumerate(ROLES) if one == role])


def wait_for_error(since, *texts):
    wait_until(lambda: any(text in " ".join(event.words) for event in since("error") for text in texts))


def is_written(log, since):
    tried = {event.words[0] for event in since("try") if event.words[1] == log}
    return any(event.words[0] in tried for event in since("ack"))


def freeze(role, where, world, random, fresh=False):
    """Until another process has written what it was working on. SQLite has one writer a file: where
    it is frozen with that lock, until the others have given up waiting."""
    seat, before = seat_of(role, random), world.from_now_on()
    if fresh:
        world.start(seat, f"STOP {where}")
    else:
        world.actors[seat].order(f"STOP {where}")
    world.actors[seat].wait_until_stopped()
    log, since = before("signal")[0].words[0], world.from_now_on()

    def blocks_the_file():
        return world.engine == "sqlite" and any(event.words[0] == "busy" for event in since("error"))
    wait_until(lambda: is_written(log, since) or blocks_the_file())
    if is_written(log, since):
        world.forbid_unstored(world.actors[seat].output.name, {log, log.replace("rows/", "oplog/")})
    world.actors[seat].thaw()


def hang(world, random):
    """Its client would renew for ever, so only max_stall lets another process write."""
    actor, before = world.actors[seat_of("owner", random)], world.from_now_on()
    actor.order("HANG")
    wait_until(lambda: before("signal"))
    since = world.from_now_on()
    wait_until(lambda: is_written("rows/leased", since))
    actor.order("WAKE")


def kill_client(world, random):
    world.start(random.randrange(len(ROLES)))


def commit_of(role, random):
    return random.choice({"writer": ["COMMIT", "fenced_append"], "holder": ["COMMIT"],
                          "owner": ["COMMIT", "fence_campaign", "fence_renew", "fence_release"]}[role])


def kill_in_commit(moment, world, random):
    seat = random.randrange(len(ROLES))
    world.actors[seat].order(f"KILL {moment} {commit_of(ROLES[seat], random)}")
    assert wait_until(world.actors[seat].process.poll) == -signal.SIGKILL
    world.start(seat)


def kill_all_clients(world, _random):
    """Who opens the file next recovers it."""
    world.end_actors()
    world.start_all()


def kill_backend(world, random):
    since = world.from_now_on()

    def is_killed():
        pid, = random.choice(world.ask("SELECT pid FROM pg_stat_activity WHERE application_name = 'actor'"))
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
            return True
    wait_until(is_killed)
    wait_for_error(since, "connection", "ZF008")


def kill_server(world, _random):
    world.server.kill9()
    world.keep_alive()


def cut(when, world, _random):
    for text in "COMMIT", "fenced_append":
        since = world.from_now_on()
        world.tell_proxy(f"cut-{when} {text}")
        wait_until(lambda: world.tell_proxy("unspent") == 0)
        wait_for_error(since, "unknown")


def partition(world, random):
    """Packets vanish, and nobody is told."""
    actor, since = world.actors[seat_of("writer", random)], world.from_now_on()
    actor.order("STOP inside fenced_append")
    actor.wait_until_stopped()
    world.set_network("down")
    actor.thaw()
    wait_for_error(since, "timed out waiting for the server")
    world.set_network("up")


def fill_disk(world, _random):
    if world.engine == "sqlite":  # else it writes over its old pages for a long time
        world.ask("PRAGMA wal_checkpoint(TRUNCATE)")
    since, ballast = world.from_now_on(), world.disk / "ballast"
    with contextlib.suppress(OSError), ballast.open("wb", buffering=0) as file:
        while True:
            file.write(bytes(1 << 20))
    wait_for_error(since, "No space left", "disk is full")
    ballast.unlink()


def step_clock(world, random):
    since = world.from_now_on()
    world.set_clock(random.choice([one for one in (-86400, -3600, 0, 3600, 86400) if one != world.clock_offset]))

    def is_stepped(seconds):
        return abs(seconds - time.time() - world.clock_offset) < 100
    wait_until(lambda: len({event.process for event in since("ack") if is_stepped(event.time)}) == len(ROLES))
    if world.engine == "postgresql":
        wait_until(lambda: is_stepped(world.ask("SELECT date_part('epoch', clock_timestamp())")[0][0]))


ON_BOTH = {
    "SIGSTOP before BEGIN": partial(freeze, "writer", "before BEGIN"),
    "SIGSTOP in the transaction": partial(freeze, "writer", "after fence_assert"),
    "SIGSTOP between write and commit": partial(freeze, "writer", "before COMMIT"),
    "SIGSTOP before an append": partial(freeze, "writer", "before fenced_append"),
    "SIGSTOP inside an append": partial(freeze, "writer", "inside fenced_append"),
    "SIGSTOP inside a renewal": partial(freeze, "writer", "inside executor_renew"),
    "SIGSTOP inside its claim": partial(freeze, "writer", "inside oplog_metadata_upsert", fresh=True),
    "SIGSTOP holding a delegation": partial(freeze, "holder", "before BEGIN"),
    "SIGSTOP in a holder's transaction": partial(freeze, "holder", "before COMMIT"),
    "SIGSTOP holding a lease": partial(freeze, "owner", "before BEGIN"),
    "SIGSTOP in an owner's transaction": partial(freeze, "owner", "before COMMIT"),
    "SIGSTOP inside fence_campaign": partial(freeze, "owner", "inside fence_campaign"),
    "SIGSTOP inside fence_renew": partial(freeze, "owner", "inside fence_renew"),
    "SIGSTOP inside fence_release": partial(freeze, "owner", "inside fence_release"),
    "hang of an owner's work": hang,
    "kill -9 of a client": kill_client,
    "kill -9 inside a commit": partial(kill_in_commit, "inside"),
    "kill -9 behind a commit": partial(kill_in_commit, "after"),
    "disk full": fill_disk,
    "clock step": step_clock,
}
# SQLite has no server and no connection to cut: the death of its processes stands for both.
FAULTS = {
    "sqlite": {**ON_BOTH, "kill -9 of all clients": kill_all_clients},
    "postgresql": {**ON_BOTH, "kill -9 of a backend": kill_backend, "kill -9 of the server": kill_server,
                   "cut before a commit": partial(cut, "before"), "cut behind a commit": partial(cut, "after"),
                   "network down in a commit": partition},
}
NEED_ISOLATION = {"disk full", "network down in a commit"}
