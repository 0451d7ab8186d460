"""A signal ends a leader, whatever its work makes of the exception."""
import signal

import pytest
from client.python.either import leases, stored
from program import LONGEST, wait_until

pytestmark = pytest.mark.parametrize("engine", ["postgresql"])

TERM, INT = signal.SIGTERM, signal.SIGINT
ENDS = {TERM: (0, "returned None\n"), INT: (-INT, "KeyboardInterrupt\n")}
LEADER = """
import contextlib
fencedb._step_down.LINGER = {linger}
async def hang(pause=0.01):
    say("hangs")
    while True:  # Python misses a signal that comes just before a sleep, until that ends
        await asyncio.sleep(pause)
async def work(owner):
    say("a new term")
{body}
say("returned", asyncio.run(
    fencedb.lead_async(connect_async, "bank", 7, work, retry=True, {options})))"""


def leader(awaits, body, options="", linger=600):
    text = LEADER.format(body=body, options=options, linger=linger)
    for old, new in {} if awaits else {"async ": "", "await ": "", "asyncio.sleep": "time.sleep",
                                       "asyncio.run": "", "_async": ""}.items():
        text = text.replace(old, new)
    return text


def assert_ends(program, database, sent):
    status, last_words = ENDS[sent]
    assert program.process.wait(LONGEST) == status and program.said().endswith(last_words)
    assert program.said().count("a new term") == 1 and leases(database) == []


def waits_in_the_database(database):
    return database.rows("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
                         " AND datname = current_database()")


EXECUTEMANY = """
    async with owner.transaction() as db:
        await db.cursor().executemany(
            "INSERT INTO account SELECT 7, %s FROM pg_sleep(1)", [(1,), (2,), (3,)])
    await hang()"""


@pytest.mark.parametrize("awaits", [False, True])
@pytest.mark.parametrize("sent", [TERM, INT])
def test_a_signal_in_executemany(run, database, awaits, sent):
    program = run(leader(awaits, EXECUTEMANY))
    wait_until(lambda: waits_in_the_database(database) or "hangs" in program.said())
    program.process.send_signal(sent)
    assert_ends(program, database, sent)


REPLACES = """
    try:
        await hang()
    finally:
        raise psycopg.OperationalError("in the clean-up")"""
RETURNS_AFTER_A_LOSS = """
    with contextlib.suppress(BaseException):
        await hang()
    with connect() as db:
        db.execute("SELECT fence.fence_depose('bank', '7')")
    with contextlib.suppress(fencedb.Refused):
        await owner.check()"""


@pytest.mark.parametrize("body, awaits, sent, options", [
    (REPLACES, False, TERM, ""), (REPLACES, True, TERM, "max_stall=600"),
    (REPLACES, False, INT, "handle_signals=False"), (REPLACES, True, INT, "handle_signals=False"),
    (RETURNS_AFTER_A_LOSS, False, INT, ""), (RETURNS_AFTER_A_LOSS, True, TERM, "")],
    ids=lambda one: {REPLACES: "replaces", RETURNS_AFTER_A_LOSS: "returns"}.get(one))
def test_no_term_follows_a_signal(run, database, body, awaits, sent, options):
    program = run(leader(awaits, body, options))
    program.wait_until_it_says("hangs")
    program.process.send_signal(sent)
    assert_ends(program, database, sent)
    assert ("in the clean-up" in program.said()) == (body is REPLACES)


GOES_ON = """
    try:
        await hang(0)  # a task that is ready to run keeps the message of its cancellation
    except BaseException:
        await asyncio.sleep(1.5)  # the watch comes by meanwhile
        await owner.append("cleaned up")
    await hang()"""


@pytest.mark.parametrize("awaits, sent, options", [
    (False, TERM, ""), (False, INT, ""), (True, TERM, ""), (True, TERM, "max_stall=600")])
def test_work_that_goes_on_is_interrupted_again_but_not_in_its_clean_up(run, database, awaits, sent,
                                                                        options):
    program = run(leader(awaits, GOES_ON, options, linger=0.1))
    program.wait_until_it_says("hangs")
    program.process.send_signal(sent)
    assert program.process.wait(LONGEST) == ENDS[sent][0] and leases(database) == []
    assert "interrupted again" in program.said() and len(stored(database)[1]) == 1


def test_a_duplicate_of_sigterm_spares_the_clean_up_and_work_may_still_return(run, database):
    program = run(leader(False, """
    try:
        await hang()
    except SystemExit:
        signal.raise_signal(signal.SIGTERM)
        return 'its result'""") + "\nsay(signal.getsignal(2) is signal.default_int_handler)")
    program.wait_until_it_says("hangs")
    program.process.send_signal(TERM)
    assert program.process.wait(LONGEST) == 0
    assert program.said().endswith("returned its result\nTrue\n") and leases(database) == []


def test_stuck_work_that_replaces_its_interruption_ends_the_leader(run):
    program = run(leader(False, REPLACES, "lease=1, max_stall=1"))
    assert program.process.wait(LONGEST) == 1
    assert "Refused" in program.said().splitlines()[-1] and program.said().count("a new term") == 1
