// Ownership of one key on PostgreSQL, with a standby that may lag and be promoted.
// docs/internals/testing.md says what the model leaves out.
//
// Each option of a process's loop is one indivisible transition. Its "Code:" lines name the
// functions that implement it, or none if it happens outside Fence. On a copy of this folder:
//
//   spin -search fence.pml                            checks every property
//   spin -DWITHOUT=claim_lock -search -bfs fence.pml  finds a shortest counterexample
//   spin -DWITHOUT=claim_lock -t -p -g fence.pml      prints it

#ifndef CLIENTS
#define CLIENTS 2
#endif
#ifndef EPOCHS
#define EPOCHS 2  // how many more each promotion makes available
#endif
#ifndef PROMOTIONS
#define PROMOTIONS 1
#endif
#ifndef ALL_CALLS
#define ALL_CALLS true  // false leaves out fence_renew_many, fence_depose and fence_sweep
#endif

// ---- rules: the layers of core/base/layer.h, of which -DWITHOUT=rule removes one ----------------

mtype:rule = {
  commit_check, claim_lock, claim_rechecks, claim_restores, ends_idle, lease_holds, lease_restart,
  outdated_check, term_epochs, missed_leases, quorum, cancelled_wait, renewal_locks,
  awaits_renewer, campaign_repeats, depose_epoch, honours_open, sweep_lease_age, sweep_renewer,
  try_snapshot, release_asserts
}
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define layer(name) (WITHOUT != name)

// ---- properties: docs/guarantees.md, of which -DONLY=property checks one ------------------------

mtype:property = {
  // Once a key has a new owner, no earlier owner can commit a change, even after a promotion.
  no_stale_write,
  // A claim returns the last idx of the log. No earlier owner can add an entry after that.
  last_idx_is_final,
  // The epoch of a key never falls, and one epoch has at most one committed writer. Across a
  // promotion, this holds for acknowledged claims under policy quorum.
  epoch_rises,
  // An epoch that fence_acquire mints is above all that were acknowledged, under either policy.
  minted_epoch_is_new,
  // fence_acquire never takes a key while an acknowledged lease is running.
  lease_is_respected,
  // A try takes no key that has changed hands since its statement's snapshot.
  try_sees_last_holder,
  // The epoch that a further fence_lock returns is still the key's newest, and so is its last idx.
  further_lock_owns,
  // fence_renew_many and a takeover of the lease that it renews never both commit.
  one_winner,
  // A campaign by the owner's writer mints no epoch.
  repeat_keeps_epoch,
  // Once a depose has committed, the owner that it ended commits no change.
  deposed_is_refused,
  // A depose ends no other epoch than the one that it names.
  depose_is_exact,
  // A sweep removes no key whose lease runs or is being renewed, unless a promotion has lost it.
  sweep_spares_leases,
  // Until its deadline, only a claim at a higher epoch evicts an uncommitted acquire or depose.
  open_claim_is_spared,
  // Under policy quorum, a promotion loses no acknowledged claim, release or depose.
  ownership_is_durable,
  // A paused client blocks no other session for ever, and sessions do not deadlock.
  no_endless_wait
}
#ifndef ONLY
#define ONLY 0
#endif
#define require(name, holds) assert((holds) || (ONLY != 0 && ONLY != name))

#include "state.pml"

// ---- transitions --------------------------------------------------------------------------------

