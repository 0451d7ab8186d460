\echo Use "ALTER EXTENSION fence UPDATE TO '0.6.0'" to load this file. \quit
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
    UNION ALL SELECT tableoid, oid, ctid, typnamespace FROM pg_type WHERE typtype = 'd'
    UNION ALL SELECT tableoid, oid, ctid, oid FROM pg_namespace) AS o(tableoid, oid, ctid, schema)
  WHERE o.schema IN (to_regnamespace('fence'), to_regnamespace('fence_internal'));
END $$;
CREATE OR REPLACE VIEW fence.fence_candidates AS
SELECT namespace, key, "position", label, since, epoch FROM (
  SELECT *, false AS waits FROM fence_internal.lease_owners
  UNION ALL
  SELECT *, true FROM (
    SELECT namespace, key, row_number() OVER (PARTITION BY namespace, key ORDER BY since), label, since, epoch
    FROM fence_internal.lease_waiters) AS waiter) AS candidate
WHERE NOT waits OR "position" > 0;
CREATE FUNCTION fence.fence_sweep(namespace text, older_than_ms bigint, after text, jobs boolean DEFAULT false)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_sweep';
COMMENT ON FUNCTION fence.fence_sweep(text, bigint, text, boolean) IS
'Examines the 250 keys that follow after (NULL at first), removes those that hold no data and have been free for older_than_ms, and raises the namespace''s floor to their epochs. With jobs, it also removes the keys of jobs that have no interval. Returns {"removed", "next"}; commit, and pass next as after until it is null.';
CREATE OR REPLACE VIEW fence_internal.shared_weakness(kind, severity, problem) AS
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
  ('trigger_differs', 'error',
    'has triggers that disagree with its registration, so a change of its protection is'
    ' incomplete: %s'),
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
  ('keys_idle', 'info', 'has about %s keys that hold no data and were not taken for a week'),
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
  ('public_lacks', 'error',
    'lacks its privileges on %s, so calls, views or statements on protected tables can fail'),
  ('not_adopted', 'error', 'database was restored, copied or upgraded and has not been adopted'),
  ('subscriber', 'error', 'database is a subscriber and has not been adopted');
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
  ('policy_local', 'info', 'is local although there are standbys (%s), so a failover can lose acknowledged changes of ownership, and new leases then wait for fence.failover_wait (the repair needs a synchronous standby)'),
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
CREATE FUNCTION fence_internal.idle_key_faults()
RETURNS TABLE(kind text, object text, detail text, repair text)
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  samples pg_catalog.numeric := pg_relation_size('fence_internal.record') / (256 * 8192.0);
BEGIN
  IF samples < 4 THEN  -- too small for so many keys
    RETURN;
  END IF;
  -- Each LIMIT keeps the planner from reading a whole table for a join.
  RETURN QUERY
  SELECT 'keys_idle', format('namespace %s', n.namespace) COLLATE "default",
    round(n.idle * samples, -4)::text,
    CASE WHEN n.claimed
      THEN '-- none: keys of this namespace are claimed at chosen epochs, which a higher floor'
        ' could refuse'
      ELSE '-- remove them with "fence sweep", unless the application chooses epochs in this'
        ' namespace: the raised floor refuses low ones' END
  FROM (SELECT r.namespace, bool_or(r.epoch >= 0 AND h.at IS NULL) AS claimed,
      count(*) FILTER (WHERE h.at < now() - interval '7 days' AND r.trimmed < 0
        AND (SELECT true FROM fence_internal.entry AS e
          WHERE (e.namespace, e.key) = (r.namespace, r.key) LIMIT 1) IS NULL
        AND (SELECT true FROM fence_internal.value AS v
          WHERE (v.namespace, v.key) = (r.namespace, r.key) AND v.value IS NOT NULL
            AND v.name <> ALL (
              '{fence.tick, fence.attempted, fence.finished, fence.skipped, fence.step}')
          LIMIT 1) IS NULL) AS idle
    FROM fence_internal.record AS r TABLESAMPLE SYSTEM (100 / samples) REPEATABLE (0)
    LEFT JOIN LATERAL (SELECT one.at FROM fence_internal.handover AS one
      WHERE (one.namespace, one.key, one.epoch) = (r.namespace, r.key, r.epoch) LIMIT 1) AS h
      ON true
    GROUP BY r.namespace) AS n
  -- Below 100,000 by the sample's error. A few rows of a huge table prove nothing.
  WHERE n.idle * samples >= 85000 AND n.idle >= 10;
END $$;
COMMENT ON FUNCTION fence_internal.idle_key_faults() IS
'Returns fence_doctor findings about namespaces with many old keys that hold no data';
CREATE FUNCTION fence_internal.keyless_tables() RETURNS SETOF regclass STABLE LANGUAGE sql
SET search_path = pg_catalog, pg_temp AS $$
  SELECT c.oid::regclass FROM pg_class AS c
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relname IN ('access', 'warned')
    AND NOT EXISTS (SELECT FROM pg_index AS i WHERE i.indrelid = c.oid AND i.indisprimary)
  ORDER BY c.relname
$$;
COMMENT ON FUNCTION fence_internal.keyless_tables() IS
'Returns the tables to which add_primary_keys would add a primary key';
CREATE FUNCTION fence_internal.add_primary_keys(wait boolean DEFAULT true)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '400ms' AS $$
DECLARE
  one pg_catalog.regclass;
  -- The SQL edition's trigger would take the DELETE below for a revocation.
  switch_trigger pg_catalog.text := (
    SELECT 'ALTER TABLE fence_internal.access %s TRIGGER forget_grantee' FROM pg_trigger AS g
    WHERE (g.tgrelid, g.tgname) = ('fence_internal.access'::regclass, 'forget_grantee'));
