-- What is left of refusals when their transactions are rolled back. Kept beside the
-- tables, so that a refused transaction can leave it; lost when the server restarts.

CREATE FUNCTION fence_internal.refusals()
RETURNS TABLE(number bigint, at timestamptz, pid integer, role oid, application_name text, code text, namespace text, key text,
  asserted_epoch bigint, asserted_writer text, stored_epoch bigint, stored_writer text)
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_refusals';
COMMENT ON FUNCTION fence_internal.refusals() IS 'Returns the latest refusals in the namespaces that the caller may read';
CREATE FUNCTION fence_internal.stat()
RETURNS TABLE(code text, name text, count bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_stat';
COMMENT ON FUNCTION fence_internal.stat() IS 'Returns the number of errors with each ZF code in this database';

CREATE VIEW fence.fence_refusals AS
SELECT r.at, r.pid, pg_catalog.pg_get_userbyid(r.role) AS role, r.application_name, r.code, r.namespace, r.key,
  r.asserted_epoch, r.asserted_writer, r.stored_epoch, r.stored_writer
FROM fence_internal.refusals() AS r ORDER BY r.number;
COMMENT ON VIEW fence.fence_refusals IS
'The latest 512 refusals of ownership and the latest 128 writes to protected tables without an assertion, oldest first, with the session and the asserted and stored owner. Writers appear as fingerprints. Rows survive a rollback but not a server restart.';

CREATE VIEW fence.fence_stat AS
SELECT s.code, s.name, s.count FROM fence_internal.stat() AS s;
COMMENT ON VIEW fence.fence_stat IS
'Number of times that each ZF error was raised in this database since the server started. count is NULL if Fence cannot store the counters, and the server log then gives the reason.';
