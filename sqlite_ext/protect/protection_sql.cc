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

constexpr const char* unasked = "ZF020 guard_broken: the check of Fence was not made";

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

void ProtectionSql::put_key(sqlite3_str* sql, const char* row) const noexcept {
  if (key_count_ == 0) {
    const std::string_view key = protection_->key.value;
    sqlite3_str_appendf(sql, "%.*Q", static_cast<int>(key.size()), key.data());
    return;
  }
  const char* function = key_function_ == KeyFunction::raising ? "fence_key(" : "fence_row_key_v1(";
  const char* before = key_count_ == 1 ? "" : function;
  for (int i = 0; i < key_count_; ++i) {
    sqlite3_str_appendf(sql, "%s%s.\"%w\"", before, row, shape_->column(key_[i]).name);
    before = ", ";
  }
  sqlite3_str_appendall(sql, key_count_ == 1 ? "" : ")");
}

// An authorizer may have SQLite put NULL in the place of a function.
void ProtectionSql::put_check(sqlite3_str* sql, const char* row, const char* rowid,
                              bool is_open_insert) const noexcept {
  const std::string_view ns = protection_->ns;
  sqlite3_str_appendf(sql, " SELECT CASE WHEN fence_check_v1(%Q, %.*Q, ", shape_->name(),
                      static_cast<int>(ns.size()), ns.data());
  put_key(sql, row);
  sqlite3_str_appendf(sql, ", '%s'", file_);
  if (rowid != nullptr) {
    sqlite3_str_appendf(sql, ", %s.%s", row, rowid);
  }
  if (is_open_insert) {
    sqlite3_str_appendall(sql, rowid == nullptr ? ", NULL, 'insert'" : ", 'insert'");
  }
  sqlite3_str_appendf(sql, ") IS NOT 1 THEN RAISE(ABORT, %Q) END", unasked);
}

// NEW has -1 as long as a row has no number, so a row that has it could not be told from that.
void ProtectionSql::put_victims(sqlite3_str* sql, bool of_update) const noexcept {
  if (looks_for_rowid()) {
    const char* rowid = shape_->rowid_name();
    put_check(sql, "v", nullptr);
    sqlite3_str_appendf(sql, " FROM \"%w\" AS v WHERE v.%s = NEW.%s", shape_->name(), rowid, rowid);
    if (of_update) {
      put_other_row(sql);
    } else {
      sqlite3_str_appendf(sql, " AND NEW.%s <> -1", rowid);
    }
    sqlite3_str_appendall(sql, ";");
  }
  for (const UniqueIndex* one = shape_->uniques(); one != nullptr; one = one->next) {
    if (looks_for(*one)) {
      put_unique(sql, *one);
      if (of_update) {
        put_other_row(sql);
      }
      sqlite3_str_appendall(sql, ";");
    }
  }
}

void ProtectionSql::put_unique(sqlite3_str* sql, const UniqueIndex& unique) const noexcept {
  put_check(sql, "v", nullptr);
  sqlite3_str_appendf(sql, " FROM \"%w\" AS v", shape_->name());
  const char* before = " WHERE";
  for (const UniqueColumn* one = unique.columns; one != nullptr; one = one->next) {
    const TableColumn& column = shape_->column(one->column);
    sqlite3_str_appendf(sql, "%s v.\"%w\" COLLATE \"%w\" = ", before, column.name, one->collation);
    const bool filled = column.not_null && column.fallback != nullptr;
    sqlite3_str_appendf(sql, filled ? "ifnull(NEW.\"%w\", %s)" : "NEW.\"%w\"", column.name,
                        column.fallback);
    before = " AND";
  }
}

void ProtectionSql::put_other_row(sqlite3_str* sql) const noexcept {
  if (shape_->has_rowid()) {
    sqlite3_str_appendf(sql, " AND v.%s <> OLD.%s", shape_->rowid_name(), shape_->rowid_name());
    return;
  }
  const char* before = " AND NOT (";
  for (const UniqueIndex* one = shape_->uniques(); one != nullptr; one = one->next) {
    for (const UniqueColumn* at = one->primary ? one->columns : nullptr; at != nullptr;
         at = at->next) {
      const char* name = shape_->column(at->column).name;
      sqlite3_str_appendf(sql, "%sv.\"%w\" COLLATE \"%w\" IS OLD.\"%w\"", before, name,
                          at->collation, name);
      before = " AND ";
    }
  }
  sqlite3_str_appendall(sql, ")");
}

void ProtectionSql::put_column(sqlite3_str* sql, int column, const char** comma) const noexcept {
  sqlite3_str_appendf(sql, "%s\"%w\"", *comma, shape_->column(column).name);
  *comma = ", ";
  if (column == shape_->rowid_column()) {
    put_rowid_names(sql, comma);
  }
}

// SQLite compares the names that an UPDATE sets, and the rowid has several.
void ProtectionSql::put_rowid_names(sqlite3_str* sql, const char** comma) const noexcept {
  for (const char* name : rowid_names) {
    if (shape_->find_column(name) < 0) {
      sqlite3_str_appendf(sql, "%s%s", *comma, name);
      *comma = ", ";
    }
  }
}

// Of the first `count` of owned_.
void ProtectionSql::put_columns(sqlite3_str* sql, int count) const noexcept {
  const char* comma = " ";
  for (int i = 0; i < count; ++i) {
    put_column(sql, owned_[i], &comma);
  }
}

