"""Two implementations answer alike where the model does not reach: shards and record locks, and
transactions that overlap. All three follow DDL between statements.

FENCE_FUZZ_SEEDS=FIRST-LAST runs other rounds."""
import collections
import contextlib
import os
import re

import pytest
from conformance.differential import fleet, migrations, overlap
from conformance.differential.sessions import BLOCKED, EVICT_AFTER_MS, TERMINATED, Sessions
from conformance.differential.sides import in_memory
from conformance.engines import Postgresql, Sqlite
from databases import open_database
from pgserver import TOP, USER
from sql_edition import APP, WITHOUT_SHORT_PATHS
from templates import new_database


def rounds(short, long):
    if given := os.environ.get("FENCE_FUZZ_SEEDS"):
        first, last = map(int, given.split("-"))
        return pytest.mark.parametrize("seeds", [range(first, last + 1)], ids=[given])
    return pytest.mark.parametrize("seeds", [
        pytest.param(range(short), id="short"),
        pytest.param(range(short, short + long), id="long", marks=pytest.mark.long)])


def report(coverage):
    print(*(f"{count:6} {what}" for what, count in sorted(coverage.items(), key=str)), sep="\n")


@rounds(short=6, long=40)
def test_both_extensions_agree_on_shards_and_record_locks(server, monkeypatch, seeds):
    for name, value in server.variables().items():
        monkeypatch.setenv(name, value)
    coverage = collections.Counter()
    for seed in seeds:
        with in_memory(), Sqlite().session() as sqlite, Postgresql().session() as postgresql:
            print("seed", seed)
            one = fleet.Round(sqlite, postgresql, seed)
            one.run(200)
            coverage += one.coverage
    report(coverage)
    assert {("executor_renew", "ZF021"), ("oplog_metadata_upsert", "done"), ("by_shard", "written"),
            ("delegation_renew", "ZF016"), ("by_lock", "written")} <= set(coverage)


@pytest.fixture(name="sides")
def open_both_editions(extension_server, sql_server, request):
    """No wait ends by a timeout, which would race with the steps."""
    settings = {"evict_after": EVICT_AFTER_MS, "commit_wait": overlap.HOUR}
    with contextlib.ExitStack() as stack:
        sides = []
        for server, user in (extension_server, USER), (sql_server, APP):
            database = stack.enter_context(new_database(server))
            server.sql(f"ALTER DATABASE {database} SET deadlock_timeout = '1h'")
            server.sql("GRANT EXECUTE ON FUNCTION fence.fence_purge TO PUBLIC", database)
            if user == APP and hasattr(request, "param"):
                server.sql(request.param, database)
            for name, value in settings.items():
                server.sql(f"SELECT fence.fence_config('{name}', {value})" if user == APP
                           else f"ALTER DATABASE {database} SET fence.{name} = {value}", database)
            sides.append(stack.enter_context(contextlib.closing(Sessions(server, database, user))))
        yield sides


def overlaps(sides, seeds):
    coverage = collections.Counter()
    for seed in seeds:
        print("seed", seed)
        one = overlap.Round(sides, seed)
        one.run(40)
        coverage += one.coverage
    report(coverage)
    return set(coverage)


@pytest.mark.expects_in_log("fence terminated process")
@rounds(short=25, long=150)
def test_both_editions_agree_on_overlapping_transactions(sides, seeds):
    assert overlaps(sides, seeds) >= {TERMINATED, ("depose", BLOCKED), ("update", "UPDATE 1"),
                                      ("assert", "ZF001"), ("try lock", "t"), ("try lock", "f")}


@pytest.mark.expects_in_log("fence terminated process")
@pytest.mark.parametrize("sides", [WITHOUT_SHORT_PATHS], indirect=True, ids=["general paths"])
@rounds(short=3, long=50)
def test_they_agree_without_the_short_paths_of_the_sql_edition(sides, seeds):
    overlaps(sides, seeds)


@pytest.mark.long(but="sql")
@pytest.mark.parametrize("engine", ["sqlite", "postgresql", "sql"], indirect=True)
@rounds(short=8, long=60)
def test_no_migration_opens_or_closes_a_column(engine, place, database, seeds):
    if not database.is_sqlite:
        place.server.sql(f"ALTER DATABASE {database.connection.info.dbname}"
                         " SET track_functions = 'all'")
    coverage = collections.Counter()
    with contextlib.closing(open_database(place, administrator=True)) as writer:
        for seed in seeds:
            print("-- seed", seed)
            one = migrations.Round(engine, writer, database, seed)
            one.run(300)
            coverage.update(one.coverage)
    report(coverage)
    assert one.wanted() - set(+coverage) == set()


def test_each_allowed_difference_is_a_row_of_the_manual():
    rows = re.findall(r"^\| ([^|]+) \|", (TOP / "docs/operations/managed.md").read_text(), re.M)
    assert set(overlap.DOCUMENTED) <= set(rows)
