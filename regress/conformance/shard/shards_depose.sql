-- shard_depose moves one shard, and shard_revision shows every change that an executor must learn.

SELECT shard_space_create('s', 2, 3600000, 3600000);
SELECT shard_revision('s');
SELECT shard_depose('s', 0);
SELECT executor_register('s', :e1, :w1, 'one');
SELECT shard_revision('s');

-- An idle renewal changes nothing, and neither does a repeated depose.
SELECT executor_renew('s', :e1);
SELECT shard_revision('s');
SELECT shard_depose('s', 0);
SELECT shard_revision('s');
SELECT shard_depose('s', 0);
SELECT executor_renew('s', :e1);

-- A lone executor gets the shard back at a new epoch.
SELECT shard_release('s', :e1, '[0, 0]');
SELECT shard_revision('s');
SELECT shard, epoch, address FROM shard_assignments ORDER BY shard;

-- The revision changes with a newcomer's rebalance, a release and a deregistration.
SELECT executor_register('s', :e2, :w2, 'two');
SELECT shard_rebalance('s');
SELECT shard_revision('s');
SELECT shard_depose('s', 1);
SELECT shard_rebalance('s');
SELECT shard_release('s', :e1, '[1]');
SELECT shard, epoch, address FROM shard_assignments ORDER BY shard;
SELECT shard_revision('s');
SELECT executor_deregister('s', :e2);
SELECT shard_revision('s');

-- Once revoke_ms has passed, a change is due, although the owner was never told.
SELECT executor_register('s', :e3, :w3, 'three');
SELECT shard_depose('s', 1);
SELECT shard_space_create('s', 2, 3600000, 0);
SELECT shard_revision('s');
SELECT shard_revision('s');
SELECT executor_renew('s', :e3);
SELECT shard_revision('s');
-- The stored time of the next change has passed here, but nothing is due.
SELECT shard_space_create('s', 2, 3600000, 0);
SELECT shard_revision('s');
-- With a revoke_ms of 0, the shard moves at once.
SELECT shard_depose('s', 1);
SELECT shard, epoch, address FROM shard_assignments ORDER BY shard;

SELECT shard_depose('s', 2);
SELECT shard_depose('s', -1);
SELECT shard_depose('s', NULL);
SELECT shard_depose(NULL, 0);
SELECT shard_depose('none', 0);
SELECT shard_revision(NULL);
SELECT shard_revision('none');
BEGIN;
SELECT shard_revision('s');
SELECT shard_depose('s', 0);
ROLLBACK;
