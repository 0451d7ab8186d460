"""Policy quorum, with a real synchronous standby whose link is cut."""
import json
import select

import pytest
from pg.locks import Lock, outcome
from pg_calls import FORCE_PARALLEL
from pgserver import Server
from scene import Background, Scene, owner, wait_until
from synchronous import CANCELLED_WAIT, Pair
from wire import FLUSH, SYNC, Wire, bind, call, extended, message, parse, query

pytestmark = pytest.mark.expects_in_log(CANCELLED_WAIT)

A, B = owner(1), owner(2)
TOKEN = "0000000000000002-0000000000000001-0000000000000008"
QUICK_SUBSCRIBER = {"wal_retrieve_retry_interval": "10ms"}
IN_DOUBT = ["error 08007", "end"]
MINE = f"'all', 'k', 1, '{A}'"
# Each is called twice, so most of them find their work done the second time.
CHANGES = [
    f"oplog_metadata_upsert({MINE})",
    f"try_oplog_metadata_upsert({MINE})",
    f"""oplog_metadata_upsert_many('all', '[{{"key": "staged", "epoch": 1}}]', '{A}')""",
    "fence_acquire('all', 'acquired', 0)",
    "try_fence_acquire('all', 'acquired', 0)",
    "fence_lock('all', 'acquired'), random()",  # A lone lock would be refused.
    "try_fence_lock('all', 'acquired'), random()",
    f"fence_renew({MINE})",
    f"""fence_renew_many('[{{"namespace": "all", "key": "k", "epoch": 1, "writer": "{A}"}}]')""",
    f"fence_campaign('all', 'led', '{A}')",
    "fence_depose('all', 'led')",
    f"fence_once('all', 'job', '{A}', 1, 1000)",
    f"fenced_publish({MINE}, 'all', 'staged', 1)",
    f"fence_release({MINE})",
    f"oplog_metadata_upsert('all', 'gone', 9, '{A}')",
    f"fenced_delete('all', 'gone', 9, '{A}')",
    "fence_purge('all', 0)",
    "fence_sweep('all', 0, NULL)",
    f"oplog_metadata_upsert('all', 'high', 900, '{A}')",
    "fence_reset('all', 'high', (SELECT epoch - 1 FROM fence.oplog_status WHERE key = 'high'))",
    "fence_namespace_set('other', 'optional')",
    "shard_space_create('s', 2)",
    f"executor_register('s', '{A}', '{A}', 'a')",
    f"executor_renew('s', '{A}')",
    "shard_rebalance('s')",
    "shard_depose('s', 1)",
    f"shard_release('s', '{A}', '[0]')",
    f"executor_deregister('s', '{A}')",
    "delegation_scope_set('files', 'external')",
    f"delegation_grant('files', 'k', '{A}', 60000, 0, 'request')",
    f"delegation_grant('files', 'k', '{A}', 60000, 0)",
    f"delegation_renew_all('{A}', 60000)",
    """membership_stage(2, '["elsewhere"]')""",
    "membership_activate(2)",
    """membership_install(2, '["elsewhere"]')""",
    f"delegation_accept('far', 'k', '{A}', '{TOKEN}')",
    "home_set_name('local')",
    """membership_install(3, '["local"]')""",
    "fence_policy_set('quorum')",
    "fence_policy_set('local')"]


@pytest.fixture(name="shared", scope="module")
def shared_pair():
    with Pair(conf={"autovacuum": "off", **QUICK_SUBSCRIBER}) as pair:
        yield pair


@pytest.fixture(name="pair")
def pair_under_quorum(shared):
    shared.restore()
    shared.set_policy("quorum")
    return shared


@pytest.fixture(name="scene")
def scene_of(pair):
    scene = Scene(pair.primary)
    scene.observer.execute("SET synchronous_commit = off")
    yield scene
    scene.close()


def cut_short(pair, *messages, how="cancel", before=None, **settings):
    """The answers to a request whose wait is ended, or that does not wait."""
    wire = Wire(pair.primary, **{"synchronous_commit": "off", **settings})
    if before:
        assert not [one for one in wire.ask(before) if one.startswith("error")]
    wire.send(*messages)
    answers = Background(wire.answers)
    if wait_until(lambda: pair.waiters() or answers.done()) is not True:
        pair.end_wait(how)
    found = [one for one in answers.get() if one not in ("columns", "parse", "bind", "done BEGIN")]
    wire.close()
    return found


