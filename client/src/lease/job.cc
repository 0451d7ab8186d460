// A scheduled job: its skip, or its run from when its key is won until it is marked as done.
#include "client/src/attempts.h"
#include "client/src/lease/campaign.h"
#include "client/src/lease/session_state.h"

namespace fence {
inline namespace client {

namespace {

// The values of fence_finish's argument `steps`. With either, the call can be repeated.
constexpr const char* mark_run = "";
constexpr const char* only_ask = "failed";

Statement finish_call(const OwnerState& owner, const std::optional<std::string>& steps) {
  return owner.log->call("fence_finish", {owner.run.value(), steps});
}

// In autocommit, so that Citus routes it and a pause of this process holds no lock.
bool finish_alone(const OwnerState& owner, const std::optional<std::string>& steps) {
  try {
    const std::vector<Result> results =
        owner.session->channel->run_all({finish_call(owner, steps)}, Effect::commits,
                                        {series_of(owner.log->writer, owner.log->key)}, nullptr);
    return results.at(0).value().integer() != 0;
  } catch (const Refused& refusal) {
    owner.log->set_latch(refusal);
    owner.log->require_open();
    throw;
  }
}

void begin_finish(OwnerState* owner) {
  if (!owner->run) {
    throw ProgrammingError(
        "finish() needs an owner from once(), or acquire_if_due() with a schedule");
  }
  owner->finish_called = true;
}

// Marks the run as done unless the job has called finish(), and returns whether it is done.
bool conclude(const OwnerState& owner) {
  bool may_be_done = owner.finish_called;
  const auto ask = [&] {
    if (!may_be_done) {
      owner.log->require_open();
    }
    try {
      return finish_alone(owner, owner.finish_called || owner.log->latch() ? only_ask : mark_run);
    } catch (const UnknownOutcome&) {
      may_be_done = true;
      throw;
    }
  };
  // The default backoff is shorter than a restart, and without its mark the job would run again.
  // The repeats end before the lease lapses, which would hide the error of the last one.
  const Duration lease = owner.session->options.lease;
  const Duration pause = renewal_pause(lease);
  const Instant end = now() + lease;
  const auto has_time = [&](const Error& error) {
    return is_unanswered(error) && now() + 2 * pause < std::min(end, owner.loss_time()) &&
           !owner.log->latch() && !owner.session->is_closed();
  };
  try {
    try {
      return attempt(owner.log->pool->options.backoff, ask, is_unanswered);
    } catch (const Error& error) {
      if (!has_time(error)) {
        throw;
      }
    }
    return attempt({INT32_MAX, pause, pause}, ask, has_time);
  } catch (const Error& error) {
    if (may_be_done && error.transient()) {
      throw UnknownOutcome("it is unknown whether the job is marked as done: " + problem_of(error),
                           error.detail());
    }
    throw;
  }
}

[[noreturn]] void reject_run(const LogState& log, const std::string& why) {
  throw ProgrammingError("the job " + name_of(log.ns, log.key) + " is not done, because " + why);
}

}  // namespace

void Campaign::report_skip(const OnOvertaken& on_overtaken, bool is_held) const {
  const std::optional<int64_t>& tick = schedule_.tick;
  const bool is_overtaken = tick && done_tick_ > tick;
  std::string reason = "it is done";
  if (is_overtaken) {
    reason = "the later tick " + tick_text(done_tick_.value()) + " is done";
  } else if (schedule_.min_interval && (!tick || done_tick_ != tick)) {
    reason = "it last ran less than " + std::to_string(schedule_.min_interval->count()) + " ms ago";
  }
  if (is_held) {
    reason += "; the caller itself holds the key, so this call could never run the job";
  }
  if (session_->logs_skips || is_held || (is_overtaken && !on_overtaken)) {
    session_->log("skipped " + (tick ? "tick " + tick_text(*tick) : "the run") + " of the key " +
                  name_of(ns_, key_) + ", because " + reason);
  }
  if (is_overtaken && on_overtaken) {
    on_overtaken(done_tick_.value());
  }
}

void run_job(Owner* handle, const std::function<void(Owner&)>& job) {
  const std::shared_ptr<OwnerState> owner = Campaign::state_of(*handle);
  LogState* log = owner->log.get();
  job(*handle);
  if (log->is_transacting()) {
    // The latch rolls that transaction back. A release by this thread would wait for it.
    const std::optional<Release> release = owner->stop();
    const std::shared_ptr<void> done(nullptr, [&](void* /*none*/) {
      if (release) {
        owner->session->release_later({*release});
      }
    });
    if (!owner->finish_called || !conclude(*owner)) {
      reject_run(*log, "its transaction is still open; hint: wait for the thread that runs it");
    }
  } else if (!conclude(*owner)) {
    log->require_open();
    reject_run(*log,
               "finish() did not commit; hint: repeat the transaction, or let its error end the "
               "job");
  }
}

void Owner::finish(Transaction& transaction) const {
  const auto owner = usable(state_);
  begin_finish(owner.get());
  const Statement statement = finish_call(*owner, std::nullopt);
  transaction.query(statement.sql, statement.values);
}

void Owner::finish() const {
  const auto owner = usable(state_);
  begin_finish(owner.get());
  owner->log->require_open();
  finish_alone(*owner, std::nullopt);
}

}  // namespace client
}  // namespace fence
