-- What fence_doctor finds of the owners of Fence's own objects and the privileges on them. Each
-- edition has defined public_privileges.

-- A column with privileges of its own repeats its table. A user's object in one of Fence's schemas
-- is left out if the extension's members tell it apart.
CREATE FUNCTION fence_internal.own_objects()
RETURNS TABLE(class oid, id oid, kind text, identity text, name text, owner oid, acl aclitem[])
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT o.class, o.id, o.kind, o.identity, o.name, o.owner, o.acl
  FROM (SELECT p.tableoid, p.oid, p.pronamespace,
        CASE p.prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, p.oid::regprocedure::text,
        n.nspname || '.' || p.proname, p.proowner, coalesce(p.proacl, acldefault('f', p.proowner))
      FROM pg_proc AS p JOIN pg_namespace AS n ON n.oid = p.pronamespace
    UNION ALL
    SELECT c.tableoid, c.oid, c.relnamespace,
      CASE c.relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, c.oid::regclass::text,
      n.nspname || '.' || c.relname, c.relowner, a.acl
    FROM pg_class AS c
    JOIN pg_namespace AS n ON n.oid = c.relnamespace,
      LATERAL (SELECT c.relacl
        UNION ALL
        SELECT t.attacl FROM pg_attribute AS t
        WHERE t.attrelid = c.oid AND t.attacl IS NOT NULL AND NOT t.attisdropped) AS a(acl)
    WHERE c.relkind IN ('r', 'p', 'v', 'f', 'S')
    UNION ALL
    SELECT t.tableoid, t.oid, t.typnamespace, 'DOMAIN', t.oid::regtype::text,
      n.nspname || '.' || t.typname, t.typowner, coalesce(t.typacl, acldefault('T', t.typowner))
    FROM pg_type AS t JOIN pg_namespace AS n ON n.oid = t.typnamespace WHERE t.typtype = 'd'
    UNION ALL
    SELECT n.tableoid, n.oid, n.oid, 'SCHEMA', n.nspname::text, 'schema ' || n.nspname, n.nspowner,
      n.nspacl
    FROM pg_namespace AS n) AS o(class, id, schema, kind, identity, name, owner, acl)
  WHERE o.schema IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
    AND (NOT fence_internal.is_extension()
      OR EXISTS (
        SELECT FROM pg_depend AS d WHERE (d.classid, d.objid, d.deptype) = (o.class, o.id, 'e')))
$$;
COMMENT ON FUNCTION fence_internal.own_objects() IS
'Returns Fence''s schemas, functions, domains and relations';

CREATE FUNCTION fence_internal.owner_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT DISTINCT 'other_owner', format('%s %s', i.type, i.identity),
    quote_ident(pg_get_userbyid(o.owner)),
    format('ALTER %s %s OWNER TO %I', i.type, i.identity, pg_get_userbyid(e.owner))
  FROM fence_internal.fence_owner() AS e(owner)
  JOIN fence_internal.own_objects() AS o ON o.owner <> e.owner,
    pg_identify_object(o.class, o.id, 0) AS i;
END;
COMMENT ON FUNCTION fence_internal.owner_faults() IS
'Returns fence_doctor findings about the owners of Fence''s objects';

CREATE FUNCTION fence_internal.first_names(names text[]) RETURNS text STABLE LANGUAGE sql
RETURN concat_ws(' and ', array_to_string(names[1:3], ', '),
  nullif(greatest(cardinality(names) - 3, 0), 0) || ' more');
COMMENT ON FUNCTION fence_internal.first_names(text[]) IS
'Lists the first three names, and counts the others';

