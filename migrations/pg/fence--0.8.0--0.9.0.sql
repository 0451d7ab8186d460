\echo Use "ALTER EXTENSION fence UPDATE TO '0.9.0'" to load this file. \quit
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
CREATE FUNCTION fence.try_fence_lock(namespace text, key text, lease_ms bigint DEFAULT 30000)
RETURNS boolean COST 100 LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_try_lock';
COMMENT ON FUNCTION fence.try_fence_lock(text, text, bigint) IS
'Takes and asserts a key like fence_lock and returns true, or returns false at once if another transaction has the key, a lease runs, or a caller waits for it. It evicts a holder that is past its lease_ms (100 to 86400000) and idle. If this transaction has already taken the key, it returns true and changes nothing. Raises the errors of fence_lock, except ZF016.';
CREATE OR REPLACE FUNCTION fence_internal.guard_partitions() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  made pg_catalog.record;
BEGIN
  IF fence_internal.hides_commands() THEN
    PERFORM fence_internal.complete_triggers(t.protected, false) FROM fence_internal.locked_tables() AS t(protected);
  END IF;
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
CREATE OR REPLACE FUNCTION fence_internal.guard_ddl() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  changed pg_catalog.record;
  attached pg_catalog.text;
  detached pg_catalog.text;
  recomputed pg_catalog.text;
BEGIN
  -- REFRESH ... CONCURRENTLY alters a temporary table itself, so not every such statement can be refused.
  IF fence_internal.hides_commands() AND (TG_TAG = 'ALTER SCHEMA' OR EXISTS (SELECT FROM fence_internal.locked_tables())) THEN
    PERFORM fence_internal.refuse_hidden(TG_TAG);
  END IF;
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
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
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
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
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
CREATE OR REPLACE FUNCTION fence_internal.guard_rewrite() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  rewritten pg_catalog.oid := pg_event_trigger_table_rewrite_oid();  -- plpgsql_check would call it to plan the query
BEGIN
  IF pg_event_trigger_table_rewrite_reason() & 5 <> 0 THEN
    PERFORM fence_internal.refuse_ddl(format('it rewrites the rows of %s', p.protected::regclass))
    FROM fence_internal.protected_by(rewritten) AS p(protected);
  END IF;
END
$$;
CREATE OR REPLACE FUNCTION fence.fence_guard_ddl(enabled boolean) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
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
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  actor pg_catalog.name := CASE current_setting('role') WHEN 'none' THEN session_user ELSE current_setting('role') END;
  made pg_catalog.record;
BEGIN
  IF fence_internal.hides_commands() THEN
    PERFORM fence_internal.refuse_hidden(TG_TAG);
  END IF;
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
    ELSIF made.tgname = 'fence_truncate' AND (NOT pg_has_role(actor, made.relowner, 'USAGE') OR fence_internal.is_restricted())
        AND EXISTS (SELECT FROM fence_internal.protected_root(made.relation)) THEN
      PERFORM fence_internal.raise_error('ZF020',
        format('guard_broken: only the table''s owner may replace the trigger %s', made.object_identity),
        'use a different trigger name');
    END IF;
  END LOOP;
END
$$;
CREATE OR REPLACE FUNCTION fence.fence_verify(namespace text DEFAULT NULL, key text DEFAULT NULL)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
BEGIN ATOMIC
  SELECT * FROM fence_internal.verify($1, $2);
END;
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
CREATE OR REPLACE FUNCTION fence.fence_install() RETURNS integer
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
BEGIN ATOMIC
  WITH registered AS (INSERT INTO fence_internal.protected
  SELECT g.tgrelid, d.namespace, d.key_columns, d.key, d.by, d.subscriber, fence_internal.name_to_store(g.tgrelid),
    ARRAY(SELECT coalesce(a.attnum, 0::smallint) FROM unnest(d.key_columns) WITH ORDINALITY AS k(name, place)
      LEFT JOIN pg_catalog.pg_attribute AS a ON a.attrelid = g.tgrelid AND a.attname = k.name ORDER BY k.place),
    i.install
  FROM fence_internal.install AS i, pg_catalog.pg_trigger AS g,
    jsonb_to_record(fence_internal.declaration(g.oid)) AS d(namespace text, key_columns text[], key text, by text, subscriber text)
  WHERE g.tgname = 'fence_rows' AND g.tgparentid = 0 AND d.namespace IS NOT NULL
  ON CONFLICT DO NOTHING RETURNING relation, protected_as)
  INSERT INTO fence_internal.protected_setting
  SELECT r.relation, r.protected_as, d.columns, d.inserts, 'refuse'
  FROM registered AS r JOIN pg_catalog.pg_trigger AS g ON (g.tgrelid, g.tgname) = (r.relation::oid, 'fence_truncate'),
    jsonb_to_record(fence_internal.declaration(g.oid)) AS d(columns text[], inserts text)
  WHERE d.inserts IS NOT NULL
  ON CONFLICT DO NOTHING;
  -- As in fence_protect, a table replaces a dropped one of its name.
  SELECT fence.fence_unprotect(p.relation) FROM fence_internal.protected AS p
  WHERE p.relation NOT IN (SELECT c.oid FROM pg_catalog.pg_class AS c) AND fence_internal.name_parts(p.protected_as) IN (
    SELECT fence_internal.name_parts(fence_internal.name_to_store(other.relation)) FROM fence_internal.protected AS other);
  SELECT (fence.fence_capabilities()->>'format')::integer;
END;
CREATE OR REPLACE FUNCTION fence.fence_test_reset() RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
  PERFORM fence_internal.erase_state();
  PERFORM fence.fence_install();
END
$$;
CREATE OR REPLACE FUNCTION fence.fence_doctor()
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
-- Citus runs this script on the workers only after it has ended here, so the new function is
-- distributed by a cursor, which the commit runs.
DO $$
BEGIN
  IF to_regclass('fence_internal.distributed') IS NULL OR to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
    RETURN;
  END IF;
  IF citus_is_coordinator() THEN
    EXECUTE $query$DECLARE fence_update_0_9_0 CURSOR WITH HOLD FOR
      SELECT create_distributed_function('fence.try_fence_lock(text, text, bigint)', 'key',
        colocate_with => 'fence_internal.record')$query$;
  END IF;
END
$$;
