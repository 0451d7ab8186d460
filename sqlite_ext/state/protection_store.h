// The rows of fence_protected_v1 and fence_protected_setting_v1, which say which tables are
// protected, and how.
#ifndef FENCE_SQLITE_EXT_PROTECTION_STORE_H
#define FENCE_SQLITE_EXT_PROTECTION_STORE_H

#include <optional>
#include <span>

#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

struct ProtectionRow {
  ProtectionRow* next = nullptr;
  StoredProtection stored;
  bool possible = false;  // Each of its values is one that Fence could have stored.
  bool sealed = false;    // Fence has stored them.

  bool sound() const { return possible && sealed; }
};

namespace reasons {
extern const Reason protection_modified;
}  // namespace reasons

// Returns the first of all rows, in the order of their names. They lie in the arena, which may be
// call.memory(). After a failure, they are those that were read before it.
const ProtectionRow* read_protections(Call& call, const Control& control, Arena& arena);

// Returns the row of that table, compared as SQLite does, or null if it is not protected. If
// somebody else has given the name to several rows, the first sound one is preferred.
const ProtectionRow* find_protection(const ProtectionRow* rows, std::string_view relation);

// Stores a row with its seal and its settings. With `replaces`, a row has that name already.
void store_protection(Call& call, const Control& control, const StoredProtection& protection,
                      bool replaces);
void store_table_settings(Call& call, const Control& control, std::string_view relation,
                          const TableSettings& settings);

// Sets warned_at to now, unless it was set less than warned_interval_ms ago. It fails with ZF020 if
// the table's settings are not what Fence has stored.
void store_warning(Call& call, std::string_view relation);

// Removes the row of exactly that name, whatever else it holds.
void remove_protection(Call& call, const Control& control, std::string_view relation);
// Removes all rows that name the table, except `kept`.
void remove_protections(Call& call, const Control& control, const ProtectionRow* rows,
                        std::string_view table, const ProtectionRow* kept);

// These point into a JSON text and into the call's memory.
using ColumnNames = std::span<std::string_view>;

// Reads the columns of a key or of the owner. Anything but an array of different names is ZF010.
ColumnNames read_column_list(Call& call, std::string_view json, const ListRule& rule);
// The same for a stored list. It returns nothing in place of that refusal.
std::optional<ColumnNames> read_stored_columns(Call& call, std::string_view json,
                                               const ListRule& rule);

}  // namespace fence

#endif
