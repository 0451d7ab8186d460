-- What Fence grants to PUBLIC, because views, triggers and fence_protect use it as their caller.
-- fence_doctor reports anything more or less. The build makes these lists from the marks.
CREATE FUNCTION fence_internal.public_privileges()
RETURNS TABLE(privilege text, object text) STABLE LANGUAGE sql AS $$
  VALUES ('USAGE', 'SCHEMA fence_internal')
  UNION ALL
  SELECT 'SELECT', format('TABLE %s', name::regclass) FROM unnest(ARRAY[
\marked PUBLIC may select
    ]) AS name
  UNION ALL
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure) FROM unnest(ARRAY[
\marked PUBLIC may execute
    ]) AS signature
  JOIN pg_proc AS marked ON marked.oid = signature::regprocedure
  JOIN pg_proc AS p ON (p.proname, p.pronamespace) = (marked.proname, marked.pronamespace)
  -- In schema fence, the other functions of that name are its generated overloads.
  WHERE p.oid = marked.oid OR p.pronamespace = 'fence'::regnamespace
$$;

CREATE FUNCTION fence_internal.grant_to_public() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE (SELECT string_agg(format('GRANT %s ON %s TO PUBLIC', p.privilege, p.object), ';')
    FROM fence_internal.public_privileges() AS p);
END $$;

-- The repair after a restore without privileges.
CREATE FUNCTION fence_internal.set_privileges() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM PUBLIC;
  REVOKE ALL ON DOMAIN fence_internal.invoker FROM PUBLIC;
  PERFORM fence_internal.grant_to_public();
  PERFORM fence_internal.grant_access(r.rolname, a.namespace, a.may_write)
  FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role;
END $$;
