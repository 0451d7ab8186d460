#include "pg_ext/table/relations.h"

#include "core/base/layer.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/table/key_table.h"

extern "C" {
#include "access/sysattr.h"
#include "catalog/namespace.h"
#include "storage/lmgr.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/rls.h"
#include "utils/syscache.h"
}

namespace fence {

const Reason reasons::old_format = {
    Code::configuration,
    "Fence's tables are from a release before 0.4.0, and must be upgraded before they can be used",
    "run ALTER EXTENSION fence UPDATE"};

namespace {

const Reason not_created = {Code::configuration, "Fence is not installed in this database",
                            "run CREATE EXTENSION fence"};
const Reason other_columns = {Code::configuration,
                              "foreign table does not have the columns that Fence defines",
                              "use fence.fenced_append and the views in schema fence"};

Relations known;
uint64_t changes = 1;     // of any of them, of roles and rights
uint64_t looked_up = 0;   // known is right as of that many changes
bool looking_up = false;  // what changes now may be one of them that is not known yet

// Whose table or key a relation is; nullptr: nobody's here.
const OwnTable* find_known(Oid relation) {
  for (const OwnTable* own : {&known.record,
                              &known.entry,
                              &known.trim_mark,
                              &known.value,
                              &known.ns,
                              &known.access,
                              &known.lineage,
                              &known.install,
                              &known.protected_table,
                              &known.shard_space,
                              &known.shard,
                              &known.executor,
                              &known.home,
                              &known.incarnation,
                              &known.life,
                              &known.delegation,
                              &known.external_scope,
                              &known.token_floor,
                              &known.request,
                              &known.lease,
                              &known.policy,
                              &known.term,
                              &known.handover,
                              &known.campaign,
                              &known.protected_setting,
                              &known.history}) {
    if (relation == own->table || relation == own->key) {
      return own;
    }
  }
  return nullptr;
}

// Counts and nothing else: it may come in the middle of a call that uses the numbers.
void on_relation_change(Datum, Oid relation) {
  if (looking_up || relation == InvalidOid || relation == known.distributed ||
      relation == known.life_began || relation == known.delegations_ended ||
      find_known(relation) != nullptr) {
    ++changes;
  }
}

void on_catalog_change(Datum, compat::CacheId, uint32) { ++changes; }

bool has_table(const TableShape& shape) {
  const Oid schema = get_namespace_oid("fence_internal", true);
  return OidIsValid(schema) && OidIsValid(get_relname_relid(shape.name, schema));
}

// An index that is missing is a fault of the table, and found where that is opened.
OwnTable find(const TableShape& shape, Oid schema) {
  OwnTable own;
  own.shape = &shape;
  own.table = get_relname_relid(shape.name, schema);
  if (!OidIsValid(own.table)) {
    raise_error(not_created);
  }
  own.key = get_relname_relid(shape.key.name, schema);
  if (shape.second.name != nullptr) {
    own.second = get_relname_relid(shape.second.name, schema);
  }
  return own;
}

void find_spread(Relations* found, Oid schema) {
  if (get_rel_relkind(found->entry.table) == RELKIND_PARTITIONED_TABLE) {
    found->entry.spread = Spread::partitions;
  }
  found->distributed = get_relname_relid("distributed", schema);
  for (OwnTable* own : {&found->record, &found->entry, &found->trim_mark, &found->value,
                        &found->lease, &found->history}) {
    if (OidIsValid(found->distributed) || is_distributed(own->table)) {
      own->spread = Spread::nodes;
    }
  }
}

TransactionId find_last_alteration(Relation table) {
  HeapTuple row = SearchSysCache1(RELOID, ObjectIdGetDatum(RelationGetRelid(table)));
  const TransactionId writer = HeapTupleHeaderGetXmin(row->t_data);
  ReleaseSysCache(row);
  return writer;
}

// The number of the table's file as the snapshot sees it. A GRANT or ALTER TABLE keeps it.
Oid find_file_in_snapshot(Relation table, Snapshot snapshot) {
  ScanKeyData key;
  ScanKeyInit(&key, Anum_pg_class_oid, BTEqualStrategyNumber, F_OIDEQ,
              ObjectIdGetDatum(RelationGetRelid(table)));
  Relation classes = table_open(RelationRelationId, AccessShareLock);
  SysScanDesc scan = systable_beginscan(classes, ClassOidIndexId, true, snapshot, 1, &key);
  HeapTuple row = systable_getnext(scan);
  const Oid file =
      row == nullptr ? InvalidOid : reinterpret_cast<Form_pg_class>(GETSTRUCT(row))->relfilenode;
  systable_endscan(scan);
  table_close(classes, AccessShareLock);
  return file;
}

}  // namespace

void check_column_types(Relation table, const Oid* types, int count) {
  TupleDescData* have = RelationGetDescr(table);
  bool same = have->natts == count;
  for (int i = 0; same && i < count; ++i) {
    same = TupleDescAttr(have, i)->atttypid == types[i];
  }
  if (!same) {
    raise_error(other_columns);
  }
}

bool is_installed() { return has_table(shapes::install); }

// Each format has added a table.
int stored_format() {
  if (!is_installed()) {
    raise_error(not_created);
  }
  if (has_table(shapes::history)) {
    return served_format;
  }
  return has_table(shapes::handover) ? 3 : has_table(shapes::request) ? 2 : 1;
}

const Relations& relations() {
  static bool registered = false;
  if (!registered) {
    CacheRegisterRelcacheCallback(on_relation_change, 0);
    CacheRegisterSyscacheCallback(AUTHMEMROLEMEM, on_catalog_change, 0);
    CacheRegisterSyscacheCallback(AUTHOID, on_catalog_change, 0);
    CacheRegisterSyscacheCallback(SUBSCRIPTIONRELMAP, on_catalog_change, 0);
    registered = true;
  }
  if (is_current(Layer::cache_tables, looked_up)) {
    return known;
  }
  // The look-ups may fail, and may bring news themselves: then it is done again.
  const uint64_t before = changes;
  looking_up = true;
  if (stored_format() != served_format && layer(Layer::served_format)) {
    raise_error(reasons::old_format);
  }
  const Oid schema = get_namespace_oid("fence_internal", false);
  Relations found;
  found.record = find(shapes::record, schema);
  found.entry = find(shapes::entry, schema);
  found.entry_is_secured = check_enable_rls(found.entry.table, InvalidOid, true) != RLS_NONE;
  found.trim_mark = find(shapes::trim_mark, schema);
  found.value = find(shapes::value, schema);
  found.ns = find(shapes::ns, schema);
  found.access = find(shapes::access, schema);
  found.lineage = find(shapes::lineage, schema);
  found.install = find(shapes::install, schema);
  found.protected_table = find(shapes::protected_table, schema);
  found.shard_space = find(shapes::shard_space, schema);
  found.shard = find(shapes::shard, schema);
  found.executor = find(shapes::executor, schema);
  found.home = find(shapes::home, schema);
  found.incarnation = find(shapes::incarnation, schema);
  found.life = find(shapes::life, schema);
  found.delegation = find(shapes::delegation, schema);
  found.external_scope = find(shapes::external_scope, schema);
  found.token_floor = find(shapes::token_floor, schema);
  found.term = find(shapes::term, schema);
  found.request = find(shapes::request, schema);
  found.lease = find(shapes::lease, schema);
  found.policy = find(shapes::policy, schema);
  found.handover = find(shapes::handover, schema);
  found.campaign = find(shapes::campaign, schema);
  found.protected_setting = find(shapes::protected_setting, schema);
  found.history = find(shapes::history, schema);
  find_spread(&found, schema);
  found.delegations_ended = get_relname_relid("delegations_ended", schema);
  found.delegation_counter = get_relname_relid("delegation_counter", schema);
  found.life_began = get_relname_relid("life_began", schema);
  known = found;
  looked_up = before;
  looking_up = false;
  return known;
}

const OwnTable* find_own_table(Oid table) {
  relations();
  const OwnTable* own = find_known(table);
  return own != nullptr ? own : find_entry_partition(table);
}

Relation open_table(const OwnTable& own, LOCKMODE lock) {
  // The lock may bring news: of the indexes, or that the table was dropped while it was waited for.
  Oid locked = InvalidOid;
  while (locked != own.table) {
    locked = own.table;
    LockRelationOid(locked, lock);
    relations();
  }
  Relation table = table_open(locked, NoLock);
  if (own.sound != looked_up) {
    const uint64_t before = looked_up;
    const Refusal fault = find_fault(table, own);
    if (fault.refused()) {
      raise_error(fault);
    }
    own.altered_by = find_last_alteration(table);
    own.sound = before;
  }
  return table;
}

uint64_t settings_generation() { return changes; }

HTAB* make_table_cache(const char* name, size_t size) {
  HASHCTL layout{};
  layout.keysize = sizeof(Oid);
  layout.entrysize = size;
  layout.hcxt = CacheMemoryContext;
  return hash_create(name, 16, &layout, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
}

Datum text_datum(std::string_view bytes) {
  return PointerGetDatum(cstring_to_text_with_len(bytes.data(), static_cast<int>(bytes.size())));
}

bool flag_at(TupleTableSlot* row, int column) {
  bool is_null = false;
  return DatumGetBool(slot_getattr(row, column + 1, &is_null));
}

bool read_16_bytes(TupleTableSlot* row, int column, unsigned char (&bytes)[16]) {
  const std::string_view stored = bytes_at(row, column);
  if (stored.size() != sizeof bytes) {
    return false;
  }
  std::memcpy(bytes, stored.data(), sizeof bytes);
  return true;
}

Datum bytes_datum(const unsigned char (&bytes)[16]) {
  return text_datum({reinterpret_cast<const char*>(bytes), sizeof bytes});
}

// The name may be stored, so it must not follow the session's quote_all_identifiers.
char* qualified_name(Oid relation) {
  char* schema = get_namespace_name(get_rel_namespace(relation));
  const int level = NewGUCNestLevel();
  if (quote_all_identifiers) {
    set_config_option("quote_all_identifiers", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE,
                      true, 0, false);
  }
  char* name = quote_qualified_identifier(schema, get_rel_name(relation));
  AtEOXact_GUC(true, level);
  return name;
}

bool is_own_row(TupleTableSlot* row) {
  bool is_null = false;
  const Datum maker = slot_getsysattr(row, MinTransactionIdAttributeNumber, &is_null);
  return TransactionIdIsCurrentTransactionId(DatumGetTransactionId(maker));
}

// The index only once the table is locked: it may have been built anew meanwhile.
IndexScan::IndexScan(const OwnTable& own, Oid OwnTable::*index)
    : table_(open_table(own, AccessShareLock)), altered_by_(own.altered_by) {
  index_ = index_open(own.*index, AccessShareLock);
}

void IndexScan::add(StrategyNumber strategy, RegProcedure procedure, Oid collation, Datum value) {
  ScanKeyEntryInitialize(&keys_[count_], 0, static_cast<AttrNumber>(column_), strategy, InvalidOid,
                         collation, procedure, value);
  ++count_;
}

void IndexScan::equal(std::string_view text) {
  ++column_;
  add(BTEqualStrategyNumber, F_TEXTEQ, C_COLLATION_OID, text_datum(text));
}

void IndexScan::equal(int64_t number) {
  ++column_;
  add(BTEqualStrategyNumber, F_INT8EQ, InvalidOid, Int64GetDatum(number));
}

void IndexScan::equal_oid(Oid oid) {
  ++column_;
  add(BTEqualStrategyNumber, F_OIDEQ, InvalidOid, ObjectIdGetDatum(oid));
}

void IndexScan::equal_bytes(std::string_view bytes) {
  ++column_;
  add(BTEqualStrategyNumber, F_BYTEAEQ, InvalidOid, text_datum(bytes));
}

void IndexScan::is_null() {
  ScanKeyEntryInitialize(&keys_[count_++], SK_ISNULL | SK_SEARCHNULL,
                         static_cast<AttrNumber>(++column_), InvalidStrategy, InvalidOid,
                         InvalidOid, InvalidOid, 0);
}

void IndexScan::at_least(std::string_view text) {
  ++column_;
  add(BTGreaterEqualStrategyNumber, F_TEXT_GE, C_COLLATION_OID, text_datum(text));
}

void IndexScan::above(std::string_view text) {
  ++column_;
  add(BTGreaterStrategyNumber, F_TEXT_GT, C_COLLATION_OID, text_datum(text));
}

void IndexScan::at_least(int64_t number) {
  ++column_;
  add(BTGreaterEqualStrategyNumber, F_INT8GE, InvalidOid, Int64GetDatum(number));
}

// Of the same column as the bound before it.
void IndexScan::at_most(int64_t number) {
  add(BTLessEqualStrategyNumber, F_INT8LE, InvalidOid, Int64GetDatum(number));
}

void IndexScan::above(int64_t number) {
  ++column_;
  add(BTGreaterStrategyNumber, F_INT8GT, InvalidOid, Int64GetDatum(number));
}

void IndexScan::at_most_time(TimestampTz time) {
  ++column_;
  add(BTLessEqualStrategyNumber, F_TIMESTAMPTZ_LE, InvalidOid, TimestampTzGetDatum(time));
}

// Only scans with an MVCC snapshot take predicate locks, and only at SERIALIZABLE. There the scan
// finds all versions, and next() picks the visible ones.
void IndexScan::begin(Snapshot snapshot) {
  if (IsMVCCSnapshot(snapshot)) {
    const bool stale = !IsolationUsesXactSnapshot() && !IsInParallelMode() && misses_swap(snapshot);
    reading_ = RegisterSnapshot(stale ? GetLatestSnapshot() : snapshot);
    snapshot =
        IsolationIsSerializable() && layer(Layer::no_predicate_locks) ? SnapshotAny : reading_;
  }
  row_ = table_slot_create(table_, nullptr);
  scan_ = compat::begin_index_scan(table_, index_, snapshot, count_);
  rescan();
}

void IndexScan::use_keys(ScanKey keys, int count) {
  given_keys_ = keys;
  count_ = count;
}

void IndexScan::rescan() {
  index_rescan(scan_, given_keys_ != nullptr ? given_keys_ : keys_, count_, nullptr, 0);
}

void IndexScan::forget_keys() {
  for (int i = 0; i < count_; ++i) {
    if (keys_[i].sk_collation == C_COLLATION_OID) {
      pfree(DatumGetPointer(keys_[i].sk_argument));
    }
  }
  count_ = 0;
  column_ = 0;
}

bool IndexScan::next(ScanDirection direction) {
  bool found = false;
  do {
    CHECK_FOR_INTERRUPTS();
    found = index_getnext_slot(scan_, direction, row_);
  } while (found && reading_ != nullptr && scan_->xs_snapshot == SnapshotAny &&
           !table_tuple_satisfies_snapshot(table_, row_, reading_));
  return found;
}

// pg_repack swaps in a copy whose rows it has written itself, so a snapshot from before the swap
// misses committed rows. An ordinary statement takes its snapshot after its table locks. A function
// gets the snapshot first, and must take another if the table got a new file in between.
bool IndexScan::misses_swap(Snapshot snapshot) const {
  return XidInMVCCSnapshot(altered_by_, snapshot) &&
         !TransactionIdIsCurrentTransactionId(altered_by_) && layer(Layer::swapped_table) &&
         find_file_in_snapshot(table_, snapshot) != table_->rd_rel->relfilenode;
}

bool IndexScan::is_seen_by(Snapshot snapshot) const {
  if (after_lock_ == nullptr && !IsInParallelMode() && misses_swap(snapshot)) {
    after_lock_ = RegisterSnapshot(GetLatestSnapshot());
  }
  return table_tuple_satisfies_snapshot(table_, row_,
                                        after_lock_ != nullptr ? after_lock_ : snapshot);
}

void IndexScan::end() {
  UnregisterSnapshot(after_lock_);
  index_endscan(scan_);
  UnregisterSnapshot(reading_);
  ExecDropSingleTupleTableSlot(row_);
  index_close(index_, AccessShareLock);
  table_close(table_, NoLock);
}

}  // namespace fence
