-- fence_protect: whose the rows of a table are, and what may be done to them without saying so.
-- Not here, since it differs: PostgreSQL refuses the table's types and kinds by its own rules; on
-- SQLite an INSERT that conflicts with another owner's row is ZF005, which PostgreSQL answers
-- with its own error (sqlite/protect/protect_shape_test.cc, pg/sql/protect_writes.sql).

SELECT oplog_metadata_upsert('jobs', 'a', 1, :w1);
SELECT oplog_metadata_upsert('jobs', 'b', 1, :w2);
SELECT oplog_metadata_upsert('jobs', 'c', 1, :w1);
CREATE TABLE job (id TEXT NOT NULL PRIMARY KEY, state TEXT, v INTEGER);
INSERT INTO job VALUES ('a', 'running', 1), ('b', 'running', 1);

-- What it takes, in the order in which it looks. Nothing is protected by a call that is refused.
SELECT fence_protect(NULL, 'jobs', '["id"]');
SELECT fence_protect('job', NULL, '["id"]');
SELECT fence_protect('job', '', '["id"]');
SELECT fence_protect('job', 'jobs', NULL);
SELECT fence_protect('job', 'jobs', '"id"');
SELECT fence_protect('job', 'jobs', '{"id": "id"}');
SELECT fence_protect('job', 'jobs', 'null');
SELECT fence_protect('job', 'jobs', '7');
SELECT fence_protect('job', 'jobs', '[7]');
SELECT fence_protect('job', 'jobs', '[null]');
SELECT fence_protect('job', 'jobs', '[["id"]]');
SELECT fence_protect('job', 'jobs', '[""]');
SELECT fence_protect('job', 'jobs', '["id", "id"]');
SELECT fence_protect('job', 'jobs', '["id", true]');
SELECT fence_protect('job', 'jobs');
SELECT fence_protect('job', 'jobs', '[]');
SELECT fence_protect('job', 'jobs', ' [ ] ', NULL);
SELECT fence_protect('job', 'jobs', '["id"]', 'all');
SELECT fence_protect('job', 'jobs', '[]', '');
SELECT fence_protect('job', 'jobs', '["id"]', NULL, NULL);
SELECT fence_protect('job', 'jobs', '["id"]', NULL, '');
SELECT fence_protect('job', 'jobs', '["id"]', NULL, 'Epoch');
SELECT fence_protect('job', 'jobs', '["id"]', NULL, 'epoch', NULL);
SELECT fence_protect('job', 'jobs', '["id"]', NULL, 'epoch', 'both');
SELECT fence_protect('job', '', '"id"', '', 'nothing', 'nothing');
SELECT fence_protect('job', 'jobs', '"id"', '', 'nothing', 'nothing');
SELECT fence_protect('job', 'jobs', '[]', '', 'nothing', 'nothing');
SELECT fence_protect('job', 'jobs', '["missing"]', NULL, 'nothing', 'nothing');
SELECT fence_protect('job', 'jobs', '["missing"]', NULL, 'any', 'nothing');
SELECT fence_protect('job', 'jobs', '["missing"]');
SELECT fence_protect('job', 'jobs', '["id", "missing"]');
SELECT fence_unprotect(NULL);
SELECT fence_unprotect('job');
SELECT count(*) FROM fence_protected;
UPDATE job SET v = 2;

-- P14: from then on INSERT, UPDATE and DELETE need the row's key.
SELECT fence_protect('job', 'jobs', '["id"]');
SELECT relation, namespace, key_columns, key, "by", subscriber FROM fence_protected;
INSERT INTO job VALUES ('c', 'running', 1);
UPDATE job SET v = 3 WHERE id = 'a';
UPDATE job SET v = v;
UPDATE job SET id = 'z' WHERE id = 'a';
DELETE FROM job WHERE id = 'a';
DELETE FROM job;
INSERT INTO job VALUES ('c', 'running', 1) ON CONFLICT DO NOTHING;
INSERT INTO job VALUES ('a', 'running', 1) ON CONFLICT (id) DO UPDATE SET v = 3;
INSERT INTO job SELECT 'c', 'running', 1;
SELECT id, state, v FROM job ORDER BY id;

-- What concerns no row needs nothing.
UPDATE job SET v = 3 WHERE id = 'nobody';
DELETE FROM job WHERE id = 'nobody';
INSERT INTO job SELECT 'c', 'running', 1 WHERE 1 = 0;
BEGIN;
UPDATE job SET v = 3 WHERE id = 'nobody';
COMMIT;

-- ZF005 fails the statement and nothing else: the transaction goes on, and commits.
CREATE TABLE note (t TEXT);
BEGIN;
INSERT INTO note VALUES ('before');
SAVEPOINT s;
UPDATE job SET v = 3 WHERE id = 'a';
ROLLBACK TO s;
DELETE FROM job WHERE id = 'a';
ROLLBACK TO s;
INSERT INTO note VALUES ('after');
COMMIT;
SELECT t FROM note ORDER BY t;

