\echo Use "ALTER EXTENSION fence UPDATE TO '0.4.0'" to load this file. \quit
-- Notes Fence's objects and their row versions, so that the rest of a script can tell which it has
-- created or replaced, and leaves the others with the privileges and settings that users gave them.
-- A row's xmin would not tell, because several steps of an upgrade run in one transaction.
DO $$
BEGIN
  IF to_regclass('fence_internal.access') IS NOT NULL THEN
    -- As fence_grant_writer does; writers do not wait.
    LOCK fence_internal.access IN SHARE ROW EXCLUSIVE MODE;
  END IF;
  PERFORM set_config('fence_script.earlier',
    coalesce(jsonb_object_agg(format('%s/%s', o.tableoid, o.oid), o.ctid), '{}')::text, true)
  FROM (SELECT tableoid, oid, ctid, pronamespace FROM pg_proc
    UNION ALL SELECT tableoid, oid, ctid, relnamespace FROM pg_class
    UNION ALL SELECT tableoid, oid, ctid, oid FROM pg_namespace) AS o(tableoid, oid, ctid, schema)
  WHERE o.schema IN (to_regnamespace('fence'), to_regnamespace('fence_internal'));
END $$;
CREATE OR REPLACE FUNCTION fence_internal.escaped(message text) RETURNS text IMMUTABLE STRICT
  LANGUAGE sql
RETURN (SELECT coalesce(string_agg(
      CASE
          WHEN c.letter ~
              E'[\\u0001-\\u001f\\u007f-\\u009f\\u061c\\u200e\\u200f\\u2028-\\u202e\\u2066-\\u2069]'
            THEN E'\\u' || lpad(to_hex(ascii(c.letter)), 4, '0')
          ELSE c.letter END,
        ''
      ORDER BY c.place),
    '')
  FROM string_to_table(message COLLATE "C", NULL) WITH ORDINALITY AS c(letter, place));
COMMENT ON FUNCTION fence_internal.escaped(text) IS
'Returns a text for a message, with control characters and marks of direction written as JSON'
' escapes';
COMMENT ON COLUMN fence_internal.shard.since_ms IS 'Time at which the shard lost its owner, or its owner was told of a recall. In the future until then';
CREATE TABLE fence_internal.history(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  seq bigint NOT NULL,
  at timestamptz NOT NULL,
  cause text NOT NULL,
  epoch bigint NOT NULL,
  label text,
  since timestamptz,
  held_ms bigint,
  lease_ms bigint,
  silent_ms bigint,
  next_epoch bigint,
  next_label text,
  role text,
  evicted bigint NOT NULL,
  PRIMARY KEY (namespace, key, seq)
);
COMMENT ON TABLE fence_internal.history IS 'Stored rows of fence_history';
COMMENT ON COLUMN fence_internal.history.seq IS
'Row 0 is a release that waits for the next owner. It counts while the key''s handover has the'
' same epoch and an empty label';
CREATE FUNCTION fence.fence_shard(key text, shards integer)
RETURNS integer IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_shard';
COMMENT ON FUNCTION fence.fence_shard(text, integer) IS
'Returns the shard of a key, from 0 to shards - 1, as the clients compute it for a fleet.'
' Raises ZF010 for NULL, an invalid key, or shards below 1.';
COMMENT ON FUNCTION fence.shard_rebalance(text) IS
'Spreads the shards evenly over the live executors with the fewest moves, and returns the number that are moving. A shard with a live owner is recalled first, and moves when it is released, when the lease expires, or revoke_ms after its owner was told. It also evicts the paused transactions of former owners. Raises ZF012 for an unknown space or inside a transaction block.';
COMMENT ON VIEW fence.shard_assignments IS
'Owner and epoch of each shard, with executors and writers as fingerprints; epoch is NULL if the shard never had an owner. remaining_ms is the time left on the owner''s lease (NULL if it was stored under another boot), ownerless_ms and revoke_ms are the times since the shard lost its owner or its owner was told of its recall, and next is the executor that will receive it.';
COMMENT ON FUNCTION fence.fence_renew_many(jsonb, bigint) IS
'Extends the lease of each {"namespace", "key", "epoch", "writer"} in an array of at most 100000'
  ' to at least lease_ms (0, or 100 to 86400000), without waiting or asserting, and evicts the'
  ' paused transactions of earlier owners of those keys. Returns an array of {"index", "code"} for'
  ' those that it could not renew, with ZF016 for a locked key. Raises ZF010 for a malformed'
  ' element.';
