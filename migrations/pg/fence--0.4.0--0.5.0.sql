\echo Use "ALTER EXTENSION fence UPDATE TO '0.5.0'" to load this file. \quit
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
COMMENT ON VIEW fence.fence_history IS
'The latest ended ownerships of each key, with the cause, the old owner and its successor.'
' An expired lease or a release that nobody has followed has a row without seq.';
CREATE OR REPLACE FUNCTION fence_internal.guard_partitions() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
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
CREATE FUNCTION fence_internal.is_restricted() RETURNS boolean LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  UNLISTEN fence_is_restricted;
  -- Without a rollback, a session that has ever listened could not prepare its transaction.
  RAISE no_data_found;
EXCEPTION
  WHEN no_data_found THEN
    RETURN false;
  WHEN insufficient_privilege THEN
    RETURN true;
END $$;
COMMENT ON FUNCTION fence_internal.is_restricted() IS
'Returns whether this is a security-restricted operation, such as ANALYZE or REFRESH';
CREATE OR REPLACE FUNCTION fence_internal.refuse_ddl(problem text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  actor pg_catalog.name := CASE current_setting('role') WHEN 'none' THEN session_user ELSE current_setting('role') END;
  message pg_catalog.text := format('guard_broken: statement weakens a protected table: %s', problem);
BEGIN
  IF (SELECT r.rolsuper FROM pg_roles AS r WHERE r.rolname = actor) AND NOT fence_internal.is_restricted() THEN
    RAISE WARNING '%', fence_internal.escaped(message) USING ERRCODE = 'ZF020', HINT = 'run fence_doctor to see what needs repair';
  ELSE
    PERFORM fence_internal.raise_error('ZF020', message, 'run fence_unprotect, the change and fence_protect in one transaction, or ask a superuser to make the change');
  END IF;
END
$$;
CREATE OR REPLACE FUNCTION fence_internal.guard_ddl() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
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
CREATE OR REPLACE FUNCTION fence_internal.guard_rewrite() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  rewritten pg_catalog.oid := pg_event_trigger_table_rewrite_oid();  -- plpgsql_check would call it to plan the query
BEGIN
  IF pg_event_trigger_table_rewrite_reason() & 5 <> 0 THEN
    PERFORM fence_internal.refuse_ddl(format('it rewrites the rows of %s', p.protected::regclass))
    FROM fence_internal.protected_by(rewritten) AS p(protected);
  END IF;
END
$$;
CREATE FUNCTION fence_internal.hides_commands() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN NOT EXISTS (SELECT FROM pg_event_trigger_ddl_commands()) AND fence_internal.is_restricted();
END
$$;
COMMENT ON FUNCTION fence_internal.hides_commands() IS
'Returns whether this event trigger is in a security-restricted operation and is shown no command';
CREATE FUNCTION fence_internal.locked_tables() RETURNS SETOF oid
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT DISTINCT fence_internal.protected_by(l.relation) FROM pg_locks AS l
  WHERE l.pid = pg_backend_pid() AND l.locktype = 'relation'
    AND l.mode IN ('ShareRowExclusiveLock', 'AccessExclusiveLock')
$$;
COMMENT ON FUNCTION fence_internal.locked_tables() IS
'Returns the protected tables that this transaction may have changed with DDL';
CREATE FUNCTION fence_internal.refuse_hidden(tag text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT fence_internal.raise_error('ZF020',
    format('guard_broken: %s cannot be checked while a materialized view is refreshed', tag),
    'run DDL outside the view''s functions, and commit changes to protected tables before a REFRESH')
$$;
COMMENT ON FUNCTION fence_internal.refuse_hidden(text) IS
'Refuses, with ZF020, a statement that an event trigger cannot see';
CREATE OR REPLACE FUNCTION fence_internal.guard_triggers() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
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
CREATE FUNCTION fence_internal.declaration(trigger oid) RETURNS jsonb
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  g pg_catalog.record;
BEGIN
  SELECT t.tgname, t.tgnargs, nullif(convert_from(rtrim(t.tgargs, E'\\x00'), 'UTF8'), '')::jsonb AS argument INTO g
  FROM pg_trigger AS t WHERE t.oid = trigger AND t.tgnargs <= 1 AND (t.tgname, t.tgfoid) IN (
    ('fence_rows', 'fence_internal.check_row()'::regprocedure), ('fence_truncate', 'fence_internal.refuse_truncate()'::regprocedure));
  IF NOT FOUND THEN
    RETURN NULL;
  ELSIF g.argument IS NULL THEN
    RETURN CASE g.tgname WHEN 'fence_truncate' THEN '{}' END;
  ELSIF g.tgname = 'fence_truncate' THEN
    RETURN to_jsonb(d) FROM jsonb_to_record(g.argument) AS d(columns text[], inserts text);
  END IF;
  RETURN to_jsonb(d) FROM jsonb_to_record(g.argument) AS d(namespace text, key_columns text[], key text, by text, subscriber text);
EXCEPTION WHEN data_exception THEN
  RETURN NULL;
END
$$;
COMMENT ON FUNCTION fence_internal.declaration(oid) IS
'Returns the settings in the argument of a trigger, or NULL if it is not one that Fence would write';
CREATE FUNCTION fence_internal.registration(protected oid) RETURNS jsonb STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT jsonb_build_object('namespace', p.namespace, 'key_columns', p.key_columns, 'key', p.key, 'by', p.authority,
    'subscriber', p.subscriber, 'columns', s.columns, 'inserts', s.inserts)
  FROM fence_internal.protected AS p JOIN fence_internal.protected_settings AS s ON s.relation = p.relation WHERE p.relation = $1;
END;
COMMENT ON FUNCTION fence_internal.registration(oid) IS 'Returns the registered settings of a protected table';
CREATE FUNCTION fence_internal.declared_settings(protected oid, part oid)
RETURNS TABLE(trigger name, setting text, value jsonb, decides boolean) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT g.tgname, s.key, s.value,
    $1 = $2 AND (g.tgname = 'fence_truncate') = (s.key IN ('columns', 'inserts'))
  FROM pg_catalog.pg_trigger AS g,
    jsonb_each(CASE WHEN $1 = $2 AND g.tgname = 'fence_truncate'
        THEN '{"columns": null, "inserts": "owner"}'::jsonb ELSE '{}' END
      || fence_internal.declaration(g.oid)) AS s
  WHERE g.tgrelid = $2 AND g.tgparentid = 0;
END;
COMMENT ON FUNCTION fence_internal.declared_settings(oid, oid) IS
'Returns the settings in the triggers of a protected table or of its partition. decides is false'
' where a trigger only repeats a setting';
CREATE FUNCTION fence_internal.refused_settings(protected oid, settings jsonb)
RETURNS text[] STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT CASE WHEN octet_length(s.namespace) BETWEEN 1 AND 255
        AND CASE WHEN s.key IS NULL
          THEN cardinality(s.key_columns) BETWEEN 1 AND 32
          ELSE octet_length(s.key) BETWEEN 1 AND 1024 END
        AND cardinality(s.key_columns) = fit.key_columns AND (s.key IS NULL OR fit.key_columns = 0)
        AND s.subscriber IN ('refuse', 'apply')
        AND (s.by IN ('epoch', 'delegation', 'any') OR s.by = 'shard' AND EXISTS (
          SELECT FROM fence_internal.namespace AS n  -- only the extension has the column
          WHERE n.namespace = s.namespace AND to_jsonb(n) ->> 'shard_space' IS NOT NULL))
      THEN '{}'::text[] ELSE '{namespace, key_columns, key, by, subscriber}' END
    || CASE WHEN s.inserts IN ('owner', 'anyone')
        AND coalesce(cardinality(s.columns), 0) = fit.columns
      THEN '{}'::text[] ELSE '{columns, inserts}' END
  FROM jsonb_to_record($2) AS s(namespace text, key_columns text[], key text, by text,
      subscriber text, columns text[], inserts text),
    LATERAL (
      SELECT count(*) FILTER (WHERE a.attname = ANY (s.key_columns) AND a.attnotnull
          AND (t.oid = ANY ('{int2, int4, int8, text, varchar, uuid, bool}'::regtype[])
            OR t.typtype = 'd' AND NOT fence_internal.is_extension())),
        count(*) FILTER (WHERE a.attname = ANY (s.columns) AND a.attgenerated = '')
      FROM pg_catalog.pg_attribute AS a JOIN pg_catalog.pg_type AS t ON t.oid = a.atttypid
      WHERE a.attrelid = $1 AND a.attnum > 0) AS fit(key_columns, columns);
END;
COMMENT ON FUNCTION fence_internal.refused_settings(oid, jsonb) IS
'Returns the argument names of fence_protect or fence_protect_columns if the table does not fit'
' the settings for that call';
CREATE FUNCTION fence_internal.repaired_settings(protected oid) RETURNS jsonb STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT r || (d.settings - fence_internal.refused_settings($1, r || d.settings))
  FROM fence_internal.registration($1) AS r,
    (SELECT coalesce(jsonb_object_agg(s.setting, s.value), '{}')
      FROM (SELECT s.setting, jsonb_agg(s.value) -> 0 AS value
        FROM fence_internal.declared_settings($1, $1) AS s WHERE s.decides
        GROUP BY s.setting HAVING count(DISTINCT s.value) = 1) AS s
      WHERE NOT EXISTS (
        SELECT FROM pg_catalog.pg_subscription_rel AS p
        WHERE p.srrelid = 'fence_internal.protected'::regclass)) AS d(settings);
END;
COMMENT ON FUNCTION fence_internal.repaired_settings(oid) IS
'Returns the settings that the repairs of fence_doctor give a protected table';
CREATE OR REPLACE FUNCTION fence_internal.protect_call(protected oid,
  key_columns text[] DEFAULT NULL, subscriber text DEFAULT NULL, authority text DEFAULT NULL)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT format('SELECT fence.fence_protect(%L, %L', format('%I.%I', n.nspname, c.relname), p.namespace)
    || CASE WHEN p.key IS NULL OR $2 IS NOT NULL THEN format(', %L', to_jsonb(coalesce($2, p.key_columns))) ELSE format(', key => %L', p.key) END
    || CASE WHEN coalesce($4, p.by) <> 'epoch' THEN format(', by => %L', coalesce($4, p.by)) ELSE '' END
    || CASE WHEN coalesce($3, p.subscriber) <> 'refuse' THEN format(', subscriber => %L', coalesce($3, p.subscriber)) ELSE '' END
    || ')'
  FROM jsonb_to_record(fence_internal.repaired_settings($1)) AS p(namespace text, key_columns text[], key text, by text, subscriber text),
    pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  WHERE c.oid = $1;
END;
COMMENT ON FUNCTION fence_internal.protect_call(oid, text[], text, text) IS
'Returns the fence_protect call that protects a table again, with its settings or the given ones';
CREATE FUNCTION fence_internal.name_to_store(relation oid) RETURNS text
STABLE LANGUAGE sql SET quote_all_identifiers = off
RETURN (pg_identify_object('pg_catalog.pg_class'::regclass, relation, 0)).identity;
COMMENT ON FUNCTION fence_internal.name_to_store(oid) IS
'Returns the qualified name of a table, whatever the session''s settings';
CREATE FUNCTION fence_internal.name_parts(stored text) RETURNS text[] IMMUTABLE LANGUAGE sql
RETURN CASE WHEN stored !~ '^[0-9]' THEN parse_ident(stored) END;
COMMENT ON FUNCTION fence_internal.name_parts(text) IS
'Returns the schema and the name in the stored name of a table';
CREATE OR REPLACE FUNCTION fence_internal.column_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE LANGUAGE sql
BEGIN ATOMIC
  -- Leaving the column out of the list would open it to everyone, if it was only renamed.
  SELECT t.protected, t.part, 'column_missing', format('table %s', t.name),
    string_agg(quote_ident(c.name), ', ' ORDER BY c.place),
    format('SELECT fence.fence_protect_columns(%L, NULL, %L)', t.name, s.inserts)
  FROM fence_internal.protected_settings AS s
  JOIN fence_internal.protected_part AS t ON t.protected = s.relation AND t.part = s.relation
  CROSS JOIN LATERAL unnest(s.columns) WITH ORDINALITY AS c(name, place)
  LEFT JOIN pg_catalog.pg_attribute AS a
    ON a.attrelid = t.part AND a.attname = c.name AND a.attnum > 0 AND a.attgenerated = ''
  WHERE a.attnum IS NULL GROUP BY t.protected, t.part, t.name, s.inserts
  -- Otherwise the triggers have a new list, and this repair would undo that of trigger_differs.
  HAVING fence_internal.repaired_settings(t.protected) -> 'columns' @> jsonb_agg(c.name);
END;
CREATE FUNCTION fence_internal.declaration_faults(of oid)
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE ROWS 1 LANGUAGE sql SET jit = off
BEGIN ATOMIC
  SELECT d.protected, d.protected, 'trigger_differs', format('table %s', d.name),
    format('%s (the repair %s)', d.words,
      CASE WHEN s = d.registered THEN 'restores the triggers' ELSE 'follows the triggers' END),
    concat_ws('; ',
      -- fence_protect blocks readers, so it is left out if the other call is enough.
      CASE WHEN NOT (lists AND d.only_lists) THEN fence_internal.protect_call(d.protected) END,
      CASE WHEN lists THEN format('SELECT fence.fence_protect_columns(%L, %L, %L)', d.name,
        s ->> 'columns', s ->> 'inserts') END)
  FROM (
    SELECT d.protected, d.name, d.registered, bool_and(d.only_lists) AS only_lists,
      string_agg(format('%s is %s in %s but registered as %s', d.setting, d.value, d.triggers[1],
          d.registered -> d.setting), '; ' ORDER BY d.setting, d.value) AS words
    FROM (
      SELECT t.protected, t.protected_name AS name, r AS registered, d.setting, d.value,
        bool_and(d.decides AND d.trigger = 'fence_truncate') AS only_lists,
        array_agg(concat_ws(' on ', d.trigger, CASE WHEN t.part <> t.protected THEN t.name END)
          ORDER BY t.part <> t.protected, t.name, d.trigger) AS triggers
      FROM fence_internal.protected_part AS t, fence_internal.registration(t.protected) AS r,
        fence_internal.declared_settings(t.protected, t.part) AS d
      WHERE ($1 IS NULL OR t.protected = $1) AND d.value <> r -> d.setting
        -- The order of the listed columns means nothing.
        AND NOT (d.setting = 'columns' AND d.value @> (r -> 'columns')
          AND d.value <@ (r -> 'columns'))
      GROUP BY 1, 2, 3, 4, 5) AS d
    GROUP BY 1, 2, 3) AS d,
    fence_internal.repaired_settings(d.protected) AS s,
    LATERAL (SELECT (s -> 'columns', s -> 'inserts')
      <> (d.registered -> 'columns', d.registered -> 'inserts')) AS changed(lists);
END;
COMMENT ON FUNCTION fence_internal.declaration_faults(oid) IS
'Returns a finding if the triggers and the registration of a protected table disagree, for all'
' tables if NULL';
CREATE OR REPLACE FUNCTION fence_internal.protected_table_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid, NULL::oid, 'gone', format('table %s', p.protected_as), NULL, format('SELECT fence.fence_unprotect(%s)', p.relation::oid)
  FROM fence_internal.protected AS p
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_class AS c WHERE c.oid = p.relation)
  UNION ALL
  SELECT t.protected, t.part, CASE WHEN to_regclass(p.protected_as) IS NULL THEN 'renamed' ELSE 'impostor' END,
    format('table %s', t.name), p.protected_as, fence_internal.protect_call(t.protected)
  FROM fence_internal.protected_part AS t JOIN fence_internal.protected AS p ON p.relation = t.protected
  WHERE t.part = t.protected AND parse_ident(t.name) <> fence_internal.name_parts(p.protected_as)
  UNION ALL
  SELECT * FROM fence_internal.shape_faults('{fence_rows, fence_truncate}');
END;
CREATE OR REPLACE FUNCTION fence_internal.key_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT k.protected, k.protected, w.kind, format('table %s', k.table_name), w.detail, w.repair
  FROM (
    SELECT t.protected, t.name AS table_name, key.name, a.attname, format_type(a.atttypid, a.atttypmod) AS type, o.collisdeterministic,
      -- From 18 on a NOT NULL constraint can be NOT VALID; SET NOT NULL validates it.
      a.attnotnull AND NOT EXISTS (SELECT FROM pg_catalog.pg_constraint AS n
        WHERE n.conrelid = t.protected AND n.contype = 'n' AND n.conkey[1] = a.attnum AND NOT n.convalidated) AS never_null,
      a.atttypid = ANY ('{int2,int4,int8,text,varchar,uuid,bool}'::regtype[]) AS type_is_exact,
      EXISTS (SELECT FROM pg_catalog.pg_attribute AS other WHERE other.attrelid = t.protected AND other.attname = key.name AND NOT other.attisdropped) AS name_is_there,
      (SELECT array_agg(coalesce(now.attname, each.name) ORDER BY each.place) FROM unnest(p.key_columns, p.key_attributes) WITH ORDINALITY AS each(name, number, place)
        LEFT JOIN pg_catalog.pg_attribute AS now ON now.attrelid = t.protected AND now.attnum = each.number AND NOT now.attisdropped) AS present_names
    FROM fence_internal.protected AS p JOIN fence_internal.protected_part AS t ON t.protected = p.relation AND t.part = p.relation
    CROSS JOIN LATERAL unnest(p.key_columns, p.key_attributes) AS key(name, number)
    LEFT JOIN pg_catalog.pg_attribute AS a ON a.attrelid = t.protected AND a.attnum = key.number AND NOT a.attisdropped
    LEFT JOIN pg_catalog.pg_collation AS o ON o.oid = a.attcollation
  ) AS k CROSS JOIN LATERAL (
    SELECT 'key_dropped' AS kind, quote_ident(k.name) AS detail,
      CASE WHEN k.name_is_there THEN fence_internal.protect_call(k.protected)
        ELSE format('SELECT fence.fence_unprotect(%L)', k.table_name) END AS repair
    -- Unless the triggers have a new key, which the repair of trigger_differs applies.
    WHERE CASE WHEN k.attname IS NULL THEN fence_internal.repaired_settings(k.protected) -> 'key_columns' ? k.name END
    UNION ALL
    SELECT 'key_renamed', format('%I is now named %I', k.name, k.attname), fence_internal.protect_call(k.protected, k.present_names)
    WHERE k.attname <> k.name
    UNION ALL
    SELECT 'key_type', format('%I is of type %s', k.attname, k.type || CASE WHEN k.type_is_exact THEN ' with a nondeterministic collation' ELSE '' END),
      format('ALTER TABLE %s ALTER COLUMN %I TYPE text COLLATE "default"', k.table_name, k.attname)
    WHERE NOT k.type_is_exact OR NOT k.collisdeterministic
    UNION ALL
    SELECT 'key_nullable', quote_ident(k.attname), format('ALTER TABLE %s ALTER COLUMN %I SET NOT NULL', k.table_name, k.attname)
    WHERE NOT k.never_null
  ) AS w;
END;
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
    (wanted.type::smallint, wanted.function::oid, '', true, false, wanted.is_constraint)
    -- A dump of 0.1.0 has no arguments, and fence_adopt adds them.
    AND (g.tgparentid <> 0 OR fence_internal.declaration(g.oid) IS NOT NULL OR g.tgnargs = 0 AND t.protected IN (
      SELECT p.relation FROM fence_internal.protected AS p WHERE p.install <> ALL (SELECT i.install FROM fence_internal.install AS i))),
    false)) AS as_made(yes)
  WHERE t.relkind <> 'f' AND NOT (as_made.yes AND g.tgenabled = 'A')
  UNION ALL
  SELECT NULL, s.part, CASE WHEN s.has_rows THEN 'unregistered' ELSE 'detached' END, format('table %s', s.name),
    'all writes are refused', s.repair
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
    UNION ALL SELECT * FROM fence_internal.declaration_faults($1)
    UNION ALL SELECT * FROM fence_internal.protection_trigger_faults()
    UNION ALL SELECT NULL, NULL, 'function', format('function fence_internal.%s()', p.name), NULL, p.repair
    FROM fence_internal.function_faults() AS p WHERE p.name IN ('check_row', 'refuse_truncate')
  ) AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind
  WHERE $1 IS NULL OR $1 IN (f.protected, f.part) OR f.kind = 'function';
