-- fence_verify: what stands in Fence's tables and cannot be, or should be looked at. Plain
-- SQL over the tables, in the caller's snapshot. Nothing here repairs anything.

CREATE FUNCTION fence_internal.record_hash(namespace text, key text)
RETURNS bigint IMMUTABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_record_hash';
COMMENT ON FUNCTION fence_internal.record_hash(text, text) IS 'Returns the hash of a namespace and key that is used in lock tags';
CREATE FUNCTION fence_internal.table_fault(own regclass)
RETURNS text STABLE STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_table_fault';
COMMENT ON FUNCTION fence_internal.table_fault(regclass) IS
'Returns why Fence refuses to use one of its tables, or NULL if the table is intact';

-- A row says which life of the key it belongs to by its epoch; -1 is of the present one.
CREATE VIEW fence_internal.live_record AS
SELECT r.namespace, r.key, r.epoch, r.writer, r.born, r.tail_at_claim, r.reset_last,
  greatest(r.trimmed, (SELECT max(m.trimmed) FROM fence_internal.trim_mark AS m
    WHERE m.namespace = r.namespace AND m.key = r.key AND (m.epoch = -1 OR m.epoch >= r.born))) AS trimmed
FROM fence_internal.record AS r WHERE r.deleted_at IS NULL;
COMMENT ON VIEW fence_internal.live_record IS 'Ownership records of undeleted keys, with the highest trimmed idx of each log';
CREATE VIEW fence_internal.live_entry AS
SELECT r.namespace, r.key, e.idx, e.epoch, r.epoch AS record_epoch, r.reset_last, r.trimmed
FROM fence_internal.live_record AS r JOIN fence_internal.entry AS e ON e.namespace = r.namespace AND e.key = r.key
WHERE e.idx > r.trimmed AND (e.epoch = -1 OR e.epoch >= r.born);
COMMENT ON VIEW fence_internal.live_entry IS 'Entries that are visible to readers';

-- Citus numbers its shards from 102008 on; partitions have four digits at most.
CREATE FUNCTION fence_internal.shard_suffix(own name) RETURNS text IMMUTABLE LANGUAGE sql
RETURN coalesce(substring(own::text, '_[0-9]{5,}$'), '');
COMMENT ON FUNCTION fence_internal.shard_suffix(name) IS
'Returns the suffix in the names of a Citus shard and its triggers, or an empty string for other tables';

-- What a trigger is for stands in its tgtype: 31 is before INSERT, UPDATE and DELETE of each
-- row, 34 before TRUNCATE. repair: the SQL that mends it; NULL: there is none.
CREATE FUNCTION fence_internal.own_guard_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('trigger %s on fence_internal.%s', f.name, f.table_name), ' (run fence_verify after the repair)',
    CASE WHEN f.kind = 'own_trigger_hollow' THEN format('DROP TRIGGER %I ON fence_internal.%I; ', f.name, f.table_name) ELSE '' END
    || CASE WHEN f.kind <> 'own_trigger_weak' THEN format('CREATE TRIGGER %I BEFORE %s ON fence_internal.%I FOR EACH %s EXECUTE FUNCTION %s(); ',
      f.name, f.events, f.table_name, f.each, f.function) ELSE '' END
    || format('ALTER TABLE fence_internal.%I ENABLE ALWAYS TRIGGER %I', f.table_name, f.name)
  FROM (
    SELECT c.relname AS table_name, wanted.*, own.function,
      CASE WHEN t.oid IS NULL THEN 'own_trigger_missing' WHEN t.tgenabled <> 'A' THEN 'own_trigger_weak' ELSE 'own_trigger_hollow' END AS kind
    FROM pg_catalog.pg_class AS c
    CROSS JOIN LATERAL (VALUES ('guard_rows' || fence_internal.shard_suffix(c.relname), 31, 'INSERT OR UPDATE OR DELETE', 'ROW'),
      ('guard_truncate' || fence_internal.shard_suffix(c.relname), 34, 'TRUNCATE', 'STATEMENT')) AS wanted(name, type, events, each)
    CROSS JOIN LATERAL (SELECT CASE c.relname WHEN 'access' THEN 'fence_internal.guard_access' ELSE 'fence_internal.guard' END) AS own(function)
    LEFT JOIN pg_catalog.pg_trigger AS t ON t.tgrelid = c.oid AND t.tgname = wanted.name
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (t.tgenabled, t.tgtype, t.tgfoid, t.tgattr::text, t.tgqual IS NULL) IS DISTINCT FROM
        ('A'::"char", wanted.type::smallint, own.function::regproc::oid, '', true)
  ) AS f
  UNION ALL
  SELECT CASE WHEN fence_internal.is_fired(t.oid) THEN 'own_trigger_observer' ELSE 'own_trigger_foreign' END, format('trigger %I on fence_internal.%I', t.tgname, c.relname), NULL,
    format('DROP TRIGGER %I ON fence_internal.%I', t.tgname, c.relname)
  FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_trigger AS t ON t.tgrelid = c.oid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p')
    AND t.tgname !~ format('^guard_(rows|truncate)%s$', fence_internal.shard_suffix(c.relname)) AND NOT t.tgisinternal AND t.tgparentid = 0
  UNION ALL
  SELECT 'own_function', format('function fence_internal.%s()', f.name), NULL, f.repair
  FROM fence_internal.function_faults() AS f WHERE f.name IN ('guard', 'guard_access');
