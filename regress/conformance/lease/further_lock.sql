-- A transaction locks a key that it already holds.

CREATE TABLE wallet (id TEXT NOT NULL PRIMARY KEY, cents INTEGER NOT NULL);
INSERT INTO wallet VALUES ('7', 0);
SELECT fence_protect('wallet', 'n', '["id"]');

-- It gets the same epoch and writer, and the current last, also after a trim.
BEGIN;
SELECT fence_lock('n', 7);
SELECT fenced_append('n', 7, 1, :a1, 0, 'before');
SELECT fence_lock('n', '7', 90000, 0);
SELECT try_fence_lock('n', 7);
SELECT fenced_append('n', 7, 1, :a1, 1, 'after');
SELECT fenced_drop_prefix('n', 7, 1, :a1, 1);
SELECT fence_lock('n', 7, 10000);
UPDATE wallet SET cents = cents + 1;
COMMIT;
SELECT fence_check('n', 7, 1, :a1);

-- The next transaction has another writer, even at the epoch of one that was rolled back.
BEGIN;
SELECT fence_lock('n', 7);
ROLLBACK;
BEGIN;
SELECT fence_lock('n', 7);
SELECT fenced_append('n', 7, 2, :a2, 2, 'rolled back');
ROLLBACK;

-- After a try, the lock tells the try's epoch and writer. Undoing that call keeps the key.
BEGIN;
SAVEPOINT s;
SELECT try_fence_lock('n', 7);
RELEASE s;
SAVEPOINT s;
SELECT fence_lock('n', 7);
SELECT fenced_append('n', 7, 2, :a4, 2, 'undone');
ROLLBACK TO s;
UPDATE wallet SET cents = cents + 10;
SELECT fence_lock('n', 7);
COMMIT;

-- After undoing the first call, the next one takes the key anew, and a further one keeps it.
BEGIN;
SAVEPOINT s;
SELECT try_fence_lock('n', 7);
ROLLBACK TO s;
SELECT fence_lock('n', 7);
SELECT fence_lock('n', 7);
UPDATE wallet SET cents = cents + 100;
COMMIT;
SELECT cents FROM wallet;

-- One key's writer owns no other key, not even at the same epoch.
BEGIN;
SELECT fence_lock('ab', 'c');
SELECT fence_lock('ab', 'd');
SELECT fence_lock('a', 'c');
SELECT fence_lock('a', 'bc');
SELECT fence_lock('ab', 'c');
COMMIT;
SELECT fenced_append('ab', 'd', 1, :a6, 0, 'of another key');
SELECT fenced_append('a', 'c', 1, :a6, 0, 'of another namespace');
SELECT fenced_append('ab', 'c', 1, :a6, 0, 'own');

-- The transaction's own release, claim, depose or delete ends the lock's epoch.
BEGIN;
SELECT fence_lock('n', 'own');
SELECT fence_release('n', 'own', 1, :a10);
SELECT fence_lock('n', 'own');
SELECT oplog_metadata_upsert('n', 'own', 5, :a11);
SELECT fence_lock('n', 'own');
SELECT fence_depose('n', 'own');
SELECT fence_lock('n', 'own');
SELECT fenced_delete('n', 'own', 7, :a13);
SELECT fence_lock('n', 'own');
-- Undoing such a call brings the lock back.
SAVEPOINT s;
SELECT fence_release('n', 'own', 8, :a14);
SELECT fence_lock('n', 'own');
ROLLBACK TO s;
SELECT fence_lock('n', 'own');
COMMIT;

-- The lock's own lease does not refuse it, but that of an acquire does.
BEGIN;
SELECT fence_lock('n', 'renewed');
SELECT fence_renew('n', 'renewed', 1, :a16);
SELECT fence_lock('n', 'renewed', 30000, 0);
SELECT fence_acquire('n', 'leased');
SAVEPOINT s;
SELECT fence_lock('n', 'leased', 30000, 0);
ROLLBACK TO s;
-- A further lock checks its arguments too.
SELECT fence_lock('n', 'renewed', 99);
ROLLBACK TO s;
COMMIT;
SELECT key, epoch FROM fence_leases ORDER BY key;
