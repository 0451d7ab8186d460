-- try_fence_acquire skips a key that has changed hands during its statement, but not if its own
-- transaction has changed that.

-- A statement that tries a key twice meets its own lease, or takes the key again if there is none.
SELECT try_fence_acquire('n', 'leased'), try_fence_acquire('n', 'leased');
SELECT try_fence_acquire('n', 'unleased', 0), try_fence_acquire('n', 'unleased', 0);

-- It takes a key whose owner it has deposed, or that it has released or deleted.
SELECT fence_depose('n', 'leased'), try_fence_acquire('n', 'leased');
SELECT fence_campaign('n', 'released', :w1), fence_campaign('n', 'deleted', :w1);
SELECT fence_release('n', 'released', 1, :w1), try_fence_acquire('n', 'released');
SELECT fenced_delete('n', 'deleted', 1, :w1), try_fence_acquire('n', 'deleted');

-- So does a block, in the same statement or in a later one.
SELECT fence_campaign('m', 'released', :w1), fence_campaign('m', 'deleted', :w1);
BEGIN;
SELECT fence_release('m', 'released', 1, :w1), try_fence_acquire('m', 'released');
SELECT fenced_delete('m', 'deleted', 1, :w1), try_fence_acquire('m', 'deleted');
ROLLBACK;
BEGIN;
SELECT fence_depose('n', 'leased');
SELECT try_fence_acquire('n', 'leased');
SELECT fence_release('m', 'released', 1, :w1);
SELECT try_fence_acquire('m', 'released');
SELECT fenced_delete('m', 'deleted', 1, :w1);
SELECT try_fence_acquire('m', 'deleted');
COMMIT;
SELECT namespace, key, epoch FROM fence_leases ORDER BY namespace, key;
