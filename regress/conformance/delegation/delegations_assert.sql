-- delegation_assert, and tables that are protected by delegation: only the holder of a row's key
-- writes it.
CREATE TABLE kept (name TEXT NOT NULL PRIMARY KEY, token TEXT NOT NULL);
CREATE TABLE job (id TEXT NOT NULL PRIMARY KEY, v INTEGER NOT NULL);
CREATE TABLE note (t TEXT);
SELECT fence_protect('job', 's', '["id"]', NULL, 'delegation');
SELECT relation, namespace, by FROM fence_protected;
SELECT delegation_grant('s', 'a', :w1, 30000, 0);
INSERT INTO kept SELECT 'a', token FROM delegations;

-- Outside a transaction: ZF012, whoever holds it.
SELECT delegation_assert('s', 'a', :w1, (SELECT token FROM kept));
SELECT delegation_assert('s', 'a', :w2, 'no token');
INSERT INTO job VALUES ('a', 1);

BEGIN;
SELECT delegation_assert('s', 'a', :w1, (SELECT token FROM kept));
INSERT INTO job VALUES ('a', 1);
SAVEPOINT s;
INSERT INTO job VALUES ('b', 1);
ROLLBACK TO s;
UPDATE job SET id = 'b';
ROLLBACK TO s;
COMMIT;
SELECT id, v FROM job;

-- A renewal refuses nothing that is under way: any token of the tenure counts.
SELECT delegation_renew('s', 'a', :w1, (SELECT token FROM kept WHERE name = 'a'), 40000);
BEGIN;
SELECT delegation_assert('s', 'a', :w1, (SELECT token FROM kept WHERE name = 'a'));
SELECT delegation_assert('s', 'a', :w1, (SELECT token FROM delegations));
UPDATE job SET v = 2;
COMMIT;

-- Who does not hold the key is told, and cannot commit any more.
BEGIN;
INSERT INTO note VALUES ('lost');
SAVEPOINT s;
SELECT delegation_assert('s', 'a', :w2, (SELECT token FROM kept WHERE name = 'a'));
ROLLBACK TO s;
UPDATE job SET v = 9;
ROLLBACK TO s;
COMMIT;
BEGIN;
INSERT INTO note VALUES ('lost');
SAVEPOINT s;
SELECT delegation_assert('s', 'a', :w1, 'no token');
ROLLBACK TO s;
COMMIT;
BEGIN;
INSERT INTO note VALUES ('lost');
SAVEPOINT s;
SELECT delegation_assert('s', 'nobody has it', :w1, (SELECT token FROM kept WHERE name = 'a'));
ROLLBACK TO s;
COMMIT;
SELECT count(*) FROM note;

-- Given back in the transaction that wrote: both become visible together.
BEGIN;
SELECT delegation_assert('s', 'a', :w1, (SELECT token FROM delegations));
UPDATE job SET v = 3;
SELECT delegation_release('s', 'a', :w1, (SELECT token FROM delegations));
COMMIT;
SELECT id, v FROM job;
SELECT count(*) FROM delegations;
-- A zombie writes nothing, whether the key is free or another's.
BEGIN;
SAVEPOINT s;
SELECT delegation_assert('s', 'a', :w1, (SELECT token FROM kept WHERE name = 'a'));
ROLLBACK TO s;
COMMIT;
SELECT delegation_grant('s', 'a', :w2, 30000, 0);
BEGIN;
SAVEPOINT s;
SELECT delegation_assert('s', 'a', :w1, (SELECT token FROM kept WHERE name = 'a'));
ROLLBACK TO s;
COMMIT;

-- An epoch opens no table of delegations, a delegation none of epochs, and either one by any.
SELECT oplog_metadata_upsert('s', 'a', 1, :w3);
BEGIN;
SELECT fence_assert('s', 'a', 1, :w3);
SAVEPOINT s;
UPDATE job SET v = 4;
ROLLBACK TO s;
COMMIT;
SELECT fence_protect('job', 's', '["id"]', NULL, 'epoch');
BEGIN;
SELECT delegation_assert('s', 'a', :w2, (SELECT token FROM delegations));
SAVEPOINT s;
UPDATE job SET v = 4;
ROLLBACK TO s;
COMMIT;
SELECT fence_protect('job', 's', '["id"]', NULL, 'any');
UPDATE job SET v = 4;
BEGIN;
SELECT delegation_assert('s', 'a', :w2, (SELECT token FROM delegations));
UPDATE job SET v = 5;
COMMIT;
BEGIN;
SELECT fence_assert('s', 'a', 1, :w3);
UPDATE job SET v = v + 1;
COMMIT;
SELECT id, v FROM job;

