#include "pg_ext/delegation/receipt_store.h"

#include "pg_ext/table/row_writes.h"

extern "C" {
#include "access/xlog.h"
#include "common/pg_prng.h"
#include "storage/bufmgr.h"
}

namespace fence {

namespace {

// In the order of sql/pg/state/homes.sql.
enum Column {
  column_mark,
  column_epoch,
  column_incarnation,
  column_counter,
  column_deadline_ms,
  column_recovery,
  column_flushed,
  column_count
};
static_assert(column_count == request_columns, "as many as the table has");

// A page holds about 80 receipts, so deleting keeps up with storing once a fifth have expired.
constexpr int stores_per_sweep = 16;

GrantReceipt receipt_at(TupleTableSlot* row) {
  return {{number_at(row, column_epoch), number_at(row, column_incarnation),
           number_at(row, column_counter)},
          number_at(row, column_deadline_ms),
          flag_at(row, column_recovery)};
}

// The page is random, because a session may be too short to remember where the last sweep ended.
void sweep(Relation table, const Moment& moment) {
  const BlockNumber pages = RelationGetNumberOfBlocks(table);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  TableScanDesc scan = table_beginscan_strat(table, SnapshotSelf, 0, nullptr, true, false);
  heap_setscanlimits(scan, pg_prng_uint32(&pg_global_prng_state) % pages, 1);
  while (table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    if (!is_valid(receipt_at(row), moment)) {
      remove_row(table, row->tts_tid);
    }
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
}

}  // namespace

StoredReceipt read_receipt(const RequestMark& mark) {
  StoredReceipt stored;
  IndexScan scan(relations().request);
  scan.equal_bytes({reinterpret_cast<const char*>(mark.bytes), sizeof mark.bytes});
  scan.begin(SnapshotSelf);
  if (scan.next(BackwardScanDirection)) {
    stored = {receipt_at(scan.row()), flag_at(scan.row(), column_flushed)};
  }
  scan.end();
  return stored;
}

// The token is part of the primary key, so the insert never waits for a sweep of an older row.
void store_receipt(const RequestMark& mark, const GrantReceipt& receipt, const Moment& moment) {
  Relation table = open_table(relations().request, RowExclusiveLock);
  Datum values[column_count] = {bytes_datum(mark.bytes),
                                Int64GetDatum(receipt.token.epoch),
                                Int64GetDatum(receipt.token.incarnation),
                                Int64GetDatum(receipt.token.counter),
                                Int64GetDatum(receipt.deadline_ms),
                                BoolGetDatum(receipt.recovery),
                                BoolGetDatum(XactLastRecEnd != InvalidXLogRecPtr)};
  insert_row(table, values, nullptr);
  if (mark.bytes[0] % stores_per_sweep == 0) {
    sweep(table, moment);
  }
  table_close(table, NoLock);
}

}  // namespace fence
