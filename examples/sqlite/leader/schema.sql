-- A scheduler of which several processes run and one leads. To be run once for a database file,
-- by the sqlite3 shell with Fence loaded.

PRAGMA journal_mode = WAL;
SELECT fence_install();

-- What only the leader may write. One constant key stands for all rows of both tables: whoever
-- owns it leads.
CREATE TABLE schedule (
  task TEXT PRIMARY KEY,
  every REAL NOT NULL,  -- seconds
  due REAL NOT NULL DEFAULT 0
);
CREATE TABLE run (
  id INTEGER PRIMARY KEY,
  task TEXT NOT NULL REFERENCES schedule,
  term INTEGER NOT NULL
);
-- What is there before a table is protected stays. This task runs as often as the leader looks.
INSERT INTO schedule(task, every) VALUES ('tick', 0);
SELECT fence_protect('schedule', 'services', '[]', 'scheduler');
SELECT fence_protect('run', 'services', '[]', 'scheduler');
