-- A queue of jobs whose outcomes are fenced. To be run once for a database file, by the sqlite3
-- shell with Fence loaded.
--
-- Two tables, because two questions are asked of a queue:
--   job          who should work on what now? A lease answers, which can be wrong at any time:
--                clocks, pauses, long jobs. Anybody may add to it, so it is not protected.
--   job_outcome  what became of the job? Its rows belong to the attempt that owns the job, and
--                to no other: protected.

PRAGMA journal_mode = WAL;
SELECT fence_install();

CREATE TABLE job (
  -- The id is the key of the job, and a key must not come again: without AUTOINCREMENT SQLite
  -- gives the id of a job that was deleted to the next one.
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  command TEXT NOT NULL,
  attempt INTEGER NOT NULL DEFAULT 0,
  taken_until REAL NOT NULL DEFAULT 0  -- as julianday() counts
);
CREATE INDEX job_taken_until ON job (taken_until);

-- No row: there is no outcome yet. Its first one comes from a worker, under the key of the job.
CREATE TABLE job_outcome (
  job_id INTEGER PRIMARY KEY REFERENCES job,
  attempt INTEGER NOT NULL,
  state TEXT NOT NULL CHECK (state IN ('done', 'failed')),
  output TEXT NOT NULL
);
SELECT fence_protect('job_outcome', 'jobs', '["job_id"]');
