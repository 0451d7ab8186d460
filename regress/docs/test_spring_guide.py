"""docs/guide/spring.md as printed: built by Maven outside the checkout, on the SQL edition."""
import calendar
import os
import re
import shutil
import signal
import subprocess
import tempfile
import zipfile
from datetime import datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import psycopg
import pytest
import variant
from commands import succeed
from docs.guide_project import PROJECTS, START_UP, apply_diff, blocks, protection
from docs.sweeping import check_sweep
from java_programs import CLIENT, QUICK_START, installed, jdbc_url
from pghost import LOOPBACK, free_port
from program import wait_until
from sql_edition import INSTALLER, SqlServer

pytestmark = [pytest.mark.long, pytest.mark.expects_in_log("fence terminated process")]

# What an IDE would add to the guide's examples.
IMPORTS = {
    "V2__Fence": ["java.sql.*", "org.flywaydb.core.api.migration.*"],
    "Relay": ["java.time.*", "org.springframework.boot.health.contributor.*",
              "org.springframework.context.annotation.*"],
    "Nightly": ["java.sql.*", "java.time.*", "javax.sql.*", "org.postgresql.ds.*"],
    "OrdersTest": ["static org.junit.jupiter.api.Assertions.*", "static org.mockito.Mockito.*",
                   "static org.springframework.test.context.jdbc.SqlConfig.TransactionMode.*",
                   "java.util.concurrent.*", "org.junit.jupiter.api.*",
                   "org.springframework.test.context.jdbc.*",
                   "org.springframework.beans.factory.annotation.*",
                   "org.springframework.boot.test.context.*", "org.springframework.jdbc.core.*",
                   "org.springframework.test.context.bean.override.mockito.*"]}
QUIET_AND_QUICK = {"JAVA_TOOL_OPTIONS": " ".join(QUICK_START), "REDGATE_DISABLE_TELEMETRY": "true"}
PROTECTION = protection("spring", "invoice", "app", "key => 'billing'")
EACH_SECOND = "* * * * * *"
THIS_SECOND = "T(java.time.Instant).now().epochSecond"


def edit(path, pattern, replacement):
    text, count = re.subn(pattern, replacement, path.read_text())
    assert count, pattern
    path.write_text(text)


def follow_prose(main, tests):
    """Makes the changes that the guide describes in sentences."""
    guide = (variant.TOP / "docs/guide/spring.md").read_text()
    profile = re.search(r"`@(Profile.*?)`", guide)[1]
    for name in "Relay", "Locks":
        edit(main / f"shop/{name}.java", "(?=@Configuration)",
             f"@org.springframework.context.annotation.{profile} ")
    old, new = re.search(r"Move them from `(\S+)` to `(\S+)`", guide).groups()
    edit((main / old).rename(main / new) / "V2__Fence.java", "package .*;",
         f"package {new.replace('/', '.')};")
    edit(tests / "BillingTest.java", "(?=@SpringBootTest)", re.search(r"(?m)^@Sql.*\n", guide)[0])
    edit(tests / "BillingTest.java", "package shop;",
         r"\g<0>" + "".join(f"import {one};" for one in IMPORTS["OrdersTest"]))


def follow_guide(shop, boot):
    pins = (variant.TOP / f"regress/pins/java/{boot}.xml").read_text()
    edit(shop / "pom.xml", r"@(\S+)@", lambda name: re.search(f"<{name[1]}>(.*)<", pins)[1])
    edit(shop / "pom.xml", "(?=</dependencies>)", *blocks("spring", "xml"))
    main = shop / "src/main/java"
    for diff in blocks("spring", "diff"):
        edit(apply_diff(main, diff), "package shop;",
             r"\g<0> import fencedb.*; import fencedb.spring.*;")
    for block in blocks("spring", "java"):
        name = Path(block.split()[1])
        path = {"Nightly": shop, "OrdersTest": shop / "src/test/java"}.get(name.stem, main) / name
        package = ".".join(name.parent.parts)
        imports = "".join(f"import {one};\n" for one in ["fencedb.*", *IMPORTS[name.stem]])
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text((package and f"package {package};\n") + imports + block)
    # The application does not start if the liveness check names an indicator that it lacks.
    for block in blocks("spring", "properties"):
        path = shop / block.split()[1]
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("a") as file:
            file.write(block)
    follow_prose(main, shop / "src/test/java/shop")
    # The printed schedule and tick remain the defaults.
    edit(main / "shop/Billing.java", r'(cron|tick) = "(.*?)"', r'\1 = "${\1:\2}"')
    if boot == "boot3":  # The guide names neither a starter nor this import.
        edit(shop / "pom.xml", r"org.springframework.boot(</groupId>\s*<artifactId>)\S*-flyway",
             r"org.flywaydb\1flyway-core")
        edit(main / "shop/Relay.java", "boot.health.contributor", "boot.actuate.health")


