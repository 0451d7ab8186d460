-- fence_test_reset: every key starts again, and the application's tables and their protection stay.

CREATE TABLE job (id TEXT NOT NULL PRIMARY KEY, state TEXT, cancel INTEGER);
SELECT fence_protect('job', 'jobs', '["id"]');
SELECT fence_protect_columns('job', '["state"]', 'anyone');
INSERT INTO job VALUES ('a', 'queued', 0);
SELECT oplog_metadata_upsert('jobs', 'a', 7, :w1);
SELECT fenced_append('jobs', 'a', 7, :w1, 1, 'entry');
SELECT fenced_put('jobs', 'a', 7, :w1, 'name', 'value');
SELECT oplog_metadata_upsert('jobs', 'purged', 9, :w1);
SELECT fenced_delete('jobs', 'purged', 9, :w1);
SELECT fence_purge('jobs', 0);
SELECT fence_acquire('jobs', 'leased', 600000);

-- It is refused once the transaction has asserted or claimed a key.
BEGIN;
SELECT fence_assert('jobs', 'a', 7, :w1);
SELECT fence_test_reset();
ROLLBACK;
BEGIN;
SELECT oplog_metadata_upsert('jobs', 'b', 10, :w1);
SELECT fence_test_reset();
ROLLBACK;

-- A rollback undoes it.
BEGIN;
SELECT fence_test_reset();
SELECT count(*) FROM oplog_metadata;
SELECT oplog_metadata_upsert('jobs', 'a', 1, :w2);
ROLLBACK;
SELECT key, epoch FROM oplog_metadata ORDER BY key;
SELECT fenced_append('jobs', 'a', 7, :w1, 2, 'entry');

-- Keys, logs, values, leases and floors are gone.
SELECT fence_test_reset();
SELECT count(*) FROM oplog_metadata;
SELECT count(*) FROM oplog_entries;
SELECT count(*) FROM fenced_values;
SELECT count(*) FROM fence_leases;
SELECT fenced_append('jobs', 'a', 7, :w1, 3, 'entry');
SELECT fence_acquire('jobs', 'leased', 600000);
SELECT fence_acquire('jobs', 'purged', 600000);
SELECT oplog_metadata_upsert('jobs', 'a', 1, :w2);
SELECT fenced_append('jobs', 'a', 1, :w2, 1, 'another entry');

-- The table is protected as before.
SELECT relation, columns, inserts, mode FROM fence_protected_settings;
UPDATE job SET state = 'running';
UPDATE job SET cancel = 1;

-- The transaction that resets may go on to use keys.
BEGIN;
SELECT fence_override('job');
SELECT fence_test_reset();
INSERT INTO job VALUES ('b', 'queued', 0);
SELECT fence_acquire('jobs', 'a', 600000);
COMMIT;
SELECT key, epoch FROM oplog_metadata;
SELECT id, state, cancel FROM job ORDER BY id;
