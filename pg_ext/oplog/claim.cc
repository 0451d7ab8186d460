// A claim: a look without a lock (a stale one must not queue before the owner), the
// key locked, the record read and judged again, written, and the end of the log read.
#include <cstdlib>

#include "core/base/argument.h"
#include "core/base/failpoint.h"
#include "core/base/layer.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "core/base/ring_hash.h"
#include "pg_ext/base/json.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/engine/arguments.h"
#include "pg_ext/engine/evidence.h"
#include "pg_ext/engine/key_lock.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/shard_store.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/assertions.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/owned_write.h"
#include "pg_ext/txn/transaction.h"

namespace fence {

// Taking ownership of keys.

namespace {

// A refusal that means "somebody else owns it" is an answer to who only tries.
bool answer_refused(const OwnerCall& call, Refusal* refusal) {
  refusal->ns = call.name.ns;
  refusal->key = call.name.key;
  note_refusal(*refusal);
  if (!is_refused_claim(*refusal)) {
    raise_error(*refusal);
  }
  return false;
}

// The shard space of a namespace, while claims of its keys are made.
struct Space {
  std::string_view name;  // empty: the namespace is bound to none
  int shards = 0;
};

Space space_of(std::string_view ns, const NamespaceRule& rule) {
  Space space;
  if (rule.in_space) {
    space.name = shard_space_of(ns);
    space.shards = shards_of_space(space.name);
  }
  return space;
}

// False, with the refusal, where the claimant does not own the shard of the key.
bool judge_in_space(const OwnerCall& call, const Space& space, Refusal* refusal) {
  if (space.name.empty() || !layer(Layer::bound_claim)) {
    return true;
  }
  *refusal = judge_stored_shard(space.name, shard_of(call.name.key, space.shards), call.claimant);
  return !refusal->refused() || answer_refused(call, refusal);
}

// False, with the refusal, where somebody else owns the key.
bool judge(const OwnerCall& call, const NamespaceRule& rule, const StoredRecord& record,
           ClaimVerdict* verdict, Refusal* refusal) {
  const int64_t floor = layer(Layer::floor_check) ? rule.floor : -1;
  *verdict = judge_claim(record.ownership(), floor, call.claimant);
  if (verdict->action != ClaimAction::refuse) {
    return true;
  }
  *refusal = claim_refusal(verdict->refusal, record.ownership(), floor, call.claimant);
  refusal->in_space = rule.in_space;
  return answer_refused(call, refusal);
}

// A deleted key begins a new life: what is left of the earlier one is not shown.
void begin_epoch(const Claimant& claimant, const LogEnd& end, StoredRecord* record) {
  if (record->exists && !record->lives) {
    begin_life(claimant.epoch, record);
  }
  record->lives = true;
  record->published = Maybe<Seal>();
  record->epoch = claimant.epoch;
  record->lineage = 0;
  record->writer = claimant.writer;
  record->trimmed = end.trimmed;
  record->tail_at_claim = end.last_ever();
}

// Under the key's lock. Nothing of an older epoch can become visible any more, so the
// end that is read now is the end.
bool take(const OwnerCall& call, const NamespaceRule& rule, LastIdx* last, Refusal* refusal) {
  StoredRecord record = read_record(call.name, Reading::locked);
  ClaimVerdict verdict;
  if (!judge(call, rule, record, &verdict, refusal)) {
    return false;
  }
  const LogEnd end = find_log_end(call.name, record);
  if (verdict.action == ClaimAction::take) {
    begin_epoch(call.claimant, end, &record);
    write_record(call.name, record);
  }
  *last = end.last_ever() >= 0 ? LastIdx(end.last_ever()) : LastIdx();
  return true;
}

// It may have been bound to another one while the locks were waited for.
void check_same_space(const RecordName& name, const NamespaceRule& rule, const Space& space) {
  if (space_of(name.ns, rule).name != space.name) {
    raise_error(about(name, reasons::mode_changed));
  }
}

int compare_hash(const void* left, const void* right) {
  const uint64_t a = *static_cast<const uint64_t*>(left);
  const uint64_t b = *static_cast<const uint64_t*>(right);
  return a < b ? -1 : a > b ? 1 : 0;
}

// In one order, so that two claims of the same keys do not wait in a circle; and last, since who
// moves shards waits for this, Share of the space, in which no shard moves then.
void lock_all(const OwnerCall* calls, int count, const Space& space) {
  auto* hashes = static_cast<uint64_t*>(palloc(sizeof(uint64_t) * static_cast<size_t>(count)));
  for (int i = 0; i < count; ++i) {
    hashes[i] = calls[i].name.hash;
  }
  qsort(hashes, static_cast<size_t>(count), sizeof *hashes, compare_hash);
  for (int i = 0; i < count; ++i) {
    if (i == 0 || hashes[i] != hashes[i - 1]) {
      lock_key_for_claim(hashes[i]);
    }
  }
  if (!space.name.empty()) {
    hold_lock_for(key_tag(space_hash(space.name)), ShareLock, settings.commit_wait);
  }
  lock_domain_for_claim();
  pfree(hashes);
}

}  // namespace

// Claims all keys or none, in a transaction that consists of it and is flushed whatever
// synchronous_commit says. Fills last in the order of the calls. A key that is owned by
// somebody else is the answer false with *refusal; everything else that goes wrong is
// raised.
bool run_claims(const OwnerCall* calls, int count, LastIdx* last, Refusal* refusal) {
  if (count > 0) {
    check_home_for_claim(calls[0].name.ns);
  }
  Space space;  // all of them are of one namespace
  for (int i = 0; i < count; ++i) {
    ClaimVerdict verdict;
    const NamespaceRule rule = check_owner_mode(calls[i]);
    space = i == 0 ? space_of(calls[i].name.ns, rule) : space;
    if (!judge_in_space(calls[i], space, refusal) ||
        !judge(calls[i], rule, read_record(calls[i].name, Reading::glance), &verdict, refusal)) {
      return false;
    }
  }
  begin_own_transaction();
  if (layer(Layer::claim_lock)) {
    lock_all(calls, count, space);
  }
  NamespaceRule rule;
  if (count > 0) {
    rule = settle_owner_mode(calls[0]);
    check_same_space(calls[0].name, rule, space);
  }
  for (int i = 0; i < count; ++i) {
    if (!judge_in_space(calls[i], space, refusal) || !take(calls[i], rule, &last[i], refusal)) {
      return false;
    }
  }
  FENCE_FAILPOINT("claim.stored");
  if (layer(Layer::durable_claim)) {
    flush_with_this_transaction();
  }
  return true;
}

// The forms of a claim: oplog_metadata_upsert, its quiet form, and many at once.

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
