-- Leases on keys: the database chooses the owner, its epoch and its writer.

CREATE FUNCTION fence.fence_acquire(namespace text, key text, lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_acquire';
COMMENT ON FUNCTION fence.fence_acquire(text, text, bigint, bigint) IS
'Takes a key for lease_ms (0, or 100 to 86400000), waiting up to wait_ms (0 to 86400000) for another owner''s lease to end, and returns {"epoch", "writer", "last", "remaining_ms"}. Inside a transaction block it also asserts the key and locks it, so commit promptly. Raises ZF016 if the key is still leased, and ZF012 if the namespace is unfenced or bound to a shard space, or for a takeover in a block above READ COMMITTED.';

-- At a C function's default cost, the planner could call a try before a cheaper condition, and take the keys of rows that the query rejects.
CREATE FUNCTION fence.try_fence_acquire(namespace text, key text, lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0)
RETURNS jsonb COST 100 LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_try_acquire';
COMMENT ON FUNCTION fence.try_fence_acquire(text, text, bigint, bigint) IS
'Takes a key like fence_acquire and adds "owned": true to the result. Instead of raising ZF016, it returns "owned": false with the members of the error detail. With a wait_ms of 0, it also does so if the key has changed hands since the calling statement''s snapshot.';

CREATE FUNCTION fence.fence_lock(namespace text, key text, lease_ms bigint DEFAULT @default_key_lease_ms, wait_ms bigint DEFAULT @default_lock_wait_ms)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_lock';
COMMENT ON FUNCTION fence.fence_lock(text, text, bigint, bigint) IS
'Takes and asserts a key until the transaction ends, waiting up to wait_ms (0 to 86400000) for it, and returns {"epoch", "writer", "last", "remaining_ms"}. A waiter evicts the transaction only after lease_ms (100 to 86400000), and only if it is idle. If this transaction already holds the key by a lock or a try, it returns the same epoch and writer, and lease_ms counts if it ends later. Raises ZF016 if the key is still taken, and ZF012 where fence_acquire does, in a lone SELECT outside a transaction block, above READ COMMITTED, or if the transaction has asserted the key without taking it.';

CREATE FUNCTION fence.try_fence_lock(namespace text, key text, lease_ms bigint DEFAULT @default_key_lease_ms)
RETURNS boolean COST 100 LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_try_lock';
COMMENT ON FUNCTION fence.try_fence_lock(text, text, bigint) IS
'Takes and asserts a key like fence_lock and returns true, or returns false at once if another transaction has the key, a lease runs, a caller waits for it, or the key has changed hands since the calling statement''s snapshot. It evicts a holder that is past its lease_ms (100 to 86400000) and idle. If this transaction has already taken the key, it returns true, and lease_ms counts if it ends later. Raises the errors of fence_lock, except ZF016.';

CREATE FUNCTION fence.fence_renew(namespace text, key text, epoch bigint, writer text, lease_ms bigint DEFAULT 30000)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_lease';
COMMENT ON FUNCTION fence.fence_renew(text, text, bigint, text, bigint) IS
'Extends the owner''s lease to at least lease_ms (0, or 100 to 86400000) from the commit, and returns {"remaining_ms"}. Raises one of ZF001 to ZF004 if the epoch and writer do not own the key.';

CREATE FUNCTION fence.fence_renew_many(owners jsonb, lease_ms bigint DEFAULT 30000)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_many';
COMMENT ON FUNCTION fence.fence_renew_many(jsonb, bigint) IS
'Extends the lease of each {"namespace", "key", "epoch", "writer"} in an array of at most @most_renewed to at least lease_ms (0, or 100 to 86400000), without waiting or asserting, and evicts the paused transactions of earlier owners of those keys. Returns an array of {"index", "code"} for those that it could not renew, with ZF016 for a locked key. Raises ZF010 for a malformed element.';

CREATE FUNCTION fence.fence_release(namespace text, key text, epoch bigint, writer text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_key';
COMMENT ON FUNCTION fence.fence_release(text, text, bigint, text) IS
'Releases the key when the transaction commits, and wakes the first waiter. Entries and values remain, and later writes under this epoch are refused. Only a release that returns true asserts the key. If the caller is not the owner, it returns false, or raises one of ZF001 to ZF004 if the transaction has written rows but asserted no key.';

CREATE FUNCTION fence.fence_depose(namespace text, key text, epoch bigint DEFAULT NULL)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_depose';
COMMENT ON FUNCTION fence.fence_depose(text, text, bigint) IS
'Ends the ownership of a key, and returns whether it had an owner. It locks the key, and lets the transaction write the key''s protected rows. If epoch is given and is not the key''s, it does nothing and returns false. Raises ZF012 where fence_acquire does.';

CREATE FOREIGN TABLE fence_internal.leases(
  namespace text COLLATE "C", key text COLLATE "C", epoch bigint, writer text, remaining_ms bigint, waiters bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.leases IS 'Rows of fence_leases that the caller may read';
CREATE VIEW fence.fence_leases AS
SELECT * FROM fence_internal.leases;
COMMENT ON VIEW fence.fence_leases IS
'Running leases, with the owner''s epoch and writer fingerprint, the time left, and the number of waiting campaigns and callers of fence_acquire.';
