-- What fence_doctor finds of protected tables and Fence's own. Each edition has defined
-- protect_call and protected_settings, and included declarations.sql.

CREATE FUNCTION fence_internal.name_to_store(relation oid) RETURNS text
STABLE LANGUAGE sql SET quote_all_identifiers = off
RETURN (pg_identify_object('pg_catalog.pg_class'::regclass, relation, 0)).identity;
COMMENT ON FUNCTION fence_internal.name_to_store(oid) IS
'Returns the qualified name of a table, whatever the session''s settings';

-- Quotes do not count: releases before 0.5.0 followed quote_all_identifiers, and each major version
-- has its own keywords. They also stored a number for a table that had been dropped.
CREATE FUNCTION fence_internal.name_parts(stored text) RETURNS text[] IMMUTABLE LANGUAGE sql
RETURN CASE WHEN stored !~ '^[0-9]' THEN parse_ident(stored) END;
COMMENT ON FUNCTION fence_internal.name_parts(text) IS
'Returns the schema and the name in the stored name of a table';

-- If the new table lacks one of the listed columns, it may only have been renamed, so all columns
-- are the owner's.
CREATE FUNCTION fence_internal.settings_calls(protected oid, successor oid)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT concat(
    CASE WHEN s.columns IS NOT NULL OR s.inserts <> 'owner'
      THEN format('; SELECT fence.fence_protect_columns(%L, %L, %L)', name,
        CASE WHEN 'columns' <> ALL (
            fence_internal.refused_settings($2, fence_internal.registration($1)))
          THEN to_jsonb(s.columns) END, s.inserts) END,
    CASE WHEN s.mode <> 'refuse'
      THEN format('; SELECT fence.fence_protect_mode(%L, %L)', name, s.mode) END)
  FROM fence_internal.protected_settings AS s, fence_internal.name_to_store($2) AS name
  WHERE s.relation = $1;
END;
COMMENT ON FUNCTION fence_internal.settings_calls(oid, oid) IS
'Returns the calls that follow fence_protect to give a table the settings of the one whose name it'
' has taken';

-- The tables that are protected, and their partitions at any depth.
-- Reads pg_inherits, because pg_partition_tree would lock every partition.
CREATE VIEW fence_internal.protected_part AS
WITH RECURSIVE tree(protected, part) AS (
  SELECT p.relation::oid, p.relation::oid FROM fence_internal.protected AS p
  UNION ALL
  SELECT t.protected, i.inhrelid FROM tree AS t
  JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part AND NOT i.inhdetachpending
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid AND c.relispartition)
SELECT t.protected, t.part, format('%I.%I', n.nspname, c.relname) AS name, c.relkind,
  c.relpersistence, c.relhastriggers,
  format('%I.%I', root_n.nspname, root.relname) AS protected_name
FROM tree AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
JOIN pg_catalog.pg_class AS root ON root.oid = t.protected
JOIN pg_catalog.pg_namespace AS root_n ON root_n.oid = root.relnamespace;
COMMENT ON VIEW fence_internal.protected_part IS
'Protected tables and their partitions. Each protected table also appears as a part of itself';

