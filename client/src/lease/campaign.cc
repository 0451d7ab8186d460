// Polls for a key until it is won, or claims it at a given epoch.
#include "client/src/lease/campaign.h"

#include <map>

#include "client/src/attempts.h"
#include "client/src/warnings.h"

namespace fence {
inline namespace client {

namespace {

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

// For another thread. A plain copy shares its text, by a counter that ThreadSanitizer cannot see.
Error separate_copy(const Error& error) { return {error.kind(), error.what(), error.detail()}; }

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
  if (options.wait && options.wait != AcquireOptions::forever) {
    require_range("wait", *options.wait);
    end_ = began_ + *options.wait;
  }
  require_range("max_hold", options.max_hold.value_or(Duration(1)), Duration(1));
  require_range("min_interval", schedule.min_interval.value_or(Duration(1)), Duration(1),
                Duration::max());
}

std::optional<Owner> Campaign::acquire_if_due(const OnOvertaken& on_overtaken) {
  std::optional<Owner> owner = try_acquire();
  if (skipped_) {
    report_skip(on_overtaken, acquired.holder(*pool_, ns_, key_) != nullptr);
  } else if (!owner) {
    run_out();
  }
  return owner;
}

// This is a guess, since the thread may have handed its Owner on. So it is made only for a wait
// that would otherwise never end.
void Campaign::require_no_self_deadlock() const {
  const SessionState* holder =
      end_ == Instant::max() ? acquired.holder(*pool_, ns_, key_) : nullptr;
  // Owner::acquire lets a thread hand its Owner to another one, and wait for the key again.
  if (holder != nullptr && !(holder->for_one_key && session_->for_one_key)) {
    throw ProgrammingError("this thread already owns the key " + name_of(ns_, key_) +
                           "; hint: use that owner, release it first, or limit the wait");
  }
}

// None if the wait has run out, or the job is not due.
std::optional<Owner> Campaign::try_acquire() {
  require_no_self_deadlock();
  require_uncancelled();
  pool_->require_no_transaction();
  return options_.wait == Duration(0) || reaches_front() ? poll_until_won() : std::nullopt;
}

// False if the wait runs out behind other calls of the session.
bool Campaign::reaches_front() {
  waiter_.join();
  for (std::shared_ptr<const Obstacle> last;;) {
    last = waiter_.await_front(end_, last.get());
    require_uncancelled();
    if (!last) {
      return true;
    }
    const bool is_over = now() >= end_;
    if (!last->error) {
      waiting_ = last->waiting;
      failover_ = last->failover;
      if (options_.on_wait) {
        options_.on_wait(waiting_);
      }
    } else if (is_over || (!pool_->is_open() && !outlasts(*last->error))) {
      separate_copy(*last->error).raise();
    }
    if (is_over) {
      return false;
    }
  }
}

std::optional<Owner> Campaign::poll_until_won() {
  std::shared_ptr<void> turn;
  for (int failures = 0;;) {
    require_uncancelled();
    try {
      if (std::optional<Owner> owner = poll(std::exchange(turn, nullptr)); owner || skipped_) {
        return owner;
      }
    } catch (const Error& error) {
      require_uncancelled();
      waiter_.share(Obstacle{{}, false, separate_copy(error)});
      if (now() >= end_ || !outlasts(error)) {
        throw;
      }
      error.code() == Code::contended ? session_->report(error)
                                      : session_->report_outage(&waiter_.candidacy(), error);
      await_retry(++failures);
      turn = waiter_.await_turn(end_);
      require_uncancelled();
      if (now() >= end_) {
        throw;
      }
      continue;
    }
    failures = 0;
    report_wait();
    if (now() >= end_) {
      return std::nullopt;
    }
    const bool eager = pool_->engine == Engine::postgresql && now() < began_ + eager_wait;
    waiter_.sleep_until(std::min(now() + waiter_.poll_pause(eager), end_));
    turn = waiter_.await_turn(end_);
  }
}

// Until an answer has shown that the arguments and the rights are good, an error may be the
// caller's.
bool Campaign::outlasts(const Error& error) {
  if (!pool_->is_open()) {
    return error.passing() && options_.wait;  // or a mistyped address would look like a busy key
  }
  Candidacy& queue = waiter_.candidacy();
  if (error.passing() || dynamic_cast<const ConnectFailure*>(&error) == nullptr) {
    queue.refused_since.reset();
    return error.passing() || queue.answered || (is_leader() && session_->knows_leader(ns_, key_));
  }
  queue.refused_since = queue.refused_since.value_or(now());
  if (now() < *queue.refused_since + refusal_limit(session_->options.lease)) {
    return true;
  }
  session_->log(escaped(session_->options.label) +
                " is giving up, because logins have been refused for ten leases");
  return false;
}

bool Campaign::is_leader() const {
  return options_.wait == AcquireOptions::forever && !schedule_.tick && !schedule_.min_interval;
}

void Campaign::note_answer() {
  Candidacy& queue = waiter_.candidacy();
  queue.answered = true;
  if (is_leader()) {
    session_->note_leader(ns_, key_);
  }
  queue.refused_since.reset();
  session_->report_end(&queue, true);
}

std::optional<Owner> Campaign::poll(std::shared_ptr<void> turn) {
  session_->prepare();
  const Instant sent = now();
  const Json answer = schedule_.tick || schedule_.min_interval ? ask_once() : ask();
  turn.reset();
  note_answer();
  const std::string state = answer["state"].text();
  if (state == "done" || state == "overtaken") {
    skipped_ = true;
    if (const std::string tick = answer["tick"].text(); schedule_.tick && !tick.empty()) {
      done_tick_ = Value(tick).integer();
    }
    place().undo.reset();  // fence_once has resigned
    waiter_.share(std::nullopt);
    resign();
    return std::nullopt;
  }
  if (!answer["owned"].is_true()) {
    const int64_t position = answer["position"].number().value_or(0);
    if (std::exchange(place().position, position) != position) {
      place().moved = now();
    }
    waiting_ = {answer["label"].text(), position,
                Duration(answer["remaining_ms"].number().value_or(0))};
    failover_ = answer["failover"].is_true();
    waiter_.share(Obstacle{waiting_, failover_, {}});
    return std::nullopt;
  }
  waiter_.share(Obstacle{{session_->options.label, 1, session_->options.lease}, false, {}});
  const auto owner =
      make_owner(answer["epoch"].number().value(), answer["last"].number().value_or(-1), true);
  if (!answer["run"].is_null()) {
    owner->run = answer["run"].text();
  }
  // After a slow answer, little or nothing may be left of the lease.
  if (now() < sent + renewal_interval(session_->options.lease)) {
    owner->leased(sent);
  } else if (!confirm(owner.get())) {
    place().writer = random_uuid();  // each is for one ownership
    return std::nullopt;
  }
  return hand_out(owner);
}

Json Campaign::ask_once() {
  const Value interval = schedule_.min_interval ? schedule_.min_interval->count() : Value();
  return enter_line("fence_once", {ns_, key_, place().writer, schedule_.tick, interval,
                                   session_->options.lease.count(), session_->options.label,
                                   (now() - began_).count()});
}

Json Campaign::ask() {
  return enter_line("fence_campaign", {ns_, key_, place().writer, session_->options.lease.count(),
                                       session_->options.label});
}

// Sends a call that may give the writer a place in the line, or the key.
Json Campaign::enter_line(const char* function, Values values) {
  const bool resigns =
      options_.wait == Duration(0) && pool_->engine == Engine::postgresql && !pool_->is_distributed;
  const Statement statement = resigns ? pool_->resigning_poll(function, std::move(values))
                                      : pool_->call(function, std::move(values));
  const std::optional<Statement> before =
      std::exchange(place().undo, pool_->call("fence_resign", {ns_, key_, place().writer}));
  try {
    Json answer = Json::parse(run(statement, Effect::commits).value().text());
    if (resigns && !answer["position"].is_null()) {
      place().undo = before;
    }
    return answer;
  } catch (const Error& error) {
    if (error.kind() != ErrorKind::unknown) {
      place().undo = before;
    }
    throw;
  }
}

void Campaign::report_wait() {
  if (failover_ && now() < end_ && !std::exchange(place().logged_failover, true)) {
    place().logged = true;
    session_->log("waiting for the key " + name_of(ns_, key_) + ", which " + failover_obstacle());
  }
  if (options_.on_wait) {
    options_.on_wait(waiting_);
  } else if (now() >= began_ + long_wait && !std::exchange(place().logged, true)) {
    session_->log("waiting for the key " + name_of(ns_, key_) + ", which " + owner_name() +
                  " owns");
  }
}

std::string Campaign::failover_obstacle() const {
  return failover_mark + (", for another " + std::to_string(waiting_.remaining.count())) +
         " ms; an administrator can lower failover_wait";
}

std::string Campaign::owner_name() const {
  return waiting_.label.empty() ? "another writer" : in_quotes(waiting_.label);
}

Owner Campaign::claim(int64_t epoch) {
  const auto once = [&] {
    session_->prepare();
    return run(pool_->call("oplog_metadata_upsert", {ns_, key_, epoch, place().writer}),
               Effect::commits)
        .value();
  };
  Value last;
  try {
    last = attempt(pool_->options.backoff, once, is_unanswered);
  } catch (const Refused& refusal) {
    if (refusal.code() != Code::other_writer || !refusal.detail().shard) {
      throw;
    }
    place().writer = pool_->writer;  // only the writer of the shard's Executor may claim its keys
    last = attempt(pool_->options.backoff, once, is_unanswered);
  }
  const auto owner = make_owner(epoch, last.is_null() ? -1 : last.integer(), false);
  renew(owner.get());
  return hand_out(owner);
}

std::shared_ptr<OwnerState> Campaign::make_owner(int64_t epoch, int64_t last_idx, bool evicted) {
  const auto log = make_local<LogState>(session_->pool, ns_, key_, epoch, place().writer);
  log->set_acquired(last_idx, evicted, session_->channel);
  // Under max_connections, work that hangs must not keep its connection from other keys.
  if (session_->max_stall != Duration::max() || session_->channel->further > 0) {
    log->end_transaction_at_latch();
  }
  place().undo = log->call("fence_release");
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
  PlaceInLine next;
  acquired.add(owner);
  owner->log->note_progress();
  if (!session_->adopt(owner)) {
    throw Cancelled("the session was closed");
  }
  place() = std::move(next);
  return Owner(owner);
}

// With the detail that fence_acquire gives, as far as it can be read.
void Campaign::run_out() {
  const std::string obstacle = failover_ ? " " + failover_obstacle()
                               : waiting_.remaining > Duration(0)
                                   ? " is leased to " + owner_name() + " for another " +
                                         std::to_string(waiting_.remaining.count()) + " ms"
                                   : " is being taken by another caller";
  const Error error = local_error(Code::contended, "the key " + name_of(ns_, key_) + obstacle +
                                                       "; hint: try again later, or wait longer");
  Detail detail = error.detail();
  detail.ns = ns_;
  detail.key = key_;
  const auto read_owner = [&] {
    const std::string sql = "SELECT epoch, writer FROM " + pool_->qualified("fence_leases") +
                            " WHERE namespace = $1 AND key = $2";
    for (const Values& row : run(pool_->on_primary({sql, {ns_, key_}}), Effect::none).rows) {
      detail.stored_epoch = row[0].integer();
      detail.stored_writer = row[1].text();
    }
  };
  run_reported(read_owner, nullptr);
  throw Contended(error.what(), detail);
}

Result Campaign::run(const Statement& statement, Effect effect) {
  // A campaign that is merely slow could otherwise arrive after its resignation.
  const Instant earliest_abandon = now() + Duration(2000);
  const auto abandoned = [&] { return now() >= earliest_abandon && is_cancelled(); };
  return session_->channel
      ->run_all({statement}, effect, {series_of(place().writer, key_)}, abandoned)
      .at(0);
}

bool Campaign::is_cancelled() const {
  return session_->is_closed() || (options_.cancellation && options_.cancellation->cancelled());
}

void Campaign::require_uncancelled() const {
  if (is_cancelled()) {
    throw Cancelled("the wait for the key " + name_of(ns_, key_) + " was cancelled");
  }
}

void Campaign::await_retry(int failures) {
  const Duration time =
      std::min(pause_after(failures, pool_->options.backoff), 2 * longest_poll_pause);
  waiter_.sleep_until(std::min(now() + time, end_));
  while (now() < end_ && !is_cancelled() && !session_->outage.admits_retry(time)) {
    std::this_thread::sleep_for(std::min(left_until(end_), Duration(50)));
  }
}

}  // namespace client
}  // namespace fence
