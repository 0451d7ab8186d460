-- Trims, values, deletes, publishing; lists of keys. All but oplog_keys judge by what is
-- committed, whatever the snapshot, and wait for no other owner.

CREATE FUNCTION fence.fenced_drop_prefix(namespace text, key text, epoch bigint, writer text, through_idx bigint)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_drop_prefix';
COMMENT ON FUNCTION fence.fenced_drop_prefix(text, text, bigint, text, bigint) IS
'Trims the log through through_idx (0 to 2^63-1) and returns the number of entries removed. The key keeps its last idx, and writing a trimmed idx again raises ZF013. It waits for other trims by the same owner and raises the ownership errors of fenced_append.';

CREATE FUNCTION fence.fenced_delete(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_delete';
COMMENT ON FUNCTION fence.fenced_delete(text, text, bigint, text) IS
'Deletes a key with its entries and values, and returns the number of entries removed (0 if this owner has already deleted it). The epoch remains as the key''s floor, so the next claim must be higher. It locks and flushes as a claim does, and raises the ownership errors of fenced_append.';

CREATE FUNCTION fence.fenced_put(namespace text, key text, epoch bigint, writer text, name text, value bytea)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_put';
COMMENT ON FUNCTION fence.fenced_put(text, text, bigint, text, text, bytea) IS
'Stores a small value of the key under a name of 1 to 255 bytes, overwriting any earlier one. Returns false if this epoch has already stored the same value. It waits for other value changes by the same owner and raises the ownership errors of fenced_append.';

CREATE FUNCTION fence.fenced_put_text(namespace text, key text, epoch bigint, writer text, name text, value text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_put';
COMMENT ON FUNCTION fence.fenced_put_text(text, text, bigint, text, text, text) IS
'Stores a value like fenced_put, using the UTF-8 bytes of a text.';

CREATE FUNCTION fence.fenced_remove(namespace text, key text, epoch bigint, writer text, name text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_remove';
COMMENT ON FUNCTION fence.fenced_remove(text, text, bigint, text, text) IS
'Removes a named value and returns whether it existed. Raises the ownership errors of fenced_append.';

CREATE FUNCTION fence.fenced_publish(namespace text, key text, epoch bigint, writer text, staged_namespace text, staged_key text, expected_last bigint)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_publish';
COMMENT ON FUNCTION fence.fenced_publish(text, text, bigint, text, text, text, bigint) IS
'Moves the entries of a staged key to a key that has never had an entry, deletes the staged key, and returns true (also for a retry); it returns false if the target already has a log. The caller must own the target, and the staged key too if that has an owner. Raises ZF013 unless the staged log is exactly idx 1 to expected_last, ZF012 inside a transaction block, and the ownership errors of fenced_append.';

CREATE FUNCTION fence.oplog_keys(namespace text, prefix text DEFAULT '', after text DEFAULT NULL, max bigint DEFAULT NULL)
RETURNS TABLE(key text) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_keys';
COMMENT ON FUNCTION fence.oplog_keys(text, text, text, bigint) IS
'Returns up to max undeleted keys of the namespace (all if NULL) that start with prefix, in byte order, from the caller''s snapshot. To get the next page, pass the last key as after.';
