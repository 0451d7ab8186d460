-- Takes from each object that is newer than note-objects.sql what PUBLIC and ALTER DEFAULT
-- PRIVILEGES gave it, and grants it to the readers and writers that traits.sql names.
DO $$
DECLARE
  earlier jsonb := current_setting('fence_script.earlier');
  one record;
  initial aclitem[];
BEGIN
  FOR one IN
    SELECT *
    FROM (SELECT tableoid, oid, pronamespace, format('FUNCTION %s', oid::regprocedure), proacl,
          proowner
        FROM pg_proc
      UNION ALL
      SELECT tableoid, oid, relnamespace, format('TABLE %s', oid::regclass), relacl, relowner
      FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'f', 'S')
      UNION ALL
      SELECT tableoid, oid, typnamespace, format('DOMAIN %s', oid::regtype), typacl, typowner
      FROM pg_type WHERE typtype = 'd'
      UNION ALL
      SELECT tableoid, oid, oid, format('SCHEMA %I', nspname), nspacl, nspowner
      FROM pg_namespace) AS o(class, id, schema, object, acl, owner)
    WHERE o.schema IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
      AND earlier->format('%s/%s', o.class, o.id) IS NULL
  LOOP
    EXECUTE concat_ws(', ', format('REVOKE ALL ON %s FROM PUBLIC', one.object),
      (SELECT string_agg(a.grantee::regrole::text, ', ') FROM aclexplode(one.acl) AS a
        WHERE a.grantee NOT IN (0, one.owner)));
    initial := (
      SELECT initprivs FROM pg_init_privs
      WHERE (classoid, objoid, objsubid) = (one.class, one.id, 0));
    EXECUTE coalesce((
        SELECT string_agg(DISTINCT format('GRANT %s ON %s TO %s', p.privilege, p.object, a.role),
          ';')
        FROM (SELECT may_write, array_agg(role) AS roles FROM fence_internal.access
            WHERE role IN (SELECT oid FROM pg_roles) GROUP BY 1) AS g,
          fence_internal.privileges(g.may_write) AS p, unnest(g.roles) AS a(role)
        WHERE p.object = one.object),
      '');
    -- A GRANT in an extension's script counts as the extension's own, and pg_dump would leave it
    -- out.
    IF initial IS NOT NULL THEN
      UPDATE pg_init_privs SET initprivs = initial
      WHERE (classoid, objoid, objsubid) = (one.class, one.id, 0);
    END IF;
  END LOOP;
END $$;
