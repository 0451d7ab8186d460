-- Each view is a security barrier, or a cheap function in the caller's WHERE would see the rows of other namespaces.

-- The namespaces that current_user may read, with '' for all, as in the index of the grants.
CREATE VIEW fence_internal.readable AS
SELECT coalesce(a.namespace, '') AS namespace FROM fence_internal.access AS a WHERE pg_has_role(a.role, 'USAGE')
UNION ALL SELECT '' WHERE has_table_privilege('fence_internal.record'::regclass, 'SELECT');

DO $$
DECLARE
  one record;
BEGIN
  FOR one IN SELECT * FROM (VALUES
    ('oplog_metadata', $v$SELECT namespace, key, epoch, fence_internal.fingerprint(writer) AS writer
      FROM fence_internal.record WHERE writer IS NOT NULL AND deleted_at IS NULL$v$),
    ('oplog_entries', $v$SELECT * FROM fence_internal.log_entry$v$),
    ('oplog_status', $v$SELECT l.namespace, l.key, l.epoch, fence_internal.fingerprint(l.writer) AS writer,
        (SELECT min(e.idx) FROM fence_internal.entry AS e
          WHERE (e.namespace, e.key) = (l.namespace, l.key) AND e.epoch > l.buried AND e.idx > l.trimmed) AS first_idx,
        nullif(l.last, -1) AS last_idx,
        (SELECT count(*) FROM fence_internal.entry AS e
          WHERE (e.namespace, e.key) = (l.namespace, l.key) AND e.epoch > l.buried AND e.idx > l.trimmed) AS length,
        l.deleted_at IS NOT NULL AS deleted
      FROM fence_internal.log AS l$v$),
    ('fenced_values', $v$SELECT v.* FROM fence_internal.value AS v JOIN fence_internal.record AS r USING (namespace, key)
      WHERE v.epoch > r.buried AND v.value IS NOT NULL AND NOT EXISTS (SELECT FROM fence_internal.value AS later
        WHERE (later.namespace, later.key, later.name) = (v.namespace, v.key, v.name) AND later.epoch > v.epoch)$v$),
    ('fence_leases', $v$WITH ticket AS MATERIALIZED (SELECT queue FROM fence_internal.lock WHERE is_ticket AND pid <> pg_backend_pid())
      SELECT l.namespace, l.key, l.epoch, fence_internal.fingerprint(l.writer) AS writer, l.remaining_ms,
        (SELECT count(*) FROM ticket WHERE queue = fence_internal.queue(l.namespace, l.key)) AS waiters
      FROM fence_internal.running_lease AS l WHERE l.remaining_ms > 0$v$),
    ('fence_holders', $v$SELECT l.pid, a.usename AS role, a.application_name, r.namespace, r.key,
        CASE WHEN l.id = r.holder AND r.writer IS NOT NULL AND r.deleted_at IS NULL
          THEN 'current' ELSE 'superseded' END AS state,
        a.xact_start AS since, CASE a.wait_event_type WHEN 'Client'
          THEN a.state_change END AS idle_since, NULL::text AS space, NULL::integer AS shard
      FROM fence_internal.lock AS l JOIN fence_internal.record AS r ON l.held = r.holder & ~65535
      LEFT JOIN pg_stat_activity AS a ON a.pid = l.pid$v$),
    ('fence_protected', $v$SELECT *, 'epoch' AS by, 'refuse' AS subscriber FROM fence_internal.protection$v$),
    ('fence_namespaces', $v$SELECT namespace, 'required' AS mode, false AS identical_repeat, NULL::text AS shard_space, floor
      FROM fence_internal.namespace$v$)) AS v(name, query)
  LOOP
    EXECUTE format('CREATE VIEW fence.%I WITH (security_barrier) AS SELECT * FROM (%s) AS shown
      WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '''')
        OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace)', one.name, one.query);
  END LOOP;
END $$;
