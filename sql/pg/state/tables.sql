-- Fence's tables. The C++ code reads and writes their rows by column number
-- (in the files *_store.cc, and access.cc): keep the order. All are logged: none
-- of them may be forgotten in a crash.

-- The ownership record of each key. Written by claims, deletes and the commits of trims, in place
-- as far as the page has room.
CREATE TABLE fence_internal.record(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  hash bigint NOT NULL,
  epoch bigint NOT NULL,
  writer bytea NOT NULL,
  deleted_at timestamptz,
  tail_at_claim bigint NOT NULL,
  trimmed bigint NOT NULL,
  born bigint NOT NULL,
  timeline integer NOT NULL,
  lineage bigint NOT NULL,
  reset_last bigint NOT NULL DEFAULT -1,
  published bytea,
  PRIMARY KEY (namespace, key)
) WITH (fillfactor = 70);
CREATE INDEX record_hash ON fence_internal.record(hash);
CREATE INDEX record_deleted ON fence_internal.record(namespace, deleted_at);
COMMENT ON TABLE fence_internal.record IS 'Ownership record of each key';
COMMENT ON COLUMN fence_internal.record.hash IS 'Hash of namespace and key, used in lock tags';
COMMENT ON COLUMN fence_internal.record.epoch IS 'Epoch of the owner. For a key without an owner, its floor, or -1 if it has none';
COMMENT ON COLUMN fence_internal.record.writer IS
'Hash of the owner''s writer, or of the writer that deleted the key. All zeros if there is no owner';
COMMENT ON COLUMN fence_internal.record.deleted_at IS 'Time at which the key was deleted, or NULL if it is not deleted';
COMMENT ON COLUMN fence_internal.record.tail_at_claim IS
'Highest idx stored by any writer other than the current owner, or -1 if none';
COMMENT ON COLUMN fence_internal.record.trimmed IS 'Highest trimmed idx, or -1 if the log has not been trimmed';
COMMENT ON COLUMN fence_internal.record.born IS
'First epoch of the key''s current generation. A new generation starts after each deletion';
COMMENT ON COLUMN fence_internal.record.reset_last IS
'Highest idx when fence_reset lowered the epoch, or -1 if it never did. Entries up to this idx may have any epoch';
COMMENT ON COLUMN fence_internal.record.published IS
'For a key deleted by fenced_publish, a checksum of that call, used to recognize a retry';
COMMENT ON COLUMN fence_internal.record.timeline IS 'Server timeline on which the epoch was claimed';
COMMENT ON COLUMN fence_internal.record.lineage IS 'Lineage generation in which the epoch was claimed';

-- The entries. The epoch is part of the key: what a frozen owner has not committed
-- conflicts with nothing that its successor stores. Wide columns last, payloads not
-- compressed (most are already, and then they would be compressed twice).
CREATE TABLE fence_internal.entry(
  idx bigint NOT NULL,
  epoch bigint NOT NULL,
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  payload bytea NOT NULL,
  PRIMARY KEY (namespace, key, idx, epoch)
);
ALTER TABLE fence_internal.entry ALTER COLUMN payload SET STORAGE EXTERNAL;
COMMENT ON TABLE fence_internal.entry IS 'Log entries';
COMMENT ON COLUMN fence_internal.entry.epoch IS 'Epoch under which the entry was stored, or -1 for an unfenced write';

-- Up to which idx the owner of an epoch has trimmed. A row of its own for each epoch:
-- no owner ever waits for a row that another one has touched.
CREATE TABLE fence_internal.trim_mark(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  epoch bigint NOT NULL,
  trimmed bigint NOT NULL,
  PRIMARY KEY (namespace, key, epoch)
);
COMMENT ON TABLE fence_internal.trim_mark IS
'Highest idx trimmed under each epoch. The commit of a trim copies it to the ownership record';

-- Small named values; the one of the highest epoch counts, and value is NULL where that
-- epoch removed it while somebody else's row could not be removed yet.
CREATE TABLE fence_internal.value(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  name text COLLATE "C" NOT NULL,
  epoch bigint NOT NULL,
  value bytea,
  PRIMARY KEY (namespace, key, name, epoch)
);
COMMENT ON TABLE fence_internal.value IS 'Named values of each key';

-- Namespaces that differ from the default: mode required, nothing else.
CREATE TABLE fence_internal.namespace(
  namespace text COLLATE "C" NOT NULL PRIMARY KEY,
  mode text NOT NULL,
  identical_repeat boolean NOT NULL,
  shard_space text COLLATE "C",
  floor bigint NOT NULL
) WITH (fillfactor = 50);
COMMENT ON TABLE fence_internal.namespace IS 'Mode and floor of each namespace';
COMMENT ON COLUMN fence_internal.namespace.floor IS 'Highest epoch of any purged key, or -1 if none';

