"""Breaks one rule of the client library at a time, in a copy of its file: the named test must fail."""
import re
import subprocess
import sys
from pathlib import Path

import gate
import pytest
from commands import BUILD, make_variable, run, succeed
from gtest_cases import client_server

TOP = Path(__file__).resolve().parents[3]

# rule: (file of client/src, what stands there, what is put in its place, the test)
RULES = {
    "required can fence": ("database", "require_ability(pool, terms);", "", "RequiredFails"),
    "old Fence is refused": ("database", "if (is_old) {", "if (false) {", "OldFormatIsRefused"),
    "refusal latches": ("log_state", "set_latch(refusal); require_open();", "throw;", "RefusedAppend"),
    "latch sends nothing": ("log_state", "require_open(); step();", "step();", "RefusedCommit"),
    "first reason stays": ("log_state", "if (latch_) { return; }", "", "RefusedOpen"),
    "read asks": ("log_state", 'statements.push_back(call("fence_check"));', "", "RefusedRead"),
    "transaction latches": ("log_transaction", "set_latch(error);", "", "RefusedTransaction"),
    "eviction latches": ("log_transaction", "[this] { check(); }", "[] {}", "EvictedConnection"),
    "latched is not shared": ("log_state", "log == fresh || !log->latch()", "true", "NeverHandedOut"),
    "successor stays listed": ("open_logs", "&& place->second.expired()", "", "NeverHandedOut"),
    "doubt stops work": ("log_commit", "if (in_doubt_ || buffer_", "if (buffer_", "NoNewWork"),
    "doubt is kept": ("log_commit", "is_resend || error.kind() == ErrorKind::unknown", "is_resend", "WhileInDoubt"),
    "read back first": ("log_commit", "in_doubt_ && is_stored()", "false", "FailedReadBack"),
    "missing is resent": ("log_commit", "in_doubt_ && is_stored()", "in_doubt_", "LostRequest"),
    "no gap": ("log_commit", "more[2] = committed();", "", "DoesNotEnd"),
    "first send stores": ("log_commit", "results.front().value().integer() == 0", "false", "IsNoReceipt"),
    "late copy fails": ("log_commit", 'guards ? "fenced_append_new"', 'false ? ""', "LateCopyUndoes"),
    "failed resend latches": ("log_commit", "give_up(error);", "", "FailsForGood"),
    "restore sees a gap": ("log", "if (!holds) {", "if (false) {", "RestoreGives*sqlite"),
    "members repeat alone": ("shared_commits", "group.size() == 1 ||", "true ||", "BadRowHarms*sqlite"),
    "group limits its waits": ("shared_commits", "'50ms'", "'0'", "LockedRowStops"),
    "settings go alone": ("shared_commits", "(changes_rows(one.sql) && !may_change_setting(one.sql))", "true",
                          "SettingReachesNoOther"),
    "own calls are prepared": ("postgresql", "statement.is_call && !statement.after_row", "!statement.after_row",
                               "OnlyFencesCalls"),
    "lost name is repeated": ("postgresql", "throw NameFailure();", "", "LostNames"),
    "cancel is unknown": ("postgresql", "|| cancelled", "", "CancelledAppend"),
    "25006 reconnects": ("postgresql", "failure->kind() == ErrorKind::connection", "false", "ReadOnlyMeans"),
    "rows prove nothing": ("postgresql", "if (failure) {", "if (failure && results.empty()) {", "BehindTheRows"),
    "swallowed error": ("pool", "failure_ = error;", "", "NothingIsCommitted"),
    "write lock first": ("pool", '"BEGIN IMMEDIATE"', '"BEGIN"', "BusyIsNoRefusal"),
    "own receipt": ("invocation", "!Access::is_of(receipt, log) ||", "", "EachStep"),
    "retry stops": ("retry", "log.require_open(); try", "try", "ScheduledBefore"),
    "retry backs off": ("retry", "return pause +", "return", "RouterBacksOff"),
    "fork": ("log", "batch) const { const auto log = usable(state_);", "batch) const { const auto log = state_;", "ChildOfAFork"),
    "callback stops": ("process", "member_of == this", "false", "CallbackMayDestroy"),
    "stop waits": ("executor_state", "threads_.join();", "", "StopWaits"),
    "lease from the send": ("executor_keeper", "sent, now())", "now(), now())", "LateAnswer"),
    "older answer": ("lease", "version < version_", "false", "OvertakenAnswer"),
    "lapse by the clock": ("executor_state", "lapse().raise();", "", "LapseCloses"),
    "admission closes": ("executor_state", "|| found->second->loss", "", "RevokedShard"),
    "drain": ("executor_sweeper", "tenure.stays.empty()", "true", "RevokedShard"),
    "release comes last": ("executor_sweeper", "if (tenures_.count(shard) == 0) {", "{", "RevokedShard"),
    "loss latches": ("executor_sweeper", "log->set_latch(why);", "", "StartReturns"),
    "grant from the send": ("locks_grant", "deadline = sent +", "deadline = now() +", "LateGrantCounts"),
    "late grant": ("locks_grant", "!grant->is_live()", "false", "BehindItsLease"),
    "one recall": ("locks_grant", "token == slot->recalled_token", "false", "RecallsOnce"),
    "membership moved": ("locks_grant", "map.epoch() < map_->epoch()", "false", "AskedForAgain"),
    "tenure in doubt": ("locks_grant", "if (slot->in_doubt)", "if (false)", "TheNextSection"),
    "cut ends the tenure": ("locks_state", "|| error.kind() == ErrorKind::connection", "", "IsCutOff"),
    "lapse is final": ("locks_keeper", "grant && grant->is_live()", "grant", "LapseNeedsNoAnswer"),
    "owner from the send": ("renewal", "due[i]->leased(sent)", "due[i]->leased(now())", "CountsFromWhen"),
    "owner lapses": ("log_state", "!latch_ && now() >= lapse_", "false", "SlowCallback"),
    "owner is refused": ("renewal", "error.kind() == ErrorKind::refused) {", "false) {", "RefusedRenewal"),
    "wait is confirmed": ("campaign", "now() < sent + renewal_interval(session_->options.lease)", "true", "IsAcquiredAgain"),
    "campaign resigns": ("release_queue", "run_reported([this] { resign(); }, nullptr);", "", "LostReplyResigns"),
    "own key": ("campaign", "end_ == Instant::max() ?", "true ?", "LimitedWaitGets"),
    "first look": ("campaign", "(now() - began_).count()", "0", "OutlastsTheInterval"),
    "rollback decides": ("job", "owner.finish_called || owner.log->latch()", "false", "OnlyIfTheJob"),
    "finish outlasts open work": ("job", "!owner->finish_called || !conclude(*owner)", "true", "IsLeftOpen"),
    "trim is noticed": ("entries", "from_idx <= trimmed.integer()", "from_idx < trimmed.integer()", "SkipsTrimmed"),
    "retries take turns": ("campaign", "!session_->outage.admits_retry(time)", "false", "TakeTurnsToRetry"),
    "chain is an end": ("pool", "ending != Ending::none ||", "", "NothingIsCommitted*postgresql"),
    "work may commit": ("pool", "ending == Ending::commit ?", "!is_of_work ?", "NeverToldToRepeat"),
    "leader stays started": ("campaign", "session_->note_leader(ns_, key_);", "", "StaysStarted"),
    "stale is no outage": ("renewal", "!was_answered || !is_break(why)", "true", "FailsAgainIsAnOutage"),
    "read-only passes": ("failure", '"25006", "25P03"', '"25P03"', "ReadOnlyServerIsWaited"),
    "errors are escaped": ("failure", "{kind, escaped(message),", "{kind, message,", "NamesAreEscaped"),
    "release is repeated": ("release_queue", "pool->release_queue.add(releases);", "", "FailedRelease"),
    "last release waits": ("release_queue", "closed_ ? std::max", "false ? std::max", "LastAttemptToRelease"),
    "release connects slowly": ("channel", "terms.connect_timeout = limit;", "", "ReleaseMayConnect"),
    "renewal has a limit": ("renewal", "batch.size() == renewal_batch ||", "", "InBatches"),
    "nearest loss first": ("renewal", "a->loss_time() < b->loss_time()", "a->loss_time() > b->loss_time()",
                           "NearestToItsLoss"),
    "renewal goes first": ("loan", "pool_->renewing_ > 0", "false", "DoesNotStarve*sqlite"),
    "locked stays": ("locks_keeper", "|| !slot.line.empty()", "", "RecalledKey"),
    "stall covers a lease": ("session_state", "*max_stall < options.lease", "false", "LessThanTheLease"),
    "stall ends renewals": ("stall_watch", "quiet < session->max_stall", "true", "OnlyProgress"),
    "stall is final": ("stall_watch", "stalled_ = true;", "", "OnlyProgress"),
    "acquire is progress": ("campaign", "owner->log->note_progress();", "", "OnlyProgress"),
    "call is progress": ("owner", "usable(state_)->log->note_progress();", "", "OnlyProgress"),
    "append is progress": ("log_commit", "note_progress();", "", "OnlyProgress"),
    "assertion is progress": ("log_transaction", "note_progress(); work(", "work(", "OnlyProgress"),
    "commit is progress": ("log_transaction", "}); note_progress();", "});", "OnlyProgress"),
    "wait is progress": ("stall_watch", "waits_ > 0", "false", "OnlyProgress"),
    "end of a wait is progress": ("states", "log->note_progress(); --waits_;", "--waits_;", "OnlyProgress"),
    "loss ends a transaction": ("log_state", "breaker_.trip();", "", "HangsBeforeOrAfter*sqlite"),
    "hang after the begin": ("pool", "push_back(pool); arm();", "push_back(pool);", "HangsBeforeOrAfter*sqlite"),
    "hang after a statement": ("pool", "{ arm(); }", "{}", "ErrorIsCaught*postgresql"),
    "loss interrupts sqlite": ("sqlite", "->shortened(connection->deadline_); return", "->deadline_; return",
                               "ErrorIsCaught*sqlite"),
    "only with a limit": ("campaign", "session_->max_stall != Duration::max()", "true", "WithoutALimitALoss"),
}

