-- What fence_doctor finds in the database and the server: kind, object, detail, repair. What it
-- finds of roles: doctor-roles.sql.

-- As tables.sql gives it to pg_extension_config_dump.
CREATE VIEW fence_internal.dumped(relation, condition) AS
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
  WHERE t.evtname IN ('fence_partitions', 'fence_triggers', 'fence_guard_ddl', 'fence_guard_detach', 'fence_guard_drop', 'fence_guard_rewrite') AND t.evtenabled <> 'A'
  UNION ALL
  SELECT 'other_owner', format('%s %s', i.type, i.identity), quote_ident(pg_get_userbyid(o.owner)),
    format('ALTER %s %s OWNER TO %I', i.type, i.identity, pg_get_userbyid(e.extowner))
  FROM pg_catalog.pg_extension AS e JOIN pg_catalog.pg_depend AS p ON p.refclassid = 'pg_catalog.pg_extension'::regclass AND p.refobjid = e.oid AND p.deptype = 'e'
  JOIN (
    SELECT 'pg_catalog.pg_class'::regclass AS class, c.oid, c.relowner AS owner FROM pg_catalog.pg_class AS c
    UNION ALL SELECT 'pg_catalog.pg_proc'::regclass, f.oid, f.proowner FROM pg_catalog.pg_proc AS f
    UNION ALL SELECT 'pg_catalog.pg_namespace'::regclass, n.oid, n.nspowner FROM pg_catalog.pg_namespace AS n
  ) AS o ON o.class = p.classid AND o.oid = p.objid,
    pg_identify_object(p.classid, p.objid, 0) AS i
  WHERE e.extname = 'fence' AND o.owner <> e.extowner;
END;
COMMENT ON FUNCTION fence_internal.extension_faults() IS
'Returns fence_doctor findings about the extension''s dump settings, event triggers and object owners';

-- A setting as the server has it, without what the caller's session, role or database makes of
-- it: where that hides it, as the files say, which an owner who is no superuser may not read.
CREATE FUNCTION fence_internal.server_setting(name text) RETURNS text STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  found record;
  written text;
BEGIN
  SELECT s.setting, s.boot_val, s.source INTO found FROM pg_settings AS s WHERE s.name = $1;
  IF found.source IN ('default', 'environment variable', 'configuration file', 'command line', 'override') THEN
    RETURN found.setting;
  END IF;
  IF has_table_privilege('pg_file_settings', 'SELECT') AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE') THEN
    SELECT f.setting INTO written FROM pg_file_settings AS f WHERE lower(f.name) = lower($1) AND f.applied ORDER BY f.seqno DESC LIMIT 1;
  END IF;
  RETURN coalesce(written, found.boot_val);
END
$$;
COMMENT ON FUNCTION fence_internal.server_setting(text) IS
'Returns the server-wide value of a setting, ignoring session, role and database overrides, or NULL if it does not exist';

CREATE FUNCTION fence_internal.setting_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT s.name, format('setting %s', s.name), NULL::text, format('ALTER SYSTEM SET %s = %s; SELECT pg_reload_conf()', s.name, s.wanted)
  FROM (VALUES ('fsync', '^off$', 'on'), ('full_page_writes', '^off$', 'on'), ('hot_standby_feedback', '^on$', 'off'),
    ('vacuum_defer_cleanup_age', '[^0]', '0'), ('old_snapshot_threshold', '^[^-]', '-1'),
    ('synchronous_commit', '^(off|false|no|0)$', 'on')) AS s(name, is_weak, wanted)
  WHERE lower(fence_internal.server_setting(s.name)) ~ s.is_weak
  UNION ALL
  SELECT 'event_triggers_off', 'setting event_triggers', NULL, 'ALTER SYSTEM SET event_triggers = on; SELECT pg_reload_conf()'
  WHERE lower(fence_internal.server_setting('event_triggers')) ~ '^(off|false|no|0)$';
END;
COMMENT ON FUNCTION fence_internal.setting_faults() IS 'Returns fence_doctor findings about server settings';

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
  JOIN fence_internal.protected_part AS t ON t.part = p.relation AND t.protected = p.relation
  UNION ALL
  SELECT 'subscription', format('table %s', t.name), quote_ident(s.subname), fence_internal.protect_call(p.relation, NULL, 'apply')
  FROM fence_internal.protected AS p JOIN fence_internal.protected_part AS t ON t.protected = p.relation
  JOIN pg_catalog.pg_subscription_rel AS r ON r.srrelid = t.part JOIN pg_catalog.pg_subscription AS s ON s.oid = r.srsubid
  WHERE p.subscriber = 'refuse' AND NOT (
    EXISTS (SELECT FROM pg_catalog.pg_subscription_rel AS own WHERE own.srrelid = 'fence_internal.record'::regclass)
    AND fence.fence_capabilities()->'fencing' = 'false');
END;
COMMENT ON FUNCTION fence_internal.namespace_faults() IS 'Returns fence_doctor findings about namespaces and subscriptions';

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
    || format('SELECT fence.fence_namespace_set(%L, %L, %s)', n.namespace, n.mode, n.identical_repeat::text)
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