END;
CREATE OR REPLACE FUNCTION fence_internal.placements()
RETURNS TABLE(whole oid, first_hash integer, last_hash integer, shard bigint, node_group integer, node text, placed_by xid)
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
    RETURN;
  END IF;
  PERFORM 'PRAGMA:disable:check';
  -- 'h': by hash. 's': replicated by the server alone, so each shard has one placement.
  PERFORM FROM pg_dist_partition AS d JOIN pg_class AS c ON c.oid = d.logicalrelid
  WHERE d.logicalrelid = ANY (fence_internal.key_tables()) AND c.relkind = 'r' AND NOT c.relrowsecurity
    AND d.partmethod = 'h' AND d.repmodel = 's' AND column_to_column_name(d.logicalrelid, d.partkey) = 'key'
  GROUP BY d.colocationid HAVING count(*) = cardinality(fence_internal.key_tables());
  IF FOUND THEN
    RETURN QUERY
    SELECT s.logicalrelid::oid, s.shardminvalue::integer, s.shardmaxvalue::integer, s.shardid, p.groupid,
      CASE WHEN p.groupid <> here.groupid THEN format('%s:%s', n.nodename, n.nodeport) END, p.xmin
    FROM pg_dist_local_group AS here, pg_dist_shard AS s
    JOIN pg_dist_placement AS p ON p.shardid = s.shardid AND p.shardstate = 1
    LEFT JOIN pg_dist_node AS n ON n.groupid = p.groupid AND n.noderole = 'primary'
    WHERE s.logicalrelid = ANY (fence_internal.key_tables()) ORDER BY 1, 2;
  END IF;
