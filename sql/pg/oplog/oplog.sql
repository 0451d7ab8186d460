-- Claims and appends. Arguments that cannot be are ZF010; refusals carry a JSON detail.

CREATE FUNCTION fence.oplog_metadata_upsert(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_claim';
COMMENT ON FUNCTION fence.oplog_metadata_upsert(text, text, bigint, text) IS
'Claims a key at an epoch (0 to 2^63-1) above the stored one, for a writer (a secret UUID), and returns the highest idx ever stored in its log, or NULL; the owner may repeat its claim. The claim waits for commits in progress, locks the key until its own commit, is always flushed, and also asserts the key inside a transaction block. Raises ZF001 for a lower epoch, ZF002 if another writer has this epoch, and ZF012 for a takeover in a block above READ COMMITTED.';

CREATE FUNCTION fence.try_oplog_metadata_upsert(namespace text, key text, epoch bigint, writer text)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_try_claim';
COMMENT ON FUNCTION fence.try_oplog_metadata_upsert(text, text, bigint, text) IS
'Claims a key like oplog_metadata_upsert and returns {"owned": true, "last"}. Instead of raising ZF001 or ZF002, it returns "owned": false with the members of the error detail.';

CREATE FUNCTION fence.oplog_metadata_upsert_many(namespace text, claims jsonb, writer text)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_claim_many';
COMMENT ON FUNCTION fence.oplog_metadata_upsert_many(text, jsonb, text) IS
'Claims several keys with one flush, all or none. It takes [{"key", "epoch"}] and returns [{"key", "last"}] in the same order. Locks and errors are those of oplog_metadata_upsert.';

CREATE FUNCTION fence.fenced_append(namespace text, key text, epoch bigint, writer text, idx bigint, payload bytea)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append';
COMMENT ON FUNCTION fence.fenced_append(text, text, bigint, text, bigint, bytea) IS
'Stores one log entry at idx (0 to 2^63-1) and returns idx; a retry with the same idx, payload and epoch succeeds, but its commit raises ZF013 if the transaction has also written rows of your tables. The epoch and writer must own the key, both at the call and at commit, whatever the snapshot. Raises ZF001 for a stale epoch, ZF002 for another writer, ZF003 if the key has no owner, ZF004 for an epoch that was not claimed, and ZF013 if the idx is taken.';

-- The database's encoding is UTF8, and a text is stored like a bytea, so one C function serves both.
CREATE FUNCTION fence.fenced_append_text(namespace text, key text, epoch bigint, writer text, idx bigint, payload text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append';
COMMENT ON FUNCTION fence.fenced_append_text(text, text, bigint, text, bigint, text) IS
'Appends like fenced_append, storing the UTF-8 bytes of a text. Use it for strings, because fenced_append reads their backslashes as bytea escapes.';

CREATE FUNCTION fence.fenced_append_many(namespace text, key text, epoch bigint, writer text, idxs bigint[], payloads bytea[], expected_last bigint DEFAULT NULL)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append_many';
COMMENT ON FUNCTION fence.fenced_append_many(text, text, bigint, text, bigint[], bytea[], bigint) IS
'Stores a batch of log entries, all or none, and returns the number of new ones. Raises ZF013 unless the log ends at expected_last (-1 for an empty log, NULL to skip the check). Other errors are those of fenced_append.';

CREATE FUNCTION fence.fenced_append_new(namespace text, key text, epoch bigint, writer text, idxs bigint[], payloads bytea[], expected_last bigint DEFAULT NULL)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append_new';
COMMENT ON FUNCTION fence.fenced_append_new(text, text, bigint, text, bigint[], bytea[], bigint) IS
'Stores a batch of log entries like fenced_append_many, and returns their number. Raises ZF013 if any of them is already stored, so that a repeat of its transaction fails. The detail has already_stored true if all of them are. Other errors are those of fenced_append_many.';

CREATE FUNCTION fence.oplog_read(namespace text, key text, from_idx bigint DEFAULT 0, to_idx bigint DEFAULT NULL, max bigint DEFAULT NULL)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_read';
COMMENT ON FUNCTION fence.oplog_read(text, text, bigint, bigint, bigint) IS
'Returns up to max entries (all if NULL) from from_idx through to_idx (no upper bound if NULL), in ascending order. It reads the caller''s snapshot and does not lock or assert the key.';

-- It is VOLATILE so that pgpool-II sends it to the primary. A standby could answer with a state
-- that is older than the read which the caller is checking.
CREATE FUNCTION fence.oplog_trimmed(namespace text, key text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_trimmed';
COMMENT ON FUNCTION fence.oplog_trimmed(text, text) IS
'Returns the highest trimmed idx of a key''s log, or NULL if the log has not been trimmed or the key does not exist. Call it after oplog_read, which has missed no entry if its from_idx is above the result. It does not lock or assert the key.';

CREATE FUNCTION fence.fence_check(namespace text, key text, epoch bigint, writer text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_check';
COMMENT ON FUNCTION fence.fence_check(text, text, bigint, text) IS
'Returns true if the epoch and writer own the key in the latest committed state, and otherwise raises the ownership errors of fenced_append. It does not assert the key or mark the transaction rollback-only. Call it before an action outside the database.';

CREATE FUNCTION fence.fence_fingerprint(writer text)
RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_fingerprint';
COMMENT ON FUNCTION fence.fence_fingerprint(text) IS 'Returns the 8 hex digits that identify a writer in views and errors.';

CREATE FUNCTION fence.fence_version()
RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_version';
COMMENT ON FUNCTION fence.fence_version() IS 'Returns the version of the loaded library.';

CREATE FUNCTION fence.fence_capabilities()
RETURNS jsonb STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_capabilities';
COMMENT ON FUNCTION fence.fence_capabilities() IS
'Returns a JSON object with the engine, its version, the version and storage format of Fence, and whether this database accepts fenced writes.';

-- The bulk form: INSERT INTO fence.fenced_append ... VALUES, COPY, INSERT ... SELECT. A
-- foreign table, and not a view with a trigger: session_replication_role would switch the
-- trigger off, and pg_upgrade cannot make an ALWAYS trigger of a view.
CREATE FUNCTION fence_internal.append_table()
RETURNS fdw_handler LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append_table';
COMMENT ON FUNCTION fence_internal.append_table() IS 'Foreign data wrapper handler for fence.fenced_append';
CREATE FOREIGN DATA WRAPPER fence_appends HANDLER fence_internal.append_table NO VALIDATOR;
COMMENT ON FOREIGN DATA WRAPPER fence_appends IS 'Turns inserted rows into appends. Used only by fence.fenced_append';
CREATE SERVER fence_appends FOREIGN DATA WRAPPER fence_appends;
COMMENT ON SERVER fence_appends IS 'The local database. Used only by fence.fenced_append';
CREATE FOREIGN TABLE fence.fenced_append(
  namespace text,
  key text,
  epoch bigint,
  writer text,
  idx bigint,
  payload bytea
) SERVER fence_appends;
COMMENT ON FOREIGN TABLE fence.fenced_append IS
'Appends each inserted row as the function fenced_append does, all rows of a statement or none. The table always appears empty.';