-- Given the key, they are ordinary statements.
BEGIN;
SELECT fence_assert('jobs', 'a', 1, :w1);
SELECT fence_assert('jobs', 'c', 1, :w1);
INSERT INTO job VALUES ('c', 'running', 1);
UPDATE job SET v = 4 WHERE id = 'a';
UPDATE job SET state = 'done' WHERE id IN ('a', 'c');
DELETE FROM job WHERE id = 'c';
INSERT INTO job VALUES ('c', 'again', 2);
INSERT INTO job VALUES ('c', 'again', 2) ON CONFLICT (id) DO UPDATE SET v = 5;
COMMIT;
SELECT id, state, v FROM job ORDER BY id;
-- And no longer than the transaction.
UPDATE job SET v = 9 WHERE id = 'a';
BEGIN;
UPDATE job SET v = 9 WHERE id = 'a';
ROLLBACK;

-- A statement of which one row is not asserted changes none.
BEGIN;
SELECT fence_assert('jobs', 'a', 1, :w1);
SAVEPOINT s;
UPDATE job SET v = 9;
ROLLBACK TO s;
INSERT INTO job VALUES ('d', 'running', 1);
ROLLBACK TO s;
SELECT id, v FROM job ORDER BY id;
COMMIT;
-- Nor is it asserted by the same key of another namespace, or another key that begins alike.
SELECT oplog_metadata_upsert('other', 'a', 1, :w1);
SELECT oplog_metadata_upsert('jobs', 'aa', 1, :w1);
BEGIN;
SELECT fence_assert('other', 'a', 1, :w1);
SELECT fence_assert('jobs', 'aa', 1, :w1);
SAVEPOINT s;
UPDATE job SET v = 9 WHERE id = 'a';
ROLLBACK TO s;
COMMIT;

-- A row that moves to another key needs both, whichever is missing.
BEGIN;
SELECT fence_assert('jobs', 'a', 1, :w1);
SAVEPOINT s;
UPDATE job SET id = 'aa' WHERE id = 'a';
ROLLBACK TO s;
UPDATE job SET id = 'nobody' WHERE id = 'a';
ROLLBACK TO s;
UPDATE job SET id = id WHERE id = 'a';
SELECT fence_assert('jobs', 'aa', 1, :w1);
UPDATE job SET id = 'aa' WHERE id = 'a';
UPDATE job SET id = 'a' WHERE id = 'aa';
COMMIT;
BEGIN;
SELECT fence_assert('jobs', 'aa', 1, :w1);
SAVEPOINT s;
UPDATE job SET id = 'aa' WHERE id = 'a';
ROLLBACK TO s;
COMMIT;
SELECT id, v FROM job ORDER BY id;

-- P18: cascades from a table that is not protected.
CREATE TABLE parent (id TEXT NOT NULL PRIMARY KEY);
CREATE TABLE child (id TEXT NOT NULL REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE, owner TEXT NOT NULL);
INSERT INTO parent VALUES ('p'), ('free');
INSERT INTO child VALUES ('p', 'a');
SELECT fence_protect('child', 'jobs', '["owner"]');
DELETE FROM parent WHERE id = 'p';
UPDATE parent SET id = 'q' WHERE id = 'p';
DELETE FROM parent WHERE id = 'free';
SELECT parent.id, owner FROM parent JOIN child ON child.id = parent.id;
BEGIN;
SELECT fence_assert('jobs', 'a', 1, :w1);
UPDATE parent SET id = 'q' WHERE id = 'p';
DELETE FROM parent WHERE id = 'q';
COMMIT;
SELECT count(*) FROM child;

-- The key of a row: the text of its column. Numbers are their digits.
CREATE TABLE numbered (id BIGINT NOT NULL, v INTEGER);
SELECT fence_protect('numbered', 'jobs', '["id"]');
INSERT INTO numbered VALUES (7, 0);
INSERT INTO numbered VALUES (-7, 0);
INSERT INTO numbered VALUES (9223372036854775807, 0);
INSERT INTO numbered VALUES (-9223372036854775808, 0);
SELECT oplog_metadata_upsert('jobs', '-9223372036854775808', 1, :w1);
BEGIN;
SELECT fence_assert('jobs', '-9223372036854775808', 1, :w1);
INSERT INTO numbered VALUES (-9223372036854775808, 1);
COMMIT;
SELECT id, v FROM numbered;
-- A text that is no key is nobody's, also where it was there before.
CREATE TABLE named (id TEXT NOT NULL);
INSERT INTO named VALUES ('');
SELECT fence_protect('named', 'jobs', '["id"]');
INSERT INTO named VALUES ('');
DELETE FROM named;
UPDATE named SET id = 'a';
INSERT INTO named VALUES ('A');
INSERT INTO named VALUES (' a');
INSERT INTO named VALUES ('ä€🔒');

