#include "client/src/lease/campaign.h"

#include <charconv>
#include <map>

#include "client/src/attempts.h"
#include "core/lease/campaign.h"

namespace fence {
inline namespace client {

namespace {

constexpr Duration longest_poll{500};
constexpr Duration long_wait{5000};
constexpr const char* tick_name = "fence.tick";
constexpr const char* start_name = "fence.started";

// The owners that this thread has acquired, by key.
class Acquired {
 public:
  void add(const std::shared_ptr<OwnerState>& owner) {
    if (owners_.size() >= 2 * kept_) {
      for (auto at = owners_.begin(); at != owners_.end();) {
        at = at->second.expired() ? owners_.erase(at) : std::next(at);
      }
      kept_ = owners_.size() + 1;
    }
    owners_.emplace(owner->log->key, owner);
  }

  // The session in which this thread still owns the key; null if there is none.
  const SessionState* holder(const Pool& pool, const std::string& ns,
                             const std::string& key) const {
    for (auto [at, end] = owners_.equal_range(key); at != end; ++at) {
      const std::shared_ptr<OwnerState> owner = at->second.lock();
      if (is_usable(owner) && owner->log->ns == ns && owner->log->pool->has_place_of(pool) &&
          !owner->loss()) {
        return owner->session.get();
      }
    }
    return nullptr;
  }

 private:
  std::multimap<std::string, std::weak_ptr<OwnerState>> owners_;
  size_t kept_ = 0;
};

thread_local Acquired acquired;

std::optional<int64_t> number_in(const Value& value, const char* name) {
  if (value.is_null()) {
    return std::nullopt;
  }
  int64_t number = 0;
  const char* end = value.text().data() + value.text().size();
  const std::from_chars_result parsed = std::from_chars(value.text().data(), end, number);
  if (parsed.ec != std::errc() || parsed.ptr != end) {
    throw ProgrammingError(std::string("the key's value ") + name +
                           " is not a decimal integer; hint: remove it with fenced_remove");
  }
  return number;
}

}  // namespace

Campaign::Campaign(std::shared_ptr<SessionState> session, const std::string& ns,
                   const std::string& key, const AcquireOptions& options, const Schedule& schedule)
    : session_(std::move(session)),
      pool_(session_->pool.get()),
      ns_(ns),
      key_(key),
      options_(options),
      schedule_(schedule) {
  if (session_->is_closed()) {
    throw ProgrammingError("the session is closed");
  }
  if (Json::string(ns).is_null() || Json::string(key).is_null()) {
    local_error(Code::out_of_range, "namespace and key must be valid UTF-8").raise();
  }
  require_range("wait", options.wait.value_or(Duration(0)));
  require_range("max_hold", options.max_hold.value_or(Duration(1)), Duration(1));
  require_range("min_interval", schedule.min_interval.value_or(Duration(1)), Duration(1),
                Duration::max());
  if (options.wait) {
    end_ = began_ + *options.wait;
  }
}

Campaign::~Campaign() {
  if (undo_ && !session_->inherited()) {
    const Duration lasts = std::max(session_->options.lease, Duration(place_lasts_ms));
    run_reported([&] { session_->give_up({*undo_, now() + lasts}); }, session_->options.on_error);
  }
}

Owner Campaign::acquire() {
  std::optional<Owner> owner = try_acquire();
  if (!owner) {
    run_out();
  }
  return std::move(*owner);
}

std::optional<Owner> Campaign::acquire_if_due() {
  std::optional<Owner> owner = try_acquire();
  if (!owner && !skipped_) {
    run_out();
  }
  if (!owner || !attempt(
                    pool_->options.backoff, [this] { return is_due(); }, is_unanswered)) {
    return std::nullopt;
  }
  if (schedule_.tick) {
    owner->state_->marks.emplace_back(tick_name, *schedule_.tick);
  }
  if (schedule_.min_interval) {
    owner->state_->marks.emplace_back(start_name, last_look_);
  }
  return owner;
}

// None if the wait has run out, or the job is not due.
std::optional<Owner> Campaign::try_acquire() {
  // In another session, a wait with a limit may be meant to find out whether the key is taken.
  const SessionState* holder = acquired.holder(*pool_, ns_, key_);
  // Programs written for 0.2.0 may hand an Owner to another thread and wait for the key again.
  const bool may_be_handed_on = holder != nullptr && holder->for_one_key && session_->for_one_key;
  if (holder == session_.get() || (holder != nullptr && !options_.wait && !may_be_handed_on)) {
    throw ProgrammingError("this thread already owns the key " + name_of(ns_, key_) +
                           "; hint: use that owner, or release it first");
  }
  bool answered = false;
  for (int failures = 0;;) {
    require_uncancelled();
    try {
      skipped_ = !is_due();
      if (skipped_) {
        return std::nullopt;
      }
      if (std::optional<Owner> owner = poll()) {
        return owner;
      }
    } catch (const Error& error) {
      require_uncancelled();
      // After a failover, a new connection finds the primary, or the wait has begun on one.
      const bool misdirected = error.detail().state == "25006" && failures > 0 && !answered;
      if (!is_unanswered(error) || misdirected || now() >= end_) {
        throw;
      }
      session_->report(error);
      pause(std::min(pause_after(++failures, pool_->options.backoff), 2 * longest_poll));
      continue;
    }
    failures = 0;
    answered = true;
    tell_place();
    if (now() >= end_) {
      return std::nullopt;
    }
    const Duration least(2 * std::max<int64_t>(waiting_.position, 1));
    pause(std::min(std::max((now() - moved_) / 10, least), longest_poll));
  }
}

std::optional<Owner> Campaign::poll() {
  session_->prepare();
  const Instant sent = now();
  const Json answer = ask();
  if (!answer["owned"].is_true()) {
    const int64_t position = answer["position"].number().value_or(0);
    moved_ = position == waiting_.position ? moved_ : now();
    waiting_ = {answer["label"].text(), position,
                Duration(answer["remaining_ms"].number().value_or(0))};
    return std::nullopt;
  }
  const auto owner =
      make_owner(answer["epoch"].number().value(), answer["last"].number().value_or(-1), true);
  // After a slow answer, little or nothing may be left of the lease.
  if (now() < sent + session_->options.lease / 3) {
    owner->leased(sent);
  } else if (!confirm(owner.get())) {
    writer_ = random_uuid();  // each is for one ownership
    return std::nullopt;
  }
  return hand_out(owner);
}

Json Campaign::ask() {
  const int64_t lease = session_->options.lease.count();
  if (!pool_->lacks_campaigns) {
    const std::optional<Statement> before =
        std::exchange(undo_, pool_->call("fence_resign", {ns_, key_, writer_}));
    try {
      const Values values = {ns_, key_, writer_, lease, session_->options.label};
      return Json::parse(
          run(pool_->call("fence_campaign", values), Effect::commits).value().text());
    } catch (const Error& error) {
      if (error.kind() != ErrorKind::unknown) {
        undo_ = before;
      }
      if (!found_missing(pool_, error, "fence_campaign")) {
        throw;
      }
    }
  }
  Json answer = Json::parse(
      run(pool_->call("try_fence_acquire", {ns_, key_, lease}), Effect::commits).value().text());
  if (answer["owned"].is_true()) {
    writer_ = answer["writer"].text();
  }
  return answer;
}

void Campaign::tell_place() {
  if (options_.on_wait) {
    options_.on_wait(waiting_);
  } else if (now() >= began_ + long_wait && !std::exchange(logged_, true)) {
    session_->log("waiting for the key " + name_of(ns_, key_) + ", which " + owner_name() +
                  " owns");
  }
}

std::string Campaign::owner_name() const {
  return waiting_.label.empty() ? "another writer" : Json::string(waiting_.label).dump();
}

Owner Campaign::claim(int64_t epoch) {
  const auto once = [&] {
    session_->prepare();
    return run(pool_->call("oplog_metadata_upsert", {ns_, key_, epoch, writer_}), Effect::commits)
        .value();
  };
  Value last;
  try {
    last = attempt(pool_->options.backoff, once, is_unanswered);
  } catch (const Refused& refusal) {
    if (refusal.code() != Code::other_writer || !refusal.detail().shard) {
      throw;
    }
    writer_ = pool_->writer;  // only the writer of the shard's Executor may claim its keys
    last = attempt(pool_->options.backoff, once, is_unanswered);
  }
  const auto owner = make_owner(epoch, last.is_null() ? -1 : last.integer(), false);
  renew(owner.get());
  return hand_out(owner);
}

std::shared_ptr<OwnerState> Campaign::make_owner(int64_t epoch, int64_t last_idx, bool evicted) {
  const auto log = make_local<LogState>(session_->pool, ns_, key_, epoch, writer_);
  log->set_acquired(last_idx, evicted, session_->channel);
  undo_ = log->call("fence_release");
  return make_local<OwnerState>(session_, log, options_);
}

void Campaign::renew(OwnerState* owner) {
  const auto once = [&] {
    const Instant sent = now();
    run(owner->renewal(), Effect::commits);
    owner->leased(sent);
  };
  attempt(pool_->options.backoff, once, is_unanswered);
}

// False if the key is gone already.
bool Campaign::confirm(OwnerState* owner) {
  try {
    renew(owner);
    return true;
  } catch (const Refused&) {
    return false;
  }
}

Owner Campaign::hand_out(const std::shared_ptr<OwnerState>& owner) {
  require_uncancelled();
  acquired.add(owner);
  if (!session_->adopt(owner)) {
    throw Cancelled("the session was closed");
  }
  undo_.reset();
  return Owner(owner);
}

// The interval counts back from the first look. Otherwise those who wait for a run that takes
// longer than the interval would all repeat it.
bool Campaign::is_due() {
  if (!schedule_.tick && !schedule_.min_interval) {
    return true;
  }
  const std::string value = "(SELECT value FROM " + pool_->qualified("fenced_values") +
                            " WHERE namespace = $1 AND key = $2 AND name = ";
  const char* clock = pool_->engine == Engine::sqlite
                          ? "CAST(round((julianday('now') - 2440587.5) * 86400000) AS INTEGER)"
                          : "(extract(epoch FROM pg_catalog.clock_timestamp()) * 1000)::bigint";
  const Values row = run({"SELECT " + value + "$3), " + value + "$4), " + clock,
                          {ns_, key_, tick_name, start_name}},
                         Effect::none)
                         .rows.at(0);
  last_look_ = row.at(2).integer();
  first_look_ = first_look_.value_or(last_look_);
  const auto done = schedule_.tick ? number_in(row[0], tick_name) : std::nullopt;
  const auto started = schedule_.min_interval ? number_in(row[1], start_name) : std::nullopt;
  return !(done && *done >= *schedule_.tick) &&
         !(started && *started > *first_look_ - schedule_.min_interval->count());
}

// With the detail that fence_acquire gives, as far as it can be read.
void Campaign::run_out() {
  const Error error = local_error(
      Code::contended, "the key " + name_of(ns_, key_) + " is leased to " + owner_name() +
                           " for another " + std::to_string(waiting_.remaining.count()) +
                           " ms; hint: try again later, or wait longer");
  Detail detail = error.detail();
  detail.ns = ns_;
  detail.key = key_;
  const auto read_owner = [&] {
    const std::string sql = "SELECT epoch, writer FROM " + pool_->qualified("fence_leases") +
                            " WHERE namespace = $1 AND key = $2";
    for (const Values& row : run({sql, {ns_, key_}}, Effect::none).rows) {
      detail.stored_epoch = row[0].integer();
      detail.stored_writer = row[1].text();
    }
  };
  run_reported(read_owner, nullptr);
  throw Contended(error.what(), detail);
}

Result Campaign::run(const Statement& statement, Effect effect) {
  // A campaign that is merely slow could otherwise arrive after its resignation.
  const Instant patient_until = now() + Duration(2000);
  const auto abandoned = [&] { return now() >= patient_until && is_cancelled(); };
  return session_->channel->run_all({statement}, effect, abandoned).at(0);
}

bool Campaign::is_cancelled() const {
  return session_->is_closed() || (options_.cancellation && options_.cancellation->cancelled());
}

void Campaign::require_uncancelled() const {
  if (is_cancelled()) {
    throw Cancelled("the wait for the key " + name_of(ns_, key_) + " was cancelled");
  }
}

// In naps, since a signal handler that cancels cannot wake a thread.
void Campaign::pause(Duration time) const {
  const Instant end = std::min(now() + time, end_);
  while (now() < end && !is_cancelled()) {
    std::this_thread::sleep_for(std::min(left_until(end), Duration(50)));
  }
}

}  // namespace client
}  // namespace fence
