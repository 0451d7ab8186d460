// What goes through the rows of several tables one after another, for fence_verify.
#ifndef FENCE_SQLITE_EXT_VERIFY_PHASES_H
#define FENCE_SQLITE_EXT_VERIFY_PHASES_H

#include "sqlite_ext/diagnose/verify_key.h"

namespace fence {

// Self has an enumeration Phase, from the first table on and with done at its end, and
//   static const char* sql_of(Phase)         the rows of a table
//   static Problem unreadable_of(Phase)      what is reported where they cannot be read to the end
//   void judge(VerifyReport*)                of the row that walk stands at
template <typename Self, typename Phase>
class PhasedWalk {
 public:
  bool start(Connection* connection, Failure* failure, const VerifyRange& range = {}) noexcept {
    connection_ = connection;
    range_ = range;
    return start_phase(Phase{}, failure);
  }

  // Fills report with what the next row has; done: there is none.
  VerifyStep next(VerifyReport* report, Failure* failure) noexcept {
    report->begin({}, {});
    while (current != Phase::done) {
      if (walk.at_row()) {
        static_cast<Self*>(this)->judge(report);
        return walk.advance(failure) ? VerifyStep::found : VerifyStep::failed;
      }
      const bool readable = walk.readable();
      const Problem problem = Self::unreadable_of(current);
      if (!start_phase(static_cast<Phase>(static_cast<int>(current) + 1), failure)) {
        return VerifyStep::failed;
      }
      if (!readable) {
        report->add(problem);
        return VerifyStep::found;
      }
    }
    return VerifyStep::done;
  }

 protected:
  Phase current = Phase::done;
  Walk walk;

 private:
  bool start_phase(Phase phase, Failure* failure) noexcept {
    current = phase;
    if (phase == Phase::done) {
      walk.stop();
      return true;
    }
    return walk.start(connection_, Self::sql_of(phase), range_, failure);
  }

  Connection* connection_ = nullptr;
  VerifyRange range_;
};

// The rows of shard spaces, for fence_verify.

enum class ShardPhase : unsigned char { spaces, executors, shards, done };

// All spaces, then all executors, then all shards. What is found is about the space, in the place
// of a namespace; of a shard its number is the idx.
class ShardWalk : public PhasedWalk<ShardWalk, ShardPhase> {
 public:
  explicit ShardWalk(const VerifyContext* context) noexcept : context_(context) {}

  static const char* sql_of(ShardPhase phase) noexcept;
  static Problem unreadable_of(ShardPhase phase) noexcept;
  void judge(VerifyReport* report) noexcept;

 private:
  const VerifyContext* context_;
};

// The rows of record locks, for fence_verify.

enum class LockPhase : unsigned char { home, life, scopes, delegations, waiters, floors, done };

// The home, its life, scopes, delegations, who waits, accepted tokens. What is found is about the
// scope, in the place of a namespace, and the key.
class LockWalk : public PhasedWalk<LockWalk, LockPhase> {
 public:
  explicit LockWalk(const VerifyContext* context) noexcept : context_(context) {}

  static const char* sql_of(LockPhase phase) noexcept;
  static Problem unreadable_of(LockPhase phase) noexcept;
  void judge(VerifyReport* report) noexcept;

 private:
  bool is_sound(std::string_view scope, std::string_view key) noexcept;

  const VerifyContext* context_;
};

enum class LeasePhase : unsigned char { leases, done };

class LeaseWalk : public PhasedWalk<LeaseWalk, LeasePhase> {
 public:
  explicit LeaseWalk(const VerifyContext* context) noexcept : context_(context) {}

  static const char* sql_of(LeasePhase) noexcept;
  static Problem unreadable_of(LeasePhase) noexcept { return Problem::leases_unreadable; }
  void judge(VerifyReport* report) noexcept;

 private:
  const VerifyContext* context_;
};

}  // namespace fence

#endif
