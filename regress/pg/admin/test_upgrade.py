"""The cluster and the dump of each release, under this library. See migrations/README.md."""
import os
import re
import shutil
import subprocess
import tarfile

import pytest
import release
from copies import by_pg_upgrade, load, outcome
from pgserver import Server
from release import A, B, catalog

UPDATE = "ALTER EXTENSION fence UPDATE"
SERIOUS = "SELECT object, problem FROM fence_doctor() WHERE severity <> 'info' ORDER BY 1, 2"
OF_TABLES = "SELECT * FROM fence_doctor() WHERE severity = 'error' AND object ~ '^(table|trigger)'"
EVERY_RELEASE = pytest.mark.parametrize("version", release.VERSIONS, indirect=True)
NEW_INSTALLATION = True


class Released(Server):
    """The data directory of a release, as it is found after the package was upgraded."""

    def __init__(self, version, *arguments, **options):
        super().__init__(*arguments, **options)
        self.release = version

    def make(self):
        super().make()
        if (self.data / "PG_VERSION").read_text() != "15\n":
            pytest.skip("the fixture is a data directory of PostgreSQL 15")
        for path in self.data.iterdir():
            if path.is_dir():
                shutil.rmtree(path)
        with tarfile.open(release.PG / f"{release.archived(self.release)}-pg15.tar.xz") as archive:
            archive.extractall(self.data)
        if self.identity:
            subprocess.run(["chown", "-R", str(self.identity["user"]), self.data], check=True)

    def create_database(self):
        """Unpacking gave the control file a new birth time, so Fence would take it for a copy."""
        if self.release != "0.1.0":
            self.sql("ALTER TABLE fence_internal.term DISABLE TRIGGER guard_rows;"
                     " UPDATE fence_internal.term SET server = 0;"
                     " ALTER TABLE fence_internal.term ENABLE ALWAYS TRIGGER guard_rows")
        if self.release != release.archived(self.release):
            self.sql(f"{UPDATE} TO '{self.release}'")


@pytest.fixture(scope="module", params=release.marked(release.VERSIONS))
def version(request):
    return request.param


@pytest.fixture
def old(version):
    with Released(version) as server:
        yield server


@pytest.fixture(scope="module")
def shared(version):
    """For tests that leave the database `fence` as it is."""
    with Released(version) as server:
        yield server


def connect(server, database="fence"):
    return server.connect(dbname=database, options="-c search_path=public,fence")


def create(server, database, version="", partitions=1):
    """A new database with the same roles, grants and state as the fixture."""
    server.sql(f"CREATE DATABASE {database}")
    server.sql(f"SET fence.entry_partitions = {partitions}; CREATE EXTENSION fence {version}",
               database)
    release.store_pg_state(server, database, server.release)
    return database


def assert_same_answers(db, version):
    recorded = release.recorded(release.PG, version)
    assert release.answers(db, recorded) == recorded


def assert_whole(db, version):
    assert_same_answers(db, release.archived(version))
    assert db.execute("SELECT * FROM fence_verify() WHERE severity = 'error'").fetchall() == []


def assert_fenced(db, epoch, writer):
    """The given owner of o-1 writes, as role app, and nobody else does."""
    db.execute("SET ROLE app")
    append = "SELECT fenced_append('orders', 'o-1', {}, '{}', 13, 'new')"
    assert outcome(db, append.format(3, B)) == "ZF001"
    assert outcome(db, append.format(epoch, writer)) == 13
    assert outcome(db, "UPDATE job SET v = 2 RETURNING v") == "ZF005"
    with db.transaction():
        db.execute("SELECT fence_assert('orders', 'o-1', %s, %s)", (epoch, writer))
        assert db.execute("UPDATE job SET v = 2").rowcount == 1
    assert outcome(db, f"SELECT oplog_metadata_upsert('orders', 'deleted', 4, '{B}')") == "ZF001"
    assert outcome(db, f"SELECT oplog_metadata_upsert('tasks', 't-1', 1, '{A}')") == "42501"
    db.execute("RESET ROLE")
    assert outcome(db, f"SELECT oplog_metadata_upsert('purged', 'old', 20, '{B}')") == "ZF001"
    lower = "0000000000000002-0000000000000001-0000000000000008"
    assert outcome(db, f"SELECT delegation_accept('docs', 'd1', '{B}', '{lower}')") == "ZF008"


