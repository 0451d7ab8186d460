"""The cluster and the dump of each release, under this library. See migrations/README.md."""
import os
import shutil
import subprocess
import tarfile

import psycopg
import pytest
import release
from copies import by_pg_upgrade, dump, load, outcome
from pgserver import Server
from release import A, B, catalog

UPDATE = "ALTER EXTENSION fence UPDATE"
SERIOUS = "SELECT object, problem FROM fence_doctor() WHERE severity <> 'info' ORDER BY 1, 2"
OF_TABLES = "SELECT * FROM fence_doctor() WHERE severity = 'error' AND object ~ '^(table|trigger)'"
EVERY_RELEASE = pytest.mark.parametrize("version", release.VERSIONS, indirect=True)
REFUSED = [version for version in release.VERSIONS if version not in release.SERVED]
EVERY_OLD_FORMAT = pytest.mark.parametrize("version", REFUSED, indirect=True)
# These show the grants, the server's locks and the refusal log, none of which depends on a format.
WITHOUT_FORMAT = ["fence_grants", "fence_holders", "fence_refusals", "fence_stat"]
CALLS = [f"oplog_metadata_upsert('orders', 'o-1', 8, '{B}')",
         f"fenced_append('orders', 'o-1', 7, '{A}', 13, 'new')",
         f"fenced_put('orders', 'o-1', 7, '{A}', 'name', 'new')",
         f"fenced_delete('orders', 'o-1', 7, '{A}')", f"fence_check('orders', 'o-1', 7, '{A}')",
         f"delegation_grant('docs', 'd2', '{B}', 1000, 0)", f"delegation_release_all('{A}')",
         f"executor_register('fleet', '{B}', '{B}', 'host-1:80')", "oplog_read('orders', 'o-1')",
         "oplog_keys('orders')", "membership_current()", "fence_namespace_set('new', 'optional')",
         "fence_purge('orders', 0)", "fence_reset('orders', 'o-1', 1)", "fence_adopt()",
         "fence_unprotect('job')", "fence_grant_reader('app')", "fence_revoke_reader('auditor')",
         "fence_doctor()", "fence_verify()"]
LEASE_CALLS = ["fence_acquire('orders', 'new')", f"fence_renew('orders', 'leased', 8, '{A}')",
               f"fence_release('orders', 'leased', 8, '{A}')", "fence_policy_set('local')",
               "fence_install()"]
WRITES = ["INSERT INTO job VALUES ('new', 1)", "UPDATE job SET v = 2", "DELETE FROM job",
          "TRUNCATE job", "INSERT INTO part VALUES (1, 'b')"]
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
            release.create_extension(self, self.release)  # It supplies the steps.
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


def create(server, database, version=None, partitions=1):
    """A new database with the same roles, grants and state as the fixture. A format that is not
    served gets them after its update."""
    server.sql(f"CREATE DATABASE {database}")
    server.sql(f"SET fence.entry_partitions = {partitions};"
               + release.create_extension(server, version), database)
    if version in REFUSED:
        server.sql(UPDATE, database)
    release.store_pg_state(server, database, server.release)
    return database


def contents(server):
    """The catalog, and the rows of all tables and sequences, also of those that no dump has."""
    names = server.sql("SELECT oid::regclass FROM pg_class WHERE relkind IN ('r', 'S')"
                       " AND relnamespace::regnamespace::text IN ('fence_internal', 'public')")
    with connect(server) as db:
        return catalog(server, "fence"), release.answers(db, map("TABLE {}".format, names.split()))


def is_refused(db, statement):
    try:
        db.execute(statement)
    except psycopg.Error as error:
        return (error.sqlstate, error.diag.message_hint) == ("ZF012", f"run {UPDATE}")
    return False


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


@pytest.mark.parametrize("version, updated", [
    *(pytest.param(version, True, id=f"{version}-updated") for version in release.VERSIONS),
    pytest.param(release.LAST, False, id=f"{release.LAST}-library_only")], indirect=["version"])
def test_the_cluster_opens_whole_and_its_owners_go_on(old, version, updated):
    with connect(old) as db:
        if version in REFUSED:
            assert is_refused(db, "TABLE oplog_status")
        else:
            assert_whole(db, version)
        if updated:
            old.sql(UPDATE)  # The session has used the old objects, and goes on with the new ones.
            assert_whole(db, version)
            assert db.execute(OF_TABLES).fetchall() == []
            for role, epoch, won in ("auditor", "42501", "42501"), ("app", "1", True):
                db.execute(f"SET ROLE {role}")
                assert outcome(db, "SELECT fence_lock('orders', 'new')->>'epoch'; SELECT") == epoch
                assert outcome(db, "SELECT try_fence_lock('orders', 'new'); SELECT") == won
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


