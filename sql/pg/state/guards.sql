-- Nobody writes to Fence's tables but its functions, which go past triggers. ALWAYS:
-- session_replication_role must not switch them off.
CREATE FUNCTION fence_internal.guard() RETURNS trigger
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_guard';
COMMENT ON FUNCTION fence_internal.guard() IS
'Trigger function that refuses direct writes with ZF005. The table''s owner may insert missing rows, as a restore does';
CREATE FUNCTION fence_internal.guard_access() RETURNS trigger
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_guard_access';
COMMENT ON FUNCTION fence_internal.guard_access() IS
'Trigger function that lets the table''s owner insert and delete rows and refuses other writes with ZF005. It also invalidates the privileges that sessions have cached';