def test_the_fixture_has_a_row_in_every_table(shared):
    tables = shared.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'fence_internal'")
    empty = [name for name in tables.split()
             if shared.sql(f"SELECT count(*) FROM fence_internal.{name}") == "0"]
    # Only policy quorum stores a row, and it needs a standby.
    assert tables and set(empty) <= {"policy"}


def test_the_library_alone_makes_a_loop_of_appends_safe(old):
    old.sql(f"SELECT fence.oplog_metadata_upsert('orders', 'loop', 1, '{A}')")
    old.sql(f"""DO $$ DECLARE i int; BEGIN FOR i IN SELECT generate_series(1, 200) LOOP
                  PERFORM fence.fenced_append('orders', 'loop', 1, '{A}', i, 'p');
                END LOOP; END $$""")
    assert old.sql("SELECT length FROM fence.oplog_status WHERE key = 'loop'") == "200"


@pytest.mark.parametrize("updated", [False, True], ids=["library_only", "updated"])
@EVERY_RELEASE
def test_the_cluster_opens_whole_and_its_owners_go_on(old, version, updated):
    with connect(old) as db:
        assert_whole(db, version)
        if updated:
            old.sql(UPDATE)  # beside a session that has used the old objects
            assert_whole(db, version)
            assert db.execute(OF_TABLES).fetchall() == []
            for role, epoch, won in ("auditor", "42501", "42501"), ("app", "1", True):
                db.execute(f"SET ROLE {role}")
                assert outcome(db, "SELECT fence_lock('orders', 'new')->>'epoch'") == epoch
                assert outcome(db, "SELECT try_fence_lock('orders', 'new')") == won
            db.execute("RESET ROLE")
        expected = db.execute("SELECT fence_version()").fetchone()[0] if updated else version
        assert old.sql("SELECT extversion FROM pg_extension WHERE extname = 'fence'") == expected
        assert_fenced(db, 7, A)
        if version != "0.1.0":
            assert outcome(db, "SELECT fence_acquire('orders', 'leased')") == "ZF016"

        newest = db.execute("SELECT max(counter) FROM fence_internal.delegation").fetchone()[0]
        grant = outcome(db, f"SELECT delegation_grant('docs', 'd2', '{B}', 1000, 30000)")
        assert grant["token"] > f"{2:016x}-{1:016x}-{newest:016x}"
        lease = outcome(db, f"SELECT executor_register('fleet', '{B}', '{B}', 'host-1:80')")
        assert [int(shard["epoch"]) > 1 for shard in lease["shards"]] == [True] * 4


@pytest.mark.parametrize("version", ["0.3.0"])
def test_the_history_begins_with_the_update(old):
    with connect(old) as db:
        db.execute("SET ROLE app")
        turn = "SELECT fence_acquire('orders', 'turns'), fence_depose('orders', 'turns')"
        db.execute(turn)
        old.sql(UPDATE)
        db.execute(turn)
        assert db.execute("SELECT seq, epoch, role FROM fence_history WHERE key = 'turns'"
                          ).fetchall() == [(1, 2, "app")]
    old.sql("CREATE DATABASE old_test")
    old.sql("CREATE EXTENSION fence VERSION '0.3.0'; SELECT fence.fence_test_reset()", "old_test")


def test_a_session_from_before_the_update_gets_its_fixes(old):
    with connect(old) as db:
        grant = f"SELECT delegation_grant('new', 'k', '{A}', 60000, 30000, '{{}}')->>'token'"
        db.execute("SELECT membership_install(9, jsonb_build_array(membership_current()->'home'))")
        outcome(db, grant.format("r0"))
        old.sql(UPDATE)
        first, _, duplicate = (outcome(db, grant.format(name)) for name in ("r1", "r2", "r1"))
        assert duplicate == first and len(first) == 50


def test_the_frozen_script_is_the_one_that_the_release_installed(shared, version):
    frozen = create(shared, "frozen", f"VERSION '{version}'")
    made = catalog(shared, frozen)
    if version == "0.1.0":  # later libraries add an argument to the triggers that they create
        made = [re.sub(r"check_row\('.*'\)", "check_row()", line) for line in made]
    # The extension's comment comes from the control file, not from the script.
    comment = "COMMENT ON EXTENSION "
    assert ([line for line in made if not line.startswith(comment)]
            == [line for line in catalog(shared, "fence") if not line.startswith(comment)])


