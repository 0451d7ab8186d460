#include "sqlite_ext/shard/shard_store.h"

#include "core/base/layer.h"
#include "core/base/name.h"
#include "core/hash/ring_hash.h"
#include "sqlite_ext/engine/query.h"

namespace fence {

namespace reasons {
const Reason corrupt_shards = {
    Code::corrupt, "shard space data is corrupt or was modified outside Fence",
    "find out what writes to the file without the extension, and restore the file from a backup"};
}  // namespace reasons

namespace {

bool in_range(int64_t value, int64_t least, int64_t most) {
  return value >= least && value <= most;
}

// The hash of nobody is zeros, but it is stored as NULL.
Field hash_or_null(const WriterHash& hash) { return is_nobody(hash) ? Field() : Field(hash); }

bool read_hash_or_null(const Row& row, int column, WriterHash& hash) {
  hash = {};
  return row.is_null(column) || (read_column(row, column, hash) && !is_nobody(hash));
}

StoredShard read_shard(Call& call, const SealKey& seal_key, std::string_view space, int shard) {
  StoredShard stored;
  Query row(call, Sql::read_shard, {space, shard});
  call.require(row.next() && take_shard(row, seal_key, space, stored) && stored.shard == shard,
               reasons::corrupt_shards);
  return stored;
}

void write_executor_row(Call& call, Sql sql, std::string_view space, const Executor& executor,
                        const Field& seal) {
  write_row(call, sql, "executor",
            {space, executor.id, executor.writer, executor.address, tenure_name(executor.tenure),
             executor.deadline_ms, executor.replacements, executor.replaced_ms, seal});
}

}  // namespace

bool take_space(const Row& row, const SealKey& seal_key, StoredSpace& space) {
  Seal seal{};
  return read_columns(row, 0, space.name, space.shards, space.lease_ms, space.revoke_ms,
                      space.incarnation, space.revision, space.due_ms, space.boot, seal) &&
         check_name(space.name) == NameFault::none && in_range(space.shards, 1, most_shards) &&
         in_range(space.lease_ms, least_lease_ms, most_lease_ms) &&
         in_range(space.revoke_ms, 0, most_revoke_ms) && space.incarnation >= 1 &&
         space.revision >= 0 && is_sealed(seal, seal_space(seal_key, space));
}

bool take_shard(const Row& row, const SealKey& seal_key, std::string_view space,
                StoredShard& shard) {
  Seal seal{};
  const bool has_types =
      read_columns(row, 0, shard.shard, shard.epoch, shard.seen) &&
      read_hash_or_null(row, 3, shard.owner) && read_hash_or_null(row, 4, shard.writer) &&
      read_hash_or_null(row, 5, shard.next) && read_columns(row, 6, shard.since_ms, seal);
  const bool has_owner = !is_nobody(shard.owner);
  return has_types && in_range(shard.shard, 0, most_shards - 1) &&
         in_range(shard.epoch, has_owner ? 0 : -1, shard.seen) &&
         has_owner == !is_nobody(shard.writer) &&
         is_sealed(seal, seal_shard(seal_key, space, shard));
}

bool take_executor(const Row& row, const SealKey& seal_key, std::string_view space,
                   Executor& executor) {
  Seal seal{};
  std::string_view tenure;
  int64_t replacements = 0;
  const bool is_possible =
      read_columns(row, 0, executor.id, executor.writer, executor.address, tenure,
                   executor.deadline_ms, replacements, executor.replaced_ms, seal) &&
      check_name(executor.address) == NameFault::none && parse_tenure(tenure, &executor.tenure) &&
      in_range(replacements, 0, INT32_MAX);
  executor.replacements = static_cast<int>(replacements);
  return is_possible && is_sealed(seal, seal_executor(seal_key, space, executor));
}

std::optional<StoredSpace> find_space(Call& call, const SealKey& seal_key, std::string_view name) {
  Query row(call, Sql::read_space, {name});
  if (!row.next()) {
    return std::nullopt;
  }
  StoredSpace space;
  call.require(take_space(row, seal_key, space) && space.name == name, reasons::corrupt_shards);
  space.name = name;
  return call.ok() ? std::optional(space) : std::nullopt;
}

StoredSpace read_space(Call& call, const SealKey& seal_key, std::string_view name) {
  const std::optional<StoredSpace> space = find_space(call, seal_key, name);
  call.require(space.has_value(), reasons::no_shard_space);
  return space.value_or(StoredSpace());
}

std::optional<Executor> find_executor(Call& call, const SealKey& seal_key, std::string_view space,
                                      const WriterHash& id) {
  Query row(call, Sql::read_executor, {space, id});
  if (!row.next()) {
    return std::nullopt;
  }
  Executor executor;
  call.require(take_executor(row, seal_key, space, executor) && executor.id == id,
               reasons::corrupt_shards);
  executor.address = call.copy(executor.address);
  return call.ok() ? std::optional(executor) : std::nullopt;
}

void write_space(Call& call, Sql sql, const SealKey& seal_key, const StoredSpace& space) {
  write_row(call, sql, "shard space",
            {space.name, space.shards, space.lease_ms, space.revoke_ms, space.incarnation,
             space.revision, space.due_ms, space.boot, seal_space(seal_key, space)});
}

void write_shard(Call& call, Sql sql, const SealKey& seal_key, std::string_view space,
                 const StoredShard& shard) {
  write_row(call, sql, "shard",
            {space, shard.shard, shard.epoch, shard.seen, hash_or_null(shard.owner),
             hash_or_null(shard.writer), hash_or_null(shard.next), shard.since_ms,
             seal_shard(seal_key, space, shard)});
}

void write_executor(Call& call, Sql sql, const SealKey& seal_key, std::string_view space,
                    const Executor& executor) {
  write_executor_row(call, sql, space, executor, seal_executor(seal_key, space, executor));
}

void remove_executor(Call& call, std::string_view space, Executor executor) {
  // The trigger lets only a row without a seal be deleted. Until then, it counts as ended.
  executor.tenure = Tenure::ended;
  write_executor_row(call, Sql::update_executor, space, executor, blob(""));
  write_row(call, Sql::delete_executor, "executor gone", {space, executor.id});
}

void check_owner_of_shard(Call& call, const SealKey& seal_key, const StoredSpace& space, int shard,
                          const Claimant& claimant) {
  const StoredShard stored = read_shard(call, seal_key, space.name, shard);
  const Record record = record_of_row(stored.epoch, stored.writer, false);
  const Reason* reason = judge_shard(record, claimant);
  if (reason == nullptr) {
    return;
  }
  const std::optional<Executor> owner =
      is_nobody(stored.owner) ? std::nullopt
                              : find_executor(call, seal_key, space.name, stored.owner);
  if (call.ok()) {
    ShardNames& kept = call.connection()->shard_names;
    const ShardName name = {copy_bytes(space.name, kept.space), shard,
                            copy_bytes(owner ? owner->address : "", kept.address)};
    call.refuse(shard_refusal(reason, record, name, claimant));
  }
}

void check_owner_of_key(Call& call, const SealKey& seal_key, std::string_view space,
                        std::string_view key, const Claimant& claimant) {
  const StoredSpace stored = read_space(call, seal_key, space);
  if (call.ok()) {
    const int shard = shard_of(key, static_cast<int>(stored.shards));
    check_owner_of_shard(call, seal_key, stored, shard, claimant);
  }
}

}  // namespace fence
