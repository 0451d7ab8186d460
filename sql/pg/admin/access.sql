-- The grants of readers and writers. Under Citus the rights are those of each node, and so are
-- the GRANTs that go with them. The SQL edition includes this file.

CREATE FUNCTION fence_internal.privileges(may_write boolean)
RETURNS TABLE(privilege text, object text, acl aclitem[], owner oid) STABLE LANGUAGE sql
SET search_path = pg_catalog, pg_temp AS $$
  WITH granted AS (
    SELECT * FROM fence_internal.traits() AS t
    WHERE t.access = 'read' OR t.access = 'write' AND may_write)
  SELECT 'USAGE', 'SCHEMA fence', n.nspacl, n.nspowner FROM pg_namespace AS n
  WHERE n.nspname = 'fence'
  UNION ALL
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure), p.proacl, p.proowner
  FROM granted AS g JOIN pg_proc AS p ON p.proname = g.name
  WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
  UNION ALL
  -- SELECT on fenced_append is for RETURNING; it shows nothing.
  SELECT w.privilege, format('TABLE %s', c.oid::regclass), c.relacl, c.relowner FROM granted AS g
  JOIN pg_class AS c ON c.relname = g.name, unnest('{SELECT, INSERT}'::text[]) AS w(privilege)
  WHERE c.relnamespace = 'fence'::regnamespace AND (w.privilege = 'SELECT' OR g.access = 'write')
$$;
COMMENT ON FUNCTION fence_internal.privileges(boolean) IS
'Returns the privileges that a reader or a writer is granted';

CREATE FUNCTION fence_internal.grant_access(role name, namespace text, may_write boolean)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
SET citus.enable_ddl_propagation = off AS $$
DECLARE
  grantee regrole := fence_internal.begin_access(role, namespace);
BEGIN
  INSERT INTO fence_internal.access(role, namespace, may_write)
  SELECT grantee, grant_access.namespace, grant_access.may_write
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.access AS a
    WHERE a.role = grantee AND a.may_write = grant_access.may_write
      AND (a.namespace = grant_access.namespace
        OR a.namespace IS NULL AND grant_access.namespace IS NULL));
  -- Only what is missing: each GRANT leaves a dead catalog row, which the next one has to pass.
  EXECUTE coalesce((
      SELECT string_agg(format('GRANT %s ON %s TO %I', o.privilege, o.object, role), ';')
      FROM fence_internal.privileges(may_write) AS o
      WHERE (o.acl @> makeaclitem(grantee, o.owner, o.privilege, false)) IS NOT TRUE),
    '');
END
$$;
COMMENT ON FUNCTION fence_internal.grant_access(name, text, boolean) IS
'Implements fence_grant_writer and fence_grant_reader';

-- With its last right a role loses what the server gave it for Fence, so that it can be
-- dropped.
CREATE FUNCTION fence_internal.revoke_access(role name, namespace text, may_write boolean)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
SET citus.enable_ddl_propagation = off AS $$
DECLARE
  grantee regrole := fence_internal.begin_access(role, namespace);
BEGIN
  DELETE FROM fence_internal.access AS a
  WHERE NOT EXISTS (SELECT FROM pg_roles AS r WHERE r.oid = a.role);
  DELETE FROM fence_internal.access AS a
  WHERE a.role = grantee AND a.may_write = revoke_access.may_write
    AND (revoke_access.namespace IS NULL OR a.namespace = revoke_access.namespace);
  IF NOT FOUND THEN
    RAISE NOTICE 'role % does not have this grant', fence_internal.escaped(role);
  END IF;
  IF EXISTS (SELECT FROM fence_internal.access AS a
      WHERE a.role = grantee AND a.may_write = revoke_access.may_write AND a.namespace IS NULL) THEN
    RAISE NOTICE 'role % still has a grant for all namespaces', fence_internal.escaped(role);
  END IF;
  -- The owner's rights come from no grant.
  PERFORM FROM fence_internal.access AS a WHERE a.role = grantee
  UNION ALL
  SELECT FROM pg_class AS c
  WHERE c.oid = 'fence_internal.access'::regclass AND c.relowner = grantee;
  IF NOT FOUND THEN
    EXECUTE format('REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM %I', role);
    EXECUTE format('REVOKE ALL ON ALL TABLES IN SCHEMA fence FROM %I', role);
    EXECUTE format('REVOKE ALL ON SCHEMA fence FROM %I', role);
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.revoke_access(name, text, boolean) IS
'Implements fence_revoke_writer and fence_revoke_reader, and removes the grants of dropped roles';

CREATE FUNCTION fence.fence_revoke_writer(role name, namespace text DEFAULT NULL)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.revoke_access(role, namespace, true)$$;
COMMENT ON FUNCTION fence.fence_revoke_writer(name, text) IS
'Revokes a role''s write access to a namespace, or to all namespaces if NULL.'
' Open sessions lose it at their next statement. Call it before DROP ROLE.';

CREATE FUNCTION fence.fence_revoke_reader(role name)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.revoke_access(role, NULL, false)$$;
COMMENT ON FUNCTION fence.fence_revoke_reader(name) IS
'Revokes the read access that fence_grant_reader gave to a role.';

CREATE FUNCTION fence.fence_grant_writer(role name, namespace text DEFAULT NULL)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.grant_access(role, namespace, true)$$;
COMMENT ON FUNCTION fence.fence_grant_writer(name, text) IS
'Lets a role read, claim and write the keys of a namespace (all namespaces if NULL),'
' and use its record locks and shard space. For superusers and the extension''s owner.';

CREATE FUNCTION fence.fence_grant_reader(role name)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.grant_access(role, NULL, false)$$;
COMMENT ON FUNCTION fence.fence_grant_reader(name) IS
'Lets a role read all namespaces. For superusers and the extension''s owner.';

CREATE VIEW fence.fence_grants AS
SELECT pg_catalog.pg_get_userbyid(a.role) AS role, a.namespace, a.may_write
FROM fence_internal.access AS a;
COMMENT ON VIEW fence.fence_grants IS
'Roles that may read or write each namespace (NULL means all).'
' Superusers and the extension''s owner always may, and only they can read this view.';
