-- fence_assert_shard, and tables that are protected by shard: only the shard's owner writes.
-- Of four shards e belongs to 0, a and c to 1, b to 2, d to 3.
SELECT shard_space_create('s', 4, 60000, 0);
SELECT shard_space_create('other', 2);
SELECT executor_register('s', :e1, :w1, 'host-1:80');
CREATE TABLE job (id TEXT NOT NULL PRIMARY KEY, v INTEGER NOT NULL);
CREATE TABLE note (t TEXT);

-- by: shard needs a namespace that is bound.
SELECT fence_protect('job', 'n', '["id"]', NULL, 'shard');
SELECT fence_namespace_set('n', 'required', false, 's');
SELECT fence_protect('job', 'n', '["id"]', NULL, 'delegation');
SELECT fence_protect('job', 'n', '["id"]', NULL, 'shard');
SELECT relation, namespace, key_columns, key, by FROM fence_protected;
-- And as long as it is, the namespace stays bound to that space.
SELECT fence_namespace_set('n', 'required', false, NULL);
SELECT fence_namespace_set('n', 'required', false, 'other');
SELECT fence_namespace_set('n', 'optional', true, 's');
SELECT fence_namespace_set('n', 'required', false, 's');

-- What is no argument, inside a transaction as outside.
SELECT fence_assert_shard(NULL, 1, 0, :w1);
SELECT fence_assert_shard('', 1, 0, :w1);
SELECT fence_assert_shard('s', NULL, 0, :w1);
SELECT fence_assert_shard('s', -1, 0, :w1);
SELECT fence_assert_shard('s', 1, -1, :w1);
SELECT fence_assert_shard('s', 1, 0, NULL);
SELECT fence_assert_shard('s', 1, 0, 'me');
BEGIN;
SAVEPOINT s;
SELECT fence_assert_shard(NULL, 1, 0, :w1);
ROLLBACK TO s;
SELECT fence_assert_shard('s', 4, 0, :w1);
ROLLBACK TO s;
SELECT fence_assert_shard('s', 1, NULL, :w1);
ROLLBACK TO s;
SELECT fence_assert_shard('nowhere', 1, 0, :w1);
ROLLBACK TO s;
COMMIT;
-- Outside a transaction: ZF012, whoever is the owner.
SELECT fence_assert_shard('s', 1, 0, :w1);
SELECT fence_assert_shard('s', 1, 0, :w2);
SELECT fence_assert_shard('nowhere', 1, 0, :w1);

-- A row is written under its shard.
INSERT INTO job VALUES ('a', 1);
BEGIN;
SELECT fence_assert_shard('s', 1, 0, :w1);
INSERT INTO job VALUES ('a', 1), ('c', 1);
SAVEPOINT s;
INSERT INTO job VALUES ('b', 1);
ROLLBACK TO s;
SELECT fence_assert_shard('s', 2, 0, :w1);
INSERT INTO job VALUES ('b', 1);
UPDATE job SET v = 2 WHERE id = 'a';
DELETE FROM job WHERE id = 'c';
COMMIT;
SELECT id, v FROM job ORDER BY id;
-- The key's own epoch does not open a table that is protected by shard.
SELECT oplog_metadata_upsert('n', 'a', 0, :w1);
BEGIN;
SAVEPOINT s;
SELECT fence_assert('n', 'a', 0, :w1);
UPDATE job SET v = 3 WHERE id = 'a';
ROLLBACK TO s;
SELECT fence_assert_shard('s', 1, 0, :w1);
SELECT fence_assert_shard('s', 1, 0, :w1);
UPDATE job SET v = 3 WHERE id = 'a';
ROLLBACK TO s;
UPDATE job SET v = 4 WHERE id = 'a';
ROLLBACK TO s;
COMMIT;
-- A row that moves to a key of another shard needs both, within one shard it needs that.
BEGIN;
SELECT fence_assert_shard('s', 1, 0, :w1);
SAVEPOINT s;
UPDATE job SET id = 'd' WHERE id = 'a';
ROLLBACK TO s;
UPDATE job SET id = 'c' WHERE id = 'a';
SELECT fence_assert_shard('s', 3, 0, :w1);
UPDATE job SET id = 'd' WHERE id = 'c';
COMMIT;
-- Of another space, although of the same number: that is no authority here.
SELECT executor_register('other', :e1, :w1, 'host-1:80');
BEGIN;
SAVEPOINT s;
SELECT fence_assert_shard('other', 1, 0, :w1);
UPDATE job SET v = 5 WHERE id = 'c';
INSERT INTO job VALUES ('a', 5);
ROLLBACK TO s;
COMMIT;
SELECT id, v FROM job ORDER BY id;

