"""packaging/monitoring with Debian's exporter and promtool, set up as the runbook says.

The alert rules are tested on what the exporter gave, so no metric is named only here."""
import collections
import re

import pytest
from client.monitored import (FILES, FIRST_STEPS, HOUR, JOBS, RUNBOOK, TENANTS, check_alerts,
                              running_site, values)
from commands import succeed
from databases import code_of, one
from log_file import new_writer
from pgserver import Server
from program import wait_until
from replica import Replica
from sql_edition import SqlServer

ALERTS = set(re.findall(r"alert: (\w+)", (FILES / "alerts.yml").read_text()))
LEADER = {"namespace": "cron", "key": "leader"}


@pytest.fixture(name="site", scope="module", params=[Server, SqlServer])
def make_site(request, tmp_path_factory):
    with running_site(request.param, tmp_path_factory.mktemp("monitoring")) as site:
        yield site


def stories_of_the_fleet(site, scrape):
    """Leaves the fleet healthy, at another size."""
    fleet, database = site.fleet, site.database

    def scrape_with(*expected):
        scraped = scrape()
        assert [values(scraped, f"fence_fleet_{name}", namespace="workers")
                for name in ("members", "shards", "owned_shards")] == [[one] for one in expected]
        return scraped

    whole = scrape_with(1, 4, 4)
    fleet.take("b", "member/4/1", "member/16/0", "member/x", 4, "03", "3x", "9" * 20)
    fleet.release(3)
    one_missing = scrape_with(2, 4, 3)
    fleet.release()
    left = scrape_with(0, 0, 0)
    assert database.call("fence_purge", "workers", 0) == 12
    purged = scrape_with(0, 0, 0)
    fleet.take_and_die("member/4/0", 0, 1, 2, 3)
    killed = scrape_with(0, 0, 0)
    assert ("3", "expired") in site.first_step("FenceShardsWithoutOwner", "key", "cause")
    database.rows("DELETE FROM fence_watched WHERE namespace = 'workers'")
    retired = scrape()
    database.rows("INSERT INTO fence_watched VALUES ('workers', 'member/*')")
    fleet.take("c", "member/2/0", 0, 1)
    resized = scrape_with(1, 2, 2)
    alert = [("FenceShardsWithoutOwner", {"namespace": "workers"})]
    return {
        "a handover of a shard": ([whole, one_missing, one_missing], []),
        "a shard without an owner": ([one_missing] * 4, alert),
        "every member has left": ([left] * 4, alert),
        "its keys are purged": ([purged] * 4, alert),
        "every member was killed": ([killed] * 4, alert),
        "members keep dying": ([killed, one_missing] * 2, alert),
        "a retired fleet": ([killed] * 4 + [retired], []),
        "a fleet of another size": ([killed] * 4 + [resized] * 4, [])}


def stories_of_the_space(site, scrape):
    """Leaves the space healthy."""
    database = site.database
    if site.is_sql_edition:
        return {}

    def start(address, lease_ms=HOUR):
        executor = new_writer()
        database.call("shard_space_create", "agents", 4, lease_ms)
        database.call("executor_register", "agents", executor, new_writer(), address)
        return executor

    def scrape_with(unserved):
        scraped = scrape()
        assert values(scraped, "fence_space_unserved_shards", space="agents") == [unserved]
        return scraped

    old, new = start("old"), start("new")
    database.call("shard_rebalance", "agents")
    recalled = scrape_with(0)
    database.call("executor_deregister", "agents", old)
    moved = scrape_with(0)
    database.call("executor_deregister", "agents", new)
    stopped = scrape_with(4)
    start("dies", lease_ms=100)
    wait_until(lambda: not database.rows("SELECT 1 FROM executors WHERE remaining_ms > 0"))
    dead = scrape_with(4)
    assert site.first_step("FenceShardsWithoutExecutor", "address", "shards") == [("dies", 4)]
    start("returns")
    served = scrape_with(0)
    alert = [("FenceShardsWithoutExecutor", {"space": "agents"})]
    return {
        "a rolling deploy of executors": ([recalled, moved] * 2, []),
        "a deploy that stops all executors": ([moved, stopped, stopped], []),
        "every executor has stopped": ([stopped] * 4, alert),
        "every executor is dead": ([dead] * 4, alert),
        "an executor has returned": ([dead] * 4 + [served], [])}


