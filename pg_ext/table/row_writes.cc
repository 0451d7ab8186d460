#include "pg_ext/table/row_writes.h"

#include "pg_ext/base/compat.h"

extern "C" {
#include "catalog/index.h"
#include "catalog/indexing.h"
}

namespace fence {

namespace {

// Renewals, releases and trims are stored during COMMIT, which has no snapshot. The server requires
// one for every write, since it may have to read or remove a TOASTed value.
template <typename Write>
void with_snapshot(Write write) {
  const bool pushes = !ActiveSnapshotSet();
  if (pushes) {
    PushActiveSnapshot(GetTransactionSnapshot());
  }
  write();
  if (pushes) {
    PopActiveSnapshot();
  }
}

// Of a new version of a row that did not find room on the page of the old one. Its key stood there
// before, so nobody looks whether that is there already: it would be a look at all its versions, of
// which an old snapshot keeps thousands.
void add_index_entries(Relation table, TupleTableSlot* row, compat::IndexUpdate which) {
  ResultRelInfo* target = CatalogOpenIndexes(table);
  Datum values[INDEX_MAX_KEYS];
  bool nulls[INDEX_MAX_KEYS];
  for (int i = 0; i < target->ri_NumIndices; ++i) {
    IndexInfo* info = target->ri_IndexRelationInfo[i];
    if (info->ii_ReadyForInserts && compat::needs_entry(*info, which)) {
      FormIndexDatum(info, row, nullptr, values, nulls);
      index_insert(target->ri_IndexRelationDescs[i], values, nulls, &row->tts_tid, table,
                   UNIQUE_CHECK_NO, true, info);
    }
  }
  CatalogCloseIndexes(target);
}

void store_indexed(Relation table, ResultRelInfo* indexes, ItemPointerData replaced, Datum* values,
                   bool* nulls) {
  HeapTuple tuple = heap_form_tuple(RelationGetDescr(table), values, nulls);
  if (ItemPointerIsValid(&replaced)) {
    CheckCmdReplicaIdentity(table, CMD_UPDATE);
    with_snapshot([&] { CatalogTupleUpdateWithInfo(table, &replaced, tuple, indexes); });
  } else {
    with_snapshot([&] { CatalogTupleInsertWithInfo(table, tuple, indexes); });
  }
  fire_row_triggers(table, replaced, tuple->t_self);
  heap_freetuple(tuple);
}

void queue_triggers(EState* state, ResultRelInfo* target, ItemPointer before, ItemPointer after) {
  if (!ItemPointerIsValid(after)) {
    ExecARDeleteTriggers(state, target, before, nullptr, nullptr, false);
    return;
  }
  TupleTableSlot* row = ExecGetTriggerNewSlot(state, target);
  table_tuple_fetch_row_version(target->ri_RelationDesc, after, SnapshotAny, row);
  if (ItemPointerIsValid(before)) {
    ExecARUpdateTriggers(state, target, nullptr, nullptr, before, nullptr, row, NIL, nullptr,
                         false);
  } else {
    ExecARInsertTriggers(state, target, row, NIL, nullptr);
  }
}

TM_Result delete_row(Relation table, ItemPointerData row, bool wait) {
  TM_Result result = TM_Ok;
  with_snapshot([&] { result = compat::delete_tuple(table, &row, wait); });
  return result;
}

}  // namespace

// FOR UPDATE SKIP LOCKED. A weaker lock, taken again after a rollback to a savepoint, trips an
// assertion in heap_update().
bool try_lock_row(Relation table, ItemPointerData row) {
  TupleTableSlot* slot = table_slot_create(table, nullptr);
  TM_FailureData failure;
  const TM_Result result =
      table_tuple_lock(table, &row, SnapshotSelf, slot, GetCurrentCommandId(true),
                       LockTupleExclusive, LockWaitSkip, 0, &failure);
  ExecDropSingleTupleTableSlot(slot);
  return result == TM_Ok;
}

void fire_row_triggers(Relation table, ItemPointerData before, ItemPointerData after) {
  if (!has_row_triggers(table) || !layer(Layer::row_triggers)) {
    return;
  }
  PushActiveSnapshot(GetTransactionSnapshot());  // a trim writes during COMMIT, which has none
  EState* state = CreateExecutorState();
  MemoryContext outer = MemoryContextSwitchTo(state->es_query_cxt);
  auto* target = makeNode(ResultRelInfo);
  InitResultRelInfo(target, table, 0, nullptr, 0);
  AfterTriggerBeginQuery();
  queue_triggers(state, target, &before, &after);
  AfterTriggerEndQuery(state);
  ExecResetTupleTable(state->es_tupleTable, false);
  ExecCloseResultRelations(state);
  MemoryContextSwitchTo(outer);
  FreeExecutorState(state);
  PopActiveSnapshot();
}

void store_row(Relation table, const ItemPointerData& replaced, Datum* values, bool* nulls) {
  ResultRelInfo* indexes = CatalogOpenIndexes(table);
  store_indexed(table, indexes, replaced, values, nulls);
  CatalogCloseIndexes(indexes);
  CommandCounterIncrement();
}

void insert_row(Relation table, Datum* values, bool* nulls) {
  bool none[MaxHeapAttributeNumber] = {};
  store_row(table, ItemPointerData(), values, nulls == nullptr ? none : nulls);
}

RowWriter::RowWriter(const OwnTable& own)
    : table_(open_table(own, RowExclusiveLock)), indexes_(CatalogOpenIndexes(table_)) {}

void RowWriter::store(const ItemPointerData& replaced, Datum* values, bool* nulls) {
  store_indexed(table_, indexes_, replaced, values, nulls);
}

void RowWriter::remove(const ItemPointerData& row) {
  ItemPointerData place = row;
  CheckCmdReplicaIdentity(table_, CMD_DELETE);
  with_snapshot([&] { CatalogTupleDelete(table_, &place); });
  fire_row_triggers(table_, row, {});
}

void RowWriter::end() {
  CatalogCloseIndexes(indexes_);
  CommandCounterIncrement();
  table_close(table_, NoLock);
}

bool replace_row(Relation table, const ItemPointerData& row, Datum* values, bool* nulls,
                 ItemPointer new_place) {
  CheckCmdReplicaIdentity(table, CMD_UPDATE);
  TupleTableSlot* slot = table_slot_create(table, nullptr);
  const auto columns = static_cast<size_t>(RelationGetNumberOfAttributes(table));
  ExecClearTuple(slot);
  std::memcpy(slot->tts_values, values, columns * sizeof *values);
  std::memcpy(slot->tts_isnull, nulls, columns * sizeof *nulls);
  ExecStoreVirtualTuple(slot);
  ItemPointerData tid = row;
  compat::IndexUpdate indexes{};
  TM_Result result = TM_Ok;
  with_snapshot([&] {
    result = compat::update_tuple(table, &tid, slot, &indexes);
    if (result == TM_Ok && indexes != compat::no_index_update) {
      add_index_entries(table, slot, indexes);
    }
  });
  CommandCounterIncrement();
  if (result == TM_Ok) {
    fire_row_triggers(table, row, slot->tts_tid);
    if (new_place != nullptr) {
      *new_place = slot->tts_tid;
    }
  }
  ExecDropSingleTupleTableSlot(slot);
  return result == TM_Ok;
}

// The server has no update that gives up on a busy row, but it has such a row lock.
bool try_replace_row(Relation table, const ItemPointerData& row, Datum* values, bool* nulls) {
  return try_lock_row(table, row) && replace_row(table, row, values, nulls);
}

bool remove_row(Relation table, const ItemPointerData& row) {
  CheckCmdReplicaIdentity(table, CMD_DELETE);
  TM_Result result = delete_row(table, row, false);
  // Without waiting, the server also gives up on a lock of this very transaction.
  if (result == TM_BeingModified && try_lock_row(table, row)) {
    result = delete_row(table, row, true);
  }
  if (result == TM_Ok) {
    fire_row_triggers(table, row, {});
  }
  return result == TM_Ok || result == TM_SelfModified || result == TM_Deleted;
}

}  // namespace fence
