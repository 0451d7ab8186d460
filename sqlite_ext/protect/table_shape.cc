#include "sqlite_ext/protect/table_shape.h"

#include <cstring>

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/own_rows.h"
#include "sqlite_ext/state/schema_rows.h"

namespace fence {

namespace {

bool is_digit(char c) noexcept { return c >= '0' && c <= '9'; }

// Behind the digits, the point and the exponent of a number.
const char* skip_number(const char* at) noexcept {
  if (*at == '0' && (at[1] == 'x' || at[1] == 'X')) {
    return at + 2 + std::strspn(at + 2, "0123456789abcdefABCDEF");
  }
  while (is_digit(*at) || *at == '.') {
    ++at;
  }
  if (*at == 'e' || *at == 'E') {
    at += at[1] == '-' || at[1] == '+' ? 2 : 1;
    while (is_digit(*at)) {
      ++at;
    }
  }
  return at;
}

// Behind a text in quotes, in which a quote stands twice.
const char* skip_quoted(const char* at) noexcept {
  for (++at; *at != '\0'; ++at) {
    if (*at == '\'' && *++at != '\'') {
      break;
    }
  }
  return at;
}

// What may stand behind DEFAULT and means the same anywhere: a number, a text, a blob, and
// nothing behind it.
bool is_literal(const char* text) noexcept {
  constexpr const char* words[] = {"null", "true", "false"};
  for (const char* word : words) {
    if (sqlite3_stricmp(text, word) == 0) {
      return true;
    }
  }
  const char* at = text + (*text == '-' || *text == '+' ? 1 : 0);
  if (is_digit(*at) || (*at == '.' && is_digit(at[1]))) {
    return *skip_number(at) == '\0';
  }
  at = text + (*text == 'x' || *text == 'X' ? 1 : 0);
  return *at == '\'' && *skip_quoted(at) == '\0';
}

const char* fault_of_kind(std::string_view type, std::string_view name,
                          std::string_view sql) noexcept {
  constexpr std::string_view virtual_table = "CREATE VIRTUAL TABLE";
  const auto begins = [](std::string_view text, std::string_view with) {
    return same_name(beginning_of(text, with.size()), with);
  };
  if (type == "view") {
    return "it is a view";
  }
  if (begins(sql, virtual_table)) {
    return "it is a virtual table";
  }
  if (begins(name, "sqlite_")) {
    return "it is an internal table of SQLite";
  }
  return begins(name, "fence_") || same_name(name, "fence") ? "it is an internal table of Fence"
                                                            : nullptr;
}

}  // namespace

bool TableShape::read(Connection* connection, std::string_view relation, const SchemaRows* schema,
                      Failure* failure) noexcept {
  if (schema != nullptr) {
    const SchemaObject* row = schema->find(relation, true);
    if (row != nullptr) {
      take(row->type, row->name, row->sql);
    }
  } else if (!find(connection, relation, failure)) {
    return false;
  }
  const bool read = !exists() || kind_fault_ != nullptr ||
                    (read_columns(connection, failure) && read_uniques(connection, failure));
  if (read && arena_.failed()) {
    failure->out_of_memory();
  }
  return read && !arena_.failed();
}

bool TableShape::find(Connection* connection, std::string_view relation,
                      Failure* failure) noexcept {
  if (relation.find('\0') != std::string_view::npos) {
    return true;  // SQLite would look for what stands before the NUL
  }
  OwnRows rows(connection);
  if (!rows.start("SELECT type, name, sql FROM main.sqlite_schema WHERE type IN ('table', 'view')"
                  " AND name = %.*Q COLLATE NOCASE",
                  relation, failure)) {
    return false;
  }
  if (rows.step(failure)) {
    take(rows.text(0), rows.text(1), rows.text(2));
  }
  return !failure->failed();
}

void TableShape::take(std::string_view type, std::string_view name, std::string_view sql) noexcept {
  name_ = arena_.copy(name);
  kind_fault_ = fault_of_kind(type, name, sql);
}

int TableShape::find_column(std::string_view name) const noexcept {
  for (int i = 0; i < column_count_; ++i) {
    if (same_name(columns_[i].name, name)) {
      return i;
    }
  }
  return -1;
}

const char* TableShape::rowid_name() const noexcept {
  for (const char* name : rowid_names) {
    if (find_column(name) < 0) {
      return name;
    }
  }
  return nullptr;
}

bool TableShape::count_columns(Connection* connection, int* count, Failure* failure) noexcept {
  OwnRows rows(connection);
  if (!rows.start("PRAGMA main.table_xinfo(%.*Q)", name_, failure)) {
    return false;
  }
  while (rows.step(failure)) {
    ++*count;
  }
  return !failure->failed();
}

// Columns of PRAGMA table_xinfo: cid, name, type, notnull, dflt_value, pk, hidden.
bool TableShape::read_columns(Connection* connection, Failure* failure) noexcept {
  // Counted first: the table may have more columns than the connection allows to new ones.
  int count = 0;
  if (!count_columns(connection, &count, failure)) {
    return false;
  }
  columns_ = arena_.make<TableColumn>(static_cast<size_t>(count) + 1);
  OwnRows rows(connection);
  if (!rows.start("PRAGMA main.table_xinfo(%.*Q)", name_, failure)) {
    return false;
  }
  int keys = 0;
  while (columns_ != nullptr && column_count_ < count && rows.step(failure)) {
    TableColumn& column = columns_[column_count_];
    column.name = arena_.copy(rows.text(1));
    column.not_null = rows.number(3) != 0;
    column.fallback = rows.is_null(4) ? nullptr : arena_.copy(rows.text(4));
    column.fallback_constant = column.fallback != nullptr && is_literal(column.fallback);
    column.generated = rows.number(6) > 1;
    if (column.name == nullptr) {
      break;
    }
    // "INTEGER PRIMARY KEY DESC" is not the rowid: it has an index, which read_uniques finds.
    if (rows.number(5) > 0) {
      rowid_column_ = ++keys == 1 && same_name(rows.text(2), "INTEGER") ? column_count_ : -1;
    }
    ++column_count_;
  }
  return !failure->failed();
}

// Columns of PRAGMA index_list: seq, name, unique, origin, partial.
bool TableShape::read_uniques(Connection* connection, Failure* failure) noexcept {
  OwnRows rows(connection);
  if (!rows.start("PRAGMA main.index_list(%.*Q)", name_, failure)) {
    return false;
  }
  while (!arena_.failed() && rows.step(failure)) {
    auto* index = rows.number(2) == 0 ? nullptr : arena_.make<UniqueIndex>();
    if (index == nullptr) {
      continue;
    }
    index->name = arena_.copy(rows.text(1));
    index->primary = rows.text(3) == "pk";
    index->partial = rows.number(4) != 0;
    index->next = uniques_;
    uniques_ = index;
    if (index->name == nullptr || !read_index(connection, index, failure)) {
      break;
    }
  }
  return !failure->failed();
}

// Columns of PRAGMA index_xinfo: seqno, cid, name, desc, coll, key. What is no part of the key
// is the rowid, or the rest of a table WITHOUT ROWID.
bool TableShape::read_index(Connection* connection, UniqueIndex* index, Failure* failure) noexcept {
  OwnRows rows(connection);
  if (!rows.start("PRAGMA main.index_xinfo(%.*Q)", index->name, failure)) {
    return false;
  }
  bool has_rowid = false;
  UniqueColumn** end = &index->columns;
  while (rows.step(failure)) {
    has_rowid |= rows.number(1) == -1;
    auto* column = rows.number(5) == 0 ? nullptr : arena_.make<UniqueColumn>();
    if (column != nullptr) {
      column->column = static_cast<int>(rows.number(1));
      column->collation = arena_.copy(rows.text(4));
      *end = column;
      end = &column->next;
    }
  }
  if (index->primary) {
    has_rowid_ = has_rowid;
    rowid_column_ = -1;
  }
  return !failure->failed();
}

}  // namespace fence
