"""Calls of one session that wait at the same time: their queue, and the pace of their polls."""
import contextlib
import itertools
import time
import uuid
from pathlib import Path

from client.scenes import cast
from client.scenes.scene_stage import EVERYWHERE, ON_POSTGRESQL, Stage, holds_for, minimal, plays
from program import LONGEST, wait_until
from timing_vectors import FIXED

ME = "poller"  # only a poll has the label in it
SLOW_POLL = 0.49  # 500 ms, on a timer that may round
OVERRUN = FIXED["wait_overrun"] / 1000
KEYS = (f"key-{number}-" for number in itertools.count())


class Busy:
    """An actor whose orders begin in the order of `queue`. On PostgreSQL it is behind a proxy."""

    def __init__(self, stage, lease=600000, **address):
        if not stage.sqlite:
            address["port"], self.proxy = stage.proxy()
            self.polls()
        self.stage, self.actor = stage, stage.actor(ME, lease, **address)
        self.ask, self.send = self.actor.ask, self.actor.send
        assert self.ask("acquire own -").isdigit()

    def polls(self):
        return self.proxy(f"count {ME}")

    def is_asleep(self):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # a thread has ended
            return all((thread / "stat").read_text().rpartition(") ")[2][0] == "S" for thread in
                       Path(f"/proc/{self.actor.program.process.pid}/task").iterdir())

    def queue(self, text):
        """A call that queues sends nothing. It has got that far when the actor has read a later
        order, and no thread runs. The threads are not seen at one instant, so look twice."""
        order = self.send(text)
        for _ in range(2):
            self.ask("progress own")
            wait_until(self.is_asleep)
        return order

    def await_answer(self):
        """Of the only call that polls. Its second poll shows that its first has been answered."""
        before = self.polls()
        wait_until(lambda: self.polls() >= before + 2)

    def await_hold(self):
        wait_until(lambda: self.proxy("unspent") == 0)

    def await_line(self, key, *labels):
        wait_until(lambda: self.stage.line(key) == list(labels))

    @contextlib.contextmanager
    def polling_slowly(self):
        began, before = time.monotonic(), self.polls()
        yield
        assert self.polls() - before <= (time.monotonic() - began) / SLOW_POLL + 2


def rival(stage, key):
    """Takes the key, or a place in its line. Returns a function that gives it up."""
    writer = uuid.uuid4()
    stage.one(f"SELECT fence_campaign('scene', ?, '{writer}', 600000, 'rival')", key)
    return lambda: stage.one(f"SELECT fence_resign('scene', ?, '{writer}')", key)


def some_key(shows_it):
    """For what a stall of the machine hides, and a client without the rule never shows."""
    return wait_until(lambda: shows_it(next(KEYS)), 4 * LONGEST)


@EVERYWHERE
@minimal
def test_waiters_of_a_session_share_one_place_so_sessions_take_turns(stage):
    a, key = Busy(stage), next(KEYS)
    assert a.ask(f"acquire {key} 0") == "1"
    first, *others = [a.queue(f"acquire {key} -") for _ in range(4)]
    a.await_line(key, ME, ME)
    began, resign = time.monotonic(), rival(stage, key)
    a.ask(f"release {key}")
    assert first.answer() == "2"
    wait_until(lambda: stage.line(key).count(ME) == 2)
    line, in_time = stage.line(key), time.monotonic() - began < 2  # or a place may lapse
    assert line == [ME, "rival", ME] or not in_time
    resign()
    for epoch, waiter in enumerate(others, 3):
        a.ask(f"release {key}")
        assert waiter.answer() == str(epoch)
    assert stage.line(key) == [ME]


@EVERYWHERE
@minimal
def test_jobs_share_a_queue_only_with_the_same_tick_and_interval(stage):
    a = Busy(stage)
    assert a.ask("once k 1 0") == "ran"
    a.await_line("k")
    resign = rival(stage, "k")
    due = [a.queue(f"job k 2 {interval} -") for interval in ("-", "-", "-", 1, 1)]
    a.await_line("k", "rival", ME, ME)
    assert a.ask("once k 1 -") == "skipped"
    resign()

    assert sorted(job.answer() for job in due) == ["ran", *["skipped"] * 4]
    a.await_line("k")


