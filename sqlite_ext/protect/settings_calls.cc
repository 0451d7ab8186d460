// fence_protect_columns, fence_protect_mode and fence_override: which writes to a protected table
// need no assertion.
#include "core/base/escape.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/protect/protect_calls.h"
#include "sqlite_ext/protect/registry_view.h"
#include "sqlite_ext/protect/spelled_name.h"

namespace fence {

namespace {

template <typename Choice>
bool read_choice(sqlite3_value* value, bool (*parse)(std::string_view, Choice*) noexcept,
                 const Reason& reason, Choice* choice, Failure* failure) noexcept {
  std::string_view name;
  if (sqlite3_value_type(value) != SQLITE_TEXT ||
      (read_bytes(value, reason, &name, failure) && !parse(name, choice))) {
    failure->refuse(reason);
  }
  return !failure->failed();
}

// Storing a modified row again would give it a valid checksum.
bool find_to_change(Connection* connection, std::string_view relation, Arena* arena,
                    NamedProtection* found, Failure* failure) noexcept {
  if (!find_named_protection(connection, relation, arena, found, failure)) {
    return false;
  }
  if (!found->row->sound()) {
    failure->refuse(reasons::protection_modified);
  }
  return found->row->sound();
}

bool check_can_own(const TableShape& shape, const TextList& columns, Arena* arena,
                   Failure* failure) noexcept {
  for (int i = 0; i < columns.count; ++i) {
    const int column = shape.find_column(columns.items[i]);
    if (column >= 0 && !shape.column(column).generated) {
      continue;
    }
    const std::string_view name = shortened_name(columns.items[i]);
    Refusal refusal;
    refusal.reason = &reasons::bad_owned_column;
    refusal.fault = arena->adopt(
        sqlite3_mprintf("column \"%.*s\" %s", static_cast<int>(name.size()), name.data(),
                        column < 0 ? "does not exist" : "is a generated column"));
    if (refusal.fault == nullptr) {
      failure->out_of_memory();
    } else {
      failure->refuse(refusal);
    }
    return false;
  }
  return true;
}

struct ColumnsCall {
  std::string_view relation;
  bool has_columns = false;
  TextList columns;
  Inserts inserts = Inserts::owner;
  bool has_reader = false;
  Arena arena;
};

bool read_columns_call(Connection* connection, int count, sqlite3_value** values, ColumnsCall* call,
                       Failure* failure) noexcept {
  call->has_columns = sqlite3_value_type(values[1]) != SQLITE_NULL;
  std::string_view json;
  return read_relation(values[0], &call->relation, failure) &&
         (!call->has_columns || (read_json(values[1], &json, failure) &&
                                 read_column_list(connection, json, lists::columns, &call->arena,
                                                  &call->columns, failure))) &&
         (count < 3 ||
          read_choice(values[2], parse_inserts, reasons::bad_inserts, &call->inserts, failure));
}

bool set_columns_locked(Connection* connection, ColumnsCall* call, WriteProgress* progress,
                        Failure* failure) noexcept {
  NamedProtection found;
  TableShape shape;
  if (!find_to_change(connection, call->relation, &call->arena, &found, failure) ||
      !shape.read(connection, found.row->stored.relation, nullptr, failure)) {
    return false;
  }
  StoredProtection wanted = found.row->stored;
  wanted.settings.inserts = call->inserts;
  wanted.settings.columns = {};
  // protect_again says so if the table is gone.
  if (call->has_columns && shape.exists()) {
    std::string_view json;
    if (!respell_columns(shape, lists::columns, &call->columns, &json, &call->arena, failure) ||
        !check_can_own(shape, call->columns, &call->arena, failure)) {
      return false;
    }
    wanted.settings.columns = json;
  }
  return protect_again(connection, wanted, call->has_reader, &call->arena, progress, failure);
}

// The triggers stay. Writing the view changes the schema version, by which other connections
// notice the new mode.
bool set_mode_locked(Connection* connection, std::string_view relation, ProtectMode mode,
                     Arena* arena, WriteProgress* progress, Failure* failure) noexcept {
  NamedProtection found;
  if (!find_to_change(connection, relation, arena, &found, failure)) {
    return false;
  }
  StoredProtection stored = found.row->stored;
  if (stored.settings.mode == mode) {
    return true;
  }
  stored.settings.mode = mode;
  progress->partial = true;
  const OpenReader way_out(connection->db);
  return store_table_settings(connection, found.control, stored.relation, stored.settings,
                              failure) &&
         write_protect_calls(connection, failure) && prepare_end(connection, failure);
}

bool begin_override(Connection* connection, std::string_view relation, Arena* arena,
                    Failure* failure) noexcept {
  if (sqlite3_get_autocommit(connection->db) != 0) {
    failure->refuse(reasons::override_outside);
    return false;
  }
  NamedProtection found;
  if (!enter_block(connection, failure) ||
      !find_named_protection(connection, relation, arena, &found, failure)) {
    return false;
  }
  Transaction& transaction = connection->transaction;
  const std::string_view table = found.row->stored.relation;
  if (!transaction.overrides.add({}, table, 0,
                                 layer(Layer::override_ends) ? transaction.level : 0)) {
    failure->out_of_memory();
    return false;
  }
  char shown[message_capacity];
  TextSink sink(shown, sizeof shown);
  put_escaped(shortened_name(table), &sink);
  sqlite3_log(SQLITE_NOTICE,
              "fence_override: this transaction may write table \"%s\" without assertions", shown);
  return true;
}

}  // namespace

// (relation, columns[, inserts])
void fence_protect_columns(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  ColumnsCall call;
  call.has_reader = may_have_reader(connection->db);
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    return set_columns_locked(connection, &call, progress, refused);
  };
  if (!scope.entered() || !read_columns_call(connection, count, values, &call, &failure) ||
      !change_protection(connection, write, &failure)) {
    failure.raise(context);
  }
}

// (relation, mode)
void fence_protect_mode(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  std::string_view relation;
  ProtectMode mode = ProtectMode::refuse;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    return set_mode_locked(connection, relation, mode, &arena, progress, refused);
  };
  if (!scope.entered() || !read_relation(values[0], &relation, &failure) ||
      !read_choice(values[1], parse_protect_mode, reasons::bad_protect_mode, &mode, &failure) ||
      !change_protection(connection, write, &failure)) {
    failure.raise(context);
  }
}

// (relation)
void fence_override(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  std::string_view relation;
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_relation(values[0], &relation, &failure) ||
      !begin_override(connection, relation, &arena, &failure)) {
    fail_assertion(context, connection, failure);
  }
}

}  // namespace fence
