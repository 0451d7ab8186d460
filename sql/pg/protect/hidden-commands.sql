-- While a materialized view is refreshed, the server tells event triggers nothing about the DDL that
-- the view's functions run.

CREATE FUNCTION fence_internal.hides_commands() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN NOT EXISTS (SELECT FROM pg_event_trigger_ddl_commands()) AND fence_internal.is_restricted();
END
$$;
COMMENT ON FUNCTION fence_internal.hides_commands() IS
'Returns whether this event trigger is in a security-restricted operation and is shown no command';

-- A statement that changes a table's triggers, rules, columns, partitions or children holds one of
-- these locks on it, or on the partition or child.
CREATE FUNCTION fence_internal.locked_tables() RETURNS SETOF oid
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT DISTINCT fence_internal.protected_by(l.relation) FROM pg_locks AS l
  WHERE l.pid = pg_backend_pid() AND l.locktype = 'relation'
    AND l.mode IN ('ShareRowExclusiveLock', 'AccessExclusiveLock')
$$;
COMMENT ON FUNCTION fence_internal.locked_tables() IS
'Returns the protected tables that this transaction may have changed with DDL';

CREATE FUNCTION fence_internal.refuse_hidden(tag text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT fence_internal.raise_error('ZF020',
    format('guard_broken: %s cannot be checked while a materialized view is refreshed', tag),
    'run DDL outside the view''s functions, and commit changes to protected tables before a REFRESH')
$$;
COMMENT ON FUNCTION fence_internal.refuse_hidden(text) IS
'Refuses, with ZF020, a statement that an event trigger cannot see';
