CREATE TABLE fence_internal.protected_setting(
  relation regclass NOT NULL PRIMARY KEY,
  protected_as text NOT NULL,
  columns text[],
  inserts text NOT NULL,
  mode text NOT NULL,
  warned_at timestamptz
) WITH (fillfactor = 50);
COMMENT ON TABLE fence_internal.protected_setting IS
'Settings of fence_protect_columns and fence_protect_mode. A protected table without a row has the defaults';
COMMENT ON COLUMN fence_internal.protected_setting.protected_as IS
'The row counts only if this equals the same column in table protected';
SELECT pg_catalog.pg_extension_config_dump('fence_internal.protected_setting', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)'); -- layer: dumped
