-- Replaces the SQL edition of Fence, up to version @VERSION, with the extension, and keeps its data. A superuser runs
--
--   psql -v ON_ERROR_STOP=1 -f "$(pg_config --sharedir)/extension/fence-from-sql-edition.sql"
--
-- It is one statement, so it changes nothing unless it completes. See docs/operations/upgrade.md.
DO $fence$
DECLARE
  callers_path pg_catalog.text := pg_catalog.current_setting('search_path');
  callers_role pg_catalog.text := pg_catalog.current_setting('role');
  callers_timeout pg_catalog.text := pg_catalog.current_setting('lock_timeout');
  callers_messages pg_catalog.text := pg_catalog.current_setting('client_min_messages');
  callers_quoting pg_catalog.text := pg_catalog.current_setting('quote_all_identifiers');
  installer pg_catalog.name;
  installed pg_catalog.text;
  here bigint;
  dependents pg_catalog.text;
  deadline pg_catalog.timestamptz;
  holders integer[];
  newest bigint;
  protections pg_catalog.jsonb;
  statement pg_catalog.text;
  one pg_catalog.record;
BEGIN
  PERFORM pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
  IF NOT current_setting('is_superuser')::boolean THEN
    RAISE 'permission denied to replace the SQL edition of Fence with the extension'
      USING ERRCODE = '42501', HINT = 'connect as a superuser';
  ELSIF current_setting('transaction_isolation') <> 'read committed' THEN
    -- The snapshot would be older than the locks, and miss the last commits.
    RAISE 'configuration: cannot replace the SQL edition at isolation level %', upper(current_setting('transaction_isolation'))
      USING ERRCODE = 'ZF012', HINT = 'run SET default_transaction_isolation = ''read committed'' first';
  END IF;
  PERFORM pg_advisory_xact_lock(hashtextextended('fence install', 0));
  IF EXISTS (SELECT FROM pg_extension WHERE extname = 'fence') THEN
    RAISE NOTICE 'this database already has the extension fence';
    PERFORM set_config('search_path', callers_path, true);
    RETURN;
  END IF;
  SELECT pg_get_userbyid(c.relowner) INTO installer FROM pg_class AS c WHERE c.oid = to_regclass('fence_internal.assertion');
  IF NOT FOUND THEN
    RAISE 'configuration: database "%" does not have the SQL edition of Fence', current_database()
      USING ERRCODE = 'ZF012', HINT = 'connect to the database that has it, or run CREATE EXTENSION fence';
  END IF;

  PERFORM set_config('quote_all_identifiers', 'off', true);  -- fence_protect stores the names of tables
  -- As the installer, because the site consists of what the server tells that role.
  PERFORM set_config('role', installer, true);
  installed := fence.fence_version();
  IF installed <> '@VERSION' THEN
