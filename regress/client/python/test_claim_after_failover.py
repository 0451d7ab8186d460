"""Cases that no scene reaches, in which a leader must not end its key's failover wait."""
import contextlib
import threading

import psycopg
import pytest
from client.python.either import fencedb
from client.scenes.failover_stage import FailoverStage
from pgserver import Server
from program import wait_until

pytestmark = pytest.mark.parametrize("engine", ["postgresql"])


class Done(BaseException):
    """Ends `lead` after one term."""


def lead_once(dsn, work):
    with pytest.raises(Done):
        fencedb.lead(lambda: psycopg.connect(dsn), "bank", 7, work, lease=600)


def epoch(database):
    return database.rows("SELECT epoch FROM oplog_status")[0][0]


@pytest.mark.parametrize("refused", [False, True])
def test_a_refusal_counts_even_if_the_key_was_lost_before(start, engine, refused):
    def work(owner):
        me = owner.epoch, owner.writer
        with contextlib.suppress(fencedb.Refused), owner:
            with psycopg.connect(stage.place[1]) as db:
                owner.assert_on(db)
            stage.one("SELECT fenced_append('bank', '7', ?, ?, 1, 'first')", *me)
            with pytest.raises(fencedb.Conflict):
                owner.append("second")
            stage.stop_standby()
            stage.one("SELECT fence_depose('bank', '7')")
            try:
                if refused:
                    with psycopg.connect(stage.place[1]) as db:
                        db.execute("SELECT fence.fence_assert('bank', '7', %s, %s)", me)
            finally:
                stage.fail_over()  # which loses the depose
        raise Done

    with Server() as server, contextlib.closing(FailoverStage(server, "python", start)) as stage:
        lead_once(stage.place[1], work)
        assert epoch(stage.database) == (1 if refused else 2)


def test_a_release_counts_even_unanswered_in_the_applications_transaction(place, database, proxy):
    def unspent():
        proxy.obey("unspent")
        return int(proxy.said().split()[-1])

    def fail_over():
        wait_until(lambda: not unspent())
        database.rows("SELECT fence_declare_restore()")
        proxy.obey("cut")

    def work(owner):
        proxy.obey("hold fence_release")
        threading.Thread(target=fail_over).start()
        with pytest.raises(fencedb.Refused, match="ZF007"), owner:
            owner.assert_on(db)
        raise Done

    with contextlib.closing(psycopg.connect(proxy.dsn)) as db:
        lead_once(place[1], work)
    assert epoch(database) == 1
