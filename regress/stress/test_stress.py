"""Takeovers against writes, from real processes. A run takes at least STRESS_SECONDS."""
import contextlib
import os
import re
import sqlite3

import log_file
import pytest
import variant
from places import AND_SQL_EDITION, NOT_ON_SQLITE, ON_POSTGRESQL, ON_SQLITE, Place
from pooler import Pooler
from sql_edition import APP
from stress import stress_oracle
from stress.stress_evictions import HANDOVERS, WithoutEpoch
from stress.stress_sweeps import STANDINGS, SWEEPS
from stress.stress_workloads import APPENDS, EDITS, LEVELS, RIVALS, SCHEMA, WRITTEN, Rewriter
from workers import Crew, crash, end_session, freeze, kill

# If a lease's row is unlocked just before its holder is looked up, the SQL edition's 01Z01 names
# every paused batch renewer. HANDOVERS has some that are innocent.
names_renewers = pytest.mark.expects_in_log("fence cannot evict process")
evicts = pytest.mark.expects_in_log("fence terminated process")

SECONDS = float(os.environ.get("STRESS_SECONDS", "30"))
CLIENT_FAULTS = {freeze: 0.25, end_session: 1, kill: 2}
# No session is ended here, so a lost connection shows that a frozen claim was evicted.
RIVAL_FAULTS = {freeze: 0.12, kill: 3}
RIVAL_CONF = {"fence.evict_after": 100, "fence.log_refusals": "off"}
HANDOVER_CONF = {**RIVAL_CONF, "fence.evict_after": int(1000 * stress_oracle.EVICT_AFTER)}
# A run must meet each of these reasons to terminate a session.
EVICTIONS = ["an earlier owner", "an idle renewer", "an open claim past its protection",
             "the owner's session under fence_evict"]


def report_of(crew, stopped=False):
    # Notes are read before rows, so that no write seems lost.
    notes = [[note.what, *note.facts] for note in crew.notes()]
    if server := crew.place.server:
        notes += [["logged", int(pid)]
                  for pid in re.findall(r"fence terminated process (\d+)", server.log())]
    report = stress_oracle.check(notes, crew.ask(WRITTEN), crew.damage() if stopped else [])
    report.counts.update(crew.injected)
    return report


@pytest.fixture(name="stress")
def start_crew(make_place, tmp_path):
    def stress(roles, faults=None, conf=None, without=None):
        return Crew(make_place(without, conf or {}), tmp_path, roles, faults)
    return stress


class WorkersPooler(Pooler):
    def write_settings(self, database, password="", **settings):
        self.server.sql("ALTER ROLE ALL SET search_path = public, fence")
        super().write_settings(database, password,
                               **{**settings, "ignore_startup_parameters": "options"})


@pytest.fixture(name="stress_without_grant")
def start_crew_without_grant(make_place, route, tmp_path):
    """All workers log in as one role, so no session is out of their reach."""
    with contextlib.ExitStack() as opened:
        def stress(roles, faults, conf, may_warn=False):
            place = make_place(None, conf)
            server = place.server
            opened.enter_context(server.without_grant())
            if not may_warn:
                opened.callback(assert_no_01z01, server)
            if route == "direct":
                return Crew(place, tmp_path, roles, faults)
            pooler = opened.enter_context(WorkersPooler(server, connections=60))
            place = Place(("postgresql", pooler.dsn(user=APP)))
            place.server = server
            # 08P01 is how PgBouncer reports a session that the server has ended.
            return Crew(place, tmp_path, roles, faults, tolerated=["08P01"], pooled=True)

        yield stress


def assert_no_01z01(server):
    assert re.findall(r".*\] 01Z01 .*", server.log()) == []


def routes(usual, on_other_majors):
    """The gate has one short run on each major, and `make check-all` both routes on all."""
    return pytest.mark.parametrize("engine, route, seconds", [
        ("sql", usual, SECONDS),
        pytest.param("sql", on_other_majors, 8, marks=pytest.mark.needs_server("pg18")),
        *(pytest.param("sql", route, 2 * SECONDS,
                       marks=[pytest.mark.long, pytest.mark.every_build, pytest.mark.sql_edition])
          for route in (usual, on_other_majors))], ids=[
              usual, on_other_majors, f"{usual}-long", f"{on_other_majors}-long"])


