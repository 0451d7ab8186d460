// What this home knows of each key: fence_internal.delegation.
#ifndef FENCE_PG_EXT_DELEGATION_STORE_H
#define FENCE_PG_EXT_DELEGATION_STORE_H

#include <cstdint>
#include <optional>
#include <string_view>

#include "core/delegation/delegation.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"
#include "pg_ext/table/relations.h"

namespace fence {

// In StoredDelegation::flush_to: the holder has unflushed commits, or may have, and nobody knows
// how far they reach.
constexpr uint64_t unknown_position = INT64_MAX;

struct StoredDelegation {
  Delegation delegation;
  // Full number of the transaction that granted it; renewals keep it.
  uint64_t acquired = 0;
  // WAL up to which the holder may have commits that are not flushed; see released_locks.h. 0:
  // none.
  uint64_t flush_to = 0;
  std::string_view request;  // lives as long as the memory context; empty: none
  // Only of a released one: DelegationScan::listed() does not come by it.
  bool unlisted = false;
  ItemPointerData row{};
};

// A row of the table, as a scan of any kind found it.
StoredDelegation delegation_of(TupleTableSlot* row);

// What is committed now, whatever the snapshot, or this transaction's own. It stands still under
// the lock of the key only.
StoredDelegation read_delegation(const RecordName& name);

// Under Exclusive of the key, or what keeps others from writing it.
void write_delegation(const RecordName& name, const StoredDelegation& stored);

// Removes it, unless somebody is at it. Under Exclusive of the key.
void remove_delegation(const StoredDelegation& stored);

// One row after the other, as they are committed now; nothing is locked. Texts of a row are good
// until the next one.
class DelegationScan {
 public:
  DelegationScan() : DelegationScan(InvalidBlockNumber) {}
  // Of one page of the table, which it must have.
  explicit DelegationScan(BlockNumber page);
  static DelegationScan of_scope(std::string_view scope);
  // All that are not released, and a few that are; holder: nullptr for everybody's.
  static DelegationScan listed(const WriterHash* holder);
  bool next();
  const RecordName& name() const { return name_; }
  const StoredDelegation& stored() const { return stored_; }
  void end();

 private:
  explicit DelegationScan(const IndexScan& keyed);
  bool next_version();

  Relation table_;
  TupleTableSlot* row_;
  Snapshot snapshot_;
  TableScanDesc scan_ = nullptr;
  std::optional<IndexScan> by_index_;
  RecordName name_;
  StoredDelegation stored_;
};

// The highest tokens of keys whose home is another database: fence_internal.token_floor.

struct StoredFloor {
  TokenFloor floor;
  uint64_t acquired = 0;  // full number of the transaction that accepted it
  ItemPointerData row{};
};

// What is committed now, whatever the snapshot.
StoredFloor read_floor(const RecordName& name);

// Under Exclusive of the key.
void write_floor(const RecordName& name, const StoredFloor& stored);

Refusal floor_refusal(const RecordName& name, const Reason& reason, const TokenFloor& floor,
                      const Holding& by);

// Scopes whose delegations guard effects outside this database: fence_internal.external_scope.

struct Scope {
  Effects effects = Effects::database;
  int64_t longest_ms = 0;   // the longest lease that was granted there
  int64_t incarnation = 0;  // of the life that noted it

  // The longest lease that an earlier life than that one can have granted. A life notes none before
  // it has waited that out.
  int64_t longest_before(int64_t life) const { return incarnation == life ? 0 : longest_ms; }
};

// What is committed now.
Scope find_scope(std::string_view name);

// For how long a delegation of an earlier life may still count outside the database: in the scope,
// or in any.
int64_t quarantine_ms(const Scope& scope, const Moment& moment);
int64_t longest_quarantine_ms(const Moment& moment);

// Notes a lease of that life, before somebody has it: a later life has to wait it out. Flushed with
// this transaction. Under a lock of renewals_tag().
void note_lease(std::string_view name, int64_t lease_ms, int64_t life);

// Flushed with this transaction. Under Exclusive of renewals_tag(), so nobody grants meanwhile.
void write_scope(std::string_view name, const Scope& scope);

}  // namespace fence

#endif
