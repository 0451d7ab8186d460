#include "sqlite_ext/shard/shard_store.h"

#include "core/base/layer.h"
#include "core/base/name.h"
#include "core/hash/ring_hash.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

namespace reasons {
const Reason corrupt_shards = {
    Code::corrupt, "shard space data is corrupt or was modified outside Fence",
    "find out what writes to the file without the extension, and restore the file from a backup"};
}  // namespace reasons

namespace {

enum SpaceColumn : int {
  space_name,
  space_shards,
  space_lease_ms,
  space_revoke_ms,
  space_incarnation,
  space_revision,
  space_due_ms,
  space_boot,
  space_seal,
};

enum ShardColumn : int {
  shard_number,
  shard_epoch,
  shard_seen,
  shard_owner,
  shard_writer,
  shard_next,
  shard_since_ms,
  shard_seal,
};

enum ExecutorColumn : int {
  executor_id,
  executor_writer,
  executor_address,
  executor_tenure,
  executor_deadline_ms,
  executor_replacements,
  executor_replaced_ms,
  executor_seal,
};

bool in_range(int64_t value, int64_t least, int64_t most) noexcept {
  return value >= least && value <= most;
}

bool is_sealed(const Seal& stored, const Seal& computed) noexcept {
  return stored == computed || !layer(Layer::record_seal);
}

// NULL: nobody, as zeros; but zeros themselves are never stored.
bool read_hash_or_null(sqlite3_stmt* row, int column, WriterHash* hash) noexcept {
  return sqlite3_column_type(row, column) == SQLITE_NULL ||
         (read_16_bytes(row, column, hash->bytes) && !is_nobody(*hash));
}

bool refuse_corrupt(Failure* failure) noexcept {
  failure->refuse(reasons::corrupt_shards);
  return false;
}

// After the last row of a statement.
bool check_read(Connection* connection, const Use& use, Failure* failure) noexcept {
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

}  // namespace

bool take_space(sqlite3_stmt* row, const SealKey& seal_key, StoredSpace* space) noexcept {
  Seal seal{};
  return read_text(row, space_name, &space->name) && check_name(space->name) == NameFault::none &&
         read_integer(row, space_shards, &space->shards) &&
         in_range(space->shards, 1, most_shards) &&
         read_integer(row, space_lease_ms, &space->lease_ms) &&
         in_range(space->lease_ms, least_lease_ms, most_lease_ms) &&
         read_integer(row, space_revoke_ms, &space->revoke_ms) &&
         in_range(space->revoke_ms, 0, most_revoke_ms) &&
         read_integer(row, space_incarnation, &space->incarnation) && space->incarnation >= 1 &&
         read_integer(row, space_revision, &space->revision) && space->revision >= 0 &&
         read_integer(row, space_due_ms, &space->due_ms) &&
         read_16_bytes(row, space_boot, space->boot.bytes) &&
         read_16_bytes(row, space_seal, seal.bytes) &&
         is_sealed(seal, seal_space(seal_key, *space));
}

bool take_shard(sqlite3_stmt* row, const SealKey& seal_key, std::string_view space,
                StoredShard* shard) noexcept {
  Seal seal{};
  return read_integer(row, shard_number, &shard->shard) &&
         in_range(shard->shard, 0, most_shards - 1) &&
         read_integer(row, shard_epoch, &shard->epoch) && shard->epoch >= -1 &&
         read_integer(row, shard_seen, &shard->seen) && shard->seen >= shard->epoch &&
         read_hash_or_null(row, shard_owner, &shard->owner) &&
         read_hash_or_null(row, shard_writer, &shard->writer) &&
         is_nobody(shard->owner) == is_nobody(shard->writer) &&
         (is_nobody(shard->owner) || shard->epoch >= 0) &&
         read_hash_or_null(row, shard_next, &shard->next) &&
         read_integer(row, shard_since_ms, &shard->since_ms) &&
         read_16_bytes(row, shard_seal, seal.bytes) &&
         is_sealed(seal, seal_shard(seal_key, space, *shard));
}

bool take_executor(sqlite3_stmt* row, const SealKey& seal_key, std::string_view space,
                   Executor* executor) noexcept {
  Seal seal{};
  std::string_view tenure;
  int64_t replacements = 0;
  if (!read_16_bytes(row, executor_id, executor->id.bytes) ||
      !read_16_bytes(row, executor_writer, executor->writer.bytes) ||
      !read_text(row, executor_address, &executor->address) ||
      check_name(executor->address) != NameFault::none ||
      !read_text(row, executor_tenure, &tenure) || !parse_tenure(tenure, &executor->tenure) ||
      !read_integer(row, executor_deadline_ms, &executor->deadline_ms) ||
      !read_integer(row, executor_replacements, &replacements) ||
      !in_range(replacements, 0, INT32_MAX) ||
      !read_integer(row, executor_replaced_ms, &executor->replaced_ms) ||
      !read_16_bytes(row, executor_seal, seal.bytes)) {
    return false;
  }
  executor->replacements = static_cast<int>(replacements);
  return is_sealed(seal, seal_executor(seal_key, space, *executor));
}

bool find_space(Connection* connection, const SealKey& seal_key, std::string_view name,
                StoredSpace* space, bool* found, Failure* failure) noexcept {
  Use use(connection, Sql::read_space);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(name));
  }
  *found = use.step();
  if (!*found) {
    return check_read(connection, use, failure);
  }
  if (!take_space(use.get(), seal_key, space) || space->name != name) {
    return refuse_corrupt(failure);
  }
  space->name = name;
  return true;
}