def run(crew, seconds, until):
    with crew:
        crew.ask(*SCHEMA)
        crew.run(seconds, lambda: until(report_of(crew)))
        print(report := report_of(crew, stopped=True))
    return report


def at(level):
    wal_level = "logical" if level == "repeatable read" else "replica"  # appends take another path
    return {"default_transaction_isolation": level, "wal_level": wal_level}


def assert_sound(stress, seconds=SECONDS, refusals=1, **least):
    """No violation in a run that met what it is about: takeovers, that many refusals for each,
    every fault, and the `least` of other counts."""
    least = {"claims": 10 * seconds, **{fault.__name__: 1 for fault in stress.faults}, **least}

    def missing(report):
        wanted = {"ZF001": max(1, refusals * report.counts["claims"]), **least}
        return {name: count for name, count in wanted.items() if report.counts[name] < count}

    report = run(stress, seconds, until=lambda report: not missing(report))
    assert report.violations == {}
    assert missing(report) == {}
    return report.counts


def assert_appends_are_sound(stress, **options):
    counts = assert_sound(stress, **options)
    assert counts["stored"] > counts["claims"]


def assert_finds(stress, *kinds):
    def found(report):
        return set(kinds) & set(report.violations)

    assert found(run(stress, 0, until=found))


@ON_SQLITE
def test_appends_on_sqlite(stress):
    assert_appends_are_sound(stress(APPENDS), claims=2 * SECONDS)


@pytest.mark.long
@ON_POSTGRESQL
@pytest.mark.parametrize("level", LEVELS)
def test_appends(stress, level):
    assert_appends_are_sound(stress(APPENDS, conf=at(level)))


@pytest.mark.long(but="repeatable read")
@pytest.mark.parametrize("engine, level", [
    *(("postgresql", level) for level in LEVELS[:2]),
    *(pytest.param("sql", level, marks=[pytest.mark.long, evicts]) for level in LEVELS)])
def test_appends_of_clients_that_are_frozen_and_killed(stress, level):
    assert_appends_are_sound(stress(APPENDS, CLIENT_FAULTS, at(level)))


@pytest.mark.long
@NOT_ON_SQLITE
def test_appends_while_the_server_crashes(stress):
    assert_appends_are_sound(stress(APPENDS, {crash: 3}))


@pytest.mark.long
@ON_POSTGRESQL
def test_appends_on_partitions_while_the_ownership_records_move(stress):
    assert_appends_are_sound(stress([*APPENDS, Rewriter], conf={"fence.entry_partitions": 3}),
                             seconds=SECONDS / 2, claims=2.5 * SECONDS, rewrite=SECONDS / 2)


@pytest.mark.long(but="read committed")
@ON_POSTGRESQL
@pytest.mark.parametrize("level", LEVELS[:2])
def test_trims_values_and_deletes(stress, level):
    calls = dict.fromkeys(["fenced_append", "fenced_drop_prefix", "fenced_put", "fenced_remove"],
                          SECONDS)
    assert_sound(stress(EDITS, conf={"default_transaction_isolation": level}), refusals=0.25,
                 delete=1, ZF013=1, **calls)


@pytest.mark.long(but="postgresql")
@evicts
@NOT_ON_SQLITE
def test_claims_inside_transactions(stress, engine):
    codes = dict.fromkeys(["ZF012", "none", *(["40001"] if engine == "sql" else [])], 1)
    assert_sound(stress(RIVALS, RIVAL_FAULTS, RIVAL_CONF), refusals=0, claims=100, **codes)


