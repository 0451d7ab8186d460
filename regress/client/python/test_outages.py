"""Silent hosts, calls of `connect` that are late, hang or raise, and the events of an outage.

The scenes of test_trouble.py have what all clients share."""
import asyncio
import functools
import gc
import json
import logging
import signal
import sqlite3
import tempfile
import threading
import time
from pathlib import Path

import psycopg
import pytest
from client.python.either import (connector, do, fencedb, in_loop, inside, leases, only,
                                  terminate_others)
from program import LONGEST, wait_until
from silent_host import SilentHost


in_both_runtimes = pytest.mark.parametrize("engine, awaits",
                                           [("postgresql", False), ("postgresql", True)])
OTHER = "aaaaaaaa-0000-4000-8000-000000000001"


class JsonFormatter(logging.Formatter):
    def format(self, record):
        return json.dumps({"level": record.levelname, "message": record.getMessage(),
                           **getattr(record, "fence", {})})


@pytest.fixture(name="events")
def logged_events(caplog):
    def events(prefix=""):
        lines = (json.loads(JsonFormatter().format(record)) for record in caplog.records)
        return [line for line in lines if "event" in line and line["event"].startswith(prefix)]
    caplog.set_level(logging.INFO, "fencedb")
    return events


@pytest.fixture(name="short_deadline")
def shorten_the_deadline(monkeypatch):
    monkeypatch.setattr(fencedb._connection.pool, "call_deadline", lambda lease: 2)


def session_of(connect, awaits, **options):
    return inside((fencedb.AsyncSession if awaits else fencedb.Session)(connect, **options))


async def aside(awaits, call, *arguments, **options):
    """A blocking call leaves the test's event loop free."""
    return await (call(*arguments, **options) if awaits
                  else asyncio.to_thread(call, *arguments, **options))


async def until(condition):
    return await asyncio.to_thread(wait_until, condition)


class Connect:
    """An application's `connect`, whose next calls first wait for the events in `holds`."""

    def __init__(self, connect, awaits):
        self.connect, self.awaits = connect, awaits
        self.holds, self.calls, self.made, self.error = [], [], [], None

    def __call__(self):
        self.calls.append(time.monotonic())
        if self.error:
            raise self.error
        hold = self.holds.pop(0) if self.holds else None
        if self.awaits:
            return self.when_free(hold)
        if hold:
            hold.wait(LONGEST)
        self.made.append(db := self.connect())
        return db

    async def when_free(self, hold):
        while hold and not hold.is_set():
            await asyncio.sleep(0.01)
        self.made.append(db := await self.connect())
        return db

    def hold(self, count):
        self.holds += [free := threading.Event()] * count
        return free


@pytest.fixture(name="connect")
def application_connect(place, awaits):
    return Connect(functools.partial(connector(place, awaits), place[1]), awaits)


@in_both_runtimes
@in_loop
async def test_a_first_start_passes_a_silent_host_and_keeps_to_the_one_that_answered(
        place, place_server, database, awaits):
    with SilentHost(place_server) as first, SilentHost(place_server) as second:
        first.drop()
        connect = functools.partial(connector(place, awaits), place[1],
                                    host=f"{first.host},{second.host}",
                                    port=f"{first.port},{second.port}")
        async with session_of(connect, awaits, lease=12) as session:
            owner = await do(session.acquire("bank", 7))
            async with inside(owner.transaction()) as db:
                given = db.info.get_parameters()
    assert given.items() >= {"port": str(second.port), "connect_timeout": "5",
                             "target_session_attrs": "read-write"}.items()


@only("postgresql")
def test_settings_of_the_application_stay(place, place_server, awaits, monkeypatch):
    monkeypatch.setenv("PGCONNECT_TIMEOUT", "17")
    connect = functools.partial(psycopg.connect, f"{place[1]} target_session_attrs=primary",
                                host=f"{place_server.folder}/gone,{place_server.folder}")
    with fencedb.Owner(connect, "bank", 7) as owner, owner.transaction() as db:
        given = {one.keyword: one.val for one in db.pgconn.info}
    assert (given[b"connect_timeout"], given[b"target_session_attrs"]) == (b"17", b"primary")


