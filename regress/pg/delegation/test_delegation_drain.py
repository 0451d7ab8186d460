"""A delegation that ends while its holder is at work: what he writes afterwards is not stored, what
he had begun to commit is seen by the next one, and nobody waits for him for long."""
import psycopg
import pytest
from pg.client_process import Client
from pg.locks import outcome
from scene import Background, owner, wait_until

LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]


@pytest.fixture(name="frozen")
def client_that_freezes(server):
    client = Client(server, "frozen")
    yield client
    client.end()


def begin(client, lock, token, value, level=LEVELS[0]):
    """The first holder's transaction, left open."""
    client.ask(f"BEGIN ISOLATION LEVEL {level}")
    assert client.ask(lock.assert_sql(1, token)) == ""
    assert client.ask(lock.write_sql(value)) == "done"


def recall(scene, lock):
    """At once, and then it is over."""
    by = scene.connect()
    by.execute("SET fence.recall_grace = 0")
    assert lock.recall(by) is True


# ---- recalled --------------------------------------------------------------------------

@pytest.mark.parametrize("when", ["before the assertion", "before the write", "before the commit"])
def test_recalled_holder_writes_no_more(scene, lock, when):  # R19, pains 43, 68
    """Whatever he had done by then."""
    token = lock.grant(1).token
    own = scene.connect()
    own.execute("BEGIN")
    steps = {"before the assertion": lock.assert_sql(1, token), "before the write": lock.write_sql("late"),
             "before the commit": "COMMIT"}
    codes = []
    for name, sql in steps.items():
        if name == when:
            recall(scene, lock)
            wait_until(lambda: lock.holder() is None)
        codes.append(outcome(own.execute, sql))
    assert [code for code in codes if isinstance(code, str)][0] == "ZF008"
    assert lock.value() is None
    assert lock.grant(2).recovery is True


def test_second_recall_changes_nothing(scene, lock):  # R26, R27
    """Neither is the holder told twice, nor has it longer; and it gives the key back once."""
    listening = scene.connect()
    listening.execute("LISTEN fence_recall")
    token = lock.grant(1).token
    own = scene.connect()
    lock.stage(1, token, "own", own)
    lock.connection.execute("SET fence.recall_grace = '60s'")
    own.execute("SET fence.recall_grace = '60s'")
    assert lock.recall() is True
    recalled_ms = lock.stored("recalled_ms")
    assert [lock.recall() for _ in range(3)] == [True] * 3
    assert lock.stored("recalled_ms") == recalled_ms > 0
    assert lock.holder() == (lock.fingerprint(1), token, True) and lock.pending(1) == [token]
    assert [lock.release(1, token, by=own), outcome(own.execute, "COMMIT").statusmessage] == [True, "COMMIT"]
    assert lock.release(1, token) is False and lock.recall() is False
    assert lock.value() == "own"
    lock.connection.execute("NOTIFY fence_recall, 'the end'")
    told = [note.payload for _, note in zip(range(2), listening.notifies())]
    assert told == [lock.fingerprint(1), "the end"]


def test_recalled_delegation_is_not_renewed(lock):  # R28, pain 42
    """By no call, so that its holder does not keep it by being quick."""
    token = lock.grant(1).token
    lock.connection.execute("SET fence.recall_grace = '60s'")
    assert lock.recall() is True
    deadline = lock.stored("deadline_ms")
    assert outcome(lock.renew, 1, token) == "ZF016"
    assert outcome(lock.grant, 1) == "ZF016"
    assert lock.ask(f"SELECT fence.delegation_renew_all('{owner(1)}', 60000)"
                    f" @> '[{{\"key\": \"{lock.key}\"}}]'") is False
    assert (lock.stored("deadline_ms"), lock.holder()[1]) == (deadline, token)
    lock.write(1, token, "within the grace time")
    assert lock.release(1, token) is True
    assert lock.grant(1).recovery is False


# ---- released --------------------------------------------------------------------------

def test_release_by_another_session_shuts_out_what_is_open(scene, lock):  # R20, R32, pain 68
    token = lock.grant(1).token
    lock.write(1, token, "before")
    own = scene.connect()
    lock.stage(1, token, "late", own)
    assert lock.release(1, token) is True
    granted = lock.grant(2)
    assert granted.recovery is False
    assert outcome(own.execute, "COMMIT") == "ZF008"
    assert lock.value() == "before"
    lock.write(2, granted.token, "next")


@pytest.mark.parametrize("order", [["assert", "write", "release"], ["release", "assert", "write"],
                                   ["assert", "release", "write"]])
def test_own_release_fences_nothing_of_its_transaction(scene, lock, order):  # R21, pain 14
    token = lock.grant(1).token
    own = scene.connect()
    steps = {"assert": lock.assert_sql(1, token), "write": lock.write_sql("own"),
             "release": lock.release_sql(1, token)}
    own.execute("BEGIN")
    for step in order:
        own.execute(steps[step])
    assert lock.is_held_by(1, token)
    own.execute("COMMIT")
    assert (lock.value(), lock.holder()) == ("own", None)


@pytest.mark.parametrize("level", LEVELS)
def test_release_counts_though_another_session_renews(scene, lock, level):
    """As a process does that renews all it has from time to time."""
    token = lock.grant(1).token
    own = scene.connect()
    own.execute(f"BEGIN ISOLATION LEVEL {level}")
    own.execute(lock.assert_sql(1, token))
    own.execute(lock.write_sql("own"))
    newer = lock.renew(1, token).token
    assert lock.release(1, token, by=own) is False
    assert lock.release(1, newer, by=own) is True
    lock.ask(f"SELECT fence.delegation_renew_all('{owner(1)}', 60000)")
    own.execute("COMMIT")
    assert (lock.value(), lock.holder()) == ("own", None)


