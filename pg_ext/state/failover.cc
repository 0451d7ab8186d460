#include "pg_ext/state/failover.h"

#include <sys/stat.h>

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/server.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/policy_store.h"
#include "pg_ext/state/term_store.h"

namespace fence {

namespace {

// The wall clock time by which the previous term had ended. A promotion writes the history file. A
// copy may bring an older one along, and it takes over no earlier than it starts.
int64_t takeover_us(const Term& term) {
  constexpr int64_t unix_offset_us = (POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY;
  const int64_t started_us = PgStartTime + unix_offset_us;
  if (term.cause == Term::Cause::copy) {
    return Min(term.began_us, started_us);
  }
  struct stat history;
  if (term.cause == Term::Cause::adoption || stat(history_file(term.site), &history) != 0) {
    return term.began_us;
  }
  const int64_t promoted_us = history.st_mtim.tv_sec * 1'000'000 + history.st_mtim.tv_nsec / 1000;
  return Min(term.began_us, Max(promoted_us, started_us));
}

}  // namespace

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
  if (left_since(term.began_us) <= 0 ||
      (term.cause == Term::Cause::quorum_promotion && under_quorum())) {
    return 0;
  }
  // The lease clock began after the takeover, and ends the wait if the wall clock was set back.
  const LeaseClock clock = begin_lease_clock();
  const int64_t at_most_ms = clock.began_ms + wait_ms + margin_ms - clock.now_ms;
  const int64_t left_ms = left_since(takeover_us(term));
  return Max(Min(left_ms, at_most_ms), 0);
}

}  // namespace fence