@in_both_runtimes
@pytest.mark.parametrize("wrapped", [False, True])
@in_loop
async def test_several_hosts_without_ports(place, place_server, awaits, wrapped):
    socket = Path(place_server.folder, f".s.PGSQL.{place_server.port}")
    folder = Path(tempfile.mkdtemp(dir=socket.parent))  # a socket's path must be short
    (folder / ".s.PGSQL.5432").symlink_to(socket)
    hosts = ",".join(str(folder / name).replace("/", "%2F") for name in ("a", "b", ""))
    url = "postgresql://{user}@{0}/{dbname}".format(
        hosts, **psycopg.conninfo.conninfo_to_dict(place[1]))
    connect = functools.partial(connector(place, awaits), url)
    async with session_of((lambda: connect()) if wrapped else connect, awaits) as session:
        assert (await do(session.acquire("bank", 7))).epoch == 1


@in_both_runtimes
@in_loop
async def test_a_late_connection_serves_the_next_attempt(connect, awaits, short_deadline):
    late, never = connect.hold(1), threading.Event()
    session = (fencedb.AsyncSession if awaits else fencedb.Session)(connect)
    with pytest.raises(fencedb.ConnectionLost, match="connect_timeout=2"):
        await aside(awaits, session.acquire, "bank", 7)
    connect.holds.append(never)
    session._state.pool.deadline = LONGEST
    waiting = asyncio.create_task(aside(awaits, session.acquire, "bank", 7, wait=LONGEST))
    await until(lambda: len(connect.calls) == 2)
    late.set()

    assert (await waiting).epoch == 1 and len(connect.made) == 2 and not connect.made[0].closed
    await do(session.close())
    never.set()
    await until(lambda: all(db.closed for db in connect.made))


@only("postgresql", awaits=True)
@in_loop
async def test_an_attempt_whose_connection_has_served_another_calls_again(connect, awaits):
    """Otherwise a call that hangs could cost the renewals their new connection."""
    never, free = connect.hold(1), connect.hold(1)
    calls = fencedb.AsyncSession(connect)._state.pool.calls
    attempts = [asyncio.create_task(calls.outcome(LONGEST, lambda: False)) for _ in range(2)]
    await until(lambda: len(connect.calls) == 2)
    free.set()

    done, _ = await asyncio.wait(attempts, return_when=asyncio.FIRST_COMPLETED)
    if attempts[1] in done and attempts[0] not in done:
        never.set()
    assert set(await asyncio.gather(*attempts)) <= set(connect.made)
    for db in connect.made:
        await db.close()


@in_both_runtimes
@in_loop
async def test_a_late_connection_goes_back_to_its_pool(open_pool, awaits, short_deadline):
    async with open_pool() as pool:
        db = await do(pool.getconn())
        session = (fencedb.AsyncSession if awaits else fencedb.Session)(pool.getconn)
        with pytest.raises(fencedb.ConnectionLost):
            await aside(awaits, session.locate, "bank", 1, 7)
        await do(pool.putconn(db))

        assert await do(pool.getconn(LONGEST)) is db and not db.autocommit
        await do(pool.putconn(db))


@in_both_runtimes
@in_loop
async def test_calls_that_hang_are_spaced_but_never_capped(connect, awaits, monkeypatch):
    monkeypatch.setattr(fencedb._connection.pool, "call_deadline", lambda lease: 0.2)
    free = connect.hold(4)
    session = (fencedb.AsyncSession if awaits else fencedb.Session)(connect)
    began = time.monotonic()
    waiting = asyncio.create_task(aside(awaits, session.acquire, "bank", 7, wait=LONGEST))
    await until(lambda: len(connect.calls) >= 4)
    await do(session.close())
    with pytest.raises(RuntimeError, match="closed"):
        await waiting
    free.set()

    assert connect.calls[3] - began >= 6


