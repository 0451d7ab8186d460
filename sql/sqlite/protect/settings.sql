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
