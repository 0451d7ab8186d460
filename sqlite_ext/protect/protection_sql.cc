// Decides whether a table can be protected, and which triggers that takes.
#include "sqlite_ext/protect/protection_sql.h"

#include <algorithm>

#include "core/base/layer.h"
#include "core/base/name.h"
#include "core/hash/siphash.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

constexpr const char* part_names[] = {"insert", "number",   "replace", "update", "columns",
                                      "move",   "displace", "delete",  "noblob"};

}  // namespace

const char* part_name(ProtectionPart part) noexcept {
  return part_names[static_cast<size_t>(part)];
}

FileIdentity identity_of(const SealKey& seal_key) noexcept {
  SipHash128 hash(seal_key.bytes);
  hash.add_text("file");
  const Seal seal = hash.finish();
  FileIdentity file;
  for (int i = 0; i < 8; ++i) {
    sqlite3_snprintf(3, file.text + 2 * i, "%02x", seal.bytes[i]);
  }
  return file;
}

bool ProtectionSql::make(Connection* connection, const StoredProtection& protection,
                         const TableShape& shape, const FileIdentity& file,
                         KeyFunction key_function, Failure* failure) noexcept {
  protection_ = &protection;
  shape_ = &shape;
  file_ = file.text;
  key_function_ = key_function;
  if (!shape.exists()) {
    fault_ = "it does not exist in database main";
    return true;
  }
  fault_ = shape.kind_fault();
  if (fault_ == nullptr &&
      (!take_columns(connection, failure) || !take_owned_columns(connection, failure))) {
    return false;
  }
  if (fault_ == nullptr) {
    judge_shape();
  }
  for (int i = 0; fault_ == nullptr && i < protection_parts; ++i) {
    make_part(static_cast<ProtectionPart>(i));
  }
  if (arena_.failed()) {
    failure->out_of_memory();
  }
  return !arena_.failed();
}

const char* ProtectionSql::put_words(const char* format, std::string_view name) noexcept {
  const std::string_view shown = shortened_name(name);
  return arena_.adopt(sqlite3_mprintf(format, static_cast<int>(shown.size()), shown.data()));
}

bool ProtectionSql::take_columns(Connection* connection, Failure* failure) noexcept {
  TextList names;
  bool sound = false;
  if (!read_stored_columns(connection, protection_->key_columns, lists::key_columns, &arena_,
                           &names, &sound, failure)) {
    return false;
  }
  sqlite3_str* json = sqlite3_str_new(connection->db);
  for (int64_t i = 0; i < names.count && fault_ == nullptr; ++i) {
    const int column = shape_->find_column(names.items[i]);
    if (column < 0) {
      lost_column_ = names.items[i];
      fault_ = put_words("column %.*s does not exist", names.items[i]);
    } else if (shape_->column(column).generated) {
      fault_ =
          put_words("its key column \"%.*s\" is a generated column", shape_->column(column).name);
    } else {
      char quoted[6 * longest_name + 3];
      TextSink(quoted, sizeof quoted).put_json(shape_->column(column).name);
      sqlite3_str_appendf(json, "%s%s", i == 0 ? "[" : ", ", quoted);
      key_[key_count_++] = column;
    }
  }
  sqlite3_str_appendall(json, key_count_ == 0 ? "[]" : "]");
  key_columns_ = arena_.adopt(sqlite3_str_finish(json));
  return true;
}

bool ProtectionSql::take_owned_columns(Connection* connection, Failure* failure) noexcept {
  const Maybe<std::string_view>& json = protection_->settings.columns;
  TextList names;
  bool sound = true;
  if (json.known && !read_stored_columns(connection, json.value, lists::columns, &arena_, &names,
                                         &sound, failure)) {
    return false;
  }
  owned_ = arena_.make<int>(most_key_columns + static_cast<size_t>(names.count));
  if (owned_ == nullptr) {
    failure->out_of_memory();
    return false;
  }
  owned_count_ = static_cast<int>(std::copy_n(key_, key_count_, owned_) - owned_);
  missing_column_ = sound ? std::string_view() : json.value;
  for (int i = 0; i < names.count && missing_column_.empty(); ++i) {
    const int column = shape_->find_column(names.items[i]);
    if (column < 0 || shape_->column(column).generated) {
      missing_column_ = names.items[i];
    } else if (std::count(key_, key_ + key_count_, column) == 0 && layer(Layer::owned_columns)) {
      owned_[owned_count_++] = column;
    }
  }
  return true;
}

