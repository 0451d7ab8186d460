// What sql/pg/admin/56-distribution.sql cannot say in SQL.
#include "pg_ext/engine/arguments.h"
#include "pg_ext/engine/relations.h"

extern "C" {
#include "nodes/makefuncs.h"
#include "nodes/supportnodes.h"
}

namespace fence {

namespace {

const Reason not_distributed = {
    Code::configuration, "the keys cannot be distributed: %f",
    "call it on the coordinator of Citus, right after CREATE EXTENSION fence"};

}  // namespace

// (why)
FENCE_FUNCTION(fence_pg_refuse_distribution) {
  Refusal refusal = about({}, not_distributed);
  refusal.fault = TextDatumGetCString(PG_GETARG_DATUM(0));
  raise_error(refusal);
}

// Citus 12 crashes the server where it looks for the node of a key that is NULL. It gets an empty
// one instead, which is ZF010 as well.
FENCE_FUNCTION(fence_pg_plan_key_call) {
  const auto* request = reinterpret_cast<SupportRequestSimplify*>(PG_GETARG_POINTER(0));
  if (!IsA(request, SupportRequestSimplify)) {
    PG_RETURN_POINTER(nullptr);
  }
  const auto* key = static_cast<Const*>(lsecond(request->fcall->args));
  if (!IsA(key, Const) || !key->constisnull || relations().record.spread != Spread::nodes) {
    PG_RETURN_POINTER(nullptr);
  }
  auto* call = static_cast<FuncExpr*>(copyObjectImpl(request->fcall));
  lsecond(call->args) = makeConst(TEXTOID, -1, key->constcollid, -1, text_datum(""), false, false);
  PG_RETURN_POINTER(call);
}

}  // namespace fence
