"""The manual's leader and fleet. KIND is leader, quiet or fleet; turns.py has the protocol."""
import time

import fencedb
import psycopg
import turns
from turns import KIND, LABEL, LEASE, NAME, SHARDS, Connection


def lead(leader: fencedb.Owner[Connection]) -> None:
    term = time.time()
    turns.take_turn(leader.transaction, 0, term)
    while not leader.wait_for_loss(1):
        if KIND != "quiet":
            turns.take_turn(leader.transaction, 0, term)


def work(shard: fencedb.Shard[Connection]) -> None:
    term = time.time()
    turns.take_turn(shard.transaction, shard.number, term)
    while not shard.wait_for_stop(1):
        turns.take_turn(shard.transaction, shard.number, term)


turns.start()
if KIND == "fleet":
    session = fencedb.Session[Connection](psycopg.connect, LEASE, LABEL, max_stall=LEASE)
    with session.join(NAME, SHARDS, work, warmup=LEASE / 3) as fleet:
        fleet.wait()
else:
    fencedb.lead(psycopg.connect, NAME, "0", lead, lease=LEASE, label=LABEL, max_stall=LEASE)