CREATE FOREIGN TABLE fence_internal.stored_history(
  namespace text COLLATE "C", key text COLLATE "C", seq bigint, at timestamptz, cause text,
  epoch bigint, label text, since timestamptz, held_ms bigint, lease_ms bigint, silent_ms bigint,
  next_epoch bigint, next_label text, role text, evicted bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.stored_history IS
'Stored rows of fence_history that the caller may read';
CREATE FOREIGN TABLE fence_internal.expired_leases(
  namespace text COLLATE "C", key text COLLATE "C", seq bigint, at timestamptz, cause text,
  epoch bigint, label text, since timestamptz, held_ms bigint, lease_ms bigint, silent_ms bigint,
  next_epoch bigint, next_label text, role text, evicted bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.expired_leases IS
'Unstored rows of fence_history that the caller may read';
CREATE VIEW fence.fence_history AS
SELECT * FROM fence_internal.stored_history
UNION ALL
SELECT * FROM fence_internal.expired_leases;
COMMENT ON VIEW fence.fence_history IS
'The latest ended ownerships of each key, with the cause, the old owner and its successor.'
' An expired lease that nobody has taken has a row without seq.';
CREATE FUNCTION fence.fence_once(namespace text, key text, writer text, tick bigint DEFAULT NULL, min_interval_ms bigint DEFAULT NULL, lease_ms bigint DEFAULT 30000, label text DEFAULT NULL, waited_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_once';
COMMENT ON FUNCTION fence.fence_once(text, text, text, bigint, bigint, bigint, text, bigint) IS
'Polls like fence_campaign, unless the tick is done or a success began less than min_interval_ms before the first poll, which was waited_ms ago. Returns "state": "yours" with the "run" for fence_finish, or "busy", each with the members of fence_campaign; or "done" or "overtaken" with the stored "tick", after resigning the writer. Raises ZF010 without a tick or an interval, and ZF012 for a stored mark that is no integer or a stored tick that is far ahead.';
CREATE FUNCTION fence.fence_step(namespace text, key text, epoch bigint, writer text, steps text DEFAULT NULL)
RETURNS text LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_step';
COMMENT ON FUNCTION fence.fence_step(text, text, bigint, text, text) IS
'Asserts the key like fence_assert. Returns a step for fence_finish that names this transaction and savepoint, followed by those of the given steps that are open in other transactions. Raises ZF010 for malformed steps.';
CREATE FUNCTION fence.fence_finish(namespace text, key text, epoch bigint, writer text, run text, steps text DEFAULT NULL)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_finish';
COMMENT ON FUNCTION fence.fence_finish(text, text, bigint, text, text, text) IS
'Asserts the key, marks a run of fence_once as done in this transaction, and returns true. Given steps, it returns true at once if this epoch has marked the run, and false, without writing, unless each step has committed or is part of this transaction. Raises ZF010 for a malformed run or steps, and one of ZF001 to ZF004 if the epoch and writer do not own the key.';
COMMENT ON FUNCTION fence.fence_assert(text, text, bigint, text) IS
'Lets the rest of the transaction write the key''s rows in protected tables, provided that the epoch and writer own the key now and at commit. It does not block a takeover, and ROLLBACK TO undoes it. Raises one of ZF001 to ZF004 and marks the transaction rollback-only if the caller is not the owner, and raises ZF012 outside a transaction block, DO block or procedure, or for a second epoch of the same key.';
COMMENT ON FUNCTION fence.fence_override(regclass) IS
'Lets the rest of the transaction write and truncate a protected table without assertions. It blocks nobody, ROLLBACK TO undoes it, and it is recorded in the server log. The call is for the table''s owner. Raises ZF012 for an unprotected table or a partition, and outside a transaction block, DO block or procedure.';
CREATE OR REPLACE FUNCTION fence_internal.guard_partitions() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  made pg_catalog.record;
BEGIN
  FOR made IN
    SELECT d.command, d.command_tag, p.relation AS protected
    FROM pg_event_trigger_ddl_commands() AS d, LATERAL pg_partition_ancestors(d.objid) AS up(relid)
    JOIN fence_internal.protected AS p ON p.relation = up.relid
    WHERE d.classid = 'pg_class'::regclass
  LOOP
    IF made.command_tag = 'CREATE TABLE' OR fence_internal.attached_partition(made.command) IS NOT NULL THEN
      PERFORM fence_internal.complete_triggers(made.protected, false);
    END IF;
  END LOOP;
EXCEPTION WHEN undefined_file THEN
  RAISE WARNING 'could not protect new partitions against TRUNCATE because Fence''s library is missing'
    USING HINT = 'Reinstall the library, then run fence_doctor to find the affected partitions.';
END
$$;
CREATE VIEW fence_internal.shared_weakness(kind, severity, problem) AS
VALUES ('own_trigger_missing', 'error', 'is missing, so some writes are not checked%s'),
  ('own_trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('own_trigger_hollow', 'error', 'has been modified, so some writes are not checked%s'),
  ('own_trigger_foreign', 'error', 'was not created by Fence'),
  ('own_trigger_observer', 'info',
    'was not created by Fence and fires on Fence''s writes (keep it while pg_repack'
    ' or another tool needs it)'),
  ('own_index', 'error', 'is invalid and must be rebuilt with REINDEX'),
  ('own_rule', 'error', 'was not created by Fence'),
  ('own_unlogged', 'error', 'is unlogged, so a crash empties it'),
  ('gone', 'error',
    'is registered as protected but no longer exists (if it was restored,'
    ' protect the new table too)'),
  ('renamed', 'warning',
    'was named %s when it was protected, so a new table with that name would be unprotected'),
  ('key_dropped', 'error',
    'no longer has its key column %s, so writes are refused or use another column of that'
    ' name (choose a key and protect the table again)'),
  ('column_missing', 'error',
    'has lost the owner''s column %s, so every UPDATE needs an assertion (the repair lists'
    ' all columns; better, correct the list)'),
  ('trigger_missing', 'error',
    'is missing, so writes are not checked (review the rows written since)'),
  ('trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('trigger_hollow', 'error',
    'has been modified, so some writes are not checked (review the rows written since)'),
  ('triggers_unseen', 'error',
    'has pg_class.relhastriggers set to false, so its triggers do not fire'),
  ('unlogged', 'error', 'is unlogged, so a crash empties it'),
  ('child', 'error',
    'inherits from protected table %s, so its unprotected rows appear in that table'),
  ('parent', 'warning',
    'inherits from %s, through which its rows can be read and its columns changed'),
  ('attached', 'warning',
    'is a partition of %s, which is not protected (protect the partitioned table after the'
    ' repair)'),
  ('foreign_partition', 'error',
    'is a partition of protected table %s, but writes on the foreign server are not checked'),
  ('rule', 'error', 'can redirect or discard writes to a protected table'),
  ('foreign_trigger', 'info',
    'is a user trigger on a protected table and can change or skip writes (changed rows'
    ' are still checked)'),
  ('detach_pending', 'warning', 'has an unfinished DETACH PARTITION CONCURRENTLY from %s'),
  ('detached', 'warning',
    'is no longer a partition of a protected table but still has the trigger that refuses'
    ' TRUNCATE'),
  ('unregistered', 'warning', 'has Fence triggers but is not registered as protected, so %s'),
  ('index_left_over', 'warning',
    'was left invalid by a concurrent rebuild, and writes may still maintain it'),
  ('other_owner', 'error', 'is owned by %s instead of Fence''s owner'),
  ('fsync', 'error',
    'is off, so an operating system crash or power failure can lose or corrupt claims and entries'),
  ('full_page_writes', 'error',
    'is off, so an operating system crash or power failure can corrupt claims and entries'),
  ('synchronous_commit', 'info',
    'is off, so a crash can lose acknowledged entries (but not claims)'),
  ('hot_standby_feedback', 'info',
    'is on, so long queries on a standby keep dead versions of frequently claimed'
    ' ownership records on the primary'),
  ('vacuum_defer_cleanup_age', 'info',
    'is set, so dead versions of frequently claimed ownership records are kept longer'),
  ('old_snapshot_threshold', 'info',
    'is set, which makes long reads fail and does not prevent bloat of ownership'
    ' records (restart the server after the repair)'),
  ('no_synchronous_standby', 'warning',
    'is empty although a standby is connected, so a failover can lose'
    ' acknowledged claims and entries (after the repair, commits wait for a standby)'),
  ('mode_warn', 'warning',
    'is in mode warn, so writes without an assertion are accepted (repair once warned_at in'
    ' fence_protected_settings stops moving)'),
  ('constant_key', 'info',
    'has one constant key for all rows, which equals the name of its column %s (the repair'
    ' takes each row''s key from that column)'),
  ('subscription', 'warning',
    'refuses replicated changes, so subscription %s stops at the first one (the repair'
    ' accepts them unchecked)'),
  ('long_acquire', 'warning',
    'has waited in fence_acquire since %s, and VACUUM cannot remove rows that were deleted'
    ' after that'),
  ('writer_superuser', 'warning',
    'has write access to Fence and is a superuser, so it can bypass all privileges and triggers'),
  ('writer_becomes_superuser', 'warning',
    'has write access to Fence and is a member of superuser %s, so it can'
    ' bypass all privileges and triggers'),
  ('writer_leaves_database', 'warning',
    'has write access to Fence and is a member of %s, so it can change the server''s files'),
  ('writer_creates_roles', 'warning',
    'has write access to Fence and CREATEROLE, so it can make itself a member of'
    ' any non-superuser role'),
  ('writer_owns_fence', 'warning',
    'has write access to Fence and is Fence''s owner or a member of it, so it can disable Fence'),
  ('writer_owns_table', 'warning',
    'has write access to Fence and can disable the triggers of protected table %s, as'
    ' its owner or a member of the owner (after the repair,'
    ' grant it the privileges that it needs)'),
  ('writer_owns_schema', 'warning',
    'has write access to Fence and can drop the protected tables in schema %s, as'
    ' its owner or a member of the owner (after the repair,'
    ' grant it the privileges that it needs)'),
  ('writer_privilege', 'warning',
    'has write access to Fence and holds %s, which it does not need for fenced writes'),
  ('trigger_privilege', 'warning',
    'can create triggers on protected table %s, and they would run with the'
    ' privileges of each role that writes to it'),
  ('write_all_data', 'warning', 'is a member of pg_write_all_data, so it can %s'),
  ('parameter', 'warning', 'can set %s, which disables triggers that are not set to ENABLE ALWAYS'),
  ('idle_timeout', 'warning',
    'has no idle_in_transaction_session_timeout, so a stalled transaction can block others'
    ' with its row locks (choose a value above your longest pause between statements)'),
  ('statement_timeout', 'warning',
    'has no statement_timeout, so a stuck statement can block others with its locks'
    ' (choose a value above your longest statement)'),
  ('timeout_order', 'info',
    'has a lock_timeout of %s ms, so it stops waiting before'
    ' idle_in_transaction_session_timeout terminates a stalled lock holder'),
  ('writer_asynchronous', 'info',
    'has synchronous_commit off, so a crash can lose its acknowledged entries (but not'
    ' its claims)'),
  ('read_all_data', 'info',
    'is a member of pg_read_all_data, so it can read the logs and values of every namespace'),
  ('administrator', 'info',
    'is a member of %s, which owns Fence, so it can call every administrative function and'
    ' change Fence''s tables'),
  ('grant_unsafe', 'warning',
    'has privileges on %s, which only administrators should have (the repair revokes all'
    ' but those that writers get; afterwards, grant again what it needs)'),
  ('grant_usual', 'info',
    'has privileges on %s, which readers and writers do not have (keep them if it needs them)'),
  ('privileges_lost', 'error', 'privileges were not restored'),
  ('not_adopted', 'error', 'database was restored, copied or upgraded and has not been adopted'),
  ('subscriber', 'error', 'database is a subscriber and has not been adopted');
COMMENT ON VIEW fence_internal.shared_weakness IS
'The kinds of fence_doctor finding that both editions have';
CREATE FUNCTION fence_internal.is_extension() RETURNS boolean STABLE LANGUAGE sql
RETURN EXISTS (SELECT FROM pg_catalog.pg_extension AS e WHERE e.extname = 'fence');
COMMENT ON FUNCTION fence_internal.is_extension() IS 'Returns false in the SQL edition';
CREATE FUNCTION fence_internal.fence_owner() RETURNS oid STABLE LANGUAGE sql
RETURN coalesce((SELECT e.extowner FROM pg_catalog.pg_extension AS e WHERE e.extname = 'fence'),
  (SELECT p.proowner FROM pg_catalog.pg_proc AS p
    WHERE p.oid = 'fence.fence_version()'::regprocedure));
COMMENT ON FUNCTION fence_internal.fence_owner() IS
'Returns the extension''s owner, or the SQL edition''s installer';
CREATE OR REPLACE VIEW fence_internal.weakness(kind, severity, problem) AS
TABLE fence_internal.shared_weakness UNION ALL VALUES
  ('own_function', 'error', 'has been modified, so some writes are not checked (run fence_verify after the repair)'),
  ('own_fault', 'error', '%s'),
  ('own_logged', 'warning', 'is logged, so each delegation grant waits for a flush and outdated lock state survives a crash'),
  ('impostor', 'error', 'was named %s when it was protected, and another relation now has that name (check whether programs write to it unprotected)'),
  ('key_renamed', 'error', 'has a renamed key column, so all writes are refused: %s'),
  ('key_type', 'error', 'has a key column of an unsupported type or collation, so all writes are refused: %s'),
  ('key_nullable', 'error', 'allows NULL in key column %s, so all writes are refused (give every row a key before the repair)'),
  ('function', 'error', 'has been modified, so some writes are not checked (review the rows written since)'),
  ('not_member', 'error', 'is no longer a member of the extension (run fence_doctor again after the repair)'),
  ('update_outstanding', 'warning', 'is at version %s, which differs from the library''s, so some fixes do not apply'),
  ('policies_lost', 'warning', 'grants INSERT for row security, but row security is disabled, as it is after a restore (recreate the policies before the repair, or revoke INSERT)'),
  ('not_dumped', 'error', 'is excluded from dumps, so a restored database would lack its rows (take a new dump after the repair)'),
  ('dumped_otherwise', 'error', 'has a modified dump condition, so dumps may have the wrong rows (take a new dump after the repair)'),
  ('install_dumped', 'error', 'is included in dumps, so a restored copy would not be detected as a copy (take a new dump after the repair)'),
  ('event_trigger_missing', 'error', 'is missing, so %s'),
  ('event_trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('event_triggers_off', 'error', 'is off, so Fence''s event triggers do not fire'),
  ('policy_local', 'info', 'is local although there are standbys (%s), so a failover can lose acknowledged changes of ownership (the repair needs a synchronous standby)'),
  ('quorum_without_standby', 'warning', 'is quorum, but no synchronous standby is configured, so every change of ownership is refused'),
  ('mode_optional', 'info', 'is in mode optional, so writes without an epoch are accepted, even from a superseded owner (repair once every program claims its keys)'),
  ('mode_unfenced', 'info', 'is in mode unfenced, so all writes are accepted, even from a superseded owner'),
  ('protected_unfenced', 'error', 'is protected under namespace %s, which is in mode unfenced, so its keys cannot be asserted'),
  ('space_missing', 'error', 'is bound to shard space %s, which does not exist, so its keys cannot be claimed (the repair unbinds it; to keep shards, recreate the space with the same number of shards and bind it again)'),
  ('protected_unbound', 'error', 'is protected by shard under namespace %s, which is not bound to a shard space, so all writes are refused'),
  ('address_shared', 'warning', 'has an executor at %s that was replaced twice within one lease period, so two processes may share the address or one may keep restarting'),
  ('shards_ownerless', 'warning', 'has a live executor, but %s had no owner for longer than one lease period'),
  ('shard_at_ceiling', 'warning', 'has used up its epochs and cannot change owner (the repair lowers it to epoch 2^62; keys claimed at 9223372036854775807 also need fence_reset)'),
  ('space_unattended', 'info', 'has no live executor, which leaves %s without a live owner'),
  ('counter_set_back', 'error', 'has moved back below %s, which a token already uses, so grants fail with ZF019 (check which roles can write to the sequence)'),
  ('membership_staged', 'info', 'is staged at epoch %s but not active, so this database cannot grant record locks (repair once every home has staged it)'),
  ('membership_empty', 'info', 'has no homes at epoch %s, so no record locks can be granted'),
  ('membership_strange', 'error', 'is corrupt or was stored by a version of Fence with a different hash or lock protocol');
CREATE OR REPLACE FUNCTION fence_internal.refuse_ddl(problem text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  actor pg_catalog.name := CASE current_setting('role') WHEN 'none' THEN session_user ELSE current_setting('role') END;
  message pg_catalog.text := format('guard_broken: statement weakens a protected table: %s', problem);
BEGIN
  IF (SELECT r.rolsuper FROM pg_roles AS r WHERE r.rolname = actor) THEN
    RAISE WARNING '%', fence_internal.escaped(message) USING ERRCODE = 'ZF020', HINT = 'run fence_doctor to see what needs repair';
  ELSE
    PERFORM fence_internal.raise_error('ZF020', message, 'run fence_unprotect, the change and fence_protect in one transaction, or ask a superuser to make the change');
  END IF;
END
$$;
CREATE FUNCTION fence_internal.has_rows(relation oid) RETURNS boolean STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_has_rows';
COMMENT ON FUNCTION fence_internal.has_rows(oid) IS 'Returns whether a table has a row, without running any function of the table';
CREATE OR REPLACE FUNCTION fence_internal.check_attached(parent oid, name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  part pg_catalog.regclass;
BEGIN
  FOR part IN
    SELECT t.relid FROM pg_inherits AS i JOIN pg_class AS attached ON attached.oid = i.inhrelid,
    LATERAL pg_partition_tree(attached.oid) AS t JOIN pg_class AS c ON c.oid = t.relid
    WHERE i.inhparent = parent AND attached.relname = name AND c.relkind = 'r'
  LOOP
    IF fence_internal.has_rows(part) THEN
      PERFORM fence_internal.refuse_ddl(format('attaching %s adds rows whose keys have not been asserted', part));
    END IF;
  END LOOP;
END
$$;
CREATE OR REPLACE FUNCTION fence_internal.check_protection(protected oid) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  fault pg_catalog.record;
BEGIN
  BEGIN
    -- ENABLE TRIGGER ALL, as pg_restore --disable-triggers ends, leaves them at less than ALWAYS.
    PERFORM fence_internal.complete_triggers(protected, true);
  EXCEPTION WHEN undefined_file THEN
    NULL; -- the library is missing: what is not complete is found now
  END;
  FOR fault IN SELECT * FROM fence_internal.protection_faults(protected) AS f WHERE f.severity <> 'info' LOOP
    -- Without the closing advice in parentheses, which is about the repair.
    PERFORM fence_internal.refuse_ddl(format('%s %s', fault.object, regexp_replace(fault.problem, ' [(][^()]*[)]$', '')));
  END LOOP;
END
$$;
CREATE OR REPLACE FUNCTION fence_internal.guard_ddl() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  changed pg_catalog.record;
  attached pg_catalog.text;
  detached pg_catalog.text;
  recomputed pg_catalog.text;
BEGIN
  FOR changed IN
    SELECT d.command, d.command_tag, d.objid, p.protected
    FROM pg_event_trigger_ddl_commands() AS d
    CROSS JOIN LATERAL (
      SELECT fence_internal.protected_by(CASE d.classid
        WHEN 'pg_class'::regclass THEN d.objid
        WHEN 'pg_rewrite'::regclass THEN (SELECT w.ev_class FROM pg_rewrite AS w WHERE w.oid = d.objid)
        WHEN 'pg_trigger'::regclass THEN (SELECT g.tgrelid FROM pg_trigger AS g WHERE g.oid = d.objid)
      END)
      UNION ALL SELECT fence_internal.protected_in(d.objid) WHERE d.classid = 'pg_namespace'::regclass
    ) AS p(protected)
  LOOP
    IF changed.command_tag = 'ALTER TABLE' THEN
      BEGIN
        attached := fence_internal.attached_partition(changed.command);
        detached := fence_internal.detached_partition(changed.command);
        recomputed := fence_internal.recomputed_column(changed.command);
      EXCEPTION WHEN OTHERS THEN
        PERFORM fence_internal.refuse_ddl('the statement cannot be checked because Fence''s library is unavailable');
      END;
      IF recomputed IS NOT NULL THEN
        PERFORM fence_internal.refuse_ddl(format('it recomputes column %I in every row of %s', recomputed, changed.protected::regclass));
      ELSIF changed.protected NOT IN (SELECT fence_internal.protected_root(changed.objid)) THEN
        NULL;  -- a table that has the protected one for its partition
      ELSIF detached IS NOT NULL THEN
        PERFORM fence_internal.refuse_ddl(format('detaching %I from %s leaves its rows unprotected', detached, changed.protected::regclass));
      ELSIF attached IS NOT NULL THEN
        PERFORM fence_internal.check_attached(changed.objid, attached);
      END IF;
    END IF;
    PERFORM fence_internal.check_protection(changed.protected);
  END LOOP;
END
$$;
CREATE OR REPLACE FUNCTION fence_internal.guard_detach() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  name pg_catalog.text[];
BEGIN
  BEGIN
    name := fence_internal.detaching_concurrently();
  EXCEPTION WHEN OTHERS THEN
    RETURN;  -- without the library the half that comes afterwards is refused
  END;
  IF EXISTS (
    SELECT FROM fence_internal.protected AS p, LATERAL pg_partition_tree(p.relation) AS t
    JOIN pg_class AS c ON c.oid = t.relid JOIN pg_namespace AS n ON n.oid = c.relnamespace
    WHERE c.relname = name[2] AND n.nspname = coalesce(name[1], n.nspname)
  ) THEN
    PERFORM fence_internal.refuse_ddl(format('detaching a partition from %I leaves its rows unprotected', name[2]));
  END IF;
END
$$;
CREATE OR REPLACE FUNCTION fence_internal.guard_drop() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  dropped pg_catalog.record;
  touched pg_catalog.oid[] := '{}';
  protected pg_catalog.oid;
BEGIN
  FOR dropped IN
    SELECT DISTINCT format('%I.%I', d.address_names[1], d.address_names[2]) AS name,
      d.object_type = 'trigger' AND d.address_names[3] = 'fence_rows' AS is_guard
    FROM pg_event_trigger_dropped_objects() AS d
    WHERE d.object_type IN ('trigger', 'table column') AND NOT d.is_temporary
  LOOP
    IF to_regclass(dropped.name) IS NOT NULL THEN
      touched := touched || ARRAY(SELECT fence_internal.protected_by(to_regclass(dropped.name)));
    ELSIF dropped.is_guard THEN
      PERFORM fence_internal.refuse_ddl(format('dropping %s removes all of its rows', dropped.name));
    END IF;
  END LOOP;
  FOR protected IN SELECT DISTINCT unnest(touched) LOOP
    PERFORM fence_internal.check_protection(protected);
  END LOOP;
END
$$;
CREATE OR REPLACE FUNCTION fence.fence_guard_ddl(enabled boolean) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  guard pg_catalog.record;
BEGIN
  IF enabled IS NULL THEN
    PERFORM fence_internal.raise_error('ZF010', 'out_of_range: enabled is NULL', 'pass true or false');
  END IF;
  PERFORM set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off';
  FOR guard IN
    SELECT * FROM (VALUES
      -- RENAME takes a table for an index, and RENAME COLUMN and ATTRIBUTE take it for anything.
      ('fence_guard_ddl', 'ddl_command_end', 'guard_ddl', ' WHEN TAG IN (''CREATE TABLE'', ''ALTER TABLE'', ''CREATE SCHEMA'','
        ' ''ALTER SCHEMA'', ''CREATE FOREIGN TABLE'', ''ALTER FOREIGN TABLE'', ''ALTER INDEX'', ''ALTER VIEW'', ''ALTER MATERIALIZED VIEW'','
        ' ''ALTER TYPE'', ''CREATE TRIGGER'', ''ALTER TRIGGER'', ''CREATE RULE'', ''ALTER RULE'')'),
      ('fence_guard_detach', 'ddl_command_start', 'guard_detach', ' WHEN TAG IN (''ALTER TABLE'')'),
      ('fence_guard_drop', 'sql_drop', 'guard_drop', ''),
      ('fence_guard_rewrite', 'table_rewrite', 'guard_rewrite', '')
    ) AS g(name, event, function, condition)
  LOOP
    IF EXISTS (SELECT FROM pg_event_trigger AS e WHERE e.evtname = guard.name) THEN
      EXECUTE format('DROP EVENT TRIGGER %I', guard.name);
    END IF;
    IF enabled THEN
      EXECUTE format('CREATE EVENT TRIGGER %I ON %s%s EXECUTE FUNCTION fence_internal.%I()', guard.name, guard.event, guard.condition, guard.function);
      EXECUTE format('ALTER EVENT TRIGGER %I ENABLE ALWAYS', guard.name);
    END IF;
  END LOOP;
END
$$;
CREATE OR REPLACE FUNCTION fence_internal.guard_triggers() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  actor pg_catalog.name := CASE current_setting('role') WHEN 'none' THEN session_user ELSE current_setting('role') END;
  made pg_catalog.record;
BEGIN
  FOR made IN
    SELECT d.object_type, d.object_identity, g.oid AS trigger, g.tgname, g.tgfoid, c.oid AS relation, c.relnamespace, c.relowner
    FROM pg_event_trigger_ddl_commands() AS d
    LEFT JOIN pg_trigger AS g ON d.classid = 'pg_trigger'::regclass AND g.oid = d.objid
    LEFT JOIN pg_rewrite AS r ON d.classid = 'pg_rewrite'::regclass AND r.oid = d.objid
    JOIN pg_class AS c ON c.oid = coalesce(g.tgrelid, r.ev_class) AND c.relkind IN ('r', 'p')
  LOOP
    IF made.relnamespace = 'fence_internal'::regnamespace THEN
      CONTINUE WHEN fence_internal.is_fired(made.trigger)
        OR made.tgfoid IN ('fence_internal.guard()'::regprocedure, 'fence_internal.guard_access()'::regprocedure);
      PERFORM fence_internal.raise_error('ZF012',
        format('configuration: Fence''s writes would bypass the %s %s', made.object_type, made.object_identity),
        'use an AFTER ... FOR EACH ROW trigger without UPDATE OF, REFERENCING or DEFERRABLE, or logical decoding');
    ELSIF made.tgname = 'fence_truncate' AND NOT pg_has_role(actor, made.relowner, 'USAGE')
        AND EXISTS (SELECT FROM fence_internal.protected_root(made.relation)) THEN
      PERFORM fence_internal.raise_error('ZF020',
        format('guard_broken: only the table''s owner may replace the trigger %s', made.object_identity),
        'use a different trigger name');
    END IF;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence.fence_drain(text, text, bigint, text, bigint) IS
'Waits up to timeout_ms for the open transactions that had asserted the key under a superseded epoch when the call began, and returns false on timeout. The caller must own the key or its shard.';
COMMENT ON FUNCTION fence.fence_evict(text, text, bigint, text) IS
'Terminates the other sessions that have asserted the key and stay idle in their transaction for fence.evict_after, including the owner''s own, and returns their number. It spares a committing session and an uncommitted acquire, campaign or depose that is still safe from eviction, and only a superuser can evict a superuser. The caller must own the key or its shard.';
CREATE FUNCTION fence_internal.shape_faults(own_triggers name[])
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT t.protected, t.part, 'unlogged', format('table %s', t.name), NULL,
    format('ALTER TABLE %s SET LOGGED', t.name)
  FROM fence_internal.protected_part AS t WHERE t.relpersistence <> 'p'
  UNION ALL
  SELECT t.protected, t.part, 'triggers_unseen', format('table %s', t.name), NULL,
    format('UPDATE pg_catalog.pg_class SET relhastriggers = true WHERE oid = %L::regclass', t.name)
  FROM fence_internal.protected_part AS t
  WHERE NOT t.relhastriggers
    AND EXISTS (SELECT FROM pg_catalog.pg_trigger AS g WHERE g.tgrelid = t.part)
  UNION ALL
  SELECT t.protected, i.inhrelid, 'child', format('table %I.%I', n.nspname, c.relname), t.name,
    format('ALTER TABLE %I.%I NO INHERIT %s', n.nspname, c.relname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid AND NOT c.relispartition
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'f')
  UNION ALL
  SELECT t.protected, i.inhrelid, 'detach_pending', format('table %I.%I', n.nspname, c.relname),
    t.name,
    format(
      'ALTER TABLE %s DETACH PARTITION %I.%I FINALIZE; DROP TRIGGER fence_truncate ON %2$I.%3$I',
      t.name, n.nspname, c.relname)
  FROM fence_internal.protected_part AS t
  JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part AND i.inhdetachpending
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  UNION ALL
  SELECT t.protected, t.part, CASE c.relkind WHEN 'p' THEN 'attached' ELSE 'parent' END,
    format('table %s', t.name), format('%I.%I', n.nspname, c.relname),
    CASE c.relkind
      WHEN 'p' THEN format('ALTER TABLE %I.%I DETACH PARTITION %s', n.nspname, c.relname, t.name)
      ELSE format('ALTER TABLE %s NO INHERIT %I.%I', t.name, n.nspname, c.relname) END
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhrelid = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhparent
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE t.part = t.protected
  UNION ALL
  SELECT t.protected, t.part, 'foreign_partition', format('foreign table %s', t.name),
    t.protected_name, format('ALTER TABLE %I.%I DETACH PARTITION %s', n.nspname, c.relname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhrelid = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhparent
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  WHERE t.relkind = 'f' AND t.part <> t.protected
  UNION ALL
  -- That of a partition goes with the one that it was made for.
  SELECT t.protected, t.part, 'foreign_trigger', format('trigger %I on %s', g.tgname, t.name), NULL,
    format('DROP TRIGGER %I ON %s', g.tgname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_trigger AS g ON g.tgrelid = t.part
  WHERE NOT g.tgisinternal AND g.tgparentid = 0 AND g.tgname <> ALL ($1)
  UNION ALL
  SELECT t.protected, t.part, 'rule', format('rule %I on %s', r.rulename, t.name), NULL,
    format('DROP RULE %I ON %s', r.rulename, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = t.part;
END;
COMMENT ON FUNCTION fence_internal.shape_faults(name[]) IS
'Returns findings about the persistence, inheritance, rules and user triggers of protected tables';
CREATE OR REPLACE FUNCTION fence_internal.column_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE LANGUAGE sql
BEGIN ATOMIC
  -- Leaving the column out of the list would open it to everyone, if it was only renamed.
  SELECT t.protected, t.part, 'column_missing', format('table %s', t.name),
    string_agg(quote_ident(c.name), ', ' ORDER BY c.place),
    format('SELECT fence.fence_protect_columns(%L, NULL, %L)', t.name, s.inserts)
  FROM fence_internal.protected_settings AS s
  JOIN fence_internal.protected_part AS t ON t.protected = s.relation AND t.part = s.relation
  CROSS JOIN LATERAL unnest(s.columns) WITH ORDINALITY AS c(name, place)
  LEFT JOIN pg_catalog.pg_attribute AS a
    ON a.attrelid = t.part AND a.attname = c.name AND a.attnum > 0 AND a.attgenerated = ''
  WHERE a.attnum IS NULL GROUP BY t.protected, t.part, t.name, s.inserts;
END;
COMMENT ON FUNCTION fence_internal.column_faults() IS
'Returns findings about the columns that fence_protect_columns has listed';
CREATE OR REPLACE FUNCTION fence_internal.protection_choices()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'mode_warn', format('table %s', t.name), NULL,
    format('SELECT fence.fence_protect_mode(%L, ''refuse'')', t.name)
  FROM fence_internal.protected_settings AS s
  JOIN fence_internal.protected_part AS t ON t.protected = s.relation AND t.part = s.relation
  WHERE s.mode = 'warn'
  UNION ALL
  SELECT 'constant_key', format('table %s', t.name), quote_ident(p.key),
    fence_internal.protect_call(p.relation, ARRAY[p.key])
  FROM fence_internal.protected AS p
  JOIN fence_internal.protected_part AS t ON t.protected = p.relation AND t.part = p.relation
  JOIN pg_catalog.pg_attribute AS a ON a.attrelid = t.part AND a.attname = p.key AND a.attnum > 0;
END;
COMMENT ON FUNCTION fence_internal.protection_choices() IS
'Returns fence_doctor findings about how tables were chosen to be protected';
CREATE OR REPLACE FUNCTION fence_internal.is_rebuilt_index(index oid) RETURNS boolean STABLE
  LANGUAGE sql
RETURN (SELECT c.relname ~ '_cc(new|old)[0-9]*$|^index_[0-9]+$' FROM pg_catalog.pg_class AS c
  WHERE c.oid = index);
CREATE FUNCTION fence_internal.own_part_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  -- But for those that REINDEX CONCURRENTLY makes or leaves behind.
  SELECT 'own_index', format('index fence_internal.%I', c.relname), NULL,
    format('REINDEX INDEX fence_internal.%I', c.relname)
  FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid
    AND NOT fence_internal.is_rebuilt_index(c.oid)
  UNION ALL
  SELECT 'own_rule', format('rule %I on fence_internal.%I', r.rulename, c.relname), NULL,
    format('DROP RULE %I ON fence_internal.%I', r.rulename, c.relname)
  FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = c.oid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p');
END;
COMMENT ON FUNCTION fence_internal.own_part_faults() IS
'Returns findings about indexes and rules on Fence''s tables';
CREATE OR REPLACE FUNCTION fence_internal.tool_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'update_outstanding', 'extension fence', e.extversion, 'ALTER EXTENSION fence UPDATE'
  FROM pg_catalog.pg_extension AS e
  WHERE e.extname = 'fence' AND e.extversion <> fence.fence_version()
  UNION ALL
  SELECT 'index_left_over', format('index %s', i.indexrelid::regclass), NULL,
    format('DROP INDEX %s', i.indexrelid::regclass)
  FROM pg_catalog.pg_class AS own
  JOIN pg_catalog.pg_index AS i ON i.indrelid IN (own.oid, own.reltoastrelid)
  WHERE own.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid
    AND fence_internal.is_rebuilt_index(i.indexrelid)
    AND NOT EXISTS (
      SELECT FROM pg_catalog.pg_stat_progress_create_index AS p
      WHERE p.datname = current_database() AND p.relid IN (own.oid, own.reltoastrelid));
END;
COMMENT ON FUNCTION fence_internal.tool_faults() IS
'Returns fence_doctor findings about an unfinished upgrade or index rebuild';
CREATE OR REPLACE FUNCTION fence_internal.protected_table_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid, NULL::oid, 'gone', format('table %s', p.protected_as), NULL, format('SELECT fence.fence_unprotect(%s)', p.relation::oid)
  FROM fence_internal.protected AS p
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_class AS c WHERE c.oid = p.relation)
  UNION ALL
  SELECT t.protected, t.part, CASE WHEN to_regclass(p.protected_as) IS NULL THEN 'renamed' ELSE 'impostor' END,
    format('table %s', t.name), p.protected_as, fence_internal.protect_call(t.protected)
  FROM fence_internal.protected_part AS t JOIN fence_internal.protected AS p ON p.relation = t.protected
  WHERE t.part = t.protected AND t.name <> p.protected_as
  UNION ALL
  SELECT * FROM fence_internal.shape_faults('{fence_rows, fence_truncate}');
END;
CREATE OR REPLACE FUNCTION fence_internal.protection_trigger_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT t.protected, t.part,
    CASE WHEN g.oid IS NULL THEN 'trigger_missing' WHEN as_made.yes THEN 'trigger_weak' ELSE 'trigger_hollow' END,
    format('trigger %s on %s', wanted.name, t.name), NULL,
    CASE WHEN as_made.yes THEN format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', t.name, wanted.name)
      ELSE fence_internal.protect_call(t.protected) END
  FROM fence_internal.protected_part AS t
  CROSS JOIN (VALUES ('fence_rows', 29, 'fence_internal.check_row()'::regprocedure, true),
    ('fence_truncate', 34, 'fence_internal.refuse_truncate()'::regprocedure, false)) AS wanted(name, type, function, is_constraint)
  LEFT JOIN pg_catalog.pg_trigger AS g ON g.tgrelid = t.part AND g.tgname = wanted.name
  CROSS JOIN LATERAL (SELECT coalesce((g.tgtype, g.tgfoid, g.tgattr::text, g.tgqual IS NULL, g.tgdeferrable, g.tgconstraint <> 0) =
    (wanted.type::smallint, wanted.function::oid, '', true, false, wanted.is_constraint), false)) AS as_made(yes)
  WHERE t.relkind <> 'f' AND NOT (as_made.yes AND g.tgenabled = 'A')
  UNION ALL
  SELECT NULL, s.part, CASE WHEN s.has_rows THEN 'unregistered' ELSE 'detached' END, format('table %s', s.name),
    'all writes are refused', s.repair
  FROM (
    SELECT g.tgrelid AS part, format('%I.%I', n.nspname, c.relname) AS name, bool_or(g.tgfoid = 'fence_internal.check_row()'::regprocedure) AS has_rows,
      CASE WHEN bool_or(g.tgnargs = 1 AND g.tgname = 'fence_rows') THEN 'SELECT fence.fence_install()'
        ELSE string_agg(format('DROP TRIGGER %I ON %I.%I', g.tgname, n.nspname, c.relname), '; ' ORDER BY g.tgname) END AS repair
    FROM pg_catalog.pg_trigger AS g JOIN pg_catalog.pg_class AS c ON c.oid = g.tgrelid JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    WHERE g.tgfoid IN ('fence_internal.check_row()'::regprocedure, 'fence_internal.refuse_truncate()'::regprocedure) AND g.tgparentid = 0
      AND NOT EXISTS (SELECT FROM fence_internal.protected_part AS t WHERE t.part = g.tgrelid)
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_inherits AS i WHERE i.inhrelid = g.tgrelid AND i.inhdetachpending)
      -- The partitions of an unregistered table are mended with it.
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger AS clone WHERE clone.tgrelid = g.tgrelid AND clone.tgparentid <> 0
        AND clone.tgfoid = 'fence_internal.check_row()'::regprocedure)
    GROUP BY g.tgrelid, n.nspname, c.relname
  ) AS s;
END;
COMMENT ON FUNCTION fence_internal.protection_trigger_faults() IS
'Returns findings about Fence''s triggers on protected tables';
CREATE OR REPLACE FUNCTION fence_internal.own_guard_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('trigger %s on fence_internal.%s', f.name, f.table_name), ' (run fence_verify after the repair)',
    CASE WHEN f.kind = 'own_trigger_hollow' THEN format('DROP TRIGGER %I ON fence_internal.%I; ', f.name, f.table_name) ELSE '' END
    || CASE WHEN f.kind <> 'own_trigger_weak' THEN format('CREATE TRIGGER %I BEFORE %s ON fence_internal.%I FOR EACH %s EXECUTE FUNCTION %s(); ',
      f.name, f.events, f.table_name, f.each, f.function) ELSE '' END
    || format('ALTER TABLE fence_internal.%I ENABLE ALWAYS TRIGGER %I', f.table_name, f.name)
  FROM (
    SELECT c.relname AS table_name, wanted.*, own.function,
      CASE WHEN t.oid IS NULL THEN 'own_trigger_missing' WHEN t.tgenabled <> 'A' THEN 'own_trigger_weak' ELSE 'own_trigger_hollow' END AS kind
    FROM pg_catalog.pg_class AS c
    CROSS JOIN LATERAL (VALUES ('guard_rows' || fence_internal.shard_suffix(c.relname), 31, 'INSERT OR UPDATE OR DELETE', 'ROW'),
      ('guard_truncate' || fence_internal.shard_suffix(c.relname), 34, 'TRUNCATE', 'STATEMENT')) AS wanted(name, type, events, each)
    CROSS JOIN LATERAL (SELECT CASE c.relname WHEN 'access' THEN 'fence_internal.guard_access' ELSE 'fence_internal.guard' END) AS own(function)
    LEFT JOIN pg_catalog.pg_trigger AS t ON t.tgrelid = c.oid AND t.tgname = wanted.name
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (t.tgenabled, t.tgtype, t.tgfoid, t.tgattr::text, t.tgqual IS NULL) IS DISTINCT FROM
        ('A'::"char", wanted.type::smallint, own.function::regproc::oid, '', true)
  ) AS f
  UNION ALL
  SELECT CASE WHEN fence_internal.is_fired(t.oid) THEN 'own_trigger_observer' ELSE 'own_trigger_foreign' END, format('trigger %I on fence_internal.%I', t.tgname, c.relname), NULL,
    format('DROP TRIGGER %I ON fence_internal.%I', t.tgname, c.relname)
  FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_trigger AS t ON t.tgrelid = c.oid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p')
    AND t.tgname !~ format('^guard_(rows|truncate)%s$', fence_internal.shard_suffix(c.relname)) AND NOT t.tgisinternal AND t.tgparentid = 0
  UNION ALL
  SELECT 'own_function', format('function fence_internal.%s()', f.name), NULL, f.repair
  FROM fence_internal.function_faults() AS f WHERE f.name IN ('guard', 'guard_access');
END;
CREATE OR REPLACE FUNCTION fence_internal.own_table_faults()
RETURNS TABLE(kind text, severity text, object text, problem text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT w.kind, w.severity, f.object, format(w.problem, f.detail), f.repair
  FROM (
    SELECT * FROM fence_internal.own_guard_faults()
    UNION ALL
    SELECT * FROM fence_internal.own_part_faults()
    UNION ALL
    SELECT 'own_fault', format('table fence_internal.%I', c.relname), f.fault, fence_internal.foreign_part_repair(c.oid, f.fault)
    FROM pg_catalog.pg_class AS c, fence_internal.table_fault(c.oid) AS f(fault)
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p') AND f.fault IS NOT NULL
    UNION ALL
    -- What a home knows of its keys is forgotten together, and on purpose (homes.sql).
    SELECT CASE c.relpersistence WHEN 'p' THEN 'own_logged' ELSE 'own_unlogged' END, format('table fence_internal.%I', c.relname), NULL,
      format('ALTER TABLE fence_internal.%I SET %s', c.relname, CASE c.relpersistence WHEN 'p' THEN 'UNLOGGED' ELSE 'LOGGED' END)
    FROM pg_catalog.pg_class AS c
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (c.relpersistence = 'p') = (c.relname IN ('life', 'delegation', 'request', 'campaign'))
    UNION ALL
    -- Also what a crash has not taken from there.
    SELECT 'own_logged', format('sequence fence_internal.%I', c.relname), NULL, format('ALTER SEQUENCE fence_internal.%I SET UNLOGGED', c.relname)
      || CASE c.relname WHEN 'life_began' THEN '; ALTER SEQUENCE fence_internal.life_began RESTART' ELSE '' END
    FROM pg_catalog.pg_class AS c
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'S' AND c.relpersistence = 'p'
  ) AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind;
END;
CREATE OR REPLACE FUNCTION fence_internal.verify_records(of_namespace text, of_key text)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  RETURN QUERY
  SELECT 'error', 'record', p.problem, r.namespace, r.key, NULL::bigint
  FROM fence_internal.record AS r, LATERAL (VALUES
    ('epoch is invalid', r.epoch < -1 OR (r.epoch = -1 AND r.writer <> E'\\x00000000000000000000000000000000')),
    ('writer is invalid', octet_length(r.writer) <> 16),
    ('stored log position is invalid', least(r.tail_at_claim, r.trimmed, r.reset_last) < -1),
    ('hash does not match the namespace and key', r.hash <> fence_internal.record_hash(r.namespace, r.key))
  ) AS p(problem, holds)
  WHERE p.holds AND ($1 IS NULL OR r.namespace = $1) AND ($2 IS NULL OR r.key = $2);
  RETURN QUERY
  SELECT 'error', 'record', 'log ends before the last idx noted in the ownership record', r.namespace, r.key, r.tail_at_claim
  FROM fence_internal.live_record AS r
  WHERE ($1 IS NULL OR r.namespace = $1) AND ($2 IS NULL OR r.key = $2)
    AND r.tail_at_claim > r.trimmed AND NOT EXISTS (
      SELECT FROM fence_internal.entry AS e
      WHERE e.namespace = r.namespace AND e.key = r.key AND e.idx >= r.tail_at_claim AND (e.epoch = -1 OR e.epoch >= r.born));
  RETURN QUERY
  SELECT 'error', 'namespace', CASE WHEN n.floor < -1 THEN 'floor is invalid' ELSE 'mode is invalid' END, n.namespace, NULL::text, NULL::bigint
  FROM fence_internal.namespace AS n
  WHERE ($1 IS NULL OR n.namespace = $1) AND $2 IS NULL
    AND (n.floor < -1 OR n.mode NOT IN ('required', 'unfenced', 'optional'));
  RETURN QUERY
  SELECT 'error', 'lease', 'epoch, writer or duration is invalid', l.namespace, l.key, NULL::bigint
  FROM fence_internal.lease AS l
  WHERE ($1 IS NULL OR l.namespace = $1) AND ($2 IS NULL OR l.key = $2)
    AND (l.epoch < 0 OR octet_length(l.writer) <> 16 OR l.length_ms NOT BETWEEN 100 AND 86400000);
  RETURN QUERY
  SELECT 'error', 'handover', 'epoch or label is invalid', h.namespace, h.key, NULL::bigint
  FROM fence_internal.handover AS h
  WHERE ($1 IS NULL OR h.namespace = $1) AND ($2 IS NULL OR h.key = $2) AND (h.epoch < 0 OR
    octet_length(h.label) > 255);
  RETURN QUERY
  SELECT DISTINCT 'error', 'history', 'a number, cause or label is invalid', h.namespace, h.key,
    NULL::bigint
  FROM fence_internal.history AS h
  WHERE ($1 IS NULL OR h.namespace = $1) AND ($2 IS NULL OR h.key = $2)
    AND (least(h.seq, h.epoch, h.held_ms, h.lease_ms, h.silent_ms, h.next_epoch, h.evicted) < 0
      OR h.seq = 9223372036854775807
      OR h.cause NOT IN ('deposed', 'failover', 'expired', 'released', 'superseded')
      OR greatest(octet_length(h.label), octet_length(h.next_label)) > 255);
  RETURN QUERY
  SELECT 'error', o.object, 'key has no ownership record', o.namespace, o.key, o.idx
  FROM (
    SELECT 'entry' AS object, e.namespace, e.key, min(e.idx) AS idx FROM fence_internal.entry AS e
    WHERE ($1 IS NULL OR e.namespace = $1) AND ($2 IS NULL OR e.key = $2) GROUP BY e.namespace, e.key
    UNION ALL SELECT DISTINCT 'value', v.namespace, v.key, NULL::bigint FROM fence_internal.value AS v
    WHERE ($1 IS NULL OR v.namespace = $1) AND ($2 IS NULL OR v.key = $2)
    UNION ALL SELECT DISTINCT 'trim mark', m.namespace, m.key, NULL::bigint FROM fence_internal.trim_mark AS m
    WHERE ($1 IS NULL OR m.namespace = $1) AND ($2 IS NULL OR m.key = $2)
    UNION ALL SELECT 'lease', l.namespace, l.key, NULL::bigint FROM fence_internal.lease AS l
    WHERE ($1 IS NULL OR l.namespace = $1) AND ($2 IS NULL OR l.key = $2)
  ) AS o
  WHERE NOT EXISTS (SELECT FROM fence_internal.record AS r WHERE r.namespace = o.namespace AND r.key = o.key);
END
$$;
CREATE OR REPLACE FUNCTION fence_internal.server_setting(name text) RETURNS text STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  found pg_catalog.record;
  written pg_catalog.text;
BEGIN
  SELECT s.setting, s.boot_val, s.source INTO found FROM pg_settings AS s WHERE s.name = $1;
  IF found.source IN ('default', 'environment variable', 'configuration file', 'command line',
    'override')
  THEN
    RETURN found.setting;
  END IF;
  IF has_table_privilege('pg_file_settings', 'SELECT')
    AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE')
  THEN
    SELECT f.setting INTO written FROM pg_file_settings AS f
    WHERE lower(f.name) = lower($1) AND f.applied ORDER BY f.seqno DESC LIMIT 1;
  END IF;
  RETURN coalesce(written, found.boot_val);
END
$$;
COMMENT ON FUNCTION fence_internal.server_setting(text) IS
'Returns the server-wide value of a setting, ignoring session, role and database overrides,'
' or NULL if it does not exist';
CREATE FUNCTION fence_internal.set_call(name text, value text) RETURNS text STABLE LANGUAGE sql
RETURN format(CASE WHEN fence_internal.is_extension() OR has_parameter_privilege($1, 'ALTER SYSTEM')
  THEN 'ALTER SYSTEM SET %s = %s; SELECT pg_reload_conf()'
  ELSE '-- set %s = %s in the server''s or the provider''s configuration' END, $1, $2);
COMMENT ON FUNCTION fence_internal.set_call(text, text) IS
'Returns the repair that changes a setting of the server';
CREATE OR REPLACE FUNCTION fence_internal.setting_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT s.name, format('setting %s', s.name), NULL::text, fence_internal.set_call(s.name, s.wanted)
  FROM (VALUES
    ('fsync', '^off$', 'on'), ('full_page_writes', '^off$', 'on'),
    ('hot_standby_feedback', '^on$', 'off'), ('vacuum_defer_cleanup_age', '[^0]', '0'),
    ('old_snapshot_threshold', '^[^-]', '-1'),
    ('synchronous_commit', '^(off|false|no|0)$', 'on')) AS s(name, is_weak, wanted)
  WHERE lower(fence_internal.server_setting(s.name)) ~ s.is_weak
    -- Neon runs without fsync, because its storage keeps the WAL and the pages.
    AND NOT (s.name IN ('fsync', 'full_page_writes')
      AND coalesce(current_setting('neon.timeline_id', true), '') <> '')
  UNION ALL
  SELECT 'event_triggers_off', 'setting event_triggers', NULL,
    fence_internal.set_call('event_triggers', 'on')
  WHERE lower(fence_internal.server_setting('event_triggers')) ~ '^(off|false|no|0)$';
END;
COMMENT ON FUNCTION fence_internal.setting_faults() IS
'Returns fence_doctor findings about server settings';
CREATE FUNCTION fence_internal.standbys(OUT names text, OUT configured text, OUT repair text)
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT s.names, nullif(fence_internal.server_setting('synchronous_standby_names'), ''),
    fence_internal.set_call('synchronous_standby_names',
      quote_literal(format('ANY 1 (%s)', s.names)))
  FROM (SELECT string_agg(DISTINCT quote_ident(r.application_name), ', ')
    FROM pg_stat_replication AS r
    WHERE r.state = 'streaming' AND r.application_name NOT IN ('pg_basebackup', 'pg_receivewal')
      AND NOT EXISTS (
        SELECT FROM pg_replication_slots AS l
        WHERE l.active_pid = r.pid AND l.slot_type = 'logical')) AS s(names)
$$;
COMMENT ON FUNCTION fence_internal.standbys() IS
'Returns the connected standbys, the configured synchronous ones,'
' and the repair that makes a commit wait for one';
CREATE FUNCTION fence_internal.replication_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'no_synchronous_standby', 'setting synchronous_standby_names', NULL, s.repair
  FROM fence_internal.standbys() AS s
  WHERE s.names IS NOT NULL AND s.configured IS NULL AND NOT pg_is_in_recovery()
  UNION ALL
  SELECT 'subscription', format('table %s', t.name), quote_ident(s.subname),
    fence_internal.protect_call(p.relation, NULL, 'apply')
  FROM fence_internal.protected AS p
  JOIN fence_internal.protected_part AS t ON t.protected = p.relation
  JOIN pg_catalog.pg_subscription_rel AS r ON r.srrelid = t.part
  JOIN pg_catalog.pg_subscription AS s ON s.oid = r.srsubid
  WHERE p.subscriber = 'refuse'
    AND NOT (EXISTS (
        SELECT FROM pg_catalog.pg_subscription_rel AS own
        WHERE own.srrelid = 'fence_internal.record'::regclass)
      AND fence.fence_capabilities()->'fencing' = 'false');
END;
COMMENT ON FUNCTION fence_internal.replication_faults() IS
'Returns fence_doctor findings about standbys and subscriptions';
CREATE FUNCTION fence_internal.lineage_faults(capabilities jsonb)
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, 'database', NULL, f.repair FROM (VALUES
    ('not_adopted', 'was restored', 'SELECT fence.fence_adopt()'),
    ('subscriber', 'is a subscriber', '-- ' || (ARRAY['ZF007',
      'lineage_changed: Fence refuses writes because this database is a subscriber and has not'
      ' been adopted',
      'stop the publisher''s writers, wait until the subscription has caught up, then run SELECT'
      ' fence.fence_adopt()'])[3])) AS f(kind, words, repair)
  WHERE strpos($1->>'reason', f.words) > 0;
END;
COMMENT ON FUNCTION fence_internal.lineage_faults(jsonb) IS
'Returns the fence_doctor finding for the reason in fence_capabilities why writes are refused';
COMMENT ON VIEW fence_internal.membership IS
'Direct and indirect role memberships. Each role also appears as a member of itself';
CREATE OR REPLACE VIEW fence_internal.writer AS
SELECT r.oid, r.rolname AS name, r.rolsuper AS is_superuser, reach.creates_roles,
  NOT reach.is_superuser AS is_bound
FROM pg_catalog.pg_roles AS r
JOIN (SELECT m.member, bool_or(s.rolsuper) AS is_superuser,
      bool_or(s.rolcreaterole) AS creates_roles, bool_or(a.role IS NOT NULL) AS may_write
    FROM fence_internal.membership AS m JOIN pg_catalog.pg_roles AS s ON s.oid = m.role
    LEFT JOIN fence_internal.access AS a
      ON a.role = m.role AND a.may_write
        -- The installer of the SQL edition may have joined a writer to evict it, and brings its own
        -- members.
        AND (a.role = m.member OR fence_internal.is_extension()
          OR NOT (pg_has_role(m.member, fence_internal.fence_owner(), 'MEMBER')
            AND a.role <> fence_internal.fence_owner()
            AND pg_has_role(fence_internal.fence_owner(), a.role, 'MEMBER')))
    GROUP BY m.member) AS reach
  ON reach.member = r.oid
WHERE r.rolcanlogin AND reach.may_write;
COMMENT ON VIEW fence_internal.writer IS
'Login roles that may write. is_bound means that the role cannot act as a superuser,'
' and creates_roles includes CREATEROLE obtained through membership';
CREATE OR REPLACE FUNCTION fence_internal.leave_call(member oid, role oid)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT string_agg(format('REVOKE %I FROM %I', pg_get_userbyid(a.roleid),
        pg_get_userbyid(a.member))
      || CASE
        WHEN current_setting('server_version_num')::integer >= 160000
          THEN format(' GRANTED BY %I', pg_get_userbyid(a.grantor))
        ELSE '' END,
    '; ')
  FROM pg_catalog.pg_auth_members AS a
  WHERE a.member = $1
    AND EXISTS (
      SELECT FROM fence_internal.membership AS m WHERE m.member = a.roleid AND m.role = $2);
END;
CREATE OR REPLACE FUNCTION fence_internal.stop_writing_call(writer oid)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT string_agg(DISTINCT CASE
      WHEN a.role = $1 THEN format('SELECT fence.fence_revoke_writer(%L)', pg_get_userbyid($1))
      ELSE fence_internal.leave_call($1, a.role) END,
    '; ')
  FROM fence_internal.access AS a
  JOIN fence_internal.membership AS m ON m.member = $1 AND m.role = a.role WHERE a.may_write;
END;
COMMENT ON FUNCTION fence_internal.stop_writing_call(oid) IS
'Returns the statements that remove a role''s write access,'
' whether granted directly or through membership';
CREATE OR REPLACE FUNCTION fence_internal.writer_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('role %I', f.name), f.detail, f.repair
  FROM (
    -- 10 made the cluster, and stays a superuser.
    SELECT 'writer_superuser' AS kind, w.name, NULL AS detail,
      CASE
        WHEN w.oid IN (10, e.owner) THEN fence_internal.stop_writing_call(w.oid)
        ELSE format('ALTER ROLE %I NOSUPERUSER', w.name) END AS repair
    FROM fence_internal.writer AS w, fence_internal.fence_owner() AS e(owner) WHERE w.is_superuser
    UNION ALL
    SELECT 'writer_becomes_superuser', w.name, quote_ident(r.rolname),
      fence_internal.leave_call(w.oid, r.oid)
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
    JOIN pg_catalog.pg_roles AS r ON r.oid = m.role WHERE r.rolsuper AND NOT w.is_superuser
    UNION ALL
    SELECT 'writer_leaves_database', w.name, quote_ident(r.rolname),
      fence_internal.leave_call(w.oid, r.oid)
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
    JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
    WHERE r.rolname IN ('pg_execute_server_program', 'pg_write_server_files') AND w.is_bound
    UNION ALL
    SELECT 'writer_creates_roles', w.name, NULL,
      (SELECT string_agg(CASE r.oid
            WHEN w.oid THEN format('ALTER ROLE %I NOCREATEROLE', w.name)
            ELSE fence_internal.leave_call(w.oid, r.oid) END,
          '; ')
        FROM fence_internal.membership AS m JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
        WHERE m.member = w.oid AND r.rolcreaterole)
    FROM fence_internal.writer AS w
    WHERE w.is_bound AND w.creates_roles AND current_setting('server_version_num')::integer < 160000
    UNION ALL
    SELECT 'writer_owns_fence', w.name, NULL,
      CASE w.oid
        WHEN e.owner THEN fence_internal.stop_writing_call(w.oid)
        ELSE fence_internal.leave_call(w.oid, e.owner) END
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
    JOIN fence_internal.fence_owner() AS e(owner) ON e.owner = m.role WHERE w.is_bound
    UNION ALL
    -- These memberships reach Fence's tables without a grant. Fence's owner has that anyway.
    SELECT k.kind, r.rolname, k.detail, fence_internal.leave_call(r.oid, m.role)
    FROM fence_internal.fence_owner() AS e(owner),
      LATERAL (VALUES
        ('write_all_data', to_regrole('pg_write_all_data')::oid,
          CASE
            WHEN fence_internal.is_extension()
              THEN 'lock any table, write to any unprotected table and reset the token counter'
            ELSE 'change Fence''s tables directly, and so bypass the check' END),
        ('read_all_data', to_regrole('pg_read_all_data')::oid, NULL),
        ('administrator', e.owner, quote_ident(pg_get_userbyid(e.owner)))) AS k(kind, role, detail)
    JOIN fence_internal.membership AS m ON m.role = k.role
    JOIN pg_catalog.pg_roles AS r ON r.oid = m.member
    WHERE r.rolcanlogin AND NOT r.rolsuper AND r.oid <> e.owner
      AND (k.kind <> 'administrator'
        OR r.oid NOT IN (SELECT w.oid FROM fence_internal.writer AS w))) AS f;
END;
COMMENT ON FUNCTION fence_internal.writer_faults() IS
'Returns fence_doctor findings about role attributes and memberships';
COMMENT ON FUNCTION fence_internal.should_leave(oid, oid) IS
'Returns true if the repair should remove a writer from the owning role rather than change the'
' owner of the table or schema';
COMMENT ON VIEW fence_internal.grantee IS
'Grantees through which each role receives privileges, including PUBLIC';
CREATE OR REPLACE FUNCTION fence_internal.privilege_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'writer_owns_table', format('role %I', w.name), t.protected_name,
    string_agg(DISTINCT CASE
        WHEN fence_internal.should_leave(w.oid, c.relowner)
          THEN fence_internal.leave_call(w.oid, c.relowner)
        WHEN c.relowner = e.owner THEN fence_internal.stop_writing_call(w.oid)
        ELSE format('ALTER TABLE %s OWNER TO %I', t.name, pg_get_userbyid(e.owner)) END,
      '; ')
  FROM fence_internal.fence_owner() AS e(owner), fence_internal.writer AS w
  JOIN fence_internal.membership AS m ON m.member = w.oid
  JOIN pg_catalog.pg_class AS c ON c.relowner = m.role
  JOIN fence_internal.protected_part AS t ON t.part = c.oid WHERE w.is_bound
  GROUP BY w.name, t.protected_name
  UNION ALL
  SELECT 'writer_owns_schema', format('role %I', w.name), quote_ident(n.nspname),
    CASE
      WHEN fence_internal.should_leave(w.oid, n.nspowner)
        THEN fence_internal.leave_call(w.oid, n.nspowner)
      ELSE format('ALTER SCHEMA %I OWNER TO %I', n.nspname, pg_get_userbyid(e.owner)) END
  FROM fence_internal.fence_owner() AS e(owner), fence_internal.writer AS w
  JOIN fence_internal.membership AS m ON m.member = w.oid
  JOIN pg_catalog.pg_namespace AS n ON n.nspowner = m.role
  WHERE w.is_bound AND n.nspowner <> e.owner
    AND EXISTS (
      SELECT FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
      WHERE c.relnamespace = n.oid)
  UNION ALL
  SELECT 'writer_privilege', format('role %I', w.name),
    format('%s on %s', string_agg(DISTINCT a.privilege_type, ', '), t.protected_name),
    string_agg(DISTINCT format('REVOKE %s ON %s FROM %s', a.privilege_type, t.name,
        CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END),
      '; ')
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
  CROSS JOIN aclexplode(c.relacl) AS a JOIN fence_internal.grantee AS m ON m.grantee = a.grantee
  JOIN fence_internal.writer AS w ON w.oid = m.role
  WHERE w.is_bound AND a.privilege_type IN ('TRUNCATE', 'TRIGGER') AND a.grantee <> c.relowner
  GROUP BY w.name, t.protected_name
  UNION ALL
  -- Whoever owns the table can do more, and writers are named above.
  SELECT 'trigger_privilege',
    CASE a.grantee WHEN 0 THEN 'role PUBLIC' ELSE format('role %I', pg_get_userbyid(a.grantee)) END,
    t.protected_name,
    string_agg(format('REVOKE TRIGGER ON %s FROM %s', t.name,
          CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END),
        '; '
      ORDER BY t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
  CROSS JOIN aclexplode(c.relacl) AS a
  WHERE a.privilege_type = 'TRIGGER' AND a.grantee <> c.relowner
    AND a.grantee NOT IN (
      SELECT m.grantee FROM fence_internal.grantee AS m
      JOIN fence_internal.writer AS w ON w.oid = m.role WHERE w.is_bound)
  GROUP BY a.grantee, t.protected_name
  UNION ALL
  SELECT 'parameter', format('role %I', r.rolname), p.parname,
    string_agg(DISTINCT format('REVOKE ALL ON PARAMETER %s FROM %s', p.parname,
        CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END),
      '; ')
  FROM pg_catalog.pg_parameter_acl AS p CROSS JOIN aclexplode(p.paracl) AS a
  JOIN fence_internal.grantee AS m ON m.grantee = a.grantee
  JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
  WHERE r.rolcanlogin AND NOT r.rolsuper AND r.oid <> fence_internal.fence_owner()
    AND (p.parname = 'session_replication_role'
      OR p.parname = 'event_triggers' AND fence_internal.is_extension())
  GROUP BY r.rolname, p.parname;
END;
COMMENT ON FUNCTION fence_internal.privilege_faults() IS
'Returns fence_doctor findings about object ownership and privileges';
CREATE OR REPLACE FUNCTION fence_internal.role_setting(role oid, name text)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT substr(c.setting, length($2) + 2)
  FROM pg_catalog.pg_db_role_setting AS s, unnest(s.setconfig) AS c(setting)
  WHERE s.setrole IN ($1, 0)
    AND s.setdatabase IN (0,
      (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database()))
    AND starts_with(c.setting, $2 || '=')
  ORDER BY s.setrole <> 0 DESC, s.setdatabase <> 0 DESC LIMIT 1;
END;
COMMENT ON FUNCTION fence_internal.role_setting(oid, text) IS
'Returns the value of a setting that applies to a role in this database,'
' or NULL if the server''s value applies';
CREATE OR REPLACE FUNCTION fence_internal.milliseconds(written text)
RETURNS numeric IMMUTABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT round(f.found[1]::numeric * CASE f.found[4]
    WHEN 'us' THEN 0.001
    WHEN 's' THEN 1000
    WHEN 'min' THEN 60000
    WHEN 'h' THEN 3600000
    WHEN 'd' THEN 86400000
    ELSE 1 END)
  FROM (SELECT regexp_match($1,
    E'^\\s*[+]{0,1}(([0-9]+[.]{0,1}[0-9]*|[.][0-9]+)([eE][+-]{0,1}[0-9]+){0,1})'
    '\\s*(us|ms|s|min|h|d|)\\s*$'))
    AS f(found);
END;
CREATE OR REPLACE FUNCTION fence_internal.role_setting_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  WITH server AS MATERIALIZED (
    SELECT s.name, fence_internal.server_setting(s.name) AS value
    FROM (VALUES
      ('idle_in_transaction_session_timeout'), ('statement_timeout'), ('lock_timeout'),
      ('synchronous_commit')) AS s(name))
  SELECT f.kind, format('role %I', w.name), w.lock::text,
    format('ALTER ROLE %I IN DATABASE %I SET %s', w.name, current_database(), f.wanted)
  FROM (SELECT r.name,
      fence_internal.milliseconds(
        max(r.value) FILTER (WHERE r.setting = 'idle_in_transaction_session_timeout')) AS idle,
      fence_internal.milliseconds(
        max(r.value) FILTER (WHERE r.setting = 'statement_timeout')) AS statement,
      fence_internal.milliseconds(max(r.value) FILTER (WHERE r.setting = 'lock_timeout')) AS lock,
      lower(max(r.value) FILTER (WHERE r.setting = 'synchronous_commit')) AS commit
    FROM (SELECT w.name, server.name AS setting,
        coalesce(fence_internal.role_setting(w.oid, server.name), server.value) AS value
      FROM fence_internal.writer AS w CROSS JOIN server) AS r
    GROUP BY r.name) AS w
  CROSS JOIN LATERAL (
    SELECT 'idle_timeout' AS kind, 'idle_in_transaction_session_timeout = ''1min''' AS wanted
    WHERE w.idle = 0
    UNION ALL SELECT 'statement_timeout', 'statement_timeout = ''5min''' WHERE w.statement = 0
    UNION ALL
    SELECT 'timeout_order', format('lock_timeout = %s', least(2 * w.idle, 2147483647))
    WHERE w.lock > 0 AND w.idle >= w.lock
    UNION ALL
    SELECT 'writer_asynchronous', 'synchronous_commit = on'
    WHERE w.commit IN ('off', 'false', 'no', '0')
      AND (SELECT lower(s.value) FROM server AS s WHERE s.name = 'synchronous_commit') NOT IN (
        'off', 'false', 'no', '0')) AS f;
END;
CREATE OR REPLACE FUNCTION fence_internal.standby_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, 'policy', coalesce(s.names, s.configured), f.repair
  FROM fence_internal.standbys() AS s, (SELECT EXISTS (SELECT FROM fence_internal.policy)) AS p(quorum),
    LATERAL (VALUES
      ('policy_local', NOT p.quorum AND coalesce(s.names, s.configured) IS NOT NULL,
        'SELECT fence.fence_policy_set(''quorum'')'),
      ('quorum_without_standby', p.quorum AND (s.configured IS NULL OR current_setting('max_wal_senders') = '0'),
        CASE WHEN s.names IS NULL THEN 'SELECT fence.fence_policy_set(''local'')' ELSE s.repair END)
    ) AS f(kind, applies, repair)
  WHERE f.applies AND NOT pg_is_in_recovery();
END;
CREATE OR REPLACE FUNCTION fence_internal.traits()
RETURNS TABLE(name name, access text, overloaded boolean, routed boolean)
IMMUTABLE LANGUAGE sql
BEGIN ATOMIC
  VALUES
    -- Leases
    ('fence_acquire',              'write', true,  true),
    ('try_fence_acquire',          'write', true,  true),
    ('fence_renew',                'write', true,  true),
    ('fence_release',              'write', true,  true),
    ('fence_campaign',             'write', true,  true),
    ('fence_resign',               'write', true,  true),
    ('fence_depose',               'write', true,  true),
    ('fence_renew_many',           'write', false, false),
    ('fence_leases',               'read',  false, false),
    ('fence_candidates',           'read',  false, false),
    ('fence_history',              'read',  false, false),
    -- Scheduled jobs
    ('fence_once',                 'write', true,  true),
    ('fence_finish',               'write', true,  true),
    ('fence_step',                 'write', true,  false),
    -- Logs and values
    ('oplog_metadata_upsert',      'write', true,  true),
    ('try_oplog_metadata_upsert',  'write', true,  true),
    ('oplog_metadata_upsert_many', 'write', true,  false),
    ('fenced_append',              'write', true,  true),
    ('fenced_append_text',         'write', true,  true),
    ('fenced_append_many',         'write', true,  true),
    ('fenced_drop_prefix',         'write', true,  true),
    ('fenced_delete',              'write', true,  true),
    ('fenced_put',                 'write', true,  true),
    ('fenced_put_text',            'write', true,  true),
    ('fenced_remove',              'write', true,  true),
    ('fenced_publish',             'write', false, true),
    ('fence_drain',                'write', true,  true),
    ('fence_evict',                'write', true,  true),
    ('fence_check',                'read',  true,  true),
    ('oplog_read',                 'read',  true,  true),
    ('oplog_keys',                 'read',  false, false),
    ('oplog_metadata',             'read',  false, false),
    ('oplog_entries',              'read',  false, false),
    ('oplog_status',               'read',  false, false),
    ('fenced_values',              'read',  false, false),
    ('fence_holders',              'read',  false, false),
    -- Protected tables. An assertion counts on the node where it is made.
    ('fence_assert',               'write', true,  false),
    ('fence_assert_many',          'write', true,  false),
    ('fence_assert_keys',          'write', true,  false),
    ('fence_assert_shard',         'write', false, false),
    ('fence_key',                  'read',  false, false),
    ('fence_protected',            'read',  false, false),
    ('fence_protected_settings',   'read',  false, false),
    -- Shards
    ('executor_register',          'write', false, false),
    ('executor_renew',             'write', false, false),
    ('executor_deregister',        'write', false, false),
    ('shard_release',              'write', false, false),
    ('shard_rebalance',            'write', false, false),
    ('shard_of',                   'read',  false, false),
    ('fence_shard',                'read',  true,  false),
    ('shard_assignments',          'read',  false, false),
    ('executors',                  'read',  false, false),
    -- Record locks
    ('delegation_grant',           'write', true,  false),
    ('delegation_renew',           'write', true,  false),
    ('delegation_renew_all',       'write', true,  false),
    ('delegation_release',         'write', true,  false),
    ('delegation_release_all',     'write', true,  false),
    ('delegation_recall',          'write', true,  false),
    ('delegation_assert',          'write', true,  false),
    ('delegation_accept',          'write', true,  false),
    ('delegation_pending',         'write', true,  false),
    ('home_of',                    'read',  false, false),
    ('membership_current',         'read',  false, false),
    ('delegations',                'read',  false, false),
    ('delegation_waiters',         'read',  false, false),
    -- Administration and diagnosis
    ('fence_reset',                NULL,    false, true),
    ('fence_fingerprint',          'read',  true,  false),
    ('fence_version',              'read',  false, false),
    ('fence_capabilities',         'read',  false, false),
    ('fence_namespaces',           'read',  false, false),
    ('fence_refusals',             'read',  false, false),
    ('fence_stat',                 'read',  false, false),
    -- Internal functions behind views
    ('may_read',                   'read',  false, false),
    ('assignments',                'read',  false, false),
    ('entries',                    'read',  false, false),
    ('extent',                     'read',  false, false),
    ('values',                     'read',  false, false),
    ('refusals',                   'read',  false, false),
    ('stat',                       'read',  false, false);
END;
COMMENT ON FUNCTION fence_internal.traits() IS
'Returns who may use each function and view, which have overloads, and which Citus routes';
CREATE OR REPLACE FUNCTION fence_internal.key_tables() RETURNS regclass[] STABLE LANGUAGE sql
RETURN ARRAY['fence_internal.record', 'fence_internal.entry', 'fence_internal.value', 'fence_internal.trim_mark',
  'fence_internal.lease', 'fence_internal.history']::regclass[];
CREATE OR REPLACE FUNCTION fence_internal.privileges(may_write boolean)
RETURNS TABLE(privilege text, object text, acl aclitem[], owner oid) STABLE LANGUAGE sql
SET search_path = pg_catalog, pg_temp AS $$
  WITH granted AS (
    SELECT * FROM fence_internal.traits() AS t
    WHERE t.access = 'read' OR t.access = 'write' AND may_write)
  SELECT 'USAGE', 'SCHEMA fence', n.nspacl, n.nspowner FROM pg_namespace AS n
  WHERE n.nspname = 'fence'
  UNION ALL
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure), p.proacl, p.proowner
  FROM granted AS g JOIN pg_proc AS p ON p.proname = g.name
  WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
  UNION ALL
  -- SELECT on fenced_append is for RETURNING; it shows nothing.
  SELECT w.privilege, format('TABLE %s', c.oid::regclass), c.relacl, c.relowner FROM granted AS g
  JOIN pg_class AS c ON c.relname = g.name, unnest('{SELECT, INSERT}'::text[]) AS w(privilege)
  WHERE c.relnamespace = 'fence'::regnamespace AND (w.privilege = 'SELECT' OR g.access = 'write')
$$;
COMMENT ON FUNCTION fence_internal.privileges(boolean) IS
'Returns the privileges that a reader or a writer is granted';
CREATE OR REPLACE FUNCTION fence_internal.grant_access(role name, namespace text, may_write boolean)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
SET citus.enable_ddl_propagation = off AS $$
DECLARE
  grantee pg_catalog.regrole := fence_internal.begin_access(role, namespace);
BEGIN
  INSERT INTO fence_internal.access(role, namespace, may_write)
  SELECT grantee, grant_access.namespace, grant_access.may_write
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.access AS a
    WHERE a.role = grantee AND a.may_write = grant_access.may_write
      AND (a.namespace = grant_access.namespace
        OR a.namespace IS NULL AND grant_access.namespace IS NULL));
  -- Only what is missing: each GRANT leaves a dead catalog row, which the next one has to pass.
  EXECUTE coalesce((
      SELECT string_agg(format('GRANT %s ON %s TO %I', o.privilege, o.object, role), ';')
      FROM fence_internal.privileges(may_write) AS o
      WHERE (o.acl @> makeaclitem(grantee, o.owner, o.privilege, false)) IS NOT TRUE),
    '');
END
$$;
COMMENT ON FUNCTION fence_internal.grant_access(name, text, boolean) IS
'Implements fence_grant_writer and fence_grant_reader';
CREATE OR REPLACE FUNCTION fence_internal.revoke_access(role name, namespace text,
  may_write boolean)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
SET citus.enable_ddl_propagation = off AS $$
DECLARE
  grantee pg_catalog.regrole := fence_internal.begin_access(role, namespace);
BEGIN
  DELETE FROM fence_internal.access AS a
  WHERE NOT EXISTS (SELECT FROM pg_roles AS r WHERE r.oid = a.role);
  DELETE FROM fence_internal.access AS a
  WHERE a.role = grantee AND a.may_write = revoke_access.may_write
    AND (revoke_access.namespace IS NULL OR a.namespace = revoke_access.namespace);
  IF NOT FOUND THEN
    RAISE NOTICE 'role % does not have this grant', fence_internal.escaped(role);
  END IF;
  IF EXISTS (SELECT FROM fence_internal.access AS a
      WHERE a.role = grantee AND a.may_write = revoke_access.may_write AND a.namespace IS NULL) THEN
    RAISE NOTICE 'role % still has a grant for all namespaces', fence_internal.escaped(role);
  END IF;
  -- The owner's rights come from no grant.
  PERFORM FROM fence_internal.access AS a WHERE a.role = grantee
  UNION ALL
  SELECT FROM pg_class AS c
  WHERE c.oid = 'fence_internal.access'::regclass AND c.relowner = grantee;
  IF NOT FOUND THEN
    EXECUTE format('REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM %I', role);
    EXECUTE format('REVOKE ALL ON ALL TABLES IN SCHEMA fence FROM %I', role);
    EXECUTE format('REVOKE ALL ON SCHEMA fence FROM %I', role);
  END IF;
END
$$;
CREATE OR REPLACE FUNCTION fence.fence_revoke_writer(role name, namespace text DEFAULT NULL)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.revoke_access(role, namespace, true)$$;
COMMENT ON FUNCTION fence.fence_revoke_writer(name, text) IS
'Revokes a role''s write access to a namespace, or to all namespaces if NULL.'
' Open sessions lose it at their next statement. Call it before DROP ROLE.';
CREATE OR REPLACE FUNCTION fence.fence_revoke_reader(role name)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.revoke_access(role, NULL, false)$$;
COMMENT ON FUNCTION fence.fence_revoke_reader(name) IS
'Revokes the read access that fence_grant_reader gave to a role.';
CREATE OR REPLACE FUNCTION fence.fence_grant_writer(role name, namespace text DEFAULT NULL)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.grant_access(role, namespace, true)$$;
COMMENT ON FUNCTION fence.fence_grant_writer(name, text) IS
'Lets a role read, claim and write the keys of a namespace (all namespaces if NULL),'
' and use its record locks and shard space. For superusers and the extension''s owner.';
CREATE OR REPLACE FUNCTION fence.fence_grant_reader(role name)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.grant_access(role, NULL, false)$$;
COMMENT ON FUNCTION fence.fence_grant_reader(name) IS
'Lets a role read all namespaces. For superusers and the extension''s owner.';
COMMENT ON VIEW fence.fence_grants IS
'Roles that may read or write each namespace (NULL means all).'
' Superusers and the extension''s owner always may, and only they can read this view.';
CREATE OR REPLACE VIEW fence_internal.dumped(relation, condition) AS
VALUES ('record', ''), ('trim_mark', ''), ('value', ''), ('namespace', ''), ('lineage', ''),
  ('shard_space', ''), ('shard', ''), ('executor', ''), ('history', ''),
  ('home', ''), ('incarnation', ''), ('external_scope', ''), ('token_floor', ''), ('lease', ''), ('policy', ''), ('handover', ''),
  ('protected', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)'),
  ('protected_setting', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)'),
  ('access', 'WHERE role OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_roles)')
UNION ALL
SELECT c.relname::text COLLATE "default", '' FROM pg_catalog.pg_class AS c
WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r' AND c.relname ~ '^entry(_[0-9]+)?$'
  AND fence_internal.shard_suffix(c.relname) = '';
CREATE OR REPLACE FUNCTION fence_internal.extension_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('table fence_internal.%I', f.relname), NULL, f.repair
  FROM (
    SELECT 'not_member' AS kind, c.relname, format('ALTER EXTENSION fence ADD TABLE fence_internal.%I', c.relname) AS repair
    FROM pg_catalog.pg_extension AS e, pg_catalog.pg_class AS c
    WHERE e.extname = 'fence' AND c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (c.relname = 'install' OR c.relname IN (SELECT d.relation FROM fence_internal.dumped AS d))
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend AS p WHERE p.classid = 'pg_catalog.pg_class'::regclass AND p.objid = c.oid
        AND p.refclassid = 'pg_catalog.pg_extension'::regclass AND p.refobjid = e.oid AND p.deptype = 'e')
    UNION ALL
    SELECT CASE WHEN place.n IS NULL THEN 'not_dumped' ELSE 'dumped_otherwise' END, c.relname,
      CASE WHEN place.n IS NULL THEN format('UPDATE pg_catalog.pg_extension SET extconfig = array_append(extconfig, %L::regclass::oid),'
          ' extcondition = array_append(extcondition, %L) WHERE extname = ''fence''', 'fence_internal.' || c.relname, d.condition)
        ELSE format('UPDATE pg_catalog.pg_extension SET extcondition[array_position(extconfig, %L::regclass::oid)] = %L WHERE extname = ''fence''',
          'fence_internal.' || c.relname, d.condition) END
    FROM pg_catalog.pg_extension AS e, fence_internal.dumped AS d
    JOIN pg_catalog.pg_class AS c ON c.relnamespace = 'fence_internal'::regnamespace AND c.relname = d.relation,
      LATERAL (SELECT array_position(e.extconfig, c.oid)) AS place(n)
    WHERE e.extname = 'fence' AND (place.n IS NULL OR e.extcondition[place.n] IS DISTINCT FROM d.condition)
    UNION ALL
    SELECT 'policies_lost', c.relname, 'ALTER TABLE fence_internal.entry ENABLE ROW LEVEL SECURITY'
    FROM pg_catalog.pg_class AS c
    WHERE c.oid = 'fence_internal.entry'::regclass AND NOT c.relrowsecurity
      AND EXISTS (SELECT FROM aclexplode(c.relacl) AS a WHERE a.privilege_type = 'INSERT' AND a.grantee <> c.relowner)
    UNION ALL
    SELECT 'install_dumped', c.relname, format('UPDATE pg_catalog.pg_extension SET extconfig = array_remove(extconfig, i.oid),'
      ' extcondition = extcondition[:array_position(extconfig, i.oid) - 1] || extcondition[array_position(extconfig, i.oid) + 1:]'
      ' FROM (SELECT %L::regclass::oid) AS i(oid) WHERE extname = ''fence''', 'fence_internal.install')
    FROM pg_catalog.pg_extension AS e JOIN pg_catalog.pg_class AS c ON c.oid = ANY (e.extconfig)
    WHERE e.extname = 'fence' AND c.oid = 'fence_internal.install'::regclass
  ) AS f
  UNION ALL
  SELECT 'event_trigger_missing', format('event trigger %s', g.name), g.harm,
    format('CREATE EVENT TRIGGER %1$s ON ddl_command_end WHEN TAG IN (%2$s) EXECUTE FUNCTION fence_internal.%3$s();'
      ' ALTER EVENT TRIGGER %1$s ENABLE ALWAYS; ALTER EXTENSION fence ADD EVENT TRIGGER %1$s', g.name, g.tags, g.function)
  FROM (VALUES
    ('fence_partitions', '''CREATE TABLE'', ''ALTER TABLE'', ''CREATE SCHEMA''', 'guard_partitions', 'new partitions of protected tables can be truncated (run fence_doctor again after the repair)'),
    ('fence_triggers', '''CREATE TRIGGER'', ''CREATE RULE''', 'guard_triggers', 'any role with the TRIGGER privilege can replace fence_truncate')
  ) AS g(name, tags, function, harm)
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname = g.name)
  UNION ALL
  -- Those of fence_guard_ddl are all or none.
  SELECT 'event_trigger_missing', format('event trigger %s', g.name), 'some DDL that weakens protected tables is not refused', 'SELECT fence.fence_guard_ddl(true)'
  FROM (VALUES ('fence_guard_ddl'), ('fence_guard_detach'), ('fence_guard_drop'), ('fence_guard_rewrite')) AS g(name)
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname = g.name)
    AND EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname IN ('fence_guard_ddl', 'fence_guard_detach', 'fence_guard_drop', 'fence_guard_rewrite'))
  UNION ALL
  SELECT 'event_trigger_weak', format('event trigger %s', t.evtname), NULL, format('ALTER EVENT TRIGGER %I ENABLE ALWAYS', t.evtname)
  FROM pg_catalog.pg_event_trigger AS t
  WHERE t.evtname IN ('fence_partitions', 'fence_triggers', 'fence_guard_ddl', 'fence_guard_detach', 'fence_guard_drop', 'fence_guard_rewrite') AND t.evtenabled <> 'A';
END;
COMMENT ON FUNCTION fence_internal.extension_faults() IS
'Returns fence_doctor findings about the extension''s dump settings and event triggers';
CREATE OR REPLACE FUNCTION fence_internal.namespace_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'mode_' || n.mode, format('namespace %s', n.namespace), NULL, n.repair
  FROM (SELECT *, format('SELECT fence.fence_namespace_set(%L, ''required'', %s, %L)', s.namespace, s.identical_repeat::text, s.shard_space) AS repair
    FROM fence_internal.namespace AS s) AS n
  WHERE n.mode IN ('optional', 'unfenced')
  UNION ALL
  SELECT 'protected_unfenced', format('table %s', t.name), n.namespace,
    format('SELECT fence.fence_namespace_set(%L, ''required'', %s, %L)', n.namespace, n.identical_repeat::text, n.shard_space)
  FROM fence_internal.protected AS p JOIN fence_internal.namespace AS n ON n.namespace = p.namespace AND n.mode = 'unfenced'
  JOIN fence_internal.protected_part AS t ON t.part = p.relation AND t.protected = p.relation;
END;
COMMENT ON FUNCTION fence_internal.namespace_faults() IS 'Returns fence_doctor findings about namespaces';
CREATE FUNCTION fence_internal.public_privileges() RETURNS TABLE(privilege text, object text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure) FROM pg_catalog.pg_proc AS p
  WHERE p.pronamespace = 'fence_internal'::regnamespace AND p.proname IN ('check_row', 'lock_names');
END;
COMMENT ON FUNCTION fence_internal.public_privileges() IS 'Returns the internal privileges that Fence grants to PUBLIC';
CREATE FUNCTION fence_internal.own_objects()
RETURNS TABLE(class oid, id oid, kind text, identity text, name text, owner oid, acl aclitem[])
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT o.class, o.id, o.kind, o.identity, o.name, o.owner, o.acl
  FROM (SELECT p.tableoid, p.oid, p.pronamespace,
        CASE p.prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, p.oid::regprocedure::text,
        n.nspname || '.' || p.proname, p.proowner, coalesce(p.proacl, acldefault('f', p.proowner))
      FROM pg_proc AS p JOIN pg_namespace AS n ON n.oid = p.pronamespace
    UNION ALL
    SELECT c.tableoid, c.oid, c.relnamespace,
      CASE c.relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, c.oid::regclass::text,
      n.nspname || '.' || c.relname, c.relowner, a.acl
    FROM pg_class AS c
    JOIN pg_namespace AS n ON n.oid = c.relnamespace,
      LATERAL (SELECT c.relacl
        UNION ALL
        SELECT t.attacl FROM pg_attribute AS t
        WHERE t.attrelid = c.oid AND t.attacl IS NOT NULL AND NOT t.attisdropped) AS a(acl)
    WHERE c.relkind IN ('r', 'p', 'v', 'f', 'S')
    UNION ALL
    SELECT n.tableoid, n.oid, n.oid, 'SCHEMA', n.nspname::text, 'schema ' || n.nspname, n.nspowner,
      n.nspacl
    FROM pg_namespace AS n) AS o(class, id, schema, kind, identity, name, owner, acl)
  WHERE o.schema IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
    AND (NOT fence_internal.is_extension()
      OR EXISTS (
        SELECT FROM pg_depend AS d WHERE (d.classid, d.objid, d.deptype) = (o.class, o.id, 'e')))
$$;
COMMENT ON FUNCTION fence_internal.own_objects() IS
'Returns Fence''s schemas, functions and relations';
CREATE FUNCTION fence_internal.owner_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT DISTINCT 'other_owner', format('%s %s', i.type, i.identity),
    quote_ident(pg_get_userbyid(o.owner)),
    format('ALTER %s %s OWNER TO %I', i.type, i.identity, pg_get_userbyid(e.owner))
  FROM fence_internal.fence_owner() AS e(owner)
  JOIN fence_internal.own_objects() AS o ON o.owner <> e.owner,
    pg_identify_object(o.class, o.id, 0) AS i;
END;
COMMENT ON FUNCTION fence_internal.owner_faults() IS
'Returns fence_doctor findings about the owners of Fence''s objects';
CREATE FUNCTION fence_internal.grant_faults()
RETURNS TABLE(kind text, object text, detail text, repair text)
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  WITH harmless AS MATERIALIZED (
      SELECT p.privilege, p.object FROM fence_internal.privileges(true) AS p
      UNION ALL SELECT p.privilege, p.object FROM fence_internal.public_privileges() AS p),
    held AS (SELECT a.grantee, o.kind, o.identity, o.name, a.privilege_type AS privilege,
        CASE a.grantee
          WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END AS role,
        nullif(a.grantor, o.owner)::regrole AS grantor,
        -- The manual recommends these, or they only report.
        o.name = ANY ('{fence.fence_protect, fence.fence_unprotect, fence.fence_protect_columns,'
              ' fence.fence_protect_mode, fence.fence_override, fence.fence_test_reset,'
              ' fence.fence_doctor, fence.fence_verify}')
          OR (o.name, a.privilege_type) = ('fence.fence_grants', 'SELECT')
          OR (o.name, a.privilege_type) = ('fence_internal.entry', 'INSERT')
            AND fence_internal.is_extension() AS is_usual,
        -- fence-from-sql-edition.sql leaves all of these to the former installer, as a writer of
        -- all namespaces.
        o.name = ANY ('{fence.fence_purge, fence.fence_install, fence.fence_adopt,'
            ' fence.fence_declare_restore, fence.fence_lineage_accept}') AS is_installers
      FROM fence_internal.own_objects() AS o, aclexplode(o.acl) AS a
      -- Most rows, before they are multiplied.
      WHERE ('EXECUTE', o.kind || ' ' || o.identity) NOT IN (TABLE harmless)
        AND (a.privilege_type, o.kind || ' ' || o.identity) NOT IN (TABLE harmless)
        AND (o.kind, a.privilege_type) <> ('SCHEMA', 'USAGE')
        AND a.grantee NOT IN (o.owner, fence_internal.fence_owner())),
    grantee AS (
      SELECT h.grantee, h.role,
        h.grantee <> 0
          AND (bool_and(h.is_usual)
            OR bool_and(h.is_usual OR h.is_installers)
              AND count(DISTINCT h.name) FILTER (WHERE h.is_installers) = 5
              AND fence_internal.is_extension()
              AND h.grantee IN (
                SELECT a.role::oid FROM fence_internal.access AS a
                WHERE a.may_write AND a.namespace IS NULL)) AS is_usual,
        ARRAY(SELECT one.name FROM held AS one WHERE one.grantee = h.grantee
          -- The tables first, because only three names are shown.
          GROUP BY one.name
          ORDER BY bool_and(one.is_usual),
            bool_or(one.kind = 'TABLE' AND one.name LIKE 'fence_internal.%') DESC,
            one.name COLLATE "C") AS names
      FROM held AS h GROUP BY h.grantee, h.role),
    revocation AS (
      -- The owner cannot revoke what another role has granted, but can take that role's right to
      -- grant it.
      SELECT h.grantee,
        format('REVOKE %s%s ON %s %s FROM %s CASCADE',
          CASE WHEN h.grantor IS NOT NULL THEN 'GRANT OPTION FOR ' END, h.privileges, h.kind,
          string_agg(h.identity, ', ' ORDER BY h.identity COLLATE "C"),
          coalesce(h.grantor::text, h.role)) AS statement
      FROM (SELECT grantee, role, grantor, kind, identity,
          string_agg(DISTINCT privilege, ', ') AS privileges
        FROM held GROUP BY grantee, role, grantor, kind, identity) AS h
      GROUP BY h.grantee, h.role, h.grantor, h.kind, h.privileges)
  SELECT CASE WHEN g.is_usual THEN 'grant_usual' ELSE 'grant_unsafe' END, 'role ' || g.role,
    concat_ws(' and ', array_to_string(g.names[1:3], ', '),
      nullif(greatest(cardinality(g.names) - 3, 0), 0) || ' more'),
    (SELECT string_agg(r.statement, '; ' ORDER BY r.statement COLLATE "C") FROM revocation AS r
      WHERE r.grantee = g.grantee)
  FROM grantee AS g
  UNION ALL
  -- After a restore without privileges. Only the SQL edition gives PUBLIC a schema.
  SELECT 'privileges_lost', 'schema fence', NULL,
    CASE
      WHEN fence_internal.is_extension()
        THEN 'SELECT fence_internal.grant_access(r.rolname, a.namespace, a.may_write)'
          ' FROM fence_internal.access AS a JOIN pg_catalog.pg_roles AS r ON r.oid = a.role'
      ELSE 'SELECT fence_internal.set_privileges()' END
  WHERE NOT (fence_internal.is_extension()
      OR has_schema_privilege('public', 'fence_internal', 'USAGE'))
    OR EXISTS (
      SELECT FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role
      WHERE NOT has_schema_privilege(r.oid, 'fence', 'USAGE'))
$$;
COMMENT ON FUNCTION fence_internal.grant_faults() IS
'Returns fence_doctor findings about privileges on Fence''s administrative functions and internal'
' objects';
CREATE OR REPLACE FUNCTION fence.fence_doctor()
RETURNS TABLE(severity text, object text, problem text, repair text) STABLE
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
  WITH own AS MATERIALIZED (SELECT * FROM fence_internal.own_table_faults())
  SELECT f.severity, f.object, f.problem, f.repair
  FROM (
    SELECT o.severity, o.object, o.problem, o.repair FROM own AS o WHERE o.repair IS NOT NULL
    UNION ALL SELECT p.severity, p.object, p.problem, p.repair FROM fence_internal.protection_faults() AS p
    UNION ALL
    SELECT w.severity, r.object, format(w.problem, r.detail), r.repair
    FROM (
      SELECT * FROM fence_internal.extension_faults()
      UNION ALL SELECT * FROM fence_internal.setting_faults()
      UNION ALL SELECT * FROM fence_internal.standby_faults()
      UNION ALL SELECT * FROM fence_internal.replication_faults()
      -- fence_capabilities raises if one of Fence's tables is damaged.
      UNION ALL SELECT * FROM fence_internal.lineage_faults(
        CASE WHEN NOT EXISTS (SELECT FROM own AS o WHERE o.severity = 'error') THEN fence.fence_capabilities() END)
      UNION ALL SELECT * FROM fence_internal.namespace_faults()
      UNION ALL SELECT * FROM fence_internal.protection_choices()
      UNION ALL SELECT * FROM fence_internal.waiter_faults()
      UNION ALL SELECT * FROM fence_internal.shard_faults()
      UNION ALL SELECT * FROM fence_internal.home_faults()
      UNION ALL SELECT * FROM fence_internal.tool_faults()
      UNION ALL SELECT * FROM fence_internal.writer_faults()
      UNION ALL SELECT * FROM fence_internal.privilege_faults()
      UNION ALL SELECT * FROM fence_internal.owner_faults()
      UNION ALL SELECT * FROM fence_internal.grant_faults()
      UNION ALL SELECT * FROM fence_internal.role_setting_faults()
    ) AS r JOIN fence_internal.weakness AS w ON w.kind = r.kind
  ) AS f
  ORDER BY array_position('{error,warning,info}', f.severity), f.object COLLATE "C", f.problem COLLATE "C";
END;
SELECT pg_catalog.pg_extension_config_dump('fence_internal.history', '');
-- Open sessions look for new tables only when a known one changes. Writers do not wait for this.
ALTER TABLE fence_internal.install RESET (fillfactor);
-- What follows from the definitions. An upgrade runs it again.

-- Only on new tables, because CREATE TRIGGER would wait for the writers of the others.
DO $$
DECLARE
  one pg_catalog.text;
  guard pg_catalog.text;
BEGIN
  FOR one IN SELECT relname FROM pg_catalog.pg_class
      WHERE relnamespace = 'fence_internal'::regnamespace AND relkind = 'r' AND NOT relhastriggers ORDER BY oid LOOP
    guard := CASE one WHEN 'access' THEN 'guard_access' ELSE 'guard' END;
    EXECUTE pg_catalog.format('CREATE TRIGGER guard_rows BEFORE INSERT OR UPDATE OR DELETE'
      ' ON fence_internal.%I FOR EACH ROW EXECUTE FUNCTION fence_internal.%I()', one, guard);
    EXECUTE pg_catalog.format('CREATE TRIGGER guard_truncate BEFORE TRUNCATE'
      ' ON fence_internal.%I FOR EACH STATEMENT EXECUTE FUNCTION fence_internal.%I()', one, guard);
    EXECUTE pg_catalog.format('ALTER TABLE fence_internal.%I ENABLE ALWAYS TRIGGER guard_rows', one); -- layer: always_trigger
    EXECUTE pg_catalog.format('ALTER TABLE fence_internal.%I ENABLE ALWAYS TRIGGER guard_truncate', one); -- layer: always_trigger
  END LOOP;
END
$$;

-- A function that an upgrade replaces loses its SUPPORT.
DO $$
BEGIN
  EXECUTE (SELECT pg_catalog.string_agg(pg_catalog.format('ALTER FUNCTION %s SUPPORT fence_internal.plan_key_call', one), ';')
    FROM fence_internal.key_functions() AS one);
END
$$;

-- Drivers send integers and UUIDs with their types, and PostgreSQL casts neither to text. Each
-- function that traits.sql marks gets an overload for every other type of its key and writer. The
-- planner inlines it. An untyped argument still resolves to text, which is the preferred string
-- type. An upgrade runs this again, and creates only the missing overloads.
DO $$
DECLARE
  one pg_catalog.record;
  quoting pg_catalog.text := current_setting('quote_all_identifiers');
BEGIN
  -- Or the patterns below would not match.
  PERFORM set_config('quote_all_identifiers', 'off', true);
  FOR one IN
    SELECT p.proname, p.proretset, p.provolatile, p.oid::regprocedure AS base,
      pg_get_function_result(p.oid) AS result, a.arguments,
      (SELECT string_agg(format('$%s::%s', t.place, t.type::regtype), ', ' ORDER BY t.place)
        FROM unnest(p.proargtypes::oid[]) WITH ORDINALITY AS t(type, place)) AS call
    FROM fence_internal.traits() AS f
    JOIN pg_proc AS p ON p.proname = f.name,
      LATERAL (SELECT DISTINCT regexp_replace(
          regexp_replace(regexp_replace(pg_get_function_arguments(p.oid), E'\\m(key|keys) text\\M',
          E'\\1 ' || k.type),
          E'\\m(writer|holder) text\\M', E'\\1 ' || w.type),
          -- No array type is preferred, so an untyped array would be ambiguous. The namespace
          -- decides.
          '^namespace text(, keys (bigint|uuid))',
          E'namespace character varying\\1')
        FROM unnest('{text,bigint,uuid}'::text[]) AS k(type),
          unnest('{text,uuid}'::text[]) AS w(type)) AS a(arguments)
    WHERE f.overloaded AND p.pronamespace = 'fence'::regnamespace
      AND a.arguments NOT IN (
        SELECT pg_get_function_arguments(made.oid) FROM pg_proc AS made
        WHERE (made.proname, made.pronamespace) = (p.proname, p.pronamespace))
  LOOP
    EXECUTE format('CREATE FUNCTION fence.%I(%s) RETURNS %s %s LANGUAGE sql BEGIN ATOMIC SELECT %s'
        ' fence.%1$I(%6$s); END',
      one.proname, one.arguments, one.result,
      CASE one.provolatile WHEN 'i' THEN 'IMMUTABLE PARALLEL SAFE' WHEN 's' THEN 'STABLE' END,
      CASE WHEN one.proretset THEN '* FROM' END, one.call);
    EXECUTE format('COMMENT ON FUNCTION fence.%I(%s) IS %L', one.proname,
      regexp_replace(one.arguments, ' DEFAULT [^,]*', '', 'g'), format('As %s', one.base));
  END LOOP;
  PERFORM set_config('quote_all_identifiers', quoting, true);
END
$$;
-- Takes from each object that is newer than note-objects.sql what PUBLIC and ALTER DEFAULT
-- PRIVILEGES gave it, and grants it to the readers and writers that traits.sql names.
DO $$
DECLARE
  earlier pg_catalog.jsonb := current_setting('fence_script.earlier');
  one pg_catalog.record;
  initial pg_catalog.aclitem[];
BEGIN
  FOR one IN
    SELECT *
    FROM (SELECT tableoid, oid, pronamespace, format('FUNCTION %s', oid::regprocedure), proacl,
          proowner
        FROM pg_proc
      UNION ALL
      SELECT tableoid, oid, relnamespace, format('TABLE %s', oid::regclass), relacl, relowner
      FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'f', 'S')
      UNION ALL
      SELECT tableoid, oid, oid, format('SCHEMA %I', nspname), nspacl, nspowner
      FROM pg_namespace) AS o(class, id, schema, object, acl, owner)
    WHERE o.schema IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
      AND earlier->format('%s/%s', o.class, o.id) IS NULL
  LOOP
    EXECUTE concat_ws(', ', format('REVOKE ALL ON %s FROM PUBLIC', one.object),
      (SELECT string_agg(a.grantee::regrole::text, ', ') FROM aclexplode(one.acl) AS a
        WHERE a.grantee NOT IN (0, one.owner)));
    initial := (
      SELECT initprivs FROM pg_init_privs
      WHERE (classoid, objoid, objsubid) = (one.class, one.id, 0));
    EXECUTE coalesce((
        SELECT string_agg(DISTINCT format('GRANT %s ON %s TO %s', p.privilege, p.object, a.role),
          ';')
        FROM (SELECT may_write, array_agg(role) AS roles FROM fence_internal.access
            WHERE role IN (SELECT oid FROM pg_roles) GROUP BY 1) AS g,
          fence_internal.privileges(g.may_write) AS p, unnest(g.roles) AS a(role)
        WHERE p.object = one.object),
      '');
    -- A GRANT in an extension's script counts as the extension's own, and pg_dump would leave it
    -- out.
    IF initial IS NOT NULL THEN
      UPDATE pg_init_privs SET initprivs = initial
      WHERE (classoid, objoid, objsubid) = (one.class, one.id, 0);
    END IF;
  END LOOP;
END $$;
GRANT EXECUTE ON FUNCTION fence.fence_shard(text, integer), fence.fence_shard(bigint, integer),
  fence.fence_shard(uuid, integer) TO PUBLIC;
-- That has recorded the users' grants as initial privileges too, and pg_dump would leave them out.
UPDATE pg_init_privs SET initprivs = ARRAY[makeaclitem(p.proowner, p.proowner, 'EXECUTE', false),
  makeaclitem(0, p.proowner, 'EXECUTE', false)]
FROM pg_proc AS p WHERE (classoid, objoid) = (p.tableoid, p.oid)
  AND p.pronamespace = 'fence'::regnamespace AND p.proname = 'fence_shard';
-- Citus runs this script on the workers only after it has ended here, so the new table and
-- functions are distributed by a cursor, which the commit runs.
DO $$
BEGIN
  IF to_regclass('fence_internal.distributed') IS NULL OR to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
    RETURN;
  END IF;
  IF citus_is_coordinator() THEN
    EXECUTE $query$DECLARE fence_update_0_4_0 CURSOR WITH HOLD FOR
      SELECT set_config('citus.enable_unsafe_triggers', 'on', true)
      UNION ALL SELECT create_distributed_table('fence_internal.history', 'key',
        colocate_with => 'fence_internal.record')::text
      UNION ALL SELECT create_distributed_function(one, 'key',
        colocate_with => 'fence_internal.record')::text
      FROM fence_internal.key_functions() AS one$query$;
  END IF;
END
$$;