def url_of(server, database):
    return jdbc_url(server.dsn(host=LOOPBACK, dbname=database, user=INSTALLER,
                               password=server.password))


@pytest.fixture(name="provider", scope="module")
def server_with_tcp():
    with SqlServer(tcp_port=free_port()) as server:
        server.set_password(INSTALLER)
        server.sql(f"ALTER ROLE {INSTALLER} CREATEDB")
        yield server


@pytest.fixture(name="shop", scope="module", params=["boot4", "boot3"])
def built_application(provider, request):
    """Its folder. Fence's sources are in ../fence. The user's own ~/.m2 gets nothing."""
    repository = installed("maven")
    with tempfile.TemporaryDirectory() as outside, variant.locked("maven"):
        fence, shop = Path(outside, "fence"), Path(outside, "shop")
        shutil.copytree(CLIENT, fence / "client/java", ignore=shutil.ignore_patterns("target"))
        for name in "fence.sql", "LICENSE":
            shutil.copy(variant.TOP / name, fence)
        follow_guide(shutil.copytree(PROJECTS / "spring", shop), request.param)
        shutil.rmtree(repository / "fencedb", ignore_errors=True)
        install, test_in_parallel = blocks("spring", "sh")
        login = {"PGHOST": LOOPBACK, "PGPORT": str(provider.port),
                 "PGUSER": INSTALLER, "SPRING_DATASOURCE_USERNAME": INSTALLER,
                 "PGPASSWORD": provider.password, "SPRING_DATASOURCE_PASSWORD": provider.password}
        for folder, command in ((fence, install), (shop, test_in_parallel),
                                (shop, "mvn package -DskipTests")):
            succeed("env", "-C", folder, "sh", "-ec", f'{command.strip()} "$@"', "sh", "-B", "-ntp",
                    f"-Dmaven.repo.local={repository}",
                    env={**os.environ, **QUIET_AND_QUICK, **login, "CRON": "-"})
        yield shop


@pytest.fixture(name="db")
def database_without_fence(provider):
    with provider.database(install=False) as name:
        with provider.connect(dbname=name, user=INSTALLER) as db:
            yield db


@pytest.fixture(name="start_replica")
def start_executable_jar(shop, provider, db, start, tmp_path):
    def start_replica(*options, tick=(f"--tick={THIS_SECOND}",)):
        return start("env", "-C", tmp_path, "java", "-jar", shop / "target/shop-1.jar",
                     f"--cron={EACH_SECOND}", *tick, *options,
                     environment={**QUIET_AND_QUICK,
                                  "SPRING_DATASOURCE_URL": url_of(provider, db.info.dbname)})
    return start_replica


def wait_for_text(replica, pattern):
    def found():
        assert replica.process.poll() is None
        return re.search(pattern, replica.said())
    return wait_until(found, START_UP)


def pause(replica, point):
    """Returns the number of the run that has paused, and a function that lets it go on."""
    file = replica.output.with_name(f"{point}.{replica.process.pid}")
    file.touch()
    return int(wait_for_text(replica, r"shop: run (\d+) has paused")[1]), file.unlink


def stored(db, table, replica, condition="true"):
    return db.execute(f"SELECT count(*) FROM {table} WHERE replica = %s AND {condition}",
                      [replica.process.pid]).fetchone()[0]


def test_the_users_tests_pass_in_parallel_and_their_keys_can_be_swept(shop, provider):
    billing, orders = ((shop / f"target/surefire-reports/TEST-shop.{name}Test.xml").read_text()
                       for name in ("Billing", "Orders"))
    assert 'tests="3" errors="0" skipped="0" failures="0"' in billing
    assert 'tests="2" errors="0" skipped="0" failures="0"' in orders
    fork = re.search(r'name="fork" value="(\d)"', orders)[1]
    with provider.connect(dbname=f"test_shop_{fork}") as db:
        check_sweep("docs/guide/spring.md", "orders", db)


def test_on_h2_a_job_runs_at_every_start(shop, start, tmp_path):
    replica = start("env", "-C", tmp_path, "java", "-jar", shop / "target/shop-1.jar",
                    f"--cron={EACH_SECOND}", "--spring.profiles.active=h2",
                    environment=QUIET_AND_QUICK)
    wait_for_text(replica, "shop: run 3 has begun")
    assert "ERROR" not in replica.said()


