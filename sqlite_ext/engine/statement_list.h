// The name and the text of each statement that Fence runs on the user's connection.
//
// This file has no include guard, because it is read twice with different definitions of
// FENCE_STATEMENT. statements.h makes the enum Sql from the names, and statements.cc makes an array
// from the texts.

// Every table is named with its schema: a TEMP table of the same name is not ours.

#define DELEGATION_ROWS                                                          \
  "SELECT scope, key, holder, epoch, incarnation, first, counter, deadline_ms, " \
  "recalled_ms, released, recovery, request, seal FROM main.fence_delegation_v1"

// Leads SQLite to the index by holder, the only one that leaves released delegations out.
#define WHERE_LIVE " WHERE +incarnation = ?1 AND +deadline_ms > ?2 AND released = 0"

#define RECEIPT_ROWS                                                            \
  "SELECT counter, mark, epoch, incarnation, deadline_ms, recovery, seal FROM " \
  "main.fence_request_v1"

#define LIST_KEYS(key)                                                                \
  "SELECT key, ?1, ?2, ?3, ?4 FROM main.fence_meta_v1 WHERE namespace = +?1 AND " key \
  " >= +?5 AND key IS NOT ?3 AND deleted_at IS NULL ORDER BY " key " LIMIT +?4"

#define READ_RECORD(more)                                                                      \
  "SELECT c.format, c.seal_key, c.generation, n.mode, n.identical_repeat, n.shard_space, "     \
  "n.floor, n.seal,"                                                                           \
  " m.epoch, m.writer, m.deleted_at, m.tail, m.tail_seal, m.trimmed, m.trim_seal, m.late_sum," \
  " m.reset_last, m.published, m.seal, o.idx, o.epoch, o.seal" more                            \
  " FROM main.fence_control_v1 c"                                                              \
  " LEFT JOIN main.fence_namespace_v1 n ON n.namespace = +?1"                                  \
  " LEFT JOIN main.fence_meta_v1 m ON m.namespace = +?1 AND m.key = +?2"                       \
  " LEFT JOIN main.fence_oplog_v1 o ON o.rowid = (SELECT rowid FROM main.fence_oplog_v1"       \
  " WHERE namespace = +?1 AND key = +?2 ORDER BY idx DESC LIMIT 1)"

#define FOUR(row) row "," row "," row "," row

// "= +?1": newer versions of SQLite plan by the value of a bare parameter, and so prepare the
// statement anew whenever its bindings are cleared. "+column" keeps it from choosing an index for
// that column's sake.

// clang-format off
FENCE_STATEMENT(begin, "BEGIN IMMEDIATE")
FENCE_STATEMENT(begin_deferred, "BEGIN")
FENCE_STATEMENT(commit, "COMMIT")
FENCE_STATEMENT(rollback, "ROLLBACK")
FENCE_STATEMENT(lock,  // takes main's write lock and changes nothing
    "UPDATE main.fence_meta_v1 SET epoch = epoch WHERE 0")
FENCE_STATEMENT(any_write,  // would write, and changes nothing
    // Without blanks and with a semicolon: blanks and the end are where SQLite's
    // parser gives up on a connection that was cancelled.
    "UPDATE\"main\".\"fenced_append\"SET\"idx\"=0;")
FENCE_STATEMENT(enlist,  // puts the TEMP table into the transaction, and opens a statement in
                         // it, which tells the table how many savepoints are open
    "INSERT INTO temp.fence_transaction SELECT 1 WHERE 0")
FENCE_STATEMENT(enlist_main, "INSERT INTO main.fence_main_transaction SELECT 1 WHERE 0")
FENCE_STATEMENT(journal_mode, "PRAGMA main.journal_mode")
FENCE_STATEMENT(encoding, "PRAGMA main.encoding")
FENCE_STATEMENT(synchronous, "PRAGMA main.synchronous")
FENCE_STATEMENT(installed,  // the names of Fence's tables in main
    "SELECT count(*), count(CASE WHEN name <> 'fence' THEN 1 END) FROM main.sqlite_schema"
    " WHERE type = 'table' AND name IN ('fence', 'fence_control_v1', 'fence_setting_v1', "
    "'fence_namespace_v1', 'fence_meta_v1',"
    " 'fence_oplog_v1', 'fence_value_v1')")