bool read_space(Connection* connection, const SealKey& seal_key, std::string_view name,
                StoredSpace* space, Failure* failure) noexcept {
  bool found = false;
  if (!find_space(connection, seal_key, name, space, &found, failure)) {
    return false;
  }
  if (!found) {
    failure->refuse(reasons::no_shard_space);
  }
  return found;
}

bool read_shard(Connection* connection, const SealKey& seal_key, std::string_view space,
                int64_t shard, StoredShard* stored, Failure* failure) noexcept {
  Use use(connection, Sql::read_shard);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(space));
    bind_field(use.get(), 2, integer_field(shard));
  }
  if (!use.step()) {
    return check_read(connection, use, failure) && refuse_corrupt(failure);
  }
  return (take_shard(use.get(), seal_key, space, stored) && stored->shard == shard) ||
         refuse_corrupt(failure);
}

bool find_executor(Connection* connection, const SealKey& seal_key, std::string_view space,
                   const WriterHash& id, Arena* arena, Executor* executor, bool* found,
                   Failure* failure) noexcept {
  Use use(connection, Sql::read_executor);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(space));
    bind_field(use.get(), 2, blob_field(id.bytes, sizeof id.bytes));
  }
  *found = use.step();
  if (!*found) {
    return check_read(connection, use, failure);
  }
  if (!take_executor(use.get(), seal_key, space, executor) || executor->id != id) {
    return refuse_corrupt(failure);
  }
  const char* address = arena->copy(executor->address);
  if (address == nullptr) {
    failure->out_of_memory();
    return false;
  }
  executor->address = {address, executor->address.size()};
  return true;
}

bool read_own_shards(Connection* connection, const SealKey& seal_key, const StoredSpace& space,
                     const WriterHash& owner, Arena* arena, OwnShards* own,
                     Failure* failure) noexcept {
  Use use(connection, Sql::own_shards);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(space.name));
    bind_field(use.get(), 2, blob_field(owner.bytes, sizeof owner.bytes));
  }
  int capacity = 0;
  while (use.step()) {
    if (own->count == capacity) {
      capacity = capacity == 0 ? 16 : capacity * 2;
      auto* grown = arena->make<StoredShard>(static_cast<size_t>(capacity));
      if (grown == nullptr) {
        failure->out_of_memory();
        return false;
      }
      for (int i = 0; i < own->count; ++i) {
        grown[i] = own->shards[i];
      }
      own->shards = grown;
    }
    StoredShard* shard = &own->shards[own->count++];
    *shard = StoredShard();
    if (!take_shard(use.get(), seal_key, space.name, shard) || shard->owner != owner) {
      return refuse_corrupt(failure);
    }
  }
  return check_read(connection, use, failure);
}

