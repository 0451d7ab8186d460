// One row of Fence's own tables, as it is committed now.
#ifndef FENCE_PG_EXT_CURRENT_ROW_H
#define FENCE_PG_EXT_CURRENT_ROW_H

#include "pg_ext/engine/relations.h"

namespace fence {

// What is committed now, and what this transaction has done, each row once: also of rows that are
// put in another place meanwhile, of which a scan with SnapshotSelf may see none. For scans with
// SnapshotAny and is_seen_by(), so that a serializable transaction comes to depend on nothing.
class FreshSnapshot {
 public:
  FreshSnapshot() : snapshot_(RegisterSnapshot(GetLatestSnapshot())) {}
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
