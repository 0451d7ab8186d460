-- Keys spread over the nodes of Citus (docs/citus.md). In PL/pgSQL, which looks for the catalogs of
-- Citus only when it runs.

CREATE FUNCTION fence_internal.key_tables() RETURNS regclass[] STABLE LANGUAGE sql
RETURN ARRAY['fence_internal.record', 'fence_internal.entry', 'fence_internal.value', 'fence_internal.trim_mark']::regclass[];
COMMENT ON FUNCTION fence_internal.key_tables() IS 'The tables whose rows belong to keys, that of the records first';

CREATE FUNCTION fence_internal.placements()
RETURNS TABLE(whole oid, last_hash integer, shard bigint, node_group integer, node text)
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- 'h': by hash. 's': replicated by the server alone, so each shard has one placement.
  PERFORM FROM pg_dist_partition AS d JOIN pg_class AS c ON c.oid = d.logicalrelid
  WHERE d.logicalrelid = ANY (fence_internal.key_tables()) AND c.relkind = 'r' AND NOT c.relrowsecurity
    AND d.partmethod = 'h' AND d.repmodel = 's' AND column_to_column_name(d.logicalrelid, d.partkey) = 'key'
  GROUP BY d.colocationid HAVING count(*) = cardinality(fence_internal.key_tables());
  IF FOUND THEN
    RETURN QUERY
    SELECT s.logicalrelid::oid, s.shardmaxvalue::integer, s.shardid, p.groupid,
      CASE WHEN p.groupid <> here.groupid THEN format('%s:%s', n.nodename, n.nodeport) END
    FROM pg_dist_local_group AS here, pg_dist_shard AS s
    JOIN pg_dist_placement AS p ON p.shardid = s.shardid AND p.shardstate = 1
    LEFT JOIN pg_dist_node AS n ON n.groupid = p.groupid AND n.noderole = 'primary'
    WHERE s.logicalrelid = ANY (fence_internal.key_tables()) ORDER BY 1, 2;
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.placements() IS
'Where Citus has the shards of Fence''s tables; node is NULL for this one. No rows where they are not distributed together';

CREATE FUNCTION fence_internal.refuse_distribution(why text)
RETURNS void STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_refuse_distribution';
COMMENT ON FUNCTION fence_internal.refuse_distribution(text) IS 'Raises ZF012';

CREATE FUNCTION fence.fence_distribute() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  one regclass;
BEGIN
  IF to_regclass('pg_dist_partition') IS NULL THEN
    PERFORM fence_internal.refuse_distribution('Citus is not installed in this database');
  END IF;
  IF EXISTS (SELECT FROM fence_internal.placements()) THEN
    RAISE NOTICE 'the keys are distributed already';
    RETURN;
  END IF;
  -- Floors and shard spaces would stay behind, and a worker's own records be hidden.
  IF EXISTS (SELECT FROM run_command_on_all_nodes('SELECT EXISTS (SELECT FROM fence_internal.record UNION ALL'
      ' SELECT FROM fence_internal.namespace WHERE floor >= 0 OR shard_space IS NOT NULL)') WHERE result <> 'f') THEN
    PERFORM fence_internal.refuse_distribution('a node has had keys, has a namespace in a shard space, or does not answer');
  END IF;
  SET LOCAL citus.enable_unsafe_triggers = on;  -- the guards
  SET LOCAL citus.multi_shard_modify_mode = sequential;  -- as functions need it
  FOREACH one IN ARRAY fence_internal.key_tables() LOOP
    PERFORM create_distributed_table(one, 'key',
      colocate_with => CASE one WHEN 'fence_internal.record'::regclass THEN 'none' ELSE 'fence_internal.record' END);
  END LOOP;
  PERFORM FROM fence_internal.placements();
  IF NOT FOUND THEN
    PERFORM fence_internal.refuse_distribution('the entries have partitions or row security, or citus.shard_replication_factor is not 1');
  END IF;
  -- An assertion counts where it is made, and fence_verify reads all nodes.
  PERFORM create_distributed_function(p.oid::regprocedure, 'key', colocate_with => 'fence_internal.record')
  FROM pg_proc AS p
  WHERE p.pronamespace = 'fence'::regnamespace AND p.proargnames[1:2] = '{namespace,key}'
    AND p.proname NOT IN ('fence_assert', 'fence_verify');
END
$$;
COMMENT ON FUNCTION fence.fence_distribute() IS
'Spreads the keys over the nodes of Citus, in citus.shard_count shards, and has each call about one key passed on to its node. For superusers, on the coordinator, before the first claim; it cannot be undone. ZF012';
