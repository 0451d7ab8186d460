-- A transaction that sends an entry again must not store its other writes again.

CREATE TABLE payment (cents INTEGER);
SELECT oplog_metadata_upsert('n', 'k', 1, :w1);
BEGIN;
SELECT fenced_append('n', 'k', 1, :w1, 1, 'paid');
INSERT INTO payment VALUES (1);
COMMIT;

-- The commit is refused, whether the write comes before or after the append.
BEGIN;
SELECT fenced_append('n', 'k', 1, :w1, 1, 'paid');
INSERT INTO payment VALUES (10);
COMMIT;
BEGIN;
INSERT INTO payment VALUES (20);
SELECT fenced_append_text('n', 'k', 1, :w1, 1, 'paid');
COMMIT;
BEGIN;
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)
VALUES ('n', 'k', 1, :w1, 1, 'paid'), ('n', 'k', 1, :w1, 2, 'new');
UPDATE payment SET cents = 30;
COMMIT;
SELECT idx FROM oplog_read('n', 'k');

-- A resend without other writes passes, also beside new entries and values.
SELECT fenced_append('n', 'k', 1, :w1, 1, 'paid');
BEGIN;
SELECT fenced_append('n', 'k', 1, :w1, 1, 'paid');
SELECT fenced_append('n', 'k', 1, :w1, 2, 'new');
SELECT fenced_put('n', 'k', 1, :w1, 'name', 'value');
SELECT sum(cents) FROM payment;
COMMIT;

-- So does a repeated import.
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)
SELECT 'n', 'k', 1, :w1, cents, 'paid' FROM payment;

-- The caller of a batch is told how many entries were new, and decides for itself.
BEGIN;
SELECT fenced_append_many('n', 'k', 1, :w1, '[1]', fence_blobs('paid'));
INSERT INTO payment VALUES (2);
COMMIT;

-- The transaction's own entry is no resend, even if a savepoint has stored it.
BEGIN;
SELECT fenced_append('n', 'k', 1, :w1, 3, 'own');
SAVEPOINT s;
SELECT fenced_append('n', 'k', 1, :w1, 4, 'own');
RELEASE s;
INSERT INTO payment VALUES (3);
SELECT fenced_append('n', 'k', 1, :w1, 3, 'own');
SELECT fenced_append('n', 'k', 1, :w1, 4, 'own');
COMMIT;

-- Nor is one that ROLLBACK TO has undone. RELEASE keeps it.
BEGIN;
SAVEPOINT s;
SELECT fenced_append('n', 'k', 1, :w1, 1, 'paid');
ROLLBACK TO s;
SELECT fenced_append('n', 'k', 1, :w1, 5, 'new');
INSERT INTO payment VALUES (4);
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fenced_append('n', 'k', 1, :w1, 1, 'paid');
RELEASE s;
INSERT INTO payment VALUES (40);
COMMIT;

-- A refusal does not outlast its transaction.
BEGIN;
SELECT fenced_append('n', 'k', 1, :w1, 6, 'new');
INSERT INTO payment VALUES (5);
COMMIT;
SELECT cents FROM payment ORDER BY cents;
