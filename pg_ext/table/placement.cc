#include <algorithm>

#include "core/base/layer.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/owner_rights.h"

extern "C" {
#include "catalog/pg_namespace.h"
#include "common/hashfn.h"
#include "executor/spi.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/array.h"
#include "utils/guc.h"
#include "utils/inval.h"
}

namespace fence {

namespace {

const Reason elsewhere = {Code::configuration, "%k is stored on another node: %f",
                          "connect to that node and use only its keys, or retry if Citus routed "
                          "this single call and the key has just moved"};
const Reason just_moved = {Code::configuration,
                           "%k moved to this node after the snapshot was taken",
                           "retry in a new transaction"};
const Reason shard_just_moved = {Code::configuration,
                                 "Citus shard %n moved to this node after the snapshot was taken",
                                 "retry in a new transaction"};
const Reason on_worker = {Code::configuration, "a worker cannot read keys from all nodes",
                          "connect to the coordinator"};
const Reason passed_in_block = {
    Code::configuration,
    "Citus cannot route this call inside a transaction block, because it would not report a "
    "refused commit",
    "connect to the node that stores the key, or make the call in autocommit mode; a lock needs "
    "that node, because it would end with its statement"};
const Reason on_one_node = {
    Code::configuration, "the keys are distributed, but this call would change only one node",
    "make the call through run_command_on_all_nodes() on the coordinator; after restoring a dump "
    "of all keys, first run DROP VIEW fence_internal.distributed"};
const Reason not_together = {
    Code::configuration,
    "Fence's tables on this node are not distributed the way fence_distribute() set them up",
    "make sure that the node has the Citus metadata and the tables have no row security; after "
    "restoring a dump of all keys, run DROP VIEW fence_internal.distributed"};

// The columns of fence_internal.placements(), in its order (sql/pg/admin/distribution.sql).
enum Column {
  column_table,
  column_first_hash,
  column_last_hash,
  column_shard,
  column_group,
  column_node,
  column_placed_by,
  column_count
};

// The keys of a table that have these hashes.
struct Range {
  Oid table;
  int32 first_hash;
  int32 last_hash;
  Placement placement;
  const char* node;  // nullptr: this one
  TransactionId placed_by;
  LocalTransactionId locked_in;  // the transaction that has last locked the shard
};

// Citus tells of a change of its catalog as of a change of the table.
struct {
  uint64_t generation = 0;
  MemoryContext memory = nullptr;
  Range* ranges = nullptr;  // by table and hash
  size_t count = 0;
} known;

Range range_of(HeapTuple row, TupleDesc columns) {
  Datum values[column_count];
  bool nulls[column_count];
  heap_deform_tuple(row, columns, values, nulls);
  return {DatumGetObjectId(values[column_table]),
          DatumGetInt32(values[column_first_hash]),
          DatumGetInt32(values[column_last_hash]),
          {DatumGetInt64(values[column_shard]), DatumGetInt32(values[column_group])},
          nulls[column_node] ? nullptr : TextDatumGetCString(values[column_node]),
          DatumGetTransactionId(values[column_placed_by]),
          InvalidLocalTransactionId};
}

void keep(const SPITupleTable& rows) {
  if (known.memory == nullptr) {
    known.memory =
        AllocSetContextCreate(TopMemoryContext, "fence placements", ALLOCSET_SMALL_SIZES);
  }
  MemoryContextReset(known.memory);
  MemoryContext outer = MemoryContextSwitchTo(known.memory);
  known.ranges = static_cast<Range*>(palloc(sizeof(Range) * rows.numvals));
  for (known.count = 0; known.count < rows.numvals; ++known.count) {
    known.ranges[known.count] = range_of(rows.vals[known.count], rows.tupdesc);
  }
  MemoryContextSwitchTo(outer);
}

// Never in the caller's snapshot: what a move leaves behind stays there for a while.
void read_ranges() {
  const uint64_t before = settings_generation();
  PushActiveSnapshot(GetLatestSnapshot());
  SPI_connect();
  as_owner_of_fence([] { SPI_execute("SELECT * FROM fence_internal.placements()", true, 0); });
  keep(*SPI_tuptable);
  SPI_finish();
  PopActiveSnapshot();
  known.generation = before;
}

int32 hash_of(std::string_view key) {
  const Datum text = text_datum(key);
  const int32 hash = DatumGetInt32(DirectFunctionCall1Coll(hashtext, C_COLLATION_OID, text));
  pfree(DatumGetPointer(text));
  return hash;
}

Range* find_range(Oid table, int32 hash) {
  if (known.generation != settings_generation()) {
    read_ranges();
  }
  Range* end = known.ranges + known.count;
  Range* found = std::partition_point(known.ranges, end, [&](const Range& one) {
    return one.table < table || (one.table == table && one.last_hash < hash);
  });
  if (found == end || found->table != table || hash < found->first_hash) {
    raise_error(not_together);
  }
  return found;
}

Oid find_function(const char* name) {
  return DatumGetObjectId(DirectFunctionCall1(regprocin, CStringGetDatum(name)));
}

// The lock that Citus's own writes take, and its moves wait for. Whatever becomes of savepoints.
void lock_shard(int64_t shard) {
  const Oid function = find_function("pg_catalog.lock_shard_metadata");
  Datum number = Int64GetDatum(shard);
  const ArrayType* shards =
      construct_array(&number, 1, INT8OID, 8, FLOAT8PASSBYVAL, TYPALIGN_DOUBLE);
  ResourceOwner outer = CurrentResourceOwner;
  CurrentResourceOwner = TopTransactionResourceOwner;
  as_owner_of_fence(
      [&] { OidFunctionCall2(function, Int32GetDatum(ShareLock), PointerGetDatum(shards)); });
  CurrentResourceOwner = outer;
}

const Range& lock_range(Oid table, int32 hash) {
  VirtualTransactionId transaction;
  GET_VXID_FROM_PGPROC(transaction, *MyProc);
  Range* range = nullptr;
  do {
    range = find_range(table, hash);
    // Also of a shard that is elsewhere: it may be on its way here.
    if (range->locked_in != transaction.localTransactionId) {
      lock_shard(range->placement.shard);
      range->locked_in = transaction.localTransactionId;
      AcceptInvalidationMessages();
    }
  } while (known.generation != settings_generation());
  return *range;
}

[[noreturn]] void refuse_elsewhere(const RecordName& name, const char* node) {
  Refusal refusal = about(name, elsewhere);
  refusal.fault = node;
  raise_error(refusal);
}

// Citus knows its own sessions in the same way.
bool is_session_of(std::string_view application) {
  return std::string_view(application_name).rfind(application, 0) == 0;
}

// It would see none of the rows. The number of a transaction of long ago may seem to lie ahead.
bool is_newer_than_snapshot(const Range& range) {
  return ActiveSnapshotSet() && XidInMVCCSnapshot(range.placed_by, GetActiveSnapshot()) &&
         TransactionIdPrecedes(range.placed_by, ReadNextTransactionId());
}

void add_node(const char* node, const RecordName* name, Reach* reach) {
  for (int i = 0; i < list_length(reach->nodes); ++i) {
    if (strcmp(static_cast<char*>(list_nth(reach->nodes, i)), node) == 0) {
      return;
    }
  }
  char* copy = pstrdup(node);
  if (!DatumGetBool(OidFunctionCall0(find_function("pg_catalog.citus_is_coordinator")))) {
    name != nullptr ? refuse_elsewhere(*name, copy) : raise_error(on_worker);
  }
  reach->nodes = lappend(reach->nodes, copy);
}

}  // namespace

bool is_distributed(Oid table) {
  const Oid oid = get_relname_relid("pg_dist_partition", PG_CATALOG_NAMESPACE);
  if (!OidIsValid(oid)) {
    return false;
  }
  Relation catalog = table_open(oid, AccessShareLock);
  ScanKeyData key;
  ScanKeyInit(&key, get_attnum(oid, "logicalrelid"), BTEqualStrategyNumber, F_OIDEQ,
              ObjectIdGetDatum(table));
  SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, nullptr, 1, &key);
  const bool found = HeapTupleIsValid(systable_getnext(scan));
  systable_endscan(scan);
  table_close(catalog, AccessShareLock);
  return found;
}

