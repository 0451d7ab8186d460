// Start, stop, and what is admitted in between.
#include "client/src/shard/executor_state.h"

#include "client/src/attempts.h"
#include "client/src/shard/assignments.h"
#include "core/hash/ring_hash.h"

namespace fence {
inline namespace client {

namespace {

constexpr size_t keys_in_page = 10000;

Error lapse() { return local_error(Code::lease_not_found, "this executor has no valid lease"); }

Error not_ours(int shard) {
  return local_error(Code::other_writer,
                     "shard " + std::to_string(shard) +
                         " is not assigned to this executor or is being released; hint: send the "
                         "request to the shard's owner");
}

}  // namespace

void ExecutorState::start() {
  Held held(mutex_);
  if (stopping_ || std::exchange(started_, true)) {
    throw ProgrammingError("an executor can be started only once");
  }
  held.unlock();
  size_t shard_count = 0;
  try {
    attempt(
        pool_->options.backoff,
        [&] {
          shard_count = read_assignments(pool_.get(), options_.space).size();
          register_lease();
        },
        is_unanswered);
  } catch (...) {
    held.lock();
    started_ = false;
    if (shard_count > 0) {
      deregister(held);  // the answer may be all that was lost
    }
    throw;
  }
  held.lock();
  shard_count_ = static_cast<int>(shard_count);
  if (stopping_) {  // stop() has found no thread to wait for, so none may begin
    return deregister(held);
  }
  threads_.start([self = shared_from_this()] { self->sweep(); });
  threads_.start([self = shared_from_this()] { self->keep(); });
  changed_.wait(held, [this] { return swept_; });
}

void ExecutorState::stop() {
  {
    const Held held(mutex_);
    stopping_ = true;
    close_what_is_lost();
    changed_.notify_all();
  }
  threads_.join();
}

void ExecutorState::close_what_is_lost() {
  const bool alive = lease_.is_alive(now()) && !stopping_;
  for (const auto& [shard, tenure] : tenures_) {
    const auto owned = lease_.epochs().find(shard);
    const bool ours = owned != lease_.epochs().end() && owned->second == tenure->shard.epoch &&
                      lease_.revoked().count(shard) == 0;
    if (!tenure->loss && !(alive && ours)) {
      tenure->loss = alive ? not_ours(shard) : lapse();
    }
  }
}

bool ExecutorState::owns(const std::string& key) {
  const Held held(mutex_);
  return !stopping_ && lease_.epochs().count(shard_of(key, shard_count_)) > 0;
}

std::vector<Shard> ExecutorState::shards() {
  const Held held(mutex_);
  const bool alive = lease_.is_alive(now());
  std::vector<Shard> open;
  for (const auto& [shard, tenure] : tenures_) {
    if (alive && !tenure->loss) {
      open.push_back(tenure->shard);
    }
  }
  return open;
}

Duration ExecutorState::remaining() {
  const Held held(mutex_);
  return left_until(lease_.deadline());
}

std::vector<std::string> ExecutorState::keys(const std::string& ns,
                                             const std::vector<Shard>& shards) {
  Held held(mutex_);
  require_started();
  const int shard_count = shard_count_;
  held.unlock();
  std::set<int> wanted;
  for (const Shard& shard : shards) {
    wanted.insert(shard.number);
  }
  std::vector<std::string> found;
  for (Value after; !wanted.empty();) {
    const Result page = pool_->insist(
        pool_->on_primary(pool_->rows_of("oplog_keys", {ns, "", after, keys_in_page})),
        Effect::none);
    for (const Values& row : page.rows) {
      if (wanted.contains(shard_of(row[0].text(), shard_count))) {
        found.push_back(row[0].text());
      }
    }
    if (page.rows.size() < keys_in_page) {
      break;
    }
    after = page.rows.back()[0];
  }
  return found;
}

void ExecutorState::require_started() const {
  if (!started_) {
    throw ProgrammingError("the executor has not been started");
  }
}

// Reads the clock itself: after a pause no thread of the library need have run yet.
std::shared_ptr<Tenure> ExecutorState::admit(const std::shared_ptr<Stay>& stay) {
  const Held held(mutex_);
  require_started();
  if (!lease_.is_alive(now())) {
    lapse().raise();
  }
  const int shard = shard_of(stay->key, shard_count_);
  const auto found = tenures_.find(shard);
  if (found == tenures_.end() || found->second->loss) {
    if (!std::exchange(look_soon_, true)) {  // The caller may know of a move before this executor.
      changed_.notify_all();
    }
    not_ours(shard).raise();
  }
  found->second->stays.insert(stay);
  return found->second;
}

void ExecutorState::leave(Tenure* tenure, const std::shared_ptr<Stay>& stay) {
  const Held held(mutex_);
  tenure->stays.erase(stay);
  if (tenure->stays.empty() && tenure->loss) {
    changed_.notify_all();
  }
}

std::shared_ptr<LogState> ExecutorState::open(const std::shared_ptr<Tenure>& tenure, Stay* stay,
                                              const std::string& ns) {
  const std::string& key = stay->key;
  Held held(mutex_);
  const bool was_over = tenure->over;
  held.unlock();
  auto log = was_over ? make_local<LogState>(pool_, ns, key, tenure->shard.epoch, pool_->writer)
                      : LogState::open(pool_, ns, key, tenure->shard.epoch);
  stay->progress = now();
  held.lock();
  if (options_.max_stall) {
    log->end_transaction_at_latch();
    stay->logs.insert(log);
  }
  if (tenure->over) {
    held.unlock();
    log->set_latch(*tenure->loss);
  } else if (tenure->logs.insert(log).second) {
    held.unlock();
    // The tenure and the log keep each other alive until the latch, which comes at stop() at last.
    log->on_latch([self = shared_from_this(), tenure, log](const Error& why) {
      const Held again(self->mutex_);
      tenure->logs.erase(log);
      self->note_refusal(tenure->shard, why);
    });
  }
  return log;
}

void ExecutorState::transact(Tenure* tenure, Stay* stay, const Work& work) {
  if (const Held held(mutex_); tenure->over) {
    tenure->loss->raise();
  }
  const Shard shard = tenure->shard;
  Terms terms;
  terms.breaker = &stay->breaker;
  stay->progress = now();
  try {
    pool_->transact(pool_->call("fence_assert_shard",
                                {options_.space, shard.number, shard.epoch, pool_->writer}),
                    work, terms);
    stay->progress = now();
  } catch (const Refused& refusal) {
    const Held held(mutex_);
    if (refusal.detail().shard == shard.number && !tenure->loss) {
      tenure->loss = refusal;
      lease_.forget(shard.number, shard.epoch);
    }
    renew_soon_ = true;
    changed_.notify_all();
    throw;
  } catch (...) {
    if (pool_->has_stranded()) {  // the renewal frees its rows
      const Held held(mutex_);
      renew_soon_ = true;
      changed_.notify_all();
    }
    throw;
  }
}

void ExecutorState::note_refusal(const Shard& shard, const Error& refusal) {
  const Detail& detail = refusal.detail();
  if (!detail.stored_epoch) {
    return;
  }
  if (!detail.shard) {
    const std::pair seen(*detail.stored_epoch, detail.code == Code::other_writer || detail.deleted);
    evidence_[shard.number] = std::max(evidence_[shard.number], seen);
  }
  renew_soon_ = true;
  changed_.notify_all();
}

}  // namespace client
}  // namespace fence