// A client and its backend. The client is arbitrary: it makes any call at any epoch, at any time.
// A call that is refused at once changes nothing, so it needs no transition.
proctype Session(byte me) {
  do
  // An append takes no lock that blocks, and checks the owner only to refuse early.
  // Code: pg_ext/txn/owned_write.cc OwnedWrite::check_owner
  // Code: pg_ext/txn/transaction.cc assert_owner
  :: d_step {
    my.step == idle && my.change == 0 && my.asserted == 0 && is_owner(visible.epoch) ->
    my.in_block = true; my.asserted = visible.epoch; my.wrote = true
  }

  // A claim at a chosen epoch looks without a lock first.
  // Code: pg_ext/oplog/claim.cc look_unlocked
  // Code: core/state/ownership.cc judge_claim
  :: atomic {
    my.step == idle && my.change == 0 && visible.epoch < highest_epoch ->
    my.epoch = visible.epoch + 1;
    do
    :: my.epoch < highest_epoch -> my.epoch++
    :: break
    od;
    my.change = claim; my.step = claim_queued
  }

  // The owner repeats its claim, perhaps because the reply was lost. In a block, this only asserts.
  // Code: pg_ext/oplog/claim.cc look_unlocked
  :: d_step {
    my.step == idle && my.change == 0 && is_owner(visible.epoch) &&
    (my.asserted == 0 || my.asserted == visible.epoch) ->
    my.change = same_claim; my.epoch = visible.epoch;
    my.asserted = (my.in_block -> visible.epoch : 0);
    my.step = (my.in_block -> idle : claim_queued)
  }

  // fence_acquire sleeps without the lock until the key looks free. This step also covers
  // fence_lock, which takes the key by the same code. The model leaves out that a lock stores no
  // lease, and after a promotion waits only if the stored epoch had one.
  // Code: pg_ext/lease/acquire.cc wait_as_first
  // Code: pg_ext/lease/takeover.cc Takeover::is_free
  // Code: core/lease/lease.cc lease_remaining_ms
  // Code: pg_ext/state/failover.cc missed_lease_ms
  :: d_step {
    my.step == idle && my.change == 0 && is_free -> my.change = acquire; my.step = claim_queued
  }

  // The statement of a try takes its snapshot, perhaps while a lease runs. Only the comparison under
  // the key's lock is modelled, because the earlier ones merely give up sooner. It evicts only a
  // claimant that a waiter may evict. After a sweep, the real try goes on as the step above.
  // try_fence_acquire is such a try if it may not wait, and needs no block.
  // Code: pg_ext/lease/acquire.cc try_once acquire
  // Code: pg_ext/lease/takeover.cc Takeover::has_changed_hands
  :: d_step {
    my.step == idle && my.change == 0 ->
    my.snapshot = rank_of(visible); my.change = acquire; my.step = claim_queued
  }

  // A further lock or try of the transaction's own key relies on the first one's Exclusive. It only
  // moves the deadline, even one that has passed.
  // Code: pg_ext/lease/acquire.cc is_taken_here lock_again
  // Code: core/lease/lease.cc held_lock_writer
  :: d_step {
    my.step == idle && my.taken && my.change == acquire ->
    require(further_lock_owns, my.epoch > logged.epoch && !my.overtaken); add(new_leases, me)
  }

  // A campaign takes a free key as fence_acquire does. By the owner's writer it is a renewal.
  // Code: pg_ext/lease/campaign.cc poll repeat
  // Code: core/lease/campaign.cc is_repeated_campaign
  :: d_step {
    my.step == idle && !my.in_block && (is_free || is_owner(visible.epoch)) ->
    if
    :: is_owner(visible.epoch) && layer(campaign_repeats) ->
      my.change = renewal; my.epoch = visible.epoch; my.asserted = my.epoch; my.step = commit_queued
    :: else ->
      require(repeat_keeps_epoch, !is_free || !is_owner(visible.epoch));
      my.change = acquire; my.step = claim_queued
    fi
  }

  // A depose names the epoch that its caller has seen, and then locks the key like a claim.
  // Code: pg_ext/lease/depose.cc lock
  :: d_step {
    ALL_CALLS && my.step == idle && my.change == 0 && visible.writer != NOBODY ->
    my.change = depose; my.epoch = visible.epoch; my.step = claim_queued
  }

  // A sweep locks the key only if it need not wait. The floor keeps the epoch, so for one key the
  // result is that of a depose. Its further conditions only make it rarer.
  // Code: pg_ext/admin/sweep.cc sweep_key is_still_due
  // Code: core/lease/sweep.cc Sweep::is_due
  :: d_step {
    ALL_CALLS && my.step == idle && !my.in_block && visible.writer != NOBODY &&
    exclusive == NOBODY && sharers == 0 && !(renewer != NOBODY && layer(sweep_renewer)) &&
    !(lease_runs && layer(sweep_lease_age)) ->
    require(sweep_spares_leases, (!lease_promised || may_miss_lease) && !has(new_leases, renewer));
    exclusive = me; my.change = depose; my.epoch = visible.epoch; my.step = claim_locked
  }

  // Exclusive waits for the commits in progress.
  // Code: pg_ext/txn/claim_scope.cc ClaimScope::lock_key
  :: d_step {
    my.step == claim_queued && (!layer(claim_lock) || (exclusive == NOBODY && sharers == 0)) ->
    exclusive = (layer(claim_lock) -> me : exclusive); my.step = claim_locked
  }

  // The claim would hide that the transaction has written under an epoch that it has lost.
  // Code: pg_ext/txn/claim_scope.cc check_earlier_assertion
  :: d_step { my.step == claim_locked && lost_earlier -> end_transaction(me) }

  // The claim looks again under the lock, reads the end of the log and writes the record.
  // Code: pg_ext/oplog/claim.cc take begin_epoch
  // Code: pg_ext/lease/takeover.cc Takeover::lock_if_free Takeover::take
  // Code: pg_ext/lease/depose.cc run
  // Code: core/lease/handover.cc may_depose
  // Code: core/lease/lease.cc mint_epoch
  // Code: pg_ext/state/failover.cc lost_epoch_floor
  :: d_step {
    my.step == claim_locked && !lost_earlier ->
    if
    :: takes && my.change == acquire && meets_renewer ->
      exclusive = (exclusive == me -> NOBODY : exclusive); my.step = row_awaited
    :: (takes && !(my.change == acquire && meets_renewer)) || deposes ->
      if
      :: my.change == depose ->
        require(depose_is_exact, my.epoch == visible.epoch); add(new_leases, me)
      :: my.change == acquire ->
        my.epoch = minted_epoch; add(new_leases, me);
        require(lease_is_respected, !lease_promised);
        require(minted_epoch_is_new, my_rank > acknowledged);
        require(try_sees_last_holder, !my.missed); my.snapshot = 0; my.missed = false
      :: else
      fi;
      my.taken = true; my.replaced = my.asserted != 0;
      my.step = (my.in_block -> idle : commit_checked)
    :: my.change == same_claim && is_owner(my.epoch) -> my.step = commit_checked
    :: else -> drop_claim(me)
    fi
  }

  // The acquire has found an uncommitted batch renewal, and starts again when that has ended.
  // Code: pg_ext/state/lease_store.cc find_renewer
  :: d_step { my.step == row_awaited && !meets_renewer -> my.step = claim_queued }

  // A batch renewal writes the lease at once, under Share, and asserts nothing. It then holds only
  // the row. It skips a key that is locked, which changes nothing.
  // Code: pg_ext/lease/renew_many.cc renew extend
  :: d_step {
    ALL_CALLS && my.step == idle && my.change == 0 && my.asserted == 0 && is_owner(visible.epoch) &&
    (exclusive == NOBODY || !layer(renewal_locks)) && renewer == NOBODY ->
    my.change = batch; my.epoch = visible.epoch; renewer = me; add(new_leases, me);
    my.step = (my.in_block -> idle : commit_checked)
  }

  // A single renewal is only noted, and stored by the commit.
  // Code: pg_ext/lease/lease_calls.cc fence_pg_renew_lease
  :: d_step {
    my.step == idle && !my.in_block && is_owner(visible.epoch) ->
    my.change = renewal; my.epoch = visible.epoch; my.asserted = my.epoch; my.step = commit_queued
  }

  // So is a release, which an owner from before the promotion may also call.
  // Code: pg_ext/lease/lease_calls.cc fence_pg_release_key
  // Code: core/lease/lease.cc may_release_key
  :: d_step {
    my.step == idle && !my.in_block && is_recorded(visible.epoch) ->
    my.change = release; my.epoch = visible.epoch; my.step = commit_queued
  }

  // A transaction writes a table that is not protected, releases the key, and commits. The release
  // is its only assertion, so it is refused unless the caller is the owner.
  // Code: pg_ext/lease/lease_calls.cc release
  // Code: pg_ext/txn/whole_transaction.cc check_late_release
  :: d_step {
    my.step == idle && my.in_block && my.change == 0 && my.asserted == 0 &&
    (is_owner(visible.epoch) || !layer(release_asserts)) ->
    my.wrote = true; my.epoch = visible.epoch; my.asserted = my.epoch;
    my.change = (is_owner(my.epoch) -> release : same_release);
    my.step = (is_owner(my.epoch) -> commit_queued : commit_checked)
  }

  // A repeated release finds its work done, and confirms that.
  // Code: pg_ext/state/record_store.cc commit_like_a_write
  :: d_step {
    my.step == idle && !my.in_block && visible.epoch != 0 && visible.writer == NOBODY ->
    my.change = same_release; my.epoch = visible.epoch; my.step = commit_checked
  }

  // BEGIN. A claim after it is an open claim, which keeps Exclusive while its client is idle.
  // Code: pg_ext/txn/claim_scope.cc ClaimScope::show_open
  :: d_step { my.step == idle && !my.in_block -> my.in_block = true }

  // ROLLBACK TO a savepoint before the claim.
  // Code: pg_ext/txn/transaction.cc on_savepoint_end
  // Code: pg_ext/txn/assertions.cc Assertions::drop_last
  :: d_step {
    my.step == idle && my.taken ->
    drop_claim(me); my.replaced = my.replaced && !layer(claim_restores)
  }

  // ROLLBACK, a lost connection, or the end of a transaction that a refusal has doomed.
  // Code: pg_ext/txn/transaction.cc on_transaction_end
  :: d_step { my.step == idle && my.in_block -> end_transaction(me) }

  // The client stops for ever inside a block. Shorter pauses are among the interleavings.
  // Code: none
  :: d_step { my.step == idle && my.in_block -> my.step = paused }

  // A waiter terminates a claimant that is idle. Any pause may exceed fence.evict_after.
  // Code: pg_ext/lock/watchdog.cc check_claimant
  // Code: pg_ext/lock/lock_holders.cc honoured_until
  :: d_step {
    is_waiting(me) && exclusive != NOBODY && is_idle(exclusive) && layer(ends_idle) &&
    !(is_honoured && layer(honours_open)) ->
    require(open_claim_is_spared, !is_honoured); evict(exclusive)
  }

  // So does whoever needs the row that an idle renewer holds.
  // Code: pg_ext/lock/claim_wait.cc wait_for_open_claims
  :: d_step {
    (my.step == row_awaited || (my.step == commit_queued && my.change == renewal)) &&
    meets_renewer && is_idle(renewer) && layer(ends_idle) -> evict(renewer)
  }

  // COMMIT. A key that the transaction has claimed is locked already and needs no check.
  // Code: pg_ext/txn/transaction.cc check_at_commit
  // Code: pg_ext/txn/commit.cc needs_check
  :: d_step {
    my.step == idle && (my.taken || my.asserted != 0 || my.change == batch) ->
    my.step = (needs_check -> commit_queued : commit_checked)
  }

  // The deciding check, under Share, or under Exclusive for a release.
  // Code: pg_ext/txn/commit.cc lock_all add_released check_assertions
  // Code: pg_ext/txn/lease_changes.cc store_renewal store_release
  // Code: core/state/ownership.cc judge_owner
  :: d_step {
    my.step == commit_queued && exclusive == NOBODY && (my.change != release || sharers == 0) &&
    !(my.change == renewal && meets_renewer) ->
    if
    :: my.change == release -> exclusive = me
    :: my.change == renewal -> add(sharers, me); add(new_leases, me)
    :: else -> add(sharers, me)
    fi;
    if
    :: (my.change == release -> is_recorded(my.epoch) : is_owner(my.asserted)) ->
      my.step = commit_checked
    :: else -> end_transaction(me)
    fi
  }

  // The server writes the commit record. From now on the standby may receive it.
  // Code: pg_ext/state/record_store.cc flush_with_this_transaction
  :: d_step {
    my.step == commit_checked ->
    require(no_stale_write, !my.wrote || (my.asserted == last_epoch && me == last_writer));
    require(deposed_is_refused, !my.wrote || my.asserted != last_epoch || last_writer != NOBODY);
    require(last_idx_is_final, !my.taken || !my.overtaken);
    if
    :: my.change == depose ->
      logged.writer = NOBODY; logged.leased = false; lease_promised = false;
      last_epoch = my.epoch; last_writer = NOBODY
    :: my.taken && my.change != depose ->
      if
      :: my.change == acquire ->
        require(one_winner, !lease_promised);
        backend[renewer].overtaken = has(new_leases, renewer)
      :: else
      fi;
      require(epoch_rises, my.epoch > logged.epoch);
      require(epoch_rises, !under_quorum || my_rank > acknowledged);
      logged.epoch = my.epoch; logged.writer = me; logged.timeline = timeline;
      logged.leased = my.change == acquire;
      last_epoch = my.epoch; last_writer = me;
      lease_promised = false  // a claim at a chosen epoch may end a lease
    :: my.change == renewal -> logged.leased = true
    :: my.change == batch ->
      require(one_winner, !my.overtaken); logged.leased = logged.leased || is_mine(logged)
    :: my.change == release -> logged.writer = NOBODY; logged.leased = false; lease_promised = false
    :: else
    fi;
    add(unshipped, me); my.step = in_wal
  }

  // The commit is acknowledged. Only under quorum must a change of ownership wait for the standby.
  // Code: pg_ext/txn/quorum.cc note_ownership_change prepare_quorum
  :: d_step { my.step == in_wal && !waits_for_standby -> finish_commit(true) }

  // That wait is cancelled. The commit stays on the primary, but the client is disconnected.
  // Code: pg_ext/txn/quorum.cc finish_quorum
  // Code: pg_ext/txn/held_reply.cc end_session_in_doubt
  :: d_step {
    my.step == in_wal && waits_for_standby -> finish_commit(!layer(cancelled_wait))
  }
  od
}

