#include "pg_ext/state/lease_clock.h"

#include "core/hash/siphash.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/base/control_file.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/life.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/term_store.h"
#include "pg_ext/table/owner_rights.h"

extern "C" {
#include "access/xlog.h"
}

namespace fence {

namespace {

const Reason logged_note = {
    Code::configuration,
    "this home cannot detect a crash because sequence fence_internal.life_began is logged",
    "run the repair that fence_doctor() reports"};

// When a life was asked for first, in one number: the time in the lower bits, and above them who
// noted it. So a copy, or a later run of the machine, whose clock is another, does not go by it.
constexpr int time_bits = 40;  // 34 years
constexpr int64_t time_mask = (int64_t{1} << time_bits) - 1;

int64_t note_of(int64_t began_ms, std::string_view mark = server_mark()) {
  SipHash128 server(current_boot().bytes);
  server.add_u64(GetSystemIdentifier());
  server.add_u64(uint64_t{MyDatabaseId} << 32 | GetWALInsertionTimeLine());
  server.add(mark.data(), mark.size());
  const auto sum = static_cast<int64_t>(first_word(server.finish()) >> 1);
  return (sum & ~time_mask) | (began_ms & time_mask);
}

// A crash has to take the note.
bool can_be_trusted() {
  return get_rel_persistence(relations().life_began) == RELPERSISTENCE_UNLOGGED;
}

// The note of this run of this server, or 0. It is read each time: a session that went by an
// earlier note would take a running lease for an expired one.
int64_t find_note() {
  const int64_t note = can_be_trusted() ? last_value_of(relations().life_began) : 0;
  return note == note_of(note) || note == note_of(note, earlier_server_mark()) ? note : 0;
}

// For how long leases could have been renewed since the event that removed the note. The WAL writer
// starts when recovery ends, which may be long after the server's start. An adoption restarts no
// process, but stores its time.
int64_t open_for_ms() {
  const TimestampTz started = compat::wal_writer_start();
  int64_t open_us = started == 0 ? 0 : GetCurrentTimestamp() - started;
  const Term term = access_term(whereabouts().lineage.generation, TermAccess::read);
  if (term.cause == Term::Cause::adoption) {
    open_us = Min(open_us, wall_clock_us() - term.began_us);
  }
  return Max(open_us, 0) / 1000;
}

}  // namespace

int64_t noted_start_ms() { return find_note() & time_mask; }

int64_t note_start() {
  if (!can_be_trusted()) {
    raise_error(logged_note);
  }
  if (const int64_t note = find_note()) {
    return note & time_mask;
  }
  const int64_t now = boottime_ms();
  set_last_value(relations().life_began, note_of(now));
  return now;
}

// No server's note has so few bits set.
void forget_start() { set_last_value(relations().life_began, 1); }

LeaseClock find_lease_clock() {
  const int64_t note = RecoveryInProgress() ? 0 : find_note();
  const int64_t now_ms = boottime_ms();
  return {note, note == 0 ? now_ms : note & time_mask, now_ms};
}

LeaseClock try_begin_lease_clock() {
  const LeaseClock found = find_lease_clock();
  if (found.run != 0 || RecoveryInProgress() || !can_be_trusted()) {
    return found;
  }
  if (XactReadOnly || IsInParallelMode()) {
    return {0, found.now_ms - open_for_ms(), found.now_ms};
  }
  if (!try_lock_life()) {
    return found;
  }
  note_start();
  let_go(life_tag(), ExclusiveLock);  // the note is there for everybody at once
  return find_lease_clock();
}

LeaseClock begin_lease_clock() {
  const LeaseClock found = find_lease_clock();
  if (found.run != 0) {
    return found;
  }
  const int64_t began_ms = note_life_began();
  const LeaseClock noted = find_lease_clock();
  return noted.run != 0 ? noted : LeaseClock{note_of(began_ms), began_ms, boottime_ms()};
}

}  // namespace fence
