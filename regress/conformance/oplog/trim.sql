-- fenced_drop_prefix: the beginning of a log goes, its last idx is remembered.

-- L24: given the entries 10, 11, 12.
SELECT oplog_metadata_upsert('n', 'k', 7, :w1);
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)
VALUES ('n', 'k', 7, :w1, 10, 'ten'), ('n', 'k', 7, :w1, 11, 'eleven'), ('n', 'k', 7, :w1, 12, 'twelve');
SELECT fenced_drop_prefix('n', 'k', 7, :w1, 5);
SELECT first_idx, last_idx, length FROM oplog_status;
SELECT fenced_drop_prefix('n', 'k', 7, :w1, 10);
SELECT fenced_drop_prefix('n', 'k', 7, :w1, 10);
SELECT idx, payload FROM oplog_read('n', 'k');

-- M24: what was trimmed is never stored again, the bytes do not matter.
SELECT fenced_append('n', 'k', 7, :w1, 10, 'ten');
SELECT fenced_append('n', 'k', 7, :w1, 3, 'three');
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)
VALUES ('n', 'k', 7, :w1, 13, 'thirteen'), ('n', 'k', 7, :w1, 9, 'nine');
SELECT fenced_append('n', 'k', 7, :w1, 11, 'eleven');
SELECT first_idx, last_idx, length FROM oplog_status;

-- Beyond the end: the log is empty, the key and its last idx stay.
SELECT fenced_drop_prefix('n', 'k', 7, :w1, 20);
SELECT epoch, first_idx, last_idx, length, deleted FROM oplog_status;
SELECT key FROM oplog_keys('n');
SELECT oplog_metadata_upsert('n', 'k', 8, :w2);
SELECT fenced_append('n', 'k', 8, :w2, 12, 'twelve');
SELECT fenced_append('n', 'k', 8, :w2, 13, 'thirteen');
SELECT fenced_append('n', 'k', 8, :w2, 20, 'twenty');
SELECT fenced_append('n', 'k', 8, :w2, 15, 'late');
SELECT fenced_drop_prefix('n', 'k', 8, :w2, 15);
SELECT idx, payload FROM oplog_read('n', 'k');

-- L25, L39: a stale owner trims nothing. So do others.
SELECT fenced_drop_prefix('n', 'k', 7, :w1, 20);
SELECT fenced_drop_prefix('n', 'k', 8, :w1, 20);
SELECT fenced_drop_prefix('n', 'k', 9, :w2, 20);
SELECT fenced_drop_prefix('n', 'none', 7, :w1, 20);
SELECT count(*) FROM oplog_status WHERE key = 'none';
SELECT first_idx, last_idx, length FROM oplog_status WHERE key = 'k';

-- What through_idx cannot be; the greatest idx of all.
SELECT fenced_drop_prefix('n', 'k', 8, :w2, NULL);
SELECT fenced_drop_prefix('n', 'k', 8, :w2, -1);
SELECT fenced_drop_prefix('n', 'k', NULL, :w2, 1);
SELECT fenced_drop_prefix('n', 'k', 8, :w2, 9223372036854775807);
SELECT fenced_append('n', 'k', 8, :w2, 21, 'twenty-one');

-- Idx 0 alone.
SELECT oplog_metadata_upsert('n', 'zero', 1, :w1);
SELECT fenced_append('n', 'zero', 1, :w1, 0, 'zero');
SELECT fenced_append('n', 'zero', 1, :w1, 1, 'one');
SELECT fenced_drop_prefix('n', 'zero', 1, :w1, 0);
SELECT idx FROM oplog_read('n', 'zero');
SELECT fenced_append('n', 'zero', 1, :w1, 0, 'zero');

-- In a transaction a trim goes with a savepoint.
BEGIN;
SAVEPOINT s;
SELECT fenced_drop_prefix('n', 'zero', 1, :w1, 1);
ROLLBACK TO s;
COMMIT;
SELECT first_idx, last_idx, length FROM oplog_status WHERE key = 'zero';

-- pain 11: the check comes first, the takeover in between, the write last.
SELECT oplog_metadata_upsert('jobs', 'j3', 1, :w1);
SELECT fence_check('jobs', 'j3', 1, :w1);
SELECT oplog_metadata_upsert('jobs', 'j3', 2, :w2);
SELECT fenced_append('jobs', 'j3', 1, :w1, 1, 'late');

-- pain 15: a predecessor's range delete removes the successor's new timer. A trim needs the
-- epoch, and an owner's own never reaches beyond its log.
SELECT fenced_append('jobs', 'j3', 2, :w2, 5, 'timer');
SELECT fenced_drop_prefix('jobs', 'j3', 1, :w1, 9223372036854775807);
SELECT idx, payload FROM oplog_read('jobs', 'j3');

-- pain 16: lost ownership is not reported, or is met for ever. One code says it, and a claim at a
-- higher epoch is the way out.
SELECT oplog_metadata_upsert('jobs', 'j3', 3, :w1);
SELECT fenced_append('jobs', 'j3', 3, :w1, 6, 'back again');

-- pain 17: retention deletes the log that another one writes.
SELECT fenced_drop_prefix('jobs', 'j3', 2, :w2, 5);
SELECT first_idx, last_idx, length FROM oplog_status WHERE namespace = 'jobs' AND key = 'j3';

-- pain 18: a stalled writer's clean-up deletes what is alive.
SELECT fenced_delete('jobs', 'j3', 2, :w2);
SELECT length, deleted FROM oplog_status WHERE namespace = 'jobs' AND key = 'j3';

-- pain 19: the check is needed on every way to write, with a code instead of a text.
SELECT fenced_append('jobs', 'j3', 2, :w2, 7, 'x');
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload) VALUES ('jobs', 'j3', 2, :w2, 7, 'x');
SELECT fenced_put('jobs', 'j3', 2, :w2, 'v', 'x');
SELECT fenced_remove('jobs', 'j3', 2, :w2, 'v');
SELECT fenced_drop_prefix('jobs', 'j3', 2, :w2, 7);
SELECT fenced_delete('jobs', 'j3', 2, :w2);
SELECT fence_check('jobs', 'j3', 2, :w2);

-- A trim takes late entries of earlier epochs too. Its own transaction sees it until the rollback.
SELECT oplog_metadata_upsert('n', 'late', 1, :w1);
SELECT fenced_append('n', 'late', 1, :w1, 9, 'x'), fenced_append('n', 'late', 1, :w1, 3, 'x');
SELECT oplog_metadata_upsert('n', 'late', 2, :w2);
BEGIN;
SAVEPOINT s;
SELECT fenced_drop_prefix('n', 'late', 2, :w2, 9);
SELECT fenced_append('n', 'late', 2, :w2, 4, 'x');
ROLLBACK TO s;
SELECT fenced_append('n', 'late', 2, :w2, 4, 'x');
COMMIT;
SELECT fenced_drop_prefix('n', 'late', 2, :w2, 4);
SELECT oplog_metadata_upsert('n', 'late', 3, :w1);
