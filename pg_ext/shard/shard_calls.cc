// The calls about a space as a whole: shard_space_create, shard_of, shard_release, shard_rebalance,
// shard_depose and shard_revision. fence_shard is shard_of without a space.
#include "core/base/argument.h"
#include "core/base/layer.h"
#include "core/hash/ring_hash.h"
#include "core/shard/executor_calls.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/shard/lease_arguments.h"
#include "pg_ext/shard/shard_binding.h"
#include "pg_ext/shard/shard_eviction.h"
#include "pg_ext/shard/shard_store.h"
#include "pg_ext/shard/space_change.h"
#include "pg_ext/shard/space_store.h"
#include "pg_ext/state/failover.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/quorum.h"
#include "pg_ext/txn/transaction.h"

namespace fence {

namespace {

void make_shards(std::string_view space, const SpaceRow& row, int64_t floor, int64_t now_ms) {
  ShardWriter writer(space);
  StoredShard shard;
  shard.seen = floor;
  shard.since_ms = now_ms;
  for (int i = 0; i < row.shards; ++i) {
    CHECK_FOR_INTERRUPTS();
    writer.store(i, shard);
  }
  writer.end();
}

void begin_space(std::string_view space, int shards, int64_t now_ms, SpaceRow* row) {
  row->shards = shards;
  row->boot = current_boot();
  row->due_ms = INT64_MAX;
  const int64_t floor = lost_epoch_floor();  // a failover may have lost the whole space
  row->incarnation = Max(row->incarnation, floor + 1);
  make_shards(space, *row, floor, now_ms);
}

// Other times hold from the next renewal on; what they make due is found then.
void set_times(int64_t lease_ms, int64_t revoke_ms, int64_t now_ms, SpaceRow* row) {
  row->lease_ms = lease_ms;
  row->revoke_ms = revoke_ms;
  row->due_ms = now_ms < row->due_ms ? now_ms : row->due_ms;
}

}  // namespace

// (space, shards, lease_ms, revoke_ms)
FENCE_FUNCTION(fence_pg_space_create) {
  check_not_doomed();
  const Arguments arguments(fcinfo);
  const std::string_view space = read_space_name(arguments);
  const int64_t shards = arguments.bounded(1, 1, most_shards, reasons::bad_shards);
  const int64_t lease_ms =
      arguments.bounded(2, least_lease_ms, most_lease_ms, reasons::bad_lease_ms);
  const int64_t revoke_ms = arguments.bounded(3, 0, most_revoke_ms, reasons::bad_revoke_ms);
  check_may_administer();
  check_alone({});
  check_home({});
  begin_own_transaction();
  note_ownership_change();
  lock_space(space);
  const int64_t now_ms = boottime_ms();
  SpaceRow row;
  const bool exists = read_space(space, &row);
  if (exists && row.shards != shards) {
    raise_error(reasons::other_shard_count, row.shards);
  }
  if (!exists) {
    begin_space(space, static_cast<int>(shards), now_ms, &row);
  }
  set_times(lease_ms, revoke_ms, exists ? now_ms : INT64_MAX, &row);
  write_space(space, row);
  flush_with_this_transaction();
  PG_RETURN_VOID();
}

void restart_space(std::string_view space) {
  const SpaceRow before = find_space(space);
  SpaceRow row;
  row.row = before.row;
  begin_space(space, before.shards, boottime_ms(), &row);
  set_times(before.lease_ms, before.revoke_ms, INT64_MAX, &row);
  write_space(space, row);
}

// (space, key)
FENCE_FUNCTION(fence_pg_shard_of) {
  const Arguments arguments(fcinfo);
  const std::string_view space = read_space_name(arguments);
  const std::string_view key = arguments.key(1, reasons::bad_key);
  check_may_see_space(space);
  PG_RETURN_INT32(shard_of(key, find_space(space).shards));
}

// (key, shards)
FENCE_FUNCTION(fence_pg_shard) {
  const Arguments arguments(fcinfo);
  const std::string_view key = arguments.key(0, reasons::bad_key);
  const int shards = arguments.is_null(1) ? 0 : DatumGetInt32(arguments.datum(1));
  if (shards < 1) {
    arguments.refuse(reasons::bad_shard_count);
  }
  PG_RETURN_INT32(shard_of(key, shards));
}

// (space, executor, shards) -> how many of its own it gave up
FENCE_FUNCTION(fence_pg_release) {
  check_not_doomed();
  const Arguments arguments(fcinfo);
  const std::string_view space = read_space_name(arguments);
  const ExecutorName name = read_executor_name(arguments);
  const ShardList list = read_shard_list(arguments, 2);
  begin_space_call(space);
  lock_space(space);
  lock_lease(space, name.id);
  wait_for_leases(space, {}, name.id);
  int64_t now_ms = 0;
  LoadedSpace loaded = load_locked_space(space, &now_ms);
  int released = 0;
  if (const Reason* refused = release_listed_shards(name.id, list.shards, list.count, now_ms,
                                                    &loaded.space, &released)) {
    raise_error(*refused);
  }
  finish_space(now_ms, &loaded);
  PG_RETURN_INT64(released);
}

// (space) -> how many shards are on their way
FENCE_FUNCTION(fence_pg_rebalance) {
  check_not_doomed();
  const Arguments arguments(fcinfo);
  const std::string_view space = read_space_name(arguments);
  begin_space_call(space);
  lock_space(space);
  wait_for_leases(space, {}, {});
  int64_t now_ms = 0;
  LoadedSpace loaded = load_locked_space(space, &now_ms);
  const int pending = rebalance(now_ms, &loaded.space);
  finish_space(now_ms, &loaded);
  evict_earlier_shard_owners(space, loaded.space.shard_count);
  PG_RETURN_INT64(pending);
}

// (space, shard) -> whether it had an owner
FENCE_FUNCTION(fence_pg_shard_depose) {
  check_not_doomed();
  const Arguments arguments(fcinfo);
  const std::string_view space = read_space_name(arguments);
  const int shard = arguments.is_null(1) ? -1 : DatumGetInt32(arguments.datum(1));
  if (shard < 0) {
    arguments.refuse(reasons::bad_shard_number);
  }
  begin_space_call(space);
  lock_space(space);
  wait_for_leases(space, {}, {});
  int64_t now_ms = 0;
  LoadedSpace loaded = load_locked_space(space, &now_ms);
  if (shard >= loaded.space.shard_count) {
    raise_error(reasons::bad_shard, loaded.space.shard_count);
  }
  const bool owned = depose_shard(shard, now_ms, &loaded.space);
  finish_space(now_ms, &loaded);
  PG_RETURN_BOOL(owned);
}

// (space) -> the revision, or NULL if a renewal would change it
FENCE_FUNCTION(fence_pg_shard_revision) {
  const Arguments arguments(fcinfo);
  const std::string_view space = read_space_name(arguments);
  check_may_see_space(space);
  const SpaceRow row = find_space(space);
  if (is_out_of_date(row)) {
    PG_RETURN_NULL();
  }
  const int64_t now_ms = boottime_ms();
  if (now_ms < row.due_ms) {
    PG_RETURN_INT64(row.revision);
  }
  FreshSnapshot fresh;
  LoadedSpace loaded = load_space(space, row, fresh.get());
  fresh.end();
  const Maybe<int64_t> revision = settled_revision(now_ms, &loaded.space);
  fcinfo->isnull = !revision.known;
  PG_RETURN_INT64(revision.value);
}

namespace {

// Raises the epoch of each shard to the greatest of its records.
void find_recorded(std::string_view ns, int shards, int64_t* greatest) {
  IndexScan scan(relations().record);
  scan.equal(ns);
  scan.begin(SnapshotSelf);
  while (scan.next()) {
    CHECK_FOR_INTERRUPTS();
    const StoredRecord record = record_of(scan.row());
    int64_t* known = &greatest[shard_of(name_of(scan.row()).key, shards)];
    *known = record.epoch > *known ? record.epoch : *known;
  }
  scan.end();
}

// records: else the floor alone has changed.
void mint_past(std::string_view ns, std::string_view space, int64_t floor, bool records) {
  if (const Reason* reason = judge_floor_in_space(floor)) {
    raise_error(about({ns, {}}, *reason));
  }
  SpaceRow row = find_space(space);
  auto* used = static_cast<int64_t*>(palloc(sizeof(int64_t) * static_cast<size_t>(row.shards)));
  for (int i = 0; i < row.shards; ++i) {
    used[i] = floor;
  }
  if (records) {
    find_recorded(ns, row.shards, used);
  }
  ShardWriter writer(space);
  for (int i = 0; i < row.shards; ++i) {
    StoredShard stored = read_shard(space, i);
    Shard shard;
    shard.epoch = stored.epoch;
    shard.seen = stored.seen;
    shard.owner = is_nobody(stored.owner) ? no_executor : 0;
    note_recorded(used[i], &shard);
    if (shard.changed) {
      stored.epoch = shard.epoch;
      stored.seen = shard.seen;
      writer.store(i, stored);
      ++row.revision;
    }
  }
  writer.end();
  write_space(space, row);
}

}  // namespace

void mint_past_records(std::string_view ns, std::string_view space) {
  mint_past(ns, space, namespace_rule(ns).floor, true);
}

void mint_past_floor(std::string_view ns, std::string_view space, int64_t floor) {
  mint_past(ns, space, floor, false);
}

}  // namespace fence
