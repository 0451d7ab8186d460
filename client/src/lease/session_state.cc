// Opens and closes a session, and writes its log.
#include "client/src/lease/session_state.h"

#include <climits>

#include "client/src/access.h"
#include "client/src/json.h"
#include "core/lease/lease.h"

namespace fence {
inline namespace client {

namespace {

constexpr size_t longest_label = 255;
constexpr size_t most_leaders = 1000;

std::string host_and_pid() {
  char host[HOST_NAME_MAX + 1] = "";
  gethostname(host, sizeof host - 1);
  return host + (":" + std::to_string(getpid()));
}

// On SQLite, a further connection would only wait for the lock of the first.
size_t further_for(const Pool& pool, std::optional<int> max_connections) {
  if (max_connections && *max_connections < 3) {
    local_error(Code::out_of_range,
                "max_connections must be at least 3: for renewals, for calls and for a transaction")
        .raise();
  }
  return max_connections && pool.engine == Engine::postgresql ? *max_connections - 2 : 0;
}

}  // namespace

std::shared_ptr<SessionState> SessionState::open(const Database& database, SessionOptions options,
                                                 std::optional<Duration> max_stall,
                                                 std::optional<int> max_connections,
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
  auto session =
      make_local<SessionState>(pool, std::move(options), max_stall.value_or(Duration::max()),
                               further_for(*pool, max_connections), for_one_key);
  try {
    if (!for_one_key && pool->is_open()) {  // else its campaign does it, with retries
      session->prepare();
    }
    session->threads_.start([session] { session->renew_keys(); });
    session->threads_.start([session] { session->watch_losses(); });
    session->threads_.start([session] { session->retry_releases(); });
  } catch (...) {
    session->close();
    throw;
  }
  return session;
}

SessionState::SessionState(std::shared_ptr<Pool> in_pool, SessionOptions with_options,
                           Duration with_max_stall, size_t further, bool is_for_one_key)
    : pool(std::move(in_pool)),
      options(std::move(with_options)),
      max_stall(with_max_stall),
      for_one_key(is_for_one_key),
      // The log of a lone Owner's session may discard its lines.
      channel(std::make_shared<Channel>(pool, options.lease, further,
                                        for_one_key ? nullptr : options.log)),
      outage(options.label),
      waiters(std::max<size_t>(further / 2, 1)) {
  channel->may_log_queue = !for_one_key && pool->engine == Engine::postgresql;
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
  waiters.note_owned({owner->log->ns, owner->log->key});
  // The log drops its listener when it latches, which every release makes it do.
  owner->log->on_latch([owner](const Error& why) { owner->session->note_loss(owner, why); });
  return true;
}

void SessionState::close() {
  std::set<std::shared_ptr<OwnerState>> owned;
  change([&] {
    closed_ = true;
    owned.swap(owned_);
  });
  // Another session could take these from the pool's queue, and send them after this has returned.
  ReleaseQueue own;
  for (const auto& owner : owned) {
    if (const std::optional<Release> release = owner->stop()) {
      own.add({*release});
    }
  }
  // Before the statements, so that on_lost has stopped the work when a successor begins.
  threads_.join();
  if (!for_one_key) {
    const auto send = [&] {
      send_queued_releases(&own);
      send_queued_releases(&pool->release_queue);
    };
    run_reported(send, options.on_error);
  }
  pool->release_queue.add(own.take(owned.size()));
  channel->close();
}

void SessionState::change(const std::function<void()>& what) {
  const std::lock_guard lock(mutex_);
  what();
  changed_.notify_all();
}

void SessionState::log(const std::string& line) const {
  run_reported([&] { (options.log ? options.log : log_to_stderr)(line); }, options.on_error);
}

void SessionState::report(const std::exception& error) const {
  if (options.on_error) {
    run_reported([&] { options.on_error(error); }, nullptr);
  }
}

void SessionState::report_outage(Outage::Task task, const std::exception& error) {
  log_event(outage.note_failure(task, error, pool->host()));
  if (!on_outage) {
    report(error);
  }
}

void SessionState::report_end(Outage::Task task, bool succeeded) {
  log_event(outage.note_end(task, succeeded, pool->host()));
}

void SessionState::log_event(const std::optional<OutageEvent>& event) const {
  if (!event || closed_) {
    return;
  }
  if (on_outage) {
    run_reported([&] { on_outage(*event); }, nullptr);
  } else if (!options.on_error) {
    log(event->message);
  }
}

void SessionState::note_leader(const std::string& ns, const std::string& key) {
  const std::lock_guard lock(mutex_);
  if (leaders_.size() < most_leaders) {
    leaders_.emplace(ns, key);
  }
}

bool SessionState::knows_leader(const std::string& ns, const std::string& key) {
  const std::lock_guard lock(mutex_);
  return leaders_.count({ns, key}) > 0;
}

}  // namespace client
}  // namespace fence
