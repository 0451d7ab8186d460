-- What weakens the protection or keeps Fence from working, each with a repair.

-- A waiter that has got its key keeps its ticket, and is then honoured.
CREATE FUNCTION fence_internal.long_waiters() RETURNS TABLE(pid integer, since timestamptz) LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY SELECT s.pid, date_trunc('second', s.since) FROM fence_internal.sessions() AS s
  WHERE s.since < clock_timestamp() - interval '1 minute' AND s.idle_since IS NULL AND s.pid NOT IN (SELECT fence_internal.honoured())
    AND EXISTS (SELECT FROM fence_internal.lock AS t JOIN fence_internal.lock AS w ON w.pid = t.pid AND (w.id # 1) & 2147483647 = t.queue
      WHERE t.pid = s.pid AND t.is_ticket AND NOT w.is_ticket);
EXCEPTION WHEN insufficient_privilege THEN  -- another finding
  RETURN;
END $$;

CREATE FUNCTION fence.fence_doctor() RETURNS TABLE(severity text, object text, problem text,
  repair text) STABLE SECURITY DEFINER LANGUAGE sql AS $$
  WITH protected AS (
    SELECT p.relation, listed.name, listed.columns, listed.inserts, listed.mode, p.namespace, p.key, p.subscriber, t.arguments,
      format('SELECT fence.fence_protect(%L, %s)', p.relation, t.arguments) AS repair
    FROM fence_internal.protection AS p JOIN fence_internal.protected AS listed USING (relation),
      format('%L, %L, %L, subscriber => %L', p.namespace, to_jsonb(p.key_columns), p.key, p.subscriber) AS t(arguments)
  ), expected(relation, name, function, repair) AS (
    SELECT c.oid, t.name, 'fence_internal.refuse_write'::regproc, p.repair FROM protected AS p, fence_internal.tree(p.relation) AS c,
      unnest('{fence_insert, fence_update, fence_delete, fence_truncate}'::text[]) AS t(name)
    UNION ALL SELECT t.relation::regclass, t.name, ('fence_internal.' || t.name)::regproc, format('DROP TRIGGER IF EXISTS %2$s ON %1$s;'
      ' CREATE CONSTRAINT TRIGGER %2$s AFTER %3$s ON %1$s DEFERRABLE INITIALLY DEFERRED FOR EACH ROW %4$s EXECUTE FUNCTION fence_internal.%2$s();'
      ' ALTER TABLE %1$s ENABLE ALWAYS TRIGGER %2$s', t.relation, t.name, t.events, t.condition)
    FROM (VALUES ('fence_internal.assertion', 'check_at_commit', 'INSERT OR UPDATE', ''),
      ('fence_internal.entry', 'check_entry', 'INSERT', 'WHEN (NEW.xact_start = now())')) AS t(relation, name, events, condition)
  ), writer AS (
    -- With the login roles that are members. The installer may have joined a writer to evict it, and brings its own members.
    SELECT DISTINCT r.oid, r.rolname, r.rolcanlogin FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role
      OR r.rolcanlogin AND NOT r.rolsuper AND pg_has_role(r.oid, a.role, 'MEMBER')
        AND NOT (pg_has_role(r.oid, current_user, 'MEMBER') AND pg_has_role(a.role, 'MEMBER'))
    WHERE a.may_write
  )
  SELECT 'error', 'table ' || e.relation::regclass, format('trigger %s is %s', e.name,
    CASE WHEN g.oid IS NULL THEN 'missing' WHEN g.tgenabled = 'D' THEN 'disabled' ELSE 'not ENABLE ALWAYS' END), e.repair
  FROM expected AS e LEFT JOIN pg_trigger AS g ON (g.tgrelid, g.tgname, g.tgfoid) = (e.relation, e.name, e.function)
  WHERE g.tgenabled IS DISTINCT FROM 'A'
  UNION ALL SELECT 'error', 'table ' || p.relation, 'protection is incomplete because ' || fence_internal.table_fault(p.relation), '-- undo that change'
  FROM protected AS p WHERE fence_internal.table_fault(p.relation) IS NOT NULL
  UNION ALL SELECT 'error', 'table ' || p.relation, format('table has lost the owner''s column %s, so every UPDATE needs an assertion'
      ' (the repair lists all columns; better, correct the list)', c.missing),
    format('SELECT fence.fence_protect_columns(%L, NULL, %L)', p.relation, p.inserts)
  FROM protected AS p JOIN pg_class ON pg_class.oid = p.relation, LATERAL (
    SELECT string_agg(quote_ident(k.name), ', ' ORDER BY k.place) FROM unnest(p.columns) WITH ORDINALITY AS k(name, place)
    WHERE NOT EXISTS (SELECT FROM pg_attribute AS a
      WHERE a.attrelid = p.relation AND a.attname = k.name AND a.attnum > 0 AND a.attgenerated = '')) AS c(missing)
  WHERE c.missing IS NOT NULL
  UNION ALL SELECT 'warning', 'table ' || p.relation, 'table is in mode warn, so writes without an assertion are accepted'
      ' (repair once warned_at in fence_protected_settings stops moving)', format('SELECT fence.fence_protect_mode(%L, ''refuse'')', p.relation)
  FROM protected AS p JOIN pg_class AS c ON c.oid = p.relation WHERE p.mode = 'warn'
  UNION ALL SELECT 'info', 'table ' || p.relation, format('table has one constant key for all rows, which equals the name of its column %I'
      ' (the repair takes each row''s key from that column)', p.key),
    format('SELECT fence.fence_protect(%L, %L, %L, subscriber => %L)', p.relation, p.namespace, jsonb_build_array(p.key), p.subscriber)
  FROM protected AS p JOIN pg_attribute AS a ON a.attrelid = p.relation AND a.attname = p.key AND a.attnum > 0
  UNION ALL SELECT DISTINCT 'warning', 'table ' || p.relation, 'a role with the TRIGGER privilege can replace fence_truncate', p.repair
  FROM protected AS p, fence_internal.tree(p.relation) AS c, aclexplode(c.relacl) AS a
    WHERE a.privilege_type = 'TRIGGER' AND a.grantee <> c.relowner
  UNION ALL SELECT 'error', 'table ' || p.name, 'table has taken the name of a protected table, but is not protected',
    format('SELECT fence.fence_protect(%L, %s)', p.name, p.arguments) || CASE WHEN p.columns IS NOT NULL OR p.inserts <> 'owner'
      THEN format('; SELECT fence.fence_protect_columns(%L, %L, %L)', p.name, to_jsonb(p.columns), p.inserts) ELSE '' END
  FROM protected AS p JOIN pg_class AS c ON c.oid::regclass::text = p.name
  WHERE c.relkind IN ('r', 'p') AND c.oid NOT IN (SELECT relation FROM protected)
  UNION ALL SELECT 'warning', 'table ' || coalesce(p.name, p.relation::text), 'protected table was dropped',
    format('SELECT fence.fence_unprotect(%s)', p.relation::oid)
  FROM protected AS p WHERE NOT EXISTS (SELECT FROM pg_class AS c WHERE c.oid = p.relation)
  UNION ALL SELECT DISTINCT 'warning', 'role ' || a.role, 'role was dropped, and after a restore its grants could go to another role',
    format('DELETE FROM fence_internal.access WHERE role = %s::oid', a.role::oid) FROM fence_internal.access AS a
      WHERE a.role NOT IN (SELECT oid FROM pg_roles)
  UNION ALL SELECT 'error', 'database', 'database was restored, copied or upgraded and has not been adopted', 'SELECT fence.fence_adopt()'
  FROM fence_internal.not_adopted WHERE fence_internal.mirrored_subscription() IS NULL
  UNION ALL SELECT 'error', 'database', 'database is a subscriber and has not been adopted', '-- ' || (@subscriber)[3]
  WHERE fence_internal.mirrored_subscription() IS NOT NULL
  UNION ALL SELECT 'error', 'database', 'database is a schema-only copy that has not been completed', 'SELECT fence.fence_install()'
  WHERE NOT EXISTS (TABLE fence_internal.lineage)
  UNION ALL SELECT 'error', 'schema fence', 'privileges were not restored', 'SELECT fence_internal.set_privileges()'
  WHERE NOT has_schema_privilege('public', 'fence_internal', 'USAGE')
    OR EXISTS (SELECT FROM fence_internal.access AS a WHERE NOT has_schema_privilege(a.role, 'fence', 'USAGE')
      AND a.role IN (SELECT oid FROM pg_roles))
  UNION ALL SELECT 'warning', format('role %I', w.rolname), 'writer can change Fence''s tables directly, and so bypass the check',
    '-- give the application a role that is not a member of the installer or of pg_write_all_data'
  FROM writer AS w WHERE has_table_privilege(w.oid, 'fence_internal.assertion', 'INSERT, UPDATE, DELETE')
  UNION ALL SELECT 'warning', format('role %I', w.rolname), format('writer can disable the triggers of protected table %s, as its owner'
    ' or a member of the owner', p.relation), format('-- give %s to a role that the application does not use', p.relation)
  FROM writer AS w, protected AS p JOIN pg_class AS c ON c.oid = p.relation WHERE pg_has_role(w.oid, c.relowner, 'MEMBER')
  UNION ALL SELECT 'warning', format('role %I', current_user), 'only the installer may write, and it can bypass the check: it can change'
    ' Fence''s tables and functions, and disable the triggers of its own tables', '-- give the application a role of its own, with fence_grant_writer'
  WHERE NOT EXISTS (TABLE writer)
  UNION ALL SELECT 'warning', format('role %I', w.rolname), 'Fence cannot evict paused sessions of this writer',
    format('GRANT pg_signal_backend, pg_read_all_stats TO %I', current_user)
  FROM writer AS w WHERE w.rolcanlogin AND NOT pg_has_role(w.oid, 'USAGE')
    AND NOT (pg_has_role('pg_signal_backend', 'USAGE') AND pg_has_role('pg_read_all_stats', 'USAGE'))
  UNION ALL SELECT 'warning', format('role %I', current_user), format('%s is refused, so %s', n.name, n.effect),
    format('GRANT %s %s TO %I', CASE WHEN n.name LIKE '%)' THEN 'EXECUTE ON FUNCTION' ELSE 'SELECT ON' END, n.name, current_user)
  FROM (SELECT unnest(ARRAY['pg_stat_activity', 'pg_stat_get_activity(integer)', 'pg_stat_progress_copy', 'pg_stat_clear_snapshot()',
      'pg_terminate_backend(integer, bigint)']), 'Fence cannot evict paused sessions'
    UNION ALL SELECT unnest(ARRAY['pg_locks', 'pg_blocking_pids(integer)']), 'a call that must wait for a key can fail') AS n(name, effect)
  WHERE NOT CASE WHEN n.name LIKE '%)' THEN has_function_privilege(n.name, 'EXECUTE') ELSE has_table_privilege(n.name, 'SELECT') END
  UNION ALL SELECT 'warning', format('process %s', w.pid),
    format('process has waited in fence_acquire since %s, and VACUUM cannot remove rows that were deleted after that', w.since),
    '-- poll with fence_campaign, or pass a shorter wait_ms'
  FROM fence_internal.long_waiters() AS w
  UNION ALL SELECT 'warning', 'server', u.problem, '-- after such an event, run SELECT fence.fence_declare_restore()'
  FROM (VALUES ('cluster_detection', 'pg_control_system() is refused, so a restore into another cluster may go unnoticed'),
    ('failover_detection', 'the WAL timeline cannot be read, so a failover or point-in-time recovery goes unnoticed')) AS u(name, problem)
  WHERE fence.fence_capabilities()->'lacks' @> to_jsonb(u.name)
$$;
