"""The file, format 7, is what docs/internals/file-format.md says: read here without any help of
Fence."""
import hashlib
import sqlite3
import uuid

import fenced_file
import pytest
from sqlite.state.format_reader import described_tables, number, siphash128, text

pytestmark = pytest.mark.quick

WRITER = "5f0c3d52-8c1e-4b0e-9d0a-3d1f6c2b7e11"
ZEROS = bytes(16)


def seal_of_entry(seal_key, previous, row):
    return siphash128(seal_key, b"".join([
        number(1), previous, text(row["namespace"]), text(row["key"]), number(row["idx"]),
        number(row["epoch"]), row["writer"], number(row["late"]), text(row["payload"])]))


def seal_of_record(seal_key, row):
    deleted = row["deleted_at"] is not None
    return siphash128(seal_key, b"".join([
        number(2), text(row["namespace"]), text(row["key"]), number(row["epoch"]), row["writer"],
        number(deleted), number(row["deleted_at"] or 0), number(row["tail"]), row["tail_seal"],
        number(row["trimmed"]), row["trim_seal"], row["late_sum"], number(row["reset_last"]),
        number(row["published"] is not None), row["published"] or ZEROS]))


def seal_of_value(seal_key, row):
    return siphash128(seal_key, b"".join([
        number(3), text(row["namespace"]), text(row["key"]), text(row["name"]),
        number(row["epoch"]), row["writer"], text(row["value"])]))


def seal_of_namespace(seal_key, row):
    return siphash128(seal_key, b"".join([
        number(4), text(row["namespace"]), text(row["mode"]), number(row["identical_repeat"]),
        number(row["floor"]), text(row["shard_space"]) if row["shard_space"] else b""]))


def seal_of_space(seal_key, row):
    return siphash128(seal_key, b"".join([
        number(6), text(row["space"]), number(row["shards"]), number(row["lease_ms"]),
        number(row["revoke_ms"]), number(row["incarnation"]), number(row["revision"]),
        number(row["due_ms"]), row["boot"]]))


def seal_of_shard(seal_key, row):
    return siphash128(seal_key, b"".join([
        number(7), text(row["space"]), number(row["shard"]), number(row["epoch"]),
        number(row["seen"]), row["owner"] or ZEROS, row["writer"] or ZEROS, row["next"] or ZEROS,
        number(row["since_ms"])]))


def seal_of_executor(seal_key, row):
    return siphash128(seal_key, b"".join([
        number(8), text(row["space"]), row["executor"], row["writer"], text(row["address"]),
        text(row["tenure"]), number(row["deadline_ms"]), number(row["replacements"]),
        number(row["replaced_ms"])]))


def add(left, right):
    total = int.from_bytes(left, "little") + int.from_bytes(right, "little")
    return (total % 2**128).to_bytes(16, "little")


@pytest.fixture(name="file")
def fixture_file(tmp_path):
    """A log that was written in every way there is: alone, late, with gaps, as a batch."""
    db = fenced_file.connect(tmp_path / "log.db", isolation_level=None)
    db.execute("SELECT fence_install()").fetchone()
    db.execute("SELECT oplog_metadata_upsert('ns', 'kéy', 7, ?)", (WRITER,)).fetchone()
    for idx, payload in ((5, b""), (100, b"x" * 9), (2, b"late"), (101, "text"), (3, b"late 2")):
        db.execute("SELECT fenced_append('ns', 'kéy', 7, ?, ?, ?)",
                   (WRITER, idx, payload)).fetchone()
    db.execute("SELECT fenced_append_many('ns', 'kéy', 7, ?, '[200, 50, 201]', "
               "fence_blobs('a', 'b', 'c'))", (WRITER,)).fetchone()
    db.execute("SELECT oplog_metadata_upsert('ns', 'kéy', 9, ?)", (WRITER,)).fetchone()
    db.execute("SELECT fenced_put('ns', 'kéy', 9, ?, 'náme', 'välue')", (WRITER,)).fetchone()
    db.execute("SELECT fence_namespace_set('öpen', 'optional', 1)").fetchone()
    db.close()
    plain = sqlite3.connect(tmp_path / "log.db")
    plain.row_factory = sqlite3.Row
    yield plain
    plain.close()


