-- A namespace that is bound to a shard space: a key is claimed as its shard's owner only.
-- Of four shards e belongs to 0, a and c to 1, b to 2, d to 3.
SELECT shard_space_create('s', 4, 60000, 0);
SELECT shard_of('s', 'e'), shard_of('s', 'a'), shard_of('s', 'c'), shard_of('s', 'b'), shard_of('s', 'd');

-- Binding.
SELECT fence_namespace_set('n', 'required', false, 'nowhere');
SELECT fence_namespace_set('n', 'unfenced', false, 's');
SELECT count(*) FROM fence_namespaces;
SELECT fence_namespace_set('n', 'required', false, 's');
SELECT fence_namespace_set('n', 'required', false, 's');
SELECT fence_namespace_set('n', 'required', false, '');
SELECT namespace, mode, identical_repeat, shard_space FROM fence_namespaces;

-- Nobody owns a shard yet.
SELECT oplog_metadata_upsert('n', 'a', 0, :w1);
SELECT executor_register('s', :e1, :w1, 'host-1:80');
-- Its owner claims at its epoch, and repeats that.
SELECT oplog_metadata_upsert('n', 'a', 0, :w1);
SELECT oplog_metadata_upsert('n', 'a', 0, :w1);
SELECT oplog_metadata_upsert_many('n', '[{"key": "b", "epoch": 0}, {"key": "c", "epoch": "0"}]', :w1);
SELECT try_oplog_metadata_upsert('n', 'd', 0, :w1);
SELECT fenced_append('n', 'a', 0, :w1, 1, 'x');
-- Nobody else does, at no other epoch.
SELECT oplog_metadata_upsert('n', 'e', 0, :w2);
SELECT oplog_metadata_upsert('n', 'e', 1, :w2);
SELECT oplog_metadata_upsert('n', 'a', 1, :w1);
SELECT oplog_metadata_upsert('n', 'a', 9223372036854775807, :w1);
SELECT try_oplog_metadata_upsert('n', 'e', 0, :w2);
SELECT try_oplog_metadata_upsert('n', 'e', 1, :w1);
SELECT oplog_metadata_upsert_many('n', '[{"key": "e", "epoch": 0}, {"key": "a", "epoch": 1}]', :w1);
SELECT oplog_metadata_upsert_many('n', '[{"key": "e", "epoch": 0}, {"key": "a", "epoch": 0}]', :w2);
SELECT key, epoch FROM oplog_metadata ORDER BY key;
SELECT code, namespace, key, asserted_epoch, stored_epoch FROM fence_refusals WHERE key = 'e';

-- Shard 0 and 1 move. Until its new owner has claimed a key, the old owner writes to it.
SELECT executor_register('s', :e2, :w2, 'host-2:80');
SELECT shard_rebalance('s');
SELECT shard, epoch, address FROM shard_assignments ORDER BY shard;
SELECT fenced_append('n', 'a', 0, :w1, 2, 'still');
SELECT oplog_metadata_upsert('n', 'e', 1, :w2);
SELECT oplog_metadata_upsert('n', 'a', 1, :w2);
SELECT oplog_metadata_upsert('n', 'b', 1, :w2);
SELECT oplog_metadata_upsert('n', 'b', 0, :w2);
SELECT key, epoch, writer FROM oplog_metadata ORDER BY key;
SELECT fenced_append('n', 'a', 0, :w1, 3, 'late');
SELECT fenced_append('n', 'b', 0, :w1, 3, 'its own');
-- The first claim of a new key by a process that lost its shard: the hole that this closes.
SELECT oplog_metadata_upsert('n', 'k8', 0, :w1);
SELECT try_oplog_metadata_upsert('n', 'k8', 0, :w1);
SELECT oplog_metadata_upsert('n', 'k3', 0, :w1);
SELECT oplog_metadata_upsert('n', 'k3', 1, :w1);
SELECT oplog_metadata_upsert('n', 'k3', 2, :w1);
SELECT oplog_metadata_upsert('n', 'k4', 0, :w1);
SELECT key FROM oplog_status WHERE namespace = 'n' AND key LIKE 'k%' ORDER BY key;
-- A claim fails its statement only.
BEGIN;
SAVEPOINT s;
SELECT oplog_metadata_upsert('n', 'a', 0, :w1);
ROLLBACK TO s;
SELECT fenced_append('n', 'a', 1, :w2, 9, 'x');
COMMIT;

-- An owner whose shard was minted anew claims its keys again, at the epoch of today. Until then it
-- writes at the one that it has claimed.
SELECT executor_renew('s', :e2, '[]', '[{"shard": 2, "epoch": 5}, {"shard": 0, "epoch": 5}, {"shard": 1, "epoch": 5}, {"shard": 3, "epoch": 5}]');
SELECT oplog_metadata_upsert('n', 'a', 1, :w2);
SELECT fenced_append('n', 'a', 1, :w2, 10, 'x');
SELECT oplog_metadata_upsert('n', 'a', 6, :w2);
SELECT fenced_append('n', 'a', 1, :w2, 11, 'x');
-- Nobody owns it any more: nobody claims its keys, and what was claimed goes on.
SELECT executor_deregister('s', :e1);
SELECT executor_deregister('s', :e2);
SELECT oplog_metadata_upsert('n', 'a', 6, :w2);
SELECT oplog_metadata_upsert('n', 'a', 1, :w1);
SELECT oplog_metadata_upsert('n', 'a', 7, :w2);
SELECT fenced_append('n', 'a', 6, :w2, 11, 'x');

