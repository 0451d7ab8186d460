#include "sqlite_ext/state/protection_store.h"

#include "core/base/layer.h"
#include "core/base/name.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/state/schema_rows.h"

namespace fence {

namespace reasons {
const Reason protection_modified = {
    Code::guard_broken, "protection settings of this table were modified outside Fence",
    "call fence_protect for the table again (fence_doctor lists every problem)"};
}  // namespace reasons

namespace {

// Columns of Sql::protections.
enum Column : int {
  col_relation,
  col_namespace,
  col_key_columns,
  col_key,
  col_authority,
  col_subscriber,
  col_seal,
};

// Columns of Sql::read_table_settings.
enum SettingsColumn : int { set_columns, set_inserts, set_mode, set_warned_ms, set_seal };

bool keep_text(sqlite3_stmt* row, int column, Arena* arena, std::string_view* kept) noexcept {
  std::string_view text;
  if (!read_text(row, column, &text)) {
    return false;
  }
  const char* copy = arena->copy(text);
  *kept = {copy, copy == nullptr ? 0 : text.size()};
  return copy != nullptr;
}

// Whatever its values are, so that each row can be spoken of.
void take_row(sqlite3_stmt* row, const SealKey& seal_key, Arena* arena,
              ProtectionRow* found) noexcept {
  StoredProtection* stored = &found->stored;
  std::string_view key;
  std::string_view authority;
  std::string_view subscriber;
  Seal seal{};
  const bool has_key = sqlite3_column_type(row, col_key) != SQLITE_NULL;
  bool possible = keep_text(row, col_relation, arena, &stored->relation);
  possible &= keep_text(row, col_namespace, arena, &stored->ns) &&
              check_name(stored->ns) == NameFault::none;
  possible &= keep_text(row, col_key_columns, arena, &stored->key_columns);
  possible &=
      !has_key || (keep_text(row, col_key, arena, &key) && check_key(key) == NameFault::none);
  if (has_key) {
    stored->key = key;
  }
  possible &= has_key == (stored->key_columns == "[]");
  possible &=
      read_text(row, col_authority, &authority) && parse_authority(authority, &stored->authority);
  possible &= read_text(row, col_subscriber, &subscriber) &&
              parse_subscriber(subscriber, &stored->subscriber);
  possible &= read_16_bytes(row, col_seal, seal.bytes);
  found->possible = possible;
  found->sealed =
      possible && (!layer(Layer::record_seal) || seal == seal_protection(seal_key, *stored));
}

// Settings that Fence has not stored are left out, so the strictest ones apply after a repair.
void take_settings(sqlite3_stmt* row, const SealKey& seal_key, Arena* arena,
                   ProtectionRow* found) noexcept {
  TableSettings settings;
  std::string_view inserts;
  std::string_view mode;
  Seal seal{};
  settings.columns.known = sqlite3_column_type(row, set_columns) != SQLITE_NULL;
  settings.warned_ms.known = sqlite3_column_type(row, set_warned_ms) != SQLITE_NULL;
  const bool sealed =
      (!settings.columns.known || keep_text(row, set_columns, arena, &settings.columns.value)) &&
      read_text(row, set_inserts, &inserts) && parse_inserts(inserts, &settings.inserts) &&
      read_text(row, set_mode, &mode) && parse_protect_mode(mode, &settings.mode) &&
      (!settings.warned_ms.known || read_integer(row, set_warned_ms, &settings.warned_ms.value)) &&
      read_16_bytes(row, set_seal, seal.bytes) &&
      (!layer(Layer::record_seal) ||
       seal == seal_table_settings(seal_key, found->stored.relation, settings));
  found->stored.settings = sealed ? settings : TableSettings();
  found->sealed &= sealed;
}

// Adds the settings to a row that has its relation. *there: the table has a row of settings.
bool read_settings(Connection* connection, const Control& control, Arena* arena, ProtectionRow* row,
                   bool* there, Failure* failure) noexcept {
  Use use(connection, Sql::read_table_settings);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(row->stored.relation));
  }
  *there = use.step();
  if (*there) {
    take_settings(use.get(), control.seal_key, arena, row);
  }
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  } else if (arena->failed()) {
    failure->out_of_memory();
  }
  return use.rc() == SQLITE_OK && !arena->failed();
}

bool write_settings(Connection* connection, Sql sql, std::string_view relation,
                    const TableSettings& settings, const Field& seal, Failure* failure) noexcept {
  Row row;
  row.kind = "protected setting";
  row.add(text_field(relation));
  row.add(settings.columns.known ? text_field(settings.columns.value) : Field());
  row.add(text_field(inserts_name(settings.inserts)));
  row.add(text_field(protect_mode_name(settings.mode)));
  row.add(settings.warned_ms.known ? integer_field(settings.warned_ms.value) : Field());
  row.add(seal);
  return write_row(connection, sql, row, failure);
}

bool write_protection(Connection* connection, Sql sql, const StoredProtection& protection,
                      const Field& seal, Failure* failure) noexcept {
  Row row;
  row.kind = "protected";
  row.add(text_field(protection.relation));
  row.add(text_field(protection.ns));
  row.add(text_field(protection.key_columns));
  row.add(protection.key.known ? text_field(protection.key.value) : Field());
  row.add(text_field(authority_name(protection.authority)));
  row.add(text_field(subscriber_name(protection.subscriber)));
  row.add(seal);
  return write_row(connection, sql, row, failure);
}

}  // namespace

