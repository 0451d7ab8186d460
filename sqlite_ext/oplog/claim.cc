// Claims: oplog_metadata_upsert, its quiet form, and many at once.
#include "core/base/failpoint.h"
#include "core/base/layer.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/history.h"
#include "sqlite_ext/txn/owner_write.h"
#include "sqlite_ext/txn/side_connection.h"

namespace fence {

namespace {

struct Claim {
  OwnerCall caller;
  LastIdx last;  // This is the answer.
};

// The claims of one call succeed or fail together.
using Claims = std::span<Claim>;

// In a shard space, only the owner of a key's shard can claim it, at the shard's epoch. After that,
// the key's record decides.
ClaimAction judge_log_claim(Call& call, const OwnerCall& caller, const LogState& log) {
  if (log.space.bound() && layer(Layer::bound_claim)) {
    check_owner_of_key(call, log.seal_key, log.space.name(), caller.name.key, caller.claimant);
  }
  const int64_t floor = layer(Layer::floor_check) ? log.rule.floor : -1;
  const ClaimVerdict verdict = judge_claim(log.ownership(), floor, caller.claimant);
  if (verdict.action == ClaimAction::refuse) {
    call.refuse(claim_refusal(verdict.refusal, log.ownership(), floor, caller.claimant));
  }
  return verdict.action;
}

// Refuses the claims by what is stored now, without a lock. Returns whether all of them only
// reopen their keys. On a side connection, `interruptible` is the application's call, because
// sqlite3_interrupt reaches only that.
bool judge_claims(Call& call, Claims claims, Call* interruptible = nullptr) {
  bool all_reopen = true;
  for (int64_t i = 0; i < std::ssize(claims) && call.ok(); ++i) {
    const OwnerCall& caller = claims[i].caller;
    const About about(call, caller.name);
    all_reopen &=
        judge_log_claim(call, caller, read_claimed_log(call, caller)) == ClaimAction::reopen;
    if (interruptible != nullptr && !may_go_on(*interruptible, i)) {
      call.adopt(*interruptible);
    }
  }
  return all_reopen && call.ok();
}

void write_claim(Call& call, Claim& claim) {
  const OwnerCall& caller = claim.caller;
  const About about(call, caller.name);
  LogState log = read_claimed_log(call, caller);
  const ClaimAction action = judge_log_claim(call, caller, log);
  if (!call.ok()) {
    return;
  }
  FENCE_FAILPOINT("claim.judged");
  if (action == ClaimAction::reopen) {
    remember_epoch(call, caller);
  } else {
    call.note_write();
    record_takeover(call, caller, {}, log);
    take_over(call, caller, log);
    remember_claim(call, caller);
  }
  FENCE_FAILPOINT("claim.stored");
  claim.last = log.last_idx();
}

void write_claims(Call& call, Claims claims) {
  // The application's transaction goes on after a refusal, so none may come after the first write.
  if (claims.size() > 1 && !call.connection()->own_transaction) {
    judge_claims(call, claims);
  }
  for (size_t i = 0; i < claims.size() && call.ok(); ++i) {
    write_claim(call, claims[i]);
  }
  FENCE_FAILPOINT("claim.before_commit");
}

// After BEGIN, reopening a key is only an assertion and must not take the write lock. A takeover
// must take it before it reads (see write_scope.h). Returns whether all claims only reopen their
// keys. A stale claim is refused here, without the lock.
bool look_before_locking(Call& call, Claims claims) {
  const bool has_snapshot = sqlite3_txn_state(call.db(), "main") != SQLITE_TXN_NONE;
  Connection* side = side_connection(call);
  Attempt newest(call, side);
  // Without a snapshot, the side connection looks first, so that a takeover does not open one.
  if (!has_snapshot) {
    const bool reopens = side != nullptr && judge_claims(newest, claims, &call);
    if (!reopens && !newest.failure().dooms()) {
      return false;
    }
  }
  enter_block(call);
  const bool all_reopen = judge_claims(call, claims);
  // In a shared cache, the caller's snapshot may be an older one that a neighbour keeps open.
  if (!newest.ok() && shares_cache(call.db())) {
    call.adopt(newest);
  }
  return all_reopen && call.ok();
}

void run_claims(Call& call, Claims claims) {
  const bool is_unlocked_block = sqlite3_get_autocommit(call.db()) == 0 &&
                                 sqlite3_txn_state(call.db(), "main") != SQLITE_TXN_WRITE;
  if (is_unlocked_block && look_before_locking(call, claims)) {
    call.transaction().durable = true;  // The first claim may have been killed before its flush.
    return write_claims(call, claims);
  }
  const auto judge = [&](Call& asked) { judge_claims(asked, claims); };
  const auto write = [&] { write_claims(call, claims); };
  run_durably(call, judge, write, OnRefusal::go_on);
  FENCE_FAILPOINT("claim.after_commit");
}

LastIdx claim_one(Call& call, const OwnerCall& caller) {
  Claim claim{caller, {}};
  check_epoch_given(call, caller);
  run_claims(call, {&claim, 1});
  return claim.last;
}

// `common` has the namespace and the writer of all claims.
Claims read_claims(SqlCall& call, int argument, const OwnerCall& common) {
  const auto take = [&](const JsonElement& element, Claim* claim) {
    OwnerCall& caller = claim->caller = common;
    return take_claim(element, call.new_key_digits(), &caller.name.key, &caller.claimant.epoch);
  };
  const Claims claims = read_list<Claim>(call, argument, lists::claims, take);
  AssertedKeys seen;
  for (int64_t i = 0; i < std::ssize(claims) && may_go_on(call, i); ++i) {
    const LogName& name = claims[i].caller.name;
    call.require(seen.find(name.ns, name.key) == nullptr, reasons::repeated_claim, i + 1);
    call.require_memory(seen.add(name.ns, name.key, 0, 0));
  }
  return claims;
}

}  // namespace

// (namespace, key, epoch, writer): the log's last idx, or NULL.
FENCE_FUNCTION(oplog_metadata_upsert) { call.result(claim_one(call, call.owner_call())); }

// The same, but it answers a refused claim in JSON instead of raising it.
FENCE_FUNCTION(try_oplog_metadata_upsert) {
  const OwnerCall caller = call.owner_call();
  Attempt attempt(call);
  const LastIdx last = claim_one(attempt, caller);
  const Refusal& refusal = attempt.failure().refusal();
  JsonResult json(call.context());
  if (attempt.ok()) {
    put_owned(last, &json);
  } else if (is_refused_claim(refusal)) {
    put_not_owned(refusal, &json);
    call.connection()->evidence.keep(refusal);
  } else {
    return call.adopt(attempt);
  }
  json.finish();
}

// (namespace, claims, writer): claims many keys with one flush.
FENCE_FUNCTION(oplog_metadata_upsert_many) {
  OwnerCall common;
  common.name.ns = call.ns();
  common.claimant.writer = call.writer(2);
  const Claims claims = read_claims(call, 1, common);
  if (claims.empty()) {
    check_mode(call, common, judge_owner_mode);
  } else {
    run_claims(call, claims);
  }
  if (!call.ok()) {
    return;
  }
  JsonResult json(call.context());
  json.put("[");
  for (const Claim& claim : claims) {
    put_claimed_key(claim.caller.name.key, claim.last, &json);
  }
  json.put("]");
  json.finish();
}

}  // namespace fence
