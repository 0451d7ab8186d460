-- Leases on keys: the database chooses the owner, its epoch and its writer.

CREATE FUNCTION fence.fence_acquire(namespace text, key text, lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_acquire';
COMMENT ON FUNCTION fence.fence_acquire(text, text, bigint, bigint) IS
'Takes the key for lease_ms (0, or 100 to 86400000), waiting up to wait_ms (0 to 86400000) for another owner''s lease. Returns {"epoch", "writer", "last", "remaining_ms"}. Inside a transaction it also asserts the key; commit promptly. ZF016 the key is still leased; ZF012 the namespace is unfenced or bound to shards, or an existing key is taken over in a block above READ COMMITTED; ZF010';

CREATE FUNCTION fence.try_fence_acquire(namespace text, key text, lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_try_acquire';
COMMENT ON FUNCTION fence.try_fence_acquire(text, text, bigint, bigint) IS
'As fence_acquire, with "owned": true. Instead of raising ZF016 it returns "owned": false and the members of the error detail';

CREATE FUNCTION fence.fence_renew(namespace text, key text, epoch bigint, writer text, lease_ms bigint DEFAULT 30000)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_lease';
COMMENT ON FUNCTION fence.fence_renew(text, text, bigint, text, bigint) IS
'Makes the owner''s lease last at least lease_ms (0, or 100 to 86400000) from the commit. Returns {"remaining_ms"}. Errors as fenced_append';

CREATE FUNCTION fence.fence_release(namespace text, key text, epoch bigint, writer text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_key';
COMMENT ON FUNCTION fence.fence_release(text, text, bigint, text) IS
'Gives the key up when the transaction commits, and wakes the first waiter. Entries and values stay; later writes under the epoch are refused. Returns false if the caller is not the owner';

CREATE FUNCTION fence_internal.leases()
RETURNS TABLE(namespace text, key text, epoch bigint, writer text, remaining_ms bigint, waiters bigint)
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_leases';
COMMENT ON FUNCTION fence_internal.leases() IS 'The rows of fence_leases that the caller may read';

CREATE VIEW fence.fence_leases AS SELECT * FROM fence_internal.leases();
COMMENT ON VIEW fence.fence_leases IS
'Running leases: the owner''s epoch and fingerprint, the time left, and how many sessions wait in fence_acquire';
