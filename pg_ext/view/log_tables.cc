// The foreign tables behind oplog_metadata, oplog_status, oplog_entries and fenced_values. Their
// columns are in the order of sql/pg/oplog/views.sql.
#include <cstring>

#include "core/base/name.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/log_view.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/view/view_table.h"

namespace fence {

namespace {

enum RecordColumn {
  record_epoch = 2,
  record_writer,
  record_deleted,
  record_hash_of_key,
  record_hash_of_owner
};
constexpr Oid record_types[] = {TEXTOID, TEXTOID, INT8OID, TEXTOID, BOOLOID, INT8OID, INT8OID};

// Its first five columns are the same.
enum StatusColumn { status_first_idx = 5, status_last_idx, status_length };
constexpr Oid status_types[] = {TEXTOID, TEXTOID, INT8OID, TEXTOID,
                                BOOLOID, INT8OID, INT8OID, INT8OID};

// Entries and values differ only in the third column, idx or name.
enum ContentColumn { content_namespace, content_key, content_id, content_epoch, content_bytes };
constexpr Oid entry_types[] = {TEXTOID, TEXTOID, INT8OID, INT8OID, BYTEAOID};
constexpr Oid value_types[] = {TEXTOID, TEXTOID, TEXTOID, INT8OID, BYTEAOID};

bool fill_owner(const ViewRow& row) {
  const StoredRecord record = record_of(row.stored);
  if (record.epoch != unfenced_epoch) {
    row.set_number(record_epoch, record.epoch);
  }
  if (!is_nobody(record.writer)) {
    const Fingerprint writer = fingerprint(record.writer);
    row.set(record_writer, text_datum({writer.text, sizeof writer.text - 1}));
  }
  row.set(record_deleted, BoolGetDatum(!record.lives));
  return true;
}

void fill_hashes(const ViewRow& row) {
  const StoredRecord record = record_of(row.stored);
  const uint64_t hash = name_of(row.stored).hash;
  row.set_number(record_hash_of_key, static_cast<int64_t>(hash));
  row.set_number(record_hash_of_owner,
                 static_cast<int64_t>(claimant_hash(hash, {record.epoch, record.writer})));
}

void fill_extent(const ViewRow& row) {
  const RecordName name = name_of(row.stored);
  const LogView log = view_log(name, record_of(row.stored));
  if (row.needs(status_first_idx)) {
    row.set_unless_negative(status_first_idx, log.first_idx(name));
  }
  if (row.needs(status_last_idx)) {
    row.set_unless_negative(status_last_idx, log.last_idx(name));
  }
  if (row.needs(status_length)) {
    row.set_number(status_length, log.length(name));
  }
}

// The key that the scan met last. Its rows are adjacent in the index, and the snapshot does not
// change during the query.
struct LastKey {
  char ns[longest_name];
  char key[longest_key];
  RecordName name;  // points into the two above
  LogView log;
};

const LogView& log_of(const RecordName& name, void* memo) {
  auto* last = static_cast<LastKey*>(memo);
  if (last->name.ns.empty() || !same_record(last->name, name)) {
    last->log = view_log(name, read_record_in_snapshot(name));
    // A query may ask for any text.
    const bool fits = name.ns.size() <= longest_name && name.key.size() <= longest_key;
    last->name = {};
    if (fits) {
      std::memcpy(last->ns, name.ns.data(), name.ns.size());
      std::memcpy(last->key, name.key.data(), name.key.size());
      last->name = {{last->ns, name.ns.size()}, {last->key, name.key.size()}};
    }
  }
  return last->log;
}

RecordName name_in(const ViewRow& row) {
  return {bytes_of(row.values[content_namespace]), bytes_of(row.values[content_key])};
}

bool fill_entry(const ViewRow& row) {
  row.set_unless_negative(content_epoch, epoch_of_entry(row.stored));
  row.set(content_bytes, row.stored->tts_values[entry_column::payload]);
  return log_of(name_in(row), row.memo).shows(row.stored);
}

int64_t find_trim_point(const RecordName& name, void* memo) { return log_of(name, memo).trimmed; }

bool fill_value(const ViewRow& row) {
  const RecordName name = name_in(row);
  const ValueRow value = value_of(row.stored);
  row.set_unless_negative(content_epoch, value.epoch);
  row.set(content_bytes, value.value);
  return is_value_in_snapshot(name, log_of(name, row.memo).record, value);
}

template <size_t count>
ViewTable describe(const char* name, OwnTable Relations::*source, const Oid (&types)[count],
                   int key_columns, bool (*fill)(const ViewRow&)) {
  return {name, source, types, count, key_columns, may_read, fill};
}

}  // namespace

ViewTable views::records() {
  ViewTable view = describe("records", &Relations::record, record_types, 2, fill_owner);
  view.expensive = 1U << record_hash_of_key | 1U << record_hash_of_owner;
  view.fill_expensive = fill_hashes;
  view.on_other_nodes = "oplog_status";
  return view;
}

ViewTable views::statuses() {
  ViewTable view = describe("statuses", &Relations::record, status_types, 2, fill_owner);
  view.expensive = 1U << status_first_idx | 1U << status_last_idx | 1U << status_length;
  view.fill_expensive = fill_extent;
  view.also_reads = {&Relations::entry, &Relations::trim_mark};
  view.on_other_nodes = "oplog_status";
  return view;
}

ViewTable views::entries() {
  ViewTable view = describe("log_entries", &Relations::entry, entry_types, 3, fill_entry);
  view.memo_size = sizeof(LastKey);
  view.also_reads = {&Relations::record, &Relations::trim_mark};
  view.find_start = find_trim_point;
  view.on_other_nodes = "oplog_entries";
  return view;
}

ViewTable views::values() {
  ViewTable view = describe("named_values", &Relations::value, value_types, 3, fill_value);
  view.memo_size = sizeof(LastKey);
  view.also_reads = {&Relations::record, &Relations::trim_mark};
  view.on_other_nodes = "fenced_values";
  return view;
}

}  // namespace fence
