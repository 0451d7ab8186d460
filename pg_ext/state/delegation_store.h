// What this home knows of each key: fence_internal.delegation.
#ifndef FENCE_PG_EXT_DELEGATION_STORE_H
#define FENCE_PG_EXT_DELEGATION_STORE_H

#include "core/delegation/delegation.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

struct StoredDelegation {
  Delegation delegation;
  // Full number of the transaction that granted it; renewals keep it.
  uint64_t acquired = 0;
  // WAL up to which the holder may have commits that are not flushed; see unflushed.h. 0: none.
  uint64_t flush_to = 0;
  std::string_view request;  // lives as long as the memory context; empty: none
  ItemPointerData row{};
};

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
  bool next();
  const RecordName& name() const { return name_; }
  const StoredDelegation& stored() const { return stored_; }
  void end();

 private:
  Relation table_;
  TupleTableSlot* row_;
  Snapshot snapshot_;
  TableScanDesc scan_;
  RecordName name_;
  StoredDelegation stored_;
};

}  // namespace fence

#endif
