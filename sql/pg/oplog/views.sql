-- The views of logs and owners. Each reads a foreign table that shows only the caller's namespaces:
-- see pg_ext/view/view_table.h.

CREATE FOREIGN TABLE fence_internal.records(
  namespace text COLLATE "C",
  key text COLLATE "C",
  epoch bigint,
  writer text,
  deleted boolean,
  hash bigint,
  claimant_hash bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.records IS
'Ownership records that the caller may read, with the writer fingerprint (NULL if the key has no owner) and the lock tag hashes of the key and its owner';
CREATE FOREIGN TABLE fence_internal.statuses(
  namespace text COLLATE "C",
  key text COLLATE "C",
  epoch bigint,
  writer text,
  deleted boolean,
  first_idx bigint,
  last_idx bigint,
  length bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.statuses IS 'Rows of oplog_status that the caller may read';
CREATE FOREIGN TABLE fence_internal.log_entries(
  namespace text COLLATE "C",
  key text COLLATE "C",
  idx bigint,
  epoch bigint,
  payload bytea
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.log_entries IS 'Rows of oplog_entries that the caller may read';
CREATE FOREIGN TABLE fence_internal.named_values(
  namespace text COLLATE "C",
  key text COLLATE "C",
  name text,
  epoch bigint,
  value bytea
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.named_values IS 'Rows of fenced_values that the caller may read';

CREATE FUNCTION fence_internal.entries(namespace text, key text)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_entries';
COMMENT ON FUNCTION fence_internal.entries(text, text) IS 'Raises ZF012. It exists because dumps grant it.';
CREATE FUNCTION fence_internal.extent(namespace text, key text)
RETURNS TABLE(first_idx bigint, last_idx bigint, length bigint) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_extent';
COMMENT ON FUNCTION fence_internal.extent(text, text) IS 'Raises ZF012. It exists because dumps grant it.';
CREATE FUNCTION fence_internal."values"(namespace text, key text)
RETURNS TABLE(name text, epoch bigint, value bytea) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_values';
COMMENT ON FUNCTION fence_internal."values"(text, text) IS 'Raises ZF012. It exists because dumps grant it.';

CREATE VIEW fence.oplog_metadata AS
SELECT namespace, key, epoch, writer FROM fence_internal.records WHERE NOT deleted AND writer IS NOT NULL;
COMMENT ON VIEW fence.oplog_metadata IS 'Owner of each key, as its epoch and writer fingerprint.';

CREATE VIEW fence.oplog_entries AS
SELECT * FROM fence_internal.log_entries;
COMMENT ON VIEW fence.oplog_entries IS 'Entries of all logs.';

CREATE VIEW fence.oplog_status AS
SELECT namespace, key, epoch, writer, first_idx, last_idx, length, deleted FROM fence_internal.statuses;
COMMENT ON VIEW fence.oplog_status IS
'All keys, including deleted ones, with their owner or floor, first and last idx, and number of entries. last_idx includes trimmed entries.';

CREATE VIEW fence.fenced_values AS
SELECT * FROM fence_internal.named_values;
COMMENT ON VIEW fence.fenced_values IS
'Named values of all keys, with the epoch under which each was stored (NULL for an unfenced write).';

-- 20449, 20450 and 20452: tag_key, tag_claimant and many_tag() of key_lock.h.
CREATE VIEW fence.fence_holders AS
WITH l AS (SELECT * FROM fence_internal.advisory_lock)
SELECT l.pid, a.usename AS role, a.application_name, n.namespace COLLATE "C", n.key COLLATE "C",
  CASE WHEN l.tag = 20452 THEN 'many'
    WHEN (l.pid, n.owner_hash) IN (SELECT pid, hash FROM l WHERE tag = 20450) THEN 'current'
    WHEN (l.pid, l.hash) IN (SELECT pid, hash FROM l WHERE tag = 20449 AND mode = 'ExclusiveLock') THEN 'claiming'
    ELSE 'superseded' END AS state,
  a.xact_start AS since,
  CASE WHEN a.wait_event_type = 'Client' THEN a.state_change END AS idle_since,
  n.space, n.shard
FROM l
LEFT JOIN fence_internal.lock_names(ARRAY(SELECT hash FROM l WHERE tag = 20449 AND mode = 'AccessShareLock'), false) AS n
  ON l.tag = 20449 AND n.hash = l.hash
LEFT JOIN pg_catalog.pg_stat_activity AS a ON a.pid = l.pid
WHERE l.mode = 'AccessShareLock' AND (n.hash IS NOT NULL OR l.tag = 20452);
COMMENT ON VIEW fence.fence_holders IS
'Open transactions that have asserted a key, a delegation or a shard. Each row shows whether the assertion is that of the current owner, and how long the transaction has been open and idle. A transaction with more than 64 keys shows its first 64 and one more row with the state many.';

CREATE FUNCTION fence.fence_drain(namespace text, key text, epoch bigint, writer text, timeout_ms bigint)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_drain';
COMMENT ON FUNCTION fence.fence_drain(text, text, bigint, text, bigint) IS
'Waits up to timeout_ms for the open transactions that had asserted the key under a superseded epoch when the call began, and returns false on timeout. The caller must own the key or its shard.';
CREATE FUNCTION fence.fence_evict(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_evict';
COMMENT ON FUNCTION fence.fence_evict(text, text, bigint, text) IS
'Terminates the other sessions that have asserted the key and stay idle in their transaction for fence.evict_after, including the owner''s own, and returns their number. It spares a committing session and an uncommitted acquire, campaign or depose that is still safe from eviction, and only a superuser can evict a superuser. The caller must own the key or its shard.';