bool read_protections(Connection* connection, const Control& control, Arena* arena,
                      ProtectionRow** rows, Failure* failure) noexcept {
  ProtectionRow** end = rows;
  *end = nullptr;
  Use use(connection, Sql::protections);
  while (use.step()) {
    auto* row = arena->make<ProtectionRow>();
    if (row != nullptr) {
      take_row(use.get(), control.seal_key, arena, row);
      *end = row;
      end = &row->next;
    }
    if (row == nullptr || arena->failed()) {
      failure->out_of_memory();
      return false;
    }
    if (bool there = false; !read_settings(connection, control, arena, row, &there, failure)) {
      return false;
    }
  }
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

const ProtectionRow* find_protection(const ProtectionRow* rows,
                                     std::string_view relation) noexcept {
  const ProtectionRow* found = nullptr;
  for (const ProtectionRow* row = rows; row != nullptr; row = row->next) {
    if (!relation.empty() && same_name(row->stored.relation, relation)) {
      if (row->sound()) {
        return row;
      }
      found = found == nullptr ? row : found;
    }
  }
  return found;
}

bool store_protection(Connection* connection, const Control& control,
                      const StoredProtection& protection, bool there, Failure* failure) noexcept {
  const Seal seal = seal_protection(control.seal_key, protection);
  return write_protection(connection, there ? Sql::update_protection : Sql::insert_protection,
                          protection, blob_field(seal.bytes, sizeof seal.bytes), failure) &&
         store_table_settings(connection, control, protection.relation, protection.settings,
                              failure);
}

bool store_table_settings(Connection* connection, const Control& control, std::string_view relation,
                          const TableSettings& settings, Failure* failure) noexcept {
  Arena arena;
  ProtectionRow before;
  before.stored.relation = relation;
  bool there = false;
  if (!read_settings(connection, control, &arena, &before, &there, failure)) {
    return false;
  }
  if (settings.is_shared() || settings.mode != ProtectMode::refuse || settings.warned_ms.known) {
    const Seal seal = seal_table_settings(control.seal_key, relation, settings);
    return write_settings(connection,
                          there ? Sql::update_table_settings : Sql::insert_table_settings, relation,
                          settings, blob_field(seal.bytes, sizeof seal.bytes), failure);
  }
  Row gone;
  gone.kind = "protected setting gone";
  gone.add(text_field(relation));
  return !there || (write_settings(connection, Sql::update_table_settings, relation, settings,
                                   blob_field("", 0), failure) &&
                    write_row(connection, Sql::delete_table_settings, gone, failure));
}

bool store_warning(Connection* connection, std::string_view relation, Failure* failure) noexcept {
  Control control;
  Arena arena;
  ProtectionRow row;
  row.stored.relation = relation;
  row.sealed = true;
  bool there = false;
  if (!look_at_control(connection, &control, failure) ||
      !read_settings(connection, control, &arena, &row, &there, failure)) {
    return false;
  }
  if (!there || !row.sealed) {
    failure->refuse(reasons::protection_modified);
    return false;
  }
  Maybe<int64_t>* warned = &row.stored.settings.warned_ms;
  const int64_t now = now_ms();
  if (warned->known && warned->value <= now && warned->value > now - warned_interval_ms) {
    return true;
  }
  *warned = now;
  return store_table_settings(connection, control, relation, row.stored.settings, failure);
}

// The trigger lets the seal be emptied only beside values that can be, which it may not have.
bool remove_protection(Connection* connection, const Control& control, std::string_view relation,
                       Failure* failure) noexcept {
  StoredProtection gone;
  gone.relation = relation;
  gone.ns = "gone";
  gone.key_columns = "[]";
  gone.key = std::string_view("gone");
  Row row;
  row.kind = "protected gone";
  row.add(text_field(relation));
  return store_table_settings(connection, control, relation, {}, failure) &&
         write_protection(connection, Sql::update_protection, gone, blob_field("", 0), failure) &&
         write_row(connection, Sql::delete_protection, row, failure);
}

bool remove_protections(Connection* connection, const Control& control, const ProtectionRow* rows,
                        std::string_view table, const ProtectionRow* kept,
                        Failure* failure) noexcept {
  for (const ProtectionRow* row = rows; row != nullptr; row = row->next) {
    if (row != kept && same_name(row->stored.relation, table) &&
        !remove_protection(connection, control, row->stored.relation, failure)) {
      return false;
    }
  }
  return true;
}

bool read_column_list(Connection* connection, std::string_view json, const ListRule& rule,
                      Arena* arena, TextList* columns, Failure* failure) noexcept {
  const auto take = [&](const JsonElement& element, std::string_view* name) {
    Taken taken = take_name(element, name);
    for (int i = 0; taken.fault == nullptr && i < columns->count; ++i) {
      taken.fault = same_name(columns->items[i], *name) ? "is a duplicate" : nullptr;
    }
    return taken;
  };
  return read_list(connection, json, rule, take, arena, columns, failure);
}

bool read_stored_columns(Connection* connection, std::string_view json, const ListRule& rule,
                         Arena* arena, TextList* columns, bool* sound, Failure* failure) noexcept {
  Failure fault;
  *sound = read_column_list(connection, json, rule, arena, columns, &fault);
  if (arena->failed()) {
    failure->out_of_memory();
  }
  return !arena->failed();
}

}  // namespace fence
