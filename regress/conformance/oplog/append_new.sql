-- fenced_append_new is fenced_append_many, except that it refuses an entry that is already stored.

CREATE TABLE ledger (id TEXT NOT NULL, seq INTEGER NOT NULL);
SELECT fence_protect('ledger', 'n', '["id"]');
SELECT oplog_metadata_upsert('n', 'k', 7, :w1);

-- It asserts the key, so a protected row needs no fence_assert.
BEGIN;
SELECT fenced_append_new('n', 'k', 7, :w1, '[1,0]', fence_blobs('one', 'zero'), -1);
INSERT INTO ledger VALUES ('k', 1);
COMMIT;

-- A repeat fails at the call, also after the log has gone on.
SELECT fenced_append_new('n', 'k', 7, :w1, '[1,0]', fence_blobs('one', 'zero'), -1);
SELECT fenced_append_new('n', 'k', 7, :w1, '[2]', fence_blobs('two'), 1);
SELECT fenced_append_new('n', 'k', 7, :w1, '[1,0]', fence_blobs('one', 'zero'), -1);
SELECT fenced_append_new('n', 'k', 7, :w1, '[2]', fence_blobs('two'));

-- So does a repeat of the transaction's own entry.
BEGIN;
SELECT fenced_append_new('n', 'k', 7, :w1, '[3]', fence_blobs('three'));
SELECT fenced_append_new('n', 'k', 7, :w1, '[3]', fence_blobs('three'));
ROLLBACK;

-- already_stored is true only for the whole batch, and the new entries are not stored either.
SELECT fenced_append_new('n', 'k', 7, :w1, '[2,3]', fence_blobs('two', 'three'));
SELECT fenced_append_new('n', 'k', 7, :w1, '[2,3]', fence_blobs('two', 'three'), 1);
SELECT fenced_append_new('n', 'k', 7, :w1, '[2]', fence_blobs('other'), 1);
SELECT idx FROM oplog_read('n', 'k');

-- The refusal names the real end, whether expected_last is below it, above it or trimmed.
SELECT fenced_append_new('n', 'k', 7, :w1, '[9]', fence_blobs('nine'), 0);
SELECT fenced_append_new('n', 'k', 7, :w1, '[9]', fence_blobs('nine'), 8);
SELECT fenced_drop_prefix('n', 'k', 7, :w1, 1);
SELECT fenced_append_new('n', 'k', 7, :w1, '[9]', fence_blobs('nine'), 1);
SELECT fenced_append_new('n', 'k', 7, :w1, '[1,0]', fence_blobs('one', 'zero'), -1);

-- An empty batch has nothing to refuse, and a stale owner learns whether its batch is stored.
SELECT fenced_append_new('n', 'k', 7, :w1, '[]', fence_blobs());
SELECT oplog_metadata_upsert('n', 'k', 8, :w2);
SELECT fenced_append_new('n', 'k', 7, :w1, '[2]', fence_blobs('two'), 1);
SELECT fenced_append_new('n', 'k', 7, :w1, '[3]', fence_blobs('three'), 2);
SELECT fenced_append_new('n', 'k', 8, :w2, '[2]', fence_blobs('two'), 1);
SELECT id, seq FROM ledger;
