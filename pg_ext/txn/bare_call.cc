#include "pg_ext/txn/bare_call.h"

#include "core/base/layer.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "executor/spi.h"
#include "optimizer/optimizer.h"
#include "tcop/dest.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/guc.h"
#include "utils/portal.h"
}

namespace fence {

namespace {

// The simple protocol: one statement (several form a block), committed when it is done.
bool is_simple_query() { return ActivePortal != nullptr && !ActivePortal->visible; }

// The extended protocol commits at Sync. When that has arrived with the rest nothing
// is waited for.
bool has_sync_at_hand() {
  if (whereToSendOutput != DestRemote) {
    return false;
  }
  if (!compat::has_input()) {
    return false;
  }
  pq_startmsgread();
  const int next = pq_peekbyte();
  pq_endmsgread();
  return next == 'S';
}

// The unnamed portal is the client's own: what a function opens gets a name. A background worker,
// such as pg_cron's, may run several statements in one transaction without marking it as a block.
bool is_client_statement() {
  return MyBackendType != B_BG_WORKER && ActivePortal != nullptr && ActivePortal->name[0] == '\0' &&
         ActivePortal->strategy == PORTAL_ONE_SELECT;
}

// SELECT call(…): one row without a table, one column, and that column is the call
// itself, so nothing is computed after it. Its arguments are computed before it.
bool is_whole_statement(FunctionCallInfo call) {
  if (!is_client_statement()) {
    return false;
  }
  const QueryDesc* query = ActivePortal->queryDesc;
  if (query == nullptr || query->estate == nullptr || query->planstate == nullptr ||
      !IsA(query->planstate, ResultState) || query->plannedstmt->subplans != NIL) {
    return false;
  }
  const Plan* plan = query->planstate->plan;
  if (plan->lefttree != nullptr || list_length(plan->targetlist) != 1) {
    return false;
  }
  const auto* column = static_cast<const TargetEntry*>(linitial(plan->targetlist));
  return call->flinfo->fn_mcxt == query->estate->es_query_cxt && IsA(column->expr, FuncExpr) &&
         reinterpret_cast<const Node*>(column->expr) == call->flinfo->fn_expr;
}

// The commit runs a cursor WITH HOLD to its end, and only a volatile function may declare one.
// ThereAreNoReadyPortals() cannot be asked: when it says no it leaks a hash scan, and the hundredth
// of those is a PANIC.
bool may_declare_cursor(FunctionCallInfo call) {
  const List* arguments = castNode(FuncExpr, call->flinfo->fn_expr)->args;
  for (int i = 0; i < list_length(arguments); ++i) {
    auto* one = static_cast<Node*>(list_nth(arguments, i));
    if (!IsA(one, Param) && !IsA(one, Const) && contain_volatile_functions(one)) {
      return true;
    }
  }
  return false;
}

// A procedure's COMMIT or ROLLBACK takes both from its portal, and the next statement brings a
// snapshot back. A commit callback does not: to work in ordinary commits, it pushes its own.
bool is_in_transaction(const PortalData* portal) {
  return PortalIsValid(portal) &&
         (portal->resowner != nullptr || portal->portalSnapshot != nullptr);
}

// The query of a cursor needs no snapshot of the procedure. A commit callback's SQL is atomic.
bool runs_cursor_of_procedure() {
  return is_in_transaction(ActivePortal) && SPI_inside_nonatomic_context();
}

}  // namespace

bool runs_a_client_statement() {
  if (is_in_transaction(GetPortalByName("")) || runs_cursor_of_procedure()) {
    return true;
  }
  if (debug_query_string == nullptr) {
    return IsTransactionBlock();  // the fast path: COMMIT has a text
  }
  return is_in_transaction(ActivePortal) &&
         strcmp(ActivePortal->sourceText, debug_query_string) == 0;
}

bool in_autocommit() { return !IsTransactionBlock() && GetCurrentTransactionNestLevel() == 1; }

bool may_go_on() {
  const auto runs_routine = [](const PortalData* portal) {
    return portal != nullptr && portal->status == PORTAL_ACTIVE &&
           (portal->commandTag == CMDTAG_DO || portal->commandTag == CMDTAG_CALL);
  };
  // In the query of a FOR loop, the active portal is the loop's own.
  return IsTransactionBlock() || runs_routine(ActivePortal) || runs_routine(GetPortalByName(""));
}

bool in_pipeline() { return (MyXactFlags & XACT_FLAGS_PIPELINING) != 0; }

// Under EXECUTE the active portal is never visible, so this looks at the client's own.
bool is_last_statement() {
  const PortalData* unnamed = GetPortalByName("");
  return (PortalIsValid(unnamed) && !unnamed->visible) || has_sync_at_hand();
}

bool is_bare_call(FunctionCallInfo call) {
  // What an argument wrote may have left triggers to the commit, which may wait.
  const bool written = TransactionIdIsValid(GetTopTransactionIdIfAny());
  // A client that asked for more than notices is sent messages in the middle of a commit.
  const bool chatty = client_min_messages < NOTICE;
  return in_autocommit() && !in_pipeline() && !has_assertions() && !written && !chatty &&
         is_whole_statement(call) && !may_declare_cursor(call) &&
         (is_simple_query() || has_sync_at_hand());
}

void commit_before_report() {
  // In a COPY the server takes no notice of a Sync.
  if (in_autocommit() && !in_pipeline() && ActivePortal != nullptr && !is_simple_query() &&
      ActivePortal->commandTag != CMDTAG_COPY && has_sync_at_hand()) {
    commit_at_once();
  }
}

void commit_at_once() { MyXactFlags |= XACT_FLAGS_NEEDIMMEDIATECOMMIT; }

bool is_alone() { return in_autocommit() && !in_pipeline() && !has_assertions() && !has_claimed(); }

void check_alone(const RecordName& name, const Reason& reason) {
  if (layer(Layer::claim_alone) && !is_alone()) {
    raise_error(about(name, reason));
  }
}

void begin_own_transaction() {
  note_claim();
  commit_at_once();
}

void check_may_administer() {
  PreventCommandIfReadOnly("this Fence function");
  PreventCommandIfParallelMode("this Fence function");
}

}  // namespace fence
