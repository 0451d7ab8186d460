"""Copies, promotions and restarts, handled by the installer, who is no superuser."""
import psycopg
import pytest
import release
from copies import outcome
from portable.sample import (RELEASES, SUPERUSER, Database, acquire, append, assert_fenced, claim,
                             lock, new_database, try_lock)
from release import A, B
from release_writer import write_portable
from replica import Replica
from scene import wait_until
from sql_edition import APP, INSTALLER, SqlServer

CAPABILITIES = "SELECT fence_capabilities()"
REFUSE = "REVOKE EXECUTE ON FUNCTION pg_control_system, pg_current_wal_lsn FROM PUBLIC"
MINUTE = 60_000
HISTORY = "SELECT * FROM fence_history WHERE key = 'led'"


@pytest.fixture(scope="module")
def source(sql_server):
    """With more partitions than a parallel restore has jobs."""
    database = Database(sql_server).fill()
    database.execute(INSTALLER, "SELECT fence_unprotect('part');" + "".join(
        f"CREATE TABLE part_{n} PARTITION OF part FOR VALUES IN ({n});"
        f"INSERT INTO part VALUES ({n}, 'x');" for n in range(2, 30))
        + """SELECT fence_protect('part', 'orders', '["b", "a"]')""")
    database.execute(APP, claim("led", 1, A) + "; SELECT fence_depose('orders', 'led')")
    return database


@pytest.fixture
def target(sql_server):
    with new_database(sql_server, install=False) as database:
        yield database


def restore(source, target, dump=(), load=()):
    file = source.server.folder / "dump"
    assert source.run(INSTALLER, "pg_dump", "-f", file, "-Fc", *dump) == (0, "")
    assert target.run(INSTALLER, "pg_restore", *load, file) == (0, "")


def by_psql(source, target):
    file = source.server.folder / "dump"
    assert source.run(INSTALLER, "pg_dump", "-f", file) == (0, "")
    assert target.psql(INSTALLER, file, "-o", "/dev/null") == ""


def rows_last(source, target):
    """The worst order that a parallel restore can choose for the partitions."""
    restore(source, target, ["--exclude-table-data=part_*"])
    restore(source, target, ["--data-only", "--table=part_*"])


def data_only(source, target):
    target.server.install(target.name)
    target.execute(INSTALLER, "SELECT fence_revoke_writer('app'); ALTER DEFAULT PRIVILEGES"
                              " IN SCHEMA public REVOKE ALL ON TABLES FROM app")
    restore(source, target, ["-N", "fence*", "--section=pre-data"])
    restore(source, target, ["--data-only"])
    restore(source, target, ["-N", "fence*", "--section=post-data"])
    target.execute(INSTALLER, "SELECT fence_grant_writer('app', 'orders'),"
                              " fence_grant_reader('auditor')")


def by_template(source, target):
    source.server.sql(f"DROP DATABASE {target.name}", database="postgres")
    source.server.sql(f"CREATE DATABASE {target.name} TEMPLATE {source.name} OWNER {INSTALLER}",
                      database="postgres")


COPIES = {"plain": by_psql, "custom": restore, "rows_last": rows_last, "data_only": data_only,
          "parallel": lambda source, target: restore(source, target, load=["-j", "4"]),
          "template": by_template}


def test_a_restored_entry_is_not_checked_as_an_append_of_the_same_transaction_id():
    with SqlServer() as old, SqlServer() as new:
        source, target = Database(old), Database(new)
        with source.connect(APP) as db:
            db.execute(claim("k", 1, A))
            for idx in range(100):  # with the ids that the other cluster will use next
                db.execute(append("k", 1, A, idx))
            db.execute(claim("k", 2, B))
        target.execute(INSTALLER, "SELECT fence_revoke_writer('app')")
        restore(source, target, ["--data-only"])
        assert target.ask(INSTALLER, "SELECT count(*) FROM oplog_entries") == 100


