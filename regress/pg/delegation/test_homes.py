"""Several databases, each the home of a part of the keys: three servers that know nothing of each
other but the membership."""
import contextlib
import itertools
import json

import pytest
from pg.contender import Contenders, overlapping
from pg.locks import Lock, make_table, outcome
from pgserver import Server
from scene import Background, wait_until

NAMES = ["a", "b", "c"]
EPOCHS = itertools.count(2)


class Homes:
    """One membership of all."""

    def __init__(self, servers):
        self.servers = servers
        self.opened = contextlib.ExitStack()  # to the end of the test

    def ask(self, sql, *values, of=NAMES):
        """What each of them answers."""
        answers = []
        for name in of:
            with self.servers[name].connect() as connection:
                answers.append(connection.execute(sql, values).fetchone()[0])
        return answers

    def connect(self, name):
        connection = self.servers[name].connect()
        self.opened.callback(connection.close)
        return connection

    def install(self, homes=tuple(NAMES)):
        epoch = next(EPOCHS)
        self.ask("SELECT fence.membership_install(%s, %s)", epoch, json.dumps(homes))
        return epoch

    def change(self, homes, drained):
        """As it is done while all are in use. drained: what was granted may count elsewhere."""
        epoch = next(EPOCHS)
        staged = self.ask("SELECT fence.membership_stage(%s, %s)", epoch, json.dumps(homes))
        if drained:
            wait_until(lambda: all(one["complete"] for one in
                                   self.ask("SELECT fence.membership_drain_status()")))
        self.ask("SELECT fence.membership_activate(%s, %s)", epoch, staged[0]["digest"])
        return epoch

    def key_of(self, name, prefix="k"):
        """A key whose home that is."""
        where = "SELECT fence.home_of('locks', %s)"
        return next(key for key in (f"{prefix}{number}" for number in itertools.count())
                    if self.ask(where, key, of=["a"]) == [name])


@pytest.fixture(scope="module")
def three_homes():
    with contextlib.ExitStack() as running:
        servers = {name: running.enter_context(Server()) for name in NAMES}
        for name, server in servers.items():
            make_table(server)
            server.sql(f"SELECT fence.home_set_name('{name}')")
        yield servers


@pytest.fixture(name="homes")
def homes_of_one_membership(three_homes):
    homes = Homes(three_homes)
    yield homes
    homes.opened.close()


# ---- who has which keys ----------------------------------------------------------------

def test_all_send_a_key_to_the_same_home(homes):
    epoch = homes.install()
    assert len({one["digest"] for one in homes.ask("SELECT fence.membership_current()")}) == 1
    keys = "SELECT array_agg(fence.home_of('locks', 'k' || i) ORDER BY i) FROM generate_series(1, 300) AS i"
    first, *others = homes.ask(keys)
    assert others == [first] * 2
    assert min(first.count(name) for name in NAMES) > 50
    for key, home in list(zip((f"k{number}" for number in range(1, 300)), first))[:20]:
        answers = {name: outcome(Lock(homes.connect(name), key).grant, 1, 100, membership_epoch=epoch)
                   for name in NAMES}
        assert answers.pop(home).home == home
        assert set(answers.values()) == {"ZF014"}


def test_home_that_does_not_answer_keeps_its_keys(homes):
    homes.install()
    key = homes.key_of("c")
    with homes.connect("c") as there:
        token = Lock(there, key).grant(1).token
    homes.servers["c"].stop()
    assert homes.ask("SELECT fence.home_of('locks', %s)", key, of=["a", "b"]) == ["c"] * 2
    with homes.connect("a") as here:
        assert outcome(Lock(here, key).grant, 2) == "ZF014"
    homes.servers["c"].start()
    with homes.connect("c") as there:
        assert Lock(there, key).release(1, token) is True


@pytest.mark.long(but="external")
@pytest.mark.parametrize("effects", ["database", "external"])
def test_nothing_is_granted_twice_while_the_membership_changes(homes, effects, tmp_path):
    """Judged by what the holders say they had, and wrote, wherever the home of the key was."""
    homes.ask("SELECT fence.delegation_scope_set('locks', %s)", effects)
    epochs = [homes.install()]
    keys = [f"{effects}{number}" for number in range(4)]
    connections = {name: server.dsn() for name, server in homes.servers.items()}
    with (homes.connect("a") as data,
          Contenders(6, tmp_path, keys=keys, homes=connections, data="a", lease_ms=400, wait_ms=1000) as contenders):
        def count():
            return data.execute("SELECT coalesce(sum(v::int), 0) FROM account WHERE id = ANY(%s)", [keys]).fetchone()[0]
        for members in (["a", "b"], ["b", "c"], NAMES):
            wait_until(lambda enough=count() + 30: count() >= enough)
            epochs.append(homes.change(members, effects == "external"))
        wait_until(lambda enough=count() + 30: count() >= enough)
        tenures, codes = contenders.finish()
        last = {key: int(Lock(data, key).value()) for key in keys}
    homes.ask("SELECT fence.delegation_scope_set('locks')")
    print(len(tenures), codes)
    assert {int(one.token[:16], 16) for one in tenures} == set(epochs)
    assert {one.home for one in tenures} == set(NAMES)
    assert set(codes) <= {"ZF008", "ZF012", "ZF014", "ZF015", "ZF016"}
    assert len({(one.key, one.token) for one in tenures}) == len(tenures)
    for key in keys:
        written = sorted((one.token, one.value) for one in tenures if one.key == key and one.value)
        assert [value for _, value in written] == list(range(1, last[key] + 1))
    if effects == "external":  # else who is late writes nothing, but need not know it yet
        assert overlapping(tenures) == []


# ---- data away from its home -----------------------------------------------------------

@pytest.mark.parametrize("stop", ["restart", "kill9"])
def test_old_token_is_refused_once_a_newer_one_was_accepted(homes, stop):
    """Given rows at a, of a key whose home is b, and an old holder that is at work there."""
    homes.install()
    key = homes.key_of("b", stop)
    at_home, at_rows = Lock(homes.connect("b"), key), Lock(homes.connect("a"), key)
    old = at_home.grant(1).token
    assert outcome(at_rows.write, 1, old, "early") == "ZF012"
    assert [at_rows.accept(1, old) for _ in range(2)] == [True, False]
    at_rows.write(1, old, "old")

    late = homes.connect("a")
    at_rows.stage(1, old, "late", late)
    at_rows.connection.execute("SELECT pg_advisory_lock(1)")
    at_work = Background(late.execute, "SELECT pg_advisory_xact_lock_shared(1)")
    assert at_home.release(1, old) is True
    new = at_home.grant(2).token
    assert at_rows.accept(2, new) is True
    at_rows.connection.execute("SELECT pg_advisory_unlock(1)")
    at_work.get()
    assert outcome(late.execute, "COMMIT") == "ZF008"

    def check():
        assert outcome(at_rows.write, 1, old, "late") == "ZF008"
        assert outcome(at_rows.accept, 1, old) == "ZF008"
        at_rows.write(2, new, "new")
        assert at_rows.value() == "new"
    check()
    if stop == "kill9":
        homes.servers["a"].kill9()
        homes.servers["a"].start()
    else:
        homes.servers["a"].restart()
    at_rows.connection = homes.connect("a")
    check()
    assert at_home.release(2, new) is True
