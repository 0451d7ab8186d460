"""Runs locking/: fence_lock as an application calls it, without a client of Fence.

For each line with a lease, a program begins a transaction, locks the wallet, reads it and prints
"holds". At the next line, it stores one cent more and commits.

For each line "keep" or "clear", a program of locking/orms/ begins a transaction, finds the wallet
and prints "read". At the next line, it locks the wallet, keeps or clears the ORM's cache, finds
the wallet again, stores one cent more and commits."""
import contextlib
import re
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import transcript
from databases import code_of
from go_programs import application
from java_programs import java_command, jdbc_url
from node_modules import generate_prisma, link_frameworks
from places import NOT_ON_SQLITE
from pooler import Pooler
from program import LONGEST
from psycopg.conninfo import conninfo_to_dict

HERE = Path(__file__).parent / "locking"
IN_GATE = [("django", "sql", "direct"), ("prisma", "postgresql", "pgbouncer"),
           ("jdbc", "sql", "pgbouncer")]
COMBINATIONS = [(framework, engine, route) for framework in ("django", "prisma", "jdbc")
                for engine in ("postgresql", "sql") for route in ("direct", "pgbouncer")]
ON_THE_SQL_EDITION = pytest.mark.parametrize("engine", ["sql"], indirect=True)

GUIDE = (transcript.TOP / "docs/guide/transaction-locks.md").read_text(encoding="utf-8")
DRIVERS = (transcript.TOP / "docs/guide/drivers.md").read_text(encoding="utf-8")
CLEARING_CALLS = dict(re.findall(r"^\| (\w+)[^|]* \|[^|]*\| `(.*)` \|$",
                                 GUIDE.partition("| ORM |")[2].partition("\n\n")[0], re.M))
WITHOUT_A_CACHE = re.split(", | and ", re.search(r"^(.*) have no such cache", GUIDE, re.M)[1])
ORM_PROGRAMS = {"Rails": "with_rails.rb", "SQLAlchemy": "with_sqlalchemy.py",
                "Django": "with_django.py", "Hibernate": "WithHibernate.java",
                "GORM": "with_gorm.go"}


@pytest.fixture(name="cents")
def wallet(database):
    """The table is unprotected, so that only the lock can prevent a lost update."""
    database.rows("CREATE TABLE wallet(id integer PRIMARY KEY, cents integer)")
    database.rows("INSERT INTO wallet VALUES (7, 0)")
    return lambda: database.rows("SELECT cents FROM wallet")[0][0]


def command_of(framework, folder):
    if framework == "jdbc":
        return java_command("Locking", HERE / "Locking.java")
    if framework == "django":
        return [sys.executable, HERE / "with_django.py"]
    link_frameworks(folder)
    generate_prisma(Path(shutil.copy(HERE / "schema.prisma", folder)))
    return ["node", shutil.copy(HERE / "with_prisma.js", folder)]


def variables_of(dsn):
    parts = conninfo_to_dict(dsn)
    return {f"PG{name.upper()}": value for name, value in parts.items()} | {
        "PGDATABASE": parts["dbname"], "JDBC_URL": jdbc_url(dsn)}


@pytest.fixture(name="programs")
def three_programs(framework, route, place, start, tmp_path):
    command, where = command_of(framework, tmp_path), conninfo_to_dict(place[1])
    pooled = route == "pgbouncer"
    with Pooler(place.server, connections=3) if pooled else contextlib.nullcontext() as pooler:
        dsn = pooler.dsn(where["user"], where["dbname"]) if pooled else place[1]
        variables = variables_of(dsn)
        variables["JDBC_URL"] += "&prepareThreshold=0" * pooled
        programs = [start(*command, environment=variables, takes_orders=True) for _ in range(3)]
        assert [program.answer() for program in programs] == ["ready"] * 3
        yield programs


def request(program, idle=0):
    assert program.ask(60000) == "holds"
    time.sleep(idle)
    return program.ask("commit")


@pytest.mark.expects_in_log("fence terminated process")
@pytest.mark.parametrize("framework, engine, route", [
    pytest.param(*one, marks=() if one in IN_GATE else pytest.mark.long) for one in COMBINATIONS])
def test_idle_holders_commit_and_a_frozen_one_is_evicted_after_its_lease(programs, cents):
    with ThreadPoolExecutor(3) as threads:  # Each idles for longer than evict_after.
        assert list(threads.map(request, programs, [1.5] * 3)) == ["committed"] * 3
    assert cents() == 3

    frozen, *rivals = programs
    began = time.monotonic()
    assert frozen.ask(2500) == "holds"
    frozen.freeze()
    assert request(rivals[0]) == "committed"
    assert time.monotonic() - began >= 2.5
    assert request(rivals[1]) == "committed"
    frozen.thaw()
    assert frozen.ask("commit").startswith("failed:")
    assert cents() == 5


@pytest.mark.long(but="postgresql")
@NOT_ON_SQLITE
def test_the_lock_and_an_update_in_one_autocommit_string_lose_no_increment(place, cents, start):
    threads, rounds = 4, 10
    program = start(*java_command("Locking", HERE / "Locking.java"), threads, rounds,
                    environment={"JDBC_URL": jdbc_url(place[1])})
    assert program.process.wait(4 * LONGEST) == 0
    assert cents() == threads * rounds


