// The calls about logs that only read.
#include <algorithm>
#include <cstring>

#include "core/base/argument.h"
#include "core/base/layer.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/journal.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/oplog/read_ahead.h"
#include "sqlite_ext/txn/side_connection.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// oplog_read(namespace, key, from_idx, to_idx, max): entries in ascending order
// of idx.

namespace {

const Reason key_not_given = {
    Code::out_of_range, "oplog_read requires a namespace and a key",
    "SELECT … FROM oplog_read(namespace, key); for all keys use oplog_entries"};

struct Bounds {
  LogName name;
  KeyDigits digits;
  int64_t from = 0;
  int64_t to = greatest_number;
  int64_t max = greatest_number;
};

// The arguments stay here, because SQLite would copy them for every row of the statement.
struct ReadCursor : RowsCursor {
  Bounds bounds;
  char ns[longest_name];
  char key[longest_key];
  int64_t left = 0;  // of max
  int64_t last = 0;  // the greatest idx to return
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

  // In the order of the arguments.
  enum Argument : int { arg_namespace, arg_key, arg_from, arg_to, arg_max };
  static constexpr int argument_count = 5;

  static bool read_bounds(const Arguments<argument_count>& arguments, Bounds* bounds,
                          Failure* failure) noexcept {
    if (arguments.values[arg_namespace] == nullptr || arguments.values[arg_key] == nullptr) {
      failure->refuse(key_not_given);
      return false;
    }
    const auto bound = [&](int argument, int64_t* number) {
      return !arguments.stated(argument) ||
             read_number(arguments.values[argument], reasons::bad_range, number, failure);
    };
    return read_name(arguments.values[arg_namespace], reasons::bad_namespace, &bounds->name.ns,
                     failure) &&
           read_key(arguments.values[arg_key], bounds->digits, &bounds->name.key, failure) &&
           bound(arg_from, &bounds->from) && bound(arg_to, &bounds->to) &&
           bound(arg_max, &bounds->max);
  }

  // A statement sees its connection's later writes. Without another limit, a read would never end
  // for a caller that appends an entry for each row.
  static bool find_last(Connection* connection, ReadCursor* cursor, Failure* failure) noexcept {
    const Bounds& bounds = cursor->bounds;
    cursor->last = bounds.to;
    if (bounds.to < greatest_number || bounds.max < greatest_number) {
      return true;
    }
    Use use(connection, Sql::last_idx);
    if (use.ready()) {
      bind_field(use.get(), 1, text_field(bounds.name.ns));
      bind_field(use.get(), 2, text_field(bounds.name.key));
    }
    if (!use.step()) {
      failure->pass_on(connection->db, use.rc());
      return false;
    }
    read_integer(use.get(), 0, &cursor->last);
    return true;
  }

  static bool start(Connection* connection, const Arguments<argument_count>& arguments,
                    RowsCursor* cursor, Failure* failure) noexcept {
    auto* own = static_cast<ReadCursor*>(cursor);
    Bounds& bounds = own->bounds = Bounds();
    if (!read_bounds(arguments, &bounds, failure) || !check_installed(connection, failure) ||
        !open_rows(connection, Sql::read_entries, cursor, failure) ||
        !find_last(connection, own, failure)) {
      failure->name_key(bounds.name.ns, bounds.name.key);
      return false;
    }
    bounds.name = {copy_bytes(bounds.name.ns, own->ns), copy_bytes(bounds.name.key, own->key)};
    bind_field(cursor->rows, 1, text_field(bounds.name.ns));
    bind_field(cursor->rows, 2, text_field(bounds.name.key));
    sqlite3_bind_int64(cursor->rows, 3, bounds.from);
    sqlite3_bind_int64(cursor->rows, 4, own->last);
    sqlite3_bind_pointer(cursor->rows, 5, &own->ahead, ReadAhead::pointer_type, nullptr);
    own->left = bounds.max;
    own->ahead.restart(0);
    own->has_own_row = false;
    own->reads_ahead = true;
    return true;
  }

  // A row that is not kept is read twice. So reading ahead ends with the first large payload.
  static void notice_large_payload(ReadCursor* cursor) noexcept {
    int64_t idx = 0;
    if (cursor->reads_ahead && cursor->has_own_row &&
        sqlite3_column_bytes(cursor->rows, col_payload) > ReadAhead::most_bytes &&
        read_integer(cursor->rows, col_idx, &idx) && idx < cursor->last) {
      cursor->reads_ahead = false;
      sqlite3_reset(cursor->rows);
      sqlite3_bind_int64(cursor->rows, 3, idx + 1);
      sqlite3_bind_int(cursor->rows, 6, 1);
    }
  }

