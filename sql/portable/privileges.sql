-- Also the repair after a restore without privileges.
CREATE FUNCTION fence_internal.set_privileges() RETURNS void LANGUAGE sql AS $$
  REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM PUBLIC;
  -- Views, triggers and fence_protect call these as their user. With the installer's privileges, check_row and
  -- pending_trim read only the caller's own assertions, and register requires the table's owner.
  GRANT USAGE ON SCHEMA fence_internal TO PUBLIC;
  GRANT EXECUTE ON FUNCTION fence_internal.check_row, fence_internal.register, fence_internal.refuse_write, fence_internal.drop_triggers,
    fence_internal.tree, fence_internal.table_fault, fence_internal.joined, fence_internal.refuse, fence_internal.require,
    fence_internal.lacks, fence_internal.plain, fence_internal.escaped, fence_internal.checked, fence_internal.name_fault,
    fence_internal.string_fault, fence_internal.check_list, fence_internal.elements, fence_internal.fingerprint,
    fence_internal.pending_trim, fence_internal.ms_since, fence_internal.key_lock, fence_internal.queue TO PUBLIC;
  SELECT fence_internal.grant_access(r.rolname, a.namespace, a.may_write)
    FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role
$$;

-- The settings and privileges of all objects above.
DO $$
DECLARE
  statement text;
BEGIN
  FOR statement IN
    -- A function whose body is parsed at run time must not resolve names by its caller's search_path.
    -- Plans are cached while the tables may be empty, and a sequential scan chosen then would stay.
    -- Penalizing that scan would turn on JIT compilation where there is no other plan. An append has
    -- no such query, and would notice the cost of each setting.
    SELECT format('ALTER FUNCTION %s SET search_path = pg_catalog, pg_temp %s', p.oid::regprocedure,
      CASE WHEN p.proname IN ('fenced_append', 'check_entry') THEN 'SET enable_seqscan = off'
        WHEN p.prosecdef THEN 'SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off' END)
    FROM pg_proc AS p WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace) AND p.prosqlbody IS NULL
    -- ALTER DEFAULT PRIVILEGES may have given the application everything that the installer creates.
    UNION ALL
    SELECT DISTINCT format('REVOKE ALL ON %s fence, fence_internal FROM %s', o.kind, CASE a.grantee WHEN 0
      THEN 'PUBLIC' ELSE a.grantee::regrole::text END)
    FROM pg_default_acl AS d, aclexplode(d.defaclacl) AS a,
      unnest('{SCHEMA, ALL TABLES IN SCHEMA, ALL SEQUENCES IN SCHEMA, ALL FUNCTIONS IN SCHEMA}'::text[]) AS o(kind)
    WHERE d.defaclnamespace = 0 AND a.grantee <> d.defaclrole AND pg_get_userbyid(d.defaclrole) = current_user
  LOOP
    EXECUTE statement;
  END LOOP;
END $$;

PERFORM fence_internal.set_privileges(), fence.fence_install();
