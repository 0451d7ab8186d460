"""Without the GRANT, the SQL edition evicts with its caller's privileges, or warns."""
import json
import time

import psycopg
import pytest
from pg.handovers import HOUR, candidates, expire_lease, wait_until_idle_for
from pgserver import USER
from protected import assert_sql, update_sql, write
from scene import Background, owner, wait_until
from sql_edition import APP, EVICTS, INSTALLER
from wire import Wire, copy_data, query

EDITION = "sql without grant"
pytestmark = pytest.mark.expects_in_log("fence terminated process", "fence cannot evict process")

# {ms} is the lease. The owner of epoch 2 takes the key from that of epoch 1.
TAKEOVERS = {"acquire": "fence_acquire('n', {key}, {ms})",
             "try_acquire": "try_fence_acquire('n', {key}, {ms})",
             "lock": "fence_lock('n', {key}, {ms}, 0)",
             "try_lock": "try_fence_lock('n', {key}, {ms})",
             "campaign": "fence_campaign('n', {key}, {writer}, {ms})",
             "once": "fence_once('n', {key}, {writer}, 1, lease_ms => {ms})",
             "depose": "fence_depose('n', {key})"}
LEASES = [name for name in TAKEOVERS if name != "depose"]
OWNERS = ("jsonb_build_array(jsonb_build_object('namespace', 'n', 'key', {key}, 'epoch', 2,"
          " 'writer', {writer}))")
OTHERS = json.dumps([{"namespace": "n", "key": n, "epoch": 1, "writer": owner(1)}
                     for n in range(20)])
RENEWALS = {"renew": "fence_renew({owner}, {ms})",
            "renew_many": f"fence_renew_many({OWNERS}, {{ms}})",
            "large_batch": f"fence_renew_many({OWNERS} || '{OTHERS}', {{ms}})"}
AFTER_A_CLAIM = {"evict": "fence_evict({owner})", **RENEWALS}
CALLS = TAKEOVERS | AFTER_A_CLAIM
# The login role of the old owner and of the new one. The role web must first SET ROLE.
LOGINS = {"same role": (APP, APP), "login role": ("web", "web"), "current role": (APP, "web")}


@pytest.fixture(scope="module", autouse=True)
def roles(sql_server):
    sql_server.sql(f"CREATE ROLE web LOGIN NOINHERIT IN ROLE {APP};"
                   f"CREATE ROLE other LOGIN IN ROLE {APP}")
    yield
    sql_server.sql("DROP OWNED BY other; DROP ROLE web, other")


@pytest.fixture(autouse=True)
def observer_of_all_sessions(scene):
    scene.observer = scene.connect(user=USER)


class Session:
    def __init__(self, scene, user=APP):
        self.scene, self.db, self.warnings = scene, scene.connect(user=user), []
        self.pid = self.db.info.backend_pid
        self.db.add_notice_handler(self.note)
        if user == "web":
            self.db.execute(f"SET ROLE {APP}")

    def note(self, notice):
        if notice.severity_nonlocalized == "WARNING":
            self.warnings.append(
                f"{notice.sqlstate} {notice.message_primary}; {notice.message_hint}")

    def call(self, text, ms=HOUR, epoch=2):
        sql = self.scene.fill(text, epoch).replace("{ms}", str(ms))
        # A lock in autocommit needs another statement.
        return self.db.execute(f"SELECT fence.{sql}" + "; SELECT" * ("_lock(" in sql)).fetchone()[0]

    def freeze(self, epoch=1):
        """In a transaction that has locked a row."""
        self.db.execute(f"BEGIN; {assert_sql(self.scene, epoch)}; {update_sql(self.scene, 'late')}")
        return self

    def wait_until_it_waits(self):
        wait_until(lambda: self.scene.ask(
            "SELECT wait_event IN ('PgSleep', 'advisory') FROM pg_stat_activity WHERE pid = %s",
            self.pid))


def frozen_owner(scene, name, user=APP, evict_after=100):
    """The state in which the call of that name should evict the returned session."""
    scene.configure(evict_after=evict_after)
    expire_lease(scene)
    write(scene, 1, "first")
    old = Session(scene, user).freeze()
    if name in AFTER_A_CLAIM:
        scene.claim(2)
    if name in RENEWALS:
        wait_until_idle_for(scene, old.db, evict_after + 10)
    return old


def history(scene):
    return scene.observer.execute("SELECT cause, evicted FROM fence.fence_history WHERE key = %s"
                                  " AND seq > 0 ORDER BY seq", [scene.key]).fetchall()


