"""The primary keys that replication tools need, and the upgrades that must leave them out."""
import itertools
from typing import Iterator, Optional

import pytest
import release
from copies import REPLICATION, outcome
from portable.sample import RELEASES, SUPERUSER, Database, claim, install_release
from release import A
from scene import wait_until
from sql_edition import APP, INSTALLER, SqlServer

KEYLESS = """SELECT relname FROM pg_class AS c
    WHERE relnamespace::regnamespace::text LIKE 'fence%' AND relkind IN ('r', 'p')
      AND relpersistence = 'p' AND (relreplident <> 'd'
        OR NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary))"""
GRANTS = "TABLE fence_grants ORDER BY 1, 2, 3"
ADD = "SELECT fence_internal.add_primary_keys()"
NUMBERS = itertools.count()
each_edition = pytest.mark.parametrize("edition", ["extension", "sql"])


@pytest.fixture(name="server", scope="module")
def server_that_can_publish() -> Iterator[SqlServer]:
    with SqlServer(extension=True, conf={**REPLICATION, "max_worker_processes": 16}) as server:
        yield server


class Installed(Database):
    """version: of a release, instead of the present one."""

    def __init__(self, server: SqlServer, edition: str, version: Optional[str] = None) -> None:
        super().__init__(server, f"keys{next(NUMBERS)}")
        server.create_database(self.name, install=edition == "sql" and not version)
        self.admin, self.upgrade = INSTALLER, server.script.read_text()
        if edition == "extension":
            self.admin, self.upgrade = SUPERUSER, "ALTER EXTENSION fence UPDATE"
            self.execute(SUPERUSER, release.create_extension(server, version))
        elif version:
            install_release(self, version)
        # The extension refuses every call on these formats until they are upgraded.
        self.must_upgrade = edition == "extension" and version in ("0.1.0", "0.2.0", "0.3.0")
        if not self.must_upgrade:
            self.grant()

    def grant(self) -> None:
        self.execute(self.admin, f"SELECT fence_grant_writer('{APP}', namespace)"
                                 " FROM unnest('{NULL, orders}'::text[]) AS namespace")

    def keyless(self) -> set[str]:
        return {name for name, in self.rows(SUPERUSER, KEYLESS)}


@pytest.mark.long(but="extension")
@pytest.mark.parametrize("edition, versions", [("extension", release.VERSIONS), ("sql", RELEASES)])
def test_every_logged_table_has_one(server: SqlServer, edition: str, versions: list[str]) -> None:
    new = Installed(server, edition)
    assert new.keyless() == set()
    for version in versions:
        old = Installed(server, edition, version)
        old.execute(old.admin, old.upgrade)
        if old.must_upgrade:
            old.grant()
        assert (old.keyless(), old.rows(SUPERUSER, GRANTS)) == (set(), new.rows(SUPERUSER, GRANTS))


@each_edition
def test_an_upgrade_does_not_wait_for_them(server: SqlServer, edition: str) -> None:
    old = Installed(server, edition, "0.5.0")
    old.execute(APP, claim("owned", 1, A))
    with old.connect(SUPERUSER) as paused, old.connect(APP) as early:
        paused.execute("BEGIN; TABLE fence_grants")
        old.execute(old.admin, old.upgrade)
        assert "access" in old.keyless() and old.ask(APP, claim("k", 1, A)) is None
        assert old.ask(old.admin, ADD) == "55P03"
        paused.execute("COMMIT")
        if edition == "sql":
            old.execute(INSTALLER,
                        "INSERT INTO fence_internal.warned VALUES (1, now()), (1, now())")
        early.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        records = old.rows(SUPERUSER, "TABLE fence_internal.record")
        old.execute(old.admin, f"{ADD}; {ADD}")
        assert outcome(early, "SELECT count(*) FROM oplog_status") == 2
    assert old.keyless() == set() and old.rows(SUPERUSER, "TABLE fence_internal.record") == records
    assert old.rows(SUPERUSER, "SELECT FROM fence_doctor() WHERE object ~ '^(table|trigger)'") == []