END
$$;
CREATE OR REPLACE FUNCTION fence_internal.check_unused() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM 'PRAGMA:disable:check';
  PERFORM fence_internal.refuse_distribution(CASE WHEN success THEN
    'a node already has keys, a purged or shard-bound namespace, or a table protected by epoch, shard or any' ELSE result END)
  FROM run_command_on_all_nodes($query$SELECT EXISTS (SELECT FROM fence_internal.record
    UNION ALL SELECT FROM fence_internal.namespace WHERE floor >= 0 OR shard_space IS NOT NULL
    UNION ALL SELECT FROM fence_internal.protected WHERE authority <> 'delegation')$query$) WHERE result <> 'f';
END
$$;
CREATE OR REPLACE FUNCTION fence.fence_distribute() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF to_regclass('pg_dist_partition') IS NULL THEN
    PERFORM fence_internal.refuse_distribution('Citus is not installed in this database');
  END IF;
  IF EXISTS (SELECT FROM fence_internal.placements()) THEN
    RAISE NOTICE 'keys are already distributed';
    RETURN;
  END IF;
  PERFORM fence_internal.check_unused();
  PERFORM 'PRAGMA:disable:check';
  SET LOCAL citus.enable_unsafe_triggers = on;  -- the guards
  SET LOCAL citus.multi_shard_modify_mode = sequential;  -- as functions need it
  PERFORM create_distributed_table('fence_internal.record', 'key', colocate_with => 'none');
  -- Else Citus would put the user's tables into that group, and fail for their collation.
  PERFORM update_distributed_table_colocation('fence_internal.record', 'none');
  PERFORM create_distributed_table(one, 'key', colocate_with => 'fence_internal.record')
  FROM unnest((fence_internal.key_tables())[2:]) AS one;
  PERFORM FROM fence_internal.placements();
  IF NOT FOUND THEN
    PERFORM fence_internal.refuse_distribution('the entry table is partitioned or has row security, or citus.shard_replication_factor is not 1');
  END IF;
  LOCK fence_internal.record IN EXCLUSIVE MODE;  -- on all nodes, now
  PERFORM fence_internal.check_unused();
  -- Citus makes it on every node, also on later ones, and leaves it on one that loses its metadata:
  -- which must not take its empty tables for the truth (relations.cc).
  CREATE VIEW fence_internal.distributed AS SELECT true AS distributed;
  PERFORM create_distributed_function(one, 'key', colocate_with => 'fence_internal.record')
  FROM fence_internal.key_functions() AS one;
