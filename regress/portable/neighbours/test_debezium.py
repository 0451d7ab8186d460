"""What a Debezium connector reads: the manual's publication of entries, decoded by pgoutput."""
import io
import re

import pytest
from copies import outcome
from portable.neighbours.checks import printed
from portable.sample import SUPERUSER, append, claim, install_release, new_database
from release import LAST, A, B, create_extension
from sql_edition import APP, INSTALLER, SqlServer

LONG = pytest.mark.long
ELSEWHERE = f"{claim('k', 1, A, 'other')}; SELECT fenced_append('other', 'k', 1, '{A}', 1, '')"
CHANGES = """SELECT data FROM pg_logical_slot_get_binary_changes(current_database(), NULL, NULL,
    'proto_version', '1', 'publication_names', 'entries')"""


@pytest.fixture(name="server", scope="module")
def server_that_can_publish():
    with SqlServer(extension=True, conf={"wal_level": "logical"}) as server:
        server.sql("CREATE ROLE connector LOGIN REPLICATION")
        yield server


def publish(database, installer):
    database.execute(installer, printed("tools.md", "CREATE PUBLICATION"))
    database.execute("connector",
                     "SELECT pg_create_logical_replication_slot(current_database(), 'pgoutput')")
    database.execute(APP, f"{claim('k', 1, A)}; {append('k', 1, A, 1, 'first')}")


def decoded(database):
    """The changes since the last call, which must be inserts, each as its table and its columns."""
    tables, changes = {}, []
    for message, in database.rows("connector", CHANGES):
        kind, oid = message[:1], message[1:5]
        assert kind in b"BCRI", message
        if kind == b"R":
            schema, table, rest = message[5:].split(b"\0", 2)
            # A column is a flag, its name, and eight bytes for its type.
            names = re.findall(rb".(\w+)\0.{8}", rest[3:], re.S)
            tables[oid] = (schema + b"." + table).decode(), [name.decode() for name in names]
        elif kind == b"I":
            (table, names), row, values = tables[oid], io.BytesIO(message[8:]), []
            while form := row.read(1):
                values.append(row.read(int.from_bytes(row.read(4), "big")).decode()
                              if form == b"t" else None)
            changes.append((table, dict(zip(names, values, strict=True))))
    return changes


def entry(idx, payload, key="k"):
    return "fence_internal.entry", {"namespace": "orders", "key": key, "idx": str(idx),
                                    "epoch": "1", "payload": rf"\x{payload.encode().hex()}"}


@pytest.mark.parametrize("edition, version, partitions", [
    ("sql", LAST, None), ("extension", LAST, 1), pytest.param("sql", None, None, marks=LONG),
    *(pytest.param("extension", None, partitions, marks=LONG) for partitions in (1, 3))])
def test_only_the_committed_entries_of_the_namespace_are_sent(server, edition, version, partitions):
    with new_database(server, install=False) as database, database.connect(APP) as db:
        if edition == "extension":
            installer, upgrade = SUPERUSER, "ALTER EXTENSION fence UPDATE"
            database.execute(SUPERUSER, f"""SET fence.entry_partitions = {partitions};
                {create_extension(server, version)}; SELECT fence_grant_writer('{APP}')""")
        else:
            installer, upgrade = INSTALLER, server.script.read_text()
            install_release(database, version) if version else server.install(database.name)
        publish(database, installer)
        if version:
            database.execute(installer, upgrade)
            assert outcome(db, "SELECT fence_version()") != version

        db.execute(f"SELECT fenced_append_many('orders', 'k', 1, '{A}', '{{2,3}}', '{{a,b}}')")
        db.execute(append("k", 1, A, 3, "b"))  # A resend stores nothing.
        db.execute(f"BEGIN; {append('k', 1, A, 4, 'rolled back')}; ROLLBACK")
        assert outcome(db, append("k", 1, B, 4, "refused")) == "ZF002"
        db.execute(ELSEWHERE)
        db.execute(f"SELECT fence_renew('orders', 'k', 1, '{A}', 60000)")
        assert outcome(db, f"SELECT fenced_drop_prefix('orders', 'k', 1, '{A}', 2)") == 2
        db.execute(f"SELECT fenced_delete('orders', 'k', 1, '{A}')")
        assert outcome(db, "SELECT count(*) FROM oplog_read('orders', 'k')") == 0
        db.execute(f"{claim('staged', 1, A)}; {claim('final', 1, A)}")
        db.execute(append("staged", 1, A, 1, "last"))
        assert decoded(database) == [entry(1, "first"), entry(2, "a"), entry(3, "b"),
                                     entry(1, "last", "staged")]
        if edition == "extension":
            db.execute(f"SELECT fenced_publish('orders', 'final', 1, '{A}', 'orders', 'staged', 1)")
            assert decoded(database) == [entry(1, "last", "final")]


@LONG
def test_the_move_to_the_extension_neither_loses_nor_repeats_an_entry(server):
    steps = printed("tools.md", "fence-from-sql-edition").replace(
        "$(pg_config --sharedir)/extension", str(server.build / "pg"))
    with new_database(server) as database:
        publish(database, INSTALLER)
        assert "ZF012" in database.psql(SUPERUSER, server.build / "pg/fence-from-sql-edition.sql")
        server.output(["sh", "-c", steps],
                      env={**server.environment(), "PGDATABASE": database.name})
        assert database.ask(APP, "SELECT fence_capabilities()->>'edition'") == "extension"
        database.execute(APP, f"{ELSEWHERE}; {append('k', 1, A, 2, 'moved')}")
        assert decoded(database) == [entry(1, "first"), entry(2, "moved")]
