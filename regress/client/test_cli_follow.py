"""`fence tail --follow` when its log is trimmed, deleted or set back."""
import contextlib
import json
import sqlite3

import pytest
from client.command import FENCE
from databases import open_database
from log_file import new_writer
from pgserver import url_of
from places import AND_SQL_EDITION, ON_POSTGRESQL, ON_SQLITE
from program import wait_for_count
from synchronous import EDITIONS, with_both_editions

WRITER = new_writer()
FOLLOW = FENCE, *"tail n k -n 1 --follow --interval 10 --url".split()
TRIMMED = "fence: the log was trimmed; any entries from idx {} to {} were missed"
REPLACED = "fence: the log was deleted or set back at or before idx {}; continuing at a later epoch"


def change(database, epoch, idxs, trim=None, replace=False):
    """It is one transaction, so that a follower sees no state in between."""
    database.rows(database.BEGIN)
    if replace:
        database.call("fenced_delete", "n", "k", epoch - 1, WRITER)
    database.call("oplog_metadata_upsert", "n", "k", epoch, WRITER)
    for idx in idxs:
        database.call("fenced_append", "n", "k", epoch, WRITER, idx, b"entry")
    if trim:
        database.call("fenced_drop_prefix", "n", "k", epoch, WRITER, trim)
    database.rows("COMMIT")


def expect(follower, *lines):
    for line in lines:
        assert follower.answer() == (line if isinstance(line, str) else "%d\t%d\tentry" % line)


@AND_SQL_EDITION
def test_tail_warns_of_a_trim_only_past_its_cursor(database, url, start):
    change(database, 1, [11, 12])
    follower = start(*FOLLOW, url)
    expect(follower, (12, 1))
    for epoch, idxs, trim, lines in [(1, [20], 11, [(20, 1)]), (2, [21], 20, [(21, 2)]),
                                     (2, [22, 23, 24], 23, [TRIMMED.format(22, 23), (24, 2)]),
                                     (2, [25], 25, [TRIMMED.format(25, 25)]),
                                     (2, [26], None, [(26, 2)])]:
        change(database, epoch, idxs, trim)
        expect(follower, *lines)


@AND_SQL_EDITION
def test_tail_follows_a_log_that_is_deleted_and_written_again(database, url, start):
    change(database, 2, [26])
    follower = start(*FOLLOW, url)
    expect(follower, (26, 2))
    database.call("fenced_delete", "n", "k", 2, WRITER)
    expect(follower, REPLACED.format(26))
    change(database, 3, [5])
    expect(follower, (5, 3))
    for epoch, last, idxs in (4, 5, [1, 5, 6]), (5, 6, [2, 7]):
        change(database, epoch, idxs, replace=True)
        expect(follower, REPLACED.format(last), *((idx, epoch) for idx in idxs))


@ON_POSTGRESQL
def test_tail_of_an_empty_log_warns_in_json_and_outlasts_a_cut(database, proxied, start):
    proxy, url = proxied
    proxy.ask("count oplog_read")
    follower = start("sh", "-c", 'exec "$@" >/dev/null', "sh", *FOLLOW, url, "--json")
    wait_for_count(lambda: int(proxy.ask("count oplog_read")), 2)
    proxy.ask("cut-before oplog_status")
    for idx in 1, 2:
        change(database, 1, [idx], trim=idx)
        assert json.loads(follower.answer())["warning"].endswith(f" to {idx} were missed")


@ON_SQLITE
def test_tail_follows_a_restore_that_keeps_the_epoch(database, url, start):
    change(database, 1, [12])
    with contextlib.closing(sqlite3.connect(":memory:")) as backup:
        database.connection.backup(backup)
        change(database, 1, [13])
        follower = start(*FOLLOW, url)
        expect(follower, (13, 1))
        backup.backup(database.connection)
    expect(follower, REPLACED.format(13))
    change(database, 1, [13, 14])
    expect(follower, (14, 1))


@pytest.mark.long
def test_tail_follows_a_failover_that_lost_commits(start):
    with with_both_editions() as pair, contextlib.ExitStack() as opened:
        def editions(port):
            return [opened.enter_context(contextlib.closing(open_database(
                ("postgresql", pair.primary.dsn(port=port, **login)))))
                for login in EDITIONS.values()]

        address = pair.primary.folder / ".s.PGSQL.5430"
        address.symlink_to(f".s.PGSQL.{pair.primary.port}")
        old = editions(pair.primary.port)
        for database in old:
            change(database, 1, [1, 2])
        pair.primary.conf(synchronous_standby_names=None)
        pair.cut()
        followers = [start(*FOLLOW, url_of(pair.primary.dsn(port=5430, **login)))
                     for login in EDITIONS.values()]
        for database, follower in zip(old, followers):
            expect(follower, (2, 1))
            change(database, 1, [3, 4])
            expect(follower, (3, 1), (4, 1))
        pair.standby.promote()
        address.with_name("next").symlink_to(f".s.PGSQL.{pair.standby.port}")
        address.with_name("next").replace(address)
        pair.primary.stop("immediate")
        for database, follower in zip(editions(pair.standby.port), followers):
            expect(follower, REPLACED.format(4))
            change(database, 2, [3])
            expect(follower, (3, 2))
