#include "sqlite_ext/state/protection_store.h"

#include "core/base/layer.h"
#include "core/base/name.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/state/schema_rows.h"

namespace fence {

namespace {

const Reason old_format = {Code::configuration,
                           "file has Fence format %n, which does not support protected tables",
                           "run SELECT fence_install() to upgrade the file"};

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

bool check_protects(const Control& control, Failure* failure) noexcept {
  if (control.format >= protected_format) {
    return true;
  }
  failure->refuse(old_format, control.format);
  return false;
}

bool read_protections(Connection* connection, const Control& control, Arena* arena,
                      ProtectionRow** rows, Failure* failure) noexcept {
  ProtectionRow** end = rows;
  *end = nullptr;
  if (control.format < protected_format) {
    return true;
  }
  Use use(connection, Sql::protections);
  while (use.step()) {
    auto* row = arena->make<ProtectionRow>();
    if (row != nullptr) {
      take_row(use.get(), control.seal_key, arena, row);
      *end = row;
      end = &row->next;
    }
    if (arena->failed()) {
      failure->out_of_memory();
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

bool store_protection(Connection* connection, const SealKey& seal_key,
                      const StoredProtection& protection, bool there, Failure* failure) noexcept {
  const Seal seal = seal_protection(seal_key, protection);
  return write_protection(connection, there ? Sql::update_protection : Sql::insert_protection,
                          protection, blob_field(seal.bytes, sizeof seal.bytes), failure);
}

// The trigger lets the seal be emptied only beside values that can be, which it may not have.
bool remove_protection(Connection* connection, std::string_view relation,
                       Failure* failure) noexcept {
  StoredProtection gone;
  gone.relation = relation;
  gone.ns = "gone";
  gone.key_columns = "[]";
  gone.key = std::string_view("gone");
  Row row;
  row.kind = "protected gone";
  row.add(text_field(relation));
  return write_protection(connection, Sql::update_protection, gone, blob_field("", 0), failure) &&
         write_row(connection, Sql::delete_protection, row, failure);
}

bool remove_protections(Connection* connection, const ProtectionRow* rows, std::string_view table,
                        const ProtectionRow* kept, Failure* failure) noexcept {
  for (const ProtectionRow* row = rows; row != nullptr; row = row->next) {
    if (row != kept && same_name(row->stored.relation, table) &&
        !remove_protection(connection, row->stored.relation, failure)) {
      return false;
    }
  }
  return true;
}

bool read_key_columns(Connection* connection, std::string_view json, Arena* arena,
                      TextList* columns, Failure* failure) noexcept {
  const auto take = [&](const JsonElement& element, std::string_view* name) {
    Taken taken = take_name(element, name);
    for (int i = 0; taken.fault == nullptr && i < columns->count; ++i) {
      taken.fault = same_name(columns->items[i], *name) ? "is a duplicate" : nullptr;
    }
    return taken;
  };
  return read_list(connection, json, lists::key_columns, take, arena, columns, failure);
}

bool read_stored_columns(Connection* connection, std::string_view json, Arena* arena,
                         TextList* columns, bool* sound, Failure* failure) noexcept {
  Failure fault;
  *sound = read_key_columns(connection, json, arena, columns, &fault);
  if (arena->failed()) {
    failure->out_of_memory();
  }
  return !arena->failed();
}

}  // namespace fence
