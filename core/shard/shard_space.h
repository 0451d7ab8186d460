// A space of shards and the executors that share it: who gets which shard, and when (spec 2.3).
// Pure: the caller loads the space under its lock, says what time it is, and stores what changed.
#ifndef FENCE_CORE_SHARD_SPACE_H
#define FENCE_CORE_SHARD_SPACE_H

#include <cstdint>
#include <string_view>

#include "core/base/writer.h"
#include "core/shard/shard.h"

namespace fence {

// How many executors a space may have beside each other, with those whose lease has ended lately.
constexpr int most_executors = 1000;

// How often within a lease the executor at an address may be replaced: once is a restart, and so
// may be a second time; a third is two processes.
constexpr int most_replacements = 2;

// Of a lease, and of the time that an owner has to give a shard back. Milliseconds.
constexpr int64_t least_lease_ms = 100;
constexpr int64_t most_lease_ms = 86'400'000;
constexpr int64_t most_revoke_ms = 3'600'000;

// What was registered under an executor's UUID.
enum class Tenure : unsigned char {
  live,      // holds a lease, which may have lapsed without anybody having noticed
  lapsed,    // somebody has: it owns nothing, and may register again
  ended,     // given up, or its process took another one: never again under this UUID
  replaced,  // likewise: another process works at its address
  gone,      // nothing is left of it: it is to be forgotten
};

// As it is stored; false: none is stored so. One that is gone is not stored.
const char* tenure_name(Tenure tenure) noexcept;
bool parse_tenure(std::string_view name, Tenure* tenure) noexcept;

struct Executor {
  WriterHash id{};      // of the lease
  WriterHash writer{};  // of the process
  std::string_view address;
  Tenure tenure = Tenure::live;
  // When the lease lapses; of one that is not live, when it may be forgotten.
  int64_t deadline_ms = 0;
  // How often in a row the executor at this address was replaced, and when first.
  int replacements = 0;
  int64_t replaced_ms = 0;
  // A renewal of it is under way: it is not to be judged now.
  bool busy = false;
  bool changed = false;  // to be stored
  int load = 0;          // shards that it has or is to have
  int inbound = 0;       // of these, those that another one is asked to give back
  int excess = 0;        // how many of them are too many
};

// Times are milliseconds of one clock that goes on evenly and is never set (CLOCK_BOOTTIME).
struct ShardSpace {
  int64_t lease_ms = 60'000;
  int64_t revoke_ms = 5'000;
  // Rises when epochs of before do not count any more; revision: with each change of the shards.
  int64_t incarnation = 1;
  int64_t revision = 0;
  // Until then ownerless shards stay so: a failover may have lost their owner, whose lease runs.
  int64_t withheld_until_ms = INT64_MIN;
  Shard* shards = nullptr;
  int shard_count = 0;
  Executor* executors = nullptr;  // with room for one more
  int executor_count = 0;
};

// Has the lease lapsed? At the very moment of its deadline it has.
bool has_lapsed(const Executor& executor, int64_t now_ms) noexcept;

// For how long a lease goes on, 0 where it has lapsed.
int64_t remaining_ms(const Executor& executor, int64_t now_ms) noexcept;

// Its deadline after a renewal: never earlier than it was.
int64_t renewed_deadline(const Executor& executor, int64_t lease_ms, int64_t now_ms) noexcept;

// The executor of that id, or no_executor.
int find_executor(const ShardSpace& space, const WriterHash& id) noexcept;

// May the executor renew, or give anything up? known: it was found. nullptr: it may. ZF021.
const Reason* judge_lease(const Executor& executor, bool known, int64_t now_ms) noexcept;

struct Registration {
  WriterHash id{};
  WriterHash writer{};
  std::string_view address;
  const HeldShard* previous = nullptr;  // held before, by what the executor remembers
  int previous_count = 0;
};

// Grants a lease, or refreshes it; does what settle() does, and gives the executor first of all
// the ownerless shards that it held before. *self: its index. Whoever was at the address before
// is replaced, and all its shards move. Returns nullptr, or why not: ZF012 (the UUID is another
// process's lease, or at another address; another process has replaced this one there, and works;
// the third replacement of one address within a lease), ZF021 (the lease of this UUID has ended),
// ZF011.
// An executor whose lease expired keeps the shards that were not reassigned, at the same epochs.
// That is safe because no other claim of their keys can have been accepted. If it finds no running
// lease, those that expired with its own get half a lease more.
const Reason* register_executor(const Registration& registration, int64_t now_ms, ShardSpace* space,
                                int* self) noexcept;

// Executors whose lease has lapsed are gone, and their shards ownerless; shards that were asked
// back for revoke_ms move; ownerless shards go to the executors that have fewest. A shard whose
// epoch cannot rise stays where it is.
void settle(int64_t now_ms, ShardSpace* space) noexcept;

// shard_revision: the space's revision, or nothing if settle() would raise it now. It settles the
// space to find out, so the caller must not store that. Before next_due_ms() no call is needed.
// After it, often nothing is due, because a renewal that only extends its lease leaves that time.
Maybe<int64_t> settled_revision(int64_t now_ms, ShardSpace* copy) noexcept;

// shard_depose: recalls the shard, whose number must be one of the space, and does what settle()
// does. The shard moves at its release or revoke_ms from now, to the other executor that then has
// the fewest. Without one, its owner gets it at a new epoch. A recall that is already counting
// keeps its time. Returns whether the shard had an owner.
bool depose_shard(int number, int64_t now_ms, ShardSpace* space) noexcept;

// When there will be something to settle() if nothing happens until then.
int64_t next_due_ms(const ShardSpace& space, int64_t now_ms) noexcept;

// Spreads the shards evenly with as few moves as there can be: asks back what live executors have
// too much of. Returns how many shards are on their way, those asked back earlier included.
int rebalance(int64_t now_ms, ShardSpace* space) noexcept;

// The executor gives these up; others of them are left alone. Each goes to whom it is meant for,
// else to another executor with the fewest. Returns how many went: one whose epoch cannot rise
// stays where it is.
int release_shards(int self, const int* shards, int count, int64_t now_ms,
                   ShardSpace* space) noexcept;

// All of them, and the lease ends.
void deregister_executor(int self, int64_t now_ms, ShardSpace* space) noexcept;

// What the executor reports of shards that are its own; of others it changes nothing.
struct Report {
  const HeldShard* claimed = nullptr;
  int claimed_count = 0;
  const Conflict* conflicts = nullptr;
  int conflict_count = 0;
};
void take_report(int self, const Report& report, ShardSpace* space) noexcept;

// One of the shards that an executor owns.
struct OwnedShard {
  int shard = 0;
  int64_t epoch = 0;
  int64_t seen = 0;
  bool asked_back = false;
  int64_t since_ms = 0;  // as in Shard
};

// What an executor is answered about its lease; shards are ascending.
struct OwnedShards {
  int64_t incarnation = 1;
  int64_t revision = 0;
  OwnedShard* shards = nullptr;
  int count = 0;
};

// Does the report say anything new about a shard that is the executor's own?
bool has_news(const Report& report, const OwnedShards& holding) noexcept;

// The result of executor_register and executor_renew.
void put_lease(const UuidText& executor, int64_t left_ms, const OwnedShards& holding,
               JsonText* json) noexcept;

// Epochs of before count no more (another timeline, a restored copy): all that are owned are
// minted anew. They, all later ones and the incarnation lie above floor.
void mint_all(int64_t floor, ShardSpace* space) noexcept;

// The machine was started anew, or is another one, and nobody knows how much time has passed: all
// leases begin again now, so that none is shortened.
void restart_clock(int64_t now_ms, ShardSpace* space) noexcept;

namespace reasons {
extern const Reason lease_unknown;
extern const Reason lease_lapsed;
extern const Reason lease_ended;
extern const Reason lease_replaced;
extern const Reason process_replaced;
extern const Reason lease_of_other;  // another process's, or at another address
extern const Reason address_shared;
extern const Reason too_many_executors;
extern const Reason other_shard_count;  // %n: how many the space has
}  // namespace reasons

}  // namespace fence

#endif