-- Which databases this state has lived in; in force are the rows of the greatest
-- generation. install is not dumped: a restored copy knows the old one from lineage, and
-- that it is another one now.
CREATE TABLE fence_internal.lineage(
  generation bigint NOT NULL,
  install uuid NOT NULL,
  system_identifier bigint NOT NULL,
  database oid NOT NULL,
  timeline integer NOT NULL,
  accepted_from integer,
  entry_partitions integer NOT NULL DEFAULT 1,
  PRIMARY KEY (generation, install, timeline)
);
COMMENT ON TABLE fence_internal.lineage IS
'Databases and timelines in which this data has been in use. fence_adopt and fence_lineage_accept add rows';
COMMENT ON COLUMN fence_internal.lineage.timeline IS 'Server timeline when the row was added';
COMMENT ON COLUMN fence_internal.lineage.accepted_from IS 'Earlier timeline whose claims remain valid on this one, or NULL if none';
COMMENT ON COLUMN fence_internal.lineage.entry_partitions IS 'Number of partitions of the entry table in that database';
CREATE TABLE fence_internal.install(
  install uuid NOT NULL PRIMARY KEY
);
COMMENT ON TABLE fence_internal.install IS
'Identity of this installation. It is never dumped, so a restored database has a different one';
WITH made AS (INSERT INTO fence_internal.install VALUES (pg_catalog.gen_random_uuid()) RETURNING install)
INSERT INTO fence_internal.lineage
SELECT 1, made.install, system.system_identifier, database.oid,
  -- Its first 8 digits are the timeline; what pg_control_checkpoint() says is of the past.
  pg_catalog.concat('x', pg_catalog.substr(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_insert_lsn()), 1, 8))::bit(32)::integer
FROM made, pg_catalog.pg_control_system() AS system, pg_catalog.pg_database AS database
WHERE database.datname OPERATOR(pg_catalog.=) pg_catalog.current_database();

-- The tables of users that are protected; of a partitioned one its root.
CREATE TABLE fence_internal.protected(
  relation regclass NOT NULL PRIMARY KEY,
  namespace text COLLATE "C" NOT NULL,
  key_columns text[] NOT NULL,
  key text COLLATE "C",
  authority text NOT NULL,
  subscriber text NOT NULL,
  protected_as text NOT NULL,
  key_attributes smallint[] NOT NULL,
  install uuid NOT NULL
);
COMMENT ON TABLE fence_internal.protected IS 'Tables protected by fence_protect';
COMMENT ON COLUMN fence_internal.protected.key_columns IS
'Columns that form the key of a row. Empty if the table has a constant key';
COMMENT ON COLUMN fence_internal.protected.key IS 'Constant key for all rows, or NULL if key_columns is used';
COMMENT ON COLUMN fence_internal.protected.protected_as IS 'Schema-qualified name of the table when it was protected';
COMMENT ON COLUMN fence_internal.protected.key_attributes IS 'Attribute numbers of key_columns when the table was protected';
COMMENT ON COLUMN fence_internal.protected.install IS
'Installation in which the table was protected or last adopted. In any other installation, a restore may still load its rows';

-- Spaces of shards. Times are milliseconds of CLOCK_BOOTTIME of the machine, and boot says of
-- which run of it. Each row is written under the lock of its space.
CREATE TABLE fence_internal.shard_space(
  space text COLLATE "C" NOT NULL PRIMARY KEY,
  shards bigint NOT NULL,
  lease_ms bigint NOT NULL,
  revoke_ms bigint NOT NULL,
  incarnation bigint NOT NULL,
  revision bigint NOT NULL,
  due_ms bigint NOT NULL,
  boot bytea NOT NULL,
  timeline integer NOT NULL,
  lineage bigint NOT NULL
) WITH (fillfactor = 50);
COMMENT ON TABLE fence_internal.shard_space IS 'Shard spaces created by shard_space_create';
COMMENT ON COLUMN fence_internal.shard_space.shards IS 'Number of shards, which cannot be changed';
COMMENT ON COLUMN fence_internal.shard_space.lease_ms IS 'Duration of an executor lease, in milliseconds';
COMMENT ON COLUMN fence_internal.shard_space.revoke_ms IS 'Time that an owner has to release a recalled shard, in milliseconds';
COMMENT ON COLUMN fence_internal.shard_space.incarnation IS 'Incremented whenever all owned shards get new epochs';
COMMENT ON COLUMN fence_internal.shard_space.revision IS 'Incremented whenever a shard changes';
COMMENT ON COLUMN fence_internal.shard_space.due_ms IS
'Earliest time at which a renewal must check for expired leases and overdue recalls';
COMMENT ON COLUMN fence_internal.shard_space.boot IS 'Boot ID of the machine whose clock the stored times refer to';
COMMENT ON COLUMN fence_internal.shard_space.timeline IS 'Server timeline on which the epochs were assigned';
COMMENT ON COLUMN fence_internal.shard_space.lineage IS 'Lineage generation in which the epochs were assigned';

