-- A read without max returns every row.

SELECT oplog_metadata_upsert('n', '7', 1, :w1);
INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)
WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 2499) SELECT 'n', '7', 1, :w1, i, 'x' FROM n;
SELECT count(*), max(idx) FROM oplog_read('n', '7');
SELECT count(*), max(idx) FROM oplog_read('n', 7);
SELECT count(*), max(idx) FROM oplog_read('n', '7', 1000);
SELECT count(*), max(idx) FROM oplog_read('n', '7', NULL, NULL, NULL);
SELECT count(*), max(idx) FROM oplog_read('n', '7', 0, NULL, 1100);
SELECT idx FROM oplog_read('n', '7', 0, 0);
SELECT fenced_drop_prefix('n', '7', 1, :w1, 2498);
SELECT idx FROM oplog_read('n', '7');

BEGIN;
WITH RECURSIVE n(i) AS (SELECT 1000 UNION ALL SELECT i + 1 FROM n WHERE i < 2002)
SELECT count(oplog_metadata_upsert('many', CAST(i AS TEXT), 1, :w1)) FROM n;
COMMIT;
SELECT count(*), max(key) FROM oplog_keys('many');
SELECT count(*) FROM oplog_keys('many', '', NULL, NULL);
