-- Format 5 to format 6. It runs between sql/sqlite/lease/campaigns.sql and campaign-triggers.sql.
-- sql/sqlite/protect/settings.sql follows them.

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