@pytest.mark.long(but="sql")
@evicts
@NOT_ON_SQLITE
@names_renewers
def test_no_innocent_session_is_terminated(stress, engine):
    roles, least = HANDOVERS, dict.fromkeys([
        "logged", *EVICTIONS, "an open claim beside one at a chosen epoch"], 1)
    if engine == "postgresql":
        roles, least = [*roles, WithoutEpoch], {**least, "a write without an epoch": 1}
    crew = stress(roles, conf=HANDOVER_CONF)
    if engine == "postgresql":
        crew.ask("SELECT fence_namespace_set('legacy', 'optional')")
    assert_sound(crew, claims=0, Handover=50, **least)


@evicts
@routes("pooled", "direct")
def test_claims_inside_transactions_without_the_grant(stress_without_grant, seconds):
    assert_sound(stress_without_grant(RIVALS, RIVAL_FAULTS, RIVAL_CONF), seconds, refusals=0,
                 claims=100, logged=1)


@evicts
@routes("direct", "pooled")
@names_renewers
def test_no_innocent_session_is_terminated_without_the_grant(stress_without_grant, seconds):
    assert_sound(stress_without_grant(HANDOVERS, None, HANDOVER_CONF, may_warn=True), seconds,
                 claims=0, Handover=50, logged=20, **dict.fromkeys(EVICTIONS, 1))


@pytest.mark.long(but="sql")
@AND_SQL_EDITION
def test_sweeps_beside_live_owners(stress):
    assert_sound(stress(SWEEPS), SECONDS / 2, ZF001=0, **dict.fromkeys(STANDINGS, 2))


@pytest.mark.long("mutants")
@NOT_ON_SQLITE
@pytest.mark.parametrize("layer, violation", [
    ("sweep_lease_age", "swept in use"), ("sweep_unused", "swept in use"),
    ("sweep_floor", "late write")])
def test_without_a_check_a_sweep_goes_wrong(stress, layer, violation):
    assert_finds(stress(SWEEPS, without=layer), violation)


@pytest.mark.long("mutants")
@ON_SQLITE
def test_without_the_check_an_append_is_late_on_sqlite(stress):
    # A claim may meet the entry first, and find that it does not fit the record's checksum.
    assert_finds(stress(APPENDS, without=variant.OWNERSHIP_CHECK), "late write", "unexpected ZF020")


@pytest.mark.long("mutants")
@ON_POSTGRESQL
@pytest.mark.parametrize("layer", ["commit_check", "bare_check"])
def test_without_a_check_an_append_is_late(stress, layer):
    # An entry that commits between a claim and the claimant's read shows only as a wrong tail.
    assert_finds(stress(APPENDS, without=layer), "late write", "wrong tail")


@pytest.mark.long("mutants")
@ON_POSTGRESQL
def test_without_the_check_at_commit_an_edit_is_late(stress):
    assert_finds(stress(EDITS, without="commit_check"), "late write")


@pytest.mark.long("mutants")
@evicts
@pytest.mark.parametrize("engine, layer", [(engine, layer) for engine, layers in {
    "postgresql": ["claim_rechecks", "claim_restores", "gate_probe", "takeover_snapshot"],
    "sql": ["commit_check", "commit_lock", "commit_snapshot", "claim_rechecks"]}.items()
    for layer in layers])
def test_without_a_check_a_claim_inside_a_transaction_misses_a_write(stress, layer):
    assert_finds(stress(RIVALS, RIVAL_FAULTS, RIVAL_CONF, layer),
                 "late write", "stale read", "wrong tail", "lost write")


@pytest.mark.long("mutants")
def test_two_builds_in_one_process_stay_apart():
    unchecked = variant.build_unchecked()
    writer = log_file.new_writer()
    for library, refused in ((variant.extension(), True), (unchecked, False)) * 2:
        connection = log_file.connect(":memory:", library)
        connection.execute("SELECT fence_install()")
        log_file.claim(connection, "k", 2, writer)
        if refused:
            with pytest.raises(sqlite3.DatabaseError, match="^ZF001"):
                log_file.append(connection, "k", 1, writer, 1, "stale")
        else:
            log_file.append(connection, "k", 1, writer, 1, "stale")
