// The thread that renews a session's keys, on a connection that does nothing else.
#include "client/src/json.h"
#include "client/src/lease/session_state.h"

namespace fence {
inline namespace client {

namespace {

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

// Whether a connection that was open has failed.
bool is_break(const std::exception& error) {
  return dynamic_cast<const ConnectFailure*>(&error) == nullptr &&
         (dynamic_cast<const ConnectionError*>(&error) != nullptr ||
          dynamic_cast<const UnknownOutcome*>(&error) != nullptr);
}

}  // namespace

Statement OwnerState::renewal() const {
  return log->call("fence_renew", {session->options.lease.count()});
}

void SessionState::prepare() {
  // If it is locked, the connection is in use or being opened.
  if (const std::unique_lock lock(renewing_, std::try_to_lock); lock) {
    pool->reserve({channel->timeout, nullptr, &connection_});
  }
}

void SessionState::renew_keys() {
  bool answered = true;
  for (Duration pause(0); !closed_;) {
    const Owners due = await_due(now() + pause);
    const bool was_answered = answered;
    bool settled = false;
    // The connection may merely have been stale, so its first failure is no outage, and is retried
    // at once.
    const auto on_failure = [&](const std::exception& why) {
      if (dynamic_cast<const ConnectFailure*>(&why) != nullptr) {
        channel->give_way();
      }
      if (!was_answered || !is_break(why)) {
        report_outage(&connection_, why);
      } else if (!on_outage) {
        report(why);
      }
    };
    answered = run_reported([&] { settled = renew_in_batches(due); }, on_failure);
    pause = settled || (was_answered && !answered) ? Duration(0) : renewal_pause(options.lease);
  }
  const std::lock_guard lock(renewing_);
  run_reported([this] { pool->idle.add(std::move(connection_)); }, nullptr);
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
    if (owner->renewal_time() <= soon && now() < owner->loss_time()) {
      due.push_back(owner);
    }
  }
  if (now() < next_renewal_) {
    due.clear();
  } else if (due.empty()) {  // those that are due have lapsed, which watch_losses() has yet to see
    next_renewal_ = now() + options.lease / 20;
  }
  return due;
}

// The keys nearest to their loss go first. One that lapses before its turn is left out.
bool SessionState::renew_in_batches(Owners due) {
  std::sort(due.begin(), due.end(),
            [](const auto& a, const auto& b) { return a->loss_time() < b->loss_time(); });
  bool settled = true;
  bool sent = false;
  Owners batch;
  for (const auto& owner : due) {
    if (now() < owner->loss_time() && !owner->watch_for_stall()) {
      batch.push_back(owner);
    }
    if (batch.size() == renewal_batch || (owner == due.back() && !batch.empty())) {
      settled = renew(std::exchange(batch, {})) && settled;
      sent = true;
    }
  }
  if (settled) {
    report_end(&connection_, sent);
  }
  return settled;
}

bool SessionState::renew(const Owners& due) {
  const Instant sent = now();
  Json list(json_array());
  for (const auto& owner : due) {
    list.push(describe(*owner->log).set("writer", Json::string(owner->log->writer)));
  }
  const Value failed =
      send_renewal(pool->call("fence_renew_many", {list.dump(), options.lease.count()}));
  std::vector<std::string> codes(due.size());
  for (const Json& failure : Json::parse(failed.text()).elements()) {
    codes.at(failure["index"].number().value()) = failure["code"].text();
  }
  std::vector<size_t> others;
  for (size_t i = 0; i < due.size(); ++i) {
    codes[i].empty() ? due[i]->leased(sent) : others.push_back(i);
  }
  bool settled = true;
  for (const size_t i : others) {
    const Error error = error_of(codes[i], *due[i]->log);
    if (error.code() == Code::configuration) {  // The key is on another node of Citus.
      settled = renew_singly(due[i].get()) && settled;
    } else if (error.kind() == ErrorKind::refused) {
      due[i]->log->set_latch(others.size() == 1 ? explained(error, *due[i]) : error);
    } else {
      settled = false;
    }
  }
  return settled;
}

Value SessionState::send_renewal(const Statement& statement) {
  const std::lock_guard lock(renewing_);
  Terms terms{std::min(renewal_deadline(options.lease), pool->options.timeout),
              [this] { return is_closed(); }, &connection_, channel->log};
  terms.renews = true;
  return pool->run_all({statement}, Effect::commits, terms).at(0).value();
}

bool SessionState::renew_singly(OwnerState* owner) {
  try {
    if (!owner->loss()) {
      const Instant sent = now();
      send_renewal(owner->renewal());
      owner->leased(sent);
    }
  } catch (const Refused& refusal) {
    owner->log->set_latch(refusal);
  } catch (const ConnectionError&) {
    throw;  // each of the other keys would wait for the same server
  } catch (const Error& error) {
    const bool is_locked = error.kind() == ErrorKind::contended || error.kind() == ErrorKind::busy;
    is_locked ? report(error) : report_outage(&connection_, error);
    return false;
  }
  return true;
}

// fence_renew_many gives only the code. Who has the key now is worth one more call, but not many.
Error SessionState::explained(const Error& refusal, const OwnerState& owner) {
  try {
    if (!owner.released) {
      send_renewal(owner.log->call("fence_check"));
    }
  } catch (const Error& error) {
    return error.kind() == ErrorKind::refused ? error : refusal;
  }
  return refusal;
}

}  // namespace client
}  // namespace fence
