-- Only one transaction at a time writes a SQLite file, so a writer appends to the feed itself.
PRAGMA journal_mode = WAL;
SELECT fence_install();
CREATE TABLE summary(order_id text NOT NULL PRIMARY KEY, events text NOT NULL);
CREATE TABLE summary_cursor(idx integer NOT NULL, epoch integer);
INSERT INTO summary_cursor VALUES (0, NULL);
SELECT fence_protect('summary', 'projections', '[]', 'summary');
SELECT fence_protect('summary_cursor', 'projections', '[]', 'summary');
