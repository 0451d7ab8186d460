-- fence_doctor, and the checks that differ from the extension's. A finder returns kind, object,
-- detail and repair.

\ir ../pg/diagnose/shared/weaknesses.sql

CREATE VIEW fence_internal.weakness(kind, severity, problem) AS
TABLE fence_internal.shared_weakness
UNION ALL
VALUES ('impostor', 'error', 'table has taken the name of a protected table, but is not protected'),
  ('copy_incomplete', 'error', 'database is a schema-only copy that has not been completed'),
  ('trigger_slow', 'info',
    'has the triggers of an earlier release, which check bulk statements more slowly (the repair'
    ' is for the table''s owner, and briefly blocks readers)'),
  ('partition_new', 'warning',
    'does not refuse TRUNCATE on %s of its partitions, as happens with new ones (the repair is for'
    ' the table''s owner, and blocks no reader)'),
  ('role_dropped', 'warning',
    'role was dropped, and after a restore its grants could go to another role'),
  ('no_writer', 'warning',
    'only the installer may write, and it can bypass the check: it can change Fence''s tables'
    ' and functions, and disable the triggers of its own tables'),
  ('cannot_evict', 'warning',
    'Fence cannot evict paused sessions of this writer when another login role takes over'),
  ('failover_wait', 'info',
    'is %s ms although synchronous standbys are configured, so new leases wait that long after'
    ' each promotion'),
  ('catalog_refused', 'warning', '%s'), ('detection_refused', 'warning', '%s'),
  ('checks_skipped', 'info', 'some checks were skipped: %s');

CREATE VIEW fence_internal.protected_settings AS
SELECT relation, columns, inserts, mode FROM fence_internal.protected;

\ir declarations.sql

-- With the table's settings, or these instead.
CREATE FUNCTION fence_internal.protect_call(protected oid, key_columns text[] DEFAULT NULL,
  subscriber text DEFAULT NULL, name text DEFAULT NULL) RETURNS text STABLE LANGUAGE sql AS $$
  SELECT format('SELECT fence.fence_protect(%L, %L, %L, %L, subscriber => %L)',
    coalesce($4, $1::regclass::text), s ->> 'namespace', coalesce(to_jsonb($2), s -> 'key_columns'),
    CASE WHEN $2 IS NULL THEN s ->> 'key' END, coalesce($3, s ->> 'subscriber'))
  FROM fence_internal.repaired_settings($1) AS s
$$;

\ir ../pg/diagnose/shared/tables.sql
\ir ../pg/diagnose/shared/server.sql
\ir ../pg/diagnose/shared/roles.sql
\ir ../pg/diagnose/shared/grants.sql
\ir ../pg/diagnose/shared/keys.sql

