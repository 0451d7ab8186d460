"""The examples of examples/sqlite, as processes that are frozen where it hurts most and wake up
when their work has long been given to another (pains 1, 2, 3, 5, 7, 39, 54, 70).

SQLite has one writer a file. So a process that is frozen outside a transaction is replaced, and
what it does when it wakes up is refused; one that is frozen inside of a write transaction is waited
for, and finishes first. Never both.
"""
import random
import re
import signal
import time

import pytest
import variant
from docs.sqlite_stage import NODE, PYTHON, Stage, ways
from docs.sweeping import check_sweep
from log_file import new_writer
from program import wait_until

pytestmark = pytest.mark.long

# Where a program is frozen, as watched.py has it. Outside: just after the acquire; the work done, before
# the transaction. Inside: before the assertion, behind it, before COMMIT.
WORKER_OUTSIDE = {"worked": ("before", 1, "BEGIN IMMEDIATE")}
WORKER_INSIDE = {"begun": ("before", 1, "fence_assert"), "asserted": ("after", 1, "fence_assert"),
                 "written": ("after", 1, "INTO job_outcome")}
LEADER_OUTSIDE = {"won": ("before", 1, "fence_renew"),
                  "leading": ("before", 2, "BEGIN IMMEDIATE")}
LEADER_INSIDE = {"begun": ("before", 2, "fence_assert"), "asserted": ("after", 2, "fence_assert"),
                 "written": ("after", 2, "INTO run")}

# Leases: one that runs out soon, and one that does not, however busy the machine is.
SHORT, LONG = 0.5, 20

# A careless program: it goes on behind its errors as if they had not been.
SWALLOW = {"swallow": ["fence_assert", "INTO job_outcome", "INTO run", "UPDATE schedule"]}
FORGET = {"skip": ["fence_assert"]}

WAYS, MISSING = ways()


@pytest.fixture(name="make_stage")
def fixture_make_stage(tmp_path):
    stages = []

    def make(example, way, extension=None):
        stages.append(Stage(tmp_path, example, way, extension))
        return stages[-1]

    yield make
    for stage in stages:
        stage.close()


@pytest.fixture(name="queue", params=WAYS)
def fixture_queue(make_stage, request):
    return make_queue(make_stage, request.param)


@pytest.fixture(name="service", params=WAYS)
def fixture_service(make_stage, request):
    return make_stage("leader", request.param)


def at(*points):
    return pytest.mark.parametrize("point", points)


# ---- job_queue ---------------------------------------------------------------------------

OUTCOMES = "SELECT job_id, attempt, state, output FROM job_outcome ORDER BY 1"
OVER = "SELECT count(*) FROM job_outcome WHERE state = 'done' OR attempt >= 3"

# Both attempts can finish it; the outcome tells which did. The first one fails.
TWICE = "echo attempt $JOB_ATTEMPT; [ $JOB_ATTEMPT = 2 ]"
ONCE = "echo attempt $JOB_ATTEMPT"


def make_queue(make_stage, way, extension=None):
    """Each commit that stores an outcome leaves a row in a table of the test's."""
    stage = make_stage("job_queue", way, extension)
    stage.admin.executescript(
        "CREATE TABLE stored(job_id, attempt, state);"
        "CREATE TRIGGER note_new AFTER INSERT ON job_outcome BEGIN"
        "  INSERT INTO stored VALUES (NEW.job_id, NEW.attempt, NEW.state); END;"
        "CREATE TRIGGER note_changed AFTER UPDATE ON job_outcome BEGIN"
        "  INSERT INTO stored VALUES (NEW.job_id, NEW.attempt, NEW.state); END;")
    return stage


def start_worker(stage, lease=SHORT, **watch):
    return stage.start("worker", "--lease", lease, stage.file, **watch)


def add_job(stage, command):
    stage.admin.execute("INSERT INTO job(command) VALUES (?)", (command,))


