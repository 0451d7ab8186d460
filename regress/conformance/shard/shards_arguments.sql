-- What the calls about shards and leases take, and what they refuse as no argument.
SELECT shard_space_create('s', 4);
SELECT executor_register('s', :e1, :w1, 'host-1:80');

-- Spaces and their numbers.
SELECT shard_space_create(NULL, 4);
SELECT shard_space_create('', 4);
SELECT shard_space_create('n', NULL);
SELECT shard_space_create('n', 0);
SELECT shard_space_create('n', -1);
SELECT shard_space_create('n', 16385);
SELECT shard_space_create('n', 4, NULL);
SELECT shard_space_create('n', 4, 99);
SELECT shard_space_create('n', 4, 86400001);
SELECT shard_space_create('n', 4, -1, 5000);
SELECT shard_space_create('n', 4, 60000, NULL);
SELECT shard_space_create('n', 4, 60000, -1);
SELECT shard_space_create('n', 4, 60000, 3600001);
SELECT count(*) FROM shard_assignments WHERE space = 'n';
SELECT shard_space_create('n', 1, 100, 0);
SELECT shard_space_create(:k255, 1);
SELECT shard_space_create('most', 16384, 86400000, 3600000);
SELECT count(*), min(shard), max(shard) FROM shard_assignments WHERE space = 'most';

SELECT shard_of(NULL, 'k');
SELECT shard_of('', 'k');
SELECT shard_of('s', NULL);
SELECT shard_of('s', '');
SELECT shard_of('nowhere', 'k');
SELECT shard_of('n', 'k');

-- Executors and writers are UUIDs, in any spelling.
SELECT executor_register(NULL, :e2, :w2, 'host-2:80');
SELECT executor_register('', :e2, :w2, 'host-2:80');
SELECT executor_register('s', NULL, :w2, 'host-2:80');
SELECT executor_register('s', '', :w2, 'host-2:80');
SELECT executor_register('s', 'me', :w2, 'host-2:80');
SELECT executor_register('s', :e2, NULL, 'host-2:80');
SELECT executor_register('s', :e2, 'me', 'host-2:80');
SELECT executor_register('s', :e2, :w2, NULL);
SELECT executor_register('s', :e2, :w2, '');
SELECT executor_register('s', :e2, :w2, :k256);
SELECT executor_register('nowhere', :e2, :w2, 'host-2:80');
SELECT executor_renew(NULL, :e1);
SELECT executor_renew('s', NULL);
SELECT executor_renew('s', 'me');
SELECT executor_renew('nowhere', :e1);
SELECT shard_release(NULL, :e1, '[0]');
SELECT shard_release('s', NULL, '[0]');
SELECT shard_release('s', 'me', '[0]');
SELECT shard_release('nowhere', :e1, '[0]');
SELECT executor_deregister(NULL, :e1);
SELECT executor_deregister('', :e1);
SELECT executor_deregister('s', NULL);
SELECT executor_deregister('s', 'me');
SELECT shard_rebalance(NULL);
SELECT shard_rebalance('');
SELECT shard_rebalance('nowhere');

-- What an executor held before.
SELECT executor_register('s', :e1, :w1, 'host-1:80', '{}');
SELECT executor_register('s', :e1, :w1, 'host-1:80', 'null');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '7');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[7]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": 0, "epoch": 0}, null]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": 0, "epoch": 0}, {"shard": 1}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"epoch": 0}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": null, "epoch": 0}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": 0, "epoch": null}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": 0, "epoch": true}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": 0, "epoch": [1]}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": "zero", "epoch": 1}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": 0.5, "epoch": 1}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": true, "epoch": 1}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[[0, 1]]');
-- Out of range is no mistake of form: a report never fails a renewal, nor a registration.
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": 4, "epoch": 1}, {"shard": -1, "epoch": 1}, {"shard": 99999999999, "epoch": 1}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": 0, "epoch": -1}, {"shard": 0, "epoch": 1.5}, {"shard": 0, "epoch": "1.0"}, {"shard": 0, "epoch": "x"}, {"shard": 0, "epoch": ""}, {"shard": 0, "epoch": 1e30}]');
SELECT executor_register('s', :e1, :w1, 'host-1:80', '[{"shard": 0, "epoch": "1", "more": {"a": []}}]');

