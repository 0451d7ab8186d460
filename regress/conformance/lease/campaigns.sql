-- fence_campaign, fence_resign, fence_renew_many, fence_depose and fence_candidates.

-- The first campaign wins. Later ones join the line in order, and a poll keeps its place.
SELECT fence_campaign('n', 'k', :w1, 30000, 'a:1');
SELECT fenced_append('n', 'k', 1, :w1, 7, 'seven');
SELECT fence_campaign('n', 'k', :w2, 30000, 'b:2');
SELECT fence_campaign('n', 'k', :w3);
SELECT fence_campaign('n', 'k', :w4, 100, '');
SELECT fence_campaign('n', 'k', :w2, 30000, 'b:2');
SELECT key, position, label, epoch, CASE WHEN since IS NULL THEN 0 ELSE 1 END FROM fence_candidates ORDER BY 1, 2;
SELECT waiters FROM fence_leases;
SELECT try_fence_acquire('n', 'k');

-- A repeat by the owner keeps its epoch and label, and never shortens its lease.
SELECT fence_campaign('n', 'k', :w1, 60000, 'other');
SELECT fence_campaign('n', 'k', :w1, 100);

-- A waiter resigns once, and those behind it move up.
SELECT fence_resign('n', 'k', :w3);
SELECT fence_resign('n', 'k', :w3);
SELECT fence_resign('n', 'never', :w3);
SELECT fence_campaign('n', 'k', :w4);

-- A free key is kept for the first in line, also against fence_acquire and its last owner.
SELECT fence_resign('n', 'k', :w1);
SELECT fence_resign('n', 'k', :w1);
SELECT fence_campaign('n', 'k', :w4);
SELECT fence_acquire('n', 'k');
SELECT fence_campaign('n', 'k', :w1);
SELECT fence_campaign('n', 'k', :w2, 30000, 'b:2');
SELECT key, position, label, epoch, CASE WHEN since IS NULL THEN 0 ELSE 1 END FROM fence_candidates ORDER BY 1, 2;

-- A claim at a chosen epoch ignores the line, and ends the label.
SELECT oplog_metadata_upsert('n', 'k', 5, :w5);
SELECT fence_renew('n', 'k', 5, :w5);
SELECT fence_campaign('n', 'k', :w4);
SELECT key, position, label, epoch, CASE WHEN since IS NULL THEN 0 ELSE 1 END FROM fence_candidates ORDER BY 1, 2;
SELECT fence_resign('n', 'k', :w4);
SELECT fence_resign('n', 'k', :w1);
SELECT fence_resign('n', 'k', :w5);

-- A rollback undoes a won campaign, a place and a resignation.
BEGIN;
SELECT fence_campaign('n', 'k', :w1);
SELECT fenced_append('n', 'k', 6, :w1, 8, 'rolled back');
ROLLBACK;
SELECT fence_campaign('n', 'k', :w2);
BEGIN;
SELECT fence_campaign('n', 'k', :w3);
SELECT fence_resign('n', 'k', :w2);
ROLLBACK;
SELECT key, position, label, epoch, CASE WHEN since IS NULL THEN 0 ELSE 1 END FROM fence_candidates ORDER BY 1, 2;

-- After a resignation in the same transaction, a campaign is a new one.
BEGIN;
SELECT fence_resign('n', 'k', :w2);
SELECT fence_campaign('n', 'k', :w2);
COMMIT;

-- Integer keys, the longest label, and one that is not plain.
SELECT fence_campaign('n', 42, :w1, 30000, :k255);
SELECT length(label) FROM fence_candidates WHERE key = '42';
SELECT fence_resign('n', 42, :w1);
SELECT fence_depose('n', 42);
SELECT fence_campaign('n', 'odd', :w1, 30000, 'é "x" {y} ''z''');
SELECT fence_campaign('n', 'odd', :w2);
SELECT fence_acquire('n', 'odd');

-- Arguments out of range.
SELECT fence_campaign('n', 'k', :w1, 0);
SELECT fence_campaign('n', 'k', :w1, 99);
SELECT fence_campaign('n', 'k', :w1, NULL);
SELECT fence_campaign('n', 'k', :w1, 30000, :k256);
SELECT fence_campaign('n', 'k', 'me');
SELECT fence_campaign('n', '', :w1);
SELECT fence_resign('n', 'k', NULL);
SELECT fence_resign(NULL, 'k', :w1);
SELECT fence_depose('n', 'k', -1);
SELECT fence_depose('n', :k1025);

-- A batch renews what it can, starts a missing lease, and reports the rest by position.
SELECT fence_campaign('r', 'a', :w1, 10000);
SELECT fence_campaign('r', 7, :w1, 90000);
SELECT oplog_metadata_upsert('r', 'claimed', 5, :w2);
SELECT fence_campaign('r', 'gone', :w1);
SELECT fence_resign('r', 'gone', :w1);
SELECT fence_renew_many('[]');
SELECT fence_renew_many('[{"namespace": "r", "key": "a", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"},
  {"namespace": "r", "key": "claimed", "epoch": 5, "writer": "22222222-2222-4222-8222-222222222222"}]', 0);