@pytest.mark.long(but="plain")
@pytest.mark.parametrize("how", COPIES)
def test_a_copy_is_whole_and_writes_only_after_adoption(source, target, how):
    COPIES[how](source, target)
    assert target.views() == source.views()
    assert target.rows(APP, HISTORY) == source.rows(APP, HISTORY) != []
    assert target.ask(APP, "SELECT count(*) FROM part") == 29
    assert target.ask(APP, CAPABILITIES)["fencing"] is False
    with target.connect(APP) as db:
        calls = (append("o-1", 7, A, 13), claim("o-1", 8, B), claim("new", 1, A), acquire("new"),
                 f"SELECT fence_assert('orders', 'o-1', 7, '{A}')",
                 f"SELECT fence_release('orders', 'o-1', 7, '{A}')")
        assert [outcome(db, call) for call in calls] == ["ZF007"] * len(calls)
        assert outcome(db, "INSERT INTO part VALUES (1, 'z')") == "ZF005"
        assert target.ask(INSTALLER, "UPDATE job SET v = 3") == "ZF005"
        assert target.ask(INSTALLER, "SELECT fence_install()") == 2
        assert [one[:2] for one in target.findings()] == [("error", "database")]

        target.repair()
        assert target.findings() == []
        assert target.ask(INSTALLER, "SELECT fence_adopt()") == 2
        assert target.ask(INSTALLER, "INSERT INTO part VALUES (1, 'z')") == "ZF005"
        assert [outcome(db, call) for call in (calls[0], claim("o-1", 7, A))] == ["ZF007"] * 2
        assert 0 < outcome(db, acquire("new", 100))["remaining_ms"] <= MINUTE
        assert target.ask(INSTALLER, "SELECT fence_lineage_accept()") == 2
        assert outcome(db, calls[0]) == "ZF007"
        assert 2**50 < int(outcome(db, acquire("new", 100))["epoch"]) < 2**53
        assert outcome(db, calls[1]) == 12
    assert_fenced(target, 8, B)


def test_an_index_on_fence_key_is_analyzed_and_restored_for_an_owner_without_a_grant(target):
    with new_database(target.server) as source:
        source.execute(SUPERUSER, """CREATE ROLE indexer; CREATE TABLE t(a int, b text);
            CREATE UNIQUE INDEX ON t(fence.fence_key(a, b)); INSERT INTO t VALUES (1, 'x');
            ALTER TABLE t OWNER TO indexer; ANALYZE t; REINDEX TABLE t""")
        file = source.server.folder / "dump"
        assert source.run(SUPERUSER, "pg_dump", "-f", file) == (0, "")
    assert target.psql(SUPERUSER, file, "-o", "/dev/null") == ""
    assert target.ask(SUPERUSER, "INSERT INTO t VALUES (1, 'x')") == "23505"


def test_the_fixtures_of_a_release_restore_whole(source, target, tmp_path):
    write_portable("next", source.server.build, tmp_path)
    dump = release.unpack_dump(tmp_path, "next", tmp_path)
    assert target.psql(INSTALLER, dump, "-o", "/dev/null") == ""
    target.assert_as_recorded("next", tmp_path)
    assert all(target.views().values())


@pytest.mark.long(but="options0")
@pytest.mark.parametrize("options", [[], ["--no-acl"]])
def test_the_script_makes_a_schema_only_copy_a_new_database(source, target, options):
    restore(source, target, ["--schema-only", *options])
    assert target.ask(APP, "INSERT INTO job VALUES ('k')") == ("42501" if options else "ZF005")
    assert ("error", "database") in [one[:2] for one in target.findings()]
    assert target.ask(INSTALLER, acquire("k")) == "ZF012"
    assert "completed" in target.psql(INSTALLER, source.server.script)
    protected = "SELECT relation::text, namespace, key_columns, key FROM fence_protected ORDER BY 1"
    assert target.rows(INSTALLER, protected) == source.rows(INSTALLER, protected)
    [(_, role, problem)] = target.findings()
    assert role == "role installer" and "only the installer may write, and it can bypass" in problem
    assert target.ask(INSTALLER, "INSERT INTO job VALUES ('k')") == "ZF005"
    target.execute(INSTALLER, "SELECT fence_grant_writer('app')")
    assert target.findings() == []
    assert target.ask(APP, acquire("k"))["epoch"] == "1"
    with new_database(source.server, install=False) as second:
        restore(target, second)
        assert second.ask(APP, acquire("k")) == "ZF007"


def test_the_doctor_repairs_a_restore_without_privileges(source, target):
    restore(source, target, load=["--no-acl"])
    target.execute(INSTALLER, "SELECT fence_adopt(); GRANT SELECT, INSERT, UPDATE, DELETE"
                              " ON ALL TABLES IN SCHEMA public TO app")
    assert [one[:2] for one in target.findings()] == [("warning", "role PUBLIC"),
                                                      ("error", "schema fence")]
    target.repair()
    assert target.findings() == []
    target.execute(INSTALLER, "SELECT fence_lineage_accept()")
    assert target.ask(APP, claim("o-1", 8, B)) == 12
    assert_fenced(target, 8, B)


