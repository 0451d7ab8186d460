-- fenced_publish: a staged log gets its final name, for exactly one of many.

-- Given staged logs of one process.
SELECT oplog_metadata_upsert('n', 'final', 7, :w1);
SELECT oplog_metadata_upsert('n', 'a', 7, :w1);
SELECT oplog_metadata_upsert('n', 'b', 7, :w1);
SELECT fenced_append('n', 'a', 7, :w1, 1, 'one');
SELECT fenced_append('n', 'a', 7, :w1, 3, 'three');

-- L31: missing, empty, with a gap, of another length, to idx 0: refused, left whole.
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'none', 1);
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'b', 1);
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'b', 0);
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'a', 3);
SELECT fenced_append('n', 'a', 7, :w1, 2, 'two');
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'a', 2);
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'a', 4);
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'a', 0);
SELECT key, length FROM oplog_status ORDER BY key;

-- L32: the first one wins, and finds so again; the others get false, their logs stay.
SELECT fenced_append('n', 'b', 7, :w1, 1, 'other');
SELECT fenced_put('n', 'a', 7, :w1, 'name', 'goes with it');
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'a', 3);
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'b', 1);
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'a', 3);
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'a', 2);
SELECT key, idx, epoch, payload FROM oplog_entries ORDER BY key, idx;
SELECT key, epoch, first_idx, last_idx, length, deleted FROM oplog_status ORDER BY key;
SELECT count(*) FROM fenced_values;
SELECT fenced_append('n', 'final', 7, :w1, 4, 'goes on');

-- The staged key has a floor.
SELECT oplog_metadata_upsert('n', 'a', 7, :w1);
SELECT oplog_metadata_upsert('n', 'a', 8, :w1);
SELECT fenced_publish('n', 'final', 7, :w1, 'n', 'a', 3);

-- L33: an append of the same idx and a publish: one of them.
SELECT oplog_metadata_upsert('n', 'taken', 7, :w1);
SELECT fenced_append('n', 'taken', 7, :w1, 1, 'mine');
SELECT fenced_publish('n', 'taken', 7, :w1, 'n', 'b', 1);
SELECT fenced_append('n', 'final', 7, :w1, 1, 'mine');

-- A log that was trimmed to nothing is no free name.
SELECT fenced_drop_prefix('n', 'taken', 7, :w1, 1);
SELECT fenced_publish('n', 'taken', 7, :w1, 'n', 'b', 1);

-- Refusals name the key in the way: the final one, else the staged one.
SELECT oplog_metadata_upsert('n', 'next', 8, :w2);
SELECT fenced_publish('n', 'next', 7, :w1, 'n', 'b', 1);
SELECT fenced_publish('n', 'next', 8, :w1, 'n', 'b', 1);
SELECT fenced_publish('n', 'next', 9, :w2, 'n', 'b', 1);
SELECT fenced_publish('n', 'nowhere', 7, :w1, 'n', 'b', 1);
SELECT fenced_publish('n', 'next', 8, :w2, 'n', 'b', 1);
SELECT oplog_metadata_upsert('n', 'b', 8, :w1);
SELECT fenced_publish('n', 'next', 8, :w2, 'n', 'b', 1);
SELECT oplog_metadata_upsert('n', 'b', 9, :w1);
SELECT fenced_publish('n', 'next', 8, :w2, 'n', 'b', 1);

-- A staged key of the same process; entries get the epoch of the publisher.
SELECT oplog_metadata_upsert('n', 'next', 10, :w1);
SELECT oplog_metadata_upsert('n', 'b', 10, :w1);
SELECT fenced_publish('n', 'next', 10, :w1, 'n', 'b', 1);
SELECT idx, epoch, payload FROM oplog_read('n', 'next');

-- Only the publisher's own repeat is true: not that of an owner who came later, nor where the
-- final key has begun a new life since.
SELECT fenced_publish('n', 'next', 10, :w1, 'n', 'b', 1);
SELECT oplog_metadata_upsert('n', 'next', 11, :w2);
SELECT fenced_publish('n', 'next', 11, :w2, 'n', 'b', 1);
SELECT fenced_delete('n', 'next', 11, :w2);
SELECT oplog_metadata_upsert('n', 'next', 12, :w1);
SELECT fenced_publish('n', 'next', 12, :w1, 'n', 'b', 1);
SELECT fence_namespace_set('u', 'unfenced');
SELECT fenced_append('u', 'stage', NULL, NULL, 1, 'x');
SELECT fenced_publish('u', 'free', NULL, NULL, 'u', 'stage', 1);
SELECT key, epoch, writer, length, deleted FROM oplog_status WHERE namespace = 'u' ORDER BY key;
SELECT fenced_publish('u', 'free', NULL, NULL, 'u', 'stage', 1);
SELECT fenced_delete('u', 'free', NULL, NULL);
SELECT fenced_publish('u', 'free', NULL, NULL, 'u', 'stage', 1);

