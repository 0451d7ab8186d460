\ir ../../sql/pg/admin/note-objects.sql
\changes fence-0.4.0.sql ../../sql/portable/definitions.sql
\ir ../../sql/portable/finish.sql
GRANT EXECUTE ON FUNCTION fence_internal.read_log, fence_internal.read_keys,
  fence_internal.update_list, fence_internal.update_mode, fence_internal.require_relation TO PUBLIC;
EXECUTE (SELECT string_agg(format('GRANT EXECUTE ON FUNCTION %s TO PUBLIC', oid::regprocedure), ';')
  FROM pg_proc WHERE pronamespace = 'fence'::regnamespace AND proname = 'fence_key');
