// The variables of fence.pml, and the conditions and steps that its transitions share.

// ---- the servers --------------------------------------------------------------------------------

#define NOBODY 0  // clients are numbered from 1, and each uses its number as its writer

typedef Record {
  byte epoch;
  byte writer;
  byte timeline;  // on which the epoch began
  bool leased     // the lease row names this owner
}

Record logged;   // as of the primary's last commit record
Record visible;  // what the primary's sessions read
Record standby;  // `logged` at some earlier moment
byte timeline;
bool under_quorum;  // the policy

// Sets of sessions have a bit for each.
#define has(set, b) ((set & (1 << b)) != 0)
#define add(set, b) set = set | (1 << b)
#define remove(set, b) set = set & ~(1 << b)

byte sharers;    // the set that has Share on the key
byte exclusive;  // the session that has Exclusive
byte renewer;    // the session whose fence_renew_many has written the lease's row
byte unshipped;  // the set whose commit records the standby lacks

// Every lease, and fence.failover_wait, lasts until the next tick of the clock.
bool lease_runs;
byte new_leases;  // the set whose uncommitted lease runs, or whose depose is honoured
bool failover_wait_runs;

mtype:step = {
  idle, paused, claim_queued, claim_locked, row_awaited, commit_queued, commit_checked, in_wal
}
mtype:change = { claim, acquire, same_claim, renewal, batch, release, same_release, depose }

typedef Backend {
  mtype:step step = idle;
  mtype:change change;  // of ownership, which the transaction makes or confirms
  bool in_block;
  byte epoch;       // of that change
  bool taken;       // it has written the record, which others cannot see yet
  byte asserted;    // the epoch that its commit must check
  bool replaced;    // its claim has replaced that assertion
  bool wrote;       // it has written under the asserted epoch
  byte snapshot;    // of a try: the rank that its statement sees; 0 for other calls
  bool missed;      // history: the key has changed hands since that snapshot
  bool overtaken    // history: an entry was added after its claim read the end of the log,
                    // or an acquire has committed while the lease of its batch ran
}
Backend backend[CLIENTS + 1];
#define my backend[me]

// History, which only the properties read. A promotion does not erase it.
byte last_epoch, last_writer;  // of the last claim or depose that committed on any primary
byte acknowledged;             // the highest rank that a client was told of
bool lease_promised;           // an acknowledged lease is running

// Orders the states of a key: an epoch is claimed, and then perhaps released.
#define rank(epoch, released) (2 * (epoch) + (released))
#define rank_of(record) rank(record.epoch, record.writer == NOBODY)
#define my_rank rank(my.epoch, my.change == release || my.change == same_release || \
                               my.change == depose)
#define max(a, b) ((a) > (b) -> (a) : (b))

// ---- conditions ---------------------------------------------------------------------------------

// The wall clock at a promotion is assumed to be above every epoch used before it.
#define wall_clock (timeline * EPOCHS)
#define highest_epoch (wall_clock + EPOCHS)

#define is_in_force (visible.timeline == timeline || !layer(outdated_check))
#define is_recorded(e) (visible.epoch == (e) && visible.writer == me)
#define is_owner(e) (is_recorded(e) && is_in_force)
// A claim on this timeline has ended any lease that the promotion lost.
#define may_miss_lease (failover_wait_runs && visible.timeline != timeline)
#define is_free (!(lease_runs && layer(lease_holds)) && !may_miss_lease)
#define minted_epoch (max(visible.epoch, (layer(term_epochs) -> wall_clock : 0)) + 1)

#define changed_hands (my.snapshot != 0 && my.snapshot != rank_of(visible) && layer(try_snapshot))
#define takes (my.change == acquire -> is_free && minted_epoch <= highest_epoch && !changed_hands \
                                     : my.change != depose && my.epoch > visible.epoch)
#define deposes (my.change == depose && (my.epoch == visible.epoch || !layer(depose_epoch)))
#define hands_over (my.change == release || \
                    (my.taken && (my.change != depose || visible.writer != NOBODY)))
#define meets_renewer (renewer != NOBODY && layer(awaits_renewer))
#define is_honoured (has(new_leases, exclusive) && \
                     !(my.change == claim && my.epoch > backend[exclusive].epoch))
#define is_idle(b) (backend[b].step == idle || backend[b].step == paused)
#define is_mine(record) (record.epoch == my.epoch && record.writer == me)
#define needs_check (my.asserted != 0 && !my.replaced && layer(commit_check))
#define lost_earlier (my.asserted != 0 && !is_owner(my.asserted) && layer(claim_rechecks))
#define waits_for_standby (under_quorum && my.change != 0 && has(unshipped, me) && layer(quorum))
#define is_waiting(b) (backend[b].step == claim_queued || backend[b].step == commit_queued)

byte i;  // for loops, which all leave the same value in it

// The argument is copied, because ending the transaction clears the variable that names it.
#define evict(b) i = b; end_transaction(i); i = CLIENTS + 1

#define same(a, b) (a.epoch == b.epoch && a.writer == b.writer && a.leased == b.leased)
inline copy(to, from) {
  to.epoch = from.epoch; to.writer = from.writer; to.timeline = from.timeline;
  to.leased = from.leased
}

inline drop_claim(b) {
  backend[b].step = idle; backend[b].change = 0; backend[b].epoch = 0;
  backend[b].taken = false; backend[b].overtaken = false; remove(new_leases, b);
  backend[b].snapshot = 0; backend[b].missed = false;
  exclusive = (exclusive == b -> NOBODY : exclusive)
}

inline end_transaction(b) {
  backend[b].in_block = false; backend[b].asserted = 0; backend[b].replaced = false;
  backend[b].wrote = false; remove(sharers, b); remove(unshipped, b);
  renewer = (renewer == b -> NOBODY : renewer); drop_claim(b)
}

// Others see the commit, and only then are its locks released.
inline finish_commit(tells_client) {
  for (i : 1 .. CLIENTS) {
    backend[i].missed = backend[i].missed || (backend[i].snapshot != 0 && hands_over)
  }
  if
  :: my.taken || my.change == renewal || my.change == release ->
    copy(visible, logged);
    lease_runs = has(new_leases, me) && my.change != depose
  :: my.change == batch && is_mine(visible) ->  // it holds no lock, so the owner may have changed
    visible.leased = true; lease_runs = lease_runs || has(new_leases, me)
  :: else
  fi;
  for (i : 1 .. CLIENTS) {
    backend[i].overtaken = backend[i].overtaken || (my.wrote && backend[i].taken)
  }
  acknowledged = max(acknowledged, (tells_client -> my_rank : 0));
  lease_promised = lease_promised || (tells_client && has(new_leases, me) && is_mine(logged));
  end_transaction(me)
}
