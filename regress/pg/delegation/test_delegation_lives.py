"""What becomes of record locks when their home restarts or crashes, or is tampered with: delegations
are not logged. Either all is as it was, or no token of before counts any more, and who asks next has
the key at once. In a copy: test_delegation_copies.py."""
import pytest
from copies import outcome as answer
from pg.leases import boot_ms
from pg.lives import LEASE, check_forgotten, past_guards
from pg.locks import Lock, outcome
from scene import crash


# ---- the same life ---------------------------------------------------------------------

def end_a_session(before):
    """The holder's, in the middle of a write."""
    with before.database.connect() as session:
        victim = before.database.connect()
        Lock(session, "a").stage(1, before.token, "lost", victim)
        assert answer(session, f"SELECT pg_terminate_backend({victim.info.backend_pid}, 30000)") is True


def rewrite(before):
    before.database.sql("VACUUM FULL fence_internal.delegation, fence_internal.life")
    before.database.sql("REINDEX SCHEMA fence_internal")


KEPT = {
    "fast restart": lambda before: before.database.server.restart(),
    "smart restart": lambda before: before.database.server.restart("smart"),
    "pg_terminate_backend": end_a_session,
    "VACUUM FULL and REINDEX": rewrite,
}


@pytest.mark.parametrize("event", KEPT)
def test_what_ends_no_life_changes_nothing(before, event):
    KEPT[event](before)
    with before.database.connect() as session:
        a, b = (Lock(session, key) for key in "ab")
        assert a.value() == "before"
        a.write(1, before.token, "after")
        assert outcome(a.grant, 2) == "ZF016"
        renewed = a.renew(1, before.token, LEASE)
        granted = b.grant(2)
        assert granted.recovery is False
        assert before.highest < renewed.token < granted.token
        assert renewed.token[:33] == before.token[:33]  # epoch and incarnation
        assert a.release(1, renewed.token) is True


# ---- a new life -----------------------------------------------------------------------

def crash_after(*changes):
    def event(before):
        for sql in changes:
            before.database.sql(sql)
        crash(before.database.server)
    return event


def stop_at_once(before):
    before.database.server.restart("immediate")


def stop_after_checkpoint(before):
    before.database.sql("CHECKPOINT")
    stop_at_once(before)


def kill_server(before):
    before.database.server.kill9()
    before.database.server.start()


def crash_after_rewrite(before):
    rewrite(before)
    crash(before.database.server)


FORGOTTEN = {
    "immediate stop": stop_at_once,
    "immediate stop after a checkpoint": stop_after_checkpoint,
    "kill -9 of the server": kill_server,
    "kill -9 of a session": crash_after(),
    "VACUUM FULL and REINDEX, crash": crash_after_rewrite,
    "SET LOGGED of the delegations, crash": crash_after("ALTER TABLE fence_internal.delegation SET LOGGED"),
    "SET LOGGED of the life, crash": crash_after("ALTER TABLE fence_internal.life SET LOGGED"),
    "SET LOGGED of both, crash": crash_after("ALTER TABLE fence_internal.delegation SET LOGGED", "ALTER TABLE fence_internal.life SET LOGGED"),
    "SET LOGGED of the counter, crash": crash_after("ALTER SEQUENCE fence_internal.delegation_counter SET LOGGED"),
    "RESTART of the counter, crash": crash_after("ALTER SEQUENCE fence_internal.delegation_counter RESTART 500"),
    "TRUNCATE of the life": lambda before: before.database.sql(past_guards("life", "TRUNCATE fence_internal.life")),
}


@pytest.mark.parametrize("event", FORGOTTEN)
def test_what_ends_a_life_ends_its_tokens(before, event):  # P60
    FORGOTTEN[event](before)
    with before.database.connect() as session:
        check_forgotten(before, session)


def test_extension_that_is_dropped_and_created_again(before):
    """It does not even know that there was somebody."""
    before.database.sql("DROP EXTENSION fence CASCADE; CREATE EXTENSION fence;"
                        "SELECT fence.fence_protect('account', 'locks', '[\"id\"]', by => 'delegation')")
    with before.database.connect() as session:
        check_forgotten(before, session, recovery=False)


@pytest.mark.parametrize("table", ["delegation", "life"])
def test_commit_whose_delegation_an_operator_has_deleted(before, table):
    """A session outlives that, other than a crash."""
    with before.database.connect() as session, before.database.connect() as other:
        a = Lock(session, "a")
        a.stage(1, before.token, "late", other)
        before.database.sql(past_guards(table, f"DELETE FROM fence_internal.{table}"))
        granted = a.grant(2)
        assert granted.token > before.highest
        assert outcome(other.execute, "COMMIT") == "ZF008"
        assert a.value() == "before"


# ---- what a life forgets while it goes on ------------------------------------------------

def test_rows_that_are_deleted_leave_their_highest_counter(before):
    """So no token repeats where the counter is set back. That row, which every assertion reads, changes rarely."""
    with before.database.connect() as session:
        noted, tokens, begin = {0}, [], boot_ms()
        while len(noted) < 4:
            key = Lock(session, f"k{len(tokens)}")
            tokens.append(key.grant(1, 100).token)
            assert key.release(1, tokens[-1]) is True
            noted.add(answer(session, "SELECT forgotten FROM fence_internal.life"))
        assert len(tokens) > answer(session, "SELECT count(*) FROM fence_internal.delegation")
        assert boot_ms() - begin >= 300 * (len(noted) - 1)  # once a lease and the skew
        first = Lock(session, "k0")
        session.execute("SELECT setval('fence_internal.delegation_counter', 1)")
        assert outcome(first.grant, 2) == "ZF019"
        session.execute("SELECT setval('fence_internal.delegation_counter', %s)", [max(noted)])
        assert first.grant(2).token > tokens[0]