-- One row a shard, from the beginning. Who owns it and with which writer stand in it, so that a
-- claim is judged by one row.
CREATE TABLE fence_internal.shard(
  space text COLLATE "C" NOT NULL,
  shard bigint NOT NULL,
  epoch bigint NOT NULL,
  seen bigint NOT NULL,
  owner bytea NOT NULL,
  writer bytea NOT NULL,
  next bytea NOT NULL,
  since_ms bigint NOT NULL,
  PRIMARY KEY (space, shard)
) WITH (fillfactor = 70);
CREATE INDEX shard_owner ON fence_internal.shard(space, owner);
COMMENT ON TABLE fence_internal.shard IS 'Owner and epoch of each shard';
COMMENT ON COLUMN fence_internal.shard.epoch IS 'Most recently assigned epoch, or -1 if none';
COMMENT ON COLUMN fence_internal.shard.seen IS
'Highest epoch that was assigned, recorded, claimed or reported from a refusal. New epochs are above it';
COMMENT ON COLUMN fence_internal.shard.owner IS 'Hash of the owning executor. All zeros if there is no owner';
COMMENT ON COLUMN fence_internal.shard.writer IS 'Hash of the owning executor''s writer. All zeros if there is no owner';
COMMENT ON COLUMN fence_internal.shard.next IS
'Hash of the executor that will receive this recalled shard. All zeros if it is not recalled';
COMMENT ON COLUMN fence_internal.shard.since_ms IS 'Time at which the shard lost its owner, or its owner was told of a recall. In the future until then';

-- A renewal writes its own row and no other, so that renewals do not wait for each other.
CREATE TABLE fence_internal.executor(
  space text COLLATE "C" NOT NULL,
  executor bytea NOT NULL,
  writer bytea NOT NULL,
  address text COLLATE "C" NOT NULL,
  tenure text COLLATE "C" NOT NULL,
  deadline_ms bigint NOT NULL,
  replacements bigint NOT NULL,
  replaced_ms bigint NOT NULL,
  PRIMARY KEY (space, executor)
) WITH (fillfactor = 50);
COMMENT ON TABLE fence_internal.executor IS 'Executor leases, including recently ended ones';
COMMENT ON COLUMN fence_internal.executor.executor IS 'Hash of the executor UUID';
COMMENT ON COLUMN fence_internal.executor.tenure IS
'State of the lease: live, lapsed (expired, owns no shards, may register again), ended (deregistered permanently), replaced (permanently, by another process at its address)';
COMMENT ON COLUMN fence_internal.executor.deadline_ms IS
'Expiry time of the lease. For an ended lease, the time after which the row may be removed';
COMMENT ON COLUMN fence_internal.executor.replacements IS 'Number of consecutive replacements of the executor at this address';
COMMENT ON COLUMN fence_internal.executor.replaced_ms IS 'Time of the first of these replacements';

-- Who may do what beside superusers and the owner; namespace NULL: all of them.
CREATE TABLE fence_internal.access(
  role regrole NOT NULL,
  namespace text COLLATE "C",
  may_write boolean NOT NULL,
  -- Only for replication tools. An updated database may lack it: see admin/primary-keys.sql.
  id uuid NOT NULL DEFAULT pg_catalog.gen_random_uuid() PRIMARY KEY,
  UNIQUE (role, namespace, may_write)
);
CREATE INDEX access_namespace ON fence_internal.access(namespace);
COMMENT ON TABLE fence_internal.access IS 'Grants made by fence_grant_writer and fence_grant_reader';

-- Without this a dump would reset every epoch silently.
SELECT pg_catalog.pg_extension_config_dump('fence_internal.record', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.entry', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.trim_mark', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.value', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.namespace', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.lineage', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.protected', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)'); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.shard_space', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.shard', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.executor', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.access', 'WHERE role OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_roles)'); -- layer: dumped
