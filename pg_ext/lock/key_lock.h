// The locks of one key, in the server's lock table (shown by pg_locks as advisory,
// told apart by objsubid). pg_advisory_* functions cannot reach them.
#ifndef FENCE_PG_EXT_KEY_LOCK_H
#define FENCE_PG_EXT_KEY_LOCK_H

#include "core/state/ownership.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

extern "C" {
#include "utils/timestamp.h"
}

namespace fence {

// What Fence's locks are of, in the server's lock table (shown by pg_locks as advisory, told apart
// by objsubid). pg_advisory_* functions cannot reach them.

// The last field of the lock tag. 1 and 2 are the server's own advisory locks, 4 to
// 16 are used by a well-known extension; above 0x7fff pg_locks shows them negative.
constexpr uint16 tag_key = 0x4fe1;
constexpr uint16 tag_claimant = 0x4fe2;
constexpr uint16 tag_claim_queue = 0x4fe3;
constexpr uint16 tag_domain = 0x4fe4;
constexpr uint16 tag_queue = 0x4fe5;
constexpr uint16 tag_waiter = 0x4fe6;
constexpr uint16 tag_insert = 0x4fe7;
constexpr uint16 tag_gate = 0x4fe8;
constexpr uint16 tag_opener = 0x4fe9;
constexpr uint16 tag_lease = 0x4fea;
constexpr uint16 tag_deadline = 0x4feb;
constexpr uint16 tag_turn = 0x4fec;

// Of the key. AccessShare: a transaction has asserted it (blocks nobody here). Share:
// a commit, or the end of a bare call, is under way. Exclusive: a claim is.
LOCKTAG key_tag(uint64_t hash);
// Of (key, epoch, writer). AccessShare: asserted by that claimant. Exclusive: an append
// of that claimant that compares the end of the log, a trim or a change of a value.
LOCKTAG claimant_tag(uint64_t hash, const Claimant& claimant);
// Of who writes without an epoch. Exclusive: such a writer. Share: a writer who states one,
// where the mode takes both; neither sees what the other has not committed.
LOCKTAG unfenced_tag(uint64_t hash);
// Of (key, epoch). Exclusive: an append looks for an idx and inserts it. Released within the call.
LOCKTAG insert_tag(uint64_t hash, int64_t epoch);
// Of the key. Exclusive: claims, and what takes their locks, one after another.
LOCKTAG claim_queue_tag(uint64_t hash);
// Of the key. Exclusive: an open claim. Share: a commit that waits for the key's lock.
LOCKTAG gate_tag(uint64_t hash);
// Of (key, transaction). Exclusive: that transaction has claimed the key and may go on.
LOCKTAG opener_tag(uint64_t hash, const VirtualTransactionId& id);
// RowShare: a transaction has an open claim, of whatever key.
LOCKTAG any_open_claim_tag();
// Of the key. Exclusive: a commit or fence_renew_many stores a renewal of its lease.
LOCKTAG lease_tag(uint64_t hash);
// Of all keys of the database, for transactions that have asserted more of them than the lock
// table should hold. Share: Share on every key, against claims. RowExclusive: a claim, or what
// takes its locks, of some key.
LOCKTAG domain_tag();
// The same against trims. RowExclusive: the commit of a trim. Share: a commit of very many keys.
// ShareRowExclusive: both.
LOCKTAG trims_tag();
// AccessShare: a transaction has asserted keys of which pg_locks does not say which.
LOCKTAG many_tag();
// Exclusive: this home begins another life (see state/life.h).
LOCKTAG life_tag();
// AccessShare: a session waits for a delegation, of whatever key.
LOCKTAG any_waiter_tag();
// Of all delegations of the database. RowExclusive: one is granted, renewed or given back. Share:
// many are renewed. Exclusive: where their effects are changes.
LOCKTAG renewals_tag();
// Exclusive: a longer lease than before is noted for a scope.
LOCKTAG leases_tag();
// Of all delegations of a holder. Exclusive: they are renewed, or very many of them given back.
LOCKTAG holder_tag(const WriterHash& holder);
// Of a record lock or a key. Exclusive: the first of those who ask for it; the server serves the
// others in the order in which they came.
LOCKTAG queue_tag(uint64_t hash);
// Of a record lock or a key. AccessShare: somebody waits for it.
LOCKTAG waiter_tag(uint64_t hash);
// Of a key. Exclusive: the first caller of fence_acquire has no earlier campaign left to wait for.
LOCKTAG turn_tag(uint64_t hash);
// Of a time (see clock.h). AccessShare: the transaction's open claims are honoured until then.
LOCKTAG deadline_tag(int64_t deadline);
// The hash that stands in the claimant's tag.
uint64_t claimant_hash(uint64_t hash, const Claimant& claimant);

// But for one, these are held to the end of the transaction, whatever becomes of savepoints.

// Waits without a bound of its own (lock_timeout holds).
void hold_lock(const LOCKTAG& tag, LOCKMODE mode);
bool try_hold_lock(const LOCKTAG& tag, LOCKMODE mode);
// Waits at most timeout_ms, then 55P03.
void hold_lock_for(const LOCKTAG& tag, LOCKMODE mode, int timeout_ms);
// Returns false instead. The session's own lock_timeout is still an error.
bool try_hold_lock_for(const LOCKTAG& tag, LOCKMODE mode, int timeout_ms);
// As hold_lock_for, and then it is the refusal that is raised.
void hold_lock_or_refuse(const LOCKTAG& tag, LOCKMODE mode, int64_t timeout_ms,
                         const Refusal& refusal);
// Share of the domain, after the claims that are under way; then 55P03.
void hold_domain_until(int64_t deadline);
// For who must not be held up by a frozen client: ends a holder that has waited for its client for
// fence.evict_after, and waits for one at work as long as a claim does; then 55P03.
// name: for the log, if the lock is that of one key.
void hold_lock_past_idle(const LOCKTAG& tag, LOCKMODE mode, const RecordName& name = {});
// deadline: see clock.h.
void hold_lock_past_idle(const LOCKTAG& tag, LOCKMODE mode, const RecordName& name,
                         int64_t deadline);
// For a lock that every commit or renewal needs, and that would stop them all if the caller stayed
// in its queue. It queues briefly, and waits outside the queue for the holders that outlast that.
// Raises 55P03 after fence.commit_wait or lock_timeout.
void hold_exclusive_in_attempts(const LOCKTAG& tag);
void hold_table_for(Oid table, LOCKMODE mode, int timeout_ms);
// To the end of the transaction or of the savepoint that it is taken under.
void hold_lock_in_savepoint(const LOCKTAG& tag, LOCKMODE mode);
// The same for a table. LockRelationOid alone would give the lock to a running cursor, which loses
// it if a later fetch fails, although ROLLBACK TO keeps the writes of the earlier fetches.
void hold_table_in_savepoint(Oid table, LOCKMODE mode);
// The same for all of the tables or none. Returns false if one lock takes timeout_ms. The session's
// own lock_timeout replaces that bound, and is an error.
bool try_hold_tables_for(const List* tables, bool with_children, LOCKMODE mode, int timeout_ms);
// Makes a lock of the whole transaction such a one.
void hand_to_savepoint(const LOCKTAG& tag, LOCKMODE mode);
void let_go_in_savepoint(const LOCKTAG& tag, LOCKMODE mode);
// Before the end of the transaction.
void let_go(const LOCKTAG& tag, LOCKMODE mode);

// A claim's way in: Exclusive on the key, after everybody who commits under it now, and then
// RowExclusive of the domain. Claims of one key come one after another; one that waits ends
// a session that holds it up and has itself waited for its client for fence.evict_after.
void lock_for_claim(const RecordName& name);
// The halves, for who takes the locks of several keys: the domain comes after all that is waited
// for, since commits of many keys stand behind it.
void lock_key_for_claim(const RecordName& name);
void lock_domain_for_claim();
// The first half at once or not at all, and nobody is ended.
bool try_lock_key_for_claim(uint64_t hash);
// The first half, unless somebody at work holds it, who is waited for only shortly: then false.
// Who waits for its client is ended after fence.evict_after.
bool lock_key_unless_at_work(const RecordName& name);
// For who does not wait at all: ends the holder of such a lock if this session has seen it wait
// for its client for fence.evict_after, from one call to another.
void end_lasting_holder(const RecordName& name);
// The first half where many hold Share, of whom some may be idle (claims of keys of a shard
// space): ends these, too, one after the other.
void lock_shared_key_for_claim(const RecordName& name);
// For who writes without an epoch: as the first half, but ends nobody; waits at most
// fence.commit_wait for each of the locks, then 55P03. The next claim ends it when it is idle.
void lock_for_unfenced(const RecordName& name);

// Who holds a lock that conflicts with mode, without this transaction.
struct Holders {
  VirtualTransactionId* ids;
  int count;
};
Holders find_holders(const LOCKTAG& tag, LOCKMODE mode);
bool contains(const Holders& holders, const VirtualTransactionId& id);

template <typename Stays>
void keep_holders(Holders* holders, Stays stays) {
  int kept = 0;
  for (int i = 0; i < holders->count; ++i) {
    if (stays(holders->ids[i])) {
      holders->ids[kept++] = holders->ids[i];
    }
  }
  holders->count = kept;
}
inline void remove_holders(Holders* holders, const Holders& others) {
  keep_holders(holders, [&](const VirtualTransactionId& id) { return !contains(others, id); });
}

// False if every other transaction in this database has changed its state within
// fence.evict_after. It takes no lock.
bool may_any_be_due();

bool is_gone(const VirtualTransactionId& id);
// The process of another session's transaction, or nullptr if that has ended.
PGPROC* find_process(const VirtualTransactionId& id);
// The latest deadline_tag() of that transaction, or 0. It reads the whole lock table.
int64_t honoured_until(const VirtualTransactionId& id);
// As in pg_terminate_backend(), only a superuser terminates a superuser or a process without a
// role.
bool may_terminate(const VirtualTransactionId& id);

struct Eviction {
  int pid = 0;
  int64_t waited_ms = 0;
  bool blocked = false;  // it waited for a lock, and not for its client
};
// key: from describe_for_log().
void log_eviction(const Eviction& eviction, const char* key);
char* describe_for_log(const RecordName& name, MemoryContext memory);
// How many sessions this one has terminated while it waited for them. Not those that the watchdog
// terminates after a takeover, which may be during a call for another key.
int64_t count_evictions();
void note_eviction();

// For how long one holder has waited for its client, looked at every few milliseconds.
class IdleWatch {
 public:
  // Whether the holder waits now and has waited for all of fence.evict_after, or is exiting after
  // end_holder().
  bool is_due(const VirtualTransactionId& id);
  // The same where its process is known. Safe in a signal handler.
  bool is_due(const VirtualTransactionId& id, const PGPROC* process);
  // Since when (see clock.h), or 0: it was at work when last looked at.
  int64_t since() const { return since_; }
  int64_t idle_ms() const;
  // After is_due(): terminates the holder's session if it still waits for its client and
  // may_terminate(), and logs that it stood in the way of `name`.
  bool end_holder(const RecordName& name);

 private:
  VirtualTransactionId id_{};
  int changes_ = 0;  // see compat::SessionState
  int64_t since_ = 0;
  bool terminated_ = false;
};

// 55P03.
[[noreturn]] void raise_claim_busy(int64_t waited_ms);

// Sleeps for a few milliseconds; ends early, and by an error, when cancelled.
void nap();

// A delegation or key was given back, which others see by now: the first who waits looks again.
void wake_first(const RecordName& name);

}  // namespace fence

#endif