@pytest.mark.parametrize("logins", LOGINS.values(), ids=LOGINS)
@pytest.mark.parametrize("name", CALLS)
def test_a_frozen_owner_is_evicted_and_counted(scene, name, logins):
    old, new = frozen_owner(scene, name, logins[0]), Session(scene, logins[1])
    result = new.call(CALLS[name])
    scene.wait_for_exit(old.pid)
    assert new.warnings == [] and new.db.execute("SELECT current_user").fetchone() == (APP,)
    if name == "evict":
        assert result == 1
    elif name in TAKEOVERS:
        assert history(scene) == [("deposed" if name == "depose" else "expired", 1)]


@pytest.mark.parametrize("name", [name for name in LEASES if "lock" not in name])
def test_the_lease_starts_after_the_eviction(scene, name):
    old, new = frozen_owner(scene, name, evict_after=700), Session(scene)
    idle_since = scene.ask("SELECT state_change FROM pg_stat_activity WHERE pid = %s", old.pid)
    assert new.call(TAKEOVERS[name], ms=500)["remaining_ms"] == 500
    assert scene.ask("SELECT renewed_at >= %s + interval '700 ms' FROM fence_internal.lease"
                     " WHERE key = %s", idle_since, scene.key, by=scene.installer)


@pytest.mark.parametrize("name", ["acquire", "lock", "try_lock"])
def test_an_uncommitted_acquire_is_safe_for_the_lease_that_starts_then(scene, name):
    old, new = frozen_owner(scene, name, evict_after=700), Session(scene)
    due = scene.ask("SELECT state_change + interval '700 ms' FROM pg_stat_activity WHERE pid = %s",
                    old.pid)
    new.db.execute("BEGIN")
    new.call(TAKEOVERS[name], ms=500)
    assert scene.ask("""SELECT count(*) FROM fence_internal.lock WHERE pid = %s
        AND id BETWEEN fence_internal.deadline_lock(500 - fence_internal.ms_since(%s)) - 1
          AND fence_internal.deadline_lock(500)""", new.pid, due, by=scene.installer) > 0


def test_a_depose_counts_nothing_in_the_row_of_an_earlier_one(scene):
    old = frozen_owner(scene, "depose", "other")
    assert Session(scene).call(TAKEOVERS["depose"]) is True
    assert Session(scene, "other").call(TAKEOVERS["depose"]) is False
    scene.wait_for_exit(old.pid)
    assert history(scene) == [("deposed", 0)]


def frozen_claimant(scene, held, user=APP):
    scene.configure(evict_after=300)
    expire_lease(scene)
    old = Session(scene, user)
    old.db.execute("BEGIN")
    if held == "acquire":
        old.call(TAKEOVERS["acquire"], ms=100)
    else:
        old.db.execute("SAVEPOINT s")
        assert old.call(RENEWALS["renew_many"].replace("'epoch', 2", "'epoch', 1"), 100, 1) == []
        old.db.execute("RELEASE s")
    return old


@pytest.mark.parametrize("name, held", [
    *((name, held) for name in LEASES for held in ("acquire", "batch renewal")),
    ("depose", "acquire")])
def test_a_session_that_froze_before_its_commit_is_evicted_after_its_lease(scene, name, held):
    old, new = frozen_claimant(scene, held, "web"), Session(scene, "web")
    wait_until_idle_for(scene, old.db, 310)
    new.call(TAKEOVERS[name])
    scene.wait_for_exit(old.pid)
    assert new.warnings == []


def test_a_depose_looks_again_when_the_claimant_is_due(scene):
    """Its attempts otherwise last ever longer, and here the next would end with commit_wait."""
    old, new = frozen_claimant(scene, "acquire"), Session(scene)
    scene.configure(evict_after=3500, commit_wait=5000)
    new.call(TAKEOVERS["depose"])
    scene.wait_for_exit(old.pid)


def test_an_acquire_that_already_waits_evicts_it_and_keeps_its_place(scene):
    scene.configure(evict_after=100)
    old, first, second = Session(scene), Session(scene), Session(scene)
    old.db.execute("BEGIN")
    old.call(TAKEOVERS["acquire"], ms=1500)
    waits = []
    for one in first, second:
        waits.append(Background(one.call, "fence_acquire('n', {key}, 100, 60000)"))
        wait_until(lambda: scene.ask("SELECT count(DISTINCT pid) FROM fence_internal.lock"
                                     " WHERE is_ticket", by=scene.installer) == len(waits)
                   or waits[0].done())
    assert [one.get()["epoch"] for one in waits] == ["1", "2"]
    scene.wait_for_exit(old.pid)


