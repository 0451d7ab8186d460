// A shard space as the file holds it: the row of the space, those of its shards and executors. What
// is read of them is compared with its seal; ZF019 where it was changed past Fence.
#ifndef FENCE_SQLITE_EXT_SHARD_STORE_H
#define FENCE_SQLITE_EXT_SHARD_STORE_H

#include "core/base/text_sink.h"
#include "core/state/ownership.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/statements.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

struct Connection;

// The whole space, for core/ to work with, and what of it is stored.
struct LoadedSpace {
  SealKey seal_key;
  StoredSpace stored;
  ShardSpace space;
  int stored_executors = 0;  // the first of them
  int64_t now_ms = 0;
  // False for a change that does not settle(), and so leaves that to the next renewal.
  bool is_settled = true;
};

// The row of a space, whose name must live as long as *space. found: there is one.
bool find_space(Connection* connection, const SealKey& seal_key, std::string_view name,
                StoredSpace* space, bool* found, Failure* failure) noexcept;
// ZF012 where there is none.
bool read_space(Connection* connection, const SealKey& seal_key, std::string_view name,
                StoredSpace* space, Failure* failure) noexcept;

// One shard, which must be one of the space.
bool read_shard(Connection* connection, const SealKey& seal_key, std::string_view space,
                int64_t shard, StoredShard* stored, Failure* failure) noexcept;

// One executor; its address lies in the arena. found: there is one.
bool find_executor(Connection* connection, const SealKey& seal_key, std::string_view space,
                   const WriterHash& id, Arena* arena, Executor* executor, bool* found,
                   Failure* failure) noexcept;

// The shards of an executor, in their order.
struct OwnShards {
  StoredShard* shards = nullptr;
  int count = 0;
};
bool read_own_shards(Connection* connection, const SealKey& seal_key, const StoredSpace& space,
                     const WriterHash& owner, Arena* arena, OwnShards* own,
                     Failure* failure) noexcept;

// All of it, in one snapshot, and under main's write lock if it is to be stored. Says what time it
// is: where that of the space is one of another life of the machine, all leases begin again.
// A damaged row is ZF019 and not ZF020, because these calls have no caller's transaction to doom.
bool load_space(Connection* connection, const SealKey& seal_key, std::string_view name,
                Arena* arena, LoadedSpace* loaded, Failure* failure) noexcept;

// Stores what has changed of it, and when something will be due.
bool store_space(Connection* connection, LoadedSpace* loaded, Failure* failure) noexcept;

// A space that is new, with its shards, which nobody has owned yet.
bool insert_space(Connection* connection, const SealKey& seal_key, const StoredSpace& space,
                  int64_t now_ms, Failure* failure) noexcept;

bool update_executor(Connection* connection, const SealKey& seal_key, std::string_view space,
                     const Executor& executor, Failure* failure) noexcept;

namespace reasons {
extern const Reason corrupt_shards;
}  // namespace reasons

// Single rows of a shard space, taken and written. For the files that read and store spaces, and
// for what looks at their rows one by one.

// Take one as Sql::read_space, Sql::shards and Sql::executors have its columns. False where a value
// cannot be, or the seal is broken. Texts are borrowed from the row.
bool take_space(sqlite3_stmt* row, const SealKey& seal_key, StoredSpace* space) noexcept;
bool take_shard(sqlite3_stmt* row, const SealKey& seal_key, std::string_view space,
                StoredShard* shard) noexcept;
bool take_executor(sqlite3_stmt* row, const SealKey& seal_key, std::string_view space,
                   Executor* executor) noexcept;

// sql: the statement that inserts or updates it.
bool write_space(Connection* connection, Sql sql, const SealKey& seal_key, const StoredSpace& space,
                 Failure* failure) noexcept;
bool write_shard(Connection* connection, Sql sql, const SealKey& seal_key, std::string_view space,
                 const StoredShard& shard, Failure* failure) noexcept;
// sealed: false where it is about to go.
bool write_executor(Connection* connection, Sql sql, const SealKey& seal_key,
                    std::string_view space, const Executor& executor, bool sealed,
                    Failure* failure) noexcept;

// Who owns a shard right now: for claims of keys in a shard space, and for assertions.

// The number of a shard as text: its name beside that of its space.
class ShardText {
 public:
  explicit ShardText(int64_t shard) noexcept {
    TextSink sink(text_, sizeof text_);
    sink.put_number(shard);
    size_ = sink.size();
  }
  std::string_view view() const noexcept { return {text_, size_}; }

 private:
  char text_[24];
  size_t size_;
};

// Fails where the claimant may not act for the shard, which must be one of the space. The texts of
// the refusal are kept by the connection.
bool judge_owner_of_shard(Connection* connection, const SealKey& seal_key, const StoredSpace& space,
                          int shard, const Claimant& claimant, Failure* failure) noexcept;

// The same for the shard of a key, in a space whose name is known only.
bool judge_owner_of_key(Connection* connection, const SealKey& seal_key, std::string_view space,
                        std::string_view key, const Claimant& claimant, Failure* failure) noexcept;

}  // namespace fence

#endif
