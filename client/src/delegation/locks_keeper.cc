// The thread of a home: renews, hears of recalls, gives back.
#include "client/src/delegation/locks_state.h"
#include "client/src/delegation/recall_listener.h"

namespace fence {
inline namespace client {

namespace {

// After a failure, and while a grant whose answer was lost may still land.
constexpr Duration soon{250};

}  // namespace

void LocksState::wake_keeper(size_t home) {
  if (!homes_[home].has_keeper && !closed_) {
    threads_.start([self = shared_from_this(), home] { self->keep(home); });
    homes_[home].has_keeper = true;
  }
  homes_[home].doorbell.ring();
}

// A renewal of all lists them.
void LocksState::expect_strays(size_t home, Duration within) {
  homes_[home].strays_until = std::max(homes_[home].strays_until, now() + within);
  homes_[home].renew_at = std::min(homes_[home].renew_at, now() + options_.poll);
  wake_keeper(home);
}

void LocksState::keep(size_t home) {
  RecallListener listener(pools_[home].get(), holder_, options_.listen);
  for (;;) {
    if (const Held held(mutex_); closed_) {
      break;
    }
    bool notified = false;
    backgrounds_[home].look([&] { notified = listener.has_news(); });
    const Instant next = ask_what_is_due(home, listener.socket() >= 0, notified);
    release_unwanted(home);
    homes_[home].doorbell.wait(listener.socket(), next);
  }
  backgrounds_[home].write([&] { release_at_close(home); });
}

// Returns when something is due next.
Instant LocksState::ask_what_is_due(size_t home, bool listening, bool notified) {
  Held held(mutex_);
  Home& at = homes_[home];
  const auto polls = [&] {
    return now() < at.strays_until || (at.grants > 0 && (!listening || now() < at.poll_until));
  };
  if (notified || (polls() && now() >= at.poll_at)) {
    at.poll_at = now() + options_.poll;
    held.unlock();
    const bool done = backgrounds_[home].look([&] { poll(home); });
    held.lock();
    at.poll_at = done ? at.poll_at : now() + std::max(soon, options_.poll);
  }
  if (const Instant sent = now(); sent >= at.renew_at) {
    at.renew_at = Instant::max();
    held.unlock();
    const bool done = backgrounds_[home].write([&] { renew(home); });
    held.lock();
    if (now() < at.strays_until || (!done && at.grants > 0)) {
      at.renew_at = std::min(at.renew_at, now() + std::min(soon, options_.lease / 6));
    } else if (at.grants > 0) {
      at.renew_at = std::min(at.renew_at, sent + options_.lease / 3);
    }
  }
  return polls() ? std::min(at.poll_at, at.renew_at) : at.renew_at;
}

void LocksState::renew(size_t home) {
  Pool& pool = *pools_[home];
  Held held(mutex_);
  std::set<std::shared_ptr<Grant>> unrenewed;
  for (const auto& [name, slot] : slots_) {
    if (slot.grant && slot.grant->home == home) {
      unrenewed.insert(slot.grant);
    }
  }
  held.unlock();
  const Instant sent = now();
  const Result result =
      pool.run(pool.call("delegation_renew_all", {holder_, options_.lease.count()}),
               Effect::commits, pool.timeout_within(options_.lease));
  held.lock();
  for (const Json& renewed : Json::parse(result.value().text()).elements()) {
    const auto grant = match(held, home, {renewed["scope"].text(), renewed["key"].text()},
                             renewed["token"].text());
    if (grant && grant->is_live()) {
      grant->deadline =
          std::max(grant->deadline, sent + Duration(renewed["remaining_ms"].number().value()));
      unrenewed.erase(grant);
    }
  }
  for (const auto& grant : unrenewed) {
    grant->recalled = true;
  }
}

void LocksState::poll(size_t home) {
  Pool& pool = *pools_[home];
  const Result pending = pool.run(pool.rows_of("delegation_pending", {holder_}), Effect::none,
                                  pool.timeout_within(options_.lease));
  Held held(mutex_);
  for (const Values& row : pending.rows) {
    if (const auto grant = match(held, home, {row[0].text(), row[1].text()}, row[2].text())) {
      grant->recalled = true;
    }
  }
}

// The grant that the home means by this token. What nobody here has or asks for is a stray, and
// goes back; should a thread ask for it meanwhile, its token is a greater one and stays.
std::shared_ptr<Grant> LocksState::match(Held& held, size_t home, const LockName& name,
                                         const std::string& token) {
  const auto found = slots_.find(name);
  if (found == slots_.end() || (!found->second.grant && found->second.line.empty())) {
    held.unlock();
    release_token(home, name, token);
    held.lock();
    return nullptr;
  }
  const std::shared_ptr<Grant>& grant = found->second.grant;
  if (!grant || grant->home != home || token < grant->token) {
    return nullptr;
  }
  grant->newest_token = std::max(grant->newest_token, token);
  return grant;
}

// Grants whose last section came before this one are too many.
uint64_t LocksState::oldest_to_keep(size_t home) const {
  if (homes_[home].grants <= options_.most_kept) {
    return 0;
  }
  std::vector<uint64_t> sections = {UINT64_MAX};
  for (const auto& [name, slot] : slots_) {
    if (slot.grant && slot.grant->home == home) {
      sections.push_back(slot.grant->section);
    }
  }
  std::nth_element(sections.begin(), sections.begin() + options_.most_kept, sections.end(),
                   std::greater<>());
  return sections[options_.most_kept];
}

void LocksState::release_unwanted(size_t home) {
  Held held(mutex_);
  const Instant begun = now();
  const uint64_t oldest = oldest_to_keep(home);
  for (auto next = slots_.begin(); next != slots_.end();) {
    auto& [name, slot] = *next;
    const Grant* grant = slot.grant.get();
    const bool unwanted =
        grant == nullptr
            ? begun >= slot.forget_at()
            : grant->home == home && (closed_ || grant->section < oldest || !grant->admits(begun) ||
                                      begun >= grant->used + options_.keep);
    if (!unwanted || !slot.line.empty()) {
      ++next;
      continue;
    }
    slot.line.emplace_back();
    slot.keeper_first = true;
    const bool answered = grant == nullptr || release(held, &slot);
    ++next;
    pass_turn(name);
    // Neither renewals nor close() wait for a silent home once for each key.
    if (!answered || (!closed_ && now() >= homes_[home].renew_at)) {
      return;
    }
  }
}

// A key that is locked stays: its section may have effects that no database refuses.
void LocksState::release_at_close(size_t home) {
  Held held(mutex_);
  const bool idle = std::all_of(slots_.begin(), slots_.end(),
                                [](const auto& one) { return one.second.line.empty(); });
  held.unlock();
  if (idle) {
    Pool& pool = *pools_[home];
    pool.run(pool.call("delegation_release_all", {holder_}), Effect::commits,
             pool.timeout_within(options_.lease));
  } else {
    release_unwanted(home);
  }
}

}  // namespace client
}  // namespace fence