@in_both_runtimes
@in_loop
async def test_an_error_of_connect_is_the_cause_and_the_outage_has_its_events(
        connect, awaits, database, place_server, events, monkeypatch):
    monkeypatch.setattr(fencedb._connection.dial, "refusal_limit", lambda lease: 0)
    async with session_of(connect, awaits, label="web\n1", lease=300) as session:
        connect.error = KeyError("authentication failed\nat postgresql://app:hunter2@db/app")
        terminate_others(database)
        with pytest.raises(fencedb.ConnectionLost) as raised:
            await do(session.claim("bank", 7, 1))
        assert raised.value.__cause__ is connect.error

        waiting = asyncio.create_task(aside(awaits, session.acquire, "bank", 7))
        await until(lambda: events("outage"))
        connect.error = RuntimeError("no token for password=hunter2")
        await until(lambda: events("outage-continues"))
        connect.error = None
        await waiting
        await until(lambda: events("outage-ended"))
    host = f"{place_server.folder}:{place_server.port}"
    outage = events("outage")
    assert {(one["event"], one["level"], one["label"], one["host"]) for one in outage} == {
        (name, "WARNING", "web\n1", host)
        for name in ("outage", "outage-continues", "outage-ended")}
    assert all(host in one["message"] and one["duration_ms"] >= 0 and "\n" not in one["message"]
               and "hunter2" not in one["message"] for one in outage)


def test_reminders_come_at_least_hourly_and_an_outage_needs_every_source(events, monkeypatch):
    monkeypatch.setattr(fencedb._connection.outage, "now", lambda: second)
    outage = fencedb._connection.outage.Outage("a")
    for second in range(0, 15000, 10):
        outage.failed("campaign", fencedb.ConnectionLost(f"attempt {second} failed"))
        outage.succeeded("read")
    outage.forget("campaign")
    assert [one["duration_ms"] // 1000 for one in events()] == [
        0, 10, 30, 90, 270, 810, 2430, 6030, 9630, 13230]
    outage.succeeded("read")
    assert events()[-1]["message"] == "a can use the database again, after 14990.0 s"


@pytest.mark.parametrize("engine", ["sqlite", "postgresql"])
def test_the_events_of_a_leaders_key(place, database, events):
    def work(owner):
        if owner.epoch == 1:
            database.rows("SELECT fence_depose('bank', '7')")
            owner.check()

    fencedb.lead(functools.partial(connector(place, False), place[1]), "bank", 7, work, label="a")
    owned = [one for one in events() if "epoch" in one]
    assert [(one["event"], one["level"], one["epoch"] == 1) for one in owned] == [
        ("acquired", "INFO", True), ("lost", "WARNING", True), ("acquired", "INFO", False),
        ("released", "INFO", False)]
    assert {(one["label"], one["namespace"], one["key"]) for one in owned} == {("a", "bank", "7")}


@only("sqlite")
@in_loop
async def test_a_wait_outlasts_an_error_of_sqlite(place, database, awaits, events, monkeypatch):
    def connect():
        db = sqlite3.connect(place[1], timeout=LONGEST)
        db.set_progress_handler(failing.is_set, 1)
        return db

    monkeypatch.setattr(fencedb._lease.campaign, "LONG_WAIT", 0)
    database.rows("SELECT fence_campaign('bank', '7', ?, 600000, 'other')", OTHER)
    failing = threading.Event()
    async with session_of(connect, awaits) as session:
        waiting = asyncio.create_task(aside(awaits, session.acquire, "bank", 7))
        await until(lambda: any("leased to" in one["message"] for one in events("waiting")))
        failing.set()
        await until(lambda: events("outage"))
        failing.clear()
        database.rows("SELECT fence_resign('bank', '7', ?)", OTHER)
        assert (await waiting).epoch == 2
    assert [one["event"] for one in events("outage")] == ["outage", "outage-ended"]
    assert "host" not in events("outage")[0]


@only("postgresql")
@pytest.mark.parametrize("held", ["first", "later"])
def test_the_error_of_a_signal_handler_ends_a_wait(place, database, awaits, proxy, held):
    """As Celery's soft time limit does. The poll that it interrupts must leave nothing behind."""
    def time_limit(*_):
        proxy.obey("free")
        raise TimeoutError("the task's time is up")

    def interrupt():
        if held == "later":
            wait_until(lambda: len(line()) == 2)
            proxy.obey("hold fence_campaign")
        wait_until(lambda: proxy.obey("unspent") == 0)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    def line():
        return database.rows("SELECT label FROM fence_candidates")

    database.rows("SELECT fence_campaign('bank', '7', ?, 600000, 'other')", OTHER)
    if held == "first":
        proxy.obey("hold fence_campaign")
    before = signal.signal(signal.SIGUSR1, time_limit)
    gc.disable()  # Python drops the error of a handler that runs in an old connection's __del__
    try:
        with fencedb.Session(lambda: psycopg.connect(proxy.dsn), lease=300) as session:
            threading.Thread(target=interrupt, daemon=True).start()
            with pytest.raises(TimeoutError):
                session.acquire("bank", 7, wait=LONGEST)
            wait_until(lambda: line() == [("other",)])
    finally:
        gc.enable()
        signal.signal(signal.SIGUSR1, before)


