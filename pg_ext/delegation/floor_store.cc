#include <cstring>

#include "pg_ext/delegation/delegation_call.h"
#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/term_store.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "port/pg_bswap.h"
}

namespace fence {

namespace {

// The columns of fence_internal.token_floor, in its order (sql/pg/state/homes.sql).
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

// The column holder: the hash, and then where the token was accepted, in network byte order. Rows
// that 0.1.0 wrote have the hash alone.
struct Acceptance {
  WriterHash holder;
  uint32_t generation;
  uint32_t term;
};

void read_acceptance(std::string_view bytes, TokenFloor* floor) {
  Acceptance stored{};
  std::memcpy(&stored, bytes.data(), Min(bytes.size(), sizeof stored));
  floor->holder = stored.holder;
  const bool counts = bytes.size() == sizeof stored
                          ? claim_counts(pg_ntoh32(stored.generation), pg_ntoh32(stored.term))
                          : begin_term().cause == Term::Cause::install;
  floor->outdated = !counts && layer(Layer::outdated_token);
}

Datum acceptance_datum(const WriterHash& holder) {
  const Term& term = begin_term();
  const Acceptance made = {holder, pg_hton32(static_cast<uint32_t>(term.site.generation)),
                           pg_hton32(term_number(term))};
  return text_datum({reinterpret_cast<const char*>(&made), sizeof made});
}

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
        read_acceptance(bytes_at(row, column_holder), &stored.floor);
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
                                acceptance_datum(stored.floor.holder),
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
