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
  const auto session = SessionState::open(database, std::move(alone), max_stall, true);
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

OwnerState::OwnerState(std::shared_ptr<SessionState> in_session, std::shared_ptr<LogState> with_log,
                       const AcquireOptions& options)
    : session(std::move(in_session)),
      log(std::move(with_log)),
      on_lost(options.on_lost),
      hold_end_(options.max_hold ? now() + *options.max_hold : Instant::max()) {}

void OwnerState::leased(Instant sent) {
  set_expiry(sent + session->options.lease, "the lease was not renewed in time and may expire");
}

bool OwnerState::stall() {
  stalled_ = true;
  return set_expiry(expiry_, "the work stalled for longer than max_stall") && !loss();
}

// False if the time of the loss has come already.
bool OwnerState::set_expiry(Instant expiry, const char* reason) {
  const Instant lapse = expiry - session->options.lease / 4;
  if (!log->set_lapse(std::min(lapse, hold_end_),
                      lapse < hold_end_ ? reason : "the key was held for longer than max_hold")) {
    return false;
  }
  expiry_ = expiry;
  return true;
}

Instant OwnerState::renewal_time() const {
  return stalled_ ? Instant::max() : expiry_.load() - session->options.lease * 2 / 3;
}

Instant OwnerState::loss_time() const {
  return std::min(expiry_.load() - session->options.lease / 4, hold_end_);
}

Duration OwnerState::remaining() {
  const std::optional<Error> lost = loss();
  return released || (lost && lost->code() != Code::none) ? Duration(0) : left_until(expiry_);
}

Statement OwnerState::renewal() const {
  return log->call("fence_renew", {session->options.lease.count()});
}

Duration OwnerState::time_without_progress() const {
  return waits_ > 0 ? Duration(0) : now() - log->last_progress();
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

std::optional<Release> OwnerState::stop() {
  const bool first = !released.exchange(true);
  log->set_latch(Refused("the key was released"));
  if (!first) {
    return std::nullopt;
  }
  // A renewal may be under way.
  return Release{log->call("fence_release"), now() + session->options.lease};
}

bool OwnerState::release() {
  const std::optional<Release> release = stop();
  // Before the statement, so that on_lost has stopped the work when a successor begins.
  session->for_one_key ? session->close() : session->await_callback(this);
  return release && session->give_up(*release);
}

void OwnerState::release_later() {
  if (const std::optional<Release> release = stop()) {
    session->give_up_later({*release});
  }
}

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
