"""Files of other formats: the older ones in regress/sqlite/fixtures, and newer ones."""

import contextlib
import json
import re
import shutil
import subprocess

import pytest
import release
import sqlite3
import transcript
from fenced_file import OWNER, connect
from log_file import code_of
from sqlite.every_call import (ANSWERING, DIRECT_ONLY, OLDER, SCRIPT, contents, copy_of_fixture,
                               every_call, plain, set_format)
from sqlite.fenced_process import IMPATIENT, PATIENT, Process

pytestmark = pytest.mark.quick


@contextlib.contextmanager
def loaded(path):
    with contextlib.closing(connect(path, isolation_level=None)) as connection:
        yield connection


def errors_of(path):
    with loaded(path) as connection:
        errors = "SELECT * FROM fence_verify WHERE severity = 'error'"
        return connection.execute(errors).fetchall()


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


# ---- an older format ----------------------------------------------------------

def refusal_of(connection, call):
    with pytest.raises(sqlite3.Error) as refused:
        connection.execute(call).fetchall()
    assert code_of(refused.value) == "ZF012", f"{call}: {refused.value}"
    return str(refused.value)


def assert_refused(connection, calls, pattern):
    calls = list(calls)
    assert len(calls) > 20
    for call in calls:
        texts = [refusal_of(connection, call)]
        connection.execute("BEGIN")
        texts.append(refusal_of(connection, call))
        connection.execute("COMMIT")  # a refusal of the file dooms nothing
        # Some calls must not be made in a transaction, some only there.
        assert any(re.search(pattern, text) for text in texts), (call, texts)


def protected_writes(connection):
    registry = "SELECT 1 FROM sqlite_schema WHERE name = 'fence_protected'"
    if connection.execute(registry).fetchall():
        for table, in connection.execute("SELECT relation FROM fence_protected").fetchall():
            if connection.execute(f"SELECT 1 FROM {table}").fetchall():
                yield f"DELETE FROM {table}"
                yield f"REPLACE INTO {table} SELECT * FROM {table}"
        yield "INSERT INTO job VALUES ('new', 1)"
        yield "UPDATE OR IGNORE job SET v = 0"


@pytest.mark.parametrize("number, name", list(enumerate(OLDER, 1)))
def test_an_older_file_is_refused_with_the_remedy_and_stays_as_it_is(tmp_path, number, name):
    path = shutil.copy(release.SQLITE / f"{name}.db", tmp_path / "test_copy.db")
    before = path.read_bytes()
    with loaded(path) as connection:
        calls = [call for call in every_call(connection)
                 if call not in ("SELECT fence_install()", "SELECT fence_repair()")]
        calls += ["SELECT * FROM fence_verify", *protected_writes(connection)]
        assert_refused(connection, calls, rf"format {number}\b.*SELECT fence_install\(\)")

        answer = json.loads(connection.execute("SELECT fence_capabilities()").fetchone()[0])
        assert (answer["format"], answer["fencing"]) == (str(number), False)
        assert "fence_install()" in answer["reason"]
        errors = "SELECT object, repair FROM fence_doctor WHERE severity = 'error'"
        assert connection.execute(errors).fetchall() == [("file", "SELECT fence_install()")]
        assert connection.execute("SELECT fence_repair()").fetchone() == (0,)
    assert path.read_bytes() == before


def test_those_calls_are_all_that_read_or_write_the_file():
    with loaded(":memory:") as connection, plain(":memory:") as without:
        names = ("SELECT name FROM pragma_module_list UNION"
                 f" SELECT name FROM pragma_function_list WHERE flags & {DIRECT_ONLY}")
        offered = {name for name, in set(connection.execute(names)) - set(without.execute(names))}
        called = set(re.findall(r"\w+", " ".join(every_call(connection))))
    internal = {"fence", "fence_statements", "fence_transaction", "fence_main_transaction"}
    public = {name for name in offered - internal if not name.endswith("_v1")}
    # These two tables show the connection's own refusals, which the file does not hold.
    assert public - called == ANSWERING | {"fence_refusals", "fence_stat"}


# ---- a newer format -----------------------------------------------------------

@pytest.fixture(name="newer", params=["old", "upgraded"])
def fixture_newer(request, old):
    """Of format 8, by what is known of it today: that it says so."""
    if request.param == "upgraded":
        with loaded(old) as connection:
            connection.execute("SELECT fence_install()")
    set_format(old, 8)
    return old


def test_every_call_on_a_file_of_a_newer_format_is_refused_and_changes_nothing(newer):
    before = newer.read_bytes()
    with loaded(newer) as connection:
        assert_refused(connection, every_call(connection), "format 8.*formats 1 to 7")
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
            assert code_of(refused.value) == "ZF012", write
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
