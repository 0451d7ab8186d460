// fence_once, fence_step and fence_finish.
#include "core/base/layer.h"
#include "core/lease/job.h"
#include "pg_ext/base/json.h"
#include "pg_ext/lease/lease_calls.h"
#include "pg_ext/lease/takeover.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/owned_write.h"
#include "pg_ext/txn/whole_transaction.h"

extern "C" {
#include "access/transam.h"
#include "utils/fmgrprotos.h"
#include "utils/timestamp.h"
#include "utils/xid8.h"
}

namespace fence {

namespace {

int64_t unix_ms() {
  constexpr int64_t epoch_s = int64_t{POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE} * SECS_PER_DAY;
  return GetCurrentTimestamp() / 1000 + epoch_s * 1000;
}

// What is committed now, or this transaction's own, whatever the snapshot.
auto mark_reader(const RecordName& name, const StoredRecord& record) {
  return [&](std::string_view mark, FoundValue* found) {
    const StoredValue stored = record.lives ? find_value(name, record, mark) : StoredValue();
    *found = {stored.exists, stored.epoch, false, integer_in(stored.value)};
    return true;
  };
}

JobMarks find_marks(const RecordName& name, const StoredRecord& record) {
  JobMarks marks;
  read_marks(&marks, mark_reader(name, record));
  return marks;
}

// Whether this transaction has marked a run. The time in finished_mark would not tell, because two
// runs can end in one millisecond.
bool has_own_mark(const RecordName& name, const StoredRecord& record) {
  return find_value(name, record, tick_mark).is_own ||
         find_value(name, record, started_mark).is_own;
}

JobVerdict check_job(const RecordName& name, const JobRequest& request, const JobMarks& marks) {
  const JobVerdict verdict = judge_job(request, marks, unix_ms());
  if (verdict.reason != nullptr) {
    Refusal refusal = verdict.refusal();
    refusal.ns = name.ns;
    refusal.key = name.key;
    raise_error(refusal);
  }
  return verdict;
}

// NULL is none.
std::string_view read_steps(const Arguments& arguments, int argument) {
  const std::string_view steps =
      arguments.is_null(argument) ? std::string_view() : bytes_of(arguments.datum(argument));
  if (!is_list_of_steps(steps)) {
    arguments.refuse(reasons::bad_steps);
  }
  return steps;
}

enum class StepState : unsigned char { lost, committed, open_here, open_elsewhere };

StepState state_of(std::string_view word) {
  const Maybe<JobStep> step = parse_step(word);
  const FullTransactionId id = FullTransactionIdFromU64(step.value.subtransaction);
  // pg_xact_status raises an error for an ID that is not yet in use.
  if (!step.known || !FullTransactionIdPrecedes(id, ReadNextFullTransactionId()) ||
      (step.value.server_run != as_server_run(find_lease_clock().run) && layer(Layer::step_run))) {
    return StepState::lost;
  }
  LOCAL_FCINFO(call, 1);
  InitFunctionCallInfoData(*call, nullptr, 1, InvalidOid, nullptr, nullptr);
  call->args[0] = {FullTransactionIdGetDatum(id), false};
  const Datum result = pg_xact_status(call);
  const std::string_view status = call->isnull ? "forgotten" : bytes_of(result);
  if (status != "in progress") {
    return status == "committed" ? StepState::committed : StepState::lost;
  }
  return TransactionIdIsCurrentTransactionId(XidFromFullTransactionId(id))
             ? StepState::open_here
             : StepState::open_elsewhere;
}

// Whether the step is stored if this transaction commits.
bool stands(std::string_view word) {
  const StepState state = state_of(word);
  return state == StepState::committed || state == StepState::open_here;
}

}  // namespace

// (namespace, key, writer, tick, min_interval_ms, lease_ms, label, waited_ms)
FENCE_FUNCTION(fence_pg_once) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  OwnerCall call;
  call.name = arguments.record_name();
  call.claimant.writer = arguments.writer(2);
  JobRequest request;
  if (!arguments.is_null(3)) {
    request.tick = DatumGetInt64(arguments.datum(3));
  }
  request.interval_ms = arguments.number_or(4, reasons::bad_interval, 0);
  if (!request.has_schedule()) {
    arguments.refuse(reasons::no_schedule);
  }
  const int64_t lease_ms = arguments.judged(5, judge_campaign_lease_ms);
  const std::string_view label = arguments.label(6);
  request.waited_ms = arguments.number(7, reasons::bad_waited_ms);
  admit_takeover(call.name);

