#include "pg_ext/earlier_writers.h"

#include "pg_ext/clock.h"
#include "pg_ext/key_lock.h"

namespace fence {

namespace {

// Is there one whose end is worth waiting for? Ends him when it is time.
bool end_next(const Holders& all, const Holders& spared, AtWork at_work, IdleWatch* watch) {
  for (int i = 0; i < all.count; ++i) {
    if (contains(spared, all.ids[i])) {
      continue;
    }
    const bool due = watch->is_due(all.ids[i]);
    if (due && !end_idle_holder(all.ids[i])) {
      continue;
    }
    if (due || watch->since() != 0 || at_work == AtWork::wait_for) {
      return true;
    }
  }
  return false;
}

}  // namespace

void end_earlier_writers(const RecordName& name, const WriterHash& holder, AtWork at_work,
                         int64_t deadline) {
  IdleWatch watch;
  for (;;) {
    // His own transactions have both locks, whatever tenure they are of.
    const Holders own = find_holders(claimant_tag(name.hash, {0, holder}), AccessExclusiveLock);
    const Holders all = find_holders(key_tag(name.hash), AccessExclusiveLock);
    const bool left = end_next(all, own, at_work, &watch);
    pfree(own.ids);
    pfree(all.ids);
    if (!left || monotonic_ms() >= deadline) {
      return;
    }
    nap();
  }
}

void end_idle_blockers(const LOCKTAG& tag, int64_t deadline) {
  static IdleWatch watch;
  for (;;) {
    const Holders all = find_holders(tag, ExclusiveLock);
    const bool left = end_next(all, {nullptr, 0}, AtWork::leave, &watch);
    pfree(all.ids);
    if (!left || monotonic_ms() >= deadline) {
      return;
    }
    nap();
  }
}

}  // namespace fence
