-- A counter that is changed under its record lock only. To be run once
-- for a database file, by the sqlite3 shell with Fence loaded.

PRAGMA journal_mode = WAL;
SELECT fence_install();
-- Holders would revoke each other for ever if they needed longer than this from grant to commit.
SELECT fence_config('recall_grace', 5000);

CREATE TABLE counter (name text PRIMARY KEY, n bigint NOT NULL);
INSERT INTO counter VALUES ('hits', 0);
SELECT fence_protect('counter', 'counters', '["name"]', NULL, 'delegation');
