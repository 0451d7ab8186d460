-- Leases on keys inside a transaction. Views are read only outside, because PostgreSQL stores a
-- renewal or release at COMMIT.

CREATE TABLE job (id TEXT NOT NULL PRIMARY KEY, v INTEGER NOT NULL);
INSERT INTO job VALUES ('k', 0);
SELECT fence_protect('job', 'n', '["id"]');

-- A transaction dequeues a job and acquires its key; a rollback undoes both.
CREATE TABLE queue (id TEXT NOT NULL);
INSERT INTO queue VALUES ('k');
BEGIN;
SELECT id, fence_acquire('n', id) FROM queue;
DELETE FROM queue;
ROLLBACK;
SELECT (SELECT count(*) FROM queue), (SELECT count(*) FROM oplog_status), (SELECT count(*) FROM fence_leases);

-- The epoch is then issued again, and only the writer tells the two callers apart.
SELECT id, fence_acquire('n', id) FROM queue;
DELETE FROM queue;
SELECT fenced_append('n', 'k', 1, :a1, 1, 'rolled back');

-- A key that is held dooms nothing, and neither does a release by another writer.
BEGIN;
SAVEPOINT s;
SELECT fence_acquire('n', 'k');
ROLLBACK TO s;
SELECT try_fence_acquire('n', 'k');
SELECT fence_release('n', 'k', 1, :a1);
INSERT INTO queue VALUES ('kept');
COMMIT;
SELECT id FROM queue;

-- A renewal asserts the key, and is undone with its savepoint.
BEGIN;
SELECT fence_renew('n', 'k', 1, :a2, 60000);
UPDATE job SET v = 1;
SAVEPOINT s;
SELECT fence_renew('n', 'k', 1, :a2, 90000);
ROLLBACK TO s;
COMMIT;
SELECT fence_renew('n', 'k', 1, :a2, 0);

-- ROLLBACK TO undoes a release.
BEGIN;
SAVEPOINT s;
SELECT fence_release('n', 'k', 1, :a2);
ROLLBACK TO s;
COMMIT;
SELECT epoch FROM fence_leases;

-- A release takes effect at COMMIT: until then the owner writes, and releases again. It survives
-- the rollback of savepoints that are newer than it.
BEGIN;
SAVEPOINT a;
SAVEPOINT b;
SELECT fence_renew('n', 'k', 1, :a2, 0);
ROLLBACK TO a;
SELECT fence_release('n', 'k', 1, :a2);
SAVEPOINT c;
SELECT fence_release('n', 'k', 1, :a2);
ROLLBACK TO c;
UPDATE job SET v = 2;
SELECT fenced_append('n', 'k', 1, :a2, 1, 'one');
COMMIT;
SELECT v, epoch, writer, length FROM job, oplog_status;
SELECT fenced_append('n', 'k', 1, :a2, 2, 'late');

-- An acquire asserts the key. After its release the same transaction can acquire it again.
BEGIN;
SELECT fence_acquire('n', 'k');
UPDATE job SET v = 3;
SELECT try_fence_acquire('n', 'k');
SELECT fence_release('n', 'k', 2, :a3);
SELECT fence_acquire('n', 'k');
SELECT fenced_append('n', 'k', 3, :a4, 2, 'two');
COMMIT;
SELECT v, epoch, writer FROM job, fence_leases;

-- A release of a key that is deleted before COMMIT has nothing left to do.
BEGIN;
SELECT fence_release('n', 'k', 3, :a4);
SELECT fenced_delete('n', 'k', 3, :a4);
COMMIT;
SELECT epoch, writer, deleted FROM oplog_status;
