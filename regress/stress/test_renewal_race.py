"""fence_renew_many and a takeover race for a key whose lease is just expiring, or that has none.

Each may succeed, but never both. The renewal is for an hour, so no slowness can excuse a takeover
that follows it."""
import contextlib
import itertools
import json
import random
import time
import uuid
from collections import Counter, deque, namedtuple
from concurrent.futures import ThreadPoolExecutor

import pytest
from databases import ERRORS, code_in, decoded, open_database
from places import AND_SQL_EDITION, NOT_ON_SQLITE

SHORT_LEASE_MS, LONG_LEASE_MS = 100, 3600000
BYSTANDERS = 5  # the other keys of each batch
PREPARED = 12   # keys whose leases run side by side, so that no race waits for a whole one
STEP_S = 0.0002
LONGEST_S = 120
# A side that a loaded machine delays inside its transaction must not be evicted.
CONF = {"fence.evict_after": 60000, "fence.log_refusals": "off"}

Kind = namedtuple("Kind", "leased renews_in_block takes_in_block campaigns")
KINDS = [Kind(*flags) for flags in itertools.product([False, True], repeat=4)]


def renew(session, owners):
    return decoded(session.call("fence_renew_many", json.dumps(owners), LONG_LEASE_MS))


def take(session, key, campaigns, lease_ms=LONG_LEASE_MS):
    """The new owner as fence_renew_many takes it, or None."""
    writer = str(uuid.uuid4())
    taken = decoded(session.call("fence_campaign", "stress", key, writer, lease_ms) if campaigns
                    else session.call("try_fence_acquire", "stress", key, lease_ms))
    if not taken["owned"]:
        return None
    return {"namespace": "stress", "key": key, "epoch": taken["epoch"],
            "writer": taken.get("writer", writer)}


class Side:
    """A session with a thread of its own."""

    def __init__(self, place):
        self.thread, self.session = ThreadPoolExecutor(1), open_database(place)

    def start(self, at, in_block, call, *arguments):
        def run():
            time.sleep(max(0, at - time.monotonic()))
            if in_block:
                self.session.rows(self.session.BEGIN)
            result = call(self.session, *arguments)
            if in_block:
                self.session.rows("COMMIT")
            return result
        return self.thread.submit(run)

    def close(self):
        self.thread.shutdown()
        self.session.close()


class Races:
    def __init__(self, place, opened):
        self.session, self.renewer, self.taker = (
            opened.enter_context(contextlib.closing(one))
            for one in (open_database(place), Side(place), Side(place)))
        self.bystanders = [take(self.session, f"other{n}", True) for n in range(BYSTANDERS)]
        self.lead_s = Counter()  # of the renewer, by kind
        self.outcomes = Counter()

    def prepare(self, key, kind):
        """Returns the key's owner, and when its lease expires."""
        if kind.leased:
            owner = take(self.session, key, False, SHORT_LEASE_MS)
            return owner, time.monotonic() + SHORT_LEASE_MS / 1000
        owner = {"namespace": "stress", "key": key, "epoch": 1, "writer": str(uuid.uuid4())}
        self.session.call("oplog_metadata_upsert", "stress", key, 1, owner["writer"])
        return owner, 0

    def race(self, kind, owner, expiry):
        """Returns what is wrong, or None."""
        index = random.choice([0, BYSTANDERS])
        batch = [*self.bystanders[:index], owner, *self.bystanders[index:]]
        at, lead_s = max(expiry, time.monotonic() + 0.001), self.lead_s[kind]
        renewal = self.renewer.start(at + max(0, -lead_s), kind.renews_in_block, renew, batch)
        takeover = self.taker.start(at + max(0, lead_s), kind.takes_in_block, take, owner["key"],
                                    kind.campaigns)
        try:
            others, successor = renewal.result(), takeover.result()
        except ERRORS as error:
            return f"error {code_in(error)}: {error}"
        # The loser gets an earlier start, which keeps the race close on any machine.
        self.lead_s[kind] += random.uniform(0, 2 * STEP_S) * (1 if others else -1)
        self.outcomes[kind, "taken" if successor else "neither" if others else "renewed"] += 1
        if successor and not others:
            return "both succeeded"
        if others not in ([], *([{"index": index, "code": code}] for code in ("ZF001", "ZF016"))):
            return f"the renewal returned {others}"
        return self.check_winner(owner, successor, not others)

    def check_winner(self, owner, successor, renewed):
        """The winner has its hour. If there is none, the owner can try again."""
        if not successor and not renewed and renew(self.session, [owner]):
            return "the owner has lost the key to nobody"
        refusal = decoded(self.session.call("try_fence_acquire", "stress", owner["key"]))
        if refusal["owned"] or refusal["stored_epoch"] != str((successor or owner)["epoch"]) \
                or refusal["remaining_ms"] < LONG_LEASE_MS / 2:
            return f"the winner has no lease: {refusal}"
        return None

    def is_even(self):
        return all(self.outcomes[kind, end] for kind in KINDS for end in ("renewed", "taken"))

    def run(self, least):
        """Returns the first violation, or None after that many races if each side has won each
        kind."""
        deadline, prepared = time.monotonic() + LONGEST_S, deque()
        for number, kind in enumerate(itertools.cycle(KINDS)):
            prepared.append((kind, *self.prepare(f"k{number}", kind)))
            if len(prepared) > PREPARED:
                if violation := self.race(*prepared[0]):
                    return f"race {number - PREPARED + 1}, {prepared[0][0]}: {violation}"
                prepared.popleft()
            if number - PREPARED >= least:
                if self.is_even():
                    return None
                assert time.monotonic() < deadline, self.outcomes


def first_violation(place, races):
    with contextlib.ExitStack() as opened:
        return Races(place, opened).run(races)


@pytest.mark.parametrize("races", [160, pytest.param(4000, marks=pytest.mark.long)])
@AND_SQL_EDITION
def test_a_renewal_and_a_takeover_never_both_succeed(make_place, races):
    assert first_violation(make_place(conf=CONF), races) is None


# Without the lock both sides may update the lease's row, and PostgreSQL refuses the second.
@pytest.mark.expects_in_log("tuple concurrently updated", r"STATEMENT:  SELECT ")
@pytest.mark.long("mutants")
@pytest.mark.parametrize("layer", ["renewal_locks", "awaits_renewer"])
@NOT_ON_SQLITE
def test_without_a_lock_a_race_goes_wrong(make_place, layer):
    assert first_violation(make_place(layer, CONF), 4000) is not None