@pytest.mark.parametrize("folder, module", [("core", "fencedb"), ("spring-boot", "fencedb.spring")])
def test_a_jar_names_its_module_and_has_the_license(shop, folder, module):
    jar, = shop.parent.glob(f"fence/client/java/{folder}/target/*.jar")
    manifest = zipfile.Path(jar, "META-INF/MANIFEST.MF").read_text()
    assert f"Automatic-Module-Name: {module}" in manifest.splitlines()
    assert zipfile.Path(jar, "META-INF/LICENSE").exists()


@pytest.mark.parametrize("point", ["before-saveAll", "after-flush"])
def test_a_frozen_replica_stores_nothing_and_a_terminated_one_commits(db, start_replica, point):
    """No table is protected, so only the wrapper can refuse the write."""
    first = start_replica("--fence.lease=5s")
    late_run, resume_first = pause(first, point)
    first.freeze()

    second = start_replica("--fence.lease=1h", "--fence.label=second")
    wait_until(lambda: stored(db, "invoice", second) and stored(db, "relay", second), START_UP)
    last_run, resume_second = pause(second, point)
    relayed = stored(db, "relay", first)
    resume_first()
    first.thaw()
    wait_for_text(first, r"FenceException\$Refused: .*billing")
    assert stored(db, "relay", first) == relayed

    held = "SELECT key FROM fence.fence_candidates WHERE label = 'second' AND position = 0"
    assert set(db.execute(held)) == {("billing",), ("relay",)}
    second.process.terminate()
    wait_for_text(second, "shop: closing")
    with pytest.raises(subprocess.TimeoutExpired):
        second.process.wait(2)
    resume_second()
    assert second.process.wait(START_UP) == 128 + signal.SIGTERM
    assert stored(db, "invoice", second, f"run = {last_run}") == 1
    assert db.execute(held).fetchall() == []

    wait_until(lambda: stored(db, "invoice", first, f"run > {late_run}")
               and stored(db, "relay", first) > relayed, START_UP)
    assert stored(db, "invoice", first, f"run = {late_run}") == 0


def test_the_printed_job_succeeds_once_for_a_date(db, start_replica):
    def today():
        return calendar.timegm(datetime.now(ZoneInfo("Europe/Berlin")).date().timetuple())
    began, replica = today(), start_replica(tick=())
    skip = r'skipped tick (\d+) \(.{10}\) of "app/billing", because it is done'
    tick = int(wait_for_text(replica, rf"(?s){skip}.*{skip}")[1])

    runs, dates = stored(db, "invoice", replica), {began, today()}  # It may be midnight.
    assert tick in dates and 1 <= runs <= len(dates)


@pytest.mark.expects_in_log("not_asserted")
def test_protected_tables_take_the_writes_of_the_job_the_leader_and_shedlock(db, start_replica):
    replica = start_replica(f"--reminders={EACH_SECOND}")
    wait_for_text(replica, "Started Shop")
    warn, refuse = PROTECTION
    escape = "INSERT INTO invoice(cents) VALUES (1)"

    db.execute(warn)
    db.execute(escape)
    assert db.execute("SELECT warned_at FROM fence.fence_protected_settings").fetchone()[0]
    db.execute(refuse)
    with pytest.raises(psycopg.Error, match="not_asserted"):
        db.execute(escape)

    db.execute("SELECT fence.fence_protect('relay', 'app', key => 'relay')")
    db.execute("SELECT fence.fence_protect('reminder', 'shedlock', key => 'remind')")
    before = {table: stored(db, table, replica) for table in ("invoice", "relay", "reminder")}
    wait_until(lambda: all(stored(db, table, replica) > before[table] for table in before))
    assert db.execute("SELECT name FROM shedlock").fetchall() == [("remind",)]
    assert not re.findall("may run unfenced|not refreshed|done-despite-failure", replica.said())


def test_plain_jdbc_needs_only_the_core_and_the_driver(shop, provider, db, start):
    provider.install(db.info.dbname)
    db.execute("CREATE TABLE invoice(cents bigint);" + "".join(PROTECTION))
    core, = shop.parent.glob("fence/client/java/core/target/*.jar")
    driver, = installed("jdbc").glob("postgresql-*.jar")

    db.execute("SELECT fence.fence_acquire('app', 'billing', 600000)")
    rivals = [start("java", *QUICK_START, "-cp", f"{core}:{driver}", shop / "Nightly.java",
                    environment={"JDBC_URL": url_of(provider, db.info.dbname)}) for _ in range(2)]
    wait_until(lambda: db.execute("SELECT 1 FROM fence.fence_leases WHERE waiters = 2").fetchone(),
               START_UP)
    db.execute("SELECT fence.fence_depose('app', 'billing')")

    assert [rival.process.wait(START_UP) for rival in rivals] == [0, 0]
    assert {"ran", "skipped"} <= {line for rival in rivals for line in rival.said().splitlines()}
    assert db.execute("TABLE invoice").fetchall() == [(100,)]
