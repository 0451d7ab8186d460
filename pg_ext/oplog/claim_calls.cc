// The forms of a claim: oplog_metadata_upsert, its quiet form, and many at once.
#include "core/base/argument.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "pg_ext/base/json_array.h"
#include "pg_ext/base/json_text.h"
#include "pg_ext/oplog/claim.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/assertions.h"
#include "pg_ext/txn/own_transaction.h"
#include "pg_ext/txn/owned_write.h"
#include "pg_ext/txn/transaction.h"

namespace fence {

namespace {

bool claim_one(FunctionCallInfo fcinfo, LastIdx* last, Refusal* refusal) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  const OwnerCall call = arguments.owner_call();
  check_rights_to_write(call.name.ns);
  check_alone(call.name);
  return run_claims(&call, 1, last, refusal);
}

// One {"key", "epoch"}.
bool read_claim(const JsonbValue& element, OwnerCall* call) {
  const JsonbValue* key = json_member(element, "key");
  const JsonbValue* epoch = json_member(element, "epoch");
  if (key == nullptr || key->type != jbvString || check_name(json_text(*key)) != NameFault::none ||
      epoch == nullptr || !is_json_number(*epoch)) {
    return false;
  }
  const ParsedNumber number = parse_decimal(json_digits(*epoch));
  call->name.key = json_text(*key);
  call->name.hash = record_hash(call->name.ns, call->name.key);
  call->claimant.epoch = number.value;
  return number.ok;
}

struct ClaimList {
  OwnerCall* calls = nullptr;
  LastIdx* last = nullptr;
  int count = 0;
};

ClaimList read_claims(const Arguments& arguments, const OwnerCall& common) {
  ClaimList list;
  if (arguments.is_null(1)) {
    arguments.refuse(reasons::bad_claims, 1);
  }
  const JsonArray claims(arguments.datum(1));
  if (!claims.is_array()) {
    arguments.refuse(reasons::bad_claims, 1);
  }
  const auto room = static_cast<size_t>(claims.count()) + 1;
  list.calls = static_cast<OwnerCall*>(palloc_extended(sizeof(OwnerCall) * room, MCXT_ALLOC_HUGE));
  list.last = static_cast<LastIdx*>(
      palloc_extended(sizeof(LastIdx) * room, MCXT_ALLOC_HUGE | MCXT_ALLOC_ZERO));
  Assertions seen;
  for (int i = 0; i < claims.count(); ++i) {
    OwnerCall call = common;
    if (!read_claim(*claims.at(i), &call)) {
      arguments.refuse(reasons::bad_claims, i + 1);
    }
    if (seen.find(call.name) != nullptr) {
      arguments.refuse(reasons::repeated_claim, i + 1);
    }
    seen.add(call.name, call.claimant, 0);
    list.calls[list.count++] = call;
  }
  return list;
}

}  // namespace

FENCE_FUNCTION(fence_pg_claim) {
  LastIdx last;
  Refusal refusal;
  if (!claim_one(fcinfo, &last, &refusal)) {
    raise_error(refusal);
  }
  if (!last.known) {
    PG_RETURN_NULL();
  }
  PG_RETURN_INT64(last.value);
}

FENCE_FUNCTION(fence_pg_try_claim) {
  LastIdx last;
  Refusal refusal;
  JsonResult json;
  if (claim_one(fcinfo, &last, &refusal)) {
    put_owned(last, &json);
  } else {
    put_not_owned(refusal, &json);
  }
  PG_RETURN_DATUM(json.as_jsonb());
}

FENCE_FUNCTION(fence_pg_claim_many) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  OwnerCall common;
  common.name.ns = arguments.ns();
  const ClaimList list = [&] {
    common.claimant.writer = arguments.writer(2);
    return read_claims(arguments, common);
  }();
  check_rights_to_write(common.name.ns);
  RecordName in_namespace;
  in_namespace.ns = common.name.ns;
  check_alone(in_namespace);
  if (list.count == 0) {
    check_owner_mode({in_namespace, {}});
  }
  Refusal refusal;
  if (!run_claims(list.calls, list.count, list.last, &refusal)) {
    raise_error(refusal);
  }
  JsonResult json;
  json.put("[");
  for (int i = 0; i < list.count; ++i) {
    put_claimed_key(list.calls[i].name.key, list.last[i], &json);
  }
  json.put("]");
  PG_RETURN_DATUM(json.as_jsonb());
}

}  // namespace fence