def rescue(stage, point, **careless):
    """A worker is frozen outside a transaction, another does its job, the first one goes on."""
    add_job(stage, TWICE)
    first = start_worker(stage, stop=WORKER_OUTSIDE[point], **careless)
    first.wait_until_stopped()
    second = start_worker(stage)
    second.wait_until_it_says("job 1: attempt 2 is done")
    first.thaw()
    return first


def assert_outcome_of_the_first_job(stage, attempt):
    """Stored by that attempt, and by no other before or after."""
    assert stage.ask(OUTCOMES + " LIMIT 1") == [(1, attempt, "done", f"attempt {attempt}\n")]
    assert stage.ask("SELECT attempt, state FROM stored WHERE job_id = 1") == [(attempt, "done")]


def assert_only_the_second_attempt_counts(stage, first):
    """And the first worker works on."""
    stage.programs[1].kill()
    add_job(stage, "echo next")
    first.wait_until_it_says("job 2: attempt ")
    wait_until(lambda: stage.ask(OVER) == [(2,)])
    assert_outcome_of_the_first_job(stage, 2)


@at(*WORKER_OUTSIDE)
def test_an_attempt_that_was_given_to_another_stores_nothing(queue, point):
    first = rescue(queue, point)
    first.wait_until_it_says("job 1: attempt 1 is refused: ZF001 stale_epoch")
    assert_only_the_second_attempt_counts(queue, first)


def test_a_swallowed_refusal_fails_the_commit(queue):
    first = rescue(queue, "worked", **SWALLOW)
    first.wait_until_it_says("swallowed ZF001")
    first.wait_until_it_says("job 1: attempt 1 is refused: ZF009 transaction_refused")
    assert_only_the_second_attempt_counts(queue, first)
    check_sweep("examples/sqlite/README.md", "jobs", queue.admin)


def test_a_worker_that_asserts_nothing_stores_nothing(queue):
    """ZF005 is a mistake of the program, which ends with it. It dooms nothing."""
    first = rescue(queue, "worked", **FORGET)
    assert first.process.wait(30) != 0
    assert "ZF005 not_asserted" in first.said()
    assert_outcome_of_the_first_job(queue, 2)


@at(*WORKER_INSIDE)
def test_a_worker_that_is_frozen_in_its_transaction_finishes_first(queue, point):
    add_job(queue, ONCE)
    first = start_worker(queue, stop=WORKER_INSIDE[point])
    first.wait_until_stopped()
    second = start_worker(queue)
    second.wait_until_it_says("the file is busy")
    assert queue.ask(OUTCOMES) == []
    first.thaw()
    first.wait_until_it_says("job 1: attempt 1 is done")
    first.kill()
    add_job(queue, "echo next")
    second.wait_until_it_says("job 2: attempt ")
    assert_outcome_of_the_first_job(queue, 1)


def test_after_a_plain_begin_nobody_is_held_up_and_517_gives_the_job_up(queue):
    """Pain 54: an assertion holds a snapshot and no lock. The write that follows it comes too late,
    and waiting would not help it."""
    add_job(queue, TWICE)
    first = start_worker(queue, stop=WORKER_INSIDE["asserted"], plain=True)
    first.wait_until_stopped()
    start_worker(queue).wait_until_it_says("job 1: attempt 2 is done")
    first.thaw()
    first.wait_until_it_says("the file is busy")
    assert_only_the_second_attempt_counts(queue, first)


@at(*WORKER_OUTSIDE, *WORKER_INSIDE)
def test_the_job_of_a_worker_that_is_killed_is_done_by_another(queue, point):
    add_job(queue, ONCE)
    first = start_worker(queue, stop={**WORKER_OUTSIDE, **WORKER_INSIDE}[point])
    first.wait_until_stopped()
    first.kill()
    start_worker(queue).wait_until_it_says("job 1: attempt 2 is done")
    assert_outcome_of_the_first_job(queue, 2)


