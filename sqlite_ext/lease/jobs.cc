// fence_once, fence_step and fence_finish.
//
// SQLite does not say how a transaction has ended. But it has one writer at a time, so a step is a
// random value of the key, which stands for as long as it is the stored one.
#include "core/base/number.h"
#include "core/lease/job.h"
#include "core/oplog/append.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/lease/campaign.h"
#include "sqlite_ext/state/content.h"

namespace fence {

namespace {

bool is_given(int count, sqlite3_value** values, int argument) noexcept {
  return argument < count && sqlite3_value_type(values[argument]) != SQLITE_NULL;
}

bool read_words(sqlite3_value* value, const Reason& fault, std::string_view* text,
                Failure* failure) noexcept {
  return passes(sqlite3_value_type(value) == SQLITE_TEXT ? nullptr : &fault, failure) &&
         read_bytes(value, fault, text, failure);
}

// As read_number, but it may be negative.
bool read_tick(sqlite3_value* value, Maybe<int64_t>* tick, Failure* failure) noexcept {
  std::string_view text;
  if (sqlite3_value_type(value) == SQLITE_INTEGER) {
    *tick = sqlite3_value_int64(value);
  } else if (sqlite3_value_type(value) == SQLITE_FLOAT) {
    const ParsedNumber parsed = integer_from_double(sqlite3_value_double(value));
    *tick = parsed.ok ? parsed.value : Maybe<int64_t>();
  } else if (read_words(value, reasons::bad_tick, &text, failure)) {
    *tick = integer_in(text);
  }
  return !failure->failed() && passes(tick->known ? nullptr : &reasons::bad_tick, failure);
}

// The arguments of fence_once.
bool read_request(int count, sqlite3_value** values, Campaign* campaign, JobRequest* request,
                  Failure* failure) noexcept {
  return campaign->read_candidate(values, failure) &&
         (!is_given(count, values, 3) || read_tick(values[3], &request->tick, failure)) &&
         (!is_given(count, values, 4) ||
          read_number(values[4], reasons::bad_interval, &request->interval_ms, failure)) &&
         passes(request->has_schedule() ? nullptr : &reasons::no_schedule, failure) &&
         (count < 6 || campaign->read_terms(count - 5, values + 5, failure)) &&
         (count < 8 ||
          read_number(values[7], reasons::bad_waited_ms, &request->waited_ms, failure));
}

bool read_steps(sqlite3_value* value, std::string_view* steps, Failure* failure) noexcept {
  return read_words(value, reasons::bad_steps, steps, failure) &&
         passes(is_list_of_steps(*steps) ? nullptr : &reasons::bad_steps, failure);
}

bool read_run(sqlite3_value* value, Maybe<JobRun>* run, Failure* failure) noexcept {
  std::string_view text;
  if (!read_words(value, reasons::bad_run, &text, failure)) {
    return false;
  }
  *run = parse_run(text);
  return passes(run->known ? nullptr : &reasons::bad_run, failure);
}

// A bad writer comes before the other arguments, and a missing epoch after them.
template <typename ReadRest>
bool read_job_call(Connection* connection, sqlite3_value** values, OwnerCall* call,
                   ReadRest read_rest, Failure* failure) noexcept {
  return read_owner_call(connection, values, call, failure) &&
         (call->writer_sound || check_epoch_given(*call, failure)) && read_rest() &&
         check_epoch_given(*call, failure);
}

bool find_marks(Connection* connection, const LogName& name, const LogState& log, JobMarks* marks,
                Failure* failure) noexcept {
  return !log.lives() || read_marks(marks, [&](std::string_view mark, FoundValue* found) {
    return read_value(connection, name, log.seal_key, mark, {}, found, failure);
  });
}

bool put_mark(Connection* connection, const OwnerCall& call, const LogState& log,
              std::string_view mark, std::string_view text, Failure* failure) noexcept {
  FoundValue found;
  return read_value(connection, call.name, log.seal_key, mark, text, &found, failure) &&
         (!put_changes(found, call.claimant.epoch) ||
          store_value(connection, call.name, log.seal_key, mark,
                      {call.claimant.epoch, call.claimant.writer, text}, found.exists, failure));
}

// Campaigns for the key while the job is due. A failure points into the verdict.
bool poll_job(Connection* connection, const JobRequest& request, Campaign* campaign,
              JobVerdict* verdict, Failure* failure) noexcept {
  JobMarks marks;
  int64_t epoch_before = 0;
  const auto admit = [&](bool* is_candidate, Failure* refused) {
    marks = {};
    epoch_before = campaign->log().lives() ? campaign->log().record.epoch : 0;
    if (!find_marks(connection, campaign->name(), campaign->log(), &marks, refused)) {
      return false;
    }
    *verdict = judge_job(request, marks, now_ms());
    if (verdict->reason != nullptr) {
      refused->refuse(verdict->refusal());
      return false;
    }
    *is_candidate = verdict->state == JobState::due;
    return true;
  };
  const auto note_attempt = [&](Failure* refused) {
    const OwnerCall& owner = campaign->owner();
    const LogState& log = campaign->log();
    return write_attempt(
        marks, *verdict, epoch_before, owner.claimant.epoch,
        [&](std::string_view mark, FoundValue* found) {
          return read_value(connection, owner.name, log.seal_key, mark, {}, found, refused);
        },
        [&](std::string_view mark, std::string_view text) {
          return put_mark(connection, owner, log, mark, text, refused);
        });
  };
  return campaign->poll(admit, note_attempt, failure) &&
         (verdict->state == JobState::due || campaign->withdraw(failure));
}

// Asserts the key, and calls write(const LogState&, Failure*).
template <typename Write>
bool write_as_owner(Connection* connection, const OwnerCall& call, Write write,
                    Failure* failure) noexcept {
  return run_owner_write(
      connection, call,
      [&](LogState* log, Failure* refused) {
        return judge_writer(connection, call, log, refused, judge_owner_mode);
      },
      [&](LogState* log, WriteProgress* progress, Failure* refused) {
        progress->partial = true;
        return write(*log, refused);
      },
      failure);
}

// What the steps given to fence_finish decide. None: the run is to be marked.
bool judge_steps(Connection* connection, const OwnerCall& call, const JobRun& run,
                 std::string_view steps, Maybe<bool>* result, Failure* failure) noexcept {
  LogState log;
  JobMarks marks;
  if (!read_log(connection, call, judge_owner_mode, &log, failure) ||
      !find_marks(connection, call.name, log, &marks, failure)) {
    return false;
  }
  if (has_finished(marks, call.claimant.epoch, run)) {
    *result = true;
    return true;
  }
  const auto stands = [&](std::string_view word) {
    FoundValue found;
    return read_value(connection, call.name, log.seal_key, step_mark, word, &found, failure) &&
           found.same_bytes && parse_step(word).known;
  };
  if (judge_writer(connection, call, &log, failure, judge_owner_mode)) {
    *result = all_words(steps, stands) || !layer(Layer::steps_stand) ? Maybe<bool>() : false;
  }
  return !failure->failed();
}

// A row does not say which transaction has stored it, so the transaction remembers its own marks.
// A call with steps never gets here for a run that is finished.
bool note_mark(Connection* connection, const OwnerCall& call, const JobMarks& marks,
               const JobRun& run, Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  const auto& [ns, key] = call.name;
  if (has_finished(marks, call.claimant.epoch, run)) {
    return transaction.marked.find(ns, key) != nullptr || !layer(Layer::finish_alone) ||
           note_repeat(connection,
                       repeat_refusal(reasons::finished_beside_writes, ns, key, call.claimant),
                       failure);
  }
  if (transaction.enlisted() && (marks_tick(marks, run) || run.date_ms.known) &&
      !transaction.marked.add(ns, key, call.claimant.epoch, transaction.level)) {
    failure->out_of_memory();
  }
  return !failure->failed();
}

bool mark_run(Connection* connection, const OwnerCall& call, const JobRun& run,
              WriteProgress* progress, Failure* failure) noexcept {
  LogState log;
  JobMarks marks;
  if (!check_epoch_used(connection, call, failure) ||
      !judge_writer(connection, call, &log, failure, judge_owner_mode) ||
      !remember_epoch(connection, call, failure) ||
      !find_marks(connection, call.name, log, &marks, failure) ||
      !note_mark(connection, call, marks, run, failure)) {
    return false;
  }
  progress->partial = true;
  const auto put = [&](std::string_view mark, std::string_view text) {
    return put_mark(connection, call, log, mark, text, failure);
  };
  FoundValue step;
  return write_marks(marks, run, now_ms(), put) &&
         read_value(connection, call.name, log.seal_key, step_mark, {}, &step, failure) &&
         (!step.exists || remove_value(connection, call.name, call.claimant, step_mark, failure));
}

bool finish(Connection* connection, const OwnerCall& call, const JobRun& run,
            const Maybe<std::string_view>& steps, Maybe<bool>* result, Failure* failure) noexcept {
  const auto decide = [&](Failure* refused) {
    return !steps.known || judge_steps(connection, call, run, steps.value, result, refused);
  };
  const auto judge = [&](Failure* stale) {
    LogState log;
    return name_refusal(call,
                        steps.known
                            ? decide(stale)
                            : check_epoch_used(connection, call, stale) &&
                                  judge_writer(connection, call, &log, stale, judge_owner_mode),
                        stale);
  };
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    return name_refusal(
        call,
        decide(refused) && (result->known || mark_run(connection, call, run, progress, refused)),
        refused);
  };
  // Neither answer needs the write lock, which a successor or the caller's other connection may
  // have.
  if (Failure ignored;
      !in_transaction(connection->db) && steps.known && decide(&ignored) && result->known) {
    return true;
  }
  // Others skip the job as soon as they see the mark, so a power cut must not take it back.
  return run_durably(connection, judge, write, failure, OnRefusal::doom);
}

}  // namespace

