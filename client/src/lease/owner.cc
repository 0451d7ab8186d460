// The public Owner.
#include "fence/owner.h"

#include "client/src/access.h"
#include "client/src/lease/campaign.h"

namespace fence {
inline namespace client {

namespace {

// take(campaign) in a session for this one key, which lives on only if there is an owner.
template <typename Take>
std::optional<Owner> take_alone(const Database& database, const std::string& ns,
                                const std::string& key, OwnerOptions options,
                                std::optional<Duration> wait, std::optional<Duration> max_stall,
                                Take take) {
  SessionOptions alone;
  alone.lease = options.lease;
  alone.on_error = std::move(options.on_error);
  if (alone.on_error) {
    alone.log = [](const std::string& /*line*/) {};
  }
  AcquireOptions acquiring;
  acquiring.wait = wait;
  acquiring.on_lost = std::move(options.on_lost);
  const auto session =
      SessionState::open(database, std::move(alone), max_stall, std::nullopt, true);
  try {
    if (std::optional<Owner> owner = std::invoke(take, Campaign(session, ns, key, acquiring))) {
      return owner;
    }
  } catch (...) {
    session->close();
    throw;
  }
  session->close();
  return std::nullopt;
}

}  // namespace

Owner Owner::acquire(const Database& database, const std::string& ns, const std::string& key,
                     OwnerOptions options, std::optional<Duration> wait) {
  return acquire(database, ns, key, std::move(options), wait, std::nullopt);
}

Owner Owner::acquire(const Database& database, const std::string& ns, const std::string& key,
                     OwnerOptions options, std::optional<Duration> wait,
                     std::optional<Duration> max_stall) {
  return *take_alone(database, ns, key, std::move(options), wait, max_stall, &Campaign::acquire);
}

std::optional<Owner> Owner::try_acquire(const Database& database, const std::string& ns,
                                        const std::string& key, OwnerOptions options,
                                        Duration wait) {
  return try_acquire(database, ns, key, std::move(options), wait, std::nullopt);
}

std::optional<Owner> Owner::try_acquire(const Database& database, const std::string& ns,
                                        const std::string& key, OwnerOptions options, Duration wait,
                                        std::optional<Duration> max_stall) {
  return take_alone(database, ns, key, std::move(options), wait, max_stall, &Campaign::try_acquire);
}

Owner& Owner::operator=(Owner&& other) noexcept {
  const Owner earlier(std::exchange(state_, std::move(other.state_)));
  return *this;
}

Owner::~Owner() {
  if (is_usable(state_)) {
    run_reported([this] { state_->release(); }, state_->session->options.on_error);
  }
}

int64_t Owner::epoch() const { return usable(state_)->log->epoch; }
const std::string& Owner::writer() const { return usable(state_)->log->writer; }
Log Owner::log() const { return Access::log(usable(state_)->log); }
void Owner::progress() const { usable(state_)->log->note_progress(); }
std::optional<Error> Owner::loss() const { return usable(state_)->loss(); }
Duration Owner::remaining() const { return usable(state_)->remaining(); }
bool Owner::release() { return usable(state_)->release(); }

std::optional<Error> Owner::wait_for_loss(Duration timeout) const {
  require_range("timeout", timeout);
  return usable(state_)->wait_for_loss(timeout);
}

}  // namespace client
}  // namespace fence
