// The table that an administrator's call names, and its columns.
#ifndef FENCE_PG_EXT_TABLE_ARGUMENT_H
#define FENCE_PG_EXT_TABLE_ARGUMENT_H

#include "pg_ext/call/arguments.h"

namespace fence {

// The first argument. ZF010 if it is NULL.
Oid relation_argument(const Arguments& arguments);

bool relation_exists(Oid table);

// 42501 unless the caller owns the table, and 42P01 if it was dropped.
void check_owns(Oid table);

// lock_tree(), for the table's owner only.
List* lock_own_tree(Oid table, LOCKMODE lock);

// The name if the table has such a column, or else the column that it spells in SQL, such as "Id"
// or ID. An unknown name is returned as it is.
const char* spelled_column(Relation table, const char* name);

}  // namespace fence

#endif