def test_every_change_of_ownership_and_its_repeat_waits(pair, scene):
    pair.cut()
    for name in "fence_campaign", "fence_resign":
        assert cut_short(pair, query(f"SELECT fence.{name}('all', 'left', '{A}')")) == IN_DOUBT
    for change in CHANGES:
        if change.startswith("fenced_publish"):
            scene.ask(f"SELECT fence.fenced_append('all', 'staged', 1, '{A}', 1, 'entry')")
        for _ in range(2):
            assert cut_short(pair, query(f"SELECT fence.{change}")) == IN_DOUBT, change
    assert A not in pair.primary.log()


@pytest.mark.parametrize("level", ["off", "local", "remote_write", "on", "remote_apply"])
def test_it_is_acknowledged_when_the_standby_has_it(pair, scene, level):
    db = scene.connect(options=f"-c synchronous_commit={level}")
    pair.cut()
    claim = Background(scene.claim, 1, None, db)
    wait_until(pair.waiters)
    pair.restore()
    assert (claim.get(), claim.error) == (None, None)
    assert scene.ask("SHOW synchronous_commit", by=db) == level
    wait_until(lambda: pair.standby.ask(
        f"SELECT count(*) FROM fence.oplog_metadata WHERE key = '{scene.key}'"))
    assert pair.standby.ask("SELECT fence.fence_capabilities()->>'policy'") == "quorum"


def test_other_writes_keep_the_durability_of_the_session(pair, scene):
    scene.claim(1)
    lock = Lock(scene.observer, scene.key)
    lock.release(1, lock.grant(1).token)
    scene.ask("SELECT fence.fence_renew('n', %s, 1, %s)", scene.key, A)
    pair.cut()
    for sql in (scene.append_sql(1, 1), lock.grant_sql(1),
                f"SELECT fence.fence_campaign('n', '{scene.key}', '{B}')",
                f"SELECT fence.fence_resign('n', '{scene.key}', '{B}')",
                f"SELECT fence.fenced_put('n', '{scene.key}', 1, '{A}', 'name', 'value')",
                f"SELECT fence.fence_finish('n', '{scene.key}', 1, '{A}', '1/')",
                f"SELECT fence.fence_once('n', '{scene.key}', '{B}', 1)",
                f"BEGIN; SELECT fence.fence_assert('n', '{scene.key}', 1, '{A}'); COMMIT",
                f"SELECT fence.try_oplog_metadata_upsert('n', '{scene.key}', 0, '{B}')"):
        assert cut_short(pair, query(sql))[-1] == "ready I", sql


def test_the_repeat_of_a_finish_waits_as_the_finish_did(pair, scene):
    scene.claim(1)
    pair.cut()
    db = scene.connect(options="-c synchronous_commit=on")
    for _ in range(2):
        finish = Background(db.execute,
                            f"SELECT fence.fence_finish('n', '{scene.key}', 1, '{A}', '1/', '')")
        pair.end_wait()
        finish.get()


def test_a_wait_that_is_cut_short_shows_no_success(pair, scene):
    pair.cut()
    for epoch, quiet in enumerate(("notice", "error")):
        claim = query(scene.claim_sql(epoch))
        assert cut_short(pair, claim, client_min_messages=quiet) == IN_DOUBT
    assert cut_short(pair, query(scene.claim_sql(2)), how="terminate") == IN_DOUBT
    # The server stops this timer before the commit of a statement, but not of a procedure.
    procedure = (f"DO $$ BEGIN {scene.claim_sql(3).replace('SELECT', 'PERFORM')}; COMMIT;"
                 f" {scene.append_sql(3, 1).replace('SELECT', 'PERFORM')}; END $$")
    for sql in procedure, procedure.replace("BEGIN", "BEGIN COMMIT;"):
        assert cut_short(pair, query(sql), how="timeout", statement_timeout="500") == IN_DOUBT
    assert cut_short(pair, query(scene.claim_sql(4)), how="unset") == IN_DOUBT
    assert scene.log() == []
    assert "PANIC" not in pair.primary.log()


def test_no_row_precedes_the_standby(pair, scene):
    claim = scene.claim_sql(1)
    keys = json.dumps([{"key": f"{scene.key}-{i}", "epoch": 1} for i in range(500)])
    pair.cut()
    for messages in (
            [extended(claim), SYNC],
            [extended(claim, rows=1), SYNC],
            [extended(scene.claim_sql(2)), extended("SELECT 1"), SYNC],
            [query(f"BEGIN; {scene.claim_sql(3)}; SET LOCAL synchronous_commit = off; COMMIT")],
            [query(f"{scene.claim_sql(4)}; DO $$ BEGIN RAISE NOTICE 'flushes'; END $$")],
            # More than the server's buffer holds.
            [query(f"SELECT fence.oplog_metadata_upsert_many('n', '{keys}', '{A}')")]):
        assert cut_short(pair, *messages) == IN_DOUBT, messages
    answers = cut_short(pair, extended("SELECT 1"), extended(scene.claim_sql(5)), SYNC)
    assert answers == ["row 1", "done SELECT 1", *IN_DOUBT]


