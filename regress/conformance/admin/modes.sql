-- fence_namespace_set: which writes of a namespace state an epoch.

-- Nothing is set at first. What is no mode, no space, no transaction of its own.
SELECT * FROM fence_namespaces;
SELECT fence_namespace_set('n', 'none');
SELECT fence_namespace_set('n', NULL);
SELECT fence_namespace_set('n', 'Optional');
SELECT fence_namespace_set('', 'optional');
SELECT fence_namespace_set('n', 'optional', NULL);
SELECT fence_namespace_set('n', 'optional', false, 'space');
BEGIN;
SAVEPOINT s;
SELECT fence_namespace_set('n', 'optional');
ROLLBACK TO s;
COMMIT;
SELECT * FROM fence_namespaces;

-- L10, mode required: every write states an epoch.
SELECT oplog_metadata_upsert('n', 'k', 9, :w1);
SELECT fenced_append('n', 'k', NULL, :w1, 1, 'one');
SELECT fenced_append('n', 'k', NULL, NULL, 1, 'one');
SELECT fenced_delete('n', 'k', NULL, :w1);
SELECT fenced_delete('n', 'k', NULL, NULL);
SELECT fenced_put('n', 'k', NULL, NULL, 'name', 'x');
SELECT fenced_drop_prefix('n', 'k', NULL, NULL, 1);
SELECT fenced_append_many('n', 'k', NULL, NULL, '[1]', fence_blobs('x'));
SELECT fenced_append_many('n', 'k', NULL, NULL, '[]', fence_blobs());
INSERT INTO fenced_append(namespace, key, idx, payload) VALUES ('n', 'k', 1, 'x');

-- L10, mode optional: both.
SELECT fence_namespace_set('n', 'optional');
SELECT namespace, mode, identical_repeat, shard_space, floor FROM fence_namespaces;
SELECT fenced_append('n', 'k', NULL, :w2, 1, 'free');
SELECT fenced_append('n', 'k', NULL, NULL, 2, 'free');
SELECT fenced_append('n', 'k', 9, :w1, 3, 'owned');
SELECT fenced_append('n', 'k', 8, :w1, 4, 'stale');
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)
VALUES ('n', 'k', NULL, NULL, 4, 'free'), ('n', 'k', 9, :w1, 5, 'owned');
SELECT idx, epoch, payload FROM oplog_read('n', 'k');

-- Calls about ownership need an epoch in every mode.
SELECT oplog_metadata_upsert('n', 'k', NULL, :w1);
SELECT try_oplog_metadata_upsert('n', 'k', NULL, :w1);
SELECT fence_check('n', 'k', NULL, :w1);
SELECT fence_check('n', 'k', 9, :w1);

-- L14: an unfenced append conflicts as any other; the same again is a repeat.
SELECT fenced_append('n', 'k', NULL, NULL, 1, 'other');
SELECT fenced_append('n', 'k', NULL, NULL, 1, 'free');
SELECT fenced_append('n', 'k', NULL, NULL, 3, 'owned');
SELECT fenced_append('n', 'k', 9, :w1, 1, 'free');

-- A key that nobody owns: made by an unfenced write, taken over with its log.
SELECT fenced_append('n', 'free', NULL, NULL, 4, 'four');
SELECT fenced_append('n', 'free', NULL, NULL, 4, 'other');
SELECT fenced_put('n', 'value', NULL, NULL, 'name', 'x');
SELECT key, epoch, writer, first_idx, last_idx, length, deleted FROM oplog_status
WHERE key <> 'k' ORDER BY key;
SELECT key FROM oplog_metadata;
SELECT key FROM oplog_keys('n');
SELECT fenced_append('n', 'free', 0, :w1, 5, 'x');
SELECT fence_check('n', 'free', 0, :w1);
SELECT fenced_delete('n', 'free', 0, :w1);
SELECT oplog_metadata_upsert('n', 'free', 0, :w1);
SELECT fenced_append('n', 'free', 0, :w1, 5, 'five');
SELECT idx, epoch FROM oplog_read('n', 'free');
SELECT name, epoch, value FROM fenced_values;

-- Unfenced trims, removals, deletes; what is not there is no error and is not made.
SELECT fenced_drop_prefix('n', 'free', NULL, NULL, 4);
SELECT fenced_append('n', 'free', NULL, NULL, 4, 'four');
SELECT fenced_remove('n', 'value', NULL, NULL, 'name');
SELECT fenced_remove('n', 'value', NULL, NULL, 'name');
SELECT fenced_drop_prefix('n', 'none', NULL, NULL, 4);
SELECT fenced_remove('n', 'none', NULL, NULL, 'name');
SELECT fenced_delete('n', 'none', NULL, NULL);
SELECT count(*) FROM oplog_status WHERE key = 'none';