def test_job_keys_get_no_series_and_are_not_read_at_each_scrape(site):
    log = site.server.log()
    before = site.rows_read()
    site.scrape()
    once = site.rows_read() - before
    with site.exporter() as scrape:
        *_, scraped = (scrape() for _ in range(4))
    four_times = site.rows_read() - before - once

    assert once >= JOBS and four_times - once < JOBS / 5
    assert scraped["pg_exporter_last_scrape_error"] == 0
    assert values(scraped, "fence_namespace_leases", namespace="jobs") == [JOBS - TENANTS]
    codes = 0 if site.is_sql_edition else one(site.database, "SELECT count(*) FROM fence_stat")
    assert collections.Counter(series.partition("{")[0] for series in scraped) == (
        collections.Counter(
            fence_database_standby=1, fence_key_owned=1, fence_key_epoch=1, fence_doctor_findings=3,
            fence_namespace_leases=100, fence_namespace_waiters=100, fence_errors_total=codes,
            fence_job_age_seconds=1, fence_job_max_age_seconds=1, fence_fleet_members=1,
            fence_fleet_shards=1, fence_fleet_owned_shards=1, pg_exporter_last_scrape_error=1))
    assert not re.search("ERROR|FATAL|LOG", site.server.log().removeprefix(log))


@pytest.mark.long
def test_each_alert_fires_and_stays_quiet_when_it_should(site):
    database, server = site.database, site.server
    assert f"{len(ALERTS)} rules found" in succeed("promtool", "check", "rules",
                                                   FILES / "alerts.yml")

    def refuse(times, code, call):
        for _ in range(times):
            assert code_of(database, f"SELECT {call}") == code
        return scrape()

    database.rows("CREATE TABLE item(id text PRIMARY KEY)")
    database.rows("""SELECT fence_protect('item', 'jobs', '["id"]')""")
    server.conf(fsync="on")  # or the doctor has a finding
    if site.is_sql_edition:
        server.sql("ALTER ROLE app NOLOGIN")  # it has no timeouts
    with site.exporter() as scrape:
        never_taken = scrape()
        site.lead(100)
        wait_until(lambda: not database.rows("SELECT 1 FROM fence_leases WHERE key = 'leader'"))
        expired = scrape()
        terms = []
        for _ in range(5):
            site.lead()
            terms.append(scrape())
        healthy = terms[-1]
        fleet_stories = stories_of_the_fleet(site, scrape)
        space_stories = stories_of_the_space(site, scrape)
        late = f"fenced_append('cron', 'leader', 1, '{new_writer()}', 1, 'late')"
        contended = refuse(20, "ZF016", "fence_acquire('cron', 'leader')")
        few, many = refuse(2, "ZF001", late), refuse(20, "ZF001", late)
        database.rows("SELECT fence_depose('cron', 'leader')")
        deposed = scrape()
        writer = new_writer()
        database.rows("SELECT oplog_metadata_upsert('cron', 'leader', ?, ?)", 10**15, writer)
        database.rows("SELECT fence_renew('cron', 'leader', ?, ?, ?)", 10**15, writer, HOUR)
        jumped = scrape()
        if not site.is_sql_edition:
            assert ("ZF001", "leader") in site.first_step("FenceRefusals", "code", "key")
            database.rows("""ALTER TABLE fence_internal.record DISABLE TRIGGER guard_rows;
                UPDATE fence_internal.record SET epoch = -5 WHERE key = '1';
                ALTER TABLE fence_internal.record ENABLE ALWAYS TRIGGER guard_rows""")
            assert code_of(database, "SELECT fence_acquire('tenant1', '1')") == "ZF019"
        damaged = scrape()
        database.rows("UPDATE fence_watched SET max_age = '1 us' WHERE key = 'report';"
                      " INSERT INTO fence_watched VALUES ('cron', 'never', '10 years')")
        overdue = scrape()
        database.rows("DELETE FROM fence_watched WHERE key <> 'leader';"
                      " ALTER TABLE fence_watched DROP max_age")  # The column is optional.
        without_jobs = scrape()
        database.rows("REVOKE SELECT ON fence_watched FROM prometheus")
        no_table = scrape()
        assert site.first_step("FenceQueryFails", "reads_watched", "runs_doctor") == [(False, True)]
        database.rows("GRANT SELECT ON fence_watched TO prometheus")
    database.rows("REVOKE EXECUTE ON FUNCTION fence_doctor FROM prometheus")
    with site.exporter() as scrape:
        *_, no_doctor = scrape(), scrape()
    assert site.first_step("FenceQueryFails", "reads_watched", "runs_doctor") == [(True, False)]
    database.rows("GRANT EXECUTE ON FUNCTION fence_doctor TO prometheus")
    database.rows("GRANT TRIGGER ON item TO prometheus")
    weakened = site.scrape()
    assert ("warning",) in site.first_step("FenceDoctorWarnings", "severity")
    database.rows("REVOKE TRIGGER ON item FROM prometheus")
    database.rows("ALTER TABLE item DISABLE TRIGGER fence_truncate")
    bypassed = site.scrape()
    assert ("error",) in site.first_step("FenceDoctorErrors", "severity")
    database.rows("ALTER TABLE item ENABLE ALWAYS TRIGGER fence_truncate")
    server.conf(fsync="off")

    replica = Replica(server, "standby", 5433)
    try:
        replica.start().catch_up()
        with replica.connect() as connection:  # only now, because starting would flush every file
            connection.execute("ALTER SYSTEM SET fsync = on")
            connection.execute("SELECT pg_reload_conf()")
        wait_until(lambda: replica.ask("SHOW fsync") == "on")
        standby = site.scrape(port=replica.port)
        assert site.first_step("FenceNoPrimary", "is_primary", port=replica.port) == [(False,)]
    finally:
        replica.stop()
    assert values(standby, "fence_database_standby") == [1]
    assert values(standby, "fence_key_owned") == values(standby, "fence_namespace_leases") == []
    assert values(standby, "fence_space_unserved_shards") == []
    assert standby["pg_exporter_last_scrape_error"] == 0
    assert "ERROR" not in replica.folder.with_suffix(".log").read_text()

    def refusals(code):
        return [] if site.is_sql_edition else [("FenceRefusals", {"code": code})]

    ownerless = [("FenceKeyWithoutOwner", LEADER)]
    stories = fleet_stories | space_stories | {
        "healthy": ([healthy] * 21, []),
        "a standby": ([standby] * 21, []),
        "never taken": ([never_taken] * 4, ownerless),
        "every process is gone": ([expired] * 4, ownerless),
        "deposed": ([deposed] * 4, ownerless),
        "a short gap": ([many, deposed, deposed], []),
        "overdue jobs": ([overdue] * 2, [("FenceJobOverdue", {"key": key})
                                         for key in ("report", "never")]),
        "a table without max_age": ([without_jobs] * 7, []),
        "three handovers": (terms[:4], []),
        "four handovers": (terms, [("FenceFrequentHandovers", LEADER)]),
        "calm again": (terms + [healthy] * 15, []),
        "one jump of the epoch": ([many, jumped, jumped], []),
        "contention and a few refusals": ([healthy] * 10 + [contended, few], []),
        "many refusals": ([healthy] * 10 + [many], refusals("ZF001")),
        "a damaged record": ([jumped, damaged], refusals("ZF019")),
        "past refusals": ([healthy] + [many] * 12, []),
        "a passing warning": ([weakened] * 6, []),
        "a warning": ([weakened] * 17, [("FenceDoctorWarnings", {})]),
        "an error": ([bypassed] * 2, [("FenceDoctorErrors", {"severity": "critical"})]),
        "no grant on the table": ([no_table] * 7, [("FenceQueryFails", {})]),
        "no grant on the doctor": ([no_doctor] * 7, [("FenceQueryFails", {})])}
    alone = {"only a standby": ([standby] * 7, [("FenceNoPrimary", {})])}
    check_alerts(site, stories)
    check_alerts(site, alone)
    fired = {alert for _, alerts in (stories | alone).values() for alert, _ in alerts}
    needs_extension = {"FenceRefusals", "FenceShardsWithoutExecutor"}
    assert ALERTS - fired == (needs_extension if site.is_sql_edition else set())
    assert ALERTS == set(FIRST_STEPS) == set(re.findall(r"`(Fence\w+)`", RUNBOOK.read_text()))