@EVERYWHERE
@minimal
def test_the_next_waiter_inherits_the_place(stage):
    def places(key):
        return stage.database.rows(
            "SELECT since FROM fence_candidates WHERE key = ? AND position > 0", key)

    a, key = Busy(stage), next(KEYS)
    resign, wait, began = rival(stage, key), 3000, time.monotonic()
    first, heir, last = (a.queue(f"acquire {key} {limit}") for limit in (wait, "-", "-"))
    place = wait_until(lambda: places(key))
    in_time = time.monotonic() - began < wait / 1000  # Otherwise the place had no heir yet.
    if first.answer() != "contended":
        assert time.monotonic() - began >= wait / 1000 + OVERRUN
        in_time = False
    if stage.client not in cast.WITHOUT_CANCEL:
        a.ask(f"cancel {heir.id}")
        assert heir.answer() == "cancelled"
        heir = last
    holds_for(0.2, lambda: places(key) == place or not in_time)
    resign()
    assert heir.answer() == "2" or not in_time


@ON_POSTGRESQL
@minimal
def test_a_queue_outlasts_errors_as_one_call_and_a_queue_shares_its_ten_leases(stage):
    a, key = Busy(stage, lease=600), next(KEYS)
    resign, wait, began = rival(stage, key), 3000, time.monotonic()
    before, first = a.polls(), a.send(f"acquire {key} {wait}")
    wait_until(lambda: a.polls() >= before + 2 or first.reply())
    a.proxy(f"fail 42501 permission denied at {ME}")
    heir = a.queue(f"acquire {key} -")
    in_time = time.monotonic() - began < wait / 1000
    first.answer()
    barred = a.proxy("barred")
    wait_until(lambda: a.proxy("barred") >= barred + 2 or heir.reply())
    a.proxy("admit")
    resign()
    assert heir.answer().isdigit() or not in_time

    rival(stage, "k")
    calls = [a.queue("acquire k -") for _ in range(8)]
    a.await_answer()
    a.proxy('refuse 28P01 password authentication failed for user "app"')
    a.proxy("cut")
    wait_until(calls[0].reply)
    wait_until(lambda: all(call.reply() for call in calls))  # ten leases for each take longer
    assert all("password" in " ".join(call.reply()) for call in calls)


@ON_POSTGRESQL
@minimal
def test_a_wait_that_ends_behind_others_sends_no_poll_but_a_wait_of_zero_passes_the_queue(stage):
    a = Busy(stage)
    assert a.ask("acquire k 0") == "1"
    a.send("acquire k -")
    a.await_answer()
    with a.polling_slowly():
        for call in [a.send("acquire k 50") for _ in range(10)]:
            assert call.answer() == "contended" and ME in " ".join(call.reply())

    before = a.polls()
    assert [a.ask("acquire k 0") for _ in range(5)] == ["contended"] * 5
    assert a.polls() >= before + 5
    a.await_line("k", ME, ME)

    a.proxy(f"fail 53200 out of memory for now at {ME}")
    wait_until(lambda: a.proxy("barred") >= 2)
    assert "memory for now" in " ".join(wait_until(a.send("acquire k 50").reply))


@ON_POSTGRESQL
@minimal
def test_a_call_that_does_not_wait_is_never_in_line(stage: Stage, engine: str) -> None:
    def line_after_poll(a: Busy, call: str) -> list[str]:
        """The client can send nothing further for a call while its poll's answer is withheld."""
        key = next(KEYS)
        rival(stage, key)
        a.proxy(f"hold-answer {ME}")
        order = a.send(call.format(key))
        wait_until(lambda: a.proxy("withheld"))
        line, before = stage.line(key), a.proxy("count fence_resign")
        a.proxy("free")
        assert order.answer() == "contended" and stage.line(key) == ["rival"]
        assert ME in line or a.proxy("count fence_resign") == before
        return line

    a, calls = Busy(stage), ("acquire {} 0", "once {} 1 0")
    assert [line_after_poll(a, call) for call in calls] == [["rival"]] * 2

    # The clients know Citus by this view, which only the SQL edition ignores.
    if engine == "sql" and stage.client != "java":
        stage.database.rows("CREATE VIEW fence_internal.distributed AS SELECT true")
        a.actor.close()
        a = Busy(stage)
        assert [line_after_poll(a, call) for call in calls] == [["rival", ME]] * 2


