\echo Use "ALTER EXTENSION fence UPDATE TO '0.3.0'" to load this file. \quit
\ir ../../sql/pg/admin/note-objects.sql
ALTER FUNCTION fence.fence_fingerprint(uuid) PARALLEL SAFE;
GRANT EXECUTE ON FUNCTION fence.fence_key("any") TO PUBLIC;
-- That has recorded the users' grants as initial privileges too, and pg_dump would leave them out.
UPDATE pg_init_privs SET initprivs = ARRAY[makeaclitem(p.proowner, p.proowner, 'EXECUTE', false), makeaclitem(0, p.proowner, 'EXECUTE', false)]
FROM pg_proc AS p WHERE (classoid, objoid) = (p.tableoid, p.oid) AND p.oid = 'fence.fence_key("any")'::regprocedure;
\changes fence--0.2.0.sql ../../sql/pg/install.sql
\ir ../../sql/pg/finish.sql
\ir ../../sql/pg/admin/grant-new-objects.sql
