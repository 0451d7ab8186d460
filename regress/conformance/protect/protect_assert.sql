-- fence_assert and fence_assert_many: what they take, how long they hold, what they refuse.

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

-- What is no argument, inside a transaction as outside.
SELECT fence_assert(NULL, 'mine', 5, :w1);
SELECT fence_assert('', 'mine', 5, :w1);
SELECT fence_assert('n', NULL, 5, :w1);
SELECT fence_assert('n', '', 5, :w1);
SELECT fence_assert('n', 'mine', -1, :w1);
SELECT fence_assert('n', 'mine', 5, NULL);
SELECT fence_assert('n', 'mine', 5, '');
SELECT fence_assert('n', 'mine', 5, 'me');
SELECT fence_assert_many(NULL, '["mine"]', 5, :w1);
SELECT fence_assert_many('n', NULL, 5, :w1);
SELECT fence_assert_many('n', '"mine"', 5, :w1);
SELECT fence_assert_many('n', '{"mine": "mine"}', 5, :w1);
SELECT fence_assert_many('n', 'null', 5, :w1);
SELECT fence_assert_many('n', '["mine", 7.5]', 5, :w1);
SELECT fence_assert_many('n', '["mine", "too", null]', 5, :w1);
SELECT fence_assert_many('n', '["mine", ""]', 5, :w1);
SELECT fence_assert_many('n', '["mine", "", 7]', 5, :w1);
SELECT fence_assert_many('n', '[["mine"]]', 5, :w1);
SELECT fence_assert_many('n', '["mine", {"key": "too"}]', 5, :w1);
SELECT fence_assert_many('n', '[]', -5, :w1);
SELECT fence_assert_many('n', '[]', 5, 'me');
BEGIN;
SAVEPOINT s;
SELECT fence_assert('n', NULL, 5, :w1);
ROLLBACK TO s;
SELECT fence_assert('n', 'mine', NULL, :w1);
ROLLBACK TO s;
SELECT fence_assert('n', 'mine', NULL, NULL);
ROLLBACK TO s;
SELECT fence_assert_many('n', '["mine", 7.5]', 5, :w1);
ROLLBACK TO s;
SELECT fence_assert_many('n', '["mine"]', NULL, :w1);
ROLLBACK TO s;
COMMIT;

-- Who is not the owner is told.
BEGIN;
SELECT fence_assert('n', 'lost', 4, :w1);
ROLLBACK;
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w2);
ROLLBACK;
BEGIN;
SELECT fence_assert('n', 'never', 5, :w1);
ROLLBACK;
BEGIN;
SELECT fence_assert('n', 'gone', 1, :w1);
ROLLBACK;
BEGIN;
SELECT fence_assert('n', 'mine', 6, :w1);
ROLLBACK;

-- Any spelling of the writer; said twice is said once.
BEGIN;
SELECT fence_assert('n', 'mine', 5, '{11111111-1111-4111-8111-111111111111}');
SELECT fence_assert('n', 'mine', 5, '11111111111141118111111111111111');
UPDATE job SET v = 1 WHERE id = 'mine';
COMMIT;

-- Two epochs of one key: ZF012, which is not for ever, and comes before whose it is.
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w1);
SAVEPOINT s;
SELECT fence_assert('n', 'mine', 4, :w1);
ROLLBACK TO s;
SELECT fence_assert('n', 'mine', 6, :w1);
ROLLBACK TO s;
SELECT fence_assert_many('n', '["too", "mine"]', 6, :w1);
ROLLBACK TO s;
SELECT fence_assert_many('n', '["never", "mine"]', 6, :w1);
ROLLBACK TO s;
SELECT fenced_append('n', 'mine', 4, :w1, 1, 'x');
ROLLBACK TO s;
UPDATE job SET v = 2 WHERE id = 'mine';
COMMIT;
BEGIN;
SELECT fenced_append('n', 'mine', 5, :w1, 1, 'one');
SAVEPOINT s;
SELECT fence_assert('n', 'mine', 4, :w1);
ROLLBACK TO s;
COMMIT;

-- P5: a savepoint takes its assertions along, and only those.
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w1);
SAVEPOINT s;
SELECT fence_assert('n', 'too', 5, :w1);
UPDATE job SET v = 3 WHERE id = 'too';
ROLLBACK TO s;
UPDATE job SET v = 9 WHERE id = 'too';
ROLLBACK TO s;
UPDATE job SET v = 3 WHERE id = 'mine';
SAVEPOINT t;
SELECT fence_assert('n', 'too', 5, :w1);
RELEASE t;
UPDATE job SET v = 3 WHERE id = 'too';
SAVEPOINT t;
SAVEPOINT u;
ROLLBACK TO t;
UPDATE job SET v = 4 WHERE id = 'too';
ROLLBACK TO s;
UPDATE job SET v = 9 WHERE id = 'too';
ROLLBACK TO s;
UPDATE job SET v = 4 WHERE id = 'mine';
COMMIT;
SELECT id, v FROM job ORDER BY id;

