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
