-- The newest lease of each key, until its release. It is valid only while the record names the same
-- epoch and writer. run: the incarnation in fence_life_v1 on whose clock deadline_ms was read.
-- length_ms: what remained when it was stored, and so how long it lasts in a later incarnation.
CREATE TABLE main.fence_lease_v1(
  namespace TEXT NOT NULL,
  key TEXT NOT NULL,
  epoch INTEGER NOT NULL,
  writer BLOB NOT NULL,
  run INTEGER NOT NULL,
  deadline_ms INTEGER NOT NULL,
  length_ms INTEGER NOT NULL,
  seal BLOB NOT NULL,
  PRIMARY KEY (namespace, key)
);

CREATE INDEX main.fence_lease_noblob ON fence_lease_v1(length(writer)) WHERE epoch < -1; -- layer: blob_index

CREATE TRIGGER main.fence_lease_insert BEFORE INSERT ON fence_lease_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('lease', NEW.namespace, NEW.key, NEW.epoch, NEW.writer, NEW.run, NEW.deadline_ms, NEW.length_ms, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NOT EXISTS (SELECT 1 FROM fence_meta_v1 WHERE namespace = NEW.namespace AND key = NEW.key AND epoch = NEW.epoch AND writer = NEW.writer) OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_lease_v1 WHERE rowid = NEW.rowid OR (namespace = NEW.namespace AND key = NEW.key)) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only fence_acquire and fence_renew write fence_lease_v1');
END;

-- A lease belongs to the key's owner, and is never shortened.
CREATE TRIGGER main.fence_lease_update BEFORE UPDATE ON fence_lease_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('lease', NEW.namespace, NEW.key, NEW.epoch, NEW.writer, NEW.run, NEW.deadline_ms, NEW.length_ms, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.rowid <> OLD.rowid OR NEW.namespace <> OLD.namespace OR NEW.key <> OLD.key OR -- layer: plain_half
  NOT EXISTS (SELECT 1 FROM fence_meta_v1 WHERE namespace = NEW.namespace AND key = NEW.key AND epoch = NEW.epoch AND writer = NEW.writer) OR -- layer: plain_half
  (NEW.epoch, NEW.writer, NEW.run) = (OLD.epoch, OLD.writer, OLD.run) AND NEW.deadline_ms < OLD.deadline_ms OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only fence_acquire and fence_renew write fence_lease_v1');
END;

CREATE TRIGGER main.fence_lease_delete BEFORE DELETE ON fence_lease_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('lease gone', OLD.namespace, OLD.key) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  EXISTS (SELECT 1 FROM fence_meta_v1 WHERE namespace = OLD.namespace AND key = OLD.key AND epoch = OLD.epoch AND writer = OLD.writer AND deleted_at IS NULL) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only fence_release and fenced_delete delete from fence_lease_v1');
END;

-- The running leases; remaining_ms is lease_remaining_ms of core. The clock is NULL after a reboot
-- and in a copy, until a call has recorded the new incarnation. For since_ms see Waiter.
-- CROSS JOIN keeps SQLite from scanning the records of all keys.
CREATE VIEW main.fence_leases AS
SELECT namespace, key, epoch, lower(hex(substr(writer, 1, 4))) AS writer, remaining_ms,
  (SELECT count(*) FROM fence_waiter_v1 w WHERE w.scope = r.namespace AND w.key = r.key
    AND since_ms = 9223372036854775807 AND now_ms <= min(until_ms, seen_ms + 999)) AS waiters
FROM (SELECT k.*, now_ms, min(length_ms, ifnull(CASE run WHEN incarnation THEN deadline_ms ELSE began_ms + length_ms END - now_ms, length_ms)) AS remaining_ms
  FROM fence_lease_v1 k
  CROSS JOIN fence_meta_v1 m ON (m.namespace, m.key, m.epoch, m.writer) = (k.namespace, k.key, k.epoch, k.writer) AND m.deleted_at IS NULL
  CROSS JOIN (SELECT incarnation, began_ms, fence_clock_v1(boot, file) AS now_ms FROM fence_life_v1 LIMIT 1)) r
WHERE remaining_ms > 0;