-- What an executor holds, and which refusals it met.
SELECT executor_renew('s', :e1, '{}');
SELECT executor_renew('s', :e1, 'true');
SELECT executor_renew('s', :e1, '[0]');
SELECT executor_renew('s', :e1, '[{"shard": 0}]');
SELECT executor_renew('s', :e1, '[{"shard": 1, "epoch": "3"}, {"shard": "x", "epoch": 1}]');
SELECT executor_renew('s', :e1, '[]', '{}');
SELECT executor_renew('s', :e1, '[]', '"x"');
SELECT executor_renew('s', :e1, '[]', '[{"shard": 1}]');
SELECT executor_renew('s', :e1, '[]', '[{"shard": 1, "epoch": 2}, 2]');
SELECT executor_renew('s', :e1, '[]', '[{"shard": 1, "epoch": 2, "other_writer": 1}]');
SELECT executor_renew('s', :e1, '[]', '[{"shard": 1, "epoch": 2, "other_writer": "true"}]');
SELECT executor_renew('s', :e1, '[{"shard": "2", "epoch": 30.0}]', '[{"shard": 3.0, "epoch": "30", "other_writer": null}]');
SELECT executor_renew('s', :e1, '[{"shard": 4, "epoch": 3}]', '[{"shard": 4, "epoch": 3}, {"shard": 0, "epoch": "-3"}]');
SELECT shard, epoch FROM shard_assignments WHERE space = 's' ORDER BY shard;

-- What it gives up.
SELECT shard_release('s', :e1, NULL);
SELECT shard_release('s', :e1, '{}');
SELECT shard_release('s', :e1, '0');
SELECT shard_release('s', :e1, '[null]');
SELECT shard_release('s', :e1, '[0, "x"]');
SELECT shard_release('s', :e1, '[0, [1]]');
SELECT shard_release('s', :e1, '[0, 1.5]');
SELECT shard_release('s', :e1, '[true]');
SELECT shard_release('s', :e1, '[{}]');
SELECT shard_release('s', :e1, '[4, -1]');
SELECT count(*) FROM shard_assignments WHERE space = 's' AND executor IS NOT NULL;

-- Each of them is a transaction of its own.
CREATE TABLE note (t TEXT);
BEGIN;
INSERT INTO note VALUES ('kept');
SAVEPOINT s;
SELECT shard_space_create('inside', 4);
ROLLBACK TO s;
SELECT executor_register('s', :e2, :w2, 'host-2:80');
ROLLBACK TO s;
SELECT executor_renew('s', :e1);
ROLLBACK TO s;
SELECT executor_renew('s', :e9);
ROLLBACK TO s;
SELECT shard_release('s', :e1, '[0]');
ROLLBACK TO s;
SELECT executor_deregister('s', :e1);
ROLLBACK TO s;
SELECT executor_deregister('s', :e9);
ROLLBACK TO s;
SELECT shard_rebalance('s');
ROLLBACK TO s;
SELECT executor_renew('s', 'me');
ROLLBACK TO s;
SELECT fence_namespace_set('inside', 'required', false, 's');
ROLLBACK TO s;
-- Which shard a key belongs to may be asked anywhere.
SELECT shard_of('n', 'k');
COMMIT;
SELECT t FROM note;
SELECT count(*) FROM executors WHERE space = 's';

-- Duplicate members and exact numbers in the reports of executors, as in json.sql.
SELECT shard_space_create('json', 3);
SELECT executor_register('json', :e1, :w1, 'host-1:80', '[{"shard": 1, "shard": 0, "epoch": 70, "epoch": 7}, {"shard": 0.2e1, "epoch": 9007199254740993.0}]');
SELECT executor_renew('json', :e1, '[{"shard": 1e131071, "epoch": 1e131071}]', '[{"shard": 1, "epoch": 0, "other_writer": 1, "other_writer": false}]');
SELECT shard_release('json', :e1, '[1e131071, -1e131071]');
SELECT shard_release('json', :e1, '[1e-400]');
SELECT shard_release('json', :e1, '[1.00000000000000000001]');
SELECT shard_release('json', :e1, '[10e-1]');

-- A key has up to 1,024 bytes.
SELECT shard_space_create('long', 64);
SELECT shard_of('long', :k1024), shard_of('long', :k1023 || 'l'), home_of('long', :k1024);
SELECT shard_of('long', :k1025);
