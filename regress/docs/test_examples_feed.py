"""examples/recipes/feed: each committed event changes the projection once, in its key's order."""
import contextlib
import json
import os
import re
import shutil
import sys

import log_file
import psycopg
import pytest
import variant
from copies import dump, load
from docs.feed_workers import RECIPE, Projector, Writer, orders, store_of
from databases import answer
from places import AND_SQL_EDITION, Place
from program import LONGEST, wait_until
from replica import Replica
from workers import Crew, crash, freeze, kill

pytestmark = pytest.mark.expects_in_log("fence terminated process")
long = pytest.mark.long
GUIDE = variant.TOP / "docs/guide/oplog.md"


def opened(file):
    return contextlib.closing(log_file.connect(file, variant.extension(), busy_ms=30_000))


@pytest.fixture(name="file")
def sqlite_file(tmp_path):
    with opened(path := str(tmp_path / "orders.db")) as db:
        db.executescript((RECIPE / "setup-sqlite.sql").read_text())
    return path


def add(server, *events, **address):
    with server.connect(user="shop", **address) as db:
        return [orders.Store(db).add(*event.split()) for event in events]


def catch_up(connection):
    """Returns the projection."""
    store = orders.Store(connection)
    while store.project():
        pass
    return dict(connection.execute("SELECT * FROM summary").fetchall())


def run_among(faults, place, folder):
    """Returns the logs and the projection."""
    with Crew(place, folder, [Writer] * 3 + [Projector] * 2, faults) as crew:
        def has_met_all():
            return (len(crew.notes("added")) > 100 and crew.notes("rolled back")
                    and len(crew.injected) == len(faults))

        crew.run(float(os.environ.get("STRESS_SECONDS", "2")), has_met_all)
        assert has_met_all() and crew.notes("unexpected") == []
        logs = {}
        for key, event in crew.ask("SELECT key, payload FROM oplog_entries"
                                   " WHERE namespace = 'orders' ORDER BY key, idx"):
            logs.setdefault(key, []).append(json.loads(event)["name"])
        assert all(name in logs[key] for key, name in (one.facts for one in crew.notes("added")))
        with contextlib.closing(Projector(place, folder, 0, set()).open()) as db:
            return logs, {key: events.split() for key, events in catch_up(db.connection).items()}


def place_of(server):
    (place := Place(("postgresql", server.dsn()))).server = server
    return place


@long(but="sql")
def test_the_projection_equals_the_logs_after_faults(recipe_server, tmp_path):
    logs, projection = run_among({freeze: 0.3, kill: 0.9, crash: 1.7}, place_of(recipe_server),
                                 tmp_path)
    assert projection == logs


@long
def test_so_it_does_on_sqlite(file, tmp_path):
    logs, projection = run_among({freeze: 0.3, kill: 0.9}, ("sqlite", file, variant.extension()),
                                 tmp_path)
    assert projection == logs


@long("mutants")
def test_a_cursor_by_id_skips_events(recipe_server, tmp_path):
    source = recipe_server.sql("SELECT pg_get_functiondef('advance_feed'::regproc)")
    source = source.replace("unsent ORDER", "unsent, moved WHERE id > last_value ORDER")
    source = source.replace("RETURNING id,", "RETURNING setval('moved', id), id,")
    recipe_server.sql(f"CREATE SEQUENCE moved MINVALUE 0; GRANT ALL ON moved TO public; {source}")
    logs, projection = run_among({}, place_of(recipe_server), tmp_path)
    assert projection and projection != logs


@long
def test_the_commands_add_and_project_through_a_restart(recipe_server, start):
    def run(role, *words):
        return start(sys.executable, RECIPE / "orders.py", *words,
                     environment={**recipe_server.variables(), "PGUSER": role})

    def adds(event):
        (program := run("shop", "add", "it's 100%", event)).process.wait(LONGEST)
        return program.said()

    run("projector", "project")
    assert [adds("created"), adds("created")] == ["added\n", "already there\n"]
    wait_until(lambda: recipe_server.sql("SELECT events FROM summary") == "created")
    recipe_server.restart("immediate")
    assert adds("paid") == "added\n"
    wait_until(lambda: recipe_server.sql("SELECT events FROM summary") == "created paid")


@long
def test_the_commands_run_on_sqlite(file, start):
    variables = {"SQLITE": file, "FENCE_EXTENSION": variant.extension()}
    for words in ["project"], ["add", "o-1", "created"]:
        start(sys.executable, RECIPE / "orders.py", *words, environment=variables)
    with opened(file) as db:
        wait_until(lambda: db.execute("SELECT * FROM summary").fetchall() == [("o-1", "created")])


@long
def test_a_paused_writer_or_projector_stops_no_other(recipe_server):
    with (recipe_server.connect(user="shop") as writer,
          recipe_server.connect(user="projector") as paused,
          recipe_server.connect(user="projector") as other):
        def while_the_writer_is_paused():
            add(recipe_server, "b created")
            with pytest.raises(psycopg.OperationalError):
                store_of(paused, while_both_are_paused).project()

        def while_both_are_paused():
            add(recipe_server, "b paid")
            assert catch_up(other) == {"b": "created paid"}

        assert store_of(writer, while_the_writer_is_paused).add("a", "created")
        assert catch_up(other) == {"a": "created", "b": "created paid"}


