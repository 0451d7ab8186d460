CREATE FUNCTION fence_internal.standby_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, f.object, coalesce(s.names, s.configured), f.repair
  FROM (
    -- Logical subscribers and WAL archivers cannot be promoted.
    SELECT string_agg(DISTINCT quote_ident(r.application_name), ', ') AS names,
      nullif(fence_internal.server_setting('synchronous_standby_names'), '') AS configured,
      EXISTS (SELECT FROM fence_internal.policy) AS quorum
    FROM pg_catalog.pg_stat_replication AS r
    WHERE r.state = 'streaming' AND r.application_name NOT IN ('pg_basebackup', 'pg_receivewal')
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_replication_slots AS l WHERE l.active_pid = r.pid AND l.slot_type = 'logical')
  ) AS s,
    format('ALTER SYSTEM SET synchronous_standby_names = %L; SELECT pg_reload_conf()', format('ANY 1 (%s)', s.names)) AS configure,
    LATERAL (VALUES
      ('no_synchronous_standby', 'setting synchronous_standby_names', s.names IS NOT NULL AND s.configured IS NULL, configure),
      ('policy_local', 'policy', NOT s.quorum AND coalesce(s.names, s.configured) IS NOT NULL, 'SELECT fence.fence_policy_set(''quorum'')'),
      ('quorum_without_standby', 'policy', s.quorum AND (s.configured IS NULL OR current_setting('max_wal_senders') = '0'),
        CASE WHEN s.names IS NULL THEN 'SELECT fence.fence_policy_set(''local'')' ELSE configure END)
    ) AS f(kind, object, applies, repair)
  WHERE f.applies AND NOT pg_is_in_recovery();
END;
COMMENT ON FUNCTION fence_internal.standby_faults() IS 'Returns fence_doctor findings about standbys and the policy';
