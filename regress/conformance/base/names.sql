-- Namespaces and keys: UTF-8, compared byte by byte.

-- A key has up to 1,024 bytes, a namespace up to 255.
SELECT oplog_metadata_upsert('long', :k1024, 1, :w1);
SELECT oplog_metadata_upsert('long', :k1025, 1, :w1);
SELECT oplog_metadata_upsert(:k255, 'k', 1, :w1);
SELECT oplog_metadata_upsert(:k256, 'k', 1, :w1);

-- Bytes count, not characters: a euro sign has three.
SELECT oplog_metadata_upsert('euro', replace(:k341, 'k', '€') || 'k', 1, :w1);
SELECT oplog_metadata_upsert('euro', replace(:k341, 'k', '€') || 'kk', 1, :w1);

-- The longest names come back whole in a refusal.
SELECT fence_check(:k255, :k1024, 2, :w1);

-- An empty text is none, a blank is one.
SELECT oplog_metadata_upsert('n', '', 1, :w1);
SELECT oplog_metadata_upsert('', 'k', 1, :w1);
SELECT oplog_metadata_upsert(' ', ' ', 1, :w1);

-- Case, blanks and accents tell names apart; so does how a letter is composed.
SELECT oplog_metadata_upsert('n', 'key', 1, :w1);
SELECT oplog_metadata_upsert('n', 'KEY', 2, :w1);
SELECT oplog_metadata_upsert('n', 'key ', 3, :w1);
SELECT oplog_metadata_upsert('n', ' key', 4, :w1);
SELECT oplog_metadata_upsert('n', 'kéy', 5, :w1);
SELECT oplog_metadata_upsert('n', 'kéy', 6, :w1);

-- Nothing in a name has a meaning.
SELECT oplog_metadata_upsert('n', '%', 7, :w1);
SELECT oplog_metadata_upsert('n', '_', 8, :w1);
SELECT oplog_metadata_upsert('n', 'it''s; --', 9, :w1);
SELECT oplog_metadata_upsert('n', '🔒', 10, :w1);

-- Each is a record of its own, and they sort by their bytes.
SELECT key, epoch FROM oplog_metadata WHERE namespace = 'n' ORDER BY key;
-- The same holds for namespaces.
SELECT oplog_metadata_upsert('N', 'key', 0, :w2), oplog_metadata_upsert('n ', 'key', 0, :w2);
SELECT oplog_metadata_upsert('é', 'key', 1, :w1), oplog_metadata_upsert('é', 'key', 0, :w2);
SELECT fenced_append('n', 'key', 1, :w1, 1, 'one');
SELECT fenced_append('n', '%', 1, :w1, 1, 'one');
SELECT idx FROM oplog_read('n', 'key');
SELECT idx FROM oplog_read('n', 'KEY');
SELECT idx FROM oplog_read('n', '%');

-- Quotes, backslashes and braces are intact in the detail.
SELECT fence_check('"quoted" \ {braced}', 'it''s 100 %s', 1, :w1);