  static int next(sqlite3_vtab_cursor* base) noexcept {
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
  static void put_number(sqlite3_context* context, int column, int64_t number) noexcept {
    if (number >= 0 || column != col_epoch) {
      sqlite3_result_int64(context, number);
    }
  }

  // Not inlined, so that the usual case needs no stack frame.
  [[gnu::noinline]] static void put_other(const ReadCursor& cursor, sqlite3_context* context,
                                          int column) noexcept {
    const Bounds& bounds = cursor.bounds;
    const int argument = column - visible_columns;
    int64_t number = 0;
    if (argument >= arg_from) {
      const int64_t numbers[] = {bounds.from, bounds.to, bounds.max};
      sqlite3_result_int64(context, numbers[argument - arg_from]);
    } else if (argument >= 0) {
      const std::string_view name = argument == arg_key ? bounds.name.key : bounds.name.ns;
      sqlite3_result_text(context, name.data(), static_cast<int>(name.size()), SQLITE_TRANSIENT);
    } else if (read_integer(cursor.rows, column, &number)) {
      put_number(context, column, number);
    } else {
      sqlite3_result_value(context, sqlite3_column_value(cursor.rows, column));
    }
  }

  static int column(sqlite3_vtab_cursor* base, sqlite3_context* context, int number) noexcept {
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

  static int rowid(sqlite3_vtab_cursor* base, sqlite3_int64* rowid) noexcept {
    const auto* cursor = static_cast<ReadCursor*>(cursor_of(base));
    const ReadAhead::Entry* entry = cursor->ahead.current();
    *rowid = entry != nullptr ? entry->idx : sqlite3_column_int64(cursor->rows, col_idx);
    return SQLITE_OK;
  }
};

}  // namespace

int register_read_table(Connection* connection) noexcept {
  const int rc = sqlite3_create_function_v2(connection->db, "fence_read_ahead_v1", 4,
                                            SQLITE_UTF8 | SQLITE_DIRECTONLY, nullptr,
                                            ReadAhead::keep, nullptr, nullptr, nullptr);
  return rc == SQLITE_OK ? register_module<ReadTable>(connection, "oplog_read") : rc;
}

// oplog_trimmed(namespace, key): the highest trimmed idx, or NULL.

namespace {

bool read_trimmed(Connection* connection, const LogName& name, Maybe<int64_t>* trimmed,
                  Failure* failure) noexcept {
  Use use(connection, Sql::trimmed_idx);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(name.ns));
    bind_field(use.get(), 2, text_field(name.key));
  }
  if (use.step()) {
    int64_t idx = 0;
    if (!read_integer(use.get(), 0, &idx) || idx < 0) {
      failure->refuse(reasons::corrupt_record);
      return false;
    }
    *trimmed = idx;
  } else if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
    return false;
  }
  return true;
}

}  // namespace

void oplog_trimmed(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  LogName name;
  Maybe<int64_t> trimmed;
  Failure failure;
  const CallScope scope(connection, &failure, WhenDoomed::answered, Intent::asks);
  if (!scope.entered() || !read_name(values[0], reasons::bad_namespace, &name.ns, &failure) ||
      !read_key(values[1], connection->key_digits, &name.key, &failure) ||
      !check_installed(connection, &failure) ||
      !read_trimmed(connection, name, &trimmed, &failure)) {
    failure.name_key(name.ns, name.key);
    failure.raise(context);
  } else if (trimmed.known) {
    sqlite3_result_int64(context, trimmed.value);
  }
}

// oplog_keys(namespace, prefix, after, max): the keys that live, in the order of
// their bytes.

namespace {

const Reason namespace_not_given = {
    Code::out_of_range, "oplog_keys requires a namespace",
    "SELECT key FROM oplog_keys(namespace); for all namespaces use oplog_status"};

// How SQLite orders text in a file of UTF-16 is not how its UTF-8 bytes are ordered.
constexpr const char* byte_order = "fence_bytes";

int compare_bytes(void*, int left_size, const void* left, int right_size,
                  const void* right) noexcept {
  const int order = std::memcmp(left, right, static_cast<size_t>(std::min(left_size, right_size)));
  return order != 0 ? order : left_size - right_size;
}

struct KeyRange {
  std::string_view ns;
  std::string_view prefix;
  std::string_view after;
  bool after_given = false;
  int64_t max = greatest_number;
};

struct KeysTable : RowsTable<KeysTable> {
  static constexpr const char* columns =
      "CREATE TABLE x(key TEXT, namespace TEXT HIDDEN, prefix TEXT HIDDEN, after TEXT HIDDEN,"
      " max INTEGER HIDDEN)";
  static constexpr int visible_columns = 1;

  // In the order of the arguments.
  enum Argument : int { arg_namespace, arg_prefix, arg_after, arg_max };
  static constexpr int argument_count = 4;

