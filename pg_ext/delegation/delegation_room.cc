#include "pg_ext/base/settings.h"
#include "pg_ext/delegation/delegation_queue.h"
#include "pg_ext/engine/key_lock.h"
#include "pg_ext/engine/relations.h"
#include "pg_ext/state/delegation_call.h"
#include "pg_ext/state/record_store.h"

extern "C" {
#include "access/xlog.h"
#include "storage/bufmgr.h"
}

namespace fence {

namespace {

// What was counted last. Each new delegation takes a counter: as long as fewer of these were given
// than there was room, there is room.
struct Room {
  Oid table = InvalidOid;
  WriterHash holder{};
  int max_delegations = 0;
  int max_of_holder = 0;
  int64_t full_at = 0;  // counter
};
Room room;

bool is_known(const WriterHash& holder) {
  return room.table == relations().delegation.table && room.holder == holder &&
         room.max_delegations == settings.max_delegations &&
         room.max_of_holder == settings.max_delegations_per_holder;
}

void refuse_full(const RecordName& name, const Reason& reason, int64_t cap) {
  Refusal refusal = about(name, reason, cap);
  refusal.of_delegation = true;
  raise_error(refusal);
}

void count_room(const RecordName& name, const WriterHash& holder, int64_t counter,
                const Moment& moment) {
  int all = 0;
  int of_holder = 0;
  DelegationScan scan;
  while (scan.next()) {
    if (is_held(scan.stored().delegation, moment) && !same_record(scan.name(), name)) {
      ++all;
      of_holder += scan.stored().delegation.holder == holder ? 1 : 0;
    }
  }
  scan.end();
  if (all >= settings.max_delegations) {
    refuse_full(name, reasons::too_many_delegations, settings.max_delegations);
  }
  if (of_holder >= settings.max_delegations_per_holder) {
    refuse_full(name, reasons::too_many_of_holder, settings.max_delegations_per_holder);
  }
  room = {relations().delegation.table, holder, settings.max_delegations,
          settings.max_delegations_per_holder,
          counter +
              Min(settings.max_delegations - all, settings.max_delegations_per_holder - of_holder)};
}

// A request that comes late finds its answer until then.
bool is_forgettable(const StoredDelegation& stored, const Moment& moment) {
  const Delegation& one = stored.delegation;
  return !is_held(one, moment) && moment.now_ms >= one.deadline_ms + moment.patience.skew_ms;
}

// So many rows a page, roughly.
constexpr int rows_of_page = 25;

}  // namespace

void check_room(const RecordName& name, const WriterHash& holder, int64_t counter,
                const Moment& moment) {
  if (!is_known(holder) || (counter >= room.full_at && layer(Layer::cache_room))) {
    count_room(name, holder, counter, moment);
  }
}

// Who did not release is remembered as long as there is room: the next holder has to know.
void sweep_page(const Moment& moment) {
  static BlockNumber next = 0;
  if (!try_lock_life()) {
    return;
  }
  Relation table = open_table(relations().delegation, AccessShareLock);
  const BlockNumber pages = RelationGetNumberOfBlocks(table);
  table_close(table, NoLock);
  const bool crowded = pages > static_cast<BlockNumber>(settings.max_delegations / rows_of_page);
  if (pages == 0) {
    return;
  }
  next = next + 1 < pages ? next + 1 : 0;
  int64_t highest = 0;
  bool unclean = false;
  DelegationScan scan(next);
  while (scan.next()) {
    const StoredDelegation& stored = scan.stored();
    if (!is_forgettable(stored, moment) || (!stored.delegation.released && !crowded) ||
        !try_hold_lock(queue_tag(scan.name().hash), ExclusiveLock) ||
        !try_hold_lock(key_tag(scan.name().hash), ExclusiveLock)) {
      continue;
    }
    const StoredDelegation now = read_delegation(scan.name());
    if (now.delegation.exists && is_forgettable(now, moment)) {
      highest = Max(highest, now.delegation.counter);
      unclean = unclean || !now.delegation.released;
      if (now.flush_to > GetFlushRecPtr(nullptr)) {
        flush_with_this_transaction();  // the next holder will not know of it
      }
      remove_delegation(now);
    }
  }
  scan.end();
  if (highest > 0) {
    note_forgotten(highest, unclean);
  }
}

}  // namespace fence
