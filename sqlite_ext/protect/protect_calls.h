// What fence_protect shares with the other calls that change how a table is protected.
#ifndef FENCE_SQLITE_EXT_PROTECT_CALLS_H
#define FENCE_SQLITE_EXT_PROTECT_CALLS_H

#include "sqlite_ext/txn/write_scope.h"

namespace fence {

bool read_relation(sqlite3_value* value, std::string_view* relation, Failure* failure) noexcept;

// The table that a call names, among all that are protected.
struct NamedProtection {
  Control control;
  ProtectionRow* rows = nullptr;
  const ProtectionRow* row = nullptr;
};

// ZF012 if it is not protected.
bool find_named_protection(Connection* connection, std::string_view relation, Arena* arena,
                           NamedProtection* found, Failure* failure) noexcept;

// Protects a table again, with other settings. has_reader: see may_have_reader. A failure points
// into the arena. Under main's write lock.
bool protect_again(Connection* connection, const StoredProtection& wanted, bool has_reader,
                   Arena* arena, WriteProgress* progress, Failure* failure) noexcept;

// The same for a table of a schema-only copy, which may have been broken in the original too.
bool protect_copied(Connection* connection, const StoredProtection& wanted, Arena* arena,
                    WriteProgress* progress, Failure* failure) noexcept;

// Protects each registered table again that has lost a part of its protection, and adds their
// number to *count. It needs main's write lock. A refusal that comes before any write is no
// failure, because fence_doctor reports the table.
bool repair_protections(Connection* connection, bool has_reader, int* count,
                        WriteProgress* progress, Failure* failure) noexcept;

// Does the table exist and have a row? False also if it cannot be read.
bool has_rows(Connection* connection, std::string_view relation) noexcept;

// Runs write(WriteProgress*, Failure*), which changes how a table is protected. It is flushed like
// a claim, because a power cut must not bring back an exception that was withdrawn.
template <typename Write>
bool change_protection(Connection* connection, Write write, Failure* failure) noexcept {
  const auto judge = [](Failure*) { return true; };
  const bool done = run_durably(connection, judge, write, failure, OnRefusal::doom);
  connection->protected_tables.forget();
  return done;
}

}  // namespace fence

#endif