def test_a_takeover_behind_a_claim_evicts_no_renewer_of_another_key(scene):
    old, new, renewer = frozen_claimant(scene, "acquire"), Session(scene), Session(scene)
    renewer.db.execute("BEGIN; SELECT fence.fence_renew_many('[]')")
    wait_until_idle_for(scene, renewer.db, 310)
    new.call(TAKEOVERS["try_acquire"])
    scene.wait_for_exit(old.pid)
    assert renewer.db.execute("COMMIT").statusmessage == "COMMIT"


def batch_renewal(scene, keys, writer=owner(1)):
    """An idle transaction that has renewed these keys under a released savepoint."""
    one = Session(scene)
    one.db.execute("BEGIN; SAVEPOINT s")
    assert scene.ask("SELECT fence.fence_renew_many(%s, 100)", json.dumps([
        {"namespace": namespace, "key": key, "epoch": 1, "writer": writer}
        for namespace, key in keys]), by=one.db) == []
    one.db.execute("RELEASE s")
    return one


@pytest.mark.parametrize("grant", [False, True], ids=["as caller", "as installer"])
@pytest.mark.parametrize("row", ["updated", "updated singly", "inserted", "unknown"])
def test_only_the_renewer_that_has_the_row_is_evicted(scene, sql_server, request, row, grant):
    if grant:
        sql_server.sql(f"GRANT {EVICTS} TO {INSTALLER}")
        request.addfinalizer(lambda: sql_server.sql(f"REVOKE {EVICTS} FROM {INSTALLER}"))
    scene.configure(evict_after=100)
    expire_lease(scene, leased=row.startswith("updated"))
    keys = [("n", f"{scene.key} {n}") for n in range(64 * (row == "unknown"))] + [("n", scene.key)]
    for namespace, key in [*keys, ("other", scene.key)]:
        scene.ask("SELECT fence.oplog_metadata_upsert(%s, %s, 1, %s)", namespace, key, owner(1))
    healthy = batch_renewal(scene, [("other", scene.key)])
    # Another spelling of the writer leaves the short path.
    old = batch_renewal(scene, keys, f"{{{owner(1)}}}" if row == "updated singly" else owner(1))
    wait_until_idle_for(scene, old.db, 110)
    new = Session(scene)
    if row == "unknown":
        scene.key = scene.ask("""SELECT key FROM unnest(%s::text[]) AS key WHERE
            fence_internal.is_free(fence_internal.lease_lock(fence_internal.key_lock('n', key)))""",
                              [key for _, key in keys], by=scene.installer)
        assert not new.call(TAKEOVERS["campaign"])["owned"]
        assert any(f"cannot evict process {old.pid}," in one for one in new.warnings)
        assert old.db.execute("COMMIT").statusmessage == "COMMIT"
    else:
        wait_until(lambda: new.call(TAKEOVERS["campaign"])["owned"])
        scene.wait_for_exit(old.pid)
    assert healthy.db.execute("COMMIT").statusmessage == "COMMIT"


@pytest.mark.parametrize("name", RENEWALS)
def test_a_renewal_spares_its_own_owner_and_waits_for_nobody(scene, name):
    old, new = frozen_owner(scene, name), Session(scene)
    own = Session(scene)
    own.db.execute(f"BEGIN; {assert_sql(scene, 2)}")
    new.call(RENEWALS[name], ms=0)
    scene.configure(evict_after=HOUR)
    new.call(RENEWALS[name], ms=100)
    assert scene.is_alive(old.pid)

    scene.configure(evict_after=100)
    wait_until_idle_for(scene, own.db, 400)
    new.call(RENEWALS[name], ms=100)
    scene.wait_for_exit(old.pid)
    assert own.db.execute("COMMIT").statusmessage == "COMMIT"


def test_a_renewal_with_an_old_snapshot_does_not_evict_its_successor(scene):
    scene.configure(evict_after=100)
    scene.claim(1)
    write(scene, 1, "first")
    old = Session(scene)
    old.db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
    scene.claim(2)
    new = Session(scene).freeze(2)
    wait_until_idle_for(scene, new.db, 110)
    assert Background(old.call, RENEWALS["renew"], HOUR, 1).get() == "40001"
    assert new.db.execute("COMMIT").statusmessage == "COMMIT"


def test_the_role_is_the_same_after_a_cancel(scene):
    old, new = frozen_owner(scene, "acquire", "web", evict_after=HOUR), Session(scene, "web")
    waiting = Background(new.call, TAKEOVERS["acquire"])
    new.wait_until_it_waits()
    new.db.cancel()
    assert waiting.get() == "57014"
    assert new.db.execute("SELECT current_user").fetchone() == (APP,)
    assert old.db.execute("COMMIT").statusmessage == "COMMIT"