END;
COMMENT ON FUNCTION fence_internal.own_guard_faults() IS 'Returns findings about the triggers on Fence''s tables';

-- A foreign part is named in what the calls say of it.
CREATE FUNCTION fence_internal.foreign_part_repair(own regclass, fault text)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.repair FROM (
    SELECT format('constraint %I of %I.%I', o.conname, n.nspname, c.relname) AS part,
      format('ALTER TABLE %I.%I DROP CONSTRAINT %I', n.nspname, c.relname, o.conname) AS repair
    FROM pg_catalog.pg_constraint AS o JOIN pg_catalog.pg_class AS c ON c.oid = o.conrelid
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    WHERE $1 IN (o.conrelid, o.confrelid) AND o.coninhcount = 0
    UNION ALL
    SELECT format('index %I.%I', n.nspname, c.relname), format('DROP INDEX %I.%I', n.nspname, c.relname)
    FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    WHERE i.indrelid = $1 AND NOT c.relispartition
    UNION ALL
    SELECT format('table %I.%I, which inherits from fence_internal.%I', n.nspname, c.relname, own.relname),
      format('ALTER TABLE %I.%I NO INHERIT fence_internal.%I', n.nspname, c.relname, own.relname)
    FROM pg_catalog.pg_inherits AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    JOIN pg_catalog.pg_class AS own ON own.oid = i.inhparent
    WHERE i.inhparent = $1
  ) AS p
  WHERE position('have the ' || fence_internal.escaped(p.part) || ', which Fence did not make' IN $2) > 0 LIMIT 1;
END;
COMMENT ON FUNCTION fence_internal.foreign_part_repair(regclass, text) IS
'Returns the SQL that removes the extra object named by fence_internal.table_fault, or NULL for other faults';