# The same for `fence run`: a file of client/cli, and a test of test_run*.py.
RUN_RULES = {
    "watchdog kills": ("process_group", "kill_all(); _exit(0);", "_exit(0);", "kill_9"),
    "watchdog has a deadline": ("process_group", "group != 0 && now() >= deadline", "false", "stopped_alone"),
    "group is awaited": ("process_group", "status_ && waitid(", "status_ || !waitid(", "key_is_kept"),
    "session is awaited": ("process_group", "processes().empty()", "true", "under_timeout and term and alone"),
    "all groups end": ("process_group", "groups.insert(one.group);", "", "under_timeout and kill and alone"),
    "watchdog notes su": ("process_group", "processes(); // If the runner", "//", "under_su and kill"),
    "su's session is kept": ("processes", "slot.is_kept && !members.empty()", "false", "under_su and term"),
    "su's daemon is left": ("processes", "slot.is_kept && !members.empty()", "!members.empty()", "daemon_of_su"),
    "watchdog has a session": ("process_group", "setsid(); // Otherwise", "setpgid(0, 0); //",
                               "whole_session"),
    "rest gets time": ("run", "group->status() == 0 ? lease : grace", "Duration(0)", "key_is_kept"),
    "rest fails the job": ("run", "status == 0 ? static_cast<int>(Exit::failed) : status", "status",
                           "helper_that_does_not_end"),
    "terminal on first use": ("process_group", "number == SIGTTIN || number == SIGTTOU", "false", "terminal and cat"),
    "kill before the expiry": ("run", "owner.remaining() - lease / 10", "owner.remaining() + lease", "stopped_alone"),
    "term comes first": ("run", "group->signal_all(SIGTERM);", "", "takeover_ends"),
    "file is progress": ("run", "file && file->has_changed()", "false", "change_of_the_file"),
    "same file is none": ("progress_file", "version) != version", "version).has_value()", "change_of_the_file"),
    "missing file is none": ("progress_file", "return false;", "return true;", "change_of_the_file"),
    "creation is progress": ("progress_file", "seen_.reset();", "", "change_of_the_file"),
    "replacement is progress": ("progress_file", "file.st_ino", "0", "change_of_the_file"),
    "any other time is progress": ("progress_file", "!= version", "< version", "change_of_the_file"),
}


