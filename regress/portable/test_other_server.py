"""Moving to another server: by a subscription, and to a later major version in each way."""
import os
from contextlib import contextmanager

import psycopg
import pytest
import release
from copies import REPLICATION, allow_for_an_earlier_minor, by_pg_upgrade, catch_up, subscribe
from portable.sample import (AUDITOR, RELEASES, SUPERUSER, Database, acquire, append, assert_fenced,
                             claim, install_release, writers_at_work)
from release import A, B
from scene import wait_until
from sql_edition import APP, INSTALLER, SqlServer

# A published table needs a replica identity for UPDATE and DELETE.
IDENTITIES = "".join(f"ALTER TABLE {table} REPLICA IDENTITY FULL;"
                     for table in ("part", "part_1", '"Lea\'der"'))
OWNERS_UPDATE = (f"BEGIN; SELECT fence_assert('orders', 'o-1', 7, '{A}');"
                 " UPDATE job SET v = v + 1; COMMIT")


@contextmanager
def empty_database(**options):
    with SqlServer(conf=REPLICATION, **options) as server:
        server.sql("DROP DATABASE fence", database="postgres")
        server.create_database(install=False)
        server.sql(AUDITOR)
        yield Database(server)


def after_cutover(database):
    """The findings, except that the subscription can no longer write the protected tables."""
    return [one for one in database.findings() if "refuses replicated changes" not in one[2]]


@pytest.fixture(name="pair")
def filled_and_empty():
    with empty_database() as old, empty_database() as new:
        old.server.install()
        old.fill().execute(SUPERUSER, IDENTITIES + "CREATE PUBLICATION everything FOR ALL TABLES")
        yield old, new


def copy(old, new, *options):
    """With the later pg_dump, as the manual of PostgreSQL advises."""
    allow_for_an_earlier_minor(old.server, new.server)
    file = new.server.folder / "dump"
    new.server.run("pg_dump", "--no-publications", *options, "-f", file, old.server.dsn())
    assert new.psql(INSTALLER, file, "-o", "/dev/null") == ""


def copy_schema(old, new):
    copy(old, new, "--schema-only")


def migrate(old, new):
    """It then has a lineage, grants, settings and protected tables of its own."""
    copy_schema(old, new)
    assert "completed" in new.psql(INSTALLER, new.server.script)
    new.execute(INSTALLER, "SELECT fence_grant_writer('app', 'orders'),"
                           " fence_config('evict_after', 900)")


def wait_for_log(database, words):
    wait_until(lambda: words in database.server.log())


@pytest.mark.long
@pytest.mark.parametrize("prepare", [copy_schema, migrate])
def test_a_cutover_loses_nothing_and_ends_the_publishers_writes(pair, prepare):
    old, new = pair
    prepare(old, new)
    old.execute(INSTALLER, """SELECT fence_protect_columns('job', '["v"]', 'anyone')""")
    with writers_at_work(old):
        subscribe(old.server, new.server)
        assert new.ask(INSTALLER, claim("early", 1, A)) == "ZF007"
        catch_up(old.server, new.server)
    old.execute(APP, claim("o-1", 10**6, A) + ";" + OWNERS_UPDATE.replace("7", "1000000", 1))
    old.execute(APP, claim("led", 1, A) + "; SELECT fence_depose('orders', 'led')")
    catch_up(old.server, new.server)
    assert new.ask(APP, "SELECT cause FROM fence_history WHERE key = 'led'") == "deposed"
    assert (new.views(), new.settings()) == (old.views(), old.settings())
    assert new.ask(APP, "SELECT v FROM job") == 2
    assert new.ask(INSTALLER, "SELECT fence_config('evict_after')") == 700
    assert new.ask(APP, "SELECT fence_capabilities()")["fencing"] is False
    # A subscription does not bring the trigger that fence_protect_columns has replaced.
    database, table = new.findings()
    assert database == ("error", "database", "database is a subscriber and has not been adopted")
    assert table[:2] == ("error", "table public.job") and "restores the triggers" in table[2]
    new.repair()
    assert (new.findings(), new.settings()) == ([database], old.settings())

    assert new.ask(INSTALLER, "SELECT fence_adopt()") == 2
    assert after_cutover(new) == []
    assert new.ask(APP, append("leased", 8, A, 1)) == "ZF007"
    assert new.ask(APP, claim("leased", 9, B)) is None
    old.execute(APP, append("leased", 8, A, 1, "late"))
    wait_for_log(new, "cannot apply replicated changes to Fence's tables")
    assert new.rows(APP, "SELECT FROM oplog_read('orders', 'leased')") == []


