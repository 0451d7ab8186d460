// An Owner is a log and two threads. The log's latch is the one record of a loss, so a refused
// write and a refused renewal end the ownership in the same way.
#include "fence/owner.h"

#include "client/src/access.h"
#include "client/src/attempts.h"
#include "client/src/json.h"
#include "core/lease/lease.h"

namespace fence {
inline namespace client {

class OwnerState : public ProcessLocal {
 public:
  // acquired: the result of a fence_acquire that was sent at `sent`.
  OwnerState(const std::shared_ptr<Pool>& pool, const std::string& ns, const std::string& key,
             OwnerOptions with_options, const Json& acquired, Instant sent)
      : log(make_local<LogState>(pool, ns, key, acquired["epoch"].number().value(),
                                 acquired["writer"].text())),
        options(std::move(with_options)),
        expiry_(sent + options.lease) {
    log->set_acquired(acquired["last"].number().value_or(-1));
  }

  const std::shared_ptr<LogState> log;
  const OwnerOptions options;

  // The lease began at an unknown moment of the wait. Counted from the send, little or nothing may
  // be left of it, so it is renewed before the caller relies on it. False if it is gone already.
  bool confirm() {
    try {
      if (now() >= renewal_time()) {
        attempt(
            log->pool->options.backoff, [this] { expiry_ = renew(); }, is_unanswered);
      }
      return true;
    } catch (const Refused&) {
      return false;
    }
  }

  static void start(const std::shared_ptr<OwnerState>& state) {
    state->threads_.start([state] { state->keep(); });
    state->threads_.start([state] { state->watch(); });
  }

  // Reads the clock itself: after a pause of the process, watch() may not have run yet.
  std::optional<Error> loss() {
    if (now() >= loss_time()) {
      log->set_latch(Refused("the lease was not renewed in time and may expire"));
    }
    const std::optional<Latch> latch = log->latch();
    return latch ? std::optional(latch->why) : std::nullopt;
  }

  std::optional<Error> wait_for_loss(Instant end) {
    while (!loss() && now() < end) {
      sleep_until(std::min(end, loss_time()));
    }
    return loss();
  }

  Duration remaining() {
    const std::optional<Error> lost = loss();
    return released_ || (lost && lost->code() != Code::none) ? Duration(0) : left_until(expiry_);
  }

  bool release() {
    const bool first = !released_.exchange(true);
    log->set_latch(Refused("the key was released"));
    // Before the statement, so that on_lost has stopped the work when a successor begins.
    threads_.join();
    return first &&
           log->pool->run(log->call("fence_release"), Effect::commits, timeout()).value().integer();
  }

 private:
  Instant renewal_time() const { return expiry_.load() - options.lease * 2 / 3; }
  Instant loss_time() const { return expiry_.load() - options.lease / 4; }
  // Short enough that a silent connection leaves time to try another.
  Duration timeout() const { return log->pool->timeout_within(options.lease / 2); }

  // Returns early if the log latches.
  void sleep_until(Instant end) const {
    log->wait(end, [] { return false; });
  }

  // Returns the new expiry.
  Instant renew() const {
    const Instant sent = now();
    log->pool->run(log->call("fence_renew", {options.lease.count()}), Effect::commits, timeout());
    return sent + options.lease;
  }

  void keep() {
    const Backoff backoff{0, Duration(10), std::min(options.lease / 20, Duration(2000))};
    const auto renew_once = [this] {
      try {
        const Instant expiry = renew();
        if (!loss()) {
          expiry_ = expiry;
        }
      } catch (const Refused& refusal) {
        log->set_latch(refusal);
      }
    };
    for (int failures = 0;;) {
      sleep_until(failures == 0 ? renewal_time() : now() + pause_after(failures, backoff));
      if (loss()) {
        return;
      }
      failures = run_reported(renew_once, options.on_error) ? 0 : failures + 1;
    }
  }

  // Not part of keep(), which can hang in a statement or in connecting.
  void watch() {
    const std::optional<Error> lost = wait_for_loss(Instant::max());
    if (!released_ && options.on_lost) {
      run_reported([&] { options.on_lost(*lost); }, options.on_error);
    }
  }

  std::atomic<Instant> expiry_;
  std::atomic<bool> released_ = false;
  Threads threads_;
};

Owner Owner::acquire(const Database& database, const std::string& ns, const std::string& key,
                     OwnerOptions options, std::optional<Duration> wait) {
  const std::shared_ptr<Pool> pool = Access::pool(database);
  pool->require_fencing("an Owner");
  require_range("OwnerOptions::lease", options.lease, Duration(least_key_lease_ms));
  require_range("wait", wait.value_or(Duration(0)));
  const Instant end = wait ? now() + *wait : Instant::max();
  for (int failures = 1;; ++failures) {
    try {
      // One statement for the whole wait: a new one would begin at the back of the queue.
      const Duration patience = std::min(left_until(end), longest_wait);
      const Instant sent = now();
      const Result acquired =
          pool->run(pool->call("fence_acquire", {ns, key, options.lease.count(), patience.count()}),
                    Effect::commits, patience + pool->options.timeout);
      const auto state = make_local<OwnerState>(pool, ns, key, options,
                                                Json::parse(acquired.value().text()), sent);
      if (state->confirm()) {
        Owner owner(state);  // first, so that the key is released if a thread cannot start
        OwnerState::start(state);
        return owner;
      }
    } catch (const Error& error) {
      const bool busy = error.code() == Code::contended;
      if (busy ? wait.has_value() : (!is_unanswered(error) || now() >= end)) {
        throw;
      }
      if (!busy && options.on_error) {
        run_reported([&] { options.on_error(error); }, nullptr);
      }
      std::this_thread::sleep_for(
          std::min(pause_after(failures, pool->options.backoff), left_until(end)));
    }
  }
}

std::optional<Owner> Owner::try_acquire(const Database& database, const std::string& ns,
                                        const std::string& key, OwnerOptions options,
                                        Duration wait) {
  try {
    return acquire(database, ns, key, std::move(options), wait);
  } catch (const Contended& error) {
    if (error.code() != Code::contended) {
      throw;
    }
    return std::nullopt;
  }
}

Owner& Owner::operator=(Owner&& other) noexcept {
  const Owner earlier(std::exchange(state_, std::move(other.state_)));
  return *this;
}

Owner::~Owner() {
  if (is_usable(state_)) {
    run_reported([this] { state_->release(); }, state_->options.on_error);
  }
}

int64_t Owner::epoch() const { return usable(state_)->log->epoch; }
const std::string& Owner::writer() const { return usable(state_)->log->writer; }
Log Owner::log() const { return Access::log(usable(state_)->log); }
std::optional<Error> Owner::loss() const { return usable(state_)->loss(); }
Duration Owner::remaining() const { return usable(state_)->remaining(); }
bool Owner::release() { return usable(state_)->release(); }

std::optional<Error> Owner::wait_for_loss(Duration timeout) const {
  require_range("timeout", timeout);
  return usable(state_)->wait_for_loss(now() + timeout);
}

}  // namespace client
}  // namespace fence
