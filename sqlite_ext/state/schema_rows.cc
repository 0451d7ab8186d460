#include "sqlite_ext/state/schema_rows.h"

#include "sqlite_ext/engine/query.h"

namespace fence {

namespace {

constexpr const char* protected_and_parts =
    "SELECT type, name, tbl_name, coalesce(sql, '') FROM main.sqlite_schema"
    " WHERE substr(name, 1, 8) = %.*Q COLLATE NOCASE OR (type IN ('table', 'view')"
    " AND name COLLATE NOCASE IN (SELECT relation FROM main.fence_protected_v1))";

// This is FNV-1a of the name in lower case.
uint64_t hash_of(std::string_view name) {
  uint64_t hash = 0xcbf29ce484222325U;
  for (const char c : name) {
    const bool upper = c >= 'A' && c <= 'Z';
    hash = (hash ^ static_cast<unsigned char>(upper ? c + ('a' - 'A') : c)) * 0x100000001b3U;
  }
  return hash;
}

bool is_table(const SchemaObject& object) {
  return object.type == "table" || object.type == "view";
}

}  // namespace

bool same_name(std::string_view left, std::string_view right) {
  return left.size() == right.size() &&
         (left.empty() ||
          sqlite3_strnicmp(left.data(), right.data(), static_cast<int>(left.size())) == 0);
}

void SchemaRows::read(Call& call) {
  OneOffQuery rows(call, protected_and_parts, "fence_p_");
  while (rows.next()) {
    add({.type = copy(rows.text(0)),
         .name = copy(rows.text(1)),
         .table = copy(rows.text(2)),
         .sql = copy(rows.text(3))});
    call.require_memory(!arena_.failed());
  }
}

const SchemaObject* SchemaRows::find(std::string_view name, bool tables) const {
  const SchemaObject* object = size_ == 0 ? nullptr : bucket_of(name);
  for (; object != nullptr; object = object->next) {
    if (is_table(*object) == tables && same_name(object->name, name)) {
      return object;
    }
  }
  return nullptr;
}

std::string_view SchemaRows::copy(std::string_view text) {
  const char* made = arena_.copy(text);
  return {made, made == nullptr ? 0 : text.size()};
}

void SchemaRows::add(const SchemaObject& object) {
  auto* added = arena_.make<SchemaObject>();
  if (size_ == buckets_.size()) {
    grow();
  }
  if (!arena_.failed()) {
    *added = object;
    link(added);
    ++size_;
  }
}

void SchemaRows::grow() {
  const size_t count = buckets_.empty() ? 64 : 2 * buckets_.size();
  auto** grown = arena_.make<SchemaObject*>(count);
  if (grown == nullptr) {
    return;
  }
  for (SchemaObject* object : std::exchange(buckets_, std::span(grown, count))) {
    while (object != nullptr) {
      link(std::exchange(object, object->next));
    }
  }
}

void SchemaRows::link(SchemaObject* object) {
  object->next = std::exchange(bucket_of(object->name), object);
}

SchemaObject*& SchemaRows::bucket_of(std::string_view name) const {
  return buckets_[hash_of(name) & (buckets_.size() - 1)];
}

}  // namespace fence