FENCE_STATEMENT(marker_stands,  // is the marker there, and behind Fence's triggers?
    "SELECT count(*) FROM main.sqlite_schema WHERE type = 'table' AND name = 'fence' AND rowid >"
    " (SELECT max(rowid) FROM main.sqlite_schema WHERE type = 'trigger' AND tbl_name IN"
    " ('fence_control_v1', 'fence_setting_v1', 'fence_namespace_v1', 'fence_meta_v1', "
    "'fence_oplog_v1',"
    " 'fence_value_v1', 'fence_protected_v1', 'fence_shard_space_v1', 'fence_shard_v1',"
    " 'fence_executor_v1', 'fence_home_v1', 'fence_life_v1', 'fence_scope_v1',"
    " 'fence_delegation_v1', 'fence_waiter_v1', 'fence_token_floor_v1', 'fence_request_v1',"
    " 'fence_lease_v1', 'fence_handover_v1', 'fence_campaign_v1', 'fence_protected_setting_v1',"
    " 'fence_history_v1'))")
FENCE_STATEMENT(format, "SELECT format FROM main.fence_control_v1")
FENCE_STATEMENT(read_namespace,  // control row and rule of a namespace
    "SELECT c.format, c.seal_key, c.generation, n.mode, n.identical_repeat, n.shard_space, "
    "n.floor, n.seal"
    " FROM main.fence_control_v1 c"
    " LEFT JOIN main.fence_namespace_v1 n ON n.namespace = +?1")
FENCE_STATEMENT(read_record,  // the same, and record and newest entry of a key
    READ_RECORD(""))
FENCE_STATEMENT(read_claimed,  // the same, and whether the key has a lease or a kept release
    READ_RECORD(
        ", CASE WHEN m.epoch IS NULL THEN 0"
        " WHEN m.deleted_at IS NULL AND m.writer <> x'00000000000000000000000000000000'"
        " THEN EXISTS (SELECT 1 FROM main.fence_lease_v1 WHERE namespace = +?1 AND key = +?2)"
        " ELSE EXISTS (SELECT 1 FROM main.fence_history_v1"
        " WHERE namespace = +?1 AND key = +?2 AND seq = 0) END"))
FENCE_STATEMENT(read_place,  // the entry at one idx
    "SELECT epoch, payload, writer FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2 AND idx = +?3")
FENCE_STATEMENT(entry_rowid,
    "SELECT rowid FROM main.fence_oplog_v1 WHERE namespace = +?1 AND key = +?2 AND idx = +?3")
FENCE_STATEMENT(last_idx,
    "SELECT max(idx) FROM main.fence_oplog_v1 WHERE namespace = +?1 AND key = +?2")
FENCE_STATEMENT(trimmed_idx,
    "SELECT trimmed FROM main.fence_meta_v1"
    " WHERE namespace = +?1 AND key = +?2 AND deleted_at IS NULL AND trimmed <> -1")
FENCE_STATEMENT(read_value,
    "SELECT epoch, writer, value, seal FROM main.fence_value_v1"
    " WHERE namespace = +?1 AND key = +?2 AND name = +?3")
FENCE_STATEMENT(entry_range,  // first, last and number of the entries of a key
    "SELECT min(idx), max(idx), count(*) FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2")
FENCE_STATEMENT(entries,  // the entries of a key
    "SELECT idx, epoch, writer, payload, late, seal FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2 ORDER BY idx")
FENCE_STATEMENT(trimmed_seals,  // the seals of its entries up to an idx
    "SELECT late, seal FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2 AND idx <= +?3 ORDER BY idx")
FENCE_STATEMENT(entry_sizes,  // their idx, rowid and size
    "SELECT idx, rowid, length(payload) FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2 AND idx <= +?3 ORDER BY idx")
FENCE_STATEMENT(value_names,  // the names of its values
    "SELECT name FROM main.fence_value_v1 WHERE namespace = +?1 AND key = +?2 ORDER BY name")
FENCE_STATEMENT(purgeable,  // the keys of a namespace deleted before a time, so many at most
    "SELECT key FROM main.fence_meta_v1 WHERE namespace = +?1 AND deleted_at <= ?2 ORDER BY "
    "deleted_at, key"
    " LIMIT ?3")
FENCE_STATEMENT(insert_entry,
    "INSERT INTO main.fence_oplog_v1(namespace, key, idx, epoch, writer, payload, late, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)")