-- It ends with its transaction, however that ends.
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w1);
COMMIT;
UPDATE job SET v = 9 WHERE id = 'mine';
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w1);
ROLLBACK;
BEGIN;
SAVEPOINT s;
UPDATE job SET v = 9 WHERE id = 'mine';
ROLLBACK TO s;
COMMIT;

-- Every fenced write of a key asserts it; a claim, a question and a write without epoch do not.
BEGIN;
SELECT fenced_append('n', 'mine', 5, :w1, 2, 'two');
UPDATE job SET v = 5 WHERE id = 'mine';
COMMIT;
BEGIN;
SELECT fenced_put('n', 'mine', 5, :w1, 'status', 'x');
UPDATE job SET v = 6 WHERE id = 'mine';
COMMIT;
BEGIN;
SELECT fenced_drop_prefix('n', 'mine', 5, :w1, 1);
UPDATE job SET v = 7 WHERE id = 'mine';
SAVEPOINT s;
UPDATE job SET v = 7 WHERE id = 'too';
ROLLBACK TO s;
COMMIT;
BEGIN;
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload) VALUES ('n', 'too', 5, :w1, 1, 'x');
UPDATE job SET v = 8 WHERE id = 'too';
COMMIT;
SELECT id, v FROM job ORDER BY id;

-- Many keys: all or none.
BEGIN;
SELECT fence_assert_many('n', '["mine", "too", "mine"]', 5, :w1);
UPDATE job SET v = 10 WHERE id IN ('mine', 'too');
SAVEPOINT s;
UPDATE job SET v = 9 WHERE id = 'lost';
ROLLBACK TO s;
COMMIT;
BEGIN;
SELECT fence_assert_many('n', ' [ ] ', 5, :w1);
SAVEPOINT s;
UPDATE job SET v = 9 WHERE id = 'mine';
ROLLBACK TO s;
COMMIT;
BEGIN;
SELECT fence_assert_many('n', '["mine", "lost"]', 5, :w1);
ROLLBACK;
BEGIN;
SELECT fence_assert_many('n', '["mine", "never"]', 5, :w1);
ROLLBACK;
SELECT oplog_metadata_upsert('n', 'esc"\/aped é', 5, :w1);
BEGIN;
SELECT fence_assert_many('n', '["esc\"\\\/aped \u00e9", "\u006dine"]', 5, :w1);
INSERT INTO job VALUES ('esc"\/aped é', 1);
DELETE FROM job WHERE id = 'esc"\/aped é';
UPDATE job SET v = 11 WHERE id = 'mine';
COMMIT;
SELECT id, v FROM job ORDER BY id;

-- A claim and a delete in the transaction of an assertion.
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w1);
SAVEPOINT s;
SELECT oplog_metadata_upsert('n', 'mine', 6, :w1);
ROLLBACK TO s;
SELECT fenced_delete('n', 'mine', 5, :w1);
ROLLBACK TO s;
UPDATE job SET v = 12 WHERE id = 'mine';
COMMIT;
SELECT epoch FROM oplog_metadata WHERE key = 'mine';
-- Taken over, the key is not the former owner's.
SELECT oplog_metadata_upsert('n', 'mine', 6, :w2);
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w1);
ROLLBACK;
BEGIN;
SELECT fence_assert('n', 'mine', 6, :w2);
UPDATE job SET v = 13 WHERE id = 'mine';
COMMIT;

-- A batch and a removal assert the key, until their savepoint is rolled back.
BEGIN;
SAVEPOINT s;
SELECT fenced_append_many('n', 'mine', 6, :w2, '[7]', fence_blobs('x'));
UPDATE job SET v = 14 WHERE id = 'mine';
ROLLBACK TO s;
SELECT fenced_remove('n', 'mine', 6, :w2, 'status');
UPDATE job SET v = 14 WHERE id = 'mine';
ROLLBACK TO s;
SELECT fenced_append('n', 'mine', 6, :w2, 7, 'x');
ROLLBACK TO s;
-- pain 11: a check asserts nothing, and neither does a read or an empty batch.
SELECT fence_check('n', 'mine', 6, :w2);
SELECT count(*) FROM oplog_read('n', 'mine'), oplog_metadata;
SELECT fenced_append_many('n', 'mine', 6, :w2, '[]', fence_blobs());
UPDATE job SET v = 9 WHERE id = 'mine';
ROLLBACK TO s;
-- An assertion stays if its repeat is rolled back, and binds every later write to its epoch.
SELECT fence_assert('n', 'mine', 6, :w2);
SAVEPOINT s;
SELECT fence_assert('n', 'mine', 6, :w2);
ROLLBACK TO s;
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload) VALUES ('n', 'mine', 7, :w2, 7, 'x');
ROLLBACK TO s;
SELECT fenced_put('n', 'mine', 7, :w2, 'status', 'x');
ROLLBACK TO s;
-- pain 66: the row is read and written under one assertion.
INSERT INTO job VALUES ('mine', 1) ON CONFLICT (id) DO UPDATE SET v = job.v + 1;
SELECT v FROM job WHERE id = 'mine';
COMMIT;
