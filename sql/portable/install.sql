-- Fence @VERSION, SQL edition. Run this as a role that may create schemas in the database, and that
-- the application does not use. See docs/operations/managed.md.
--
-- It is one statement, so it is atomic in psql, in a driver and in a migration tool's transaction.
DO $fence$
DECLARE
  callers_path pg_catalog.text := pg_catalog.current_setting('search_path');
  callers_role pg_catalog.text := pg_catalog.current_setting('role');
  installed pg_catalog.text;
  installer pg_catalog.name;
BEGIN
  PERFORM pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
  -- Several instances of an application may migrate at once.
  PERFORM pg_advisory_xact_lock(hashtextextended('fence install', 0));

  SELECT substring(p.prosrc FROM '[0-9][0-9.]+'), pg_get_userbyid(p.proowner) INTO installed, installer
  FROM pg_namespace AS n JOIN pg_proc AS p ON p.pronamespace = n.oid
  WHERE n.nspname = 'fence' AND p.proname = 'fence_version';
  IF EXISTS (SELECT FROM pg_extension WHERE extname = 'fence') THEN
    RAISE 'configuration: cannot install the SQL edition because this database has the extension fence'
      USING ERRCODE = 'ZF012', HINT = 'keep using the extension, which has everything that the SQL edition has';
  ELSIF installed = '@VERSION' THEN
    RAISE NOTICE 'the SQL edition of Fence % is already installed', installed;
  ELSIF installed = '0.2.0' THEN
    IF NOT pg_has_role(installer, 'MEMBER') THEN
      RAISE 'permission denied to upgrade the SQL edition of Fence'
        USING ERRCODE = '42501', HINT = format('connect as role %I, which installed it', installer);
    END IF;
    PERFORM set_config('role', installer, true);  -- so that it owns the new objects too
\ir ../../migrations/portable/0.2.0--0.3.0.sql
    PERFORM set_config('role', callers_role, true);
  ELSIF installed IS NOT NULL THEN
    RAISE 'configuration: cannot install the SQL edition of Fence @VERSION over version %', installed
      USING ERRCODE = 'ZF012', HINT = 'run the script of that version or of a later one';
  ELSIF EXISTS (SELECT FROM pg_namespace WHERE nspname IN ('fence', 'fence_internal')) THEN
    RAISE 'configuration: cannot install Fence because schema fence or fence_internal already exists'
      USING ERRCODE = 'ZF012', HINT = 'rename or drop that schema, because its owner could replace Fence''s functions';
  ELSIF getdatabaseencoding() <> 'UTF8' THEN
    RAISE 'configuration: Fence requires encoding UTF8, but this database has encoding %', getdatabaseencoding()
      USING ERRCODE = 'ZF012', HINT = 'create a database with CREATE DATABASE ... ENCODING ''UTF8'' TEMPLATE template0';
  ELSIF current_setting('server_version_num')::integer < 150000 THEN
    RAISE 'configuration: Fence requires PostgreSQL 15 or later'
      USING ERRCODE = 'ZF012', HINT = 'upgrade the server';
  ELSIF NOT has_database_privilege(current_database(), 'CREATE') THEN
    RAISE 'permission denied to install Fence in this database'
      USING ERRCODE = '42501', HINT = 'connect as the owner of the database, or as a role with CREATE on it';
  ELSE
\ir tables.sql
\ir ../pg/state/messages.sql
\ir refusals.sql
\ir lineage.sql
\ir locks.sql
\ir ownership.sql
\ir claims.sql
\ir leases.sql
\ir logs.sql
\ir protect.sql
\ir views.sql
\ir admin.sql
\ir lacking.sql
\ir ../pg/admin/access.sql
\from_extension
\ir ../pg/admin/overloads.sql
\ir privileges.sql
  END IF;
  PERFORM set_config('search_path', callers_path, true);
END
$fence$;