def test_nor_does_the_result_of_a_function_call_or_a_notification(pair, scene):
    scene.observer.execute(f"""CREATE FUNCTION {scene.key}() RETURNS int LANGUAGE sql
                               AS $$ {scene.claim_sql(1)}; NOTIFY changed; SELECT 1 $$""")
    function = scene.ask("SELECT %s::regproc::oid", scene.key)
    pair.cut()
    for how in "cancel", "terminate":
        assert cut_short(pair, call(function), how=how, before="LISTEN changed") == IN_DOUBT


@pytest.mark.parametrize("how", ["cancel", "terminate", "shutdown"])
def test_nor_does_that_of_a_replication_connection(pair, scene, how):
    """A shutdown ends such a session last, by another signal."""
    with pair.stalled():
        wire = Wire(pair.primary, replication="database")
        wire.send(query(scene.claim_sql(1)))
        pair.end_wait(how)
        answers = wire.answers()  # before the standby goes on, whose confirmation would still count
    if how == "shutdown":
        pair.restart()
    assert answers == ["columns", *IN_DOUBT]
    wire.close()


def test_a_parallel_plan_changes_no_ownership(pair, scene):
    """A parallel worker has no commit of its own that could wait."""
    scene.claim(1)
    mine = f"'n', '{scene.key}', 1, '{A}'"
    scene.ask(f"SELECT fence.fence_renew({mine})")
    scene.observer.execute(f"""CREATE FUNCTION {scene.key}(sql text) RETURNS void PARALLEL SAFE
                               LANGUAGE plpgsql AS 'BEGIN EXECUTE sql; END'""")
    wire = Wire(pair.primary)
    wire.ask(FORCE_PARALLEL.format(local="false").replace("SELECT", "SELECT 1"))
    done = [f"oplog_metadata_upsert({mine})", f"fence_renew({mine}, 1000)"]  # they need not write
    for change in done + [one for one in CHANGES if not one.startswith("fence_reset")]:
        answers = wire.ask(f"SELECT {scene.key}($$SELECT fence.{change}$$)")
        assert answers == ["columns", "error 25000", "ready I"], change
    wire.close()


def test_an_apply_worker_whose_wait_is_cancelled_starts_again(pair, scene):
    table = f"CREATE TABLE {scene.key}(epoch int)"
    with Server(conf={"wal_level": "logical"}, extension=False) as publisher:
        publisher.sql(f"{table}; CREATE PUBLICATION claims FOR ALL TABLES")
        scene.observer.execute(f"""{table};
            CREATE FUNCTION {scene.key}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
              PERFORM fence.oplog_metadata_upsert('n', '{scene.key}', NEW.epoch, '{A}');
              RETURN NEW;
            END $$;
            CREATE TRIGGER claims AFTER INSERT ON {scene.key} FOR EACH ROW
              EXECUTE FUNCTION {scene.key}();
            ALTER TABLE {scene.key} ENABLE ALWAYS TRIGGER claims""")
        scene.observer.execute(f"CREATE SUBSCRIPTION claims CONNECTION '{publisher.dsn()}'"
                               " PUBLICATION claims WITH (copy_data = false)")
        try:
            with pair.stalled():
                publisher.sql(f"INSERT INTO {scene.key} VALUES (1)")
                [worker] = wait_until(pair.waiters)
                pair.end_wait()
                wait_until(lambda: not scene.is_alive(worker))
            assert f"[{worker}] 08007 " in pair.primary.log()
            publisher.sql(f"INSERT INTO {scene.key} VALUES (2)")
            wait_until(lambda: scene.ask(f"SELECT array_agg(epoch) FROM {scene.key}") == [1, 2])
        finally:
            scene.observer.execute("DROP SUBSCRIPTION claims")


