-- What is wrong with the protection of the user's tables. Reads the catalogs in the caller's
-- snapshot and takes no lock on what it looks at.

CREATE FUNCTION fence_internal.function_faults()
RETURNS TABLE(name text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  -- P48: this script replaces nothing itself, and a test looks for the words.
  SELECT p.proname::text, format('CREATE OR %s FUNCTION fence_internal.%I() RETURNS trigger LANGUAGE c AS %L, %L',
    'REPLACE', p.proname, as_made.probin, 'fence_pg_' || p.proname)
  FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_language AS l ON l.oid = p.prolang,
    pg_catalog.pg_proc AS as_made
  WHERE as_made.oid = 'fence.fence_version()'::regprocedure
    AND p.oid IN ('fence_internal.guard()'::regprocedure, 'fence_internal.guard_access()'::regprocedure,
      'fence_internal.check_row()'::regprocedure, 'fence_internal.refuse_truncate()'::regprocedure)
    AND (l.lanname, p.prosrc, p.probin, p.prosecdef, p.proconfig IS NULL) IS DISTINCT FROM
      ('c', 'fence_pg_' || p.proname, as_made.probin, false, true);
END;
COMMENT ON FUNCTION fence_internal.function_faults() IS 'Returns the Fence trigger functions that have been replaced';

-- definition_of in protection_triggers.cc writes the argument.
CREATE FUNCTION fence_internal.declaration(trigger oid) RETURNS jsonb
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  g record;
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

\ir shared/declarations.sql

-- One that a dump has brought with its triggers has the finding `unregistered` instead.
CREATE FUNCTION fence_internal.recreated_table(protected oid) RETURNS oid STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT c.oid FROM fence_internal.protected AS p JOIN pg_catalog.pg_class AS c ON c.oid = to_regclass(p.protected_as)
  WHERE p.relation = $1 AND c.relkind IN ('r', 'p') AND NOT EXISTS (SELECT FROM pg_catalog.pg_class AS old WHERE old.oid = $1)
    AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger AS g WHERE g.tgrelid = c.oid AND g.tgname = 'fence_rows');
END;
COMMENT ON FUNCTION fence_internal.recreated_table(oid) IS 'Returns the unprotected table that has the name of a dropped protected table, or NULL';

-- With the table's settings, or these instead.
CREATE FUNCTION fence_internal.protect_call(protected oid, key_columns text[] DEFAULT NULL, subscriber text DEFAULT NULL, authority text DEFAULT NULL)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT format('SELECT fence.fence_protect(%L, %L', format('%I.%I', n.nspname, c.relname), p.namespace)
    || CASE WHEN p.key IS NULL OR $2 IS NOT NULL THEN format(', %L', to_jsonb(coalesce($2, p.key_columns))) ELSE format(', key => %L', p.key) END
    || CASE WHEN coalesce($4, p.by) <> 'epoch' THEN format(', by => %L', coalesce($4, p.by)) ELSE '' END
    || CASE WHEN coalesce($3, p.subscriber) <> 'refuse' THEN format(', subscriber => %L', coalesce($3, p.subscriber)) ELSE '' END
    || ')'
  FROM jsonb_to_record(fence_internal.repaired_settings($1)) AS p(namespace text, key_columns text[], key text, by text, subscriber text),
    pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  WHERE c.oid = coalesce(fence_internal.recreated_table($1), $1);
END;
COMMENT ON FUNCTION fence_internal.protect_call(oid, text[], text, text) IS
'Returns the fence_protect call that protects a table again, with its settings or the given ones';

\ir shared/tables.sql

CREATE FUNCTION fence_internal.protected_table_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid, NULL::oid, CASE WHEN recreated IS NULL THEN 'gone' ELSE 'recreated' END, format('table %s', p.protected_as), NULL,
    CASE WHEN recreated IS NULL THEN format('SELECT fence.fence_unprotect(%s)', p.relation::oid)
      ELSE fence_internal.protect_call(p.relation) || fence_internal.settings_calls(p.relation, recreated) END
  FROM fence_internal.protected AS p, fence_internal.recreated_table(p.relation) AS recreated
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_class AS c WHERE c.oid = p.relation)
  UNION ALL
  SELECT t.protected, t.part, CASE WHEN to_regclass(p.protected_as) IS NULL THEN 'renamed' ELSE 'impostor' END,
    format('table %s', t.name), p.protected_as, fence_internal.protect_call(t.protected)
  FROM fence_internal.protected_part AS t JOIN fence_internal.protected AS p ON p.relation = t.protected
  WHERE t.part = t.protected AND parse_ident(t.name) <> fence_internal.name_parts(p.protected_as)
  UNION ALL
  SELECT * FROM fence_internal.shape_faults('{fence_rows, fence_truncate}');
END;
COMMENT ON FUNCTION fence_internal.protected_table_faults() IS 'Returns findings about protected tables themselves';

-- By the number that a key column had when the table was protected.
CREATE FUNCTION fence_internal.key_faults()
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
COMMENT ON FUNCTION fence_internal.key_faults() IS 'Returns findings about the key columns of protected tables';

-- tgtype: 29 is after INSERT, UPDATE and DELETE of each row, 34 before TRUNCATE. A constraint
-- trigger cannot be put in the place of one by a role that has no more than TRIGGER.
CREATE FUNCTION fence_internal.protection_trigger_faults()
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
COMMENT ON FUNCTION fence_internal.protection_trigger_faults() IS
'Returns findings about Fence''s triggers on protected tables';

CREATE FUNCTION fence_internal.protection_faults(of regclass DEFAULT NULL)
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
COMMENT ON FUNCTION fence_internal.protection_faults(regclass) IS
'Returns findings and repairs for one protected table, given by its root or a partition, or for all if NULL. protected is NULL for a finding that belongs to no protected table';
