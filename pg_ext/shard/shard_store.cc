#include "pg_ext/shard/shard_store.h"

#include "core/hash/siphash.h"
#include "core/state/mode.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/term_store.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "access/xlog.h"
}

namespace fence {

namespace {

constexpr unsigned char executor_hash_key[16] = {'f', 'e', 'n', 'c', 'e', ' ', 'l', 'e',
                                                 'a', 's', 'e', ' ', 't', 'a', 'g', ' '};

// The columns of fence_internal.shard_space, in its order (sql/pg/state/tables.sql).
enum SpaceColumn {
  space_column_space,
  space_column_shards,
  space_column_lease_ms,
  space_column_revoke_ms,
  space_column_incarnation,
  space_column_revision,
  space_column_due_ms,
  space_column_boot,
  space_column_timeline,
  space_column_lineage,
  space_column_count
};
static_assert(space_column_count == shard_space_columns, "as many as the table has");

// The same of fence_internal.shard.
enum ShardColumn {
  column_space,
  column_shard,
  column_epoch,
  column_seen,
  column_owner,
  column_writer,
  column_next,
  column_since_ms,
  column_count
};
static_assert(column_count == shard_columns, "as many as the table has");

// Never an epoch: reported as a value that cannot be.
constexpr int64_t impossible_epoch = -2;

}  // namespace

RecordName executor_name(std::string_view space, const WriterHash& executor) noexcept {
  SipHash128 hash(executor_hash_key);
  hash.add_text(space);
  hash.add(executor.bytes, sizeof executor.bytes);
  return {space, {}, first_word(hash.finish()), Kind::shard};
}

bool SpaceRow::counts() const { return claim_counts(lineage, timeline); }

SpaceRow space_of(TupleTableSlot* row) {
  SpaceRow found;
  found.shards = static_cast<int>(number_at(row, space_column_shards));
  found.lease_ms = number_at(row, space_column_lease_ms);
  found.revoke_ms = number_at(row, space_column_revoke_ms);
  found.incarnation = number_at(row, space_column_incarnation);
  found.revision = number_at(row, space_column_revision);
  found.due_ms = number_at(row, space_column_due_ms);
  read_16_bytes(row, space_column_boot, found.boot.bytes);  // else it is of another run
  found.timeline = static_cast<uint32_t>(number_at(row, space_column_timeline));
  found.lineage = number_at(row, space_column_lineage);
  found.row = row->tts_tid;
  return found;
}

std::string_view space_name_of(TupleTableSlot* row) { return bytes_at(row, space_column_space); }

bool read_space(std::string_view space, SpaceRow* found) {
  return find_current_row(
      relations().shard_space, [&](IndexScan* scan) { scan->equal(space); },
      [&](TupleTableSlot* row) { *found = space_of(row); });
}

SpaceRow find_space(std::string_view space) {
  SpaceRow found;
  if (!read_space(space, &found)) {
    raise_error(reasons::no_shard_space);
  }
  return found;
}

void write_space(std::string_view space, const SpaceRow& found) {
  Relation table = open_table(relations().shard_space, RowExclusiveLock);
  const bool begins = found.lineage == 0;
  Datum values[space_column_count] = {};
  bool nulls[space_column_count] = {};
  values[space_column_space] = text_datum(space);
  values[space_column_shards] = Int64GetDatum(found.shards);
  values[space_column_lease_ms] = Int64GetDatum(found.lease_ms);
  values[space_column_revoke_ms] = Int64GetDatum(found.revoke_ms);
  values[space_column_incarnation] = Int64GetDatum(found.incarnation);
  values[space_column_revision] = Int64GetDatum(found.revision);
  values[space_column_due_ms] = Int64GetDatum(found.due_ms);
  values[space_column_boot] = bytes_datum(found.boot.bytes);
  values[space_column_timeline] =
      Int32GetDatum(static_cast<int32>(begins ? term_number(begin_term()) : found.timeline));
  values[space_column_lineage] =
      Int64GetDatum(begins ? whereabouts().lineage.generation : found.lineage);
  store_row(table, found.row, values, nulls);
  table_close(table, NoLock);
}

Record StoredShard::ownership() const {
  Record record = record_of_row(epoch, writer, false);
  record.outdated = outdated && record.state != RecordState::none;
  return record;
}

StoredShard shard_of_row(TupleTableSlot* row) {
  StoredShard shard;
  shard.exists = true;
  shard.epoch = number_at(row, column_epoch);
  shard.seen = number_at(row, column_seen);
  shard.since_ms = number_at(row, column_since_ms);
  shard.row = row->tts_tid;
  if (!read_16_bytes(row, column_owner, shard.owner.bytes) ||
      !read_16_bytes(row, column_writer, shard.writer.bytes) ||
      !read_16_bytes(row, column_next, shard.next.bytes)) {
    shard.epoch = impossible_epoch;
    std::memset(shard.writer.bytes, 0xff, sizeof shard.writer.bytes);  // not nobody
  }
  return shard;
}

int shard_number_of(TupleTableSlot* row) { return static_cast<int>(number_at(row, column_shard)); }

StoredShard read_shard(std::string_view space, int shard) {
  StoredShard found;
  SpaceRow of;
  if (!read_space(space, &of)) {
    return found;
  }
  find_current_row(
      relations().shard,
      [&](IndexScan* scan) {
        scan->equal(space);
        scan->equal(int64_t{shard});
      },
      [&](TupleTableSlot* row) { found = shard_of_row(row); });
  found.outdated = found.exists && !of.counts();
  return found;
}

ShardWriter::ShardWriter(std::string_view space) : space_(space), rows_(relations().shard) {}

void ShardWriter::store(int shard, const StoredShard& stored) {
  Datum values[column_count] = {};
  bool nulls[column_count] = {};
  values[column_space] = text_datum(space_);
  values[column_shard] = Int64GetDatum(shard);
  values[column_epoch] = Int64GetDatum(stored.epoch);
  values[column_seen] = Int64GetDatum(stored.seen);
  values[column_owner] = bytes_datum(stored.owner.bytes);
  values[column_writer] = bytes_datum(stored.writer.bytes);
  values[column_next] = bytes_datum(stored.next.bytes);
  values[column_since_ms] = Int64GetDatum(stored.since_ms);
  rows_.store(stored.row, values, nulls);
}

void ShardWriter::end() { rows_.end(); }

int shards_of_space(std::string_view space) { return find_space(space).shards; }

Refusal judge_stored_shard(std::string_view space, int shard, const Claimant& claimant) {
  const StoredShard stored = read_shard(space, shard);
  const Reason* reason = judge_shard(stored.ownership(), claimant);
  if (reason == nullptr) {
    return {};
  }
  return shard_refusal(reason, stored.ownership(),
                       {space, shard, find_address(space, stored.owner)}, claimant);
}

}  // namespace fence