def test_a_worker_that_is_frozen_at_work_gives_its_job_up(queue, tmp_path):
    """Pains 1 and 5: the job takes longer than the lease, and both of its commands end."""
    go = tmp_path / "go"
    add_job(queue, f"while [ ! -e {go} ]; do sleep 0.01; done; {ONCE}")
    owned_at = "SELECT 1 FROM oplog_metadata WHERE epoch = "
    # Frozen where it looks for the first time whether the job is still its own.
    first = start_worker(queue, stop=("before", 1, "fence_check"))
    first.wait_until_stopped()
    second = start_worker(queue, lease=LONG)
    wait_until(lambda: queue.ask(owned_at + "2"))
    first.thaw()
    first.wait_until_it_says("job 1: attempt 1 is refused: ZF001")
    go.touch()
    second.wait_until_it_says("job 1: attempt 2 is done")
    assert_outcome_of_the_first_job(queue, 2)


def test_many_workers_finish_each_job_once(queue):
    """One is killed; all are frozen now and then, for longer than their lease. Failures are tried
    again, three times in all."""
    for number in range(1, 21):
        add_job(queue, f"echo {number}; [ {number} != 7 ]")
    workers = [start_worker(queue, lease=0.2) for _ in range(3)]
    if queue.way == NODE:
        workers.append(start_worker(queue, lease=0.2, way=PYTHON))
    wait_until(lambda: len(queue.ask(OUTCOMES)) >= 2)
    workers.pop(0).kill()
    chance = random.Random(6)
    deadline = time.monotonic() + 30
    while queue.ask(OVER) != [(20,)]:
        assert time.monotonic() < deadline
        worker = chance.choice(workers)
        worker.freeze()
        time.sleep(chance.uniform(0.1, 0.4))
        worker.thaw()
    assert [(job, state, output) for job, _, state, output in queue.ask(OUTCOMES)] == [
        (number, "failed" if number == 7 else "done", f"{number}\n") for number in range(1, 21)]
    assert queue.ask("SELECT job_id FROM stored WHERE state = 'done' GROUP BY 1"
                     " HAVING count(*) > 1") == []


def test_a_rollback_undoes_the_dequeue_and_the_acquire(make_stage):
    queue = make_stage("job_queue", PYTHON)
    add_job(queue, "true")
    take = re.search('TAKE = """(.*?)"""', (queue.place / "worker.py").read_text(), re.S)[1]
    state = "SELECT attempt, (SELECT epoch FROM oplog_metadata) FROM job"
    queue.ask("BEGIN")
    queue.ask(take, 3600)
    assert queue.ask(state) == [(1, 1)]
    queue.ask("ROLLBACK")
    assert queue.ask(state) == [(0, None)]


def test_without_an_assertion_nobody_writes_an_outcome(queue):
    add_job(queue, "true")
    assert queue.refusal_of("INSERT INTO job_outcome VALUES (1, 1, 'done', '')") == "ZF005"
    assert queue.ask(OUTCOMES) == []


# ---- leader ------------------------------------------------------------------------------

def start_scheduler(stage, name, lease=SHORT, **watch):
    return stage.start("scheduler", "--lease", lease, name, stage.file, **watch)


def terms(stage):
    return [term for term, in stage.ask("SELECT term FROM run ORDER BY id")]


def depose(stage, point, **careless):
    """A leader is frozen outside a transaction, another is elected and works, the first goes on."""
    first = start_scheduler(stage, "first", stop=LEADER_OUTSIDE[point], **careless)
    first.wait_until_stopped()
    second = start_scheduler(stage, "second", lease=LONG)
    second.wait_until_it_says("second leads, term 2")
    wait_until(lambda: terms(stage).count(2) >= 2)
    first.thaw()
    return first


def assert_only_the_second_leads(stage, of_the_first):
    count = len(terms(stage))
    wait_until(lambda: len(terms(stage)) > count)
    assert terms(stage) == sorted(terms(stage))
    assert terms(stage).count(1) == of_the_first


@pytest.mark.parametrize("point, before", [("won", 0), ("leading", 1)])
def test_a_leader_that_was_replaced_writes_nothing(service, point, before):
    first = depose(service, point)
    first.wait_until_it_says("first: term 1 is over: ZF001 stale_epoch")
    assert_only_the_second_leads(service, before)