FENCE_STATEMENT(insert_entries,  // entry_group of them
    "INSERT INTO main.fence_oplog_v1(namespace, key, epoch, writer, late, idx, payload, seal)"
    " VALUES " FOUR(FOUR(FOUR("(?1,?2,?3,?4,?5,?,?,?)"))))
FENCE_STATEMENT(delete_entry,
    "DELETE FROM main.fence_oplog_v1 WHERE namespace = +?1 AND key = +?2 AND idx = +?3")
FENCE_STATEMENT(delete_entries,
    "DELETE FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2 AND idx BETWEEN +?3 AND +?4")
FENCE_STATEMENT(insert_record,
    "INSERT INTO main.fence_meta_v1(namespace, key, epoch, writer, deleted_at, tail, tail_seal,"
    " trimmed, trim_seal, late_sum, reset_last, published, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13)")
FENCE_STATEMENT(update_record,
    "UPDATE main.fence_meta_v1 SET epoch = ?3, writer = ?4, deleted_at = ?5, tail = ?6,"
    " tail_seal = ?7, trimmed = ?8, trim_seal = ?9, late_sum = ?10, reset_last = ?11,"
    " published = ?12, seal = ?13 WHERE namespace = +?1 AND key = +?2")
FENCE_STATEMENT(delete_record, "DELETE FROM main.fence_meta_v1 WHERE namespace = +?1 AND key = +?2")
FENCE_STATEMENT(insert_value,
    "INSERT INTO main.fence_value_v1(namespace, key, name, epoch, writer, value, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)")
FENCE_STATEMENT(update_value,
    "UPDATE main.fence_value_v1 SET epoch = ?4, writer = ?5, value = ?6, seal = ?7"
    " WHERE namespace = +?1 AND key = +?2 AND name = +?3")
FENCE_STATEMENT(delete_value,
    "DELETE FROM main.fence_value_v1 WHERE namespace = +?1 AND key = +?2 AND name = +?3")
FENCE_STATEMENT(insert_namespace,
    "INSERT INTO main.fence_namespace_v1(namespace, mode, identical_repeat, shard_space, floor, "
    "seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6)")
FENCE_STATEMENT(update_namespace,
    "UPDATE main.fence_namespace_v1 SET mode = ?2, identical_repeat = ?3, shard_space = ?4,"
    " floor = ?5, seal = ?6 WHERE namespace = +?1")
FENCE_STATEMENT(insert_control,
    "INSERT INTO main.fence_control_v1(id, format, seal_key, generation) VALUES (?1, ?2, ?3, ?4)")
FENCE_STATEMENT(read_control, "SELECT id, format, seal_key, generation FROM main.fence_control_v1")
FENCE_STATEMENT(update_control,
    "UPDATE main.fence_control_v1 SET format = ?2, seal_key = ?3, generation = ?4 WHERE id = +?1")
FENCE_STATEMENT(read_setting, "SELECT value FROM main.fence_setting_v1 WHERE name = +?1")
FENCE_STATEMENT(insert_setting, "INSERT INTO main.fence_setting_v1(name, value) VALUES (?1, ?2)")
FENCE_STATEMENT(update_setting, "UPDATE main.fence_setting_v1 SET value = ?2 WHERE name = +?1")
FENCE_STATEMENT(protections,
    "SELECT relation, namespace, key_columns, key, authority, subscriber, seal"
    " FROM main.fence_protected_v1 ORDER BY relation")
FENCE_STATEMENT(insert_protection,
    "INSERT INTO main.fence_protected_v1(relation, namespace, key_columns, key, authority,"
    " subscriber, seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)")
FENCE_STATEMENT(update_protection,
    "UPDATE main.fence_protected_v1 SET namespace = ?2, key_columns = ?3, key = ?4,"
    " authority = ?5, subscriber = ?6, seal = ?7 WHERE relation = +?1")
FENCE_STATEMENT(delete_protection, "DELETE FROM main.fence_protected_v1 WHERE relation = +?1")
FENCE_STATEMENT(read_table_settings,
    "SELECT columns, inserts, mode, warned_ms, seal FROM main.fence_protected_setting_v1"
    " WHERE relation = +?1")
FENCE_STATEMENT(insert_table_settings,
    "INSERT INTO main.fence_protected_setting_v1(relation, columns, inserts, mode, warned_ms, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6)")
