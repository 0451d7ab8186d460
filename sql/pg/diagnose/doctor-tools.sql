CREATE FUNCTION fence_internal.tool_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'update_outstanding', 'extension fence', e.extversion, 'ALTER EXTENSION fence UPDATE'
  FROM pg_catalog.pg_extension AS e WHERE e.extname = 'fence' AND e.extversion <> fence.fence_version()
  UNION ALL
  SELECT 'index_left_over', format('index %s', i.indexrelid::regclass), NULL, format('DROP INDEX %s', i.indexrelid::regclass)
  FROM pg_catalog.pg_class AS own JOIN pg_catalog.pg_index AS i ON i.indrelid IN (own.oid, own.reltoastrelid)
  WHERE own.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid AND fence_internal.is_rebuilt_index(i.indexrelid)
    AND NOT EXISTS (SELECT FROM pg_catalog.pg_stat_progress_create_index AS p
      WHERE p.datname = current_database() AND p.relid IN (own.oid, own.reltoastrelid));
END;
COMMENT ON FUNCTION fence_internal.tool_faults() IS 'Returns fence_doctor findings about an unfinished upgrade or index rebuild';