def test_a_server_that_refuses_to_identify_itself(source, target):
    target.execute(SUPERUSER, REFUSE)
    target.server.install(target.name)
    assert_fenced(target.fill())
    lacks, usual = (set(one.ask(APP, CAPABILITIES)["lacks"]) for one in (target, source))
    assert lacks - usual == {"cluster_detection", "failover_detection"}
    assert [one[:2] for one in target.findings()] == [("warning", "server")] * 2
    with new_database(source.server, install=False) as copy:
        copy.execute(SUPERUSER, REFUSE)
        restore(target, copy, ["-N", "pg_catalog"])
        assert copy.ask(APP, append("o-1", 7, A, 14)) == "ZF007"

    # What the server tells is a part of its identity.
    target.execute(SUPERUSER, "GRANT EXECUTE ON FUNCTION pg_control_system, pg_current_wal_lsn"
                              " TO PUBLIC")
    assert target.ask(APP, append("o-1", 7, A, 14)) == "ZF007"
    target.execute(INSTALLER, "SELECT fence_adopt()")
    assert target.findings() == []
    assert target.ask(APP, claim("o-1", 8, A)) == 13


def test_another_instance_of_aurora_is_a_failover():
    """Aurora refuses the WAL functions, and has a function that names the instance."""
    with SqlServer(conf={"aurora.instance": "first"}) as server, \
            new_database(server, install=False) as database:
        database.execute(SUPERUSER, """REVOKE EXECUTE ON FUNCTION pg_current_wal_lsn FROM PUBLIC;
            CREATE FUNCTION pg_catalog.aurora_db_instance_identifier() RETURNS text
            RETURN current_setting('aurora.instance')""")
        server.install(database.name)
        assert database.fill().findings() == []
        assert database.ask(APP, append("o-1", 7, A, 13)) == 13
        with database.connect(APP) as db, db.transaction(force_rollback=True):
            lost = int(outcome(db, acquire("new"))["epoch"])

        server.conf(aurora__instance="second")
        assert database.ask(APP, append("o-1", 7, A, 14)) == "ZF007"
        assert database.ask(APP, acquire("new", MINUTE))["code"] == "ZF016"
        database.execute(INSTALLER, "SELECT fence_lineage_accept()")
        assert database.ask(APP, append("o-1", 7, A, 14)) == "ZF007"
        assert int(database.ask(APP, acquire("new", MINUTE))["epoch"]) > lost
        assert database.ask(APP, claim("o-1", 8, B)) == 13


def test_a_declared_restore_ends_every_claim(sql_server):
    with new_database(sql_server) as database, database.fill().connect(APP) as paused, \
            database.connect(APP) as db:
        paused.execute("BEGIN;" + append("o-1", 7, A, 13))
        assert database.ask(INSTALLER, "SELECT fence_adopt()") == 1
        assert [database.ask(user, "SELECT fence_declare_restore()")
                for user in (APP, INSTALLER)] == ["42501", 2]
        assert outcome(paused, "COMMIT") == "ZF007"
        for _ in range(20):  # the message must not depend on when the clock is read
            with pytest.raises(psycopg.Error, match="may have lost a lease") as refusal:
                db.execute("SELECT fence_acquire('orders', 'released')")
        assert "lower failover_wait" in refusal.value.diag.message_hint
        database.execute(INSTALLER, "SELECT fence_lineage_accept()")
        assert outcome(db, f"SELECT fence_renew('orders', 'o-1', 7, '{A}')") == "ZF007"
        assert int(outcome(db, acquire("released"))["epoch"]) > 2**50
        assert outcome(db, claim("o-1", 8, B)) == 12
        assert_fenced(database, 8, B)


@pytest.mark.long(but="None")
@pytest.mark.parametrize("version", release.marked([None, *RELEASES]))
def test_another_branch_of_neon_is_a_copy(version):
    with SqlServer(conf={"neon.timeline_id": "first"}) as server, \
            new_database(server, version=version) as database:
        database.fill().psql(INSTALLER, server.script)
        assert database.ask(APP, append("o-1", 7, A, 13)) == 13
        server.conf(neon__timeline_id="second")
        assert database.ask(APP, append("o-1", 7, A, 14)) == "ZF007"
        assert database.ask(INSTALLER, "SELECT fence_adopt()") == 2
        assert database.ask(APP, claim("o-1", 8, A)) == 13


@pytest.fixture(scope="module")
def primary():
    """A commit is lost in a crash unless Fence has flushed it."""
    with SqlServer(conf={"shared_buffers": "8MB", "synchronous_commit": "off",
                         "wal_writer_delay": "10s", "autovacuum": "off"}) as server:
        yield Database(server).fill()


