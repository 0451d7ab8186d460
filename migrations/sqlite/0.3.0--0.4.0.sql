-- Format 6 to format 7. Each object is a copy of the one in sql/sqlite/.

DROP TRIGGER main.fence_control_update;
CREATE TRIGGER main.fence_control_update BEFORE UPDATE ON fence_control_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('control', NEW.id, NEW.format, NEW.seal_key, NEW.generation) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.id IS NOT OLD.id OR NEW.seal_key IS NOT OLD.seal_key OR -- layer: plain_half
  NOT (NEW.format IS OLD.format AND NEW.generation IS OLD.generation + 1 OR -- layer: plain_half
    OLD.format IN (1, 2, 3, 4, 5, 6) AND NEW.format IS 7 AND NEW.generation IS OLD.generation) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: fence_control_v1 is written by Fence only');
END;

-- The ended ownerships of each key. The row with seq 0 is a release that waits for the key's next
-- owner, which numbers it. It is valid while the record has its epoch and no owner.
-- at_ms, since_ms: milliseconds since 1970.
CREATE TABLE main.fence_history_v1(
  namespace TEXT NOT NULL,
  key TEXT NOT NULL,
  seq INTEGER NOT NULL,
  at_ms INTEGER NOT NULL,
  next_epoch INTEGER,
  next_label TEXT,
  cause TEXT NOT NULL,
  epoch INTEGER NOT NULL,
  label TEXT,
  since_ms INTEGER,
  held_ms INTEGER,
  lease_ms INTEGER,
  silent_ms INTEGER,
  PRIMARY KEY (namespace, key, seq)
);

CREATE INDEX main.fence_history_noblob ON fence_history_v1(length(label)) WHERE epoch < -1; -- layer: blob_index

CREATE TRIGGER main.fence_history_insert BEFORE INSERT ON fence_history_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('history', NEW.namespace, NEW.key, NEW.seq, NEW.at_ms, NEW.next_epoch, -- layer: guard
    NEW.next_label, NEW.cause, NEW.epoch, NEW.label, NEW.since_ms, NEW.held_ms, NEW.lease_ms, -- layer: guard
    NEW.silent_ms) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NOT EXISTS (SELECT 1 FROM fence_meta_v1 -- layer: plain_half
    WHERE namespace = NEW.namespace AND key = NEW.key AND epoch = NEW.epoch) OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_history_v1 WHERE rowid = NEW.rowid) OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_history_v1 -- layer: plain_half
    WHERE namespace = NEW.namespace AND key = NEW.key AND seq = NEW.seq) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only a change of ownership writes fence_history_v1');
END;

-- Only a successor changes a row, and not what it says of the old owner.
CREATE TRIGGER main.fence_history_update BEFORE UPDATE ON fence_history_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('successor', NEW.namespace, NEW.key, NEW.seq, NEW.at_ms, NEW.next_epoch, -- layer: guard
    NEW.next_label) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  OLD.seq <> 0 OR NEW.rowid <> OLD.rowid OR NEW.namespace <> OLD.namespace OR NEW.key <> OLD.key OR -- layer: plain_half
  (NEW.cause, NEW.epoch, NEW.label, NEW.since_ms, NEW.held_ms, NEW.lease_ms, NEW.silent_ms) IS NOT -- layer: plain_half
  (OLD.cause, OLD.epoch, OLD.label, OLD.since_ms, OLD.held_ms, OLD.lease_ms, OLD.silent_ms) OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_history_v1 -- layer: plain_half
    WHERE namespace = NEW.namespace AND key = NEW.key AND seq = NEW.seq) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only a change of ownership writes fence_history_v1');
END;

-- A key's newest row stays as long as its record.
CREATE TRIGGER main.fence_history_delete BEFORE DELETE ON fence_history_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('history gone', OLD.rowid) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  OLD.seq <> 0 AND NOT EXISTS (SELECT 1 FROM fence_history_v1 -- layer: plain_half
    WHERE namespace = OLD.namespace AND key = OLD.key AND seq > OLD.seq) AND -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_meta_v1 WHERE namespace = OLD.namespace AND key = OLD.key) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only a change of ownership writes fence_history_v1');
END;

-- The second part is end_of in core, for the leases that fence_leases leaves out. The casts give
-- both parts the same affinities, without which SQLite 3.41 applies no condition to their indexes.
CREATE VIEW main.fence_history AS
SELECT namespace, key, seq, strftime('%Y-%m-%dT%H:%M:%fZ', at_ms / 1000.0, 'unixepoch') AS at,
  cause, epoch, label, strftime('%Y-%m-%dT%H:%M:%fZ', since_ms / 1000.0, 'unixepoch') AS since,
  held_ms, lease_ms, silent_ms, next_epoch, next_label,
  CAST(NULL AS TEXT) AS role, CAST(0 AS INTEGER) AS evicted
FROM fence_history_v1 WHERE seq > 0
UNION ALL
SELECT namespace, key, CAST(NULL AS INTEGER),
  strftime('%Y-%m-%dT%H:%M:%fZ', (wall_ms - overdue_ms) / 1000.0, 'unixepoch'),
  CAST('expired' AS TEXT), epoch, label, strftime('%Y-%m-%dT%H:%M:%fZ', at_ms / 1000.0, 'unixepoch'),
  CAST(max(wall_ms - overdue_ms - at_ms, 0) AS INTEGER), length_ms,
  CAST(CASE run WHEN incarnation THEN overdue_ms + length_ms END AS INTEGER),
  CAST(NULL AS INTEGER), CAST(NULL AS TEXT), CAST(NULL AS TEXT), CAST(NULL AS INTEGER)
FROM (SELECT k.namespace, k.key, k.epoch, label, at_ms, length_ms, run, incarnation, wall_ms,
    now_ms - CASE run WHEN incarnation THEN deadline_ms ELSE began_ms + length_ms END AS overdue_ms
  FROM fence_lease_v1 k
  CROSS JOIN fence_meta_v1 m ON m.deleted_at IS NULL AND
    (m.namespace, m.key, m.epoch, m.writer) = (k.namespace, k.key, k.epoch, k.writer)
  CROSS JOIN (SELECT incarnation, began_ms, fence_clock_v1(boot, file) AS now_ms,
    round((julianday('now') - 2440587.5) * 86400000) AS wall_ms FROM fence_life_v1 LIMIT 1)
  LEFT JOIN fence_handover_v1 h ON (h.namespace, h.key, h.epoch) = (k.namespace, k.key, k.epoch))
WHERE overdue_ms >= 0;
