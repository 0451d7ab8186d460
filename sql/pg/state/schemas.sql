DO $$
BEGIN
  IF pg_catalog.to_regclass('fence_internal.assertion') IS NOT NULL THEN
    RAISE EXCEPTION 'configuration: cannot create the extension because this database has the SQL edition of Fence'
      USING ERRCODE = 'ZF012', HINT = 'run fence-from-sql-edition.sql from the server''s extension directory, which replaces the SQL edition and keeps its data';
  ELSIF pg_catalog.to_regnamespace('fence') IS NOT NULL OR pg_catalog.to_regnamespace('fence_internal') IS NOT NULL THEN
    RAISE duplicate_schema USING MESSAGE = 'cannot create the extension because schema fence or fence_internal already exists',
      HINT = 'if a tool created them empty, as Rails'' schema.rb does, run DROP SCHEMA IF EXISTS fence, fence_internal and try again; otherwise rename them';
  END IF;
END
$$;

-- Made here and not before: an attacker who owned a schema could plant functions in
-- it, or drop all of it.
CREATE SCHEMA fence;
COMMENT ON SCHEMA fence IS 'Public functions and views of Fence';
CREATE SCHEMA fence_internal;
COMMENT ON SCHEMA fence_internal IS 'Internal tables and functions of Fence, not for direct use';

DO $$
BEGIN
  IF pg_catalog.getdatabaseencoding() <> 'UTF8' THEN
    RAISE EXCEPTION 'configuration: Fence requires encoding UTF8, but this database has encoding %',
      pg_catalog.getdatabaseencoding()
      USING ERRCODE = 'ZF012', HINT = 'create a database with CREATE DATABASE ... ENCODING ''UTF8'' TEMPLATE template0';
  END IF;
END
$$;
