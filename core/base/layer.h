// The protective layers that a test build can leave out, one by one, to prove
// that each of them is tested (regress/stress/mutations). In a normal build
// FENCE_WITHOUT is not defined, layer() is the constant true, and the compiler
// leaves nothing of this file behind.
//
// An engine has the layers that core/ or its own sources ask for. So what one engine alone
// refuses by is asked for in its sources, also where core/ judges it.
#ifndef FENCE_CORE_LAYER_H
#define FENCE_CORE_LAYER_H

namespace fence {

enum class Layer {
  epoch_check,         // ownership verdict: the epochs must be equal
  writer_check,        // ownership verdict: the writers must be equal
  claim_check,         // claim verdict: forward only
  one_epoch,           // one epoch a key in a transaction
  doom,                // a refusal of ownership dooms the transaction
  doom_early,          // later calls of a doomed transaction answer ZF009 at once
  tx_destroy,          // the enlisted table cannot be dropped while doomed
  fresh_check,         // fence_check does not trust an old snapshot
  fallback_read,       // a stale caller learns so even while somebody else writes
  claim_alone,         // a claim is a transaction of its own
  plain_half,          // triggers: the invariant in plain SQL
  guard,               // triggers: the one-shot guard function
  self_check,          // exactly one row changed and the guard ran
  marker,              // shadow tables through the marker virtual table
  marker_destroy,      // the marker table cannot be dropped
  defensive,           // DEFENSIVE on load
  blob_index,          // the empty expression index against sqlite3_blob_open
  authorizer,          // the opt-in authorizer
  record_seal,         // the record's seal is compared at each read
  tail_seal,           // the newest entry is compared with the record's mark
  directonly,          // not callable from triggers and views
  innocuous,           // the guard works under trusted_schema = OFF
  idempotent_load,     // loading twice is harmless
  storage_check,       // journal modes and VFS that cannot fence are refused
  statement_owner,     // cached statements do not keep sqlite3_close from working
  durable_claim,       // a claim is flushed whatever the settings say of others
  mode_check,          // a write states an epoch, or none, as the namespace's mode says
  trim_check,          // nothing is stored below a trim
  generation,          // a file that is older than min_generation is refused
  floor_check,         // a purged key is claimed above the floor of its namespace only
  logs_end,            // SQLite: what a transaction knows of its logs ends with it
  logs_undone,         // SQLite: and with ROLLBACK TO, a failed statement or a failed append
  logs_changed,        // SQLite: and with any other change that the connection makes
  logs_overtaken,      // SQLite: between appends in autocommit, with any other commit
  wal_left,            // SQLite: the journal mode is asked again once the WAL is closed
  schema_moved,        // SQLite: protected tables are compared again when the schema has changed
  loan_hook,           // SQLite: nothing commits after a lent transaction has ended
  commit_check,        // PostgreSQL: ownership is judged again when the transaction commits
  bare_check,          // PostgreSQL: a call alone in its transaction is judged at its end
  prepare_check,       // PostgreSQL: a transaction with fenced writes is not prepared
  claim_lock,          // PostgreSQL: a claim waits for commits under way, and they for it
  domain_lock,         // PostgreSQL: a claim and a commit of very many keys wait for each other
  sees_committed,      // PostgreSQL: the record is read as it is, not as the snapshot has it
  access_check,        // PostgreSQL: a role writes to the namespaces that it was given only
  reader_check,        // PostgreSQL: a view refuses a role that may read no namespace
  all_nodes,           // Citus: a grant, mode or policy is not set on one node alone
  always_trigger,      // PostgreSQL: session_replication_role does not switch the guards off
  nothing_public,      // PostgreSQL: PUBLIC may call nothing
  dumped,              // PostgreSQL: pg_dump takes the state along
  home_check,          // PostgreSQL: nothing is written in a copy of a database
  outdated_check,      // PostgreSQL: claims of before a failover or a copy do not count
  copy_check,          // PostgreSQL: a copy of the files is noticed although it has the timeline
  term_epochs,         // PostgreSQL: after a failover, epochs are minted above those it has lost
  term_tokens,         // PostgreSQL: and so are tokens, whatever the timeline's number
  missed_leases,       // PostgreSQL: leases that a failover may have lost are waited out
  missed_renewals,     // PostgreSQL: and the leases of executors start again
  outdated_token,      // PostgreSQL: a token that was accepted before a failover does not count
  assert_inside,       // an assertion needs an open transaction
  lock_inside,         // and a lock needs a transaction that can use the key
  try_snapshot,        // PostgreSQL: a try fails if the key changed hands during its statement
  release_asserts,     // a late release is refused beside writes that nothing else asserts
  resend_alone,        // a transaction that resends an entry commits no other writes
  finish_alone,        // nor does one that finishes a job's run again
  only_new,            // fenced_append_new refuses an entry that is already stored
  key_hidden,          // PostgreSQL: a refusal hides a row's key from a role that cannot read it
  swapped_name,        // PostgreSQL: a table that takes a protected one's name must be protected
  dropped_name,        // PostgreSQL: also if its transaction has dropped the protected one
  section_grace,       // a waiter lets the holder's open transactions finish before it revokes
  return_grace,        // after an outage, lapsed executors get time to return
  drop_cascade,        // SQLite: a DROP of another table changes no protected row unasserted
  load_repairs,        // SQLite: loading Fence protects a rebuilt table again
  file_moved,          // SQLite: a file that was moved or deleted is refused
  wal_deleted,         // SQLite: and so is a connection whose WAL was deleted
  wal_at_commit,       // SQLite: also at COMMIT
  wal_at_close,        // SQLite: and it runs no checkpoint when it closes
  served_format,       // tables of an older format are refused until they are upgraded
  unbroken_read,       // Citus: a read in pages fails if a trim or a delete has overtaken it
  row_check,           // a row of a protected table is changed under its key only
  moved_row,           // a row that moves to another key needs that one, too
  owned_columns,       // a change to one of the owner's columns needs the row's key
  missing_column,      // and so does every UPDATE while one of them is missing
  override_ends,       // an override ends with its transaction or savepoint
  test_name,           // only a database that is named for tests is reset
  victim_check,        // SQLite: a row that REPLACE would delete needs its key
  late_conflict,       // SQLite: and no trigger brings a row into conflict after that check
  protection_check,    // SQLite: a protected table that lost its triggers is noticed
  file_check,          // SQLite: the triggers of an attached file open nothing
  settings_lock,       // PostgreSQL: a change of a table's settings waits for its open writers
  truncate_check,      // PostgreSQL: a protected table is not truncated
  shard_epoch_check,   // a shard is acted for at its epoch only
  shard_writer_check,  // and by its owner's writer only
  lease_check,         // a lapsed lease is not renewed
  own_evidence,        // what is reported of a shard counts from its own owner only
  recall_is_heard,     // a recalled shard stays until its owner has been told
  shard_evicts,        // PostgreSQL: a shard's new owner evicts the paused ones before it
  bound_claim,         // a key of a namespace in a shard space is claimed as its shard's owner only
  exclusion,           // a delegation is granted when nobody else has it
  holder_check,        // and only its holder acts by it
  token_check,         // by a token of his present tenure
  deadline_check,      // before it lapses, or is revoked
  life_check,          // and in the life of the home that granted it
  quarantine,          // what counts outside the database is waited out after a new life
  counter_check,       // a counter of tokens that was set back grants nothing
  membership_forward,  // a membership only moves forward
  ring_check,          // a key is arbitrated by its home only
  token_floor,         // data away from its home takes no token below the highest one
  fair_queue,          // who waits for a key gets it in his turn
  snapshot_check,      // PostgreSQL: nobody acts on a snapshot older than his delegation
  earlier_writers,     // PostgreSQL: the next holder waits until those before him have gone
  row_triggers,        // PostgreSQL: writes to Fence's tables fire AFTER ROW triggers
  swapped_table,       // PostgreSQL: a table is not read with a snapshot older than its rewrite
  no_predicate_locks,  // PostgreSQL: a serializable reader of a log makes no write fail
  single_insert,       // PostgreSQL: logical decoding shows no row that was taken back
  repeat_waits,        // a call that changes nothing waits for the disk and standbys too
  adopted_subscriber,  // PostgreSQL: an adopted subscriber takes no more rows from its publisher
  directory_sync,      // SQLite: a claim waits until the unlink of its journal is on the disk
  late_duplicate,      // a grant whose request was answered before changes nothing
  lease_holds,         // a key is not acquired while its owner's lease runs
  lease_restart,       // and a lease of before a restart runs its full length again
  campaign_repeats,    // a campaign by the owner's writer keeps its epoch
  keeps_line,          // a free key goes to the first campaign in its line
  passes_silent,       // unless that one has been silent since the key became free
  quiet_polls,         // a poll of a held key seldom writes
  acquirer_turn,       // a campaign does not overtake an earlier caller of fence_acquire
  job_rechecks,        // PostgreSQL: whoever wins a job's key reads its marks again
  steps_stand,         // a job is not marked done unless its steps commit
  step_savepoint,      // PostgreSQL: a step is lost with its savepoint
  step_run,            // PostgreSQL: and with a crash, after which its ID is used again
  depose_epoch,        // fence_depose with an epoch ends only that one
  purge_keeps_logs,    // a released key that had an entry is not purged
  honours_open,        // PostgreSQL: an uncommitted acquire is not evicted before its deadline
  latest_deadline,     // PostgreSQL: a waiter reads a claimant's deadline again before it evicts
  lock_stays_open,     // PostgreSQL: fence_lock does not commit at the head of a pipeline
  lock_repeats,        // a further fence_lock of a locked key keeps its epoch and writer
  writer_per_key,      // and that writer owns no other key that the transaction has locked
  renewal_locks,       // PostgreSQL: fence_renew_many renews no key that is being claimed
  awaits_renewer,      // PostgreSQL: and a takeover waits for its uncommitted renewal
  implied_check,       // SQLite: every call that asserts a key checks its namespace's tables
  claim_rechecks,      // PostgreSQL: an open claim checks the assertion that it replaces
  claim_restores,      // ROLLBACK TO of a claim brings that assertion back
  claim_dooms,         // a refusal on a claimed key dooms until the claim is rolled back
  ends_idle,           // PostgreSQL: whoever waits for an open claim ends it if it stays idle
  ends_blocked,        // PostgreSQL: a rival also ends one that stays blocked on a lock
  stale_first,         // PostgreSQL: a stale session is refused before it waits for a claim
  early_deadlock,      // PostgreSQL: in a deadlock with an open claim the old owner loses, and soon
  only_its_key,        // PostgreSQL: an open claim blocks nothing but its key
  gate_probe,          // PostgreSQL: a commit of very many keys waits for their open claims
  row_claim,           // PostgreSQL: whoever locks a key waits for a claim that holds it by its row
  claim_rule,          // PostgreSQL: the shard space of an open claim is checked again at commit
  takeover_snapshot,   // PostgreSQL: no takeover with a snapshot older than its lock
  reopen_asserts,      // PostgreSQL: a re-open inside a transaction takes no exclusive lock
  acquire_evicts,      // PostgreSQL: an acquire ends the frozen transactions of earlier owners
  watches_earlier,     // PostgreSQL: and those that freeze after it has returned
  watch_restarts,      // PostgreSQL: also after any errors in the watching session
  renewal_evicts,      // PostgreSQL: and so does fence_renew_many
  evicts_last,         // PostgreSQL: nobody is evicted while a renewal can prevent the takeover
  evict_spares,        // PostgreSQL: fence_evict spares an uncommitted acquire, campaign or depose
  removed_record,      // PostgreSQL: a key that was deposed or purged after the snapshot is not new
  override_owner,      // PostgreSQL: an override counts only for the table's owner
  users_code,          // PostgreSQL: a table's functions do not run as Fence's owner
  quorum,              // PostgreSQL: under that policy a change of ownership waits for standbys
  cancelled_wait,      // PostgreSQL: and ends the session if they have not confirmed it
  held_reply,          // PostgreSQL: and sends no result before they have
  cache_page,          // PostgreSQL: a row is not looked for on a page that is there no more
  cache_name,          // PostgreSQL: nor is another key's row at its place taken for it
  cache_version,       // PostgreSQL: nor a version that was replaced
  cache_tables,        // PostgreSQL: Fence's tables and indexes are looked up anew when they change
  cache_partitions,    // PostgreSQL: so are the partitions of the entries
  cache_rules,         // PostgreSQL: and the rules of namespaces
  cache_rights,        // PostgreSQL: and who may write to them
  cache_entrance,      // PostgreSQL: and to which shard space a namespace is bound
  cache_lineage,       // PostgreSQL: and which claims count
  cache_term,          // PostgreSQL: and when the term began, and whether it was accepted
  cache_protection,    // PostgreSQL: and how a table is protected
  cache_home,          // PostgreSQL: and the membership
  cache_scopes,        // PostgreSQL: and which scopes have effects outside
  cache_policy,        // PostgreSQL: and the policy
  cache_room,          // delegations are counted anew when the room of then may be used up

  // fence_sweep keeps a key
  sweep_acquired,         // whose epoch was claimed, and not released or deposed
  sweep_handover_age,     // that was lately acquired, released or deposed
  sweep_deletion_age,     // or deleted
  sweep_lease_age,        // whose lease runs, or has ended lately
  sweep_keeps_logs,       // that had an entry
  sweep_keeps_values,     // that has a value
  sweep_keeps_intervals,  // of a job with an interval
  sweep_epoch_bound,      // whose epoch is above the time
  sweep_unused,           // PostgreSQL: that an open transaction has asserted
  sweep_renewer,          // PostgreSQL: or renewed with fence_renew_many
  sweep_rechecks,         // PostgreSQL: that has changed before the sweep locked it
  sweep_floor,            // and raises the floor to the epochs of the others
};

// static: a test build compiles anew only the files that name a layer which it leaves out.
#ifdef FENCE_WITHOUT
static constexpr bool layer(Layer wanted) noexcept {
  constexpr Layer removed[] = {FENCE_WITHOUT};
  for (const Layer one : removed) {
    if (one == wanted) {
      return false;
    }
  }
  return true;
}
#else
static constexpr bool layer(Layer) noexcept { return true; }
#endif

}  // namespace fence

#endif
