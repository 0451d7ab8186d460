"""The soak's processes on a Patroni cluster, and the scenes that replace its leader."""
import signal
from collections import Counter

import psutil
from history import Entry, acknowledged_writes, is_ownership, superseded
from program import wait_until
from stress.ha import keeper
from stress.ha.patroni_cluster import PASSWORD, Cluster, Gateway, dsn, request
from stress.soak_world import STORED, Postgresql

SIDE = ["writer", "holder", "owner", "claimer"]
OWNERSHIP = """
    UNION ALL SELECT 'ownership/' || namespace, 0, '0', key FROM oplog_status
    WHERE namespace IN ('claim', 'acquire') OR namespace = 'release' AND writer IS NULL
        OR namespace = 'delete' AND deleted"""


class Patroni(Postgresql):
    """Two sides, each with a pgbouncer and one process of each role. The second can be left with
    the former primary."""
    roles = 2 * SIDE

    def __init__(self, build):
        super().__init__(build, isolated=False)
        # After a promotion, an external scope grants nothing for the length of its leases.
        self.environment = {"PGPASSWORD": PASSWORD, "ACTOR_LOCK_MS": "1000"}
        self.not_durable, self.left_behind = set(), None

    def make_database(self):
        self.cluster = self.enter_context(Cluster())
        self.cluster.start(self.build, self.folder)
        self.gateways = [self.enter_context(Gateway(self.cluster)) for _ in range(2)]
        self.ask("CREATE EXTENSION fence")
        self.ask("SELECT fence_policy_set('quorum')")
        # Grants in other scopes are no change of ownership, so a former primary would make them.
        self.ask("SELECT delegation_scope_set('locks', 'external')")

    @property
    def place(self):
        return "postgresql", dsn(self.cluster.leader.port)

    def start_with(self, durability):
        """New processes, whose sessions have this synchronous_commit."""
        self.end_actors()
        for side, gateway in enumerate(self.gateways):
            gateway.durability, self.url = durability, gateway.url
            gateway.lead_to(self.cluster.leader)
            for seat in range(side * len(SIDE), (side + 1) * len(SIDE)):
                name = self.start(seat).output.name
                if durability != "on":
                    self.not_durable.add(name)
        self.wait_until_all_work()

    def keep_alive(self):
        leader = self.cluster.find_leader()
        for gateway in self.gateways:
            if gateway.server is not leader and gateway is not self.left_behind:
                gateway.lead_to(leader)
        return leader

    def wait_for_successor(self, former):
        """Returns the seconds from when it accepted connections until the last log was written
        again, and that log."""
        known = len(self.histories.events)
        # First of all: the writers wait for this, and reading a long history takes seconds.
        wait_until(lambda: self.keep_alive() is not former)
        logs = {event.words[1] for event in self.histories.read() if event.what == "try"}

        def first_writes():
            writes = acknowledged_writes(self.histories.read()[known:])
            first = [next(((done - self.cluster.elected, log) for done, begun, *_
                           in writes.get(log, []) if begun > self.cluster.elected), None)
                     for log in logs]
            return all(first) and first
        return max(wait_until(first_writes))

    def wait_for_change_on(self, node):
        """Until the second side has begun a change of ownership, the node has committed it, and the
        process has had an answer or has given up."""
        since, claimer = self.from_now_on(), self.actors[len(self.roles) - 1].output.name

        def is_committed():
            ended = [event.words[0] for event in since("try") if event.process == claimer][:-1]
            return ended and node.ask("SELECT FROM fence.oplog_status WHERE key = ANY(%s)", [ended])
        wait_until(is_committed)

    def settle(self):
        wait_until(lambda: self.keep_alive() and self.cluster.is_whole(), seconds=120)
        self.wait_until_all_work()

    def entries(self):
        return [Entry(*row) for row in self.ask(STORED.format(payload=self.payload) + OWNERSHIP)]

    def violations(self):
        return [*self.histories.check(self.entries, self.not_durable),
                *superseded(self.histories.read())]

    def totals(self):
        """Of acknowledged writes. The processes must have ended."""
        stored = {entry.payload for entry in self.entries()}
        return Counter(("changes of ownership" if is_ownership(log) else "writes")
                       + (" kept" if payload in stored else " lost")
                       for log, writes in acknowledged_writes(self.histories.read()).items()
                       for *_, payload in writes)


# Each scene returns the result of wait_for_successor.

def kill(world, leader):
    leader.kill()
    pause = world.wait_for_successor(leader)
    leader.start()
    return pause


def cut_off_and_kill(world, leader):
    """On loopback, the standbys would otherwise have nearly every commit without being awaited."""
    senders = [psutil.Process(pid) for pid, in leader.ask("SELECT pid FROM pg_stat_replication")]
    assert len(senders) == 2
    keeper.send(senders, signal.SIGSTOP)
    world.wait_for_change_on(leader)
    return kill(world, leader)


def freeze(world, leader):
    """The server thaws before Patroni, which would stop it: meanwhile there are two primaries."""
    world.left_behind, frozen = world.gateways[1], leader.freeze()
    pause = world.wait_for_successor(leader)
    keeper.send([one for one in frozen if one.name() == "postgres"], signal.SIGCONT)
    since, behind = world.from_now_on(), list(world.actors.values())[len(SIDE):]
    world.wait_for_change_on(leader)

    def all_have_tried():
        """The first error may be of the frozen server."""
        outcomes = Counter(event.process for event in since("ack") + since("error"))
        return all(outcomes[actor.output.name] > 1 for actor in behind)
    wait_until(all_have_tried)
    assert leader.ask("SELECT pg_is_in_recovery()") == [(False,)]
    keeper.send(frozen, signal.SIGCONT)
    world.left_behind = None
    return pause


def switch_over(world, leader):
    reply = request(leader.api, "POST", "/switchover", {"leader": leader.name})
    pause = world.wait_for_successor(leader)
    status, text = reply()
    assert status == 200, text
    return pause


SCENES = [cut_off_and_kill, freeze, kill, switch_over]