-- R24: a token of the holder's earlier delegation is refused, as is one that was never granted.
INSERT INTO kept SELECT 'b', token FROM delegations;
SELECT delegation_release('s', 'a', :w2, (SELECT token FROM kept WHERE name = 'b'));
SELECT delegation_grant('s', 'a', :w2, 30000, 0);
SELECT delegation_release('s', 'a', :w2, (SELECT token FROM kept WHERE name = 'b'));
BEGIN;
SELECT delegation_assert('s', 'a', :w2, (SELECT token FROM kept WHERE name = 'b'));
ROLLBACK;
BEGIN;
SELECT delegation_assert('s', 'a', :w2, (SELECT substr(token, 1, 34) || '7fffffffffffffff' FROM delegations));
ROLLBACK;
BEGIN;
SELECT delegation_assert('s', 'a', :w2, NULL);
ROLLBACK;
SELECT count(*) FROM fence_refusals WHERE code = 'ZF008' AND namespace = 's';
-- M8: the fingerprint that the view shows is not accepted as the holder.
SELECT delegation_release('s', 'a', (SELECT holder FROM delegations), (SELECT token FROM delegations));
SELECT delegation_assert('s', 'a', (SELECT holder FROM delegations), (SELECT token FROM delegations));

-- by: any accepts a delegation also in a namespace that is bound to a shard space.
SELECT shard_space_create('fleet', 1);
SELECT fence_namespace_set('s', 'required', false, 'fleet');
BEGIN;
SELECT delegation_assert('s', 'a', :w2, (SELECT token FROM delegations));
UPDATE job SET v = 6;
COMMIT;
UPDATE job SET v = 9;

-- Data whose home is another database: only the token that was accepted here.
SELECT delegation_accept('s', 'a', :w1, '0000000000000002-0000000000000007-0000000000000005');
SELECT membership_install(2, '["elsewhere"]');
BEGIN;
SAVEPOINT s;
SELECT delegation_assert('s', 'a', :w1, '0000000000000002-0000000000000007-0000000000000005');
ROLLBACK TO s;
COMMIT;
SELECT delegation_accept('s', 'a', :w1, '0000000000000002-0000000000000007-0000000000000005');
SELECT delegation_accept('s', 'a', :w1, '0000000000000002-0000000000000007-0000000000000005');
SELECT delegation_accept('s', 'a', :w2, '0000000000000002-0000000000000007-0000000000000005');
SELECT delegation_accept('s', 'a', :w2, '0000000000000001-0000000000000009-0000000000000009');
SELECT delegation_accept('s', 'a', :w2, 'no token');
BEGIN;
SELECT delegation_assert('s', 'a', :w1, '0000000000000002-0000000000000007-0000000000000005');
UPDATE job SET v = 7;
COMMIT;
SELECT delegation_accept('s', 'a', :w2, '0000000000000002-0000000000000007-0000000000000006');
BEGIN;
SAVEPOINT s;
SELECT delegation_assert('s', 'a', :w1, '0000000000000002-0000000000000007-0000000000000005');
ROLLBACK TO s;
COMMIT;
SELECT id, v FROM job;

-- A lower token is not accepted, and an accepted one counts only under its membership.
SELECT delegation_accept('s', 'a', :w2, '0000000000000002-0000000000000007-0000000000000004');
BEGIN;
SELECT delegation_assert('s', 'a', :w2, '0000000000000002-0000000000000007-0000000000000006');
COMMIT;
SELECT membership_install(3, '["elsewhere", "third"]');
BEGIN;
SELECT delegation_assert('s', 'a', :w2, '0000000000000002-0000000000000007-0000000000000006');
ROLLBACK;
