-- What administrators do: the owner of Fence, superusers, and whom they grant EXECUTE.

CREATE FUNCTION fence.fence_namespace_set(namespace text, mode text, identical_repeat boolean DEFAULT false, shard_space text DEFAULT '')
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_namespace_set';
COMMENT ON FUNCTION fence.fence_namespace_set(text, text, boolean, text) IS
'Sets whether writes to a namespace need an epoch (mode required, the default), must have none (unfenced) or may have one (optional); with identical_repeat, the same payload at the same idx counts as a retry under any epoch. With a shard_space, a key can be claimed only by its shard''s owner, at the shard''s epoch; NULL unbinds the namespace, and the default keeps its shard space. For administrators, outside a transaction block; open transactions that wrote under another mode fail at commit with ZF012.';

CREATE FUNCTION fence.fence_purge(namespace text, older_than_ms bigint)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_purge';
COMMENT ON FUNCTION fence.fence_purge(text, bigint) IS
'Removes up to 1000 keys that were deleted at least older_than_ms ago and are not in use, and returns their number; call it until it returns 0. Their highest floor becomes the namespace''s floor, above which every new key must be claimed. It must run outside a transaction block, and if any session is waiting for a record lock in this scope, all record lock waits end with ZF016.';

CREATE FUNCTION fence.fence_sweep(namespace text, older_than_ms bigint, after text, jobs boolean DEFAULT false)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_sweep';
COMMENT ON FUNCTION fence.fence_sweep(text, bigint, text, boolean) IS
'Examines the 250 keys that follow after (NULL at first), removes those that hold no data and have been free for older_than_ms, and raises the namespace''s floor to their epochs. With jobs, it also removes the keys of jobs that have no interval. Returns {"removed", "next"}; commit, and pass next as after until it is null.';

CREATE FUNCTION fence.fence_reset(namespace text, key text, epoch bigint)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_reset';
COMMENT ON FUNCTION fence.fence_reset(text, text, bigint) IS
'Lowers the epoch of a key that was claimed too high by mistake, logs the change and returns the old epoch. The key loses its owner and keeps its log, and the next claim must be above epoch. Raises ZF003 if the key was never claimed, ZF010 if epoch is not lower, ZF012 inside a transaction block, and 55P03 while an open transaction has asserted the key.';

CREATE FUNCTION fence_internal.may_read(namespace text)
RETURNS boolean STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_may_read';
COMMENT ON FUNCTION fence_internal.may_read(text) IS 'Returns whether the caller may read the namespace';

CREATE FOREIGN TABLE fence_internal.namespaces(
  namespace text COLLATE "C", mode text, identical_repeat boolean, shard_space text COLLATE "C", floor bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.namespaces IS 'Rows of fence_namespaces that the caller may read';
CREATE VIEW fence.fence_namespaces AS
SELECT namespace, mode, identical_repeat, shard_space, nullif(floor, -1) AS floor FROM fence_internal.namespaces;
COMMENT ON VIEW fence.fence_namespaces IS 'Namespaces that were configured or purged. floor is the highest epoch of any purged key.';
