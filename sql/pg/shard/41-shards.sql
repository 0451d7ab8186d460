-- Shards and leases: who owns what. Times come and go as milliseconds, and are counted by
-- CLOCK_BOOTTIME of the machine: the wall clock has no part in them.

CREATE FUNCTION fence.shard_space_create(space text, shards bigint, lease_ms bigint DEFAULT 60000, revoke_ms bigint DEFAULT 5000)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_space_create';
COMMENT ON FUNCTION fence.shard_space_create(text, bigint, bigint, bigint) IS
'Makes a space of shards 0..shards-1 (1 to 16384, fixed for good); its name follows the rule of namespaces. lease_ms: for how long a lease is granted (100 to 86400000). revoke_ms: how long a live owner has to give a shard back that it is asked for (0 to 3600000). Repeated with the same number of shards it sets both times anew; a lease that is out keeps its deadline, and a longer one holds from the next renewal on. A transaction of its own, flushed, under the lock of the space. ZF010, ZF012 another number of shards, ZF007. For administrators';

CREATE FUNCTION fence.shard_of(space text, key text)
RETURNS integer STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_shard_of';
COMMENT ON FUNCTION fence.shard_of(text, text) IS
'The shard that a key belongs to: the hash of the key alone, modulo the number of shards. Takes no lock. ZF010, ZF012 no such space';

CREATE FUNCTION fence.executor_register(space text, executor text, writer text, address text, previous jsonb DEFAULT '[]')
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_register';
COMMENT ON FUNCTION fence.executor_register(text, text, text, text, jsonb) IS
'Grants a lease. executor: a UUID of this lease, drawn anew for each; writer: of this process; both are capabilities, of which only hashes are stored. address: where it is to be found, 1 to 255 bytes; whoever was registered there before is replaced, and its shards move. previous: [{"shard", "epoch"}] that it held before, which it gets first where nobody owns them. The same executor again, by the same writer and address, refreshes its lease. Returns {"executor", "remaining_ms", "incarnation", "revision", "shards": [{"shard", "epoch"}], "revoke": [those of them that are asked back]}, 64-bit numbers as decimal strings. A transaction of its own, flushed where a shard moves, under the lock of the space: it ends a session that holds that up and waits for its client for fence.evict_after, and holds up no renewal. ZF010; ZF012 no such space, the lease of another writer or at another address, or the third replacement of one address within a lease; ZF021 the lease of this UUID has ended; ZF011 1000 executors';

CREATE FUNCTION fence.executor_renew(space text, executor text, claimed jsonb DEFAULT '[]', fenced jsonb DEFAULT '[]')
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew';
COMMENT ON FUNCTION fence.executor_renew(text, text, jsonb, jsonb) IS
'Renews a lease from now on, and returns what executor_register does: what it owns now. claimed: [{"shard", "epoch"}] that it believes to hold; fenced: [{"shard", "epoch", "other_writer"}] that it met in refusals. Both count for its own shards only, and raise epochs; what is out of range in them is left out. A transaction of its own under the lock of this executor alone; that of the space is waited for only where a report says something new or the epochs do not count here any more (ZF007), and else only tried, where something is due in the space. ZF010, ZF012 no such space, ZF021 the lease is unknown, has lapsed (at the moment of its deadline it has) or ended: register again';

CREATE FUNCTION fence.executor_deregister(space text, executor text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_deregister';
COMMENT ON FUNCTION fence.executor_deregister(text, text) IS
'Ends a lease for good and gives up all its shards. Returns whether it held one: false where the executor, or the space, is not known, or the lease has lapsed or ended, so that it fails no shutdown. A transaction of its own, under the lock of the space. ZF010, ZF012 in an open transaction';

CREATE FUNCTION fence.shard_release(space text, executor text, shards jsonb)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release';
COMMENT ON FUNCTION fence.shard_release(text, text, jsonb) IS
'Gives up shards, once their work is drained: each goes to whom it is meant for, else to another executor with the fewest. shards: [0, 1], of which those that are not its own are left alone. Returns how many it gave up. A transaction of its own, flushed, under the lock of the space. ZF010, ZF012 no such space, ZF021 as executor_renew';

CREATE FUNCTION fence.shard_rebalance(space text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_rebalance';
COMMENT ON FUNCTION fence.shard_rebalance(text) IS
'Spreads the shards over live executors with the fewest moves. A shard with a live owner is first asked back (revoke in what it is answered), and moves when it is released, when the lease lapses, or after revoke_ms. Returns how many are on their way. A transaction of its own, flushed, under the lock of the space. ZF010, ZF012 no such space';

CREATE FUNCTION fence_internal.assignments()
RETURNS TABLE(space text, shard integer, epoch bigint, executor text, writer text, address text, remaining_ms bigint, ownerless_ms bigint,
  revoke_ms bigint, next text, mark bigint, claimant_mark bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assignments';
COMMENT ON FUNCTION fence_internal.assignments() IS
'The shards of all spaces that the caller may see, with the hashes that stand in the lock tags of who has asserted a shard and of its owner';
CREATE FUNCTION fence_internal.executors()
RETURNS TABLE(space text, executor text, writer text, address text, remaining_ms bigint, shards bigint, revoking bigint, replacements bigint)
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_executors';
COMMENT ON FUNCTION fence_internal.executors() IS 'The leases of all spaces that the caller may see';

CREATE VIEW fence.shard_assignments AS
SELECT a.space, a.shard, a.epoch, a.executor, a.writer, a.address, a.remaining_ms, a.ownerless_ms, a.revoke_ms, a.next
FROM fence_internal.assignments() AS a;
COMMENT ON VIEW fence.shard_assignments IS
'Who owns which shard, at which epoch (NULL: it never had an owner); executors and writers as fingerprints. remaining_ms: of the owner''s lease, 0 where it has lapsed, NULL where the times are of another run of a machine; ownerless_ms: for how long nobody has owned it (NULL: it is owned); revoke_ms: for how long it has been asked back (NULL: it is not), and next: for whom';

CREATE VIEW fence.executors AS
SELECT e.space, e.executor, e.writer, e.address, e.remaining_ms, e.shards, e.revoking, e.replacements
FROM fence_internal.executors() AS e;
COMMENT ON VIEW fence.executors IS
'The leases, those that have lapsed and were not yet taken notice of included (remaining_ms 0; NULL where the times are of another run of a machine): how many shards each owns, how many of these are asked back, and how often within a lease the executor at the address was replaced';
