// oplog_keys(namespace, prefix, after, max) returns the live keys, in the order of their bytes.
#include <algorithm>
#include <cstring>

#include "core/base/number.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"

namespace fence {

namespace {

const Reason namespace_not_given = {
    Code::out_of_range, "oplog_keys requires a namespace",
    "SELECT key FROM oplog_keys(namespace); for all namespaces use oplog_status"};

// How SQLite orders text in a file of UTF-16 is not how its UTF-8 bytes are ordered.
constexpr const char* byte_order = "fence_bytes";

int compare_bytes(void*, int left_size, const void* left, int right_size, const void* right) {
  const int order = std::memcmp(left, right, static_cast<size_t>(std::min(left_size, right_size)));
  return order != 0 ? order : left_size - right_size;
}

struct KeysTable : RowsTable<KeysTable> {
  static constexpr const char* columns =
      "CREATE TABLE x(key TEXT, namespace TEXT HIDDEN, prefix TEXT HIDDEN, after TEXT HIDDEN,"
      " max INTEGER HIDDEN)";
  static constexpr int visible_columns = 1;

  enum Argument : int { arg_namespace, arg_prefix, arg_after, arg_max };
  static constexpr int argument_count = 4;

  // The keys begin at the greater of `prefix` and `after`. ended() finds the last with the prefix.
  static void start(SqlCall& call, RowsCursor* cursor) {
    call.require(call.is_given(arg_namespace), namespace_not_given);
    const std::string_view ns = call.ns();
    const std::string_view prefix = call.name_prefix(arg_prefix, reasons::bad_prefix);
    const std::string_view after = call.name_prefix(arg_after, reasons::bad_after);
    const int64_t max = call.number_or(arg_max, reasons::bad_max, greatest_number);
    check_installed(call);
    open_rows(call, is_utf8_file(call) ? Sql::list_keys : Sql::list_utf16_keys, cursor);
    bind_copies(
        call, cursor,
        {ns, prefix, call.is_null(arg_after) ? Field() : after, max, std::max(prefix, after)});
  }

  static bool ended(RowsCursor* cursor) {
    const Row row(cursor->rows);
    std::string_view key;
    std::string_view prefix;
    return !read_column(row, 0, key) || !read_column(row, 2, prefix) ||
           beginning_of(key, prefix.size()) != prefix;
  }
};

}  // namespace

int register_keys_table(Connection* connection) {
  const int rc = sqlite3_create_collation_v2(connection->db, byte_order, SQLITE_UTF8, nullptr,
                                             compare_bytes, nullptr);
  return rc == SQLITE_OK ? register_module<KeysTable>(connection, "oplog_keys") : rc;
}

}  // namespace fence