BEGIN
  FOR one IN SELECT fence_internal.keyless_tables() LOOP
    EXECUTE format('LOCK %s IN ACCESS EXCLUSIVE MODE %s', one,
      CASE WHEN NOT wait THEN 'NOWAIT' END);
  END LOOP;
  FOR one IN SELECT fence_internal.keyless_tables() LOOP
    IF one = 'fence_internal.access'::regclass THEN
      -- ADD COLUMN with this default would rewrite the table, which older snapshots then see
      -- empty. The rows are inserted again, not updated, so that a subscriber gets the same ids.
      EXECUTE concat_ws(';', format(switch_trigger, 'DISABLE'),
        'ALTER TABLE fence_internal.access ADD COLUMN id uuid',
        'ALTER TABLE fence_internal.access ALTER COLUMN id SET DEFAULT gen_random_uuid()',
        'WITH gone AS (DELETE FROM fence_internal.access WHERE true RETURNING *)'
        ' INSERT INTO fence_internal.access SELECT role, namespace, may_write FROM gone',
        'ALTER TABLE fence_internal.access ADD PRIMARY KEY (id)',
        format(switch_trigger, 'ENABLE ALWAYS'));
    ELSE
      EXECUTE format('DELETE FROM %s AS w USING %1$s AS same'
          ' WHERE (w.relation, w.at) = (same.relation, same.at) AND w.ctid > same.ctid;'
          ' ALTER TABLE %1$s ADD PRIMARY KEY (relation, at)',
        one);
    END IF;
    EXECUTE format('ALTER TABLE %s REPLICA IDENTITY DEFAULT', one);
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.add_primary_keys(boolean) IS
'Adds the primary keys that an upgrade has left out. Raises 55P03 if a table stays in use';
CREATE OR REPLACE FUNCTION fence_internal.grant_faults()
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
              ' fence.fence_sweep, fence.fence_doctor, fence.fence_verify}')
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
    fence_internal.first_names(g.names),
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
  UNION ALL
  -- A schema's USAGE is the finding above, whose repair grants the rest too.
  SELECT 'public_lacks', 'role PUBLIC', fence_internal.first_names(array_agg(DISTINCT m.name)),
    string_agg(format('GRANT %s ON %s TO PUBLIC', m.privilege, m.object), '; '
      ORDER BY m.object COLLATE "C")
  FROM (SELECT p.privilege, p.object, o.name FROM fence_internal.public_privileges() AS p
    JOIN fence_internal.own_objects() AS o ON p.object = o.kind || ' ' || o.identity
    WHERE starts_with(o.name, 'fence_internal.') GROUP BY p.privilege, p.object, o.name
    HAVING NOT coalesce(bool_or(o.acl @> makeaclitem(0, o.owner, p.privilege, false)), false)) AS m
  WHERE fence_internal.is_extension() OR has_schema_privilege('public', 'fence_internal', 'USAGE')
  HAVING count(*) > 0
$$;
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
      UNION ALL SELECT * FROM fence_internal.idle_key_faults() WHERE NOT EXISTS (SELECT FROM own AS o WHERE o.severity = 'error')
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
      SELECT tableoid, oid, typnamespace, format('DOMAIN %s', oid::regtype), typacl, typowner
      FROM pg_type WHERE typtype = 'd'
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

-- A session keeps the library that it has loaded, and those before 0.6.0 refuse the table access
-- with its new column. Any session that is older than the library's file may have one of them.
DO $$
DECLARE
  installed_at timestamptz := (
    SELECT (pg_stat_file(setting || '/fence.so', true)).change FROM pg_config
    WHERE name = 'PKGLIBDIR');
  loaded_at timestamptz := CASE
    WHEN current_setting('shared_preload_libraries') ~ '[[:<:]]fence[[:>:]]'
      THEN pg_postmaster_start_time()
    ELSE (SELECT min(backend_start) FROM pg_stat_activity WHERE datname = current_database()) END;
BEGIN
IF loaded_at >= installed_at THEN
-- Adds the primary keys that releases before 0.6.0 lack. That blocks Fence's calls until the
-- commit, so it comes last, and is left out in a transaction block if other sessions are connected.
-- It is also left out under logical replication, whose two sides must agree on the keys.
IF (statement_timestamp() = now() AND current_query() !~* E'^\\s*(BEGIN|START)'
    OR NOT EXISTS (SELECT FROM pg_stat_activity AS a
      WHERE a.datname = current_database() AND a.pid <> pg_backend_pid()
        AND a.usesysid IS NOT NULL))
  AND NOT EXISTS (SELECT FROM pg_publication_tables AS p
    WHERE (p.schemaname, p.tablename) = ('fence_internal', 'access'))
  AND NOT EXISTS (
    SELECT FROM pg_subscription_rel AS s WHERE s.srrelid = 'fence_internal.access'::regclass)
THEN
  -- It never joins the queue for a lock, so no call waits behind it and none can deadlock with it.
  FOR attempt IN 1..50 LOOP
    BEGIN
      PERFORM fence_internal.add_primary_keys(wait => false);
      EXIT;
    EXCEPTION
      WHEN lock_not_available THEN
        PERFORM pg_sleep(0.004);
      WHEN integrity_constraint_violation OR serialization_failure THEN  -- the snapshot is too old
        EXIT;
    END;
  END LOOP;
END IF;
END IF;
END $$;