def assert_named(warnings, old):
    warning, = warnings
    assert warning.startswith(f"01Z01 fence cannot evict process {old.pid},")
    assert f'key "n/{old.scene.key}"' in warning and f"pg_terminate_backend({old.pid})" in warning
    assert f"GRANT pg_signal_backend, pg_monitor TO {INSTALLER};" in warning
    assert old.db.execute("SELECT 1").fetchone() == (1,)


@pytest.mark.parametrize("name", CALLS)
def test_the_session_of_another_login_role_is_named_once(scene, name):
    old, new = frozen_owner(scene, name, "other"), Session(scene)
    new.call(CALLS[name])
    if name in AFTER_A_CLAIM:
        new.call(CALLS[name])
    assert_named(new.warnings, old)


@pytest.mark.parametrize("name", ["campaign", "try_acquire", "try_lock", "depose", "renew"])
def test_so_is_its_frozen_claim(scene, name):
    old, new = frozen_claimant(scene, "acquire", "other"), Session(scene)
    scene.configure(commit_wait=1500)
    wait_until(lambda: not scene.ask("SELECT count(*) FROM fence_internal.honoured()",
                                     by=scene.installer))
    if name in ("depose", "renew"):
        with pytest.raises(psycopg.errors.LockNotAvailable, match=f"held by process {old.pid}\n"):
            new.call(CALLS[name], epoch=1)
    else:
        result = new.call(TAKEOVERS[name])
        assert (result if name == "try_lock" else result["owned"]) is False
    assert_named(new.warnings, old)


@pytest.mark.parametrize("default, rows", [("true", True), ("fence.fence_check({owner})", False)],
                         ids=["rows arrive", "progress is hidden"])
def test_so_is_a_claim_whose_copy_may_be_alive(scene, default, rows):
    """fence_check rolls back a subtransaction, which ends the COPY's report of its progress."""
    scene.configure(evict_after=1000)
    old, new = Wire(scene.server, user=APP), Session(scene)
    old.send(query(scene.fill(f"""BEGIN; SELECT fence.oplog_metadata_upsert({{owner}});
        CREATE TEMP TABLE sink(n int, checked boolean DEFAULT {default});
        COPY sink(n) FROM STDIN""")), copy_data("1\n"))
    old.answers("copy in")
    campaigns = Background(wait_until,
                           lambda: new.call(TAKEOVERS["campaign"])["owned"] or new.warnings)
    while not campaigns.done():
        old.send(copy_data("1\n") * rows)
        time.sleep(0.05)  # the pace of the rows
    assert new.warnings[0].startswith(f"01Z01 fence cannot evict process {old.pid},")
    assert scene.is_alive(old.pid)
    old.close()


def test_so_is_one_that_only_the_login_role_could_evict_from_a_definer_function(scene):
    old, new = frozen_owner(scene, "acquire", "web"), Session(scene, "web")
    Session(scene, "other").db.execute("""CREATE FUNCTION take(key text) RETURNS jsonb
        SECURITY DEFINER RETURN fence.fence_acquire('n', key)""")
    assert scene.ask("SELECT take(%s)", scene.key, by=new.db)["epoch"] == "2"
    assert_named(new.warnings, old)


def test_a_healthy_handover_between_login_roles_is_silent(scene):
    """The old owner's transaction ends as soon as the new one is seen to wait for it."""
    old, new = frozen_owner(scene, "campaign", "other"), Session(scene)
    scene.installer.execute("BEGIN; CREATE OR REPLACE FUNCTION fence_internal.grace_ms()"
                            f" RETURNS bigint RETURN {HOUR}; COMMIT")
    try:
        taking = Background(new.call, TAKEOVERS["campaign"])
        new.wait_until_it_waits()
        old.db.execute("ROLLBACK")
        assert taking.get()["owned"] and candidates(scene) == [(0, None)]

        earlier = Session(scene, "other").freeze(2)
        scene.observer.execute(scene.fill("SELECT fence.oplog_metadata_upsert({owner})", 3))
        scene.installer.execute("UPDATE fence_internal.handover SET epoch = 3 WHERE key = %s",
                                [scene.key])
        new.call(RENEWALS["renew"], epoch=3)
        assert new.warnings == [] and scene.is_alive(earlier.pid)
    finally:
        scene.installer.execute("CREATE OR REPLACE FUNCTION fence_internal.grace_ms()"
                                " RETURNS bigint RETURN 250")
