#include "pg_ext/state/failover.h"

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/engine/relations.h"
#include "pg_ext/state/home_store.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/term_store.h"

namespace fence {

const Term& begin_term() {
  static Term known;
  static uint64_t known_since = 0;
  if (!is_current(Layer::cache_term, known_since)) {
    const uint64_t before = settings_generation();
    known = access_term(whereabouts().lineage.generation, TermAccess::begin);
    known_since = before;
  }
  return known;
}

bool may_have_lost_commits() {
  const Whereabouts& here = whereabouts();
  return !is_unbroken(here.lineage, here.term);
}

// Epochs rise by one from the beginning of their term, far more slowly than the microseconds. So
// the clocks of two servers may differ by almost as long as the earlier term lasted.
int64_t lost_epoch_floor() {
  if (!may_have_lost_commits() || !layer(Layer::term_epochs)) {
    return -1;
  }
  const int64_t began_us = begin_term().began_us;
  return began_us != 0 ? began_us : wall_clock_us();
}

int64_t missed_lease_ms(int64_t longest_ms, int64_t margin_ms) {
  const Term term = begin_term();
  const int64_t wait_ms = Min(longest_ms, int64_t{settings.failover_wait});
  if (term.cause == Term::Cause::install || term.accepted != 0 || wait_ms == 0 ||
      !layer(Layer::missed_leases)) {
    return 0;
  }
  const auto left_since = [&](int64_t since_us) {
    return wait_ms + margin_ms - (wall_clock_us() - since_us) / 1000;
  };
  // A quorum covers a standby. It says nothing of a backup.
  if (left_since(term.began_us) <= 0 || (term.cause == Term::Cause::promotion && under_quorum())) {
    return 0;
  }
  // The lease clock began later than the term, and ends the wait if the wall clock was set back.
  const LeaseClock clock = begin_lease_clock();
  const int64_t at_most_ms = clock.began_ms + wait_ms + margin_ms - clock.now_ms;
  const int64_t left_ms = left_since(takeover_us(term));
  return Max(Min(left_ms, at_most_ms), 0);
}

}  // namespace fence
