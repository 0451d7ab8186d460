-- What fence_doctor finds of keys that pile up. SQLite's doctor_keys.cc has the same rule.

-- It reads about 256 pages of records, however many there are.
CREATE FUNCTION fence_internal.idle_key_faults()
RETURNS TABLE(kind text, object text, detail text, repair text)
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  samples numeric := pg_relation_size('fence_internal.record') / (256 * 8192.0);
BEGIN
  IF samples < 4 THEN  -- too small for so many keys
    RETURN;
  END IF;
  -- Each LIMIT keeps the planner from reading a whole table for a join.
  RETURN QUERY
  SELECT 'keys_idle', format('namespace %s', n.namespace) COLLATE "default",
    round(n.idle * samples, -4)::text,
    CASE WHEN n.claimed
      THEN '-- none: keys of this namespace are claimed at chosen epochs, which a higher floor'
        ' could refuse'
      ELSE '-- remove them with "fence sweep", unless the application chooses epochs in this'
        ' namespace: the raised floor refuses low ones' END
  FROM (SELECT r.namespace, bool_or(r.epoch >= 0 AND h.at IS NULL) AS claimed,
      count(*) FILTER (WHERE h.at < now() - interval '7 days' AND r.trimmed < 0
        AND (SELECT true FROM fence_internal.entry AS e
          WHERE (e.namespace, e.key) = (r.namespace, r.key) LIMIT 1) IS NULL
        AND (SELECT true FROM fence_internal.value AS v
          WHERE (v.namespace, v.key) = (r.namespace, r.key) AND v.value IS NOT NULL
            AND v.name <> ALL (
              '{fence.tick, fence.attempted, fence.finished, fence.skipped, fence.step}')
          LIMIT 1) IS NULL) AS idle
    FROM fence_internal.record AS r TABLESAMPLE SYSTEM (100 / samples) REPEATABLE (0)
    LEFT JOIN LATERAL (SELECT one.at FROM fence_internal.handover AS one
      WHERE (one.namespace, one.key, one.epoch) = (r.namespace, r.key, r.epoch) LIMIT 1) AS h
      ON true
    GROUP BY r.namespace) AS n
  -- Below 100,000 by the sample's error. A few rows of a huge table prove nothing.
  WHERE n.idle * samples >= 85000 AND n.idle >= 10;
END $$;
COMMENT ON FUNCTION fence_internal.idle_key_faults() IS
'Returns fence_doctor findings about namespaces with many old keys that hold no data';