@pytest.mark.parametrize("end", ["ROLLBACK", "ROLLBACK TO s; COMMIT", "SELECT 1 / 0"])
@pytest.mark.expects_in_log("there is no transaction in progress")
def test_release_that_is_undone_releases_nothing(scene, lock, end):  # M14, pain 14
    token = lock.grant(1).token
    own = scene.connect()
    own.execute("BEGIN; SAVEPOINT s")
    assert lock.release(1, token, by=own) is True
    outcome(own.execute, end)
    own.execute("ROLLBACK")
    assert lock.is_held_by(1, token)
    assert outcome(lock.grant, 2) == "ZF016"
    assert lock.release(1, token) is True


def test_commit_that_fails_releases_nothing(scene, lock):  # R68
    """Given a constraint that is looked at after all statements."""
    token = lock.grant(1).token
    own = scene.connect()
    own.execute("CREATE TEMP TABLE once (a int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
    lock.stage(1, token, "own", own)
    lock.release(1, token, by=own)
    own.execute("INSERT INTO once VALUES (1), (1)")
    assert outcome(own.execute, "COMMIT") == "23505"
    assert lock.is_held_by(1, token) and lock.value() is None


def test_release_does_not_revive(scene, lock):  # R71
    """Given a delegation that lapsed before the release, or between that and the commit."""
    early, late = scene.connect(), scene.connect()
    token = lock.grant(1, lease_ms=1000).token
    lock.stage(1, token, "early", early)
    late.execute("BEGIN")
    late.execute(lock.assert_sql(1, token))
    assert lock.release(1, token, by=early) is True
    wait_until(lambda: lock.holder() is None)
    assert lock.release(1, token, by=late) is False
    assert [outcome(by.execute, "COMMIT") for by in (early, late)] == ["ZF008"] * 2
    assert lock.value() is None
    assert lock.stored("released") is False


# ---- frozen ----------------------------------------------------------------------------

@pytest.mark.parametrize("level", LEVELS)
def test_frozen_past_its_deadline_nothing_lands(lock, frozen, level):  # R39
    token = lock.grant(1, lease_ms=1000).token
    begin(frozen, lock, token, "late", level)
    frozen.freeze()
    wait_until(lambda: lock.holder() is None)
    frozen.order("COMMIT")
    frozen.thaw()
    assert frozen.answer() == "ZF008"
    assert lock.value() is None
    frozen.ask("BEGIN")
    assert frozen.ask(lock.assert_sql(1, token)) == "ZF008"


def test_frozen_holder_is_ended_for_who_waits_and_for_nobody_else(scene, lock, frozen):  # pain 44
    """He has not even lost the key, as long as nobody stays to wait for it."""
    token = lock.grant(1).token
    begin(frozen, lock, token, "late")
    frozen.freeze()
    wait_until(lambda: scene.waits_for_client(frozen.pid))
    by = scene.connect()
    by.execute("SET fence.evict_after = '100ms'")
    assert [outcome(lock.grant, 2, by=by) for _ in range(3)] == ["ZF016"] * 3
    assert scene.is_alive(frozen.pid) and lock.is_held_by(1, token)
    granted = lock.grant(2, wait_ms=2000, by=by)
    assert granted.recovery is True
    scene.wait_for_exit(frozen.pid)
    lock.write(2, granted.token, "next")
    frozen.thaw()
    assert frozen.ask("COMMIT") in ("57P01", "no connection")
    assert lock.value() == "next"


# ---- failed, and tried again -----------------------------------------------------------

@pytest.mark.parametrize("level", LEVELS[1:])
def test_retry_goes_by_the_same_token(scene, lock, level):  # R24
    """Given a snapshot that is older than the delegation, and so does not show what the holder
    before has done. Who swallows the error writes nothing by it."""
    token = lock.grant(2).token
    own = scene.connect()
    own.execute(f"BEGIN ISOLATION LEVEL {level}")
    assert lock.value(own) is None
    lock.write(2, token, "before")
    assert lock.release(2, token) is True
    token = lock.grant(1).token
    own.execute("SAVEPOINT s")
    assert outcome(own.execute, lock.assert_sql(1, token)) == "40001"
    assert outcome(lock.grant, 2) == "ZF016"
    own.execute("ROLLBACK TO s")
    assert outcome(own.execute, lock.write_sql("blind", part=2)) == "ZF005"
    own.execute("ROLLBACK")
    own.execute(f"BEGIN ISOLATION LEVEL {level}")
    own.execute(lock.assert_sql(1, token))
    assert lock.value(own) == "before"
    own.execute(lock.write_sql("after"))
    assert outcome(lock.grant, 2) == "ZF016"
    own.execute("COMMIT")
    assert lock.value() == "after"


def test_dropped_table_fails_nobody_but_its_writer(scene, lock):  # R68
    """Given one that goes while its key is asked back."""
    lock.connection.execute("CREATE TABLE gone (id text PRIMARY KEY);"
                            " SELECT fence.fence_protect('gone', 'locks', '[\"id\"]', by => 'delegation')")
    token = lock.grant(1).token
    own, by = scene.connect(), scene.connect()
    own.execute("BEGIN")
    own.execute(lock.assert_sql(1, token))
    waiting = Background(lambda: lock.grant(2, wait_ms=30_000, by=by))
    wait_until(lambda: lock.pending(1) == [token])
    lock.connection.execute("DROP TABLE gone")
    with pytest.raises(psycopg.Error):
        own.execute(f"INSERT INTO gone VALUES ('{lock.key}')")
    own.execute("ROLLBACK")
    lock.write(2, waiting.get().token, "next")