def write_mutant(folder, file, intact, broken, path):
    """With the other files of its folder, which the library has in one object."""
    original = next((TOP / folder).rglob(f"{file}.cc"))
    source, places = re.subn(r"\s+".join(map(re.escape, intact.split())), broken, original.read_text())
    assert places == 1
    path.write_text("".join(source if one == original else f'#include "{one}"\n'
                            for one in sorted(original.parent.glob("*.cc"))))


@pytest.mark.long("mutants")
@pytest.mark.parametrize("rule", RUN_RULES)
def test_broken_rule_of_run_is_noticed(rule, tmp_path):
    file, intact, broken, test = RUN_RULES[rule]
    write_mutant("client/cli", file, intact, broken, tmp_path / "mutant.cc")
    succeed("clang++-22", "-std=c++23", "-I.", f"-I{BUILD}/obj", *make_variable("DEFINES"),
            *make_variable("CLIENT_INCLUDES"), "-o", tmp_path / "mutant", tmp_path / "mutant.cc",
            f"{BUILD}/client/libfence_client.a", *make_variable("CLIENT_LIBS"))

    def status_with(program):
        return run("env", f"FENCE_COMMAND={program}", sys.executable, "-m", "pytest", "-c", "regress/pytest.ini",
                   f"--basetemp={tmp_path}/inner", *TOP.glob("regress/client/test_run*.py"), "-k",
                   f"{test} and sqlite")[0]
    assert (status_with(TOP / BUILD / "client/fence"), status_with(tmp_path / "mutant")) == (0, 1)
    (tmp_path / "mutant").unlink()


