#include "pg_ext/delegation/earlier_writers.h"

#include "pg_ext/base/clock.h"
#include "pg_ext/engine/key_lock.h"

namespace fence {

namespace {

// What is done about a session that is at work.
enum class AtWork : unsigned char { leave, wait_for };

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

// by: nullptr where the caller does not have the key yet.
void end_writers(const RecordName& name, const Claimant& tenure, const Holding* by,
                 int64_t deadline) {
  IdleWatch watch;
  for (;;) {
    const Holders all = find_holders(key_tag(name.hash), AccessExclusiveLock);
    const Holders own = find_holders(claimant_tag(name.hash, tenure), AccessExclusiveLock);
    // Judged behind the list, so that nobody in it is a successor.
    const bool lost =
        by != nullptr && all.count > 0 && judge_stored_lock(name, *by).refusal.refused();
    const bool left =
        !lost && end_next(all, own, by == nullptr ? AtWork::leave : AtWork::wait_for, &watch);
    pfree(own.ids);
    pfree(all.ids);
    if (!left || monotonic_ms() >= deadline) {
      return;
    }
    nap();
  }
}

}  // namespace

void end_earlier_writers(const RecordName& name, const Claimant& tenure, int64_t deadline) {
  end_writers(name, tenure, nullptr, deadline);
}

void outlast_earlier_writers(const RecordName& name, const Claimant& tenure, const Holding& by,
                             int64_t deadline) {
  end_writers(name, tenure, &by, deadline);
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
