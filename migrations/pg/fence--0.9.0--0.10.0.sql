\echo Use "ALTER EXTENSION fence UPDATE TO '0.10.0'" to load this file. \quit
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
COMMENT ON FUNCTION fence.fenced_append(text, text, bigint, text, bigint, bytea) IS
'Stores one log entry at idx (0 to 2^63-1) and returns idx; a retry with the same idx, payload and epoch succeeds, but its commit raises ZF013 if the transaction has also written rows of your tables. The epoch and writer must own the key, both at the call and at commit, whatever the snapshot. Raises ZF001 for a stale epoch, ZF002 for another writer, ZF003 if the key has no owner, ZF004 for an epoch that was not claimed, and ZF013 if the idx is taken.';
CREATE OR REPLACE FUNCTION fence.oplog_read(namespace text, key text, from_idx bigint DEFAULT 0,
  to_idx bigint DEFAULT NULL, max bigint DEFAULT NULL)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_read';
COMMENT ON FUNCTION fence.oplog_read(text, text, bigint, bigint, bigint) IS
'Returns up to max entries (all if NULL) from from_idx through to_idx (no upper bound if NULL), in ascending order. It reads the caller''s snapshot and does not lock or assert the key.';
COMMENT ON FUNCTION fence_internal.assignments() IS
'Returns the shards of all spaces that the caller may read; mark and claimant_mark are NULL';
CREATE OR REPLACE FUNCTION fence.oplog_keys(namespace text, prefix text DEFAULT '',
  after text DEFAULT NULL, max bigint DEFAULT NULL)
RETURNS TABLE(key text) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_keys';
COMMENT ON FUNCTION fence.oplog_keys(text, text, text, bigint) IS
'Returns up to max undeleted keys of the namespace (all if NULL) that start with prefix, in byte order, from the caller''s snapshot. To get the next page, pass the last key as after.';
COMMENT ON FUNCTION fence_internal.delegations() IS 'Raises ZF012. It exists because dumps grant it.';
COMMENT ON FUNCTION fence.fence_lock(text, text, bigint, bigint) IS
'Takes and asserts a key until the transaction ends, waiting up to wait_ms (0 to 86400000) for it, and returns {"epoch", "writer", "last", "remaining_ms"}. A waiter evicts the transaction only after lease_ms (100 to 86400000), and only if it is idle. Raises ZF016 if the key is still taken, and ZF012 where fence_acquire does, in a lone SELECT outside a transaction block, above READ COMMITTED, or if the transaction has asserted the key without taking it.';
COMMENT ON FUNCTION fence.try_fence_lock(text, text, bigint) IS
'Takes and asserts a key like fence_lock and returns true, or returns false at once if another transaction has the key, a lease runs, a caller waits for it, or the key has changed hands since the calling statement''s snapshot. It evicts a holder that is past its lease_ms (100 to 86400000) and idle. If this transaction has already taken the key, it returns true and changes nothing. Raises the errors of fence_lock, except ZF016.';
COMMENT ON FUNCTION fence.fence_release(text, text, bigint, text) IS
'Releases the key when the transaction commits, and wakes the first waiter. Entries and values remain, and later writes under this epoch are refused. Only a release that returns true asserts the key. If the caller is not the owner, it returns false, or raises one of ZF001 to ZF004 if the transaction has written rows but asserted no key.';
CREATE INDEX protected_name ON fence_internal.protected(protected_as COLLATE "C");
CREATE FUNCTION fence_internal.note_taken_name(command pg_ddl_command, relation oid) RETURNS void
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_note_taken_name';
COMMENT ON FUNCTION fence_internal.note_taken_name(pg_ddl_command, oid) IS
'If the command gave the table its name, makes COMMIT raise ZF020 while the table has that name and is not protected';
CREATE FUNCTION fence_internal.guard_names() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
SET quote_all_identifiers = off SET enable_seqscan = off AS $$
DECLARE
  changed pg_catalog.record;
  relation pg_catalog.oid;
BEGIN
  FOR changed IN
    SELECT d.command, d.object_type, d.objid FROM pg_event_trigger_ddl_commands() AS d
    WHERE d.object_type IN ('table', 'schema')
  LOOP
    FOR relation IN
      SELECT c.oid
      FROM (SELECT oid, relname, relnamespace FROM pg_class WHERE changed.object_type = 'table' AND oid = changed.objid
        UNION ALL
        SELECT oid, relname, relnamespace FROM pg_class
        WHERE TG_TAG = 'ALTER SCHEMA' AND relnamespace = changed.objid AND relkind IN ('r', 'p')
      ) AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
      WHERE (SELECT true FROM fence_internal.protected AS p
        -- 0.4.0 stored needless quotes under quote_all_identifiers.
        WHERE p.protected_as COLLATE "C" IN (format('%I.%I', n.nspname, c.relname),
            format('"%s"."%s"', replace(n.nspname, '"', '""'), replace(c.relname, '"', '""')))
          AND p.relation <> c.oid
          AND (SELECT true FROM pg_trigger AS g WHERE g.tgrelid = p.relation AND g.tgname = 'fence_rows')
        LIMIT 1)
    LOOP
      BEGIN
        PERFORM fence_internal.note_taken_name(changed.command, relation);
      EXCEPTION WHEN undefined_file THEN
        RAISE WARNING 'could not check that table % is protected because Fence''s library is missing', relation::regclass
          USING HINT = 'Reinstall the library, then run fence_doctor.';
      END;
    END LOOP;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_names() IS
