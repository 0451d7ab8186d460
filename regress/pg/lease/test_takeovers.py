"""What a takeover does about the previous owner: its last commit, and its open transactions."""
import json
import re
import time
from pathlib import Path

import pytest
from copies import outcome
from pg.handovers import POLLS, RESIGNING_POLL
from protected import make_table
from scene import Background, evict, owner, wait_until
from wire import SYNC, bind, call, execute, parse

EVICT_AFTER = 0.3
SETTINGS = ("-c fence.evict_after=300 -c fence.commit_wait=100"
            " -c log_lock_waits=on -c deadlock_timeout=50")
REPEATABLE_READ = r"-c default_transaction_isolation=repeatable\ read"


def acquire(scene, by, lease_ms=0):
    return scene.ask("SELECT fence.fence_acquire('n', %s, %s, 30000)", scene.key, lease_ms, by=by)


def write(scene, owned, by, value):
    by.execute("SELECT fence.fence_assert('n', %s, %s, %s)",
               [scene.key, owned["epoch"], owned["writer"]])
    by.execute("INSERT INTO job VALUES (%s, 1, %s) ON CONFLICT (id, part) DO UPDATE SET v = %s",
               [scene.key, value, value])


class BusyOwner:
    """Has locked its row and the advisory lock 2, and runs a statement until freeze()."""

    def __init__(self, scene):
        make_table(scene.server)
        self.scene, self.session, self.gate = scene, scene.connect(), scene.connect()
        self.pid = self.session.info.backend_pid
        self.gate.execute("SELECT pg_advisory_lock(1)")
        owned = acquire(scene, self.session)
        self.session.execute("BEGIN; SELECT pg_advisory_xact_lock(2)")
        write(scene, owned, self.session, "old")
        self.work = Background(self.session.execute, "SELECT pg_advisory_xact_lock(1)")
        wait_until(scene.waiting)

    def freeze(self):
        self.gate.execute("SELECT pg_advisory_unlock(1)")
        self.work.get()


def blocked_for_some_ticks(scene, pid):
    return scene.ask("SELECT count(*) FROM pg_locks WHERE pid = %s"
                     " AND waitstart < clock_timestamp() - interval '500 ms'", pid)


@pytest.mark.parametrize("acquirer", ["same_block", "same_session", "disconnected"])
def test_an_owner_that_freezes_after_the_takeover_is_evicted(scene, server, acquirer):
    old, new = BusyOwner(scene), scene.connect(options=SETTINGS)
    pid, before = new.info.backend_pid, len(server.log())
    first = scene.connect() if acquirer == "disconnected" else new
    if acquirer == "same_block":
        new.execute("BEGIN")
    owned = acquire(scene, first, 60_000 if acquirer == "disconnected" else 0)
    if acquirer == "disconnected":
        first.close()
    if acquirer != "same_block":
        assert outcome(new, "SELECT 1/0") == "22012"  # an error stops the session's timers
        new.execute("BEGIN")
    update = Background(write, scene, owned, new, "new")
    wait_until(lambda: blocked_for_some_ticks(scene, pid))
    assert scene.is_alive(old.pid), "it is still running its statement"
    busy_at = time.monotonic()
    old.freeze()
    assert update.get(10) is None
    waited = time.monotonic() - busy_at
    assert waited > EVICT_AFTER / 2
    new.execute("COMMIT")
    log = server.log()[before:]
    [idle_ms] = re.findall(
        rf"terminated process {old.pid}, which was idle in a transaction for (\d+) ms, so that"
        rf' process {pid} can use key "{scene.key}" in namespace "n"', log)
    assert 300 <= int(idle_ms) <= 1000 * waited + 1
    assert log.count(f"process {pid} still waiting") == 1


def test_the_acquirer_evicts_it_for_other_sessions_too(scene):
    old = BusyOwner(scene)
    acquire(scene, scene.connect(options=SETTINGS))
    old.freeze()
    assert Background(scene.ask, "SELECT 1 FROM pg_advisory_xact_lock(2)").get(10) == 1


@pytest.mark.parametrize("statements", [
    ["BEGIN", "SELECT 1/0", "SELECT"], ["BEGIN", "SAVEPOINT s", "SELECT 1/0", "SELECT", "SELECT"],
    ["BEGIN", "SELECT 1/0", "no statement"],
    ["DO $$ BEGIN PERFORM 1/0; EXCEPTION WHEN OTHERS THEN END $$", "BEGIN", "SELECT 1/0",
     "SELECT"]], ids=["block", "savepoint", "syntax", "caught"])
def test_the_watch_survives_any_errors(scene, statements):
    old = BusyOwner(scene)
    new = scene.connect(options=f"{SETTINGS} -c log_min_messages=panic")
    acquire(scene, new)
    assert [Background(new.execute, one).get() for one in statements][-1] in ("25P02", "42601")
    old.freeze()
    scene.wait_for_exit(old.pid)


