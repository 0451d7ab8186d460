// A shard space as the file holds it: its own row, and those of its shards and executors. Each row
// that is read is compared with its seal. A damaged one fails the call with ZF019, and not with
// ZF020, because most calls about shards have no caller's transaction to doom.
#ifndef FENCE_SQLITE_EXT_SHARD_STORE_H
#define FENCE_SQLITE_EXT_SHARD_STORE_H

#include <optional>

#include "core/base/text_sink.h"
#include "core/state/ownership.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/call.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

// Returns the row of a space, if there is one. It borrows `name`.
std::optional<StoredSpace> find_space(Call& call, const SealKey& seal_key, std::string_view name);
// The same, but it fails with ZF012 if there is none. Do not divide by `shards` after a failure.
StoredSpace read_space(Call& call, const SealKey& seal_key, std::string_view name);

// Returns an executor, if there is one. Its address is in the call's memory.
std::optional<Executor> find_executor(Call& call, const SealKey& seal_key, std::string_view space,
                                      const WriterHash& id);

// A whole space, for core/ to work with.
struct LoadedSpace {
  SealKey seal_key;
  StoredSpace stored;
  ShardSpace space;
  int stored_executors = 0;  // So many of the first executors have a row.
  int64_t now_ms = 0;
  // It is false for a change that does not settle(), and so leaves that to the next renewal.
  bool is_settled = true;
};

// Reads a whole space into `memory`, and reads the clock. If the space's times are those of another
// boot, all leases begin again. The caller holds one snapshot, or main's write lock if it is going
// to store the space. Do not give the result to core/ after a failure.
LoadedSpace load_space(Call& call, const SealKey& seal_key, std::string_view name, Arena& memory);
inline LoadedSpace load_space(Call& call, const SealKey& seal_key, std::string_view name) {
  return load_space(call, seal_key, name, call.memory());
}

// Stores what has changed, and when something will next be due.
void store_space(Call& call, LoadedSpace& loaded);

// Stores a new space with its shards, which have never had an owner.
void insert_space(Call& call, const SealKey& seal_key, const StoredSpace& space, int64_t now_ms);

// These take the columns of Sql::read_space, Sql::shards and Sql::executors. They are false if a
// value is impossible or the seal is broken. Texts are borrowed from the row.
bool take_space(const Row& row, const SealKey& seal_key, StoredSpace& space);
bool take_shard(const Row& row, const SealKey& seal_key, std::string_view space,
                StoredShard& shard);
bool take_executor(const Row& row, const SealKey& seal_key, std::string_view space,
                   Executor& executor);

// These store one row with its seal. `sql` is the statement that inserts or updates it.
void write_space(Call& call, Sql sql, const SealKey& seal_key, const StoredSpace& space);
void write_shard(Call& call, Sql sql, const SealKey& seal_key, std::string_view space,
                 const StoredShard& shard);
void write_executor(Call& call, Sql sql, const SealKey& seal_key, std::string_view space,
                    const Executor& executor);

// Deletes the row of an executor that has no shard left.
void remove_executor(Call& call, std::string_view space, Executor executor);

// The number of a shard as text. Together with the name of its space, that is the shard's name.
class ShardText {
 public:
  explicit ShardText(int64_t shard) {
    TextSink sink(text_, sizeof text_);
    sink.put_number(shard);
    size_ = sink.size();
  }
  std::string_view view() const { return {text_, size_}; }

 private:
  char text_[24];
  size_t size_;
};

// Refuses unless the claimant owns the shard, which must be one of the space. The connection keeps
// the texts of the refusal.
void check_owner_of_shard(Call& call, const SealKey& seal_key, const StoredSpace& space, int shard,
                          const Claimant& claimant);

// The same for the shard of a key. It reads the space first.
void check_owner_of_key(Call& call, const SealKey& seal_key, std::string_view space,
                        std::string_view key, const Claimant& claimant);

namespace reasons {
extern const Reason corrupt_shards;
}  // namespace reasons

}  // namespace fence

#endif