-- One finding for each grantee that has more than Fence gives to PUBLIC or to a writer. The calls
-- of readers and writers check fence_grants themselves, so a privilege on them opens nothing. A
-- missing USAGE on the schema excuses nothing, because a member may have it through another role.
CREATE FUNCTION fence_internal.grant_faults()
RETURNS TABLE(kind text, object text, detail text, repair text)
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  WITH harmless AS MATERIALIZED (
      SELECT p.privilege, p.object FROM fence_internal.privileges(true) AS p
      UNION ALL SELECT p.privilege, p.object FROM fence_internal.public_privileges() AS p),
    held AS (SELECT a.grantee, o.kind, o.identity, o.name, a.privilege_type AS privilege,
        CASE a.grantee
          WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END AS role,
        nullif(a.grantor, o.owner)::regrole AS grantor,
        -- The manual recommends these, or they only report.
        o.name = ANY ('{fence.fence_protect, fence.fence_unprotect, fence.fence_protect_columns,'
              ' fence.fence_protect_mode, fence.fence_override, fence.fence_test_reset,'
              ' fence.fence_sweep, fence.fence_doctor, fence.fence_verify}')
          OR (o.name, a.privilege_type) = ('fence.fence_grants', 'SELECT')
          OR (o.name, a.privilege_type) = ('fence_internal.entry', 'INSERT')
            AND fence_internal.is_extension() AS is_usual,
        -- fence-from-sql-edition.sql leaves all of these to the former installer, as a writer of
        -- all namespaces.
        o.name = ANY ('{fence.fence_purge, fence.fence_install, fence.fence_adopt,'
            ' fence.fence_declare_restore, fence.fence_lineage_accept}') AS is_installers
      FROM fence_internal.own_objects() AS o, aclexplode(o.acl) AS a
      -- Most rows, before they are multiplied.
      WHERE ('EXECUTE', o.kind || ' ' || o.identity) NOT IN (TABLE harmless)
        AND (a.privilege_type, o.kind || ' ' || o.identity) NOT IN (TABLE harmless)
        AND (o.kind, a.privilege_type) <> ('SCHEMA', 'USAGE')
        AND a.grantee NOT IN (o.owner, fence_internal.fence_owner())),
    grantee AS (
      SELECT h.grantee, h.role,
        h.grantee <> 0
          AND (bool_and(h.is_usual)
            OR bool_and(h.is_usual OR h.is_installers)
              AND count(DISTINCT h.name) FILTER (WHERE h.is_installers) = 5
              AND fence_internal.is_extension()
              AND h.grantee IN (
                SELECT a.role::oid FROM fence_internal.access AS a
                WHERE a.may_write AND a.namespace IS NULL)) AS is_usual,
        ARRAY(SELECT one.name FROM held AS one WHERE one.grantee = h.grantee
          -- The tables first, because only three names are shown.
          GROUP BY one.name
          ORDER BY bool_and(one.is_usual),
            bool_or(one.kind = 'TABLE' AND one.name LIKE 'fence_internal.%') DESC,
            one.name COLLATE "C") AS names
      FROM held AS h GROUP BY h.grantee, h.role),
    revocation AS (
      -- The owner cannot revoke what another role has granted, but can take that role's right to
      -- grant it.
      SELECT h.grantee,
        format('REVOKE %s%s ON %s %s FROM %s CASCADE',
          CASE WHEN h.grantor IS NOT NULL THEN 'GRANT OPTION FOR ' END, h.privileges, h.kind,
          string_agg(h.identity, ', ' ORDER BY h.identity COLLATE "C"),
          coalesce(h.grantor::text, h.role)) AS statement
      FROM (SELECT grantee, role, grantor, kind, identity,
          string_agg(DISTINCT privilege, ', ') AS privileges
        FROM held GROUP BY grantee, role, grantor, kind, identity) AS h
      GROUP BY h.grantee, h.role, h.grantor, h.kind, h.privileges)
  SELECT CASE WHEN g.is_usual THEN 'grant_usual' ELSE 'grant_unsafe' END, 'role ' || g.role,
    fence_internal.first_names(g.names),
    (SELECT string_agg(r.statement, '; ' ORDER BY r.statement COLLATE "C") FROM revocation AS r
      WHERE r.grantee = g.grantee)
  FROM grantee AS g
  UNION ALL
  -- After a restore without privileges. Only the SQL edition gives PUBLIC a schema.
  SELECT 'privileges_lost', 'schema fence', NULL,
    CASE
      WHEN fence_internal.is_extension()
        THEN 'SELECT fence_internal.grant_access(r.rolname, a.namespace, a.may_write)'
          ' FROM fence_internal.access AS a JOIN pg_catalog.pg_roles AS r ON r.oid = a.role'
      ELSE 'SELECT fence_internal.set_privileges()' END
  WHERE NOT (fence_internal.is_extension()
      OR has_schema_privilege('public', 'fence_internal', 'USAGE'))
    OR EXISTS (
      SELECT FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role
      WHERE NOT has_schema_privilege(r.oid, 'fence', 'USAGE'))
  UNION ALL
  -- A schema's USAGE is the finding above, whose repair grants the rest too.
  SELECT 'public_lacks', 'role PUBLIC', fence_internal.first_names(array_agg(DISTINCT m.name)),
    string_agg(format('GRANT %s ON %s TO PUBLIC', m.privilege, m.object), '; '
      ORDER BY m.object COLLATE "C")
  FROM (SELECT p.privilege, p.object, o.name FROM fence_internal.public_privileges() AS p
    JOIN fence_internal.own_objects() AS o ON p.object = o.kind || ' ' || o.identity
    WHERE starts_with(o.name, 'fence_internal.') GROUP BY p.privilege, p.object, o.name
    HAVING NOT coalesce(bool_or(o.acl @> makeaclitem(0, o.owner, p.privilege, false)), false)) AS m
  WHERE fence_internal.is_extension() OR has_schema_privilege('public', 'fence_internal', 'USAGE')
  HAVING count(*) > 0
$$;
COMMENT ON FUNCTION fence_internal.grant_faults() IS
'Returns fence_doctor findings about privileges on Fence''s administrative functions and internal'
' objects';
