-- Replication tools such as pglogical need a primary key on every table. Before 0.6.0, the table
-- access and the SQL edition's warned had none. An upgrade adds them only if that disturbs no
-- session (migrations/portable/add-primary-keys.sql), so all other code must work without them.

CREATE FUNCTION fence_internal.keyless_tables() RETURNS SETOF regclass STABLE LANGUAGE sql
SET search_path = pg_catalog, pg_temp AS $$
  SELECT c.oid::regclass FROM pg_class AS c
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relname IN ('access', 'warned')
    AND NOT EXISTS (SELECT FROM pg_index AS i WHERE i.indrelid = c.oid AND i.indisprimary)
  ORDER BY c.relname
$$;
COMMENT ON FUNCTION fence_internal.keyless_tables() IS
'Returns the tables to which add_primary_keys would add a primary key';

-- Calls queue behind the wait for a lock. The timeout is below the default deadlock_timeout, so
-- that in a deadlock this call fails, and not the writer.
CREATE FUNCTION fence_internal.add_primary_keys(wait boolean DEFAULT true)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '400ms' AS $$
DECLARE
  one regclass;
  -- The SQL edition's trigger would take the DELETE below for a revocation.
  switch_trigger text := (
    SELECT 'ALTER TABLE fence_internal.access %s TRIGGER forget_grantee' FROM pg_trigger AS g
    WHERE (g.tgrelid, g.tgname) = ('fence_internal.access'::regclass, 'forget_grantee'));
BEGIN
  FOR one IN SELECT fence_internal.keyless_tables() LOOP
    EXECUTE format('LOCK %s IN ACCESS EXCLUSIVE MODE %s', one,
      CASE WHEN NOT wait THEN 'NOWAIT' END);
  END LOOP;
  FOR one IN SELECT fence_internal.keyless_tables() LOOP
    IF one = 'fence_internal.access'::regclass THEN
      -- ADD COLUMN with this default would rewrite the table, which older snapshots then see
      -- empty. The rows are inserted again, not updated, so that a subscriber gets the same ids.
      EXECUTE concat_ws(';', format(switch_trigger, 'DISABLE'),
        'ALTER TABLE fence_internal.access ADD COLUMN id uuid',
        'ALTER TABLE fence_internal.access ALTER COLUMN id SET DEFAULT gen_random_uuid()',
        'WITH gone AS (DELETE FROM fence_internal.access WHERE true RETURNING *)'
        ' INSERT INTO fence_internal.access SELECT role, namespace, may_write FROM gone',
        'ALTER TABLE fence_internal.access ADD PRIMARY KEY (id)',
        format(switch_trigger, 'ENABLE ALWAYS'));
    ELSE
      EXECUTE format('DELETE FROM %s AS w USING %1$s AS same'
          ' WHERE (w.relation, w.at) = (same.relation, same.at) AND w.ctid > same.ctid;'
          ' ALTER TABLE %1$s ADD PRIMARY KEY (relation, at)',
        one);
    END IF;
    EXECUTE format('ALTER TABLE %s REPLICA IDENTITY DEFAULT', one);
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.add_primary_keys(boolean) IS
'Adds the primary keys that an upgrade has left out. Raises 55P03 if a table stays in use';
