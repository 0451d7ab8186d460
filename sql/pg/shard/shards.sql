-- Shards and leases: who owns what. Times come and go as milliseconds, and are counted by
-- CLOCK_BOOTTIME of the machine: the wall clock has no part in them.

CREATE FUNCTION fence.shard_space_create(space text, shards bigint, lease_ms bigint DEFAULT 60000, revoke_ms bigint DEFAULT 5000)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_space_create';
COMMENT ON FUNCTION fence.shard_space_create(text, bigint, bigint, bigint) IS
'Creates a shard space with a fixed number of shards (1 to 16384), executor leases of lease_ms (100 to 86400000), and revoke_ms (0 to 3600000) for releasing a recalled shard. Calling it again updates both times without shortening a running lease, and raises ZF012 if the number of shards differs. For administrators, outside a transaction block.';

CREATE FUNCTION fence.shard_of(space text, key text)
RETURNS integer STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_shard_of';
COMMENT ON FUNCTION fence.shard_of(text, text) IS
'Returns the shard of a key, which is the hash of the key modulo the number of shards. Raises ZF012 if the space does not exist.';

CREATE FUNCTION fence.fence_shard(key text, shards integer)
RETURNS integer IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_shard';
COMMENT ON FUNCTION fence.fence_shard(text, integer) IS
'Returns the shard of a key, from 0 to shards - 1, as the clients compute it for a fleet.'
' Raises ZF010 for NULL, an invalid key, or shards below 1.';

CREATE FUNCTION fence.executor_register(space text, executor text, writer text, address text, previous jsonb DEFAULT '[]')
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_register';
COMMENT ON FUNCTION fence.executor_register(text, text, text, text, jsonb) IS
'Starts or extends the lease of an executor (a new secret UUID for each lease), replaces any other executor at the address, and returns {"executor", "remaining_ms", "incarnation", "revision", "shards", "revoke"}. The caller gets the shards in previous ([{"shard", "epoch"}]) first if they have no owner. Raises ZF021 if this lease has ended, ZF011 at 1000 executors, and ZF012 inside a transaction block, for an unknown space, if the executor has another writer or address, or for a third replacement at one address within a lease period.';

CREATE FUNCTION fence.executor_renew(space text, executor text, claimed jsonb DEFAULT '[]', fenced jsonb DEFAULT '[]')
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew';
COMMENT ON FUNCTION fence.executor_renew(text, text, jsonb, jsonb) IS
'Renews an executor lease and returns the same object as executor_register. Pass the shards that you hold in claimed ([{"shard", "epoch"}]) and any refusals in fenced ([{"shard", "epoch", "other_writer"}]), which can raise the epochs of your own shards. Raises ZF021 if the lease is unknown, expired or ended, and ZF012 for an unknown space or inside a transaction block.';

CREATE FUNCTION fence.executor_deregister(space text, executor text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_deregister';
COMMENT ON FUNCTION fence.executor_deregister(text, text) IS
'Ends an executor lease permanently and releases all of its shards. Returns false if there is no such running lease or space. Raises ZF012 inside a transaction block.';

CREATE FUNCTION fence.shard_release(space text, executor text, shards jsonb)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release';
COMMENT ON FUNCTION fence.shard_release(text, text, jsonb) IS
'Releases the listed shards (such as [0, 1]) that the executor owns, and returns their number. Each moves to the executor that it was recalled for, or else to another one with the fewest shards. Errors are those of executor_renew.';

CREATE FUNCTION fence.shard_rebalance(space text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_rebalance';
COMMENT ON FUNCTION fence.shard_rebalance(text) IS
'Spreads the shards evenly over the live executors with the fewest moves, and returns the number that are moving. A shard with a live owner is recalled first, and moves when it is released, when the lease expires, or revoke_ms after its owner was told. It also evicts the paused transactions of former owners. Raises ZF012 for an unknown space or inside a transaction block.';

CREATE FUNCTION fence.shard_depose(space text, shard integer)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_shard_depose';
COMMENT ON FUNCTION fence.shard_depose(text, integer) IS
'Recalls a shard from its owner, and returns whether it had one. The shard moves when it is released or revoke_ms after this call, to the other executor with the fewest shards. If there is none, the owner gets it again at a new epoch. Raises ZF010 if the space has no such shard, and ZF012 for an unknown space or inside a transaction block.';

-- It is VOLATILE so that pgpool-II sends it to the primary, whose clock the leases run on.
CREATE FUNCTION fence.shard_revision(space text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_shard_revision';
COMMENT ON FUNCTION fence.shard_revision(text) IS
'Returns the revision of a shard space as executor_renew reports it, or NULL if a change is due, such as the end of an expired lease. An executor should renew if the result differs from that of its last renewal. It writes nothing. Raises ZF012 for an unknown space.';

CREATE FUNCTION fence_internal.assignments()
RETURNS TABLE(space text, shard integer, epoch bigint, executor text, writer text, address text, remaining_ms bigint, ownerless_ms bigint,
  revoke_ms bigint, next text, mark bigint, claimant_mark bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assignments';
COMMENT ON FUNCTION fence_internal.assignments() IS
'Returns the shards of all spaces that the caller may read; mark and claimant_mark are NULL';
CREATE FUNCTION fence_internal.executors()
RETURNS TABLE(space text, executor text, writer text, address text, remaining_ms bigint, shards bigint, revoking bigint, replacements bigint)
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_executors';
COMMENT ON FUNCTION fence_internal.executors() IS 'Returns the executor leases of all spaces that the caller may read';

CREATE FOREIGN TABLE fence_internal.assigned_shards(
  space text, shard integer, epoch bigint, executor text, writer text, address text,
  remaining_ms bigint, ownerless_ms bigint, revoke_ms bigint, next text
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.assigned_shards IS 'Rows of shard_assignments that the caller may read';
CREATE VIEW fence.shard_assignments AS
SELECT * FROM fence_internal.assigned_shards;
COMMENT ON VIEW fence.shard_assignments IS
'Owner and epoch of each shard, with executors and writers as fingerprints; epoch is NULL if the shard never had an owner. remaining_ms is the time left on the owner''s lease (NULL if it was stored under another boot), ownerless_ms and revoke_ms are the times since the shard lost its owner or its owner was told of its recall, and next is the executor that will receive it.';

CREATE FOREIGN TABLE fence_internal.live_executors(
  space text, executor text, writer text, address text, remaining_ms bigint, shards bigint, revoking bigint, replacements bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.live_executors IS 'Rows of executors that the caller may read';
CREATE VIEW fence.executors AS
SELECT * FROM fence_internal.live_executors;
COMMENT ON VIEW fence.executors IS
'Executor leases, with the numbers of owned shards, recalled shards and recent replacements at the address. remaining_ms is 0 for an expired lease that has not been cleaned up, and NULL if the lease was stored under another boot.';
