#include "sqlite_ext/protect/attached_copies.h"

#include <cstring>

#include "sqlite_ext/engine/query.h"

namespace fence {

namespace {

// What cannot be read is no fenced file, or one to which nothing can be written now. But an
// interrupt or a lack of memory says nothing about the file.
bool has_seal_key(Call& call, const char* schema, const SealKey& seal_key) {
  Attempt attempt(call);
  OneOffQuery row(attempt, "SELECT seal_key FROM \"%.*w\".fence_control_v1", schema);
  const bool has = row.next() && row.blob(0) == Field(seal_key).bytes;
  if (const int rc = attempt.failure().rc(); rc == SQLITE_NOMEM || rc == SQLITE_INTERRUPT) {
    call.adopt(attempt);
  }
  return has;
}

}  // namespace

bool AttachedCopies::is_written_copy(Call& call, const char* name, const SealKey& seal_key) {
  if (sqlite3_txn_state(call.db(), name) != SQLITE_TXN_WRITE) {
    return false;
  }
  for (const Schema* one = judged_; one != nullptr; one = one->next) {
    if (std::strcmp(one->name, name) == 0) {
      return one->is_copy;
    }
  }
  auto* schema = arena_.make<Schema>();
  const char* kept_name = arena_.copy(name);
  call.require_memory(schema != nullptr && kept_name != nullptr);
  const bool is_copy = call.ok() && has_seal_key(call, kept_name, seal_key);
  if (call.ok()) {
    *schema = {judged_, kept_name, is_copy};
    judged_ = schema;
  }
  return is_copy;
}

bool AttachedCopies::any_written(Call& call, const SealKey& seal_key) {
  bool found = false;
  if (can_name_schemas()) {
    for (int i = first_attached; call.ok(); ++i) {
      const char* name = sqlite3_db_name(call.db(), i);
      if (name == nullptr) {
        break;
      }
      found |= is_written_copy(call, name, seal_key);
    }
    return found;
  }
  for (PlainQuery schemas(call, Sql::database_list); schemas.next();) {
    std::string_view name;  // SQLite puts a NUL behind it.
    if (schemas.integer(0) >= first_attached && read_column(schemas, 1, name)) {
      found |= is_written_copy(call, name.data(), seal_key);
    }
  }
  return found;
}

void AttachedCopies::forget() {
  judged_ = nullptr;
  arena_.clear();
}

}  // namespace fence