void ProtectionSql::judge_shape() noexcept {
  if (shape_->has_rowid() && shape_->rowid_name() == nullptr) {
    fault_ = "its columns hide all three names of the rowid";
  }
  for (const UniqueIndex* one = shape_->uniques(); one != nullptr && fault_ == nullptr;
       one = one->next) {
    fault_ = looks_for(*one) ? judge_unique(*one) : nullptr;
    blind_unique_ = fault_ == nullptr ? nullptr : one;
  }
}

// Can a row that REPLACE deletes be found by it beforehand?
const char* ProtectionSql::judge_unique(const UniqueIndex& unique) noexcept {
  if (unique.partial) {
    return put_words("its partial unique index \"%.*s\" lets REPLACE delete rows unchecked",
                     unique.name);
  }
  for (const UniqueColumn* one = unique.columns; one != nullptr; one = one->next) {
    if (one->column < 0 || shape_->column(one->column).generated) {
      return put_words("its unique expression index \"%.*s\" lets REPLACE delete rows unchecked",
                       unique.name);
    }
    // REPLACE puts it in the place of a NULL, after the triggers have seen the NULL.
    const TableColumn& column = shape_->column(one->column);
    if (column.not_null && column.fallback != nullptr && !column.fallback_constant) {
      return put_words("its unique column \"%.*s\" is NOT NULL with a non-constant DEFAULT",
                       column.name);
    }
  }
  return nullptr;
}

// Are rows that are equal there of one key? Then whoever may store the row may replace the other.
bool ProtectionSql::holds_key(const UniqueIndex& unique) const noexcept {
  for (int i = 0; i < key_count_; ++i) {
    bool held = false;
    for (const UniqueColumn* one = unique.columns; one != nullptr; one = one->next) {
      held |= one->column == key_[i] && sqlite3_stricmp(one->collation, "BINARY") == 0;
    }
    if (!held) {
      return false;
    }
  }
  return true;
}

bool ProtectionSql::rowid_is_key() const noexcept {
  return key_count_ == 0 || (key_count_ == 1 && key_[0] == shape_->rowid_column());
}

bool ProtectionSql::numbers_key() const noexcept {
  for (int i = 0; i < key_count_; ++i) {
    if (key_[i] == shape_->rowid_column()) {
      return true;
    }
  }
  return false;
}

bool ProtectionSql::looks_for_rowid() const noexcept {
  return shape_->has_rowid() && (!rowid_is_key() || protection_->settings.is_shared()) &&
         layer(Layer::victim_check);
}

// In a shared table, a write without the key could replace another row of that key.
bool ProtectionSql::looks_for(const UniqueIndex& unique) const noexcept {
  return (!holds_key(unique) || protection_->settings.is_shared()) && layer(Layer::victim_check);
}

bool ProtectionSql::has_victims() const noexcept {
  bool has = looks_for_rowid();
  for (const UniqueIndex* one = shape_->uniques(); one != nullptr; one = one->next) {
    has |= looks_for(*one);
  }
  return has;
}

bool ProtectionSql::is_unique_and_unlisted(std::string_view column, bool locates) const noexcept {
  const int named = shape_->find_assigned(column);
  const auto fits = [&](int number) {
    return (column.empty() || number == named) &&
           std::count(owned_, owned_ + owned_count_, number) == 0;
  };
  bool found = shape_->has_rowid() && fits(shape_->rowid_column());
  for (const UniqueIndex* one = shape_->uniques(); one != nullptr; one = one->next) {
    const bool counts = !locates || (one->primary && !shape_->has_rowid());
    for (const UniqueColumn* at = counts ? one->columns : nullptr; at != nullptr; at = at->next) {
      found |= fits(at->column);
    }
  }
  return found && protection_->settings.columns.known;
}

bool ProtectionSql::is_unique_with_others(std::string_view column) const noexcept {
  const int named = shape_->find_assigned(column);
  for (const UniqueIndex* one = shape_->uniques(); one != nullptr; one = one->next) {
    const bool counts = looks_for(*one) && one->columns->next != nullptr;
    for (const UniqueColumn* at = counts ? one->columns : nullptr; at != nullptr; at = at->next) {
      if (column.empty() || at->column == named) {
        return true;
      }
    }
  }
  return false;
}

bool ProtectionSql::needs(ProtectionPart part) const noexcept {
  switch (part) {
    case ProtectionPart::replace:
    case ProtectionPart::displace:
      return has_victims();
    case ProtectionPart::number:
      return numbers_key() || looks_for_rowid();
    case ProtectionPart::columns:
      return protection_->settings.columns.known && missing_column_.empty() && owned_count_ > 0;
    case ProtectionPart::move:
      return key_count_ > 0 && layer(Layer::moved_row);
    case ProtectionPart::noblob:
      return shape_->has_rowid() && layer(Layer::blob_index);
    default:
      return true;
  }
}

}  // namespace fence