  const StoredRecord before = read_record(call.name, Reading::glance);
  JobVerdict verdict = check_job(call.name, request, find_marks(call.name, before));
  CampaignResult campaign;
  if (verdict.state == JobState::due) {
    campaign = poll_campaign(fcinfo, call.name, call.claimant.writer, lease_ms, label);
  }
  if (campaign.owned) {
    const StoredRecord record = read_record(call.name, Reading::glance);
    const JobMarks marks = find_marks(call.name, record);
    // The previous owner may have finished meanwhile. Now it can commit nothing more.
    if (layer(Layer::job_rechecks)) {
      verdict = check_job(call.name, request, marks);
    }
    call.claimant.epoch = campaign.epoch;
    write_attempt(marks, verdict, before.lives ? before.epoch : 0, campaign.epoch,
                  mark_reader(call.name, record),
                  [&](std::string_view mark, std::string_view text) {
                    OwnedWrite write(nullptr, call);
                    write.change_value(mark, &text);
                    write.end({});
                    return true;
                  });
  }
  if (verdict.state != JobState::due) {
    resign(fcinfo, call.name, call.claimant.writer);
    commit_like_a_write();  // the standbys may not have confirmed the run that is done
  }
  JsonResult json;
  put_job(verdict, campaign, &json);
  PG_RETURN_DATUM(json.as_jsonb());
}

// Only the clients of 0.10.0 call fence_step. Remove it in the release after 0.11.0.
// (namespace, key, epoch, writer, steps)
FENCE_FUNCTION(fence_pg_step) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  std::string_view steps;
  assert_in_block(arguments.owner_call([&] { steps = read_steps(arguments, 4); }));
  const FullTransactionId own =
      layer(Layer::step_savepoint) ? GetCurrentFullTransactionId() : GetTopFullTransactionId();
  const JobText step =
      text_of({as_server_run(begin_lease_clock().run),
               static_cast<int64_t>(U64FromFullTransactionId(GetTopFullTransactionId())),
               static_cast<int64_t>(U64FromFullTransactionId(own))});
  StringInfoData result;
  initStringInfo(&result);
  appendStringInfoString(&result, step.c_str());
  all_words(steps, [&](std::string_view word) {
    if (state_of(word) == StepState::open_elsewhere) {
      appendStringInfo(&result, " %.*s", static_cast<int>(word.size()), word.data());
    }
    return true;
  });
  PG_RETURN_DATUM(CStringGetTextDatum(result.data));
}

// (namespace, key, epoch, writer, run, steps)
FENCE_FUNCTION(fence_pg_finish) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  Maybe<JobRun> run;
  std::string_view steps;
  const OwnerCall call = arguments.owner_call([&] {
    run = parse_run(arguments.is_null(4) ? "" : bytes_of(arguments.datum(4)));
    if (!run.known) {
      arguments.refuse(reasons::bad_run);
    }
    steps = read_steps(arguments, 5);
  });
  check_may_write(call.name.ns);
  check_owner_mode(call);
  if (!arguments.is_null(5)) {
    const StoredRecord record = read_record(call.name, Reading::glance);
    if (has_finished(find_marks(call.name, record), call.claimant.epoch, run.value)) {
      commit_like_a_write();  // the standbys may not have confirmed that commit
      PG_RETURN_BOOL(true);
    }
    if (const Reason* reason = judge_owner(record.ownership(), call.claimant)) {
      refuse(refusal_by(record, call.name, call.claimant, *reason));
    }
    if (!all_words(steps, stands) && layer(Layer::steps_stand)) {
      PG_RETURN_BOOL(false);
    }
  }
  OwnedWrite write(fcinfo, call);
  write.check_owner();
  write.exclude_other_sessions();  // one of which may be marking this run, or a later tick
  const JobMarks marks = find_marks(call.name, write.record());
  if (arguments.is_null(5) && !write.is_bare() &&
      has_finished(marks, call.claimant.epoch, run.value) &&
      !has_own_mark(call.name, write.record()) && layer(Layer::finish_alone)) {
    note_repeat(repeat_refusal(reasons::finished_beside_writes, call.name.ns, call.name.key,
                               call.claimant));
  }
  write_marks(marks, run.value, unix_ms(), [&](std::string_view mark, std::string_view text) {
    write.change_value(mark, &text);
    return true;
  });
  commit_like_a_write();
  write.end({});
  PG_RETURN_BOOL(true);
}

}  // namespace fence