-- Who is not the owner is told, and cannot commit any more.
BEGIN;
INSERT INTO note VALUES ('lost');
SAVEPOINT s;
SELECT fence_assert_shard('s', 1, 0, :w2);
ROLLBACK TO s;
SELECT fence_assert_shard('s', 1, 0, :w1);
ROLLBACK TO s;
UPDATE job SET v = 9 WHERE id = 'b';
ROLLBACK TO s;
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fence_assert_shard('s', 1, 1, :w1);
ROLLBACK TO s;
COMMIT;
-- The shards move, and the fleet's table follows at once, whoever has claimed what.
SELECT executor_register('s', :e2, :w2, 'host-2:80');
SELECT shard_rebalance('s');
SELECT shard, epoch, address FROM shard_assignments WHERE space = 's' ORDER BY shard;
BEGIN;
INSERT INTO note VALUES ('zombie');
SAVEPOINT s;
SELECT fence_assert_shard('s', 2, 0, :w1);
ROLLBACK TO s;
COMMIT;
BEGIN;
INSERT INTO note VALUES ('zombie');
SAVEPOINT s;
SELECT fence_assert_shard('s', 0, 0, :w1);
ROLLBACK TO s;
COMMIT;
SELECT count(*) FROM note;
SELECT executor_renew('s', :e2);
SELECT executor_renew('s', :e1);
BEGIN;
SELECT fence_assert_shard('s', 0, 1, :w2);
SELECT fence_assert_shard('s', 1, 1, :w2);
INSERT INTO job VALUES ('e', 6), ('a', 6);
COMMIT;
SELECT id, v FROM job ORDER BY id;
-- Nobody owns it.
SELECT executor_deregister('s', :e1);
SELECT executor_deregister('s', :e2);
BEGIN;
SAVEPOINT s;
SELECT fence_assert_shard('s', 1, 1, :w2);
ROLLBACK TO s;
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fence_assert_shard('other', 0, 1, :w2);
ROLLBACK TO s;
COMMIT;

-- by: any. The key's epoch or its shard.
SELECT executor_register('s', :e3, :w3, 'host-3:80');
CREATE TABLE either (id TEXT NOT NULL PRIMARY KEY, v INTEGER NOT NULL);
SELECT fence_protect('either', 'n', '["id"]', NULL, 'any');
SELECT relation, namespace, by FROM fence_protected ORDER BY CAST(relation AS TEXT);
SELECT oplog_metadata_upsert('n', 'k8', 2, :w3);
BEGIN;
SAVEPOINT s;
INSERT INTO either VALUES ('k8', 1);
ROLLBACK TO s;
SELECT fence_assert('n', 'k8', 2, :w3);
INSERT INTO either VALUES ('k8', 1);
SAVEPOINT s;
INSERT INTO either VALUES ('e', 1);
ROLLBACK TO s;
SELECT fence_assert_shard('s', 0, 2, :w3);
INSERT INTO either VALUES ('e', 1);
COMMIT;
SELECT id, v FROM either ORDER BY id;

