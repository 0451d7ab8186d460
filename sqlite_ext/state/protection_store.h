// The rows of fence_protected_v1 and fence_protected_setting_v1: which tables are protected, and
// how.
#ifndef FENCE_SQLITE_EXT_PROTECTION_STORE_H
#define FENCE_SQLITE_EXT_PROTECTION_STORE_H

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

struct Connection;

// A row of the table, whose texts lie in an arena.
struct ProtectionRow {
  ProtectionRow* next = nullptr;
  StoredProtection stored;
  bool possible = false;  // all of its values can be
  bool sealed = false;    // and they are what Fence has stored

  bool sound() const noexcept { return possible && sealed; }
};

namespace reasons {
extern const Reason protection_modified;
}  // namespace reasons

// Reads all of them, in the order of their names.
bool read_protections(Connection* connection, const Control& control, Arena* arena,
                      ProtectionRow** rows, Failure* failure) noexcept;

// Which of them is of that table, compared as SQLite does; nullptr: it is not protected. Where
// somebody else than Fence has given the name to several, the first that is sound, if one is.
const ProtectionRow* find_protection(const ProtectionRow* rows, std::string_view relation) noexcept;

// Stores one, sealed; there: in the place of the one that has its name.
bool store_protection(Connection* connection, const Control& control,
                      const StoredProtection& protection, bool there, Failure* failure) noexcept;
// Stores only its settings.
bool store_table_settings(Connection* connection, const Control& control, std::string_view relation,
                          const TableSettings& settings, Failure* failure) noexcept;
// Sets warned_at to now, unless it was set less than warned_interval_ms ago.
bool store_warning(Connection* connection, std::string_view relation, Failure* failure) noexcept;
// Whatever else its row holds.
bool remove_protection(Connection* connection, const Control& control, std::string_view relation,
                       Failure* failure) noexcept;
// All that have the name of that table, but for kept.
bool remove_protections(Connection* connection, const Control& control, const ProtectionRow* rows,
                        std::string_view table, const ProtectionRow* kept,
                        Failure* failure) noexcept;

// Reads the columns of a key or of the owner, a JSON array of different names.
bool read_column_list(Connection* connection, std::string_view json, const ListRule& rule,
                      Arena* arena, TextList* columns, Failure* failure) noexcept;
// The same where anything else is no error, but makes *sound false.
bool read_stored_columns(Connection* connection, std::string_view json, const ListRule& rule,
                         Arena* arena, TextList* columns, bool* sound, Failure* failure) noexcept;

}  // namespace fence

#endif
