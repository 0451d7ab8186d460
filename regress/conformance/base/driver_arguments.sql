-- Integer keys, and the calls that store text.

-- An integer key is the key with its decimal text.
SELECT oplog_metadata_upsert('n', 42, 1, :w1);
SELECT try_oplog_metadata_upsert('n', '42', 1, :w2);
SELECT try_oplog_metadata_upsert('n', -9223372036854775807, 1, :w1);
SELECT fence_check('n', 42, 1, :w1);
SELECT fenced_append('n', 42, 1, :w1, 1, 'one');
SELECT fenced_append('n', 42, 1, :w2, 2, 'two');
SELECT fenced_put('n', 42, 1, :w1, 'a', 'one');
SELECT fenced_remove('n', 42, 1, :w1, 'a');
SELECT idx, payload FROM oplog_read('n', 42);
SELECT fenced_drop_prefix('n', 42, 1, :w1, 1);
SELECT fenced_delete('n', 42, 1, :w1);
SELECT fence_acquire('n', 42);
SELECT fence_renew('n', 42, 2, :a1);
SELECT fence_release('n', 42, 2, :a1);
SELECT key, epoch FROM oplog_status ORDER BY key;

-- It opens the row that has it in an integer column.
CREATE TABLE job (id INTEGER NOT NULL PRIMARY KEY);
SELECT fence_protect('job', 'n', '["id"]');
SELECT oplog_metadata_upsert('n', 7, 1, :w1);
BEGIN;
SELECT fence_assert('n', 7, 1, :w1);
INSERT INTO job VALUES (7);
COMMIT;
SELECT id FROM job;

-- Text is stored as its UTF-8 bytes, backslashes included.
SELECT fenced_append_text('n', 7, 1, :w1, 1, '{"path": "C:\\é\x00ff"}');
SELECT fenced_append_text('n', 7, 1, :w1, 1, '{"path": "C:\\é\x00ff"}');
SELECT fenced_append_text('n', 7, 1, :w1, 1, 'other');
SELECT fenced_append_text('n', '7', 1, :w1, 2, '');
SELECT fenced_append_text('n', 7, 1, :w1, 3, NULL);
SELECT fenced_append_text('n', 7, 0, :w1, 3, 'stale');
SELECT idx, payload FROM oplog_read('n', 7);
SELECT fenced_put_text('n', 7, 1, :w1, 'a', '\x00🔒');
SELECT fenced_put_text('n', 7, 1, :w1, 'a', '\x00🔒');
SELECT fenced_put_text('n', 7, 1, :w1, 'a', NULL);
SELECT fenced_put_text('n', 7, 1, :w2, 'a', 'other');
SELECT name, value FROM fenced_values;
