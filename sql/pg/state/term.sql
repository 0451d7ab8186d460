-- One row (core/state/term.h), which the library overwrites in place. It is not dumped.
CREATE TABLE fence_internal.term(
  id bigint NOT NULL PRIMARY KEY,
  generation bigint NOT NULL,
  timeline bigint NOT NULL,
  server bigint NOT NULL,
  copies bigint NOT NULL,
  began_us bigint NOT NULL,
  cause bigint NOT NULL,
  accepted bigint NOT NULL
);
COMMENT ON TABLE fence_internal.term IS 'Server that last used this data, and since when';
COMMENT ON COLUMN fence_internal.term.server IS
'Birth time of the server''s control file in nanoseconds, or 0 if the file system does not keep it reliably';
COMMENT ON COLUMN fence_internal.term.copies IS
'Number of times that the server changed and the timeline did not. Claims record timeline + copies * 2^20';
COMMENT ON COLUMN fence_internal.term.began_us IS 'Unix time of the first use by this server, in microseconds';
COMMENT ON COLUMN fence_internal.term.cause IS
'0 for an installation or update, 1 for a promotion, 2 for a copy of the files, 3 for an adoption, 4 for a promotion under policy quorum';
COMMENT ON COLUMN fence_internal.term.accepted IS '1 after fence_lineage_accept, else 0';
CREATE FUNCTION fence_internal.server() RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_server';
INSERT INTO fence_internal.term
SELECT 1, pg_catalog.max(generation),
  pg_catalog.concat('x', pg_catalog.substr(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_insert_lsn()), 1, 8))::bit(32)::bigint,
  fence_internal.server(), 0, EXTRACT(epoch FROM pg_catalog.clock_timestamp()) OPERATOR(pg_catalog.*) 1000000, 0, 0
FROM fence_internal.lineage;
DROP FUNCTION fence_internal.server();
