-- Keys of several columns.

CREATE FUNCTION fence.fence_key(VARIADIC columns "any")
RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_key';
COMMENT ON FUNCTION fence.fence_key("any") IS
E'Joins values into one key with /, escaping / and \\ with a backslash, so that different lists give different keys. It accepts smallint, integer, bigint, text, varchar, uuid, boolean and domains over them. Raises ZF010 for NULL, another type, or a key that is empty or longer than 1024 bytes.';
