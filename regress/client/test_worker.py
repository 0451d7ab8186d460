"""examples/cpp/worker.cc stores every invocation once, whatever happens to it and its database."""
import contextlib
import itertools
import re

import pytest
import variant
from commands import succeed
from databases import one, open_database
from pgserver import url_of
from places import ON_POSTGRESQL
from pooler import Pooler
from program import LONGEST, wait_for_count, wait_until
from synchronous import CANCELLED_WAIT, Pair

pytestmark = pytest.mark.expects_in_log("fence terminated process", CANCELLED_WAIT)
ACCOUNTS = 24
SCHEMA = re.sub("--.*", "", (variant.TOP / "examples/cpp/worker.sql").read_text()).split(";")[:-1]


class Runtime:
    def __init__(self, place, url, start):
        self.place, self.url, self.start = place, url, start
        self.names, self.requests = (f"w{number}" for number in itertools.count()), 0
        for statement in SCHEMA:
            self.ask(statement)
        self.workers = [self.join() for _ in range(3)]

    def ask(self, sql):
        with contextlib.closing(open_database(self.place)) as database:
            return database.rows(sql)

    def join(self):
        worker = self.start(variant.built("examples/worker"), self.url, name := next(self.names))
        wait_until(lambda: self.ask(f"SELECT 1 FROM executors WHERE address = '{name}'"))
        return worker

    def make_busy(self):
        """Returns when the first worker is in the middle of further requests."""
        paid, first = self.workers[0].said().count("pay "), self.requests + 1
        while self.workers[0].said().count("pay ") == paid:
            assert self.requests < first + 2000, self.workers[0].said()
            self.ask("INSERT INTO request VALUES " + ", ".join(
                f"('a{account}', {seq}, {seq})" for account in range(ACCOUNTS)
                for seq in range(self.requests + 1, self.requests + 21)))
            self.requests += 20
            wait_until(lambda: self.workers[0].said().count("pay ") > paid
                       or not self.ask("SELECT 1 FROM request LIMIT 1"), 2 * LONGEST)

    def finish(self):
        wait_for_count(lambda: self.ask("SELECT count(*) FROM ledger")[0][0],
                       ACCOUNTS * self.requests)

    def kill(self):
        self.make_busy()
        self.workers.pop(0).kill()
        self.workers.append(self.join())

    def freeze(self):
        self.make_busy()
        self.workers[0].freeze()
        if self.place[0] != "sqlite":  # There it may have the file's write lock.
            self.finish()
        self.workers[0].thaw()

    def check(self):
        self.finish()
        for worker in self.workers:
            worker.process.terminate()
        assert [worker.process.wait(2 * LONGEST) for worker in self.workers] == [0, 0, 0]
        assert sorted(self.ask("SELECT account, seq, balance FROM ledger")) == sorted(
            (f"a{account}", seq, seq * (seq + 1) // 2)
            for account in range(ACCOUNTS) for seq in range(1, self.requests + 1))
        assert self.ask("SELECT * FROM request") == []


def test_through_kills_and_freezes(place, url, start):
    runtime = Runtime(place, url, start)
    runtime.kill()
    runtime.freeze()
    runtime.check()


@ON_POSTGRESQL
def test_through_cut_connections(place, proxy, start):
    runtime = Runtime(place, url_of(proxy.dsn), start)
    for order in "cut-after", "cut-before", "cut-after", "cut-before":
        proxy.obey(f"{order} INSERT INTO ledger")
        runtime.make_busy()
        wait_until(lambda: proxy.obey("unspent") == 0)
    proxy.obey("cut")
    runtime.check()


@pytest.mark.long
@ON_POSTGRESQL
@pytest.mark.parametrize("pooled", [False, True])
def test_through_restarts(make_place, start, pooled):
    place = make_place(conf={})
    with Pooler(place.server, 8) as pooler:
        runtime = Runtime(place, url_of(pooler.dsn() if pooled else place[1]), start)
        for mode in "fast", "immediate":
            runtime.kill()
            runtime.freeze()
            runtime.make_busy()
            place.server.restart(mode)
        runtime.check()


@pytest.mark.long
def test_through_a_promotion_under_quorum(start):
    with Pair() as pair:
        pair.set_policy("quorum")
        primary, standby = pair.primary, pair.standby
        primary.sql("ALTER DATABASE fence SET fence.failover_wait = 1000")
        url = (f"postgresql:///fence?user=postgres&host={primary.folder},{primary.folder}"
               f"&port={primary.port},{standby.port}")
        runtime = Runtime(("postgresql", primary.dsn()), url, start)
        runtime.make_busy()
        primary.stop("immediate")
        standby.promote()
        runtime.place = "postgresql", primary.dsn(port=standby.port)
        runtime.ask("SELECT fence_policy_set('local')")  # The new primary has no standby.
        runtime.make_busy()
        runtime.check()


@pytest.mark.long
@ON_POSTGRESQL
def test_a_stopped_workers_shards_move_without_waiting_for_a_renewal(place, url, start, database):
    runtime = Runtime(place, url, start)
    database.rows("SELECT shard_space_create('workers', 16, 3600000)")
    wait_until(lambda: one(database, "SELECT min(remaining_ms) FROM executors") > 3000)
    runtime.make_busy()
    runtime.workers[0].process.terminate()
    runtime.workers = [*runtime.workers[1:], runtime.join()]
    runtime.check()


@pytest.mark.long
def test_the_demonstration():
    assert "Each invocation was stored once" in succeed(
        "scripts/pg", "run", "examples/cpp/three-workers", variant.built("examples/worker"))