// A chain of ORs would exceed SQLite's limit on the depth of expressions in a wide table.
void ProtectionSql::put_changed(sqlite3_str* sql, int count) const noexcept {
  sqlite3_str_appendall(sql, " WHEN CASE");
  for (int i = 0; i < count; ++i) {
    const char* name = shape_->column(owned_[i]).name;
    sqlite3_str_appendf(sql, " WHEN fence_same_v1(OLD.\"%w\", NEW.\"%w\") IS NOT 1 THEN 1", name,
                        name);
  }
  sqlite3_str_appendall(sql, " END");
}

void ProtectionSql::put_unique_columns(sqlite3_str* sql) const noexcept {
  const char* comma = " ";
  if (looks_for_rowid() && shape_->rowid_column() >= 0) {
    put_column(sql, shape_->rowid_column(), &comma);
  } else if (looks_for_rowid()) {
    put_rowid_names(sql, &comma);
  }
  for (const UniqueIndex* one = shape_->uniques(); one != nullptr; one = one->next) {
    for (const UniqueColumn* at = looks_for(*one) ? one->columns : nullptr; at != nullptr;
         at = at->next) {
      put_column(sql, at->column, &comma);
    }
  }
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

// UPDATE OF keeps the expensive lookups out of updates that can neither move nor displace a row.
void ProtectionSql::put_event(sqlite3_str* sql, ProtectionPart part) const noexcept {
  constexpr const char* events[] = {"BEFORE INSERT",    "AFTER INSERT",     "BEFORE INSERT",
                                    "BEFORE UPDATE",    "BEFORE UPDATE OF", "BEFORE UPDATE OF",
                                    "BEFORE UPDATE OF", "BEFORE DELETE"};
  sqlite3_str_appendf(sql, " %s", events[index(part)]);
  if (part == ProtectionPart::columns || part == ProtectionPart::move) {
    put_columns(sql, part == ProtectionPart::move ? key_count_ : owned_count_);
  } else if (part == ProtectionPart::displace) {
    put_unique_columns(sql);
  }
  sqlite3_str_appendf(sql, " ON \"%w\"", shape_->name());
}

// With columns, the trigger for all updates still fires, and asks whether it can leave the check to
// the trigger for columns. Otherwise nothing would notice a renamed column or a new unique index.
void ProtectionSql::put_condition(sqlite3_str* sql, ProtectionPart part) const noexcept {
  const bool has_columns = protection_->settings.columns.known;
  // A row that SQLite numbers has -1 before it comes.
  if (part == ProtectionPart::insert && numbers_key()) {
    sqlite3_str_appendf(sql, " WHEN NEW.%s <> -1", shape_->rowid_name());
  } else if (part == ProtectionPart::number && !numbers_key()) {
    sqlite3_str_appendf(sql, " WHEN NEW.%s = -1", shape_->rowid_name());
  } else if (part == ProtectionPart::update && has_columns) {
    sqlite3_str_appendf(sql, " WHEN fence_columns_v1(%Q, '%s') IS NOT 1", shape_->name(), file_);
  } else if (part == ProtectionPart::columns || (part == ProtectionPart::move && has_columns)) {
    put_changed(sql, part == ProtectionPart::move ? key_count_ : owned_count_);
  }
}

void ProtectionSql::put_trigger(sqlite3_str* sql, ProtectionPart part) const noexcept {
  put_event(sql, part);
  put_condition(sql, part);
  sqlite3_str_appendall(sql, " BEGIN");
  if (part == ProtectionPart::replace || part == ProtectionPart::displace) {
    put_victims(sql, part == ProtectionPart::displace);
  } else {
    const bool comes = part == ProtectionPart::insert || part == ProtectionPart::number;
    const bool numbered = part == ProtectionPart::number && looks_for_rowid();
    put_check(sql, comes || part == ProtectionPart::move ? "NEW" : "OLD",
              numbered ? shape_->rowid_name() : nullptr,
              comes && protection_->settings.inserts == Inserts::anyone);
    sqlite3_str_appendall(sql, ";");
  }
  sqlite3_str_appendall(sql, " END");
}

void ProtectionSql::make_part(ProtectionPart part) noexcept {
  const char* name =
      arena_.adopt(sqlite3_mprintf("%s%s_%s", protection_prefix, shape_->name(), part_name(part)));
  name_[index(part)] = name;
  if (name == nullptr || !needs(part)) {
    return;
  }
  const bool is_index = part == ProtectionPart::noblob;
  sqlite3_str* rest = sqlite3_str_new(nullptr);
  if (is_index) {
    sqlite3_str_appendf(rest, " ON \"%w\"(1+0) WHERE 0", shape_->name());
  } else {
    put_trigger(rest, part);
  }
  const char* text = arena_.adopt(sqlite3_str_finish(rest));
  const char* kind = is_index ? "INDEX" : "TRIGGER";
  if (text != nullptr) {
    stored_[index(part)] = arena_.adopt(sqlite3_mprintf("CREATE %s \"%w\"%s", kind, name, text));
    made_[index(part)] = arena_.adopt(sqlite3_mprintf("CREATE %s main.\"%w\"%s", kind, name, text));
  }
}

}  // namespace fence
