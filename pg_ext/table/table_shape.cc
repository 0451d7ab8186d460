#include "pg_ext/table/table_shape.h"

#include "pg_ext/table/key_table.h"

extern "C" {
#include "catalog/dependency.h"
#include "catalog/heap.h"
#include "catalog/pg_am.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "partitioning/partbounds.h"
#include "partitioning/partdesc.h"
#include "utils/partcache.h"
#include "utils/syscache.h"
}

namespace fence {

namespace {

// As sql/pg/state/tables.sql makes them.
constexpr ColumnShape record_shape[record_columns] = {
    {TEXTOID}, {TEXTOID}, {INT8OID}, {INT8OID}, {BYTEAOID}, {TIMESTAMPTZOID, true}, {INT8OID},
    {INT8OID}, {INT8OID}, {INT4OID}, {INT8OID}, {INT8OID},  {BYTEAOID, true}};
constexpr ColumnShape entry_shape[entry_columns] = {
    {INT8OID}, {INT8OID}, {TEXTOID}, {TEXTOID}, {BYTEAOID}};
constexpr ColumnShape trim_mark_shape[trim_mark_columns] = {
    {TEXTOID}, {TEXTOID}, {INT8OID}, {INT8OID}};
constexpr ColumnShape value_shape[value_columns] = {
    {TEXTOID}, {TEXTOID}, {TEXTOID}, {INT8OID}, {BYTEAOID, true}};
constexpr ColumnShape namespace_shape[namespace_columns] = {
    {TEXTOID}, {TEXTOID}, {BOOLOID}, {TEXTOID, true}, {INT8OID}};
constexpr ColumnShape access_shape[access_columns] = {{REGROLEOID}, {TEXTOID, true}, {BOOLOID}};
constexpr ColumnShape lineage_shape[lineage_columns] = {
    {INT8OID}, {UUIDOID}, {INT8OID}, {OIDOID}, {INT4OID}, {INT4OID, true}, {INT4OID}};
constexpr ColumnShape install_shape[install_columns] = {{UUIDOID}};
constexpr ColumnShape term_shape[term_columns] = {{INT8OID}, {INT8OID}, {INT8OID}, {INT8OID},
                                                  {INT8OID}, {INT8OID}, {INT8OID}, {INT8OID}};
constexpr ColumnShape protected_shape[protected_columns] = {
    {REGCLASSOID}, {TEXTOID}, {TEXTARRAYOID}, {TEXTOID, true}, {TEXTOID},
    {TEXTOID},     {TEXTOID}, {INT2ARRAYOID}, {UUIDOID}};
constexpr ColumnShape protected_setting_shape[protected_setting_columns] = {
    {REGCLASSOID}, {TEXTOID}, {TEXTARRAYOID, true}, {TEXTOID}, {TEXTOID}, {TIMESTAMPTZOID, true}};
constexpr ColumnShape shard_space_shape[shard_space_columns] = {
    {TEXTOID}, {INT8OID}, {INT8OID},  {INT8OID}, {INT8OID},
    {INT8OID}, {INT8OID}, {BYTEAOID}, {INT4OID}, {INT8OID}};
constexpr ColumnShape shard_shape[shard_columns] = {{TEXTOID},  {INT8OID},  {INT8OID},  {INT8OID},
                                                    {BYTEAOID}, {BYTEAOID}, {BYTEAOID}, {INT8OID}};
constexpr ColumnShape executor_shape[executor_columns] = {
    {TEXTOID}, {BYTEAOID}, {BYTEAOID}, {TEXTOID}, {TEXTOID}, {INT8OID}, {INT8OID}, {INT8OID}};
constexpr ColumnShape home_shape[home_columns] = {
    {TEXTOID}, {INT8OID}, {BOOLOID}, {BYTEAOID}, {BYTEAOID, true}, {INT4OID}, {INT4OID}, {INT8OID}};
constexpr ColumnShape incarnation_shape[incarnation_columns] = {{INT8OID}};
constexpr ColumnShape life_shape[life_columns] = {{INT8OID}, {INT8OID},  {BOOLOID},
                                                  {INT8OID}, {INT8OID},  {OIDOID},
                                                  {INT4OID}, {BYTEAOID}, {TEXTOID}};
constexpr ColumnShape delegation_shape[delegation_columns] = {
    {TEXTOID}, {TEXTOID}, {INT8OID}, {BYTEAOID}, {INT8OID}, {INT8OID}, {INT8OID},      {INT8OID},
    {INT8OID}, {INT8OID}, {BOOLOID}, {BOOLOID},  {INT8OID}, {INT8OID}, {TEXTOID, true}};
constexpr ColumnShape external_scope_shape[external_scope_columns] = {
    {TEXTOID}, {INT8OID}, {INT8OID}};
constexpr ColumnShape token_floor_shape[token_floor_columns] = {
    {TEXTOID}, {TEXTOID}, {INT8OID}, {INT8OID}, {INT8OID}, {BYTEAOID}, {INT8OID}};
constexpr ColumnShape request_shape[request_columns] = {{BYTEAOID}, {INT8OID}, {INT8OID}, {INT8OID},
                                                        {INT8OID},  {BOOLOID}, {BOOLOID}};
constexpr ColumnShape lease_shape[lease_columns] = {{TEXTOID}, {TEXTOID}, {INT8OID}, {BYTEAOID},
                                                    {INT8OID}, {INT8OID}, {INT8OID}};
constexpr ColumnShape policy_shape[policy_columns] = {{TEXTOID}};
constexpr ColumnShape handover_shape[handover_columns] = {
    {TEXTOID}, {TEXTOID}, {INT8OID}, {TIMESTAMPTZOID}, {BOOLOID}, {TEXTOID, true}};
constexpr ColumnShape campaign_shape[campaign_columns] = {
    {TEXTOID}, {TEXTOID}, {TIMESTAMPTZOID}, {BYTEAOID}, {TIMESTAMPTZOID}, {TEXTOID, true}};
constexpr ColumnShape history_shape[history_columns] = {
    {TEXTOID},       {TEXTOID},       {INT8OID},       {TIMESTAMPTZOID},
    {TEXTOID},       {INT8OID},       {TEXTOID, true}, {TIMESTAMPTZOID, true},
    {INT8OID, true}, {INT8OID, true}, {INT8OID, true}, {INT8OID, true},
    {TEXTOID, true}, {TEXTOID, true}, {INT8OID}};

const Reason versions_differ = {
    Code::configuration, "Fence's library and tables have different versions",
    "reconnect, and run ALTER EXTENSION fence UPDATE if the error persists"};
// fence_internal.foreign_part_repair matches "have the …, which Fence did not make" in this text.
const Reason foreign_part = {
    Code::configuration, "Fence's tables have the %v, which Fence did not make and would ignore",
    "drop the %v"};
const Reason taken_over = {
    Code::configuration,
    "table %f is managed by another extension, which may store its rows on other servers",
    "make it a local table again, because ownership records, entries and locks must be on one "
    "server"};
const Reason on_many_nodes = {
    Code::configuration, "this call cannot read keys from all nodes of a distributed database",
    "call a function that takes one key, or query oplog_status on the coordinator"};
const Reason other_shape = {Code::configuration, "Fence's tables have been modified: unexpected %f",
                            "restore the definition that CREATE EXTENSION fence makes in a new "
                            "database, or restore a backup"};

Refusal fault(const Reason& reason, const char* words) {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.fault = words;
  return refusal;
}

Refusal not_as_made(const char* part, Relation table) {
  return fault(other_shape, psprintf("%s %s", part, qualified_name(RelationGetRelid(table))));
}

// The library adds no row to the table access, so it can ignore the column id and the primary key
// on it. An updated database may lack them (sql/pg/admin/primary-keys.sql).
bool is_filled_by_sql(const TableShape& shape) { return shape.columns == access_shape; }

// A subscriber may have dropped that column, and a dropped column keeps only its length.
int count_without_id(TupleDescData* have, const TableShape& shape) {
  constexpr int16 uuid_bytes = 16;
  int count = have->natts;
  while (is_filled_by_sql(shape) && count > shape.count &&
         TupleDescAttr(have, count - 1)->attlen == uuid_bytes) {
    --count;
  }
  return count;
}

Refusal find_column_fault(Relation table, const TableShape& shape) {
  TupleDescData* have = RelationGetDescr(table);
  if (count_without_id(have, shape) != shape.count) {
    return fault(versions_differ, "");
  }
  for (int i = 0; i < shape.count; ++i) {
    const FormData_pg_attribute* column = TupleDescAttr(have, i);
    const ColumnShape& wanted = shape.columns[i];
    if (column->atttypid != wanted.type || column->attnotnull == wanted.nullable) {
      const char* words =
          psprintf("definition of column %s of", quote_identifier(NameStr(column->attname)));
      return not_as_made(words, table);
    }
  }
  return {};
}

Refusal foreign_constraint(Oid constraint) {
  const char* words = "constraint";
  HeapTuple tuple = SearchSysCache1(CONSTROID, ObjectIdGetDatum(constraint));
  if (HeapTupleIsValid(tuple)) {
    const auto* form = reinterpret_cast<Form_pg_constraint>(GETSTRUCT(tuple));
    words = psprintf("constraint %s of %s", quote_identifier(NameStr(form->conname)),
                     qualified_name(form->conrelid));
    ReleaseSysCache(tuple);
  }
  return fault(foreign_part, words);
}

// Citus leaves this trigger on the empty shell of a table that it has distributed. Other extensions
// add internal triggers to tables that keep their rows, as pglogical does.
bool marks_citus_shell(const Trigger& trigger) {
  const char* function = get_func_name(trigger.tgfoid);
  return function != nullptr && strcmp(function, "citus_truncate_trigger") == 0;
}

// The server keeps foreign keys by triggers of its own, on both tables that one is about.
Refusal find_constraint_fault(Relation table) {
  const TupleConstr* constraints = RelationGetDescr(table)->constr;
  if (constraints != nullptr && constraints->num_check > 0) {
    return foreign_constraint(
        get_relation_constraint_oid(RelationGetRelid(table), constraints->check[0].ccname, false));
  }
  const TriggerDesc* triggers = table->trigdesc;
  for (int i = 0; triggers != nullptr && i < triggers->numtriggers; ++i) {
    const Trigger& trigger = triggers->triggers[i];
    if (trigger.tgisinternal && OidIsValid(trigger.tgconstraint)) {
      return foreign_constraint(trigger.tgconstraint);
    }
    if (trigger.tgisinternal && marks_citus_shell(trigger)) {
      return fault(taken_over, qualified_name(RelationGetRelid(table)));
    }
  }
  return {};
}

bool has(Relation index, AttrNumber attribute) {
  return !heap_attisnull(index->rd_indextuple, attribute, nullptr);
}

// Its columns are these, collated as Fence compares them.
bool covers(Relation index, const IndexShape& shape) {
  const FormData_pg_index* form = index->rd_index;
  int count = 0;
  while (count < 4 && shape.columns[count] != 0) {
    const bool same = count < form->indnatts &&
                      form->indkey.values[count] == shape.columns[count] &&
                      (index->rd_indcollation[count] == C_COLLATION_OID ||
                       !OidIsValid(index->rd_indcollation[count]));
    if (!same) {
      return false;
    }
    ++count;
  }
  return form->indnatts == count && form->indnkeyatts == count &&
         index->rd_rel->relam == BTREE_AM_OID;
}

// While one of Fence's own is built anew (REINDEX CONCURRENTLY) its like stands beside it,
// so what counts is not the name. A plain index is filled like any other, and refuses
// nothing.
bool may_stand(Relation index, const TableShape& shape) {
  const FormData_pg_index* form = index->rd_index;
  if (has(index, Anum_pg_index_indexprs) || has(index, Anum_pg_index_indpred) ||
      form->indisexclusion) {
    return false;
  }
  return !form->indisunique || (form->indisprimary && is_filled_by_sql(shape)) ||
         (form->indimmediate && covers(index, shape.key));
}

// Whether it is what a scan or a unique key of Fence's relies on. Not whether it is valid:
// where REINDEX CONCURRENTLY puts the new one in the place of the old one, a session may
// see one of them as it is and the other as it was.
bool is_as_made(Relation table, Oid oid, const IndexShape& wanted, bool unique) {
  if (!OidIsValid(oid) || get_rel_relkind(oid) != RELKIND_INDEX) {
    return false;
  }
  Relation index = index_open(oid, AccessShareLock);
  const FormData_pg_index* form = index->rd_index;
  const bool same = form->indrelid == RelationGetRelid(table) && covers(index, wanted) &&
                    (!unique || (form->indisunique && form->indimmediate));
  index_close(index, AccessShareLock);
  return same;
}

Refusal find_foreign_index(Relation table, const TableShape& shape) {
  Refusal found;
  List* indexes = RelationGetIndexList(table);
  for (int i = 0; i < list_length(indexes) && !found.refused(); ++i) {
    const Oid oid = list_nth_oid(indexes, i);
    Relation index = index_open(oid, AccessShareLock);
    if (!may_stand(index, shape)) {
      const Oid constraint = get_index_constraint(oid);
      found = OidIsValid(constraint)
                  ? foreign_constraint(constraint)
                  : fault(foreign_part, psprintf("index %s", qualified_name(oid)));
    }
    index_close(index, AccessShareLock);
  }
  list_free(indexes);
  return found;
}

Refusal find_index_fault(Relation table, const OwnTable& own) {
  const TableShape& shape = *own.shape;
  const char* missing = nullptr;
  if (!is_as_made(table, own.key, shape.key, true)) {
    missing = shape.key.name;
  } else if (shape.second.name != nullptr && !is_as_made(table, own.second, shape.second, false)) {
    missing = shape.second.name;
  }
  return missing == nullptr ? find_foreign_index(table, shape)
                            : not_as_made(psprintf("definition of index %s of", missing), table);
}

// By the hash of the key alone, and no hash is without a partition. These are looked at like
// tables when they are used.
Refusal find_partitioning_fault(Relation table) {
  const PartitionKeyData* rule = RelationGetPartitionKey(table);
  const PartitionDescData* parts = RelationGetPartitionDesc(table, false);
  bool sound = rule->strategy == PARTITION_STRATEGY_HASH && rule->partnatts == 1 &&
               rule->partattrs[0] == entry_column::key + 1 && parts->nparts > 0;
  for (int i = 0; sound && i < parts->boundinfo->nindexes; ++i) {
    sound = parts->boundinfo->indexes[i] >= 0;
  }
  return sound ? find_foreign_index(table, shapes::entry) : not_as_made("partitioning of", table);
}

Refusal find_relative_fault(Relation table) {
  const List* children = find_inheritance_children(RelationGetRelid(table), NoLock);
  if (children != NIL) {
    return fault(foreign_part, psprintf("table %s, which inherits from %s",
                                        qualified_name(list_nth_oid(children, 0)),
                                        qualified_name(RelationGetRelid(table))));
  }
  return has_superclass(RelationGetRelid(table)) ? not_as_made("inheritance of", table) : Refusal();
}

}  // namespace

namespace shapes {
const TableShape record = {
    "record", record_shape, record_columns, {"record_pkey", {1, 2}}, {"record_deleted", {1, 6}}};
const TableShape entry = {"entry", entry_shape, entry_columns, {"entry_pkey", {3, 4, 1, 2}}, {}};
const TableShape trim_mark = {
    "trim_mark", trim_mark_shape, trim_mark_columns, {"trim_mark_pkey", {1, 2, 3}}, {}};
const TableShape value = {"value", value_shape, value_columns, {"value_pkey", {1, 2, 3, 4}}, {}};
const TableShape ns = {
    "namespace", namespace_shape, namespace_columns, {"namespace_pkey", {1}}, {}};
const TableShape access = {"access",
                           access_shape,
                           access_columns,
                           {"access_role_namespace_may_write_key", {1, 2, 3}},
                           {"access_namespace", {2}}};
const TableShape lineage = {
    "lineage", lineage_shape, lineage_columns, {"lineage_pkey", {1, 2, 5}}, {}};
const TableShape install = {"install", install_shape, install_columns, {"install_pkey", {1}}, {}};
const TableShape term = {"term", term_shape, term_columns, {"term_pkey", {1}}, {}};
const TableShape protected_table = {
    "protected", protected_shape, protected_columns, {"protected_pkey", {1}}, {}};
const TableShape protected_setting = {"protected_setting",
                                      protected_setting_shape,
                                      protected_setting_columns,
                                      {"protected_setting_pkey", {1}},
                                      {}};
const TableShape shard_space = {
    "shard_space", shard_space_shape, shard_space_columns, {"shard_space_pkey", {1}}, {}};
const TableShape shard = {
    "shard", shard_shape, shard_columns, {"shard_pkey", {1, 2}}, {"shard_owner", {1, 5}}};
const TableShape executor = {
    "executor", executor_shape, executor_columns, {"executor_pkey", {1, 2}}, {}};
const TableShape home = {"home", home_shape, home_columns, {"home_pkey", {1}}, {}};
const TableShape incarnation = {
    "incarnation", incarnation_shape, incarnation_columns, {"incarnation_pkey", {1}}, {}};
const TableShape life = {"life", life_shape, life_columns, {"life_pkey", {1}}, {}};
const TableShape delegation = {"delegation",
                               delegation_shape,
                               delegation_columns,
                               {"delegation_pkey", {1, 2}},
                               {"delegation_holder", {4, 10}}};
const TableShape external_scope = {"external_scope",
                                   external_scope_shape,
                                   external_scope_columns,
                                   {"external_scope_pkey", {1}},
                                   {}};
const TableShape token_floor = {
    "token_floor", token_floor_shape, token_floor_columns, {"token_floor_pkey", {1, 2}}, {}};
const TableShape request = {
    "request", request_shape, request_columns, {"request_pkey", {1, 3, 4}}, {}};
const TableShape lease = {"lease", lease_shape, lease_columns, {"lease_pkey", {1, 2}}, {}};
const TableShape policy = {"policy", policy_shape, policy_columns, {"policy_pkey", {1}}, {}};
const TableShape handover = {
    "handover", handover_shape, handover_columns, {"handover_pkey", {1, 2}}, {}};
const TableShape campaign = {
    "campaign", campaign_shape, campaign_columns, {"campaign_pkey", {1, 2, 3, 4}}, {}};
const TableShape history = {
    "history", history_shape, history_columns, {"history_pkey", {1, 2, 3}}, {}};
}  // namespace shapes

Refusal find_fault(Relation table, const OwnTable& own) {
  if (own.spread == Spread::nodes) {
    return fault(on_many_nodes, "");
  }
  const FormData_pg_class* form = table->rd_rel;
  const bool partitioned = form->relkind == RELKIND_PARTITIONED_TABLE &&
                           own.shape == &shapes::entry && !own.is_partition;
  if (!partitioned && (form->relkind != RELKIND_RELATION || form->relam != HEAP_TABLE_AM_OID)) {
    return not_as_made("relation kind or access method of", table);
  }
  Refusal found = find_column_fault(table, *own.shape);
  if (!found.refused()) {
    found = find_constraint_fault(table);
  }
  if (!found.refused()) {
    found = partitioned ? find_partitioning_fault(table) : find_index_fault(table, own);
  }
  return found.refused() || partitioned || own.is_partition ? found : find_relative_fault(table);
}

}  // namespace fence
