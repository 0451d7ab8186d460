"""What only Django's hook has to get right."""
import asyncio
import functools
import io
import threading
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from client.current_owner.stage import EXPECTED_IN_LOG
from client.python.either import fencedb, in_loop, terminate_others
from client.python.hooked import django_with
from places import NOT_ON_SQLITE
from program import LONGEST, wait_until

pytestmark = [pytest.mark.also_oldest, NOT_ON_SQLITE, EXPECTED_IN_LOG]
refused = functools.partial(pytest.raises, fencedb.Refused)


def ask(text, alias="default"):
    from django.db import connections
    with connections[alias].cursor() as cursor:
        cursor.execute(text)
        return cursor.description and cursor.fetchone()[0]


def write(n, alias="default"):
    ask(f"INSERT INTO note VALUES ({n})", alias)


@pytest.fixture(name="db")
def hooked_django(place, stage):
    with django_with(place[1], aliases=("default", "other")) as db:
        yield db


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
@pytest.mark.parametrize("debug", [False, True])
def test_every_way_of_a_cursor_is_fenced(place, stage, session, driver, debug):
    def copy(n):
        with cursor.copy("COPY note FROM STDIN") as rows:
            rows.write_row([n])

    def iterate(n):
        with db.connection.chunked_cursor() as named:
            named.execute("SELECT add_note(%s)", [n])
            assert named.fetchall() == [(n,)]

    ways = [lambda n: cursor.callproc("add_note", [n]), iterate,
            lambda n: cursor.executemany("INSERT INTO note VALUES (%s)", [[n]])]
    ways += ([copy, lambda n: list(cursor.stream(f"SELECT add_note({n})"))] if driver == "psycopg"
             else [lambda n: cursor.copy_expert("COPY note FROM STDIN", io.StringIO(str(n))),
                   lambda n: cursor.copy_from(io.StringIO(str(n)), "note")])
    with django_with(place[1], driver) as db:
        db.connection.force_debug_cursor = debug
        cursor = db.connection.cursor()
        assert hasattr(cursor, "copy") != hasattr(cursor, "copy_expert")
        for n, way in enumerate(ways):
            with refused(), session.acquire("app", n):
                way(n)
                stage.depose(n)
                way(n + 100)
        assert db.connection.execute_wrappers == []
        assert bool(db.connection.queries) == debug and "fence" not in str(db.connection.queries)
    stage.stored("0 1 2 3 4")


def test_one_alias_is_hooked_in_every_thread(db, stage, session):
    with ThreadPoolExecutor(1) as thread:
        with refused(match="went to successor at epoch 2"), session.acquire("app", "a"):
            stage.take_over("a")
            write(1, "other")
            thread.submit(write, 2).result()  # it has lost its context
            thread.submit(fencedb.carry(write), 3).result()
        thread.submit(db.connections.close_all).result()
    stage.stored("1 2")


def test_an_autocommit_statement_keeps_its_isolation_level(place, stage, session):
    level = "SELECT current_setting('transaction_isolation')"
    with django_with(place[1], isolation_level=psycopg.IsolationLevel.SERIALIZABLE) as db:
        usual = ask(level)
        with session.acquire("app", "a"):
            assert ask(level) == usual == "read committed"
            with db.transaction.atomic():
                assert ask(level) == "serializable"


def test_a_receiver_of_a_new_connection_is_fenced_on_it(db, stage, session):
    def receiver(**_):
        write(next(numbers))

    numbers = iter(range(1, 9))
    db.backends.signals.connection_created.connect(receiver)
    try:
        with refused(), session.acquire("app", "a"):
            for _ in range(2):
                ask("SELECT 1")
                db.connection.close()
            stage.depose("a")
            ask("SELECT 1")
        ask("SELECT 1")
    finally:
        db.backends.signals.connection_created.disconnect(receiver)
    stage.stored("1 2 4")


def test_a_view_under_atomic_requests_queues_its_task_on_commit(db, stage, session):
    from django.http import HttpResponse
    from django.test import Client, override_settings
    from django.urls import path

    @session.owning("app", "a")
    def view(request):
        write(1)
        db.transaction.on_commit(lambda: write(2))
        db.transaction.on_commit(functools.partial(session.owning("app", "a")(write), 3))
        return HttpResponse()

    db.connection.settings_dict["ATOMIC_REQUESTS"] = True
    with override_settings(ROOT_URLCONF=(path("", view),)):
        assert Client().get("/").status_code == 200
    stage.stored("1 2 3")
    stage.free("a")


def test_a_late_callback_that_can_overwrite_the_successor_is_logged(db, stage, session, caplog):
    def warnings(namespace, callback, is_late=True):
        for _ in range(2):
            with db.transaction.atomic() if is_late else fencedb.unfenced():
                with session.acquire(namespace, "a"), db.transaction.atomic():
                    db.transaction.on_commit(callback)
        ask("DELETE FROM note")
        return sum(f"namespace '{namespace}'" in message for message in caplog.messages)

    fencedb._logger.told.clear()
    update = functools.partial(ask, "/* late */ update note SET n = 0")
    for silent in (lambda: ask("INSERT INTO note VALUES (1) ON CONFLICT DO NOTHING"),
                   lambda: ask("SELECT count(*) FROM (SELECT FROM note FOR UPDATE) AS locked"),
                   fencedb.unfenced()(update), session.owning("app", "a")(update)):
        assert warnings("app", silent) == 0
    assert [warnings("app", update, is_late=False), warnings("update", update),
            warnings("delete", lambda: ask("WITH one AS (SELECT) DELETE FROM note")),
            warnings("merge", lambda: ask("SET lock_timeout = 0; MERGE INTO note USING (SELECT)"
                                          " AS one ON true WHEN MATCHED THEN DELETE"))
            ] == [0, 1, 1, 1]


