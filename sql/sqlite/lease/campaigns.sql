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

CREATE VIEW main.fence_candidates AS
SELECT namespace, key, position, label, strftime('%Y-%m-%dT%H:%M:%fZ', at_ms / 1000.0, 'unixepoch') AS since, epoch FROM (
  SELECT namespace, key, 0 AS position, label, at_ms, epoch FROM fence_leases LEFT JOIN fence_handover_v1 USING (namespace, key, epoch)
  UNION ALL
  SELECT scope, key, row_number() OVER (PARTITION BY scope, key ORDER BY seq), label, at_ms, NULL
  FROM fence_campaign_v1 JOIN fence_waiter_v1 USING (seq) WHERE until_ms > (SELECT fence_clock_v1(boot, file) FROM fence_life_v1));
