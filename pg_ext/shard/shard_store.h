// Spaces of shards and single shards as they are stored: fence_internal.shard_space, .shard.
#ifndef FENCE_PG_EXT_SHARD_STORE_H
#define FENCE_PG_EXT_SHARD_STORE_H

#include <string_view>

#include "core/shard/shard.h"
#include "core/state/ownership.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"
#include "pg_ext/state/shard_name.h"
#include "pg_ext/table/row_writes.h"

namespace fence {

// The name by which the lease of an executor is locked.
RecordName executor_name(std::string_view space, const WriterHash& executor) noexcept;

struct SpaceRow {
  int shards = 0;
  int64_t lease_ms = 0;
  int64_t revoke_ms = 0;
  int64_t incarnation = 1;
  int64_t revision = 0;
  int64_t due_ms = 0;
  BootId boot{};
  uint32_t timeline = 0;  // of the server when the epochs were minted
  int64_t lineage = 0;    // generation then; 0: they are minted when this is stored
  ItemPointerData row{};

  // Do its epochs count here? Judged anew by each call, as a claim is.
  bool counts() const;
};

// What is committed now, whatever snapshot the caller has; false: there is no such space.
bool read_space(std::string_view space, SpaceRow* found);
// ZF012 where there is none.
SpaceRow find_space(std::string_view space);

// A row of the table, as a scan of any kind found it. The name's bytes stand in the row.
SpaceRow space_of(TupleTableSlot* row);
std::string_view space_name_of(TupleTableSlot* row);

// Stores it: a new row, or a new version of found.row. The caller holds Exclusive on the space.
void write_space(std::string_view space, const SpaceRow& found);

// Of nobody owner, writer and next are nobody (is_nobody() in core/state/ownership.h).
struct StoredShard {
  bool exists = false;
  int64_t epoch = unfenced_epoch;
  int64_t seen = unfenced_epoch;
  WriterHash owner{};   // the executor
  WriterHash writer{};  // of that executor
  WriterHash next{};    // the executor that is to have it
  int64_t since_ms = 0;
  bool outdated = false;  // the epoch was minted before a failover, a restore or a copy
  ItemPointerData row{};

  // For judge_shard() in core/shard/shard.h.
  Record ownership() const;
};

// What is committed now. Under Share or Exclusive on the space it stays so. Not in the space, or
// no such space: exists is false.
StoredShard read_shard(std::string_view space, int shard);

// A row of the table, as a scan of any kind found it; outdated is left false.
StoredShard shard_of_row(TupleTableSlot* row);
int shard_number_of(TupleTableSlot* row);

// Stores shards of one space: new rows, or new versions of shard.row. The caller holds Exclusive
// on the space.
class ShardWriter {
 public:
  explicit ShardWriter(std::string_view space);
  void store(int shard, const StoredShard& stored);
  void end();

 private:
  std::string_view space_;
  RowWriter rows_;
};

// Where an executor is to be found, in the memory of the call; empty where nothing is known of it.
std::string_view find_address(std::string_view space, const WriterHash& executor);

// Who owns a shard right now: for claims of keys in a shard space, for assertions, and for the
// commits that rest on them.

// How many shards the space has. ZF012 where there is no such space.
int shards_of_space(std::string_view space);

// Judges by what is committed now, whatever the snapshot. Not refused: the claimant owns the
// shard. It stays so to the end of the transaction only under Share of the space. The texts of a
// refusal live as long as the memory context.
Refusal judge_stored_shard(std::string_view space, int shard, const Claimant& claimant);

}  // namespace fence

#endif
