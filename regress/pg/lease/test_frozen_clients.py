"""A client that freezes in the middle of the protocol is evicted like an idle one."""
import pytest
from app_scene import ALSO_WITHOUT_GRANT
from pg.handovers import HOUR, TAKE, call, evicts, expire_lease, session
from pgserver import USER
from protected import assert_sql, make_table, rows, update_sql, write
from scene import owner, wait_until
from sql_edition import APP
from wire import FLUSH, Wire, copy_data, extended, query

pytestmark = [ALSO_WITHOUT_GRANT, evicts]

# More than the socket's buffers hold.
LARGE = "SELECT repeat('x', 1000) FROM generate_series(1, 10000)"
COPY_IN = query("CREATE TEMP TABLE sink(n int); COPY sink FROM STDIN")
# The client's last messages, and what the server then waits in.
FREEZES = {
    "result": ([query(LARGE)], "ClientWrite"),
    "copy out": ([query(f"COPY ({LARGE}) TO STDOUT")], "ClientWrite"),
    "copy in": ([COPY_IN, copy_data("1\n")], "ClientRead"),
    "pipeline": ([extended("SELECT 'in a pipeline'"), FLUSH], "ClientRead"),
    "result in a pipeline": ([extended(LARGE), extended(LARGE), FLUSH], "ClientWrite"),
}
EACH_FREEZE = pytest.mark.parametrize("freeze", FREEZES)


@pytest.fixture(name="client")
def open_transaction(scene, edition):
    make_table(scene.server)
    scene.watcher = scene.connect(user=USER)
    wire = Wire(scene.server, user=APP if edition == "sql" else USER)
    wire.ask("BEGIN")
    yield wire
    wire.close()


def run(client, sql):
    assert client.ask(sql)[-1] == "ready T"


def stop(scene, client, freeze):
    messages, event = FREEZES[freeze]
    client.send(*messages)
    wait_until(lambda: scene.ask("SELECT (state, wait_event) = ('active', %s) FROM pg_stat_activity"
                                 " WHERE pid = %s", event, client.pid, by=scene.watcher))


def acquire_without_commit(scene, client, ms=100):
    expire_lease(scene)
    run(client, f"SELECT fence.fence_acquire('n', '{scene.key}', {ms})")


@EACH_FREEZE
@pytest.mark.parametrize("take", TAKE)
def test_a_takeover_evicts_the_owner(scene, client, freeze, take):
    expire_lease(scene)
    write(scene, 1, "first")
    run(client, f"{assert_sql(scene, 1)}; {update_sql(scene, 'late')}")
    stop(scene, client, freeze)
    new = session(scene, evict_after=100)
    assert call(scene, new, TAKE[take])["epoch"] == "2"
    scene.wait_for_exit(client.pid)
    assert rows(scene) == [(1, "first")]


@EACH_FREEZE
def test_a_renewal_evicts_an_owner_that_froze_after_the_takeover(scene, client, freeze):
    scene.claim(1)
    run(client, assert_sql(scene, 1))
    scene.claim(2)
    stop(scene, client, freeze)
    new = session(scene, evict_after=100)
    wait_until(lambda: call(scene, new, "fence_renew('n', {key}, 2, {writer})", number=2)
               and not scene.is_alive(client.pid))


@EACH_FREEZE
@pytest.mark.parametrize("take", TAKE)
def test_an_uncommitted_acquire_is_evicted_after_its_lease(scene, client, freeze, take):
    acquire_without_commit(scene, client)
    stop(scene, client, freeze)
    new = session(scene, evict_after=100)
    wait_until(lambda: call(scene, new, TAKE[take])["owned"])
    scene.wait_for_exit(client.pid)


@pytest.mark.parametrize("text", [TAKE["campaign"], "fence_once('n', {key}, {writer}, 1)",
                                  "fence_renew('n', {key}, 1, {writer}, {ms})"],
                         ids=["campaign", "once", "renew"])
@pytest.mark.parametrize("freeze", [None, "result"])
def test_so_it_is_by_the_earlier_owner_with_its_old_writer(scene, client, text, freeze):
    """The first call comes while the rival's lease runs."""
    acquire_without_commit(scene, client, ms=600)
    if freeze:
        stop(scene, client, freeze)
    old = session(scene, evict_after=300)
    wait_until(lambda: call(scene, old, text, number=1).get("owned", True))
    scene.wait_for_exit(client.pid)
    assert scene.ask("SELECT fence.fence_check('n', %s, 1, %s)", scene.key, owner(1))


def test_the_earlier_owner_spares_a_rival_whose_lease_runs(scene, client):
    acquire_without_commit(scene, client, ms=HOUR)
    stop(scene, client, "result")
    old = session(scene, evict_after=100)
    while scene.ask("SELECT clock_timestamp() - state_change < '500 ms' FROM pg_stat_activity"
                    " WHERE pid = %s", client.pid, by=scene.watcher):
        assert not call(scene, old, TAKE["campaign"], number=1)["owned"]
    assert scene.is_alive(client.pid)