namespace {

Field hash_field(const WriterHash& hash) noexcept {
  return is_nobody(hash) ? Field() : blob_field(hash.bytes, sizeof hash.bytes);
}

}  // namespace

bool write_space(Connection* connection, Sql sql, const SealKey& seal_key, const StoredSpace& space,
                 Failure* failure) noexcept {
  const Seal seal = seal_space(seal_key, space);
  Row row;
  row.kind = "shard space";
  row.add(text_field(space.name));
  row.add(integer_field(space.shards));
  row.add(integer_field(space.lease_ms));
  row.add(integer_field(space.revoke_ms));
  row.add(integer_field(space.incarnation));
  row.add(integer_field(space.revision));
  row.add(integer_field(space.due_ms));
  row.add(blob_field(space.boot.bytes, sizeof space.boot.bytes));
  row.add(blob_field(seal.bytes, sizeof seal.bytes));
  return write_row(connection, sql, row, failure);
}

bool write_shard(Connection* connection, Sql sql, const SealKey& seal_key, std::string_view space,
                 const StoredShard& shard, Failure* failure) noexcept {
  const Seal seal = seal_shard(seal_key, space, shard);
  Row row;
  row.kind = "shard";
  row.add(text_field(space));
  row.add(integer_field(shard.shard));
  row.add(integer_field(shard.epoch));
  row.add(integer_field(shard.seen));
  row.add(hash_field(shard.owner));
  row.add(hash_field(shard.writer));
  row.add(hash_field(shard.next));
  row.add(integer_field(shard.since_ms));
  row.add(blob_field(seal.bytes, sizeof seal.bytes));
  return write_row(connection, sql, row, failure);
}

bool write_executor(Connection* connection, Sql sql, const SealKey& seal_key,
                    std::string_view space, const Executor& executor, bool sealed,
                    Failure* failure) noexcept {
  const Seal seal = seal_executor(seal_key, space, executor);
  Row row;
  row.kind = "executor";
  row.add(text_field(space));
  row.add(blob_field(executor.id.bytes, sizeof executor.id.bytes));
  row.add(blob_field(executor.writer.bytes, sizeof executor.writer.bytes));
  row.add(text_field(executor.address));
  row.add(text_field(tenure_name(executor.tenure)));
  row.add(integer_field(executor.deadline_ms));
  row.add(integer_field(executor.replacements));
  row.add(integer_field(executor.replaced_ms));
  row.add(sealed ? blob_field(seal.bytes, sizeof seal.bytes) : blob_field("", 0));
  return write_row(connection, sql, row, failure);
}

bool update_executor(Connection* connection, const SealKey& seal_key, std::string_view space,
                     const Executor& executor, Failure* failure) noexcept {
  return write_executor(connection, Sql::update_executor, seal_key, space, executor, true, failure);
}

bool judge_owner_of_shard(Connection* connection, const SealKey& seal_key, const StoredSpace& space,
                          int shard, const Claimant& claimant, Failure* failure) noexcept {
  StoredShard stored;
  if (!read_shard(connection, seal_key, space.name, shard, &stored, failure)) {
    return false;
  }
  const Record record = record_of_row(stored.epoch, stored.writer, false);
  const Reason* reason = judge_shard(record, claimant);
  if (reason == nullptr) {
    return true;
  }
  Arena arena;
  Executor owner;
  bool found = false;
  if (!is_nobody(stored.owner) && !find_executor(connection, seal_key, space.name, stored.owner,
                                                 &arena, &owner, &found, failure)) {
    return false;
  }
  ShardNames* kept = &connection->shard_names;
  const ShardName name = {copy_bytes(space.name, kept->space), shard,
                          copy_bytes(owner.address, kept->address)};
  failure->refuse(shard_refusal(reason, record, name, claimant));
  return false;
}

bool judge_owner_of_key(Connection* connection, const SealKey& seal_key, std::string_view space,
                        std::string_view key, const Claimant& claimant, Failure* failure) noexcept {
  StoredSpace stored;
  return read_space(connection, seal_key, space, &stored, failure) &&
         judge_owner_of_shard(connection, seal_key, stored,
                              shard_of(key, static_cast<int>(stored.shards)), claimant, failure);
}

}  // namespace fence
