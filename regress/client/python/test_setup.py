"""A missing or old Fence, and a wrong argument, give one message that says what to do."""
import json
import pickle
import shutil
import sqlite3
import subprocess
import sys

import psycopg
import pytest
import released_build
import variant
from client.python.either import fencedb, in_loop


def acquire(connect, **options):
    with fencedb.Owner(connect, "bank", 7, **options) as owner:
        return owner.epoch


@pytest.mark.parametrize("engine", ["postgresql"])
@pytest.mark.parametrize("change, user, advice", [
    ("DROP EXTENSION fence", "postgres", r"CREATE EXTENSION fence.*sql_edition\(\)"),
    ("DROP EXTENSION fence; CREATE SCHEMA IF NOT EXISTS fence", "postgres", "not installed"),
    ("CREATE ROLE no_grant LOGIN", "no_grant", "fence_grant_writer")])
def test_postgresql(place, database, change, user, advice):
    database.connection.execute(change)
    with pytest.raises(fencedb.SetupError, match=advice) as raised:
        acquire(lambda: psycopg.connect(place[1], user=user))
    assert raised.value.__context__ is None


@in_loop
async def test_the_advice_for_aiosqlite_works(tmp_path):
    aiosqlite = pytest.importorskip("aiosqlite")
    with pytest.raises(TypeError, match="not support aiosqlite"):
        acquire(lambda: aiosqlite.connect(tmp_path / "app.db"))
    with pytest.raises(TypeError, match="not support aiosqlite"):
        await fencedb.AsyncSession(lambda: aiosqlite.connect(tmp_path / "app.db")).__aenter__()
    async with aiosqlite.connect(tmp_path / "app.db") as db:
        with pytest.raises(fencedb.SetupError, match="not support aiosqlite") as raised:
            fencedb.load(db)
        for call in str(raised.value).split("`")[1].split("; "):
            await eval(call.removeprefix("await "))
        await db.execute("SELECT fence_install()")


@pytest.mark.parametrize("setting", ["sslmode", "target_session_attrs", "gssencmode"])
def test_a_leader_fails_at_once_on_a_misspelt_value(setting, tmp_path):
    def connect():
        return psycopg.connect(host=str(tmp_path), **{setting: "requir"})

    with pytest.raises(fencedb.ConnectionLost, match=f"invalid {setting} value"):
        fencedb.lead(connect, "app", "k", print)


def test_an_unreachable_server_fails_at_once(tmp_path):
    with pytest.raises(fencedb.ConnectionLost, match="No such file"):
        acquire(lambda: psycopg.connect(host=tmp_path))


@pytest.mark.parametrize("fixture, advice", [(None, r"hint: .*fence_install\(\)"),
                                             ("0.3.0.db", "older than 0.4.0")])
def test_a_file_without_the_current_format(fixture, advice, tmp_path):
    if fixture:
        shutil.copy(variant.TOP / "regress/sqlite/fixtures" / fixture, tmp_path / "app.db")
    with pytest.raises(fencedb.SetupError, match=advice):
        acquire(lambda: sqlite3.connect(tmp_path / "app.db"))
    db = sqlite3.connect(tmp_path / "app.db")
    fencedb.load(db)
    fencedb.load(db)
    db.execute("SELECT fence_install()").fetchall()
    assert acquire(lambda: sqlite3.connect(tmp_path / "app.db")) == 1
    with pytest.raises(sqlite3.OperationalError, match="not authorized"):
        db.execute("SELECT load_extension('other')")


def load_beside(version):
    db = sqlite3.connect(":memory:")
    db.create_function("fence_version", 0, lambda: version)
    fencedb.load(db)
    return db.execute("SELECT fence_version()").fetchone()[0]


def test_load_refuses_only_a_library_before_0_4_0():
    for version in "0.1.0", "0.3.0":
        with pytest.raises(fencedb.SetupError, match="older than 0.4.0"):
            load_beside(version)
    for version in "0.4.0", "0.10.0", "0.30.1", "1.0.0":
        assert load_beside(version) == version


