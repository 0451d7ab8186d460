-- After a restore, a copy or a failover: what an administrator says about the state.

CREATE FUNCTION fence.fence_adopt()
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_adopt';
COMMENT ON FUNCTION fence.fence_adopt() IS
'Lets a restored, copied or upgraded database, or a subscriber, accept writes instead of raising ZF007, and returns the lineage generation. Every key must then be claimed at a higher epoch, and Fence triggers that the restore weakened are set back to ENABLE ALWAYS. Call it outside a transaction block, and only after writes to the original database have stopped or if the two may diverge.';

CREATE FUNCTION fence.fence_declare_restore()
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_declare_restore';
COMMENT ON FUNCTION fence.fence_declare_restore() IS
'Does what fence_adopt does, also in a database that Fence takes for the original, such as a restored snapshot of a volume. All earlier owners then get ZF007. Returns the new lineage generation. Call it outside a transaction block, before clients connect.';

CREATE FUNCTION fence.fence_lineage_accept()
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_lineage_accept';
COMMENT ON FUNCTION fence.fence_lineage_accept() IS
'Makes the claims from before the last promotion or move of the data directory valid again, ends fence.failover_wait, and returns the lineage generation. Call it outside a transaction block, and only after a planned switchover that lost no commits. After a failover or point-in-time recovery it could revive superseded owners.';
