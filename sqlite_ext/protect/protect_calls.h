// What fence_protect shares with the other calls that change how a table is protected.
#ifndef FENCE_SQLITE_EXT_PROTECT_CALLS_H
#define FENCE_SQLITE_EXT_PROTECT_CALLS_H

#include "sqlite_ext/state/protection_store.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// Reads the first argument, which names a table. Anything but a UTF-8 text is ZF010.
std::string_view read_relation(SqlCall& call);

// The table that a call names, among all that are protected.
struct NamedProtection {
  Control control;
  const ProtectionRow* rows = nullptr;
  const ProtectionRow* row = nullptr;  // It is null exactly if the call has failed.
};

// Fails with ZF012 if the table is not protected.
NamedProtection find_named_protection(Call& call, std::string_view relation);

// Runs a write that changes how a table is protected. It is flushed like a claim, because a power
// cut must not bring back an exception that was withdrawn.
void change_protection(Call& call, Write write);

// The next three need main's write lock. `has_reader` is the answer of may_have_reader.

// Protects a table again, with other settings.
void protect_again(Call& call, const StoredProtection& wanted, bool has_reader);

// The same for a table of a schema-only copy, which may have been broken in the original too.
void protect_copied(Call& call, const StoredProtection& wanted);

// Protects each registered table again that has lost a part of its protection, and returns their
// number. A refusal that comes before any write is no failure, as fence_doctor reports the table.
int repair_protections(Call& call, bool has_reader);

// Whether the table exists, can be read and has a row. It never fails the call.
bool has_rows(Call& call, std::string_view relation);

}  // namespace fence

#endif
