-- What follows from the definitions. An upgrade runs it again.

-- Only on new tables, because CREATE TRIGGER would wait for the writers of the others.
DO $$
DECLARE
  one text;
  guard text;
BEGIN
  FOR one IN SELECT relname FROM pg_catalog.pg_class
      WHERE relnamespace = 'fence_internal'::regnamespace AND relkind = 'r' AND NOT relhastriggers ORDER BY oid LOOP
    guard := CASE one WHEN 'access' THEN 'guard_access' ELSE 'guard' END;
    EXECUTE pg_catalog.format('CREATE TRIGGER guard_rows BEFORE INSERT OR UPDATE OR DELETE'
      ' ON fence_internal.%I FOR EACH ROW EXECUTE FUNCTION fence_internal.%I()', one, guard);
    EXECUTE pg_catalog.format('CREATE TRIGGER guard_truncate BEFORE TRUNCATE'
      ' ON fence_internal.%I FOR EACH STATEMENT EXECUTE FUNCTION fence_internal.%I()', one, guard);
    EXECUTE pg_catalog.format('ALTER TABLE fence_internal.%I ENABLE ALWAYS TRIGGER guard_rows', one); -- layer: always_trigger
    EXECUTE pg_catalog.format('ALTER TABLE fence_internal.%I ENABLE ALWAYS TRIGGER guard_truncate', one); -- layer: always_trigger
  END LOOP;
END
$$;

-- A function that an upgrade replaces loses its SUPPORT.
DO $$
BEGIN
  EXECUTE (SELECT pg_catalog.string_agg(pg_catalog.format('ALTER FUNCTION %s SUPPORT fence_internal.plan_key_call', one), ';')
    FROM fence_internal.key_functions() AS one);
END
$$;

\ir admin/overloads.sql
