CREATE FUNCTION fence.fence_policy_set(policy text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_policy_set';
COMMENT ON FUNCTION fence.fence_policy_set(text) IS
'Sets when a change of ownership is acknowledged: once it is durable on this server (local, the default), or once the synchronous standbys have it too, whatever synchronous_commit is (quorum). Under quorum it raises ZF012 if no synchronous standby is configured, and a cancelled wait ends the session with 08007. For administrators, outside a transaction block.';