-- A deleted key has its floor beside its shard's epoch.
SELECT fenced_delete('n', 'a', 6, :w2);
SELECT executor_register('s', :e3, :w3, 'host-3:80');
SELECT oplog_metadata_upsert('n', 'a', 6, :w2);
SELECT oplog_metadata_upsert('n', 'a', 7, :w3);

-- Unbound, a key is claimed as ever. Other namespaces never knew of the space.
SELECT oplog_metadata_upsert('m', 'a', 100, :w5);
SELECT fence_namespace_set('n', 'required', false, NULL);
SELECT namespace, mode, shard_space FROM fence_namespaces WHERE namespace = 'n';
SELECT oplog_metadata_upsert('n', 'a', 50, :w5);
SELECT oplog_metadata_upsert('n', 'e', 3, :w5);
-- Bound again, what was claimed meanwhile counts: each shard's next epoch lies above it.
SELECT fence_namespace_set('n', 'required', false, 's');
SELECT executor_renew('s', :e3);
SELECT oplog_metadata_upsert('n', 'a', 51, :w3);
SELECT fenced_append('n', 'a', 50, :w5, 20, 'late');
SELECT fence_namespace_set('m', 'optional', false, 's');
-- Binding it again raises no epoch.
SELECT fence_namespace_set('m', 'optional', false, 's');
SELECT executor_renew('s', :e3);
SELECT oplog_metadata_upsert('m', 'a', 101, :w3);
SELECT oplog_metadata_upsert('n', 'a', 51, :w3);
SELECT oplog_metadata_upsert('n', 'a', 101, :w3);
SELECT fenced_append('m', 'free', NULL, NULL, 1, 'without an epoch');
SELECT fence_namespace_set('n', 'unfenced', false, 's');
SELECT fence_namespace_set('n', 'optional', true, NULL);
SELECT namespace, mode, identical_repeat, shard_space FROM fence_namespaces ORDER BY namespace;

-- A space that went back in time, seen from a namespace that is not bound: two owners are given
-- one epoch, the second is refused, says so, is given another one, and takes over.
SELECT shard_space_create('before', 1);
SELECT shard_space_create('restored', 1);
SELECT executor_register('before', :e1, :w1, 'host-1:80');
SELECT executor_register('restored', :e2, :w2, 'host-2:80');
SELECT executor_register('restored', :e3, :w3, 'host-3:80');
SELECT oplog_metadata_upsert('two', 'k', 0, :w1);
SELECT fenced_append('two', 'k', 0, :w1, 1, 'x');
SELECT oplog_metadata_upsert('two', 'k', 0, :w2);
SELECT executor_renew('restored', :e3, '[]', '[{"shard": 0, "epoch": "0", "other_writer": true}]');
SELECT executor_renew('restored', :e2, '[]', '[{"shard": 0, "epoch": "0", "other_writer": true}]');
SELECT oplog_metadata_upsert('two', 'k', 1, :w2);
SELECT fenced_append('two', 'k', 0, :w1, 2, 'late');
SELECT fenced_append('two', 'k', 1, :w2, 2, 'x');

-- An owner that has used up the epoch of its shard itself says so, and gets the next one.
SELECT shard_space_create('used', 2);
SELECT fence_namespace_set('u', 'required', false, 'used');
SELECT executor_register('used', :e4, :w4, 'host-4:80');
SELECT shard_of('used', 'a'), shard_of('used', 'b');
SELECT oplog_metadata_upsert('u', 'a', 0, :w4);
SELECT fenced_delete('u', 'a', 0, :w4);
SELECT oplog_metadata_upsert('u', 'a', 0, :w4);
SELECT executor_renew('used', :e4, '[]', '[{"shard": 1, "epoch": "0", "other_writer": true}]');
SELECT oplog_metadata_upsert('u', 'a', 1, :w4);
-- A floor of the namespace lies below all its shards: when it is purged, and when it is bound.
SELECT fenced_delete('u', 'a', 1, :w4);
SELECT fence_purge('u', 0);
SELECT shard_space, floor FROM fence_namespaces WHERE namespace = 'u';
SELECT executor_renew('used', :e4);
SELECT oplog_metadata_upsert('u', 'new', 2, :w4);
SELECT shard_space_create('later', 2);
SELECT executor_register('later', :e4, :w4, 'host-4:80');
SELECT fence_namespace_set('u', 'required', false, 'later');
SELECT executor_renew('later', :e4);
SELECT oplog_metadata_upsert('u', 'b', 2, :w4);
-- A change of the mode alone raises no epoch.
SELECT fence_namespace_set('u', 'optional', false, 'later');
SELECT executor_renew('later', :e4);

-- The last epoch there is, purged, would leave none to any shard.
SELECT shard_space_create('top', 2);
SELECT executor_register('top', :e4, :w4, 'host-4:80');
SELECT oplog_metadata_upsert('t', 'a', 9223372036854775807, :w4);
SELECT fenced_delete('t', 'a', 9223372036854775807, :w4);
SELECT fence_namespace_set('t', 'required', false, 'top');
SELECT fence_purge('t', 0);
SELECT fence_reset('t', 'a', 7);
SELECT fence_purge('t', 0);
SELECT shard, epoch FROM shard_assignments WHERE space = 'top' ORDER BY shard;
SELECT oplog_metadata_upsert('t2', 'a', 9223372036854775807, :w4);
SELECT fenced_delete('t2', 'a', 9223372036854775807, :w4);
SELECT fence_purge('t2', 0);
SELECT fence_namespace_set('t2', 'required', false, 'top');