@EVERY_OLD_FORMAT
def test_an_old_format_is_refused_with_the_remedy_and_nothing_changes(shared, version):
    before = contents(shared)
    with connect(shared) as db:
        views = db.execute("SELECT 'TABLE ' || viewname FROM pg_views WHERE schemaname = 'fence'"
                           " AND viewname <> ALL (%s)", [WITHOUT_FORMAT]).fetchall()
        assert len(views) > 8
        calls = [f"SELECT {call}" for call in CALLS + LEASE_CALLS * (version != "0.1.0")]
        statements = *(view for view, in views), *calls, *WRITES
        assert [one for one in statements if not is_refused(db, one)] == []
        with db.transaction(force_rollback=True):
            assert is_refused(db, f"SELECT fence_assert('orders', 'o-1', 7, '{A}')")
        found = outcome(db, "SELECT fence_capabilities()")
        assert (int(found["format"]), found["fencing"]) == (REFUSED.index(version) + 1, False)
        assert "must be upgraded" in found["reason"]
    assert contents(shared) == before


@EVERY_OLD_FORMAT
def test_an_old_format_blocks_neither_other_tables_nor_its_removal(old):
    old.sql("CREATE TABLE other(id int); ALTER TABLE other ADD v int; INSERT INTO other VALUES (1);"
            " DROP TABLE other")
    old.sql("VACUUM ANALYZE")
    old.sql("SET client_min_messages = error; DROP EXTENSION fence CASCADE")
    assert old.sql("UPDATE job SET v = 2 RETURNING id") == "o-1"
    assert old.sql("SELECT nspname FROM pg_namespace WHERE nspname = 'fence_internal'") == ""


@pytest.mark.parametrize("version", ["0.3.0"])
def test_the_history_begins_with_the_update(old):
    old.sql(UPDATE)
    with connect(old) as db:
        db.execute("SET ROLE app")
        db.execute("SELECT fence_depose('orders', 'o-1')")
        assert db.execute("SELECT key, seq, epoch, role FROM fence_history WHERE seq IS NOT NULL"
                          ).fetchall() == [("o-1", 1, 7, "app")]


@pytest.mark.parametrize("version", [release.LAST])
def test_the_update_from_the_last_release_runs_beside_an_open_transaction(old):
    with connect(old) as db, db.transaction():
        db.execute("SET ROLE app")
        db.execute(f"SELECT fenced_append('orders', 'o-1', 7, '{A}', 13, 'before')")
        db.execute(f"SELECT fence_assert('orders', 'o-1', 7, '{A}'); UPDATE job SET v = 2")
        old.sql(UPDATE)
        db.execute(f"SELECT fenced_append('orders', 'o-1', 7, '{A}', 14, 'after')")
        db.execute("UPDATE job SET v = v + 1")
    assert old.sql(f"SELECT v, fence.oplog_metadata_upsert('orders', 'o-1', 8, '{B}') FROM job"
                   ) == "3|14"


def test_the_functions_that_only_dumps_name_raise_an_error(server):
    with connect(server) as db:
        for call in "delegations()", "entries('n', 'k')", "extent('n', 'k')", "values('n', 'k')":
            with pytest.raises(psycopg.Error, match="exists only so that dumps can be restored"):
                db.execute(f"SELECT fence_internal.{call}")


def test_the_frozen_script_is_the_one_that_the_release_installed(shared, version):
    """The cluster has grants and protected tables too, which an old format cannot be given."""
    shared.sql("CREATE DATABASE frozen")
    shared.sql(release.create_extension(shared, version), "frozen")

    def definitions(database):
        lines = catalog(shared, database, "--extension=fence", "--schema=fence*", "--no-privileges")
        # The extension's comment comes from the control file, not from the script.
        return [line for line in lines if not line.startswith("COMMENT ON EXTENSION ")]

    made = definitions("frozen")
    assert len(made) > 1000 and made == definitions("fence")


@EVERY_RELEASE
def test_the_updated_catalog_equals_a_fresh_one(old):
    old.sql(UPDATE)
    fresh = catalog(old, create(old, "fresh"))
    assert catalog(old, "fence") == fresh