-- What cannot be.
SELECT fenced_publish('n', 'x', 7, :w1, NULL, 'b', 1);
SELECT fenced_publish('n', 'x', 7, :w1, 'n', '', 1);
SELECT fenced_publish('n', 'x', 7, :w1, '', 'b', 1);
SELECT fenced_publish('n', 'x', 7, :w1, 'n', NULL, 1);
SELECT fenced_publish(NULL, 'x', 7, :w1, 'n', 'b', 1);
SELECT fenced_publish('n', '', 7, :w1, 'n', 'b', 1);
SELECT fenced_publish('n', 'x', 7, :w1, 'n', 'b', NULL);
SELECT fenced_publish('n', 'x', 7, :w1, 'n', 'b', -1);
SELECT fenced_publish('n', 'x', 7, :w1, 'n', 'x', 1);
SELECT fenced_publish('n', 'x', 7, NULL, 'n', 'b', 1);
SELECT fenced_publish('n', 'x', NULL, :w1, 'n', 'b', 1);

-- M5: a transaction of its own.
BEGIN;
SAVEPOINT s;
SELECT fenced_publish('n', 'x', NULL, NULL, 'n', 'b', 1);
ROLLBACK TO s;
SELECT fenced_publish('n', 'x', 7, :w1, 'n', 'b', 1);
ROLLBACK TO s;
COMMIT;

-- pain 19: a stale owner cannot publish.
SELECT oplog_metadata_upsert('jobs', 'j3', 3, :w1);
SELECT fenced_publish('jobs', 'j3', 2, :w2, 'jobs', 'staged', 1);

-- Publishing stays outside.
BEGIN;
SELECT fenced_publish('m', 'a', 2, :w2, 'm', 'b', 1);
ROLLBACK;

-- Keys of 1,024 bytes.
SELECT oplog_metadata_upsert('n', :k1024, 1, :w1);
SELECT oplog_metadata_upsert('n', :k1023 || 'l', 1, :w1);
SELECT fenced_append('n', :k1024, 1, :w1, 1, 'one');
SELECT fenced_put('n', :k1024, 1, :w1, 'name', 'value');
SELECT fenced_publish('n', :k1023 || 'l', 1, :w1, 'n', :k1024, 1);
SELECT idx, payload FROM oplog_read('n', :k1023 || 'l');
SELECT length(key), substr(key, 1024) FROM oplog_keys('n', :k1023, :k1024);
SELECT fence_reset('n', :k1023 || 'l', 0);
SELECT count(*) FROM fence_verify('n', :k1024);

-- L31: a staged log must begin at idx 1, and must not have been trimmed.
SELECT oplog_metadata_upsert('p', 'to', 7, :w1), oplog_metadata_upsert('p', 'from', 7, :w1);
SELECT fenced_append_many('p', 'from', 7, :w1, '[2,3]', fence_blobs('b', 'c'));
SELECT fenced_publish('p', 'to', 7, :w1, 'p', 'from', 3);
SELECT fenced_publish('p', 'to', 7, :w1, 'p', 'from', 2);
SELECT fenced_append('p', 'from', 7, :w1, 1, 'a');
SELECT fenced_drop_prefix('p', 'from', 7, :w1, 1);
SELECT fenced_publish('p', 'to', 7, :w1, 'p', 'from', 3);

-- A staged key without an owner can be published, but only to one name.
SELECT oplog_metadata_upsert('p', 'reset', 7, :w1), oplog_metadata_upsert('p', 'other', 7, :w1);
SELECT fenced_append('p', 'reset', 7, :w1, 1, 'a');
SELECT fence_reset('p', 'reset', 3);
SELECT fenced_publish('p', 'to', 7, :w1, 'p', 'reset', 1);
SELECT fenced_publish('p', 'other', 7, :w1, 'p', 'reset', 1);
SELECT epoch, writer, length, deleted FROM oplog_status WHERE key = 'reset';

-- A later claim of the staged key ends the repeat. Its owner is checked even if the name is taken.
SELECT oplog_metadata_upsert('p', 'reset', 7, :w2);
SELECT fenced_publish('p', 'to', 7, :w1, 'p', 'reset', 1);
SELECT fenced_delete('p', 'reset', 7, :w2);
SELECT fenced_publish('p', 'to', 7, :w1, 'p', 'reset', 1);

-- Without an epoch no owner is checked, and a later write of the staged key ends the repeat too.
SELECT fence_namespace_set('p', 'optional');
SELECT oplog_metadata_upsert('p', 'owned', 7, :w2);
SELECT fenced_append('p', 'owned', 7, :w2, 1, 'a');
SELECT fenced_publish('p', 'other', NULL, NULL, 'p', 'owned', 1);
SELECT idx, epoch FROM oplog_read('p', 'other');
SELECT fenced_append('p', 'owned', NULL, NULL, 1, 'b'), fenced_delete('p', 'owned', NULL, NULL);
SELECT fenced_publish('p', 'other', NULL, NULL, 'p', 'owned', 1);
