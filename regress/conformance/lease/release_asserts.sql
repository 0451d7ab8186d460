-- A transaction that relies on its release as its only assertion must not commit after a takeover.

CREATE TABLE note (t TEXT);
SELECT oplog_metadata_upsert('n', 'k', 1, :w1);
SELECT oplog_metadata_upsert('n', 'k', 2, :w2);

BEGIN;
INSERT INTO note VALUES ('late');
SELECT fence_release('n', 'k', 1, :w1);
ROLLBACK;
BEGIN;
INSERT INTO note VALUES ('another writer');
SELECT fence_release('n', 'k', 2, :w1);
ROLLBACK;
BEGIN;
INSERT INTO note VALUES ('never claimed');
SELECT fence_release('n', 'never', 1, :w1);
ROLLBACK;

-- Without a write, the release of a lost key is only false, however often it is repeated.
SELECT fence_release('n', 'k', 1, :w1);
BEGIN;
SELECT count(*) FROM note;
SELECT fence_release('n', 'k', 1, :w1);
SELECT fence_release('n', 'k', 1, :w1);
COMMIT;

-- So it is beside work under another key, whether that was asserted or appended to.
SELECT oplog_metadata_upsert('n', 'other', 1, :w1);
BEGIN;
SELECT fence_assert('n', 'other', 1, :w1);
INSERT INTO note VALUES ('asserted');
SELECT fence_release('n', 'k', 1, :w1);
COMMIT;
BEGIN;
SELECT fenced_append('n', 'other', 1, :w1, 0, 'first');
INSERT INTO note VALUES ('appended');
SELECT fence_release('n', 'k', 1, :w1);
COMMIT;

-- And after the owner's own delete.
BEGIN;
INSERT INTO note VALUES ('deleted');
SELECT fenced_delete('n', 'other', 1, :w1);
SELECT fence_release('n', 'other', 1, :w1);
COMMIT;
BEGIN;
INSERT INTO note VALUES ('deleted earlier');
SELECT fence_release('n', 'other', 1, :w1);
COMMIT;

-- The owner's release is true. A repeat of that transaction is refused.
BEGIN;
INSERT INTO note VALUES ('owner');
SELECT fence_release('n', 'k', 2, :w2);
COMMIT;
BEGIN;
INSERT INTO note VALUES ('repeat');
SELECT fence_release('n', 'k', 2, :w2);
ROLLBACK;
SELECT t FROM note ORDER BY t;
