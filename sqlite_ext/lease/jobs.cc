// fence_once, fence_step and fence_finish.
//
// SQLite does not say how a transaction has ended. But it has one writer at a time, so a step is a
// random value of the key, which stands for as long as it is the stored one.
#include "core/base/number.h"
#include "core/lease/job.h"
#include "core/oplog/append.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/lease/campaign.h"
#include "sqlite_ext/state/content.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

std::string_view read_words(SqlCall& call, int argument, const Reason& fault) {
  call.require(call.type(argument) == SQLITE_TEXT, fault);
  return call.payload(argument, fault);
}

// As SqlCall::number, but a tick may be negative. It is unknown for NULL.
Maybe<int64_t> read_tick(SqlCall& call, int argument) {
  const int type = call.type(argument);
  if (type == SQLITE_NULL) {
    return {};
  }
  Maybe<int64_t> tick;
  if (type == SQLITE_INTEGER) {
    tick = sqlite3_value_int64(call.value(argument));
  } else if (type == SQLITE_FLOAT) {
    const ParsedNumber parsed = integer_from_double(sqlite3_value_double(call.value(argument)));
    tick = parsed.ok ? parsed.value : Maybe<int64_t>();
  } else {
    tick = integer_in(read_words(call, argument, reasons::bad_tick));
  }
  call.require(tick.known, reasons::bad_tick);
  return tick;
}

// They are unknown for NULL.
Maybe<std::string_view> read_steps(SqlCall& call, int argument) {
  if (call.is_null(argument)) {
    return {};
  }
  const std::string_view steps = read_words(call, argument, reasons::bad_steps);
  call.require(is_list_of_steps(steps), reasons::bad_steps);
  return steps;
}

JobRun read_run(SqlCall& call, int argument) {
  const Maybe<JobRun> run = parse_run(read_words(call, argument, reasons::bad_run));
  call.require(run.known, reasons::bad_run);
  return run.value;
}

// These two return the lambdas by which core/ reads and stores a key's marks.

auto mark_reader(Call& call, const LogName& name, const LogState& log) {
  return [&](std::string_view mark, FoundValue* found) {
    *found = read_value(call, name, log.seal_key, mark, {});
    return call.ok();
  };
}

auto mark_writer(Call& call, const OwnerCall& caller, const LogState& log) {
  return [&](std::string_view mark, std::string_view text) {
    const Claimant& owner = caller.claimant;
    const FoundValue found = read_value(call, caller.name, log.seal_key, mark, text);
    if (put_changes(found, owner.epoch)) {
      store_value(call, caller.name, log.seal_key, mark, {owner.epoch, owner.writer, text},
                  found.exists);
    }
    return call.ok();
  };
}

JobMarks find_marks(Call& call, const LogName& name, const LogState& log) {
  JobMarks marks;
  if (log.lives()) {
    read_marks(&marks, mark_reader(call, name, log));
  }
  return marks;
}

// Campaigns for the key while the job is due. A refusal points into the verdict.
void poll_job(Call& call, const JobRequest& request, Campaign& campaign, JobVerdict& verdict) {
  const LogState& log = campaign.log();
  JobMarks marks;
  int64_t epoch_before = 0;
  const auto is_due = [&] {
    epoch_before = log.lives() ? log.record.epoch : 0;
    marks = find_marks(call, campaign.name(), log);
    verdict = judge_job(request, marks, now_ms());
    if (verdict.reason != nullptr) {
      call.refuse(verdict.refusal());
    }
    return verdict.state == JobState::due;
  };
  const auto note_attempt = [&] {
    const OwnerCall owner = campaign.owner();
    write_attempt(marks, verdict, epoch_before, owner.claimant.epoch,
                  mark_reader(call, owner.name, log), mark_writer(call, owner, log));
  };
  campaign.poll(is_due, note_attempt);
  if (verdict.state != JobState::due) {
    campaign.withdraw();
  }
}

// Returns the result of fence_finish if its steps decide it, and nothing if the run is to be
// marked.
Maybe<bool> judge_steps(Call& call, const OwnerCall& caller, const JobRun& run,
                        std::string_view steps) {
  const JobMarks marks = find_marks(call, caller.name, read_log(call, caller, judge_owner_mode));
  if (has_finished(marks, caller.claimant.epoch, run)) {
    return true;
  }
  const LogState log = read_owned_log(call, caller, judge_owner_mode);
  const auto stands = [&](std::string_view word) {
    const FoundValue found = read_value(call, caller.name, log.seal_key, step_mark, word);
    return call.ok() && found.same_bytes && parse_step(word).known;
  };
  return all_words(steps, stands) || !layer(Layer::steps_stand) ? Maybe<bool>() : false;
}

