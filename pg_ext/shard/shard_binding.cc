#include "pg_ext/shard/shard_binding.h"

#include "core/base/ring_hash.h"
#include "core/shard/shard.h"
#include "pg_ext/engine/arguments.h"
#include "pg_ext/engine/failure.h"
#include "pg_ext/engine/relations.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/state/shard_store.h"

namespace fence {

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
