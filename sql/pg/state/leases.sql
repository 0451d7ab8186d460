-- Leases on keys (core/lease/lease.h). Logged, so that a promoted standby waits them out. A row is
-- valid while the key's record names its epoch and writer; the next owner updates it in place.
CREATE TABLE fence_internal.lease(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  epoch bigint NOT NULL,
  writer bytea NOT NULL,
  run bigint NOT NULL,
  deadline_ms bigint NOT NULL,
  length_ms bigint NOT NULL,
  PRIMARY KEY (namespace, key)
) WITH (fillfactor = 70);
COMMENT ON TABLE fence_internal.lease IS 'Latest lease of each key';
COMMENT ON COLUMN fence_internal.lease.run IS
'Value of life_began when the lease was stored. deadline_ms is valid only while that value is unchanged';
COMMENT ON COLUMN fence_internal.lease.deadline_ms IS 'Expiry time, in milliseconds of CLOCK_BOOTTIME';
COMMENT ON COLUMN fence_internal.lease.length_ms IS
'Duration for which the lease restarts after a crash, reboot, promotion or restore';
SELECT pg_catalog.pg_extension_config_dump('fence_internal.lease', ''); -- layer: dumped

-- Apart from the lease, whose row a renewer may hold. Citus does not distribute it, so a key whose
-- shard moves loses its label.
CREATE TABLE fence_internal.handover(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  epoch bigint NOT NULL,
  at timestamptz NOT NULL,
  released boolean NOT NULL,
  label text,
  PRIMARY KEY (namespace, key)
) WITH (fillfactor = 70);
COMMENT ON TABLE fence_internal.handover IS
'Latest acquire, campaign, release or depose of each key. A row is valid while the ownership record has its epoch';
SELECT pg_catalog.pg_extension_config_dump('fence_internal.handover', ''); -- layer: dumped

-- The primary key is the order of the line. It does not make the writer unique, so that no insert
-- waits for another session. Unlogged, so that a place needs no flush.
CREATE UNLOGGED TABLE fence_internal.campaign(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  since timestamptz NOT NULL,
  writer bytea NOT NULL,
  seen timestamptz NOT NULL,
  label text,
  PRIMARY KEY (namespace, key, since, writer)
) WITH (fillfactor = 50, vacuum_truncate = false);
COMMENT ON TABLE fence_internal.campaign IS 'Places of the campaigns that wait for a key';
COMMENT ON COLUMN fence_internal.campaign.seen IS 'Time at which a poll last wrote the place';

CREATE UNLOGGED SEQUENCE fence_internal.shards_arrived CACHE 1;
COMMENT ON SEQUENCE fence_internal.shards_arrived IS
'Time at which this node first noticed its present Citus shards (lower 40 bits). Leases from other nodes restart then';
