#include "sqlite_ext/lease/lease_state.h"

#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/txn/transaction.h"

namespace fence {

namespace {

// Returns the time of the boot, or of the creation of main's file if that was later, on the clock
// of leases.
int64_t file_or_boot_ms(const Call& call) {
  const int64_t age_ms = now_ms() - call.connection()->file_status.born_ns / 1000000;
  const int64_t uptime_ms = boot_ms();
  return age_ms >= 0 && age_ms < uptime_ms ? uptime_ms - age_ms : 0;
}

LeaseClock clock_of(const Call& call, const Life& life, bool run_recorded) {
  const int64_t now = boot_ms();
  LeaseClock clock =
      run_recorded ? LeaseClock{life.incarnation, life.began_ms, now} : LeaseClock{0, now, now};
  // The application's transaction may roll back its record of when the run was first noticed.
  // Counting from now, a lease would never expire while every caller does so.
  const Transaction& transaction = call.transaction();
  if (transaction.enlisted() && (!run_recorded || transaction.began_life)) {
    clock.began_ms = file_or_boot_ms(call);
  }
  return clock;
}

}  // namespace

LeaseClock read_lease_clock(Call& call) {
  Arena texts;
  const Home home = read_home(call, texts);
  const bool run_recorded = is_current_life(call, home.life);
  return call.ok() ? clock_of(call, home.life, run_recorded) : LeaseClock();
}

void LeaseState::read(Call& call, const LogName& name, const LogState& log) {
  arena_.clear();
  home_ = read_home(call, arena_);
  run_recorded_ = is_current_life(call, home_.life);
  lease_ = read_key_lease(call, name, log);
  if (call.ok()) {
    clock_ = clock_of(call, home_.life, run_recorded_);
  }
}

void LeaseState::begin_run(Call& call) {
  if (run_recorded_ || !call.ok()) {
    return;
  }
  begin_life(call, home_);
  if (call.ok()) {
    call.transaction().began_life = call.transaction().enlisted();
    run_recorded_ = true;
    clock_.run = home_.life.incarnation;
  }
}

int64_t LeaseState::next_place(Call& call) {
  call.require(home_.life.counter != INT64_MAX, reasons::corrupt_delegations);
  if (!call.ok()) {
    return 0;
  }
  ++home_.life.counter;
  call.transaction().took_place = call.transaction().enlisted();
  store_life(call, home_);
  return home_.life.counter;
}

void LeaseState::extend(Call& call, const LogName& name, const LogState& log, int64_t lease_ms) {
  if (call.ok() && lease_ms > remaining_ms(log)) {
    const bool replaces = lease_.known;
    lease_ = extend_lease(log.ownership(), lease_.value, lease_ms, clock_);
    store_key_lease(call, name, log.seal_key, lease_.value, replaces);
  }
}

OwnerCall read_owner(SqlCall& call) {
  const OwnerCall caller = call.owner_call();
  if (!caller.writer_sound) {
    check_epoch_given(call, caller);
  }
  return caller;
}

int64_t read_lease_ms(SqlCall& call, int argument) {
  if (!call.is_given(argument)) {
    return default_key_lease_ms;
  }
  const int64_t lease_ms = call.number(argument, reasons::bad_key_lease_ms);
  call.check(judge_lease_ms(lease_ms));
  return lease_ms;
}

void flush_at_commit(Call& call) {
  call.transaction().durable |= call.ok() && call.transaction().enlisted();
}

}  // namespace fence
