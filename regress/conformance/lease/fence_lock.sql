-- fence_lock: a key for one transaction.

CREATE TABLE wallet (id TEXT NOT NULL PRIMARY KEY, cents INTEGER NOT NULL);
INSERT INTO wallet VALUES ('7', 0);
SELECT fence_protect('wallet', 'n', '["id"]');

-- The transaction may write the key's rows, log and values.
BEGIN;
SELECT fence_lock('n', 7);
UPDATE wallet SET cents = cents + 1;
SELECT fenced_append('n', 7, 1, :a1, 0, 'first');
SELECT fenced_put('n', 7, 1, :a1, 'name', 'value');
COMMIT;

-- It leaves no lease, and its epoch and writer stay valid until the next taker.
SELECT count(*) FROM fence_leases;
SELECT fence_check('n', 7, 1, :a1);

-- It holds the key for that transaction only.
BEGIN;
SELECT fence_lock('n', '7', 90000, 0);
COMMIT;
UPDATE wallet SET cents = cents + 10;
SELECT fence_check('n', 7, 1, :a1);

-- RELEASE keeps the key, and so does undoing a second call.
BEGIN;
SAVEPOINT s;
SELECT fence_lock('n', 7);
RELEASE s;
SAVEPOINT s;
SELECT fence_lock('n', 7);
ROLLBACK TO s;
UPDATE wallet SET cents = cents + 1000;
COMMIT;

-- Undoing the first call frees it.
BEGIN;
SAVEPOINT s;
SELECT fence_lock('n', 7);
ROLLBACK TO s;
UPDATE wallet SET cents = cents + 10000;
ROLLBACK;
SELECT cents, (SELECT count(*) FROM oplog_entries), (SELECT count(*) FROM fence_history) FROM wallet;

-- It waits for a running lease, and replaces an owner without one at once.
SELECT fence_acquire('n', 'leased');
BEGIN;
SELECT fence_lock('n', 'leased', 30000, 0);
ROLLBACK;
SELECT oplog_metadata_upsert('n', 'claimed', 5, :w1);
BEGIN;
SELECT fence_lock('n', 'claimed', 30000, 0);
COMMIT;

-- A bad argument changes nothing.
SELECT fence_lock('n', 'bad', 0);
SELECT fence_lock('n', 'bad', 99);
SELECT fence_lock('n', 'bad', 86400001);
SELECT fence_lock('n', 'bad', NULL);
SELECT fence_lock('n', 'bad', 100, -1);
SELECT fence_lock('n', 'bad', 100, 86400001);
SELECT fence_lock('n', 'bad', 100, NULL);
SELECT fence_lock('n', '');
SELECT fence_lock(NULL, 'bad');
SELECT key, epoch FROM oplog_metadata ORDER BY key;
