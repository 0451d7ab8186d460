-- Functions are PUBLIC's by default, and ALTER DEFAULT PRIVILEGES may have given anything to any role.
DO $$
DECLARE
  roles text := concat_ws(', ', 'PUBLIC', (SELECT string_agg(DISTINCT a.grantee::regrole::text, ', ')
    FROM pg_default_acl AS d, aclexplode(d.defaclacl) AS a
    WHERE pg_get_userbyid(d.defaclrole) = current_user AND a.grantee NOT IN (0, d.defaclrole)));
  objects text;
BEGIN
  FOREACH objects IN ARRAY '{ALL FUNCTIONS IN, ALL TABLES IN, ALL SEQUENCES IN, ""}'::text[] LOOP
    EXECUTE format('REVOKE ALL ON %s SCHEMA fence, fence_internal FROM %s', objects, roles); -- layer: nothing_public
  END LOOP;
END
$$;

-- The server clones this trigger onto a new partition with the rights of whoever makes it. Nobody
-- can name the function without USAGE on its schema, and on a table that is not protected it
-- refuses to work.
GRANT EXECUTE ON FUNCTION fence_internal.check_row() TO PUBLIC;
-- Nor can anybody name this one, and it returns only what the caller may read. Two views call it,
-- also for the roles of a restored dump of 0.1.0, which does not grant it.
GRANT EXECUTE ON FUNCTION fence_internal.lock_names(bigint[], boolean) TO PUBLIC;
-- A restore builds an index on this one as the table's owner, before it restores any grant.
GRANT EXECUTE ON FUNCTION fence.fence_key("any") TO PUBLIC;
