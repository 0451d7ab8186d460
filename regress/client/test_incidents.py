"""An incident fires its alert, and the runbook's first step names its host, time and cause."""
import re
import socket
import sys
import time
from datetime import datetime

import pytest
import transcript
from client.command import FENCE, LEASE, fence, started, status_of
from client.monitored import RUNBOOK, check_alerts, running_site
from pgserver import Server
from program import wait_until
from sql_edition import SqlServer

MEMBER = """import fencedb, psycopg
with fencedb.Session(psycopg.connect, lease=2).join("workers", 4, warmup=0) as fleet:
    fleet.wait()"""
FOR_EVER = "echo started; exec sleep 600"
LONG = pytest.mark.long


@pytest.fixture(name="site", params=[Server, pytest.param(SqlServer, marks=LONG)])
def make_site(request, tmp_path, monkeypatch):
    with running_site(request.param, tmp_path, jobs=0) as site:
        site.server.conf(fsync="on")  # or the doctor has a finding
        if site.is_sql_edition:
            site.server.sql("ALTER ROLE app NOLOGIN")  # it has no timeouts
        monkeypatch.setenv("FENCE_URL", site.server.url(user="prometheus"))  # a reader suffices
        yield site


@pytest.fixture(name="run")
def runner(site, start):
    return lambda script, *words: started(start(
        FENCE, "run", "--url", site.server.url(), "cron", *words, "--", "sh", "-c", script))


def follow(site, alert, scrapes):
    """Checks that this alert fires alone, and returns what its first step prints."""
    check_alerts(site, {"incident": (scrapes, [(alert, {})])})
    step, = re.findall(rf"^\| `{alert}` \|(.*)", RUNBOOK.read_text(), re.M)
    return "".join(map(fence, re.findall(r"`fence ([^`]+)`", step)))


def label_of(program):
    return f"{socket.gethostname()}:{program.process.pid}"


def assert_named(printed, program, period, cause):
    """One line has the host, a time within the period, and the cause."""
    host = re.escape(label_of(program))
    times = [datetime.fromisoformat(found).timestamp() for line in printed.splitlines()
             if re.search(rf" {host} .* {cause}", line)
             for found in re.findall(r"\d{4}-\S+Z", line)]
    assert any(period[0] - 1 <= one <= period[1] for one in times), printed


def await_no_lease(site, namespace, key="%"):
    wait_until(lambda: not site.database.rows(
        "SELECT 1 FROM fence_leases WHERE namespace = ? AND key LIKE ?", namespace, key))


def end(site, owner, cause, key):
    """Returns the period in which its ownership ended."""
    # The history omits a release within a second.
    wait_until(lambda: site.database.rows(
        "SELECT 1 FROM fence_candidates WHERE key = ? AND since < now() - interval '1.1 s'", key))
    before = time.time()
    if cause == "expired":
        owner.kill()
    else:
        owner.process.terminate()
        status_of(owner)
    await_no_lease(site, "cron", key)
    return before, time.time()


@pytest.mark.parametrize("cause", ["released", pytest.param("expired", marks=LONG)])
def test_a_key_without_an_owner(site, run, cause):
    owner = run(FOR_EVER, "leader", "--lease", LEASE)
    period = end(site, owner, cause, "leader")

    printed = follow(site, "FenceKeyWithoutOwner", [site.scrape()] * 4)

    assert_named(printed, owner, period, cause)
    assert site.first_step("FenceKeyWithoutOwner", "label", "cause") == [(label_of(owner), cause)]


@LONG
def test_shards_without_an_owner(site, start):
    site.lead()
    site.fleet.release()
    member = start(sys.executable, "-c", MEMBER,
                   environment={**site.server.variables(), **transcript.packages()})
    wait_until(lambda: len(site.database.rows(
        "SELECT 1 FROM fence_leases WHERE namespace = 'workers'")) == 5)
    before = time.time()
    member.kill()
    await_no_lease(site, "workers")
    period = before, time.time()

    printed = follow(site, "FenceShardsWithoutOwner", [site.scrape()] * 4)

    assert_named(printed, member, period, "expired")


@LONG
def test_frequent_handovers(site, run):
    ended, scrapes = [], []
    with site.exporter() as scrape:
        for cause in "expired", "released", "expired", "expired":
            owner = run(FOR_EVER, "leader", "--lease", LEASE)
            scrapes.append(scrape())
            ended.append((owner, end(site, owner, cause, "leader"), cause))
        run(FOR_EVER, "leader")
        scrapes.append(scrape())

    printed = follow(site, "FenceFrequentHandovers", scrapes)

    for one in ended:
        assert_named(printed, *one)
    assert site.first_step("FenceFrequentHandovers", "label", "cause") == [
        (label_of(owner), cause) for owner, _, cause in ended]


def date_the_success(site, hours_ago):
    """Stores what a success at that time would have, on an otherwise healthy site."""
    site.lead()
    site.database.rows(f"""SELECT
        fenced_put_text('cron', 'report', epoch, writer, 'fence.finished',
                        '{int((time.time() - hours_ago * 3600) * 1000)}'),
        fence_release('cron', 'report', epoch, writer)
        FROM jsonb_to_record(fence_acquire('cron', 'report')) AS one(epoch bigint, writer uuid)""")


@pytest.mark.parametrize("fault", ["fails", pytest.param("hangs", marks=LONG),
                                   pytest.param("is killed", marks=LONG)])
def test_an_overdue_job(site, run, fault):
    date_the_success(site, hours_ago=27)
    before = time.time()
    host = run("echo started; sleep 1.1; exit 1" if fault == "fails" else FOR_EVER,
               "report", "--tick", "2", "--lease", LEASE if fault == "is killed" else "30s")
    if fault == "is killed":
        host.kill()
    if fault != "hangs":
        await_no_lease(site, "cron", "report")
    period = before, time.time()

    printed = follow(site, "FenceJobOverdue", [site.scrape()] * 2)

    assert_named(printed, host, period,
                 {"fails": "released", "hangs": "no", "is killed": "expired"}[fault])
    assert bool(re.search(r"cron +report .* yes ", printed)) == (fault != "hangs")
    state = {"fails": "released", "hangs": "running", "is killed": "expired"}[fault]
    first, *later = site.first_step("FenceJobOverdue", "label", "state")
    assert first == (None, "last success") and (label_of(host), state) in later


def test_a_success_in_the_future(site):
    date_the_success(site, hours_ago=-1 / 60)
    check_alerts(site, {"a small skew": ([site.scrape()] * 2, [])})
    date_the_success(site, hours_ago=-30 * 24)

    printed = follow(site, "FenceJobOverdue", [site.scrape()] * 2)

    assert re.search(r"cron +report .* success (30d|29d23h)\S* ahead", printed), printed