def test_a_promoted_standby(primary):
    primary.execute(APP, claim("led", 9, A) + "; SELECT fence_depose('orders', 'led'),"
                                              " fence_acquire('orders', 'led', 100)")
    primary.execute(APP, lock("locked"))
    assert primary.ask(APP, try_lock("tried")) is True
    wait_until(lambda: len(primary.rows(APP, HISTORY)) == 2)
    replica = Replica(primary.server, "standby", 5433).start()
    standby = Database(primary.server, port=replica.port)
    try:
        with standby.connect(APP) as db:
            assert standby.views() == primary.views()
            assert [row[4] for row in standby.rows(APP, HISTORY)] == ["deposed"]
            assert outcome(db, "SELECT max(position) FROM fence_candidates") == 0
            assert outcome(db, "SELECT count(*) FROM oplog_read('orders', 'o-1')") == 5
            assert outcome(db, CAPABILITIES)["edition"] == "sql"
            assert [one[1] for one in standby.findings()] == ["setting synchronous_commit"]
            calls = (append("o-1", 7, A, 13), claim("o-1", 7, A), acquire("known"),
                     f"SELECT fence_check('orders', 'o-1', 7, '{A}')")
            assert [outcome(db, call) for call in calls] == ["25006"] * 4
            assert [outcome(db, try_lock(key)) for key in ("tried", "leased")] == ["25006"] * 2

            replica.promote()
            lost = int(primary.ask(APP, acquire("trimmed"))["epoch"])
            db.execute("BEGIN READ ONLY")
            assert outcome(db, calls[3]) == "ZF007"
            db.execute("ROLLBACK")
            assert [outcome(db, calls[n]) for n in (0, 1, 3)] == ["ZF007"] * 3
            assert int(outcome(db, lock("locked"))["epoch"]) > 2**50
            assert [outcome(db, try_lock(key)) for key in ("tried", "led")] == [True, False]
            assert MINUTE / 2 < outcome(db, acquire("trimmed", 100))["remaining_ms"] <= MINUTE
            standby.execute(INSTALLER, "SELECT fence_config('failover_wait', 200)")
            minted = outcome(db, "SELECT fence_acquire('orders', 'released', 100, 30000)")
            assert int(minted["epoch"]) > max(lost, 2**50)
            assert outcome(db, acquire("leased"))["remaining_ms"] > MINUTE

            standby.execute(INSTALLER, "SELECT fence_config('failover_wait', 60000)")
            assert outcome(db, acquire("new", 100))["code"] == "ZF016"
            assert standby.ask(INSTALLER, "SELECT fence_lineage_accept()") == 1
            assert outcome(db, acquire("new", 100))["owned"] is True
            assert outcome(db, calls[0]) == 13
    finally:
        replica.stop()


def test_the_first_campaign_after_a_promotion_reports_the_restarted_lease(primary):
    campaign = f"SELECT fence_campaign('orders', 'aged', '{{}}', {60 * MINUTE})".format
    primary.execute(APP, campaign(A))
    primary.execute(INSTALLER, "UPDATE fence_internal.lease"
                               " SET renewed_at = now() - interval '30 min' WHERE key = 'aged'")
    replica = Replica(primary.server, "successor", 5434).start()
    try:
        replica.promote()
        polled = Database(primary.server, port=replica.port).ask(APP, campaign(B))
        assert polled["remaining_ms"] > 30 * MINUTE
    finally:
        replica.stop()


def test_a_crash_keeps_every_change_of_ownership_and_each_lease(primary):
    server = primary.server
    primary.execute(INSTALLER, "CREATE TABLE control(n int); SELECT fence_purge('orders', 0)")
    server.sql("CHECKPOINT")
    status = "SELECT epoch, writer IS NULL, deleted FROM oplog_status WHERE key = 'k'"
    for call, expected in [(claim("k", 30, A), (30, False, False)),
                           (f"SELECT fence_release('orders', 'k', 30, '{A}')", (30, True, False)),
                           (claim("k", 31, A), (31, False, False)),
                           (f"SELECT fenced_delete('orders', 'k', 31, '{A}')", (31, False, True))]:
        with primary.connect(APP) as db, primary.connect(APP) as paused:
            paused.execute("BEGIN;" + append("o-1", 7, A, 99))
            db.execute(call)
            db.execute("INSERT INTO control VALUES (1)")
            server.kill9()
            paused.close()
        server.start()
        assert primary.rows(APP, status) == [expected]
    assert primary.ask(APP, "SELECT count(*) FROM control") < 4, "the crashes lost nothing"
    assert primary.ask(APP, append("o-1", 7, A, 99, "other bytes")) == 99

    primary.execute(APP, f"SELECT fence_renew('orders', 'o-1', 7, '{A}', 1000)")
    wait_until(lambda: not primary.rows(APP, "SELECT FROM fence_leases WHERE key = 'o-1'"))
    server.restart()
    assert primary.ask(APP, acquire("o-1"))["epoch"] == "8"
    primary.execute(APP, f"SELECT fence_renew('orders', 'leased', 8, '{A}', {10 * 60 * MINUTE})")
    server.kill9()
    server.start()
    assert primary.ask(APP, acquire("leased"))["remaining_ms"] > 9 * 60 * MINUTE
