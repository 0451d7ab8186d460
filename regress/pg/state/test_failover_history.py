"""The promotion of a database that has dead members, expired leases, a resized fleet and an earlier
wrong clock, and from when its leases and its wait then count."""
import functools
import os
import signal
from contextlib import ExitStack

import pytest
from pg.failovers import (HOUR, TERM_AHEAD, YEAR_US, acquire, lease, left_ms, let_pass, remove,
                          session)
from pg.leases import boot_ms
from pg.lives import past_guards
from pgserver import Server
from release import create_extension
from replica import Replica
from scene import Background, wait_until
from sql_edition import INSTALLER, SqlServer, released_script

# A fleet that had 4 shards, and has 8. Of its members, one died long ago and one a moment ago.
RESIZED, DEAD, JUST_DEAD, LIVE = "member/4/0", "member/8/0", "member/8/1", "member/8/2"
EXPIRED, RUNNING = {RESIZED, DEAD, "7", "members"}, {JUST_DEAD, LIVE, "0"}


def listed(db):
    """With a condition on the key, as in a fleet's poll."""
    return {key for key, in db.execute("SELECT key FROM fence.fence_candidates WHERE key > ''")}


def live_through(server, database, ahead):
    """In a database of 0.5.0, which is then upgraded. ahead: the clock was a year ahead until a
    moment ago, and Fence has noticed. Returns the owners."""
    edition = isinstance(server, SqlServer)
    if edition:
        server.create_database(database, install=False)
        server.psql(INSTALLER, "-f", released_script("0.5.0"), database=database)
    else:
        server.sql(f"CREATE DATABASE {database}")
        server.sql(create_extension(server, "0.5.0"), database)
    with session(server, database=database) as db:
        db.execute("SELECT fence.fence_declare_restore()")
        db.execute("SELECT fence.fence_lineage_accept()")
        if ahead:
            db.execute(TERM_AHEAD if not edition else "SELECT setval('fence_internal.term_began',"
                       f" last_value + {YEAR_US}) FROM fence_internal.term_began")
    with session(server, database=database) as db:
        owners = {key: acquire(db, key, HOUR) for key in EXPIRED}
        if not edition:
            db.execute(past_guards("lease", "UPDATE fence_internal.lease SET deadline_ms = 0"))
        elif ahead:
            db.execute("UPDATE fence_internal.lease SET renewed_at = now() + interval '2 years'")
            assert listed(db) == EXPIRED
            db.execute("SELECT setval('fence_internal.future_time_seen', 1)")
        else:
            db.execute("UPDATE fence_internal.lease SET renewed_at = 'yesterday';"
                       " SELECT setval('fence_internal.term_began', 1)")
        owners |= {key: acquire(db, key, HOUR) for key in RUNNING}
        if edition:
            server.install(database)
            db.execute(f"SELECT fence.fence_config('failover_wait', {HOUR})")
            if ahead:  # by less than a lease
                db.execute("UPDATE fence_internal.lease SET renewed_at = now() + interval '50 min'"
                           f" WHERE key = '{JUST_DEAD}'")
        else:
            db.execute("ALTER EXTENSION fence UPDATE")
        assert listed(db) == RUNNING
    return owners


@pytest.fixture(scope="module")
def aged_of():
    with ExitStack() as servers:
        @functools.cache
        def start(kind):
            server = servers.enter_context(kind(conf={"shared_buffers": "8MB", "autovacuum": "on"}))
            server.owners = {name: live_through(server, name, name == "ahead")
                             for name in ("plain", "ahead")}
            return server

        yield start


@pytest.fixture
def aged(aged_of, kind):
    """A primary whose databases `plain` and `ahead` have a history."""
    return aged_of(kind)


@pytest.fixture
def heir(aged):
    standby = Replica(aged, "standby", 5433).start()
    yield standby
    remove(standby)


@pytest.mark.parametrize("kind", [Server, SqlServer])
def test_a_promotion_restarts_every_lease_and_keeps_no_member_in_its_fleet(aged, heir):
    for name in aged.owners:
        with session(heir, database=name) as db:
            assert listed(db) >= RUNNING
    before = boot_ms()
    heir.promote()
    for name, owners in aged.owners.items():
        with session(aged, database=name) as old:
            lost = [int(acquire(old, "lost")["epoch"]) for _ in range(3)]
        with session(heir, HOUR, name) as db:
            assert not listed(db) & {RESIZED, DEAD, JUST_DEAD, LIVE}, name
            for key in "new", *EXPIRED:
                assert HOUR - lease(db, key)["remaining_ms"] <= boot_ms() - before + 20, (name, key)
            assert listed(db) == {"0", "7", "members"}, name

            db.execute("SELECT fence.fence_lineage_accept()")
            assert listed(db) == {"0", "7", "members"}, name
            for key in EXPIRED | RUNNING:
                assert HOUR - left_ms(db, key) <= boot_ms() - before + 20, (name, key)
            assert lease(db, DEAD)["code"] == "ZF016"
            wait_until(lambda: left_ms(db, DEAD) < HOUR - 2)
            live = owners[LIVE]
            db.execute("SELECT fence.fence_renew('n', %s, %s, %s, %s)",
                       [LIVE, live["epoch"], live["writer"], HOUR])
            assert listed(db) == {"0", "7", "members", LIVE}, name
            assert int(acquire(db, "lost")["epoch"]) > max(lost), name