@pytest.mark.long
def test_a_table_takes_the_publishers_rows_only_if_it_says_so(pair):
    old, new = pair
    migrate(old, new)
    old.execute(SUPERUSER, "CREATE PUBLICATION own FOR TABLE job, part")
    new.execute(INSTALLER, """
        SELECT fence_protect('job', 'orders', '["id"]', subscriber => 'apply'),
          fence_protect('part', 'orders', '["b", "a"]', subscriber => 'apply');
        DROP TRIGGER fence_insert ON job""")
    new.repair()
    subscribe(old.server, new.server, "own")
    catch_up(old.server, new.server)
    old.execute(APP, OWNERS_UPDATE)
    old.execute(INSTALLER, "SELECT fence_unprotect('part'); TRUNCATE part")
    catch_up(old.server, new.server)
    assert new.rows(APP, "SELECT v, (SELECT count(*) FROM part) FROM job") == [(2, 0)]
    assert new.ask(APP, acquire("k"))["owned"] is True
    with new.connect(SUPERUSER) as db, pytest.raises(psycopg.Error, match="not_asserted"):
        db.execute("SET session_replication_role = replica; UPDATE job SET v = 9")

    new.execute(INSTALLER, """SELECT fence_protect('job', 'orders', '["id"]')""")
    refusal = "cannot apply a logically replicated row"
    before = new.server.log().count(refusal)
    old.execute(APP, OWNERS_UPDATE)
    wait_until(lambda: new.server.log().count(refusal) > before)
    assert new.ask(APP, "SELECT v FROM job") == 2


@pytest.mark.long
def test_the_doctor_finds_a_grant_that_came_without_its_privileges(pair):
    old, new = pair
    new.psql(INSTALLER, new.server.script)
    copy(old, new, "--schema-only", "--exclude-schema=fence*")
    subscribe(old.server, new.server)
    catch_up(old.server, new.server)
    new.execute(INSTALLER, "SELECT fence_adopt()")
    assert after_cutover(new) == [("error", "schema fence", "privileges were not restored")]
    new.repair()
    assert new.ask(APP, claim("leased", 9, B)) is None


@pytest.mark.long
def test_an_incomplete_subscriber_is_not_adopted(pair):
    old, new = pair
    copy_schema(old, new)
    old.execute(SUPERUSER, "CREATE PUBLICATION part FOR TABLE fence_internal.record")
    for publication, cause in (("everything", "has not finished copying"),
                               ("part", "some of Fence's tables, but not fence_internal.entry")):
        subscribe(old.server, new.server, publication, "enabled = false")
        with pytest.raises(psycopg.Error, match=cause):
            new.execute(INSTALLER, "SELECT fence_adopt()")
        assert new.ask(INSTALLER, claim("k", 1, A)) == "ZF007"
        new.execute(SUPERUSER, "DROP SUBSCRIPTION s")


@pytest.mark.long
def test_a_subscriber_of_an_older_publisher_is_adopted_and_stays_closed():
    """One is upgraded before its adoption, and one after it."""
    triggers = "SELECT tgrelid::regclass::text FROM pg_trigger WHERE tgname = 'refuse_replicated'" \
               " AND tgenabled = 'R' ORDER BY 1"
    with empty_database() as old, empty_database() as new:
        install_release(old, "0.3.0").fill("0.3.0")
        by_subscription(old, new)
        with new.connect(INSTALLER) as db:
            steps, found = ["SELECT fence_adopt()", new.server.script.read_text()], []
            for order in steps, steps[::-1]:
                with db.transaction(force_rollback=True):
                    for step in order:
                        db.execute(step)
                    found.append(db.execute(triggers).fetchall())
        assert found[0] == found[1] and ("fence_internal.history",) in found[0]


def by_subscription(old, new):
    old.execute(SUPERUSER, IDENTITIES + "CREATE PUBLICATION everything FOR ALL TABLES")
    copy_schema(old, new)
    subscribe(old.server, new.server)
    catch_up(old.server, new.server)


def by_upgrade(old, new):
    new.server.sql("DROP DATABASE fence", database="postgres")
    new.server.sql(f"DROP ROLE {INSTALLER}, {APP}, auditor", database="postgres")
    new.server.sql("CREATE DATABASE fence", database="postgres")
    by_pg_upgrade(old.server, new.server)


@pytest.mark.long(but="by_upgrade")
@pytest.mark.needs_server("pg18")
@pytest.mark.parametrize("version", release.marked(RELEASES))
@pytest.mark.parametrize("move", [by_upgrade, copy, by_subscription])
def test_an_upgraded_release_moves_to_a_later_major(version, move):
    """suites.mk names the server of 15; PG_CONFIG is the later one."""
    with empty_database(pg_config=os.environ.get("FENCE_OLD_PG_CONFIG")) as old, \
            empty_database() as new:
        install_release(old, version).fill(version)
        assert old.psql(INSTALLER, old.server.script) == ""
        move(old, new)
        new.assert_as_recorded(version)
        late = append("o-1", 7, A, 13)
        assert [new.ask(APP, call) for call in (late, claim("o-1", 8, B))] == ["ZF007"] * 2
        new.execute(INSTALLER, "SELECT fence_adopt(); SELECT fence_lineage_accept()")
        assert {one[2].partition(",")[0] for one in after_cutover(new)} == (
            set() if version in release.SERVED else {"has the triggers of an earlier release"})
        assert [new.ask(APP, call) for call in (late, claim("o-1", 8, B))] == ["ZF007", 12]
        assert_fenced(new, 8, B)
