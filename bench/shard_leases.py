#!/usr/bin/python3
"""What leases of shards cost on PostgreSQL: renewals a second beside those of a lease table by
hand, in one run; and how long the calls take that move shards. One space of SHARDS shards and
EXECUTORS executors.

usage: scripts/pg run bench/shard_leases.py [SHARDS EXECUTORS SECONDS]   (make bench-pg)
"""
import statistics
import sys
import time

import psycopg
from pg_rates import flush_for_real, rate

SHARDS, EXECUTORS, SECONDS = (int(one) for one in (sys.argv[1:4] or (1024, 50, 10)))
CLIENTS = 8
ROUNDS = 3

EXECUTOR = "('00000000-0000-4000-8000-' || lpad({}::text, 12, '0'))"
RENEW = f"\\set i random(1, {EXECUTORS})\nSELECT fence.executor_renew('bench', {EXECUTOR.format(':i')});\n"
BY_HAND = (f"\\set i random(1, {EXECUTORS})\n"
           "UPDATE lease SET deadline = clock_timestamp() + interval '1 minute' WHERE id = :i RETURNING shards;\n")


def timed(connection, statement):
    before = time.perf_counter()
    answer = connection.execute(statement).fetchone()[0]
    return (time.perf_counter() - before) * 1000, answer


def prepare(connection):
    connection.execute("SELECT fence.shard_space_create('bench', %s, 600000, 0)", (SHARDS,))
    spent = []
    for i in range(1, EXECUTORS + 1):
        executor = EXECUTOR.format(i)
        spent.append(timed(connection, f"SELECT fence.executor_register('bench', {executor}, {executor}, 'host-{i}')")[0])
    print(f"register: first {spent[0]:.1f} ms (gets {SHARDS} shards), then {statistics.median(spent[1:]):.1f} ms")
    took, moved = timed(connection, "SELECT fence.shard_rebalance('bench')")
    again = timed(connection, "SELECT fence.shard_rebalance('bench')")[0]
    print(f"rebalance: {took:.1f} ms for {moved} moves; another, of none, {again:.1f} ms")
    connection.execute("CREATE TABLE lease(id int PRIMARY KEY, deadline timestamptz, shards jsonb) WITH (fillfactor = 50)")
    connection.execute(
        "INSERT INTO lease SELECT i, now(), (SELECT jsonb_agg(jsonb_build_object('shard', s, 'epoch', '1'))"
        " FROM generate_series(1, %s) AS s) FROM generate_series(1, %s) AS i",
        (SHARDS // EXECUTORS, EXECUTORS))


def main():
    with psycopg.connect("", autocommit=True) as connection:
        flush_for_real(connection)
        prepare(connection)
        for _ in range(ROUNDS):
            by_hand = rate(BY_HAND, connection, CLIENTS, SECONDS)
            fenced = rate(RENEW, connection, CLIENTS, SECONDS)
            print(f"renewals a second, {CLIENTS} sessions: {fenced:.0f}; by hand {by_hand:.0f}; ratio {fenced / by_hand:.2f}",
                  flush=True)


if __name__ == "__main__":
    main()
