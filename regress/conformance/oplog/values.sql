-- fenced_put, fenced_remove, fenced_values: small named values of a key.

-- Given a claimed key, its owner stores values and replaces them.
SELECT oplog_metadata_upsert('n', 'k', 7, :w1);
SELECT fenced_put('n', 'k', 7, :w1, 'status', 'open');
SELECT fenced_put('n', 'k', 7, :w1, 'cursor', '');
SELECT fenced_put('n', 'k', 7, :w1, 'status', 'busy');
SELECT namespace, key, name, epoch, value FROM fenced_values ORDER BY namespace, key, name;

-- The very same value again is a repeat: false, nothing is stored.
SELECT fenced_put('n', 'k', 7, :w1, 'status', 'busy');
SELECT fenced_put('n', 'k', 7, :w1, 'cursor', '');

-- Removed once.
SELECT fenced_remove('n', 'k', 7, :w1, 'cursor');
SELECT fenced_remove('n', 'k', 7, :w1, 'cursor');
SELECT fenced_remove('n', 'k', 7, :w1, 'never');

-- After a takeover the same bytes are stored anew, with the new epoch.
SELECT oplog_metadata_upsert('n', 'k', 8, :w2);
SELECT fenced_put('n', 'k', 8, :w2, 'status', 'busy');
SELECT fenced_put('n', 'k', 8, :w2, 'status', 'busy');
SELECT name, epoch, value FROM fenced_values;

-- The old owner is refused, also what is there already.
SELECT fenced_put('n', 'k', 7, :w1, 'status', 'late');
SELECT fenced_put('n', 'k', 7, :w1, 'new', 'late');
SELECT fenced_remove('n', 'k', 7, :w1, 'status');
SELECT fenced_remove('n', 'k', 7, :w1, 'never');

-- So are a later epoch, another writer, a key without a record.
SELECT fenced_put('n', 'k', 9, :w2, 'status', 'early');
SELECT fenced_put('n', 'k', 8, :w1, 'status', 'other');
SELECT fenced_remove('n', 'k', 9, :w2, 'status');
SELECT fenced_remove('n', 'k', 8, :w1, 'status');
SELECT fenced_put('n', 'none', 0, :w1, 'status', 'x');
SELECT fenced_remove('n', 'none', 0, :w1, 'status');
SELECT key, name, epoch, value FROM fenced_values ORDER BY key, name;

-- What cannot be a name or a value.
SELECT fenced_put('n', 'k', 8, :w2, NULL, 'x');
SELECT fenced_put('n', 'k', 8, :w2, '', 'x');
SELECT fenced_put('n', 'k', 8, :w2, 'name', NULL);
SELECT fenced_remove('n', 'k', 8, :w2, '');
SELECT fenced_put('n', 'k', 8, NULL, 'name', 'x');
SELECT fenced_put('n', 'k', -1, :w2, 'name', 'x');
SELECT fenced_put('n', 'k', NULL, :w2, 'name', 'x');
SELECT fenced_remove('n', 'k', NULL, :w2, 'name');
SELECT fenced_remove('n', 'k', NULL, NULL, 'name');

-- Names are compared by their bytes, and so sorted.
SELECT fenced_put('n', 'k', 8, :w2, 'Status', '1');
SELECT fenced_put('n', 'k', 8, :w2, 'status ', '2');
SELECT fenced_put('n', 'k', 8, :w2, 'é', '3');
SELECT name FROM fenced_values ORDER BY name;

-- L27: a value belongs to one key of one namespace.
SELECT oplog_metadata_upsert('m', 'k', 8, :w2);
SELECT fenced_put('m', 'k', 8, :w2, 'status', 'm');
SELECT fenced_remove('n', 'k', 8, :w2, 'status');
SELECT namespace, name FROM fenced_values ORDER BY namespace, name;

-- In a transaction a value goes with a savepoint, and two epochs are one too many.
BEGIN;
SAVEPOINT s;
SELECT fenced_put('n', 'k', 8, :w2, 'gone', 'x');
ROLLBACK TO s;
SELECT fenced_put('n', 'k', 8, :w2, 'kept', 'x');
SAVEPOINT s;
SELECT fenced_put('n', 'k', 7, :w1, 'kept', 'y');
ROLLBACK TO s;
COMMIT;
SELECT name, value FROM fenced_values WHERE name IN ('gone', 'kept');

