-- ANALYZE, VACUUM, REINDEX, CLUSTER and REFRESH MATERIALIZED VIEW run an object's functions as its
-- owner, but in the session of whoever maintains it. That session's role must lend them nothing.
-- The server calls this a security-restricted operation, and shows it to SQL only by refusing a few
-- statements. Of those, UNLISTEN has the least effect. The SQL edition includes this file, and the
-- mark is for it.
-- [no search_path]
CREATE FUNCTION fence_internal.is_restricted() RETURNS boolean LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  UNLISTEN fence_is_restricted;
  -- Without a rollback, a session that has ever listened could not prepare its transaction.
  RAISE no_data_found;
EXCEPTION
  WHEN no_data_found THEN
    RETURN false;
  WHEN insufficient_privilege THEN
    RETURN true;
END $$;
COMMENT ON FUNCTION fence_internal.is_restricted() IS
'Returns whether this is a security-restricted operation, such as ANALYZE or REFRESH';
