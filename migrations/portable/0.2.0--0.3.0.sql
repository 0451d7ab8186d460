\ir ../../sql/pg/admin/note-objects.sql
EXECUTE (SELECT string_agg(format('ALTER FUNCTION %s PARALLEL SAFE', p.oid::regprocedure), ';') FROM pg_proc AS p
  WHERE p.pronamespace = 'fence'::regnamespace AND p.proname IN ('fence_key', 'fence_fingerprint'));
\changes fence-0.2.0.sql ../../sql/portable/definitions.sql
\ir ../../sql/portable/views.sql
\ir ../../sql/portable/finish.sql
GRANT EXECUTE ON FUNCTION fence_internal.ms_left, fence_internal.sessions TO PUBLIC;
