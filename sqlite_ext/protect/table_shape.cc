#include "sqlite_ext/protect/table_shape.h"

#include <cstring>

#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/state/schema_rows.h"

namespace fence {

namespace {

bool is_digit(char c) { return c >= '0' && c <= '9'; }

// Skips the digits, the point and the exponent of a number.
const char* skip_number(const char* at) {
  if (*at == '0' && (at[1] == 'x' || at[1] == 'X')) {
    return at + 2 + std::strspn(at + 2, "0123456789abcdefABCDEF");
  }
  at += std::strspn(at, "0123456789.");
  if (*at == 'e' || *at == 'E') {
    at += at[1] == '-' || at[1] == '+' ? 2 : 1;
    at += std::strspn(at, "0123456789");
  }
  return at;
}

// Skips a text in quotes, in which a quote stands twice.
const char* skip_quoted(const char* at) {
  for (++at; *at != '\0'; ++at) {
    if (*at == '\'' && *++at != '\'') {
      break;
    }
  }
  return at;
}

// Whether a DEFAULT means the same anywhere, because it is just one number, text or blob.
bool is_literal(const char* text) {
  if (same_name(text, "null") || same_name(text, "true") || same_name(text, "false")) {
    return true;
  }
  const char* at = text + (*text == '-' || *text == '+' ? 1 : 0);
  if (is_digit(*at) || (*at == '.' && is_digit(at[1]))) {
    return *skip_number(at) == '\0';
  }
  at = text + (*text == 'x' || *text == 'X' ? 1 : 0);
  return *at == '\'' && *skip_quoted(at) == '\0';
}

const char* fault_of_kind(std::string_view type, std::string_view name, std::string_view sql) {
  const auto begins = [](std::string_view text, std::string_view with) {
    return same_name(beginning_of(text, with.size()), with);
  };
  if (type == "view") {
    return "it is a view";
  }
  if (begins(sql, "CREATE VIRTUAL TABLE")) {
    return "it is a virtual table";
  }
  if (begins(name, "sqlite_")) {
    return "it is an internal table of SQLite";
  }
  return begins(name, "fence_") || same_name(name, "fence") ? "it is an internal table of Fence"
                                                            : nullptr;
}

}  // namespace

void TableShape::read(Call& call, std::string_view relation, const SchemaRows* schema) {
  if (schema == nullptr) {
    find(call, relation);
  } else if (const SchemaObject* row = schema->find(relation, true)) {
    take(row->type, row->name, row->sql);
  }
  if (exists() && kind_fault_ == nullptr) {
    read_columns(call);
    read_uniques(call);
  }
  call.require_memory(!arena_.failed());
  if (!call.ok()) {
    name_ = nullptr;
    column_count_ = 0;
    uniques_ = nullptr;
  }
}

void TableShape::find(Call& call, std::string_view relation) {
  if (relation.contains('\0')) {
    return;  // SQLite would look for what stands before the NUL.
  }
  OneOffQuery row(call,
                  "SELECT type, name, sql FROM main.sqlite_schema WHERE type IN ('table', 'view')"
                  " AND name = %.*Q COLLATE NOCASE",
                  relation);
  if (row.next()) {
    take(row.text(0), row.text(1), row.text(2));
  }
}

void TableShape::take(std::string_view type, std::string_view name, std::string_view sql) {
  name_ = arena_.copy(name);
  kind_fault_ = fault_of_kind(type, name, sql);
}

int TableShape::find_column(std::string_view name) const {
  for (int i = 0; i < column_count_; ++i) {
    if (same_name(columns_[i].name, name)) {
      return i;
    }
  }
  return -1;
}

const char* TableShape::rowid_name() const {
  for (const char* name : rowid_names) {
    if (find_column(name) < 0) {
      return name;
    }
  }
  return nullptr;
}

// It is "" without memory, so that the rest of the row can be read.
const char* TableShape::copy(Call& call, std::string_view text) {
  const char* made = arena_.copy(text);
  call.require_memory(made != nullptr);
  return made == nullptr ? "" : made;
}

// The columns of PRAGMA table_xinfo are cid, name, type, notnull, dflt_value, pk and hidden.
void TableShape::read_columns(Call& call) {
  constexpr const char* pragma = "PRAGMA main.table_xinfo(%.*Q)";
  // They are counted first, because the table may have more than the connection allows a new one.
  int count = 0;
  for (OneOffQuery rows(call, pragma, name_); rows.next();) {
    ++count;
  }
  columns_ = arena_.make<TableColumn>(static_cast<size_t>(count) + 1);
  call.require_memory(columns_ != nullptr);
  int keys = 0;
  for (OneOffQuery rows(call, pragma, name_); column_count_ < count && rows.next();) {
    TableColumn& column = columns_[column_count_];
    column.name = copy(call, rows.text(1));
    column.not_null = rows.is_true(3);
    column.fallback = rows.is_null(4) ? nullptr : copy(call, rows.text(4));
    column.fallback_constant = column.fallback != nullptr && is_literal(column.fallback);
    column.generated = rows.integer(6) > 1;
    // "INTEGER PRIMARY KEY DESC" is not the rowid. It has an index, which read_uniques finds.
    if (rows.integer(5) > 0) {
      rowid_column_ = ++keys == 1 && same_name(rows.text(2), "INTEGER") ? column_count_ : -1;
    }
    ++column_count_;
  }
}

// The columns of PRAGMA index_list are seq, name, unique, origin and partial.
void TableShape::read_uniques(Call& call) {
  for (OneOffQuery rows(call, "PRAGMA main.index_list(%.*Q)", name_); rows.next();) {
    if (auto* index = rows.is_true(2) ? arena_.make<UniqueIndex>() : nullptr) {
      index->name = copy(call, rows.text(1));
      index->primary = rows.text(3) == "pk";
      index->partial = rows.is_true(4);
      index->next = std::exchange(uniques_, index);
      read_index(call, *index);
    }
  }
}

// The columns of PRAGMA index_xinfo are seqno, cid, name, desc, coll and key. What is no part of
// the key is the rowid, or the rest of a table WITHOUT ROWID.
void TableShape::read_index(Call& call, UniqueIndex& index) {
  bool has_rowid = false;
  UniqueColumn** end = &index.columns;
  for (OneOffQuery rows(call, "PRAGMA main.index_xinfo(%.*Q)", index.name); rows.next();) {
    has_rowid |= rows.integer(1) == -1;
    if (auto* column = rows.is_true(5) ? arena_.make<UniqueColumn>() : nullptr) {
      column->column = static_cast<int>(rows.integer(1));
      column->collation = copy(call, rows.text(4));
      *end = column;
      end = &column->next;
    }
  }
  if (index.primary) {
    has_rowid_ = has_rowid;
    rowid_column_ = -1;
  }
}

}  // namespace fence
