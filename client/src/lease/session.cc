// The public Session.
#include "fence/session.h"

#include "client/src/lease/campaign.h"

namespace fence {
inline namespace client {

Session::Session(const Database& database, SessionOptions options)
    : Session(database, std::move(options), std::nullopt) {}

Session::Session(const Database& database, SessionOptions options,
                 std::optional<Duration> max_stall)
    : Session(database, std::move(options), max_stall, std::nullopt) {}

Session::Session(const Database& database, SessionOptions options,
                 std::optional<Duration> max_stall, std::optional<int> max_connections)
    : state_(SessionState::open(database, std::move(options), max_stall, max_connections, false)) {}

Session& Session::operator=(Session&& other) noexcept {
  Session taken(std::move(other));
  std::swap(state_, taken.state_);
  return *this;
}

Session::~Session() {
  run_reported([this] { close(); }, nullptr);
}

Owner Session::acquire(const std::string& ns, const std::string& key,
                       const AcquireOptions& options) const {
  return Campaign(usable(state_), ns, key, options).acquire();
}

std::optional<Owner> Session::try_acquire(const std::string& ns, const std::string& key,
                                          AcquireOptions options) const {
  options.wait = options.wait.value_or(Duration(0));
  return Campaign(usable(state_), ns, key, options).try_acquire();
}

Owner Session::claim(const std::string& ns, const std::string& key, int64_t epoch,
                     const AcquireOptions& options) const {
  return Campaign(usable(state_), ns, key, options).claim(epoch);
}

std::optional<Owner> Session::acquire_if_due(const std::string& ns, const std::string& key,
                                             const Schedule& schedule,
                                             const AcquireOptions& options) const {
  return acquire_if_due(ns, key, schedule, options, nullptr);
}

std::optional<Owner> Session::acquire_if_due(const std::string& ns, const std::string& key,
                                             const Schedule& schedule,
                                             const AcquireOptions& options,
                                             const OnOvertaken& on_overtaken) const {
  return Campaign(usable(state_), ns, key, options, schedule).acquire_if_due(on_overtaken);
}

bool Session::once(const std::string& ns, const std::string& key, int64_t tick,
                   const std::function<void(Owner&)>& job, const AcquireOptions& options) const {
  return once(ns, key, Schedule{tick, std::nullopt}, job, options);
}

bool Session::once(const std::string& ns, const std::string& key, const Schedule& schedule,
                   const std::function<void(Owner&)>& job, const AcquireOptions& options,
                   const OnOvertaken& on_overtaken) const {
  if (!schedule.tick && !schedule.min_interval) {
    local_error(Code::out_of_range, "once() needs a tick or a min_interval").raise();
  }
  std::optional<Owner> owner = acquire_if_due(ns, key, schedule, options, on_overtaken);
  if (owner) {
    run_job(&*owner, job);
  }
  return owner.has_value();
}

void Session::log_skips() const { usable(state_)->logs_skips = true; }

void Session::close() const {
  if (is_usable(state_)) {
    usable(state_)->close();
  }
}

}  // namespace client
}  // namespace fence
