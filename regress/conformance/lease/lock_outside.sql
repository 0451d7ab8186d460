-- A lock or an assertion whose whole transaction is one SELECT would protect nothing.

CREATE TABLE wallet (id TEXT NOT NULL PRIMARY KEY, cents INTEGER NOT NULL);
INSERT INTO wallet VALUES ('7', 0);
SELECT oplog_metadata_upsert('n', 'mine', 5, :w1);

SELECT fence_lock('n', '7');
SELECT fence_lock('n', 7, 90000, 0);
SELECT try_fence_lock('n', 7);
SELECT fence_assert('n', 'mine', 5, :w1);

-- It makes no difference how the statement is written, or that it reads a table.
select /* a; update() */ "fence_lock" ('n', '7;') is null as "set";
SELECT fence_lock('n', fence_key('a', 'b'));
SELECT cents, fence_lock('n', id) FROM wallet;
SELECT id FROM wallet WHERE cents = 0 AND try_fence_lock('n', id) ORDER BY id LIMIT 1;
WITH due AS (SELECT id FROM wallet) SELECT count(*) FROM due WHERE try_fence_lock('n', id);
SELECT fence_lock('n', '7'), fence_lock('n', '8');

-- The refused calls have changed nothing, and have taken no key from its owner.
SELECT fence_lock('n', 'mine');
SELECT key, epoch FROM oplog_metadata ORDER BY key;

-- A transaction may lock only to read.
BEGIN;
SELECT fence_lock('n', 7);
SELECT cents FROM wallet;
COMMIT;
BEGIN;
SELECT id FROM wallet WHERE try_fence_lock('n', id);
COMMIT;
BEGIN;
SELECT fence_assert('n', 'mine', 5, :w1);
COMMIT;

-- These calls serve a program that wants only an epoch, or only to know.
SELECT fence_acquire('n', 7, 0);
SELECT fence_check('n', 'mine', 5, :w1);
