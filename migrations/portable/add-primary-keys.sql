-- Adds the primary keys that releases before 0.6.0 lack. That blocks Fence's calls until the
-- commit, so it comes last, and is left out in a transaction block if other sessions are connected.
-- It is also left out under logical replication, whose two sides must agree on the keys.
IF (statement_timestamp() = now() AND current_query() !~* E'^\\s*(BEGIN|START)'
    OR NOT EXISTS (SELECT FROM pg_stat_activity AS a
      WHERE a.datname = current_database() AND a.pid <> pg_backend_pid()
        AND a.usesysid IS NOT NULL))
  AND NOT EXISTS (SELECT FROM pg_publication_tables AS p
    WHERE (p.schemaname, p.tablename) = ('fence_internal', 'access'))
  AND NOT EXISTS (
    SELECT FROM pg_subscription_rel AS s WHERE s.srrelid = 'fence_internal.access'::regclass)
THEN
  -- It never joins the queue for a lock, so no call waits behind it and none can deadlock with it.
  FOR attempt IN 1..50 LOOP
    BEGIN
      PERFORM fence_internal.add_primary_keys(wait => false);
      EXIT;
    EXCEPTION
      WHEN lock_not_available THEN
        PERFORM pg_sleep(0.004);
      WHEN integrity_constraint_violation OR serialization_failure THEN  -- the snapshot is too old
        EXIT;
    END;
  END LOOP;
END IF;
