-- The latest acquire, campaign, release or depose of each key. A row is valid while the record has
-- its epoch. at_ms: milliseconds since 1970.
CREATE TABLE main.fence_handover_v1(
  namespace TEXT NOT NULL,
  key TEXT NOT NULL,
  epoch INTEGER NOT NULL,
  at_ms INTEGER NOT NULL,
  released INTEGER NOT NULL,
  label TEXT,
  PRIMARY KEY (namespace, key)
);

-- What fence_candidates shows of the campaign whose place in fence_waiter_v1 has this seq.
CREATE TABLE main.fence_campaign_v1(
  seq INTEGER PRIMARY KEY,
  at_ms INTEGER NOT NULL,
  label TEXT
);

CREATE INDEX main.fence_handover_noblob ON fence_handover_v1(length(label)) WHERE epoch < -1; -- layer: blob_index
CREATE INDEX main.fence_campaign_noblob ON fence_campaign_v1(length(label)) WHERE seq < -1; -- layer: blob_index

-- It repeats the condition of fence_leases. A view that selected from that one would make ALTER TABLE
-- fail on connections that have not loaded Fence. The window function has a subquery of its own, or SQLite would
-- not apply a condition on the key to the leases.
CREATE VIEW main.fence_candidates AS
SELECT namespace, key, position, label, strftime('%Y-%m-%dT%H:%M:%fZ', at_ms / 1000.0, 'unixepoch') AS since, epoch FROM (
  SELECT k.namespace, k.key, 0 AS position, label, at_ms, k.epoch FROM fence_lease_v1 k
  CROSS JOIN fence_meta_v1 m ON (m.namespace, m.key, m.epoch, m.writer) = (k.namespace, k.key, k.epoch, k.writer) AND m.deleted_at IS NULL
  CROSS JOIN (SELECT incarnation, began_ms, fence_clock_v1(boot, file) AS now_ms FROM fence_life_v1 LIMIT 1)
  LEFT JOIN fence_handover_v1 h ON (h.namespace, h.key, h.epoch) = (k.namespace, k.key, k.epoch)
  WHERE ifnull(CASE run WHEN incarnation THEN deadline_ms ELSE began_ms + length_ms END > now_ms, 1)
  UNION ALL
  SELECT * FROM (SELECT scope, key, row_number() OVER (PARTITION BY scope, key ORDER BY seq), label, at_ms, NULL
    FROM fence_campaign_v1 JOIN fence_waiter_v1 USING (seq) WHERE until_ms > (SELECT fence_clock_v1(boot, file) FROM fence_life_v1)));
