# Queries for prometheus-postgres-exporter --extend.query-path. They work with the extension and
# with the SQL edition. docs/operations/monitoring.md has the set-up, and alerts.yml the rules.
#
# Only the keys in public.fence_watched get series of their own. Labels and writers get none,
# because they change with each process. A standby cannot tell when a lease has expired, so it
# reports nothing about leases.

fence_database:
  query: SELECT pg_is_in_recovery()::integer AS standby
  metrics:
    - standby: {usage: GAUGE, description: "1 on a standby, 0 on a primary"}

# Subqueries and not joins, so that each watched key is found through the index. to_jsonb lets the
# table lack the column max_age.
fence_key:
  query: |
    SELECT w.namespace, w.key,
      (SELECT count(*) FROM fence.fence_candidates AS c
        WHERE c.namespace = w.namespace AND c.key = w.key AND c.position = 0) AS owned,
      coalesce((SELECT s.epoch FROM fence.oplog_status AS s
        WHERE s.namespace = w.namespace AND s.key = w.key), 0) AS epoch
    FROM (SELECT DISTINCT namespace, key FROM public.fence_watched AS one
      WHERE to_jsonb(one)->>'max_age' IS NULL AND key <> 'member/*') AS w
    WHERE NOT pg_is_in_recovery()
  metrics:
    - namespace: {usage: LABEL, description: "Namespace of a watched key"}
    - key: {usage: LABEL, description: "Watched key"}
    - owned: {usage: GAUGE, description: "1 if the key has a running lease, otherwise 0"}
    - epoch: {usage: GAUGE, description: "Latest epoch of the key, or 0 if it has none"}

fence_job:
  query: |
    SELECT w.namespace, w.key, extract(epoch FROM min(w.max_age))::float8 AS max_age_seconds,
      extract(epoch FROM now())::float8 - coalesce((
        SELECT convert_from(v.value, 'UTF8')::float8 / 1000 FROM fence.fenced_values AS v
        WHERE v.namespace = w.namespace AND v.key = w.key AND v.name = 'fence.finished'),
        0) AS age_seconds
    FROM (SELECT namespace, key, (to_jsonb(one)->>'max_age')::interval AS max_age
      FROM public.fence_watched AS one) AS w
    WHERE w.max_age IS NOT NULL AND NOT pg_is_in_recovery()
    GROUP BY 1, 2
  metrics:
    - namespace: {usage: LABEL, description: "Namespace of a watched job"}
    - key: {usage: LABEL, description: "Key of a watched job"}
    - max_age_seconds: {usage: GAUGE, description: "Its max_age in fence_watched"}
    - age_seconds: {usage: GAUGE, description: "Time since its last success, or since 1970"}

# A fleet is watched as the key member/*. It is not found by its records, because fence_purge removes
# those of members that left, and keeps for ever those of members that died. The oldest member has
# the fleet's size, and only leases in the fleet's namespace are read.
fence_fleet:
  query: |
    SELECT w.namespace, coalesce(m.members, 0) AS members, coalesce(m.shards, 0) AS shards,
      (SELECT count(*) FROM fence.fence_candidates AS c
        WHERE c.namespace = w.namespace AND c.key >= '0' AND c.key < ':' AND c.position = 0
          AND substring(c.key FROM '^(0|[1-9][0-9]{0,3})$')::integer < coalesce(m.shards, 4096)
      ) AS owned_shards
    FROM (SELECT DISTINCT namespace FROM public.fence_watched WHERE key = 'member/*') AS w
    LEFT JOIN LATERAL (
      SELECT shards, count(*) OVER (PARTITION BY shards) AS members
      FROM fence.fence_candidates AS c,
        CAST(substring(c.key FROM '^member/([1-9][0-9]{0,3})/[0-9]+$') AS integer) AS shards
      WHERE c.namespace = w.namespace AND c.key >= 'member/' AND c.key < 'member0'
        AND c.position = 0 AND shards <= 4096
      ORDER BY c.since, c.key LIMIT 1) AS m ON true
    WHERE NOT pg_is_in_recovery()
  metrics:
    - namespace: {usage: LABEL, description: "Namespace of a watched fleet"}
    - members: {usage: GAUGE, description: "Members with a running lease"}
    - shards: {usage: GAUGE, description: "Its number of shards, or 0 if it has no member"}
    - owned_shards: {usage: GAUGE, description: "Shards with a running lease"}

# An expired executor stays the owner until another one calls, so the lease decides. The SQL edition
# has no shard spaces. Its view raises ZF012, which the server would log.
fence_space:
  query: |
    SELECT space, count(*) FILTER (WHERE coalesce(remaining_ms, 0) = 0) AS unserved_shards
    FROM fence.shard_assignments
    WHERE NOT pg_is_in_recovery()
      AND (SELECT fence.fence_capabilities()->>'edition') IS DISTINCT FROM 'sql'
    GROUP BY 1
  metrics:
    - space: {usage: LABEL, description: "Shard space"}
    - unserved_shards: {usage: GAUGE, description: "Shards without an executor whose lease runs"}

# This reads the last lease of every key that fence_purge has not removed, so it is cached.
fence_namespace:
  cache_seconds: 600
  query: |
    SELECT namespace, count(*) AS leases, sum(waiters)::bigint AS waiters
    FROM fence.fence_leases
    WHERE NOT pg_is_in_recovery()
    GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 100
  metrics:
    - namespace: {usage: LABEL, description: "One of the 100 namespaces with the most leases"}
    - leases: {usage: GAUGE, description: "Running leases, up to 10 minutes ago"}
    - waiters: {usage: GAUGE, description: "Waiters for leased keys, up to 10 minutes ago"}

# The SQL edition counts no errors. Its view raises ZF012, which the server would log.
fence_errors:
  query: |
    SELECT code, name, count AS total
    FROM fence.fence_stat
    WHERE (SELECT fence.fence_capabilities()->>'edition') IS DISTINCT FROM 'sql'
      AND count IS NOT NULL
  metrics:
    - code: {usage: LABEL, description: "Error code"}
    - name: {usage: LABEL, description: "Name of the code"}
    - total: {usage: COUNTER, description: "Errors raised since the server started"}

fence_doctor:
  cache_seconds: 300
  query: |
    SELECT severity, count(d.object) AS findings
    FROM (VALUES ('error'), ('warning'), ('info')) AS s(severity)
    LEFT JOIN fence.fence_doctor() AS d USING (severity)
    GROUP BY 1
  metrics:
    - severity: {usage: LABEL, description: "error, warning or info"}
    - findings: {usage: GAUGE, description: "Findings of fence_doctor, up to 5 minutes ago"}
