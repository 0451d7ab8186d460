// The rows of record locks, for fence_verify.
#ifndef FENCE_SQLITE_EXT_VERIFY_LOCKS_H
#define FENCE_SQLITE_EXT_VERIFY_LOCKS_H

#include "sqlite_ext/diagnose/verify_phases.h"

namespace fence {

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

}  // namespace fence

#endif