FENCE_STATEMENT(update_table_settings,
    "UPDATE main.fence_protected_setting_v1 SET columns = ?2, inserts = ?3, mode = ?4,"
    " warned_ms = ?5, seal = ?6 WHERE relation = +?1")
FENCE_STATEMENT(delete_table_settings,
    "DELETE FROM main.fence_protected_setting_v1 WHERE relation = +?1")
FENCE_STATEMENT(read_space,
    "SELECT space, shards, lease_ms, revoke_ms, incarnation, revision, due_ms, boot, seal"
    " FROM main.fence_shard_space_v1 WHERE space = +?1")
FENCE_STATEMENT(insert_space,
    "INSERT INTO main.fence_shard_space_v1(space, shards, lease_ms, revoke_ms, incarnation,"
    " revision, due_ms, boot, seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)")
FENCE_STATEMENT(update_space,
    "UPDATE main.fence_shard_space_v1 SET shards = ?2, lease_ms = ?3, revoke_ms = ?4,"
    " incarnation = ?5, revision = ?6, due_ms = ?7, boot = ?8, seal = ?9 WHERE space = +?1")
FENCE_STATEMENT(read_shard,
    "SELECT shard, epoch, seen, owner, writer, next, since_ms, seal FROM main.fence_shard_v1"
    " WHERE space = +?1 AND shard = +?2")
FENCE_STATEMENT(shards,  // all of a space
    "SELECT shard, epoch, seen, owner, writer, next, since_ms, seal FROM main.fence_shard_v1"
    " WHERE space = +?1 ORDER BY shard")
FENCE_STATEMENT(own_shards,  // those of an executor
    "SELECT shard, epoch, seen, owner, writer, next, since_ms, seal FROM main.fence_shard_v1"
    " WHERE space = +?1 AND owner = +?2 ORDER BY +shard")
FENCE_STATEMENT(insert_shard,
    "INSERT INTO main.fence_shard_v1(space, shard, epoch, seen, owner, writer, next, since_ms, "
    "seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)")
FENCE_STATEMENT(update_shard,
    "UPDATE main.fence_shard_v1 SET epoch = ?3, seen = ?4, owner = ?5, writer = ?6, next = ?7,"
    " since_ms = ?8, seal = ?9 WHERE space = +?1 AND shard = +?2")
FENCE_STATEMENT(read_executor,
    "SELECT executor, writer, address, tenure, deadline_ms, replacements, replaced_ms, seal"
    " FROM main.fence_executor_v1 WHERE space = +?1 AND executor = +?2")
FENCE_STATEMENT(executors,  // of a space
    "SELECT executor, writer, address, tenure, deadline_ms, replacements, replaced_ms, seal"
    // In PostgreSQL's order, which decides between executors with equally many shards.
    " FROM main.fence_executor_v1 WHERE space = +?1 ORDER BY executor")
FENCE_STATEMENT(insert_executor,
    "INSERT INTO main.fence_executor_v1(space, executor, writer, address, tenure, deadline_ms,"
    " replacements, replaced_ms, seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)")
FENCE_STATEMENT(update_executor,
    "UPDATE main.fence_executor_v1 SET writer = ?3, address = ?4, tenure = ?5, deadline_ms = ?6,"
    " replacements = ?7, replaced_ms = ?8, seal = ?9 WHERE space = +?1 AND executor = +?2")
FENCE_STATEMENT(delete_executor,
    "DELETE FROM main.fence_executor_v1 WHERE space = +?1 AND executor = +?2")
FENCE_STATEMENT(epochs,  // the keys of a namespace with the epochs of their records
    "SELECT key, epoch FROM main.fence_meta_v1 WHERE namespace = +?1")
FENCE_STATEMENT(read_home,  // control row, home and life
    "SELECT c.format, c.seal_key, c.generation, h.name, h.epoch, h.active, h.homes, h.participants,"
    " h.ring, h.protocol, h.seal, l.incarnation, l.counter, l.clean, l.began_ms, l.boot, l.file,"
    " l.seal FROM main.fence_control_v1 c LEFT JOIN main.fence_home_v1 h"
    " LEFT JOIN main.fence_life_v1 l")
