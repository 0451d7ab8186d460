-- fenced_append_many stores all entries or none, and returns how many were new.

-- L1: in any order, each idx with its own payload.
SELECT oplog_metadata_upsert('n', 'k', 7, :w1);
SELECT fenced_append_many('n', 'k', 7, :w1, '[9,3,5,0]', fence_blobs('nine', 'three', 'five', ''));
SELECT fenced_append_many('n', 'k', 7, :w1, '[3,4,9,10]', fence_blobs('three', 'four', 'nine', 'ten'));
SELECT fenced_append_many('n', 'k', 7, :w1, '[3,4,9,10]', fence_blobs('three', 'four', 'nine', 'ten'));
SELECT fenced_append_many('n', 'k', 7, :w1, '[7,6]', fence_blobs('seven', 'six'));

-- L12: one conflict fails the batch.
SELECT fenced_append_many('n', 'k', 7, :w1, '[11,3,12]', fence_blobs('x', 'other', 'x'));
SELECT fenced_append_many('n', 'k', 7, :w1, '[1,2,10]', fence_blobs('x', 'x', 'other'));

-- L2, L35: a stale owner is told whether the whole batch is stored under its epoch.
SELECT oplog_metadata_upsert('n', 'k', 8, :w2);
SELECT fenced_append_many('n', 'k', 8, :w2, '[8]', fence_blobs('eight'));
SELECT fenced_append_many('n', 'k', 7, :w1, '[4,3]', fence_blobs('four', 'three'));
SELECT fenced_append_many('n', 'k', 7, :w1, '[3,11]', fence_blobs('three', 'new'));
SELECT fenced_append_many('n', 'k', 7, :w1, '[3,4]', fence_blobs('three', 'other'));
SELECT fenced_append_many('n', 'k', 7, :w1, '[3,8]', fence_blobs('three', 'eight'));
-- The former owner's entry is no repeat for the new one.
SELECT fenced_append_many('n', 'k', 8, :w2, '[3,11]', fence_blobs('three', 'new'));

-- L3, L4, L6: ownership is checked before expected_last, and the arguments before ownership.
SELECT fenced_append_many('n', 'k', 7, :w1, '[11]', fence_blobs('x'), 0);
SELECT fenced_append_many('n', 'k', 9, :w2, '[11]', fence_blobs('x'), 0);
SELECT fenced_append_many('n', 'k', 8, :w1, '[11]', fence_blobs('x'), 0);
SELECT fenced_append_many('n', 'none', 0, :w1, '[11]', fence_blobs('x'));
SELECT fenced_append_many('n', 'k', NULL, :w2, '[11]', fence_blobs('x'));
SELECT fenced_append_many('n', 'k', 7, :w1, '[12,11,12]', fence_blobs('a', 'b', 'c'));
SELECT fenced_append_many('n', 'k', 8, :w2, '[8,8]', fence_blobs('eight', 'eight'));
SELECT fenced_append_many('n', 'none', 7, :w1, '[11]', fence_blobs());
SELECT fenced_append_many('n', 'k', 8, :w2, '[11]', fence_blobs('a', 'b'));
SELECT fenced_append_many('n', 'k', 7, :w1, '[11]', fence_blobs('x'), -2);

-- L11: an empty batch succeeds at any epoch and creates no key, but its arguments are checked.
SELECT fenced_append_many('n', 'k', 8, :w2, '[]', fence_blobs(), 99);
SELECT fenced_append_many('n', 'k', 7, :w1, '[]', fence_blobs(), -1);
SELECT fenced_append_many('n', 'k', 9, :w1, '[]', fence_blobs());
SELECT fenced_append_many('n', 'none', 0, :w1, '[ ]', fence_blobs());
SELECT fenced_append_many('n', 'k', 8, :w2, '[]', fence_blobs('x'));
SELECT fenced_append_many('n', 'k', 8, :w2, '[]', fence_blobs(), -2);
SELECT fenced_append_many('n', 'k', NULL, :w2, '[]', fence_blobs());
SELECT fenced_append_many('n', 'none', 0, NULL, '[]', fence_blobs());
SELECT key FROM oplog_status;
SELECT idx, epoch, payload FROM oplog_read('n', 'k');

-- expected_last must be the last idx, or -1 for an empty log.
SELECT oplog_metadata_upsert('n', 'e', 1, :w1);
SELECT fenced_append_many('n', 'e', 1, :w1, '[0,1]', fence_blobs('a', 'b'), 0);
SELECT fenced_append_many('n', 'e', 1, :w1, '[0,1]', fence_blobs('a', 'b'), -1);
SELECT fenced_append_many('n', 'e', 1, :w1, '[2]', fence_blobs('c'), -1);
SELECT fenced_append_many('n', 'e', 1, :w1, '[2]', fence_blobs('c'), 0);
SELECT fenced_append_many('n', 'e', 1, :w1, '[2]', fence_blobs('c'), 9223372036854775807);
SELECT fenced_append_many('n', 'e', 1, :w1, '[2,3]', fence_blobs('c', 'd'), 1);
-- It is not compared if it is NULL, or if the whole batch is stored, as after a lost reply.
SELECT fenced_append_many('n', 'e', 1, :w1, '[2,3]', fence_blobs('c', 'd'), 1);
SELECT fenced_append_many('n', 'e', 1, :w1, '[3,4]', fence_blobs('d', 'e'), 1);
SELECT fenced_append_many('n', 'e', 1, :w1, '[3,4]', fence_blobs('d', 'e'), 3);
SELECT fenced_append_many('n', 'e', 1, :w1, '[5]', fence_blobs('f'), NULL);

-- M24: a trimmed idx fails the batch.
SELECT fenced_drop_prefix('n', 'e', 1, :w1, 1);
SELECT fenced_append_many('n', 'e', 1, :w1, '[6,1]', fence_blobs('g', 'b'));
SELECT first_idx, last_idx, length FROM oplog_status WHERE key = 'e';

-- A conflict is reported before expected_last, and a stale owner's stored batch in spite of it.
SELECT fenced_append_many('n', 'e', 1, :w1, '[5]', fence_blobs('other'), 3);
SELECT fenced_append_many('n', 'k', 7, :w1, '[3]', fence_blobs('three'), 77);
-- The last idx can be a former owner's or the transaction's own. A late entry does not lower it.
SELECT fenced_append_many('n', 'k', 8, :w2, '[1]', fence_blobs('one'), 10);
SELECT fenced_append_many('n', 'k', 8, :w2, '[11]', fence_blobs('x'), 1);
BEGIN;
SELECT fenced_append_many('n', 'k', 8, :w2, '[11]', fence_blobs('x'), 10);
SAVEPOINT s;
SELECT fenced_append_many('n', 'k', 8, :w2, '[12]', fence_blobs('undone'), 11);
ROLLBACK TO s;
SELECT fenced_append_many('n', 'k', 8, :w2, '[13]', fence_blobs('x'), 12);
ROLLBACK TO s;
SELECT fenced_append_many('n', 'k', 8, :w2, '[9223372036854775807,9223372036854775806]', fence_blobs('a', 'b'), 11);
COMMIT;
SELECT fenced_append_many('n', 'k', 8, :w2, '[2]', fence_blobs('two'), 9223372036854775807);
SELECT oplog_metadata_upsert('n', 'k', 8, :w2);
SELECT idx, epoch FROM oplog_read('n', 'k', 10);
