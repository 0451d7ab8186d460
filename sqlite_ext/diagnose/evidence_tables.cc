// fence_refusals and fence_stat: what this connection was refused.
#include <cstdio>
#include <ctime>

#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"

namespace fence {

namespace {

// It goes over numbered rows, up to the end that they had when it was asked.
struct NumberedCursor : TableCursor {
  const Evidence& evidence() const { return connection_of(pVtab)->evidence; }
  int move_to(int64_t number) {
    at = number;
    at_row = number < end;
    rowid = number + 1;
    return SQLITE_OK;
  }

  int64_t at = 0;
  int64_t end = 0;
};

struct NumberedTable : VirtualTable {
  using Cursor = NumberedCursor;

  static constexpr int estimated_cost = 100;
  static constexpr int estimated_rows = 100;

  static Cursor& cursor_of(sqlite3_vtab_cursor* base) { return *static_cast<Cursor*>(base); }
};

void put_writer(sqlite3_context* context, const Maybe<WriterHash>& writer) {
  if (writer.known) {
    put_column(context, fingerprint(writer.value).text);
  }
}

void put_time(sqlite3_context* context, int64_t ms) {
  const std::time_t seconds = ms / 1000;
  std::tm utc{};
  char text[40];
  if (utc_of(seconds, &utc)) {
    const size_t size = std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &utc);
    std::snprintf(text + size, sizeof text - size, ".%03dZ", static_cast<int>(ms % 1000));
    put_column(context, text);
  }
}

void put_refusal(sqlite3_context* context, const KeptEvidence& one, int column) {
  switch (column) {
    case 0:
      return put_time(context, one.at);
    case 1:
      return put_column(context, rule_of(one.code).sqlstate);
    case 2:
      return put_column(context, text_or_null(one.ns()));
    case 3:
      return put_column(context, text_or_null(one.key()));
    case 4:
      return put_column(context, one.asserted_epoch);
    case 5:
      return put_writer(context, one.asserted_writer);
    case 6:
      return put_column(context, one.stored_epoch);
    default:
      return put_writer(context, one.stored_writer);
  }
}

struct RefusalsTable : NumberedTable {
  static constexpr const char* columns =
      "CREATE TABLE x(at TEXT, code TEXT, namespace TEXT, key TEXT, asserted_epoch INTEGER,"
      " asserted_writer TEXT, stored_epoch INTEGER, stored_writer TEXT)";

  static int filter(sqlite3_vtab_cursor* base, int, const char*, int, sqlite3_value**) {
    Cursor& cursor = cursor_of(base);
    cursor.end = cursor.evidence().end();
    return cursor.move_to(cursor.evidence().first_from(0));
  }
  static int next(sqlite3_vtab_cursor* base) {
    Cursor& cursor = cursor_of(base);
    return cursor.move_to(cursor.evidence().first_from(cursor.at + 1));
  }
  // Calls in the same statement may push out the row at which it stands. Its columns are NULL then.
  static int column(sqlite3_vtab_cursor* base, sqlite3_context* context, int number) {
    const Cursor& cursor = cursor_of(base);
    if (const KeptEvidence* one = cursor.evidence().find(cursor.at)) {
      put_refusal(context, *one, number);
    }
    return SQLITE_OK;
  }
};

// A row for each code, those included that never came.
struct StatTable : NumberedTable {
  static constexpr const char* columns = "CREATE TABLE x(code TEXT, name TEXT, count INTEGER)";

  static int filter(sqlite3_vtab_cursor* base, int, const char*, int, sqlite3_value**) {
    cursor_of(base).end = Evidence::code_count;
    return cursor_of(base).move_to(1);
  }
  static int next(sqlite3_vtab_cursor* base) {
    return cursor_of(base).move_to(cursor_of(base).at + 1);
  }
  static int column(sqlite3_vtab_cursor* base, sqlite3_context* context, int number) {
    const Cursor& cursor = cursor_of(base);
    const CodeRule& rule = rule_of(static_cast<Code>(cursor.at));
    const Field fields[] = {rule.sqlstate, rule.name, cursor.evidence().counted(rule.code)};
    put_column(context, fields[number]);
    return SQLITE_OK;
  }
};

}  // namespace

int register_evidence_tables(Connection* connection) {
  const int rc = register_module<RefusalsTable>(connection, "fence_refusals");
  return rc == SQLITE_OK ? register_module<StatTable>(connection, "fence_stat") : rc;
}

}  // namespace fence
