// Who stands in the way of an owner: fence_holders, fence_drain, fence_evict.
#include "core/base/argument.h"
#include "core/base/layer.h"
#include "core/hash/ring_hash.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/shard/shard_eviction.h"
#include "pg_ext/shard/shard_store.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/owned_write.h"

namespace fence {

namespace {

// What was asserted by those who may stand in the way: the key or, where its owner has its shard as
// well, that.
struct Asserted {
  RecordName key;
  RecordName shard;
  bool has_shard;
};

Asserted asserted_for(const OwnerCall& call, bool in_space) {
  Asserted asserted = {call.name, {}, false};
  if (in_space) {
    const std::string_view space = shard_space_of(call.name.ns);
    const int shard = shard_of(call.name.key, shards_of_space(space));
    asserted.shard = shard_name(space, shard);
    asserted.has_shard = !judge_stored_shard(space, shard, call.claimant).refused();
  }
  return asserted;
}

// As current owner, or not at all. Nothing is stored, but a standby does not see the primary's
// locks, and these calls are for those who write.
Asserted check_owner(const OwnerCall& call) {
  check_rights_to_write(call.name.ns);
  check_home(call.name.ns);
  const NamespaceRule rule = check_owner_mode(call);
  const StoredRecord record = read_record(call.name, Reading::unlocked);
  const Reason* reason = judge_owner(record.ownership(), call.claimant);
  const Asserted asserted = asserted_for(call, rule.in_space);
  // A shard's owner writes a table that is protected by shard without claiming the key.
  if (reason != nullptr && !asserted.has_shard) {
    raise_error(refusal_by(record, call.name, call.claimant, *reason));
  }
  return asserted;
}

// Each once, although a transaction may stand in both.
Holders joined(const Holders& left, const Holders& right) {
  const int most = left.count + right.count + 1;
  Holders all;
  all.ids = static_cast<VirtualTransactionId*>(palloc(sizeof *all.ids * static_cast<size_t>(most)));
  std::memcpy(all.ids, left.ids, sizeof *all.ids * static_cast<size_t>(left.count));
  all.count = left.count;
  for (int i = 0; i < right.count; ++i) {
    if (!contains(left, right.ids[i])) {
      all.ids[all.count++] = right.ids[i];
    }
  }
  return all;
}

Holders find_asserting(const RecordName& name) {
  return find_holders(key_tag(mark_hash(name)), AccessExclusiveLock);
}

Holders without_owner(Holders holders, const RecordName& name, const Claimant& owner) {
  remove_holders(&holders, find_holders(claimant_tag(mark_hash(name), owner), AccessExclusiveLock));
  return holders;
}

// An assertion of the shard at its current epoch says nothing about this key: the owner makes one
// for each of its keys, and so does an open claim.
Holders with_earlier_shard_owners(const Holders& holders, const Asserted& asserted,
                                  const Claimant& owner) {
  return asserted.has_shard
             ? joined(holders, without_owner(find_asserting(asserted.shard), asserted.shard, owner))
             : holders;
}

Holders find_evictable(const Asserted& asserted, const Claimant& owner) {
  return with_earlier_shard_owners(find_asserting(asserted.key), asserted, owner);
}

// Also those that may have asserted the key among very many.
Holders find_superseded(const Asserted& asserted, const Claimant& owner) {
  Holders many = find_holders(many_tag(), AccessExclusiveLock);
  if (asserted.has_shard) {
    many = without_owner(many, asserted.shard, owner);
  }
  return with_earlier_shard_owners(
      without_owner(joined(find_asserting(asserted.key), many), asserted.key, owner), asserted,
      owner);
}

void drop_gone(Holders* holders) {
  keep_holders(holders, [](const VirtualTransactionId& id) { return !is_gone(id); });
}

bool has_passed(int64_t since, int64_t ms) { return monotonic_ms() - since >= ms; }

}  // namespace

// Those found at the start, so that the owner's own writes of now are not waited for.
FENCE_FUNCTION(fence_pg_drain) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  int64_t timeout_ms = 0;
  const OwnerCall call =
      arguments.owner_call([&] { timeout_ms = arguments.number(4, reasons::bad_timeout); });
  const Asserted asserted = check_owner(call);
  const int64_t begin = monotonic_ms();
  Holders superseded = find_superseded(asserted, call.claimant);
  drop_gone(&superseded);
  while (superseded.count > 0 && !has_passed(begin, timeout_ms)) {
    nap();
    drop_gone(&superseded);
  }
  PG_RETURN_BOOL(superseded.count == 0);
}

