// Lets the threads of one Database share transactions, so that many batches cost one commit.
#ifndef FENCE_CLIENT_SHARED_COMMITS_H
#define FENCE_CLIENT_SHARED_COMMITS_H

#include <deque>
#include <exception>
#include <optional>
#include <span>

#include "client/src/connection.h"

namespace fence {
inline namespace client {

class SharedCommits {
 public:
  // One log's part of a shared transaction.
  struct Member {
    std::vector<Statement> statements;
    std::vector<Result> results = {};  // one for each statement, once it is committed
  };

  explicit SharedCommits(Pool* pool) : pool_(pool) {}

  // Commits the statements as Pool::run_all does, perhaps together with those of other threads.
  // What fails in another thread's statements does not reach this caller.
  std::vector<Result> commit(std::vector<Statement> statements);
  // Commits these members in one transaction, at once. Throws the first error of any of them.
  void commit_together(std::span<Member* const> members) const;

 private:
  struct Caller : Member {
    std::condition_variable woken = {};
    std::exception_ptr failure = nullptr;
    bool is_served = false;
  };

  bool may_share(const std::vector<Statement>& statements) const;
  // These need the mutex, and let go of it meanwhile.
  void wait_for_room(Caller* first, std::unique_lock<std::mutex>& lock);
  void serve_group(std::unique_lock<std::mutex>& lock);
  // Sets each member's results, or the failure that all of them must get.
  void send(const std::vector<Caller*>& group) const noexcept;

  Pool* const pool_;
  std::mutex mutex_;
  std::deque<Caller*> line_;  // The first sends the next group.
  size_t under_way_ = 0;      // callers, not groups
  uint64_t returns_ = 0;
};

}  // namespace client
}  // namespace fence

#endif
