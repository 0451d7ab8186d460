"""The handles of each framework's guide, in several replicas of its web server.

Their tables are protected, so each row also shows that the hook has asserted the handle's key."""
import contextlib
import re
import signal
from http.client import HTTPConnection

import pytest
from docs.guide_project import CHORES, START_UP, Project, signal_group
from docs.node_project import NODE_GUIDES, NodeProject
from pgserver import USER
from program import LONGEST, wait_until
from templates import new_database

pytestmark = pytest.mark.long

SERVERS = {"django": ["gunicorn", "django.core.wsgi:get_wsgi_application()", "--preload",
                      "--bind=127.0.0.1:0"],
           "fastapi": ["uvicorn", "main:app", "--host=127.0.0.1", "--port=0"],
           "nestjs": ["main.js"], "fastify": ["main.js"]}
# These are appended to the project's files. The work hangs for good, and ignores a cancellation.
HANGS = {"django": {
    "shop/chores.py": "import time\ndef send_outbox(): print('hangs'); time.sleep(3600)",
    "mysite/settings.py": "ROOT_URLCONF, ALLOWED_HOSTS = 'shop.health', ['*']",
    "shop/health.py": "from django.urls import path\nurlpatterns = [path('live', live)]",
}, "fastapi": {"chores.py": """import asyncio, contextlib
async def send_outbox(db):
    print('hangs')
    while True:
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(3600)"""}}


@pytest.fixture(name="project", params=SERVERS)
def project_with_a_tick_each_second(request, server, tmp_path, tmp_path_factory):
    guide = request.param
    kind, where = (NodeProject, tmp_path_factory) if guide in NODE_GUIDES else (Project, tmp_path)
    with new_database(server) as name, kind(guide, where, server, name) as project:
        project.db.execute(CHORES)
        for table in "sweep", "relay":
            project.db.execute(f"SELECT fence.fence_protect('{table}', 'shop', key => '{table}')")
        if guide in NODE_GUIDES:
            project.edit(r"waitForLoss\(1000", "waitForLoss(100")
        else:
            project.follow_guide()
            project.edit("timeout=1", "timeout=0.1")
        project.take_lease_from_environment()
        project.edit(r"\b5m\b", "1s")
        yield project


def start_replica(project, lease="1h", **variables):
    return project.start(*SERVERS[project.guide], user=USER, LEASE=lease, **variables)


def wait_for_work(project, replica):
    for table in "relay", "sweep":
        wait_until(lambda: project.rows(f"SELECT FROM {table} WHERE replica = %s",
                                        replica.process.pid), START_UP)


def wait_for_two_candidates(project):
    wait_until(lambda: len(project.rows(
        "SELECT FROM fence.fence_candidates WHERE key = 'relay'")) == 2, START_UP)


def ticks(project):
    return [tick for tick, in project.rows("SELECT tick FROM sweep ORDER BY 1")]


def present_tick(project):
    return project.rows("SELECT floor(extract(epoch FROM now()))::bigint")[0][0]


def wait_for_tick(project, tick):
    wait_until(lambda: ticks(project)[-1] >= tick)


def terminate(replica):
    replica.process.terminate()
    assert replica.process.wait(LONGEST) in (0, -signal.SIGTERM)  # uvicorn and Nest raise it again


def test_the_other_replica_takes_over_and_no_tick_runs_twice(project):
    wait_for_work(project, first := start_replica(project))
    second = start_replica(project, lease="3s")
    wait_for_two_candidates(project)
    wait_for_tick(project, present_tick(project) + 2)
    assert project.rows("SELECT DISTINCT replica FROM relay") == [(first.process.pid,)]

    terminate(first)
    wait_for_work(project, second)  # long before the first one's lease could have expired
    assert "Traceback" not in first.said()

    third = start_replica(project)
    wait_for_two_candidates(project)
    signal_group(second, signal.SIGKILL)
    wait_for_work(project, third)
    wait_for_tick(project, present_tick(project))

    assert project.rows("SELECT tick FROM sweep GROUP BY tick HAVING count(*) > 1") == []


def test_a_replica_starts_in_an_outage_and_outlives_its_connections(project):
    replica = start_replica(project, PGHOST="/proc/self/cwd/sockets")  # That path must be short.
    wait_until(lambda: re.search("No such file|ENOENT", replica.said()), START_UP)
    (project.folder / "sockets").symlink_to(project.server.folder)
    wait_for_work(project, replica)

    project.db.execute("""SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE datname = current_database() AND pid <> pg_backend_pid() AND usename IS NOT NULL""")

    wait_for_tick(project, present_tick(project) + 2)


@pytest.mark.parametrize("project", ["django", "fastapi", "nestjs"], indirect=True)
def test_missed_ticks_are_not_made_up(project):
    wait_for_work(project, first := start_replica(project))
    terminate(first)
    missed = present_tick(project) + 1
    wait_until(lambda: present_tick(project) > missed)

    wait_for_work(project, start_replica(project))
    wait_for_tick(project, missed + 1)

    assert missed not in ticks(project)


@pytest.mark.parametrize("project", HANGS, indirect=True)
def test_the_liveness_check_fails_when_work_is_stuck(project):
    def status():
        with contextlib.closing(HTTPConnection(address, timeout=LONGEST)) as connection:
            connection.request("GET", "/live")
            return connection.getresponse().status

    for name, code in HANGS[project.guide].items():
        with (project.folder / name).open("a") as file:
            file.write(code)
    replica = start_replica(project, lease="4s")
    wait_until(lambda: "hangs" in replica.said(), START_UP)
    address = wait_until(lambda: re.search(r"http://(127\S+) ", replica.said()))[1]
    assert status() == 200

    project.db.execute("SELECT fence.fence_depose('shop', 'relay')")

    wait_until(lambda: status() == 503)
