-- What format 3 adds to format 2: spaces of shards, and the executors that share them.

-- lease_ms, revoke_ms: of a lease, and how long an owner has to give a shard back. incarnation:
-- rises when epochs of before do not count any more; revision: with each change of the shards.
-- due_ms: when there is something to do next. boot: of which life of the machine all times of the
-- space are, milliseconds since it began. Sealed, as everything that follows is.
CREATE TABLE main.fence_shard_space_v1(
  space TEXT NOT NULL PRIMARY KEY,
  shards INTEGER NOT NULL,
  lease_ms INTEGER NOT NULL,
  revoke_ms INTEGER NOT NULL,
  incarnation INTEGER NOT NULL,
  revision INTEGER NOT NULL,
  due_ms INTEGER NOT NULL,
  boot BLOB NOT NULL,
  seal BLOB NOT NULL
);

-- One row for each shard from the beginning. epoch: minted last, -1 if never; seen: the highest
-- that was recorded or reported. owner: the hash of an executor, NULL: nobody; writer: of the owner's
-- process. next: who is to have it. since_ms: when it was asked back, or lost its owner.
CREATE TABLE main.fence_shard_v1(
  space TEXT NOT NULL,
  shard INTEGER NOT NULL,
  epoch INTEGER NOT NULL,
  seen INTEGER NOT NULL,
  owner BLOB,
  writer BLOB,
  next BLOB,
  since_ms INTEGER NOT NULL,
  seal BLOB NOT NULL,
  PRIMARY KEY (space, shard)
);

-- The shards of an executor, for a renewal that looks at no others.
CREATE INDEX main.fence_shard_owner ON fence_shard_v1(space, owner) WHERE owner IS NOT NULL;

-- The leases. executor, writer: hashes. tenure: live; lapsed; ended or replaced (by another process
-- at its address), which it stays.
-- deadline_ms: when it lapses, or may be forgotten. replacements: how often in a row the executor
-- at its address was replaced, and replaced_ms: when first.
CREATE TABLE main.fence_executor_v1(
  space TEXT NOT NULL,
  executor BLOB NOT NULL,
  writer BLOB NOT NULL,
  address TEXT NOT NULL,
  tenure TEXT NOT NULL,
  deadline_ms INTEGER NOT NULL,
  replacements INTEGER NOT NULL,
  replaced_ms INTEGER NOT NULL,
  seal BLOB NOT NULL,
  PRIMARY KEY (space, executor)
);

CREATE INDEX main.fence_shard_space_noblob ON fence_shard_space_v1(length(boot)) WHERE shards < -1; -- layer: blob_index
CREATE INDEX main.fence_shard_noblob ON fence_shard_v1(length(writer)) WHERE shard < -1; -- layer: blob_index
CREATE INDEX main.fence_executor_noblob ON fence_executor_v1(length(writer)) WHERE replacements < -1; -- layer: blob_index

CREATE TRIGGER main.fence_shard_space_insert BEFORE INSERT ON fence_shard_space_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('shard space', NEW.space, NEW.shards, NEW.lease_ms, NEW.revoke_ms, NEW.incarnation, NEW.revision, NEW.due_ms, NEW.boot, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  typeof(NEW.shards) <> 'integer' OR NEW.shards NOT BETWEEN 1 AND 16384 OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_shard_space_v1 WHERE rowid = NEW.rowid OR space = NEW.space) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a shard space is made by shard_space_create only');
END;