@EVERY_RELEASE
def test_the_updated_catalog_equals_a_fresh_one(old):
    old.sql(UPDATE)
    fresh = catalog(old, create(old, "fresh"))
    assert catalog(old, "fence") == fresh
    for difference in ("REVOKE EXECUTE ON FUNCTION fence.fence_version FROM auditor",
                       "ALTER FUNCTION fence_internal.guard COST 7",
                       "ALTER EXTENSION fence DROP VIEW fence.fence_stat"):
        before = catalog(old, "fence")
        old.sql(difference)
        assert catalog(old, "fence") != before, f"the comparison misses: {difference}"


def test_so_does_one_with_partitioned_entries(shared, version):
    shared.sql(UPDATE, create(shared, "parts_updated", f"VERSION '{version}'", partitions=3))
    fresh = create(shared, "parts_fresh", partitions=3)
    assert catalog(shared, "parts_updated") == catalog(shared, fresh)


@pytest.mark.long(but=release.VERSIONS[-1])
@EVERY_RELEASE
def test_every_function_and_column_of_the_release_is_still_there(shared):
    interface = (
        "SELECT format('%s(%s) %s', proname, pg_get_function_arguments(oid),"
        " pg_get_function_result(oid)) FROM pg_proc WHERE pronamespace = 'fence'::regnamespace"
        " UNION SELECT concat_ws(' ', table_name, ordinal_position, column_name, data_type)"
        " FROM information_schema.columns WHERE table_schema = 'fence'")
    released = set(shared.sql(interface).splitlines())
    assert len(released) > 100
    assert released - set(shared.sql(interface, create(shared, "today")).splitlines()) == set()


@pytest.mark.needs_server("pg18")
@pytest.mark.parametrize("updated", [False, True], ids=["library_only", "updated"])
@pytest.mark.expects_in_log("lacks the fixes")
def test_pg_upgrade_to_another_major_keeps_all_and_needs_adoption(version, updated):
    """suites.mk names the build and the server of 15; PG_CONFIG is the later one."""
    with Released(version, os.environ.get("FENCE_OLD_BUILD"),
                  pg_config=os.environ.get("FENCE_OLD_PG_CONFIG")) as old, Server() as new:
        if updated:
            old.sql(UPDATE)
        with connect(old) as db:
            findings = db.execute(SERIOUS).fetchall()
        by_pg_upgrade(old, new)
        with connect(new) as db:
            assert_same_answers(db, release.archived(version))
            claim = f"SELECT oplog_metadata_upsert('orders', 'o-1', 8, '{B}')"
            append = f"SELECT fenced_append('orders', 'o-1', 7, '{A}', 13, 'late')"
            assert (outcome(db, claim), outcome(db, append)) == ("ZF007", "ZF007")
            db.execute("SELECT fence_adopt()")
            assert db.execute(SERIOUS).fetchall() == findings
            assert outcome(db, claim) == 12
            assert outcome(db, append) == "ZF001"
            assert_fenced(db, 8, B)
            errors = "SELECT * FROM fence_verify() WHERE severity = 'error'"
            assert db.execute(errors).fetchall() == []


@EVERY_RELEASE
def test_the_dump_restores_whole_and_is_fenced(version):
    with Server() as server:
        server.sql(release.ROLES)
        server.sql("CREATE DATABASE restored")
        load(server, release.unpack_dump(release.PG, version, server.folder), "restored")
        with connect(server, "restored") as db:
            assert_same_answers(db, version)
            claim = f"SELECT oplog_metadata_upsert('orders', 'o-1', 8, '{B}')"
            assert outcome(db, claim) == "ZF007"
            assert db.execute(OF_TABLES).fetchall() == []
            db.execute("SELECT fence_adopt()")
            assert db.execute(OF_TABLES).fetchall() == []
            assert outcome(db, claim) == 12
            assert_fenced(db, 8, B)
            errors = "SELECT * FROM fence_verify() WHERE severity = 'error'"
            assert db.execute(errors).fetchall() == []
