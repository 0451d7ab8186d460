\echo Use "ALTER EXTENSION fence UPDATE TO '0.6.0'" to load this file. \quit
\ir ../../sql/pg/admin/note-objects.sql
\changes fence--0.5.0.sql ../../sql/pg/install.sql
\ir ../../sql/pg/finish.sql
\ir ../../sql/pg/admin/grant-new-objects.sql

-- A session keeps the library that it has loaded, and those before 0.6.0 refuse the table access
-- with its new column. Any session that is older than the library's file may have one of them.
DO $$
DECLARE
  installed_at timestamptz := (
    SELECT (pg_stat_file(setting || '/fence.so', true)).change FROM pg_config
    WHERE name = 'PKGLIBDIR');
  loaded_at timestamptz := CASE
    WHEN current_setting('shared_preload_libraries') ~ '[[:<:]]fence[[:>:]]'
      THEN pg_postmaster_start_time()
    ELSE (SELECT min(backend_start) FROM pg_stat_activity WHERE datname = current_database()) END;
BEGIN
IF loaded_at >= installed_at THEN
\ir add-primary-keys.sql
END IF;
END $$;