namespace {

// Whether the transaction is an uncommitted acquire, campaign or depose of the key that is still
// safe from eviction.
bool is_honoured_claimant(const RecordName& name, const VirtualTransactionId& id) {
  return layer(Layer::evict_spares) &&
         contains(find_holders(claim_queue_tag(name.hash), ExclusiveLock), id) &&
         monotonic_ms() < honoured_until(id);
}

// During the wait, the caller may have lost the key or the shard, and the transaction may have
// claimed the key.
bool may_evict(const OwnerCall& call, const VirtualTransactionId& id) {
  const StoredRecord record = read_record(call.name, Reading::glance);
  const Asserted asserted = asserted_for(call, namespace_rule(call.name.ns).in_space);
  return (judge_owner(record.ownership(), call.claimant) == nullptr || asserted.has_shard) &&
         contains(find_evictable(asserted, call.claimant), id) &&
         !is_honoured_claimant(call.name, id);
}

}  // namespace

// One look at each: ends those whose time is up and forgets them and those that are gone.
// True while one is left whose time could run out before the deadline does.
bool evict_due(const OwnerCall& call, Holders* holders, IdleWatch* watches, int64_t deadline,
               Holders* ended) {
  bool pending = false;
  int kept = 0;
  for (int i = 0; i < holders->count; ++i) {
    const VirtualTransactionId id = holders->ids[i];
    const bool due = watches[i].is_due(id);
    if (is_gone(id) || (due && may_terminate(id) && !may_evict(call, id))) {
      continue;
    }
    if (due && watches[i].end_holder(call.name)) {
      ended->ids[ended->count++] = id;
      continue;
    }
    const int64_t since = watches[i].since();
    pending = pending || (!due && since != 0 && since <= deadline);
    holders->ids[kept] = id;
    watches[kept++] = watches[i];
  }
  holders->count = kept;
  return pending;
}

int count_of_superusers(const Holders& holders) {
  int count = 0;
  for (int i = 0; i < holders.count; ++i) {
    count += may_terminate(holders.ids[i]) ? 0 : 1;
  }
  return count;
}

// All that waited for their client when the call began, or came to it before
// fence.evict_after had passed, if they go on to wait for that long.
FENCE_FUNCTION(fence_pg_evict) {
  check_not_doomed();
  const OwnerCall call = Arguments(fcinfo).owner_call();
  const Asserted asserted = check_owner(call);
  const int64_t deadline = monotonic_ms() + settings.evict_after;
  Holders holders = find_evictable(asserted, call.claimant);
  keep_holders(&holders, [&](const VirtualTransactionId& id) {
    return !is_honoured_claimant(call.name, id);
  });
  const auto places = static_cast<size_t>(holders.count) + 1;
  Holders signalled = {static_cast<VirtualTransactionId*>(palloc(sizeof *holders.ids * places)), 0};
  auto* watches = static_cast<IdleWatch*>(palloc0(sizeof(IdleWatch) * places));
  while (evict_due(call, &holders, watches, deadline, &signalled) ||
         (holders.count > 0 && monotonic_ms() < deadline)) {
    nap();
  }
  const int ended = signalled.count;
  // They are gone when it returns, if the server is not too busy to end them.
  const int64_t begin = monotonic_ms();
  drop_gone(&signalled);
  while (signalled.count > 0 && !has_passed(begin, settings.evict_after)) {
    nap();
    drop_gone(&signalled);
  }
  watch_other_owners(call);  // one that is still at work may freeze later
  if (asserted.has_shard) {
    watch_earlier_shard_owners(asserted.shard);
  }
  const int left = count_of_superusers(holders);
  if (left > 0) {
    ereport(NOTICE,
            (errmsg_plural("did not terminate %d session because it belongs to a superuser",
                           "did not terminate %d sessions because they belong to superusers", left,
                           left)));
  }
  PG_RETURN_INT64(ended);
}

}  // namespace fence
