-- Leases on keys, in autocommit.

-- The first epoch is 1, and the owner writes with what it was given.
SELECT fence_acquire('n', 'k');
SELECT fenced_append('n', 'k', 1, :a1, 1, 'one');
SELECT namespace, key, epoch, writer, (remaining_ms + 9999) / 10000, waiters FROM fence_leases;

-- A running lease keeps out every other acquire, also one that waits or wants no lease.
SELECT fence_acquire('n', 'k');
SELECT fence_acquire('n', 'k', 0);
SELECT fence_acquire('n', 'k', 30000, 20);
SELECT try_fence_acquire('n', 'k');
SELECT waiters FROM fence_leases;

-- A renewal never shortens it, and with 0 only reports.
SELECT fence_renew('n', 'k', 1, :a1, 60000);
SELECT fence_renew('n', 'k', 1, :a1);
SELECT fence_renew('n', 'k', 1, :a1, 0);
SELECT fence_renew('n', 'k', 0, :a1);
SELECT fence_renew('n', 'k', 2, :a1);
SELECT fence_renew('n', 'k', 1, :w1);
SELECT fence_renew('n', 'never', 1, :a1);

-- Only the owner releases, once. The entries stay, and the epoch is used up.
SELECT fence_release('n', 'k', 1, :w1);
SELECT fence_release('n', 'k', 2, :a1);
SELECT fence_release('n', 'never', 1, :a1);
SELECT fence_release('n', 'k', 1, :a1);
SELECT fence_release('n', 'k', 1, :a1);
SELECT count(*) FROM fence_leases;
SELECT key, epoch, writer, length FROM oplog_status;
SELECT fenced_append('n', 'k', 1, :a1, 2, 'late');
SELECT fence_renew('n', 'k', 1, :a1);
SELECT oplog_metadata_upsert('n', 'k', 1, :a1);

-- Without a lease the next caller takes over at once.
SELECT try_fence_acquire('n', 'k', 0);
SELECT fence_renew('n', 'k', 2, :a2, 0);
SELECT count(*) FROM fence_leases;
SELECT fence_acquire('n', 'k', 100);
SELECT fenced_append('n', 'k', 2, :a2, 2, 'stale');

-- A waiter gets the key when the lease expires.
SELECT fence_acquire('n', 'k', 30000, 60000);

-- A claim of a higher epoch wins at once and ends the lease. A renewal gives its owner one.
SELECT oplog_metadata_upsert('n', 'k', 10, :w1);
SELECT count(*) FROM fence_leases;
SELECT fence_renew('n', 'k', 10, :w1);
SELECT oplog_metadata_upsert('n', 'k', 10, :w1);
SELECT try_fence_acquire('n', 'k', 30000, 0);

-- So does a delete. The next epoch is above the floor of the key, and of its namespace.
SELECT fenced_delete('n', 'k', 10, :w1);
SELECT count(*) FROM fence_leases;
SELECT fence_release('n', 'k', 10, :w1);
SELECT fence_acquire('n', 'k');
SELECT fenced_delete('n', 'k', 11, :a5);
SELECT fence_purge('n', 0);
SELECT fence_acquire('n', 'new');
SELECT oplog_metadata_upsert('n', 'last', 9223372036854775807, :w1);
SELECT fence_acquire('n', 'last');

-- The longest key, lease and wait.
SELECT fence_acquire('long', :k1024, 86400000, 86400000);
SELECT namespace, length(key) FROM fence_leases ORDER BY namespace;

-- Arguments out of range.
SELECT fence_acquire(NULL, 'k');
SELECT try_fence_acquire('n', :k1025);
SELECT fence_acquire('n', 'k', 99);
SELECT fence_acquire('n', 'k', 86400001);
SELECT try_fence_acquire('n', 'k', NULL);
SELECT fence_acquire('n', 'k', 0, -1);
SELECT fence_acquire('n', 'k', 0, 86400001);
SELECT fence_acquire('n', 'k', 0, NULL);
SELECT fence_renew('n', 'new', 12, :a6, -1);
SELECT fence_renew('n', 'new', 12, :a6, NULL);
SELECT fence_renew('n', 'new', NULL, :a6);
SELECT fence_renew('n', 'new', NULL, NULL, 99);
SELECT fence_release('n', 'new', 12, 'me');
SELECT fence_release('n', 'new', NULL, :a6);
