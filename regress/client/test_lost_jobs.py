"""A job whose commit no standby receives, and the other hosts that ask for its tick."""
import contextlib
import re

import pytest
from client.command import FENCE, status_of
from client.scenes.scene_stage import Stage
from databases import open_database
from pg_calls import owner
from program import wait_until
from scene import Background
from synchronous import CANCELLED_WAIT, EDITIONS, with_both_editions

pytestmark = pytest.mark.expects_in_log(CANCELLED_WAIT)

CLIENTS = "python", "node", "cpp", "go_pq"
LEASE_MS = 12_000  # short enough for the clients' shortest timeout
PORT = 5430  # leads to whichever server is the primary
SKIPPED = 75
OUTAGE = "did not answer in time|timed out waiting for the server"
FIRST = f"'scene', 'k', '{owner(1)}'"
JOB = f"""BEGIN; SELECT fence.fence_assert('scene', 'k', 1, '{owner(1)}');
          INSERT INTO work VALUES ('k', 1, 'lost');
          SELECT fence.fence_finish('scene', 'k', 1, '{owner(1)}', '7/');
          SELECT fence.fence_resign({FIRST}); COMMIT"""


class Hosts:
    """In one edition's database, the first host owns the job and the others wait in line."""

    def __init__(self, pair, login, start, opened):
        self.pair, self.login = pair, login
        place = "postgresql", pair.primary.dsn(port=PORT, **login)
        database = opened.enter_context(contextlib.closing(open_database(place, True)))
        self.stage = Stage(None, place, database, start)
        self.first = opened.enter_context(contextlib.closing(pair.primary.connect(**login)))
        self.first.execute(f"SELECT fence.fence_once({FIRST}, 7, lease_ms => 3600000)")
        self.orders = [self.stage.actor(client, LEASE_MS, client).send("once k 7 -")
                       for client in CLIENTS]
        self.command = start(FENCE, "run", "scene", "k", "--tick=7", f"--skip-status={SKIPPED}",
                             "--timeout=5s", "--url", self.stage.url(), "--", "true")
        wait_until(lambda: len(self.stage.line()) == len(CLIENTS) + 2)

    def commit_without_the_standby(self):
        """The job becomes visible when its wait is cancelled, as it is at a client's timeout."""
        job = Background(self.first.execute, JOB)
        self.pair.end_wait(of=self.first.info.backend_pid)
        job.get()
        assert self.stage.notes() == ["lost"]

    def report_an_outage(self):
        assert self.command.process.poll() is None
        assert [order.reply() for order in self.orders] == [None] * len(CLIENTS)
        return all(re.search(OUTAGE, host.said()) for host in (self.command, *self.stage.actors))

    def answers(self):
        command = {0: "ran", SKIPPED: "skipped"}[status_of(self.command)]
        return sorted([command, *(order.answer() for order in self.orders)])


def test_no_host_skips_a_job_that_the_promotion_loses(start):
    with with_both_editions(**{"fence.failover_wait": 0}) as pair, contextlib.ExitStack() as opened:
        pair.primary.sql("SELECT fence.fence_config('failover_wait', 0)")
        address = pair.primary.folder / f".s.PGSQL.{PORT}"
        address.symlink_to(f".s.PGSQL.{pair.primary.port}")
        editions = [Hosts(pair, login, start, opened) for login in EDITIONS.values()]

        pair.cut()
        for hosts in editions:
            hosts.commit_without_the_standby()
        wait_until(lambda: all(hosts.report_an_outage() for hosts in editions))
        pair.primary.stop("immediate")
        pair.standby.promote()

        for hosts in editions:
            with pair.standby.connect(**hosts.login) as db:
                assert db.execute("TABLE work").fetchall() == []
                db.execute(f"SELECT fence.fence_resign({FIRST})")  # or its lease would run on
        address.unlink()
        address.symlink_to(f".s.PGSQL.{pair.standby.port}")
        for hosts in editions:
            assert hosts.answers() == ["ran"] + ["skipped"] * len(CLIENTS)
