-- fence_namespace_set without a shard space keeps the binding, but not identical_repeat.
SELECT shard_space_create('s', 1);
SELECT fence_namespace_set('n', 'required', false, 's');
SELECT fence_namespace_set('n', 'optional', true);
SELECT mode, identical_repeat, shard_space FROM fence_namespaces;
SELECT fence_namespace_set('n', 'unfenced');
SELECT fence_namespace_set('n', 'required');
SELECT mode, identical_repeat, shard_space FROM fence_namespaces;
SELECT oplog_metadata_upsert('n', 'k', 1, :w1);

-- NULL unbinds.
SELECT fence_namespace_set('n', 'required', false, NULL);
SELECT oplog_metadata_upsert('n', 'k', 1, :w1);
