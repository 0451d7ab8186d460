"""What grants of record locks and commits under them wait for: the disk, and standbys. On a server
on which nobody else flushes the log."""
import os
import signal
from pathlib import Path

import pytest
from pg.locks import Lock, make_table, outcome
from pgserver import Server
from scene import Background, Scene, wait_until

QUIET = {"fsync": "on", "autovacuum": "off", "checkpoint_timeout": "1h", "bgwriter_lru_maxpages": "0",
         "synchronous_standby_names": "nobody", "synchronous_commit": "local"}


@pytest.fixture(name="own", scope="module")
def quiet_server():
    with Server(conf=QUIET) as server:
        make_table(server)
        server.sql("VACUUM")  # else the first to read a page of the catalog may tidy it, in the log
        yield server


def stop_if_idle(scene, writer):
    """Stopped in a flush, it would keep the lock that every commit needs."""
    os.kill(writer, signal.SIGSTOP)
    wait_until(lambda: ") T " in Path(f"/proc/{writer}/stat").read_text())
    idle = scene.ask(f"SELECT wait_event FROM pg_stat_activity WHERE pid = {writer}") == "WalWriterMain"
    if not idle:
        os.kill(writer, signal.SIGCONT)
    return idle


@pytest.fixture(name="session")
def scene_on_it(own):
    """Its writer of the log is stopped."""
    scene = Scene(own)
    writer = scene.ask("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")
    wait_until(lambda: stop_if_idle(scene, writer))
    yield scene
    os.kill(writer, signal.SIGCONT)
    scene.close()


class Log:
    """How far it is flushed and written, and how often it was flushed."""

    def __init__(self, scene):
        self.scene = scene

    def flushed(self):
        return self.scene.ask("SELECT pg_current_wal_flush_lsn()")

    def inserted(self):
        return self.scene.ask("SELECT pg_current_wal_insert_lsn()")

    def flushes(self, *sessions):
        for session in sessions:
            session.execute("SELECT pg_stat_force_next_flush()")
        if self.scene.observer.info.server_version >= 180000:
            return self.scene.ask("SELECT sum(fsyncs)::bigint FROM pg_stat_io"
                                  " WHERE object = 'wal' AND context = 'normal'")
        return self.scene.ask("SELECT wal_sync FROM pg_stat_wal")


def test_grant_waits_for_no_flush(session):  # R7, R8
    """But for the first one of a life, which says durably that it has begun."""
    log, lock = Log(session), Lock(session.observer, session.key)
    lock.grant(1)
    before = log.flushed(), log.inserted()
    for number in range(50):
        cold = Lock(session.observer, f"{session.key}-{number}")
        token = cold.renew(1, cold.grant(1).token).token
        if number % 2:
            assert cold.release(1, token) is True
            cold.grant(1)
    assert log.flushed() == before[0] and log.inserted() > before[1]
    session.claim(1)  # the measure itself
    assert log.flushed() > before[1]


@pytest.mark.parametrize("granted_with, written_with, flushes",
                         [("local", "local", 0), ("local", "off", 1), ("off", "off", 1)])
def test_key_changes_hands_with_a_flush_where_the_holder_left_it_out(session, granted_with, written_with,
                                                                     flushes):
    """synchronous_commit of the sessions that ask for the key and write under it. The next holder's
    grant waits for what a commit before did not wait for, and for nothing else."""
    log, lock = Log(session), Lock(session.observer, session.key)
    asks, writes = session.connect(), session.connect()
    asks.execute(f"SET synchronous_commit = {granted_with}")
    writes.execute(f"SET synchronous_commit = {written_with}")
    for turn in range(10):
        granted = lock.grant(1, by=asks)
        for part in range(3):
            written = log.inserted()
            lock.write(1, granted.token, turn, by=writes)
            assert (log.flushed() > written) == (written_with != "off")
        assert lock.release(1, granted.token, by=asks) is True
        before = log.flushes(asks, writes, session.observer)
        lock.release(2, lock.grant(2).token)
        assert log.flushes(session.observer) - before == flushes


def test_next_holder_sees_a_commit_that_was_under_way(own, session):  # R23, R68
    """Given one that waits for a standby which is not there: nobody sees it yet, but it counts. A
    recall that gives up waiting for it has changed nothing."""
    lock = Lock(session.observer, session.key)
    token = lock.grant(1).token
    late, by = session.connect(), session.connect()
    late.execute("SET synchronous_commit = on")
    lock.stage(1, token, "under way", late)
    commit = Background(late.execute, "COMMIT")
    wait_until(lambda: session.ask("SELECT count(*) FROM pg_stat_activity WHERE pid = %s AND wait_event = 'SyncRep'",
                                   late.info.backend_pid) == 1)
    by.execute("SET fence.commit_wait = '50ms'")
    assert outcome(lock.recall, by) == "55P03"
    assert lock.holder() == (lock.fingerprint(1), token, False)
    waiting = Background(lambda: lock.grant(2, wait_ms=5000, by=by))
    wait_until(lambda: by.info.backend_pid in [pid for pid, _, _ in session.waiting()])
    assert (lock.value(), waiting.done(), commit.done()) == (None, False, False)
    own.conf(synchronous_standby_names="")
    granted = waiting.get()
    assert lock.value(by) == "under way"
    assert commit.get().statusmessage == "COMMIT"
    lock.write(2, granted.token, "next")
