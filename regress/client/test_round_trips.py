"""Python and Node send BEGIN with the assertion, and their last check with COMMIT: how many
round trips that leaves, and that no failure passes for a success, on any route."""
import asyncio
import contextlib
import functools
import os
import re
import sys
import uuid

import psycopg
import pytest
import variant
from client.python.either import connector, do, fencedb, in_loop, inside, on_postgresql
from client.scenes.scene_stage import stage_on
from commands import succeed
from node_modules import node_path
from pgserver import Server
from places import NOT_ON_SQLITE
from pooler import Pooler
from program import wait_until
from router import Router
from sql_edition import SqlServer
from templates import new_database

sys.path.append(str(variant.TOP / "bench"))
from parts import trips  # noqa: E402

ROUTES = pytest.mark.parametrize("route", ["direct", "pgbouncer", "pgpool"])


@NOT_ON_SQLITE
@pytest.mark.parametrize("client", ["python", "asyncio", "node"])
def test_the_round_trips_of_transactions(place, database, engine, client):
    if client == "node":
        node_path(or_only_pg=True)
    database.rows(trips.TABLE)

    found = trips.count(trips.programs(variant.built(""))[client], place[1])

    # The SQL edition cannot refuse an assertion outside a transaction block.
    assertion = 2 if (client, engine) == ("node", "sql") else 1
    assert [found[call] for call in ("bare_transaction", "transaction", "asserted")] == [
        3, 3, 3 + assertion]
    assert database.rows("SELECT count(*) FROM trip") == [(4 * trips.ROUNDS,)]


@pytest.mark.parametrize("framework, engine", [
    *((name, "postgresql") for name in (*trips.FRAMEWORKS, "node")), ("django", "sql"),
    ("node", "sql")])
def test_the_round_trips_with_the_hook_are_those_of_the_manual(place, database, framework):
    database.rows(trips.TABLE)
    page = (variant.TOP / "bench/README.md").read_text(encoding="utf-8")

    found = trips.count(trips.hooked_programs(variant.built(""))[framework], place[1],
                        trips.HOOKED_CALLS)

    column = {"django": 1, "sqlalchemy": 1, "psycopg_pool": 2, "node": 2, "asyncpg": 3}[framework]
    assert found == {call: int(re.search(rf"\| {text}" + r" \| (\d+)" * 3, page)[column])
                     for call, text in trips.HOOKED_CALLS.items()}


@pytest.fixture(name="servers", scope="module")
def servers_with_routes():
    """For an engine: its server, and the addresses that lead to it."""
    with contextlib.ExitStack() as started:
        @functools.cache
        def servers(engine):
            server = started.enter_context((SqlServer if engine == "sql" else Server)())
            pooler = started.enter_context(Pooler(server, connections=2))
            router = functools.cache(lambda: started.enter_context(Router(server)))

            def through_pgpool():
                # It connects to the standby too, and fails if that lacks the new database.
                router().standby.catch_up()
                return server.folder, router().port

            return server, {"direct": lambda: (server.folder, server.port),
                            "pgbouncer": lambda: (pooler.folder, pooler.port),
                            "pgpool": through_pgpool}

        yield servers


@pytest.fixture(name="stage")
def stage_with_route(servers, engine, route, start):
    """`stage.route` is the address for owners. A text of `plain` must be a number at the commit."""
    server, routes = servers(engine)
    with new_database(server) as name, stage_on(server, None, start, name) as stage:
        for statement in (
                "CREATE TABLE note(key text NOT NULL, text text)",
                """SELECT fence_protect('note', 'app', '["key"]')""",
                "CREATE TABLE plain(text text)",
                "CREATE FUNCTION as_number() RETURNS trigger LANGUAGE plpgsql"
                " AS 'BEGIN PERFORM NEW.text::int; RETURN NULL; END'",
                "CREATE CONSTRAINT TRIGGER late AFTER INSERT ON plain INITIALLY DEFERRED"
                " FOR EACH ROW EXECUTE FUNCTION as_number()"):
            stage.database.rows(statement)
        stage.route = dict(zip(["host", "port"], map(str, routes[route]())))
        yield stage


@pytest.mark.long(but="postgresql")
@ROUTES
@NOT_ON_SQLITE
def test_node_takes_no_failure_for_a_success(stage, route):
    variables = {f"PG{name.upper()}".replace("DBNAME", "DATABASE"): value
                 for name, value in stage.address.items()}
    variables |= {"ROUTE": route, "ROUTE_HOST": stage.route["host"],
                  "ROUTE_PORT": stage.route["port"]}

    succeed("timeout", "120", "node", variant.TOP / "regress/client/node/pairs.js",
            env={**os.environ, "NODE_PATH": node_path(or_only_pg=True), **variables})