def test_the_hash_is_siphash():
    # First vectors of the authors' reference implementation.
    key = bytes(range(16))
    assert siphash128(key, b"").hex() == "a3817f04ba25a8e66df67214c7550293"
    assert siphash128(key, b"\0").hex() == "da87c1d86b99af44347659119b22fc45"


def test_the_writer_is_stored_as_a_hash_of_its_uuid(file):
    digest = hashlib.sha256(uuid.UUID(WRITER).bytes).digest()[:16]
    assert {row["writer"] for row in file.execute("SELECT writer FROM fence_oplog_v1")} == {digest}
    assert {row["writer"] for row in file.execute("SELECT writer FROM fence_meta_v1")} == {digest}
    shown = file.execute("SELECT writer FROM oplog_metadata").fetchone()[0]
    assert shown == digest[:4].hex()


def follow_chain(file, seal_key, previous):
    """The late idx, the sum of their seals, and the last seal of the others."""
    late, late_sum = [], ZEROS
    for row in file.execute("SELECT * FROM fence_oplog_v1 ORDER BY idx"):
        if row["late"]:
            assert row["seal"] == seal_of_entry(seal_key, ZEROS, row)
            late_sum = add(late_sum, row["seal"])
            late.append(row["idx"])
        else:
            assert row["seal"] == seal_of_entry(seal_key, previous, row)
            previous = row["seal"]
    return late, late_sum, previous


def test_the_seals_of_the_entries_form_a_chain_and_a_sum(file):
    seal_key = file.execute("SELECT seal_key FROM fence_control_v1").fetchone()[0]
    late, late_sum, previous = follow_chain(file, seal_key, ZEROS)
    assert late == [2, 3, 50]

    record = file.execute("SELECT * FROM fence_meta_v1").fetchone()
    assert record["late_sum"] == late_sum
    assert (record["tail"], record["tail_seal"]) == (201, previous)
    assert (record["trimmed"], record["trim_seal"], record["deleted_at"]) == (-1, ZEROS, None)
    assert record["seal"] == seal_of_record(seal_key, record)


def call(db, sql):
    return db.execute(sql, (WRITER,)).fetchone()[0]


@pytest.mark.parametrize("through, late", [(1, [2, 3, 50]), (2, [3, 50]), (5, [50]),
                                           (60, []), (100, [])])
def test_a_trim_keeps_the_chain_and_the_sum(file, tmp_path, through, late):
    seal_key = file.execute("SELECT seal_key FROM fence_control_v1").fetchone()[0]
    db = fenced_file.connect(tmp_path / "log.db", isolation_level=None)
    gone = file.execute("SELECT count(*) FROM fence_oplog_v1 WHERE idx <= ?", (through,))
    expected = gone.fetchone()[0]
    assert call(db, f"SELECT fenced_drop_prefix('ns', 'kéy', 9, ?, {through})") == expected
    record = file.execute("SELECT * FROM fence_meta_v1").fetchone()
    found, late_sum, previous = follow_chain(file, seal_key, record["trim_seal"])
    assert found == late
    assert (record["trimmed"], record["late_sum"]) == (through, late_sum)
    assert (record["tail"], record["tail_seal"]) == (201, previous)
    assert record["seal"] == seal_of_record(seal_key, record)
    # Trimmed to nothing, and on from there.
    call(db, "SELECT fenced_drop_prefix('ns', 'kéy', 9, ?, 300)")
    call(db, "SELECT fenced_append('ns', 'kéy', 9, ?, 202, 'next')")
    record = file.execute("SELECT * FROM fence_meta_v1").fetchone()
    assert (record["trimmed"], record["trim_seal"], record["late_sum"]) == (201, previous, ZEROS)
    assert follow_chain(file, seal_key, previous)[0] == []
    db.close()


def test_values_and_namespaces_are_sealed(file):
    seal_key = file.execute("SELECT seal_key FROM fence_control_v1").fetchone()[0]
    value = file.execute("SELECT * FROM fence_value_v1").fetchone()
    assert (value["name"], value["epoch"], value["value"]) == ("náme", 9, "välue".encode())
    assert value["seal"] == seal_of_value(seal_key, value)
    namespace = file.execute("SELECT * FROM fence_namespace_v1").fetchone()
    assert (namespace["mode"], namespace["identical_repeat"], namespace["floor"]) == \
        ("optional", 1, -1)
    assert namespace["seal"] == seal_of_namespace(seal_key, namespace)


