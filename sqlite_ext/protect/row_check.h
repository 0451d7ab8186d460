// The check of the rows of protected tables.
#ifndef FENCE_SQLITE_EXT_ROW_CHECK_H
#define FENCE_SQLITE_EXT_ROW_CHECK_H

namespace fence {

struct Connection;

// fence_check_v1(table, namespace, key, file[, rowid]) -> 1: has the transaction asserted that key
// of the namespace? ZF005 where it has not, ZF010 for a value that is no key, ZF012 for a table
// of another file than main and for a row numbered -1, ZF020 where the table is not as
// fence_protect left it; ZF009 in a doomed transaction. Takes no lock.
inline constexpr const char* row_check_name = "fence_check_v1";
int register_row_check(Connection* connection) noexcept;

// Is it what these calls find on this connection?
bool row_check_reached(Connection* connection) noexcept;

}  // namespace fence

#endif
