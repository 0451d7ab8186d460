// Writes to a protected table that pass without an assertion: by an override, by the table's
// settings, or in mode warn.
#ifndef FENCE_SQLITE_EXT_UNASSERTED_H
#define FENCE_SQLITE_EXT_UNASSERTED_H

#include "sqlite_ext/engine/connection.h"

namespace fence {

struct CheckedRow {
  std::string_view table;
  std::string_view ns;
  std::string_view key;
  std::string_view file;
  bool key_asserted = false;
  bool has_valid_key = true;
  bool is_insert = false;  // known only where anyone may insert
  char shown[104];         // the table, in a message
};

// False where no trigger of main can be the caller. Such a call must have no effect.
bool writes_main(const Connection& connection) noexcept;

// As ProtectedTables::check_table, but the schema is compared once in each statement, since no
// assertion does that here. Then finds the table's rule for this statement.
bool check_shared_table(Connection* connection, std::string_view table, std::string_view file,
                        TableRule* rule, Failure* failure) noexcept;

// Lets the row pass if it may, and reports that in mode warn. False without a failure: the caller
// refuses it. `rule` may be read again.
bool admit_unasserted(Connection* connection, CheckedRow* row, TableRule* rule,
                      Failure* failure) noexcept;

}  // namespace fence

#endif
