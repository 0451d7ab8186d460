"""A key that is claimed again and again while clients append to it. Who is refused reads the new
epoch and goes on, so that each claim meets all of them."""
from variants import APPEND, CLAIM, FUNCTION
from work import HOT, NAMESPACE, Work, key_of

# The append, the claim, and where the epoch stands.
WAYS = {"fence": (APPEND, CLAIM, "fence_internal.record"),
        "plpgsql": (FUNCTION, "UPDATE owner SET epoch = {idx} WHERE namespace = {namespace} AND key = {key}", "owner")}
TITLES = {"fence": "**Fence**", "plpgsql": "FOR UPDATE in PL/pgSQL"}
PACE = 0.04


class Takeovers:
    def __init__(self, stage, way, clients):
        append, claim, records = WAYS[way]
        self.append = Work([append.replace("{epoch}", "{answer}")], keys=HOT, recovery=(
            f"SELECT epoch FROM {records} WHERE namespace = '{NAMESPACE}' AND key = '{key_of(0)}'"))
        self.claimant = stage.load(Work([claim], keys=HOT))
        self.appenders = stage.load(self.append, clients)
        for load in (self.claimant, self.appenders):
            load.sql("SET synchronous_commit = on")

    def run(self, seconds):
        """The outcomes of the claims and of the appends."""
        self.appenders.start(seconds=seconds + 2 * PACE)
        return self.claimant.run(seconds=seconds, pace=PACE), self.appenders.finish()