def test_a_leader_that_swallows_its_refusal_writes_nothing(service):
    first = depose(service, "leading", **SWALLOW)
    first.wait_until_it_says("first: term 1 is over: ZF009 transaction_refused")
    assert_only_the_second_leads(service, 1)


def test_a_leader_that_asserts_nothing_writes_nothing(service):
    first = start_scheduler(service, "first", **FORGET)
    assert first.process.wait(30) != 0
    assert "ZF005 not_asserted" in first.said()
    assert terms(service) == []


@pytest.mark.parametrize("point", LEADER_INSIDE)
def test_a_leader_that_is_frozen_in_its_transaction_is_waited_for(service, point):
    first = start_scheduler(service, "first", stop=LEADER_INSIDE[point])
    first.wait_until_stopped()
    second = start_scheduler(service, "second")
    second.wait_until_it_says("the file is busy")
    assert terms(service) == [1]
    first.thaw()
    wait_until(lambda: terms(service).count(1) >= 2)
    first.kill()
    second.wait_until_it_says("second leads, term ")
    wait_until(lambda: max(terms(service)) >= 2)
    assert terms(service) == sorted(terms(service))


def test_ctrl_c_ends_a_leader_while_the_file_is_locked(service):
    # A run in the background ignores SIGINT, and the leader would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    first = start_scheduler(service, "first")
    wait_until(lambda: terms(service))
    service.ask("BEGIN IMMEDIATE")
    first.process.send_signal(signal.SIGINT)
    wait_until(lambda: first.process.poll() is not None)
    service.ask("ROLLBACK")


@pytest.mark.parametrize("point", LEADER_INSIDE)
def test_what_a_leader_was_killed_in_is_undone(service, point):
    first = start_scheduler(service, "first", stop=LEADER_INSIDE[point])
    first.wait_until_stopped()
    first.kill()
    start_scheduler(service, "second").wait_until_it_says("second leads, term 2")
    wait_until(lambda: terms(service).count(2) >= 2)
    assert terms(service) == sorted(terms(service))
    assert terms(service).count(1) == 1


def test_who_waits_leads_when_the_leader_has_gone(service):
    """Pain 53: a leader that lost a term leads again."""
    first = depose(service, "leading")
    first.wait_until_it_says("first: term 1 is over")
    service.programs[-1].kill()
    # The lease of the second was long: it is given up for it.
    service.ask("SELECT oplog_metadata_upsert('services', 'scheduler', 3, ?)", new_writer())
    first.wait_until_it_says("first leads, term 4")
    wait_until(lambda: 4 in terms(service))
    assert terms(service) == sorted(terms(service))


# ---- all of them -------------------------------------------------------------------------

@pytest.mark.skipif(bool(MISSING), reason=f"there is nothing here that runs: {', '.join(MISSING)}")
def test_all_ways_were_tried():
    """regress/sqlite/node/build builds better-sqlite3."""
    assert WAYS


# ---- without the check -------------------------------------------------------------------

@pytest.fixture(name="unchecked", scope="module")
def fixture_unchecked():
    return variant.build_unchecked()


@pytest.mark.long("mutants")
@pytest.mark.parametrize("way", WAYS)
def test_without_the_check_a_late_failure_replaces_what_was_done(make_stage, unchecked, way):
    stage = make_queue(make_stage, way, unchecked)
    rescue(stage, "worked")
    wait_until(lambda: stage.ask(OUTCOMES) == [(1, 1, "failed", "attempt 1\n")])


@pytest.mark.long("mutants")
@pytest.mark.parametrize("way", WAYS)
def test_without_the_check_a_forgotten_assertion_does_the_same(make_stage, unchecked, way):
    stage = make_queue(make_stage, way, unchecked)
    rescue(stage, "worked", **FORGET)
    wait_until(lambda: stage.ask(OUTCOMES) == [(1, 1, "failed", "attempt 1\n")])


@pytest.mark.long("mutants")
@pytest.mark.parametrize("way", WAYS)
def test_without_the_check_two_lead(make_stage, unchecked, way):
    stage = make_stage("leader", way, unchecked)
    depose(stage, "leading")
    wait_until(lambda: terms(stage) != sorted(terms(stage)))