SELECT key, (remaining_ms + 9999) / 10000 FROM fence_leases WHERE namespace = 'r' ORDER BY key;
SELECT fence_renew_many('[{"namespace": "r", "key": "a", "epoch": "1", "writer": "11111111-1111-4111-8111-111111111111"},
  {"namespace": "r", "key": 7, "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"},
  {"namespace": "r", "key": "claimed", "epoch": 4, "writer": "22222222-2222-4222-8222-222222222222"},
  {"namespace": "r", "key": "claimed", "epoch": 5, "writer": "11111111-1111-4111-8111-111111111111"},
  {"namespace": "r", "key": "claimed", "epoch": 6, "writer": "22222222-2222-4222-8222-222222222222"},
  {"namespace": "r", "key": "claimed", "epoch": 5, "writer": "22222222-2222-4222-8222-222222222222"},
  {"namespace": "r", "key": "claimed", "epoch": 5.0, "writer": "22222222-2222-4222-8222-222222222222"},
  {"namespace": "r", "key": "gone", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"},
  {"namespace": "r", "key": "never", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"},
  {"namespace": "r", "key": "a", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"}]', 50000);
SELECT key, (remaining_ms + 9999) / 10000 FROM fence_leases WHERE namespace = 'r' ORDER BY key;

-- A malformed element fails the whole call.
SELECT fence_renew_many('[{"namespace": "r", "key": "a", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"},
  1]', 80000);
SELECT fence_renew_many('[{"namespace": "r", "key": "a", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"},
  {"namespace": "r", "key": true, "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"}]', 80000);
SELECT fence_renew_many('[{"namespace": "r", "key": "a", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"},
  {"namespace": "r", "key": "a", "epoch": -1, "writer": "11111111-1111-4111-8111-111111111111"}]', 80000);
SELECT fence_renew_many('[{"namespace": "r", "key": "a", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"},
  {"namespace": 7, "key": "a", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"}]', 80000);
SELECT fence_renew_many('[{"namespace": "r", "key": "a", "epoch": 1, "writer": "me"}]');
SELECT fence_renew_many('[{"namespace": "r", "key": "a", "epoch": 1}]');
SELECT fence_renew_many('{}');
SELECT fence_renew_many(NULL);
SELECT fence_renew_many('[{"namespace": "r", "key": "a", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"}]', 99);
SELECT key, (remaining_ms + 9999) / 10000 FROM fence_leases WHERE namespace = 'r' ORDER BY key;

-- It asserts nothing, a lost key dooms nothing, and a rollback undoes it.
CREATE TABLE job (id TEXT NOT NULL PRIMARY KEY, v INTEGER NOT NULL);
INSERT INTO job VALUES ('a', 0), ('unowned', 0);
SELECT fence_protect('job', 'r', '["id"]');
BEGIN;
SELECT fence_renew_many('[{"namespace": "r", "key": "a", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"}]', 80000);
SAVEPOINT s;
UPDATE job SET v = 1 WHERE id = 'a';
ROLLBACK TO s;
ROLLBACK;
SELECT key, (remaining_ms + 9999) / 10000 FROM fence_leases WHERE namespace = 'r' ORDER BY key;
BEGIN;
SELECT fence_renew_many('[{"namespace": "r", "key": "gone", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"},
  {"namespace": "r", "key": "a", "epoch": 1, "writer": "11111111-1111-4111-8111-111111111111"}]', 70000);
COMMIT;
SELECT key, (remaining_ms + 9999) / 10000 FROM fence_leases WHERE namespace = 'r' ORDER BY key;

-- A depose at another epoch does nothing, and allows no write.
SELECT fence_depose('r', 'a', 2), fence_depose('r', 'never', 0);
BEGIN;
SELECT fence_depose('r', 'a', 0);
SAVEPOINT s;
UPDATE job SET v = 1 WHERE id = 'a';
ROLLBACK TO s;
ROLLBACK;

-- It lets its transaction write protected rows, but not the log or values.
BEGIN;
SELECT fence_depose('r', 'a', 1);
UPDATE job SET v = 2 WHERE id = 'a';
SAVEPOINT s;
SELECT fenced_append('r', 'a', 1, :w1, 1, 'late');
ROLLBACK TO s;
ROLLBACK;
SELECT fence_check('r', 'a', 1, :w1);
BEGIN;
SELECT fence_assert('r', 'a', 1, :w1);
SELECT fence_depose('r', 'a'), fence_depose('r', 'unowned');
UPDATE job SET v = 3;
COMMIT;
SELECT id, v FROM job ORDER BY id;

-- The old owner is refused. No epoch was minted, and no record created.
SELECT fenced_put('r', 'a', 1, :w1, 'name', 'late');
SELECT fence_renew('r', 'a', 1, :w1);
SELECT fence_depose('r', 'a'), fence_depose('r', 'a', 1), fence_resign('r', 'a', :w1);
SELECT key, epoch, writer FROM oplog_status WHERE namespace = 'r' AND key IN ('a', 'unowned');
SELECT oplog_metadata_upsert('r', 'a', 2, :w2);
SELECT oplog_metadata_upsert('r', 'unowned', 0, :w2);

-- A purge removes released and deposed keys, unless they are young, have a value, or had an entry.
SELECT fence_campaign('p', 'resigned', :w1), fence_resign('p', 'resigned', :w1);
SELECT oplog_metadata_upsert('p', 'deposed', 4, :w1), fence_depose('p', 'deposed');
SELECT fence_campaign('p', 'valued', :w1), fenced_put('p', 'valued', 1, :w1, 'name', 'v'), fence_resign('p', 'valued', :w1);
SELECT fence_campaign('p', 'trimmed', :w1), fenced_append('p', 'trimmed', 1, :w1, 1, 'one');
SELECT fenced_drop_prefix('p', 'trimmed', 1, :w1, 1), fence_resign('p', 'trimmed', :w1);
SELECT fence_campaign('p', 'reclaimed', :w1), fence_resign('p', 'reclaimed', :w1);
SELECT oplog_metadata_upsert('p', 'reclaimed', 2, :w1);
SELECT fence_acquire('p', 'unleased', 0);
SELECT fence_purge('p', 60000);
SELECT fence_purge('p', 0);
SELECT key FROM oplog_status WHERE namespace = 'p' ORDER BY key;
SELECT fence_campaign('p', 'resigned', :w1);
