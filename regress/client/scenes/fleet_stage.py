"""What the scenes of fleets ask the database, and how they start members."""
import re
import signal
import uuid
from collections import Counter

from client.scenes.scene_stage import ENGINES, MINUTE, plays
from program import wait_until

EVERYWHERE = plays(*ENGINES, without={"cpp"})
ON_POSTGRESQL = plays("postgresql", "sql", without={"cpp"})
NEVER = 600000  # a drain, warmup or lease that does not end during a scene


class Fleet:
    def __init__(self, stage, shards, lease=MINUTE):
        self.stage, self.shards, self.lease = stage, shards, lease

    def join(self, label, work="idle", drain=NEVER, warmup=0, lease=None, **options):
        actor = self.stage.actor(label, lease or self.lease, **options)
        assert actor.ask(f"join {self.shards} {drain} {warmup} {work}") == "ok", actor.said()
        return actor

    def alone(self, work="idle", **options):
        """Starts the member `a`, and waits until it has every shard."""
        actor = self.join("a", work, **options)
        self.settle(a=self.shards)
        wait_until(lambda: len(held_by(actor)) == self.shards)
        if work != "none":
            wait_until(lambda: len(set(printed(actor, "gained"))) == self.shards)
        return actor

    def grow(self, *labels, work="idle", **options):
        """Starts members one after another, so that their ranks are known."""
        actors = []
        for label in labels:
            actors.append(self.join(label, work, **options))
            wait_until(lambda: label in self.members().values())
        return actors

    def leased(self):
        return self.stage.database.rows(
            "SELECT key, label, epoch FROM fence_candidates"
            " WHERE namespace = 'scene' AND position = 0 ORDER BY since, key")

    def members(self):
        """Maps each member's key to its label."""
        return {key: label for key, label, _ in self.leased() if not key.isdigit()}

    def owners(self):
        """Maps each taken shard to its label and epoch."""
        return {int(key): (label, epoch) for key, label, epoch in self.leased() if key.isdigit()}

    def settle(self, **counts):
        """Waits until each label has that many shards, and returns owners()."""
        def settled():
            owners = self.owners()
            return Counter(label for label, _ in owners.values()) == counts and [owners]
        return wait_until(settled)[0]

    def take(self, key, lease=NEVER):
        """Takes a key as a process that does nothing else. Returns a function that releases it."""
        me = f"'scene', '{key}', '{uuid.uuid4()}'"
        self.stage.one(f"SELECT fence_campaign({me}, {lease}, 'x')")
        assert lease != NEVER or self.stage.line(str(key)) == ["x"]
        return lambda: self.stage.one(f"SELECT fence_resign({me})")

    def depose(self, key, namespace="scene"):
        assert self.stage.one("SELECT fence_depose(?, ?)", namespace, str(key))

    def keys_of(self, shard):
        """Yields keys of that shard."""
        return (key for key in map("k{}".format, range(10000))
                if self.stage.one(f"SELECT fence_shard(?, {self.shards})", key) == shard)


def moves(before, after):
    """How often shards were taken between two answers of owners()."""
    return sum(after[shard][1] - epoch for shard, (_, epoch) in before.items())


def held_by(actor):
    return [int(number) for number in re.findall(r"\d+", actor.ask("shards"))]


def printed(actor, word):
    """The shard numbers in the actor's lines that begin with that word."""
    return [int(number) for number in re.findall(rf"^{word} (\d+)\b.*\n", actor.said(), re.M)]


def wait_for_signal(actor):
    """Gives the order `wait`. Returns a function that sends SIGTERM and returns that order."""
    order = actor.send("wait")
    actor.program.wait_until_it_says(f"{order.id} waiting\n")

    def terminate():
        actor.program.process.send_signal(signal.SIGTERM)
        return order

    return terminate