FENCE_STATEMENT(insert_home,
    "INSERT INTO main.fence_home_v1(id, name, epoch, active, homes, participants, ring, protocol,"
    " seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)")
FENCE_STATEMENT(update_home,
    "UPDATE main.fence_home_v1 SET name = ?2, epoch = ?3, active = ?4, homes = ?5,"
    " participants = ?6, ring = ?7, protocol = ?8, seal = ?9 WHERE id = +?1")
FENCE_STATEMENT(insert_life,
    "INSERT INTO main.fence_life_v1(id, incarnation, counter, clean, began_ms, boot, file, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)")
FENCE_STATEMENT(update_life,
    "UPDATE main.fence_life_v1 SET incarnation = ?2, counter = ?3, clean = ?4, began_ms = ?5,"
    " boot = ?6, file = ?7, seal = ?8 WHERE id = +?1")
FENCE_STATEMENT(read_scope,
    "SELECT effects, longest_ms, before_ms, incarnation, seal FROM main.fence_scope_v1 WHERE scope "
    "= ?1")
FENCE_STATEMENT(external_scopes,
    "SELECT effects, longest_ms, before_ms, incarnation, seal, scope FROM main.fence_scope_v1 "
    "WHERE effects = 'external'")
FENCE_STATEMENT(insert_scope,
    "INSERT INTO main.fence_scope_v1(scope, effects, longest_ms, before_ms, incarnation, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6)")
FENCE_STATEMENT(update_scope,
    "UPDATE main.fence_scope_v1 SET effects = ?2, longest_ms = ?3, before_ms = ?4,"
    " incarnation = ?5, seal = ?6 WHERE scope = +?1")
FENCE_STATEMENT(read_delegation, DELEGATION_ROWS " WHERE scope = +?1 AND key = +?2")
FENCE_STATEMENT(more_delegations,  // are there more than so many rows?
    "SELECT 1 FROM main.fence_delegation_v1 LIMIT 1 OFFSET ?1")
FENCE_STATEMENT(count_live_delegations,  // of a life, that had not lapsed at a time
    "SELECT count(*) FROM main.fence_delegation_v1" WHERE_LIVE)
FENCE_STATEMENT(count_of_holder,  // likewise, his
    "SELECT count(*) FROM main.fence_delegation_v1" WHERE_LIVE " AND holder = +?3")
FENCE_STATEMENT(longest_of_scope,  // the last deadline of a scope in a life
    "SELECT max(deadline_ms) FROM main.fence_delegation_v1" WHERE_LIVE " AND +scope = ?3")
FENCE_STATEMENT(delegations_of_holder,  // not released, in the order of their names
    DELEGATION_ROWS " WHERE holder = +?1 AND released = 0 ORDER BY scope, key")
FENCE_STATEMENT(delegations_of_life,  // likewise, of all holders
    DELEGATION_ROWS WHERE_LIVE " ORDER BY holder")
FENCE_STATEMENT(oldest_delegations,  // that lapsed before a time, so many at most
    DELEGATION_ROWS
    " WHERE (incarnation, deadline_ms) < (?1, ?2)"
    " ORDER BY incarnation, deadline_ms LIMIT ?3")
FENCE_STATEMENT(insert_delegation,
    "INSERT INTO main.fence_delegation_v1(scope, key, holder, epoch, incarnation, first, counter,"
    " deadline_ms, recalled_ms, released, recovery, request, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13)")
FENCE_STATEMENT(update_delegation,
    "UPDATE main.fence_delegation_v1 SET holder = ?3, epoch = ?4, incarnation = ?5, first = ?6,"
    " counter = ?7, deadline_ms = ?8, recalled_ms = ?9, released = ?10, recovery = ?11,"
    " request = ?12, seal = ?13 WHERE scope = +?1 AND key = +?2")
FENCE_STATEMENT(release_delegation,
    "UPDATE main.fence_delegation_v1 SET released = ?10, seal = ?13"
    " WHERE scope = +?1 AND key = +?2")
FENCE_STATEMENT(delete_delegation,
    "DELETE FROM main.fence_delegation_v1 WHERE scope = +?1 AND key = +?2")
FENCE_STATEMENT(waiters,  // of a key, in their order
    "SELECT seq, scope, key, holder, since_ms, seen_ms, until_ms, seal FROM main.fence_waiter_v1"
    " WHERE scope = +?1 AND key = +?2 ORDER BY seq")