-- L18, L22: an unfenced delete takes what somebody owns, and is harmless when repeated.
SELECT fenced_delete('n', 'k', NULL, :w2);
SELECT fenced_delete('n', 'k', NULL, :w2);
SELECT fenced_append('n', 'k', 9, :w1, 6, 'late');
SELECT oplog_metadata_upsert('n', 'k', 9, :w1);
SELECT fenced_delete('n', 'k', 9, :w1);
SELECT epoch, first_idx, last_idx, length, deleted FROM oplog_status WHERE key = 'k';

-- An unfenced write begins a new life of a deleted key: without owner, above its floor.
SELECT fenced_append('n', 'k', NULL, NULL, 1, 'new');
SELECT epoch, writer, first_idx, last_idx, length, deleted FROM oplog_status WHERE key = 'k';
SELECT fenced_append('n', 'k', 9, :w1, 2, 'late');
SELECT oplog_metadata_upsert('n', 'k', 9, :w1);
SELECT oplog_metadata_upsert('n', 'k', 10, :w1);

-- M3, mode unfenced: no write states an epoch, and nothing else goes.
SELECT fence_namespace_set('n', 'unfenced', true);
SELECT namespace, mode, identical_repeat, shard_space, floor FROM fence_namespaces;
SELECT fenced_append('n', 'k', 10, :w1, 2, 'x');
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload) VALUES ('n', 'k', 10, :w1, 2, 'x');
SELECT fenced_append_many('n', 'k', 10, :w1, '[2]', fence_blobs('x'));
SELECT fenced_append_many('n', 'k', 10, :w1, '[]', fence_blobs());
SELECT oplog_metadata_upsert_many('n', '[]', :w1);
SELECT fenced_put('n', 'k', 10, :w1, 'name', 'x');
SELECT fenced_remove('n', 'k', 10, :w1, 'name');
SELECT fenced_drop_prefix('n', 'k', 10, :w1, 1);
SELECT fenced_delete('n', 'k', 10, :w1);
SELECT fenced_publish('n', 'k', 10, :w1, 'n', 'free', 5);
SELECT oplog_metadata_upsert('n', 'k', 11, :w1);
SELECT oplog_metadata_upsert_many('n', '[{"key": "k", "epoch": "11"}]', :w1);
SELECT try_oplog_metadata_upsert('n', 'k', 11, :w1);
SELECT fence_check('n', 'k', 10, :w1);
SELECT fence_check('n', 'k', NULL, :w1);
SELECT fenced_append('n', 'k', NULL, NULL, 2, 'x');
SELECT fenced_append('n', 'k', NULL, 'anybody', 3, 'x');
INSERT INTO fenced_append(namespace, key, idx, payload) VALUES ('n', 'k', 4, 'x');
SELECT fenced_put('n', 'k', NULL, NULL, 'name', 'x'), fenced_remove('n', 'k', NULL, NULL, 'name');
SELECT fenced_drop_prefix('n', 'k', NULL, NULL, 1);
-- A batch without an epoch is all or nothing too.
SELECT fenced_append_many('n', 'batch', NULL, NULL, '[1,2]', fence_blobs('a', 'b'), -1);
SELECT fenced_append_many('n', 'batch', NULL, NULL, '[3,1]', fence_blobs('c', 'other'));
SELECT fenced_append_many('n', 'batch', NULL, NULL, '[3]', fence_blobs('c'), 1);
SELECT fenced_append_many('n', 'batch', NULL, NULL, '[2,3]', fence_blobs('b', 'c'), 2);
SELECT fenced_append_many('n', 'none', NULL, NULL, '[]', fence_blobs());
SELECT key, length FROM oplog_status WHERE key IN ('batch', 'none');

-- L38: with identical_repeat the same bytes are a repeat, of whatever epoch.
SELECT fence_namespace_set('a', 'required', true);
SELECT oplog_metadata_upsert('a', 'k', 1, :w1);
SELECT fenced_append('a', 'k', 1, :w1, 1, 'chunk');
SELECT oplog_metadata_upsert('a', 'k', 2, :w2);
SELECT fenced_append('a', 'k', 2, :w2, 1, 'chunk');
SELECT fenced_append_many('a', 'k', 2, :w2, '[1]', fence_blobs('chunk'));
SELECT fenced_append('a', 'k', NULL, :w2, 1, 'chunk');
SELECT fence_namespace_set('a', 'optional', true);
SELECT fenced_append('a', 'k', NULL, NULL, 1, 'chunk');
SELECT fenced_append('a', 'k', 2, :w2, 1, 'other');
SELECT fenced_append('a', 'k', 1, :w1, 1, 'chunk');
SELECT idx, epoch, payload FROM oplog_read('a', 'k');

