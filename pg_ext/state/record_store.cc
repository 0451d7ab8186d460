#include "pg_ext/state/record_store.h"

#include <cstring>

#include "core/base/layer.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/term_store.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/table/row_place.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "access/transam.h"
#include "access/xlog.h"
#include "access/xloginsert.h"
#include "catalog/pg_control.h"
#include "utils/timestamp.h"
}

namespace fence {

namespace {

// The columns of fence_internal.record, in its order (sql/pg/state/tables.sql).
enum Column {
  column_namespace,
  column_key,
  column_hash,
  column_epoch,
  column_writer,
  column_deleted_at,
  column_tail_at_claim,
  column_trimmed,
  column_born,
  column_timeline,
  column_lineage,
  column_reset_last,
  column_published,
  column_count
};
static_assert(column_count == record_columns, "as many as the table has");

// Never an epoch: reported as a value that cannot be.
constexpr int64_t impossible_epoch = -2;

}  // namespace

void begin_life(int64_t epoch, StoredRecord* record) {
  record->born = epoch;
  record->trimmed = -1;
  record->tail_at_claim = -1;
  record->reset_last = -1;
}

RecordName name_of(TupleTableSlot* row) {
  return {bytes_at(row, column_namespace), bytes_at(row, column_key),
          static_cast<uint64_t>(number_at(row, column_hash))};
}

StoredRecord record_of(TupleTableSlot* row) {
  slot_getallattrs(row);
  StoredRecord record;
  record.exists = true;
  record.lives = is_null_at(row, column_deleted_at);
  record.deleted_at = record.lives ? 0 : number_at(row, column_deleted_at);
  record.epoch = number_at(row, column_epoch);
  record.tail_at_claim = number_at(row, column_tail_at_claim);
  record.trimmed = number_at(row, column_trimmed);
  record.born = number_at(row, column_born);
  record.timeline = static_cast<uint32_t>(number_at(row, column_timeline));
  record.lineage = number_at(row, column_lineage);
  record.reset_last = number_at(row, column_reset_last);
  record.row = row->tts_tid;
  record.changing = may_be_replaced(row);
  if (!read_16_bytes(row, column_writer, record.writer.bytes)) {
    record.epoch = impossible_epoch;
    std::memset(record.writer.bytes, 0xff, sizeof record.writer.bytes);  // not nobody
  }
  Seal published;
  if (!is_null_at(row, column_published) && read_16_bytes(row, column_published, published.bytes)) {
    record.published = published;
  }
  return record;
}

namespace {

// What a stored generation carries in its upper bits, so that it is none in another placement. Each
// node has its own generations and timelines: a claim that a failover has outdated on one would
// count again on the next.
int64_t mark_of(const OwnTable& own) { return static_cast<int64_t>(own.placement); }

StoredRecord find_by_index(const OwnTable& own, const RecordName& name) {
  StoredRecord record;
  find_current_row(
      own,
      [&](IndexScan* scan) {
        scan->equal(name.ns);
        scan->equal(name.key);
      },
      [&](TupleTableSlot* row) { record = record_of(row); }, BackwardScanDirection);
  return record;
}

StoredRecord find_current(const RecordName& name) {
  RecordReader reader;
  const StoredRecord record = reader.read(name);
  reader.end();
  return record;
}

}  // namespace

StoredRecord RecordReader::read(const RecordName& name, const ItemPointerData& row) {
  const ItemPointerData place = row.ip_posid != InvalidOffsetNumber ? row : recall_place(name);
  const OwnTable& own = table_of(relations().record, name);
  if (table_ == nullptr || RelationGetRelid(table_) != own.table) {
    end();
    table_ = open_table(own, AccessShareLock);
    row_ = table_slot_create(table_, nullptr);
  }
  StoredRecord record =
      fetch_from_place(table_, name, place, row_) ? record_of(row_) : find_by_index(own, name);
  if (record.exists) {
    record.lineage ^= mark_of(own);
    remember_place(name, record.row);
  }
  if (record.exists && place.ip_posid == InvalidOffsetNumber) {
    remember_neighbours(table_, record.row);
  }
  return record;
}

void RecordReader::end() {
  if (table_ != nullptr) {
    ExecDropSingleTupleTableSlot(row_);
    table_close(table_, NoLock);
    table_ = nullptr;
  }
}

Record StoredRecord::ownership() const {
  Record record = record_of_row(epoch, writer, !lives);
  record.outdated = record.state != RecordState::none && !claim_counts(lineage, timeline);
  return record;
}

// The server waits for the disk and for standbys only if a transaction has an ID and has written
// WAL before its commit record.
void commit_like_a_write() {
  GetTopTransactionId();
  if (XactLastRecEnd == InvalidXLogRecPtr && layer(Layer::repeat_waits)) {
    char nothing = 0;  // a record cannot be empty
    XLogBeginInsert();
    XLogRegisterData(&nothing, sizeof nothing);
    XLogInsert(RM_XLOG_ID, XLOG_NOOP);
  }
}

void flush_with_this_transaction() {
  commit_like_a_write();
  ForceSyncCommit();
}

StoredRecord read_record_in_snapshot(const RecordName& name) {
  StoredRecord record;
  IndexScan scan(table_of(relations().record, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.begin(GetActiveSnapshot());
  if (scan.next(BackwardScanDirection)) {
    record = record_of(scan.row());
  }
  scan.end();
  return record;
}

bool is_in_snapshot(const RecordName& name, const StoredRecord& record) {
  Relation table = open_table(table_of(relations().record, name), AccessShareLock);
  HeapTupleData version;
  version.t_self = record.row;
  Buffer page = InvalidBuffer;
  const bool seen = heap_fetch(table, GetActiveSnapshot(), &version, &page, false);
  if (seen) {
    ReleaseBuffer(page);
  }
  table_close(table, NoLock);
  return seen;
}

bool was_removed_since_snapshot(const RecordName& name) {
  IndexScan scan(table_of(relations().record, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.begin(SnapshotAny);
  bool found = false;
  while (!found && layer(Layer::removed_record) && scan.next(BackwardScanDirection)) {
    HeapTupleHeader version = ExecFetchSlotHeapTuple(scan.row(), false, nullptr)->t_data;
    if (may_be_replaced(scan.row()) && !HEAP_XMAX_IS_LOCKED_ONLY(version->t_infomask)) {
      const TransactionId remover = HeapTupleHeaderGetUpdateXid(version);
      found =
          XidInMVCCSnapshot(remover, GetTransactionSnapshot()) && TransactionIdDidCommit(remover);
    }
  }
  scan.end();
  return found;
}

void leave_removed_record(const RecordName& name) {
  StoredRecord record;
  record.epoch = 0;
  write_record(name, record);
  RowWriter table(table_of(relations().record, name));
  table.remove(find_current(name).row);
  table.end();
}

Maybe<RecordName> find_row_holder(const OwnTable& own, const RecordName& name,
                                  TransactionId (*shown_as)(TransactionId writer)) {
  SnapshotData dirty;
  InitDirtySnapshot(dirty);
  IndexScan scan(own);
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.begin(&dirty);
  Maybe<RecordName> found;
  bool settled = false;
  while (!found.known && !settled && scan.next(BackwardScanDirection)) {
    const TransactionId writer = TransactionIdIsValid(dirty.xmin) ? dirty.xmin : dirty.xmax;
    settled = !TransactionIdIsValid(writer);
    const uint64_t hash = settled ? 0 : row_claim_hash(shown_as(writer));
    if (!settled && has_open_claim(hash)) {
      found = RecordName{name.ns, name.key, hash};
    }
  }
  scan.end();
  return found;
}

Maybe<RecordName> find_row_claim(const RecordName& name) {
  const Holders open = find_holders(any_open_claim_tag(), ExclusiveLock);
  pfree(open.ids);
  if (open.count == 0 || !layer(Layer::row_claim)) {
    return {};
  }
  return find_row_holder(table_of(relations().record, name), name,
                         [](TransactionId writer) { return writer; });
}

bool wait_for_row_claim(const RecordName& name, Waiting waiting, int64_t deadline,
                        const Recheck& recheck) {
  // Again after a wait: the claim may have been rolled back to an earlier one of its transaction.
  for (auto claim = find_row_claim(name); claim.known; claim = find_row_claim(name)) {
    if (!wait_for_open_claims(claim.value, deadline, recheck, waiting)) {
      return false;
    }
  }
  return true;
}

StoredRecord read_record(const RecordName& name, Reading reading) {
  if (reading == Reading::locked) {
    wait_for_row_claim(name, Waiting::writer, claim_deadline());
  }
  const bool as_committed = layer(Layer::sees_committed) || reading == Reading::locked;
  StoredRecord record = as_committed ? find_current(name) : read_record_in_snapshot(name);
  if (record.exists || reading != Reading::unlocked) {
    return record;
  }
  // The first claim of the key may be about to commit. An open one is not waited for.
  if (wait_for_lone_claim(name.hash)) {
    record = find_current(name);
  }
  return record;
}

Refusal refusal_by(const StoredRecord& record, const RecordName& name, const Claimant& claimant,
                   const Reason& reason) {
  Refusal refusal = ownership_refusal(&reason, record.ownership(), claimant);
  refusal.ns = name.ns;
  refusal.key = name.key;
  refusal.in_space = namespace_rule(name.ns).in_space;
  return refusal;
}

void write_record(const RecordName& name, const StoredRecord& record) {
  const OwnTable& own = table_of(relations().record, name);
  Relation table = open_table(own, RowExclusiveLock);
  Datum values[column_count] = {};
  bool nulls[column_count] = {};
  values[column_namespace] = text_datum(name.ns);
  values[column_key] = text_datum(name.key);
  values[column_hash] = Int64GetDatum(static_cast<int64_t>(name.hash));
  values[column_epoch] = Int64GetDatum(record.epoch);
  values[column_writer] = bytes_datum(record.writer.bytes);
  values[column_deleted_at] = TimestampTzGetDatum(GetCurrentTimestamp());
  nulls[column_deleted_at] = record.lives;
  values[column_tail_at_claim] = Int64GetDatum(record.tail_at_claim);
  values[column_trimmed] = Int64GetDatum(record.trimmed);
  values[column_born] = Int64GetDatum(record.born);
  // What changes no owner does not make an outdated claim count again.
  const bool begins = record.lineage == 0;
  values[column_timeline] =
      Int32GetDatum(static_cast<int32>(begins ? term_number(begin_term()) : record.timeline));
  values[column_lineage] =
      Int64GetDatum((begins ? whereabouts().lineage.generation : record.lineage) ^ mark_of(own));
  values[column_reset_last] = Int64GetDatum(record.reset_last);
  nulls[column_published] = !record.published.known;
  if (record.published.known) {
    values[column_published] = bytes_datum(record.published.value.bytes);
  }
  remember_place(name, store_at_place(table, record.row, values, nulls));
  table_close(table, NoLock);
}

}  // namespace fence
