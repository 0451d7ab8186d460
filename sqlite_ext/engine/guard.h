// The guard is a SQL function that the triggers on Fence's tables ask about every row. It agrees
// once, to exactly the row that Fence is writing.
#ifndef FENCE_SQLITE_EXT_GUARD_H
#define FENCE_SQLITE_EXT_GUARD_H

#include <initializer_list>
#include <span>

#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/statements.h"

namespace fence {

class Call;
struct LogName;

// The permission for the rows of one statement.
struct Ticket {
  std::string_view kind;  // It is what the trigger calls the row, the guard's first argument.
  // If all columns are compared, these are the rows in order. Otherwise each row begins with them.
  const Field* fields = nullptr;
  int columns = 0;
  int compared = 0;
  int rows = 0;  // So many are still to come.

  // Goes on to the next row if the guard's arguments are this one.
  bool admit(int count, sqlite3_value** values);
};

// fence_guard_v1(kind, column, …) has the arities that the triggers use. Its name carries a
// version, so that a file written for a later guard refuses this build.
inline constexpr const char* guard_name = "fence_guard_v1";
int register_guard(Connection* connection);

// Whether a call of that name reaches Fence's guard on this connection.
bool guard_reached(Connection* connection);

// Inserts, updates or deletes one row, by a statement whose parameters are the fields. It fails
// with ZF020 unless exactly one row has changed and the guard was asked. The caller undoes the
// write.
void write_row(Call& call, Sql sql, std::string_view kind, std::initializer_list<Field> fields);

// The same for several rows by one statement. Its parameters are first the fields that all rows
// share, and then, row by row, those that vary. Bit i of `varying` stands for field i.
void write_rows(Call& call, Sql sql, std::string_view kind, std::span<const Field> fields, int rows,
                unsigned varying);

// The same for a DELETE whose parameters are a key and a range of its rows. The guard admits
// exactly so many rows of that key.
void delete_range(Call& call, Sql sql, std::string_view kind, const LogName& name, int64_t first,
                  int64_t last, int rows);

namespace reasons {
extern const Reason write_refused;
}  // namespace reasons

}  // namespace fence

#endif
