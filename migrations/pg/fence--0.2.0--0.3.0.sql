\echo Use "ALTER EXTENSION fence UPDATE TO '0.3.0'" to load this file. \quit
-- Notes Fence's objects and their row versions, so that the rest of a script can tell which it has created
-- or replaced, and leaves the others with the privileges and settings that users gave them.
DO $$
BEGIN
  IF to_regclass('fence_internal.access') IS NOT NULL THEN
    LOCK fence_internal.access IN SHARE ROW EXCLUSIVE MODE;  -- as fence_grant_writer does; writers do not wait
  END IF;
  PERFORM set_config('fence_script.earlier', coalesce(jsonb_object_agg(format('%s/%s', o.tableoid, o.oid), o.xmin), '{}')::text, true)
  FROM (SELECT tableoid, oid, xmin, pronamespace FROM pg_proc UNION ALL SELECT tableoid, oid, xmin, relnamespace FROM pg_class
    UNION ALL SELECT tableoid, oid, xmin, oid FROM pg_namespace) AS o(tableoid, oid, xmin, schema)
  WHERE o.schema IN (to_regnamespace('fence'), to_regnamespace('fence_internal'));
END $$;
ALTER FUNCTION fence.fence_fingerprint(uuid) PARALLEL SAFE;
GRANT EXECUTE ON FUNCTION fence.fence_key("any") TO PUBLIC;
-- That has recorded the users' grants as initial privileges too, and pg_dump would leave them out.
UPDATE pg_init_privs SET initprivs = ARRAY[makeaclitem(p.proowner, p.proowner, 'EXECUTE', false), makeaclitem(0, p.proowner, 'EXECUTE', false)]
FROM pg_proc AS p WHERE (classoid, objoid) = (p.tableoid, p.oid) AND p.oid = 'fence.fence_key("any")'::regprocedure;
COMMENT ON COLUMN fence_internal.life.control IS 'Birth time of the server''s control file, which differs in a copy';
CREATE TABLE fence_internal.handover(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  epoch bigint NOT NULL,
  at timestamptz NOT NULL,
  released boolean NOT NULL,
  label text,
  PRIMARY KEY (namespace, key)
) WITH (fillfactor = 70);
COMMENT ON TABLE fence_internal.handover IS
'Latest acquire, campaign, release or depose of each key. A row is valid while the ownership record has its epoch';
CREATE UNLOGGED TABLE fence_internal.campaign(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  since timestamptz NOT NULL,
  writer bytea NOT NULL,
  seen timestamptz NOT NULL,
  label text,
  PRIMARY KEY (namespace, key, since, writer)
) WITH (fillfactor = 50, vacuum_truncate = false);
COMMENT ON TABLE fence_internal.campaign IS 'Places of the campaigns that wait for a key';
COMMENT ON COLUMN fence_internal.campaign.seen IS 'Time at which a poll last wrote the place';
CREATE TABLE fence_internal.protected_setting(
  relation regclass NOT NULL PRIMARY KEY,
  protected_as text NOT NULL,
  columns text[],
  inserts text NOT NULL,
  mode text NOT NULL,
  warned_at timestamptz
) WITH (fillfactor = 50);
COMMENT ON TABLE fence_internal.protected_setting IS
'Settings of fence_protect_columns and fence_protect_mode. A protected table without a row has the defaults';
COMMENT ON COLUMN fence_internal.protected_setting.protected_as IS
'The row counts only if this equals the same column in table protected';
CREATE OR REPLACE FUNCTION fence.fence_fingerprint(writer text)
RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_fingerprint';
CREATE OR REPLACE FUNCTION fence.fence_version()
RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_version';
CREATE OR REPLACE FUNCTION fence.fence_key(VARIADIC columns "any")
RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_key';
COMMENT ON FUNCTION fence.fence_key("any") IS
E'Joins values into one key with /, escaping / and \\ with a backslash, so that different lists give different keys. It accepts smallint, integer, bigint, text, varchar, uuid, boolean and domains over them. Raises ZF010 for NULL, another type, or a key that is empty or longer than 1024 bytes.';
CREATE FUNCTION fence.fence_renew_many(owners jsonb, lease_ms bigint DEFAULT 30000)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_many';
COMMENT ON FUNCTION fence.fence_renew_many(jsonb, bigint) IS
'Extends the lease of each {"namespace", "key", "epoch", "writer"} in an array of at most 100000 to at least lease_ms (0, or 100 to 86400000), without waiting or asserting. Returns an array of {"index", "code"} for those that it could not renew, with ZF016 for a locked key. Raises ZF010 for a malformed element.';
CREATE FUNCTION fence.fence_depose(namespace text, key text, epoch bigint DEFAULT NULL)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_depose';
COMMENT ON FUNCTION fence.fence_depose(text, text, bigint) IS
'Ends the ownership of a key, and returns whether it had an owner. It locks the key, and lets the transaction write the key''s protected rows. If epoch is given and is not the key''s, it does nothing and returns false. Raises ZF012 where fence_acquire does.';
COMMENT ON VIEW fence.fence_leases IS
'Running leases, with the owner''s epoch and writer fingerprint, the time left, and the number of waiting campaigns and callers of fence_acquire.';
CREATE FUNCTION fence.fence_campaign(namespace text, key text, writer text, lease_ms bigint DEFAULT 30000, label text DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_campaign';
COMMENT ON FUNCTION fence.fence_campaign(text, text, text, bigint, text) IS
'Takes a key for lease_ms (100 to 86400000) if it is free and the writer is first in line, and returns {"owned": true, "epoch", "last", "remaining_ms"}. Otherwise it keeps a place in line, without waiting, and returns {"owned": false, "position", "remaining_ms", "label"}. A repeat by the owner renews its lease. Raises ZF010 for a label of more than 255 bytes, and ZF012 where fence_acquire does.';
CREATE FUNCTION fence.fence_resign(namespace text, key text, writer text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_resign';
COMMENT ON FUNCTION fence.fence_resign(text, text, text) IS
'Releases the key if the writer owns it, as fence_release does, or leaves its line. Returns false if it did neither.';
CREATE FOREIGN TABLE fence_internal.lease_owners(
  namespace text COLLATE "C", key text COLLATE "C", "position" bigint, label text, since timestamptz, epoch bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.lease_owners IS 'Owners in fence_candidates that the caller may read';
CREATE FOREIGN TABLE fence_internal.lease_waiters(
  namespace text COLLATE "C", key text COLLATE "C", "position" bigint, label text, since timestamptz, epoch bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.lease_waiters IS 'Waiters in fence_candidates that the caller may read, without their positions';
CREATE VIEW fence.fence_candidates AS
SELECT * FROM fence_internal.lease_owners
UNION ALL
SELECT namespace, key, row_number() OVER (PARTITION BY namespace, key ORDER BY since), label, since, epoch FROM fence_internal.lease_waiters;
COMMENT ON VIEW fence.fence_candidates IS
'The owner of each running lease at position 0, and the campaigns that wait for a key from position 1, each with its label and since when it has owned or waited.';
CREATE FUNCTION fence.fence_declare_restore()
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_declare_restore';
COMMENT ON FUNCTION fence.fence_declare_restore() IS
'Does what fence_adopt does, also in a database that Fence takes for the original, such as a restored snapshot of a volume. All earlier owners then get ZF007. Returns the new lineage generation. Call it outside a transaction block, before clients connect.';
COMMENT ON FUNCTION fence.fence_protect(regclass, text, jsonb, text, text, text) IS
'Protects a table and all of its partitions, so that TRUNCATE, and any write to a row whose key the transaction has not asserted, raises ZF005. A row''s key comes from key_columns (a JSON array of NOT NULL columns of the types that fence_key accepts) or is the constant key; by is epoch, shard, delegation or any, and subscriber is refuse or apply for logically replicated changes. The call is for the table''s owner, blocks its writers until commit, and raises ZF012 if the table cannot be protected. A repeated call also blocks readers, repairs the triggers and keeps the table''s settings.';
COMMENT ON FUNCTION fence.fence_assert_many(text, jsonb, bigint, text) IS
'Asserts several keys like fence_assert, all or none. keys is a JSON array of strings or integers, all owned at the same epoch by the same writer.';
CREATE FUNCTION fence.fence_protect_columns(relation regclass, columns jsonb, inserts text DEFAULT 'owner')
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_protect_columns';
COMMENT ON FUNCTION fence.fence_protect_columns(regclass, jsonb, text) IS
'Lets anyone update the columns of a protected table that are not in columns (a JSON array of names, or NULL for all) or in its key. DELETE still needs an assertion, and so does INSERT unless inserts is anyone. The call is for the table''s owner and blocks its writers until commit. Raises ZF012 for an unprotected table, a partition, or an unknown or generated column.';
CREATE FUNCTION fence.fence_protect_mode(relation regclass, mode text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_protect_mode';
COMMENT ON FUNCTION fence.fence_protect_mode(regclass, text) IS
'Sets what happens to a write without an assertion: refuse raises ZF005, and warn allows it with a WARNING and sets warned_at in fence_protected_settings. The call is for the table''s owner, waits for its open writers and blocks new ones until commit. Raises ZF010 for another mode, and ZF012 for an unprotected table or a partition.';
CREATE FUNCTION fence.fence_override(relation regclass)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_override';
COMMENT ON FUNCTION fence.fence_override(regclass) IS
'Lets the rest of the transaction write and truncate a protected table without assertions. It blocks nobody, ROLLBACK TO undoes it, and it is recorded in the server log. The call is for the table''s owner. Raises ZF012 for an unprotected table or a partition, and outside a transaction block.';
CREATE VIEW fence_internal.protected_settings AS
SELECT p.relation, p.namespace, s.columns, coalesce(s.inserts, 'owner') AS inserts, coalesce(s.mode, 'refuse') AS mode, s.warned_at
FROM fence_internal.protected AS p LEFT JOIN fence_internal.protected_setting AS s USING (relation, protected_as);
COMMENT ON VIEW fence_internal.protected_settings IS 'Settings of every protected table, with the defaults filled in';
CREATE VIEW fence.fence_protected_settings WITH (security_barrier) AS
SELECT s.relation, s.columns, s.inserts, s.mode, s.warned_at
FROM fence_internal.protected_settings AS s WHERE fence_internal.may_read(s.namespace);
COMMENT ON VIEW fence.fence_protected_settings IS
'Protected tables, with the settings of fence_protect_columns and fence_protect_mode. warned_at is about when a write without an assertion last committed in mode warn.';
CREATE OR REPLACE VIEW fence_internal.weakness(kind, severity, problem) AS
VALUES
  -- Fence's own tables, which fence_verify looks at, too (verify.sql).
  ('own_trigger_missing', 'error', 'is missing, so some writes are not checked (run fence_verify after the repair)'),
  ('own_trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('own_trigger_hollow', 'error', 'has been modified, so some writes are not checked (run fence_verify after the repair)'),
  ('own_trigger_foreign', 'error', 'was not created by Fence'),
  ('own_trigger_observer', 'info', 'was not created by Fence and fires on Fence''s writes (keep it while pg_repack or another tool needs it)'),
  ('own_function', 'error', 'has been modified, so some writes are not checked (run fence_verify after the repair)'),
  ('own_index', 'error', 'is invalid and must be rebuilt with REINDEX'),
  ('own_fault', 'error', '%s'),
  ('own_rule', 'error', 'was not created by Fence'),
  ('own_unlogged', 'error', 'is unlogged, so a crash empties it'),
  ('own_logged', 'warning', 'is logged, so each delegation grant waits for a flush and outdated lock state survives a crash'),
  -- Protected tables (protection-faults.sql).
  ('gone', 'error', 'is registered as protected but no longer exists (if it was restored, protect the new table too)'),
  ('renamed', 'warning', 'was named %s when it was protected, so a new table with that name would be unprotected'),
  ('impostor', 'error', 'was named %s when it was protected, and another relation now has that name (check whether programs write to it unprotected)'),
  ('key_dropped', 'error', 'no longer has its key column %s, so writes are refused or use another column of that name (choose a key and protect the table again)'),
  ('key_renamed', 'error', 'has a renamed key column, so all writes are refused: %s'),
  ('key_type', 'error', 'has a key column of an unsupported type or collation, so all writes are refused: %s'),
  ('key_nullable', 'error', 'allows NULL in key column %s, so all writes are refused (give every row a key before the repair)'),
  ('column_missing', 'error', 'has lost the owner''s column %s, so every UPDATE needs an assertion (the repair lists all columns; better, correct the list)'),
  ('trigger_missing', 'error', 'is missing, so writes are not checked (review the rows written since)'),
  ('trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('trigger_hollow', 'error', 'has been modified, so some writes are not checked (review the rows written since)'),
  ('triggers_unseen', 'error', 'has pg_class.relhastriggers set to false, so its triggers do not fire'),
  ('function', 'error', 'has been modified, so some writes are not checked (review the rows written since)'),
  ('unlogged', 'error', 'is unlogged, so a crash empties it'),
  ('child', 'error', 'inherits from protected table %s, so its unprotected rows appear in that table'),
  ('parent', 'warning', 'inherits from %s, through which its rows can be read and its columns changed'),
  ('attached', 'warning', 'is a partition of %s, which is not protected (protect the partitioned table after the repair)'),
  ('foreign_partition', 'error', 'is a partition of protected table %s, but writes on the foreign server are not checked'),
  ('rule', 'error', 'can redirect or discard writes to a protected table'),
  ('foreign_trigger', 'info', 'is a user trigger on a protected table and can change or skip writes (changed rows are still checked)'),
  ('detach_pending', 'warning', 'has an unfinished DETACH PARTITION CONCURRENTLY from %s'),
  ('detached', 'warning', 'is no longer a partition of a protected table but still has the trigger that refuses TRUNCATE'),
  ('unregistered', 'warning', 'has Fence triggers but is not registered as protected, so all writes are refused'),
  -- The rest: doctor.sql and doctor-roles.sql.
  ('not_member', 'error', 'is no longer a member of the extension (run fence_doctor again after the repair)'),
  ('update_outstanding', 'warning', 'is at version %s, which differs from the library''s, so some fixes do not apply'),
  ('index_left_over', 'warning', 'was left invalid by a concurrent rebuild, and writes may still maintain it'),
  ('policies_lost', 'warning', 'grants INSERT for row security, but row security is disabled, as it is after a restore (recreate the policies before the repair, or revoke INSERT)'),
  ('not_dumped', 'error', 'is excluded from dumps, so a restored database would lack its rows (take a new dump after the repair)'),
  ('dumped_otherwise', 'error', 'has a modified dump condition, so dumps may have the wrong rows (take a new dump after the repair)'),
  ('install_dumped', 'error', 'is included in dumps, so a restored copy would not be detected as a copy (take a new dump after the repair)'),
  ('other_owner', 'error', 'is owned by %s instead of the extension''s owner'),
  ('event_trigger_missing', 'error', 'is missing, so %s'),
  ('event_trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('event_triggers_off', 'error', 'is off, so Fence''s event triggers do not fire'),
  ('fsync', 'error', 'is off, so an operating system crash or power failure can lose or corrupt claims and entries'),
  ('full_page_writes', 'error', 'is off, so an operating system crash or power failure can corrupt claims and entries'),
  ('synchronous_commit', 'info', 'is off, so a crash can lose acknowledged entries (but not claims)'),
  ('hot_standby_feedback', 'info', 'is on, so long queries on a standby keep dead versions of frequently claimed ownership records on the primary'),
  ('vacuum_defer_cleanup_age', 'info', 'is set, so dead versions of frequently claimed ownership records are kept longer'),
  ('old_snapshot_threshold', 'info', 'is set, which makes long reads fail and does not prevent bloat of ownership records (restart the server after the repair)'),
  ('no_synchronous_standby', 'warning', 'is empty although a standby is connected, so a failover can lose acknowledged claims and entries (after the repair, commits wait for a standby)'),
  ('policy_local', 'info', 'is local although there are standbys (%s), so a failover can lose acknowledged changes of ownership (the repair needs a synchronous standby)'),
  ('quorum_without_standby', 'warning', 'is quorum, but no synchronous standby is configured, so every change of ownership is refused'),
  ('mode_warn', 'warning', 'is in mode warn, so writes without an assertion are accepted (repair once warned_at in fence_protected_settings stops moving)'),
  ('constant_key', 'info', 'has one constant key for all rows, which equals the name of its column %s (the repair takes each row''s key from that column)'),
  ('mode_optional', 'info', 'is in mode optional, so writes without an epoch are accepted, even from a superseded owner (repair once every program claims its keys)'),
  ('mode_unfenced', 'info', 'is in mode unfenced, so all writes are accepted, even from a superseded owner'),
  ('protected_unfenced', 'error', 'is protected under namespace %s, which is in mode unfenced, so its keys cannot be asserted'),
  ('subscription', 'warning', 'refuses replicated changes, so subscription %s stops at the first one (the repair accepts them unchecked)'),
  ('space_missing', 'error', 'is bound to shard space %s, which does not exist, so its keys cannot be claimed (the repair unbinds it; to keep shards, recreate the space with the same number of shards and bind it again)'),
  ('protected_unbound', 'error', 'is protected by shard under namespace %s, which is not bound to a shard space, so all writes are refused'),
  ('long_acquire', 'warning', 'has waited in fence_acquire since %s, and VACUUM cannot remove rows that were deleted after that'),
  ('address_shared', 'warning', 'has an executor at %s that was replaced twice within one lease period, so two processes may share the address or one may keep restarting'),
  ('shards_ownerless', 'warning', 'has a live executor, but %s had no owner for longer than one lease period'),
  ('shard_at_ceiling', 'warning', 'has used up its epochs and cannot change owner (the repair lowers it to epoch 2^62; keys claimed at 9223372036854775807 also need fence_reset)'),
  ('space_unattended', 'info', 'has no live executor, which leaves %s without a live owner'),
  ('counter_set_back', 'error', 'has moved back below %s, which a token already uses, so grants fail with ZF019 (check which roles can write to the sequence)'),
  ('membership_staged', 'info', 'is staged at epoch %s but not active, so this database cannot grant record locks (repair once every home has staged it)'),
  ('membership_empty', 'info', 'has no homes at epoch %s, so no record locks can be granted'),
  ('membership_strange', 'error', 'is corrupt or was stored by a version of Fence with a different hash or lock protocol'),
  ('writer_superuser', 'warning', 'has write access to Fence and is a superuser, so it can bypass all privileges and triggers'),
  ('writer_becomes_superuser', 'warning', 'has write access to Fence and is a member of superuser %s, so it can bypass all privileges and triggers'),
  ('writer_leaves_database', 'warning', 'has write access to Fence and is a member of %s, so it can change the server''s files'),
  ('writer_creates_roles', 'warning', 'has write access to Fence and CREATEROLE, so it can make itself a member of any non-superuser role'),
  ('writer_owns_extension', 'warning', 'has write access to Fence and is the extension''s owner or a member of it, so it can disable Fence'),
  ('writer_owns_table', 'warning', 'has write access to Fence and can disable the triggers of protected table %s, as its owner or a member of the owner (after the repair, grant it the privileges that it needs)'),
  ('writer_owns_schema', 'warning', 'has write access to Fence and can drop the protected tables in schema %s, as its owner or a member of the owner (after the repair, grant it the privileges that it needs)'),
  ('writer_privilege', 'warning', 'has write access to Fence and holds %s, which it does not need for fenced writes'),
  ('trigger_privilege', 'warning', 'can create triggers on protected table %s, and they would run with the privileges of each role that writes to it'),
  ('write_all_data', 'warning', 'is a member of pg_write_all_data, so it can lock any table, write to any unprotected table and reset the token counter'),
  ('parameter', 'warning', 'can set %s, which disables triggers that are not set to ENABLE ALWAYS'),
  ('idle_timeout', 'warning', 'has no idle_in_transaction_session_timeout, so a stalled transaction can block others with its row locks (choose a value above your longest pause between statements)'),
  ('statement_timeout', 'warning', 'has no statement_timeout, so a stuck statement can block others with its locks (choose a value above your longest statement)'),
  ('timeout_order', 'info', 'has a lock_timeout of %s ms, so it stops waiting before idle_in_transaction_session_timeout terminates a stalled lock holder'),
  ('writer_asynchronous', 'info', 'has synchronous_commit off, so a crash can lose its acknowledged entries (but not its claims)');
CREATE OR REPLACE FUNCTION fence_internal.protect_call(protected oid, key_columns text[] DEFAULT NULL, subscriber text DEFAULT NULL, authority text DEFAULT NULL)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT format('SELECT fence.fence_protect(%L, %L', format('%I.%I', n.nspname, c.relname), p.namespace)
    || CASE WHEN p.key IS NULL OR $2 IS NOT NULL THEN format(', %L', to_jsonb(coalesce($2, p.key_columns))) ELSE format(', key => %L', p.key) END
    || CASE WHEN coalesce($4, p.authority) <> 'epoch' THEN format(', by => %L', coalesce($4, p.authority)) ELSE '' END
    || CASE WHEN coalesce($3, p.subscriber) <> 'refuse' THEN format(', subscriber => %L', coalesce($3, p.subscriber)) ELSE '' END
    || ')'
  FROM fence_internal.protected AS p JOIN pg_catalog.pg_class AS c ON c.oid = p.relation
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  WHERE p.relation = $1;
END;
CREATE FUNCTION fence_internal.column_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  -- Leaving the column out of the list would open it to everyone, if it was only renamed.
  SELECT t.protected, t.part, 'column_missing', format('table %s', t.name), string_agg(quote_ident(c.name), ', ' ORDER BY c.place),
    format('SELECT fence.fence_protect_columns(%L, NULL, %L)', t.name, s.inserts)
  FROM fence_internal.protected_settings AS s JOIN fence_internal.protected_part AS t ON t.protected = s.relation AND t.part = s.relation
  CROSS JOIN LATERAL unnest(s.columns) WITH ORDINALITY AS c(name, place)
  LEFT JOIN pg_catalog.pg_attribute AS a ON a.attrelid = t.part AND a.attname = c.name AND a.attnum > 0 AND a.attgenerated = ''
  WHERE a.attnum IS NULL GROUP BY t.protected, t.part, t.name, s.inserts;
END;
COMMENT ON FUNCTION fence_internal.column_faults() IS 'Returns findings about the columns that fence_protect_columns has listed';
CREATE FUNCTION fence_internal.protection_choices()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'mode_warn', format('table %s', t.name), NULL, format('SELECT fence.fence_protect_mode(%L, ''refuse'')', t.name)
  FROM fence_internal.protected_settings AS s JOIN fence_internal.protected_part AS t ON t.protected = s.relation AND t.part = s.relation
  WHERE s.mode = 'warn'
  UNION ALL
  SELECT 'constant_key', format('table %s', t.name), quote_ident(p.key), fence_internal.protect_call(p.relation, ARRAY[p.key])
  FROM fence_internal.protected AS p JOIN fence_internal.protected_part AS t ON t.protected = p.relation AND t.part = p.relation
  JOIN pg_catalog.pg_attribute AS a ON a.attrelid = t.part AND a.attname = p.key AND a.attnum > 0;
END;
COMMENT ON FUNCTION fence_internal.protection_choices() IS 'Returns fence_doctor findings about how tables were chosen to be protected';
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
  -- That of a partition goes with the one that it was made for.
  SELECT t.protected, t.part, 'foreign_trigger', format('trigger %I on %s', g.tgname, t.name), NULL, format('DROP TRIGGER %I ON %s', g.tgname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_trigger AS g ON g.tgrelid = t.part
  WHERE NOT g.tgisinternal AND g.tgparentid = 0 AND g.tgname NOT IN ('fence_rows', 'fence_truncate')
  UNION ALL
  SELECT t.protected, t.part, 'rule', format('rule %I on %s', r.rulename, t.name), NULL, format('DROP RULE %I ON %s', r.rulename, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = t.part
  UNION ALL
  SELECT NULL, s.part, CASE WHEN s.has_rows THEN 'unregistered' ELSE 'detached' END, format('table %s', s.name), NULL, s.repair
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
CREATE OR REPLACE FUNCTION fence_internal.protection_faults(of regclass DEFAULT NULL)
RETURNS TABLE(protected regclass, part regclass, kind text, severity text, object text, problem text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.protected::regclass, f.part::regclass, w.kind, w.severity, f.object, format(w.problem, f.detail), f.repair
  FROM (
    SELECT * FROM fence_internal.protected_table_faults()
    UNION ALL SELECT * FROM fence_internal.key_faults()
    UNION ALL SELECT * FROM fence_internal.column_faults()
    UNION ALL SELECT * FROM fence_internal.protection_trigger_faults()
    UNION ALL SELECT NULL, NULL, 'function', format('function fence_internal.%s()', p.name), NULL, p.repair
    FROM fence_internal.function_faults() AS p WHERE p.name IN ('check_row', 'refuse_truncate')
  ) AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind
  WHERE $1 IS NULL OR $1 IN (f.protected, f.part) OR f.kind = 'function';
END;
CREATE OR REPLACE FUNCTION fence_internal.own_table_faults()
RETURNS TABLE(kind text, severity text, object text, problem text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT w.kind, w.severity, f.object, format(w.problem, f.detail), f.repair
  FROM (
    SELECT * FROM fence_internal.own_guard_faults()
    UNION ALL
    -- But for those that REINDEX CONCURRENTLY makes or leaves behind.
    SELECT 'own_index', format('index fence_internal.%I', c.relname), NULL, format('REINDEX INDEX fence_internal.%I', c.relname)
    FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid AND NOT fence_internal.is_rebuilt_index(c.oid)
    UNION ALL
    SELECT 'own_fault', format('table fence_internal.%I', c.relname), f.fault, fence_internal.foreign_part_repair(c.oid, f.fault)
    FROM pg_catalog.pg_class AS c, fence_internal.table_fault(c.oid) AS f(fault)
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p') AND f.fault IS NOT NULL
    UNION ALL
    SELECT 'own_rule', format('rule %I on fence_internal.%I', r.rulename, c.relname), NULL,
      format('DROP RULE %I ON fence_internal.%I', r.rulename, c.relname)
    FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = c.oid
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p')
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
  WHERE ($1 IS NULL OR h.namespace = $1) AND ($2 IS NULL OR h.key = $2) AND (h.epoch < 0 OR octet_length(h.label) > 255);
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
CREATE OR REPLACE VIEW fence_internal.dumped(relation, condition) AS
VALUES ('record', ''), ('trim_mark', ''), ('value', ''), ('namespace', ''), ('lineage', ''),
  ('shard_space', ''), ('shard', ''), ('executor', ''),
  ('home', ''), ('incarnation', ''), ('external_scope', ''), ('token_floor', ''), ('lease', ''), ('policy', ''), ('handover', ''),
  ('protected', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)'),
  ('protected_setting', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)'),
  ('access', 'WHERE role OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_roles)')
UNION ALL
SELECT c.relname::text COLLATE "default", '' FROM pg_catalog.pg_class AS c
WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r' AND c.relname ~ '^entry(_[0-9]+)?$'
  AND fence_internal.shard_suffix(c.relname) = '';
CREATE FUNCTION fence_internal.waiter_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT 'long_acquire', format('process %s', a.pid), date_trunc('second', a.query_start)::text,
    '-- poll with fence_campaign, or pass a shorter wait_ms'
  FROM pg_stat_activity AS a JOIN pg_locks AS l ON l.pid = a.pid AND l.locktype = 'advisory'
  WHERE a.datname = current_database() AND a.state = 'active' AND a.query_start < clock_timestamp() - interval '1 minute'
  GROUP BY a.pid, a.query_start HAVING bool_or(l.objsubid = 20454) AND NOT bool_or((l.objsubid, l.objid) = (20452, 4))
$$;
COMMENT ON FUNCTION fence_internal.waiter_faults() IS 'Returns fence_doctor findings about sessions that wait in fence_acquire';
CREATE OR REPLACE FUNCTION fence.fence_doctor()
RETURNS TABLE(severity text, object text, problem text, repair text) STABLE
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
  SELECT f.severity, f.object, f.problem, f.repair
  FROM (
    SELECT o.severity, o.object, o.problem, o.repair FROM fence_internal.own_table_faults() AS o WHERE o.repair IS NOT NULL
    UNION ALL SELECT p.severity, p.object, p.problem, p.repair FROM fence_internal.protection_faults() AS p
    UNION ALL
    SELECT w.severity, r.object, format(w.problem, r.detail), r.repair
    FROM (
      SELECT * FROM fence_internal.extension_faults()
      UNION ALL SELECT * FROM fence_internal.setting_faults()
      UNION ALL SELECT * FROM fence_internal.standby_faults()
      UNION ALL SELECT * FROM fence_internal.namespace_faults()
      UNION ALL SELECT * FROM fence_internal.protection_choices()
      UNION ALL SELECT * FROM fence_internal.waiter_faults()
      UNION ALL SELECT * FROM fence_internal.shard_faults()
      UNION ALL SELECT * FROM fence_internal.home_faults()
      UNION ALL SELECT * FROM fence_internal.tool_faults()
      UNION ALL SELECT * FROM fence_internal.writer_faults()
      UNION ALL SELECT * FROM fence_internal.privilege_faults()
      UNION ALL SELECT * FROM fence_internal.role_setting_faults()
    ) AS r JOIN fence_internal.weakness AS w ON w.kind = r.kind
  ) AS f
  ORDER BY array_position('{error,warning,info}', f.severity), f.object COLLATE "C", f.problem COLLATE "C";
END;
COMMENT ON VIEW fence.fence_refusals IS
'The latest 512 refusals of ownership and the latest 128 writes to protected tables without an assertion, oldest first, with the session and the asserted and stored owner. Writers appear as fingerprints. Rows survive a rollback but not a server restart.';
CREATE FUNCTION fence_internal.traits() RETURNS TABLE(name name, access text, overloaded boolean, routed boolean)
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
COMMENT ON FUNCTION fence_internal.traits() IS 'Returns who may use each function and view, which have overloads, and which Citus routes';
CREATE OR REPLACE FUNCTION fence_internal.key_functions() RETURNS SETOF regprocedure STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.oid::regprocedure FROM fence_internal.traits() AS t JOIN pg_catalog.pg_proc AS p ON p.proname = t.name
  WHERE t.routed AND p.pronamespace = 'fence'::regnamespace AND p.probin IS NOT NULL;
END;
CREATE OR REPLACE FUNCTION fence.fence_install() RETURNS integer
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
  WITH registered AS (INSERT INTO fence_internal.protected
  SELECT g.tgrelid, d.namespace, d.key_columns, d.key, d.by, d.subscriber, format('%I.%I', n.nspname, c.relname),
    ARRAY(SELECT coalesce(a.attnum, 0::smallint) FROM unnest(d.key_columns) WITH ORDINALITY AS k(name, place)
      LEFT JOIN pg_catalog.pg_attribute AS a ON a.attrelid = g.tgrelid AND a.attname = k.name ORDER BY k.place),
    i.install
  FROM fence_internal.install AS i, pg_catalog.pg_trigger AS g JOIN pg_catalog.pg_class AS c ON c.oid = g.tgrelid
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace,
    jsonb_to_record(convert_from(rtrim(g.tgargs, E'\\x00'), 'UTF8')::jsonb) AS d(namespace text, key_columns text[], key text, by text, subscriber text)
  WHERE g.tgfoid = 'fence_internal.check_row()'::regprocedure AND g.tgparentid = 0 AND g.tgnargs = 1
  ON CONFLICT DO NOTHING RETURNING relation, protected_as)
  INSERT INTO fence_internal.protected_setting
  SELECT r.relation, r.protected_as, d.columns, d.inserts, 'refuse'
  FROM registered AS r JOIN pg_catalog.pg_trigger AS g ON (g.tgrelid, g.tgname, g.tgnargs) = (r.relation::oid, 'fence_truncate', 1),
    jsonb_to_record(nullif(convert_from(rtrim(g.tgargs, E'\\x00'), 'UTF8'), '')::jsonb) AS d(columns text[], inserts text)
  ON CONFLICT DO NOTHING;
  SELECT (fence.fence_capabilities()->>'format')::integer;
END;
COMMENT ON FUNCTION fence.fence_install() IS
'Completes a schema-only copy by registering each table that has the triggers of fence_protect, with its original settings but in mode refuse. It changes nothing in other databases, and returns the storage format. For administrators.';
CREATE FUNCTION fence_internal.erase_state() RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_test_reset';
COMMENT ON FUNCTION fence_internal.erase_state() IS 'Does all of fence_test_reset but the completion of a schema-only copy';
CREATE FUNCTION fence.fence_test_reset() RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM fence_internal.erase_state();
  PERFORM fence.fence_install();
END
$$;
COMMENT ON FUNCTION fence.fence_test_reset() IS
'Readies a test database: adopts a clone, completes a schema-only copy, and removes all keys, logs, values, leases, floors, executors and record locks, so that epochs restart at 1. Protection, grants, namespace settings, shard spaces and scopes stay. Raises ZF012 unless a word in the database''s name begins with test, or if the transaction has used a key. For administrators.';
CREATE FUNCTION fence_internal.privileges(may_write boolean) RETURNS TABLE(privilege text, object text, acl aclitem[], owner oid)
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  WITH granted AS (SELECT * FROM fence_internal.traits() AS t WHERE t.access = 'read' OR t.access = 'write' AND may_write)
  SELECT 'USAGE', 'SCHEMA fence', n.nspacl, n.nspowner FROM pg_namespace AS n WHERE n.nspname = 'fence'
  UNION ALL
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure), p.proacl, p.proowner FROM granted AS g JOIN pg_proc AS p ON p.proname = g.name
  WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
  UNION ALL
  -- SELECT on fenced_append is for RETURNING; it shows nothing.
  SELECT w.privilege, format('TABLE %s', c.oid::regclass), c.relacl, c.relowner
  FROM granted AS g JOIN pg_class AS c ON c.relname = g.name, unnest('{SELECT, INSERT}'::text[]) AS w(privilege)
  WHERE c.relnamespace = 'fence'::regnamespace AND (w.privilege = 'SELECT' OR g.access = 'write')
$$;
COMMENT ON FUNCTION fence_internal.privileges(boolean) IS 'Returns the privileges that a reader or a writer is granted';
CREATE OR REPLACE FUNCTION fence_internal.grant_access(role name, namespace text, may_write boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET citus.enable_ddl_propagation = off AS $$
DECLARE
  grantee regrole := fence_internal.begin_access(role, namespace);
BEGIN
  INSERT INTO fence_internal.access(role, namespace, may_write)
  SELECT grantee, grant_access.namespace, grant_access.may_write
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.access AS a
    WHERE a.role = grantee AND a.may_write = grant_access.may_write
      AND (a.namespace = grant_access.namespace OR a.namespace IS NULL AND grant_access.namespace IS NULL));
  -- Only what is missing: each GRANT leaves a dead catalog row, which the next one has to pass.
  EXECUTE coalesce((SELECT string_agg(format('GRANT %s ON %s TO %I', o.privilege, o.object, role), ';')
    FROM fence_internal.privileges(may_write) AS o
    WHERE (o.acl @> makeaclitem(grantee, o.owner, o.privilege, false)) IS NOT TRUE), '');
END
$$;
SELECT pg_catalog.pg_extension_config_dump('fence_internal.handover', '');
SELECT pg_catalog.pg_extension_config_dump('fence_internal.protected_setting', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)');
-- So that fence_purge finds the keys that are released already. It does not work on distributed keys,
-- and a Citus worker would refuse even to plan this statement.
DO $$
BEGIN
  IF to_regclass('fence_internal.distributed') IS NULL THEN
    INSERT INTO fence_internal.handover SELECT namespace, key, epoch, now(), true FROM fence_internal.record
    WHERE epoch >= 0 AND deleted_at IS NULL AND writer = decode(repeat('00', 16), 'hex');
  END IF;
END
$$;
-- What follows from the definitions. An upgrade runs it again.

-- Only on new tables, because CREATE TRIGGER would wait for the writers of the others.
DO $$
DECLARE
  one text;
  guard text;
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
-- function that traits.sql marks gets an overload for every other type of its key and writer. The planner
-- inlines it. An untyped argument still resolves to text, which is the preferred string type.
-- An upgrade runs this again, and creates only the missing overloads.
DO $$
DECLARE
  one record;
  quoting text := current_setting('quote_all_identifiers');
BEGIN
  PERFORM set_config('quote_all_identifiers', 'off', true);  -- or the patterns below would not match
  FOR one IN
    SELECT p.proname, p.proretset, p.provolatile, p.oid::regprocedure AS base, pg_get_function_result(p.oid) AS result,
      a.arguments, (SELECT string_agg(format('$%s::%s', t.place, t.type::regtype), ', ' ORDER BY t.place)
        FROM unnest(p.proargtypes::oid[]) WITH ORDINALITY AS t(type, place)) AS call
    FROM fence_internal.traits() AS f JOIN pg_proc AS p ON p.proname = f.name,
      LATERAL (
        SELECT DISTINCT regexp_replace(regexp_replace(regexp_replace(pg_get_function_arguments(p.oid),
          E'\\m(key|keys) text\\M', E'\\1 ' || k.type), E'\\m(writer|holder) text\\M', E'\\1 ' || w.type),
          -- No array type is preferred, so an untyped array would be ambiguous. The namespace decides.
          '^namespace text(, keys (bigint|uuid))', E'namespace character varying\\1')
        FROM unnest('{text,bigint,uuid}'::text[]) AS k(type), unnest('{text,uuid}'::text[]) AS w(type)
      ) AS a(arguments)
    WHERE f.overloaded AND p.pronamespace = 'fence'::regnamespace AND a.arguments NOT IN (
      SELECT pg_get_function_arguments(made.oid) FROM pg_proc AS made WHERE (made.proname, made.pronamespace) = (p.proname, p.pronamespace))
  LOOP
    EXECUTE format('CREATE FUNCTION fence.%I(%s) RETURNS %s %s LANGUAGE sql BEGIN ATOMIC SELECT %s fence.%1$I(%6$s); END',
      one.proname, one.arguments, one.result, CASE one.provolatile WHEN 'i' THEN 'IMMUTABLE PARALLEL SAFE' WHEN 's' THEN 'STABLE' END,
      CASE WHEN one.proretset THEN '* FROM' END, one.call);
    EXECUTE format('COMMENT ON FUNCTION fence.%I(%s) IS %L', one.proname,
      regexp_replace(one.arguments, ' DEFAULT [^,]*', '', 'g'), format('As %s', one.base));
  END LOOP;
  PERFORM set_config('quote_all_identifiers', quoting, true);
END
$$;
-- Takes from each object that is newer than note-objects.sql what PUBLIC and ALTER DEFAULT PRIVILEGES
-- gave it, and grants it to the readers and writers that traits.sql names.
DO $$
DECLARE
  earlier jsonb := current_setting('fence_script.earlier');
  one record;
  initial aclitem[];
BEGIN
  FOR one IN
    SELECT * FROM (
      SELECT tableoid, oid, pronamespace, format('FUNCTION %s', oid::regprocedure), proacl, proowner FROM pg_proc
      UNION ALL SELECT tableoid, oid, relnamespace, format('TABLE %s', oid::regclass), relacl, relowner FROM pg_class
      WHERE relkind IN ('r', 'p', 'v', 'f', 'S')
      UNION ALL SELECT tableoid, oid, oid, format('SCHEMA %I', nspname), nspacl, nspowner FROM pg_namespace
    ) AS o(class, id, schema, object, acl, owner)
    WHERE o.schema IN ('fence'::regnamespace, 'fence_internal'::regnamespace) AND earlier->format('%s/%s', o.class, o.id) IS NULL
  LOOP
    EXECUTE concat_ws(', ', format('REVOKE ALL ON %s FROM PUBLIC', one.object),
      (SELECT string_agg(a.grantee::regrole::text, ', ') FROM aclexplode(one.acl) AS a WHERE a.grantee NOT IN (0, one.owner)));
    initial := (SELECT initprivs FROM pg_init_privs WHERE (classoid, objoid, objsubid) = (one.class, one.id, 0));
    EXECUTE coalesce((SELECT string_agg(DISTINCT format('GRANT %s ON %s TO %s', p.privilege, p.object, a.role), ';')
      FROM (SELECT may_write, array_agg(role) AS roles FROM fence_internal.access WHERE role IN (SELECT oid FROM pg_roles) GROUP BY 1) AS g,
        fence_internal.privileges(g.may_write) AS p, unnest(g.roles) AS a(role) WHERE p.object = one.object), '');
    -- A GRANT in an extension's script counts as the extension's own, and pg_dump would leave it out.
    IF initial IS NOT NULL THEN
      UPDATE pg_init_privs SET initprivs = initial WHERE (classoid, objoid, objsubid) = (one.class, one.id, 0);
    END IF;
  END LOOP;
END $$;
-- Citus runs this script on the workers only after it has ended here, so the new functions are distributed
-- by a cursor, which the commit runs. The cursor of the step from 0.1.0 is too old to see them.
DO $$
BEGIN
  IF to_regclass('fence_internal.distributed') IS NULL OR to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
    RETURN;
  END IF;
  IF citus_is_coordinator() THEN
    EXECUTE $query$DECLARE fence_update_0_3_0 CURSOR WITH HOLD FOR
      SELECT create_distributed_function(one, 'key', colocate_with => 'fence_internal.record')::text
      FROM fence_internal.key_functions() AS one$query$;
  END IF;
END
$$;