-- pain 70: one leader. A table under one constant key, by its epoch or by its shard.
CREATE TABLE leader (task TEXT NOT NULL PRIMARY KEY, state TEXT);
SELECT fence_protect('leader', 'services', '[]', 'scheduler');
SELECT oplog_metadata_upsert('services', 'scheduler', 1, :w1);
BEGIN;
SELECT fence_assert('services', 'scheduler', 1, :w1);
INSERT INTO leader VALUES ('nightly', 'begun'), ('weekly', 'begun');
COMMIT;
SELECT oplog_metadata_upsert('services', 'scheduler', 2, :w2);
UPDATE leader SET state = 'done';
BEGIN;
SAVEPOINT s;
SELECT fence_assert('services', 'scheduler', 1, :w1);
ROLLBACK TO s;
COMMIT;
BEGIN;
SELECT fence_assert('services', 'scheduler', 2, :w2);
UPDATE leader SET state = 'done';
COMMIT;
CREATE TABLE lead (task TEXT NOT NULL PRIMARY KEY, state TEXT);
SELECT fence_protect('lead', 'n', '[]', 'a', 'shard');
BEGIN;
SAVEPOINT s;
SELECT fence_assert_shard('s', 0, 2, :w3);
INSERT INTO lead VALUES ('nightly', 'begun');
ROLLBACK TO s;
SELECT fence_assert_shard('s', 1, 2, :w3);
INSERT INTO lead VALUES ('nightly', 'begun');
COMMIT;
SELECT task, state FROM leader ORDER BY task;
SELECT task, state FROM lead;

-- A table protected anew by another authority, and the namespace unbound when none needs it.
SELECT fence_protect('job', 'n', '["id"]');
SELECT fence_namespace_set('n', 'required', false, NULL);
SELECT fence_unprotect('lead');
SELECT fence_namespace_set('n', 'required', false, NULL);
SELECT fence_unprotect('either');
SELECT fence_namespace_set('n', 'required', false, NULL);
SELECT namespace, shard_space FROM fence_namespaces;
SELECT relation, by FROM fence_protected ORDER BY CAST(relation AS TEXT);
BEGIN;
SELECT fence_assert_shard('s', 1, 2, :w3);
SAVEPOINT s;
UPDATE job SET v = 7 WHERE id = 'a';
ROLLBACK TO s;
SELECT oplog_metadata_upsert('n', 'c', 2, :w3);
ROLLBACK TO s;
COMMIT;

-- by: any, and a shard that has moved. Its owner need not claim the key; a claim of before opens
-- nothing any more.
SELECT shard_space_create('moves', 1);
SELECT fence_namespace_set('m', 'required', false, 'moves');
CREATE TABLE moved (id TEXT NOT NULL PRIMARY KEY, v INTEGER NOT NULL);
SELECT fence_protect('moved', 'm', '["id"]', NULL, 'any');
SELECT executor_register('moves', :e4, :w4, 'host-4:80');
SELECT oplog_metadata_upsert('m', 'k', 0, :w4);
BEGIN;
SELECT fence_assert('m', 'k', 0, :w4);
INSERT INTO moved VALUES ('k', 1);
COMMIT;
SELECT executor_register('moves', :e5, :w5, 'host-4:80');
BEGIN;
SELECT fence_assert_shard('moves', 0, 1, :w5);
UPDATE moved SET v = 2;
COMMIT;
BEGIN;
SELECT fence_assert('m', 'k', 0, :w4);
SAVEPOINT s;
UPDATE moved SET v = 9;
ROLLBACK TO s;
COMMIT;
SELECT id, v FROM moved;

-- RELEASE keeps the assertion of a shard, and a transaction can use only one epoch of it.
BEGIN;
SAVEPOINT a;
SELECT fence_assert_shard('moves', 0, 1, :w5);
RELEASE a;
SAVEPOINT s;
SELECT fence_assert_shard('moves', 0, 5, :w5);
ROLLBACK TO s;
UPDATE moved SET v = 3;
COMMIT;
UPDATE moved SET v = 9;
