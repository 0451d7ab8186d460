// When a key counts as lost, and the thread that finds and reports a loss.
#include "client/src/lease/session_state.h"

namespace fence {
inline namespace client {

OwnerState::OwnerState(std::shared_ptr<SessionState> in_session, std::shared_ptr<LogState> with_log,
                       const AcquireOptions& options)
    : session(std::move(in_session)),
      log(std::move(with_log)),
      on_lost(options.on_lost),
      hold_end_(options.max_hold ? now() + *options.max_hold : Instant::max()) {}

void OwnerState::leased(Instant sent) {
  const Instant lapse = sent + loss_after(session->options.lease);
  const char* reason = lapse >= hold_end_ ? "the key was held for longer than max_hold"
                       : stalled_         ? "the work stalled for longer than max_stall"
                                          : "the lease was not renewed in time and may expire";
  if (log->set_lapse(std::min(lapse, hold_end_), reason)) {
    leased_at_ = sent;
  }
}

Instant OwnerState::renewal_time() const {
  return stalled_ ? Instant::max() : leased_at_.load() + renewal_interval(session->options.lease);
}

Instant OwnerState::loss_time() const {
  return std::min(leased_at_.load() + loss_after(session->options.lease), hold_end_);
}

Duration OwnerState::remaining() {
  const std::optional<Error> lost = loss();
  const bool ended = released || (lost && lost->code() != Code::none);
  return ended ? Duration(0) : left_until(leased_at_.load() + session->options.lease);
}

std::optional<Error> OwnerState::loss() {
  const std::optional<Latch> latch = log->latch();
  return latch ? std::optional(latch->why) : std::nullopt;
}

std::optional<Error> OwnerState::wait_for_loss(Duration timeout) {
  const Instant end = now() + timeout;
  ++waits_;
  const std::shared_ptr<void> done(nullptr, [this](void* /*none*/) {
    log->note_progress();
    --waits_;
  });
  while (!loss() && now() < end) {
    log->wait(end, [] { return false; });
  }
  return loss();
}

void SessionState::note_loss(const std::shared_ptr<OwnerState>& owner, const Error& why) {
  waiters.note_ended({owner->log->ns, owner->log->key});
  const std::lock_guard lock(mutex_);
  owned_.erase(owner);
  if (!owner->released && !closed_) {
    losses_.emplace_back(owner, problem_of(why));
    changed_.notify_all();
  }
}

// Not part of renew_keys(), which can hang in a statement or in connecting.
void SessionState::watch_losses() {
  for (;;) {
    Owners lapsed;
    std::unique_lock lock(mutex_);
    while (losses_.empty() && !closed_ && now() < next_loss_) {
      changed_.wait_for(lock, nap_until(next_loss_));
    }
    if (!losses_.empty()) {
      const auto [owner, why] = std::move(losses_.front());
      losses_.pop_front();
      reporting_ = owner.get();
      lock.unlock();
      report_loss(owner.get(), why);
      change([this] { reporting_ = nullptr; });
      continue;
    }
    if (closed_) {
      return;
    }
    next_loss_ = Instant::max();
    for (const auto& owner : owned_) {
      next_loss_ = std::min(next_loss_, owner->loss_time());
      if (now() >= owner->loss_time()) {
        lapsed.push_back(owner);
      }
    }
    lock.unlock();
    for (const auto& owner : lapsed) {
      owner->loss();
    }
  }
}

void SessionState::report_loss(OwnerState* owner, const std::string& why) const {
  log(escaped(options.label) + " lost the key " + name_of(owner->log->ns, owner->log->key) + ": " +
      why);
  if (owner->on_lost && !owner->released) {
    run_reported([&] { owner->on_lost(*owner->loss()); }, options.on_error);
  }
}

void SessionState::await_callback(const OwnerState* owner) {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return reporting_ != owner || !threads_.may_wait(); });
}

}  // namespace client
}  // namespace fence