def test_a_connection_without_autocommit(tmp_path):
    program = """
import fencedb, sqlite3
db = sqlite3.connect("app.db")
fencedb.load(db)
db.execute("SELECT fence_install()").fetchall()
with fencedb.Owner(lambda: sqlite3.connect("app.db", autocommit=False), "bank", 7) as owner:
    with owner.transaction():
        owner.append("a")
print(db.execute("SELECT payload FROM oplog_entries").fetchall())"""
    assert subprocess.check_output(
        [sys.executable, "-B", "-c", program], cwd=tmp_path, timeout=60,
        env={"PYTHONPATH": variant.built("python-package")}) == b"[(b'a',)]\n"


def test_a_python_without_extension_loading():
    class Limited(sqlite3.Connection):  # such a build lacks exactly this method
        enable_load_extension = property()

    with pytest.raises(fencedb.SetupError, match="--enable-loadable-sqlite-extensions"):
        fencedb.load(sqlite3.connect(":memory:", factory=Limited))


def test_without_the_library_it_serves_postgresql(server):
    program = """
import fencedb, psycopg
with fencedb.Owner(psycopg.connect, "bank", 7) as owner:
    print(owner.append("a"))
fencedb.loadable_path()"""
    done = subprocess.run([sys.executable, "-B", "-c", program], cwd=variant.TOP / "client/python",
                          env=server.environment(), capture_output=True, text=True, timeout=60)
    assert done.stdout == "1\n" and "reinstall fencedb" in done.stderr.splitlines()[-1]


def test_a_package_without_the_script_says_so():
    done = subprocess.run([sys.executable, "-B", "-c", "import fencedb; fencedb.sql_edition()"],
                          cwd=variant.TOP / "client/python", capture_output=True, text=True)
    assert "SetupError: fencedb was installed without the SQL edition" in done.stderr


def test_renewals_never_share_the_connection_of_a_transaction(server):
    db = psycopg.connect(server.dsn())
    with pytest.raises(TypeError, match="a new connection"):
        acquire(lambda: db)


@pytest.mark.parametrize("connect, options, error, cause", [
    (lambda: sqlite3.connect(":memory:"), {}, fencedb.SetupError, "in-memory"),
    (lambda: "app.db", {}, TypeError, "not str"),
    (psycopg.AsyncConnection.connect, {}, TypeError, "AsyncOwner"),
    ("dbname=app", {}, TypeError, "connect must be a function"),
    (psycopg.connect, {"lease": 300000}, ValueError, "seconds"),
    (psycopg.connect, {"wait": float("nan")}, ValueError, "wait")])
def test_wrong_arguments(connect, options, error, cause):
    with pytest.raises(error, match=cause):
        acquire(connect, **options)


@pytest.mark.parametrize("module, name", [("_owner", "Entry"), *(("_errors", name) for name in (
    "FenceError", "Refused", "Contended", "Conflict", "SetupError", "ConnectionLost",
    "UnknownOutcome"))])
def test_the_classes_are_where_stored_pickles_name_them(module, name):
    assert pickle.loads(f"cfencedb.{module}\n{name}\n.".encode()) is getattr(fencedb, name)


PARAMETERS = """
import fencedb, inspect, json
found = {name: getattr(fencedb, name) for name in fencedb.__all__}
for name, one in list(found.items()):
    if inspect.isclass(one):
        found |= {f"{name}.{member}": value for member, value in inspect.getmembers(one)
                  if member == "__init__" or not member.startswith("_")}
print(json.dumps({name: list(inspect.signature(one).parameters) if inspect.isfunction(one) else []
                  for name, one in found.items()}))"""


def test_every_name_and_parameter_of_the_last_release_remains():
    last, today = (json.loads(subprocess.check_output(
        [sys.executable, "-B", "-c", PARAMETERS], cwd=top / "client/python", timeout=60))
        for top in (released_build.tree("mkdir", "-p", "build"), variant.TOP))
    assert "min_interval" in last["Session.once"]
    assert {name: today[name][:len(last[name])] for name in last} == last
