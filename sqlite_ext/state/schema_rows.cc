#include "sqlite_ext/state/schema_rows.h"

#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/own_rows.h"

namespace fence {

namespace {

constexpr const char* protected_and_parts =
    "SELECT type, name, tbl_name, coalesce(sql, '') FROM main.sqlite_schema"
    " WHERE substr(name, 1, 8) = %.*Q COLLATE NOCASE OR (type IN ('table', 'view')"
    " AND name COLLATE NOCASE IN (SELECT relation FROM main.fence_protected_v1))";

// Of a name in either case: FNV-1a.
uint64_t hash_of(std::string_view name) noexcept {
  uint64_t hash = 0xcbf29ce484222325U;
  for (const char c : name) {
    const bool upper = c >= 'A' && c <= 'Z';
    hash = (hash ^ static_cast<unsigned char>(upper ? c + ('a' - 'A') : c)) * 0x100000001b3U;
  }
  return hash;
}

bool is_table(const SchemaObject& row) noexcept {
  return row.type == "table" || row.type == "view";
}

}  // namespace

bool same_name(std::string_view left, std::string_view right) noexcept {
  return left.size() == right.size() &&
         (left.empty() ||
          sqlite3_strnicmp(left.data(), right.data(), static_cast<int>(left.size())) == 0);
}

bool SchemaRows::read(Connection* connection, Failure* failure) noexcept {
  OwnRows rows(connection);
  if (!rows.start(protected_and_parts, "fence_p_", failure)) {
    return false;
  }
  while (rows.step(failure)) {
    std::string_view copies[4];
    for (int i = 0; i < 4; ++i) {
      const std::string_view text = rows.text(i);
      const char* copy = arena_.copy(text);
      copies[i] = {copy, copy == nullptr ? 0 : text.size()};
    }
    if (!add({nullptr, copies[0], copies[1], copies[2], copies[3]})) {
      failure->out_of_memory();
      return false;
    }
  }
  return !failure->failed();
}

bool SchemaRows::add(const SchemaObject& row) noexcept {
  auto* added = arena_.make<SchemaObject>();
  if ((size_ == bucket_count_ && !grow()) || arena_.failed()) {
    return false;
  }
  SchemaObject** bucket = &buckets_[hash_of(row.name) & (bucket_count_ - 1)];
  *added = row;
  added->next = *bucket;
  *bucket = added;
  ++size_;
  return true;
}

bool SchemaRows::grow() noexcept {
  const size_t count = bucket_count_ == 0 ? 64 : 2 * bucket_count_;
  auto** grown = arena_.make<SchemaObject*>(count);
  if (grown == nullptr) {
    return false;
  }
  for (size_t i = 0; i < bucket_count_; ++i) {
    for (SchemaObject* row = buckets_[i]; row != nullptr;) {
      SchemaObject* next = row->next;
      SchemaObject** bucket = &grown[hash_of(row->name) & (count - 1)];
      row->next = *bucket;
      *bucket = row;
      row = next;
    }
  }
  buckets_ = grown;
  bucket_count_ = count;
  return true;
}

const SchemaObject* SchemaRows::find(std::string_view name, bool tables) const noexcept {
  SchemaObject* row = size_ == 0 ? nullptr : buckets_[hash_of(name) & (bucket_count_ - 1)];
  for (; row != nullptr; row = row->next) {
    if (is_table(*row) == tables && same_name(row->name, name)) {
      return row;
    }
  }
  return nullptr;
}

}  // namespace fence
