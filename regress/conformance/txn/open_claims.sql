-- Claims and deletes inside a transaction.

CREATE TABLE job (id TEXT NOT NULL PRIMARY KEY, v INTEGER NOT NULL);
INSERT INTO job VALUES ('a', 0), ('b', 0);
SELECT fence_protect('job', 'n', '["id"]');

-- A claim asserts its key, and is committed or rolled back with the writes under it.
BEGIN;
SELECT oplog_metadata_upsert('n', 'a', 1, :w1);
UPDATE job SET v = 1 WHERE id = 'a';
ROLLBACK;
SELECT count(*) FROM oplog_status;
BEGIN;
SELECT oplog_metadata_upsert_many('n', '[{"key": "a", "epoch": 1}, {"key": "b", "epoch": 1}]', :w1);
UPDATE job SET v = 1;
SELECT fenced_append('n', 'a', 1, :w1, 1, 'one');
COMMIT;
SELECT id, v, epoch FROM job JOIN oplog_status ON key = id ORDER BY id;

-- Several in one statement, also in one that writes.
SELECT oplog_metadata_upsert('m', id, 1, :w1), try_oplog_metadata_upsert('o', id, 1, :w1) FROM job;
CREATE TABLE seen (last BIGINT);
INSERT INTO seen SELECT oplog_metadata_upsert('m', id, 2, :w2) FROM job;
SELECT namespace, key, epoch FROM oplog_metadata WHERE namespace <> 'n' ORDER BY 1, 2;

-- A re-open is an assertion.
BEGIN;
SELECT oplog_metadata_upsert('n', 'a', 1, :w1);
UPDATE job SET v = 2 WHERE id = 'a';
COMMIT;

-- A claim replaces the assertion of its key. ROLLBACK TO brings that back, or leaves none.
BEGIN;
SELECT fence_assert('n', 'a', 1, :w1);
SAVEPOINT s;
SELECT oplog_metadata_upsert('n', 'a', 2, :w2);
SELECT oplog_metadata_upsert('n', 'b', 2, :w2);
SELECT fenced_append('n', 'a', 2, :w2, 2, 'undone');
ROLLBACK TO s;
UPDATE job SET v = 3 WHERE id = 'b';
ROLLBACK TO s;
UPDATE job SET v = 3 WHERE id = 'a';
SELECT fenced_append('n', 'a', 1, :w1, 2, 'two');
COMMIT;
SELECT id, v, epoch, length FROM job JOIN oplog_status ON namespace = 'n' AND key = id ORDER BY id;

-- One transaction can write under an epoch, claim the next, and write under that. The former epoch
-- is then stale.
BEGIN;
SELECT fenced_append('n', 'a', 1, :w1, 3, 'three');
SELECT oplog_metadata_upsert('n', 'a', 2, :w1);
SELECT fenced_append('n', 'a', 2, :w1, 4, 'four');
SAVEPOINT s;
SELECT oplog_metadata_upsert('n', 'a', 3, :w2);
SELECT fenced_append('n', 'a', 2, :w1, 5, 'the former epoch');
ROLLBACK TO s;
COMMIT;
SELECT idx, epoch FROM oplog_read('n', 'a', 3);

-- After a delete the key's protected rows can be written, but not its log.
SELECT oplog_metadata_upsert('n', 'b', 2, :w1);
SELECT fenced_append('n', 'b', 2, :w1, 1, 'one');
BEGIN;
SAVEPOINT test;
SELECT fenced_delete('n', 'b', 2, :w1);
SELECT fenced_append('n', 'b', 2, :w1, 2, 'deleted');
ROLLBACK TO test;
SELECT fenced_delete('n', 'b', 2, :w1);
DELETE FROM job WHERE id = 'b';
COMMIT;
SELECT id FROM job;

-- A stale delete is refused as stale, also where the transaction has used another epoch.
BEGIN;
SELECT fence_assert('n', 'a', 2, :w1);
SELECT fenced_delete('n', 'a', 1, :w1);
ROLLBACK;
