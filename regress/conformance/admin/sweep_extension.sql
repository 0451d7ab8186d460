-- fence_sweep beside what the SQL edition lacks.

-- It is a transaction of its own.
BEGIN;
SELECT fence_sweep('n', 0, NULL);
ROLLBACK;

-- Only where keys can be acquired.
SELECT fence_namespace_set('unfenced', 'unfenced');
SELECT fence_sweep('unfenced', 0, NULL);
SELECT shard_space_create('s', 2);
SELECT fence_namespace_set('bound', 'required', false, 's');
SELECT fence_sweep('bound', 0, NULL);

-- A write without an epoch keeps its key, and the namespace keeps its settings.
SELECT fence_namespace_set('n', 'optional', true);
SELECT fence_acquire('n', 'empty', 0);
SELECT fence_acquire('n', 'written', 0);
SELECT fenced_put('n', 'written', NULL, NULL, 'v', 'p');
SELECT fence_sweep('n', 0, NULL);
SELECT key FROM oplog_status;
SELECT mode, identical_repeat, floor FROM fence_namespaces WHERE namespace = 'n';
