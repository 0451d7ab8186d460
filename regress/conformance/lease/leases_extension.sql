-- Leases together with what the SQL edition lacks.

-- Given a lease whose first acquire was rolled back.
BEGIN;
SELECT fence_acquire('n', 'k');
ROLLBACK;
SELECT fence_acquire('n', 'k');
SELECT fence_acquire('n', 'new');

-- A refused renewal dooms the transaction.
BEGIN;
SAVEPOINT s;
SELECT fence_renew('n', 'k', 1, :a1);
ROLLBACK TO s;
COMMIT;

-- A lease and a delegation of the same names have nothing to do with each other.
SELECT delegation_grant('n', 'new', :w1, 30000, 0);

-- Namespaces whose keys cannot be acquired, and one whose keys can.
SELECT fence_namespace_set('free', 'unfenced');
SELECT try_fence_acquire('free', 'k');
SELECT fence_renew('free', 'k', 1, :w1);
SELECT fence_release('free', 'k', 1, :w1);
SELECT shard_space_create('s', 2);
SELECT fence_namespace_set('bound', 'required', false, 's');
SELECT fence_acquire('bound', 'k');
SELECT fence_namespace_set('either', 'optional');
SELECT fenced_append('either', 'k', NULL, NULL, 1, 'one');
SELECT fence_acquire('either', 'k');
