// Single rows of a shard space, taken and written. For the files that read and store spaces, and
// for what looks at their rows one by one.
#ifndef FENCE_SQLITE_EXT_SHARD_ROWS_H
#define FENCE_SQLITE_EXT_SHARD_ROWS_H

#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/statements.h"

namespace fence {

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

}  // namespace fence

#endif
