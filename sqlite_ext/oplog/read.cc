// oplog_read(namespace, key, from_idx, to_idx, max) returns entries in ascending order of idx.
#include "core/base/number.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/oplog/read_ahead.h"

namespace fence {

namespace {

const Reason key_not_given = {
    Code::out_of_range, "oplog_read requires a namespace and a key",
    "SELECT … FROM oplog_read(namespace, key); for all keys use oplog_entries"};

struct Bounds {
  LogName name;
  int64_t from = 0;
  int64_t to = greatest_number;
  int64_t max = greatest_number;
};

// The arguments stay here, because SQLite would copy them for every row of the statement.
struct ReadCursor : RowsCursor {
  Bounds bounds;
  char ns[longest_name];
  char key[longest_key];
  int64_t left = 0;  // So many of `max` remain.
  int64_t last = 0;  // This is the greatest idx to return.
  // The entries in `ahead` come first, then the statement's own row if it has one.
  ReadAhead ahead;
  bool has_own_row = false;
  bool reads_ahead = true;
};

struct ReadTable : RowsTable<ReadTable> {
  using Cursor = ReadCursor;

  static constexpr const char* columns =
      "CREATE TABLE x(idx INTEGER, epoch INTEGER, payload BLOB, namespace TEXT HIDDEN,"
      " key TEXT HIDDEN, from_idx INTEGER HIDDEN, to_idx INTEGER HIDDEN, max INTEGER HIDDEN)";
  static constexpr int visible_columns = 3;
  enum Column : int { col_idx, col_epoch, col_payload };

  enum Argument : int { arg_namespace, arg_key, arg_from, arg_to, arg_max };
  static constexpr int argument_count = 5;

  static Bounds read_bounds(SqlCall& call) {
    call.require(call.is_given(arg_namespace) && call.is_given(arg_key), key_not_given);
    return {.name = call.record_name(),
            .from = call.number_or(arg_from, reasons::bad_range, 0),
            .to = call.number_or(arg_to, reasons::bad_range, greatest_number),
            .max = call.number_or(arg_max, reasons::bad_range, greatest_number)};
  }

  // A statement sees its connection's later writes. Without another limit, a read would never end
  // for a caller that appends an entry for each row.
  static int64_t find_last(Call& call, const Bounds& bounds) {
    int64_t last = bounds.to;
    if (bounds.to == greatest_number && bounds.max == greatest_number) {
      PlainQuery row(call, Sql::last_idx, {bounds.name.ns, bounds.name.key});
      row.expect_row();
      read_column(row, 0, last);
    }
    return last;
  }

  static void start(SqlCall& call, RowsCursor* cursor) {
    auto* own = static_cast<ReadCursor*>(cursor);
    Bounds& bounds = own->bounds = read_bounds(call);
    check_installed(call);
    open_rows(call, Sql::read_entries, cursor);
    own->last = find_last(call, bounds);
    if (!call.ok()) {
      return;
    }
    bounds.name = {copy_bytes(bounds.name.ns, own->ns), copy_bytes(bounds.name.key, own->key)};
    bind_field(cursor->rows, 1, bounds.name.ns);
    bind_field(cursor->rows, 2, bounds.name.key);
    bind_field(cursor->rows, 3, bounds.from);
    bind_field(cursor->rows, 4, own->last);
    sqlite3_bind_pointer(cursor->rows, 5, &own->ahead, ReadAhead::pointer_type, nullptr);
    own->left = bounds.max;
    own->ahead.restart(0);
    own->has_own_row = false;
    own->reads_ahead = true;
  }

  // A row that is not kept is read twice. So reading ahead ends with the first large payload.
  static void notice_large_payload(ReadCursor* cursor) {
    int64_t idx = 0;
    if (cursor->reads_ahead && cursor->has_own_row &&
        sqlite3_column_bytes(cursor->rows, col_payload) > ReadAhead::most_bytes &&
        read_column(Row(cursor->rows), col_idx, idx) && idx < cursor->last) {
      cursor->reads_ahead = false;
      sqlite3_reset(cursor->rows);
      sqlite3_bind_int64(cursor->rows, 3, idx + 1);
      sqlite3_bind_int(cursor->rows, 6, 1);
    }
  }

  static int next(sqlite3_vtab_cursor* base) {
    auto* cursor = static_cast<ReadCursor*>(cursor_of(base));
    int rc = SQLITE_OK;
    --cursor->left;
    if (cursor->ahead.current() != nullptr) {
      cursor->ahead.advance();
    } else if (cursor->left >= 0) {
      notice_large_payload(cursor);
      cursor->ahead.restart(cursor->left);
      rc = RowsTable::next(base);
      cursor->has_own_row = cursor->at_row;
    }
    cursor->at_row =
        cursor->left >= 0 && (cursor->has_own_row || cursor->ahead.current() != nullptr);
    return rc;
  }

  // The epoch of an unfenced entry is stored as -1.
  static void put_number(sqlite3_context* context, int column, int64_t number) {
    if (number >= 0 || column != col_epoch) {
      sqlite3_result_int64(context, number);
    }
  }

  // It is not inlined, so that the usual case needs no stack frame.
  [[gnu::noinline]] static void put_other(const ReadCursor& cursor, sqlite3_context* context,
                                          int column) {
    const Bounds& bounds = cursor.bounds;
    const int argument = column - visible_columns;
    int64_t number = 0;
    if (argument >= arg_from) {
      const int64_t numbers[] = {bounds.from, bounds.to, bounds.max};
      sqlite3_result_int64(context, numbers[argument - arg_from]);
    } else if (argument >= 0) {
      const std::string_view name = argument == arg_key ? bounds.name.key : bounds.name.ns;
      sqlite3_result_text(context, name.data(), static_cast<int>(name.size()), SQLITE_TRANSIENT);
    } else if (read_column(Row(cursor.rows), column, number)) {
      put_number(context, column, number);
    } else {
      sqlite3_result_value(context, sqlite3_column_value(cursor.rows, column));
    }
  }

  static int column(sqlite3_vtab_cursor* base, sqlite3_context* context, int number) {
    const auto* cursor = static_cast<ReadCursor*>(cursor_of(base));
    const ReadAhead::Entry* entry = cursor->ahead.current();
    if (entry == nullptr || number >= visible_columns) {
      put_other(*cursor, context, number);
    } else if (number == col_payload) {
      sqlite3_result_blob(context, entry->payload, entry->size, SQLITE_TRANSIENT);
    } else {
      put_number(context, number, number == col_idx ? entry->idx : entry->epoch);
    }
    return SQLITE_OK;
  }

  static int rowid(sqlite3_vtab_cursor* base, sqlite3_int64* rowid) {
    const auto* cursor = static_cast<ReadCursor*>(cursor_of(base));
    const ReadAhead::Entry* entry = cursor->ahead.current();
    *rowid = entry != nullptr ? entry->idx : sqlite3_column_int64(cursor->rows, col_idx);
    return SQLITE_OK;
  }
};

}  // namespace

int register_read_table(Connection* connection) {
  const int rc = sqlite3_create_function_v2(connection->db, "fence_read_ahead_v1", 4,
                                            SQLITE_UTF8 | SQLITE_DIRECTONLY, nullptr,
                                            ReadAhead::keep, nullptr, nullptr, nullptr);
  return rc == SQLITE_OK ? register_module<ReadTable>(connection, "oplog_read") : rc;
}

}  // namespace fence