def source_of(orm):
    return HERE / "orms" / ORM_PROGRAMS.get(orm, "with_node.js")


def orm_command(orm, folder):
    source = source_of(orm)
    if orm == "Rails":
        if not shutil.which("ruby") or subprocess.call(
                ["ruby", "-e", "gem 'railties'; gem 'activerecord'; gem 'pg'"]):
            pytest.skip("Rails is not installed; run `scripts/deps ruby`")
        return ["ruby", "-C", folder, shutil.copy(source, folder)]  # Rails writes to its folder.
    if orm == "Hibernate":
        settings = ["spring.datasource.url=${JDBC_URL}", "spring.main.web-application-type=none",
                    "spring.main.banner-mode=off", "logging.level.root=error",
                    "spring.flyway.enabled=false", "spring.liquibase.enabled=false"]
        return java_command("wallets.WithHibernate", source, libraries="boot4",
                            options=[f"-D{setting}" for setting in settings])
    if orm == "GORM":
        return [application(folder, source.read_text())]
    if source.suffix == ".py":
        return [sys.executable, source]
    link_frameworks(folder)
    if orm == "Prisma":
        generate_prisma(Path(shutil.copy(HERE / "schema.prisma", folder)))
    return ["node", shutil.copy(source, folder), orm]


@pytest.fixture(name="orm_program")
def program_on_a_protected_wallet(orm, place, database, cents, start, tmp_path):
    """The protection shows that the ORM's write was made under the lock."""
    database.rows("""SELECT fence.fence_protect('wallet', 'wallets', '["id"]')""")
    return start(*orm_command(orm, tmp_path), environment=variables_of(place[1]), takes_orders=True)


def increment_beside_a_rival(program, order, database):
    """The rival adds 100 cents between the program's first read and its lock."""
    assert program.ask(order) == "read"
    database.rows("""DO $$ BEGIN PERFORM fence.fence_lock('wallets', 7);
                                 UPDATE wallet SET cents = cents + 100; END $$""")
    assert program.ask("lock") == "committed"


@ON_THE_SQL_EDITION
@pytest.mark.parametrize("orm", [
    pytest.param(orm, marks=pytest.mark.long if orm == "Hibernate" else ())
    for orm in CLEARING_CALLS])
def test_an_orm_loses_an_update_without_the_call_in_the_guide(orm, orm_program, database, cents):
    assert re.search(rf"\s{re.escape(CLEARING_CALLS[orm])}", source_of(orm).read_text())
    increment_beside_a_rival(orm_program, "keep", database)
    assert cents() == 1
    increment_beside_a_rival(orm_program, "clear", database)
    assert cents() == 102


@pytest.mark.long
@ON_THE_SQL_EDITION
@pytest.mark.parametrize("orm", WITHOUT_A_CACHE)
def test_an_orm_without_a_cache_loses_no_update(orm_program, database, cents):
    increment_beside_a_rival(orm_program, "keep", database)
    assert cents() == 101


@ON_THE_SQL_EDITION
@pytest.mark.parametrize("orm", ["Rails"])
def test_rails_repeats_a_call_from_its_cache_unless_exec_query_sends_it(orm_program, database):
    """For each order, the program locks the key in two transactions of one request."""
    def epochs_taken_by(method):
        before = epoch()
        assert orm_program.ask(method) == "committed"
        return epoch() - before - 1

    def epoch():
        return int(database.rows("SELECT fence.fence_acquire('wallets', 7, 0) ->> 'epoch'")[0][0])

    methods = {"select_value": 1, "select_one": 1, "select_all": 1, "exec_query": 2}
    assert {method: epochs_taken_by(method) for method in methods} == methods


@pytest.mark.long
@NOT_ON_SQLITE
def test_prisma_asserts_with_the_method_in_the_guide(place, database, cents, start, tmp_path):
    database.rows("""SELECT fence.fence_protect('wallet', 'wallets', '["id"]')""")
    works, fails = re.search(r"call `fence_assert` with `(\S+)`\.\*\* `(\S+)`", DRIVERS).groups()
    node, _ = command_of("prisma", tmp_path)
    program = start(node, shutil.copy(HERE / "assert_with_prisma.js", tmp_path),
                    environment=variables_of(place[1]), takes_orders=True)

    assert "column of type 'void'" in program.ask(fails)
    assert program.ask(works) == "committed"
    assert cents() == 1


@pytest.mark.long
@NOT_ON_SQLITE
def test_sqlalchemy_protects_with_the_casts_in_the_guide(database, cents):
    from sqlalchemy import cast, create_engine, func, select
    from sqlalchemy.dialects.postgresql import JSONB, REGCLASS
    from sqlalchemy.exc import ProgrammingError

    printed, = re.findall(r"`(func\.fence\.fence_protect.*)`", DRIVERS)
    call = eval(printed, {"func": func, "cast": cast, "JSONB": JSONB, "REGCLASS": REGCLASS})
    engine = create_engine("postgresql+psycopg://", creator=lambda: database.connection,
                           isolation_level="AUTOCOMMIT")
    with engine.connect() as db:
        with pytest.raises(ProgrammingError, match=r"\(character varying, .* does not exist"):
            db.execute(select(func.fence.fence_protect("wallet", "wallets", '["id"]')))
        db.execute(select(call))
        assert code_of(database, "UPDATE wallet SET cents = 1") == "ZF005"
