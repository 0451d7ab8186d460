"""A fleet and a leader of each client among random kills, freezes, hangs, cut connections, server
crashes and promotions."""
import contextlib
import itertools
import os
import random
import shutil
import time
from collections import Counter

import pytest
from client.scenes.failover_stage import FailoverStage
from client.scenes.fleet_stage import Fleet, held_by
from client.scenes.scene_stage import ENGINES, EVICTS, SHORT
from pgserver import Server
from program import wait_until
from sql_edition import SqlServer

pytestmark = [pytest.mark.long, EVICTS]

SECONDS = float(os.environ.get("FLEET_SECONDS", 300))
SHARDS, ENTRIES = 16, itertools.count()


class Member:
    """Opens keys of the shards that it has or once had, and appends to them."""

    def __init__(self, fleet, client):
        self.client, self.thaws_at = client, None
        options = {"lease": SHORT, "max_stall": SHORT, "client": client}
        self.actor = fleet.join(client, "write", drain=1000, warmup=500, **options)
        self.leader = fleet.stage.actor(client, **options)
        self.leading = self.leader.send("lead leader")
        self.gained, self.opened, self.sent = [], [], {}

    def send(self, keys):
        if self.opened and random.random() < 0.7:
            order = "append", random.choice(self.opened[-8:]), f"entry{next(ENTRIES)}"
        elif self.gained:
            shard = random.choice(self.gained[-6:])
            order = "open", shard, random.choice(keys[shard])
        else:
            return
        self.sent[self.actor.send(" ".join(map(str, order))).id] = order

    def acknowledged(self):
        """Yields the key, idx and text of each append that has succeeded since the last call."""
        for words in filter(None, map(str.split, self.actor.program.new_lines())):
            if words[0] == "gained":
                self.gained.append(int(words[1]))
            elif (order := self.sent.pop(words[0], None)) and words[1] == "ok":
                if order[0] == "open":
                    self.opened.append(order[2])
                else:
                    yield order[1], int(words[2]), order[2]


def disturb(stage):
    """Returns the acknowledged entries, once the fleet has settled again."""
    fleet, acknowledged, faults = Fleet(stage, SHARDS), set(), Counter()
    keys = [list(itertools.islice(fleet.keys_of(shard), 2)) for shard in range(SHARDS)]
    clients = ["python", "node", "go"] + ["python_async"] * (not stage.sqlite)
    members = [Member(fleet, client) for client in clients]

    def kill(member):
        member.actor.program.kill()
        member.leader.program.kill()
        acknowledged.update(member.acknowledged())
        members[members.index(member)] = Member(fleet, member.client)

    def freeze(member):
        if not member.thaws_at:
            stage.freeze(member.actor)
            stage.freeze(member.leader)
            member.thaws_at = time.monotonic() + random.choice([0.3, 1.5, 3, 5])

    def hang(member):
        how = random.choice(["until-loss", *["statement"] * (not stage.sqlite)])
        member.leader.send(f"hang leader {how}")
        if member.gained:
            member.actor.send(f"hang {member.gained[-1]} {how}")

    def cut(_):
        with stage.server.connect(port=stage.primary.port) as db:
            db.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                       " WHERE pid = ANY(%s) AND pid <> pg_backend_pid() AND random() < 0.3",
                       [[0, *stage.backends()]])

    def crash(_):
        stage.primary.stop("immediate")
        stage.primary.start()
        stage.reconnect()

    def promote(_):
        old = stage.primary
        wait_until(lambda: stage.one("SELECT count(*) FROM pg_stat_replication"))
        stage.fail_over("fast")
        if old is not stage.server:
            shutil.rmtree(old.folder)
        stage.add_standby()

    kinds = [kill, freeze, hang] + [kill, freeze, freeze, hang, cut, cut, crash, promote] * (
        not stage.sqlite)
    end = time.monotonic() + SECONDS
    for fault in itertools.chain.from_iterable(
            random.sample(kinds, len(kinds)) for _ in itertools.count()):
        due = time.monotonic() + random.uniform(0.5, 4)
        if done := due > end and len(faults) == len(set(kinds)):
            due += 5  # until every member has thawed
        while (now := time.monotonic()) < due:
            for member in members:
                assert member.actor.program.process.poll() is None, member.actor.said()[-3000:]
                assert not member.leading.reply()
                if member.thaws_at and member.thaws_at < now:
                    member.actor.program.thaw()
                    member.leader.program.thaw()
                    member.thaws_at = None
                acknowledged.update(member.acknowledged())
                if len(member.sent) < 20:
                    member.send(keys)
            time.sleep(0.02)
        if done:
            break
        fault(random.choice(members))
        faults[fault.__name__] += 1

    print("faults:", dict(faults), "entries:", len(acknowledged))
    wait_until(lambda: all(len(held_by(member.actor)) >= SHARDS // len(members)
                           for member in members) and len(fleet.owners()) == SHARDS)
    rows = len(stage.notes("leader"))
    wait_until(lambda: len(stage.notes("leader")) > rows)
    assert any("has stalled" in actor.said() for actor in stage.actors)
    return acknowledged


def check(stage, acknowledged, commit_order):
    entries = stage.database.rows("SELECT key, idx, payload, epoch FROM oplog_entries"
                                  " WHERE namespace = 'actors' ORDER BY key, idx")
    stored = {(key, idx, bytes(payload).decode()) for key, idx, payload, _ in entries}
    assert acknowledged and acknowledged - stored == set()
    assert len({text for *_, text in stored}) == len(entries)
    rows = stage.database.rows(f"SELECT key, epoch FROM work ORDER BY key, {commit_order}")
    for written in rows, [(key, epoch) for key, _, _, epoch in entries]:
        assert len(set(written)) > len(dict(written)), "no key has changed hands"
        assert [(one, next_one) for one, next_one in itertools.pairwise(written)
                if one[0] == next_one[0] and one[1] > next_one[1]] == []


@pytest.mark.timeout(SECONDS + 300)
@pytest.mark.parametrize("client", ["python"])
@pytest.mark.parametrize("engine", ENGINES)
def test_no_acknowledged_entry_is_lost_and_no_stale_row_is_stored(client, engine, start, request):
    if engine == "sqlite":
        stage = request.getfixturevalue("stage")
        return check(stage, disturb(stage), "rowid")
    conf = {"track_commit_timestamp": "on", "wal_keep_size": "128MB",
            "wal_retrieve_retry_interval": "100ms"}
    with (SqlServer if engine == "sql" else Server)(conf=conf) as own:
        with contextlib.closing(FailoverStage(own, client, start)) as stage:
            stage.set_failover_wait(SHORT)
            check(stage, disturb(stage), "pg_xact_commit_timestamp(xmin)")
