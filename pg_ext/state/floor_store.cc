#include "pg_ext/engine/row_writes.h"
#include "pg_ext/state/delegation_call.h"
#include "pg_ext/state/delegation_store.h"

namespace fence {

namespace {

// The columns of fence_internal.token_floor, in its order (sql/pg/state/22-homes.sql).
enum Column {
  column_scope,
  column_key,
  column_epoch,
  column_incarnation,
  column_counter,
  column_holder,
  column_acquired,
  column_count
};
static_assert(column_count == token_floor_columns, "as many as the table has");

}  // namespace

StoredFloor read_floor(const RecordName& name) {
  StoredFloor stored;
  find_current_row(
      relations().token_floor,
      [&](IndexScan* scan) {
        scan->equal(name.ns);
        scan->equal(name.key);
      },
      [&](TupleTableSlot* row) {
        stored.floor.exists = true;
        stored.floor.token = {number_at(row, column_epoch), number_at(row, column_incarnation),
                              number_at(row, column_counter)};
        read_16_bytes(row, column_holder, stored.floor.holder.bytes);
        stored.acquired = static_cast<uint64_t>(number_at(row, column_acquired));
        stored.row = row->tts_tid;
      });
  return stored;
}

void write_floor(const RecordName& name, const StoredFloor& stored) {
  const Token& token = stored.floor.token;
  Relation table = open_table(relations().token_floor, RowExclusiveLock);
  Datum values[column_count] = {text_datum(name.ns),
                                text_datum(name.key),
                                Int64GetDatum(token.epoch),
                                Int64GetDatum(token.incarnation),
                                Int64GetDatum(token.counter),
                                bytes_datum(stored.floor.holder.bytes),
                                Int64GetDatum(static_cast<int64_t>(stored.acquired))};
  bool nulls[column_count] = {};
  store_row(table, stored.row, values, nulls);
  table_close(table, NoLock);
}

Refusal floor_refusal(const RecordName& name, const Reason& reason, const TokenFloor& floor,
                      const Holding& by) {
  Refusal refusal = lock_refusal(name, reason, Delegation(), &by);
  if (floor.exists) {
    refusal.stored_token = floor.token;
    refusal.stored_writer = floor.holder;
  }
  return refusal;
}

}  // namespace fence
