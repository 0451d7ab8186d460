-- Logged and dumped, so that a standby and a restored database have the same policy.
CREATE TABLE fence_internal.policy(
  policy text COLLATE "C" NOT NULL PRIMARY KEY
);
COMMENT ON TABLE fence_internal.policy IS 'One row under policy quorum, and none under policy local';
SELECT pg_catalog.pg_extension_config_dump('fence_internal.policy', ''); -- layer: dumped
