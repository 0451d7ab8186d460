// fence_campaign.
#include "sqlite_ext/lease/campaign.h"

#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

// NULL and the empty text mean that there is no label.
std::string_view read_label(SqlCall& call, int argument) {
  const bool is_empty = call.type(argument) == SQLITE_TEXT && call.text(argument).empty();
  return is_empty || call.is_null(argument) ? "" : call.name(argument, reasons::bad_label);
}

}  // namespace

Campaign::Campaign(SqlCall& call)
    : call_(call), key_(call.record_name()), writer_(call.writer(2)) {}

void Campaign::read_terms(int first) {
  if (call_.is_given(first)) {
    lease_ms_ = call_.number(first, reasons::bad_campaign_lease_ms);
    call_.check(judge_campaign_lease_ms(lease_ms_));
  }
  label_ = read_label(call_, first + 1);
}

CampaignStep Campaign::choose_step() const {
  if (!is_candidate_) {
    return CampaignStep::wait;
  }
  Poll found;
  found.owns = is_repeated_campaign(key_.log.ownership(), writer_) && !key_.released_here;
  found.remaining_ms = key_.remaining_ms;
  found.free_ms = key_.free_ms;
  found.is_behind = key_.ahead > 0;
  if (key_.has_place()) {
    found.silent_ms = silent_ms(key_.own, key_.state.now_ms());
  }
  return judge_poll(found);
}

// After a failure, the step is to wait, and nothing needs a flush.
void Campaign::read_key(FunctionRef<bool()> is_candidate) {
  key_.read(call_, {0, writer_, 0, call_.connection()->lock_watch.taken_until_ms()});
  const bool is_admitted = call_.ok() && is_candidate();
  is_candidate_ = is_admitted && call_.ok();
  step_ = choose_step();
}

// The answer to the campaign that won may have been lost before its commit was flushed.
void Campaign::repeat() {
  call_.note_write();
  key_.state.begin_run(call_);
  key_.leave_line(call_);
  key_.state.extend(call_, name(), key_.log, lease_ms_);
  remember_epoch(call_, owner());
  if (!call_.transaction().enlisted()) {
    force_flush(call_);
  }
}

void Campaign::keep_place() {
  const bool joins = !key_.has_place();
  key_.own.holder = writer_;
  key_.own.seen_ms = key_.own.until_ms = key_.state.now_ms() + place_lasts_ms;
  call_.note_write();
  key_.state.begin_run(call_);
  key_.write_place(call_);
  if (joins) {
    write_row(call_, Sql::insert_campaign, "campaign",
              {key_.own.seq, now_ms(), text_or_null(label_)});
  }
}

void Campaign::write() {
  if (must_flush()) {
    flush_at_commit(call_);
  }
  switch (step_) {
    case CampaignStep::renew:
      return repeat();
    case CampaignStep::take:
      return key_.take(call_, {key_.next_epoch(call_), writer_}, lease_ms_, label_);
    case CampaignStep::write_place:
      return keep_place();
    case CampaignStep::wait:
      break;
  }
}

void Campaign::poll(FunctionRef<bool()> is_candidate, FunctionRef<void()> won) {
  LockWatch& lock_watch = call_.connection()->lock_watch;
  const auto run_locked = [&](bool can_flush) {
    const auto read_and_write = [&] {
      lock_watch.have(boot_ms());
      read_key(is_candidate);
      if (must_flush() && !can_flush) {
        return WriteOutcome::needs_flush;
      }
      write();
      if (call_.ok() && wins()) {
        won();
      }
      return WriteOutcome::done;
    };
    if (call_.ok()) {
      lock_watch.ask(boot_ms());
    }
    return run_write(call_, read_and_write, OnRefusal::go_on);
  };
  // A transaction takes the lock first, because a snapshot that has become old cannot write.
  if (in_transaction(call_.db())) {
    run_locked(true);
    return;
  }
  read_key(is_candidate);
  if (must_flush()) {
    const DurableCommit durable(call_);
    run_locked(true);
  } else if (step_ != CampaignStep::wait) {
    flush_if_needed(call_, run_locked);
  }
}

void Campaign::withdraw() {
  if (key_.has_place() || is_repeated_campaign(key_.log.ownership(), writer_)) {
    resign(call_, name(), writer_);
  }
}

CampaignResult Campaign::result() const {
  return wins() ? CampaignResult::won(key_.log.record.epoch, key_.log.last_idx(),
                                      key_.state.remaining_ms(key_.log))
                : CampaignResult::waiting(key_.campaigns_ahead + 1, key_.remaining_ms, key_.label);
}

// (namespace, key, writer[, lease_ms[, label]])
FENCE_FUNCTION(fence_campaign) {
  Campaign campaign(call);
  campaign.read_terms(3);
  campaign.poll([] { return true; }, [] {});
  if (call.ok()) {
    JsonResult json(call.context());
    put_campaign(campaign.result(), &json);
    json.finish();
  }
}

}  // namespace fence