@in_both_runtimes
@in_loop
async def test_a_closed_session_still_connects_for_its_releases(connect, awaits, database):
    async with session_of(connect, awaits, lease=300) as session:
        await do(session.acquire("bank", 7))
        connect.error = RuntimeError("no token")
        terminate_others(database)
    assert leases(database) == [("7",)]
    connect.error = None
    await until(lambda: not leases(database))


@only("postgresql")
def test_a_release_is_repeated_after_any_error(place, database, awaits, proxy, events):
    with fencedb.Session(lambda: psycopg.connect(proxy.dsn), lease=300) as session:
        owner = session.acquire("bank", 7)
        proxy.obey("fail 53100 No space left on device at fence_release")
        owner.release()
        proxy.obey("admit")
        wait_until(lambda: events("outage-ended"))
        assert leases(database) == []
    assert [(one["event"], one.get("code")) for one in events()] == [
        ("outage", "53100"), ("outage-ended", None)]


@only("postgresql")
@pytest.mark.parametrize("lease, ending", [(300, "released"), (2, "not-released")])
def test_a_release_is_logged_when_its_result_is_known(place, awaits, proxy, events, lease, ending):
    def work(owner):
        proxy.obey("fail 53100 No space left on device at fence_release")

    fencedb.lead(lambda: psycopg.connect(proxy.dsn), "bank", 7, work, lease=lease)
    assert not events("released")
    if ending == "released":
        proxy.obey("admit")
    one = wait_until(lambda: events(ending))[0]
    assert (one["namespace"], one["key"], "epoch" in one) == ("bank", "7", True)
    if ending == "not-released":
        assert one["level"] == "WARNING" and one["message"].endswith(": No space left on device")


@only("postgresql")
@in_loop
async def test_a_wait_logs_a_revoked_right_and_says_why_it_gives_up(awaits, database, proxy, events,
                                                                    monkeypatch):
    monkeypatch.setattr(fencedb._connection.dial, "refusal_limit", lambda lease: 0.5)
    monkeypatch.setattr(fencedb._lease.campaign, "LONG_WAIT", 0)
    database.rows("SELECT fence_campaign('bank', '7', ?, 600000, 'other')", OTHER)
    async with session_of(lambda: psycopg.connect(proxy.dsn), awaits) as session:
        waiting = asyncio.create_task(aside(awaits, session.acquire, "bank", 7))
        await until(lambda: events("waiting"))
        proxy.obey("fail 42501 permission denied at fence_campaign")
        await until(lambda: any(one.get("code") == "42501" for one in events("outage")))
        proxy.obey("refuse 28P01 password authentication failed")
        proxy.obey("cut")
        with pytest.raises(fencedb.ConnectionLost, match="authentication failed.*; giving up,"
                           " because logins have been refused for ten leases$") as raised:
            await waiting
        proxy.obey("admit")
    assert isinstance(raised.value.__cause__, psycopg.OperationalError)


@only("postgresql")
@pytest.mark.parametrize("wrapped", [False, True])
def test_no_advice_to_set_a_timeout_that_is_set(place, place_server, database, awaits, wrapped,
                                                short_deadline):
    with SilentHost(place_server) as host:
        connect = functools.partial(psycopg.connect, place[1], host=host.host, port=host.port,
                                    connect_timeout=20)
        with fencedb.Session((lambda: connect()) if wrapped else connect) as session:
            session.locate("bank", 1, 7)
            terminate_others(database)
            host.drop()
            with pytest.raises(fencedb.ConnectionLost, match="within 2 s$"):
                session.locate("bank", 1, 7)
