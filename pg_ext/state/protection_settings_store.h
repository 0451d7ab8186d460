// The rows of fence_internal.protected_setting. A table without one has the default settings.
#ifndef FENCE_PG_EXT_PROTECTION_SETTINGS_STORE_H
#define FENCE_PG_EXT_PROTECTION_SETTINGS_STORE_H

#include "core/protect/settings.h"
#include "pg_ext/table/relations.h"

namespace fence {

struct ProtectionSettings {
  bool lists_columns = false;  // otherwise all columns are the owner's
  int columns = 0;
  const char** column = nullptr;  // in the memory of the call
  Inserts inserts = Inserts::owner;
  ProtectMode mode = ProtectMode::refuse;
  Maybe<TimestampTz> warned_at;
  const char* protected_as = "";
  ItemPointerData row{};
};

// As committed now or written by this transaction, whatever the snapshot. A row with another
// protected_as than the registry's gives the defaults: replication has brought it for a dropped
// table that had this OID on the publisher.
ProtectionSettings read_protection_settings(Oid table, const char* protected_as);

// Replaces or removes settings.row. The caller's lock on the table must keep its writers out,
// because their commits update the row too.
void write_protection_settings(Oid table, const ProtectionSettings& settings);
void remove_protection_settings(const ProtectionSettings& settings);

// Sets warned_at unless it is recent. Never waits: if another commit has the row, that one sets it.
void advance_warned_at(Oid table);

// Counted from 0.
constexpr int settings_protected_as_column = 1;

}  // namespace fence

#endif