-- tgtype: 1 is FOR EACH ROW, 2 BEFORE, 4 INSERT, 8 DELETE, 16 UPDATE and 32 TRUNCATE.
CREATE FUNCTION fence_internal.own_table_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  SELECT CASE
      WHEN g.oid IS NULL THEN 'own_trigger_missing'
      WHEN as_made THEN 'own_trigger_weak'
      ELSE 'own_trigger_hollow' END,
    format('trigger %s on %s', t.name, t.relation), NULL,
    format(CASE
          WHEN as_made THEN ''
          ELSE 'DROP TRIGGER IF EXISTS %2$s ON %1$s; CREATE %3$s %2$s AFTER %4$s ON %1$s'
            ' %5$s %6$sEXECUTE FUNCTION fence_internal.%2$s(); ' END
        || 'ALTER TABLE %1$s ENABLE ALWAYS TRIGGER %2$s',
      t.relation, t.name, CASE WHEN t.deferred THEN 'CONSTRAINT ' ELSE '' END || 'TRIGGER',
      t.events,
      CASE WHEN t.deferred THEN 'DEFERRABLE INITIALLY DEFERRED ' ELSE '' END || 'FOR EACH ROW',
      'WHEN (' || t.condition || ') ')
  FROM (VALUES
    ('fence_internal.assertion', 'check_at_commit', 21, 'INSERT OR UPDATE', true, NULL),
    ('fence_internal.entry', 'check_entry', 5, 'INSERT', true, 'NEW.xact_start = now()'),
    ('fence_internal.access', 'forget_grantee', 25, 'UPDATE OR DELETE', false,
      'OLD.may_write')) AS t(relation, name, type, events, deferred, condition)
  LEFT JOIN pg_trigger AS g ON (g.tgrelid, g.tgname) = (t.relation::regclass, t.name),
    coalesce((g.tgtype, g.tgfoid, g.tginitdeferred, g.tgattr::text, g.tgqual IS NULL)
        = (t.type, ('fence_internal.' || t.name)::regproc, t.deferred, '', t.condition IS NULL),
      false) AS as_made
  WHERE NOT (as_made AND g.tgenabled = 'A')
  UNION ALL
  -- Only a trigger before each row can change or skip what Fence writes.
  SELECT CASE g.tgtype & 3 WHEN 3 THEN 'own_trigger_foreign' ELSE 'own_trigger_observer' END,
    format('trigger %I on %s', g.tgname, c.oid::regclass), NULL,
    format('DROP TRIGGER %I ON %s', g.tgname, c.oid::regclass)
  FROM pg_class AS c JOIN pg_trigger AS g ON g.tgrelid = c.oid JOIN pg_proc AS p ON p.oid = g.tgfoid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND p.pronamespace <> c.relnamespace
    AND NOT g.tgisinternal
  UNION ALL
  SELECT 'own_unlogged', format('table %s', t), NULL, format('ALTER TABLE %s SET LOGGED', t)
  FROM fence_internal.logged_tables() AS t JOIN pg_class AS c ON c.oid = t
  WHERE c.relpersistence <> 'p'
  UNION ALL SELECT * FROM fence_internal.own_part_faults()
$$;

CREATE FUNCTION fence_internal.calls(condition pg_node_tree, called regproc)
RETURNS boolean STABLE LANGUAGE sql RETURN condition LIKE format('%%funcid %s %%', called::oid);

