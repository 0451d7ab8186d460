CREATE FUNCTION fence_internal.begin_access(role name, namespace text)
RETURNS regrole LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_begin_access';
COMMENT ON FUNCTION fence_internal.begin_access(name, text) IS
'Validates the arguments and returns the role. It serializes grants and revokes until the transaction ends';
