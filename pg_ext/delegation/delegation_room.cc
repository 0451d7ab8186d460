#include <utility>

#include "pg_ext/base/settings.h"
#include "pg_ext/delegation/delegation_call.h"
#include "pg_ext/delegation/delegation_queue.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/life.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/table/owner_rights.h"
#include "pg_ext/table/relations.h"

extern "C" {
#include "access/xlog.h"
#include "storage/bufmgr.h"
}

namespace fence {

namespace {

// What a count leaves behind: its counter minus the delegations that it found. Each new delegation
// takes a counter, so at a later one no more than `counter - ended` are held.
struct Count {
  Oid table = InvalidOid;
  WriterHash holder{};
  int64_t ended = 0;

  // More ended than were given: the counter was set back, or a crash has reset it alone.
  bool leaves_room(int64_t counter, int most) const {
    return table == relations().delegation.table &&
           ((ended <= counter && counter - ended < most) || !layer(Layer::cache_room));
  }
};
Count of_all;
// Two holders to a place, so that two who take turns never push each other out.
Count of_holders[256][2];

void refuse_full(const RecordName& name, const Reason& reason, int64_t cap) {
  Refusal refusal = about(name, reason, cap);
  refusal.of_delegation = true;
  raise_error(refusal);
}

// holder: nullptr for everybody's.
Count count_held(const RecordName& name, const WriterHash* holder, int64_t counter,
                 const Moment& moment) {
  int held = 0;
  auto scan = DelegationScan::listed(holder);
  while (scan.next()) {
    const Delegation& one = scan.stored().delegation;
    if (is_held(one, moment) && !same_record(scan.name(), name)) {
      ++held;
    }
  }
  scan.end();
  const int most =
      holder == nullptr ? settings.max_delegations : settings.max_delegations_per_holder;
  if (held >= most) {
    refuse_full(name,
                holder == nullptr ? reasons::too_many_delegations : reasons::too_many_of_holder,
                most);
  }
  return {relations().delegation.table, holder == nullptr ? WriterHash() : *holder, counter - held};
}

// Sessions share this count, so that a new one need not look at the locks of all others.
void check_room_of_all(const RecordName& name, int64_t counter, const Moment& moment) {
  if (of_all.leaves_room(counter, settings.max_delegations)) {
    return;
  }
  const Oid shared = relations().delegations_ended;
  of_all = {relations().delegation.table, {}, last_value_of(shared)};
  if (of_all.leaves_room(counter, settings.max_delegations)) {
    return;
  }
  of_all = count_held(name, nullptr, counter, moment);
  if (of_all.ended > 0) {
    set_last_value(shared, of_all.ended);
  }
}

void check_room_of(const WriterHash& holder, const RecordName& name, int64_t counter,
                   const Moment& moment) {
  Count* both = of_holders[holder.bytes[0]];
  if (both[0].holder != holder) {
    std::swap(both[0], both[1]);
  }
  if (both[0].holder != holder ||
      !both[0].leaves_room(counter, settings.max_delegations_per_holder)) {
    both[0] = count_held(name, &holder, counter, moment);
  }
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
  check_room_of_all(name, counter, moment);
  check_room_of(holder, name, counter, moment);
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