@pytest.mark.parametrize("version", [release.LAST], indirect=True)
def test_the_comparison_of_catalogs_sees_a_difference(old):
    old.sql(UPDATE)
    for difference in ("REVOKE EXECUTE ON FUNCTION fence.fence_version FROM auditor",
                       "ALTER FUNCTION fence_internal.guard COST 7",
                       "ALTER EXTENSION fence DROP VIEW fence.fence_stat"):
        before = catalog(old, "fence")
        old.sql(difference)
        assert catalog(old, "fence") != before, f"the comparison misses: {difference}"


def test_so_does_one_with_partitioned_entries(shared, version):
    shared.sql(UPDATE, create(shared, "parts_updated", version, partitions=3))
    fresh = create(shared, "parts_fresh", partitions=3)
    assert catalog(shared, "parts_updated") == catalog(shared, fresh)


@pytest.mark.parametrize("version", [release.LAST], indirect=True)
def test_every_function_and_column_of_the_last_release_is_still_there(shared):
    interface = (
        "SELECT format('%s(%s) %s', proname, pg_get_function_arguments(oid),"
        " pg_get_function_result(oid)) FROM pg_proc WHERE pronamespace = 'fence'::regnamespace"
        " UNION SELECT concat_ws(' ', table_name, ordinal_position, column_name, data_type)"
        " FROM information_schema.columns WHERE table_schema = 'fence'")
    # 0.11.0 changes this default.
    changed = "shard_space text DEFAULT NULL", "shard_space text DEFAULT ''"
    released = set(shared.sql(interface).replace(*changed).splitlines())
    assert len(released) > 100
    assert released - set(shared.sql(interface, create(shared, "today")).splitlines()) == set()


@pytest.mark.long(but="updated")
@pytest.mark.needs_server("pg18")
@pytest.mark.parametrize("updated", [False, True], ids=["library_only", "updated"])
def test_pg_upgrade_to_another_major_keeps_all_and_needs_adoption(version, updated):
    """suites.mk names the build and the server of 15; PG_CONFIG is the later one."""
    with Released(version, os.environ.get("FENCE_OLD_BUILD"),
                  pg_config=os.environ.get("FENCE_OLD_PG_CONFIG")) as old, Server() as new:
        if updated:
            old.sql(UPDATE)
        served = updated or version in release.SERVED
        with connect(old) as db:
            findings = db.execute(SERIOUS).fetchall() if served else None
        by_pg_upgrade(old, new)
        with connect(new) as db:
            if not served:
                assert is_refused(db, "SELECT fence_adopt()")
                new.sql(UPDATE)
            assert_same_answers(db, release.archived(version))
            claim = f"SELECT oplog_metadata_upsert('orders', 'o-1', 8, '{B}')"
            append = f"SELECT fenced_append('orders', 'o-1', 7, '{A}', 13, 'late')"
            assert (outcome(db, claim), outcome(db, append)) == ("ZF007", "ZF007")
            db.execute("SELECT fence_adopt()")
            if served:
                assert db.execute(SERIOUS).fetchall() == findings
            assert db.execute(OF_TABLES).fetchall() == []
            assert outcome(db, claim) == 12
            assert outcome(db, append) == "ZF001"
            assert_fenced(db, 8, B)
            errors = "SELECT * FROM fence_verify() WHERE severity = 'error'"
            assert db.execute(errors).fetchall() == []


def assert_restores_whole(server, file, version):
    server.sql("CREATE DATABASE restored")
    load(server, file, "restored")
    with connect(server, "restored") as db:
        assert_same_answers(db, version)
        claim = f"SELECT oplog_metadata_upsert('orders', 'o-1', 8, '{B}')"
        assert outcome(db, claim) == "ZF007"
        assert db.execute(OF_TABLES).fetchall() == []
        db.execute("SELECT fence_adopt()")
        assert db.execute(OF_TABLES).fetchall() == []
        assert outcome(db, claim) == 12
        assert_fenced(db, 8, B)
        assert db.execute("SELECT * FROM fence_verify() WHERE severity = 'error'").fetchall() == []


@EVERY_RELEASE
def test_the_dump_restores_whole_and_is_fenced(version):
    with Server() as server:
        server.sql(release.ROLES)
        assert_restores_whole(server, release.unpack_dump(release.PG, version, server.folder),
                              version)


@pytest.mark.parametrize("version", [*REFUSED, release.LAST], indirect=True)
def test_so_does_a_dump_before_the_update(shared, version):
    assert_restores_whole(shared, dump(shared, "fence"), release.archived(version))
