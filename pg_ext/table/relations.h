// Fence's own tables and their indexes, by number.
#ifndef FENCE_PG_EXT_RELATIONS_H
#define FENCE_PG_EXT_RELATIONS_H

#include <string_view>

#include "core/base/layer.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/table/table_shape.h"

extern "C" {
#include "utils/timestamp.h"
}

namespace fence {

struct Relations {
  OwnTable record;     // (namespace, key); second: (namespace, deleted_at)
  OwnTable entry;      // (namespace, key, idx, epoch)
  OwnTable trim_mark;  // (namespace, key, epoch)
  OwnTable value;      // (namespace, key, name, epoch)
  OwnTable ns;         // (namespace)
  OwnTable access;     // second: (namespace)
  OwnTable lineage;
  OwnTable install;
  OwnTable protected_table;
  OwnTable shard_space;  // (space)
  OwnTable shard;        // (space, shard); second: (space, owner)
  OwnTable executor;     // (space, executor)
  OwnTable home;
  OwnTable incarnation;
  OwnTable life;            // as a standby does not have it
  OwnTable delegation;      // (scope, key); likewise; second: (holder, recalled_ms)
  OwnTable external_scope;  // (scope)
  OwnTable token_floor;     // (scope, key)
  OwnTable request;         // (mark, incarnation, counter)
  OwnTable lease;           // (namespace, key)
  OwnTable policy;
  OwnTable term;
  OwnTable handover;              // (namespace, key)
  OwnTable campaign;              // (namespace, key, since, writer); unlogged
  OwnTable protected_setting;     // (relation)
  OwnTable history;               // (namespace, key, seq)
  bool entry_is_secured = false;  // by row security
  Oid distributed = InvalidOid;   // the mark that fence_distribute() leaves on each node
  Oid delegation_counter = InvalidOid;
  Oid delegations_ended = InvalidOid;
  Oid life_began = InvalidOid;
};

constexpr int record_columns = 13;
constexpr int entry_columns = 5;
constexpr int trim_mark_columns = 4;
constexpr int value_columns = 5;
constexpr int namespace_columns = 5;
constexpr int access_columns = 3;
constexpr int lineage_columns = 7;
constexpr int install_columns = 1;
constexpr int term_columns = 8;
constexpr int protected_columns = 9;
constexpr int protected_setting_columns = 6;
constexpr int shard_space_columns = 10;
constexpr int shard_columns = 8;
constexpr int executor_columns = 8;
constexpr int home_columns = 8;
constexpr int incarnation_columns = 1;
constexpr int life_columns = 9;
constexpr int delegation_columns = 15;
constexpr int external_scope_columns = 3;
constexpr int token_floor_columns = 7;
constexpr int request_columns = 7;
constexpr int lease_columns = 7;
constexpr int policy_columns = 1;
constexpr int handover_columns = 6;
constexpr int campaign_columns = 6;
constexpr int history_columns = 15;

// Looked up anew after anything about them changed; always the same object. ZF012 where
// they do not exist, or have an older format.
const Relations& relations();
bool is_installed();

// The only format of the schema that this library serves.
constexpr int served_format = 4;
// That of the release that made the schema, until ALTER EXTENSION fence UPDATE. ZF012 without one.
int stored_format();

namespace reasons {
extern const Reason old_format;
}

// That table, or nullptr where it is none of them.
const OwnTable* find_own_table(Oid table);

// ZF012 where it is not as this library knows it. Looked at once after each change of it.
Relation open_table(const OwnTable& own, LOCKMODE lock);

// To plan a search. Also opens the empty table that Citus leaves in place of a distributed one.
inline Relation open_table_or_shell(const OwnTable& own) {
  return own.spread == Spread::nodes ? table_open(own.table, AccessShareLock)
                                     : open_table(own, AccessShareLock);
}

// Rises with each change of rights, of roles, of who is member of what, of the rules of
// namespaces, of what is protected, and of the lineage: what was read of them under another
// number must be read anew.
uint64_t settings_generation();

// Whether what a cache has read under that generation (0: nothing yet) is right under the present.
static inline bool is_current(Layer cache, uint64_t generation,
                              uint64_t present = settings_generation()) {
  return layer(cache) ? generation == present : generation != 0;
}

// A hash table that lives as long as the session. Its entries have that size and begin with the
// oid of a table.
HTAB* make_table_cache(const char* name, size_t size);

// One scan of an index of Fence's tables, and the row that it stands at. Whoever
// leaves the scope by an error leaves the rest to the transaction's end.
class IndexScan {
 public:
  // The first keys columns of the index must equal what add() is given.
  explicit IndexScan(const OwnTable& own, Oid OwnTable::*index = &OwnTable::key);
  void equal(std::string_view text);
  void equal(int64_t number);
  void equal_oid(Oid oid);
  void equal_bytes(std::string_view bytes);
  void is_null();
  void at_least(std::string_view text);
  void above(std::string_view text);
  void at_least(int64_t number);
  void at_most(int64_t number);
  void above(int64_t number);
  void at_most_time(TimestampTz time);
  void any() { ++column_; }
  // Instead of all of the above. The keys must last until the scan ends or gets others.
  void use_keys(ScanKey keys, int count);

