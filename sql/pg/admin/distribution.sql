-- Keys spread over the nodes of Citus (docs/operations/citus.md). In PL/pgSQL, which looks for the catalogs of
-- Citus only when it runs. The pragmas keep plpgsql_check from looking for them.

CREATE FUNCTION fence_internal.key_tables() RETURNS regclass[] STABLE LANGUAGE sql
RETURN ARRAY['fence_internal.record', 'fence_internal.entry', 'fence_internal.value', 'fence_internal.trim_mark',
  'fence_internal.lease', 'fence_internal.history']::regclass[];
COMMENT ON FUNCTION fence_internal.key_tables() IS
'Returns the tables whose rows belong to keys, starting with the ownership records';

CREATE FUNCTION fence_internal.placements()
RETURNS TABLE(whole oid, first_hash integer, last_hash integer, shard bigint, node_group integer, node text, placed_by xid)
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
    RETURN;
  END IF;
  PERFORM 'PRAGMA:disable:check';
  -- 'h': by hash. 's': replicated by the server alone, so each shard has one placement.
  PERFORM FROM pg_dist_partition AS d JOIN pg_class AS c ON c.oid = d.logicalrelid
  WHERE d.logicalrelid = ANY (fence_internal.key_tables()) AND c.relkind = 'r' AND NOT c.relrowsecurity
    AND d.partmethod = 'h' AND d.repmodel = 's' AND column_to_column_name(d.logicalrelid, d.partkey) = 'key'
  GROUP BY d.colocationid HAVING count(*) = cardinality(fence_internal.key_tables());
  IF FOUND THEN
    RETURN QUERY
    SELECT s.logicalrelid::oid, s.shardminvalue::integer, s.shardmaxvalue::integer, s.shardid, p.groupid,
      CASE WHEN p.groupid <> here.groupid THEN format('%s:%s', n.nodename, n.nodeport) END, p.xmin
    FROM pg_dist_local_group AS here, pg_dist_shard AS s
    JOIN pg_dist_placement AS p ON p.shardid = s.shardid AND p.shardstate = 1
    LEFT JOIN pg_dist_node AS n ON n.groupid = p.groupid AND n.noderole = 'primary'
    WHERE s.logicalrelid = ANY (fence_internal.key_tables()) ORDER BY 1, 2;
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.placements() IS
'Returns the Citus placements of Fence''s tables, with node NULL for the local node. Returns no rows unless the tables are distributed and colocated';

CREATE FUNCTION fence_internal.refuse_distribution(why text)
RETURNS void STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_refuse_distribution';
COMMENT ON FUNCTION fence_internal.refuse_distribution(text) IS 'Raises ZF012 with the reason why the keys cannot be distributed';

-- Floors, shard spaces and protected tables would stay behind, and a worker's own records be hidden.
CREATE FUNCTION fence_internal.check_unused() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM 'PRAGMA:disable:check';
  PERFORM fence_internal.refuse_distribution(CASE WHEN success THEN
    'a node already has keys, a purged or shard-bound namespace, or a table protected by epoch, shard or any' ELSE result END)
  FROM run_command_on_all_nodes($query$SELECT EXISTS (SELECT FROM fence_internal.record
    UNION ALL SELECT FROM fence_internal.namespace WHERE floor >= 0 OR shard_space IS NOT NULL
    UNION ALL SELECT FROM fence_internal.protected WHERE authority <> 'delegation')$query$) WHERE result <> 'f';
END
$$;
COMMENT ON FUNCTION fence_internal.check_unused() IS
'Raises ZF012 if any node has committed data that prevents distributing the keys';

-- Not the overloads, which are inlined.
CREATE FUNCTION fence_internal.key_functions() RETURNS SETOF regprocedure STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.oid::regprocedure FROM fence_internal.traits() AS t JOIN pg_catalog.pg_proc AS p ON p.proname = t.name
  WHERE t.routed AND p.pronamespace = 'fence'::regnamespace AND p.probin IS NOT NULL;
END;
COMMENT ON FUNCTION fence_internal.key_functions() IS 'Returns the functions that Citus routes to the node of their key';

CREATE FUNCTION fence_internal.plan_key_call(internal)
RETURNS internal STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_plan_key_call';
COMMENT ON FUNCTION fence_internal.plan_key_call(internal) IS 'Planner support function that keeps Citus from routing a NULL key';

CREATE FUNCTION fence.fence_distribute() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF to_regclass('pg_dist_partition') IS NULL THEN
    PERFORM fence_internal.refuse_distribution('Citus is not installed in this database');
  END IF;
  IF EXISTS (SELECT FROM fence_internal.placements()) THEN
    RAISE NOTICE 'keys are already distributed';
    RETURN;
  END IF;
  PERFORM fence_internal.check_unused();
  PERFORM 'PRAGMA:disable:check';
  SET LOCAL citus.enable_unsafe_triggers = on;  -- the guards
  SET LOCAL citus.multi_shard_modify_mode = sequential;  -- as functions need it
  PERFORM create_distributed_table('fence_internal.record', 'key', colocate_with => 'none');
  -- Else Citus would put the user's tables into that group, and fail for their collation.
  PERFORM update_distributed_table_colocation('fence_internal.record', 'none');
  PERFORM create_distributed_table(one, 'key', colocate_with => 'fence_internal.record')
  FROM unnest((fence_internal.key_tables())[2:]) AS one;
  PERFORM FROM fence_internal.placements();
  IF NOT FOUND THEN
    PERFORM fence_internal.refuse_distribution('the entry table is partitioned or has row security, or citus.shard_replication_factor is not 1');
  END IF;
  LOCK fence_internal.record IN EXCLUSIVE MODE;  -- on all nodes, now
  PERFORM fence_internal.check_unused();
  -- Citus makes it on every node, also on later ones, and leaves it on one that loses its metadata:
  -- which must not take its empty tables for the truth (relations.cc).
  CREATE VIEW fence_internal.distributed AS SELECT true AS distributed;
  PERFORM create_distributed_function(one, 'key', colocate_with => 'fence_internal.record')
  FROM fence_internal.key_functions() AS one;
END
$$;
COMMENT ON FUNCTION fence.fence_distribute() IS
'Permanently distributes the keys over the Citus nodes in citus.shard_count shards, and routes each single-key call to its node. A superuser must call it on the coordinator before the first claim. Raises ZF012 if the keys cannot be distributed.';