def test_in_a_block_or_pipeline_the_commit_is_the_acknowledgement(pair, scene):
    scene.claim(1)
    mine = f"'n', '{scene.key}', 1, '{A}'"
    pair.cut()
    for sql in (scene.claim_sql(1), f"SELECT fence.fence_renew({mine})",
                f"SELECT fence.fence_release({mine})", scene.claim_sql(2),
                "SELECT fence.fence_lock('n', 'locked')",
                "SELECT fence.try_fence_lock('n', 'locked')"):
        block = f"BEGIN; SAVEPOINT s; {sql}; RELEASE s"
        assert cut_short(pair, query("COMMIT"), before=block) == IN_DOUBT, sql
    wire = Wire(pair.primary, synchronous_commit="off")
    wire.send(extended("SELECT 1"), extended(scene.claim_sql(3)), FLUSH)
    assert [wire.answers("done")[-2] for _ in range(2)] == ["row 1", "row NULL"]
    wire.send(SYNC)
    wait_until(pair.waiters)
    assert not select.select([wire.socket], [], [], 0)[0]
    pair.end_wait()
    assert wire.answers() == IN_DOUBT
    wire.close()


def test_held_replies_arrive_whole_and_in_order(pair, scene):
    wire = Wire(pair.primary)
    assert wire.ask(f"{scene.claim_sql(1)}; SELECT repeat('x', 20000); SELECT 1/0") == [
        "columns", "row NULL", "done SELECT 1", "columns", "row " + "x" * 20000, "done SELECT 1",
        "error 22012", "ready I"]
    assert wire.ask(f"BEGIN; {scene.claim_sql(1)}; PREPARE TRANSACTION 'p'")[-2] == "error ZF006"
    wire.close()
    rows = scene.observer.execute(
        f"SELECT i, repeat('x', 1 << 20), ({scene.claim_sql(1)}) FROM generate_series(1, 70) AS i")
    assert [(i, len(text)) for i, text, _ in rows] == [(i, 1 << 20) for i in range(1, 71)]


ROWS = "repeat('x', 1000) FROM generate_series(1, 4000) AS i"


def stop_reading(pair, scene, sql):
    """A client whose session is stuck sending the answer."""
    wire = Wire(pair.primary)
    wire.send(query(sql))
    wait_until(lambda: scene.ask("SELECT query = %s AND wait_event_type = 'Client'"
                                 " FROM pg_stat_activity WHERE pid = %s", sql, wire.pid))
    return wire


def test_a_client_that_stops_reading_a_later_result_is_evicted(pair, scene):
    wire = stop_reading(pair, scene, f"{scene.claim_sql(1)}; SELECT {ROWS}")
    successor = scene.connect(options="-c fence.evict_after=200 -c lock_timeout=5s")
    assert scene.claim(2, by=successor) is None
    wait_until(lambda: not scene.is_alive(wire.pid))
    wire.close()


@pytest.mark.parametrize("last", ["i", "1 / (4000 - i)"], ids=["commit", "error"])
def test_one_that_stops_reading_a_held_result_keeps_no_lock_and_can_be_ended(pair, scene, last):
    wire = stop_reading(pair, scene, f"SELECT ({scene.claim_sql(1)}), {last}, {ROWS}")
    assert scene.key_locks(wire.pid) == []
    assert scene.ask("SELECT pg_terminate_backend(%s, 5000)", wire.pid)
    wire.close()


@pytest.mark.parametrize("result", ["copy", "function_call"])
def test_nor_does_one_whose_commit_fails_after_a_held_result(pair, scene, result):
    """The server sends an error before it releases any lock, and cannot be interrupted then."""
    scene.observer.execute(f"""
        CREATE TABLE {scene.key}(id int UNIQUE INITIALLY DEFERRED);
        CREATE FUNCTION {scene.key}() RETURNS text LANGUAGE sql AS $$
          INSERT INTO {scene.key} VALUES (1), (1); {scene.claim_sql(1)};
          SELECT repeat('x', 4 << 20) $$""")
    wire = Wire(pair.primary)
    wire.send(query(f"COPY (SELECT {scene.key}()) TO STDOUT") if result == "copy"
              else call(scene.ask("SELECT %s::regproc::oid", scene.key)))
    wait_until(lambda: select.select([wire.socket], [], [], 0)[0])
    wait_until(lambda: scene.key_locks(wire.pid) == [])
    assert wire.answers()[-2:] == ["error 23505", "ready I"]
    assert scene.ask("SELECT pg_terminate_backend(%s, 5000)", wire.pid)
    wire.close()