-- Tables are found by their names in the catalog, because a cast would need USAGE on their schemas.
CREATE FUNCTION fence_internal.protection_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  WITH protected AS (
    SELECT p.*, c.oid IS NULL AS is_gone,
      -- The schema is found first, because thousands of tenants may have a table of that name.
      (SELECT other.oid FROM fence_internal.name_parts(p.name) AS parts
        JOIN pg_class AS other ON other.relname = parts[2] AND other.relkind IN ('r', 'p')
          AND other.relnamespace
            = (SELECT n.oid FROM pg_namespace AS n WHERE n.nspname = parts[1])) AS namesake,
      -- Dropping a key column takes the triggers along, which otherwise follow it through a rename.
      (SELECT string_agg(quote_ident(k.name), ', ')
        FROM unnest(p.key_columns) AS k(name)
        WHERE CASE WHEN NOT EXISTS (
            SELECT FROM pg_attribute AS a WHERE a.attrelid = p.relation AND a.attname = k.name)
          THEN fence_internal.repaired_settings(p.relation) -> 'key_columns' @> to_jsonb(k.name)
          END) AS lost_key
    FROM fence_internal.protected AS p LEFT JOIN pg_class AS c ON c.oid = p.relation)
  SELECT 'gone', 'table ' || coalesce(p.name, p.relation::text), NULL,
    format('SELECT fence.fence_unprotect(%s)', p.relation::oid)
  FROM protected AS p
  WHERE p.is_gone AND (p.namesake IS NULL OR p.namesake IN (SELECT relation FROM protected))
  UNION ALL
  SELECT 'renamed', 'table ' || p.relation, p.name, fence_internal.protect_call(p.relation)
  FROM protected AS p
  WHERE p.namesake IS NULL AND NOT p.is_gone AND p.name IS NOT NULL
  UNION ALL
  SELECT 'impostor', 'table ' || p.name, NULL,
    fence_internal.protect_call(p.relation, name => p.name)
      || fence_internal.settings_calls(p.relation, p.namesake)
  FROM protected AS p WHERE p.namesake NOT IN (SELECT relation FROM protected)
  UNION ALL
  SELECT 'key_dropped', 'table ' || p.relation, p.lost_key,
    format('SELECT fence.fence_unprotect(%L)', p.relation)
  FROM protected AS p WHERE NOT p.is_gone AND p.lost_key IS NOT NULL
  UNION ALL
  SELECT CASE
      WHEN g.oid IS NULL THEN 'trigger_missing'
      WHEN as_made THEN 'trigger_weak'
      ELSE 'trigger_hollow' END,
    format('trigger %s on %s', w.name, t.name), NULL,
    CASE
      WHEN as_made THEN format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', t.name, w.name)
      ELSE fence_internal.protect_call(t.protected) END
  FROM protected AS p
  JOIN fence_internal.protected_part AS t ON t.protected = p.relation AND t.relkind <> 'f'
  CROSS JOIN (VALUES
    ('fence_insert', 5), ('fence_update', 17), ('fence_delete', 9),
    ('fence_truncate', 34)) AS w(name, type)
  LEFT JOIN pg_trigger AS g ON (g.tgrelid, g.tgname) = (t.part, w.name),
    -- A row is checked in the WHEN clause.
    coalesce((g.tgtype, g.tgfoid, g.tgattr::text, g.tgconstraint <> 0)
          = (w.type, 'fence_internal.refuse_write'::regproc, '', w.type <> 34)
        AND CASE w.type
          WHEN 34 THEN g.tgqual IS NULL
          ELSE fence_internal.calls(g.tgqual, 'fence_internal.check_row')
            OR fence_internal.calls(g.tgqual, replace(w.name, '_', '_internal.check_')::regproc)
          END
        AND (g.tgparentid <> 0 OR fence_internal.declaration(g.oid) IS NOT NULL),
      false) AS as_made
  WHERE p.lost_key IS NULL AND NOT (as_made AND g.tgenabled = 'A')
    AND NOT (g.oid IS NULL AND w.type = 34 AND t.part <> t.protected)
  UNION ALL
  SELECT 'partition_new', 'table ' || t.protected_name, count(*)::text,
    format('SELECT fence_internal.protect_partitions(%L)', t.protected_name)
  FROM fence_internal.protected_part AS t
  WHERE t.part <> t.protected AND t.relkind <> 'f' AND NOT EXISTS (
    SELECT FROM pg_trigger AS g WHERE (g.tgrelid, g.tgname) = (t.part, 'fence_truncate'))
  GROUP BY t.protected_name
  UNION ALL
  SELECT 'trigger_slow', 'table ' || p.relation, NULL, fence_internal.protect_call(p.relation)
  FROM protected AS p JOIN pg_trigger AS g ON (g.tgrelid, g.tgname) = (p.relation, 'fence_insert')
  WHERE g.tgtype = 5 AND g.tgconstraint <> 0
    AND fence_internal.calls(g.tgqual, 'fence_internal.check_row')
  UNION ALL
  -- The finding copy_incomplete covers the tables of a schema-only copy.
  SELECT 'unregistered', 'table ' || d.relation,
    'its settings do not apply and fence_doctor does not check it', 'SELECT fence.fence_install()'
  FROM fence_internal.declared AS d
  WHERE d.relation NOT IN (SELECT relation FROM protected) AND EXISTS (TABLE fence_internal.lineage)
  UNION ALL
  SELECT 'detached', 'table ' || g.tgrelid::regclass, NULL,
    format('DROP TRIGGER fence_truncate ON %s', g.tgrelid::regclass)
  FROM pg_trigger AS g
  WHERE g.tgfoid = 'fence_internal.refuse_write'::regproc
    AND g.tgrelid NOT IN (SELECT t.part FROM fence_internal.protected_part AS t)
    AND g.tgrelid NOT IN (SELECT i.inhrelid FROM pg_inherits AS i WHERE i.inhdetachpending)
  GROUP BY g.tgrelid HAVING bool_and(g.tgname = 'fence_truncate')
  UNION ALL
  SELECT kind, object, detail, repair
  FROM fence_internal.shape_faults('{fence_insert, fence_update, fence_delete, fence_truncate}')
  UNION ALL SELECT kind, object, detail, repair FROM fence_internal.column_faults()
  UNION ALL SELECT kind, object, detail, repair FROM fence_internal.declaration_faults(NULL)
  UNION ALL SELECT * FROM fence_internal.protection_choices()
