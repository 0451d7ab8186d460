-- A refused write dooms its transaction: it cannot commit, and nothing of it is kept.

CREATE TEMP TABLE work (step INTEGER);
SELECT oplog_metadata_upsert('n', 'k', 5, :w1);
SELECT oplog_metadata_upsert('n', 'other', 2, :w2);

-- ZF001, swallowed by a savepoint. The commit names the first refusal.
BEGIN;
INSERT INTO work VALUES (1);
SELECT fenced_append('n', 'other', 2, :w2, 1, 'good');
SAVEPOINT s;
SELECT fenced_append('n', 'k', 4, :w1, 1, 'stale');
ROLLBACK TO s;
INSERT INTO work VALUES (2);
COMMIT;
SELECT count(*) FROM work;
SELECT key, last_idx, length FROM oplog_status ORDER BY key;

-- The transaction is over, and the next one is not doomed.
BEGIN;
SELECT fenced_append('n', 'other', 2, :w2, 1, 'good');
COMMIT;
SELECT key, last_idx, length FROM oplog_status ORDER BY key;

-- ZF002, ZF003 and ZF004 do the same.
BEGIN;
INSERT INTO work VALUES (1);
SAVEPOINT s;
SELECT fenced_append('n', 'k', 5, :w2, 1, 'not mine');
ROLLBACK TO s;
COMMIT;
BEGIN;
INSERT INTO work VALUES (1);
SAVEPOINT s;
SELECT fenced_append('n', 'none', 1, :w1, 1, 'never claimed');
ROLLBACK TO s;
COMMIT;
BEGIN;
INSERT INTO work VALUES (1);
SAVEPOINT s;
SELECT fenced_append('n', 'k', 6, :w1, 1, 'not yet claimed');
ROLLBACK TO s;
COMMIT;
SELECT count(*) FROM work;

-- So does the bulk form, and a refusal several savepoints deep.
BEGIN;
INSERT INTO work VALUES (1);
SAVEPOINT a;
SAVEPOINT b;
SAVEPOINT c;
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)
VALUES ('n', 'other', 2, :w2, 2, 'good'), ('n', 'k', 4, :w1, 1, 'stale');
ROLLBACK TO c;
RELEASE b;
ROLLBACK TO a;
COMMIT;
SELECT count(*) FROM work;

-- Every later call in it is ZF009 at once, whatever it is and whoever calls; the detail
-- stays that of the first refusal.
BEGIN;
SAVEPOINT s;
SELECT fenced_append('n', 'k', 4, :w1, 1, 'stale');
ROLLBACK TO s;
SELECT fenced_append('n', 'k', 5, :w1, 1, 'the owner');
ROLLBACK TO s;
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload) VALUES ('n', 'other', 2, :w2, 2, 'good');
ROLLBACK TO s;
SELECT fenced_append('n', 'none', 1, :w1, 1, 'never claimed');
ROLLBACK TO s;
SELECT fence_check('n', 'k', 5, :w1);
ROLLBACK TO s;
SELECT oplog_metadata_upsert('n', 'k', 6, :w1);
ROLLBACK TO s;
SELECT try_oplog_metadata_upsert('n', 'k', 6, :w1);
ROLLBACK TO s;
SELECT oplog_metadata_upsert_many('n', '[]', :w1);
ROLLBACK TO s;
SELECT fenced_append('n', 'k', NULL, :w1, 1, 'no epoch');
ROLLBACK TO s;
SELECT fenced_append('n', 'k', 5, :w1, -1, 'no idx');
ROLLBACK TO s;
-- Looking is allowed.
SELECT key, epoch, last_idx FROM oplog_status ORDER BY key;
COMMIT;

-- ROLLBACK ends it without an error.
BEGIN;
SAVEPOINT s;
SELECT fenced_append('n', 'k', 4, :w1, 1, 'stale');
ROLLBACK TO s;
ROLLBACK;
SELECT fenced_append('n', 'k', 5, :w1, 1, 'one');
SELECT key, epoch, last_idx, length FROM oplog_status ORDER BY key;
SELECT count(*) FROM work;

-- Claims and deletes inside the transaction. Given a at epoch 2 and b at epoch 1:
SELECT oplog_metadata_upsert('n', 'a', 2, :w1);
SELECT oplog_metadata_upsert('n', 'b', 1, :w1);

-- A refusal on a claimed key dooms the transaction until the newest claim of it is rolled back.
BEGIN;
SELECT oplog_metadata_upsert('n', 'b', 2, :w1);
SAVEPOINT test;
SELECT oplog_metadata_upsert('n', 'b', 3, :w1);
SAVEPOINT s;
SELECT fenced_append('n', 'b', 3, :w2, 1, 'refused');
ROLLBACK TO s;
SELECT fenced_append('n', 'b', 3, :w1, 1, 'doomed');
ROLLBACK TO test;
SELECT fenced_append('n', 'b', 2, :w1, 1, 'one');
COMMIT;
BEGIN;
SELECT oplog_metadata_upsert('n', 'b', 3, :w1);
SAVEPOINT s;
SELECT fenced_append('n', 'b', 3, :w2, 2, 'refused');
ROLLBACK TO s;
COMMIT;

-- A refusal on another key, or on one that was only re-opened, dooms it for good.
BEGIN;
SAVEPOINT test;
SELECT oplog_metadata_upsert('n', 'b', 3, :w1);
SELECT fenced_append('n', 'a', 1, :w1, 5, 'stale');
ROLLBACK TO test;
COMMIT;
BEGIN;
SAVEPOINT test;
SELECT oplog_metadata_upsert('n', 'b', 2, :w1);
SELECT fenced_append('n', 'b', 2, :w2, 2, 'refused');
ROLLBACK TO test;
COMMIT;
SELECT epoch, length FROM oplog_status WHERE namespace = 'n' AND key = 'b';

-- A stale delete dooms, as any stale write does.
BEGIN;
SAVEPOINT s;
SELECT fenced_delete('n', 'a', 1, :w1);
ROLLBACK TO s;
COMMIT;

-- L25: so do a stale trim, put and remove, also several savepoints deep.
BEGIN;
SAVEPOINT s;
SAVEPOINT t;
SELECT fenced_drop_prefix('n', 'a', 1, :w1, 1);
ROLLBACK TO s;
RELEASE s;
COMMIT;
BEGIN;
SELECT fenced_put('n', 'b', 2, :w1, 'name', 'x');
SAVEPOINT s;
SELECT fenced_put('n', 'a', 1, :w1, 'name', 'x');
ROLLBACK TO s;
SELECT fenced_remove('n', 'b', 2, :w1, 'name');
ROLLBACK TO s;
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fenced_remove('n', 'a', 1, :w1, 'name');
ROLLBACK TO s;
SELECT fenced_put('n', 'b', 2, :w1, 'name', 'y');
ROLLBACK TO s;
COMMIT;
SELECT count(*) FROM fenced_values;
