"""The oldest SQLite that Fence supports, Debian's, and that of the tests' Python."""
import json

import pytest
import variant
from commands import succeed

ASK = """
import json, sqlite3, sys
db = sqlite3.connect(sys.argv[2], isolation_level=None)
db.enable_load_extension(True)
db.load_extension(sys.argv[1])
db.executescript("PRAGMA journal_mode = WAL; SELECT fence_install()")
def drops():
    try:
        db.execute("BEGIN")
        db.execute("DROP TABLE fence_oplog_v1")
        return True
    except sqlite3.DatabaseError:
        return False
    finally:
        db.execute("ROLLBACK")
said = json.loads(db.execute("SELECT fence_capabilities()").fetchone()[0])
said["options"] = [name for name, in db.execute("PRAGMA compile_options")]
said["doctor"] = dict(db.execute("SELECT problem, repair FROM fence_doctor"))
said["drops"] = drops()
db.execute("SELECT fence_config('authorizer', 1)")
said["drops_under_authorizer"] = drops()
print(json.dumps(said))
"""


def python_of(build):
    if build == "debian":
        return "/usr/bin/python3"
    python = variant.built(f"{build}/bin/python3")
    if not python.exists():
        pytest.skip("`scripts/deps ci` installs a Python with this SQLite")
    return python


def ask(python, tmp_path):
    return json.loads(succeed(python, "-c", ASK, variant.extension(), tmp_path / "ask.db"))


def repairs(said, words):
    return [repair for problem, repair in said["doctor"].items() if words in problem]


@pytest.mark.long(but="debian")
@pytest.mark.parametrize("build", ["python-oldest", "debian"])
def test_conformance(build):
    succeed(python_of(build), variant.TOP / "regress/conformance/run.py")


@pytest.mark.long(but="debian")
@pytest.mark.parametrize("build", ["python-oldest", "debian", "python"])
def test_long_calls_stop_when_interrupted_and_change_nothing(build):
    succeed(python_of(build), variant.TOP / "regress/sqlite/tools/interrupt_calls.py",
            variant.extension())


def test_the_oldest_says_that_defensive_does_not_cover_it(tmp_path):
    said = ask(python_of("python-oldest"), tmp_path)
    assert said["engine_version"] == "3.34.0"
    assert said["drops"] and not said["defensive"]
    assert repairs(said, "DROP TABLE") == ["SELECT fence_config('authorizer', 1)"]
    assert not said["drops_under_authorizer"]


def test_debians_is_covered_and_has_the_wal_reset_bug(tmp_path):
    said = ask(python_of("debian"), tmp_path)
    assert said["defensive"] and not said["drops"] and repairs(said, "DROP TABLE") == []
    assert repairs(said, "WAL-reset") == [
        "-- upgrade to SQLite 3.51.3 or later, or to 3.50.7 or 3.44.6"]


def test_the_newest_is_strict_and_has_neither_fault(tmp_path):
    said = ask(python_of("python"), tmp_path)
    assert "STRICT_SUBTYPE" in said["options"]
    assert said["defensive"] and not said["drops"]
    assert repairs(said, "WAL-reset") == repairs(said, "DROP TABLE") == []
