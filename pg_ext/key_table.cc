#include "pg_ext/key_table.h"

#include "pg_ext/failure.h"

extern "C" {
#include "catalog/partition.h"
#include "catalog/pg_inherits.h"
#include "partitioning/partbounds.h"
#include "partitioning/partdesc.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/partcache.h"
}

namespace fence {

namespace {

struct Partition {
  Oid table;
  uint64_t generation;  // own is right as of that many changes
  OwnTable own;
};
HTAB* known = nullptr;
uint64_t changes = 1;

// Counts and nothing else: it may come in the middle of a call that uses the numbers.
void on_table_change(Datum, Oid table) {
  if (table == InvalidOid || hash_search(known, &table, HASH_FIND, nullptr) != nullptr) {
    ++changes;
  }
}

const OwnTable& partition(Oid table) {
  if (known == nullptr) {
    known = make_table_cache("fence partitions", sizeof(Partition));
    CacheRegisterRelcacheCallback(on_table_change, 0);
  }
  LockRelationOid(table, AccessShareLock);  // brings the news of it
  bool existed = false;
  auto* one = static_cast<Partition*>(hash_search(known, &table, HASH_ENTER, &existed));
  if (!existed || !is_current(Layer::cache_partitions, one->generation, changes)) {
    const uint64_t before = changes;
    one->generation = 0;  // an error leaves it so
    one->own = OwnTable();
    one->own.shape = &shapes::entry;
    one->own.table = table;
    one->own.key =
        get_relname_relid(psprintf("%s_pkey", get_rel_name(table)), get_rel_namespace(table));
    one->own.is_partition = true;
    one->generation = before;
  }
  return one->own;
}

// As the server routes a row.
Oid route(Relation table, std::string_view key) {
  PartitionKey rule = RelationGetPartitionKey(table);
  Datum value = text_datum(key);
  bool is_null = false;
  const uint64 hash =
      compute_partition_hash_value(1, rule->partsupfunc, rule->partcollation, &value, &is_null);
  pfree(DatumGetPointer(value));
  const PartitionDescData* parts = RelationGetPartitionDesc(table, false);
  const PartitionBoundInfoData* bounds = parts->boundinfo;
  const int part =
      parts->nparts == 0 ? -1 : bounds->indexes[hash % static_cast<uint64>(bounds->nindexes)];
  if (part < 0) {
    raise_error(find_fault(table, relations().entry));
  }
  return parts->oids[part];
}

}  // namespace

const OwnTable& entry_table(const RecordName& name) {
  const Relations& all = relations();
  if (!all.entry_is_partitioned) {
    return all.entry;
  }
  Relation table = open_table(all.entry, AccessShareLock);
  const Oid part = route(table, name.key);
  table_close(table, NoLock);
  return partition(part);
}

int count_entry_partitions() {
  const int count = list_length(find_inheritance_children(relations().entry.table, NoLock));
  return relations().entry_is_partitioned ? count : 1;
}

const OwnTable* find_entry_partition(Oid table) {
  const bool ours =
      get_rel_relispartition(table) && get_partition_parent(table, true) == relations().entry.table;
  return ours ? &partition(table) : nullptr;
}

}  // namespace fence