def test_also_in_the_transaction_that_began_it_after_the_takeover(scene):
    old, new = BusyOwner(scene), scene.connect(options=SETTINGS)
    scene.claim(2)
    new.execute("BEGIN")
    assert evict(scene, 2, by=new) == 0
    assert outcome(new, "SELECT 1/0") == "22012"
    old.freeze()
    scene.wait_for_exit(old.pid)


@pytest.mark.parametrize("end", ["evicted", "rolled_back"])
def test_the_timer_stops_when_nothing_is_watched(scene, end):
    def wakeups():
        status = Path(f"/proc/{new.info.backend_pid}/status").read_text()
        return int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", status, re.M)[1])

    def sleeps_through_five_ticks():
        before = wakeups()
        scene.observer.execute("SELECT pg_sleep(0.5)")
        return wakeups() == before

    old, new = BusyOwner(scene), scene.connect(options=SETTINGS)
    acquire(scene, new)
    assert not sleeps_through_five_ticks()
    old.freeze()
    if end == "rolled_back":
        old.session.close()
    scene.wait_for_exit(old.pid)
    wait_until(sleeps_through_five_ticks, 5)


def test_a_renewal_evicts_more_owners_than_it_can_watch(scene):
    scene.claim(0)
    olds = [scene.connect() for _ in range(20)]
    pids = [old.info.backend_pid for old in olds]
    for old in olds:
        old.execute("BEGIN;" + scene.append_sql(0, old.info.backend_pid))
    scene.claim(1)
    wait_until(lambda: scene.ask("SELECT max(state_change) < clock_timestamp() - interval '310 ms'"
                                 " FROM pg_stat_activity WHERE pid = ANY (%s)", pids))
    owners = json.dumps([{"namespace": "n", "key": scene.key, "epoch": 1, "writer": owner(1)}])
    assert scene.ask("SELECT fence.fence_renew_many(%s)", owners,
                     by=scene.connect(options=SETTINGS)) == []
    for pid in pids:
        scene.wait_for_exit(pid)


def test_nobody_is_evicted_while_a_commit_of_very_many_keys_renews_the_lease(scene):
    """It locks no key. It waits here, before it stores the renewal, for the table of leases."""
    keys = [scene.key, *(f"{scene.key} {number}" for number in range(70))]
    for key in keys:
        scene.claim(1, key)
    idle, renewer, gate = scene.connect(), scene.connect(), scene.connect()
    idle.execute("BEGIN;" + scene.append_sql(1, 1))
    renewer.execute("BEGIN")
    renewer.execute("SELECT fence.fence_assert_keys('n', %s::text[], 1, %s)", [keys[1:], owner(1)])
    renewer.execute("SELECT fence.fence_renew('n', %s, 1, %s, 60000)", [scene.key, owner(1)])
    gate.execute("BEGIN; LOCK fence_internal.lease IN SHARE MODE")
    renewed = Background(renewer.execute, "COMMIT")
    wait_until(scene.waiting)
    rival = scene.connect(options="-c fence.evict_after=100")
    taken = Background(rival.execute, "SELECT fence.fence_acquire('n', %s)", [scene.key])
    wait_until(lambda: len(scene.waiting()) == 2)
    gate.execute("COMMIT")
    renewed.get()
    assert taken.get() == "ZF016"
    assert idle.execute("COMMIT").statusmessage == "COMMIT"


def test_a_worker_that_waits_for_a_cancel_does_not_miss_it(scene):
    web, worker = scene.connect(), scene.connect()
    web.execute(f"BEGIN; SELECT fence.fence_depose('n', '{scene.key}')")
    worker.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    taken = Background(acquire, scene, worker)
    wait_until(scene.waiting)
    web.execute("COMMIT")
    assert taken.get() == "ZF012"


def test_but_one_that_was_rolled_back_leaves_the_key_new(scene):
    web, worker = scene.connect(), scene.connect()
    worker.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    web.execute(f"BEGIN; SAVEPOINT s; SELECT fence.fence_depose('n', '{scene.key}');"
                " ROLLBACK TO s; COMMIT")
    assert acquire(scene, worker)["epoch"] == "1"


def test_after_a_claim_fence_evict_does(scene):
    old, new = BusyOwner(scene), scene.connect(options=SETTINGS)
    scene.claim(2, by=new)
    assert evict(scene, 2, by=new) == 0
    old.freeze()
    assert Background(scene.ask, "SELECT 1 FROM pg_advisory_xact_lock(2)").get(10) == 1


