"""The harness of bench/ runs, and reckons rightly. No time is asserted."""
import contextlib
import json
import re
import sqlite3
import subprocess
import sys
import types
from pathlib import Path

import pytest
from commands import make_variable, succeed

BENCH = Path(__file__).resolve().parents[2] / "bench"
sys.path.append(str(BENCH))
import cycle_programs  # noqa: E402 (the line before is for these)
import feed_stores  # noqa: E402
import job_programs  # noqa: E402
import plot  # noqa: E402
from figure import Figure  # noqa: E402
from parts import cycles, recovery, rush, scaling  # noqa: E402
from parts.sql_edition import SqlStage  # noqa: E402
from pgserver import Server  # noqa: E402
from recovery_faults import FAULTS  # noqa: E402
from recovery_teams import STALE, Contestant, Result  # noqa: E402
from report import Report  # noqa: E402
from rounds import interleave  # noqa: E402
from scaling_calls import CALLS, UNMEASURED  # noqa: E402
from stage import Stage  # noqa: E402
from targets import TARGETS, judge  # noqa: E402
from work import Work  # noqa: E402

pytestmark = pytest.mark.long


def test_ratios_are_taken_round_by_round():
    ratio = Figure([2, 30, 400]) / Figure([1, 30, 100])  # that of the medians would be 1
    assert str(ratio) == "2.00 (1.00..4.00)"


def test_three_variants_run_in_every_order():
    turns = []

    def measure(name):
        turns.append(name)
        return {"turn": len(turns) - 1}

    found = interleave("abc", 6, measure)
    assert len({tuple(turns[i:i + 3]) for i in range(0, 18, 3)}) == 6
    assert [turns[i] for i in found["b"].turn.values] == ["b"] * 6


@pytest.mark.parametrize("target, verdict", [
    ("<= 1.5", "met"), ("< 1.5", "**missed**"), (">= 1.4", "met"), (">= 1.6", "**missed**"), ("= 0", "**missed**")])
def test_the_median_is_judged(target, verdict):
    assert judge({"k": 1.5, "k.min": 0.0, "k.max": 9.0}, "k", target) == ("1.50 (0.00..9.00)", verdict)


def test_what_was_not_measured_is_not_met():
    assert judge({}, "k", "= 0") == ("", "not measured")


def test_the_pictures_show_the_figures(tmp_path):
    report = Report(tmp_path)
    assert not plot.draw_costs(tmp_path / "cost.svg", report.figures)
    for i, name in enumerate(("extension", "sql", "sqlite")):
        for j, case in enumerate(("insert", "update")):
            report.note(f"bulk.{name}.{case}.over_plain", Figure([1, 2 + i + j / 10, 9]))

    assert plot.draw_costs(tmp_path / "cost.svg", report.figures)
    # matplotlib draws letters as paths, and puts their text into a comment.
    assert re.findall(r"<!-- (\d\.\d) -->", (tmp_path / "cost.svg").read_text()) == [
        "2.0", "2.1", "3.0", "3.1", "4.0", "4.1"]

    points = {1000: {"fence": types.SimpleNamespace(rate=Figure([1, 2, 4]))}}
    plot.draw(tmp_path / "lines.svg", [plot.panel("Title", "keys", "rate", points)], columns=1)
    assert "<!-- 1,000 -->" in (tmp_path / "lines.svg").read_text()


def test_a_long_whisker_does_not_move_the_number_of_its_bar():
    figures = {"a": 443, "a.min": 400, "a.max": 1300, "b": 1103, "b.min": 1000, "b.max": 1200}
    _, (axes,) = plot.canvas(8, 2, 1, 1)
    plot.draw_bars(axes, figures, ["A", "B"], {("SQL edition", "sql"): ["a", "b"]}, 0)
    assert [(text.get_text(), text.xy[0]) for text in axes.texts] == [("443", 0), ("1,103", 0)]


