// What fence_doctor finds of record locks: can anybody be granted one here?
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/diagnose/verify_locks.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/state/home_store.h"

namespace fence {

namespace {

// As fence_verify sees them, of which one row for all is enough here.
bool find_changed(Connection* connection, const Control& control, bool* changed,
                  Failure* failure) noexcept {
  VerifyContext context;
  context.seal_key = control.seal_key;
  context.seals_known = true;
  LockWalk walk(&context);
  VerifyReport report;
  Finding finding;
  if (!walk.start(connection, failure)) {
    return false;
  }
  VerifyStep step = VerifyStep::found;
  while (!*changed && (step = walk.next(&report, failure)) == VerifyStep::found) {
    *changed = report.take(&finding);
  }
  return step != VerifyStep::failed;
}

bool look_at_membership(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  Arena arena;
  Home home;
  if (!read_home(connection, &arena, &home, failure)) {
    return false;
  }
  const Membership& membership = home.membership();
  const std::string_view name = home.stored.name;
  if (membership.active) {
    return true;
  }
  diagnosis->add(Weakness::membership_idle);
  diagnosis->object("home %.*s", size_of(name), name.data());
  if (membership.homes.empty()) {
    diagnosis->repair("SELECT membership_install(%lld, json_array(%.*Q))",
                      static_cast<long long>(membership.epoch) + 1, size_of(name), name.data());
  } else {
    diagnosis->repair("SELECT membership_activate(%lld)", static_cast<long long>(membership.epoch));
  }
  return true;
}

}  // namespace

bool find_lock_faults(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  Control control;
  bool sound = false;
  bool changed = false;
  if (!read_sound_control(connection, &control, &sound, failure)) {
    return false;
  }
  if (!sound || control.format < delegations_format) {
    return true;
  }
  if (!find_changed(connection, control, &changed, failure)) {
    return false;
  }
  if (changed) {
    diagnosis->add(Weakness::locks_changed);
    diagnosis->object("record locks");
    diagnosis->repair("%s", restore);
    return true;
  }
  return look_at_membership(connection, diagnosis, failure);
}

}  // namespace fence
