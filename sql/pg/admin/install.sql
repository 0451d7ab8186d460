-- A schema-only copy has the triggers of protected tables, but not the registry's rows. fence_protect
-- leaves each table's settings in the arguments of its triggers for this purpose.
CREATE FUNCTION fence.fence_install() RETURNS integer
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
BEGIN ATOMIC
  WITH registered AS (INSERT INTO fence_internal.protected
  SELECT g.tgrelid, d.namespace, d.key_columns, d.key, d.by, d.subscriber, fence_internal.name_to_store(g.tgrelid),
    ARRAY(SELECT coalesce(a.attnum, 0::smallint) FROM unnest(d.key_columns) WITH ORDINALITY AS k(name, place)
      LEFT JOIN pg_catalog.pg_attribute AS a ON a.attrelid = g.tgrelid AND a.attname = k.name ORDER BY k.place),
    i.install
  FROM fence_internal.install AS i, pg_catalog.pg_trigger AS g,
    jsonb_to_record(fence_internal.declaration(g.oid)) AS d(namespace text, key_columns text[], key text, by text, subscriber text)
  WHERE g.tgname = 'fence_rows' AND g.tgparentid = 0 AND d.namespace IS NOT NULL
  ON CONFLICT DO NOTHING RETURNING relation, protected_as)
  INSERT INTO fence_internal.protected_setting
  SELECT r.relation, r.protected_as, d.columns, d.inserts, 'refuse'
  FROM registered AS r JOIN pg_catalog.pg_trigger AS g ON (g.tgrelid, g.tgname) = (r.relation::oid, 'fence_truncate'),
    jsonb_to_record(fence_internal.declaration(g.oid)) AS d(columns text[], inserts text)
  WHERE d.inserts IS NOT NULL
  ON CONFLICT DO NOTHING;
  -- As in fence_protect, a table replaces a dropped one of its name.
  SELECT fence.fence_unprotect(p.relation) FROM fence_internal.protected AS p
  WHERE p.relation NOT IN (SELECT c.oid FROM pg_catalog.pg_class AS c) AND fence_internal.name_parts(p.protected_as) IN (
    SELECT fence_internal.name_parts(fence_internal.name_to_store(other.relation)) FROM fence_internal.protected AS other);
  SELECT (fence.fence_capabilities()->>'format')::integer;
END;
COMMENT ON FUNCTION fence.fence_install() IS
'Completes a schema-only copy by registering each table that has the triggers of fence_protect, with its original settings but in mode refuse. It changes nothing in other databases, and returns the storage format. For administrators.';

CREATE FUNCTION fence_internal.erase_state() RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_test_reset';
COMMENT ON FUNCTION fence_internal.erase_state() IS 'Does all of fence_test_reset but the completion of a schema-only copy';

CREATE FUNCTION fence.fence_test_reset() RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
  PERFORM fence_internal.erase_state();
  PERFORM fence.fence_install();
END
$$;
COMMENT ON FUNCTION fence.fence_test_reset() IS
'Readies a test database: adopts a clone, completes a schema-only copy, and removes all keys, logs, values, leases, floors, executors and record locks, so that epochs restart at 1. Protection, grants, namespace settings, shard spaces and scopes stay. Raises ZF012 unless a word in the database''s name begins with test, or if the transaction has used a key. For administrators.';
