-- Brings the database from the version "installed", which is NULL in a new one, to this one. It
-- runs as the installer, who then owns the new objects too.
IF installed <> ALL ('{@RELEASES}') THEN
  RAISE 'configuration: this script of Fence @VERSION does not know version % of the SQL edition',
    installed USING ERRCODE = 'ZF012',
    HINT = 'use the script of that version or of a later one';
END IF;
\ir ../pg/admin/begin-upgrade.sql
DECLARE
  -- Functions and comments are always replaced. Replacing anything else would wait for its users,
  -- so each other definition runs only if this is below the release in which it last changed.
  old_version integer[] := string_to_array(coalesce(installed, '0'), '.');
  pinned boolean;
BEGIN

\ir ../pg/admin/note-objects.sql
pinned := installed IS NOT NULL AND NOT EXISTS (
  SELECT FROM pg_proc AS p WHERE p.pronamespace = to_regnamespace('fence_internal')
    AND NOT EXISTS (SELECT FROM unnest(p.proconfig) AS c WHERE c LIKE 'search_path=%'));

\ir ../../migrations/portable/before.sql

\layer definitions.sql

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
-- This takes it from the marked functions again, or else gives it to all.
PERFORM fence.fence_pin_search_path(pinned);

\ir ../pg/admin/grant-new-objects.sql

-- A restore without privileges leaves every function to PUBLIC, so USAGE alone would open them all.
IF has_function_privilege('public', 'fence_internal.set_privileges()', 'EXECUTE')
  AND NOT has_schema_privilege('public', 'fence_internal', 'USAGE')
THEN
  PERFORM fence_internal.set_privileges();
ELSE
  PERFORM fence_internal.grant_to_public();
END IF;

\ir ../../migrations/portable/after.sql
END;
\ir ../pg/admin/end-upgrade.sql
