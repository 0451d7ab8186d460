-- A function with a SET clause is never inlined, and pays for the setting in each call. So those
-- that need no search_path have none, unless a linter demands it. The build makes the list from the
-- marks.
CREATE FUNCTION fence.fence_pin_search_path(pinned boolean DEFAULT true)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  marked regprocedure[] := ARRAY[
\marked no search_path
  ];
  changed regprocedure[];
  one regprocedure;
  stale text;
BEGIN
  PERFORM fence_internal.require(pinned IS NOT NULL,
    ARRAY['ZF010', 'out_of_range: pinned is NULL', 'pass true or false']);
  -- Upgrades and grants take this lock too, and would fail on a row of pg_proc that we change.
  LOCK fence_internal.access IN SHARE ROW EXCLUSIVE MODE;
  changed := ARRAY(SELECT p.oid FROM pg_proc AS p
    -- Users may have functions of their own in schema fence.
    WHERE (p.pronamespace = 'fence_internal'::regnamespace
        OR p.pronamespace = 'fence'::regnamespace
          AND p.proname IN (SELECT t.name FROM fence_internal.traits() AS t))
      AND (p.prosqlbody IS NOT NULL OR p.oid = ANY (marked))
      -- A pinned try would not be inlined, and so lose its caller's snapshot.
      AND p.proname NOT IN ('try_fence_acquire', 'try_fence_lock')
      AND pinned <> EXISTS (SELECT FROM unnest(p.proconfig) AS c WHERE c LIKE 'search_path=%'));
  FOREACH one IN ARRAY changed LOOP
    EXECUTE format('ALTER FUNCTION %s %s', one,
      CASE WHEN pinned THEN 'SET search_path = pg_catalog, pg_temp' ELSE 'RESET search_path' END);
  END LOOP;
  -- A session keeps the expression of an index or a partition key with its functions inlined, and
  -- only the table's owner could make it read that again.
  SELECT string_agg(DISTINCT d.objid::regclass::text, ', ') INTO stale FROM pg_depend AS d
  WHERE (d.classid, d.refclassid) = ('pg_class'::regclass, 'pg_proc'::regclass)
    AND d.refobjid = ANY (changed);
  IF stale IS NOT NULL THEN
    RAISE WARNING 'open sessions no longer match queries to the expressions of %',
      fence_internal.escaped(stale)
      USING HINT = 'reconnect them, or their queries are slower and ON CONFLICT can raise 42P10';
  END IF;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;
COMMENT ON FUNCTION fence.fence_pin_search_path(boolean) IS
'Sets a search_path on every function of Fence except try_fence_acquire and try_fence_lock, for'
' linters, or with false undoes that. Results stay the same, but calls are slower.'
' For the installer. Raises ZF010 for NULL.';
