-- Record locks by delegation: a holder has a key for a time, and what it protects is written under
-- its token only. Times come and go as milliseconds of CLOCK_BOOTTIME of the machine.

CREATE FUNCTION fence.delegation_grant(scope text, key text, holder text, lease_ms bigint, wait_ms bigint, request_id text DEFAULT NULL, node text DEFAULT NULL, membership_epoch bigint DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_grant';
COMMENT ON FUNCTION fence.delegation_grant(text, text, text, bigint, bigint, text, text, bigint) IS
'Grants the holder (a secret UUID) an exclusive lock on a key for lease_ms (100 to 300000) and returns {"token", "remaining_ms", "recovery", "home"}; a retry with the same request_id returns the same result. It waits up to wait_ms (0 to 30000) in order of arrival, and the previous holder loses the key after fence.recall_grace. Raises ZF016 if the key is still held, ZF011 at a limit, ZF012 inside a transaction block, ZF014 if the key has another home, ZF015 or ZF018 if membership_epoch or node does not match the membership, and ZF017 during a quarantine.';

CREATE FUNCTION fence.delegation_renew(scope text, key text, holder text, token text, lease_ms bigint)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_delegation';
COMMENT ON FUNCTION fence.delegation_renew(text, text, text, text, bigint) IS
'Extends a delegation to lease_ms from now and returns the same object as delegation_grant, with a newer token. Earlier tokens of this delegation remain valid. Raises ZF008 if the delegation is lost, ZF016 if it was recalled or has a waiter, and ZF012 inside a transaction block.';

CREATE FUNCTION fence.delegation_renew_all(holder text, lease_ms bigint)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_all';
COMMENT ON FUNCTION fence.delegation_renew_all(text, bigint) IS
'Renews all delegations of a holder and returns [{"scope", "key", "token", "remaining_ms"}]. It omits those that are lost, were recalled or have a waiter. Raises ZF012 inside a transaction block.';

CREATE FUNCTION fence.delegation_release(scope text, key text, holder text, token text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_delegation';
COMMENT ON FUNCTION fence.delegation_release(text, text, text, text) IS
'Releases a delegation when the transaction commits, and wakes its waiters. The transaction''s own writes remain valid, and a rollback cancels the release. Returns false and does nothing unless token is the latest token of the holder''s current delegation.';

CREATE FUNCTION fence.delegation_release_all(holder text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_all';
COMMENT ON FUNCTION fence.delegation_release_all(text) IS
'Releases all delegations of a holder when the transaction commits, and returns their number.';

CREATE FUNCTION fence.delegation_recall(scope text, key text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_recall';
COMMENT ON FUNCTION fence.delegation_recall(text, text) IS
'Asks the holder to release a key within fence.recall_grace, through delegation_pending and NOTIFY fence_recall, and returns whether the key is held. It waits up to fence.commit_wait for commits under the token, then raises 55P03. Raises ZF012 inside a transaction block, ZF014 if the key has another home, and ZF015 without an active membership.';

CREATE FUNCTION fence.delegation_assert(scope text, key text, holder text, token text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assert_delegation';
COMMENT ON FUNCTION fence.delegation_assert(text, text, text, text) IS
'Lets the rest of the transaction write the key''s rows in tables protected by delegation or any, provided that the holder has the key now and at commit. Call it before reading those rows, because it waits for transactions of earlier holders and terminates those that stay idle for fence.evict_after. Raises ZF008 and marks the transaction rollback-only if the delegation is lost, ZF012 outside a transaction block, and 40001 if the snapshot is older than the delegation.';

CREATE FUNCTION fence.delegation_accept(scope text, key text, holder text, token text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_accept';
COMMENT ON FUNCTION fence.delegation_accept(text, text, text, text) IS
'Registers a token that another home granted, so that delegation_assert accepts it in this database and refuses older ones. It waits for commits under the previous token, and returns false if this token was already accepted. Raises ZF008 if a newer token was accepted or the membership differs, and ZF012 inside a transaction block or if this database is the key''s home.';

CREATE FUNCTION fence.delegation_pending(holder text)
RETURNS TABLE(scope text, key text, token text) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_pending';
COMMENT ON FUNCTION fence.delegation_pending(text) IS
'Returns the holder''s delegations that were recalled or have a waiter. Release them within fence.recall_grace.';

CREATE FUNCTION fence.delegation_scope_set(scope text, effects text DEFAULT 'database')
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_scope_set';
COMMENT ON FUNCTION fence.delegation_scope_set(text, text) IS
'Declares whether the locks of a scope guard only this database (''database'') or also effects outside it (''external''). After a crash or failover, grants in an external scope raise ZF017 until its longest lease and fence.lease_skew have passed. For administrators, outside a transaction block.';

CREATE FUNCTION fence.membership_drain_status()
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_drain_status';
COMMENT ON FUNCTION fence.membership_drain_status() IS
'Reports whether this home can be removed, as {"complete", "waiting_for", "outstanding", "remaining_ms", "holders"}. waiting_for is "leaving" while the home still grants locks, "delegations" while some are held, "quarantine" while those of an earlier incarnation may be in use externally, and otherwise null. For administrators.';

CREATE FUNCTION fence_internal.delegations()
RETURNS TABLE(scope text, key text, holder text, token text, remaining_ms bigint, recalled boolean, recovery boolean, held boolean,
  hash bigint, holder_hash bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_delegations';
COMMENT ON FUNCTION fence_internal.delegations() IS 'Raises ZF012. It exists because dumps grant it.';

CREATE FUNCTION fence_internal.home_state()
RETURNS TABLE(epoch bigint, active boolean, sound boolean, counter bigint, highest bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_state';
COMMENT ON FUNCTION fence_internal.home_state() IS
'Returns the state of the membership, whether this version supports it, the token counter, and the highest counter granted (NULL on a standby)';

CREATE FOREIGN TABLE fence_internal.held_delegations(
  scope text, key text, holder text, token text, remaining_ms bigint, recalled boolean, recovery boolean
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.held_delegations IS 'Rows of delegations that the caller may read';
CREATE VIEW fence.delegations AS
SELECT * FROM fence_internal.held_delegations;
COMMENT ON VIEW fence.delegations IS
'Current delegations, with the holder''s fingerprint, the latest token and the time left. recovery is true if the previous holder did not release the key. The view is empty on a standby, because delegations are not replicated.';

CREATE FUNCTION fence_internal.lock_names(hashes bigint[], of_delegations boolean)
RETURNS TABLE(hash bigint, namespace text, key text, space text, shard integer, owner_hash bigint)
STRICT ROWS 10 LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_lock_names';
COMMENT ON FUNCTION fence_internal.lock_names(bigint[], boolean) IS
'Returns the key, shard or record lock that each lock tag hash stands for, if the caller may read it, and the hash of its owner';

-- 20449 to 20454: the tags of key_lock.h.
CREATE VIEW fence_internal.advisory_lock AS
SELECT l.pid, l.objsubid AS tag, l.mode, l.classid::bigint << 32 | l.objid::bigint AS hash FROM pg_catalog.pg_locks AS l
WHERE l.locktype = 'advisory' AND l.objsubid BETWEEN 20449 AND 20454 AND l.granted
  AND l.database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database());
COMMENT ON VIEW fence_internal.advisory_lock IS 'Locks that sessions of this database hold on keys, shards and record locks';

-- 20454: tag_waiter.
CREATE VIEW fence.delegation_waiters AS
WITH l AS (SELECT * FROM fence_internal.advisory_lock WHERE tag = 20454)
SELECT n.namespace AS scope, n.key, l.pid, a.usename AS role, a.application_name,
  (pg_catalog.date_part('epoch', pg_catalog.clock_timestamp() - a.query_start) * 1000)::bigint AS waited_ms
FROM l JOIN fence_internal.lock_names(ARRAY(SELECT hash FROM l), true) AS n ON n.hash = l.hash
LEFT JOIN pg_catalog.pg_stat_activity AS a ON a.pid = l.pid;
COMMENT ON VIEW fence.delegation_waiters IS 'Sessions that are waiting for a record lock, and how long each has waited.';
