-- For the installer, and for the roles to which it grants EXECUTE.

CREATE FUNCTION fence.fence_version() RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE sql AS $$SELECT '@VERSION'$$;
COMMENT ON FUNCTION fence.fence_version() IS 'Returns the version of the installed script.';

CREATE FUNCTION fence.fence_capabilities() RETURNS jsonb STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  away boolean := EXISTS (SELECT FROM fence_internal.not_adopted);
BEGIN
  RETURN jsonb_build_object('engine', 'postgresql', 'engine_version', current_setting('server_version'), 'edition', 'sql',
    'fence_version', fence.fence_version(), 'format', '1', 'policy', 'local',
    'fencing', NOT away, 'reason', CASE WHEN away THEN substring((@foreign_database)[2] FROM ': (.*)') END,
    'journal_mode', NULL, 'grant_flushes', NULL, 'authorizer', NULL, 'defensive', NULL,
    'lacks', '{shards, delegations, modes, publish, reset, quorum, verify, refusal_log, ddl_guard, citus, rollback_only}'::text[]
      || CASE WHEN fence_internal.system_identifier() = 0 THEN '{cluster_detection}'::text[] END
      || CASE WHEN pg_sequence_last_value('fence_internal.timeline') = 0 THEN '{failover_detection}'::text[] END);
END $$;

-- Completes a schema-only copy.
CREATE FUNCTION fence.fence_install() RETURNS integer SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO fence_internal.protected SELECT * FROM fence_internal.declared ON CONFLICT DO NOTHING;
  INSERT INTO fence_internal.lineage SELECT 1, fence_internal.current_home()
    WHERE NOT EXISTS (TABLE fence_internal.lineage) ON CONFLICT DO NOTHING;
  IF pg_sequence_last_value('fence_internal.timeline') IS NULL THEN
    PERFORM setval('fence_internal.timeline', fence_internal.current_timeline());
  END IF;
  RETURN fence.fence_capabilities()->>'format';
END $$;

CREATE FUNCTION fence.fence_config(name text, value bigint DEFAULT NULL) RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  rule fence_internal.config;
BEGIN
  SELECT * INTO rule FROM fence_internal.config AS c WHERE c.name = fence_config.name;
  PERFORM fence_internal.require(FOUND, @setting_unknown);
  IF value NOT BETWEEN rule.lowest AND rule.highest THEN
    PERFORM fence_internal.refuse(@setting_out_of_range,
      facts => jsonb_build_object('f', format('%s must be an integer from %s to %s', name, rule.lowest, rule.highest)));
  ELSIF value IS NOT NULL THEN
    INSERT INTO fence_internal.setting VALUES (name, value) ON CONFLICT ON CONSTRAINT setting_pkey DO UPDATE SET value = excluded.value;
  END IF;
  RETURN coalesce(value, rule.value);
END $$;
COMMENT ON FUNCTION fence.fence_config(text, bigint) IS
'Returns evict_after, commit_wait or failover_wait in milliseconds, after storing value if it is given. Raises ZF010 for another name or a value out of range.';

CREATE FUNCTION fence.fence_purge(namespace text, older_than_ms bigint) RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  ns text COLLATE "C" := fence_internal.checked(namespace, @longest_name, @bad_namespace);
  latest timestamptz := clock_timestamp() - least(greatest(older_than_ms, 0), 1e14) * interval '1 ms';
  me fence_internal.claimant;
  highest bigint;
  purged bigint := 0;
BEGIN
  PERFORM fence_internal.require(older_than_ms >= 0, @bad_age, ns), fence_internal.check_home(ns);
  FOR me IN SELECT r.namespace, r.key, r.epoch, r.writer FROM fence_internal.record AS r
    WHERE r.namespace = ns AND r.deleted_at <= latest LIMIT @most_purged LOOP
    CONTINUE WHEN NOT pg_try_advisory_xact_lock(fence_internal.key_lock(me.ns, me.key));
    DELETE FROM fence_internal.record AS r WHERE (r.namespace, r.key, r.epoch) = (me.ns, me.key, me.epoch);
    CONTINUE WHEN NOT FOUND;
    PERFORM fence_internal.erase(me);
    highest := greatest(highest, me.epoch);
    purged := purged + 1;
  END LOOP;
  INSERT INTO fence_internal.namespace AS n SELECT ns, highest WHERE purged > 0
  ON CONFLICT ON CONSTRAINT namespace_pkey DO UPDATE SET floor = greatest(n.floor, excluded.floor);
  RETURN purged;
END $$;