// A row does not say which transaction has stored it, so the transaction remembers its own marks.
// A call with steps never gets here for a run that is finished.
void note_mark(Call& call, const OwnerCall& caller, const JobMarks& marks, const JobRun& run) {
  if (!call.ok()) {
    return;
  }
  Transaction& transaction = call.transaction();
  const auto& [ns, key] = caller.name;
  if (has_finished(marks, caller.claimant.epoch, run)) {
    if (transaction.marked.find(ns, key) == nullptr && layer(Layer::finish_alone)) {
      note_repeat(call, repeat_refusal(reasons::finished_beside_writes, ns, key, caller.claimant));
    }
  } else if (transaction.enlisted() && (marks_tick(marks, run) || run.date_ms.known)) {
    call.require_memory(transaction.marked.add(ns, key, caller.claimant.epoch, transaction.level));
  }
}

void mark_run(Call& call, const OwnerCall& caller, const JobRun& run) {
  check_epoch_used(call, caller);
  const LogState log = read_owned_log(call, caller, judge_owner_mode);
  remember_epoch(call, caller);
  const JobMarks marks = find_marks(call, caller.name, log);
  note_mark(call, caller, marks, run);
  call.note_write();
  write_marks(marks, run, now_ms(), mark_writer(call, caller, log));
  if (read_value(call, caller.name, log.seal_key, step_mark, {}).exists) {
    remove_value(call, caller, step_mark);
  }
}

// Returns whether the run is marked now. It is not if one of its steps was undone.
bool finish(Call& call, const OwnerCall& caller, const JobRun& run,
            const Maybe<std::string_view>& steps) {
  // Neither answer of the steps needs the write lock, which a successor or the caller's other
  // connection may have.
  if (steps.known && !in_transaction(call.db())) {
    Attempt unlocked(call);
    const Maybe<bool> answer = judge_steps(unlocked, caller, run, steps.value);
    if (unlocked.ok() && answer.known) {
      return answer.value;
    }
  }
  const auto judge = [&](Call& asked) {
    if (steps.known) {
      judge_steps(asked, caller, run, steps.value);
    } else {
      check_epoch_used(asked, caller);
      read_owned_log(asked, caller, judge_owner_mode);
    }
  };
  Maybe<bool> answer;
  const auto write = [&] {
    answer = steps.known ? judge_steps(call, caller, run, steps.value) : Maybe<bool>();
    if (!answer.known) {
      mark_run(call, caller, run);
    }
  };
  // Others skip the job as soon as they see the mark, so a power cut must not take it back.
  run_durably(call, judge, write, OnRefusal::doom);
  return !answer.known || answer.value;
}

}  // namespace

// (namespace, key, writer[, tick[, min_interval_ms[, lease_ms[, label[, waited_ms]]]]])
FENCE_FUNCTION(fence_once) {
  Campaign campaign(call);
  JobRequest request;
  request.tick = read_tick(call, 3);
  request.interval_ms = call.number_or(4, reasons::bad_interval, 0);
  call.require(request.has_schedule(), reasons::no_schedule);
  campaign.read_terms(5);
  request.waited_ms = call.is_given(7) ? call.number(7, reasons::bad_waited_ms) : 0;
  JobVerdict verdict;
  poll_job(call, request, campaign, verdict);
  if (call.ok()) {
    JsonResult json(call.context());
    put_job(verdict, campaign.result(), &json);
    json.finish();
  }
}

// Only the clients of 0.10.0 call fence_step. Remove it in the release after 0.11.0.
// (namespace, key, epoch, writer[, steps]). No other transaction is open, so no step is returned.
FENCE_FUNCTION(fence_step) {
  const OwnerCall caller = read_owner(call);
  read_steps(call, 4);
  check_epoch_given(call, caller);
  uint64_t random = 0;
  sqlite3_randomness(sizeof random, &random);
  const JobText step = text_of({as_server_run(random), 0, 0});
  enter_block(call);
  const auto judge = [&](Call& asked) { return read_owned_log(asked, caller, judge_owner_mode); };
  run_owner_write(call, caller, judge, [&](LogState& log) {
    call.note_write();
    mark_writer(call, caller, log)(step_mark, step.view());
  });
  call.result(step.view());
}

// (namespace, key, epoch, writer, run[, steps])
FENCE_FUNCTION(fence_finish) {
  const OwnerCall caller = read_owner(call);
  const JobRun run = read_run(call, 4);
  const Maybe<std::string_view> steps = read_steps(call, 5);
  check_epoch_given(call, caller);
  call.result(finish(call, caller, run, steps));
}

}  // namespace fence
