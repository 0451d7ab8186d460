-- Keys, assertions and protected tables where the SQL edition differs.

-- Types that cannot stand in a key.
SELECT fence_key('a', 1.5);
SELECT fence_key(x'61', 'a');

SELECT oplog_metadata_upsert('n', 'mine', 5, :w1);
SELECT oplog_metadata_upsert('n', 'too', 5, :w1);
SELECT oplog_metadata_upsert('n', 'lost', 4, :w1);
SELECT oplog_metadata_upsert('n', 'lost', 5, :w2);
SELECT oplog_metadata_upsert('n', 'gone', 1, :w1);
SELECT fenced_delete('n', 'gone', 1, :w1);
CREATE TABLE job (id TEXT NOT NULL PRIMARY KEY, v INTEGER NOT NULL);
INSERT INTO job VALUES ('mine', 0), ('too', 0), ('lost', 0);
CREATE TABLE note (t TEXT);
SELECT fence_protect('job', 'n', '["id"]');

-- Outside a transaction, in any statement: ZF012, whoever is the owner.
SELECT fence_assert('n', 'mine', 5, :w1);
SELECT fence_assert('n', 'lost', 4, :w1);
SELECT fence_assert('n', 'mine', NULL, :w1);
SELECT fence_assert_many('n', '["mine"]', 5, :w1);
SELECT fence_assert_many('n', '[]', 5, :w1);
UPDATE job SET v = 9 WHERE id = 'mine' AND fence_assert('n', 'mine', 5, :w1) IS NOT NULL;
INSERT INTO note SELECT CAST(fence_assert('n', 'mine', 5, :w1) AS TEXT);
SELECT sum(v) FROM job;

-- Who is not the owner is told, and cannot commit any more.
BEGIN;
INSERT INTO note VALUES ('lost');
SAVEPOINT s;
SELECT fence_assert('n', 'lost', 4, :w1);
ROLLBACK TO s;
SELECT fence_assert('n', 'mine', 5, :w1);
ROLLBACK TO s;
UPDATE job SET v = 9 WHERE id = 'mine';
ROLLBACK TO s;
UPDATE job SET v = 9 WHERE id = 'lost';
ROLLBACK TO s;
SELECT fence_assert_many('n', '[7]', 5, :w1);
ROLLBACK TO s;
SELECT fence_assert_many('n', '[]', 5, :w1);
ROLLBACK TO s;
INSERT INTO job VALUES ('', 0);
ROLLBACK TO s;
INSERT INTO job VALUES ('mine', 1) ON CONFLICT (id) DO UPDATE SET v = job.v + 1;
ROLLBACK TO s;
SELECT fence_protect('note', 'n', '["t"]');
ROLLBACK TO s;
SELECT fence_unprotect('job');
ROLLBACK TO s;
SELECT fence_unprotect(NULL);
ROLLBACK TO s;
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fence_assert('n', 'mine', 5, :w2);
ROLLBACK TO s;
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fence_assert('n', 'never', 5, :w1);
ROLLBACK TO s;
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fence_assert('n', 'gone', 1, :w1);
ROLLBACK TO s;
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fence_assert('n', 'mine', 6, :w1);
ROLLBACK TO s;
COMMIT;
SELECT t FROM note;
-- Another writer at the epoch that is already asserted is refused in the same way.
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w1);
SAVEPOINT s;
SELECT fence_assert('n', 'mine', 5, :w2);
ROLLBACK TO s;
COMMIT;
BEGIN;
SELECT fenced_append('n', 'mine', 5, :w1, 1, 'x');
SAVEPOINT s;
SELECT fenced_append('n', 'mine', 5, :w2, 2, 'x');
ROLLBACK TO s;
COMMIT;
-- A write that was made before goes with it.
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w1);
UPDATE job SET v = 9 WHERE id = 'mine';
SAVEPOINT s;
SELECT fence_assert('n', 'lost', 4, :w1);
ROLLBACK TO s;
COMMIT;
SELECT id, v FROM job ORDER BY id;

-- So is one who asserts many keys.
BEGIN;
SAVEPOINT s;
SELECT fence_assert_many('n', '["mine", "lost"]', 5, :w1);
ROLLBACK TO s;
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fence_assert_many('n', '["mine", "never"]', 5, :w1);
ROLLBACK TO s;
COMMIT;

-- A call that is a transaction of its own fails alone.
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w1);
SAVEPOINT s;
SELECT fence_reset('n', 'mine', 1);
ROLLBACK TO s;
UPDATE job SET v = 12 WHERE id = 'mine';
COMMIT;

-- Taken over, the key is not the former owner's.
SELECT oplog_metadata_upsert('n', 'mine', 6, :w2);
BEGIN;
SAVEPOINT s;
SELECT fence_assert('n', 'mine', 5, :w1);
ROLLBACK TO s;
COMMIT;

-- Modes. optional: with an epoch as ever, without one nothing is asserted.
SELECT fence_namespace_set('m', 'optional');
SELECT oplog_metadata_upsert('m', 'k', 5, :w1);
CREATE TABLE free (id TEXT NOT NULL, v INTEGER);
SELECT fence_protect('free', 'm', '["id"]');
BEGIN;
SAVEPOINT s;
SELECT fence_assert('m', 'k', NULL, NULL);
ROLLBACK TO s;
SELECT fenced_append('m', 'k', NULL, NULL, 1, 'x');
INSERT INTO free VALUES ('k', 1);
ROLLBACK TO s;
SELECT fence_assert('m', 'k', 5, :w1);
INSERT INTO free VALUES ('k', 2);
COMMIT;
-- unfenced: nothing can be asserted, so nothing is written to the table.
SELECT fence_namespace_set('m', 'unfenced');
BEGIN;
SAVEPOINT s;
SELECT fence_assert('m', 'k', 5, :w1);
ROLLBACK TO s;
SELECT fence_assert('m', 'k', NULL, NULL);
ROLLBACK TO s;
SELECT fence_assert_many('m', '["k"]', 5, :w1);
ROLLBACK TO s;
SELECT fence_assert_many('m', '[]', 5, :w1);
ROLLBACK TO s;
SELECT fenced_append('m', 'k', NULL, NULL, 1, 'x');
UPDATE free SET v = 9;
ROLLBACK TO s;
COMMIT;
SELECT fence_namespace_set('m', 'required');
BEGIN;
SELECT fence_assert('m', 'k', 5, :w1);
UPDATE free SET v = 3;
COMMIT;
SELECT id, v FROM free;

-- Protection by something other than an epoch.
SELECT fence_protect('job', 'jobs', '["id"]', NULL, 'shard');
SELECT fence_protect('job', 'jobs', '["id"]', NULL, 'delegation');
SELECT fence_unprotect('job');

-- pains 1, 3 and 5: a job is taken over, and only the successor records its outcome, in any table.
CREATE TABLE finished (id TEXT NOT NULL);
CREATE TABLE failed (id TEXT NOT NULL);
SELECT fence_protect('finished', 'n', '["id"]'), fence_protect('failed', 'n', '["id"]');
BEGIN;
SELECT fence_assert('n', 'mine', 6, :w2);
INSERT INTO failed VALUES ('mine');
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fence_assert_many('n', '["too", "mine"]', 5, :w1);
ROLLBACK TO s;
INSERT INTO finished VALUES ('mine');
ROLLBACK TO s;
COMMIT;
-- pains 2 and 7: neither the state of a row nor a name in it gives the right to write it.
DELETE FROM failed WHERE id = 'mine';
INSERT INTO finished VALUES ('mine');
SELECT (SELECT count(*) FROM finished), (SELECT count(*) FROM failed);
