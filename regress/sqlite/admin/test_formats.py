"""Files of other formats: the one that is kept (regress/sqlite/fixtures), and newer ones."""

import contextlib
import hashlib
import subprocess

import pytest
import sqlite3
import transcript
from fenced_file import OWNER, connect
from log_file import code_of
from sqlite.every_call import FIXTURE, SCRIPT, contents, copy_of_fixture, every_call, plain, set_format
from sqlite.fenced_process import IMPATIENT, PATIENT, Process

pytestmark = pytest.mark.quick

# What is made now in its place would prove nothing.
SHA256 = "e45db84c8e531e4c7d198def9cbe660a8c7f0f76181c52c2eb0f43ab8b65e22c"


@contextlib.contextmanager
def loaded(path):
    with contextlib.closing(connect(path, isolation_level=None)) as connection:
        yield connection


def errors_of(path):
    with loaded(path) as connection:
        errors = "SELECT * FROM fence_verify WHERE severity = 'error'"
        return connection.execute(errors).fetchall()


def test_the_kept_file_is_the_one_that_was_made():
    assert hashlib.sha256(FIXTURE.read_bytes()).hexdigest() == SHA256


@pytest.fixture(name="old")
def fixture_old(tmp_path):
    return copy_of_fixture(tmp_path)


# ---- the script that made it ------------------------------------------------

# Without when something was deleted, and what depends on the seal key.
SHOWN = [
    "SELECT namespace, key, epoch, hex(writer), deleted_at IS NULL, tail, trimmed, reset_last,"
    " hex(published) FROM fence_meta_v1",
    "SELECT namespace, key, idx, epoch, hex(writer), payload, late FROM fence_oplog_v1",
    "SELECT namespace, key, name, epoch, hex(writer), value FROM fence_value_v1",
    "SELECT * FROM fence_namespaces", "SELECT name, value FROM fence_setting_v1",
    "SELECT generation FROM fence_control_v1", "SELECT * FROM account",
    "SELECT * FROM account_change", "SELECT * FROM account_total",
]


def test_its_script_still_makes_a_file_of_the_same_contents_in_todays_format(tmp_path, old):
    """And this file has the schema that the upgrade of the kept one gives."""
    new = tmp_path / "new.db"
    command = ["sqlite3", "-bail", "-cmd", f".load {transcript.extension()}", new,
               f".read {SCRIPT}"]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=60,
                   env=transcript.environment(tmp_path))
    with loaded(old) as connection:
        assert connection.execute("SELECT fence_install()").fetchone() == (7,)
    with plain(old) as kept, plain(new) as made:
        for query in SHOWN:
            rows = sorted(kept.execute(query).fetchall(), key=repr)
            assert sorted(made.execute(query).fetchall(), key=repr) == rows, query
            assert rows, f"nothing to compare: {query}"
    assert set(contents(old)[0]) == set(contents(new)[0])
    assert errors_of(new) == []


# ---- a newer format -----------------------------------------------------------

@pytest.fixture(name="newer", params=["old", "upgraded"])
def fixture_newer(request, old):
    """Of format 8, by what is known of it today: that it says so."""
    if request.param == "upgraded":
        with loaded(old) as connection:
            connection.execute("SELECT fence_install()")
    set_format(old, 8)
    return old


def refusal_of(connection, call):
    with pytest.raises(sqlite3.Error) as refused:
        connection.execute(call).fetchall()
    assert code_of(refused.value) == "ZF012", f"{call}: {refused.value}"
    return str(refused.value)


def test_every_call_on_a_file_of_a_newer_format_is_refused_and_changes_nothing(newer):
    before = newer.read_bytes()
    with loaded(newer) as connection:
        calls = list(every_call(connection))
        assert len(calls) > 20
        for call in calls:
            texts = [refusal_of(connection, call)]
            connection.execute("BEGIN")
            texts.append(refusal_of(connection, call))
            connection.execute("COMMIT")  # a refusal of the file dooms nothing
            # Some calls must not be made in a transaction, some only there.
            assert any("format 8" in text and "formats 1 to 7" in text for text in texts), texts
    assert newer.read_bytes() == before


def test_what_a_file_of_a_newer_format_is_can_be_asked(newer):
    with loaded(newer) as connection:
        answers = connection.execute(
            "SELECT json_extract(fence_capabilities(), '$.format'),"
            " json_extract(fence_capabilities(), '$.fencing'),"
            " json_extract(fence_capabilities(), '$.reason')").fetchone()
        assert answers[:2] == ("8", 0)
        assert "format 8" in answers[2] and "formats 1 to 7" in answers[2]
        found = connection.execute("SELECT object, problem FROM fence_verify").fetchall()
        assert ("control row", "format is not supported by this version, so entries, values and"
                " checksums were not checked") in found
        # The file's own views are of its own format.
        assert connection.execute("SELECT count(*) FROM oplog_entries").fetchone()[0] > 30


def test_protected_tables_of_a_file_of_a_newer_format_take_no_write(old):
    with loaded(old) as connection:
        connection.execute("SELECT fence_install()")
        connection.execute("SELECT fence_protect('account', 'orders', '[]', 'o-1')")
    set_format(old, 8)
    before = contents(old)
    with loaded(old) as connection:
        for write in ("UPDATE account SET cents = 0", "DELETE FROM account",
                      "INSERT INTO account VALUES (9, 'x', 'y', 0)",
                      "INSERT OR REPLACE INTO account VALUES (1, 'x', 'y', 0)"):
            with pytest.raises(sqlite3.Error) as refused:
                connection.execute(write)
            assert code_of(refused.value) == "ZF005", write
    assert contents(old) == before


# ---- processes ------------------------------------------------------------------

@pytest.fixture(name="start")
def starter(old):
    with contextlib.ExitStack() as started:

        def start(busy_ms):
            process = started.enter_context(contextlib.closing(Process(old, OWNER, busy_ms)))
            return process

        yield start


UPGRADE = "sql SELECT fence_install()"


def test_an_upgrade_waits_for_another_process_that_writes(start, old):
    writer, impatient, patient = start(PATIENT), start(IMPATIENT), start(PATIENT)
    before = contents(old)
    writer.ask("sql BEGIN IMMEDIATE")
    assert impatient.ask(UPGRADE) == "error SQLITE_BUSY database is locked"
    patient.order(UPGRADE)
    assert writer.ask("sql ROLLBACK") == "ok None"
    assert patient.answer() == "ok 7"
    assert contents(old)[1]["account"] == before[1]["account"]
    assert errors_of(old) == []


def test_an_upgrade_that_a_killed_process_held_up_goes_on(start, old):
    writer, patient = start(PATIENT), start(PATIENT)
    writer.ask("sql BEGIN IMMEDIATE")
    assert writer.ask("sql UPDATE account SET cents = 0") == "ok None"
    patient.order(UPGRADE)
    writer.kill()
    assert patient.answer() == "ok 7"
    assert errors_of(old) == []
    with plain(old) as connection:
        assert connection.execute("SELECT sum(cents) FROM account").fetchone() == (5129,)


def test_one_of_many_processes_upgrades_and_all_are_answered(start, old):
    processes = [start(PATIENT) for _ in range(4)]
    for process in processes:
        process.order(UPGRADE)
    assert [process.answer() for process in processes] == ["ok 7"] * 4
    assert errors_of(old) == []