FENCE_STATEMENT(waiters_of_scope,
    // their numbers and keys; if it is NULL, all, and those for leases too
    "SELECT seq, scope, key, holder, since_ms, seen_ms, until_ms, seal FROM main.fence_waiter_v1"
    " WHERE ?1 IS NULL OR scope = ?1 AND since_ms <= seen_ms ORDER BY seq")
FENCE_STATEMENT(insert_waiter,
    "INSERT INTO main.fence_waiter_v1(seq, scope, key, holder, since_ms, seen_ms, until_ms, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)")
FENCE_STATEMENT(update_waiter,
    "UPDATE main.fence_waiter_v1 SET scope = ?2, key = ?3, holder = ?4, since_ms = ?5,"
    " seen_ms = ?6, until_ms = ?7, seal = ?8 WHERE seq = +?1")
FENCE_STATEMENT(delete_waiter, "DELETE FROM main.fence_waiter_v1 WHERE seq = +?1")
FENCE_STATEMENT(read_token_floor,
    "SELECT epoch, incarnation, counter, holder, seal FROM main.fence_token_floor_v1"
    " WHERE scope = +?1 AND key = +?2")
FENCE_STATEMENT(insert_token_floor,
    "INSERT INTO main.fence_token_floor_v1(scope, key, epoch, incarnation, counter, holder, seal)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)")
FENCE_STATEMENT(update_token_floor,
    "UPDATE main.fence_token_floor_v1 SET epoch = ?3, incarnation = ?4, counter = ?5, holder = ?6,"
    " seal = ?7 WHERE scope = +?1 AND key = +?2")
FENCE_STATEMENT(read_receipt, RECEIPT_ROWS " WHERE mark = +?1 ORDER BY counter DESC LIMIT 1")
FENCE_STATEMENT(oldest_receipt, RECEIPT_ROWS " ORDER BY counter LIMIT 1")
FENCE_STATEMENT(insert_receipt,
    "INSERT INTO main.fence_request_v1(counter, mark, epoch, incarnation, deadline_ms, recovery,"
    " seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)")
FENCE_STATEMENT(update_receipt,
    "UPDATE main.fence_request_v1 SET mark = ?2, epoch = ?3, incarnation = ?4, deadline_ms = ?5,"
    " recovery = ?6, seal = ?7 WHERE counter = +?1")
FENCE_STATEMENT(delete_receipt, "DELETE FROM main.fence_request_v1 WHERE counter = +?1")
FENCE_STATEMENT(read_lease,
    "SELECT epoch, writer, run, deadline_ms, length_ms, seal FROM main.fence_lease_v1"
    " WHERE namespace = +?1 AND key = +?2")
FENCE_STATEMENT(insert_lease,
    "INSERT INTO main.fence_lease_v1(namespace, key, epoch, writer, run, deadline_ms, length_ms,"
    " seal) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)")
FENCE_STATEMENT(update_lease,
    "UPDATE main.fence_lease_v1 SET epoch = ?3, writer = ?4, run = ?5, deadline_ms = ?6,"
    " length_ms = ?7, seal = ?8 WHERE namespace = +?1 AND key = +?2")
FENCE_STATEMENT(delete_lease, "DELETE FROM main.fence_lease_v1 WHERE namespace = +?1 AND key = +?2")
FENCE_STATEMENT(read_handover,
    "SELECT epoch, at_ms, released, label FROM main.fence_handover_v1"
    " WHERE namespace = +?1 AND key = +?2")
FENCE_STATEMENT(released_keys,  // of a namespace, before a time, without values
    "SELECT key FROM main.fence_handover_v1 h WHERE namespace = +?1 AND released AND at_ms <= ?2"
    " AND NOT EXISTS (SELECT 1 FROM main.fence_value_v1 WHERE namespace = +?1 AND key = h.key)"
    " LIMIT ?3")
FENCE_STATEMENT(insert_handover,
    "INSERT INTO main.fence_handover_v1(namespace, key, epoch, at_ms, released, label)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6)")
FENCE_STATEMENT(update_handover,
    "UPDATE main.fence_handover_v1 SET epoch = ?3, at_ms = ?4, released = ?5, label = ?6"
    " WHERE namespace = +?1 AND key = +?2")
