-- A table's settings are stored twice: in its triggers, which a schema-diff tool replaces, and in
-- its registration, which that tool takes for data. Each edition has defined `declaration` and
-- `registration`, which return them as objects with the argument names of fence_protect and
-- fence_protect_columns.

-- A partition's row triggers are left out, because the server keeps them equal to the root's.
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

-- Triggers can come from a database with other columns or shard spaces. Counting the columns that
-- fit also finds a repeated name.
CREATE FUNCTION fence_internal.refused_settings(protected oid, settings jsonb)
RETURNS text[] STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT CASE WHEN octet_length(s.namespace) BETWEEN 1 AND @longest_name
        AND CASE WHEN s.key IS NULL
          THEN cardinality(s.key_columns) BETWEEN 1 AND @most_key_columns
          ELSE octet_length(s.key) BETWEEN 1 AND @longest_key END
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

-- The triggers count, because a migration has asked for them. The registration counts where they
-- contradict each other or do not fit the table, and where it comes from a publisher.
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
