// The text of a protected table's triggers. protection_sql.cc decides which ones the table needs.
#include "sqlite_ext/protect/protection_sql.h"

namespace fence {

namespace {

constexpr const char* unasked = "ZF020 guard_broken: the check of Fence was not made";

}  // namespace

void ProtectionSql::put_key(sqlite3_str* sql, const char* row) const {
  if (key_count_ == 0) {
    const std::string_view key = protection_->key.value;
    sqlite3_str_appendf(sql, "%.*Q", static_cast<int>(key.size()), key.data());
    return;
  }
  const char* function = key_function_ == KeyFunction::raising ? "fence_key(" : "fence_row_key_v1(";
  const char* before = key_count_ == 1 ? "" : function;
  for (const int column : key()) {
    sqlite3_str_appendf(sql, "%s%s.\"%w\"", before, row, shape_->column(column).name);
    before = ", ";
  }
  sqlite3_str_appendall(sql, key_count_ == 1 ? "" : ")");
}

// An authorizer may have SQLite put NULL in the place of a function.
void ProtectionSql::put_check(sqlite3_str* sql, const char* row, const char* rowid,
                              bool is_open_insert) const {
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
void ProtectionSql::put_victims(sqlite3_str* sql, bool of_update) const {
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

void ProtectionSql::put_unique(sqlite3_str* sql, const UniqueIndex& unique) const {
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

void ProtectionSql::put_other_row(sqlite3_str* sql) const {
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

void ProtectionSql::put_column(sqlite3_str* sql, int column, const char** comma) const {
  sqlite3_str_appendf(sql, "%s\"%w\"", *comma, shape_->column(column).name);
  *comma = ", ";
  if (column == shape_->rowid_column()) {
    put_rowid_names(sql, comma);
  }
}

// SQLite compares the names that an UPDATE sets, and the rowid has several.
void ProtectionSql::put_rowid_names(sqlite3_str* sql, const char** comma) const {
  for (const char* name : rowid_names) {
    if (shape_->find_column(name) < 0) {
      sqlite3_str_appendf(sql, "%s%s", *comma, name);
      *comma = ", ";
    }
  }
}

// A chain of ORs would exceed SQLite's limit on the depth of expressions in a wide table.
void ProtectionSql::put_changed(sqlite3_str* sql, std::span<const int> columns) const {
  sqlite3_str_appendall(sql, " WHEN CASE");
  for (const int column : columns) {
    const char* name = shape_->column(column).name;
    sqlite3_str_appendf(sql, " WHEN fence_same_v1(OLD.\"%w\", NEW.\"%w\") IS NOT 1 THEN 1", name,
                        name);
  }
  sqlite3_str_appendall(sql, " END");
}

void ProtectionSql::put_unique_columns(sqlite3_str* sql) const {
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

// UPDATE OF keeps the expensive lookups out of updates that can neither move nor displace a row.
void ProtectionSql::put_event(sqlite3_str* sql, ProtectionPart part) const {
  constexpr const char* events[] = {"BEFORE INSERT",    "AFTER INSERT",     "BEFORE INSERT",
                                    "BEFORE UPDATE",    "BEFORE UPDATE OF", "BEFORE UPDATE OF",
                                    "BEFORE UPDATE OF", "BEFORE DELETE"};
  sqlite3_str_appendf(sql, " %s", events[index(part)]);
  if (part == ProtectionPart::columns || part == ProtectionPart::move) {
    const char* comma = " ";
    for (const int column : part == ProtectionPart::move ? key() : owned()) {
      put_column(sql, column, &comma);
    }
  } else if (part == ProtectionPart::displace) {
    put_unique_columns(sql);
  }
  sqlite3_str_appendf(sql, " ON \"%w\"", shape_->name());
}

// With columns, the trigger for all updates still fires, and asks whether it can leave the check to
// the trigger for columns. Otherwise nothing would notice a renamed column or a new unique index.
void ProtectionSql::put_condition(sqlite3_str* sql, ProtectionPart part) const {
  const bool has_columns = protection_->settings.columns.known;
  // A row that SQLite numbers has -1 before it comes.
  if (part == ProtectionPart::insert && numbers_key()) {
    sqlite3_str_appendf(sql, " WHEN NEW.%s <> -1", shape_->rowid_name());
  } else if (part == ProtectionPart::number && !numbers_key()) {
    sqlite3_str_appendf(sql, " WHEN NEW.%s = -1", shape_->rowid_name());
  } else if (part == ProtectionPart::update && has_columns) {
    sqlite3_str_appendf(sql, " WHEN fence_columns_v1(%Q, '%s') IS NOT 1", shape_->name(), file_);
  } else if (part == ProtectionPart::columns || (part == ProtectionPart::move && has_columns)) {
    put_changed(sql, part == ProtectionPart::move ? key() : owned());
  }
}

void ProtectionSql::put_trigger(sqlite3_str* sql, ProtectionPart part) const {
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

void ProtectionSql::make_part(ProtectionPart part) {
  const char* name = arena_.adopt(print_part_name(shape_->name(), part));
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
