"""Takeovers against writes, from real processes. A run takes at least STRESS_SECONDS."""
import os
import sqlite3

import log_file
import pytest
import variant
from stress_databases import postgresql, sqlite
from stress_driver import Stress, crash, end_session, freeze, kill
from stress_evictions import HANDOVERS, WithoutEpoch
from stress_oracle import EVICT_AFTER
from stress_workloads import APPENDS, EDITS, LEVELS, RIVALS, Rewriter

pytestmark = pytest.mark.slow
evicts = pytest.mark.expects_in_log("fence terminated process", "is not a PostgreSQL")

SECONDS = float(os.environ.get("STRESS_SECONDS", "30"))
CLIENT_FAULTS = {freeze: 0.25, end_session: 1, kill: 2}
# No session is ended here, so a lost connection shows that a frozen claim was evicted.
RIVAL_FAULTS = {freeze: 0.12, kill: 3}
RIVAL_CONF = {"fence.evict_after": 100, "fence.log_refusals": "off"}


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

    report = stress.run(seconds, until=lambda report: not missing(report))
    assert report.violations == {}
    assert missing(report) == {}
    return report.counts


def assert_appends_are_sound(stress, **options):
    counts = assert_sound(stress, **options)
    assert counts["stored"] > counts["claims"]


def assert_finds(stress, *kinds):
    def found(report):
        return set(kinds) & set(report.violations)

    assert found(stress.run(0, until=found))


def test_appends_on_sqlite(tmp_path):
    database = sqlite(tmp_path / "db", variant.extension())
    assert_appends_are_sound(Stress(database, tmp_path, APPENDS), claims=2 * SECONDS)


@pytest.mark.parametrize("level", LEVELS)
def test_appends(tmp_path, level):
    with postgresql("extension", at(level)) as database:
        assert_appends_are_sound(Stress(database, tmp_path, APPENDS))


@pytest.mark.parametrize("edition, level", [
    *(("extension", level) for level in LEVELS[:2]),
    *(pytest.param("sql", level, marks=[pytest.mark.long, evicts]) for level in LEVELS)])
def test_appends_of_clients_that_are_frozen_and_killed(tmp_path, edition, level):
    with postgresql(edition, at(level)) as database:
        assert_appends_are_sound(Stress(database, tmp_path, APPENDS, CLIENT_FAULTS))


@pytest.mark.long
@pytest.mark.parametrize("edition", ["extension", "sql"])
def test_appends_while_the_server_crashes(tmp_path, edition):
    with postgresql(edition, {}) as database:
        assert_appends_are_sound(Stress(database, tmp_path, APPENDS, {crash: 3}))


def test_appends_on_partitions_while_the_ownership_records_move(tmp_path):
    with postgresql("extension", {"fence.entry_partitions": 3}) as database:
        assert_appends_are_sound(Stress(database, tmp_path, [*APPENDS, Rewriter]),
                                 seconds=SECONDS / 2, claims=2.5 * SECONDS, rewrite=SECONDS / 2)


@pytest.mark.parametrize("level", LEVELS[:2])
def test_trims_values_and_deletes(tmp_path, level):
    calls = dict.fromkeys(["fenced_append", "fenced_drop_prefix", "fenced_put", "fenced_remove"],
                          SECONDS)
    with postgresql("extension", {"default_transaction_isolation": level}) as database:
        assert_sound(Stress(database, tmp_path, EDITS), refusals=0.25, delete=1, ZF013=1, **calls)


@evicts
@pytest.mark.parametrize("edition", ["extension", "sql"])
def test_claims_inside_transactions(tmp_path, edition):
    with postgresql(edition, RIVAL_CONF) as database:
        codes = dict.fromkeys(["ZF012", "none", *database.conflicts], 1)
        assert_sound(Stress(database, tmp_path, RIVALS, RIVAL_FAULTS), refusals=0, claims=100,
                     **codes)


@evicts
@pytest.mark.parametrize("edition", ["extension", "sql"])
def test_no_innocent_session_is_terminated(tmp_path, edition):
    workload, least = HANDOVERS, dict.fromkeys([
        "logged", "an earlier owner", "an idle renewer", "an open claim past its protection",
        "an open claim beside one at a chosen epoch", "the owner's session under fence_evict"], 1)
    with postgresql(edition, {**RIVAL_CONF, "fence.evict_after": int(1000 * EVICT_AFTER)}) as db:
        if edition == "extension":
            db.server.sql("SELECT fence.fence_namespace_set('legacy', 'optional')")
            workload, least = [*workload, WithoutEpoch], {**least, "a write without an epoch": 1}
        assert_sound(Stress(db, tmp_path, workload), claims=0, Handover=50, **least)


@pytest.mark.long
def test_without_the_check_an_append_is_late_on_sqlite(tmp_path):
    database = sqlite(tmp_path / "db", variant.build_unchecked())
    # A claim may meet the entry first, and find that it does not fit the record's checksum.
    assert_finds(Stress(database, tmp_path, APPENDS), "late write", "unexpected ZF020")


@pytest.mark.long
@pytest.mark.parametrize("layer", ["commit_check", "bare_check"])
def test_without_a_check_an_append_is_late(tmp_path, layer):
    with postgresql("extension", {}, without=layer) as database:
        # An entry that commits between a claim and the claimant's read shows only as a wrong tail.
        assert_finds(Stress(database, tmp_path, APPENDS), "late write", "wrong tail")


@pytest.mark.long
def test_without_the_check_at_commit_an_edit_is_late(tmp_path):
    with postgresql("extension", {}, without="commit_check") as database:
        assert_finds(Stress(database, tmp_path, EDITS), "late write")


@evicts
@pytest.mark.parametrize("edition, layer", [
    ("sql", "commit_check"),
    *(pytest.param(edition, layer, marks=pytest.mark.long) for edition, layers in {
        "extension": ["claim_rechecks", "claim_restores", "gate_probe", "takeover_snapshot"],
        "sql": ["commit_lock", "commit_snapshot", "claim_rechecks"]}.items() for layer in layers)])
def test_without_a_check_a_claim_inside_a_transaction_misses_a_write(tmp_path, edition, layer):
    with postgresql(edition, RIVAL_CONF, without=layer) as database:
        assert_finds(Stress(database, tmp_path, RIVALS, RIVAL_FAULTS),
                     "late write", "stale read", "wrong tail", "lost write")


@pytest.mark.long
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
