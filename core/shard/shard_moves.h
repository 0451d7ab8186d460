// The single steps of which a change of a space is made. For the files shard_*.cc of core/ only.
#ifndef FENCE_CORE_SHARD_MOVES_H
#define FENCE_CORE_SHARD_MOVES_H

#include "core/shard/shard_space.h"

namespace fence {

// An ended lease is remembered for so many of its kind: long enough for whatever still calls.
constexpr int64_t leases_remembered = 10;

// The executor owns the shard, at a new epoch. False, and it stays where it is, where its epoch
// cannot rise.
bool give(int executor, Shard* shard, ShardSpace* space) noexcept;

// Its owner is to give it back, for next.
void ask_back(int64_t now_ms, int next, Shard* shard, ShardSpace* space) noexcept;
// The since_ms of a new recall. revoke_ms counts from the answer that tells the owner, so until
// then this is a time by which the owner must have renewed, or have lost its lease.
int64_t recall_time_ms(const Shard& shard, int64_t now_ms, const ShardSpace& space) noexcept;
// Starts revoke_ms for the recalls that the executor is about to be told of.
void announce_recalls(int executor, int64_t now_ms, ShardSpace* space) noexcept;
// Whether it was recalled by depose_shard(). Nothing but a move ends such a recall.
bool is_deposed(const Shard& shard) noexcept;
// The shard of that number if it exists, is deposed and belongs to the executor, or else nullptr.
Shard* deposed_shard_of(int executor, int number, ShardSpace* space) noexcept;
// Gives a deposed shard to the other executor with the lowest load, or else to its owner again.
// The loads must have been counted. Returns what give() does.
bool move_deposed(int64_t now_ms, Shard* shard, ShardSpace* space) noexcept;
void forget_request(Shard* shard, ShardSpace* space) noexcept;
void drop_requests_for(int executor, ShardSpace* space) noexcept;

// Nobody owns it, but for where its epoch cannot rise: there it stays.
void take_away(int64_t now_ms, Shard* shard, ShardSpace* space) noexcept;
void take_all_away(int executor, int64_t now_ms, ShardSpace* space) noexcept;

bool can_own(const Executor& executor, int64_t now_ms) noexcept;

// Sets load and inbound of each executor.
void count_loads(ShardSpace* space) noexcept;

// The first of those that can own with the lowest load, without one; no_executor: there is none.
int least_loaded(const ShardSpace& space, int64_t now_ms, int without) noexcept;

// how: lapsed, ended or replaced.
void end_tenure(Tenure how, int64_t now_ms, const ShardSpace& space, Executor* executor) noexcept;
// Can it never come back?
bool is_over(const Executor& executor) noexcept;
// Of such a one.
const Reason* why_ended(const Executor& executor) noexcept;

// The parts of settle().
void sweep(int64_t now_ms, ShardSpace* space) noexcept;
void hand_over(int64_t now_ms, ShardSpace* space) noexcept;
void give_out(int64_t now_ms, ShardSpace* space) noexcept;

}  // namespace fence

#endif
