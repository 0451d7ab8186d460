-- The SQL edition from 0.2.0 to 0.3.0. Each object is a copy of the one in sql/portable/, where it is
-- explained, with the settings that privileges.sql gives it.

CREATE OR REPLACE FUNCTION fence.fence_version() RETURNS text IMMUTABLE LANGUAGE sql
SET search_path = pg_catalog, pg_temp AS $$SELECT '0.3.0'$$;
