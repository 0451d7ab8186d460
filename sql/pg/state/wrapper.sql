-- The foreign tables behind the views are served by pg_ext/view/.

CREATE FUNCTION fence_internal.record_table()
RETURNS fdw_handler LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_record_table';
COMMENT ON FUNCTION fence_internal.record_table() IS 'Handler of the foreign data wrapper fence_records';
CREATE FOREIGN DATA WRAPPER fence_records HANDLER fence_internal.record_table NO VALIDATOR;
COMMENT ON FOREIGN DATA WRAPPER fence_records IS 'Reads Fence''s own tables for its views';
CREATE SERVER fence_records FOREIGN DATA WRAPPER fence_records;
COMMENT ON SERVER fence_records IS 'The local database. Used only by Fence''s views';
