// A table that takes the registered name of a protected one must be protected by the commit.
// Otherwise the application's statements would reach it unchecked.
#include "core/base/layer.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/table/relations.h"

extern "C" {
#include "commands/trigger.h"
#include "tcop/deparse_utility.h"
}

namespace fence {

namespace {

const Reason name_taken = {
    Code::guard_broken, "table %f has taken the name of a protected table, but is not protected",
    "call fence_protect for the new table before COMMIT, or call fence_protect or fence_unprotect "
    "for the old one before its name is taken"};

struct TakenName {
  Oid table;
  const char* name;
};

List* taken = NIL;  // in the transaction's memory

// The table may have been dropped or renamed since, also by ROLLBACK TO.
void check(const TakenName& one) {
  if (get_rel_name(one.table) != nullptr && strcmp(qualified_name(one.table), one.name) == 0 &&
      !OidIsValid(get_trigger_oid(one.table, "fence_rows", true))) {
    Refusal refusal = about({}, name_taken);
    refusal.fault = one.name;
    raise_error(refusal);
  }
}

void on_transaction_end(XactEvent event, void*) {
  const List* names = taken;
  taken = NIL;
  if (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE) {
    for (int i = 0; i < list_length(names); ++i) {
      check(*static_cast<const TakenName*>(list_nth(names, i)));
    }
  }
}

// Any other change of a table or schema leaves it the name that it had.
bool gives_name(const CollectedCommand* command) {
  return command->type == SCT_Simple && !IsA(command->parsetree, AlterOwnerStmt);
}

}  // namespace

// (command, table)
FENCE_FUNCTION(fence_pg_note_taken_name) {
  if (!gives_name(reinterpret_cast<const CollectedCommand*>(PG_GETARG_POINTER(0))) ||
      !layer(Layer::swapped_name)) {
    PG_RETURN_VOID();
  }
  static bool watching = false;
  if (!watching) {
    RegisterXactCallback(on_transaction_end, nullptr);
    watching = true;
  }
  const Oid table = PG_GETARG_OID(1);
  MemoryContext outer = MemoryContextSwitchTo(TopTransactionContext);
  auto* one = static_cast<TakenName*>(palloc(sizeof(TakenName)));
  *one = {table, qualified_name(table)};
  taken = lappend(taken, one);
  MemoryContextSwitchTo(outer);
  PG_RETURN_VOID();
}

}  // namespace fence