  static bool read_range(const Arguments<argument_count>& arguments, KeyRange* range,
                         Failure* failure) noexcept {
    if (arguments.values[arg_namespace] == nullptr) {
      failure->refuse(namespace_not_given);
      return false;
    }
    const auto prefix = [&](int argument, const Reason& fault, std::string_view* text) {
      return !arguments.stated(argument) ||
             read_name_prefix(arguments.values[argument], fault, text, failure);
    };
    range->after_given = arguments.stated(arg_after);
    return read_name(arguments.values[arg_namespace], reasons::bad_namespace, &range->ns,
                     failure) &&
           prefix(arg_prefix, reasons::bad_prefix, &range->prefix) &&
           prefix(arg_after, reasons::bad_after, &range->after) &&
           (!arguments.stated(arg_max) ||
            read_number(arguments.values[arg_max], reasons::bad_max, &range->max, failure));
  }

  // The keys from the greater one of prefix and after on; ended() finds where those
  // with the prefix end.
  static bool start(Connection* connection, const Arguments<argument_count>& arguments,
                    RowsCursor* cursor, Failure* failure) noexcept {
    KeyRange range;
    bool utf8 = true;
    if (!read_range(arguments, &range, failure) || !check_installed(connection, failure) ||
        !is_utf8_file(connection, &utf8, failure) ||
        !open_rows(connection, utf8 ? Sql::list_keys : Sql::list_utf16_keys, cursor, failure)) {
      failure->name_key(range.ns, {});
      return false;
    }
    bind_copy(cursor->rows, 1, range.ns);
    bind_copy(cursor->rows, 2, range.prefix);
    if (range.after_given) {
      bind_copy(cursor->rows, 3, range.after);
    }
    sqlite3_bind_int64(cursor->rows, 4, range.max);
    bind_copy(cursor->rows, 5, range.after > range.prefix ? range.after : range.prefix);
    return true;
  }

  static bool ended(RowsCursor* cursor) noexcept {
    std::string_view key;
    std::string_view prefix;
    return !read_text(cursor->rows, 0, &key) || !read_text(cursor->rows, 2, &prefix) ||
           beginning_of(key, prefix.size()) != prefix;
  }
};

}  // namespace

int register_keys_table(Connection* connection) noexcept {
  const int rc = sqlite3_create_collation_v2(connection->db, byte_order, SQLITE_UTF8, nullptr,
                                             compare_bytes, nullptr);
  return rc == SQLITE_OK ? register_module<KeysTable>(connection, "oplog_keys") : rc;
}

// Questions that change nothing: fence_check and fence_fingerprint.

namespace {

const Reason old_snapshot = {
    Code::configuration,
    "cannot check ownership of %k because an open transaction or SELECT may have an outdated "
    "snapshot",
    "call fence_check outside a transaction with no SELECT active, or after BEGIN IMMEDIATE"};

// A stale owner is refused in any snapshot, since epochs only rise (where one was
// reset, nobody owned the key, and the answer errs on the safe side). "Still the
// owner" is only known in a snapshot that this call opens, or under the write lock.
bool check_owner(Connection* connection, const OwnerCall& call, Failure* failure) noexcept {
  if (!check_epoch_given(call, failure) || !check_storage(connection, failure)) {
    return false;
  }
  const int state = sqlite3_txn_state(connection->db, "main");
  bool known_fresh = state != SQLITE_TXN_READ;
  // In a shared cache, a neighbour's open SELECT fixes the WAL snapshot of this connection too.
  Connection* side = nullptr;
  if (state == SQLITE_TXN_NONE && shares_cache(connection->db)) {
    JournalMode mode;
    if (!read_journal_mode(connection, &mode, failure)) {
      return false;
    }
    if (std::strcmp(mode.name, "wal") == 0) {
      side = side_connection(connection);
      known_fresh = side != nullptr;
    }
  }
  for (Connection* reader : {connection, side}) {
    LogState log;
    if (reader != nullptr && !judge_writer(reader, call, &log, failure, judge_owner_mode)) {
      return false;
    }
  }
  if (!known_fresh && layer(Layer::fresh_check)) {
    failure->refuse(old_snapshot);
    return false;
  }
  return true;
}

}  // namespace

void fence_check(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  OwnerCall call;
  Failure failure;
  const CallScope scope(connection, &failure, WhenDoomed::refused, Intent::asks);
  if (!scope.entered() || !read_owner_call(connection, values, &call, &failure) ||
      !check_owner(connection, call, &failure)) {
    failure.name_key(call.name.ns, call.name.key);
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, 1);
}

void fence_fingerprint(sqlite3_context* context, int, sqlite3_value** values) {
  WriterHash writer{};
  Failure failure;
  if (!read_writer(values[0], &writer, &failure)) {
    failure.raise(context);
    return;
  }
  sqlite3_result_text(context, fingerprint(writer).text, -1, SQLITE_TRANSIENT);
}

}  // namespace fence
