\echo Use "ALTER EXTENSION fence UPDATE TO '0.3.0'" to load this file. \quit
\ir ../../sql/pg/admin/note-objects.sql
ALTER FUNCTION fence.fence_fingerprint(uuid) PARALLEL SAFE;
GRANT EXECUTE ON FUNCTION fence.fence_key("any") TO PUBLIC;
-- That has recorded the users' grants as initial privileges too, and pg_dump would leave them out.
UPDATE pg_init_privs SET initprivs = ARRAY[makeaclitem(p.proowner, p.proowner, 'EXECUTE', false), makeaclitem(0, p.proowner, 'EXECUTE', false)]
FROM pg_proc AS p WHERE (classoid, objoid) = (p.tableoid, p.oid) AND p.oid = 'fence.fence_key("any")'::regprocedure;
\changes fence--0.2.0.sql ../../sql/pg/install.sql
SELECT pg_catalog.pg_extension_config_dump('fence_internal.handover', '');
SELECT pg_catalog.pg_extension_config_dump('fence_internal.protected_setting', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)');
-- So that fence_purge finds the keys that are released already. It does not work on distributed keys,
-- and a Citus worker would refuse even to plan this statement.
DO $$
BEGIN
  IF to_regclass('fence_internal.distributed') IS NULL THEN
    INSERT INTO fence_internal.handover SELECT namespace, key, epoch, now(), true FROM fence_internal.record
    WHERE epoch >= 0 AND deleted_at IS NULL AND writer = decode(repeat('00', 16), 'hex');
  END IF;
END
$$;
\ir ../../sql/pg/finish.sql
\ir ../../sql/pg/admin/grant-new-objects.sql
-- Citus runs this script on the workers only after it has ended here, so the new functions are distributed
-- by a cursor, which the commit runs. The cursor of the step from 0.1.0 is too old to see them.
DO $$
BEGIN
  IF to_regclass('fence_internal.distributed') IS NULL OR to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
    RETURN;
  END IF;
  IF citus_is_coordinator() THEN
    EXECUTE $query$DECLARE fence_update_0_3_0 CURSOR WITH HOLD FOR
      SELECT create_distributed_function(one, 'key', colocate_with => 'fence_internal.record')::text
      FROM fence_internal.key_functions() AS one$query$;
  END IF;
END
$$;