@ON_POSTGRESQL
@minimal
def test_a_wait_without_an_outcome_waits_for_one(stage):
    a, key = Busy(stage), next(KEYS)
    assert a.ask(f"once {key} 1 0") == "ran"
    a.proxy(f"hold {ME}")
    first = a.send(f"once {key} 1 -")
    a.await_hold()
    began, second = time.monotonic(), a.queue(f"once {key} 1 1")
    holds_for(0.1, lambda: "contended" not in (second.reply() or []))
    a.proxy("free")
    assert first.answer() == "skipped" and second.answer() in ("skipped", "connection_lost")
    assert second.answer() == "skipped" or time.monotonic() - began >= OVERRUN


@plays("sqlite", "postgresql")
def test_a_nested_acquire_does_not_queue(stage):
    a, resign = Busy(stage), rival(stage, "k")
    nested, other = a.queue("nested k"), a.queue("acquire k -")
    resign()

    assert nested.answer() in ("other", "contended") and other.answer() == "3"


@ON_POSTGRESQL
@minimal
def test_a_release_wakes_the_next_waiter_and_so_does_a_release_during_a_poll(stage, monkeypatch):
    def wins_before_its_next_poll(key, during):
        assert a.ask(f"acquire {key} 0") == "1"
        waiter = a.send(f"acquire {key} -")
        a.await_line(key, ME, ME)
        overtakes = during and stage.client in cast.GO  # The others' release waits for the poll.
        if overtakes:  # a younger wait would soon poll again anyway
            holds_for(5, lambda: not waiter.reply())
        a.proxy(f"hold-answer {ME}")
        wait_until(lambda: a.proxy("withheld"))
        if overtakes:  # The server shows the release before the client has woken its waiter.
            a.ask(f"release {key}")
        elif during:
            a.queue(f"release {key}")
        began = time.monotonic()
        a.proxy("free")
        if not during:
            a.queue("progress own")
            a.send(f"release {key}")
        assert waiter.answer() == "2"
        return time.monotonic() - began < SLOW_POLL

    if stage.client in cast.GO:
        monkeypatch.setenv("MAX_CONNECTIONS", "3")
    a = Busy(stage)
    some_key(lambda key: wins_before_its_next_poll(key, during=False))
    some_key(lambda key: wins_before_its_next_poll(key, during=True))


@ON_POSTGRESQL
@minimal
def test_a_key_of_the_session_itself_is_polled_slowly(stage):
    a = Busy(stage)
    assert a.ask("acquire k 0") == "1"
    with a.polling_slowly():
        first, *_ = [a.queue("acquire k -") for _ in range(3)]
        a.await_answer()
    stage.one("SELECT fence_depose('scene', 'k')")

    assert first.answer() == "2"  # long before a renewal could report the loss


@plays("postgresql", "sql", without=cast.GO, also={"java"})
def test_a_free_key_does_not_wait_behind_polls(stage, monkeypatch):
    monkeypatch.setenv("MAX_CONNECTIONS", "9")
    a = Busy(stage)
    for key in itertools.islice(KEYS, 8):
        rival(stage, key)
        a.send(f"acquire {key} -")
        a.await_line(key, "rival", ME)
    for _ in range(3):  # half of the further connections
        a.proxy(f"hold {ME}")
    a.await_hold()
    before = a.polls()
    holds_for(0.6, lambda: a.polls() == before)  # every waiter is due by then

    assert a.ask("acquire free-key -") == "1"
    assert a.polls() == before + 1
    a.proxy("free")


@ON_POSTGRESQL
def test_the_first_in_line_polls_often_for_five_seconds_and_alone_logs_its_wait(stage):
    def polls_often(key):
        def is_logged():
            return [line for line in a.actor.said().splitlines()
                    if "waiting" in line and key in line]

        resign = rival(stage, key)
        calls = [a.queue(f"acquire {key} -") for _ in range(3)]
        a.await_answer()
        placed, often = time.monotonic(), False
        while (began := time.monotonic()) < placed + 5:
            before = a.polls()
            holds_for(0.25, lambda: not calls[0].reply())
            pauses = a.polls() - before - 1  # otherwise each is a tenth of the wait, or more
            often |= began > placed + 2 and (
                time.monotonic() - began < 0.9 * pauses * (began - placed) / 10)
        wait_until(is_logged)
        with a.polling_slowly():
            holds_for(1, lambda: len(is_logged()) == 1)
        resign()
        for call in calls:
            assert call.answer().isdigit()
            a.ask(f"release {key}")
        return often

    a = Busy(stage)
    some_key(polls_often)
