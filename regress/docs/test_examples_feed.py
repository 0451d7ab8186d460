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
from docs.feed_workers import RECIPE, Projector, Rebuilder, Writer, orders, store_of
from docs.recipes import PAGE, behind_router, finish, set_up
from databases import answer
from places import AND_SQL_EDITION, Place
from pgserver import Server
from program import LONGEST, wait_until
from replica import Replica
from sql_edition import SqlServer
from workers import Crew, crash, freeze, kill

pytestmark = pytest.mark.expects_in_log("fence terminated process")
long = pytest.mark.long
GUIDE = variant.TOP / "docs/guide/feed.md"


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


def run_among(faults, place, folder, rebuilders=0):
    """Returns the logs and the projection."""
    roles = [Writer] * 3 + [Projector] * 2 + [Rebuilder] * rebuilders
    with Crew(place, folder, roles, faults) as crew:
        def has_met_all():
            return (len(crew.notes("added")) > 100 and crew.notes("rolled back")
                    and len(crew.notes("rebuilt")) >= 5 * rebuilders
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


class Shop:
    """The recipe on one of the three implementations, with a connection for each of its roles."""

    def __init__(self, connect, place, variables):
        self.connect, self.place, self.variables = connect, place, variables
        self.writer = orders.Store(connect("shop"))
        self.projector = orders.Store(connect("projector"))

    def add(self, *events):
        assert all(self.writer.add(*event.split()) for event in events)

    def add_without_the_feed(self, order, names, **members):
        with self.writer.transaction():
            owner = self.writer.lock("orders", order)
            for idx, name in enumerate(names, owner.pop("idx")):
                event = json.dumps({"order": order, "idx": idx, "name": name, **members}).encode()
                self.writer.run(orders.APPEND, **owner, idx=idx, event=event)

    def trim(self, through):
        with self.projector.transaction():
            self.projector.run("SELECT fence.fenced_drop_prefix('feeds', 'orders', %(epoch)s,"
                               " %(writer)s, %(through)s)", through=through,
                               **self.projector.lock("feeds", "orders"))

    def catch_up(self):
        return catch_up(self.projector.connection)


@pytest.fixture(name="shop", params=["extension", "sql", "sqlite"])
def shop_on_each_implementation(request, file):
    with contextlib.ExitStack() as stack:
        if request.param == "sqlite":
            yield Shop(lambda _: stack.enter_context(opened(file)),
                       ("sqlite", file, variant.extension()),
                       {"SQLITE": file, "FENCE_EXTENSION": variant.extension()})
        else:
            kind = SqlServer if request.param == "sql" else Server
            server = stack.enter_context(set_up(kind, RECIPE))
            yield Shop(lambda role: stack.enter_context(server.connect(user=role)),
                       place_of(server), {**server.variables(), "PGUSER": "projector"})


def rebuild(shop, start, *options):
    return finish(start(sys.executable, *options, RECIPE / "orders.py", "rebuild",
                        environment=shop.variables))


@long
@pytest.mark.parametrize("through", [1, 2], ids=["to the cursor", "wholly"])
def test_a_rebuild_after_a_trim_applies_each_event_once(shop, start, through):
    shop.add("a created", "a paid")
    shop.catch_up()
    shop.trim(through)
    rebuild(shop, start)
    assert shop.catch_up() == {"a": "created paid"}
    shop.add("a sent")  # On PostgreSQL, it is still unsent during the rebuild.
    rebuild(shop, start)
    assert shop.catch_up() == {"a": "created paid sent"}
    shop.add("a back")
    assert shop.catch_up() == {"a": "created paid sent back"}


@long
def test_a_cursor_whose_idx_is_reset_reads_an_untrimmed_feed_again(file):
    with opened(file) as db:
        (store := orders.Store(db)).add("a", "created")
        catch_up(db)
        with store.transaction():
            store.lock("projections", "summary")
            store.run("DELETE FROM summary")
            store.run("UPDATE summary_cursor SET idx = 0")
        assert catch_up(db) == {"a": "created"}


@long
def test_a_rebuild_finds_the_events_that_are_older_than_the_feed(shop, start):
    shop.add_without_the_feed("a", ["created", "paid"])
    shop.add_without_the_feed("b", ["created"])
    rebuild(shop, start)
    assert shop.catch_up() == {"a": "created paid", "b": "created"}
    shop.add("a sent")
    assert shop.catch_up() == {"a": "created paid sent", "b": "created"}


@long
def test_the_projection_equals_the_logs_after_rebuilds_among_writers(shop, tmp_path):
    shop.add_without_the_feed("o-0", ["old"])
    logs, projection = run_among({}, shop.place, tmp_path, rebuilders=1)
    assert projection == logs


@long
def test_writers_and_the_feed_go_on_before_each_statement_of_a_rebuild(recipe_server):
    with (recipe_server.connect(user="projector") as db,
          recipe_server.connect(user="projector") as other):
        names = []

        def go_on(_):
            other.execute("SELECT advance_feed()")
            if len(names) < 20:
                names.append(str(len(names)))
                add(recipe_server, f"a {names[-1]}")

        store_of(db, before=go_on).rebuild()
        assert catch_up(db) == {"a": " ".join(names)}


@long
def test_a_rebuild_reads_a_backlog_once_although_the_statistics_miss_it(recipe_server):
    recipe_server.sql("VACUUM ANALYZE")
    add(recipe_server, "a created", "a paid")
    with recipe_server.connect(user="projector") as db:
        plan = db.execute("EXPLAIN" + orders.HISTORY.format(orders.NOT_UNSENT)).fetchall()
    plan = "\n".join(line for line, in plan)
    assert re.search(r"(Hash|Merge) Cond: .*payload", plan), plan


@long
def test_a_rebuild_without_the_readers_grant_changes_nothing(recipe_server):
    add(recipe_server, "a created")
    recipe_server.sql("SELECT fence.fence_revoke_reader('projector')")
    with recipe_server.connect(user="projector") as db:
        catch_up(db)
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            orders.Store(db).rebuild()
        assert catch_up(db) == {"a": "created"}


@long
def test_the_memory_of_a_rebuild_does_not_grow_with_the_events(shop, start):
    measure = ("import runpy, sys; del sys.argv[0]; runpy.run_path(sys.argv[0], None, '__main__');"
               " print(open('/proc/self/status').read().split('VmHWM:')[1].split()[0])")
    kilobytes = []
    for numbers in range(3), range(3, 30):
        for number in numbers:
            shop.add_without_the_feed(f"o-{number}", ["e"] * 100, note="x" * 10_000)
        kilobytes.append(int(rebuild(shop, start, "-c", measure)))
    assert shop.catch_up() == {f"o-{number}": " ".join("e" * 100) for number in range(30)}
    assert kilobytes[1] - kilobytes[0] < 9000, "the further events take 27,000 kB"


@long
def test_only_a_cursor_that_was_read_under_the_lock_asks_for_a_rebuild(shop):
    def let_another_go_on(sql):
        if "oplog_read" in sql and not others:
            others.append(shop.catch_up())
            shop.trim(1)

    others = []
    shop.add("a created", "a paid")
    assert not store_of(shop.connect("projector"), before=let_another_go_on).project()
    assert others == [{"a": "created paid"}]
    shop.add("a sent")
    assert shop.catch_up() == {"a": "created paid sent"}

    shop.trim(3)
    with pytest.raises(LookupError, match="rebuild the projection"):
        shop.catch_up()


@long
def test_behind_a_router_each_event_is_added_and_applied_once(recipe_server):
    add(recipe_server, "a created")
    recipe_server.sql("SELECT advance_feed()")
    with (behind_router(recipe_server) as router,
          recipe_server.connect(user="projector", port=router.port) as db):
        assert add(recipe_server, "a paid", "a paid", port=router.port) == [True, False]
        store = orders.Store(db)
        assert [store.project(), store.project()] == [True, False]
        assert recipe_server.sql("SELECT events FROM summary") == "created paid"
        store.rebuild()
        assert recipe_server.sql("SELECT events FROM summary") == "created paid"


@long
def test_the_pages_query_counts_the_events_behind_one_that_cannot_be_applied(recipe_server, start):
    backlog, = re.findall(r"```pgsql\n(.*?)```", PAGE.read_text(), re.S)
    with (recipe_server.connect(user="shop") as shop,
          recipe_server.connect(user="projector") as db):
        def waiting():
            return db.execute(backlog).fetchone()[0]

        assert waiting() == 0
        orders.Store(shop).add("a", None)
        assert waiting() == 1
        projector = start(sys.executable, RECIPE / "orders.py", "project",
                          environment={**recipe_server.variables(), "PGUSER": "projector"})
        wait_until(lambda: projector.said().count("trying again") >= 2)
        add(recipe_server, "b created")
        assert waiting() == 2 and recipe_server.sql("SELECT count(*) FROM summary") == "0"
