// The rows of fence_internal.protected: which tables are protected, and by what.
#ifndef FENCE_PG_EXT_PROTECTION_STORE_H
#define FENCE_PG_EXT_PROTECTION_STORE_H

#include "core/protect/protection.h"
#include "pg_ext/state/protection_settings_store.h"

namespace fence {

// As asked for by fence_protect, or as it is stored. The texts lie in memory of the call.
// The table is stored as a regclass and its key columns by name, because a restore changes OIDs and
// column numbers. The numbers are kept too, to detect a renamed or recreated column.
struct Protection {
  bool exists = false;
  std::string_view ns;
  std::string_view key;  // empty: the columns say it
  int columns = 0;
  NameData column[most_key_columns];
  AttrNumber attribute[most_key_columns];
  Authority authority = Authority::epoch;
  Subscriber subscriber = Subscriber::refuse;
  bool restored = false;  // it came with a dump, and nobody has called fence_adopt since
  ItemPointerData row{};
  ProtectionSettings settings;
};

// Of that very table: a partition has no row of its own. As committed now, or made by this
// transaction, whatever the snapshot.
void read_protection(Oid table, Protection* found);

// Adds the row, or puts another one in the place of protection.row. The caller holds a lock of
// the table that keeps writers out.
void write_protection(Oid table, const Protection& protection);
void remove_protection(const Protection& protection);

// The dropped tables that were protected under this table's name.
List* list_dropped_namesakes(Oid table);

// For a row that arrives by replication. A table is named in it, but a dropped one appears as the
// publisher's OID, which may belong to any table here. own: the registry or the table of settings.
bool is_of_dropped_table(const OwnTable& own, TupleTableSlot* row);

// What came with a dump is at home here from now on.
void adopt_protections();

// The tables that have a row, whether they still exist or not.
List* list_protected();

// Is a table of that namespace protected by shard or any?
bool has_table_in_space(std::string_view ns);

}  // namespace fence

#endif
