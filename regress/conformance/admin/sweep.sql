-- fence_sweep. test_sweep.py has what needs a clock, many keys or several connections.

-- These go.
SELECT fence_acquire('n', 'no lease', 0);
SELECT fence_acquire('n', 'deleted');
SELECT fenced_append('n', 'deleted', 1, :a2, 1, 'p');
SELECT fenced_delete('n', 'deleted', 1, :a2);
SELECT fence_acquire('n', 'released');
SELECT fenced_put('n', 'released', 1, :a3, 'v', 'p');
SELECT fenced_remove('n', 'released', 1, :a3, 'v');
SELECT fence_release('n', 'released', 1, :a3);
SELECT oplog_metadata_upsert('n', 'deposed', 7, :w1);
SELECT fence_depose('n', 'deposed');

-- These stay.
SELECT fence_acquire('n', 'log', 0);
SELECT fenced_append('n', 'log', 1, :a4, 0, 'p');
SELECT fence_acquire('n', 'trimmed', 0);
SELECT fenced_append('n', 'trimmed', 1, :a5, 0, 'p');
SELECT fenced_drop_prefix('n', 'trimmed', 1, :a5, 0);
SELECT fence_acquire('n', 'value', 0);
SELECT fenced_put('n', 'value', 1, :a6, 'fence.mine', '');
SELECT fence_acquire('n', 'leased', 3600000);
SELECT fence_acquire('n', 'claimed later', 0);
SELECT oplog_metadata_upsert('n', 'claimed later', 20, :w1);
SELECT oplog_metadata_upsert('n', 'claimed and deleted', 20, :w1);
SELECT fenced_delete('n', 'claimed and deleted', 20, :w1);
SELECT oplog_metadata_upsert('n', 'above the time', 9000000000000000, :w1);
SELECT fence_depose('n', 'above the time');
SELECT fence_acquire('other', 'k', 0);

-- Not before their age, and only those after the cursor.
SELECT fence_sweep('n', 3600000, NULL);
SELECT fence_sweep('n', 9223372036854775807, NULL);
SELECT count(*) FROM fence_namespaces;
SELECT fence_sweep('n', 0, 'no lease');
SELECT fence_sweep('n', 0, NULL);
SELECT fence_sweep('n', 0, '', true);
SELECT namespace, key FROM oplog_status ORDER BY 1, 2;
SELECT key FROM fence_history;

-- Former owners are refused, and no epoch repeats.
SELECT namespace, floor FROM fence_namespaces;
SELECT fenced_append('n', 'no lease', 1, :a1, 1, 'p');
SELECT fence_renew('n', 'no lease', 1, :a1);
SELECT oplog_metadata_upsert('n', 'deposed', 7, :w1);
SELECT fence_acquire('n', 'no lease', 3600000);
SELECT fenced_append('n', 'no lease', 1, :a1, 1, 'p');

-- The floor never falls.
SELECT fence_release('n', 'leased', 1, :a7);
SELECT fence_sweep('n', 0, NULL);
SELECT namespace, floor FROM fence_namespaces;

-- A job goes only on request, and never with an interval or a value of its own.
SELECT fence_once('jobs', 'tick', :w1, 9);
SELECT fence_finish('jobs', 'tick', 1, :w1, '9/');
SELECT fenced_put('jobs', 'tick', 1, :w1, 'fence.step', '1');
SELECT fenced_put('jobs', 'tick', 1, :w1, 'fence.skipped', '0');
SELECT fence_once('jobs', 'interval', :w1, 9);
SELECT fence_finish('jobs', 'interval', 1, :w1, '/1000');
SELECT fence_once('jobs', 'value', :w1, 9);
SELECT fenced_put('jobs', 'value', 1, :w1, 'cursor', 'p');
SELECT fence_resign('jobs', 'tick', :w1);
SELECT fence_resign('jobs', 'interval', :w1);
SELECT fence_resign('jobs', 'value', :w1);
SELECT fence_sweep('jobs', 0, NULL);
SELECT fence_sweep('jobs', 0, NULL, true);
SELECT key, name FROM fenced_values WHERE namespace = 'jobs' ORDER BY 1, 2;
SELECT fence_once('jobs', 'tick', :w2, 9);

-- Arguments.
SELECT fence_sweep('nothing here', 0, :k1024);
SELECT fence_sweep(NULL, 0, NULL);
SELECT fence_sweep('', 0, NULL);
SELECT fence_sweep('n', NULL, NULL);
SELECT fence_sweep('n', -1, NULL);
SELECT fence_sweep('n', 0, :k1025);
SELECT fence_sweep('n', 0, NULL, NULL);
