#include "client/src/oplog/shared_commits.h"

#include "client/src/ending.h"
#include "client/src/pool.h"

namespace fence {
inline namespace client {

namespace {

// A few callers gain little from a group, and would only wait for each other.
constexpr size_t most_without_waiting = 4;
// On a slow link, waiting for a group to return would double the time of a commit.
constexpr Duration longest_hold{10};
// Other sessions can see only the first 64 keys that a transaction has used.
constexpr size_t most_members = 64;
// A larger batch costs more than its commit, and would delay the others.
constexpr size_t most_shared_bytes = 256 << 10;
// A member that waits for a locked row must not hold up the others.
constexpr const char* limit_lock_waits =
    "SELECT pg_catalog.set_config('lock_timeout', '50ms', true)";

}  // namespace

std::vector<Result> SharedCommits::commit(std::vector<Statement> statements) {
  Caller me{{std::move(statements)}};
  if (may_share(me.statements)) {
    std::unique_lock lock(mutex_);
    line_.push_back(&me);
    // The thread that serves it waits at most for Options::timeout, and so does each one before.
    me.woken.wait(lock, [&] { return me.is_served || (!line_.empty() && line_.front() == &me); });
    if (!me.is_served) {
      wait_for_room(&me, lock);
      serve_group(lock);
    }
  }
  if (me.failure) {
    std::rethrow_exception(me.failure);
  }
  return me.results.empty() ? pool_->run_all(me.statements, Effect::commits)
                            : std::move(me.results);
}

// Any other statement could change a setting for the members after it. On Citus, the members'
// keys would lie on different nodes.
bool SharedCommits::may_share(const std::vector<Statement>& statements) const {
  return !pool_->is_distributed && size_of(statements) <= most_shared_bytes &&
         std::ranges::all_of(statements, [](const Statement& one) {
           return one.is_call || (changes_rows(one.sql) && !may_change_setting(one.sql));
         });
}

// SQLite has one writer at a time, so there a second group could only wait for the file.
void SharedCommits::wait_for_room(Caller* first, std::unique_lock<std::mutex>& lock) {
  if (pool_->engine == Engine::sqlite) {
    first->woken.wait_for(lock, pool_->options.timeout, [this] { return under_way_ == 0; });
  } else if (under_way_ >= most_without_waiting) {
    first->woken.wait_for(lock, longest_hold, [this, seen = returns_] { return returns_ > seen; });
  }
}

void SharedCommits::serve_group(std::unique_lock<std::mutex>& lock) {
  const auto wake_next = [this] {
    if (!line_.empty()) {
      line_.front()->woken.notify_one();
    }
  };
  const auto end = line_.begin() + std::min(line_.size(), most_members);
  const std::vector<Caller*> group(line_.begin(), end);
  line_.erase(line_.begin(), end);
  under_way_ += group.size();
  wake_next();
  lock.unlock();
  send(group);
  lock.lock();
  under_way_ -= group.size();
  ++returns_;
  for (Caller* member : group) {
    member->is_served = true;
    member->woken.notify_one();
  }
  wake_next();
}

// A member that gets neither results nor a failure sends its statements again, alone.
void SharedCommits::send(const std::vector<Caller*>& group) const noexcept {
  const auto fail_each = [&](const auto& raise) {
    for (Caller* member : group) {
      try {
        raise();
      } catch (...) {
        member->failure = std::current_exception();
      }
    }
  };
  try {
    commit_together(std::vector<Member*>(group.begin(), group.end()));
  } catch (const Error& error) {
    const bool is_of_all = group.size() == 1 || error.kind() == ErrorKind::unknown ||
                           error.kind() == ErrorKind::connection ||
                           (error.kind() == ErrorKind::busy && pool_->engine == Engine::sqlite);
    if (is_of_all) {
      // Each thread gets an exception of its own, which its handlers may keep or change.
      fail_each([&] { Error(error.kind(), error.what(), error.detail()).raise(); });
    }
  } catch (...) {
    fail_each([] { throw; });
  }
}

void SharedCommits::commit_together(std::span<Member* const> members) const {
  if (members.size() == 1) {
    members[0]->results = pool_->run_all(members[0]->statements, Effect::commits);
    return;
  }
  std::vector<Statement> statements;
  if (pool_->engine == Engine::postgresql) {
    statements.push_back({limit_lock_waits, {}, true});
  }
  const size_t before_members = statements.size();
  for (const Member* member : members) {
    statements.insert(statements.end(), member->statements.begin(), member->statements.end());
  }
  std::vector<Result> results = pool_->run_all(statements, Effect::commits);
  auto next = std::make_move_iterator(results.begin()) + before_members;
  for (Member* member : members) {
    member->results.assign(next, next + member->statements.size());
    next += member->statements.size();
  }
}

}  // namespace client
}  // namespace fence
