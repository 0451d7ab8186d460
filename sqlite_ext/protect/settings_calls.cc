// fence_protect_columns, fence_protect_mode and fence_override say which writes to a protected
// table need no assertion.
#include "core/base/escape.h"
#include "core/base/layer.h"
#include "sqlite_ext/protect/protect_calls.h"
#include "sqlite_ext/protect/refuse.h"
#include "sqlite_ext/protect/registry_view.h"
#include "sqlite_ext/protect/spelled_name.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

template <typename Choice>
Choice read_choice(SqlCall& call, int argument, bool (*parse)(std::string_view, Choice*) noexcept,
                   const Reason& fault) {
  call.require(call.type(argument) == SQLITE_TEXT, fault);
  Choice choice{};
  call.require(parse(call.payload(argument, fault), &choice), fault);
  return choice;
}

// Storing a modified row again would give it a valid checksum.
NamedProtection find_to_change(Call& call, std::string_view relation) {
  const NamedProtection found = find_named_protection(call, relation);
  call.require(call.ok() && found.row->sound(), reasons::protection_modified);
  return found;
}

void check_can_own(Call& call, const TableShape& shape, ColumnNames columns) {
  for (const std::string_view listed : columns) {
    const int column = shape.find_column(listed);
    if (column < 0 || shape.column(column).generated) {
      const std::string_view name = shortened_name(listed);
      const char* words = call.keep(
          sqlite3_mprintf("column \"%.*s\" %s", static_cast<int>(name.size()), name.data(),
                          column < 0 ? "does not exist" : "is a generated column"));
      return call.refuse(refusal_of(reasons::bad_owned_column, words));
    }
  }
}

void set_columns(Call& call, std::string_view relation, std::optional<ColumnNames> columns,
                 Inserts inserts, bool has_reader) {
  const NamedProtection found = find_to_change(call, relation);
  if (!call.ok()) {
    return;
  }
  StoredProtection wanted = found.row->stored;
  wanted.settings.inserts = inserts;
  wanted.settings.columns = {};
  TableShape shape;
  shape.read(call, wanted.relation);
  // protect_again says so if the table is gone.
  if (columns && shape.exists()) {
    wanted.settings.columns = respell_columns(call, shape, lists::columns, *columns);
    check_can_own(call, shape, *columns);
  }
  protect_again(call, wanted, has_reader);
}

// The triggers stay. Writing the view changes the schema version, by which other connections
// notice the new mode.
void set_mode(Call& call, std::string_view relation, ProtectMode mode) {
  const NamedProtection found = find_to_change(call, relation);
  if (!call.ok() || found.row->stored.settings.mode == mode) {
    return;
  }
  TableSettings settings = found.row->stored.settings;
  settings.mode = mode;
  call.note_write();
  const OpenReader way_out(call);
  store_table_settings(call, found.control, found.row->stored.relation, settings);
  write_protect_calls(call);
  prepare_end(call);
}

void begin_override(Call& call, std::string_view table) {
  Transaction& transaction = call.transaction();
  const int level = layer(Layer::override_ends) ? transaction.level : 0;
  if (!transaction.overrides.add({}, table, 0, level)) {
    return call.require_memory(false);
  }
  char shown[message_capacity];
  TextSink sink(shown, sizeof shown);
  put_escaped(shortened_name(table), &sink);
  sqlite3_log(SQLITE_NOTICE,
              "fence_override: this transaction may write table \"%s\" without assertions", shown);
}

}  // namespace

// (relation, columns[, inserts])
FENCE_FUNCTION(fence_protect_columns) {
  const bool has_reader = may_have_reader(call.db());
  const std::string_view relation = read_relation(call);
  std::optional<ColumnNames> columns;
  if (!call.is_null(1)) {
    columns = read_column_list(call, read_json(call, 1), lists::columns);
  }
  const Inserts inserts =
      call.is_given(2) ? read_choice(call, 2, parse_inserts, reasons::bad_inserts) : Inserts::owner;
  change_protection(call, [&] { set_columns(call, relation, columns, inserts, has_reader); });
}

// (relation, mode)
FENCE_FUNCTION(fence_protect_mode) {
  const std::string_view relation = read_relation(call);
  const ProtectMode mode = read_choice(call, 1, parse_protect_mode, reasons::bad_protect_mode);
  change_protection(call, [&] { set_mode(call, relation, mode); });
}

// (relation)
FENCE_FUNCTION(fence_override) {
  const std::string_view relation = read_relation(call);
  call.require(sqlite3_get_autocommit(call.db()) == 0, reasons::override_outside);
  enter_block(call);
  const NamedProtection found = find_named_protection(call, relation);
  if (call.ok()) {
    begin_override(call, found.row->stored.relation);
  }
  doom_if_refused(call);
}

}  // namespace fence