def test_a_published_key_remembers_where_to(file, tmp_path):
    seal_key = file.execute("SELECT seal_key FROM fence_control_v1").fetchone()[0]
    db = fenced_file.connect(tmp_path / "log.db", isolation_level=None)
    for key in ("staged", "final"):
        call(db, f"SELECT oplog_metadata_upsert('ns', '{key}', 3, ?)")
    call(db, "SELECT fenced_append('ns', 'staged', 3, ?, 1, 'one')")
    assert call(db, "SELECT fenced_publish('ns', 'final', 3, ?, 'ns', 'staged', 1)") == 1
    record = file.execute("SELECT * FROM fence_meta_v1 WHERE key = 'staged'").fetchone()
    publisher = number(3) + text(record["writer"])
    mark = siphash128(ZEROS, text("ns") + text("final") + number(1) + publisher)
    assert (record["published"], record["epoch"]) == (mark, 3)
    assert record["seal"] == seal_of_record(seal_key, record)
    db.close()


def test_the_columns_are_those_that_are_described(file):
    stored = {}
    for table, column in file.execute(
            "SELECT t.name, c.name FROM sqlite_master t, pragma_table_info(t.name) c"
            " WHERE t.type = 'table' AND t.name GLOB 'fence_*_v1'"):
        stored.setdefault(table, set()).add(column)
    assert stored == {table: {*columns, "seal"} if tag else set(columns)
                      for table, (tag, columns) in described_tables().items()}


@pytest.fixture(name="shared")
def fixture_shared(tmp_path):
    """A shard space with two executors, one of which is to give shards back, and a third that ended."""
    db = fenced_file.connect(tmp_path / "shared.db", isolation_level=None)
    executors = [str(uuid.uuid4()) for _ in range(3)]
    db.execute("SELECT fence_install()").fetchone()
    db.execute("SELECT shard_space_create('späce', 5, 1000, 0)").fetchone()
    db.execute("SELECT shard_space_create('späce', 5, 90000, 7000)").fetchone()
    for number, executor in enumerate(executors):
        db.execute("SELECT executor_register('späce', ?, ?, ?)",
                   (executor, WRITER, f"höst:{number}")).fetchone()
    db.execute("SELECT executor_deregister('späce', ?)", (executors[2],)).fetchone()
    db.execute("SELECT shard_rebalance('späce')").fetchone()
    db.execute("SELECT fence_namespace_set('böund', 'optional', 1, 'späce')").fetchone()
    db.close()
    plain = sqlite3.connect(tmp_path / "shared.db")
    plain.row_factory = sqlite3.Row
    yield plain, executors
    plain.close()


def test_rows_of_shard_spaces_are_sealed_as_the_document_says(shared):
    file, executors = shared
    seal_key = file.execute("SELECT seal_key FROM fence_control_v1").fetchone()[0]
    for table, seal_of, count in (
            ("fence_shard_space_v1", seal_of_space, 1), ("fence_shard_v1", seal_of_shard, 5),
            ("fence_executor_v1", seal_of_executor, 3),
            ("fence_namespace_v1", seal_of_namespace, 1)):
        rows = file.execute(f"SELECT * FROM {table}").fetchall()
        assert len(rows) == count
        for row in rows:
            assert row["seal"] == seal_of(seal_key, row), table
    digests = [hashlib.sha256(uuid.UUID(one).bytes).digest()[:16] for one in executors]
    owners = [row[0] for row in file.execute("SELECT DISTINCT owner FROM fence_shard_v1")]
    assert owners == digests[:1]
    assert [row[0] for row in file.execute(
        "SELECT executor FROM fence_executor_v1 ORDER BY rowid")] == digests
    life = uuid.UUID(open("/proc/sys/kernel/random/boot_id", encoding="ascii").read().strip()).bytes
    assert file.execute("SELECT boot FROM fence_shard_space_v1").fetchone()[0] == life