\ir ../../sql/portable/upgrade.sql
  END IF;
  PERFORM fence_internal.check_home(NULL);
  here := fence_internal.site();
  PERFORM set_config('role', callers_role, true);

  -- Other sessions see none of this before the commit, and go on writing.
  ALTER SCHEMA fence RENAME TO fence_replaced;
  ALTER SCHEMA fence_internal RENAME TO fence_internal_replaced;
  CREATE EXTENSION fence VERSION '@VERSION';

  -- What DROP SCHEMA would take along although it is not Fence's.
  WITH RECURSIVE named(class, id, schema, name, kind) AS (
    SELECT tableoid, oid, pronamespace, proname, 'function' FROM pg_proc
    UNION ALL SELECT tableoid, oid, relnamespace, relname, CASE WHEN relkind IN ('v', 'f') THEN 'view' END FROM pg_class
    UNION ALL SELECT tableoid, oid, typnamespace, typname, NULL FROM pg_type
  ), own(class, id) AS (
    SELECT class, id FROM named
    WHERE schema = 'fence_replaced'::regnamespace
        AND (name IN ('fence_config', 'fence_pin_search_path')
          OR (kind, name) IN (SELECT kind, name FROM named WHERE schema = 'fence'::regnamespace))
      OR schema = 'fence_internal_replaced'::regnamespace AND (kind IS NOT NULL OR name = ANY ('{record, entry, value,
        lease, handover, campaign, assertion, namespace, setting, protected, warned, override, access, lineage,
        history, released, timeline, term_began, wait_began, upgraded_branch, future_time, future_time_seen, claimant, invoker,
        eviction, outcome, wal_marker, request, standing, turn, queue_place}'))
    UNION SELECT g.tableoid, g.oid FROM pg_trigger AS g JOIN pg_proc AS p ON p.oid = g.tgfoid
    WHERE p.pronamespace = 'fence_internal_replaced'::regnamespace
    UNION SELECT tableoid, oid FROM pg_namespace WHERE nspname IN ('fence_replaced', 'fence_internal_replaced')
    UNION SELECT d.classid, d.objid FROM own JOIN pg_depend AS d ON (d.refclassid, d.refobjid) = (own.class, own.id)
    WHERE d.deptype = 'i' OR d.deptype = 'a' AND d.classid = ANY ('{pg_class, pg_constraint, pg_attrdef, pg_default_acl}'::regclass[])
  )
  SELECT string_agg(DISTINCT regexp_replace(pg_describe_object(d.classid, d.objid, d.objsubid),
    '^rule _RETURN on |(?<=fence|fence_internal)_replaced', '', 'g'), E'\n') INTO dependents
  FROM pg_depend AS d WHERE (d.refclassid, d.refobjid) IN (TABLE own) AND (d.classid, d.objid) NOT IN (TABLE own);
  IF dependents IS NOT NULL THEN
    RAISE 'configuration: cannot replace the SQL edition because other objects depend on it or are in its schemas'
      USING ERRCODE = 'ZF012', DETAIL = dependents,
        HINT = 'move them to another schema, or drop them, run this script and create them again in one transaction';
  END IF;

  -- These locks wait for every transaction that has used Fence. Writers take them in any order, so the
  -- wait is made in short attempts. In between, the calls that wait for this script or for a lease
  -- are cancelled, since they keep their locks and could not finish with the old functions.
  deadline := clock_timestamp() + (SELECT value FROM fence_internal_replaced.setting_value WHERE name = 'commit_wait') * interval '1 ms';
  PERFORM set_config('lock_timeout', '250', true);
  FOR one IN
    SELECT c.oid::regclass AS relation, c.relkind FROM pg_class AS c
    WHERE c.relkind IN ('r', 'p', 'v') AND (c.relnamespace IN ('fence_replaced'::regnamespace, 'fence_internal_replaced'::regnamespace)
      OR c.oid IN (SELECT tgrelid FROM pg_trigger WHERE tgfoid = 'fence_internal_replaced.refuse_write'::regproc))
    ORDER BY c.relnamespace <> 'fence_replaced'::regnamespace, c.relkind = 'v', c.oid
  LOOP
    LOOP
      BEGIN
        -- LOCK on a view would also lock the system catalogs that it reads.
        EXECUTE format(CASE one.relkind WHEN 'v' THEN 'ALTER VIEW %s RESET (check_option)' ELSE 'LOCK %s' END, one.relation);
        EXIT;
      EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
        holders := ARRAY(SELECT DISTINCT l.pid FROM pg_locks AS l JOIN pg_database AS d ON d.oid = l.database
          WHERE l.relation = one.relation AND l.granted AND d.datname = current_database() AND l.pid IS DISTINCT FROM pg_backend_pid());
      END;
      IF clock_timestamp() > deadline THEN
        RAISE 'could not lock % within commit_wait', replace(one.relation::text, '_replaced.', '.')
          USING ERRCODE = '55P03', DETAIL = format('It is held by process %s.', array_to_string(holders, ', ', 'none (a prepared transaction)')),
            HINT = 'end those transactions, and run this script again';
      END IF;
      PERFORM pg_stat_clear_snapshot();
      PERFORM pg_cancel_backend(a.pid) FROM pg_stat_activity AS a
      WHERE pg_backend_pid() = ANY (pg_blocking_pids(a.pid)) AND a.wait_event <> 'advisory'
        OR a.pid = ANY (holders) AND (a.backend_type = 'autovacuum worker'
          OR a.wait_event = 'PgSleep' AND a.pid IN (SELECT pid FROM fence_internal_replaced.lock WHERE is_ticket));
    END LOOP;
  END LOOP;
  PERFORM set_config('lock_timeout', callers_timeout, true);

  -- After a promotion or adoption the extension begins in a later generation. That outdates the claims
  -- which are stored with generation 1, and makes it mint epochs above the beginning of the term.
  newest := greatest((SELECT max(generation) FROM fence_internal_replaced.lineage), CASE WHEN pg_sequence_last_value('fence_internal_replaced.term_began') > 0
    OR EXISTS (SELECT FROM fence_internal_replaced.record WHERE site <> here) THEN 2 ELSE 1 END);
  IF newest > 1 THEN
    INSERT INTO fence_internal.lineage
    SELECT newest, install, system_identifier, database, timeline, NULL, entry_partitions FROM fence_internal.lineage;
    ALTER TABLE fence_internal.term DISABLE TRIGGER guard_rows;
    UPDATE fence_internal.term SET generation = newest, cause = 3,
      began_us = coalesce(pg_sequence_last_value('fence_internal_replaced.term_began'), began_us),
      accepted = (coalesce(pg_sequence_last_value('fence_internal_replaced.wait_began'), 0) = 0)::integer;
    ALTER TABLE fence_internal.term ENABLE ALWAYS TRIGGER guard_rows;
  END IF;

  -- Leases come first, because their owners cannot renew during the copy. No clock has run -1, so the
  -- extension counts what is left of each from its own start, and lists a fleet's members once they renew.
  INSERT INTO fence_internal.lease
  SELECT namespace, key, epoch, record.writer, -1, 0, greatest(remaining_ms, 100)
  FROM fence_internal_replaced.record JOIN fence_internal_replaced.lease AS l USING (namespace, key, epoch),
    fence_internal_replaced.ms_left(l, pg_sequence_last_value('fence_internal_replaced.term_began')) AS remaining_ms
  WHERE record.writer IS NOT NULL AND record.deleted_at IS NULL AND remaining_ms > 0;
  INSERT INTO fence_internal.history TABLE fence_internal_replaced.history;
  -- A release that waits for its successor is row 0, which an empty label in the handover marks.
  WITH kept AS (
    INSERT INTO fence_internal.history
    SELECT namespace, key, 0, at, cause, epoch, label, since, held_ms, lease_ms, silent_ms,
      NULL, NULL, NULL, 0
    FROM fence_internal_replaced.kept_history ON CONFLICT DO NOTHING RETURNING namespace, key)
  INSERT INTO fence_internal.handover
  SELECT namespace, key, h.epoch, h.at, h.released,
    CASE WHEN kept.key IS NOT NULL THEN '' WHEN NOT h.released THEN h.label END
  FROM fence_internal_replaced.handover AS h LEFT JOIN kept USING (namespace, key);
  INSERT INTO fence_internal.record(namespace, key, hash, epoch, writer, deleted_at, tail_at_claim, trimmed, born, timeline, lineage)
  SELECT l.namespace, l.key, fence_internal.record_hash(l.namespace, l.key), l.epoch, coalesce(l.writer, decode(repeat('00', 16), 'hex')),
    l.deleted_at, l.tail, l.trimmed, -1, t.timeline, CASE l.site WHEN here THEN newest ELSE 1 END
  FROM fence_internal_replaced.record AS l, fence_internal.term AS t;
  -- Only what the views show, without the rows that a trim or delete had to leave behind.
  INSERT INTO fence_internal.entry(namespace, key, idx, epoch, payload)
  SELECT namespace, key, e.idx, e.epoch, e.payload FROM fence_internal_replaced.entry AS e JOIN fence_internal_replaced.record AS r USING (namespace, key)
  WHERE e.epoch > r.buried AND e.idx > r.trimmed;
  INSERT INTO fence_internal.value SELECT namespace, key, name, epoch, value FROM fence_replaced.fenced_values;
  INSERT INTO fence_internal.namespace SELECT namespace, 'required', false, NULL, floor FROM fence_internal_replaced.namespace;
  FOR one IN SELECT name, value FROM fence_internal_replaced.setting LOOP
    EXECUTE format('ALTER DATABASE %I SET fence.%I = %s', current_database(), one.name, one.value);
  END LOOP;

  PERFORM fence_internal.grant_access(r.rolname, a.namespace, a.may_write)
  FROM fence_internal_replaced.access AS a JOIN pg_roles AS r ON r.oid = a.role;
  -- The installer must not own the extension, whose event triggers run in a superuser's sessions.
  IF NOT (SELECT rolsuper FROM pg_roles WHERE rolname = installer) THEN
    PERFORM fence.fence_grant_writer(installer);
    EXECUTE format('GRANT EXECUTE ON FUNCTION fence.fence_protect, fence.fence_unprotect, fence.fence_purge, fence.fence_install,'
      ' fence.fence_protect_columns, fence.fence_protect_mode, fence.fence_override, fence.fence_test_reset, fence.fence_sweep,'
      ' fence.fence_adopt, fence.fence_declare_restore, fence.fence_lineage_accept, fence.fence_doctor TO %I', installer);
    RAISE NOTICE 'role % may still write in all namespaces, but only a superuser can now grant that to others', quote_ident(installer);
  END IF;
  -- What plain GRANT and REVOKE have changed, matched by name, and a REVOKE by signature if both editions
  -- have it. PUBLIC gets nothing, because a restore without privileges leaves every function open to it.
  FOR statement IN
    WITH object(schema, kind, name, identity, owner, acl) AS (
      SELECT pronamespace, 'FUNCTION', proname, oid::regprocedure::text, proowner, proacl FROM pg_proc
      WHERE pronamespace IN ('fence'::regnamespace, 'fence_replaced'::regnamespace)
      UNION ALL SELECT relnamespace, 'TABLE', relname, oid::regclass::text, relowner, relacl FROM pg_class
      UNION ALL SELECT oid, 'SCHEMA', '', nspname::text, nspowner, nspacl FROM pg_namespace
    )
    SELECT DISTINCT format('GRANT %s ON %s %s TO %s %s', a.privilege_type, later.kind, later.identity, a.grantee::regrole,
      CASE WHEN a.is_grantable THEN 'WITH GRANT OPTION' END)
    FROM object AS earlier JOIN object AS later USING (kind, name), aclexplode(earlier.acl) AS a
    WHERE (earlier.schema, later.schema) = ('fence_replaced'::regnamespace, 'fence'::regnamespace)
      AND a.grantee NOT IN (0, earlier.owner) AND a.privilege_type IN ('USAGE', 'EXECUTE', 'SELECT', 'INSERT')
    UNION ALL
    SELECT format('REVOKE ALL ON FUNCTION %s FROM %s', later.identity, a.grantee::regrole) FROM object AS later, aclexplode(later.acl) AS a
    WHERE later.schema = 'fence'::regnamespace AND later.kind = 'FUNCTION' AND a.grantee <> 0 AND NOT coalesce(
      has_function_privilege(a.grantee, to_regprocedure('fence_replaced' || substr(later.identity, 6)), 'EXECUTE'),
      (SELECT bool_or(has_function_privilege(a.grantee, p.oid, 'EXECUTE'))
        FROM pg_proc AS p WHERE p.pronamespace = 'fence_replaced'::regnamespace AND p.proname = later.name))
    UNION ALL
    SELECT format('REVOKE %s ON %s FROM %s', a.privilege_type, later.identity, a.grantee::regrole) FROM object AS later, aclexplode(later.acl) AS a
    WHERE later.schema = 'fence'::regnamespace AND later.kind = 'TABLE' AND a.grantee NOT IN (0, later.owner)
      AND NOT has_table_privilege(a.grantee, to_regclass(format('fence_replaced.%I', later.name)), a.privilege_type)
  LOOP
    EXECUTE statement;
  END LOOP;

  -- A schema-only copy may have tables that are not yet on the list.
  protections := (SELECT jsonb_agg(p) FROM (
    SELECT relation, coalesce(d.namespace, l.namespace) AS namespace, coalesce(d.key_columns, l.key_columns) AS key_columns,
      coalesce(d.key, l.key) AS key, coalesce(d.subscriber, l.subscriber) AS subscriber,
      CASE WHEN l.mode IS NULL THEN d.columns ELSE l.columns END AS columns, coalesce(l.inserts, d.inserts) AS inserts, l.mode,
      (SELECT max(w.at) FROM fence_internal_replaced.warned AS w WHERE w.relation = l.relation) AS warned_at
    FROM fence_internal_replaced.declared AS d FULL JOIN fence_internal_replaced.protected AS l USING (relation)
    WHERE relation IN (SELECT oid FROM pg_class)) AS p);
  PERFORM set_config('client_min_messages', 'warning', true);
  DROP SCHEMA fence_replaced, fence_internal_replaced CASCADE;
  PERFORM set_config('client_min_messages', callers_messages, true);
  FOR one IN SELECT * FROM jsonb_to_recordset(protections) AS p(relation regclass, namespace text, key_columns jsonb, key text, subscriber text,
    columns jsonb, inserts text, mode text, warned_at timestamptz)
  LOOP
    BEGIN
      PERFORM fence.fence_protect(one.relation, one.namespace, one.key_columns, one.key, subscriber => one.subscriber);
      IF one.columns IS NOT NULL OR one.inserts <> 'owner' OR one.mode = 'warn' OR one.warned_at IS NOT NULL THEN
        INSERT INTO fence_internal.protected_setting SELECT p.relation, p.protected_as, NULL, 'owner', coalesce(one.mode, 'refuse'), one.warned_at
        FROM fence_internal.protected AS p WHERE p.relation = one.relation;
        PERFORM fence.fence_protect_columns(one.relation, one.columns, one.inserts);
      END IF;
    EXCEPTION WHEN SQLSTATE 'ZF012' THEN
      RAISE USING ERRCODE = 'ZF012', MESSAGE = replace(replace(SQLERRM, 'this table', format('table %s', one.relation)),
          'these columns', format('the columns of table %s', one.relation)),
        HINT = 'change the table or call fence_unprotect for it, and run this script again';
    END;
  END LOOP;
  -- A call that waits for a dropped table would go on with the extension's, and get a misleading error.
  PERFORM pg_cancel_backend(l.pid) FROM pg_locks AS l
  WHERE NOT l.granted AND l.relation NOT IN (SELECT oid FROM pg_class) AND pg_backend_pid() = ANY (pg_blocking_pids(l.pid));
  PERFORM set_config('quote_all_identifiers', callers_quoting, true), set_config('search_path', callers_path, true);
END
$fence$;