$$;

CREATE FUNCTION fence_internal.database_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  SELECT * FROM fence_internal.lineage_faults(fence.fence_capabilities())
  UNION ALL
  SELECT 'copy_incomplete', 'database', NULL, 'SELECT fence.fence_install()'
  WHERE NOT EXISTS (TABLE fence_internal.lineage)
  UNION ALL
  SELECT DISTINCT 'role_dropped', 'role ' || a.role, NULL,
    format('DELETE FROM fence_internal.access WHERE role = %s::oid', a.role::oid)
  FROM fence_internal.access AS a WHERE a.role NOT IN (SELECT r.oid FROM pg_roles AS r)
  UNION ALL
  SELECT 'no_writer', format('role %I', current_user), NULL,
    '-- give the application a role of its own, with fence_grant_writer'
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role WHERE a.may_write)
  UNION ALL
  SELECT 'detection_refused', 'server', u.problem,
    '-- after such an event, run SELECT fence.fence_declare_restore()'
  FROM (VALUES
    ('cluster_detection',
      'pg_control_system() is refused, so a restore into another cluster may go unnoticed'),
    ('failover_detection',
      'the WAL timeline cannot be read, so a failover or point-in-time recovery goes'
      ' unnoticed')) AS u(name, problem)
  WHERE fence.fence_capabilities()->'lacks' @> to_jsonb(u.name)
$$;

-- The repair is a comment, because only the administrator knows which standbys can be promoted.
CREATE FUNCTION fence_internal.failover_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  SELECT 'failover_wait', 'setting failover_wait', wait_ms::text,
    '-- if only synchronous standbys are promoted,'
    ' run SELECT fence.fence_config(''failover_wait'', 0)'
  FROM fence_internal.setting_ms('failover_wait') AS wait_ms
  WHERE wait_ms <> 0 AND fence_internal.server_setting('synchronous_standby_names') <> ''
    AND NOT pg_is_in_recovery()
$$;

