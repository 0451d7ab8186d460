"""Which errors are transient and which are final, as docs/reference/errors.md lists them."""
import contextlib
import re
import subprocess
import uuid

import pytest
from client.scenes.error_cases import over_tls, server_with_tls
from client.scenes.fleet_stage import NEVER, Fleet, held_by
from client.scenes.scene_stage import (EVERYWHERE, ON_POSTGRESQL, SHORT, STEADY, holds_for, minimal,
                                       plays, stage_on)
from databases import open_database
from pghost import LOOPBACK
from pgserver import USER
from pooler import Pooler
from program import wait_until
from replica import Replica
from sql_edition import APP


def start_two_leaders(stage, **options):
    """Returns the leader and the standby, and a test that neither has returned."""
    leader, standby = (stage.actor(label, SHORT, **options) for label in "ab")
    orders = [leader.send("lead k")]
    wait_until(stage.notes)
    orders.append(standby.send("lead k"))
    wait_until(lambda: "b" in stage.line())
    return [leader, standby], lambda: not any(order.reply() for order in orders)


def both_lead_again(stage, actors):
    """The one that writes next is killed, and the other must then take over."""
    def next_writer():
        before = len(stage.notes("k"))
        return wait_until(lambda: stage.notes("k")[before:], 15)[-1]

    first = next_writer()
    actors["ab".index(first)].program.kill()
    wait_until(lambda: next_writer() != first)


@pytest.mark.long(but="go")
@plays("postgresql", "sql", also={"go_pool"})
@minimal
def test_leaders_come_through_a_second_on_a_standby(client, own, start):
    address = own.folder / ".s.PGSQL.5430"

    def lead_to(port):
        address.unlink(missing_ok=True)
        address.symlink_to(f".s.PGSQL.{port}")

    lead_to(own.port)
    with stage_on(own, client, start) as stage, contextlib.ExitStack() as stack:
        stack.callback(Replica(own, "standby", 5433).start().stop)
        actors, go_on = start_two_leaders(stage, port=5430)
        lead_to(5433)
        own.sql(f"SELECT pg_terminate_backend(unnest(ARRAY{list(stage.backends())}))")
        holds_for(1, go_on)
        lead_to(own.port)  # what has connected to the standby stays connected

        both_lead_again(stage, actors)


@pytest.mark.long(but="python")
@ON_POSTGRESQL
@minimal
def test_a_wait_covers_a_database_that_starts_late(client, own, start):
    with stage_on(own, client, start) as stage:
        own.stop()
    *actors, job = (stage.actor(label, SHORT, late=True) for label in "abc")
    assert [job.ask("once j 1 0"), job.ask("once j 1 300"), job.ask("acquire j -")] == [
        "connection_lost"] * 3
    orders = [*(actor.send("lead k") for actor in actors), job.send("once j 1 60000")]
    holds_for(1, lambda: not any(order.reply() for order in orders))
    own.start()

    assert orders[-1].answer() == "ran"
    with contextlib.closing(open_database(stage.place, administrator=True)) as stage.database:
        wait_until(lambda: len(stage.line()) == 2)
        both_lead_again(stage, actors)


@pytest.mark.long(but="node")
@plays("sql")
@minimal
def test_a_full_server_passes_and_a_wrong_login_is_final(client, own, start):
    rules = own.data / "pg_hba.conf"
    rules.write_text("local all guest scram-sha-256\n" + rules.read_text())
    own.sql("CREATE ROLE guest LOGIN PASSWORD 'right'; CREATE ROLE stranger LOGIN;"
            f" ALTER ROLE {APP} CONNECTION LIMIT 0; SELECT pg_reload_conf()")
    own.create_database("empty", install=False)
    with stage_on(own, client, start) as stage:
        for address in [{"user": "guest", "password": "wrong"}, {"user": "nobody"},
                        {"user": "stranger"}, {"user": "stranger", "dbname": "none"},
                        {"user": "stranger", "dbname": "empty"}]:
            actor = stage.actor(late=True, **address)
            for order in "once k 1 600000", "lead k":
                assert actor.ask(order) in ("setup", "connection_lost", "other"), address

        order = stage.actor(late=True).send("once k 1 60000")
        holds_for(1, lambda: not order.reply())
        own.sql(f"ALTER ROLE {APP} CONNECTION LIMIT -1")
        assert order.answer() == "ran"


@pytest.mark.long(but="go")
@plays("sql", without={"cpp"})
def test_leaders_and_members_outlast_a_stopped_a_full_and_a_read_only_server(client, own, start):
    def allow(connections):
        own.sql(f"ALTER ROLE {APP} CONNECTION LIMIT {connections}")

    def read_only(value):
        own.conf(default_transaction_read_only=value)

    def start_both(name):
        leader, member = (stage.actor(name, SHORT, late=True, target_session_attrs="read-write")
                          for _ in range(2))
        assert member.ask(f"join 2 {NEVER} 0 idle") == "ok", member.said()
        orders.extend([leader.send(f"lead {name}"), member.send("wait")])
        return leader, member

    def all_work(terms):
        return all(len(leader.terms()) > terms.get(leader, 0) for leader, _ in pairs) and sum(
            len(held_by(member)) for _, member in pairs) == 2

    with stage_on(own, client, start) as stage:
        pass
    orders, pairs = [], []
    # Each outage meets a new leader and member, and those that the earlier ones have left.
    for begin, end in [(own.stop, own.start), (lambda: allow(0), lambda: allow(-1)),
                       (lambda: read_only("on"), lambda: read_only(None))]:
        terms = {leader: len(leader.terms()) for leader, _ in pairs}
        begin()
        if pairs:
            own.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                    f" WHERE usename = '{APP}'")
        pairs.append(start_both(f"k{len(pairs)}"))
        holds_for(0.5, lambda: not any(order.reply() for order in orders))
        wait_until(lambda: not any(held_by(member) for _, member in pairs))
        end()

        wait_until(lambda: all_work(terms))
        assert not any(order.reply() for order in orders)


