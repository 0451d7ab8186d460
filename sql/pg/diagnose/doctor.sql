-- fence_doctor, and the checks that only the extension makes. A finder returns kind, object, detail and repair.

-- As tables.sql gives it to pg_extension_config_dump.
CREATE VIEW fence_internal.dumped(relation, condition) AS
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
COMMENT ON VIEW fence_internal.dumped IS 'Fence tables whose rows pg_dump includes, with the condition that selects the rows';

CREATE FUNCTION fence_internal.extension_faults()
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
    ('fence_names', '''CREATE TABLE'', ''CREATE TABLE AS'', ''SELECT INTO'', ''ALTER TABLE'', ''ALTER INDEX'', ''CREATE SCHEMA'', ''ALTER SCHEMA''', 'guard_names', 'an unprotected table can take the name of a protected one'),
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
  WHERE t.evtname IN ('fence_names', 'fence_partitions', 'fence_triggers', 'fence_guard_ddl', 'fence_guard_detach', 'fence_guard_drop', 'fence_guard_rewrite') AND t.evtenabled <> 'A';
END;
COMMENT ON FUNCTION fence_internal.extension_faults() IS
'Returns fence_doctor findings about the extension''s dump settings and event triggers';

CREATE FUNCTION fence_internal.namespace_faults()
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

-- The numbers are tag_waiter and any_waiter_tag() in key_lock.h. Only a waiter for a record lock has the second.
CREATE FUNCTION fence_internal.waiter_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT 'long_acquire', format('process %s', a.pid), date_trunc('second', a.query_start)::text,
    '-- poll with fence_campaign, or pass a shorter wait_ms'
  FROM pg_stat_activity AS a JOIN pg_locks AS l ON l.pid = a.pid AND l.locktype = 'advisory'
  WHERE a.datname = current_database() AND a.state = 'active' AND a.query_start < clock_timestamp() - interval '1 minute'
  GROUP BY a.pid, a.query_start HAVING bool_or(l.objsubid = 20454) AND NOT bool_or((l.objsubid, l.objid) = (20452, 4))
$$;
COMMENT ON FUNCTION fence_internal.waiter_faults() IS 'Returns fence_doctor findings about sessions that wait in fence_acquire';

-- A process cannot be started or stopped from here: then what to do is printed as a comment.
CREATE FUNCTION fence_internal.shard_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'space_missing', format('namespace %s', n.namespace), n.shard_space,
    coalesce((SELECT string_agg(fence_internal.protect_call(p.relation, authority => 'epoch'), '; ') FROM fence_internal.protected AS p
      WHERE p.namespace = n.namespace AND p.authority IN ('shard', 'any')) || '; ', '')
    || format('SELECT fence.fence_namespace_set(%L, %L, %s, NULL)', n.namespace, n.mode, n.identical_repeat::text)
  FROM fence_internal.namespace AS n
  WHERE NOT EXISTS (SELECT FROM fence_internal.shard_space AS s WHERE s.space = n.shard_space) AND n.shard_space IS NOT NULL
  UNION ALL
  SELECT 'protected_unbound', format('table %s', t.name), p.namespace, fence_internal.protect_call(p.relation, authority => 'epoch')
  FROM fence_internal.protected AS p JOIN fence_internal.protected_part AS t ON t.part = p.relation AND t.protected = p.relation
  WHERE p.authority = 'shard'
    AND NOT EXISTS (SELECT FROM fence_internal.namespace AS n WHERE n.namespace = p.namespace AND n.shard_space IS NOT NULL)
  UNION ALL
  SELECT 'address_shared', format('shard space %s', e.space), e.address, '-- stop all but one of the processes that register with this address'
  FROM fence_internal.executors() AS e JOIN fence_internal.shard_space AS s ON s.space = e.space
  WHERE e.replacements >= 2 AND e.remaining_ms > 0
  UNION ALL
  SELECT CASE WHEN o.living THEN 'shards_ownerless' ELSE 'space_unattended' END, format('shard space %s', o.space),
    format(CASE o.shards WHEN 1 THEN '%s shard' ELSE '%s shards' END, o.shards),
    CASE WHEN o.living THEN format('SELECT fence.shard_rebalance(%L)', o.space)
      ELSE '-- start an executor, and executor_register will assign the shards to it' END
  FROM (
    SELECT a.space, l.living, count(*) AS shards
    FROM fence_internal.assignments() AS a JOIN fence_internal.shard_space AS s ON s.space = a.space
    CROSS JOIN LATERAL (SELECT a.space IN (SELECT e.space FROM fence_internal.executors() AS e
      WHERE e.remaining_ms > 0 OR e.remaining_ms IS NULL) AS living) AS l
    WHERE CASE WHEN l.living THEN a.ownerless_ms > s.lease_ms ELSE coalesce(a.remaining_ms, 0) = 0 END
    GROUP BY a.space, l.living
  ) AS o
  UNION ALL
  -- Far above all epochs that anybody means, and with as many left.
  SELECT 'shard_at_ceiling', format('shard %s of the space %s', s.shard, s.space), NULL,
    format('ALTER TABLE fence_internal.shard DISABLE TRIGGER guard_rows; UPDATE fence_internal.shard SET epoch = least(epoch, %1$s), seen = %1$s'
      ' WHERE space = %2$L AND shard = %3$s; ALTER TABLE fence_internal.shard ENABLE ALWAYS TRIGGER guard_rows',
      4611686018427387904, s.space, s.shard)
  FROM fence_internal.shard AS s WHERE s.seen = 9223372036854775807;
END;
COMMENT ON FUNCTION fence_internal.shard_faults() IS
'Returns fence_doctor findings about shard spaces and the namespaces bound to them';

-- As admin/public.sql grants them. pg_init_privs would know, but pg_upgrade loses its rows.
CREATE FUNCTION fence_internal.public_privileges() RETURNS TABLE(privilege text, object text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure) FROM pg_catalog.pg_proc AS p
  WHERE p.pronamespace = 'fence_internal'::regnamespace AND p.proname IN ('check_row', 'lock_names');
END;
COMMENT ON FUNCTION fence_internal.public_privileges() IS 'Returns the internal privileges that Fence grants to PUBLIC';

\ir shared/grants.sql

-- With the rights of the owner, as fence_verify; it takes no argument and writes nothing.
CREATE FUNCTION fence.fence_doctor()
RETURNS TABLE(severity text, object text, problem text, repair text) STABLE
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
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
COMMENT ON FUNCTION fence.fence_doctor() IS
'Returns one finding for each condition that weakens the protection, with SQL that repairs it. Severity error means that the protection does not hold, warning that it could be removed or a likely failure would be costly, and info that the condition may be intended. For administrators; it changes nothing and also runs on a standby.';
