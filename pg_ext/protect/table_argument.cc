#include "pg_ext/protect/table_argument.h"

#include "pg_ext/base/compat.h"
#include "pg_ext/protect/protected_table.h"

extern "C" {
#include "utils/syscache.h"
#include "utils/varlena.h"
}

namespace fence {

Oid relation_argument(const Arguments& arguments) {
  if (arguments.is_null(0)) {
    arguments.refuse(reasons::bad_relation);
  }
  return DatumGetObjectId(arguments.datum(0));
}

bool relation_exists(Oid table) { return SearchSysCacheExists1(RELOID, ObjectIdGetDatum(table)); }

// EXECUTE on the call is half of the right to it.
void check_owns(Oid table) {
  if (!relation_exists(table)) {
    ereport(ERROR, (errcode(ERRCODE_UNDEFINED_TABLE),
                    errmsg("relation with OID %u does not exist", table)));
  }
  if (!compat::owns_relation(table, GetUserId())) {
    aclcheck_error(ACLCHECK_NOT_OWNER, get_relkind_objtype(get_rel_relkind(table)),
                   get_rel_name(table));
  }
}

List* lock_own_tree(Oid table, LOCKMODE lock) {
  check_owns(table);
  List* tree = lock_tree(table, lock);
  check_owns(table);  // it may have been given away, or dropped, while the lock was waited for
  return tree;
}

const char* spelled_column(Relation table, const char* name) {
  List* parts = NIL;
  const bool spells =
      find_column(table, name) == InvalidAttrNumber &&
      SplitIdentifierString(pstrdup(name), '.', &parts) && list_length(parts) == 1 &&
      find_column(table, static_cast<const char*>(linitial(parts))) != InvalidAttrNumber;
  return spells ? static_cast<const char*>(linitial(parts)) : name;
}

}  // namespace fence
