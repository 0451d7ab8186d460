-- The SQL edition from 0.2.0 to 0.3.0. Each object is a copy of the one in sql/portable/, where it is
-- explained, with the settings that privileges.sql gives it.

CREATE OR REPLACE FUNCTION fence.fence_version() RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE sql
SET search_path = pg_catalog, pg_temp AS $$SELECT '0.3.0'$$;

ALTER FUNCTION fence_internal.plain STABLE;
ALTER FUNCTION fence_internal.refuse STABLE;
ALTER FUNCTION fence_internal.require STABLE;
ALTER FUNCTION fence_internal.name_fault STABLE;
ALTER FUNCTION fence_internal.checked STABLE;
EXECUTE (SELECT string_agg(format('ALTER FUNCTION %s PARALLEL SAFE', p.oid::regprocedure), ';') FROM pg_proc AS p
  WHERE p.pronamespace = 'fence'::regnamespace AND p.proname IN ('fence_key', 'fence_fingerprint'));

CREATE OR REPLACE FUNCTION fence.fence_fingerprint(writer text) RETURNS text IMMUTABLE PARALLEL SAFE SECURITY DEFINER LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$
BEGIN
  PERFORM fence_internal.require(writer COLLATE "C" ~* '^(([0-9a-f]{4}-?){7}[0-9a-f]{4}|[{]([0-9a-f]{4}-?){7}[0-9a-f]{4}[}])$', @bad_writer);
  RETURN fence_internal.fingerprint(sha256(uuid_send(writer::uuid)));
END $$;
