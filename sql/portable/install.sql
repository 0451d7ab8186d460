-- Fence @VERSION, SQL edition. Run this as a role that may create schemas in the database, and that
-- the application does not use. See docs/operations/managed.md.
--
-- It installs, upgrades an earlier version, completes a schema-only copy, or leaves the same or a
-- later version as it is. It is one statement, so it is atomic in psql, in a driver and in a
-- migration tool's transaction.
--
-- Each definition stands once, and its marks stand above it:
--
--   [PUBLIC may execute], [PUBLIC may select]
--       PUBLIC has that privilege. Other objects are for the installer, except that readers and
--       writers get those that fence_internal.traits() lists.
--   [no search_path]
--       The function uses its caller's, and is never SECURITY DEFINER. Either the mark says that it
--       qualifies every name, or Fence calls it only after it has set the search_path.
--
-- A function with RETURN or BEGIN ATOMIC in place of AS resolves its names when it is created. Any
-- other function without the mark gets search_path = pg_catalog, pg_temp after the definitions.
-- fence_pin_search_path() gives it to all.
--
-- Loops create overloads for other argument types. Each only casts and calls the function of the
-- same name, and has its privileges. File names in comments refer to sql/ in Fence's sources.
DO $fence$
DECLARE
  callers_path pg_catalog.text := pg_catalog.current_setting('search_path');
  callers_role pg_catalog.text := pg_catalog.current_setting('role');
  version_function pg_catalog.oid;
  installed pg_catalog.text;
  installer pg_catalog.name;
BEGIN
  PERFORM pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
  -- Several instances of an application may migrate at once.
  PERFORM pg_advisory_xact_lock(hashtextextended('fence install', 0));

  -- Above READ COMMITTED the snapshot is older than the lock, so the version is read from the
  -- catalog cache.
  SELECT p.oid, pg_get_userbyid(p.proowner) INTO version_function, installer FROM pg_proc AS p
  WHERE p.pronamespace = to_regnamespace('fence') AND p.proname = 'fence_version';
  IF NOT FOUND AND has_schema_privilege(to_regnamespace('fence'), 'USAGE') THEN
    version_function := to_regprocedure('fence.fence_version()');
  END IF;
  installed :=
    substring(pg_get_functiondef(version_function) FROM 'SELECT ''([0-9]+[.][0-9]+[.][0-9]+)''');
  IF EXISTS (SELECT FROM pg_extension WHERE extname = 'fence') THEN
    RAISE 'configuration: cannot install the SQL edition because this database has the extension'
          ' fence'
        USING ERRCODE = 'ZF012',
      HINT = 'keep using the extension, which has everything that the SQL edition has';
  ELSIF string_to_array(installed, '.')::integer[] >= string_to_array('@VERSION', '.')::integer[]
  THEN
    RAISE NOTICE 'the SQL edition of Fence % is already installed', installed;
    IF installed <> '@VERSION' OR NOT pg_has_role(installer, 'MEMBER') THEN
      PERFORM set_config('search_path', callers_path, true);
      RETURN;
    END IF;
  ELSIF installed IS NOT NULL THEN
    IF NOT pg_has_role(installer, 'MEMBER') THEN
      RAISE 'permission denied to upgrade the SQL edition of Fence'
        USING ERRCODE = '42501', HINT = format('connect as role %I, which installed it', installer);
    END IF;
  ELSIF EXISTS (SELECT FROM pg_namespace WHERE nspname IN ('fence', 'fence_internal')) THEN
    -- Their owner could replace Fence's functions.
    RAISE 'configuration: cannot install Fence because schema fence or fence_internal already'
          ' exists'
        USING ERRCODE = 'ZF012',
      HINT = 'if a tool created them empty, as Rails'' schema.rb does, run'
        ' DROP SCHEMA IF EXISTS fence, fence_internal and try again; otherwise rename them';
  ELSIF getdatabaseencoding() <> 'UTF8' THEN
    RAISE 'configuration: Fence requires encoding UTF8, but this database has encoding %',
      getdatabaseencoding() USING ERRCODE = 'ZF012',
      HINT = 'create a database with CREATE DATABASE ... ENCODING ''UTF8'' TEMPLATE template0';
  ELSIF current_setting('server_version_num')::integer < 150000 THEN
    RAISE 'configuration: Fence requires PostgreSQL 15 or later'
      USING ERRCODE = 'ZF012', HINT = 'upgrade the server';
  ELSIF NOT has_database_privilege(current_database(), 'CREATE') THEN
    RAISE 'permission denied to install Fence in this database' USING ERRCODE = '42501',
      HINT = 'connect as the owner of the database, or as a role with CREATE on it';
  END IF;

  -- Only if necessary, because a SECURITY DEFINER function cannot set the role.
  IF installer <> current_user THEN
    PERFORM set_config('role', installer, true);
  END IF;

  IF installed IS DISTINCT FROM '@VERSION' THEN
\ir upgrade.sql
  END IF;

  IF installed IS NULL THEN
    PERFORM fence.fence_install();
  ELSIF NOT EXISTS (TABLE fence_internal.lineage) THEN
    PERFORM fence.fence_install(),
      CASE WHEN NOT has_schema_privilege('public', 'fence_internal', 'USAGE')
        THEN fence_internal.set_privileges() END;
    RAISE NOTICE 'completed this schema-only copy of Fence, which has no grants;'
      ' call fence_grant_writer again';
  END IF;
  IF current_setting('role') <> callers_role THEN
    PERFORM set_config('role', callers_role, true);
  END IF;
  PERFORM set_config('search_path', callers_path, true);
END
$fence$;
