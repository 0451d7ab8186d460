// The thread that renews a session's keys, on a connection that does nothing else.
#include "client/src/attempts.h"
#include "client/src/json.h"
#include "client/src/lease/session_state.h"

namespace fence {
inline namespace client {

namespace {

constexpr size_t most_renewals = 100'000;  // that fence_renew_many takes

// As an element of fence_renew_many's list, and with the names of an error's detail.
Json describe(const LogState& log) {
  Json owner(json_object());
  return owner.set("namespace", Json::string(log.ns))
      .set("key", Json::string(log.key))
      .set("epoch", Json(json_integer(log.epoch)));
}

Error error_of(const std::string& code, const LogState& log) {
  const char* why = code == "ZF003" ? ": the key was deposed, released or deleted" : "";
  return postgresql_error(
      code, code + " the database refused to renew the lease" + why,
      describe(log).set("asserted_epoch", Json(json_integer(log.epoch))).dump());
}

}  // namespace

void SessionState::prepare() {
  // If it is locked, the connection is in use or being opened.
  if (const std::unique_lock lock(renewing_, std::try_to_lock); lock) {
    pool->reserve({channel->timeout, nullptr, &connection_});
  }
}

void SessionState::renew_keys() {
  const Backoff backoff{0, Duration(10), std::min(options.lease / 20, Duration(2000))};
  bool answered = true;
  for (int failures = 0; !closed_;) {
    const Owners due =
        without_stalled(await_due(failures == 0 ? now() : now() + pause_after(failures, backoff)));
    // Between a renewal and the loss lie 5/12 of the lease. The first try leaves half of that to a
    // new connection. A server that is merely slow gets more time in the second.
    const Duration timeout = options.lease / (answered ? 5 : 2) + Duration(due.size() / 10);
    bool settled = due.empty();
    const auto renew_due = [&] {
      settled = renew(due, timeout);
      outage.end();
    };
    answered = settled || run_reported(renew_due, [this](const auto& why) { report_outage(why); });
    failures = settled ? 0 : failures + 1;
  }
  const std::lock_guard lock(renewing_);
  pool->take_back(std::move(connection_));
}

// Keys that are nearly due come along, so that they stay together from then on.
SessionState::Owners SessionState::await_due(Instant earliest) {
  std::unique_lock lock(mutex_);
  while (!closed_ && now() < std::max(earliest, next_renewal_)) {
    changed_.wait_for(lock, nap_until(std::max(earliest, next_renewal_)));
  }
  next_renewal_ = Instant::max();
  const Instant soon = now() + options.lease / 6;
  Owners due;
  for (const auto& owner : owned_) {
    next_renewal_ = std::min(next_renewal_, owner->renewal_time());
    if (owner->renewal_time() <= soon && now() < owner->loss_time() && due.size() < most_renewals) {
      due.push_back(owner);
    }
  }
  if (now() < next_renewal_) {
    due.clear();
  } else if (due.empty()) {  // those that are due have lapsed, which watch_keys() has yet to see
    next_renewal_ = now() + options.lease / 20;
  }
  return due;
}

SessionState::Owners SessionState::without_stalled(const Owners& due) const {
  Owners working;
  for (const auto& owner : due) {
    const Duration quiet = owner->time_without_progress();
    if (quiet < max_stall) {
      working.push_back(owner);
    } else if (owner->stall()) {
      log(escaped(options.label) + " stops renewing the key " +
          name_of(owner->log->ns, owner->log->key) + ", whose work" + stall_mark +
          std::to_string(quiet.count()) + " ms");
    }
  }
  return working;
}

bool SessionState::renew(const Owners& due, Duration timeout) {
  std::vector<std::string> codes(due.size(), "ZF012");  // which means: renew it singly
  const Instant sent = now();
  if (!pool->lacks_campaigns) {
    std::string list;
    for (const auto& owner : due) {
      list += list.empty() ? '[' : ',';
      list += describe(*owner->log).set("writer", Json::string(owner->log->writer)).dump();
    }
    try {
      const Value failed = send_renewal(
          pool->call("fence_renew_many", {list + ']', options.lease.count()}), timeout);
      codes.assign(due.size(), "");
      for (const Json& failure : Json::parse(failed.text()).elements()) {
        codes.at(failure["index"].number().value()) = failure["code"].text();
      }
    } catch (const ProgrammingError& error) {
      if (!found_missing(pool.get(), error, "fence_renew_many")) {
        throw;
      }
    }
  }
  std::vector<size_t> others;
  for (size_t i = 0; i < due.size(); ++i) {
    codes[i].empty() ? due[i]->leased(sent) : others.push_back(i);
  }
  bool settled = true;
  for (const size_t i : others) {
    const Error error = error_of(codes[i], *due[i]->log);
    if (error.code() == Code::configuration) {
      settled = renew_singly(due[i].get(), timeout) && settled;
    } else if (error.kind() == ErrorKind::refused) {
      due[i]->log->set_latch(others.size() == 1 ? explained(error, *due[i], timeout) : error);
    } else {
      settled = false;
    }
  }
  return settled;
}

Value SessionState::send_renewal(const Statement& statement, Duration timeout) {
  const std::lock_guard lock(renewing_);
  const Terms terms{std::min(timeout, pool->options.timeout), [this] { return is_closed(); },
                    &connection_, nullptr, channel->log};
  return pool->run_all({statement}, Effect::commits, terms).at(0).value();
}

bool SessionState::renew_singly(OwnerState* owner, Duration timeout) {
  try {
    if (!owner->loss()) {
      const Instant sent = now();
      send_renewal(owner->renewal(), timeout);
      owner->leased(sent);
    }
  } catch (const Refused& refusal) {
    owner->log->set_latch(refusal);
  } catch (const ConnectionError&) {
    throw;  // each of the other keys would wait for the same server
  } catch (const Error& error) {
    report(error);
    return false;
  }
  return true;
}

// fence_renew_many gives only the code. Who has the key now is worth one more call, but not many.
Error SessionState::explained(const Error& refusal, const OwnerState& owner, Duration timeout) {
  try {
    if (!owner.released) {
      send_renewal(owner.log->call("fence_check"), timeout);
    }
  } catch (const Error& error) {
    return error.kind() == ErrorKind::refused ? error : refusal;
  }
  return refusal;
}

}  // namespace client
}  // namespace fence
