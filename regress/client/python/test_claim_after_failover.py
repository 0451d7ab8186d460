"""Cases that no scene reaches, in which a leader must not end its key's failover wait."""
import contextlib
import threading

import psycopg
import pytest
from client.python.either import fencedb
from program import wait_until

pytestmark = pytest.mark.parametrize("engine", ["postgresql"])


class Done(BaseException):
    """Ends `lead` after one term."""


def epoch_after(place, database, work, dsn=None):
    """`work` also gets a connection of the application's."""
    with psycopg.connect(dsn or place[1]) as db, pytest.raises(Done):
        fencedb.lead(lambda: psycopg.connect(place[1]), "bank", 7, lambda owner: work(owner, db),
                     lease=600)
    return database.rows("SELECT epoch FROM oplog_status")[0][0]


def lose_by_a_conflict(owner, database):
    database.rows("SELECT fenced_append('bank', '7', ?, ?, 1, 'first')", owner.epoch, owner.writer)
    with pytest.raises(fencedb.Conflict):
        owner.append("second")


@pytest.mark.parametrize("refused", [False, True])
def test_a_refusal_counts_even_if_the_key_was_lost_before(place, database, refused):
    def work(owner, db):
        with contextlib.suppress(fencedb.Refused), owner:
            owner.assert_on(db)
            db.commit()
            lose_by_a_conflict(owner, database)
            try:
                if refused:
                    database.rows("SELECT fence_depose('bank', '7')")
                    db.execute("SELECT fence.fence_assert('bank', '7', %s, %s)",
                               (owner.epoch, owner.writer))
            finally:
                db.rollback()
                database.rows("SELECT fence_declare_restore()")
        raise Done

    assert epoch_after(place, database, work) == (1 if refused else 2)


def test_a_release_counts_even_unanswered_in_the_applications_transaction(place, database, proxy):
    def unspent():
        proxy.obey("unspent")
        return int(proxy.said().split()[-1])

    def fail_over():
        wait_until(lambda: not unspent())
        database.rows("SELECT fence_declare_restore()")
        proxy.obey("cut")

    def work(owner, db):
        proxy.obey("hold fence_release")
        threading.Thread(target=fail_over).start()
        with pytest.raises(fencedb.Refused, match="ZF007"), owner:
            owner.assert_on(db)
        raise Done

    assert epoch_after(place, database, work, proxy.dsn) == 1