def test_an_enclosing_block_fences_a_late_callback(db, stage, session):
    with refused(match="ZF003"), session.acquire("app", "outer"):
        with db.transaction.atomic(), session.acquire("app", "a"):
            db.transaction.on_commit(lambda: write(1))
            db.transaction.on_commit(lambda: stage.depose("outer"))
            with fencedb.unfenced():
                db.transaction.on_commit(lambda: write(2))
            db.transaction.on_commit(lambda: write(3))
    stage.stored("1 2")


def test_a_late_callback_needs_unfenced_if_an_owner_is_required(db, stage, session, caplog):
    def late_callback():
        write(1)

    fencedb.follow_owner(db.connection, require_owner=True)
    with db.transaction.atomic(), session.acquire("app", "a"):
        db.transaction.on_commit(late_callback, robust=True)
        db.transaction.on_commit(fencedb.unfenced()(lambda: write(2)))
        with fencedb.unfenced():
            db.transaction.on_commit(lambda: write(3))
    assert "late_callback in on_commit" in caplog.text and "no owner is current" in caplog.text
    stage.stored("2 3")


def test_a_callback_is_no_way_around_a_refusal(db, stage, session):
    with session.acquire("app", "a"):
        outliving = fencedb.carry(db.transaction.on_commit)
    with refused(match="has ended"), db.transaction.atomic():
        outliving(lambda: write(1))
    with refused(match="ZF003"), db.transaction.atomic():
        with refused(), session.acquire("app", "a") as owner:
            db.transaction.on_commit(lambda: write(2))
            stage.depose("a")
            owner.append("refused")
    stage.stored("")


def test_a_refused_commit_drops_its_callbacks(db, stage, session):
    called = []
    with refused(), session.acquire("app", "a"):
        with db.transaction.atomic():
            db.transaction.on_commit(lambda: write(4))
        with db.transaction.atomic():
            db.transaction.on_commit(lambda: called.append("after a refused COMMIT"))
            write(5)
            stage.depose("a")
    with db.transaction.atomic():
        write(6)
    assert called == []
    stage.stored("4 6")


def test_a_test_case_checks_the_key_and_releases_it_at_once(db, stage, session):
    from django.test import TestCase
    atomics = TestCase._enter_atomics()
    for n in 1, 2:
        with session.acquire("app", "a", wait=0), db.transaction.atomic():
            write(n)
    with refused(), session.acquire("app", "a", wait=0):
        stage.depose("a")
        write(3)
    assert ask("SELECT sum(n) FROM note") == 3
    TestCase._rollback_atomics(atomics)


def test_finish_and_assert_on_work_on_a_hooked_connection(db, stage, session):
    for commits in False, True:
        with db.transaction.atomic():
            with session.once("app", "a", 1, wait=0) as owner:
                ask("SELECT 1")
                owner.finish(db.connection)
            db.transaction.set_rollback(not commits)
        assert stage.is_done("a") == commits
        stage.free("a")


@in_loop
async def test_a_refusal_in_sync_to_async_wakes_the_loop(db, place, stage):
    from asgiref.sync import sync_to_async
    asyncio.get_running_loop().set_debug(True)  # it then rejects a call from another thread
    connect = functools.partial(psycopg.AsyncConnection.connect, place[1])
    with refused(match="ZF003"):
        async with fencedb.AsyncOwner(connect, "app", "a", lease=300) as owner:
            waiting = asyncio.create_task(owner.wait_for_loss())
            await sync_to_async(write)(1)
            stage.depose("a")
            await sync_to_async(write)(2)
    assert (await waiting).code == "ZF003"
    await sync_to_async(db.connections.close_all)()
    stage.stored("1")


@pytest.mark.parametrize("pooled", [False, True])
def test_a_handle_replaces_a_broken_connection(place, stage, database, pooled):
    import django

    def work(owner, tick):
        with fencedb.unfenced():  # so that the hook does not close it
            write(owner.epoch)
            if not broke.is_set():
                broke.set()
                terminate_others(database)
                write(0)
        ran_again.set()

    broke, ran_again = threading.Event(), threading.Event()
    options = {"pool": {"min_size": 1}} if pooled and django.VERSION >= (5, 1) else {}
    with django_with(place[1], **options) as db:
        with fencedb.Session(lambda: psycopg.connect(place[1])) as session:
            with session.every("app", "a", "1000d", work):
                assert ran_again.wait(LONGEST)
        if options:
            wait_until(lambda: db.connection.pool.get_stats()["pool_available"]
                       == db.connection.pool.get_stats()["pool_size"])
            db.connection.close_pool()
    stage.done("a")


def test_an_unsupported_django_is_an_error_of_setup(db, monkeypatch):
    on_sqlite = db.ConnectionHandler({"default": {"ENGINE": "django.db.backends.sqlite3"}})
    with pytest.raises(fencedb.SetupError, match="needs PostgreSQL.*sqlite3"):
        fencedb.follow_owner(on_sqlite["default"])
    monkeypatch.delattr(db.backends.utils.CursorWrapper, "_execute")
    with pytest.raises(fencedb.SetupError, match="Django .* lacks _execute"):
        fencedb.follow_owner(db.connection)