CREATE FUNCTION fence_internal.own_table_faults()
RETURNS TABLE(kind text, severity text, object text, problem text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT w.kind, w.severity, f.object, format(w.problem, f.detail), f.repair
  FROM (
    SELECT * FROM fence_internal.own_guard_faults()
    UNION ALL
    SELECT * FROM fence_internal.own_part_faults()
    UNION ALL
    SELECT 'own_fault', format('table fence_internal.%I', c.relname), f.fault, fence_internal.foreign_part_repair(c.oid, f.fault)
    FROM pg_catalog.pg_class AS c, fence_internal.table_fault(c.oid) AS f(fault)
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p') AND f.fault IS NOT NULL
    UNION ALL
    -- What a home knows of its keys is forgotten together, and on purpose (homes.sql).
    SELECT CASE c.relpersistence WHEN 'p' THEN 'own_logged' ELSE 'own_unlogged' END, format('table fence_internal.%I', c.relname), NULL,
      format('ALTER TABLE fence_internal.%I SET %s', c.relname, CASE c.relpersistence WHEN 'p' THEN 'UNLOGGED' ELSE 'LOGGED' END)
    FROM pg_catalog.pg_class AS c
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (c.relpersistence = 'p') = (c.relname IN ('life', 'delegation', 'request', 'campaign'))
    UNION ALL
    -- Also what a crash has not taken from there.
    SELECT 'own_logged', format('sequence fence_internal.%I', c.relname), NULL, format('ALTER SEQUENCE fence_internal.%I SET UNLOGGED', c.relname)
      || CASE c.relname WHEN 'life_began' THEN '; ALTER SEQUENCE fence_internal.life_began RESTART' ELSE '' END
    FROM pg_catalog.pg_class AS c
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'S' AND c.relpersistence = 'p'
  ) AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind;
END;
COMMENT ON FUNCTION fence_internal.own_table_faults() IS 'Returns findings about Fence''s tables, for fence_verify and fence_doctor';

-- Planned for the names at hand, so that one key is not looked for in all of the tables; and not in
-- SQL, whose parameters Citus does not plan.
CREATE FUNCTION fence_internal.verify_records(of_namespace text, of_key text)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  RETURN QUERY
  SELECT 'error', 'record', p.problem, r.namespace, r.key, NULL::bigint
  FROM fence_internal.record AS r, LATERAL (VALUES
    ('epoch is invalid', r.epoch < -1 OR (r.epoch = -1 AND r.writer <> E'\\x00000000000000000000000000000000')),
    ('writer is invalid', octet_length(r.writer) <> 16),
    ('stored log position is invalid', least(r.tail_at_claim, r.trimmed, r.reset_last) < -1),
    ('hash does not match the namespace and key', r.hash <> fence_internal.record_hash(r.namespace, r.key))
  ) AS p(problem, holds)
  WHERE p.holds AND ($1 IS NULL OR r.namespace = $1) AND ($2 IS NULL OR r.key = $2);
  RETURN QUERY
  SELECT 'error', 'record', 'log ends before the last idx noted in the ownership record', r.namespace, r.key, r.tail_at_claim
  FROM fence_internal.live_record AS r
  WHERE ($1 IS NULL OR r.namespace = $1) AND ($2 IS NULL OR r.key = $2)
    AND r.tail_at_claim > r.trimmed AND NOT EXISTS (
      SELECT FROM fence_internal.entry AS e
      WHERE e.namespace = r.namespace AND e.key = r.key AND e.idx >= r.tail_at_claim AND (e.epoch = -1 OR e.epoch >= r.born));
  RETURN QUERY
  SELECT 'error', 'namespace', CASE WHEN n.floor < -1 THEN 'floor is invalid' ELSE 'mode is invalid' END, n.namespace, NULL::text, NULL::bigint
  FROM fence_internal.namespace AS n
  WHERE ($1 IS NULL OR n.namespace = $1) AND $2 IS NULL
    AND (n.floor < -1 OR n.mode NOT IN ('required', 'unfenced', 'optional'));
  RETURN QUERY
  SELECT 'error', 'lease', 'epoch, writer or duration is invalid', l.namespace, l.key, NULL::bigint
  FROM fence_internal.lease AS l
  WHERE ($1 IS NULL OR l.namespace = $1) AND ($2 IS NULL OR l.key = $2)
    AND (l.epoch < 0 OR octet_length(l.writer) <> 16 OR l.length_ms NOT BETWEEN 100 AND 86400000);
  RETURN QUERY
  SELECT 'error', 'handover', 'epoch or label is invalid', h.namespace, h.key, NULL::bigint
  FROM fence_internal.handover AS h
  WHERE ($1 IS NULL OR h.namespace = $1) AND ($2 IS NULL OR h.key = $2) AND (h.epoch < 0 OR octet_length(h.label) > @longest_name);
  RETURN QUERY
  SELECT DISTINCT 'error', 'history', 'a number, cause or label is invalid', h.namespace, h.key,
    NULL::bigint
  FROM fence_internal.history AS h
  WHERE ($1 IS NULL OR h.namespace = $1) AND ($2 IS NULL OR h.key = $2)
    AND (least(h.seq, h.epoch, h.held_ms, h.lease_ms, h.silent_ms, h.next_epoch, h.evicted) < 0
      OR h.seq = 9223372036854775807
      OR h.cause NOT IN ('deposed', 'failover', 'expired', 'released', 'superseded')
      OR greatest(octet_length(h.label), octet_length(h.next_label)) > @longest_name);
  RETURN QUERY
  SELECT 'error', o.object, 'key has no ownership record', o.namespace, o.key, o.idx
  FROM (
    SELECT 'entry' AS object, e.namespace, e.key, min(e.idx) AS idx FROM fence_internal.entry AS e
    WHERE ($1 IS NULL OR e.namespace = $1) AND ($2 IS NULL OR e.key = $2) GROUP BY e.namespace, e.key
    UNION ALL SELECT DISTINCT 'value', v.namespace, v.key, NULL::bigint FROM fence_internal.value AS v
    WHERE ($1 IS NULL OR v.namespace = $1) AND ($2 IS NULL OR v.key = $2)
    UNION ALL SELECT DISTINCT 'trim mark', m.namespace, m.key, NULL::bigint FROM fence_internal.trim_mark AS m
    WHERE ($1 IS NULL OR m.namespace = $1) AND ($2 IS NULL OR m.key = $2)
    UNION ALL SELECT 'lease', l.namespace, l.key, NULL::bigint FROM fence_internal.lease AS l
    WHERE ($1 IS NULL OR l.namespace = $1) AND ($2 IS NULL OR l.key = $2)
  ) AS o
  WHERE NOT EXISTS (SELECT FROM fence_internal.record AS r WHERE r.namespace = o.namespace AND r.key = o.key);
END
$$;
COMMENT ON FUNCTION fence_internal.verify_records(text, text) IS
'Returns fence_verify findings about ownership records and rows that lack one';

-- Of each kind the first one of a key, so that a log that counts in steps says it once.
CREATE FUNCTION fence_internal.verify_entries(of_namespace text, of_key text)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  RETURN QUERY
  SELECT p.severity, 'entry', p.problem, e.namespace, e.key, min(p.idx)
  FROM (
    SELECT l.namespace, l.key, l.idx, l.epoch, l.record_epoch, l.reset_last,
      lag(l.idx, 1, CASE WHEN l.trimmed >= 0 THEN l.trimmed END) OVER earlier AS previous_idx,
      max(l.epoch) FILTER (WHERE l.idx > l.reset_last) OVER earlier AS highest_epoch
    FROM fence_internal.live_entry AS l
    WHERE ($1 IS NULL OR l.namespace = $1) AND ($2 IS NULL OR l.key = $2)
    WINDOW earlier AS (PARTITION BY l.namespace, l.key ORDER BY l.idx, l.epoch)
  ) AS e, LATERAL (VALUES
    ('error', 'epoch is above the epoch of the ownership record', CASE WHEN e.epoch > e.record_epoch AND e.idx > e.reset_last THEN e.idx END),
    ('error', 'idx is stored more than once', CASE WHEN e.idx = e.previous_idx THEN e.idx END),
    ('info', 'log has a gap at this idx that no trim explains', CASE WHEN e.idx - 1 > e.previous_idx THEN e.previous_idx + 1 END),
    ('info', 'epoch is below that of an earlier idx, which a later owner filled in',
      CASE WHEN e.epoch <> -1 AND e.epoch < e.highest_epoch AND e.idx > e.reset_last THEN e.idx END)
  ) AS p(severity, problem, idx)
  WHERE p.idx IS NOT NULL GROUP BY p.severity, p.problem, e.namespace, e.key;
  RETURN QUERY
  SELECT 'error', 'entry', 'idx or epoch is invalid', e.namespace, e.key, min(e.idx)
  FROM fence_internal.entry AS e
  WHERE ($1 IS NULL OR e.namespace = $1) AND ($2 IS NULL OR e.key = $2) AND (e.idx < 0 OR e.epoch < -1)
  GROUP BY e.namespace, e.key;
END
$$;
COMMENT ON FUNCTION fence_internal.verify_entries(text, text) IS 'Returns fence_verify findings about entries';

-- Keeps the plan of what is asked of the catalogs.
CREATE FUNCTION fence_internal.verify(of_namespace text, of_key text)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN QUERY SELECT t.severity, t.object, t.problem, NULL::text, NULL::text, NULL::bigint FROM fence_internal.own_table_faults() AS t;
  RETURN QUERY SELECT * FROM fence_internal.verify_records(of_namespace, of_key);
  RETURN QUERY SELECT * FROM fence_internal.verify_entries(of_namespace, of_key);
END
$$;
COMMENT ON FUNCTION fence_internal.verify(text, text) IS 'Returns all fence_verify findings, using the caller''s privileges';

-- With the rights of the owner, who alone may read the tables: EXECUTE on it is the right to
-- call it, as with the calls in C. It takes two texts and writes nothing.
CREATE FUNCTION fence.fence_verify(namespace text DEFAULT NULL, key text DEFAULT NULL)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
BEGIN ATOMIC
  SELECT * FROM fence_internal.verify($1, $2);
END;
COMMENT ON FUNCTION fence.fence_verify(text, text) IS
'Checks Fence''s stored data for a namespace and key (all if NULL), and returns one row for each problem, with the first affected idx. Severity error means damage, info means something unusual, and no rows means that nothing was found. For administrators; it only reads the caller''s snapshot.';