Placement find_placement(const OwnTable& whole, const RecordName& name) {
  if (IsTransactionBlock() && is_session_of("citus_internal")) {
    raise_error(about(name, passed_in_block));
  }
  const Range& range = lock_range(whole.table, hash_of(name.key));
  if (range.node != nullptr) {
    refuse_elsewhere(name, range.node);
  }
  if (is_newer_than_snapshot(range)) {
    raise_error(about(name, just_moved));
  }
  ForceSyncCommit();  // a move by logical replication takes along what is written out, and no more
  return range.placement;
}

bool is_on_this_node(const RecordName& name) {
  const OwnTable& records = relations().record;
  return records.spread != Spread::nodes ||
         lock_range(records.table, hash_of(name.key)).node == nullptr;
}

void add_reach(const OwnTable& whole, const RecordName* name, Reach* reach) {
  const int64_t last = name != nullptr ? hash_of(name->key) : INT32_MAX;
  for (int64_t hash = name != nullptr ? last : INT32_MIN; hash <= last;) {
    // The record's shard first, as a move and every call do.
    lock_range(relations().record.table, static_cast<int32>(hash));
    const Range& range = lock_range(whole.table, static_cast<int32>(hash));
    hash = int64_t{range.last_hash} + 1;
    if (range.node == nullptr) {
      if (is_newer_than_snapshot(range)) {
        raise_error(shard_just_moved, range.placement.shard);
      }
      auto* copy = static_cast<Placement*>(palloc(sizeof(Placement)));
      *copy = range.placement;
      reach->shards = lappend(reach->shards, copy);
    } else if (!is_session_of("citus_run_command")) {
      add_node(range.node, name, reach);
    }
  }
}

uint64_t hash_local_placements() {
  uint64_t hash = 0;
  const Oid table = relations().record.table;
  for (int64_t first = INT32_MIN; first <= INT32_MAX;) {
    const Range* one = find_range(table, static_cast<int32>(first));
    if (one->node == nullptr) {
      hash = hash_combine64(hash, hash_bytes_uint32_extended(one->placed_by, one->placement.shard));
    }
    first = int64_t{one->last_hash} + 1;
  }
  return hash;
}

void check_set_on_all_nodes() {
  if (relations().record.spread == Spread::nodes && !is_session_of("citus_run_command") &&
      layer(Layer::all_nodes)) {
    raise_error(on_one_node);
  }
}

}  // namespace fence