  // It takes no predicate locks, through which a serializable reader could make a good write fail.
  void begin(Snapshot snapshot);
  bool next(ScanDirection direction = ForwardScanDirection);
  // Begins anew; after forget_keys() and other keys of the same kind: with these.
  void rescan();
  void forget_keys();
  void end();
  // Whether a snapshot sees the row; for scans with SnapshotAny.
  bool is_seen_by(Snapshot snapshot) const;

  TupleTableSlot* row() const { return row_; }
  Relation table() const { return table_; }

 private:
  void add(StrategyNumber strategy, RegProcedure procedure, Oid collation, Datum value);
  bool misses_swap(Snapshot snapshot) const;

  Relation table_;
  TransactionId altered_by_;
  mutable Snapshot after_lock_ = nullptr;
  Snapshot reading_ = nullptr;  // if it is an MVCC snapshot
  Relation index_;
  IndexScanDesc scan_ = nullptr;
  TupleTableSlot* row_ = nullptr;
  ScanKeyData keys_[5];
  ScanKey given_keys_ = nullptr;
  int count_ = 0;
  int column_ = 0;
};

// ZF012 where a foreign table does not have exactly these types of columns: a superuser can
// make one of his own by Fence's wrappers.
void check_column_types(Relation table, const Oid* types, int count);

// A text Datum of these bytes; a bytea looks the same.
Datum text_datum(std::string_view bytes);

// What a column of a row of Fence's own tables holds; column: counted from 0.
inline int64_t number_at(TupleTableSlot* row, int column) {
  bool is_null = false;
  return DatumGetInt64(slot_getattr(row, column + 1, &is_null));
}
inline std::string_view bytes_at(TupleTableSlot* row, int column) {
  bool is_null = false;
  const auto* packed = DatumGetByteaPP(slot_getattr(row, column + 1, &is_null));
  return {VARDATA_ANY(packed), static_cast<size_t>(VARSIZE_ANY_EXHDR(packed))};
}
inline bool is_null_at(TupleTableSlot* row, int column) { return slot_attisnull(row, column + 1); }
// Empty for NULL.
inline std::string_view optional_bytes_at(TupleTableSlot* row, int column) {
  return is_null_at(row, column) ? std::string_view() : bytes_at(row, column);
}
// Of a row whose first two columns are namespace and key. The name's bytes are in the row.
inline RecordName leading_name_of(TupleTableSlot* row) {
  const std::string_view ns = bytes_at(row, 0);
  const std::string_view key = bytes_at(row, 1);
  return {ns, key, record_hash(ns, key)};
}
bool flag_at(TupleTableSlot* row, int column);
// False where the column holds another number of bytes: nobody of ours stored that.
bool read_16_bytes(TupleTableSlot* row, int column, unsigned char (&bytes)[16]);
Datum bytes_datum(const unsigned char (&bytes)[16]);

// The name of a table or index with its schema, quoted where it must be.
char* qualified_name(Oid relation);

// Whether this very transaction has stored the row.
bool is_own_row(TupleTableSlot* row);

// False if no other transaction has updated, deleted or locked the row. True says nothing.
inline bool may_be_replaced(TupleTableSlot* row) {
  return (ExecFetchSlotHeapTuple(row, false, nullptr)->t_data->t_infomask & HEAP_XMAX_INVALID) == 0;
}

// Calls take(row) for each row that is committed, or this transaction's own.
template <typename Take>
void for_each_row(const OwnTable& own, Take take) {
  Relation table = open_table(own, AccessShareLock);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  TableScanDesc scan = compat::begin_table_scan(table, SnapshotSelf);
  while (table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    take(row);
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
  table_close(table, AccessShareLock);
}

// One row of Fence's own tables, as it is committed now.

// What is committed now, and what this transaction has done, each row once: also of rows that are
// put in another place meanwhile, of which a scan with SnapshotSelf may see none. For scans with
// SnapshotAny and is_seen_by(), so that a serializable transaction comes to depend on nothing.
class FreshSnapshot {
 public:
  // A view may be part of a parallel query, which cannot take another snapshot.
  FreshSnapshot()
      : snapshot_(
            RegisterSnapshot(IsInParallelMode() ? GetActiveSnapshot() : GetLatestSnapshot())) {}
  Snapshot get() const { return snapshot_; }
  void end() { UnregisterSnapshot(snapshot_); }

 private:
  Snapshot snapshot_;
};

// Calls take(row) for the one that set_keys(scan) names; false: there is none. The row is gone
// when take returns. Backwards, its newest versions come first.
template <typename SetKeys, typename Take>
bool find_current_row(const OwnTable& own, SetKeys set_keys, Take take,
                      ScanDirection direction = ForwardScanDirection) {
  IndexScan scan(own);
  set_keys(&scan);
  scan.begin(SnapshotSelf);
  bool found = scan.next(direction);
  if (found) {
    take(scan.row());
  }
  scan.end();
  if (found) {
    return true;
  }
  FreshSnapshot fresh;
  IndexScan again(own);
  set_keys(&again);
  again.begin(SnapshotAny);
  while (!found && again.next(direction)) {
    found = again.is_seen_by(fresh.get());
    if (found) {
      take(again.row());
    }
  }
  again.end();
  fresh.end();
  return found;
}

}  // namespace fence

#endif
