-- A key of 1,024 bytes works wherever a short one does.

SELECT oplog_metadata_upsert('n', :k1024, 1, :w1);
SELECT oplog_metadata_upsert('n', :k1023 || 'l', 1, :w1);
SELECT fenced_append('n', :k1024, 1, :w1, 1, 'one');
SELECT fenced_put('n', :k1024, 1, :w1, 'name', 'value');
SELECT fenced_put('n', :k1024, 1, :w1, :k256, 'value');
SELECT idx, payload FROM oplog_read('n', :k1024);
SELECT fenced_delete('n', :k1024, 1, :w1);
SELECT length(key), substr(key, 1024) FROM oplog_keys('n', :k1023, :k1024);
SELECT fence_purge('n', 0);

-- Protected rows, by a column and by a constant key.
CREATE TABLE job (id TEXT NOT NULL PRIMARY KEY);
CREATE TABLE lead (id INTEGER);
SELECT fence_protect('job', 'n', '["id"]');
SELECT fence_protect('lead', 'n', '[]', :k1025);
SELECT fence_protect('lead', 'n', '[]', :k1024);
INSERT INTO job VALUES (:k1025);
SELECT oplog_metadata_upsert('n', :k1024, 2, :w1);
BEGIN;
SELECT fence_assert('n', :k1024, 2, :w1);
INSERT INTO job VALUES (:k1024);
INSERT INTO lead VALUES (1);
COMMIT;
SELECT length(job.id), lead.id FROM job, lead;
