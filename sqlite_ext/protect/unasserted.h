// Writes to a protected table that pass without an assertion: by an override, by the table's
// settings, or in mode warn.
#ifndef FENCE_SQLITE_EXT_UNASSERTED_H
#define FENCE_SQLITE_EXT_UNASSERTED_H

#include "sqlite_ext/protect/protected_tables.h"

namespace fence {

struct CheckedRow {
  std::string_view table;
  std::string_view ns;
  std::string_view key;
  std::string_view file;
  bool key_asserted = false;
  bool has_valid_key = true;
  bool is_insert = false;  // A trigger only says so if anyone may insert.
  char shown[104];         // This is room for the table's name in a refusal.

  // Returns a refusal that names the table, the namespace and a valid key. It points into the row.
  Refusal refusal(const Reason& reason);
};

// Without main's write lock, no trigger of main can be the caller. Such a call must have no effect.
inline bool writes_main(sqlite3* db) { return sqlite3_txn_state(db, "main") == SQLITE_TXN_WRITE; }

// As ProtectedTables::check_table, but the schema is compared once in each statement, since no
// assertion does that here. Returns the table's rule for this statement.
TableRule check_shared_table(Call& call, std::string_view table, std::string_view file);

// Returns whether the row may pass, and reports that in mode warn. If it may not, the caller
// refuses it. `rule` may be read again.
bool admit_unasserted(Call& call, CheckedRow& row, TableRule& rule);

}  // namespace fence

#endif