def test_a_run_leaves_figures_and_their_targets(tmp_path):
    done = subprocess.run([BENCH / "run.py", "--scale", "smoke", "--out", tmp_path, "append", "batch", "traces", "acquire",
                           "quorum", "sql_edition", "campaigns", "rush", "fleets"],
                          capture_output=True, text=True, check=False, timeout=300)
    assert done.returncode == 0, done.stderr
    figures = json.loads((tmp_path / "latest.json").read_text())
    assert {key for _, key, _ in TARGETS if key.startswith(("pg.", "campaigns.", "rush.sql.20."))} <= set(figures)
    assert len(plot.costs(figures)) == 1
    # Only the hand-written renewal waits for the disk.
    assert figures["acquire.fence.renew.flushes"] < 0.5 < figures["acquire.table.renew.flushes"]
    for key in ("pg.append.cpu_ratio", "pg.batch100.cpu_ratio", "pg.psycopg.random_key.cpu_ratio"):
        assert 0 < figures[f"{key}.min"] <= figures[key] <= figures[f"{key}.max"]
    # A row lock shows that they would be seen.
    for trace in ("wal_extra_bytes", "dirty_record_pages"):
        assert figures[f"pg.append.{trace}"] <= 0 < figures[f"pg.for_update.{trace}"]
    assert figures["pg.append.dead_tuples"] == 0
    assert (tmp_path / "latest.md").read_text().strip() == done.stdout.strip()
    heading, table, *_ = done.stdout.split("\n\n")
    assert heading == "### Targets"
    assert len(table.splitlines()) == 2 + sum(key in figures for _, key, _ in TARGETS)


@pytest.mark.parametrize("lock, error", [
    # Only the holder locks the row, so every waiter reads the counter before it waits.
    ("UPDATE counter SET n = n WHERE NOT EXISTS (TABLE written)", "an update was lost"),
    ("SELECT fence.fence_lock('bench', 0, 30000, 0)", "3 of 3 waiters failed")], ids=["lost", "refused"])
def test_a_rush_fails_unless_every_waiter_has_its_turn(server, monkeypatch, lock, error):
    monkeypatch.setitem(rush.LOCKS, "faulty", lock)
    with Stage(server) as stage:
        stage.sql(rush.TABLES)
        holder, *waiters = (stage.connect() for _ in range(4))
        with pytest.raises(RuntimeError, match=error):
            rush.rush(stage, holder, waiters, 0, "faulty")


@pytest.fixture(params=["plain", "extension", "sql"])
def shop(request):
    """On its own server, because it creates roles and any open transaction stops a plain table."""
    with Server() as server, (made := feed_stores.Shop(server, request.param)).stage:
        yield made


@pytest.mark.parametrize("fault", [
    "DELETE FROM summary WHERE order_id = 'b'",
    "UPDATE summary SET events = 'event-1 event-1' WHERE order_id = 'b'",
    "UPDATE summary SET events = 'event-2 event-1' WHERE order_id = 'a'"],
    ids=["skipped", "repeated", "reordered"])
def test_a_shop_fails_unless_each_event_was_applied_once_and_in_order(shop, fault):
    projector = shop.connect("projector")
    shop.add(shop.connect("shop"), "a", "b", "a")
    feed_stores.catch_up(projector)
    shop.check(projector)
    with projector.transaction():
        if shop.kind is feed_stores.Store:
            projector.lock("projections", "summary")
        projector.run(fault)
    with pytest.raises(RuntimeError, match="the projection differs"):
        shop.check(projector)


def test_a_slow_writer_holds_back_only_the_plain_table_and_no_store_skips_it(shop):
    slow, projector = shop.connect("shop"), shop.connect("projector")
    slow.transaction = contextlib.nullcontext
    with slow.connection.transaction():
        shop.add(slow, "slow")
        shop.add(shop.connect("shop"), "other")
        assert projector.project() == (shop.kind is feed_stores.Store)
    feed_stores.catch_up(projector)
    shop.check(projector)


def test_a_run_of_feed_measures_each_store(tmp_path):
    done = subprocess.run([BENCH / "run.py", "--scale", "smoke", "--out", tmp_path, "feed"],
                          capture_output=True, text=True, check=False, timeout=600)
    assert done.returncode == 0, done.stderr
    figures = json.loads((tmp_path / "latest.json").read_text())
    for name in "extension", "sql":
        assert {f"feed.{name}.{what}" for what in (
            "event_ratio", "batch_growth", "idle_growth", "usual.delay_seconds",
            "slow.delay_seconds")} <= set(figures)
        assert figures[f"feed.{name}.event.over_plain"] > figures["feed.plain.event.over_plain"]
    assert "feed.plain.slow.delay_seconds" in figures


def test_the_job_has_500_reads_and_200_writes():
    for shape, units in ("autocommit", 700), ("transactions", 200):
        job = job_programs.line("once", shape)
        assert (job.count("r"), job.count("w"), job.count(";")) == (500, 200, units)


