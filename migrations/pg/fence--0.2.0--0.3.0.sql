\echo Use "ALTER EXTENSION fence UPDATE TO '0.3.0'" to load this file. \quit

-- Each object here is a copy of the one in sql/pg/, where it is explained.

ALTER FUNCTION fence.fence_key("any") PARALLEL SAFE;
ALTER FUNCTION fence.fence_fingerprint(text) PARALLEL SAFE;
ALTER FUNCTION fence.fence_fingerprint(uuid) PARALLEL SAFE;
ALTER FUNCTION fence.fence_version() PARALLEL SAFE;

COMMENT ON COLUMN fence_internal.life.control IS 'Birth time of the server''s control file, which differs in a copy';
