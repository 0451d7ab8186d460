// Leases on keys: when fence_acquire may take a key, and at which epoch. A lease only tells
// acquirers to wait. No write reads it, so a wrong clock cannot let two owners write.
#ifndef FENCE_CORE_STATE_LEASE_H
#define FENCE_CORE_STATE_LEASE_H

#include <cstdint>

#include "core/json/json_text.h"
#include "core/state/mode.h"
#include "core/state/ownership.h"

namespace fence {

constexpr int64_t default_key_lease_ms = 30000;
constexpr int64_t least_key_lease_ms = 100;
constexpr int64_t most_key_lease_ms = 86400000;  // also the longest wait
constexpr int64_t default_lock_wait_ms = 60000;  // It outlasts one paused holder.

// Whether an argument is in range. Returns nullptr if it is.
const Reason* judge_lease_ms(int64_t lease_ms) noexcept;
const Reason* judge_lock_lease_ms(int64_t lease_ms) noexcept;
const Reason* judge_lease_wait_ms(int64_t wait_ms) noexcept;

// A reading of the monotonic clock. Readings are comparable within one run, which ends when the
// clock restarts or renewals may have been lost.
struct LeaseClock {
  int64_t run = 0;       // identifies the run
  int64_t began_ms = 0;  // not before the run began
  int64_t now_ms = 0;
};

// Stored apart from the record, so that a renewal leaves the record unchanged. It is valid only
// while the record names the same owner: a claim, release or delete ends it without writing it.
struct KeyLease {
  Claimant owner = nobody;
  int64_t run = 0;
  int64_t deadline_ms = 0;
  int64_t length_ms = 0;  // what remained when it was stored
};

// When the lease ends or has ended; unknown if it is not the owner's. A lease of an earlier run
// lasts its full length from the beginning of this one.
Maybe<int64_t> lease_end_ms(const Record& record, const KeyLease& lease,
                            const LeaseClock& clock) noexcept;

// How long the lease keeps acquirers out; 0 if it has expired or is not the owner's.
int64_t lease_remaining_ms(const Record& record, const KeyLease& lease,
                           const LeaseClock& clock) noexcept;

// The lease of the record's owner, lasting lease_ms from now or as long as `lease` does, whichever
// is longer.
KeyLease extend_lease(const Record& record, const KeyLease& lease, int64_t lease_ms,
                      const LeaseClock& clock) noexcept;

// Whether the extension must reach the disk before it is acknowledged. If it need not, a crash that
// loses it begins a new run, in which `before` lasts at least as long.
bool must_flush_lease(const KeyLease& before, const KeyLease& extended) noexcept;

// Whether the claimant may give the key up. An owner whose claim a failover has outdated may, so
// that nobody waits for its recorded lease.
bool may_release_key(Record record, const Claimant& claimant) noexcept;

// Whether keys of the namespace can be acquired. Returns nullptr if they can.
const Reason* judge_acquire_rule(const NamespaceRule& rule) noexcept;

// Sets *epoch above the record's epoch and the namespace's floor, and to at least 1. Returns the
// reason if there is no such epoch, else nullptr.
const Reason* mint_epoch(const Record& record, int64_t floor, int64_t* epoch) noexcept;

struct MintedWriter {
  UuidText text;
  WriterHash hash;
};

// A version 4 UUID from 16 random bytes. Each acquire needs its own: a rollback makes the epoch
// available again, and only the writer then tells the two callers apart.
MintedWriter mint_writer(const unsigned char (&random)[16]) noexcept;

// The random bytes from which one transaction derives the writers of its locks. They are never
// stored, because they would reveal those writers.
struct LockSecret {
  unsigned char bytes[16];
};

// The writer with which that transaction locks the key at this epoch.
MintedWriter lock_writer(const LockSecret& secret, std::string_view ns, std::string_view key,
                         int64_t epoch) noexcept;

// The writer of a key that the transaction has taken and still owns, if a lock or a try took it.
// The epoch tells a lock from a later claim that passed the lock's writer.
Maybe<MintedWriter> held_lock_writer(const Maybe<LockSecret>& secret, std::string_view ns,
                                     std::string_view key, const Record& record) noexcept;

// The deadline for a further lock in a transaction of that age. Each distinct deadline takes an
// entry of PostgreSQL's lock table, so it is rounded up by as much as an eighth of the age, or
// about a minute. A trigger that locks for each row then takes about 150 entries in an hour.
int64_t further_lock_deadline(int64_t now_ms, int64_t lease_ms, int64_t age_ms) noexcept;

// ZF016, without namespace and key. remaining_ms is 0 if no lease runs, and another session is
// still claiming the key or is ahead in line. The owner's label must outlive the refusal.
Refusal lease_refusal(const Record& record, int64_t remaining_ms, std::string_view label) noexcept;

// The result of fence_acquire and fence_lock, or with `tried` that of a successful
// try_fence_acquire.
void put_acquired(bool tried, int64_t epoch, const UuidText& writer, const LastIdx& last,
                  int64_t remaining_ms, JsonText* json) noexcept;
// The result of fence_renew.
void put_lease_renewed(int64_t remaining_ms, JsonText* json) noexcept;
// One element of the array that fence_renew_many returns.
void put_not_renewed(int64_t index, const char* sqlstate, JsonText* json) noexcept;

namespace reasons {
extern const Reason bad_key_lease_ms;
extern const Reason bad_lock_lease_ms;
extern const Reason bad_lease_wait_ms;
extern const Reason lock_outside;
}  // namespace reasons

}  // namespace fence

#endif