-- How many shards it has is fixed for good: a key must not come to another one.
CREATE TRIGGER main.fence_shard_space_update BEFORE UPDATE ON fence_shard_space_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('shard space', NEW.space, NEW.shards, NEW.lease_ms, NEW.revoke_ms, NEW.incarnation, NEW.revision, NEW.due_ms, NEW.boot, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.rowid <> OLD.rowid OR NEW.space <> OLD.space OR NEW.shards IS NOT OLD.shards OR -- layer: plain_half
  NEW.incarnation < OLD.incarnation OR NEW.revision < OLD.revision OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a shard space is changed by Fence only');
END;

CREATE TRIGGER main.fence_shard_space_delete BEFORE DELETE ON fence_shard_space_v1
BEGIN
  SELECT fence_guard_v1('never'); -- layer: guard
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a shard space stays for good'); -- layer: plain_half
END;

CREATE TRIGGER main.fence_shard_insert BEFORE INSERT ON fence_shard_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('shard', NEW.space, NEW.shard, NEW.epoch, NEW.seen, NEW.owner, NEW.writer, NEW.next, NEW.since_ms, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.epoch IS NOT -1 OR NEW.seen IS NOT -1 OR NEW.owner IS NOT NULL OR NEW.writer IS NOT NULL OR NEW.next IS NOT NULL OR -- layer: plain_half
  NOT EXISTS (SELECT 1 FROM fence_shard_space_v1 WHERE space = NEW.space AND NEW.shard BETWEEN 0 AND shards - 1) OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_shard_v1 WHERE rowid = NEW.rowid OR (space = NEW.space AND shard = NEW.shard)) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a shard is made by shard_space_create only');
END;

-- Line by line: what never changes; epochs rise, and never above what was seen; owner and writer are
-- known together; a new owner, or a new process of one, has a new epoch.
CREATE TRIGGER main.fence_shard_update BEFORE UPDATE ON fence_shard_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('shard', NEW.space, NEW.shard, NEW.epoch, NEW.seen, NEW.owner, NEW.writer, NEW.next, NEW.since_ms, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.rowid <> OLD.rowid OR NEW.space <> OLD.space OR NEW.shard <> OLD.shard OR typeof(NEW.epoch) <> 'integer' OR typeof(NEW.seen) <> 'integer' OR -- layer: plain_half
  NEW.epoch < OLD.epoch OR NEW.seen < OLD.seen OR NEW.seen < NEW.epoch OR -- layer: plain_half
  (NEW.owner IS NULL) <> (NEW.writer IS NULL) OR -- layer: plain_half
  NEW.owner IS NOT NULL AND (NEW.owner IS NOT OLD.owner OR NEW.writer IS NOT OLD.writer) AND NEW.epoch = OLD.epoch OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a shard moves forward, and by Fence only');
END;

CREATE TRIGGER main.fence_shard_delete BEFORE DELETE ON fence_shard_v1
BEGIN
  SELECT fence_guard_v1('never'); -- layer: guard
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a shard stays for good'); -- layer: plain_half
END;

CREATE TRIGGER main.fence_executor_insert BEFORE INSERT ON fence_executor_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('executor', NEW.space, NEW.executor, NEW.writer, NEW.address, NEW.tenure, NEW.deadline_ms, NEW.replacements, NEW.replaced_ms, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.tenure IS NOT 'live' OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_executor_v1 WHERE rowid = NEW.rowid OR (space = NEW.space AND executor = NEW.executor)) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a lease is granted by executor_register only');
END;

-- A lease that has ended never comes back.
CREATE TRIGGER main.fence_executor_update BEFORE UPDATE ON fence_executor_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('executor', NEW.space, NEW.executor, NEW.writer, NEW.address, NEW.tenure, NEW.deadline_ms, NEW.replacements, NEW.replaced_ms, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.rowid <> OLD.rowid OR NEW.space <> OLD.space OR NEW.executor <> OLD.executor OR NEW.writer <> OLD.writer OR NEW.address <> OLD.address OR -- layer: plain_half
  NEW.tenure NOT IN ('live', 'lapsed', 'ended', 'replaced') OR OLD.tenure IN ('ended', 'replaced') AND NEW.tenure IN ('live', 'lapsed') OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a lease is changed by Fence only');
END;

-- In two steps, as a value; and only once it owns nothing.
CREATE TRIGGER main.fence_executor_delete BEFORE DELETE ON fence_executor_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('executor gone', OLD.space, OLD.executor) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  OLD.seal IS NOT x'' OR EXISTS (SELECT 1 FROM fence_shard_v1 WHERE space = OLD.space AND owner = OLD.executor) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a lease is forgotten by Fence only');
END;

-- fence_clock_v1(boot): the milliseconds of this life of the machine, or NULL where boot is another
-- one: then all leases begin again with the next call that changes the space.
-- IF NOT EXISTS: these names are likely to be an application's own already, which is no reason to do
-- without Fence; fence_doctor says what to do.
CREATE VIEW IF NOT EXISTS main.shard_assignments AS
SELECT d.space, d.shard, CASE WHEN d.epoch >= 0 THEN d.epoch END AS epoch,
  CASE WHEN d.owner IS NOT NULL THEN lower(hex(substr(d.owner, 1, 4))) END AS executor, CASE WHEN d.writer IS NOT NULL THEN lower(hex(substr(d.writer, 1, 4))) END AS writer,
  e.address,
  CASE WHEN d.owner IS NULL THEN NULL WHEN e.tenure IS NOT 'live' THEN 0
    ELSE ifnull(max(e.deadline_ms - fence_clock_v1(s.boot), 0), s.lease_ms) END AS remaining_ms,
  CASE WHEN d.owner IS NULL THEN ifnull(max(fence_clock_v1(s.boot) - d.since_ms, 0), 0) END AS ownerless_ms,
  CASE WHEN d.owner IS NOT NULL AND d.next IS NOT NULL THEN ifnull(max(fence_clock_v1(s.boot) - d.since_ms, 0), 0) END AS revoke_ms,
  CASE WHEN d.next IS NOT NULL THEN lower(hex(substr(d.next, 1, 4))) END AS next
FROM fence_shard_v1 d
JOIN fence_shard_space_v1 s ON s.space = d.space
LEFT JOIN fence_executor_v1 e ON e.space = d.space AND e.executor = d.owner;

CREATE VIEW IF NOT EXISTS main.executors AS
SELECT e.space, lower(hex(substr(e.executor, 1, 4))) AS executor, lower(hex(substr(e.writer, 1, 4))) AS writer,
  e.address, ifnull(max(e.deadline_ms - fence_clock_v1(s.boot), 0), s.lease_ms) AS remaining_ms,
  (SELECT count(*) FROM fence_shard_v1 d WHERE d.space = e.space AND d.owner = e.executor) AS shards,
  (SELECT count(*) FROM fence_shard_v1 d WHERE d.space = e.space AND d.owner = e.executor AND d.next IS NOT NULL) AS revoking,
  e.replacements
FROM fence_executor_v1 e
JOIN fence_shard_space_v1 s ON s.space = e.space
WHERE e.tenure = 'live';

-- A file of format 1 or 2 becomes one of format 3, and nothing else of it changes then.
DROP TRIGGER main.fence_control_update;
CREATE TRIGGER main.fence_control_update BEFORE UPDATE ON fence_control_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('control', NEW.id, NEW.format, NEW.seal_key, NEW.generation) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.id IS NOT OLD.id OR NEW.seal_key IS NOT OLD.seal_key OR -- layer: plain_half
  NOT (NEW.format IS OLD.format AND NEW.generation IS OLD.generation + 1 OR -- layer: plain_half
    OLD.format IN (1, 2) AND NEW.format IS 3 AND NEW.generation IS OLD.generation) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: fence_control_v1 is written by Fence only');
END;
