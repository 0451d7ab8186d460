\echo Use "ALTER EXTENSION fence UPDATE TO '0.11.0'" to load this file. \quit
\ir ../../sql/pg/admin/note-objects.sql
\changes fence--0.10.0.sql ../../sql/pg/install.sql
\ir ../../sql/pg/finish.sql
\ir ../../sql/pg/admin/grant-new-objects.sql
-- Citus runs this script on the workers only after it has ended here, so the new functions are
-- distributed by a cursor, which the commit runs.
DO $$
BEGIN
  IF to_regclass('fence_internal.distributed') IS NULL OR to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
    RETURN;
  END IF;
  IF citus_is_coordinator() THEN
    EXECUTE $query$DECLARE fence_update_0_11_0 CURSOR WITH HOLD FOR
      SELECT create_distributed_function(routed::regprocedure, 'key',
        colocate_with => 'fence_internal.record')
      FROM unnest(ARRAY['fence.oplog_trimmed(text, text)',
        'fence.fenced_append_new(text, text, bigint, text, bigint[], bytea[], bigint)']) AS routed$query$;
  END IF;
END
$$;
