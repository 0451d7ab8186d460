// One shard of a space: which epoch it is owned at, and what makes that rise (spec 2.3).
#ifndef FENCE_CORE_SHARD_H
#define FENCE_CORE_SHARD_H

#include <cstdint>

#include "core/base/refusal.h"
#include "core/state/ownership.h"

namespace fence {

// How many shards a space may have: each call looks at all of them at most once.
constexpr int most_shards = 16384;

// No executor, where an index of one is asked for.
constexpr int no_executor = -1;

struct Shard {
  int64_t epoch = -1;  // minted last, -1: it never had an owner
  // The highest epoch that was recorded, claimed or seen in a refusal; never below epoch. What is
  // minted next lies above it.
  int64_t seen = -1;
  int owner = no_executor;  // index among the executors of its space
  // Who is to have it: its owner was asked to give it back. no_executor: nobody. It is the owner
  // itself if the shard was deposed, because the receiver is then chosen when the shard moves.
  int next = no_executor;
  // When it lost its owner, or its owner learned of the recall (see recall_time_ms()).
  int64_t since_ms = 0;
  bool changed = false;  // set by whatever changes it: it is to be stored
};

// A shard that an executor says it holds, or held before.
struct HeldShard {
  int shard = 0;
  int64_t epoch = 0;
};

// What an executor met in a refusal: the epoch that the database, or another one, already has.
struct Conflict {
  int shard = 0;
  int64_t epoch = 0;
  bool other_writer = false;  // and somebody else holds that epoch (ZF002)
};

// Is there an epoch left above everything that was seen?
bool can_mint(const Shard& shard) noexcept;

// Raises the epoch above everything that was seen. False, nothing changed, where none is left.
bool mint(Shard* shard) noexcept;

// May an epoch that somebody reports be believed? From 0 to 2^62. A higher one is ignored, or one
// report could leave the shard too few epochs to mint.
bool is_sound_evidence(int64_t epoch) noexcept;

// Does the claim of the shard's owner to hold it at that epoch say anything new?
bool is_news(const Shard& shard, int64_t claimed) noexcept;
// The same of a refusal that its owner met. At its own epoch it says something only where another
// writer holds that; below it the report is a repeat.
bool is_news(const Shard& shard, const Conflict& conflict) noexcept;

// The highest epoch of the records of its keys, which were claimed before anybody asked who owns
// the shard: it is minted past at once where the shard is owned. epoch: -1 for none.
void note_recorded(int64_t epoch, Shard* shard) noexcept;

// The same of the floor of a namespace, which counts for all shards: nullptr, or why it cannot be.
const Reason* judge_floor_in_space(int64_t floor) noexcept;

// Takes it up: the next epoch that is minted lies above it. Nothing where it is no news.
void note_claimed(int64_t claimed, Shard* shard) noexcept;
// The same, and mints past it at once.
void note_conflict(const Conflict& conflict, Shard* shard) noexcept;

// May the claimant act for the shard: claim a key of it, or assert it? stored: of the shard, with
// the writer of its owner. nullptr: it may.
const Reason* judge_shard(const Record& stored, const Claimant& claimant) noexcept;

// Which shard a refusal is about, and where its owner is to be found; address may be empty.
struct ShardName {
  std::string_view space;
  int shard = 0;
  std::string_view address;
};
Refusal shard_refusal(const Reason* reason, const Record& stored, const ShardName& name,
                      const Claimant& claimant) noexcept;

namespace reasons {
extern const Reason stale_shard;
extern const Reason stale_ownerless_shard;
extern const Reason left_shard;  // the same by its present owner
extern const Reason ahead_of_shard;
extern const Reason shard_never_owned;
extern const Reason shard_of_other;
extern const Reason shard_ownerless;
extern const Reason outdated_shard;
extern const Reason floor_at_ceiling;
extern const Reason shard_not_asserted;  // %f: the table
}  // namespace reasons

}  // namespace fence

#endif
