#include "pg_ext/entry_statement.h"

#include "pg_ext/arguments.h"

extern "C" {
#include "executor/spi.h"
#include "utils/rls.h"
}

namespace fence {

namespace {

// An error leaves it standing, with values that are gone. But it also ends the savepoint or the
// transaction, whose numbers do not come again.
struct Announcement {
  const Datum* values = nullptr;
  FullTransactionId transaction{};
  SubTransactionId savepoint = InvalidSubTransactionId;
};
Announcement announced;

SPIPlanPtr kept_plan() {
  static SPIPlanPtr kept = nullptr;  // the server makes it anew for another table, role or policy
  if (kept == nullptr) {
    Oid types[entry_columns] = {INT8OID, INT8OID, TEXTOID, TEXTOID, BYTEAOID};
    SPIPlanPtr plan = SPI_prepare(
        "INSERT INTO fence_internal.entry VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING",
        entry_columns, types);
    SPI_keepplan(plan);
    kept = plan;
  }
  return kept;
}

void explain(void*) {
  if (geterrcode() == ERRCODE_INSUFFICIENT_PRIVILEGE) {
    errhint(
        "fence_internal.entry has row security: who appends needs USAGE on its schema, INSERT on "
        "it, and a policy that takes the row.");
    errhidestmt(true);  // the writer stands in both
    errhidecontext(true);
  }
}

bool has_values(TupleTableSlot* row, const Datum* values) {
  for (int column = 0; column < entry_columns; ++column) {
    const bool is_number = column == entry_column::idx || column == entry_column::epoch;
    if (is_null_at(row, column) ||
        (is_number ? number_at(row, column) != DatumGetInt64(values[column])
                   : bytes_at(row, column) != bytes_of(values[column]))) {
      return false;
    }
  }
  return true;
}

}  // namespace

bool has_row_security(Relation table) {
  return table->rd_rel->relrowsecurity &&
         check_enable_rls(RelationGetRelid(table), InvalidOid, false) == RLS_ENABLED;
}

bool insert_by_statement(Datum* values) {
  ErrorContextCallback context = {error_context_stack, explain, nullptr};
  error_context_stack = &context;
  SPI_connect();
  SPIPlanPtr plan = kept_plan();
  announced = {values, GetTopFullTransactionId(), GetCurrentSubTransactionId()};
  const bool added =
      SPI_execute_plan(plan, values, nullptr, false, 0) == SPI_OK_INSERT && SPI_processed == 1;
  announced = Announcement();
  SPI_finish();
  error_context_stack = context.previous;
  return added;
}

bool admit_announced_entry(Relation table, TupleTableSlot* row) {
  const Announcement one = announced;
  announced = Announcement();
  if (one.values == nullptr || one.savepoint != GetCurrentSubTransactionId() ||
      !FullTransactionIdEquals(one.transaction, GetTopFullTransactionIdIfAny())) {
    return false;
  }
  const RecordName name = {bytes_of(one.values[entry_column::ns]),
                           bytes_of(one.values[entry_column::key])};
  return RelationGetRelid(table) == entry_table(name).table && has_values(row, one.values);
}

}  // namespace fence