-- Unfenced publishing: the staged namespace has a say where no epoch is given.
SELECT fence_namespace_set('n', 'optional');
SELECT fenced_append('n', 'staged', NULL, NULL, 1, 'one');
SELECT oplog_metadata_upsert('r', 'staged', 1, :w1);
SELECT fenced_append('r', 'staged', 1, :w1, 1, 'one');
SELECT fenced_publish('n', 'to', NULL, NULL, 'r', 'staged', 1);
SELECT fenced_publish('n', 'to', NULL, NULL, 'n', 'staged', 1);
SELECT fenced_publish('n', 'to', NULL, NULL, 'n', 'staged', 1);
SELECT idx, epoch, payload FROM oplog_read('n', 'to');
SELECT oplog_metadata_upsert('r', 'to', 1, :w1);
SELECT fenced_append('n', 'staged', NULL, NULL, 1, 'again');
SELECT fenced_publish('r', 'to', 1, :w1, 'n', 'staged', 1);
SELECT idx, epoch, payload FROM oplog_read('r', 'to');

-- A trim without an epoch continues the owner's.
SELECT oplog_metadata_upsert('n', 'trims', 1, :w1);
SELECT fenced_append('n', 'trims', 1, :w1, 1, 'one');
SELECT fenced_append('n', 'trims', 1, :w1, 5, 'five');
SELECT fenced_drop_prefix('n', 'trims', 1, :w1, 1);
SELECT fenced_drop_prefix('n', 'trims', NULL, NULL, 5);
SELECT first_idx, last_idx, length FROM oplog_status WHERE namespace = 'n' AND key = 'trims';
SELECT fenced_append('n', 'trims', 1, :w1, 3, 'three');

-- Given a namespace that fence_purge has left with the floor 9.
SELECT oplog_metadata_upsert('p', 'a', 9, :w1);
SELECT oplog_metadata_upsert('p', 'lives', 2, :w2);
SELECT fenced_delete('p', 'a', 9, :w1);
SELECT fence_purge('p', 0);

-- The floor holds for keys that unfenced writes make, and outlives a change of the mode.
SELECT fence_namespace_set('p', 'optional');
SELECT fenced_append('p', 'a', NULL, NULL, 1, 'x');
SELECT oplog_metadata_upsert('p', 'a', 9, :w1);
SELECT oplog_metadata_upsert('p', 'a', 10, :w1);
SELECT namespace, mode, floor FROM fence_namespaces WHERE namespace = 'p';

-- It never falls; a key that nobody ever owned adds nothing.
SELECT fenced_append('p', 'free', NULL, NULL, 1, 'x');
SELECT fenced_delete('p', 'free', NULL, NULL);
SELECT fenced_delete('p', 'lives', 2, :w2);
SELECT fence_purge('p', 0);
SELECT namespace, mode, floor FROM fence_namespaces WHERE namespace = 'p';

-- A namespace in which only such keys were purged has no floor.
SELECT fenced_append('a', 'free', NULL, NULL, 1, 'x'), fenced_delete('a', 'free', NULL, NULL);
SELECT fence_purge('a', 0);
SELECT floor FROM fence_namespaces WHERE namespace = 'a';
SELECT oplog_metadata_upsert('a', 'free', 0, :w1);

-- A value without an epoch starts a generation of a deleted key too.
SELECT fenced_delete('a', 'free', 0, :w1), fenced_put('a', 'free', NULL, NULL, 'name', 'x');
SELECT epoch, writer, deleted FROM oplog_status WHERE namespace = 'a' AND key = 'free';
SELECT fenced_delete('a', 'free', NULL, NULL);
SELECT epoch, writer, deleted FROM oplog_status WHERE namespace = 'a' AND key = 'free';

-- M3: writes without an epoch neither make an assertion nor end one.
BEGIN;
SELECT fenced_append('a', 'k', NULL, NULL, 2, 'x'), fenced_append('a', 'k', 2, :w2, 3, 'x');
SELECT fenced_append('a', 'k', NULL, NULL, 4, 'x');
SAVEPOINT s;
SELECT fenced_append('a', 'k', 1, :w1, 5, 'x');
ROLLBACK TO s;
COMMIT;
SELECT length FROM oplog_status WHERE namespace = 'a' AND key = 'k';
