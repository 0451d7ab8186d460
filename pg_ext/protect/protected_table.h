// How the rows of one table are protected, as the trigger on it needs it: remembered by the
// session until something about it changes.
#ifndef FENCE_PG_EXT_PROTECTED_TABLE_H
#define FENCE_PG_EXT_PROTECTED_TABLE_H

#include "core/base/name.h"
#include "core/protect/protection.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"
#include "pg_ext/state/protection_store.h"

namespace fence {

// In the session's memory, which has one ProtectedTable for each table that it ever wrote to. Room
// for the longest texts would make that six times as large.
class KeptText {
 public:
  void set(std::string_view text);
  std::string_view view() const { return {bytes_, size_}; }

 private:
  char* bytes_ = nullptr;
  uint32_t size_ = 0;
  uint32_t room_ = 0;
};

struct ProtectedTable {
  Oid table;            // a partition has an entry of its own: its columns are numbered anew
  uint64_t generation;  // right as of that many changes
  bool is_protected;
  bool restored;  // see Protection
  Authority authority;
  Subscriber subscriber;
  int columns;  // 0: the key is constant
  AttrNumber attribute[most_key_columns];
  Oid type[most_key_columns];
  Oid root;  // the table that is in the registry
  Inserts inserts;
  ProtectMode mode;
  // The numbers of the key's columns and the owner's, if an UPDATE of the others is free.
  bool frees_columns;
  KeptText owned_numbers;
  KeptText ns_text;
  KeptText key_text;  // the constant one
  // Of the namespace; 0 shards: it is bound to no space.
  int shards;
  KeptText space_text;

  int owned_count() const {
    return static_cast<int>(owned_numbers.view().size() / sizeof(AttrNumber));
  }
  const AttrNumber* owned() const {
    return reinterpret_cast<const AttrNumber*>(owned_numbers.view().data());
  }
  std::string_view ns() const { return ns_text.view(); }
  std::string_view constant_key() const { return key_text.view(); }
  std::string_view space() const { return space_text.view(); }
};

// Of an open table, looked up through its ancestors where it is a partition. ZF012 where a key
// column is not what it was: nobody could say whose its rows are. Stays where it is to the end
// of the session; look it up anew when protection_generation() has moved on.
const ProtectedTable* find_protected(Relation table);

// Rises with each change of what is protected, and of a table that was looked up here.
uint64_t protection_generation();

// Of what types and kinds a key column can be. Returns why not, in a few words, or nullptr.
const char* judge_key_column(Relation table, AttrNumber attribute);

// The number of the column of that name, or InvalidAttrNumber.
AttrNumber find_column(Relation table, const char* name);

// The two triggers on a protected table and on each of its partitions.

// The table, first, and all its partitions, each locked to the end of the transaction. NIL if the
// table was dropped during the wait.
List* lock_tree(Oid table, LOCKMODE lock);

// The name of a trigger that somebody else has given one of Fence's names, or nullptr.
const char* find_foreign_trigger(const List* tree);

// Makes those that are missing or not as they should be, and puts the others back to ENABLE
// ALWAYS. tree: from lock_tree.
void make_protection_triggers(const List* tree, const Protection& protection);
void drop_protection_triggers(const List* tree);

// Repeats the columns and inserts in the table's definition, for schema-only copies. The caller
// has a lock on the table.
void declare_settings(Oid table, const ProtectionSettings& settings);

// Makes them where they are not right, and locks the table only then. Returns how many were not.
int mend_protection_triggers(Oid table);

// Makes the one against TRUNCATE where a partition has none, since the server does not clone it,
// and, if restore, puts back to ENABLE ALWAYS what is enabled less. By no statement: an event
// trigger that calls this is not called for it again.
void complete_protection_triggers(Oid table, bool restore);

}  // namespace fence

#endif