@each_edition
def test_no_call_waits_for_a_migrations_transaction(server: SqlServer, edition: str) -> None:
    old = Installed(server, edition, "0.5.0")
    with old.connect(APP) as app, old.connect(old.admin) as migration:
        app.execute("SET lock_timeout = '10s'")
        with migration.transaction(force_rollback=True):
            migration.execute(old.upgrade)
            assert outcome(app, claim("k", 1, A)) is None
        app.close()
        wait_until(lambda: len(migration.execute(
            "SELECT FROM pg_stat_activity WHERE datname = %s", [old.name]).fetchall()) == 1)
        with migration.transaction():
            migration.execute(old.upgrade)
    assert old.keyless() == set()


def test_two_unasserted_writes_in_one_microsecond_do_not_wait(server: SqlServer) -> None:
    database = Installed(server, "sql")
    function = database.ask(
        INSTALLER, "SELECT pg_get_functiondef('fence_internal.advance_warned_at'::regproc)")
    database.execute(INSTALLER, function.replace("clock_timestamp()", "'2000-01-01'") + """;
        CREATE TABLE job(id int NOT NULL);
        SELECT fence_protect('job', 'orders', '["id"]'), fence_protect_mode('job', 'warn')""")
    write = "SET client_min_messages = error; SET log_min_messages = error;" \
            " SET lock_timeout = '5s'; INSERT INTO job VALUES (1)"
    with database.connect(SUPERUSER) as first, first.transaction():
        first.execute(write)
        database.execute(SUPERUSER, write)
    database.execute(SUPERUSER, write)
    assert database.ask(INSTALLER, "SELECT count(*) FROM fence_internal.warned") == 1


@pytest.mark.long(but="new-extension")
@each_edition
@pytest.mark.parametrize("subscriber", ["0.5.0", None], ids=["upgraded", "new"])
def test_revocations_reach_a_subscriber_that_is_a_release_ahead(
        server: SqlServer, edition: str, subscriber: Optional[str]) -> None:
    old, new = Installed(server, edition, "0.5.0"), Installed(server, edition, subscriber)

    def arrives(change: str) -> None:
        old.execute(old.admin, change)
        wait_until(lambda: new.rows(SUPERUSER, GRANTS) == old.rows(SUPERUSER, GRANTS), 60)

    def grant_and_revoke() -> None:
        arrives("SELECT fence_grant_reader('pg_monitor')")
        arrives("SELECT fence_revoke_reader('pg_monitor')")

    # Within one server, CREATE SUBSCRIPTION cannot create its slot.
    old.execute(SUPERUSER, "CREATE PUBLICATION grants"
                           " FOR TABLE fence_internal.access, fence_internal.record")
    old.execute(SUPERUSER, f"SELECT pg_create_logical_replication_slot('{new.name}', 'pgoutput')")
    new.execute(SUPERUSER, f"CREATE SUBSCRIPTION {new.name} CONNECTION"
                           f" '{server.dsn(dbname=old.name)}' PUBLICATION grants"
                           " WITH (create_slot = false)")
    wait_until(lambda: new.ask(
        SUPERUSER, "SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel"), 60)
    if subscriber:
        new.execute(new.admin, new.upgrade)
    else:
        start = len(server.log())
        old.execute(old.admin, f"SELECT fence_revoke_writer('{APP}', 'orders')")
        wait_until(lambda: "did not send replica identity column" in server.log()[start:])
        new.execute(new.admin, "ALTER TABLE fence_internal.access DROP COLUMN id")
    grant_and_revoke()
    old.execute(old.admin, old.upgrade)
    grant_and_revoke()

    old.execute(old.admin, ADD)
    old.execute(old.admin, f"SELECT fence_revoke_writer('{APP}')")
    wait_until(lambda: new.ask(new.admin, ADD) != "55P03")
    grant_and_revoke()
    assert old.keyless() == new.keyless() == set() and new.rows(SUPERUSER, GRANTS) == []
    new.execute(SUPERUSER, f"DROP SUBSCRIPTION {new.name}")
