CREATE FUNCTION fence_internal.standby_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, 'policy', coalesce(s.names, s.configured), f.repair
  FROM fence_internal.standbys() AS s, (SELECT EXISTS (SELECT FROM fence_internal.policy)) AS p(quorum),
    LATERAL (VALUES
      ('policy_local', NOT p.quorum AND coalesce(s.names, s.configured) IS NOT NULL,
        'SELECT fence.fence_policy_set(''quorum'')'),
      ('quorum_without_standby', p.quorum AND (s.configured IS NULL OR current_setting('max_wal_senders') = '0'),
        CASE WHEN s.names IS NULL THEN 'SELECT fence.fence_policy_set(''local'')' ELSE s.repair END)
    ) AS f(kind, applies, repair)
  WHERE f.applies AND NOT pg_is_in_recovery();
END;
COMMENT ON FUNCTION fence_internal.standby_faults() IS 'Returns fence_doctor findings about standbys and the policy';