@pytest.mark.long("mutants")
@pytest.mark.parametrize("rule", RULES)
def test_broken_rule_is_noticed(rule, tmp_path, pytestconfig):
    file, intact, broken, test = RULES[rule]
    write_mutant("client/src", file, intact, broken, tmp_path / "mutant.cc")
    subprocess.run(["clang++-22", "-std=c++23", "-I.", *make_variable("DEFINES"),
                    *make_variable("CLIENT_INCLUDES"), "-o", tmp_path / "mutant",
                    tmp_path / "mutant.cc", *make_variable("CLIENT_TEST_INPUTS"), *make_variable("CLIENT_LIBS"),
                    "-lgtest_main", "-lgtest"], cwd=TOP, check=True)
    environment = client_server(pytestconfig).environment()

    def passes(program):
        return subprocess.run([program, f"--gtest_filter=*{test}*", "--gtest_fail_fast"], cwd=TOP, timeout=300,
                              env={**environment, "TEST_TMPDIR": f"{tmp_path}/"}, check=False).returncode == 0
    assert passes(TOP / BUILD / "regress/client")
    # A mutant that only opens a race can win it, as a renewal that finds the write lock free does.
    assert not all(passes(tmp_path / "mutant") for _ in range(5))
    (tmp_path / "mutant").unlink()


def test_the_gate_runs_every_witness():
    assert gate.left_out([*(("client", f".cc::*{rule[-1]}") for rule in RULES.values()),
                          *(("client", f"/test_run and {rule[-1]} and sqlite") for rule in RUN_RULES.values())]) == []