def cursor_after(connection):
    """That of a reader which keeps it outside the database, and has read everything."""
    catch_up(connection)
    return orders.Store(connection).read_after(0, None, 100)[-1][:2]


def notices(connection, cursor):
    catch_up(connection)
    with pytest.raises(LookupError, match="rebuild the projection"):
        orders.Store(connection).read_after(*cursor, 100)


@long
def test_a_reader_that_was_ahead_notices_a_promotion_and_a_restore(recipe_server):
    server = recipe_server
    with server.connect(user="projector") as db:
        add(server, "a created")
        behind = cursor_after(db)
        standby, saved = Replica(server, "standby", 5433), dump(server, "fence")
        add(server, "a lost")
        ahead = cursor_after(db)
    server.sql("CREATE DATABASE restored")
    load(server, saved, "restored")
    server.sql("SELECT fence.fence_adopt()", "restored")
    (standby.folder / "postgresql.auto.conf").write_text("restore_command = false")  # no primary
    standby.start()
    try:
        standby.promote()
        for address in {"port": standby.port}, {"dbname": "restored"}:
            with server.connect(user="projector", **address) as db:
                notices(db, ahead)
                add(server, "a paid", "a sent", **address)
                notices(db, ahead)
                assert len(orders.Store(db).read_after(*behind, 100)) == 2
    finally:
        standby.stop()


@long
def test_a_reader_notices_a_restored_file(file):
    with opened(file) as db:
        db.execute("VACUUM INTO ?", [f"{file}.saved"])
        orders.Store(db).add("a", "lost")
        ahead = cursor_after(db)
    shutil.move(f"{file}.saved", file)
    with opened(file) as db:
        owner = ["feeds", "orders", 1000, "1" * 32]
        db.execute("SELECT oplog_metadata_upsert(?, ?, ?, ?)", owner)  # as the restore's steps say
        orders.Store(db).add("a", "paid")
        notices(db, ahead)


@long
def test_the_guides_statements_resend_and_trim(recipe_server):
    append, trim = re.findall(r"```pgsql\n(.*?)```", GUIDE.read_text(), re.S)
    event = json.dumps({"order": "a", "name": "sent"})
    add(recipe_server, "a created")
    with (recipe_server.connect(user="shop") as shop,
          recipe_server.connect(user="projector") as db):
        owner = shop.execute("SELECT fence.fence_acquire('orders', 'a')").fetchone()[0]
        shop.execute(f"PREPARE append AS {append}")
        for _ in range(2):
            shop.execute(f"EXECUTE append('orders', 'a', {owner['epoch']}, '{owner['writer']}',"
                         f" '{{2}}', ARRAY['{event}'::bytea], 1)")
        assert db.execute(trim).fetchone() == (0,)
        assert catch_up(db) == {"a": "created sent"}
        assert db.execute(trim).fetchone() == (1,)
        add(recipe_server, "b created")
        assert catch_up(db) == {"a": "created sent", "b": "created"}
        notices(db, (0, None))


@long
def test_no_batch_blocks_the_feed(recipe_server):
    append = """INSERT INTO unsent(payloads) SELECT %(events)s::bytea[]
        FROM jsonb_to_record(fence.fence_lock('orders', 'k')) AS (epoch int, writer text, last int)
        WHERE fence.fenced_append_many('orders', 'k', epoch, writer,
          ARRAY(SELECT coalesce(last, 0) + generate_series(1, cardinality(%(events)s::bytea[]))),
          %(events)s) > 0"""
    largest = [b"x" * 999_976]
    with (recipe_server.connect(user="shop") as shop,
          recipe_server.connect(user="projector") as db):
        for events in None, [None], [b"", None], [b"x" * 999_977], [b""] * 1001, [[b""], [b""]]:
            with pytest.raises(psycopg.DatabaseError):
                shop.execute(append, {"events": events})
        for events in [], [b""] * 1000, *[largest] * 100:
            shop.execute(append, {"events": events})
        assert [db.execute("SELECT advance_feed()").fetchone()[0] for _ in range(3)] == [1099, 1, 0]
    assert recipe_server.sql("SELECT DISTINCT length FROM fence.oplog_status") == "1100"


@long
@AND_SQL_EDITION
def test_a_log_is_anonymized_in_one_transaction(database):
    def append(name):
        owner = answer(database, "SELECT fence_acquire('n', 'k')")
        database.call("fenced_append_text", "n", "k", int(owner["epoch"]), owner["writer"], 1, name)
        return int(owner["epoch"]), owner["writer"]

    owner = append("Ada")
    database.rows("BEGIN")
    database.call("fenced_delete", "n", "k", *owner)
    append("nobody")
    database.rows("COMMIT")
    assert database.rows("SELECT payload FROM oplog_read('n', 'k')") == [(b"nobody",)]