END
$$;
CREATE OR REPLACE FUNCTION fence.fence_install() RETURNS integer
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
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
CREATE OR REPLACE FUNCTION fence_internal.own_objects()
RETURNS TABLE(class oid, id oid, kind text, identity text, name text, owner oid, acl aclitem[])
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT o.class, o.id, o.kind, o.identity, o.name, o.owner, o.acl
  FROM (SELECT p.tableoid, p.oid, p.pronamespace,
        CASE p.prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, p.oid::regprocedure::text,
        n.nspname || '.' || p.proname, p.proowner, coalesce(p.proacl, acldefault('f', p.proowner))
      FROM pg_proc AS p JOIN pg_namespace AS n ON n.oid = p.pronamespace
    UNION ALL
    SELECT c.tableoid, c.oid, c.relnamespace,
      CASE c.relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, c.oid::regclass::text,
      n.nspname || '.' || c.relname, c.relowner, a.acl
    FROM pg_class AS c
    JOIN pg_namespace AS n ON n.oid = c.relnamespace,
      LATERAL (SELECT c.relacl
        UNION ALL
        SELECT t.attacl FROM pg_attribute AS t
        WHERE t.attrelid = c.oid AND t.attacl IS NOT NULL AND NOT t.attisdropped) AS a(acl)
    WHERE c.relkind IN ('r', 'p', 'v', 'f', 'S')
    UNION ALL
    SELECT t.tableoid, t.oid, t.typnamespace, 'DOMAIN', t.oid::regtype::text,
      n.nspname || '.' || t.typname, t.typowner, coalesce(t.typacl, acldefault('T', t.typowner))
    FROM pg_type AS t JOIN pg_namespace AS n ON n.oid = t.typnamespace WHERE t.typtype = 'd'
    UNION ALL
    SELECT n.tableoid, n.oid, n.oid, 'SCHEMA', n.nspname::text, 'schema ' || n.nspname, n.nspowner,
      n.nspacl
    FROM pg_namespace AS n) AS o(class, id, schema, kind, identity, name, owner, acl)
  WHERE o.schema IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
    AND (NOT fence_internal.is_extension()
      OR EXISTS (
        SELECT FROM pg_depend AS d WHERE (d.classid, d.objid, d.deptype) = (o.class, o.id, 'e')))
$$;
COMMENT ON FUNCTION fence_internal.own_objects() IS
'Returns Fence''s schemas, functions, domains and relations';
CREATE FUNCTION fence_internal.first_names(names text[]) RETURNS text STABLE LANGUAGE sql
RETURN concat_ws(' and ', array_to_string(names[1:3], ', '),
  nullif(greatest(cardinality(names) - 3, 0), 0) || ' more');
COMMENT ON FUNCTION fence_internal.first_names(text[]) IS
'Lists the first three names, and counts the others';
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
              ' fence.fence_doctor, fence.fence_verify}')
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
