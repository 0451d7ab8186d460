// What the views shard_assignments and executors show: each space that the caller may see, as its
// snapshot has it.
#include "core/base/argument.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/rows.h"
#include "pg_ext/engine/arguments.h"
#include "pg_ext/engine/key_lock.h"
#include "pg_ext/engine/relations.h"
#include "pg_ext/shard/space_access.h"
#include "pg_ext/state/shard_owner.h"
#include "pg_ext/state/space_store.h"

namespace fence {

namespace {

// The clock as far as it says anything about what is stored: where that is of another run of a
// machine nobody knows how much time has passed.
struct Clock {
  int64_t now_ms;
  bool known;

  int64_t since(int64_t since_ms) const {
    return known && now_ms > since_ms ? now_ms - since_ms : 0;
  }
};

// Calls take(space, clock) for each.
template <typename Take>
void for_each_space(Take take) {
  IndexScan scan(relations().shard_space);
  scan.begin(SnapshotAny);
  while (scan.next()) {
    if (!scan.in_snapshot() || !may_see_space(space_name_of(scan.row()))) {
      continue;
    }
    const SpaceRow row = space_of(scan.row());
    const LoadedSpace loaded = load_space(space_name_of(scan.row()), row, GetActiveSnapshot());
    take(loaded, Clock{boottime_ms(), row.boot == current_boot()});
  }
  scan.end();
}

Datum fingerprint_datum(const WriterHash& hash) {
  return CStringGetTextDatum(fingerprint(hash).text);
}

}  // namespace

// () -> (space, shard, epoch, executor, writer, address, remaining_ms, ownerless_ms, revoke_ms,
// next, mark, claimant_mark)
FENCE_FUNCTION(fence_pg_assignments) {
  Rows rows(fcinfo);
  for_each_space([&](const LoadedSpace& loaded, const Clock& clock) {
    const ShardSpace& space = loaded.space;
    for (int i = 0; i < space.shard_count; ++i) {
      const Shard& shard = space.shards[i];
      const uint64_t mark = mark_hash(shard_name(loaded.name, i));
      Datum values[12] = {text_datum(loaded.name), Int32GetDatum(i), Int64GetDatum(shard.epoch)};
      bool nulls[12] = {false, false, shard.epoch < 0, true, true, true, true, true, true, true};
      values[10] = Int64GetDatum(static_cast<int64_t>(mark));
      nulls[11] = shard.owner == no_executor;
      if (shard.owner == no_executor) {
        values[7] = Int64GetDatum(clock.since(shard.since_ms));
        nulls[7] = false;
      } else {
        const Executor& owner = space.executors[shard.owner];
        const uint64_t claimant_mark = claimant_hash(mark, {shard.epoch, owner.writer});
        values[3] = fingerprint_datum(owner.id);
        values[4] = fingerprint_datum(owner.writer);
        values[5] = text_datum(owner.address);
        values[6] =
            Int64GetDatum(owner.tenure == Tenure::live ? remaining_ms(owner, clock.now_ms) : 0);
        values[11] = Int64GetDatum(static_cast<int64_t>(claimant_mark));
        nulls[3] = nulls[4] = nulls[5] = false;
        nulls[6] = !clock.known;
      }
      if (shard.next != no_executor) {
        values[8] = Int64GetDatum(clock.since(shard.since_ms));
        values[9] = fingerprint_datum(space.executors[shard.next].id);
        nulls[8] = nulls[9] = false;
      }
      rows.add(values, nulls);
    }
  });
  return 0;
}

// () -> (space, executor, writer, address, remaining_ms, shards, revoking, replacements)
FENCE_FUNCTION(fence_pg_executors) {
  Rows rows(fcinfo);
  for_each_space([&](const LoadedSpace& loaded, const Clock& clock) {
    const ShardSpace& space = loaded.space;
    for (int i = 0; i < space.executor_count; ++i) {
      const Executor& one = space.executors[i];
      if (one.tenure != Tenure::live) {
        continue;
      }
      const OwnedShards holding = holding_of(loaded, i);
      int revoking = 0;
      for (int j = 0; j < holding.count; ++j) {
        revoking += holding.shards[j].asked_back ? 1 : 0;
      }
      const bool recent = !clock.known || clock.now_ms - one.replaced_ms < space.lease_ms;
      Datum values[8] = {text_datum(loaded.name),
                         fingerprint_datum(one.id),
                         fingerprint_datum(one.writer),
                         text_datum(one.address),
                         Int64GetDatum(remaining_ms(one, clock.now_ms)),
                         Int64GetDatum(holding.count),
                         Int64GetDatum(revoking),
                         Int64GetDatum(recent ? one.replacements : 0)};
      bool nulls[8] = {};
      nulls[4] = !clock.known;
      rows.add(values, nulls);
      pfree(holding.shards);
    }
  });
  return 0;
}

}  // namespace fence
