-- Format 5 to format 6. Each object is a copy of the one in sql/sqlite/.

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


-- So that fence_purge finds the keys that are released already.
INSERT INTO main.fence_handover_v1(namespace, key, epoch, at_ms, released)
SELECT namespace, key, epoch, strftime('%s', 'now') * 1000, 1 FROM main.fence_meta_v1
WHERE epoch >= 0 AND deleted_at IS NULL AND writer = x'00000000000000000000000000000000';

DROP TRIGGER main.fence_control_update;
CREATE TRIGGER main.fence_control_update BEFORE UPDATE ON fence_control_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('control', NEW.id, NEW.format, NEW.seal_key, NEW.generation) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.id IS NOT OLD.id OR NEW.seal_key IS NOT OLD.seal_key OR -- layer: plain_half
  NOT (NEW.format IS OLD.format AND NEW.generation IS OLD.generation + 1 OR -- layer: plain_half
    OLD.format IN (1, 2, 3, 4, 5) AND NEW.format IS 6 AND NEW.generation IS OLD.generation) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: fence_control_v1 is written by Fence only');
END;

-- The guards of campaigns.sql. The upgrade fills fence_handover_v1 before it creates them.

CREATE TRIGGER main.fence_handover_insert BEFORE INSERT ON fence_handover_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('handover', NEW.namespace, NEW.key, NEW.epoch, NEW.at_ms, NEW.released, NEW.label) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NOT EXISTS (SELECT 1 FROM fence_meta_v1 WHERE namespace = NEW.namespace AND key = NEW.key AND epoch = NEW.epoch) OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_handover_v1 WHERE rowid = NEW.rowid OR (namespace = NEW.namespace AND key = NEW.key)) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only a change of ownership writes fence_handover_v1');
END;

CREATE TRIGGER main.fence_handover_update BEFORE UPDATE ON fence_handover_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('handover', NEW.namespace, NEW.key, NEW.epoch, NEW.at_ms, NEW.released, NEW.label) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.rowid <> OLD.rowid OR NEW.namespace <> OLD.namespace OR NEW.key <> OLD.key OR -- layer: plain_half
  NOT EXISTS (SELECT 1 FROM fence_meta_v1 WHERE namespace = NEW.namespace AND key = NEW.key AND epoch = NEW.epoch) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only a change of ownership writes fence_handover_v1');
END;

CREATE TRIGGER main.fence_handover_delete BEFORE DELETE ON fence_handover_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('handover gone', OLD.namespace, OLD.key) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  EXISTS (SELECT 1 FROM fence_meta_v1 WHERE namespace = OLD.namespace AND key = OLD.key AND deleted_at IS NULL AND writer <> x'00000000000000000000000000000000') OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only a change of ownership writes fence_handover_v1');
END;

CREATE TRIGGER main.fence_campaign_insert BEFORE INSERT ON fence_campaign_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('campaign', NEW.seq, NEW.at_ms, NEW.label) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NOT EXISTS (SELECT 1 FROM fence_waiter_v1 WHERE seq = NEW.seq) OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_campaign_v1 WHERE seq = NEW.seq) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only a campaign writes fence_campaign_v1');
END;

CREATE TRIGGER main.fence_campaign_update BEFORE UPDATE ON fence_campaign_v1
BEGIN
  SELECT fence_guard_v1('never'); -- layer: guard
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only a campaign writes fence_campaign_v1'); -- layer: plain_half
END;

CREATE TRIGGER main.fence_campaign_delete BEFORE DELETE ON fence_campaign_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('campaign gone', OLD.seq) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  EXISTS (SELECT 1 FROM fence_waiter_v1 WHERE seq = OLD.seq) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only a campaign writes fence_campaign_v1');
END;

-- What fence_protect_columns and fence_protect_mode have set. A table without a row has the
-- defaults. columns: a JSON array, or NULL for all. warned_ms: milliseconds since 1970.
CREATE TABLE main.fence_protected_setting_v1(
  relation TEXT NOT NULL PRIMARY KEY,
  columns TEXT,
  inserts TEXT NOT NULL,
  mode TEXT NOT NULL,
  warned_ms INTEGER,
  seal BLOB NOT NULL
);

CREATE INDEX main.fence_protected_setting_noblob ON fence_protected_setting_v1(length(columns)) WHERE relation IS NULL; -- layer: blob_index

CREATE TRIGGER main.fence_protected_setting_insert BEFORE INSERT ON fence_protected_setting_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('protected setting', NEW.relation, NEW.columns, NEW.inserts, NEW.mode, NEW.warned_ms, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NOT EXISTS (SELECT 1 FROM fence_protected_v1 WHERE relation = NEW.relation) OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_protected_setting_v1 WHERE rowid = NEW.rowid OR relation = NEW.relation) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only Fence writes fence_protected_setting_v1');
END;

CREATE TRIGGER main.fence_protected_setting_update BEFORE UPDATE ON fence_protected_setting_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('protected setting', NEW.relation, NEW.columns, NEW.inserts, NEW.mode, NEW.warned_ms, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.rowid <> OLD.rowid OR NEW.relation <> OLD.relation OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only Fence writes fence_protected_setting_v1');
END;

-- Fence empties the seal first, which a plain DELETE cannot do.
CREATE TRIGGER main.fence_protected_setting_delete BEFORE DELETE ON fence_protected_setting_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('protected setting gone', OLD.relation) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  OLD.seal IS NOT x'' OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only Fence writes fence_protected_setting_v1');
END;

CREATE VIEW main.fence_protected_settings AS
SELECT relation, columns, ifnull(inserts, 'owner') AS inserts, ifnull(mode, 'refuse') AS mode,
  strftime('%Y-%m-%dT%H:%M:%fZ', warned_ms / 1000.0, 'unixepoch') AS warned_at
FROM fence_protected_v1 LEFT JOIN fence_protected_setting_v1 USING (relation);