@pytest.mark.parametrize("undo", ["ROLLBACK", "ROLLBACK TO s; COMMIT"])
def test_a_takeover_that_is_rolled_back_leaves_the_owner_alone(scene, undo):
    old, new = BusyOwner(scene), scene.connect(options=SETTINGS)
    new.execute("BEGIN; SAVEPOINT s")
    acquire(scene, new)
    new.execute(undo)
    old.freeze()
    wait_until(lambda: scene.ask(
        "SELECT coalesce(max(state_change) < clock_timestamp() - interval '700 ms', true)"
        " FROM pg_stat_activity WHERE pid = %s", old.pid))
    assert old.session.execute("COMMIT").statusmessage == "COMMIT"


@pytest.fixture(name="taken")
def key_of_an_earlier_owner(scene):
    scene.claim(1)
    scene.observer.execute(f"""
        CREATE TABLE IF NOT EXISTS balance AS SELECT 100 AS cents;
        CREATE OR REPLACE FUNCTION cents(jsonb) RETURNS int LANGUAGE plpgsql
          AS 'BEGIN RETURN (TABLE balance); END';
        CREATE OR REPLACE FUNCTION withdraw(key text) RETURNS int LANGUAGE plpgsql
          AS $$ BEGIN PERFORM fence.fence_acquire('n', key, 0); RETURN (TABLE balance); END $$;
        CREATE OR REPLACE FUNCTION claim_and_read(key text) RETURNS int LANGUAGE sql
          AS $$ SELECT fence.oplog_metadata_upsert('n', key, 2, '{owner(2)}'); TABLE balance $$""")
    return scene.key


@pytest.mark.parametrize("statement", [
    "SELECT withdraw('{key}')", "SELECT claim_and_read('{key}')", "SELECT cents({call})",
    "SELECT {call}, (TABLE balance)", "SELECT {call}, cents FROM balance",
    "UPDATE balance SET cents = 0 RETURNING {call}",
    "WITH owned AS (SELECT {call}) SELECT cents FROM owned, balance",
    "DO $$ BEGIN PERFORM {call}; END $$",
    "DO $$ DECLARE r record; BEGIN FOR r IN SELECT {call} LOOP END LOOP; END $$"])
def test_a_statement_that_could_read_with_its_older_snapshot_takes_nothing_over(
        scene, taken, statement):
    statement = statement.format(key=taken, call=f"fence.fence_acquire('n', '{taken}', 0)")
    assert Background(scene.connect(options=REPEATABLE_READ).execute, statement).get() == "ZF012"
    scene.observer.execute(statement)


@pytest.mark.parametrize("statement", [
    "SELECT {call}", "SELECT ({call} ->> 'epoch')::bigint", "SELECT {call}::text LIMIT 1",
    "SELECT * FROM {call}", "SELECT * FROM jsonb_to_record({call}) AS r(epoch text)",
    "SELECT r ->> 'epoch', r ->> 'writer' FROM (SELECT {call} AS r) AS one",
    "WITH one AS (SELECT {call} AS r) SELECT r ->> 'epoch' FROM one", "EXECUTE prepared"])
def test_a_call_that_is_the_whole_statement_does(scene, taken, statement):
    session = scene.connect(options=REPEATABLE_READ)
    acquire_sql = f"fence.fence_acquire('n', '{taken}', 0)"
    session.execute(f"PREPARE prepared AS SELECT {acquire_sql}")
    session.execute(statement.format(call=acquire_sql))
    assert scene.ask("SELECT epoch FROM fence.oplog_metadata WHERE key = %s", taken) == 2


def test_also_in_a_named_portal_and_by_the_fast_path(scene, taken, wire):
    wire.ask("SET default_transaction_isolation = serializable")
    wire.send(parse(scene.claim_sql(2)), bind(portal="named"), execute(portal="named"), SYNC)
    assert wire.answers()[-2:] == ["done SELECT 1", "ready I"]
    claim = scene.ask("SELECT 'fence.oplog_metadata_upsert(text, text, bigint, text)'"
                      "::regprocedure::oid")
    wire.send(call(claim, "n", taken, 3, owner(3)))
    assert wire.answers() == ["row NULL", "ready I"]


@pytest.mark.parametrize("poll", POLLS, ids=["campaign", "once"])
def test_a_poll_that_would_resign_wins_above_read_committed(scene, poll):
    """Another function of the same name could read the key's rows with the old snapshot."""
    def answer(statement):
        return db.execute(statement, {"key": scene.key, "writer": owner(2)}).fetchone()[0]["owned"]

    scene.claim(1)
    db = scene.connect(options="-c default_transaction_isolation=serializable")
    db.execute("CREATE FUNCTION pg_temp.fence_resign(text, text, text) RETURNS boolean"
               " LANGUAGE plpgsql AS 'BEGIN RETURN true; END'")
    statement = RESIGNING_POLL.format(poll=poll)
    assert Background(answer, statement.replace("ELSE fence.", "ELSE pg_temp.")).get() == "ZF012"
    assert answer(statement) is True
