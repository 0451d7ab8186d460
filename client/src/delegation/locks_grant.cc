// From a key that is not kept to a delegation of it.
#include "client/src/attempts.h"
#include "client/src/delegation/locks_state.h"
#include "core/delegation/delegation.h"

namespace fence {
inline namespace client {

namespace {

// A wait that is shorter is not worth a round trip.
constexpr Duration least_wait{5};
constexpr Backoff between_requests{0, least_wait, Duration(250)};
constexpr Duration between_failed_recalls{1000};
// Who had recalled the holder before may get in line a moment after a grant, and notifies nobody.
constexpr Duration polled_after_grant{1000};
// Of a token: membership epoch and incarnation.
constexpr size_t life_size = 33;

bool is_misrouted(const Error& error) {
  return error.code() == Code::not_home || error.code() == Code::membership_epoch;
}

bool may_pass(const Error& error) {
  return is_unanswered(error) || is_misrouted(error) || error.code() == Code::contended ||
         error.code() == Code::capacity;
}

}  // namespace

// Only the last answer is reported: an earlier "contended" may be of another membership.
void LocksState::acquire(const LockName& name, Slot* slot, Instant end) {
  for (int failures = 1;; ++failures) {
    Duration pause = pause_after(failures, between_requests);
    const bool was_in_doubt = slot->in_doubt;
    try {
      return contend(name, slot, end);
    } catch (const Error& error) {
      if (is_misrouted(error) || error.kind() == ErrorKind::connection) {
        const Held held(mutex_);
        map_doubted_ = true;
      }
      if ((failures == 1 && is_misrouted(error)) || was_in_doubt != slot->in_doubt) {
        continue;  // neither a map that was out of date nor the end of a tenure needs a wait
      }
      pause = std::min(pause, left_until(end) - least_wait);
      if (pause < least_wait && error.code() == Code::not_home) {
        throw UnknownOutcome(error.what(), error.detail());
      }
      if (pause < least_wait || !may_pass(error)) {
        throw;
      }
    }
    std::this_thread::sleep_for(pause);
  }
}

std::shared_ptr<const HomeMap> LocksState::home_map() {
  Held held(mutex_);
  require_open();
  if (!map_doubted_) {
    return map_;
  }
  held.unlock();
  auto map = std::make_shared<const HomeMap>(pools_);
  held.lock();
  if (map_ && map->epoch() > map_->epoch()) {
    for (const auto& [name, slot] : slots_) {
      if (slot.grant) {
        slot.grant->loss = local_error(Code::delegation_lost,
                                       "the membership has changed; hint: lock the key again");
      }
    }
  }
  map_doubted_ = false;
  return map_ = std::move(map);
}

// A waiting grant notifies nobody, so the holder is recalled first.
void LocksState::contend(const LockName& name, Slot* slot, Instant end) {
  const std::shared_ptr<const HomeMap> map = home_map();
  const size_t home = map->home_of(name.first, name.second);
  try {
    return request(*map, name, slot, Duration(0));
  } catch (const Contended& answer) {
    if (answer.code() == Code::contended) {
      recall(home, name, slot, answer.detail().stored_token);
    }
    if (answer.code() != Code::contended || left_until(end) < least_wait) {
      throw;
    }
  }
  // The lease is counted from before the wait, so half of it must be left behind that.
  request(*map, name, slot,
          std::min({left_until(end), options_.lease / 2, Duration(most_wait_ms)}));
  const Held held(mutex_);
  homes_[home].poll_at = now();  // others may stand in line
  wake_keeper(home);
}

void LocksState::recall(size_t home, const LockName& name, Slot* slot, const std::string& token) {
  if (token == slot->recalled_token && now() < slot->recall_again) {
    return;
  }
  Pool& pool = *pools_[home];
  const bool confirmed = backgrounds_[home].write([&] {
    pool.run(pool.call("delegation_recall", {name.first, name.second}), Effect::commits);
  });
  const Held held(mutex_);
  slot->recalled_token = token;
  slot->recall_again = now() + (confirmed ? Duration(most_delegation_ms) : between_failed_recalls);
  wake_keeper(home);  // which forgets the slot then
}

void LocksState::request(const HomeMap& map, const LockName& name, Slot* slot, Duration wait) {
  auto grant = std::make_shared<Grant>();
  grant->name = name;
  grant->home = map.home_of(name.first, name.second);
  Pool& pool = *pools_[grant->home];
  Held held(mutex_);
  const std::string life_before = homes_[grant->home].life;
  held.unlock();
  // The same request_id after a lost answer could bring back a grant that was given back as a
  // stray.
  const Statement statement = pool.call(
      "delegation_grant", {name.first, name.second, holder_, options_.lease.count(), wait.count(),
                           Value(), options_.node.empty() ? Value() : options_.node, map.epoch()});
  const Duration timeout = pool.options.timeout + wait;
  try {
    const Instant sent = now();
    const Json answer = Json::parse(pool.run(statement, Effect::commits, timeout).value().text());
    grant->token = grant->newest_token = answer["token"].text();
    grant->deadline = sent + Duration(answer["remaining_ms"].number().value());
    grant->recovery = answer["recovery"].is_true();
  } catch (const UnknownOutcome&) {
    held.lock();
    slot->recovery = true;  // the answer may have said so
    expect_strays(grant->home, std::max(timeout, options_.lease));
    throw;
  }
  install(map, slot, grant, life_before);
}

void LocksState::install(const HomeMap& map, Slot* slot, const std::shared_ptr<Grant>& grant,
                         const std::string& life_before) {
  Held held(mutex_);
  Home& home = homes_[grant->home];
  const std::string life = grant->token.substr(0, life_size);
  home.life = std::max(home.life, life);
  if (life < life_before) {
    grant->loss = local_error(
        Code::lineage_changed,
        "the home granted a lower token than before, so it is running on older state; hint: check "
        "whether you are connected to a former primary, then create a new Locks object");
  } else if (map.epoch() < map_->epoch()) {
    grant->loss = local_error(Code::membership_epoch,
                              "the membership changed while the grant was in progress");
  } else if (!grant->is_live()) {
    grant->loss = local_error(Code::delegation_lost,
                              "the delegation expired before the grant arrived; hint: lock the key "
                              "again, or use a longer lease");
  } else if (slot->in_doubt) {  // this may be that very tenure, renewed in place
    grant->loss = Busy(
        "the outcome of an earlier commit under this key was unknown; hint: lock the key again");
  }
  grant->recovery = grant->recovery || slot->recovery;
  slot->recovery = grant->recovery && grant->loss;
  slot->grant = grant;
  slot->recall_again = Instant();
  ++home.grants;
  if (grant->loss || closed_) {
    release(held, slot);
    require_open();
    grant->loss->raise();
  }
  home.renew_at = std::min(home.renew_at, grant->deadline - options_.lease * 2 / 3);
  home.poll_until = now() + polled_after_grant;
  wake_keeper(grant->home);
}

}  // namespace client
}  // namespace fence