-- fence_key of several columns, in the order in which they are named.
CREATE TABLE part (a TEXT NOT NULL, b INTEGER NOT NULL, v INTEGER);
SELECT fence_protect('part', 'jobs', '["a", "b"]');
INSERT INTO part VALUES ('x', 7, 0);
INSERT INTO part VALUES ('x/7', 7, 0);
INSERT INTO part VALUES ('x\', -7, 0);
INSERT INTO part VALUES ('', 7, 0);
SELECT fence_protect('part', 'jobs', '["b", "a"]');
INSERT INTO part VALUES ('x', 7, 0);
INSERT INTO part VALUES ('', 7, 0);
SELECT fence_protect('part', 'jobs', '["a", "b"]');
SELECT fence_key('x/y', 7);
SELECT oplog_metadata_upsert('jobs', fence_key('x/y', 7), 1, :w1);
SELECT oplog_metadata_upsert('jobs', fence_key('x/y', 8), 1, :w1);
BEGIN;
SELECT fence_assert('jobs', fence_key('x/y', 7), 1, :w1);
INSERT INTO part VALUES ('x/y', 7, 0);
UPDATE part SET v = 1;
SAVEPOINT s;
UPDATE part SET b = 8;
ROLLBACK TO s;
UPDATE part SET a = 'x';
ROLLBACK TO s;
SELECT fence_assert('jobs', fence_key('x/y', 8), 1, :w1);
UPDATE part SET b = 8;
COMMIT;
SELECT a, b, v FROM part;

-- One key for the whole table.
CREATE TABLE decision (what TEXT);
SELECT fence_protect('decision', 'leaders', '[]', 'scheduler');
INSERT INTO decision VALUES ('of nobody');
SELECT oplog_metadata_upsert('leaders', 'scheduler', 1, :w1);
BEGIN;
SELECT fence_assert('leaders', 'scheduler', 1, :w1);
INSERT INTO decision VALUES ('one'), (NULL);
UPDATE decision SET what = 'two' WHERE what = 'one';
DELETE FROM decision WHERE what IS NULL;
COMMIT;
DELETE FROM decision;
SELECT what FROM decision;
SELECT fence_protect('decision', 'leaders', '[]', 'it''s "another"');
DELETE FROM decision;

-- Repeated with something else: the last one counts, in one row. Rolled back it never was.
SELECT fence_protect('decision', 'leaders', '["what"]', 'x');
CREATE TABLE plain (id TEXT NOT NULL, other TEXT NOT NULL);
SELECT fence_protect('plain', 'jobs', '["id"]');
SELECT fence_protect('plain', 'jobs', '["id"]');
SELECT fence_protect('plain', 'leaders', '["other"]', NULL, 'epoch', 'refuse');
SELECT namespace, key_columns, key FROM fence_protected WHERE CAST(relation AS TEXT) = 'plain';
INSERT INTO plain VALUES ('a', 'o');
BEGIN;
SELECT fence_protect('plain', 'leaders', '[]', 'all');
SAVEPOINT s;
INSERT INTO plain VALUES ('a', 'o');
ROLLBACK TO s;
ROLLBACK;
INSERT INTO plain VALUES ('a', 'o');
BEGIN;
SELECT fence_assert('jobs', 'a', 1, :w1);
SAVEPOINT s;
SELECT fence_protect('plain', 'jobs', '["id"]');
INSERT INTO plain VALUES ('a', 'o');
ROLLBACK TO s;
INSERT INTO plain VALUES ('a', 'o');
ROLLBACK TO s;
COMMIT;
SELECT namespace, key_columns, key FROM fence_protected WHERE CAST(relation AS TEXT) = 'plain';
SELECT count(*) FROM plain;

-- fence_unprotect takes it back, and so it does in a transaction.
BEGIN;
SELECT fence_unprotect('plain');
INSERT INTO plain VALUES ('undone', 'o');
SAVEPOINT s;
SELECT fence_unprotect('plain');
ROLLBACK TO s;
ROLLBACK;
INSERT INTO plain VALUES ('a', 'o');
SELECT fence_unprotect('plain');
INSERT INTO plain VALUES ('a', 'o');
UPDATE plain SET id = 'b';
DELETE FROM plain;
SELECT fence_unprotect('plain');
SELECT relation, namespace, key_columns, key, "by", subscriber FROM fence_protected ORDER BY CAST(relation AS TEXT);
SELECT fence_unprotect('child');
SELECT fence_unprotect('decision');
SELECT fence_unprotect('job');
SELECT fence_unprotect('named');
SELECT fence_unprotect('numbered');
SELECT fence_unprotect('part');
SELECT count(*) FROM fence_protected;
UPDATE job SET v = 0;

-- A table can be created, protected and written in one transaction.
BEGIN;
CREATE TABLE fresh (id TEXT NOT NULL, v INTEGER);
SELECT fence_protect('fresh', 'jobs', '["id"]');
SELECT fence_assert('jobs', 'a', 1, :w1);
INSERT INTO fresh VALUES ('a', 1);
COMMIT;
-- ROLLBACK TO undoes fence_unprotect.
BEGIN;
SAVEPOINT s;
SELECT fence_unprotect('fresh');
ROLLBACK TO s;
UPDATE fresh SET v = 9;
ROLLBACK TO s;
SELECT fence_assert('jobs', 'a', 1, :w1);
UPDATE fresh SET v = 2;
COMMIT;
UPDATE fresh SET v = 9;
