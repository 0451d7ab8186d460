#include "sqlite_ext/lease/lease_state.h"

#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

// The boot, or the creation of main's file if that was later, on the clock of leases.
int64_t file_or_boot_ms(Connection* connection) noexcept {
  const int64_t age_ms = now_ms() - connection->file_status.born_ns / 1000000;
  const int64_t uptime_ms = boot_ms();
  return age_ms >= 0 && age_ms < uptime_ms ? uptime_ms - age_ms : 0;
}

LeaseClock clock_of(Connection* connection, const Life& life, bool run_recorded) noexcept {
  const int64_t now = boot_ms();
  LeaseClock clock =
      run_recorded ? LeaseClock{life.incarnation, life.began_ms, now} : LeaseClock{0, now, now};
  // The application's transaction may roll back its record of when the run was first noticed.
  // Counting from now, a lease would never expire while every caller does so.
  const Transaction& transaction = connection->transaction;
  if (transaction.enlisted() && (!run_recorded || transaction.began_life)) {
    clock.began_ms = file_or_boot_ms(connection);
  }
  return clock;
}

}  // namespace

bool read_lease_clock(Connection* connection, LeaseClock* clock, Failure* failure) noexcept {
  Arena arena;
  Home home;
  bool run_recorded = false;
  if (!read_home(connection, &arena, &home, failure) ||
      !is_current_life(connection, home.life, &run_recorded, failure)) {
    return false;
  }
  *clock = clock_of(connection, home.life, run_recorded);
  return true;
}

bool LeaseState::read(Connection* connection, const LogName& name, const LogState& log,
                      Failure* failure) noexcept {
  arena_.clear();
  if (!read_home(connection, &arena_, &home_, failure) ||
      !is_current_life(connection, home_.life, &run_recorded_, failure) ||
      !read_key_lease(connection, name, log, &lease_, failure)) {
    return false;
  }
  clock_ = clock_of(connection, home_.life, run_recorded_);
  return true;
}

bool LeaseState::begin_run(Connection* connection, Failure* failure) noexcept {
  if (run_recorded_) {
    return true;
  }
  if (!begin_life(connection, &home_, failure)) {
    return false;
  }
  connection->transaction.began_life = connection->transaction.enlisted();
  run_recorded_ = true;
  clock_.run = home_.life.incarnation;
  return true;
}

bool LeaseState::next_place(Connection* connection, int64_t* seq, Failure* failure) noexcept {
  if (home_.life.counter == INT64_MAX) {
    failure->refuse(reasons::corrupt_delegations);
    return false;
  }
  *seq = ++home_.life.counter;
  connection->transaction.took_place = connection->transaction.enlisted();
  return store_life(connection, home_, failure);
}

bool LeaseState::extend(Connection* connection, const LogName& name, const LogState& log,
                        int64_t lease_ms, Failure* failure) noexcept {
  if (lease_ms <= remaining_ms(log)) {
    return true;
  }
  const bool replaces = lease_.known;
  lease_ = extend_lease(log.ownership(), lease_.value, lease_ms, clock_);
  return store_key_lease(connection, name, log.seal_key, lease_.value, replaces, failure);
}

bool passes(const Reason* reason, Failure* failure) noexcept {
  if (reason != nullptr) {
    failure->refuse(*reason);
  }
  return reason == nullptr;
}

bool read_lease_ms(sqlite3_value* value, int64_t* lease_ms, Failure* failure) noexcept {
  return read_number(value, reasons::bad_key_lease_ms, lease_ms, failure) &&
         passes(judge_lease_ms(*lease_ms), failure);
}

}  // namespace fence