// (namespace, key, writer[, tick[, min_interval_ms[, lease_ms[, label[, waited_ms]]]]])
void fence_once(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Campaign campaign(connection);
  JobRequest request;
  JobVerdict verdict;
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_request(count, values, &campaign, &request, &failure) ||
      !poll_job(connection, request, &campaign, &verdict, &failure)) {
    failure.name_key(campaign.name().ns, campaign.name().key);
    failure.raise(context);
    return;
  }
  JsonResult json(context);
  put_job(verdict, campaign.result(), &json);
  json.finish();
}

// Only the clients of 0.10.0 call fence_step. Remove it in the release after 0.11.0.
// (namespace, key, epoch, writer[, steps]). No other transaction is open, so no step is returned.
void fence_step(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  OwnerCall call;
  std::string_view steps;
  uint64_t random = 0;
  sqlite3_randomness(sizeof random, &random);
  const JobText step = text_of({as_server_run(random), 0, 0});
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto read_rest = [&] {
    return !is_given(count, values, 4) || read_steps(values[4], &steps, &failure);
  };
  const auto write = [&](const LogState& log, Failure* refused) {
    return put_mark(connection, call, log, step_mark, step.view(), refused);
  };
  if (!scope.entered() || !read_job_call(connection, values, &call, read_rest, &failure) ||
      !enter_block(connection, &failure) || !write_as_owner(connection, call, write, &failure)) {
    failure.name_key(call.name.ns, call.name.key);
    failure.raise(context);
    return;
  }
  sqlite3_result_text(context, step.c_str(), -1, SQLITE_TRANSIENT);
}

// (namespace, key, epoch, writer, run[, steps])
void fence_finish(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  OwnerCall call;
  Maybe<JobRun> run;
  Maybe<std::string_view> steps;
  Maybe<bool> result;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto read_rest = [&] {
    steps.known = is_given(count, values, 5);
    return read_run(values[4], &run, &failure) &&
           (!steps.known || read_steps(values[5], &steps.value, &failure));
  };
  if (!scope.entered() || !read_job_call(connection, values, &call, read_rest, &failure) ||
      !finish(connection, call, run.value, steps, &result, &failure)) {
    failure.name_key(call.name.ns, call.name.key);
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, !result.known || result.value ? 1 : 0);
}

}  // namespace fence
