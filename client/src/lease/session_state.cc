// Opening, losses, releases and closing. Renewals: renewal.cc.
#include "client/src/lease/session_state.h"

#include <climits>
#include <cstring>

#include "client/src/access.h"
#include "client/src/attempts.h"
#include "client/src/json.h"
#include "core/lease/lease.h"

namespace fence {
inline namespace client {

namespace {

constexpr size_t longest_label = 255;
// In one transaction, which takes a lock for each.
constexpr size_t most_releases = 100;

std::string host_and_pid() {
  char host[HOST_NAME_MAX + 1] = "";
  gethostname(host, sizeof host - 1);
  return host + (":" + std::to_string(getpid()));
}

}  // namespace

bool found_missing(Pool* pool, const Error& error, const char* function) {
  const auto says = [&](const char* text) { return std::strstr(error.what(), text) != nullptr; };
  const bool old_file = error.code() == Code::configuration && says("does not support campaigns");
  const bool missing =
      old_file || (says(function) && (error.detail().state == "42883" || says("no such function")));
  if (missing) {
    pool->lacks_campaigns = true;
  }
  return missing;
}

std::shared_ptr<SessionState> SessionState::open(const Database& database, SessionOptions options,
                                                 std::optional<Duration> max_stall,
                                                 bool for_one_key) {
  const std::shared_ptr<Pool> pool = Access::pool(database);
  pool->require_fencing(for_one_key ? "an Owner" : "a Session");
  require_range(for_one_key ? "OwnerOptions::lease" : "SessionOptions::lease", options.lease,
                Duration(least_key_lease_ms));
  if (max_stall && *max_stall < options.lease) {
    local_error(Code::out_of_range, "max_stall must be at least the lease of " +
                                        std::to_string(options.lease.count()) +
                                        " ms, or a short outage would count as a stall")
        .raise();
  }
  if (options.label.empty()) {
    options.label = host_and_pid();
  }
  if (options.label.size() > longest_label || options.label.find('\0') != std::string::npos ||
      Json::string(options.label).is_null()) {
    local_error(Code::out_of_range, "label must be at most 255 bytes of UTF-8, without NUL")
        .raise();
  }
  auto session = make_local<SessionState>(pool, std::move(options),
                                          max_stall.value_or(Duration::max()), for_one_key);
  try {
    if (!for_one_key && pool->is_open()) {  // else its campaign does it, with retries
      session->prepare();
    }
    session->threads_.start([session] { session->renew_keys(); });
    session->threads_.start([session] { session->watch_keys(); });
    session->threads_.start([session] { session->retry_releases(); });
  } catch (...) {
    session->close();
    throw;
  }
  return session;
}

SessionState::SessionState(std::shared_ptr<Pool> in_pool, SessionOptions with_options,
                           Duration with_max_stall, bool is_for_one_key)
    : pool(std::move(in_pool)),
      options(std::move(with_options)),
      max_stall(with_max_stall),
      for_one_key(is_for_one_key),
      // The log of a lone Owner's session may discard its lines.
      channel(std::make_shared<Channel>(pool, options.lease, for_one_key ? nullptr : options.log)) {
}

bool SessionState::adopt(const std::shared_ptr<OwnerState>& owner) {
  {
    const std::lock_guard lock(mutex_);
    if (closed_) {
      return false;
    }
    owned_.insert(owner);
    if (owner->renewal_time() < next_renewal_ || owner->loss_time() < next_loss_) {
      next_renewal_ = std::min(next_renewal_, owner->renewal_time());
      next_loss_ = std::min(next_loss_, owner->loss_time());
      changed_.notify_all();
    }
  }
  // The log drops its listener when it latches, which every release makes it do.
  owner->log->on_latch([owner](const Error& why) { owner->session->note_loss(owner, why); });
  return true;
}

void SessionState::note_loss(const std::shared_ptr<OwnerState>& owner, const Error& why) {
  const std::lock_guard lock(mutex_);
  owned_.erase(owner);
  if (!owner->released && !closed_) {
    losses_.emplace_back(owner, problem_of(why));
    changed_.notify_all();
  }
}

// Not part of renew_keys(), which can hang in a statement or in connecting.
void SessionState::watch_keys() {
  for (;;) {
    Owners lapsed;
    std::unique_lock lock(mutex_);
    while (losses_.empty() && !closed_ && now() < next_loss_) {
      changed_.wait_for(lock, nap_until(next_loss_));
    }
    if (!losses_.empty()) {
      const auto [owner, why] = std::move(losses_.front());
      losses_.pop_front();
      telling_ = owner.get();
      lock.unlock();
      tell_loss(owner.get(), why);
      change([this] { telling_ = nullptr; });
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

void SessionState::tell_loss(OwnerState* owner, const std::string& why) const {
  log(escaped(options.label) + " lost the key " + name_of(owner->log->ns, owner->log->key) + ": " +
      why);
  if (owner->on_lost && !owner->released) {
    run_reported([&] { owner->on_lost(*owner->loss()); }, options.on_error);
  }
}

void SessionState::await_callback(const OwnerState* owner) {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return telling_ != owner || !threads_.may_wait(); });
}

// Those that may succeed later go back to the pool's list.
std::vector<Result> SessionState::send_releases(const std::vector<Release>& releases,
                                                const std::function<bool()>& abandoned) {
  std::vector<Statement> statements;
  statements.reserve(releases.size());
  for (const Release& release : releases) {
    statements.push_back(release.statement);
  }
  try {
    return channel->run_all(statements, Effect::commits, abandoned,
                            pool->timeout_within(options.lease / 2));
  } catch (const Error& error) {
    if (is_unanswered(error)) {
      give_up_later(releases);
    }
    throw;
  }
}

bool SessionState::give_up(const Release& release) {
  return send_releases({release}, nullptr).at(0).value().integer() != 0;
}

void SessionState::give_up_later(const std::vector<Release>& releases) {
  for (const Release& release : releases) {
    pool->unreleased.add(release);
  }
  change([this] { has_unreleased_ = true; });
}

void SessionState::retry_releases() {
  for (int failures = 0;;) {
    std::unique_lock lock(mutex_);
    if (failures > 0) {
      wait_until(changed_, lock, now() + pause_after(failures, {0, Duration(20), Duration(500)}),
                 [this] { return is_closed(); });
    }
    changed_.wait(lock, [this] { return has_unreleased_ || closed_; });
    if (closed_) {
      return;
    }
    const std::vector<Release> next = pool->unreleased.take(1);
    has_unreleased_ = !next.empty();
    lock.unlock();
    const auto send = [&] { send_releases(next, [this] { return is_closed(); }); };
    failures = next.empty() || run_reported(send, options.on_error) ? 0 : failures + 1;
  }
}

void SessionState::close() {
  std::set<std::shared_ptr<OwnerState>> owned;
  change([&] {
    closed_ = true;
    owned.swap(owned_);
  });
  for (const auto& owner : owned) {
    if (std::optional<Release> release = owner->stop()) {
      pool->unreleased.add(std::move(*release));
    }
  }
  // Before the statements, so that on_lost has stopped the work when a successor begins.
  threads_.join();
  const auto send_all = [this] {
    for (std::vector<Release> next; !(next = pool->unreleased.take(most_releases)).empty();) {
      send_releases(next, nullptr);
    }
  };
  if (!for_one_key) {
    run_reported(send_all, options.on_error);
  }
}

void SessionState::change(const std::function<void()>& what) {
  const std::lock_guard lock(mutex_);
  what();
  changed_.notify_all();
}

void SessionState::log(const std::string& line) const {
  if (options.log) {
    run_reported([&] { options.log(line); }, options.on_error);
  } else {
    log_to_stderr(line);
  }
}

void SessionState::report(const std::exception& error) const {
  if (options.on_error) {
    run_reported([&] { options.on_error(error); }, nullptr);
  }
}

void SessionState::report_outage(const std::exception& error) {
  if (outage.note_failure() && !options.on_error && !closed_) {
    log(escaped(options.label) + " cannot use the database, and keeps trying: " + error.what());
  }
  report(error);
}

}  // namespace client
}  // namespace fence
