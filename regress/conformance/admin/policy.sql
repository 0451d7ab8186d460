-- fence_policy_set where there is no standby.
SELECT fence_policy_set('local');
SELECT fence_policy_set('quorum');
SELECT oplog_metadata_upsert('n', 'k', 1, :w1);

SELECT fence_policy_set('QUORUM');
SELECT fence_policy_set('');
SELECT fence_policy_set(NULL);

BEGIN;
SELECT fence_policy_set('local');
ROLLBACK;
