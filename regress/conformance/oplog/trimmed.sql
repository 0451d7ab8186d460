-- oplog_trimmed: a read has missed no entry if its from_idx is above the result.

-- An unknown key, an empty log, and a log that begins at 100 are not trimmed.
SELECT oplog_trimmed('n', 'k');
SELECT oplog_metadata_upsert('n', 'k', 1, :w1);
SELECT fenced_drop_prefix('n', 'k', 1, :w1, 5);
SELECT oplog_trimmed('n', 'k');
SELECT fenced_append('n', 'k', 1, :w1, 100, 'first');
SELECT oplog_trimmed('n', 'k');

-- A trim counts through its own idx, even if no entry has that idx. It never goes back.
SELECT oplog_metadata_upsert('n', 'gaps', 1, :w1);
SELECT fenced_append_many('n', 'gaps', 1, :w1, '[10,20,30]', fence_blobs('a', 'b', 'c'));
SELECT fenced_drop_prefix('n', 'gaps', 1, :w1, 10);
SELECT oplog_trimmed('n', 'gaps');
SELECT fenced_drop_prefix('n', 'gaps', 1, :w1, 15);
SELECT oplog_trimmed('n', 'gaps');
SELECT fenced_drop_prefix('n', 'gaps', 1, :w1, 3);
SELECT oplog_trimmed('n', 'gaps'), oplog_trimmed('n', 'k'), oplog_trimmed('other', 'gaps');

-- A transaction sees its own trim until it rolls that back.
BEGIN;
SAVEPOINT s;
SELECT fenced_drop_prefix('n', 'gaps', 1, :w1, 20);
SELECT oplog_trimmed('n', 'gaps');
ROLLBACK TO s;
SELECT oplog_trimmed('n', 'gaps');
COMMIT;

-- A trim stops at the end of the log. It outlasts a takeover and a release.
SELECT fenced_drop_prefix('n', 'gaps', 1, :w1, 1000);
SELECT oplog_metadata_upsert('n', 'gaps', 2, :w2);
SELECT fenced_append('n', 'gaps', 2, :w2, 31, 'd');
SELECT oplog_trimmed('n', 'gaps');
SELECT fence_release('n', 'gaps', 2, :w2);
SELECT oplog_trimmed('n', 'gaps');

-- A delete forgets the trims, even one of its own transaction, and the next log begins untrimmed.
SELECT oplog_metadata_upsert('n', 'gaps', 3, :w1);
BEGIN;
SELECT fenced_drop_prefix('n', 'gaps', 3, :w1, 31);
SELECT fenced_delete('n', 'gaps', 3, :w1);
SELECT oplog_trimmed('n', 'gaps');
COMMIT;
SELECT oplog_trimmed('n', 'gaps');
SELECT oplog_metadata_upsert('n', 'gaps', 4, :w2);
SELECT oplog_trimmed('n', 'gaps');

-- The lowest and the highest idx, and a key that is a number.
SELECT oplog_metadata_upsert('n', 7, 1, :w1);
SELECT fenced_append('n', 7, 1, :w1, 0, 'lowest');
SELECT fenced_drop_prefix('n', 7, 1, :w1, 0);
SELECT oplog_trimmed('n', 7);
SELECT fenced_append('n', 7, 1, :w1, 9223372036854775807, 'highest');
SELECT fenced_drop_prefix('n', 7, 1, :w1, 9223372036854775807);
SELECT oplog_trimmed('n', '7');

-- Names that cannot be.
SELECT oplog_trimmed(NULL, 'k');
SELECT oplog_trimmed('n', NULL);
SELECT oplog_trimmed('n', '');
