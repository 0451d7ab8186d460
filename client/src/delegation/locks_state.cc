// The local lock, and what is done under it.
#include "client/src/delegation/locks_state.h"

#include "client/src/access.h"

namespace fence {
inline namespace client {

LocksState::LocksState(std::vector<std::shared_ptr<Pool>> pools, LockOptions options)
    : pools_(std::move(pools)), options_(std::move(options)), homes_(pools_.size()) {
  for (const auto& pool : pools_) {
    backgrounds_.emplace_back(pool.get(), "the holder of record locks", options_.on_error);
  }
}

std::shared_ptr<Grant> LocksState::lock(const LockName& name, Duration wait) {
  for (const auto& pool : pools_) {
    pool->require_no_transaction();  // also where it would happen to need no statement
  }
  const Instant end = now() + wait;
  Held held(mutex_);
  require_open();
  Slot& slot = slots_[name];
  const auto place = slot.line.emplace(slot.line.end());
  // A release is no contention: it is waited for like a statement of this thread.
  const bool behind_keeper = slot.keeper_first && slot.line.size() == 2;
  wait_until(*place, held, behind_keeper ? Instant::max() : end,
             [&] { return place == slot.line.begin() || closed_; });
  if (place != slot.line.begin()) {
    slot.line.erase(place);
    require_open();
    local_error(Code::contended, "the key is already locked in this process").raise();
  }
  try {
    if (slot.grant && (closed_ || !slot.grant->admits())) {
      release(held, &slot);
    }
    if (!slot.grant) {
      held.unlock();
      acquire(name, &slot, end);
      held.lock();
    }
    return slot.grant;
  } catch (...) {
    if (!held) {
      held.lock();
    }
    pass_turn(name);
    throw;
  }
}

void LocksState::unlock(Grant* grant) {
  Held held(mutex_);
  grant->used = now();
  grant->section = ++sections_;
  if (closed_) {
    release(held, &slots_.at(grant->name));
  } else if (!grant->admits() || homes_[grant->home].grants > options_.most_kept) {
    wake_keeper(grant->home);
  }
  pass_turn(grant->name);
}

void LocksState::pass_turn(const LockName& name) {
  const auto found = slots_.find(name);
  Slot& slot = found->second;
  slot.line.pop_front();
  slot.keeper_first = false;
  if (!slot.line.empty()) {
    slot.line.front().notify_one();
  } else if (!slot.grant && now() >= slot.forget_at()) {
    slots_.erase(found);
  }
}

bool LocksState::release(Held& held, Slot* slot) {
  const std::shared_ptr<Grant> grant = std::exchange(slot->grant, nullptr);
  const std::string token = grant->newest_token;
  slot->touched = now();
  --homes_[grant->home].grants;
  held.unlock();
  const std::optional<bool> released = release_token(grant->home, grant->name, token);
  held.lock();
  slot->in_doubt = slot->in_doubt && released != true;
  return released.has_value();
}

std::optional<bool> LocksState::release_token(size_t home, const LockName& name,
                                              const std::string& token) {
  Pool& pool = *pools_[home];
  std::optional<bool> released;
  backgrounds_[home].write([&] {
    const Statement statement =
        pool.call("delegation_release", {name.first, name.second, holder_, token});
    released = pool.run(statement, Effect::commits, pool.timeout_within(options_.lease))
                   .value()
                   .integer() != 0;
  });
  if (released != true) {  // it was lost, or a renewal has overtaken the token
    const Held held(mutex_);
    expect_strays(home, Duration(0));
  }
  return released;
}

void LocksState::give_back(const LockName& name) {
  const Held held(mutex_);
  const auto found = slots_.find(name);
  if (found == slots_.end() || !found->second.grant) {
    local_error(Code::delegation_lost,
                "this holder has no delegation for the key; hint: call delegation_recall on the "
                "key's home to find the current holder")
        .raise();
  }
  found->second.grant->recalled = true;
  wake_keeper(found->second.grant->home);
}

void LocksState::require_open() const {
  if (closed_) {
    throw Refused("this Locks object is closed");
  }
}

void LocksState::close() {
  {
    const Held held(mutex_);
    closed_ = true;
    for (auto& [name, slot] : slots_) {
      for (std::condition_variable& waiter : slot.line) {
        waiter.notify_one();
      }
    }
    for (const Home& home : homes_) {
      home.doorbell.ring();
    }
  }
  threads_.join();
}

Duration LocksState::remaining(const Grant& grant) {
  const Held held(mutex_);
  return grant.loss ? Duration(0) : left_until(grant.deadline);
}

bool LocksState::is_recalled(const Grant& grant) {
  const Held held(mutex_);
  return grant.recalled;
}

Statement LocksState::by_token(const Pool& pool, const char* function, const Grant& grant) {
  const Held held(mutex_);
  if (!grant.is_live()) {
    grant.loss
        .value_or(local_error(
            Code::delegation_lost,
            "the delegation has expired; hint: unlock the key, lock it again and reread the data"))
        .raise();
  }
  return pool.call(function, {grant.name.first, grant.name.second, holder_, grant.token});
}

void LocksState::transact(Grant* grant, Pool* elsewhere, const Work& work) {
  Pool* home = pools_[grant->home].get();
  Pool* pool = elsewhere == nullptr ? home : elsewhere;
  try {
    if (pool != home && grant->accepted_at.count(pool->writer) == 0) {
      pool->insist(by_token(*pool, "delegation_accept", *grant), Effect::commits);
      grant->accepted_at.insert(pool->writer);
    }
    pool->transact(by_token(*pool, "delegation_assert", *grant), work);
  } catch (const Error& error) {
    note_failure(grant, error);
    throw;
  }
}

// A refusal may be about another key of the same transaction.
void LocksState::note_failure(Grant* grant, const Error& error) {
  const Held held(mutex_);
  if (error.kind() == ErrorKind::refused &&
      LockName(error.detail().ns, error.detail().key) == grant->name) {
    grant->loss = error;
  } else if (error.kind() == ErrorKind::unknown || error.kind() == ErrorKind::connection) {
    grant->loss =
        local_error(Code::delegation_lost,
                    "the outcome of a transaction under this delegation is unknown; hint: unlock "
                    "the key, lock it again and check whether the transaction committed");
    slots_.at(grant->name).in_doubt = true;
  }
}

void LocksState::assert_in(const std::shared_ptr<Grant>& section, Transaction* transaction) {
  const Statement assertion = by_token(*pools_[section->home], "delegation_assert", *section);
  // Holds the section open for as long as the transaction is.
  Access::on_failure(transaction, [self = shared_from_this(), section](const Error& error) {
    self->note_failure(section.get(), error);
  });
  transaction->query(assertion.sql, assertion.values);
}

}  // namespace client
}  // namespace fence