proctype Cluster() {
  do
  // Time passes, and every running lease expires.
  // Code: pg_ext/state/lease_clock.cc find_lease_clock
  :: d_step {
    lease_runs || new_leases != 0 || failover_wait_runs || lease_promised ->
    lease_runs = false; new_leases = 0; failover_wait_runs = false; lease_promised = false
  }

  // The standby catches up.
  // Code: none
  :: d_step {
    unshipped != 0 || (timeline < PROMOTIONS && !same(standby, logged)) ->
    unshipped = 0;
    if
    :: timeline < PROMOTIONS -> copy(standby, logged)
    :: else  // it will not be promoted, so its contents would only add states
    fi
  }

  // The primary stops, with all its sessions, and the standby is promoted.
  // Code: core/state/term.cc term_at
  // Code: pg_ext/state/lineage.cc claim_counts
  // Code: pg_ext/state/lease_clock.cc begin_lease_clock
  :: d_step {
    timeline < PROMOTIONS ->
    require(ownership_is_durable, !under_quorum || rank_of(standby) >= acknowledged);
    for (i : 1 .. CLIENTS) { end_transaction(i) }
    copy(logged, standby); copy(visible, standby);
    timeline++;
    lease_runs = visible.leased && layer(lease_restart);
    failover_wait_runs = !under_quorum && layer(missed_leases)
  }

  // Nothing else can happen. That is right only if every client has stopped.
  // Code: none
  :: atomic {
    timeout -> for (i : 1 .. CLIENTS) { require(no_endless_wait, backend[i].step == paused) }
  }
  od
}

init {
  atomic {
    if
    :: under_quorum = false
    :: under_quorum = true
    fi;
    for (i : 1 .. CLIENTS) { run Session(i) }
    run Cluster()
  }
}