'Event trigger function that notes the tables that take the registered name of a protected table';
CREATE EVENT TRIGGER fence_names ON ddl_command_end
WHEN TAG IN ('CREATE TABLE', 'CREATE TABLE AS', 'SELECT INTO', 'ALTER TABLE', 'ALTER INDEX', 'CREATE SCHEMA', 'ALTER SCHEMA')
EXECUTE FUNCTION fence_internal.guard_names();
COMMENT ON EVENT TRIGGER fence_names IS 'Refuses to commit an unprotected table under the name of a protected one';
COMMENT ON FUNCTION fence_internal.entries(text, text) IS 'Raises ZF012. It exists because dumps grant it.';
COMMENT ON FUNCTION fence_internal.extent(text, text) IS 'Raises ZF012. It exists because dumps grant it.';
COMMENT ON FUNCTION fence_internal."values"(text, text) IS 'Raises ZF012. It exists because dumps grant it.';
CREATE OR REPLACE FUNCTION fence_internal.traits()
RETURNS TABLE(name name, access text, overloaded boolean, routed boolean)
IMMUTABLE LANGUAGE sql
BEGIN ATOMIC
  VALUES
    -- Leases
    ('fence_acquire',              'write', true,  true),
    ('try_fence_acquire',          'write', true,  true),
    ('fence_lock',                 'write', true,  true),
    ('try_fence_lock',             'write', true,  true),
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
    ('fence_assert_shard',         'write', true,  false),
    ('fence_key',                  'read',  false, false),
    ('fence_protected',            'read',  false, false),
    ('fence_protected_settings',   'read',  false, false),
    -- Shards
    ('executor_register',          'write', true,  false),
    ('executor_renew',             'write', true,  false),
    ('executor_deregister',        'write', true,  false),
    ('shard_release',              'write', true,  false),
    ('shard_rebalance',            'write', false, false),
    ('shard_of',                   'read',  true,  false),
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
    ('home_of',                    'read',  true,  false),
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
    -- Internal functions that views call, or that dumps grant
    ('may_read',                   'read',  false, false),
    ('assignments',                'read',  false, false),
    ('entries',                    'read',  false, false),
    ('extent',                     'read',  false, false),
    ('values',                     'read',  false, false),
    ('refusals',                   'read',  false, false),
    ('stat',                       'read',  false, false);
END;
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
ALTER EVENT TRIGGER fence_names ENABLE ALWAYS;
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

-- Drivers send integers and UUIDs with their types, and PostgreSQL casts neither to text, nor a
-- bigint to an integer. Each function that traits.sql marks gets an overload for every other type
-- of its key, writer, executor and shard. The planner inlines it. An untyped argument still
-- resolves to text, which is the preferred string type. An upgrade runs this again, and creates
-- only the overloads that are missing or whose defaults have changed.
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
      LATERAL (SELECT DISTINCT regexp_replace(regexp_replace(regexp_replace(
          regexp_replace(pg_get_function_arguments(p.oid), k.pattern, k.replacement),
          E'\\m(writer|holder) text\\M', E'\\1 ' || w.type),
          -- Neither an array type nor an integer type is preferred, so an untyped argument would be
          -- ambiguous. The first argument decides.
          '^namespace text(, keys (bigint|uuid))', E'namespace character varying\\1'),
          '^space text(, shard bigint)', E'space character varying\\1')
        FROM (VALUES ('^', ''),
            (E'\\m(key|keys) text\\M|\\m(shard) integer\\M', E'\\1\\2 bigint'),
            (E'\\m(key|keys|executor) text\\M', E'\\1 uuid')) AS k(pattern, replacement),
          unnest('{text,uuid}'::text[]) AS w(type)) AS a(arguments)
    WHERE f.overloaded AND p.pronamespace = 'fence'::regnamespace
      AND a.arguments NOT IN (
        SELECT pg_get_function_arguments(made.oid) FROM pg_proc AS made
        WHERE (made.proname, made.pronamespace) = (p.proname, p.pronamespace))
  LOOP
    EXECUTE format('CREATE OR REPLACE FUNCTION fence.%I(%s) RETURNS %s %s LANGUAGE sql'
        ' BEGIN ATOMIC SELECT %s fence.%1$I(%6$s); END',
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
