// The rows of shard spaces, for fence_verify.
#ifndef FENCE_SQLITE_EXT_VERIFY_SHARDS_H
#define FENCE_SQLITE_EXT_VERIFY_SHARDS_H

#include "sqlite_ext/diagnose/verify_phases.h"

namespace fence {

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

}  // namespace fence

#endif
