// What differs between the majors that Fence is built for (15 to 19).
#ifndef FENCE_PG_EXT_COMPAT_H
#define FENCE_PG_EXT_COMPAT_H

#include "pg_ext/base/server.h"

extern "C" {
#include "catalog/pg_class.h"
#if PG_VERSION_NUM >= 180000
#include "commands/explain_format.h"
#else
#include "commands/explain.h"
#endif
#include "commands/trigger.h"
#include "libpq/libpq.h"
#include "nodes/nodeFuncs.h"
#include "nodes/pathnodes.h"
#include "optimizer/pathnode.h"
#include "storage/bufmgr.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/backend_status.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"
#if PG_VERSION_NUM < 170000
#include "storage/backendid.h"
#include "storage/sinvaladt.h"
#else
#include "storage/procnumber.h"
#endif
}

namespace fence::compat {

#if PG_VERSION_NUM >= 190000
using CacheId = SysCacheIdentifier;
#else
using CacheId = int;
#endif

// From 19 on, PointerGetDatum is a macro that does not accept nullptr.
constexpr Datum null_pointer = 0;

// From 18 on a NOT NULL constraint can be NOT VALID, and older rows may then hold NULL.
inline bool is_never_null(Relation table, AttrNumber attribute) {
#if PG_VERSION_NUM >= 180000
  return TupleDescCompactAttr(table->rd_att, attribute - 1)->attnullability == ATTNULLABLE_VALID;
#else
  return TupleDescAttr(table->rd_att, attribute - 1)->attnotnull;
#endif
}

inline bool sets_expression([[maybe_unused]] const AlterTableCmd* change) {
#if PG_VERSION_NUM >= 170000
  return change->subtype == AT_SetExpression;
#else
  return false;
#endif
}

inline bool walk_expression(Node* node, bool (*walker)(Node*, void*), void* context) {
#if PG_VERSION_NUM >= 160000
  return expression_tree_walker_impl(node, walker, context);
#else
  // Declared without parameters, which in C means any. void (*)() converts without a warning.
  return expression_tree_walker(
      node, reinterpret_cast<bool (*)()>(reinterpret_cast<void (*)()>(walker)), context);
#endif
}

inline bool has_input() {
#if PG_VERSION_NUM >= 170000
  return pq_buffer_remaining_data() > 0;
#else
  return pq_buffer_has_data();
#endif
}

inline PGPROC* process_of(const VirtualTransactionId& id) {
#if PG_VERSION_NUM >= 170000
  return ProcNumberGetProc(id.procNumber);
#else
  return BackendIdGetProc(id.backendId);
#endif
}

// What pg_stat_activity says of a session. began is 0, and it is not idle, where the
// server does not track that.
struct SessionState {
  TimestampTz began = 0;
  bool is_idle = false;
  int changes = 0;  // rises with each statement, however short, and with the progress of a COPY
};

inline VirtualTransactionId own_transaction() {
  VirtualTransactionId id;
  GET_VXID_FROM_PGPROC(id, *MyProc);
  return id;
}

inline int session_number(const VirtualTransactionId& id) {
#if PG_VERSION_NUM >= 170000
  return id.procNumber;
#else
  return id.backendId;
#endif
}

// Reads the session's slot of the shared status array, which is indexed by session number. The
// server's own accessors allocate, and this is also called from a signal handler. A read that
// overlaps the next statement's start yields a new time, so the session does not count as idle.
inline SessionState find_state(const VirtualTransactionId& id) {
  const volatile PgBackendStatus* status =
      MyBEEntry + (session_number(id) - session_number(own_transaction()));
  const BackendState tracked = status->st_state;
  pg_read_barrier();
  const bool is_idle = tracked == STATE_IDLE || tracked == STATE_IDLEINTRANSACTION ||
                       tracked == STATE_IDLEINTRANSACTION_ABORTED;
  return {status->st_state_start_timestamp, is_idle, status->st_changecount};
}

// That array, of MaxBackends slots.
inline const volatile PgBackendStatus* all_statuses() {
  return MyBEEntry - session_number(own_transaction()) + (PG_VERSION_NUM < 170000 ? 1 : 0);
}

// When the WAL writer started, or 0 if none runs. The slots of the auxiliary processes follow those
// of the sessions. The server's own accessors would freeze pg_stat_activity for the transaction.
inline TimestampTz wal_writer_start() {
  for (int i = 0; i < NUM_AUXILIARY_PROCS; ++i) {
    const volatile PgBackendStatus& status = all_statuses()[MaxBackends + i];
    if (status.st_procpid != 0 && status.st_backendType == B_WAL_WRITER) {
      return status.st_proc_start_timestamp;
    }
  }
  return 0;
}

inline LocalTransactionId transaction_of(const PGPROC* process) {
#if PG_VERSION_NUM >= 170000
  return process->vxid.lxid;
#else
  return process->lxid;
#endif
}

inline bool holds_lock(const LOCKTAG& tag, LOCKMODE mode) {
#if PG_VERSION_NUM >= 170000
  return LockHeldByMe(&tag, mode, false);
#else
  return LockHeldByMe(&tag, mode);
#endif
}

inline bool owns_relation(Oid relation, Oid role) {
#if PG_VERSION_NUM >= 160000
  return object_ownercheck(RelationRelationId, relation, role);
#else
  return pg_class_ownercheck(relation, role);
#endif
}

inline void enable_trigger_always(Relation table, const char* name, LOCKMODE lock) {
#if PG_VERSION_NUM >= 160000
  EnableDisableTrigger(table, name, InvalidOid, TRIGGER_FIRES_ALWAYS, true, false, lock);
#else
  EnableDisableTrigger(table, name, TRIGGER_FIRES_ALWAYS, true, lock);
#endif
}

inline IndexScanDesc begin_index_scan(Relation table, Relation index, Snapshot snapshot, int keys) {
#if PG_VERSION_NUM >= 190000
  return index_beginscan(table, index, snapshot, nullptr, keys, 0, SO_NONE);
#elif PG_VERSION_NUM >= 180000
  return index_beginscan(table, index, snapshot, nullptr, keys, 0);
#else
  return index_beginscan(table, index, snapshot, keys, 0);
#endif
}

inline TableScanDesc begin_table_scan(Relation table, Snapshot snapshot) {
#if PG_VERSION_NUM >= 190000
  return table_beginscan(table, snapshot, 0, nullptr, SO_NONE);
#else
  return table_beginscan(table, snapshot, 0, nullptr);
#endif
}

// Finds and locks the row that has the same key. From 19 on, all columns are compared unless the
// flag says that the index is unique.
inline bool lock_row_with_key(Relation table, Oid key, TupleTableSlot* row, TupleTableSlot* found) {
#if PG_VERSION_NUM >= 190000
  return RelationFindReplTupleByIndex(table, key, true, LockTupleExclusive, row, found);
#else
  return RelationFindReplTupleByIndex(table, key, LockTupleExclusive, row, found);
#endif
}

// From 19 on, pruning may pin a page of the visibility map, which its caller must release.
inline void prune_page(Relation table, Buffer page) {
#if PG_VERSION_NUM >= 190000
  Buffer map = InvalidBuffer;
  heap_page_prune_opt(table, page, &map, false);
  if (BufferIsValid(map)) {
    ReleaseBuffer(map);
  }
#else
  heap_page_prune_opt(table, page);
#endif
}

inline TM_Result delete_tuple(Relation table, ItemPointer row, bool wait) {
  TM_FailureData failure;
#if PG_VERSION_NUM >= 190000
  return table_tuple_delete(table, row, GetCurrentCommandId(true), 0, SnapshotSelf, InvalidSnapshot,
                            wait, &failure);
#else
  return table_tuple_delete(table, row, GetCurrentCommandId(true), SnapshotSelf, InvalidSnapshot,
                            wait, &failure, false);
#endif
}

// inner: whose cost, order and parameters the path has. The path keeps it in fdw_private.
inline Path* foreign_scan_path(PlannerInfo* root, Path* inner) {
  return &create_foreignscan_path(root, inner->parent, nullptr, inner->rows,
#if PG_VERSION_NUM >= 180000
                                  0,
#endif
                                  inner->startup_cost, inner->total_cost, inner->pathkeys,
                                  PATH_REQ_OUTER(inner), nullptr,
#if PG_VERSION_NUM >= 170000
                                  NIL,
#endif
                                  list_make1(inner))
              ->path;
}

// An index may keep pages from one insert to the next.
inline void end_inserts([[maybe_unused]] Relation index, [[maybe_unused]] IndexInfo* info) {
#if PG_VERSION_NUM >= 170000
  index_insert_cleanup(index, info);
#endif
}

// Which indexes a new version of a row needs entries in.
#if PG_VERSION_NUM >= 160000
using IndexUpdate = TU_UpdateIndexes;
constexpr IndexUpdate no_index_update = TU_None;
#else
using IndexUpdate = bool;
constexpr IndexUpdate no_index_update = false;
#endif

inline TM_Result update_tuple(Relation table, ItemPointer row, TupleTableSlot* version,
                              IndexUpdate* indexes) {
  TM_FailureData failure;
  LockTupleMode lock = LockTupleNoKeyExclusive;
  return table_tuple_update(table, row, version, GetCurrentCommandId(true),
#if PG_VERSION_NUM >= 190000
                            0,
#endif
                            SnapshotSelf, InvalidSnapshot, true, &failure, &lock, indexes);
}

inline bool needs_entry(const IndexInfo& index, IndexUpdate which) {
#if PG_VERSION_NUM >= 160000
  return which != TU_Summarizing || index.ii_Summarizing;
#else
  static_cast<void>(index);
  return which;
#endif
}

}  // namespace fence::compat

#endif