-- A waiter that has got its key keeps its ticket, and is then honoured.
CREATE FUNCTION fence_internal.long_waiters()
RETURNS TABLE(pid integer, since timestamptz) LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  SELECT s.pid, date_trunc('second', s.since) FROM fence_internal.sessions() AS s
  WHERE s.since < clock_timestamp() - interval '1 minute' AND s.idle_since IS NULL
    AND s.pid NOT IN (SELECT fence_internal.honoured())
    AND EXISTS (
      SELECT FROM fence_internal.lock AS t
      JOIN fence_internal.lock AS w ON w.pid = t.pid AND (w.id # 1) & 2147483647 = t.queue
      WHERE t.pid = s.pid AND t.is_ticket AND NOT w.is_ticket);
EXCEPTION WHEN insufficient_privilege THEN  -- another finding
  RETURN;
END $$;

CREATE FUNCTION fence_internal.session_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  SELECT 'long_acquire', format('process %s', w.pid), w.since::text,
    '-- poll with fence_campaign, or pass a shorter wait_ms'
  FROM fence_internal.long_waiters() AS w
  UNION ALL
  SELECT 'catalog_refused', format('role %I', current_user),
    format('%s is refused, so %s', n.name, n.effect),
    format('GRANT %s %s TO %I',
      CASE WHEN n.name LIKE '%)' THEN 'EXECUTE ON FUNCTION' ELSE 'SELECT ON' END, n.name,
      current_user)
  FROM (SELECT unnest(ARRAY['pg_stat_activity', 'pg_stat_get_activity(integer)',
        'pg_stat_progress_copy', 'pg_stat_clear_snapshot()',
        'pg_terminate_backend(integer, bigint)']),
      'Fence cannot evict paused sessions'
    UNION ALL
    SELECT unnest(ARRAY['pg_locks', 'pg_blocking_pids(integer)']),
      'a call that must wait for a key can fail') AS n(name, effect)
  WHERE NOT CASE
    WHEN n.name LIKE '%)' THEN has_function_privilege(n.name, 'EXECUTE')
    ELSE has_table_privilege(n.name, 'SELECT') END
$$;

CREATE FUNCTION fence_internal.may_evict(role oid, victim oid) RETURNS boolean STABLE LANGUAGE sql
RETURN pg_has_role(role, victim, 'USAGE')
  OR pg_has_role(role, 'pg_signal_backend', 'USAGE')
    AND pg_has_role(role, 'pg_read_all_stats', 'USAGE');

-- The repair grants pg_monitor, which includes pg_read_all_stats, because some providers' admin
-- roles can grant only that.
--
-- A role can evict its own sessions, so only another writer of a namespace may be unable to. From
-- PostgreSQL 16, a role's creator is a member that can neither use nor set it.
CREATE FUNCTION fence_internal.eviction_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql AS $$
  WITH server AS (SELECT current_setting('server_version_num')::integer >= 160000 AS is_16),
    writes AS (
      SELECT w.oid, w.name, a.namespace FROM fence_internal.writer AS w, server
      JOIN fence_internal.access AS a ON a.may_write
      WHERE pg_has_role(w.oid, a.role, CASE WHEN is_16 THEN 'USAGE, SET' ELSE 'MEMBER' END))
  SELECT 'cannot_evict', format('role %I', w.name), NULL,
    format('GRANT pg_signal_backend, pg_monitor TO %I' || CASE WHEN r.rolinherit THEN ''
      WHEN is_16 THEN ' WITH INHERIT TRUE' ELSE '; ALTER ROLE %1$I INHERIT' END, r.rolname)
  FROM writes AS w, server JOIN pg_roles AS r ON r.oid = fence_internal.fence_owner()
  WHERE NOT fence_internal.may_evict(r.oid, w.oid)
    AND EXISTS (SELECT FROM writes AS other
      WHERE (other.namespace = w.namespace) IS NOT FALSE
        AND NOT fence_internal.may_evict(other.oid, w.oid))
$$;

-- A provider may refuse any catalog. That costs the findings of one finder, and not the others.
CREATE FUNCTION fence_internal.findings()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE plpgsql AS $$
DECLARE
  finder text;
BEGIN
  FOREACH finder IN ARRAY '{own_table, tool, protection, database, session, eviction, setting,'
    ' replication, failover, writer, privilege, role_setting, owner, grant, idle_key}'::text[]
  LOOP
    BEGIN
      RETURN QUERY EXECUTE format('SELECT * FROM fence_internal.%s_faults()', finder);
    EXCEPTION WHEN insufficient_privilege THEN
      RETURN QUERY SELECT 'checks_skipped', 'server', SQLERRM,
        format('-- grant that privilege to role %I, if the provider allows it', current_user);
    END;
  END LOOP;
END $$;

CREATE FUNCTION fence.fence_doctor()
RETURNS TABLE(severity text, object text, problem text, repair text)
STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT *
  FROM (SELECT DISTINCT w.severity, f.object, format(w.problem, f.detail) AS problem, f.repair
    FROM fence_internal.findings() AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind) AS f
  ORDER BY array_position('{error,warning,info}', f.severity), f.object COLLATE "C",
    f.problem COLLATE "C"
$$;
