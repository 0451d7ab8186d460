-- A counter that is changed under its record lock only. To be run once
-- for a database file, by the sqlite3 shell with Fence loaded.

PRAGMA journal_mode = WAL;
SELECT fence_install();

CREATE TABLE counter (name text PRIMARY KEY, n bigint NOT NULL);
INSERT INTO counter VALUES ('hits', 0);
SELECT fence_protect('counter', 'counters', '["name"]', NULL, 'delegation');
