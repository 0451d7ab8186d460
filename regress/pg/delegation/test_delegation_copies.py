"""What becomes of record locks in a copy of their home, of whatever kind: see test_delegation_lives.py."""
import itertools

import pytest
from copies import by_psql, outcome as answer
from pg.lives import LEASE, Before, check_forgotten
from pg.locks import Lock, outcome
from pgserver import Server
from replica import ColdCopy, Replica
from scene import wait_until

PORTS = itertools.count(5500)


@pytest.fixture(name="own", scope="module")
def start_own():
    """Given what it takes to recover to an earlier time, and to be rewound."""
    conf = {"archive_mode": "on", "archive_command": "mkdir -p ../archive && cp %p ../archive/%f", "wal_log_hints": "on",
            "wal_keep_size": "256MB"}
    with Server(conf=conf) as server:
        yield server


# ---- a copy in the same server ----------------------------------------------------------

def by_strategy(strategy):
    def copy(server, source, target):
        server.sql(f"CREATE DATABASE {target} TEMPLATE {source} STRATEGY {strategy}")
    return copy


def by_dump(server, source, target):
    server.sql(f"CREATE DATABASE {target}")
    by_psql(server, source, target)


COPIES = {"WAL_LOG": by_strategy("wal_log"), "FILE_COPY": by_strategy("file_copy"), "pg_dump": by_dump}


@pytest.mark.parametrize("way", COPIES)
def test_copy_of_the_database(own, before, way):  # pain 41
    """What a copy needs anyway, fence_adopt, is all that it needs."""
    target = f"{before.database.name}_copy"
    COPIES[way](own, before.database.name, target)
    with own.connect(dbname=target) as session:
        a = Lock(session, "a")
        for call in (lambda: a.grant(2), lambda: a.write(1, before.token, "late"), lambda: a.renew(1, before.token),
                     lambda: a.release(1, before.token), a.recall):
            assert outcome(call) == "ZF007"
        assert answer(session, "SELECT fence.fence_adopt()") == 2
        check_forgotten(before, session)
    with before.database.connect() as session:
        Lock(session, "a").write(1, before.token, "goes on")
    own.sql(f"DROP DATABASE {target}")


def test_declared_restore(before):
    with before.database.connect() as session:
        Lock(session, "a").write(1, before.token, "before")
        assert answer(session, "SELECT fence.fence_declare_restore()") == 2
        check_forgotten(before, session)


# ---- another server -----------------------------------------------------------------------

@pytest.fixture(name="replica")
def make_replica(own):
    """Makes a server that is gone after the test."""
    made = []

    def make(kind=Replica, **more):
        port = next(PORTS)
        made.append(kind(own, f"home{port}", port, **more))
        return made[-1]
    yield make
    for one in made:
        one.stop()


def live_on(before):
    """The original has another life, of which a copy never hears."""
    before.database.server.restart("immediate")
    with before.database.connect() as session:
        before.highest = Lock(session, "c").grant(3).token


def test_promotion(own, before, replica):
    """Also for a session of before, and where the primary had begun another life."""
    standby = replica().start()
    standby.catch_up()
    with standby.connect(dbname=before.database.name) as session:
        standby.ask("SELECT pg_wal_replay_pause()::text")
        live_on(before)
        standby.promote()
        check_forgotten(before, session)
    with before.database.connect() as session:
        Lock(session, "a").grant(4)


def test_old_primary_that_wins_again(before, replica):  # pain 37
    """It takes no token of its successor, and its own show a client that it is the older one."""
    standby = replica().start()
    standby.catch_up()
    standby.promote()
    with standby.connect(dbname=before.database.name) as session:
        newer = Lock(session, "a").grant(1).token
    with before.database.connect() as session:
        a = Lock(session, "a")
        assert (outcome(a.write, 1, newer, "lost"), outcome(a.renew, 1, newer)) == ("ZF008", "ZF008")
        assert a.value() == "before"
    live_on(before)
    assert before.highest < newer


def test_recovery_to_an_earlier_time(own, before, replica):
    copy = replica(standby=False)
    own.sql("SELECT pg_create_restore_point('earlier')")
    last = own.sql("SELECT pg_walfile_name(pg_switch_wal())")
    wait_until(lambda: (own.folder / "archive" / last).exists())
    live_on(before)
    copy.recover(restore_command=f"cp {own.folder}/archive/%f %p", recovery_target_name="earlier")
    copy.start()
    copy.wait_for_end_of_recovery()
    with copy.connect(dbname=before.database.name) as session:
        check_forgotten(before, session)


def test_base_backup_that_is_started_alone(before, replica):
    """Its timeline is that of the original."""
    copy = replica(standby=False)
    live_on(before)
    copy.start()
    copy.wait_for_end_of_recovery()
    assert copy.ask("SELECT timeline_id FROM pg_control_checkpoint()") == 1
    with copy.connect(dbname=before.database.name) as session:
        check_forgotten(before, session)


def test_files_of_a_stopped_server(own, before, replica):
    """Both live on the same machine, with the same numbers in their control files."""
    own.stop()
    copy = replica(ColdCopy)
    own.start()
    copy.start()
    with copy.connect(dbname=before.database.name) as session:
        check_forgotten(before, session)
    with before.database.connect() as session:
        Lock(session, "a").write(1, before.token, "goes on")


def test_old_primary_that_is_rewound(before, replica):
    """To where the new one is, which it follows and then follows upon."""
    old = replica().start()
    old.catch_up()
    old.promote()
    new = replica(of=old).start()
    new.catch_up()
    new.promote()
    with old.connect(dbname=before.database.name) as session:
        before.token = before.highest = Lock(session, "a").grant(1, LEASE).token
    old.stop("fast")
    old.rewind(new)
    old.start()
    old.catch_up()
    with new.connect(dbname=before.database.name) as session:
        before.highest = max(before.highest, Lock(session, "c").grant(3).token)
    old.promote()
    with old.connect(dbname=before.database.name) as session:
        check_forgotten(before, session)


@pytest.mark.long
def test_upgraded_cluster():
    """By links to the files of the old one, the unlogged ones included."""
    with Server() as old, Server() as new:
        before = Before(old)
        new.sql("DROP DATABASE fence", database="postgres")
        old.stop()
        new.stop()
        new.run("pg_upgrade", "--link", "-b", old.bindir, "-B", new.bindir, "-d", old.data, "-D", new.data, "-U", "postgres",
                "-s", new.folder)
        new.start()
        with new.connect() as session:
            assert outcome(Lock(session, "a").grant, 2) == "ZF007"
            assert answer(session, "SELECT fence.fence_adopt()") == 2
            check_forgotten(before, session)
