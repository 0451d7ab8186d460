#include "pg_ext/shard/shard_store.h"
#include "pg_ext/shard/space_store.h"
#include "pg_ext/table/relations.h"

namespace fence {

namespace {

// The columns of fence_internal.executor, in its order (sql/pg/state/tables.sql).
enum Column {
  column_space,
  column_executor,
  column_writer,
  column_address,
  column_tenure,
  column_deadline_ms,
  column_replacements,
  column_replaced_ms,
  column_count
};
static_assert(column_count == executor_columns, "as many as the table has");

std::string_view hash_bytes(const WriterHash& hash) {
  return {reinterpret_cast<const char*>(hash.bytes), sizeof hash.bytes};
}

std::string_view kept(std::string_view text) {
  auto* bytes = static_cast<char*>(palloc(text.size() + 1));
  std::memcpy(bytes, text.data(), text.size());
  return {bytes, text.size()};
}

}  // namespace

StoredExecutor executor_of(TupleTableSlot* row) {
  StoredExecutor stored;
  Executor& one = stored.executor;
  stored.exists = true;
  stored.row = row->tts_tid;
  // A hash that cannot be is nobody's: no call finds it, and it lapses.
  read_16_bytes(row, column_executor, one.id.bytes);
  read_16_bytes(row, column_writer, one.writer.bytes);
  one.address = kept(bytes_at(row, column_address));
  // Nor does one come back of which nobody can tell how it ended.
  if (!parse_tenure(bytes_at(row, column_tenure), &one.tenure)) {
    one.tenure = Tenure::ended;
  }
  one.deadline_ms = number_at(row, column_deadline_ms);
  one.replacements = static_cast<int>(number_at(row, column_replacements));
  one.replaced_ms = number_at(row, column_replaced_ms);
  return stored;
}

StoredExecutor read_executor(std::string_view space, const WriterHash& id) {
  StoredExecutor found;
  find_current_row(
      relations().executor,
      [&](IndexScan* scan) {
        scan->equal(space);
        scan->equal_bytes(hash_bytes(id));
      },
      [&](TupleTableSlot* row) { found = executor_of(row); });
  return found;
}

std::string_view find_address(std::string_view space, const WriterHash& executor) {
  return read_executor(space, executor).executor.address;
}

ExecutorWriter::ExecutorWriter(std::string_view space)
    : space_(space), rows_(relations().executor) {}

void ExecutorWriter::store(const Executor& executor, const ItemPointerData& row) {
  ItemPointerData place = row;
  if (executor.tenure == Tenure::gone) {
    if (ItemPointerIsValid(&place)) {
      rows_.remove(place);
    }
    return;
  }
  Datum values[column_count] = {};
  bool nulls[column_count] = {};
  values[column_space] = text_datum(space_);
  values[column_executor] = bytes_datum(executor.id.bytes);
  values[column_writer] = bytes_datum(executor.writer.bytes);
  values[column_address] = text_datum(executor.address);
  values[column_tenure] = text_datum(tenure_name(executor.tenure));
  values[column_deadline_ms] = Int64GetDatum(executor.deadline_ms);
  values[column_replacements] = Int64GetDatum(executor.replacements);
  values[column_replaced_ms] = Int64GetDatum(executor.replaced_ms);
  rows_.store(place, values, nulls);
}

void ExecutorWriter::end() { rows_.end(); }

}  // namespace fence