@pytest.mark.parametrize("client", job_programs.CLIENTS)
def test_a_run_of_the_job_counts_the_round_trips_of_each_client(tmp_path, client):
    done = subprocess.run(["env", f"CLIENTS={client}", "MEASURES=trips time unowned", BENCH / "run.py", "--scale", "smoke",
                           "--out", tmp_path, "job"], capture_output=True, text=True, check=False, timeout=300)
    assert done.returncode == 0, done.stderr
    figures = json.loads((tmp_path / "latest.json").read_text())
    assert figures[f"job.{client}.autocommit.lock.trips"] == 10 + 4 + 2  # reads, writes, lock and unlock
    # JDBC asserts in round trips of its own, which shows that the relay would see them.
    # On a busy machine, a renewal adds a seventh of a trip to each of these seven statements.
    assert (figures[f"job.{client}.autocommit.added_trips"] < 0.5) == (client != "jdbc")
    if client != "jdbc":
        assert {key for _, key, _ in TARGETS if key.startswith("job.")} <= set(figures)


def test_a_run_of_cycles_and_idle_counts_statements(tmp_path):
    done = subprocess.run(["env", "CLIENTS=python", "MEASURES=ratios crowds", BENCH / "run.py", "--scale", "smoke",
                           "--out", tmp_path, "cycles", "idle"], capture_output=True, text=True, check=False, timeout=600)
    assert done.returncode == 0, done.stderr
    figures = json.loads((tmp_path / "latest.json").read_text())
    assert {key for _, key, _ in TARGETS if key.startswith("cycles.python.")} <= set(figures)
    assert 0 < figures["cycles.python.cycle_1"] < 25  # The relay delays two round trips by 20 ms.
    assert 0 < figures["cycles.python.lock_work"] < 20  # Each of ten connections is held for 500 ms.
    assert figures["cycles.python.hot"] >= 40 and "idle.sql.member.wal_bytes" in figures


def test_a_run_of_invocations_has_a_figure_for_each_target(tmp_path):
    succeed("make", "-s", *(f"{make_variable('BENCH')[0]}/{one}" for one in ("invocations", "runtime_calls")))
    done = subprocess.run([BENCH / "run.py", "--scale", "smoke", "--out", tmp_path, "invocations"],
                          capture_output=True, text=True, check=False, timeout=600)
    assert done.returncode == 0, done.stderr
    figures = json.loads((tmp_path / "latest.json").read_text())
    assert {key for _, key, _ in TARGETS if key.startswith(("invocations.", "handover."))} <= set(figures)


@pytest.mark.parametrize("client", cycle_programs.CLIENTS)
def test_the_database_confirms_each_step_of_the_callers(server, client):
    if client == "cpp":
        succeed("make", "-s", f"{make_variable('BENCH')[0]}/cycles")
    command = cycle_programs.installed(server.build).get(client) or pytest.skip(f"{client} is not installed")
    with Stage(server) as stage:
        stage.sql(cycle_programs.TABLE)
        with cycle_programs.Callers(stage, command, 0) as callers:
            for kind in {"lock", *cycles.FEATURES} - cycle_programs.LACKS.get(client, set()):
                keys = cycle_programs.new_keys(2)
                assert callers.run(kind, keys)[0] == 2
                if kind in cycle_programs.STEPS:
                    with pytest.raises(RuntimeError, match="but the database has"):
                        cycle_programs.check(stage, kind, dict.fromkeys(keys, 2))
            stage.sql("SELECT fence.try_fence_acquire(%s, 'kept', 60000)", cycle_programs.NAMESPACE)
            with pytest.raises(RuntimeError, match="have not released"):
                cycle_programs.check(stage, "cycle", {"kept": 1})


@pytest.mark.expects_in_log('not_asserted: table "fenced" was written')  # in mode warn
def test_a_run_of_bulk_measures_what_the_picture_shows(tmp_path):
    done = subprocess.run([BENCH / "run.py", "--scale", "smoke", "--out", tmp_path, "bulk"],
                          capture_output=True, text=True, check=False, timeout=300)
    assert done.returncode == 0, done.stderr
    figures = json.loads((tmp_path / "latest.json").read_text())
    assert len(plot.costs(figures)) == 1


