#include "pg_ext/table/key_table.h"

#include "pg_ext/call/failure.h"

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

const Reason shard_missing = {Code::configuration,
                              "table for Citus shard %n is missing on this node",
                              "restore the node from a backup"};

struct Part {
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

// set_indexes(own): called when something about the table has changed.
template <typename SetIndexes>
OwnTable& part(const TableShape& shape, Oid table, SetIndexes set_indexes) {
  if (known == nullptr) {
    known = make_table_cache("fence partitions", sizeof(Part));
    CacheRegisterRelcacheCallback(on_table_change, 0);
  }
  LockRelationOid(table, AccessShareLock);  // brings the news of it
  bool existed = false;
  auto* one = static_cast<Part*>(hash_search(known, &table, HASH_ENTER, &existed));
  if (!existed || !is_current(Layer::cache_partitions, one->generation, changes)) {
    const uint64_t before = changes;
    one->generation = 0;  // an error leaves it so
    one->own = OwnTable();
    one->own.shape = &shape;
    one->own.table = table;
    set_indexes(&one->own);
    one->generation = before;
  }
  return one->own;
}

const OwnTable& partition(Oid table) {
  return part(shapes::entry, table, [&](OwnTable* own) {
    own->key =
        get_relname_relid(psprintf("%s_pkey", get_rel_name(table)), get_rel_namespace(table));
    own->is_partition = true;
  });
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
  const int number =
      parts->nparts == 0 ? -1 : bounds->indexes[hash % static_cast<uint64>(bounds->nindexes)];
  if (number < 0) {
    raise_error(find_fault(table, relations().entry));
  }
  return parts->oids[number];
}

}  // namespace

const OwnTable& shard_table(const OwnTable& whole, const Placement& placement) {
  const auto find = [&](const char* stem) {
    char full[NAMEDATALEN];
    snprintf(full, sizeof full, "%s_" INT64_FORMAT, stem, placement.shard);
    return get_relname_relid(full, get_rel_namespace(whole.table));
  };
  const TableShape& shape = *whole.shape;
  const Oid table = find(shape.name);
  if (!OidIsValid(table)) {
    raise_error(shard_missing, placement.shard);
  }
  OwnTable& found = part(shape, table, [&](OwnTable* own) {
    own->key = find(shape.key.name);
    own->second = shape.second.name == nullptr ? InvalidOid : find(shape.second.name);
  });
  found.placement = uint64_t{table} << 32 | uint64_t{static_cast<uint16>(placement.group)} << 16;
  return found;
}

const OwnTable& table_of(const OwnTable& whole, const RecordName& name) {
  if (whole.spread == Spread::none) {
    return whole;
  }
  if (whole.spread == Spread::nodes) {
    return shard_table(whole, find_placement(whole, name));
  }
  Relation table = open_table(whole, AccessShareLock);
  const Oid found = route(table, name.key);
  table_close(table, NoLock);
  return partition(found);
}

int count_parts(const OwnTable& whole) {
  if (whole.spread != Spread::partitions) {
    return 1;
  }
  Relation table = open_table(whole, AccessShareLock);
  const int count = RelationGetPartitionDesc(table, false)->nparts;
  table_close(table, NoLock);
  return count;
}

const OwnTable& part_of(const OwnTable& whole, int number) {
  if (whole.spread != Spread::partitions) {
    return whole;
  }
  Relation table = open_table(whole, AccessShareLock);
  const Oid found = RelationGetPartitionDesc(table, false)->oids[number];
  table_close(table, NoLock);
  return partition(found);
}

int count_entry_partitions() {
  const int count = list_length(find_inheritance_children(relations().entry.table, NoLock));
  return relations().entry.spread == Spread::partitions ? count : 1;
}

const OwnTable* find_entry_partition(Oid table) {
  const bool ours =
      get_rel_relispartition(table) && get_partition_parent(table, true) == relations().entry.table;
  return ours ? &partition(table) : nullptr;
}

}  // namespace fence