CREATE FUNCTION fence.fence_doctor() RETURNS TABLE(severity text, object text, problem text,
  repair text) STABLE SECURITY DEFINER LANGUAGE sql AS $$
  WITH protected AS (
    SELECT p.relation, format('SELECT fence.fence_protect(%L, %L, %L, %L)', p.relation, p.namespace,
      to_jsonb(p.key_columns), p.key) AS repair
    FROM fence_internal.protection AS p
  ), expected(relation, name, function, repair) AS (
    SELECT c.oid, t.name, 'fence_internal.refuse_write'::regproc, p.repair FROM protected AS p, fence_internal.tree(p.relation) AS c,
      unnest('{fence_insert, fence_update, fence_delete, fence_truncate}'::text[]) AS t(name)
    UNION ALL SELECT t.relation::regclass, t.name, ('fence_internal.' || t.name)::regproc, format('DROP TRIGGER IF EXISTS %2$s ON %1$s;'
      ' CREATE CONSTRAINT TRIGGER %2$s AFTER %3$s ON %1$s DEFERRABLE INITIALLY DEFERRED FOR EACH ROW %4$s EXECUTE FUNCTION fence_internal.%2$s();'
      ' ALTER TABLE %1$s ENABLE ALWAYS TRIGGER %2$s', t.relation, t.name, t.events, t.condition)
    FROM (VALUES ('fence_internal.assertion', 'check_at_commit', 'INSERT OR UPDATE', ''),
      ('fence_internal.entry', 'check_entry', 'INSERT', 'WHEN (NEW.xact_start = now())')) AS t(relation, name, events, condition)
  ), writer AS (SELECT * FROM pg_roles AS r WHERE r.oid IN (SELECT a.role FROM fence_internal.access AS a WHERE a.may_write))
  SELECT 'error', 'table ' || e.relation::regclass, format('trigger %s is %s', e.name,
    CASE WHEN g.oid IS NULL THEN 'missing' WHEN g.tgenabled = 'D' THEN 'disabled' ELSE 'not ENABLE ALWAYS' END), e.repair
  FROM expected AS e LEFT JOIN pg_trigger AS g ON (g.tgrelid, g.tgname, g.tgfoid) = (e.relation, e.name, e.function)
  WHERE g.tgenabled IS DISTINCT FROM 'A'
  UNION ALL SELECT 'error', 'table ' || p.relation, 'protection is incomplete because ' || fence_internal.table_fault(p.relation), '-- undo that change'
  FROM protected AS p WHERE fence_internal.table_fault(p.relation) IS NOT NULL
  UNION ALL SELECT DISTINCT 'warning', 'table ' || p.relation, 'a role with the TRIGGER privilege can replace fence_truncate', p.repair
  FROM protected AS p, fence_internal.tree(p.relation) AS c, aclexplode(c.relacl) AS a
    WHERE a.privilege_type = 'TRIGGER' AND a.grantee <> c.relowner
  UNION ALL SELECT 'warning', 'table ' || p.relation, 'protected table was dropped',
    format('SELECT fence.fence_unprotect(%s)', p.relation::oid)
  FROM protected AS p WHERE NOT EXISTS (SELECT FROM pg_class AS c WHERE c.oid = p.relation)
  UNION ALL SELECT DISTINCT 'warning', 'role ' || a.role, 'role was dropped, and after a restore its grants could go to another role',
    format('DELETE FROM fence_internal.access WHERE role = %s::oid', a.role::oid) FROM fence_internal.access AS a
      WHERE a.role NOT IN (SELECT oid FROM pg_roles)
  UNION ALL SELECT 'error', 'database', 'database was restored, copied or upgraded and has not been adopted', 'SELECT fence.fence_adopt()'
  FROM fence_internal.not_adopted
  UNION ALL SELECT 'error', 'database', 'database is a schema-only copy that has not been completed', 'SELECT fence.fence_install()'
  WHERE NOT EXISTS (TABLE fence_internal.lineage)
  UNION ALL SELECT 'error', 'schema fence', 'privileges were not restored', 'SELECT fence_internal.set_privileges()'
  WHERE NOT has_schema_privilege('public', 'fence_internal', 'USAGE')
  UNION ALL SELECT 'warning', format('role %I', w.rolname), 'writer can change Fence''s tables directly, and so bypass the check',
    '-- give the application a role that is not a member of the installer or of pg_write_all_data'
  FROM writer AS w WHERE has_table_privilege(w.oid, 'fence_internal.assertion', 'INSERT, UPDATE, DELETE')
  UNION ALL SELECT 'warning', format('role %I', w.rolname), 'Fence cannot evict paused sessions of this writer',
    format('GRANT %I TO %I', w.rolname, current_user)
  FROM writer AS w WHERE NOT pg_has_role(w.oid, 'USAGE')
    AND NOT (pg_has_role('pg_signal_backend', 'USAGE') AND pg_has_role('pg_read_all_stats', 'USAGE'))
  UNION ALL SELECT 'warning', 'server', u.problem, '-- after such an event, claim every key above the highest epoch that it ever had'
  FROM (VALUES ('cluster_detection', 'pg_control_system() is refused, so a restore into another cluster may go unnoticed'),
    ('failover_detection', 'the WAL timeline cannot be read, so a failover or point-in-time recovery goes unnoticed')) AS u(name, problem)
  WHERE fence.fence_capabilities()->'lacks' @> to_jsonb(u.name)
$$;

-- For fence_grant_writer and its relatives. The lock makes them take turns.
CREATE FUNCTION fence_internal.begin_access(role name, namespace text) RETURNS regrole LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require(role IS NOT NULL, @no_role), CASE WHEN namespace IS NOT NULL
    THEN fence_internal.checked(namespace, @longest_name, @bad_namespace) END;
  LOCK fence_internal.access IN SHARE ROW EXCLUSIVE MODE;
  RETURN quote_ident(role)::regrole;
END $$;
