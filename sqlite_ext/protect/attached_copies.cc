// Finds the copies of main's file that are attached beside it and that the transaction writes.
#include <cstring>

#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/own_rows.h"
#include "sqlite_ext/protect/protected_tables.h"

namespace fence {

namespace {

// The first SQLite that can name its schemas without a statement.
constexpr int names_schemas = 3039000;
constexpr int first_attached = 2;  // 0 is main, 1 is temp

}  // namespace

// What cannot be read is no fenced file, or one to which nothing can be written now.
bool AttachedCopies::is_copy(Connection* connection, const char* schema,
                             const SealKey& seal_key) noexcept {
  OwnRows rows(connection);
  Failure unread;
  return rows.start("SELECT seal_key FROM \"%.*w\".fence_control_v1", schema, &unread) &&
         rows.step(&unread) &&
         rows.blob(0) ==
             std::string_view(reinterpret_cast<const char*>(seal_key.bytes), sizeof seal_key.bytes);
}

bool AttachedCopies::judge(Connection* connection, const char* schema, const SealKey& seal_key,
                           bool* copy, Failure* failure) noexcept {
  if (sqlite3_txn_state(connection->db, schema) != SQLITE_TXN_WRITE) {
    return true;
  }
  for (const Name* one = judged_; one != nullptr; one = one->next) {
    if (std::strcmp(one->text, schema) == 0) {
      *copy |= one->copy;
      return true;
    }
  }
  auto* name = arena_.make<Name>();
  const char* text = arena_.copy(schema);
  if (arena_.failed()) {
    failure->out_of_memory();
    return false;
  }
  *name = {judged_, text, is_copy(connection, text, seal_key)};
  judged_ = name;
  *copy |= name->copy;
  return true;
}

bool AttachedCopies::find_written(Connection* connection, const SealKey& seal_key, bool* found,
                                  Failure* failure) noexcept {
  *found = false;
  if (sqlite3_libversion_number() >= names_schemas) {
    const char* schema = nullptr;
    for (int i = first_attached; (schema = sqlite3_db_name(connection->db, i)) != nullptr; ++i) {
      if (!judge(connection, schema, seal_key, found, failure)) {
        return false;
      }
    }
    return true;
  }
  Use use(connection, Sql::database_list);
  while (use.step()) {
    std::string_view schema;
    if (sqlite3_column_int(use.get(), 0) < first_attached || !read_text(use.get(), 1, &schema)) {
      continue;
    }
    char* text = sqlite3_mprintf("%.*s", static_cast<int>(schema.size()), schema.data());
    const bool judged = text != nullptr && judge(connection, text, seal_key, found, failure);
    sqlite3_free(text);
    if (!judged) {
      failure->out_of_memory();
      return false;
    }
  }
  if (use.rc() != SQLITE_OK) {
    failure->pass_on(connection->db, use.rc());
  }
  return use.rc() == SQLITE_OK;
}

bool AttachedCopies::none_attached(sqlite3* db) noexcept {
  return sqlite3_libversion_number() >= names_schemas &&
         sqlite3_db_name(db, first_attached) == nullptr;
}

void AttachedCopies::forget() noexcept {
  judged_ = nullptr;
  arena_.clear();
}

}  // namespace fence
