-- What follows from the definitions. An upgrade runs it again.

\ir ../pg/admin/overloads.sql

-- A function whose body is parsed at run time must not resolve names by its caller's search_path.
-- Plans are cached while the tables may be empty, and a sequential scan chosen then would stay.
-- Penalizing that scan would turn on JIT compilation where there is no other plan. A function that
-- sets enable_seqscan itself has no such query, and would notice the cost of each further setting.
EXECUTE (SELECT string_agg(format('ALTER FUNCTION %s SET search_path = pg_catalog, pg_temp %s',
      p.oid::regprocedure,
      CASE WHEN p.prosecdef AND (p.proconfig @> '{enable_seqscan=off}') IS NOT TRUE
        THEN 'SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off' END),
    ';')
  FROM pg_proc AS p
  WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
    AND p.prosqlbody IS NULL
    AND p.ctid::text IS DISTINCT FROM current_setting('fence_script.earlier')::jsonb
        ->> format('%s/%s', p.tableoid, p.oid));

EXECUTE (SELECT string_agg(format('ALTER FUNCTION %s RESET search_path', signature), ';')
  FROM unnest(ARRAY[
\marked no search_path
    ]) AS signature);

\ir ../pg/admin/grant-new-objects.sql
