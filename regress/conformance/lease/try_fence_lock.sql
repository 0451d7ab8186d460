-- try_fence_lock: fence_lock without a wait.

CREATE TABLE wallet (id TEXT NOT NULL PRIMARY KEY, cents INTEGER NOT NULL);
INSERT INTO wallet VALUES ('7', 0);
SELECT fence_protect('wallet', 'n', '["id"]');

-- A winner may write the key's rows, and leaves no lease.
BEGIN;
SELECT try_fence_lock('n', 7);
UPDATE wallet SET cents = cents + 1;
COMMIT;
SELECT count(*) FROM fence_leases;

-- It holds the key for that transaction only.
BEGIN;
SELECT try_fence_lock('n', '7', 90000);
COMMIT;
UPDATE wallet SET cents = cents + 10;

-- A repeat keeps the epoch and writer, which fence_lock tells.
BEGIN;
SELECT try_fence_lock('n', 7);
SELECT try_fence_lock('n', 7);
SELECT fence_lock('n', 7);
SELECT try_fence_lock('n', 7, 100);
SELECT fenced_append('n', 7, 3, :a1, 0, 'first');
COMMIT;

-- The same holds after an acquire, whose lease stays, and after a claim.
BEGIN;
SELECT fence_acquire('n', 'leased');
SELECT try_fence_lock('n', 'leased');
SELECT oplog_metadata_upsert('n', 'claimed', 5, :w1);
SELECT try_fence_lock('n', 'claimed');
COMMIT;
SELECT key, epoch FROM fence_leases;

-- A running lease refuses it, and the transaction goes on. An owner without a lease is replaced.
BEGIN;
SELECT try_fence_lock('n', 'leased');
SELECT try_fence_lock('n', 'claimed');
SELECT try_fence_lock('n', 'leased');
COMMIT;

-- A transaction that has deposed the owner, or released or deleted the key, takes it anew.
BEGIN;
SELECT fence_depose('n', 'leased');
SELECT try_fence_lock('n', 'leased');
SELECT oplog_metadata_upsert('n', 'released', 5, :w1);
SELECT fence_release('n', 'released', 5, :w1);
SELECT try_fence_lock('n', 'released');
SELECT oplog_metadata_upsert('n', 'deleted', 5, :w1);
SELECT fenced_delete('n', 'deleted', 5, :w1);
SELECT try_fence_lock('n', 'deleted');
COMMIT;

-- It passes no campaign, unless the transaction has the key.
SELECT fence_campaign('n', 'wanted', :w1);
SELECT fence_campaign('n', 'wanted', :w2);
SELECT fence_resign('n', 'wanted', :w1);
BEGIN;
SELECT try_fence_lock('n', 'wanted');
SELECT fence_depose('n', 'wanted');
SELECT try_fence_lock('n', 'wanted');
COMMIT;

-- ROLLBACK TO frees the key, and the next try takes it again.
BEGIN;
SAVEPOINT s;
SELECT try_fence_lock('n', 7);
ROLLBACK TO s;
SAVEPOINT t;
UPDATE wallet SET cents = cents + 100;
ROLLBACK;
BEGIN;
SAVEPOINT s;
SELECT try_fence_lock('n', 7);
ROLLBACK TO s;
SELECT try_fence_lock('n', 7);
UPDATE wallet SET cents = cents + 1000;
COMMIT;
SELECT cents FROM wallet;

-- A bad argument changes nothing, and is an error even if the key is taken.
SELECT fence_acquire('n', 'taken');
SELECT try_fence_lock('n', 'taken', 0);
SELECT try_fence_lock('n', 'bad', 99);
SELECT try_fence_lock('n', 'bad', 86400001);
SELECT try_fence_lock('n', 'bad', NULL);
SELECT try_fence_lock('n', '');
SELECT try_fence_lock('n', NULL);
SELECT try_fence_lock(NULL, 'bad');
SELECT key, epoch FROM oplog_metadata ORDER BY key;
