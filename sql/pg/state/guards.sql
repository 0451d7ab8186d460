-- Nobody writes to Fence's tables but its functions, which go past triggers. ALWAYS:
-- session_replication_role must not switch them off.
CREATE FUNCTION fence_internal.guard() RETURNS trigger
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_guard';
COMMENT ON FUNCTION fence_internal.guard() IS
'Trigger function that refuses direct writes with ZF005. The table''s owner may insert missing rows, as a restore does';
CREATE FUNCTION fence_internal.guard_access() RETURNS trigger
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_guard_access';
COMMENT ON FUNCTION fence_internal.guard_access() IS
'Trigger function that lets the table''s owner insert and delete rows and refuses other writes with ZF005. It also invalidates the privileges that sessions have cached';

DO $$
DECLARE
  one text;
  guard text;
BEGIN
  FOR one IN SELECT relname FROM pg_catalog.pg_class
      WHERE relnamespace = 'fence_internal'::regnamespace AND relkind = 'r' ORDER BY oid LOOP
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