-- pain 1: a job is rescued because it took long, and then its first attempt completes, too. The
-- completion is a fenced write: of two attempts one completes, the other one is told.
SELECT oplog_metadata_upsert('jobs', 'j1', 1, :w1);
SELECT oplog_metadata_upsert('jobs', 'j1', 2, :w2);
SELECT fenced_put('jobs', 'j1', 2, :w2, 'status', 'completed by the second');
SELECT fenced_put('jobs', 'j1', 1, :w1, 'status', 'completed by the first');
SELECT name, epoch, value FROM fenced_values WHERE namespace = 'jobs' AND key = 'j1';

-- pain 2: a rescuer that is late overwrites a job that has just completed. It can only act as
-- owner, and then the next write of the old one is refused: never both.
SELECT oplog_metadata_upsert('jobs', 'j2', 1, :w1);
SELECT fenced_put('jobs', 'j2', 1, :w1, 'status', 'completed');
SELECT fenced_put('jobs', 'j2', 2, :w2, 'status', 'available');
SELECT fenced_put('jobs', 'j2', 1, :w2, 'status', 'available');
SELECT value FROM fenced_values WHERE namespace = 'jobs' AND key = 'j2' AND name = 'status';

-- pain 3: a job that is both finished and failed. The last word is one value, and its epoch says
-- whose it is.
SELECT fenced_put('jobs', 'j2', 1, :w1, 'status', 'failed');
SELECT count(*) FROM fenced_values WHERE namespace = 'jobs' AND key = 'j2' AND name = 'status';

-- pain 9: a heartbeat that asks "is it running" steals the lease back. Re-opening compares epoch
-- and writer.
SELECT oplog_metadata_upsert('jobs', 'j1', 1, :w1);
SELECT oplog_metadata_upsert('jobs', 'j1', 2, :w1);
SELECT oplog_metadata_upsert('jobs', 'j1', 2, :w2);

-- pain 10: a fenced checkpoint silently becomes a no-op. It raises, and the old value stands.
SELECT fenced_put('jobs', 'j1', 1, :w1, 'checkpoint', '17');
SELECT fenced_remove('jobs', 'j1', 1, :w1, 'status');
SELECT count(*) FROM fenced_values WHERE namespace = 'jobs' AND key = 'j1';

-- pain 24: the lock's row is gone, and the next renewal makes it anew as if it had been held. A
-- write never makes a record, and a claim is no renewal.
SELECT fenced_put('jobs', 'gone', 5, :w1, 'v', 'x');
SELECT count(*) FROM oplog_status WHERE namespace = 'jobs' AND key = 'gone';

-- pain 33: a code for each: stale, another writer, no record, ahead.
SELECT fenced_append('jobs', 'j1', 1, :w1, 1, 'x');
SELECT fenced_append('jobs', 'j1', 2, :w1, 1, 'x');
SELECT fenced_append('jobs', 'nowhere', 1, :w1, 1, 'x');
SELECT fenced_append('jobs', 'j1', 3, :w1, 1, 'x');

-- pain 48: a direct INSERT passes, and a replay is an error. A replay is a success, and other
-- bytes are a conflict.
SELECT fenced_append('jobs', 'j1', 2, :w2, 1, 'x');
SELECT fenced_append('jobs', 'j1', 2, :w2, 1, 'x');
SELECT fenced_append('jobs', 'j1', 2, :w2, 1, 'y');

-- L27: equal names under two keys. The next owner can remove a value, and a rollback restores it.
SELECT oplog_metadata_upsert('jobs', 'j2', 2, :w2);
BEGIN;
SAVEPOINT s;
SELECT fenced_put('jobs', 'j1', 2, :w2, 'status', 'undone'), fenced_remove('jobs', 'j1', 2, :w2, 'status');
ROLLBACK TO s;
SELECT fenced_remove('jobs', 'j2', 2, :w2, 'status');
COMMIT;
SELECT key, value FROM fenced_values WHERE namespace = 'jobs';
