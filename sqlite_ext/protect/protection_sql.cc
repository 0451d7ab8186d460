// Decides whether a table can be protected, and which triggers that takes.
#include "sqlite_ext/protect/protection_sql.h"

#include <algorithm>

#include "core/base/layer.h"
#include "core/base/name.h"
#include "core/hash/siphash.h"

namespace fence {

namespace {

constexpr const char* part_names[] = {"insert", "number",   "replace", "update", "columns",
                                      "move",   "displace", "delete",  "noblob"};

}  // namespace

const char* part_name(ProtectionPart part) { return part_names[static_cast<size_t>(part)]; }

char* print_part_name(std::string_view table, ProtectionPart part) {
  return sqlite3_mprintf("%s%.*s_%s", protection_prefix, static_cast<int>(table.size()),
                         table.data(), part_name(part));
}

FileIdentity identity_of(const SealKey& seal_key) {
  SipHash128 hash(seal_key.bytes);
  hash.add_text("file");
  const Seal seal = hash.finish();
  FileIdentity file;
  for (int i = 0; i < 8; ++i) {
    sqlite3_snprintf(3, file.text + 2 * i, "%02x", seal.bytes[i]);
  }
  return file;
}

void ProtectionSql::make(Call& call, const StoredProtection& protection, const TableShape& shape,
                         const FileIdentity& file, KeyFunction key_function) {
  protection_ = &protection;
  shape_ = &shape;
  file_ = file.text;
  key_function_ = key_function;
  fault_ = shape.exists() ? shape.kind_fault() : "it does not exist in database main";
  if (fault_ == nullptr && call.ok()) {
    take_columns(call);
    take_owned_columns(call);
  }
  if (fault_ == nullptr && call.ok()) {
    judge_shape();
  }
  for (int i = 0; i < protection_parts && fault_ == nullptr && call.ok(); ++i) {
    make_part(static_cast<ProtectionPart>(i));
  }
  call.require_memory(!arena_.failed());
  fault_ = call.ok() ? fault_ : "";
}

const char* ProtectionSql::put_words(const char* format, std::string_view name) {
  const std::string_view shown = shortened_name(name);
  return arena_.adopt(sqlite3_mprintf(format, static_cast<int>(shown.size()), shown.data()));
}

void ProtectionSql::take_columns(Call& call) {
  const ColumnNames names = read_stored_columns(call, protection_->key_columns, lists::key_columns)
                                .value_or(ColumnNames());
  sqlite3_str* json = sqlite3_str_new(call.db());
  for (size_t i = 0; i < names.size() && fault_ == nullptr; ++i) {
    const int column = shape_->find_column(names[i]);
    if (column < 0) {
      lost_column_ = names[i];
      fault_ = put_words("column %.*s does not exist", names[i]);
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
  call.require_memory(!arena_.failed());
}

void ProtectionSql::take_owned_columns(Call& call) {
  if (!call.ok()) {
    return;
  }
  ColumnNames names;
  if (const Maybe<std::string_view> json = protection_->settings.columns; json.known) {
    const std::optional<ColumnNames> listed = read_stored_columns(call, json.value, lists::columns);
    names = listed.value_or(names);
    missing_column_ = listed ? std::string_view() : json.value;
  }
  owned_ = arena_.make<int>(most_key_columns + names.size());
  if (owned_ == nullptr) {
    return call.require_memory(false);
  }
  std::ranges::copy(key(), owned_);
  owned_count_ = key_count_;
  for (size_t i = 0; i < names.size() && missing_column_.empty(); ++i) {
    const int column = shape_->find_column(names[i]);
    if (column < 0 || shape_->column(column).generated) {
      missing_column_ = names[i];
    } else if (std::ranges::count(key(), column) == 0 && layer(Layer::owned_columns)) {
      owned_[owned_count_++] = column;
    }
  }
}

void ProtectionSql::judge_shape() {
  if (shape_->has_rowid() && shape_->rowid_name() == nullptr) {
    fault_ = "its columns hide all three names of the rowid";
  }
  for (const UniqueIndex* one = shape_->uniques(); one != nullptr && fault_ == nullptr;
       one = one->next) {
    fault_ = looks_for(*one) ? judge_unique(*one) : nullptr;
    blind_unique_ = fault_ == nullptr ? nullptr : one;
  }
}

// Says why a row that REPLACE deletes cannot be found by this index beforehand, or returns null.
const char* ProtectionSql::judge_unique(const UniqueIndex& unique) {
  if (unique.partial) {
    return put_words("its partial unique index \"%.*s\" lets REPLACE delete rows unchecked",
                     unique.name);
  }
  for (const UniqueColumn* one = unique.columns; one != nullptr; one = one->next) {
    if (one->column < 0 || shape_->column(one->column).generated) {
      return put_words("its unique expression index \"%.*s\" lets REPLACE delete rows unchecked",
                       unique.name);
    }
    // REPLACE puts the DEFAULT in the place of a NULL, after the triggers have seen the NULL.
    const TableColumn& column = shape_->column(one->column);
    if (column.not_null && column.fallback != nullptr && !column.fallback_constant) {
      return put_words("its unique column \"%.*s\" is NOT NULL with a non-constant DEFAULT",
                       column.name);
    }
  }
  return nullptr;
}

// Are rows that are equal there of one key? Then whoever may store the row may replace the other.
bool ProtectionSql::holds_key(const UniqueIndex& unique) const {
  return std::ranges::all_of(key(), [&](int column) {
    bool held = false;
    for (const UniqueColumn* one = unique.columns; one != nullptr; one = one->next) {
      held |= one->column == column && sqlite3_stricmp(one->collation, "BINARY") == 0;
    }
    return held;
  });
}

bool ProtectionSql::numbers_key() const {
  return std::ranges::count(key(), shape_->rowid_column()) > 0;
}

bool ProtectionSql::looks_for_rowid() const {
  const bool rowid_is_key = key_count_ == 0 || (key_count_ == 1 && numbers_key());
  return shape_->has_rowid() && (!rowid_is_key || protection_->settings.is_shared()) &&
         layer(Layer::victim_check);
}

// In a shared table, a write without the key could replace another row of that key.
bool ProtectionSql::looks_for(const UniqueIndex& unique) const {
  return (!holds_key(unique) || protection_->settings.is_shared()) && layer(Layer::victim_check);
}

bool ProtectionSql::has_victims() const {
  bool has = looks_for_rowid();
  for (const UniqueIndex* one = shape_->uniques(); one != nullptr; one = one->next) {
    has |= looks_for(*one);
  }
  return has;
}

bool ProtectionSql::is_unique_and_unlisted(std::string_view column, bool locates) const {
  const int named = shape_->find_assigned(column);
  const auto fits = [&](int number) {
    return (column.empty() || number == named) && std::ranges::count(owned(), number) == 0;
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

bool ProtectionSql::is_unique_with_others(std::string_view column) const {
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

bool ProtectionSql::needs(ProtectionPart part) const {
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
