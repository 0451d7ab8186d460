-- Record locks by delegation: a holder has a key for a time, and what it protects is written under
-- its token only. Times come and go as milliseconds of CLOCK_BOOTTIME of the machine.

CREATE FUNCTION fence.delegation_grant(scope text, key text, holder text, lease_ms bigint, wait_ms bigint, request_id text DEFAULT NULL, node text DEFAULT NULL, membership_epoch bigint DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_grant';
COMMENT ON FUNCTION fence.delegation_grant(text, text, text, bigint, bigint, text, text, bigint) IS
'Gives the holder (a UUID of the process, a capability) the exclusive right to a key, for lease_ms (100 to 300000). Waits at most wait_ms (0 to 30000) for its turn, first come, first served; the holder before is asked to give it back (delegation_pending) and loses it after fence.recall_grace. The same holder again: a newer token and a later deadline; the same request_id: the same answer, until its deadline. node and membership_epoch: of who asks, compared with the membership. Returns {"token", "remaining_ms", "recovery": true unless the holder before released it in this life of the home, "home"}. A transaction of its own that waits for no flush, but where it takes the key from another holder. ZF010; ZF012 in an open transaction; ZF014 another database is the home; ZF015 another membership; ZF018 the node is not listed; ZF011 too many; ZF017 a new life waits out old delegations (external scopes); ZF016 still held';

CREATE FUNCTION fence.delegation_renew(scope text, key text, holder text, token text, lease_ms bigint)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_delegation';
COMMENT ON FUNCTION fence.delegation_renew(text, text, text, text, bigint) IS
'A newer token, and lease_ms from now on; returns what delegation_grant does. Older tokens of the same tenure stay good, so work in flight is not refused. A transaction of its own, without a flush; goes on beside the holder''s commits. ZF008 the delegation is lost; ZF016 somebody waits for the key, or has recalled it; ZF010, ZF012 in an open transaction';

CREATE FUNCTION fence.delegation_renew_all(holder text, lease_ms bigint)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_all';
COMMENT ON FUNCTION fence.delegation_renew_all(text, bigint) IS
'The same for all delegations of a holder: [{"scope", "key", "token", "remaining_ms"}], without those that are lost, recalled or waited for. ZF010, ZF012 in an open transaction';

CREATE FUNCTION fence.delegation_release(scope text, key text, holder text, token text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_delegation';
COMMENT ON FUNCTION fence.delegation_release(text, text, text, text) IS
'Gives a key back: with the commit of the transaction, whose writes under the token still count, and not at all where it is rolled back, or the savepoint. False, and no effect, unless it is the newest token of the holder''s present tenure. Wakes who waits for the key. ZF010';

CREATE FUNCTION fence.delegation_release_all(holder text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_all';
COMMENT ON FUNCTION fence.delegation_release_all(text) IS
'The same for all delegations of a holder; returns how many. ZF010';

CREATE FUNCTION fence.delegation_recall(scope text, key text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_recall';
COMMENT ON FUNCTION fence.delegation_recall(text, text) IS
'Asks the holder to give a key back: by NOTIFY fence_recall with its fingerprint, and in delegation_pending. After fence.recall_grace its token is refused. Repeated: nothing more. False: nobody holds it. A transaction of its own, which waits for commits under the token (at most fence.commit_wait, then 55P03). ZF010, ZF012 in an open transaction, ZF014, ZF015';

CREATE FUNCTION fence.delegation_assert(scope text, key text, holder text, token text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assert_delegation';
COMMENT ON FUNCTION fence.delegation_assert(text, text, text, text) IS
'Says for this transaction, from here on, that its writes to rows of the key, in tables protected by delegation or any with the scope as namespace, are made by the holder, who must have the key now and when the transaction commits. token: any of the present tenure. Assert first and read then: what was read before may be older than the delegation. A savepoint that is rolled back takes it along. Waits for the transactions that have asserted the key under an earlier tenure (at most fence.evict_after and fence.commit_wait), and ends those that wait for their clients for fence.evict_after. Outside a transaction block ZF012; ZF008 the delegation is lost: then the transaction cannot commit any more; 40001 under REPEATABLE READ and SERIALIZABLE where the snapshot is older than the delegation: try again';

CREATE FUNCTION fence.delegation_accept(scope text, key text, holder text, token text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_accept';
COMMENT ON FUNCTION fence.delegation_accept(text, text, text, text) IS
'For data in a database that is not the home of the key: from here on it is written under this token only, and never again under a lower one. Call it once for each token that is to write here, before delegation_assert. False: it was accepted before. A transaction of its own, flushed; waits for the commits under the token before. ZF008 a newer token was accepted, or the token is of another membership; ZF012 this database is the home of the key, or a transaction is open; ZF010';

CREATE FUNCTION fence.delegation_pending(holder text)
RETURNS TABLE(scope text, key text, token text) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_pending';
COMMENT ON FUNCTION fence.delegation_pending(text) IS
'Which keys of the holder others wait for, or have recalled: release them soon. Takes no lock. ZF010';

CREATE FUNCTION fence.delegation_scope_set(scope text, effects text DEFAULT 'database')
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_scope_set';
COMMENT ON FUNCTION fence.delegation_scope_set(text, text) IS
'Where the effects are that the delegations of a scope guard. database: here; tokens of an earlier life are refused, so after a crash or a failover the next grant comes at once. external: also elsewhere; then it comes when the longest lease that was granted there has passed, and fence.lease_skew (ZF017 until then). A transaction of its own, flushed. ZF010, ZF012 in an open transaction. For administrators';

CREATE FUNCTION fence.membership_drain_status()
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_drain_status';
COMMENT ON FUNCTION fence.membership_drain_status() IS
'Whether this home is done: {"complete", "waiting_for": "leaving" while it still grants, "delegations" while some are neither released nor over, "quarantine" while an earlier life may have left some that count outside, else null, "outstanding", "remaining_ms", "holders": [{"holder", "delegations", "remaining_ms"}]}. For administrators';

CREATE FUNCTION fence_internal.delegations()
RETURNS TABLE(scope text, key text, holder text, token text, remaining_ms bigint, recalled boolean, recovery boolean, held boolean,
  hash bigint, holder_hash bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_delegations';
COMMENT ON FUNCTION fence_internal.delegations() IS
'The newest delegation of each key that the caller may see, whether it is held now, and the hashes that stand in the lock tags of who has asserted the key and of its holder';

CREATE FUNCTION fence_internal.home_state()
RETURNS TABLE(epoch bigint, active boolean, sound boolean, counter bigint, highest bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_state';
COMMENT ON FUNCTION fence_internal.home_state() IS
'The membership, whether this version can go by it, the counter of tokens, and the highest one that was given (NULL on a standby)';

CREATE VIEW fence.delegations AS
SELECT d.scope, d.key, d.holder, d.token, d.remaining_ms, d.recalled, d.recovery FROM fence_internal.delegations() AS d WHERE d.held;
COMMENT ON VIEW fence.delegations IS
'Who holds which key: fingerprint of the holder, newest token, what is left of it, whether it is asked back, and whether the holder before did not release it. Empty on a standby: they are not replicated';

-- 20454: tag_waiter of key_lock.h.
CREATE VIEW fence.delegation_waiters AS
SELECT d.scope, d.key, l.pid, a.usename AS role, a.application_name,
  (pg_catalog.date_part('epoch', pg_catalog.clock_timestamp() - a.query_start) * 1000)::bigint AS waited_ms
FROM pg_catalog.pg_locks AS l
JOIN fence_internal.delegations() AS d ON (l.classid::bigint << 32 | l.objid::bigint) = d.hash
LEFT JOIN pg_catalog.pg_stat_activity AS a ON a.pid = l.pid
WHERE l.locktype = 'advisory' AND l.objsubid = 20454 AND l.granted
  AND l.database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database());
COMMENT ON VIEW fence.delegation_waiters IS 'Sessions that wait for a key, and for how long';