def session_on(stage, awaits, **address):
    kind = fencedb.AsyncSession if awaits else fencedb.Session
    connect = functools.partial(connector(stage.place, awaits), stage.place[1], **address)
    return inside(kind(connect, lease=3600))


async def write(owner, text):
    async with inside(owner.transaction()) as db:
        await do(db.execute("INSERT INTO note VALUES (%s, %s)", [owner.key, text]))


@ROUTES
@on_postgresql
@in_loop
async def test_a_refused_assertion_leaves_the_connection_fit_for_use(stage, awaits):
    async with session_on(stage, awaits, **stage.route) as session:
        async with inside(session.acquire("app", "a")) as owner:
            stage.one("SELECT oplog_metadata_upsert('app', 'a', 9, ?)", str(uuid.uuid4()))
            with pytest.raises(fencedb.Refused, match="^ZF001") as refused:
                async with inside(owner.transaction()):
                    pytest.fail("the block has run")
            assert owner.loss is refused.value and not refused.value.in_doubt
        backends = stage.backends()
        async with inside(session.acquire("app", "b")) as owner:
            await write(owner, "kept")
        assert backends <= stage.backends()
    assert stage.database.rows("TABLE note") == [("b", "kept")]


@ROUTES
@on_postgresql
@pytest.mark.expects_in_log("there is no transaction in progress")  # pgpool-II has rolled back
@in_loop
async def test_python_takes_no_failure_for_a_success(stage, awaits):
    async with session_on(stage, awaits, **stage.route) as session:
        async with inside(session.acquire("app", "a")) as owner:
            for ending in "ROLLBACK AND CHAIN", "COMMIT AND CHAIN":
                with pytest.raises(fencedb.FenceError, match="already ended"):
                    async with inside(owner.transaction()) as db:
                        await do(db.execute(ending))
                        await do(db.execute("INSERT INTO plain VALUES ('1')"))
            await write(owner, "kept")
            with pytest.raises(psycopg.errors.InvalidTextRepresentation):  # the check's own code
                async with inside(owner.transaction()) as db:
                    await do(db.execute("INSERT INTO plain VALUES ('late')"))
    assert stage.database.rows("TABLE plain") == []
    assert stage.database.rows("TABLE note") == [("a", "kept")]


@pytest.mark.parametrize("route", ["direct"])
@on_postgresql
@in_loop
async def test_a_transaction_begins_again_if_its_first_round_trip_is_lost(stage, awaits):
    port, proxy = stage.proxy()
    async with session_on(stage, awaits, port=port) as session:
        async with inside(session.acquire("app", "a")) as owner:
            for order in "cut-before", "cut-after":
                proxy(f"{order} fence_assert")
                await write(owner, order)
                assert proxy("unspent") == 0
            for _ in range(2):
                proxy("cut-after fence_assert")
            with pytest.raises(fencedb.ConnectionLost):
                await write(owner, "lost")
            await write(owner, "last")
    assert stage.database.rows("SELECT text FROM note") == [
        ("cut-before",), ("cut-after",), ("last",)]


@pytest.mark.parametrize("route, engine", [("direct", "postgresql")])
@in_loop
async def test_a_task_that_is_cancelled_in_the_first_round_trip_leaves_nothing_behind(stage):
    port, proxy = stage.proxy()
    async with session_on(stage, True, port=port) as session, session.acquire("app", "a") as owner:
        proxy("hold fence_assert")
        task = asyncio.create_task(write(owner, "cancelled"))
        await asyncio.to_thread(wait_until, lambda: proxy("unspent") == 0)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        proxy("free")
        await write(owner, "kept")
    assert stage.database.rows("SELECT text FROM note") == [("kept",)]


@pytest.mark.parametrize("route, engine", [("direct", "postgresql")])
@pytest.mark.parametrize("client", ["python", "node"])
def test_a_job_is_done_although_its_first_assertion_got_no_reply(stage, client):
    port, proxy = stage.proxy()
    actor = stage.actor(lease=60000, client=client, port=port)
    proxy("cut-after fence_assert")

    assert [actor.ask("job k 7 - 0 own[ insert:o ]") for _ in "12"] == ["ran", "skipped"]
    assert (proxy("unspent"), stage.notes()) == (0, ["7"])