FENCE_STATEMENT(delete_handover,
    "DELETE FROM main.fence_handover_v1 WHERE namespace = +?1 AND key = +?2")
FENCE_STATEMENT(kept_release,  // the row of a key's history that waits for a successor
    "SELECT rowid, epoch, cause IS 'released' FROM main.fence_history_v1"
    " WHERE namespace = +?1 AND key = +?2 AND seq = 0")
FENCE_STATEMENT(history,  // the rows of a key, newest first
    "SELECT rowid, seq, cause IS 'released' FROM main.fence_history_v1"
    " WHERE namespace = +?1 AND key = +?2 ORDER BY seq DESC")
FENCE_STATEMENT(insert_history,
    "INSERT INTO main.fence_history_v1(namespace, key, seq, at_ms, next_epoch, next_label, cause,"
    " epoch, label, since_ms, held_ms, lease_ms, silent_ms)"
    " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13)")
FENCE_STATEMENT(update_history,
    "UPDATE main.fence_history_v1 SET seq = ?3, at_ms = ?4, next_epoch = ?5, next_label = ?6"
    " WHERE namespace = +?1 AND key = +?2 AND seq = 0")
FENCE_STATEMENT(delete_history, "DELETE FROM main.fence_history_v1 WHERE rowid = +?1")
FENCE_STATEMENT(insert_campaign,
    "INSERT INTO main.fence_campaign_v1(seq, at_ms, label) VALUES (?1, ?2, ?3)")
FENCE_STATEMENT(delete_campaign, "DELETE FROM main.fence_campaign_v1 WHERE seq = +?1")
FENCE_STATEMENT(expired_waiter,  // one of a scope
    "SELECT seq, scope, key, holder, since_ms, seen_ms, until_ms, seal FROM main.fence_waiter_v1"
    " WHERE scope = +?1 AND until_ms < ?2 LIMIT 1")
FENCE_STATEMENT(read_entries,  // the rows of oplog_read,
    "SELECT idx, epoch, payload FROM main.fence_oplog_v1"
    " WHERE namespace = +?1 AND key = +?2 AND idx BETWEEN +?3 AND +?4"
    " AND (+?6 OR fence_read_ahead_v1(?5, idx, epoch, payload) IS NULL) ORDER BY idx")
FENCE_STATEMENT(list_keys,  // oplog_keys,
    LIST_KEYS("key"))
FENCE_STATEMENT(list_utf16_keys,  // the same in a file of UTF-16,
    LIST_KEYS("key COLLATE fence_bytes"))
FENCE_STATEMENT(pending,  // and delegation_pending
    "SELECT scope, key, printf('%016x-%016x-%016x', epoch, incarnation, counter), ?1"
    " FROM main.fence_delegation_v1 d WHERE holder = +?2 AND released = 0 AND epoch = ?3"
    " AND +incarnation = ?4 AND deadline_ms > ?5 AND (recalled_ms > ?5 - ?6"
    " OR recalled_ms > 0 AND EXISTS (SELECT 1 FROM main.fence_scope_v1 s WHERE s.scope = d.scope"
    " AND effects = 'external')"
    " OR recalled_ms = 0 AND EXISTS (SELECT 1 FROM main.fence_waiter_v1 w WHERE w.scope = d.scope"
    " AND w.key = d.key AND until_ms >= ?5 AND seen_ms > ?5 - ?7 AND since_ms <= seen_ms))"
    " ORDER BY scope, key")
FENCE_STATEMENT(nothing, "SELECT 1")
FENCE_STATEMENT(locking_mode, "PRAGMA main.locking_mode")
FENCE_STATEMENT(user_version, "PRAGMA main.user_version")
FENCE_STATEMENT(data_version, "PRAGMA main.data_version")
FENCE_STATEMENT(wal_autocheckpoint, "PRAGMA main.wal_autocheckpoint")
FENCE_STATEMENT(schema_version, "PRAGMA main.schema_version")
FENCE_STATEMENT(temp_schema_version, "PRAGMA temp.schema_version")
FENCE_STATEMENT(read_uncommitted, "PRAGMA read_uncommitted")
FENCE_STATEMENT(database_list, "PRAGMA database_list")
// clang-format on

#undef DELEGATION_ROWS
#undef WHERE_LIVE
#undef RECEIPT_ROWS
#undef LIST_KEYS
#undef READ_RECORD
#undef FOUR
