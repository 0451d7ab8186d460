-- Format 4 to format 5. Each object is a copy of the one in sql/sqlite/.

-- The answers to grants that had a request_id, kept until their leases end. mark: a hash of scope,
-- key, holder and request_id. epoch, incarnation, counter: the token.
CREATE TABLE main.fence_request_v1(
  counter INTEGER PRIMARY KEY,
  mark BLOB NOT NULL,
  epoch INTEGER NOT NULL,
  incarnation INTEGER NOT NULL,
  deadline_ms INTEGER NOT NULL,
  recovery INTEGER NOT NULL,
  seal BLOB NOT NULL
);

CREATE INDEX main.fence_request_mark ON fence_request_v1(mark);
CREATE INDEX main.fence_request_noblob ON fence_request_v1(length(mark)) WHERE epoch < -1; -- layer: blob_index

CREATE TRIGGER main.fence_request_insert BEFORE INSERT ON fence_request_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('request', NEW.counter, NEW.mark, NEW.epoch, NEW.incarnation, NEW.deadline_ms, NEW.recovery, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  EXISTS (SELECT 1 FROM fence_request_v1 WHERE counter >= NEW.counter) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only delegation_grant writes fence_request_v1');
END;

-- A row is deleted in two steps. Emptying its seal is the first, and the only update.
CREATE TRIGGER main.fence_request_update BEFORE UPDATE ON fence_request_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('request', NEW.counter, NEW.mark, NEW.epoch, NEW.incarnation, NEW.deadline_ms, NEW.recovery, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.counter <> OLD.counter OR NEW.seal IS NOT x'' OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only delegation_grant writes fence_request_v1');
END;

CREATE TRIGGER main.fence_request_delete BEFORE DELETE ON fence_request_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('request gone', OLD.counter) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  OLD.seal IS NOT x'' OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: only delegation_grant writes fence_request_v1');
END;

DROP TRIGGER main.fence_control_update;
CREATE TRIGGER main.fence_control_update BEFORE UPDATE ON fence_control_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('control', NEW.id, NEW.format, NEW.seal_key, NEW.generation) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.id IS NOT OLD.id OR NEW.seal_key IS NOT OLD.seal_key OR -- layer: plain_half
  NOT (NEW.format IS OLD.format AND NEW.generation IS OLD.generation + 1 OR -- layer: plain_half
    OLD.format IN (1, 2, 3, 4) AND NEW.format IS 5 AND NEW.generation IS OLD.generation) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: fence_control_v1 is written by Fence only');
END;
