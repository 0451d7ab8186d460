-- The public views. Each ends with the same condition, which shows only the namespaces that
-- current_user may read. It is a security barrier, or a cheap function in the caller's WHERE would
-- see the rows of the others.
--
-- An upgrade replaces a view whose text has changed, and must then wait for its readers. Prefer a
-- new view.

CREATE VIEW fence.oplog_metadata WITH (security_barrier) AS
SELECT * FROM (
  SELECT namespace, key, epoch, fence_internal.fingerprint(writer) AS writer
  FROM fence_internal.record WHERE writer IS NOT NULL AND deleted_at IS NULL
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE VIEW fence.oplog_entries WITH (security_barrier) AS
SELECT * FROM (
  SELECT * FROM fence_internal.log_entry
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE VIEW fence.oplog_status WITH (security_barrier) AS
SELECT * FROM (
  SELECT l.namespace, l.key, l.epoch, fence_internal.fingerprint(l.writer) AS writer,
    (SELECT min(e.idx) FROM fence_internal.entry AS e
      WHERE (e.namespace, e.key) = (l.namespace, l.key) AND e.epoch > l.buried
        AND e.idx > l.trimmed) AS first_idx,
    nullif(l.last, -1) AS last_idx,
    (SELECT count(*) FROM fence_internal.entry AS e
      WHERE (e.namespace, e.key) = (l.namespace, l.key) AND e.epoch > l.buried
        AND e.idx > l.trimmed) AS length,
    l.deleted_at IS NOT NULL AS deleted
  FROM fence_internal.log AS l
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE VIEW fence.fenced_values WITH (security_barrier) AS
SELECT * FROM (
  SELECT v.* FROM fence_internal.value AS v
  JOIN fence_internal.record AS r USING (namespace, key)
  WHERE v.epoch > r.buried AND v.value IS NOT NULL
    AND NOT EXISTS (
      SELECT FROM fence_internal.value AS later
      WHERE (later.namespace, later.key, later.name) = (v.namespace, v.key, v.name)
        AND later.epoch > v.epoch)
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE VIEW fence.fence_leases WITH (security_barrier) AS
SELECT * FROM (
  WITH ticket AS MATERIALIZED (
    SELECT queue FROM fence_internal.lock WHERE is_ticket AND pid <> pg_backend_pid()),
  line AS MATERIALIZED (
    SELECT namespace, key, count(*) FROM fence_internal.places() GROUP BY 1, 2)
  SELECT r.namespace, r.key, r.epoch, fence_internal.fingerprint(r.writer) AS writer,
    t.remaining_ms,
    (SELECT count(*) FROM ticket WHERE queue = fence_internal.queue(r.namespace, r.key))
      + coalesce(line.count, 0) AS waiters
  FROM fence_internal.record AS r
  JOIN fence_internal.lease AS l USING (namespace, key, epoch)
  LEFT JOIN line USING (namespace, key),
    fence_internal.ms_left(l,
      (SELECT last_value FROM fence_internal.term_began)) AS t(remaining_ms)
  WHERE r.writer IS NOT NULL AND r.deleted_at IS NULL AND t.remaining_ms > 0
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

-- A new term restarts the leases of dead members too, and their fleet would leave shards to them.
-- So a member needs a claim at this site, and a lease that runs without the restart. A live member
-- that is not listed takes its key again.
--
-- An old snapshot keeps every version of a lease, and the newest is usually the last in the index.
-- With "=" the planner would scan forward. The series makes it prefer the plan with the earliest
-- first row, where it would otherwise read and sort all versions.
CREATE VIEW fence.fence_candidates WITH (security_barrier) AS
SELECT * FROM (
  SELECT namespace, key, "position", label, since, epoch FROM (
    SELECT r.namespace, r.key, 0::bigint AS "position", h.label, h.at AS since, r.epoch,
      false AS waits
    FROM fence_internal.record AS r
    CROSS JOIN LATERAL (
        SELECT l, generate_series(1, 1000) FROM fence_internal.lease AS l
        WHERE l.namespace = r.namespace AND l.key BETWEEN r.key AND r.key
        ORDER BY l.key DESC LIMIT 1) AS newest(l)
    LEFT JOIN LATERAL (
        SELECT one.label, one.at FROM fence_internal.handover AS one
        WHERE (one.namespace, one.key, one.epoch) = ((l).namespace, (l).key, (l).epoch)
        LIMIT 1) AS h
      ON true,
      (SELECT (SELECT last_value FROM fence_internal.term_began) OFFSET 0) AS term(began_us)
    WHERE r.writer IS NOT NULL AND r.deleted_at IS NULL AND (l).epoch = r.epoch
      AND fence_internal.ms_left(l, term.began_us) > 0
      AND (r.key ^@ 'member/' AND (fence_internal.ms_since((l).renewed_at) >= (l).length_ms
        OR r.site <> (SELECT fence_internal.site_of_primary()))) IS NOT TRUE
    UNION ALL
    SELECT *, NULL::bigint, true FROM (
      SELECT namespace, key, row_number() OVER (PARTITION BY namespace, key ORDER BY since),
        label, since
      FROM fence_internal.places()) AS waiter) AS candidate
  -- Always true. It shows the planner that position = 0 needs no waiter.
  WHERE NOT waits OR "position" > 0
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE VIEW fence.fence_history WITH (security_barrier) AS
SELECT * FROM (
  SELECT * FROM fence_internal.history
  UNION ALL
  SELECT r.namespace, r.key, NULL, e.lease_end, e.cause, r.epoch, h.label, h.at, e.held_ms,
    e.lease_ms, e.silent_ms, NULL, NULL, NULL, NULL
  FROM fence_internal.record AS r
  JOIN fence_internal.lease AS l USING (namespace, key, epoch)
  LEFT JOIN fence_internal.handover AS h USING (namespace, key, epoch),
    (SELECT last_value FROM fence_internal.term_began) AS term(began_us),
    LATERAL (SELECT fence_internal.lease_began(l, term.began_us), clock_timestamp())
      AS t(lease_began, now),
    fence_internal.end_of('takeover', false, h.at, l, t.lease_began, t.now) AS e
  WHERE r.writer IS NOT NULL AND r.deleted_at IS NULL AND e.cause = 'expired'
    AND NOT pg_is_in_recovery()
  UNION ALL
  SELECT namespace, key, k.seq, k.at, k.cause, epoch, k.label, k.since, k.held_ms, k.lease_ms,
    k.silent_ms, NULL, NULL, NULL, NULL
  FROM fence_internal.kept_history AS k
  JOIN fence_internal.record AS r USING (namespace, key, epoch)
  WHERE r.writer IS NULL AND r.deleted_at IS NULL
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE VIEW fence.fence_holders WITH (security_barrier) AS
SELECT * FROM (
  SELECT l.pid, a.role, a.application_name, r.namespace, r.key,
    CASE
      WHEN l.id = r.holder AND r.writer IS NOT NULL AND r.deleted_at IS NULL THEN 'current'
      ELSE 'superseded' END AS state,
    a.since, a.idle_since, NULL::text AS space, NULL::integer AS shard
  FROM fence_internal.lock AS l
  JOIN fence_internal.record AS r ON l.held = r.holder & ~65535
  LEFT JOIN fence_internal.sessions() AS a ON a.pid = l.pid
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE VIEW fence.fence_protected WITH (security_barrier) AS
SELECT * FROM (
  SELECT relation, namespace, key_columns, key, 'epoch' AS by, subscriber
  FROM fence_internal.protection
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE VIEW fence.fence_protected_settings WITH (security_barrier) AS
SELECT relation, columns, inserts, mode, warned_at FROM (
  SELECT p.*,
    (SELECT max(w.at) FROM fence_internal.warned AS w
      WHERE w.relation = p.relation) AS warned_at
  FROM fence_internal.protected AS p
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);

CREATE VIEW fence.fence_namespaces WITH (security_barrier) AS
SELECT * FROM (
  SELECT namespace, 'required' AS mode, false AS identical_repeat,
    NULL::text AS shard_space, floor
  FROM fence_internal.namespace
) AS shown
WHERE EXISTS (SELECT FROM fence_internal.readable WHERE namespace = '')
  OR EXISTS (SELECT FROM fence_internal.readable WHERE namespace = shown.namespace);
