#include "pg_ext/txn/access.h"

#include "core/base/layer.h"
#include "core/base/name.h"
#include "core/base/recent_answers.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "tcop/utility.h"
#include "utils/inval.h"
}

namespace fence {

namespace {

// read_any: to read at least one namespace, whichever it is.
enum class Right : unsigned char { read, write, read_any };

// The columns of fence_internal.access, in its order (sql/pg/state/tables.sql).
enum Column { column_role, column_namespace, column_may_write, column_count };
static_assert(column_count == access_columns, "as many as the table has");

bool gives(TupleTableSlot* row, Oid role, std::string_view ns, Right right) {
  slot_getallattrs(row);
  if (right == Right::write && !DatumGetBool(row->tts_values[column_may_write])) {
    return false;
  }
  if (right != Right::read_any && !row->tts_isnull[column_namespace]) {
    const auto* packed = DatumGetTextPP(row->tts_values[column_namespace]);
    if (ns !=
        std::string_view(VARDATA_ANY(packed), static_cast<size_t>(VARSIZE_ANY_EXHDR(packed)))) {
      return false;
    }
  }
  return has_privs_of_role(role, DatumGetObjectId(row->tts_values[column_role]));
}

bool has_grant(IndexScan* scan, Oid role, std::string_view ns, Right right) {
  scan->begin(SnapshotSelf);
  bool found = false;
  while (!found && scan->next()) {
    found = gives(scan->row(), role, ns, right);
  }
  scan->end();
  return found;
}

bool is_granted(Oid role, std::string_view ns, Right right) {
  if (right != Right::write && has_privs_of_role(role, ROLE_PG_READ_ALL_DATA)) {
    return true;
  }
  IndexScan named(relations().access, &OwnTable::second);
  if (right == Right::read_any) {
    return has_grant(&named, role, ns, right);
  }
  named.equal(ns);
  const bool found = has_grant(&named, role, ns, right);
  named.forget_keys();  // a view asks about any number of namespaces in one memory context
  if (found) {
    return true;
  }
  IndexScan for_all(relations().access, &OwnTable::second);
  for_all.is_null();
  return has_grant(&for_all, role, ns, right);
}

struct Answer {
  Oid role;
  uint64_t generation;
  Right right;
  bool yes;
};
RecentAnswers<Answer, longest_name> answers;

bool may(std::string_view ns, Right right, Oid role = GetUserId()) {
  AcceptInvalidationMessages();  // what was revoked holds in open transactions, too
  const Oid table = relations().access.table;
  const Answer* known = answers.find(ns, [&](const Answer& one) {
    return one.role == role && one.right == right &&
           is_current(Layer::cache_rights, one.generation);
  });
  if (known != nullptr) {
    return known->yes;
  }
  const uint64_t generation = settings_generation();
  const bool yes = compat::owns_relation(table, role) || is_granted(role, ns, right) ||
                   !layer(Layer::access_check);
  answers.keep(ns, {role, generation, right, yes});
  return yes;
}

void deny(std::string_view ns, const char* function) {
  ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                  errmsg("permission denied for namespace %s", quoted_for_client(ns)),
                  errhint("Ask an administrator to call %s.", function), errhidestmt(true),
                  errhidecontext(true)));  // the writer stands in both
}

void check_right(std::string_view ns) {
  if (!may(ns, Right::write)) {
    deny(ns, "fence_grant_writer");
  }
}

}  // namespace

bool may_read(std::string_view ns) { return may(ns, Right::read); }

bool may_session_read(std::string_view ns) { return may(ns, Right::read, GetOuterUserId()); }

bool may_write(std::string_view ns) { return may(ns, Right::write); }

void check_home_for_write(std::string_view ns) {
  const Reason* away = whereabouts().away;
  if (away != nullptr && layer(Layer::home_check)) {
    refuse(away_refusal(ns, *away));
  }
}

void check_may_write(std::string_view ns) {
  check_rights_to_write(ns);
  check_home_for_write(ns);
}

void check_rights_to_write(std::string_view ns) {
  check_can_write();
  check_right(ns);
}

void check_can_write() {
  if (XactReadOnly || RecoveryInProgress()) {
    ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
                    errmsg("cannot execute a fenced write in a read-only transaction"),
                    errhidestmt(true), errhidecontext(true)));  // the writer stands in both
  }
  if (IsInParallelMode()) {
    PreventCommandIfParallelMode("a fenced write");
  }
}

// Reads skip the lineage check: a restored backup must be readable, and a read changes no owner.
void check_may_read(std::string_view ns) {
  if (!may_read(ns)) {
    deny(ns, "fence_grant_reader or fence_grant_writer");
  }
}

void check_may_read_any() {
  if (!may({}, Right::read_any) && layer(Layer::reader_check)) {
    ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                    errmsg("permission denied for Fence's views: role %s may read no namespace",
                           quoted_for_client(GetUserNameFromId(GetUserId(), false))),
                    errhint("Ask an administrator to call fence_grant_reader or "
                            "fence_grant_writer.")));
  }
}

// Of what a view shows: NULL is nobody's.
FENCE_FUNCTION(fence_pg_may_read) {
  check_may_read_any();
  PG_RETURN_BOOL(!PG_ARGISNULL(0) && may_read(bytes_of(PG_GETARG_DATUM(0))));
}

}  // namespace fence