@pytest.mark.expects_in_log("fence terminated process")  # on the SQL edition
def test_a_run_of_recovery_sees_a_stale_write_and_a_leader_that_never_yields(tmp_path):
    done = subprocess.run([BENCH / "run.py", "--scale", "smoke", "--out", tmp_path, "recovery"],
                          capture_output=True, text=True, check=False, timeout=880)
    assert done.returncode == 0, done.stderr
    figures = json.loads((tmp_path / "latest.json").read_text())
    assert all(f"recovery.{fault}.fleet_python_extension.stale" in figures for fault in FAULTS)
    assert figures["recovery.stale"] == figures["recovery.freeze.checked.stale"] == 0
    assert figures["recovery.freeze.unchecked.stale"] == 1
    assert "recovery.hang.leader_python_sql.seconds" in figures
    assert "recovery.hang.checked.seconds" not in figures


@pytest.mark.parametrize("commits, stale", [
    ("(0, 1, 10), (0, 1, 11), (0, 2, 12)", 0), ("(0, 1, 10), (0, 2, 11), (0, 1, 12), (0, 2, 13)", 1),
    ("(0, 2, 10), (0, 1, 11), (0, 1, 12)", 2), ("(0, 2, 10), (1, 1, 11)", 0)])
def test_a_write_is_stale_after_one_of_a_later_term_to_its_shard(server, commits, stale):
    assert server.sql(STALE.format(f"(VALUES {commits}) AS c(shard, term, committed)")) == str(stale)


@pytest.mark.parametrize("seconds, stale, text", [
    (5.0, 0, "5.0"), (5.1, 0, "**5.1, missed**"), (None, 0, "**never, missed**"), (1.0, 3, "2.0, **3 stale**")])
def test_recovery_shows_the_slowest_client(seconds, stale, text):
    found = {Contestant("leader", "go", "sql"): Result(2.0, 0, 0, 0),
             Contestant("leader", "node", "sql"): Result(seconds, stale, 0, 0)}
    assert recovery.cell(FAULTS["failover"], found, found) == text


@pytest.mark.parametrize("ratio, more_kb, allowed, verdict", [
    (1.2, 100, False, ""), (3, 0, False, "**should be flat**"), (1, 5000, False, "**should be flat**"),
    (10, 5000, True, "as its job"), (100, 0, True, "**above linear**")])
def test_growth_is_judged_by_the_job(ratio, more_kb, allowed, verdict):
    assert scaling.judge(ratio, more_kb, allowed) == verdict


def public_names(server, engine):
    if engine == "pg":
        return set(server.sql("SELECT proname FROM pg_proc WHERE pronamespace = 'fence'::regnamespace UNION"
                              " SELECT relname FROM pg_class WHERE relnamespace = 'fence'::regnamespace").split())
    listed = ("SELECT name FROM pragma_function_list UNION SELECT name FROM pragma_module_list"
              " UNION SELECT name FROM sqlite_schema WHERE type = 'view'")
    with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as db:
        before = set(db.execute(listed))
        db.enable_load_extension(True)
        db.load_extension(str(server.build / "sqlite/fence.so"))
        db.execute("SELECT fence_install()")
        return {name for name, in set(db.execute(listed)) - before if not name.endswith("_v1")}  # for triggers


@pytest.mark.parametrize("engine", ["pg", "sqlite"])
def test_a_run_of_scaling_has_every_public_name(server, engine):
    called = set(re.findall(r"\w+", " ".join(call.cycle for call in CALLS if call.engine in ("", engine))))
    assert public_names(server, engine) - called == set(UNMEASURED[engine])


def test_a_run_of_scaling_makes_every_call(tmp_path):
    done = subprocess.run([BENCH / "run.py", "--scale", "smoke", "--out", tmp_path, "scaling"],
                          capture_output=True, text=True, check=False, timeout=300)
    assert done.returncode == 0, done.stderr
    figures = json.loads((tmp_path / "latest.json").read_text())
    assert {"scaling.pg.unexpected", "scaling.sqlite.unexpected"} <= set(figures)


def test_a_session_without_work_does_none(server):
    """Those that count instructions begin so."""
    with Stage(server) as stage:
        assert stage.load(Work([])).run(times=3).done == 0


def test_a_run_calls_the_sql_edition_as_the_application(server):
    """The installer and a superuser would skip the look-up of their grants."""
    with SqlStage(server) as stage:
        [pid] = stage.load(Work([])).pids
        assert server.sql(f"SELECT usename FROM pg_stat_activity WHERE pid = {pid}") == "bench_app"
        assert stage.sql("SELECT fence.fence_capabilities()->>'edition', rolname, rolsuper FROM pg_roles"
                         " JOIN pg_namespace ON nspowner = pg_roles.oid WHERE nspname = 'fence'"
                         ).fetchone() == ("sql", "bench_installer", False)
