"""`fence run` when the database is down, or refuses the login."""
import json
import signal
from pathlib import Path

import pytest
from client.command import FENCE, LOOP, await_waiters, fence_run, started, status_of
from client.scenes.scene_stage import holds_for
from pgserver import Server
from places import ON_SQLITE
from pooler import Pooler
from program import wait_until


def test_a_wait_covers_a_database_that_starts_late(start):
    with Server() as server:
        url = server.url()
        server.stop()
        for flags in "", "--no-wait", "--wait 500ms":
            said = fence_run(f"run -d {url} n k {flags} -- true", status=4)
            assert said.count("\n") in ([1, 2] if "500" in flags else [1]), "one warning at most"
        waiter = start(FENCE, *f"run -d {url} n k --wait 1h --tick 1 -- echo ran".split())
        waiter.wait_until_it_says("Is the server running")
        server.start()
        assert status_of(waiter) == 0 and waiter.said().endswith("\nran\n")


@pytest.mark.parametrize("terminated", [False, True], ids=["runs once", "until SIGTERM"])
def test_a_job_that_ends_during_a_restart_is_marked_later(start, tmp_path, monkeypatch, terminated):
    monkeypatch.chdir(tmp_path)
    with Server() as server:
        line = f"run -d {server.url()} n k --lease 1h --tick 1 --skip-status 0 --"
        job = start(FENCE, *line.split(), "sh", "-c",
                    "echo began; until [ -e go ]; do sleep 0.05; done; echo ended")
        job.wait_until_it_says("began")
        server.stop()
        Path("go").touch()
        job.wait_until_it_says("ended")
        holds_for(3, lambda: job.process.poll() is None)
        if terminated:
            job.process.send_signal(signal.SIGTERM)
            assert status_of(job) == 4 and "may not be recorded" in job.said()
            return
        server.start()

        assert status_of(job) == 0 and fence_run(f"{line} echo again") == ""


def test_a_wrong_login_ends_a_wait_at_once():
    with Server() as server, Pooler(server) as pooler:
        rules = server.data / "pg_hba.conf"
        rules.write_text("local all guest scram-sha-256\n" + rules.read_text())
        server.sql("CREATE ROLE guest LOGIN PASSWORD 'right'; CREATE ROLE barred")
        server.stop()
        server.start()
        pooled = f"postgresql:///fence?host={pooler.folder}&port={pooler.port}"
        for url, complaint in [(server.url(user="guest") + "&password=wrong", "password"),
                               (server.url(user="guest"), "no password"),
                               (server.url(user="barred"), "not permitted"),
                               (server.url(dbname="none"), "does not exist"),
                               (server.url() + "&sslmode=maybe", "invalid sslmode"),
                               (pooled + "&user=nobody", "authentication failed"),
                               (pooled + "&user=postgres&dbname=none", "does not exist")]:
            said = fence_run(f"run -d {url} n k --wait 1h -- true", status=4)
            assert complaint in said and said.count("\n") == 1


@ON_SQLITE
@pytest.mark.usefixtures("run")
def test_a_wrong_file_ends_a_wait_at_once(tmp_path):
    line = "run -d sqlite:other n k --wait 1h --tick 1 -- true"
    assert "unable to open" in fence_run(line, status=4)
    (tmp_path / "other").touch()
    assert "run `fence install`" in fence_run(line, status=2)


@ON_SQLITE
def test_a_wait_outlasts_the_timeout_on_a_locked_file(run, database):
    database.rows("BEGIN IMMEDIATE")
    assert status_of(run("true", "--timeout=50ms", "--wait=200ms", "--tick=1")) == 5
    waiter = run("true", "--timeout=1s", "--wait=1h", "--tick=1")
    waiter.wait_until_it_says("locked")
    database.rows("COMMIT")
    assert status_of(waiter) == 0


@pytest.mark.parametrize("engine", ["postgresql"])
def test_the_events_of_an_outage_in_json(run, proxied, database, tmp_path):
    proxy, url = proxied
    started(run(LOOP))
    waiter = run("true", "--json", "--label=me", "--skip-status=9", f"--url={url}")
    await_waiters(database, 1)
    trips = int(proxy.ask("trips"))
    wait_until(lambda: int(proxy.ask("trips")) > trips)  # so the first poll was answered
    for error in "53100 full", "42501 denied":
        proxy.ask(f"fail {error} at fence_campaign")
        waiter.wait_until_it_says(error)
    proxy.ask("admit")
    (tmp_path / "go").touch()

    assert status_of(waiter) == 0
    events = list(map(json.loads, waiter.said().splitlines()))
    assert [(one["event"], one["label"], one.get("code")) for one in events] == [
        ("outage", "me", "53100"), ("outage-continues", "me", "42501"),
        ("outage-ended", "me", None)]
    for one in events:
        assert one["host"].endswith(url.rpartition("=")[2]) and one["host"] in one["warning"]
    assert 0 == events[0]["duration_ms"] <= events[1]["duration_ms"] <= events[2]["duration_ms"]


@pytest.mark.parametrize("engine", ["postgresql"])
def test_a_success_is_recorded_after_a_full_disk(run, proxied):
    proxy, url = proxied
    proxy.ask("fail 53100 full at fence_finish")
    job = run("true", "--tick=1", f"--url={url}")
    wait_until(lambda: int(proxy.ask("barred")) > 1 or job.process.poll())
    proxy.ask("admit")

    assert status_of(job) == 0 and status_of(run("false", "--tick=1")) == 0
