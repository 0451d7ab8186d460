// Finds the keys, shards and record locks that the hashes in pg_locks stand for, for the views
// fence_holders and delegation_waiters. Only keys have an index by hash, so the search goes on to
// shards and record locks only while a hash is still unknown.
#include "pg_ext/base/rows.h"
#include "pg_ext/delegation/delegation_call.h"
#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/shard/space_change.h"
#include "pg_ext/state/life.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/access.h"

extern "C" {
#include "access/xlog.h"
#include "utils/array.h"
}

namespace fence {

namespace {

class Search {
 public:
  explicit Search(FunctionCallInfo fcinfo) : rows_(fcinfo) {
    HASHCTL layout{};
    layout.keysize = layout.entrysize = sizeof(uint64_t);
    layout.hcxt = CurrentMemoryContext;
    unknown_ = hash_create("fence: lock tags", 64, &layout, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
    Datum hash = 0;
    bool is_null = false;
    ArrayIterator hashes = array_create_iterator(PG_GETARG_ARRAYTYPE_P(0), 0, nullptr);
    while (array_iterate(hashes, &hash, &is_null)) {
      const int64_t number = is_null ? 0 : DatumGetInt64(hash);
      hash_search(unknown_, &number, HASH_ENTER, nullptr);
    }
  }

  void find_keys() {
    // No write reads the index by hash, so only here must it be as Fence made it.
    TableShape shape = shapes::record;
    shape.second = {"record_hash", {3}};
    OwnTable own = relations().record;
    own.shape = &shape;
    own.second = get_relname_relid(shape.second.name, get_rel_namespace(own.table));
    own.sound = 0;
    table_close(open_table(own, AccessShareLock), NoLock);  // refuses Citus, even without hashes
    HASH_SEQ_STATUS all;
    hash_seq_init(&all, unknown_);
    while (const void* hash = hash_seq_search(&all)) {
      IndexScan scan(own, &OwnTable::second);
      scan.equal(*static_cast<const int64_t*>(hash));
      scan.begin(GetActiveSnapshot());
      while (scan.next()) {
        const RecordName name = name_of(scan.row());
        if (take(name.hash) && may_read(name.ns)) {
          const StoredRecord record = record_of(scan.row());
          add(name, claimant_hash(name.hash, {record.epoch, record.writer}));
        }
      }
      scan.end();
    }
  }

  void find_shards() {
    IndexScan scan(relations().shard_space);
    scan.begin(GetActiveSnapshot());
    while (goes_on() && scan.next()) {
      const int shards = space_of(scan.row()).shards;
      RecordName name = shard_name(space_name_of(scan.row()), 0);
      for (int i = 0; i < shards && goes_on(); ++i) {
        const ShardText number(i);
        name.key = number.view();
        if (take(mark_hash(name)) && may_see_space(name.ns)) {
          const StoredShard shard = read_shard(name.ns, i);
          add(name, claimant_hash(mark_hash(name), {shard.epoch, shard.writer}),
              !is_nobody(shard.owner));
        }
      }
    }
    scan.end();
  }

  void find_delegations() {
    if (RecoveryInProgress()) {
      return;  // they are not logged
    }
    DelegationScan scan;
    while (goes_on() && scan.next()) {
      const RecordName& name = scan.name();
      if (take(name.hash) && may_read(name.ns)) {
        const StoredDelegation& stored = scan.stored();
        add(name, claimant_hash(name.hash, tenure_of(stored.delegation.holder, stored.acquired)),
            is_held(stored.delegation, moment_of(name.ns, find_life())));
      }
    }
    scan.end();
  }

 private:
  bool goes_on() const {
    CHECK_FOR_INTERRUPTS();
    return hash_get_num_entries(unknown_) > 0;
  }

  bool take(uint64_t hash) { return hash_search(unknown_, &hash, HASH_REMOVE, nullptr) != nullptr; }

  void add(const RecordName& name, uint64_t owner_hash, bool owned = true) {
    const bool shard = name.kind == Kind::shard;
    Datum values[] = {Int64GetDatum(static_cast<int64_t>(mark_hash(name))),
                      text_datum(name.ns),
                      text_datum(name.key),
                      text_datum(name.ns),
                      Int32GetDatum(shard ? shard_of_text(name.key) : 0),
                      Int64GetDatum(static_cast<int64_t>(owner_hash))};
    bool nulls[] = {false, shard, shard, !shard, !shard, !owned};
    rows_.add(values, nulls);
  }

  Rows rows_;
  HTAB* unknown_;
};

}  // namespace

// (hashes, of_delegations) -> (hash, namespace, key, space, shard, owner_hash)
FENCE_FUNCTION(fence_pg_lock_names) {
  check_may_read_any();
  Search search(fcinfo);
  if (!PG_GETARG_BOOL(1)) {
    search.find_keys();
    search.find_shards();
  }
  search.find_delegations();
  return 0;
}

}  // namespace fence