@pytest.mark.long(but="go")
@plays("postgresql", "sql", without={"cpp"})
def test_a_member_that_joins_in_an_outage(stage):
    fleet = Fleet(stage, 2, STEADY)
    fleet.alone()
    port, order = stage.proxy()
    order("refuse 57P03 the database system is starting up")
    leaving = fleet.join("c", warmup=2000, port=port, late=True)
    misfit = Fleet(stage, 3, STEADY).join("d", port=port, late=True)
    waiting = misfit.send("wait")
    assert leaving.ask("leave") == "ok"
    # It starts last, because it would log the outage again after 10 s.
    warming = fleet.join("b", warmup=2000, port=port, late=True)
    holds_for(2, lambda: not waiting.reply() and not held_by(warming))
    assert warming.said().count("starting up") == 1
    began = stage.one("SELECT clock_timestamp()")
    order("admit")

    assert waiting.answer() == "setup"
    fleet.settle(a=1, b=1)
    assert stage.one("SELECT min(since) >= ? + interval '2 s' FROM fence_candidates"
                     " WHERE label = 'b'", began), "the warmup starts at the first answer"


@pytest.mark.long(but="node")
@plays("sql")
@minimal
def test_a_wrong_password_certificate_or_setting_ends_leaders_and_members(client, engine, start):
    misspelt = {"options": "--statment_timeout=1s"}
    with server_with_tls() as server, Pooler(server) as pooler, stage_on(
            server, client, start) as stage:
        for address, complaint in [
                ({"host": LOOPBACK, "password": "wrong"}, "password authentication failed"),
                (over_tls(server), "could not be verified" if client == "java" else "certificate"),
                (misspelt, "unrecognized configuration parameter"),
                ({**misspelt, "host": pooler.folder, "port": pooler.port}, "unsupported startup")]:
            actor = stage.actor(late=True, **address)
            for order in ["lead k", *[f"join 2 {NEVER} 0 idle"] * stage.has("fleets")]:
                reply = " ".join(wait_until(actor.send(order).reply))
                assert reply.startswith("error") and complaint in reply


@pytest.mark.long(but="python")
@ON_POSTGRESQL
@minimal
def test_leaders_come_through_a_paused_pooler_on_few_connections(stage, place_server):
    with Pooler(place_server, 4) as pooler:
        def order(text):
            subprocess.run([place_server.bindir / "psql", "-Xqc", text,
                            pooler.dsn(USER, "pgbouncer")], check=True, timeout=60)

        def logins():
            return len(re.findall("login attempt", (pooler.folder / "log").read_text()))

        actors, go_on = start_two_leaders(stage, host=pooler.folder, port=pooler.port)
        order("PAUSE")
        before = logins()
        holds_for(4, go_on)
        assert logins() - before <= 30
        order("RESUME")

        both_lead_again(stage, actors)


@plays("sqlite")
def test_leaders_come_through_a_migration_that_outlasts_the_busy_timeout(stage):
    actors, go_on = start_two_leaders(stage, busy_ms=300)
    with stage.between_writes():
        holds_for(SHORT / 1000 + 1, go_on)

    both_lead_again(stage, actors)


@plays("sqlite")
def test_a_file_without_fence_is_a_fault_of_the_setup(stage, tmp_path):
    stage.place = "sqlite", tmp_path / "empty.db"
    stage.place[1].touch()
    actor = stage.actor(late=True)

    assert [actor.ask(order) for order in ("once k 1 600000", "acquire k 600000", "lead k")] == [
        "setup"] * 3


@pytest.mark.long(but="python")
@EVERYWHERE
@minimal
def test_labels_and_keys_stay_text_in_errors_and_logs(stage):
    key = "k\x1b[2J\x9b\u202e"
    stage.one(f"SELECT fence_campaign('scene', ?, '{uuid.uuid4()}', 600000, ?)", key,
              "x\nforged \x1b[31m\x9b\u202e")
    a = stage.actor("a\x1b[1m")
    assert a.ask(f"acquire {key} 100") == "contended"
    before, waiting = a.said().count("forged"), a.send(f"acquire {key} -")
    wait_until(lambda: a.said().count("forged") > before)  # a long wait is logged
    stage.one("SELECT fence_depose('scene', ?)", key)
    assert waiting.answer() == "2"
    stage.one("SELECT fence_depose('scene', ?)", key)
    assert a.ask(f"{stage.append} {key} x") == "refused"
    wait_until(a.losses)

    said = re.sub(r"^lost .*", "", a.said(), flags=re.M)  # the actor's own line
    assert said.count("forged") >= 2
    assert not re.search("[\x1b\x9b\u202e]|^forged", said, re.M), ascii(said)