CREATE FUNCTION fence_internal.shape_faults(own_triggers name[])
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT t.protected, t.part, 'unlogged', format('table %s', t.name), NULL,
    format('ALTER TABLE %s SET LOGGED', t.name)
  FROM fence_internal.protected_part AS t WHERE t.relpersistence <> 'p'
  UNION ALL
  SELECT t.protected, t.part, 'triggers_unseen', format('table %s', t.name), NULL,
    format('UPDATE pg_catalog.pg_class SET relhastriggers = true WHERE oid = %L::regclass', t.name)
  FROM fence_internal.protected_part AS t
  WHERE NOT t.relhastriggers
    AND EXISTS (SELECT FROM pg_catalog.pg_trigger AS g WHERE g.tgrelid = t.part)
  UNION ALL
  SELECT t.protected, i.inhrelid, 'child', format('table %I.%I', n.nspname, c.relname), t.name,
    format('ALTER TABLE %I.%I NO INHERIT %s', n.nspname, c.relname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid AND NOT c.relispartition
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'f')
  UNION ALL
  SELECT t.protected, i.inhrelid, 'detach_pending', format('table %I.%I', n.nspname, c.relname),
    t.name,
    format(
      'ALTER TABLE %s DETACH PARTITION %I.%I FINALIZE; DROP TRIGGER fence_truncate ON %2$I.%3$I',
      t.name, n.nspname, c.relname)
  FROM fence_internal.protected_part AS t
  JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part AND i.inhdetachpending
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  UNION ALL
  SELECT t.protected, t.part, CASE c.relkind WHEN 'p' THEN 'attached' ELSE 'parent' END,
    format('table %s', t.name), format('%I.%I', n.nspname, c.relname),
    CASE c.relkind
      WHEN 'p' THEN format('ALTER TABLE %I.%I DETACH PARTITION %s', n.nspname, c.relname, t.name)
      ELSE format('ALTER TABLE %s NO INHERIT %I.%I', t.name, n.nspname, c.relname) END
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhrelid = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhparent
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE t.part = t.protected
  UNION ALL
  SELECT t.protected, t.part, 'foreign_partition', format('foreign table %s', t.name),
    t.protected_name, format('ALTER TABLE %I.%I DETACH PARTITION %s', n.nspname, c.relname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhrelid = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhparent
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  WHERE t.relkind = 'f' AND t.part <> t.protected
  UNION ALL
  -- That of a partition goes with the one that it was made for.
  SELECT t.protected, t.part, 'foreign_trigger', format('trigger %I on %s', g.tgname, t.name), NULL,
    format('DROP TRIGGER %I ON %s', g.tgname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_trigger AS g ON g.tgrelid = t.part
  WHERE NOT g.tgisinternal AND g.tgparentid = 0 AND g.tgname <> ALL ($1)
  UNION ALL
  SELECT t.protected, t.part, 'rule', format('rule %I on %s', r.rulename, t.name), NULL,
    format('DROP RULE %I ON %s', r.rulename, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = t.part;
END;
COMMENT ON FUNCTION fence_internal.shape_faults(name[]) IS
'Returns findings about the persistence, inheritance, rules and user triggers of protected tables';

CREATE FUNCTION fence_internal.column_faults()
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
COMMENT ON FUNCTION fence_internal.column_faults() IS
'Returns findings about the columns that fence_protect_columns has listed';

-- The planner expects so many settings that it would compile the query, which takes seconds.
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

-- Not among the protection_faults, because the DDL guard refuses every statement on a table that
-- has one of those.
CREATE FUNCTION fence_internal.protection_choices()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'mode_warn', format('table %s', t.name), NULL,
    format('SELECT fence.fence_protect_mode(%L, ''refuse'')', t.name)
  FROM fence_internal.protected_settings AS s
  JOIN fence_internal.protected_part AS t ON t.protected = s.relation AND t.part = s.relation
  WHERE s.mode = 'warn'
  UNION ALL
  SELECT 'constant_key', format('table %s', t.name), quote_ident(p.key),
    fence_internal.protect_call(p.relation, ARRAY[p.key])
  FROM fence_internal.protected AS p
  JOIN fence_internal.protected_part AS t ON t.protected = p.relation AND t.part = p.relation
  JOIN pg_catalog.pg_attribute AS a ON a.attrelid = t.part AND a.attname = p.key AND a.attnum > 0;
END;
COMMENT ON FUNCTION fence_internal.protection_choices() IS
'Returns fence_doctor findings about how tables were chosen to be protected';

CREATE FUNCTION fence_internal.is_rebuilt_index(index oid) RETURNS boolean STABLE LANGUAGE sql
RETURN (SELECT c.relname ~ '_cc(new|old)[0-9]*$|^index_[0-9]+$' FROM pg_catalog.pg_class AS c
  WHERE c.oid = index);
COMMENT ON FUNCTION fence_internal.is_rebuilt_index(oid) IS
'Returns whether an index has a temporary name from REINDEX CONCURRENTLY or pg_repack';

CREATE FUNCTION fence_internal.own_part_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  -- But for those that REINDEX CONCURRENTLY makes or leaves behind.
  SELECT 'own_index', format('index fence_internal.%I', c.relname), NULL,
    format('REINDEX INDEX fence_internal.%I', c.relname)
  FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid
    AND NOT fence_internal.is_rebuilt_index(c.oid)
  UNION ALL
  SELECT 'own_rule', format('rule %I on fence_internal.%I', r.rulename, c.relname), NULL,
    format('DROP RULE %I ON fence_internal.%I', r.rulename, c.relname)
  FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = c.oid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p');
END;
COMMENT ON FUNCTION fence_internal.own_part_faults() IS
'Returns findings about indexes and rules on Fence''s tables';

CREATE FUNCTION fence_internal.tool_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'update_outstanding', 'extension fence', e.extversion, 'ALTER EXTENSION fence UPDATE'
  FROM pg_catalog.pg_extension AS e
  WHERE e.extname = 'fence' AND e.extversion <> fence.fence_version()
  UNION ALL
  SELECT 'index_left_over', format('index %s', i.indexrelid::regclass), NULL,
    format('DROP INDEX %s', i.indexrelid::regclass)
  FROM pg_catalog.pg_class AS own
  JOIN pg_catalog.pg_index AS i ON i.indrelid IN (own.oid, own.reltoastrelid)
  WHERE own.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid
    AND fence_internal.is_rebuilt_index(i.indexrelid)
    AND NOT EXISTS (
      SELECT FROM pg_catalog.pg_stat_progress_create_index AS p
      WHERE p.datname = current_database() AND p.relid IN (own.oid, own.reltoastrelid));
END;
COMMENT ON FUNCTION fence_internal.tool_faults() IS
'Returns fence_doctor findings about an unfinished upgrade or index rebuild';
