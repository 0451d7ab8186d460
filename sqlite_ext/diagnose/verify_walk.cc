#include "sqlite_ext/diagnose/verify_walk.h"

#include <compare>

#include "sqlite_ext/diagnose/columns.h"
#include "sqlite_ext/diagnose/verify_key.h"

namespace fence {

namespace {

// The row is i as the index has it, and t as the table has it.
constexpr const char* records_sql =
    "SELECT i.namespace, i.key, i.namespace, i.key, t.namespace, t.key, t.epoch, t.writer,"
    " t.deleted_at, t.tail, t.tail_seal, t.trimmed, t.trim_seal, t.late_sum, t.reset_last,"
    " t.published, t.seal FROM main.fence_meta_v1 i LEFT JOIN main.fence_meta_v1 t"
    " ON t.rowid = i.rowid WHERE %s ORDER BY i.namespace, i.key";
constexpr const char* entries_sql =
    "SELECT i.namespace, i.key, i.namespace, i.key, t.namespace, t.key, t.idx, t.epoch, t.writer,"
    " t.payload, t.late, t.seal, i.idx FROM main.fence_oplog_v1 i LEFT JOIN main.fence_oplog_v1 t"
    " ON t.rowid = i.rowid WHERE %s ORDER BY i.namespace, i.key, i.idx";
constexpr const char* values_sql =
    "SELECT i.namespace, i.key, i.namespace, i.key, t.namespace, t.key, t.name, t.epoch, t.writer,"
    " t.value, t.seal, i.name FROM main.fence_value_v1 i LEFT JOIN main.fence_value_v1 t"
    " ON t.rowid = i.rowid WHERE %s ORDER BY i.namespace, i.key, i.name";

// These are in the order in which SQLite sorts them.
enum class Kind : unsigned char { null, number, text, blob };

Kind kind_of(int type) {
  switch (type) {
    case SQLITE_NULL:
      return Kind::null;
    case SQLITE_TEXT:
      return Kind::text;
    case SQLITE_BLOB:
      return Kind::blob;
    default:
      return Kind::number;
  }
}

double number_at(const Row& row, int column) {
  return kind_of(row.type(column)) == Kind::number ? sqlite3_column_double(row.statement(), column)
                                                   : 0;
}

// Returns a name's bytes in the encoding of the file, by which its indexes are ordered. As a text
// they would be converted.
std::string_view bytes_at(const Row& row, int column) {
  return kind_of(row.type(column)) >= Kind::text ? row.blob(column) : std::string_view();
}

std::partial_ordering compare(const Row& left, const Row& right, int column) {
  const Kind kind = kind_of(left.type(column));
  if (const Kind other = kind_of(right.type(column)); kind != other) {
    return kind <=> other;
  }
  if (kind == Kind::number) {
    return number_at(left, column) <=> number_at(right, column);
  }
  return bytes_at(left, column) <=> bytes_at(right, column);
}

bool comes_before(const Row& left, const Row& right) {
  const std::partial_ordering order = compare(left, right, walk_raw_namespace);
  return std::is_lt(std::is_eq(order) ? compare(left, right, walk_raw_key) : order);
}

}  // namespace

void RawName::copy(Call& call, const Row& row, int column) {
  type_ = row.type(column);
  number_ = number_at(row, column);
  const std::string_view bytes = bytes_at(row, column);
  if (bytes.size() > capacity_) {
    void* grown = sqlite3_realloc64(bytes_, bytes.size());
    if (grown == nullptr) {
      return call.require_memory(false);
    }
    bytes_ = static_cast<char*>(grown);
    capacity_ = bytes.size();
  }
  size_ = copy_bytes(bytes, bytes_).size();
}

bool RawName::is(const Row& row, int column) const {
  if (row.type(column) != type_) {
    return false;
  }
  return kind_of(type_) >= Kind::text ? row.blob(column) == std::string_view(bytes_, size_)
                                      : number_at(row, column) == number_;
}

void KeyWalk::start(Call& call, const VerifyRange& range) {
  records_.start(call, records_sql, range);
  entries_.start(call, entries_sql, range);
  values_.start(call, values_sql, range);
}

// Returns the walk that stands at the lowest key, or null if all have ended.
const Walk* KeyWalk::first_walk() const {
  const Walk* first = nullptr;
  for (const Walk* walk : {&records_, &entries_, &values_}) {
    if (walk->at_row() && (first == nullptr || comes_before(*walk, *first))) {
      first = walk;
    }
  }
  return first;
}

bool KeyWalk::is_at_key(const Walk& walk) const {
  return walk.at_row() && ns_.is(walk, walk_raw_namespace) && key_.is(walk, walk_raw_key);
}

bool KeyWalk::next(Call& call, const Maybe<SealKey>& seal_key, VerifyReport& report) {
  const Walk* first = first_walk();
  if (first == nullptr) {
    report.begin();
    report.expect(records_.readable(), problems.records_unreadable);
    report.expect(entries_.readable(), problems.entries_unreadable);
    report.expect(values_.readable(), problems.values_unreadable);
    return false;
  }
  ns_.copy(call, *first, walk_raw_namespace);
  key_.copy(call, *first, walk_raw_key);
  report.begin(text_at(*first, walk_namespace), text_at(*first, walk_key));
  // A walk may come to an early end in a damaged file. What it has not met is not missing.
  KeyCheck check(seal_key, records_.readable(), report);
  for (; call.ok() && is_at_key(records_); records_.advance(call)) {
    check.take_record(records_);
  }
  for (; call.ok() && is_at_key(entries_); entries_.advance(call)) {
    check.take_entry(entries_);
  }
  for (; call.ok() && is_at_key(values_); values_.advance(call)) {
    check.take_value(values_);
  }
  if (entries_.readable()) {
    check.check_log_complete();
  }
  return true;
}

}  // namespace fence
