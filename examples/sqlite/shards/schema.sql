-- Messages for many keys, which several workers share. To be run once for a database file, by the
-- sqlite3 shell with Fence loaded.

PRAGMA journal_mode = WAL;
SELECT fence_install();

-- What is to be done. Anybody may add to it, so it is not protected. What was done is the log of
-- the key: an entry for each message, whose idx is the message's id.
CREATE TABLE message (
  -- Without AUTOINCREMENT SQLite gives the id of a message that was deleted to the next one.
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  key TEXT NOT NULL CHECK (length(CAST(key AS BLOB)) BETWEEN 1 AND 1024),  -- as Fence takes them
  body TEXT NOT NULL
);