def test_nor_does_one_that_leaves_descriptions_unread_before_an_error(pair, scene):
    """The planner makes this call, so no statement completes before the error."""
    scene.observer.execute(f"""
        CREATE FUNCTION {scene.key}() RETURNS bigint IMMUTABLE LANGUAGE plpgsql
        AS $$ BEGIN RETURN ({scene.claim_sql(1)}); END $$""")
    wire = Wire(pair.primary)
    wire.send(parse(f"SELECT {scene.key}(){', 1' * 1000}"), bind(),
              *[message("D", b"P\0")] * 200, parse("no SQL"), SYNC)
    wait_until(lambda: scene.ask("SELECT wait_event = 'ClientWrite' FROM pg_stat_activity"
                                 " WHERE pid = %s", wire.pid))
    assert scene.ask("SELECT pg_terminate_backend(%s, 10000)", wire.pid)
    wire.close()


def test_remote_apply_also_waits_for_the_flush_of_a_logical_standby():
    with Server(conf={"wal_level": "logical"}) as primary, Server(conf=QUICK_SUBSCRIBER) as standby:
        primary.sql("CREATE PUBLICATION everything FOR ALL TABLES")
        standby.sql(f"CREATE SUBSCRIPTION s CONNECTION '{primary.dsn()}' PUBLICATION everything")
        wait_until(lambda: standby.sql("SELECT bool_and(srsubstate = 'r')"
                                       " FROM pg_subscription_rel") == "t", 60)
        primary.conf(synchronous_standby_names="s")
        primary.sql("CHECKPOINT")
        scene = Scene(primary)
        scene.ask("SELECT fence.fence_policy_set('quorum')")
        scene.observer.execute("SET synchronous_commit = remote_apply")
        for epoch in range(1, 4):
            assert scene.claim(epoch) is None
        scene.close()


def test_the_policy_at_the_commit_counts(pair, scene):
    pair.set_policy("local")
    wire = Wire(pair.primary, synchronous_commit="off")
    assert wire.ask(f"BEGIN; {scene.claim_sql(1)}")[-1] == "ready T"
    pair.set_policy("quorum")
    pair.cut()
    wire.send(query("COMMIT"))
    answers = Background(wire.answers)
    wait_until(lambda: pair.waiters() or answers.done())
    assert not answers.done()
    pair.end_wait()
    assert answers.get() == IN_DOUBT
    wire.close()


def test_without_a_synchronous_standby_only_policy_local_is_left(pair, scene):
    scene.claim(1)
    block = scene.connect()
    block.execute(f"BEGIN; {scene.claim_sql(2)}")
    pair.primary.conf(synchronous_standby_names=None)
    wait_until(lambda: scene.ask("SHOW synchronous_standby_names", by=block) == "")
    assert outcome(block.execute, "COMMIT") == "ZF012"
    wire = Wire(pair.primary)
    for sql in (scene.claim_sql(1), scene.claim_sql(2), "SELECT fence.fence_acquire('n', 'free')",
                "SELECT fence.fence_policy_set('quorum')"):
        assert wire.ask(sql) == ["columns", "error ZF012", "ready I"], sql
    wire.close()
    assert scene.append(1, 1) == 1
    pair.set_policy("local")
    assert scene.claim(2) == 1


def test_a_restored_dump_has_the_policy_and_can_leave_it(pair):
    server, policy = pair.primary, "SELECT fence.fence_capabilities()->>'policy'"
    server.sql("CREATE DATABASE restored")
    server.run("pg_dump", "-f", server.folder / "dump.sql")
    server.run("psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", server.folder / "dump.sql", "restored")
    assert server.sql(policy, "restored") == "quorum"
    server.sql("SELECT fence.fence_policy_set('local')", "restored")
    assert (server.sql(policy, "restored"), server.sql(policy)) == ("local", "quorum")


def test_cut_off_nothing_is_acknowledged_that_the_promoted_standby_lacks():
    with Pair() as pair:
        scene = Scene(pair.primary)
        pair.callback(scene.close)
        scene.observer.execute("SET synchronous_commit = local")
        pair.set_policy("quorum")
        scene.ask("SELECT fence.delegation_scope_set('files', 'external')")
        lock = Lock(scene.observer, "k", "files")
        token = lock.grant(1).token
        scene.claim(1)
        pair.cut()
        pair.standby.promote()
        renewal = f"SELECT fence.delegation_renew({lock.name}, '{A}', '{token}', 60000)"
        for sql in scene.claim_sql(2), renewal:
            assert cut_short(pair, query(sql), synchronous_commit="local") == IN_DOUBT
        assert pair.standby.ask("SELECT epoch FROM fence.oplog_metadata") == 1
        # The last acknowledged lease is waited out there.
        with pair.standby.connect() as db:
            assert outcome(Lock(db, "k", "files").grant, 2) == "ZF017"
