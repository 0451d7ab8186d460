#include "sqlite_ext/engine/virtual_table.h"

#include "sqlite_ext/engine/file_format.h"

namespace fence {

bool open_rows(Connection* connection, Sql sql, RowsCursor* cursor, Failure* failure) noexcept {
  Use use(connection, sql);
  if (!use.ready()) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  cursor->sql = sql;
  cursor->rows = use.lend(sql);
  return use.ready();
}

void bind_copy(sqlite3_stmt* rows, int position, std::string_view text) noexcept {
  sqlite3_bind_text(rows, position, text.empty() ? "" : text.data(), static_cast<int>(text.size()),
                    SQLITE_TRANSIENT);
}

}  // namespace fence
