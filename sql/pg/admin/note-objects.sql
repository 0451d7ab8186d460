-- Notes Fence's objects and their row versions, so that the rest of a script can tell which it has
-- created or replaced, and leaves the others with the privileges and settings that users gave them.
-- A row's xmin would not tell, because several steps of an upgrade run in one transaction.
DO $$
BEGIN
  IF to_regclass('fence_internal.access') IS NOT NULL THEN
    -- As fence_grant_writer does; writers do not wait.
    LOCK fence_internal.access IN SHARE ROW EXCLUSIVE MODE;
  END IF;
  PERFORM set_config('fence_script.earlier',
    coalesce(jsonb_object_agg(format('%s/%s', o.tableoid, o.oid), o.ctid), '{}')::text, true)
  FROM (SELECT tableoid, oid, ctid, pronamespace FROM pg_proc
    UNION ALL SELECT tableoid, oid, ctid, relnamespace FROM pg_class
    UNION ALL SELECT tableoid, oid, ctid, typnamespace FROM pg_type WHERE typtype = 'd'
    UNION ALL SELECT tableoid, oid, ctid, oid FROM pg_namespace) AS o(tableoid, oid, ctid, schema)
  WHERE o.schema IN (to_regnamespace('fence'), to_regnamespace('fence_internal'));
END $$;
