"""The entries of docs/operations/troubleshooting.md for a job that does not run."""
import pytest
import transcript
from docs.incident import CANDIDATES, CLIENTS, HISTORY, entry
from manual import statements
from program import LONGEST

pytestmark = pytest.mark.expects_in_log("fence terminated process")


@entry("An earlier run still holds the key", CLIENTS)
def test_a_hung_run(it):
    it.run("web-1", "report", "--tick", 1, "--", "sleep", 600)
    it.await_candidates(1)
    it.sees(it.job(2), naming=("scene", "report", "web-1"))
    assert it.first_command(CANDIDATES, "key", "label", "epoch")[0] == ("report", "web-1", "1")
    it.turns_to("Forcing a handover", "report")
    it.runs()
    it.job(2).wait_until_it_says("ok ran")


@entry("The job is skipped as done", CLIENTS)
def test_a_skipped_job(it):
    def command():
        return it.run("web-1", "report", "--tick", 1767225600, "--", "true")

    assert command().process.wait(LONGEST) == 0
    it.sees(command() if it.client == "fence run" else
            it.act("web-2", "job report 1767225600 - 0", EVENTS="1"))


@entry("The stored tick is too high", CLIENTS)
def test_a_tick_in_milliseconds(it):
    wrong = it.run("web-1", "report", "--tick", 1767225600000, "--", "true")
    assert wrong.process.wait(LONGEST) == 0
    it.sees(it.job(1767312000), naming=("scene/report", "would be skipped"))
    it.sees(it.job(20260102))
    *_, (_, repair, _) = statements(
        transcript.TOP / "docs/operations/monitoring.md", "PostgreSQL")
    it.ask(repair.replace("'cron', 'digest'", "'scene', 'report'"))
    it.job(1767312000).wait_until_it_says("ok ran")


@entry("A job does not run", ["fence run"], first=pytest.mark.long)
def test_a_failed_run(it):
    # The history omits a run of less than a second.
    failed = it.run("web-1", "report", "--tick", 1, "--", "sh", "-c", "sleep 1.1; exit 1")
    assert (failed.process.wait(LONGEST), failed.said()) == (1, "")
    printed = it.types().splitlines()
    title, names, _ = it.take("text").splitlines()
    at = printed.index(title)
    assert printed[at + 1].split() == names.split()
    assert dict(zip(names.split(), printed[at + 2].split()))["failed"] == "yes"
    assert it.first_command(HISTORY, "label", "cause") == [("web-1", "released")]
    it.job(1).wait_until_it_says("ok ran")