@pytest.mark.parametrize("kind", [SqlServer])
def test_the_sql_edition_counts_from_the_earliest_sign_of_the_promotion(aged, heir):
    def counts_from(earliest, latest=None):
        """The first call in each database, as if there had been none."""
        for name in aged.owners:
            with session(heir, database=name) as db:
                db.execute("SELECT setval('fence_internal.timeline', 1)")
                if name == "plain":
                    db.execute("SELECT setval('fence_internal.term_began', 1)")
                asked = boot_ms()
                for left in lease(db, "new")["remaining_ms"], left_ms(db, "7"):
                    assert asked - (latest or asked) - 20 <= HOUR - left, name
                    assert HOUR - left <= boot_ms() - (earliest or asked) + 20, name

    def change(text, databases=aged.owners):
        for name in databases:
            with session(heir, database=name) as db:
                db.execute(text)

    def pid_of(kind):
        return heir.ask(f"SELECT min(pid) FROM pg_stat_activity WHERE backend_type = '{kind}'")

    aged.sql("CHECKPOINT")
    heir.catch_up()
    change("CHECKPOINT", ["plain"])
    # From 19 on, a promotion waits for the checkpointer, so that is stopped only afterwards. These
    # dirty pages make it spread the first checkpoint over most of a minute.
    aged.sql("CREATE TABLE dirty AS SELECT generate_series(1, 120000)")
    heir.catch_up()
    checkpointer = pid_of("checkpointer")
    let_pass(1200)
    before = boot_ms()
    heir.promote()
    os.kill(checkpointer, signal.SIGSTOP)
    try:
        wait_until(lambda: pid_of("autovacuum launcher"))
        launched = let_pass(200)
        counts_from(before, launched)
        change(f"REVOKE pg_monitor FROM {INSTALLER}", ["plain"])
        counts_from(None)  # the latest checkpoint is the old primary's
    finally:
        os.kill(checkpointer, signal.SIGCONT)
    change("CHECKPOINT", ["plain"])
    checkpointed = let_pass(1200) + 1000
    counts_from(before, checkpointed)
    change("REVOKE SELECT ON pg_stat_activity FROM PUBLIC")
    counts_from(before, checkpointed)
    change("REVOKE EXECUTE ON FUNCTION pg_control_checkpoint FROM PUBLIC")
    counts_from(None)
    change(f"GRANT pg_monitor TO {INSTALLER}; GRANT SELECT ON pg_stat_activity TO PUBLIC")
    counts_from(before, launched)


@pytest.mark.parametrize("kind", [Server])
def test_a_view_starts_the_lease_clock_where_it_need_not_wait_or_fail(heir):
    def runs():
        """Whether the start is noted. A restore leaves 1."""
        return db.execute("SELECT last_value > 1 FROM fence_internal.life_began").fetchone()[0]

    def name_standby(name):
        admin.execute(f"ALTER SYSTEM SET synchronous_standby_names = '{name}'")
        admin.execute("SELECT pg_reload_conf()")

    db, admin, other = (session(heir, database="plain") for _ in range(3))
    with db, admin, other:
        assert left_ms(db, "0") == HOUR
        heir.promote()
        with db.transaction():
            db.execute("SET TRANSACTION READ ONLY")
            wait_until(lambda: left_ms(db, "0") < HOUR)
        assert not runs()
        for view in ("fence_leases", "fence_candidates", "fence_candidates WHERE key = '0'",
                     "fence_history"):
            db.execute(f"SELECT FROM fence.{view}")
            assert runs(), view
            admin.execute("SELECT fence.fence_declare_restore()")
            assert not runs(), view

        # The commit waits for a standby, and keeps the clock's lock meanwhile.
        name_standby("absent")
        wait_until(lambda: heir.ask("SHOW synchronous_standby_names"))
        admin.execute("CHECKPOINT")  # the checkpointer tells the backends of the new setting
        restart = Background(other.execute, "SELECT fence.fence_declare_restore()")
        wait_until(lambda: heir.ask("SELECT bool_or(wait_event = 'SyncRep') FROM pg_stat_activity"))
        assert left_ms(db, "0") == HOUR and not runs()
        name_standby("")
        assert restart.get().fetchone()[0] > 1

        parallel = "SELECT FROM fence.fence_leases UNION ALL (SELECT FROM pg_class OFFSET 0)"
        other.execute("SET parallel_setup_cost = 0; SET parallel_tuple_cost = 0;"
                      " SET min_parallel_table_scan_size = 0; SET enable_indexonlyscan = off")
        assert "Gather" in str(other.execute("EXPLAIN " + parallel).fetchall())
        other.execute(parallel)
        assert not runs()
        admin.execute("ALTER SEQUENCE fence_internal.life_began SET LOGGED")
        assert left_ms(db, "0") == HOUR and not runs()
