\echo Use "CREATE EXTENSION fence" to load this file. \quit
DO $$
BEGIN
  IF pg_catalog.to_regclass('fence_internal.assertion') IS NOT NULL THEN
    RAISE EXCEPTION 'configuration: cannot create the extension because this database has the SQL edition of Fence'
      USING ERRCODE = 'ZF012', HINT = 'run fence-from-sql-edition.sql from the server''s extension directory, which replaces the SQL edition and keeps its data';
  ELSIF pg_catalog.to_regnamespace('fence') IS NOT NULL OR pg_catalog.to_regnamespace('fence_internal') IS NOT NULL THEN
    RAISE duplicate_schema USING MESSAGE = 'cannot create the extension because schema fence or fence_internal already exists',
      HINT = 'if a tool created them empty, as Rails'' schema.rb does, run DROP SCHEMA IF EXISTS fence, fence_internal and try again; otherwise rename them';
  END IF;
END
$$;

-- Made here and not before: an attacker who owned a schema could plant functions in
-- it, or drop all of it.
CREATE SCHEMA fence;
COMMENT ON SCHEMA fence IS 'Public functions and views of Fence';
CREATE SCHEMA fence_internal;
COMMENT ON SCHEMA fence_internal IS 'Internal tables and functions of Fence, not for direct use';

DO $$
BEGIN
  IF pg_catalog.getdatabaseencoding() <> 'UTF8' THEN
    RAISE EXCEPTION 'configuration: Fence requires encoding UTF8, but this database has encoding %',
      pg_catalog.getdatabaseencoding()
      USING ERRCODE = 'ZF012', HINT = 'create a database with CREATE DATABASE ... ENCODING ''UTF8'' TEMPLATE template0';
  END IF;
END
$$;
-- Names in a message must not forge a line of the server's log. core/base/escape.h does the same.
-- The SQL edition includes this file, and the mark is for it.

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.escaped(message text) RETURNS text IMMUTABLE STRICT LANGUAGE sql
RETURN (SELECT coalesce(string_agg(
      CASE
          WHEN c.letter ~
              E'[\\u0001-\\u001f\\u007f-\\u009f\\u061c\\u200e\\u200f\\u2028-\\u202e\\u2066-\\u2069]'
            THEN E'\\u' || lpad(to_hex(ascii(c.letter)), 4, '0')
          ELSE c.letter END,
        ''
      ORDER BY c.place),
    '')
  FROM string_to_table(message COLLATE "C", NULL) WITH ORDINALITY AS c(letter, place));
COMMENT ON FUNCTION fence_internal.escaped(text) IS
'Returns a text for a message, with control characters and marks of direction written as JSON'
' escapes';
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
-- Where fence.entry_partitions asks for it, the entries stand in so many tables, by the hash of
-- their key. The library goes by what the table is, not by the setting (key_table.cc).
LOAD 'MODULE_PATHNAME';
DO $$
DECLARE
  parts integer := pg_catalog.current_setting('fence.entry_partitions');
  part pg_catalog.text;
BEGIN
  IF parts = 1 THEN
    RETURN;
  END IF;
  UPDATE fence_internal.lineage SET entry_partitions = parts;
  ALTER TABLE fence_internal.entry RENAME TO entry_0;
  ALTER INDEX fence_internal.entry_pkey RENAME TO entry_0_pkey;
  CREATE TABLE fence_internal.entry(LIKE fence_internal.entry_0 INCLUDING ALL) PARTITION BY HASH (key);
  COMMENT ON TABLE fence_internal.entry IS 'Log entries';
  FOR i IN 0 .. parts - 1 LOOP
    part := pg_catalog.format('fence_internal.entry_%s', i);
    IF i > 0 THEN
      EXECUTE pg_catalog.format('CREATE TABLE %s(LIKE fence_internal.entry INCLUDING ALL)', part);
      PERFORM pg_catalog.pg_extension_config_dump(part::regclass, ''); -- layer: dumped
    END IF;
    EXECUTE pg_catalog.format('ALTER TABLE fence_internal.entry ATTACH PARTITION %s FOR VALUES WITH (MODULUS %s, REMAINDER %s)', part, parts, i);
    EXECUTE pg_catalog.format('COMMENT ON TABLE %s IS %L', part, 'Partition of the log entries');
  END LOOP;
END
$$;
-- Record locks: who arbitrates, and what a home knows of its keys. Times are milliseconds of
-- CLOCK_BOOTTIME of the machine.

-- Of the database, no row or one; none: epoch 1 of the homes ["local"], and this home is local.
CREATE TABLE fence_internal.home(
  name text COLLATE "C" NOT NULL PRIMARY KEY,
  epoch bigint NOT NULL,
  active boolean NOT NULL,
  homes bytea NOT NULL,
  participants bytea,
  ring integer NOT NULL,
  protocol integer NOT NULL,
  ended_waits bigint NOT NULL
);
COMMENT ON TABLE fence_internal.home IS 'Name of this database as a home of record locks, and its membership';
COMMENT ON COLUMN fence_internal.home.epoch IS 'Latest membership epoch that this database has received';
COMMENT ON COLUMN fence_internal.home.active IS 'False while the membership is staged. No record locks are granted then';
COMMENT ON COLUMN fence_internal.home.homes IS 'Names of the homes in byte order, each prefixed with a one-byte length';
COMMENT ON COLUMN fence_internal.home.participants IS 'Nodes that may hold delegations, encoded like homes. NULL allows any node';
COMMENT ON COLUMN fence_internal.home.ring IS 'Version of the hash that maps keys to homes';
COMMENT ON COLUMN fence_internal.home.protocol IS 'Version of the lock protocol';
COMMENT ON COLUMN fence_internal.home.ended_waits IS 'Number of times that fence_purge has cancelled all waits for delegations';

-- No row or one. Raised at the beginning of each life of this home, before its first grant.
CREATE TABLE fence_internal.incarnation(
  incarnation bigint NOT NULL PRIMARY KEY
);
COMMENT ON TABLE fence_internal.incarnation IS 'Highest home incarnation under which this database has granted tokens';

-- The six that follow come and go together: a crash, a failover and a base backup empty them. So a
-- grant writes no WAL but its commit record, and nobody waits for a flush.
CREATE UNLOGGED TABLE fence_internal.life(
  incarnation bigint NOT NULL PRIMARY KEY,
  began_ms bigint NOT NULL,
  clean boolean NOT NULL,
  forgotten bigint NOT NULL,
  system_identifier bigint NOT NULL,
  database oid NOT NULL,
  timeline integer NOT NULL,
  boot bytea NOT NULL,
  control text COLLATE "C" NOT NULL
);
COMMENT ON TABLE fence_internal.life IS
'Current incarnation of this home. Its grants are valid only while this row matches the running server';
COMMENT ON COLUMN fence_internal.life.clean IS
'True if a key without a delegation row is known to have had no unreleased delegation';
COMMENT ON COLUMN fence_internal.life.forgotten IS 'Upper bound on the counters of all deleted delegations';
COMMENT ON COLUMN fence_internal.life.control IS 'Birth time of the server''s control file, which differs in a copy';

CREATE UNLOGGED TABLE fence_internal.delegation(
  scope text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  hash bigint NOT NULL,
  holder bytea NOT NULL,
  epoch bigint NOT NULL,
  incarnation bigint NOT NULL,
  first bigint NOT NULL,
  counter bigint NOT NULL,
  deadline_ms bigint NOT NULL,
  recalled_ms bigint NOT NULL,
  released boolean NOT NULL,
  recovery boolean NOT NULL,
  acquired bigint NOT NULL,
  flush_to bigint NOT NULL,
  request text COLLATE "C",
  PRIMARY KEY (scope, key)
) WITH (fillfactor = 50);
-- Without deduplication, because a scan can mark a merged entry as dead only if all its rows are.
CREATE INDEX delegation_holder ON fence_internal.delegation(holder, recalled_ms) WITH (deduplicate_items = off);
COMMENT ON TABLE fence_internal.delegation IS 'Latest delegation of each key, even if it has ended';
COMMENT ON COLUMN fence_internal.delegation.hash IS 'Hash of scope and key, used in lock tags';
COMMENT ON COLUMN fence_internal.delegation.holder IS 'Hash of the holder UUID';
COMMENT ON COLUMN fence_internal.delegation.first IS 'Counter of the delegation''s first token';
COMMENT ON COLUMN fence_internal.delegation.counter IS 'Counter of the delegation''s latest token';
COMMENT ON COLUMN fence_internal.delegation.recalled_ms IS
'Time of the recall, or 0 if the delegation was not recalled. -1 hides a released one from searches by holder';
COMMENT ON COLUMN fence_internal.delegation.recovery IS
'Flag returned to the holder. True if the previous holder did not release the key in this incarnation';
COMMENT ON COLUMN fence_internal.delegation.acquired IS
'Full ID of the granting transaction. A snapshot that does not see it is too old to write under this delegation';
COMMENT ON COLUMN fence_internal.delegation.flush_to IS
'WAL position up to which the holder may have committed without a flush, or 0. The next grant flushes the WAL up to here';
COMMENT ON COLUMN fence_internal.delegation.request IS 'request_id of the grant';

CREATE UNLOGGED TABLE fence_internal.request(
  mark bytea NOT NULL,
  epoch bigint NOT NULL,
  incarnation bigint NOT NULL,
  counter bigint NOT NULL,
  deadline_ms bigint NOT NULL,
  recovery boolean NOT NULL,
  flushed boolean NOT NULL,
  PRIMARY KEY (mark, incarnation, counter)
);
COMMENT ON TABLE fence_internal.request IS 'Results of grants that had a request_id, kept until their leases end';
COMMENT ON COLUMN fence_internal.request.mark IS 'Hash of scope, key, holder and request_id';
COMMENT ON COLUMN fence_internal.request.flushed IS
'True if the grant waited for the disk and for standbys, in which case a duplicate waits too';

-- Outside transactions: what they have given or noted stays also where a grant is refused.
CREATE UNLOGGED SEQUENCE fence_internal.delegation_counter CACHE 1;
COMMENT ON SEQUENCE fence_internal.delegation_counter IS 'Source of the counter in delegation tokens';
CREATE UNLOGGED SEQUENCE fence_internal.delegations_ended CACHE 1;
COMMENT ON SEQUENCE fence_internal.delegations_ended IS
'Number of tokens that stood for no current delegation at the last count. At most delegation_counter minus this are held';
CREATE UNLOGGED SEQUENCE fence_internal.life_began CACHE 1;
COMMENT ON SEQUENCE fence_internal.life_began IS
'Time of the first grant request in this incarnation (lower 40 bits), and the session that recorded it';

CREATE TABLE fence_internal.external_scope(
  scope text COLLATE "C" NOT NULL PRIMARY KEY,
  longest_ms bigint NOT NULL,
  incarnation bigint NOT NULL
);
COMMENT ON TABLE fence_internal.external_scope IS 'Scopes whose delegations guard effects outside this database';
COMMENT ON COLUMN fence_internal.external_scope.longest_ms IS
'Longest lease granted in this scope. A new incarnation waits this long before it grants';
COMMENT ON COLUMN fence_internal.external_scope.incarnation IS
'Incarnation that recorded longest_ms and therefore does not have to wait';

CREATE TABLE fence_internal.token_floor(
  scope text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  epoch bigint NOT NULL,
  incarnation bigint NOT NULL,
  counter bigint NOT NULL,
  holder bytea NOT NULL,
  acquired bigint NOT NULL,
  PRIMARY KEY (scope, key)
);
COMMENT ON TABLE fence_internal.token_floor IS 'Highest token accepted in this database for each key whose home is another database';
COMMENT ON COLUMN fence_internal.token_floor.holder IS
'Hash of the holder, then the lineage generation and term of the acceptance in 4 bytes each (not in rows of 0.1.0)';
COMMENT ON COLUMN fence_internal.token_floor.acquired IS 'Full ID of the transaction that accepted the token';

SELECT pg_catalog.pg_extension_config_dump('fence_internal.home', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.incarnation', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.external_scope', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.token_floor', ''); -- layer: dumped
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
-- The ended ownerships of each key (core/lease/history.h).
CREATE TABLE fence_internal.history(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  seq bigint NOT NULL,
  at timestamptz NOT NULL,
  cause text NOT NULL,
  epoch bigint NOT NULL,
  label text,
  since timestamptz,
  held_ms bigint,
  lease_ms bigint,
  silent_ms bigint,
  next_epoch bigint,
  next_label text,
  role text,
  evicted bigint NOT NULL,
  PRIMARY KEY (namespace, key, seq)
);
COMMENT ON TABLE fence_internal.history IS 'Stored rows of fence_history';
COMMENT ON COLUMN fence_internal.history.seq IS
'Row 0 is a release that waits for the next owner. It counts while the key''s handover has the'
' same epoch and an empty label';
SELECT pg_catalog.pg_extension_config_dump('fence_internal.history', ''); -- layer: dumped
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
-- Logged and dumped, so that a standby and a restored database have the same policy.
CREATE TABLE fence_internal.policy(
  policy text COLLATE "C" NOT NULL PRIMARY KEY
);
COMMENT ON TABLE fence_internal.policy IS 'One row under policy quorum, and none under policy local';
SELECT pg_catalog.pg_extension_config_dump('fence_internal.policy', ''); -- layer: dumped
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
-- The foreign tables behind the views are served by pg_ext/view/.

CREATE FUNCTION fence_internal.record_table()
RETURNS fdw_handler LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_record_table';
COMMENT ON FUNCTION fence_internal.record_table() IS 'Handler of the foreign data wrapper fence_records';
CREATE FOREIGN DATA WRAPPER fence_records HANDLER fence_internal.record_table NO VALIDATOR;
COMMENT ON FOREIGN DATA WRAPPER fence_records IS 'Reads Fence''s own tables for its views';
CREATE SERVER fence_records FOREIGN DATA WRAPPER fence_records;
COMMENT ON SERVER fence_records IS 'The local database. Used only by Fence''s views';
-- Claims and appends. Arguments that cannot be are ZF010; refusals carry a JSON detail.

CREATE FUNCTION fence.oplog_metadata_upsert(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_claim';
COMMENT ON FUNCTION fence.oplog_metadata_upsert(text, text, bigint, text) IS
'Claims a key at an epoch (0 to 2^63-1) above the stored one, for a writer (a secret UUID), and returns the highest idx ever stored in its log, or NULL; the owner may repeat its claim. The claim waits for commits in progress, locks the key until its own commit, is always flushed, and also asserts the key inside a transaction block. Raises ZF001 for a lower epoch, ZF002 if another writer has this epoch, and ZF012 for a takeover in a block above READ COMMITTED.';

CREATE FUNCTION fence.try_oplog_metadata_upsert(namespace text, key text, epoch bigint, writer text)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_try_claim';
COMMENT ON FUNCTION fence.try_oplog_metadata_upsert(text, text, bigint, text) IS
'Claims a key like oplog_metadata_upsert and returns {"owned": true, "last"}. Instead of raising ZF001 or ZF002, it returns "owned": false with the members of the error detail.';

CREATE FUNCTION fence.oplog_metadata_upsert_many(namespace text, claims jsonb, writer text)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_claim_many';
COMMENT ON FUNCTION fence.oplog_metadata_upsert_many(text, jsonb, text) IS
'Claims several keys with one flush, all or none. It takes [{"key", "epoch"}] and returns [{"key", "last"}] in the same order. Locks and errors are those of oplog_metadata_upsert.';

CREATE FUNCTION fence.fenced_append(namespace text, key text, epoch bigint, writer text, idx bigint, payload bytea)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append';
COMMENT ON FUNCTION fence.fenced_append(text, text, bigint, text, bigint, bytea) IS
'Stores one log entry at idx (0 to 2^63-1) and returns idx; a retry with the same idx, payload and epoch succeeds, but its commit raises ZF013 if the transaction has also written rows of your tables. The epoch and writer must own the key, both at the call and at commit, whatever the snapshot. Raises ZF001 for a stale epoch, ZF002 for another writer, ZF003 if the key has no owner, ZF004 for an epoch that was not claimed, and ZF013 if the idx is taken.';

-- The database's encoding is UTF8, and a text is stored like a bytea, so one C function serves both.
CREATE FUNCTION fence.fenced_append_text(namespace text, key text, epoch bigint, writer text, idx bigint, payload text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append';
COMMENT ON FUNCTION fence.fenced_append_text(text, text, bigint, text, bigint, text) IS
'Appends like fenced_append, storing the UTF-8 bytes of a text. Use it for strings, because fenced_append reads their backslashes as bytea escapes.';

CREATE FUNCTION fence.fenced_append_many(namespace text, key text, epoch bigint, writer text, idxs bigint[], payloads bytea[], expected_last bigint DEFAULT NULL)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append_many';
COMMENT ON FUNCTION fence.fenced_append_many(text, text, bigint, text, bigint[], bytea[], bigint) IS
'Stores a batch of log entries, all or none, and returns the number of new ones. Raises ZF013 unless the log ends at expected_last (-1 for an empty log, NULL to skip the check). Other errors are those of fenced_append.';

CREATE FUNCTION fence.oplog_read(namespace text, key text, from_idx bigint DEFAULT 0, to_idx bigint DEFAULT NULL, max bigint DEFAULT NULL)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_read';
COMMENT ON FUNCTION fence.oplog_read(text, text, bigint, bigint, bigint) IS
'Returns up to max entries (all if NULL) from from_idx through to_idx (no upper bound if NULL), in ascending order. It reads the caller''s snapshot and does not lock or assert the key.';

CREATE FUNCTION fence.fence_check(namespace text, key text, epoch bigint, writer text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_check';
COMMENT ON FUNCTION fence.fence_check(text, text, bigint, text) IS
'Returns true if the epoch and writer own the key in the latest committed state, and otherwise raises the ownership errors of fenced_append. It does not assert the key or mark the transaction rollback-only. Call it before an action outside the database.';

CREATE FUNCTION fence.fence_fingerprint(writer text)
RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_fingerprint';
COMMENT ON FUNCTION fence.fence_fingerprint(text) IS 'Returns the 8 hex digits that identify a writer in views and errors.';

CREATE FUNCTION fence.fence_version()
RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_version';
COMMENT ON FUNCTION fence.fence_version() IS 'Returns the version of the loaded library.';

CREATE FUNCTION fence.fence_capabilities()
RETURNS jsonb STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_capabilities';
COMMENT ON FUNCTION fence.fence_capabilities() IS
'Returns a JSON object with the engine, its version, the version and storage format of Fence, and whether this database accepts fenced writes.';

-- The bulk form: INSERT INTO fence.fenced_append ... VALUES, COPY, INSERT ... SELECT. A
-- foreign table, and not a view with a trigger: session_replication_role would switch the
-- trigger off, and pg_upgrade cannot make an ALWAYS trigger of a view.
CREATE FUNCTION fence_internal.append_table()
RETURNS fdw_handler LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append_table';
COMMENT ON FUNCTION fence_internal.append_table() IS 'Foreign data wrapper handler for fence.fenced_append';
CREATE FOREIGN DATA WRAPPER fence_appends HANDLER fence_internal.append_table NO VALIDATOR;
COMMENT ON FOREIGN DATA WRAPPER fence_appends IS 'Turns inserted rows into appends. Used only by fence.fenced_append';
CREATE SERVER fence_appends FOREIGN DATA WRAPPER fence_appends;
COMMENT ON SERVER fence_appends IS 'The local database. Used only by fence.fenced_append';
CREATE FOREIGN TABLE fence.fenced_append(
  namespace text,
  key text,
  epoch bigint,
  writer text,
  idx bigint,
  payload bytea
) SERVER fence_appends;
COMMENT ON FOREIGN TABLE fence.fenced_append IS
'Appends each inserted row as the function fenced_append does, all rows of a statement or none. The table always appears empty.';
-- Shards and leases: who owns what. Times come and go as milliseconds, and are counted by
-- CLOCK_BOOTTIME of the machine: the wall clock has no part in them.

CREATE FUNCTION fence.shard_space_create(space text, shards bigint, lease_ms bigint DEFAULT 60000, revoke_ms bigint DEFAULT 5000)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_space_create';
COMMENT ON FUNCTION fence.shard_space_create(text, bigint, bigint, bigint) IS
'Creates a shard space with a fixed number of shards (1 to 16384), executor leases of lease_ms (100 to 86400000), and revoke_ms (0 to 3600000) for releasing a recalled shard. Calling it again updates both times without shortening a running lease, and raises ZF012 if the number of shards differs. For administrators, outside a transaction block.';

CREATE FUNCTION fence.shard_of(space text, key text)
RETURNS integer STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_shard_of';
COMMENT ON FUNCTION fence.shard_of(text, text) IS
'Returns the shard of a key, which is the hash of the key modulo the number of shards. Raises ZF012 if the space does not exist.';

CREATE FUNCTION fence.fence_shard(key text, shards integer)
RETURNS integer IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_shard';
COMMENT ON FUNCTION fence.fence_shard(text, integer) IS
'Returns the shard of a key, from 0 to shards - 1, as the clients compute it for a fleet.'
' Raises ZF010 for NULL, an invalid key, or shards below 1.';

CREATE FUNCTION fence.executor_register(space text, executor text, writer text, address text, previous jsonb DEFAULT '[]')
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_register';
COMMENT ON FUNCTION fence.executor_register(text, text, text, text, jsonb) IS
'Starts or extends the lease of an executor (a new secret UUID for each lease), replaces any other executor at the address, and returns {"executor", "remaining_ms", "incarnation", "revision", "shards", "revoke"}. The caller gets the shards in previous ([{"shard", "epoch"}]) first if they have no owner. Raises ZF021 if this lease has ended, ZF011 at 1000 executors, and ZF012 inside a transaction block, for an unknown space, if the executor has another writer or address, or for a third replacement at one address within a lease period.';

CREATE FUNCTION fence.executor_renew(space text, executor text, claimed jsonb DEFAULT '[]', fenced jsonb DEFAULT '[]')
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew';
COMMENT ON FUNCTION fence.executor_renew(text, text, jsonb, jsonb) IS
'Renews an executor lease and returns the same object as executor_register. Pass the shards that you hold in claimed ([{"shard", "epoch"}]) and any refusals in fenced ([{"shard", "epoch", "other_writer"}]), which can raise the epochs of your own shards. Raises ZF021 if the lease is unknown, expired or ended, and ZF012 for an unknown space or inside a transaction block.';

CREATE FUNCTION fence.executor_deregister(space text, executor text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_deregister';
COMMENT ON FUNCTION fence.executor_deregister(text, text) IS
'Ends an executor lease permanently and releases all of its shards. Returns false if there is no such running lease or space. Raises ZF012 inside a transaction block.';

CREATE FUNCTION fence.shard_release(space text, executor text, shards jsonb)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release';
COMMENT ON FUNCTION fence.shard_release(text, text, jsonb) IS
'Releases the listed shards (such as [0, 1]) that the executor owns, and returns their number. Each moves to the executor that it was recalled for, or else to another one with the fewest shards. Errors are those of executor_renew.';

CREATE FUNCTION fence.shard_rebalance(space text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_rebalance';
COMMENT ON FUNCTION fence.shard_rebalance(text) IS
'Spreads the shards evenly over the live executors with the fewest moves, and returns the number that are moving. A shard with a live owner is recalled first, and moves when it is released, when the lease expires, or revoke_ms after its owner was told. It also evicts the paused transactions of former owners. Raises ZF012 for an unknown space or inside a transaction block.';

CREATE FUNCTION fence_internal.assignments()
RETURNS TABLE(space text, shard integer, epoch bigint, executor text, writer text, address text, remaining_ms bigint, ownerless_ms bigint,
  revoke_ms bigint, next text, mark bigint, claimant_mark bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assignments';
COMMENT ON FUNCTION fence_internal.assignments() IS
'Returns the shards of all spaces that the caller may read; mark and claimant_mark are NULL';
CREATE FUNCTION fence_internal.executors()
RETURNS TABLE(space text, executor text, writer text, address text, remaining_ms bigint, shards bigint, revoking bigint, replacements bigint)
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_executors';
COMMENT ON FUNCTION fence_internal.executors() IS 'Returns the executor leases of all spaces that the caller may read';

CREATE FOREIGN TABLE fence_internal.assigned_shards(
  space text, shard integer, epoch bigint, executor text, writer text, address text,
  remaining_ms bigint, ownerless_ms bigint, revoke_ms bigint, next text
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.assigned_shards IS 'Rows of shard_assignments that the caller may read';
CREATE VIEW fence.shard_assignments AS
SELECT * FROM fence_internal.assigned_shards;
COMMENT ON VIEW fence.shard_assignments IS
'Owner and epoch of each shard, with executors and writers as fingerprints; epoch is NULL if the shard never had an owner. remaining_ms is the time left on the owner''s lease (NULL if it was stored under another boot), ownerless_ms and revoke_ms are the times since the shard lost its owner or its owner was told of its recall, and next is the executor that will receive it.';

CREATE FOREIGN TABLE fence_internal.live_executors(
  space text, executor text, writer text, address text, remaining_ms bigint, shards bigint, revoking bigint, replacements bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.live_executors IS 'Rows of executors that the caller may read';
CREATE VIEW fence.executors AS
SELECT * FROM fence_internal.live_executors;
COMMENT ON VIEW fence.executors IS
'Executor leases, with the numbers of owned shards, recalled shards and recent replacements at the address. remaining_ms is 0 for an expired lease that has not been cleaned up, and NULL if the lease was stored under another boot.';
-- Trims, values, deletes, publishing; lists of keys. All but oplog_keys judge by what is
-- committed, whatever the snapshot, and wait for no other owner.

CREATE FUNCTION fence.fenced_drop_prefix(namespace text, key text, epoch bigint, writer text, through_idx bigint)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_drop_prefix';
COMMENT ON FUNCTION fence.fenced_drop_prefix(text, text, bigint, text, bigint) IS
'Trims the log through through_idx (0 to 2^63-1) and returns the number of entries removed. The key keeps its last idx, and writing a trimmed idx again raises ZF013. It waits for other trims by the same owner and raises the ownership errors of fenced_append.';

CREATE FUNCTION fence.fenced_delete(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_delete';
COMMENT ON FUNCTION fence.fenced_delete(text, text, bigint, text) IS
'Deletes a key with its entries and values, and returns the number of entries removed (0 if this owner has already deleted it). The epoch remains as the key''s floor, so the next claim must be higher. It locks and flushes as a claim does, and raises the ownership errors of fenced_append.';

CREATE FUNCTION fence.fenced_put(namespace text, key text, epoch bigint, writer text, name text, value bytea)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_put';
COMMENT ON FUNCTION fence.fenced_put(text, text, bigint, text, text, bytea) IS
'Stores a small value of the key under a name of 1 to 255 bytes, overwriting any earlier one. Returns false if this epoch has already stored the same value. It waits for other value changes by the same owner and raises the ownership errors of fenced_append.';

CREATE FUNCTION fence.fenced_put_text(namespace text, key text, epoch bigint, writer text, name text, value text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_put';
COMMENT ON FUNCTION fence.fenced_put_text(text, text, bigint, text, text, text) IS
'Stores a value like fenced_put, using the UTF-8 bytes of a text.';

CREATE FUNCTION fence.fenced_remove(namespace text, key text, epoch bigint, writer text, name text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_remove';
COMMENT ON FUNCTION fence.fenced_remove(text, text, bigint, text, text) IS
'Removes a named value and returns whether it existed. Raises the ownership errors of fenced_append.';

CREATE FUNCTION fence.fenced_publish(namespace text, key text, epoch bigint, writer text, staged_namespace text, staged_key text, expected_last bigint)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_publish';
COMMENT ON FUNCTION fence.fenced_publish(text, text, bigint, text, text, text, bigint) IS
'Moves the entries of a staged key to a key that has never had an entry, deletes the staged key, and returns true (also for a retry); it returns false if the target already has a log. The caller must own the target, and the staged key too if that has an owner. Raises ZF013 unless the staged log is exactly idx 1 to expected_last, ZF012 inside a transaction block, and the ownership errors of fenced_append.';

CREATE FUNCTION fence.oplog_keys(namespace text, prefix text DEFAULT '', after text DEFAULT NULL, max bigint DEFAULT NULL)
RETURNS TABLE(key text) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_keys';
COMMENT ON FUNCTION fence.oplog_keys(text, text, text, bigint) IS
'Returns up to max undeleted keys of the namespace (all if NULL) that start with prefix, in byte order, from the caller''s snapshot. To get the next page, pass the last key as after.';
-- Record locks by delegation: a holder has a key for a time, and what it protects is written under
-- its token only. Times come and go as milliseconds of CLOCK_BOOTTIME of the machine.

CREATE FUNCTION fence.delegation_grant(scope text, key text, holder text, lease_ms bigint, wait_ms bigint, request_id text DEFAULT NULL, node text DEFAULT NULL, membership_epoch bigint DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_grant';
COMMENT ON FUNCTION fence.delegation_grant(text, text, text, bigint, bigint, text, text, bigint) IS
'Grants the holder (a secret UUID) an exclusive lock on a key for lease_ms (100 to 300000) and returns {"token", "remaining_ms", "recovery", "home"}; a retry with the same request_id returns the same result. It waits up to wait_ms (0 to 30000) in order of arrival, and the previous holder loses the key after fence.recall_grace. Raises ZF016 if the key is still held, ZF011 at a limit, ZF012 inside a transaction block, ZF014 if the key has another home, ZF015 or ZF018 if membership_epoch or node does not match the membership, and ZF017 during a quarantine.';

CREATE FUNCTION fence.delegation_renew(scope text, key text, holder text, token text, lease_ms bigint)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_delegation';
COMMENT ON FUNCTION fence.delegation_renew(text, text, text, text, bigint) IS
'Extends a delegation to lease_ms from now and returns the same object as delegation_grant, with a newer token. Earlier tokens of this delegation remain valid. Raises ZF008 if the delegation is lost, ZF016 if it was recalled or has a waiter, and ZF012 inside a transaction block.';

CREATE FUNCTION fence.delegation_renew_all(holder text, lease_ms bigint)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_all';
COMMENT ON FUNCTION fence.delegation_renew_all(text, bigint) IS
'Renews all delegations of a holder and returns [{"scope", "key", "token", "remaining_ms"}]. It omits those that are lost, were recalled or have a waiter. Raises ZF012 inside a transaction block.';

CREATE FUNCTION fence.delegation_release(scope text, key text, holder text, token text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_delegation';
COMMENT ON FUNCTION fence.delegation_release(text, text, text, text) IS
'Releases a delegation when the transaction commits, and wakes its waiters. The transaction''s own writes remain valid, and a rollback cancels the release. Returns false and does nothing unless token is the latest token of the holder''s current delegation.';

CREATE FUNCTION fence.delegation_release_all(holder text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_all';
COMMENT ON FUNCTION fence.delegation_release_all(text) IS
'Releases all delegations of a holder when the transaction commits, and returns their number.';

CREATE FUNCTION fence.delegation_recall(scope text, key text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_recall';
COMMENT ON FUNCTION fence.delegation_recall(text, text) IS
'Asks the holder to release a key within fence.recall_grace, through delegation_pending and NOTIFY fence_recall, and returns whether the key is held. It waits up to fence.commit_wait for commits under the token, then raises 55P03. Raises ZF012 inside a transaction block, ZF014 if the key has another home, and ZF015 without an active membership.';

CREATE FUNCTION fence.delegation_assert(scope text, key text, holder text, token text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assert_delegation';
COMMENT ON FUNCTION fence.delegation_assert(text, text, text, text) IS
'Lets the rest of the transaction write the key''s rows in tables protected by delegation or any, provided that the holder has the key now and at commit. Call it before reading those rows, because it waits for transactions of earlier holders and terminates those that stay idle for fence.evict_after. Raises ZF008 and marks the transaction rollback-only if the delegation is lost, ZF012 outside a transaction block, and 40001 if the snapshot is older than the delegation.';

CREATE FUNCTION fence.delegation_accept(scope text, key text, holder text, token text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_accept';
COMMENT ON FUNCTION fence.delegation_accept(text, text, text, text) IS
'Registers a token that another home granted, so that delegation_assert accepts it in this database and refuses older ones. It waits for commits under the previous token, and returns false if this token was already accepted. Raises ZF008 if a newer token was accepted or the membership differs, and ZF012 inside a transaction block or if this database is the key''s home.';

CREATE FUNCTION fence.delegation_pending(holder text)
RETURNS TABLE(scope text, key text, token text) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_pending';
COMMENT ON FUNCTION fence.delegation_pending(text) IS
'Returns the holder''s delegations that were recalled or have a waiter. Release them within fence.recall_grace.';

CREATE FUNCTION fence.delegation_scope_set(scope text, effects text DEFAULT 'database')
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_scope_set';
COMMENT ON FUNCTION fence.delegation_scope_set(text, text) IS
'Declares whether the locks of a scope guard only this database (''database'') or also effects outside it (''external''). After a crash or failover, grants in an external scope raise ZF017 until its longest lease and fence.lease_skew have passed. For administrators, outside a transaction block.';

CREATE FUNCTION fence.membership_drain_status()
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_drain_status';
COMMENT ON FUNCTION fence.membership_drain_status() IS
'Reports whether this home can be removed, as {"complete", "waiting_for", "outstanding", "remaining_ms", "holders"}. waiting_for is "leaving" while the home still grants locks, "delegations" while some are held, "quarantine" while those of an earlier incarnation may be in use externally, and otherwise null. For administrators.';

CREATE FUNCTION fence_internal.delegations()
RETURNS TABLE(scope text, key text, holder text, token text, remaining_ms bigint, recalled boolean, recovery boolean, held boolean,
  hash bigint, holder_hash bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_delegations';
COMMENT ON FUNCTION fence_internal.delegations() IS 'Raises ZF012. It exists because dumps grant it.';

CREATE FUNCTION fence_internal.home_state()
RETURNS TABLE(epoch bigint, active boolean, sound boolean, counter bigint, highest bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_state';
COMMENT ON FUNCTION fence_internal.home_state() IS
'Returns the state of the membership, whether this version supports it, the token counter, and the highest counter granted (NULL on a standby)';

CREATE FOREIGN TABLE fence_internal.held_delegations(
  scope text, key text, holder text, token text, remaining_ms bigint, recalled boolean, recovery boolean
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.held_delegations IS 'Rows of delegations that the caller may read';
CREATE VIEW fence.delegations AS
SELECT * FROM fence_internal.held_delegations;
COMMENT ON VIEW fence.delegations IS
'Current delegations, with the holder''s fingerprint, the latest token and the time left. recovery is true if the previous holder did not release the key. The view is empty on a standby, because delegations are not replicated.';

CREATE FUNCTION fence_internal.lock_names(hashes bigint[], of_delegations boolean)
RETURNS TABLE(hash bigint, namespace text, key text, space text, shard integer, owner_hash bigint)
STRICT ROWS 10 LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_lock_names';
COMMENT ON FUNCTION fence_internal.lock_names(bigint[], boolean) IS
'Returns the key, shard or record lock that each lock tag hash stands for, if the caller may read it, and the hash of its owner';

-- 20449 to 20454: the tags of key_lock.h.
CREATE VIEW fence_internal.advisory_lock AS
SELECT l.pid, l.objsubid AS tag, l.mode, l.classid::bigint << 32 | l.objid::bigint AS hash FROM pg_catalog.pg_locks AS l
WHERE l.locktype = 'advisory' AND l.objsubid BETWEEN 20449 AND 20454 AND l.granted
  AND l.database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database());
COMMENT ON VIEW fence_internal.advisory_lock IS 'Locks that sessions of this database hold on keys, shards and record locks';

-- 20454: tag_waiter.
CREATE VIEW fence.delegation_waiters AS
WITH l AS (SELECT * FROM fence_internal.advisory_lock WHERE tag = 20454)
SELECT n.namespace AS scope, n.key, l.pid, a.usename AS role, a.application_name,
  (pg_catalog.date_part('epoch', pg_catalog.clock_timestamp() - a.query_start) * 1000)::bigint AS waited_ms
FROM l JOIN fence_internal.lock_names(ARRAY(SELECT hash FROM l), true) AS n ON n.hash = l.hash
LEFT JOIN pg_catalog.pg_stat_activity AS a ON a.pid = l.pid;
COMMENT ON VIEW fence.delegation_waiters IS 'Sessions that are waiting for a record lock, and how long each has waited.';
-- Keys of several columns.

CREATE FUNCTION fence.fence_key(VARIADIC columns "any")
RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_key';
COMMENT ON FUNCTION fence.fence_key("any") IS
E'Joins values into one key with /, escaping / and \\ with a backslash, so that different lists give different keys. It accepts smallint, integer, bigint, text, varchar, uuid, boolean and domains over them. Raises ZF010 for NULL, another type, or a key that is empty or longer than 1024 bytes.';
-- Leases on keys: the database chooses the owner, its epoch and its writer.

CREATE FUNCTION fence.fence_acquire(namespace text, key text, lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_acquire';
COMMENT ON FUNCTION fence.fence_acquire(text, text, bigint, bigint) IS
'Takes a key for lease_ms (0, or 100 to 86400000), waiting up to wait_ms (0 to 86400000) for another owner''s lease to end, and returns {"epoch", "writer", "last", "remaining_ms"}. Inside a transaction block it also asserts the key and locks it, so commit promptly. Raises ZF016 if the key is still leased, and ZF012 if the namespace is unfenced or bound to a shard space, or for a takeover in a block above READ COMMITTED.';

CREATE FUNCTION fence.try_fence_acquire(namespace text, key text, lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_try_acquire';
COMMENT ON FUNCTION fence.try_fence_acquire(text, text, bigint, bigint) IS
'Takes a key like fence_acquire and adds "owned": true to the result. Instead of raising ZF016, it returns "owned": false with the members of the error detail.';

CREATE FUNCTION fence.fence_lock(namespace text, key text, lease_ms bigint DEFAULT 30000,
  wait_ms bigint DEFAULT 60000)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_lock';
COMMENT ON FUNCTION fence.fence_lock(text, text, bigint, bigint) IS
'Takes and asserts a key until the transaction ends, waiting up to wait_ms (0 to 86400000) for it, and returns {"epoch", "writer", "last", "remaining_ms"}. A waiter evicts the transaction only after lease_ms (100 to 86400000), and only if it is idle. Raises ZF016 if the key is still taken, and ZF012 where fence_acquire does, in a lone SELECT outside a transaction block, above READ COMMITTED, or if the transaction has asserted the key without taking it.';

-- At a C function's default cost, the planner could call it before a cheaper condition, and lock the keys of rows that the query rejects.
CREATE FUNCTION fence.try_fence_lock(namespace text, key text, lease_ms bigint DEFAULT 30000)
RETURNS boolean COST 100 LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_try_lock';
COMMENT ON FUNCTION fence.try_fence_lock(text, text, bigint) IS
'Takes and asserts a key like fence_lock and returns true, or returns false at once if another transaction has the key, a lease runs, a caller waits for it, or the key has changed hands since the calling statement''s snapshot. It evicts a holder that is past its lease_ms (100 to 86400000) and idle. If this transaction has already taken the key, it returns true and changes nothing. Raises the errors of fence_lock, except ZF016.';

CREATE FUNCTION fence.fence_renew(namespace text, key text, epoch bigint, writer text, lease_ms bigint DEFAULT 30000)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_lease';
COMMENT ON FUNCTION fence.fence_renew(text, text, bigint, text, bigint) IS
'Extends the owner''s lease to at least lease_ms (0, or 100 to 86400000) from the commit, and returns {"remaining_ms"}. Raises one of ZF001 to ZF004 if the epoch and writer do not own the key.';

CREATE FUNCTION fence.fence_renew_many(owners jsonb, lease_ms bigint DEFAULT 30000)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_many';
COMMENT ON FUNCTION fence.fence_renew_many(jsonb, bigint) IS
'Extends the lease of each {"namespace", "key", "epoch", "writer"} in an array of at most 100000'
  ' to at least lease_ms (0, or 100 to 86400000), without waiting or asserting, and evicts the'
  ' paused transactions of earlier owners of those keys. Returns an array of {"index", "code"} for'
  ' those that it could not renew, with ZF016 for a locked key. Raises ZF010 for a malformed'
  ' element.';

CREATE FUNCTION fence.fence_release(namespace text, key text, epoch bigint, writer text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_key';
COMMENT ON FUNCTION fence.fence_release(text, text, bigint, text) IS
'Releases the key when the transaction commits, and wakes the first waiter. Entries and values remain, and later writes under this epoch are refused. Only a release that returns true asserts the key. If the caller is not the owner, it returns false, or raises one of ZF001 to ZF004 if the transaction has written rows but asserted no key.';

CREATE FUNCTION fence.fence_depose(namespace text, key text, epoch bigint DEFAULT NULL)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_depose';
COMMENT ON FUNCTION fence.fence_depose(text, text, bigint) IS
'Ends the ownership of a key, and returns whether it had an owner. It locks the key, and lets the transaction write the key''s protected rows. If epoch is given and is not the key''s, it does nothing and returns false. Raises ZF012 where fence_acquire does.';

CREATE FOREIGN TABLE fence_internal.leases(
  namespace text COLLATE "C", key text COLLATE "C", epoch bigint, writer text, remaining_ms bigint, waiters bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.leases IS 'Rows of fence_leases that the caller may read';
CREATE VIEW fence.fence_leases AS
SELECT * FROM fence_internal.leases;
COMMENT ON VIEW fence.fence_leases IS
'Running leases, with the owner''s epoch and writer fingerprint, the time left, and the number of waiting campaigns and callers of fence_acquire.';
-- Campaigns: waiting for a key by polling, with a place in its line.

CREATE FUNCTION fence.fence_campaign(namespace text, key text, writer text, lease_ms bigint DEFAULT 30000, label text DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_campaign';
COMMENT ON FUNCTION fence.fence_campaign(text, text, text, bigint, text) IS
'Takes a key for lease_ms (100 to 86400000) if it is free and the writer is first in line, and returns {"owned": true, "epoch", "last", "remaining_ms"}. Otherwise it keeps a place in line, without waiting, and returns {"owned": false, "position", "remaining_ms", "label"}. A repeat by the owner renews its lease. Raises ZF010 for a label of more than 255 bytes, and ZF012 where fence_acquire does.';

CREATE FUNCTION fence.fence_resign(namespace text, key text, writer text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_resign';
COMMENT ON FUNCTION fence.fence_resign(text, text, text) IS
'Releases the key if the writer owns it, as fence_release does, or leaves its line. Returns false if it did neither.';

CREATE FOREIGN TABLE fence_internal.lease_owners(
  namespace text COLLATE "C", key text COLLATE "C", "position" bigint, label text, since timestamptz, epoch bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.lease_owners IS 'Owners in fence_candidates that the caller may read';
CREATE FOREIGN TABLE fence_internal.lease_waiters(
  namespace text COLLATE "C", key text COLLATE "C", "position" bigint, label text, since timestamptz, epoch bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.lease_waiters IS 'Waiters in fence_candidates that the caller may read, without their positions';
-- The condition is always true. It shows the planner that position = 0 needs no waiter.
CREATE VIEW fence.fence_candidates AS
SELECT namespace, key, "position", label, since, epoch FROM (
  SELECT *, false AS waits FROM fence_internal.lease_owners
  UNION ALL
  SELECT *, true FROM (
    SELECT namespace, key, row_number() OVER (PARTITION BY namespace, key ORDER BY since), label, since, epoch
    FROM fence_internal.lease_waiters) AS waiter) AS candidate
WHERE NOT waits OR "position" > 0;
COMMENT ON VIEW fence.fence_candidates IS
'The owner of each running lease at position 0, and the campaigns that wait for a key from position 1, each with its label and since when it has owned or waited.';
-- Who had a key, and why it changed hands.

CREATE FOREIGN TABLE fence_internal.stored_history(
  namespace text COLLATE "C", key text COLLATE "C", seq bigint, at timestamptz, cause text,
  epoch bigint, label text, since timestamptz, held_ms bigint, lease_ms bigint, silent_ms bigint,
  next_epoch bigint, next_label text, role text, evicted bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.stored_history IS
'Stored rows of fence_history that the caller may read';
CREATE FOREIGN TABLE fence_internal.expired_leases(
  namespace text COLLATE "C", key text COLLATE "C", seq bigint, at timestamptz, cause text,
  epoch bigint, label text, since timestamptz, held_ms bigint, lease_ms bigint, silent_ms bigint,
  next_epoch bigint, next_label text, role text, evicted bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.expired_leases IS
'Unstored rows of fence_history that the caller may read';
CREATE VIEW fence.fence_history AS
SELECT * FROM fence_internal.stored_history
UNION ALL
SELECT * FROM fence_internal.expired_leases;
COMMENT ON VIEW fence.fence_history IS
'The latest ended ownerships of each key, with the cause, the old owner and its successor.'
' An expired lease or a release that nobody has followed has a row without seq.';
-- Scheduled jobs: a campaign that ends once the job is done, and the mark that says so.

CREATE FUNCTION fence.fence_once(namespace text, key text, writer text, tick bigint DEFAULT NULL, min_interval_ms bigint DEFAULT NULL, lease_ms bigint DEFAULT 30000, label text DEFAULT NULL, waited_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_once';
COMMENT ON FUNCTION fence.fence_once(text, text, text, bigint, bigint, bigint, text, bigint) IS
'Polls like fence_campaign, unless the tick is done or a success began less than min_interval_ms before the first poll, which was waited_ms ago. Returns "state": "yours" with the "run" for fence_finish, or "busy", each with the members of fence_campaign; or "done" or "overtaken" with the stored "tick", after resigning the writer. Raises ZF010 without a tick or an interval, and ZF012 for a stored mark that is no integer or a stored tick that is far ahead.';

CREATE FUNCTION fence.fence_step(namespace text, key text, epoch bigint, writer text, steps text DEFAULT NULL)
RETURNS text LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_step';
COMMENT ON FUNCTION fence.fence_step(text, text, bigint, text, text) IS
'Asserts the key like fence_assert. Returns a step for fence_finish that names this transaction and savepoint, followed by those of the given steps that are open in other transactions. Raises ZF010 for malformed steps.';

CREATE FUNCTION fence.fence_finish(namespace text, key text, epoch bigint, writer text, run text, steps text DEFAULT NULL)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_finish';
COMMENT ON FUNCTION fence.fence_finish(text, text, bigint, text, text, text) IS
'Asserts the key, marks a run of fence_once as done in this transaction, and returns true. Given steps, it returns true at once if this epoch has marked the run, and false, without writing, unless each step has committed or is part of this transaction. Raises ZF010 for a malformed run or steps, and one of ZF001 to ZF004 if the epoch and writer do not own the key.';
-- What administrators do: the owner of Fence, superusers, and whom they grant EXECUTE.

CREATE FUNCTION fence.fence_namespace_set(namespace text, mode text, identical_repeat boolean DEFAULT false, shard_space text DEFAULT NULL)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_namespace_set';
COMMENT ON FUNCTION fence.fence_namespace_set(text, text, boolean, text) IS
'Sets whether writes to a namespace need an epoch (mode required, the default), must have none (unfenced) or may have one (optional); with identical_repeat, the same payload at the same idx counts as a retry under any epoch. With a shard_space, a key can be claimed only by its shard''s owner, at the shard''s epoch. For administrators, outside a transaction block; open transactions that wrote under another mode fail at commit with ZF012.';

CREATE FUNCTION fence.fence_purge(namespace text, older_than_ms bigint)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_purge';
COMMENT ON FUNCTION fence.fence_purge(text, bigint) IS
'Removes up to 1000 keys that were deleted at least older_than_ms ago and are not in use, and returns their number; call it until it returns 0. Their highest floor becomes the namespace''s floor, above which every new key must be claimed. It must run outside a transaction block, and if any session is waiting for a record lock in this scope, all record lock waits end with ZF016.';

CREATE FUNCTION fence.fence_sweep(namespace text, older_than_ms bigint, after text, jobs boolean DEFAULT false)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_sweep';
COMMENT ON FUNCTION fence.fence_sweep(text, bigint, text, boolean) IS
'Examines the 250 keys that follow after (NULL at first), removes those that hold no data and have been free for older_than_ms, and raises the namespace''s floor to their epochs. With jobs, it also removes the keys of jobs that have no interval. Returns {"removed", "next"}; commit, and pass next as after until it is null.';

CREATE FUNCTION fence.fence_reset(namespace text, key text, epoch bigint)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_reset';
COMMENT ON FUNCTION fence.fence_reset(text, text, bigint) IS
'Lowers the epoch of a key that was claimed too high by mistake, logs the change and returns the old epoch. The key loses its owner and keeps its log, and the next claim must be above epoch. Raises ZF003 if the key was never claimed, ZF010 if epoch is not lower, ZF012 inside a transaction block, and 55P03 while an open transaction has asserted the key.';

CREATE FUNCTION fence_internal.may_read(namespace text)
RETURNS boolean STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_may_read';
COMMENT ON FUNCTION fence_internal.may_read(text) IS 'Returns whether the caller may read the namespace';

CREATE FOREIGN TABLE fence_internal.namespaces(
  namespace text COLLATE "C", mode text, identical_repeat boolean, shard_space text COLLATE "C", floor bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.namespaces IS 'Rows of fence_namespaces that the caller may read';
CREATE VIEW fence.fence_namespaces AS
SELECT namespace, mode, identical_repeat, shard_space, nullif(floor, -1) AS floor FROM fence_internal.namespaces;
COMMENT ON VIEW fence.fence_namespaces IS 'Namespaces that were configured or purged. floor is the highest epoch of any purged key.';
-- Who arbitrates record locks.

CREATE FUNCTION fence.membership_install(epoch bigint, homes jsonb, participants jsonb DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_install';
COMMENT ON FUNCTION fence.membership_install(bigint, jsonb, jsonb) IS
'Stages and activates a membership in one step, for a single database or while no record locks are in use. Raises ZF015 if a higher epoch exists, or the same epoch with different names. For administrators, outside a transaction block.';

CREATE FUNCTION fence.membership_stage(epoch bigint, homes jsonb, participants jsonb DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_stage';
COMMENT ON FUNCTION fence.membership_stage(bigint, jsonb, jsonb) IS
'Stages a membership with a higher epoch (1 to 2^63-1), its homes and its participants (JSON arrays of up to 1024 names; NULL participants allows any node), and returns it. This database then grants no locks and refuses all tokens until membership_activate, and staging the same epoch again keeps only the names common to both calls. For administrators, outside a transaction block; raises ZF015 if the epoch is too low or already active with different names.';

CREATE FUNCTION fence.membership_activate(epoch bigint, digest text DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_activate';
COMMENT ON FUNCTION fence.membership_activate(bigint, text) IS
'Activates the membership staged with this epoch; call it once every old and new home has staged it. Pass another home''s digest to check that both staged the same names, or NULL to skip the check. For administrators; raises ZF015 if the epoch or digest differs.';

CREATE FUNCTION fence.membership_current()
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_current';
COMMENT ON FUNCTION fence.membership_current() IS
'Returns the membership as {"epoch", "state", "homes", "participants", "home", "digest"}. state is "active" or "staged", participants is null if any node may hold locks, and home is this database''s name. Homes with the same membership have the same digest.';

CREATE FUNCTION fence.home_set_name(name text)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_set_name';
COMMENT ON FUNCTION fence.home_set_name(text) IS
'Sets this database''s name as a home of record locks (1 to 255 bytes, unique among the homes, initially local) and returns the membership. After a change, no locks are granted until a membership with a higher epoch is installed. For administrators.';

CREATE FUNCTION fence.home_of(scope text, key text)
RETURNS text STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_of';
COMMENT ON FUNCTION fence.home_of(text, text) IS
'Returns the home that grants record locks on a key, or NULL if no membership is active or it has no homes. The home is the one with the highest hash of its name, the scope and the key.';
-- After a restore, a copy or a failover: what an administrator says about the state.

CREATE FUNCTION fence.fence_adopt()
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_adopt';
COMMENT ON FUNCTION fence.fence_adopt() IS
'Lets a restored, copied or upgraded database, or a subscriber, accept writes instead of raising ZF007, and returns the lineage generation. Every key must then be claimed at a higher epoch, and Fence triggers that the restore weakened are set back to ENABLE ALWAYS. Call it outside a transaction block, and only after writes to the original database have stopped or if the two may diverge.';

CREATE FUNCTION fence.fence_declare_restore()
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_declare_restore';
COMMENT ON FUNCTION fence.fence_declare_restore() IS
'Does what fence_adopt does, also in a database that Fence takes for the original, such as a restored snapshot of a volume. All earlier owners then get ZF007. Returns the new lineage generation. Call it outside a transaction block, before clients connect.';

CREATE FUNCTION fence.fence_lineage_accept()
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_lineage_accept';
COMMENT ON FUNCTION fence.fence_lineage_accept() IS
'Makes the claims from before the last promotion or move of the data directory valid again, ends fence.failover_wait, and returns the lineage generation. Call it outside a transaction block, and only after a planned switchover that lost no commits. After a failover or point-in-time recovery it could revive superseded owners.';
CREATE FUNCTION fence.fence_policy_set(policy text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_policy_set';
COMMENT ON FUNCTION fence.fence_policy_set(text) IS
'Sets when a change of ownership is acknowledged: once it is durable on this server (local, the default), or once the synchronous standbys have it too, whatever synchronous_commit is (quorum). Under quorum it raises ZF012 if no synchronous standby is configured, and a cancelled wait ends the session with 08007. For administrators, outside a transaction block.';
-- Tables of users: protected by triggers that no setting of a session switches off, and the
-- assertions that open them, a transaction at a time.

CREATE FUNCTION fence_internal.check_row() RETURNS trigger
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_check_row';
COMMENT ON FUNCTION fence_internal.check_row() IS
'Row trigger function of protected tables. Raises ZF005 unless the transaction has asserted the keys of the old and the new row, and ZF012 on a table that is not protected';
CREATE FUNCTION fence_internal.refuse_truncate() RETURNS trigger
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_refuse_truncate';
COMMENT ON FUNCTION fence_internal.refuse_truncate() IS 'Trigger function of protected tables that refuses TRUNCATE with ZF005';

CREATE FUNCTION fence.fence_protect(relation regclass, namespace text, key_columns jsonb DEFAULT '[]', key text DEFAULT NULL, by text DEFAULT 'epoch', subscriber text DEFAULT 'refuse')
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_protect';
COMMENT ON FUNCTION fence.fence_protect(regclass, text, jsonb, text, text, text) IS
'Protects a table and all of its partitions, so that TRUNCATE, and any write to a row whose key the transaction has not asserted, raises ZF005. A row''s key comes from key_columns (a JSON array of NOT NULL columns of the types that fence_key accepts) or is the constant key; by is epoch, shard, delegation or any, and subscriber is refuse or apply for logically replicated changes. The call is for the table''s owner, blocks its writers until commit, and raises ZF012 if the table cannot be protected. A repeated call also blocks readers, repairs the triggers and keeps the table''s settings.';

CREATE FUNCTION fence.fence_unprotect(relation regclass)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_unprotect';
COMMENT ON FUNCTION fence.fence_unprotect(regclass) IS
'Removes the protection from a table, or from a dropped table given by its OID. The call is for the table''s owner and locks the table exclusively. Raises ZF012 if the table is not protected.';

CREATE FUNCTION fence.fence_assert(namespace text, key text, epoch bigint, writer text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assert';
COMMENT ON FUNCTION fence.fence_assert(text, text, bigint, text) IS
'Lets the rest of the transaction write the key''s rows in protected tables, provided that the epoch and writer own the key now and at commit. It does not block a takeover, and ROLLBACK TO undoes it. Raises one of ZF001 to ZF004 and marks the transaction rollback-only if the caller is not the owner, and raises ZF012 outside a transaction block, DO block or procedure, or for a second epoch of the same key.';

CREATE FUNCTION fence.fence_assert_many(namespace text, keys jsonb, epoch bigint, writer text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assert_many';
COMMENT ON FUNCTION fence.fence_assert_many(text, jsonb, bigint, text) IS
'Asserts several keys like fence_assert, all or none. keys is a JSON array of strings or integers, all owned at the same epoch by the same writer.';

CREATE FUNCTION fence.fence_assert_keys(namespace text, keys text[], epoch bigint, writer text)
RETURNS void LANGUAGE sql RETURN fence.fence_assert_many(namespace, pg_catalog.to_jsonb(keys), epoch, writer);
COMMENT ON FUNCTION fence.fence_assert_keys(text, text[], bigint, text) IS
'Asserts several keys like fence_assert_many, taking an SQL array of keys.';

CREATE FUNCTION fence.fence_assert_shard(space text, shard integer, epoch bigint, writer text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assert_shard';
COMMENT ON FUNCTION fence.fence_assert_shard(text, integer, bigint, text) IS
'Lets the rest of the transaction write the rows of a shard''s keys in tables protected by shard or any, provided that the writer owns the shard at this epoch now and at commit. Raises ZF001, ZF002, ZF004 or (after a failover) ZF007 and marks the transaction rollback-only if it does not. Raises ZF010 for an unknown shard, and ZF012 for an unknown space, outside a transaction block, or for a second epoch of the same shard.';

-- A barrier: a cheap function of the caller's in WHERE would be shown the other rows first, and an
-- operator the statistics.
CREATE VIEW fence.fence_protected WITH (security_barrier) AS
SELECT p.relation, p.namespace, p.key_columns, p.key, p.authority AS by, p.subscriber
FROM fence_internal.protected AS p WHERE fence_internal.may_read(p.namespace);
COMMENT ON VIEW fence.fence_protected IS 'Protected tables, with the arguments that were given to fence_protect.';
-- How the rest of an application writes a protected table.

CREATE FUNCTION fence.fence_protect_columns(relation regclass, columns jsonb, inserts text DEFAULT 'owner')
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_protect_columns';
COMMENT ON FUNCTION fence.fence_protect_columns(regclass, jsonb, text) IS
'Lets anyone update the columns of a protected table that are not in columns (a JSON array of names, or NULL for all) or in its key. DELETE still needs an assertion, and so does INSERT unless inserts is anyone. The call is for the table''s owner and blocks its writers until commit. Raises ZF012 for an unprotected table, a partition, or an unknown or generated column.';

CREATE FUNCTION fence.fence_protect_mode(relation regclass, mode text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_protect_mode';
COMMENT ON FUNCTION fence.fence_protect_mode(regclass, text) IS
'Sets what happens to a write without an assertion: refuse raises ZF005, and warn allows it with a WARNING and sets warned_at in fence_protected_settings. The call is for the table''s owner, waits for its open writers and blocks new ones until commit. Raises ZF010 for another mode, and ZF012 for an unprotected table or a partition.';

CREATE FUNCTION fence.fence_override(relation regclass)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_override';
COMMENT ON FUNCTION fence.fence_override(regclass) IS
'Lets the rest of the transaction write and truncate a protected table without assertions. It blocks nobody, ROLLBACK TO undoes it, and it is recorded in the server log. The call is for the table''s owner. Raises ZF012 for an unprotected table or a partition, and outside a transaction block, DO block or procedure.';

CREATE VIEW fence_internal.protected_settings AS
SELECT p.relation, p.namespace, s.columns, coalesce(s.inserts, 'owner') AS inserts, coalesce(s.mode, 'refuse') AS mode, s.warned_at
FROM fence_internal.protected AS p LEFT JOIN fence_internal.protected_setting AS s USING (relation, protected_as);
COMMENT ON VIEW fence_internal.protected_settings IS 'Settings of every protected table, with the defaults filled in';

CREATE VIEW fence.fence_protected_settings WITH (security_barrier) AS
SELECT s.relation, s.columns, s.inserts, s.mode, s.warned_at
FROM fence_internal.protected_settings AS s WHERE fence_internal.may_read(s.namespace);
COMMENT ON VIEW fence.fence_protected_settings IS
'Protected tables, with the settings of fence_protect_columns and fence_protect_mode. warned_at is about when a write without an assertion last committed in mode warn.';
-- An event trigger that is always there: it gives partitions that come later their guard against
-- TRUNCATE, which the server does not clone.

CREATE FUNCTION fence_internal.attached_partition(command pg_ddl_command) RETURNS text
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_attached_partition';
COMMENT ON FUNCTION fence_internal.attached_partition(pg_ddl_command) IS
'Returns the unqualified name of the partition that the command attaches, or NULL';

-- By statements the event triggers here would be called again for each of them, one inside the
-- other.
CREATE FUNCTION fence_internal.complete_triggers(protected oid, restore boolean) RETURNS void
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_complete_triggers';
COMMENT ON FUNCTION fence_internal.complete_triggers(oid, boolean) IS
'Adds the TRUNCATE trigger to each partition of a protected table that lacks it. With restore, also sets enabled triggers back to ENABLE ALWAYS';

-- With the rights of Fence's owner: who makes a partition may not read the registry. Only at what
-- makes a partition: a restore makes the triggers of the others itself, after the tables.
CREATE FUNCTION fence_internal.guard_partitions() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  made pg_catalog.record;
BEGIN
  IF fence_internal.hides_commands() THEN
    PERFORM fence_internal.complete_triggers(t.protected, false) FROM fence_internal.locked_tables() AS t(protected);
  END IF;
  FOR made IN
    SELECT d.command, d.command_tag, p.relation AS protected
    FROM pg_event_trigger_ddl_commands() AS d, LATERAL pg_partition_ancestors(d.objid) AS up(relid)
    JOIN fence_internal.protected AS p ON p.relation = up.relid
    WHERE d.classid = 'pg_class'::regclass
  LOOP
    IF made.command_tag = 'CREATE TABLE' OR fence_internal.attached_partition(made.command) IS NOT NULL THEN
      PERFORM fence_internal.complete_triggers(made.protected, false);
    END IF;
  END LOOP;
EXCEPTION WHEN undefined_file THEN
  RAISE WARNING 'could not protect new partitions against TRUNCATE because Fence''s library is missing'
    USING HINT = 'Reinstall the library, then run fence_doctor to find the affected partitions.';
END
$$;
COMMENT ON FUNCTION fence_internal.guard_partitions() IS
'Event trigger function that adds the TRUNCATE trigger to new partitions of protected tables';
CREATE EVENT TRIGGER fence_partitions ON ddl_command_end WHEN TAG IN ('CREATE TABLE', 'ALTER TABLE', 'CREATE SCHEMA')
EXECUTE FUNCTION fence_internal.guard_partitions();
ALTER EVENT TRIGGER fence_partitions ENABLE ALWAYS;
COMMENT ON EVENT TRIGGER fence_partitions IS 'Makes new partitions of protected tables refuse TRUNCATE';
-- An event trigger that is always on. It notices a table that takes the registered name of a
-- protected one, as in a swap by two renames, so that the commit can check its protection.

CREATE INDEX protected_name ON fence_internal.protected(protected_as COLLATE "C");

CREATE FUNCTION fence_internal.note_taken_name(command pg_ddl_command, relation oid) RETURNS void
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_note_taken_name';
COMMENT ON FUNCTION fence_internal.note_taken_name(pg_ddl_command, oid) IS
'If the command gave the table its name, makes COMMIT raise ZF020 while the table has that name and is not protected';

-- The name of a dropped table is free, because a tool that resets a database replays the migrations.
-- Its OID may be another table's after a restore, so the trigger tells whether it still exists.
CREATE FUNCTION fence_internal.guard_names() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
SET quote_all_identifiers = off SET enable_seqscan = off AS $$
DECLARE
  changed pg_catalog.record;
  relation pg_catalog.oid;
BEGIN
  FOR changed IN
    SELECT d.command, d.object_type, d.objid FROM pg_event_trigger_ddl_commands() AS d
    WHERE d.object_type IN ('table', 'schema')
  LOOP
    FOR relation IN
      SELECT c.oid
      FROM (SELECT oid, relname, relnamespace FROM pg_class WHERE changed.object_type = 'table' AND oid = changed.objid
        UNION ALL
        SELECT oid, relname, relnamespace FROM pg_class
        WHERE TG_TAG = 'ALTER SCHEMA' AND relnamespace = changed.objid AND relkind IN ('r', 'p')
      ) AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
      WHERE (SELECT true FROM fence_internal.protected AS p
        -- 0.4.0 stored needless quotes under quote_all_identifiers.
        WHERE p.protected_as COLLATE "C" IN (format('%I.%I', n.nspname, c.relname),
            format('"%s"."%s"', replace(n.nspname, '"', '""'), replace(c.relname, '"', '""')))
          AND p.relation <> c.oid
          AND (SELECT true FROM pg_trigger AS g WHERE g.tgrelid = p.relation AND g.tgname = 'fence_rows')
        LIMIT 1)
    LOOP
      BEGIN
        PERFORM fence_internal.note_taken_name(changed.command, relation);
      EXCEPTION WHEN undefined_file THEN
        RAISE WARNING 'could not check that table % is protected because Fence''s library is missing', relation::regclass
          USING HINT = 'Reinstall the library, then run fence_doctor.';
      END;
    END LOOP;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_names() IS
'Event trigger function that notes the tables that take the registered name of a protected table';
-- ALTER INDEX can rename a table too.
CREATE EVENT TRIGGER fence_names ON ddl_command_end
WHEN TAG IN ('CREATE TABLE', 'CREATE TABLE AS', 'SELECT INTO', 'ALTER TABLE', 'ALTER INDEX', 'CREATE SCHEMA', 'ALTER SCHEMA')
EXECUTE FUNCTION fence_internal.guard_names();
ALTER EVENT TRIGGER fence_names ENABLE ALWAYS;
COMMENT ON EVENT TRIGGER fence_names IS 'Refuses to commit an unprotected table under the name of a protected one';
-- The SQL edition includes the files of this folder too. ../../../doctor-checks.md lists who makes
-- which check.

-- What fence_doctor can say in both editions. A finding whose kind is not in the edition's view
-- `weakness` is not reported. error: the protection does not hold; warning: a role could undo it,
-- or a likely failure would be costly; info: it may be intended. %s is the finding's detail.
CREATE VIEW fence_internal.shared_weakness(kind, severity, problem) AS
VALUES ('own_trigger_missing', 'error', 'is missing, so some writes are not checked%s'),
  ('own_trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('own_trigger_hollow', 'error', 'has been modified, so some writes are not checked%s'),
  ('own_trigger_foreign', 'error', 'was not created by Fence'),
  ('own_trigger_observer', 'info',
    'was not created by Fence and fires on Fence''s writes (keep it while pg_repack'
    ' or another tool needs it)'),
  ('own_index', 'error', 'is invalid and must be rebuilt with REINDEX'),
  ('own_rule', 'error', 'was not created by Fence'),
  ('own_unlogged', 'error', 'is unlogged, so a crash empties it'),
  ('gone', 'error',
    'is registered as protected but no longer exists (if it was restored,'
    ' protect the new table too)'),
  ('renamed', 'warning',
    'was named %s when it was protected, so a new table with that name would be unprotected'),
  ('key_dropped', 'error',
    'no longer has its key column %s, so writes are refused or use another column of that'
    ' name (choose a key and protect the table again)'),
  ('column_missing', 'error',
    'has lost the owner''s column %s, so every UPDATE needs an assertion (the repair lists'
    ' all columns; better, correct the list)'),
  ('trigger_missing', 'error',
    'is missing, so writes are not checked (review the rows written since)'),
  ('trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('trigger_hollow', 'error',
    'has been modified, so some writes are not checked (review the rows written since)'),
  ('trigger_differs', 'error',
    'has triggers that disagree with its registration, so a change of its protection is'
    ' incomplete: %s'),
  ('triggers_unseen', 'error',
    'has pg_class.relhastriggers set to false, so its triggers do not fire'),
  ('unlogged', 'error', 'is unlogged, so a crash empties it'),
  ('child', 'error',
    'inherits from protected table %s, so its unprotected rows appear in that table'),
  ('parent', 'warning',
    'inherits from %s, through which its rows can be read and its columns changed'),
  ('attached', 'warning',
    'is a partition of %s, which is not protected (protect the partitioned table after the'
    ' repair)'),
  ('foreign_partition', 'error',
    'is a partition of protected table %s, but writes on the foreign server are not checked'),
  ('rule', 'error', 'can redirect or discard writes to a protected table'),
  ('foreign_trigger', 'info',
    'is a user trigger on a protected table and can change or skip writes (changed rows'
    ' are still checked)'),
  ('detach_pending', 'warning', 'has an unfinished DETACH PARTITION CONCURRENTLY from %s'),
  ('detached', 'warning',
    'is no longer a partition of a protected table but still has the trigger that refuses'
    ' TRUNCATE'),
  ('unregistered', 'warning', 'has Fence triggers but is not registered as protected, so %s'),
  ('index_left_over', 'warning',
    'was left invalid by a concurrent rebuild, and writes may still maintain it'),
  ('other_owner', 'error', 'is owned by %s instead of Fence''s owner'),
  ('fsync', 'error',
    'is off, so an operating system crash or power failure can lose or corrupt claims and entries'),
  ('full_page_writes', 'error',
    'is off, so an operating system crash or power failure can corrupt claims and entries'),
  ('synchronous_commit', 'info',
    'is off, so a crash can lose acknowledged entries (but not claims)'),
  ('hot_standby_feedback', 'info',
    'is on, so long queries on a standby keep dead versions of frequently claimed'
    ' ownership records on the primary'),
  ('vacuum_defer_cleanup_age', 'info',
    'is set, so dead versions of frequently claimed ownership records are kept longer'),
  ('old_snapshot_threshold', 'info',
    'is set, which makes long reads fail and does not prevent bloat of ownership'
    ' records (restart the server after the repair)'),
  ('no_synchronous_standby', 'warning',
    'is empty although a standby is connected, so a failover can lose'
    ' acknowledged claims and entries (after the repair, commits wait for a standby)'),
  ('mode_warn', 'warning',
    'is in mode warn, so writes without an assertion are accepted (repair once warned_at in'
    ' fence_protected_settings stops moving)'),
  ('constant_key', 'info',
    'has one constant key for all rows, which equals the name of its column %s (the repair'
    ' takes each row''s key from that column)'),
  ('subscription', 'warning',
    'refuses replicated changes, so subscription %s stops at the first one (the repair'
    ' accepts them unchecked)'),
  ('keys_idle', 'info', 'has about %s keys that hold no data and were not taken for a week'),
  ('long_acquire', 'warning',
    'has waited in fence_acquire since %s, and VACUUM cannot remove rows that were deleted'
    ' after that'),
  ('writer_superuser', 'warning',
    'has write access to Fence and is a superuser, so it can bypass all privileges and triggers'),
  ('writer_becomes_superuser', 'warning',
    'has write access to Fence and is a member of superuser %s, so it can'
    ' bypass all privileges and triggers'),
  ('writer_leaves_database', 'warning',
    'has write access to Fence and is a member of %s, so it can change the server''s files'),
  ('writer_creates_roles', 'warning',
    'has write access to Fence and CREATEROLE, so it can make itself a member of'
    ' any non-superuser role'),
  ('writer_owns_fence', 'warning',
    'has write access to Fence and is Fence''s owner or a member of it, so it can disable Fence'),
  ('writer_owns_table', 'warning',
    'has write access to Fence and can disable the triggers of protected table %s, as'
    ' its owner or a member of the owner (after the repair,'
    ' grant it the privileges that it needs)'),
  ('writer_owns_schema', 'warning',
    'has write access to Fence and can drop the protected tables in schema %s, as'
    ' its owner or a member of the owner (after the repair,'
    ' grant it the privileges that it needs)'),
  ('writer_privilege', 'warning',
    'has write access to Fence and holds %s, which it does not need for fenced writes'),
  ('trigger_privilege', 'warning',
    'can create triggers on protected table %s, and they would run with the'
    ' privileges of each role that writes to it'),
  ('write_all_data', 'warning', 'is a member of pg_write_all_data, so it can %s'),
  ('parameter', 'warning', 'can set %s, which disables triggers that are not set to ENABLE ALWAYS'),
  ('idle_timeout', 'warning',
    'has no idle_in_transaction_session_timeout, so a stalled transaction can block others'
    ' with its row locks (choose a value above your longest pause between statements)'),
  ('statement_timeout', 'warning',
    'has no statement_timeout, so a stuck statement can block others with its locks'
    ' (choose a value above your longest statement)'),
  ('timeout_order', 'info',
    'has a lock_timeout of %s ms, so it stops waiting before'
    ' idle_in_transaction_session_timeout terminates a stalled lock holder'),
  ('writer_asynchronous', 'info',
    'has synchronous_commit off, so a crash can lose its acknowledged entries (but not'
    ' its claims)'),
  ('read_all_data', 'info',
    'is a member of pg_read_all_data, so it can read the logs and values of every namespace'),
  ('administrator', 'info',
    'is a member of %s, which owns Fence, so it can call every administrative function and'
    ' change Fence''s tables'),
  ('grant_unsafe', 'warning',
    'has privileges on %s, which only administrators should have (the repair revokes all'
    ' but those that writers get; afterwards, grant again what it needs)'),
  ('grant_usual', 'info',
    'has privileges on %s, which readers and writers do not have (keep them if it needs them)'),
  ('privileges_lost', 'error', 'privileges were not restored'),
  ('public_lacks', 'error',
    'lacks its privileges on %s, so calls, views or statements on protected tables can fail'),
  ('not_adopted', 'error', 'database was restored, copied or upgraded and has not been adopted'),
  ('subscriber', 'error', 'database is a subscriber and has not been adopted');
COMMENT ON VIEW fence_internal.shared_weakness IS
'The kinds of fence_doctor finding that both editions have';

CREATE FUNCTION fence_internal.is_extension() RETURNS boolean STABLE LANGUAGE sql
RETURN EXISTS (SELECT FROM pg_catalog.pg_extension AS e WHERE e.extname = 'fence');
COMMENT ON FUNCTION fence_internal.is_extension() IS 'Returns false in the SQL edition';

CREATE FUNCTION fence_internal.fence_owner() RETURNS oid STABLE LANGUAGE sql
RETURN coalesce((SELECT e.extowner FROM pg_catalog.pg_extension AS e WHERE e.extname = 'fence'),
  (SELECT p.proowner FROM pg_catalog.pg_proc AS p
    WHERE p.oid = 'fence.fence_version()'::regprocedure));
COMMENT ON FUNCTION fence_internal.fence_owner() IS
'Returns the extension''s owner, or the SQL edition''s installer';
-- What the extension's fence_doctor can say. shared/weaknesses.sql explains the columns.

CREATE VIEW fence_internal.weakness(kind, severity, problem) AS
TABLE fence_internal.shared_weakness UNION ALL VALUES
  ('own_function', 'error', 'has been modified, so some writes are not checked (run fence_verify after the repair)'),
  ('own_fault', 'error', '%s'),
  ('own_logged', 'warning', 'is logged, so each delegation grant waits for a flush and outdated lock state survives a crash'),
  ('impostor', 'error', 'was named %s when it was protected, and another relation now has that name (check whether programs write to it unprotected)'),
  ('key_renamed', 'error', 'has a renamed key column, so all writes are refused: %s'),
  ('key_type', 'error', 'has a key column of an unsupported type or collation, so all writes are refused: %s'),
  ('key_nullable', 'error', 'allows NULL in key column %s, so all writes are refused (give every row a key before the repair)'),
  ('function', 'error', 'has been modified, so some writes are not checked (review the rows written since)'),
  ('not_member', 'error', 'is no longer a member of the extension (run fence_doctor again after the repair)'),
  ('update_outstanding', 'warning', 'is at version %s, which differs from the library''s, so some fixes do not apply'),
  ('policies_lost', 'warning', 'grants INSERT for row security, but row security is disabled, as it is after a restore (recreate the policies before the repair, or revoke INSERT)'),
  ('not_dumped', 'error', 'is excluded from dumps, so a restored database would lack its rows (take a new dump after the repair)'),
  ('dumped_otherwise', 'error', 'has a modified dump condition, so dumps may have the wrong rows (take a new dump after the repair)'),
  ('install_dumped', 'error', 'is included in dumps, so a restored copy would not be detected as a copy (take a new dump after the repair)'),
  ('event_trigger_missing', 'error', 'is missing, so %s'),
  ('event_trigger_weak', 'error', 'is not set to ENABLE ALWAYS, so some sessions bypass it'),
  ('event_triggers_off', 'error', 'is off, so Fence''s event triggers do not fire'),
  ('policy_local', 'info', 'is local although there are standbys (%s), so a failover can lose acknowledged changes of ownership, and new leases then wait for fence.failover_wait (the repair needs a synchronous standby)'),
  ('quorum_without_standby', 'warning', 'is quorum, but no synchronous standby is configured, so every change of ownership is refused'),
  ('mode_optional', 'info', 'is in mode optional, so writes without an epoch are accepted, even from a superseded owner (repair once every program claims its keys)'),
  ('mode_unfenced', 'info', 'is in mode unfenced, so all writes are accepted, even from a superseded owner'),
  ('protected_unfenced', 'error', 'is protected under namespace %s, which is in mode unfenced, so its keys cannot be asserted'),
  ('space_missing', 'error', 'is bound to shard space %s, which does not exist, so its keys cannot be claimed (the repair unbinds it; to keep shards, recreate the space with the same number of shards and bind it again)'),
  ('protected_unbound', 'error', 'is protected by shard under namespace %s, which is not bound to a shard space, so all writes are refused'),
  ('address_shared', 'warning', 'has an executor at %s that was replaced twice within one lease period, so two processes may share the address or one may keep restarting'),
  ('shards_ownerless', 'warning', 'has a live executor, but %s had no owner for longer than one lease period'),
  ('shard_at_ceiling', 'warning', 'has used up its epochs and cannot change owner (the repair lowers it to epoch 2^62; keys claimed at 9223372036854775807 also need fence_reset)'),
  ('space_unattended', 'info', 'has no live executor, which leaves %s without a live owner'),
  ('counter_set_back', 'error', 'has moved back below %s, which a token already uses, so grants fail with ZF019 (check which roles can write to the sequence)'),
  ('membership_staged', 'info', 'is staged at epoch %s but not active, so this database cannot grant record locks (repair once every home has staged it)'),
  ('membership_empty', 'info', 'has no homes at epoch %s, so no record locks can be granted'),
  ('membership_strange', 'error', 'is corrupt or was stored by a version of Fence with a different hash or lock protocol');
COMMENT ON VIEW fence_internal.weakness IS 'Severity and text of each kind of fence_doctor finding';
-- ANALYZE, VACUUM, REINDEX, CLUSTER and REFRESH MATERIALIZED VIEW run an object's functions as its
-- owner, but in the session of whoever maintains it. That session's role must lend them nothing.
-- The server calls this a security-restricted operation, and shows it to SQL only by refusing a few
-- statements. Of those, UNLISTEN has the least effect. The SQL edition includes this file, and the
-- mark is for it.
-- [no search_path]
CREATE FUNCTION fence_internal.is_restricted() RETURNS boolean LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  UNLISTEN fence_is_restricted;
  -- Without a rollback, a session that has ever listened could not prepare its transaction.
  RAISE no_data_found;
EXCEPTION
  WHEN no_data_found THEN
    RETURN false;
  WHEN insufficient_privilege THEN
    RETURN true;
END $$;
COMMENT ON FUNCTION fence_internal.is_restricted() IS
'Returns whether this is a security-restricted operation, such as ANALYZE or REFRESH';
-- Event triggers for fence_guard_ddl to switch on: they refuse DDL that would take rows, triggers
-- or the key away from a protected table. In SQL as far as can be: DDL must go on where the
-- library is missing.

CREATE FUNCTION fence_internal.raise_error(code text, message text, hint text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RAISE EXCEPTION '%', fence_internal.escaped(message) USING ERRCODE = code, HINT = hint,
    DETAIL = format('{"code":"%s","namespace":null,"key":null,"asserted_epoch":null,"stored_epoch":null,'
      '"asserted_writer":null,"stored_writer":null,"already_stored":null,"deleted":null}', code);
END
$$;
COMMENT ON FUNCTION fence_internal.raise_error(text, text, text) IS
'Raises a ZF error that concerns no key, with the standard JSON detail';

-- A superuser goes on, so that nobody is ever locked out, and is told. In a security-restricted
-- operation the statement may be any role's.
CREATE FUNCTION fence_internal.refuse_ddl(problem text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  actor pg_catalog.name := CASE current_setting('role') WHEN 'none' THEN session_user ELSE current_setting('role') END;
  message pg_catalog.text := format('guard_broken: statement weakens a protected table: %s', problem);
BEGIN
  IF (SELECT r.rolsuper FROM pg_roles AS r WHERE r.rolname = actor) AND NOT fence_internal.is_restricted() THEN
    RAISE WARNING '%', fence_internal.escaped(message) USING ERRCODE = 'ZF020', HINT = 'run fence_doctor to see what needs repair';
  ELSE
    PERFORM fence_internal.raise_error('ZF020', message, 'run fence_unprotect, the change and fence_protect in one transaction, or ask a superuser to make the change');
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.refuse_ddl(text) IS
'Refuses the current statement with ZF020, or only warns if a superuser runs it';

CREATE FUNCTION fence_internal.protected_root(relation oid) RETURNS SETOF oid STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid FROM fence_internal.protected AS p
  WHERE p.relation = $1 OR p.relation IN (SELECT up.relid FROM pg_catalog.pg_partition_ancestors($1) AS up(relid));
END;
COMMENT ON FUNCTION fence_internal.protected_root(oid) IS 'Returns the protected table that is this table or has it as a partition';

-- The protected tables that a table belongs to: itself, as a partition, or as a plain child; and
-- those that are partitions of it, since what changes it changes them.
CREATE FUNCTION fence_internal.protected_by(relation oid) RETURNS SETOF oid STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid FROM fence_internal.protected AS p
  WHERE p.relation IN (SELECT fence_internal.protected_root($1))
    OR p.relation IN (SELECT i.inhparent FROM pg_catalog.pg_inherits AS i WHERE i.inhrelid = $1)
    OR $1 IN (SELECT up.relid FROM pg_catalog.pg_partition_ancestors(p.relation) AS up(relid));
END;
COMMENT ON FUNCTION fence_internal.protected_by(oid) IS
'Returns the protected tables that a change to this table affects: itself, its parents and its partitions';

CREATE FUNCTION fence_internal.protected_in(schema oid) RETURNS SETOF oid STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid FROM fence_internal.protected AS p JOIN pg_catalog.pg_class AS c ON c.oid = p.relation
  WHERE c.relnamespace = $1;
END;
COMMENT ON FUNCTION fence_internal.protected_in(oid) IS 'Returns the protected tables in a schema';

CREATE FUNCTION fence_internal.has_rows(relation oid) RETURNS boolean STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_has_rows';
COMMENT ON FUNCTION fence_internal.has_rows(oid) IS 'Returns whether a table has a row, without running any function of the table';

-- The statement has named the partition; its schema is the caller's business, so all of that name
-- are looked at.
-- An empty table is allowed: it brings no unchecked rows, and partitions are often rotated this
-- way.
CREATE FUNCTION fence_internal.check_attached(parent oid, name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  part pg_catalog.regclass;
BEGIN
  FOR part IN
    SELECT t.relid FROM pg_inherits AS i JOIN pg_class AS attached ON attached.oid = i.inhrelid,
    LATERAL pg_partition_tree(attached.oid) AS t JOIN pg_class AS c ON c.oid = t.relid
    WHERE i.inhparent = parent AND attached.relname = name AND c.relkind = 'r'
  LOOP
    IF fence_internal.has_rows(part) THEN
      PERFORM fence_internal.refuse_ddl(format('attaching %s adds rows whose keys have not been asserted', part));
    END IF;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.check_attached(oid, text) IS 'Refuses a newly attached partition that contains rows';

CREATE FUNCTION fence_internal.detached_partition(command pg_ddl_command) RETURNS text
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_detached_partition';
COMMENT ON FUNCTION fence_internal.detached_partition(pg_ddl_command) IS
'Returns the unqualified name of the partition that the command detaches, or NULL';
-- guard_rewrite cannot tell SET EXPRESSION from a new column with a volatile default: the server
-- gives the same reason for both.
CREATE FUNCTION fence_internal.recomputed_column(command pg_ddl_command) RETURNS text
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_recomputed_column';
COMMENT ON FUNCTION fence_internal.recomputed_column(pg_ddl_command) IS
'Returns the name of a generated column whose expression the command replaces, or NULL';
CREATE FUNCTION fence_internal.detaching_concurrently() RETURNS text[]
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_detaching_concurrently';
COMMENT ON FUNCTION fence_internal.detaching_concurrently() IS
'Returns the schema (if given) and name of the table from which the client''s statement detaches a partition CONCURRENTLY, or NULL';

CREATE FUNCTION fence_internal.check_protection(protected oid) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  fault pg_catalog.record;
BEGIN
  BEGIN
    -- ENABLE TRIGGER ALL, as pg_restore --disable-triggers ends, leaves them at less than ALWAYS.
    PERFORM fence_internal.complete_triggers(protected, true);
  EXCEPTION WHEN undefined_file THEN
    NULL; -- the library is missing: what is not complete is found now
  END;
  FOR fault IN SELECT * FROM fence_internal.protection_faults(protected) AS f WHERE f.severity <> 'info' LOOP
    -- Without the closing advice in parentheses, which is about the repair.
    PERFORM fence_internal.refuse_ddl(format('%s %s', fault.object, regexp_replace(fault.problem, ' [(][^()]*[)]$', '')));
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.check_protection(oid) IS
'Refuses a statement that leaves a table less protected than fence_protect made it';

CREATE FUNCTION fence_internal.guard_ddl() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  changed pg_catalog.record;
  attached pg_catalog.text;
  detached pg_catalog.text;
  recomputed pg_catalog.text;
BEGIN
  -- REFRESH ... CONCURRENTLY alters a temporary table itself, so not every such statement can be refused.
  IF fence_internal.hides_commands() AND (TG_TAG = 'ALTER SCHEMA' OR EXISTS (SELECT FROM fence_internal.locked_tables())) THEN
    PERFORM fence_internal.refuse_hidden(TG_TAG);
  END IF;
  FOR changed IN
    SELECT d.command, d.command_tag, d.objid, p.protected
    FROM pg_event_trigger_ddl_commands() AS d
    CROSS JOIN LATERAL (
      SELECT fence_internal.protected_by(CASE d.classid
        WHEN 'pg_class'::regclass THEN d.objid
        WHEN 'pg_rewrite'::regclass THEN (SELECT w.ev_class FROM pg_rewrite AS w WHERE w.oid = d.objid)
        WHEN 'pg_trigger'::regclass THEN (SELECT g.tgrelid FROM pg_trigger AS g WHERE g.oid = d.objid)
      END)
      UNION ALL SELECT fence_internal.protected_in(d.objid) WHERE d.classid = 'pg_namespace'::regclass
    ) AS p(protected)
  LOOP
    IF changed.command_tag = 'ALTER TABLE' THEN
      BEGIN
        attached := fence_internal.attached_partition(changed.command);
        detached := fence_internal.detached_partition(changed.command);
        recomputed := fence_internal.recomputed_column(changed.command);
      EXCEPTION WHEN OTHERS THEN
        PERFORM fence_internal.refuse_ddl('the statement cannot be checked because Fence''s library is unavailable');
      END;
      IF recomputed IS NOT NULL THEN
        PERFORM fence_internal.refuse_ddl(format('it recomputes column %I in every row of %s', recomputed, changed.protected::regclass));
      ELSIF changed.protected NOT IN (SELECT fence_internal.protected_root(changed.objid)) THEN
        NULL;  -- a table that has the protected one for its partition
      ELSIF detached IS NOT NULL THEN
        PERFORM fence_internal.refuse_ddl(format('detaching %I from %s leaves its rows unprotected', detached, changed.protected::regclass));
      ELSIF attached IS NOT NULL THEN
        PERFORM fence_internal.check_attached(changed.objid, attached);
      END IF;
    END IF;
    PERFORM fence_internal.check_protection(changed.protected);
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_ddl() IS
'Event trigger function of fence_guard_ddl that runs after statements that change tables';

-- DETACH PARTITION ... CONCURRENTLY commits half-way, and what comes then is too late. Before it,
-- only the name of the table is known: where the statement says no schema, in any.
CREATE FUNCTION fence_internal.guard_detach() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  name pg_catalog.text[];
BEGIN
  BEGIN
    name := fence_internal.detaching_concurrently();
  EXCEPTION WHEN OTHERS THEN
    RETURN;  -- without the library the half that comes afterwards is refused
  END;
  IF EXISTS (
    SELECT FROM fence_internal.protected AS p, LATERAL pg_partition_tree(p.relation) AS t
    JOIN pg_class AS c ON c.oid = t.relid JOIN pg_namespace AS n ON n.oid = c.relnamespace
    WHERE c.relname = name[2] AND n.nspname = coalesce(name[1], n.nspname)
  ) THEN
    PERFORM fence_internal.refuse_ddl(format('detaching a partition from %I leaves its rows unprotected', name[2]));
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_detach() IS 'Event trigger function of fence_guard_ddl that runs before ALTER TABLE';

-- What is dropped is gone: a table is recognized by the trigger that went along with it. Of a
-- partitioned one each column and trigger goes once a partition; it is looked at once.
CREATE FUNCTION fence_internal.guard_drop() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  dropped pg_catalog.record;
  touched pg_catalog.oid[] := '{}';
  protected pg_catalog.oid;
BEGIN
  FOR dropped IN
    SELECT DISTINCT format('%I.%I', d.address_names[1], d.address_names[2]) AS name,
      d.object_type = 'trigger' AND d.address_names[3] = 'fence_rows' AS is_guard
    FROM pg_event_trigger_dropped_objects() AS d
    WHERE d.object_type IN ('trigger', 'table column') AND NOT d.is_temporary
  LOOP
    IF to_regclass(dropped.name) IS NOT NULL THEN
      touched := touched || ARRAY(SELECT fence_internal.protected_by(to_regclass(dropped.name)));
    ELSIF dropped.is_guard THEN
      PERFORM fence_internal.refuse_ddl(format('dropping %s removes all of its rows', dropped.name));
    END IF;
  END LOOP;
  FOR protected IN SELECT DISTINCT unnest(touched) LOOP
    PERFORM fence_internal.check_protection(protected);
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_drop() IS 'Event trigger function of fence_guard_ddl that runs after objects are dropped';

-- 1: the table becomes unlogged, or logged; 4: a column is computed anew.
CREATE FUNCTION fence_internal.guard_rewrite() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  rewritten pg_catalog.oid := pg_event_trigger_table_rewrite_oid();  -- plpgsql_check would call it to plan the query
BEGIN
  IF pg_event_trigger_table_rewrite_reason() & 5 <> 0 THEN
    PERFORM fence_internal.refuse_ddl(format('it rewrites the rows of %s', p.protected::regclass))
    FROM fence_internal.protected_by(rewritten) AS p(protected);
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_rewrite() IS
'Event trigger function of fence_guard_ddl that runs before a table is rewritten';

CREATE FUNCTION fence.fence_guard_ddl(enabled boolean) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  guard pg_catalog.record;
BEGIN
  IF enabled IS NULL THEN
    PERFORM fence_internal.raise_error('ZF010', 'out_of_range: enabled is NULL', 'pass true or false');
  END IF;
  PERFORM set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off';
  FOR guard IN
    SELECT * FROM (VALUES
      -- RENAME takes a table for an index, and RENAME COLUMN and ATTRIBUTE take it for anything.
      ('fence_guard_ddl', 'ddl_command_end', 'guard_ddl', ' WHEN TAG IN (''CREATE TABLE'', ''ALTER TABLE'', ''CREATE SCHEMA'','
        ' ''ALTER SCHEMA'', ''CREATE FOREIGN TABLE'', ''ALTER FOREIGN TABLE'', ''ALTER INDEX'', ''ALTER VIEW'', ''ALTER MATERIALIZED VIEW'','
        ' ''ALTER TYPE'', ''CREATE TRIGGER'', ''ALTER TRIGGER'', ''CREATE RULE'', ''ALTER RULE'')'),
      ('fence_guard_detach', 'ddl_command_start', 'guard_detach', ' WHEN TAG IN (''ALTER TABLE'')'),
      ('fence_guard_drop', 'sql_drop', 'guard_drop', ''),
      ('fence_guard_rewrite', 'table_rewrite', 'guard_rewrite', '')
    ) AS g(name, event, function, condition)
  LOOP
    IF EXISTS (SELECT FROM pg_event_trigger AS e WHERE e.evtname = guard.name) THEN
      EXECUTE format('DROP EVENT TRIGGER %I', guard.name);
    END IF;
    IF enabled THEN
      EXECUTE format('CREATE EVENT TRIGGER %I ON %s%s EXECUTE FUNCTION fence_internal.%I()', guard.name, guard.event, guard.condition, guard.function);
      EXECUTE format('ALTER EVENT TRIGGER %I ENABLE ALWAYS', guard.name);
    END IF;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence.fence_guard_ddl(boolean) IS
'Enables or disables event triggers that refuse, with ZF020, DDL that would weaken a protected table. This covers DROP, RENAME, DISABLE TRIGGER, SET UNLOGGED, type changes, SET EXPRESSION, rules, inheritance, DETACH, and ATTACH of a table with rows; a superuser only gets a warning. For administrators.';
-- While a materialized view is refreshed, the server tells event triggers nothing about the DDL that
-- the view's functions run.

CREATE FUNCTION fence_internal.hides_commands() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN NOT EXISTS (SELECT FROM pg_event_trigger_ddl_commands()) AND fence_internal.is_restricted();
END
$$;
COMMENT ON FUNCTION fence_internal.hides_commands() IS
'Returns whether this event trigger is in a security-restricted operation and is shown no command';

-- A statement that changes a table's triggers, rules, columns, partitions or children holds one of
-- these locks on it, or on the partition or child.
CREATE FUNCTION fence_internal.locked_tables() RETURNS SETOF oid
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT DISTINCT fence_internal.protected_by(l.relation) FROM pg_locks AS l
  WHERE l.pid = pg_backend_pid() AND l.locktype = 'relation'
    AND l.mode IN ('ShareRowExclusiveLock', 'AccessExclusiveLock')
$$;
COMMENT ON FUNCTION fence_internal.locked_tables() IS
'Returns the protected tables that this transaction may have changed with DDL';

CREATE FUNCTION fence_internal.refuse_hidden(tag text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT fence_internal.raise_error('ZF020',
    format('guard_broken: %s cannot be checked while a materialized view is refreshed', tag),
    'run DDL outside the view''s functions, and commit changes to protected tables before a REFRESH')
$$;
COMMENT ON FUNCTION fence_internal.refuse_hidden(text) IS
'Refuses, with ZF020, a statement that an event trigger cannot see';
-- An event trigger that is always on. It refuses a trigger or rule on Fence's tables that Fence's
-- writes would bypass, so a tool that relies on one fails before it loses rows. It also keeps
-- fence_truncate from being replaced, which the server allows to anyone with the TRIGGER privilege.

-- tgtype: 1 is FOR EACH ROW, 2 is BEFORE, 28 is INSERT, DELETE and UPDATE.
CREATE FUNCTION fence_internal.is_fired(trigger oid) RETURNS boolean STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT g.tgtype & 28 = 0
    OR (g.tgtype & 3 = 1 AND NOT g.tgdeferrable AND g.tgattr::text = '' AND g.tgoldtable IS NULL AND g.tgnewtable IS NULL)
  FROM pg_catalog.pg_trigger AS g WHERE g.oid = $1;
END;
COMMENT ON FUNCTION fence_internal.is_fired(oid) IS
'Returns whether a trigger on one of Fence''s tables fires as it would on any other table';

CREATE FUNCTION fence_internal.guard_triggers() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  actor pg_catalog.name := CASE current_setting('role') WHEN 'none' THEN session_user ELSE current_setting('role') END;
  made pg_catalog.record;
BEGIN
  IF fence_internal.hides_commands() THEN
    PERFORM fence_internal.refuse_hidden(TG_TAG);
  END IF;
  FOR made IN
    SELECT d.object_type, d.object_identity, g.oid AS trigger, g.tgname, g.tgfoid, c.oid AS relation, c.relnamespace, c.relowner
    FROM pg_event_trigger_ddl_commands() AS d
    LEFT JOIN pg_trigger AS g ON d.classid = 'pg_trigger'::regclass AND g.oid = d.objid
    LEFT JOIN pg_rewrite AS r ON d.classid = 'pg_rewrite'::regclass AND r.oid = d.objid
    JOIN pg_class AS c ON c.oid = coalesce(g.tgrelid, r.ev_class) AND c.relkind IN ('r', 'p')
  LOOP
    IF made.relnamespace = 'fence_internal'::regnamespace THEN
      CONTINUE WHEN fence_internal.is_fired(made.trigger)
        OR made.tgfoid IN ('fence_internal.guard()'::regprocedure, 'fence_internal.guard_access()'::regprocedure);
      PERFORM fence_internal.raise_error('ZF012',
        format('configuration: Fence''s writes would bypass the %s %s', made.object_type, made.object_identity),
        'use an AFTER ... FOR EACH ROW trigger without UPDATE OF, REFERENCING or DEFERRABLE, or logical decoding');
    ELSIF made.tgname = 'fence_truncate' AND (NOT pg_has_role(actor, made.relowner, 'USAGE') OR fence_internal.is_restricted())
        AND EXISTS (SELECT FROM fence_internal.protected_root(made.relation)) THEN
      PERFORM fence_internal.raise_error('ZF020',
        format('guard_broken: only the table''s owner may replace the trigger %s', made.object_identity),
        'use a different trigger name');
    END IF;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_triggers() IS
'Event trigger function that raises ZF012 for a trigger or rule that Fence''s writes would bypass, and ZF020 if a non-owner replaces fence_truncate';
CREATE EVENT TRIGGER fence_triggers ON ddl_command_end WHEN TAG IN ('CREATE TRIGGER', 'CREATE RULE')
EXECUTE FUNCTION fence_internal.guard_triggers();
ALTER EVENT TRIGGER fence_triggers ENABLE ALWAYS;
COMMENT ON EVENT TRIGGER fence_triggers IS 'Refuses triggers and rules that Fence would bypass, and the replacement of fence_truncate';
-- The views of logs and owners. Each reads a foreign table that shows only the caller's namespaces:
-- see pg_ext/view/view_table.h.

CREATE FOREIGN TABLE fence_internal.records(
  namespace text COLLATE "C",
  key text COLLATE "C",
  epoch bigint,
  writer text,
  deleted boolean,
  hash bigint,
  claimant_hash bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.records IS
'Ownership records that the caller may read, with the writer fingerprint (NULL if the key has no owner) and the lock tag hashes of the key and its owner';
CREATE FOREIGN TABLE fence_internal.statuses(
  namespace text COLLATE "C",
  key text COLLATE "C",
  epoch bigint,
  writer text,
  deleted boolean,
  first_idx bigint,
  last_idx bigint,
  length bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.statuses IS 'Rows of oplog_status that the caller may read';
CREATE FOREIGN TABLE fence_internal.log_entries(
  namespace text COLLATE "C",
  key text COLLATE "C",
  idx bigint,
  epoch bigint,
  payload bytea
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.log_entries IS 'Rows of oplog_entries that the caller may read';
CREATE FOREIGN TABLE fence_internal.named_values(
  namespace text COLLATE "C",
  key text COLLATE "C",
  name text,
  epoch bigint,
  value bytea
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.named_values IS 'Rows of fenced_values that the caller may read';

CREATE FUNCTION fence_internal.entries(namespace text, key text)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_entries';
COMMENT ON FUNCTION fence_internal.entries(text, text) IS 'Raises ZF012. It exists because dumps grant it.';
CREATE FUNCTION fence_internal.extent(namespace text, key text)
RETURNS TABLE(first_idx bigint, last_idx bigint, length bigint) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_extent';
COMMENT ON FUNCTION fence_internal.extent(text, text) IS 'Raises ZF012. It exists because dumps grant it.';
CREATE FUNCTION fence_internal."values"(namespace text, key text)
RETURNS TABLE(name text, epoch bigint, value bytea) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_values';
COMMENT ON FUNCTION fence_internal."values"(text, text) IS 'Raises ZF012. It exists because dumps grant it.';

CREATE VIEW fence.oplog_metadata AS
SELECT namespace, key, epoch, writer FROM fence_internal.records WHERE NOT deleted AND writer IS NOT NULL;
COMMENT ON VIEW fence.oplog_metadata IS 'Owner of each key, as its epoch and writer fingerprint.';

CREATE VIEW fence.oplog_entries AS
SELECT * FROM fence_internal.log_entries;
COMMENT ON VIEW fence.oplog_entries IS 'Entries of all logs.';

CREATE VIEW fence.oplog_status AS
SELECT namespace, key, epoch, writer, first_idx, last_idx, length, deleted FROM fence_internal.statuses;
COMMENT ON VIEW fence.oplog_status IS
'All keys, including deleted ones, with their owner or floor, first and last idx, and number of entries. last_idx includes trimmed entries.';

CREATE VIEW fence.fenced_values AS
SELECT * FROM fence_internal.named_values;
COMMENT ON VIEW fence.fenced_values IS
'Named values of all keys, with the epoch under which each was stored (NULL for an unfenced write).';

-- 20449, 20450 and 20452: tag_key, tag_claimant and many_tag() of key_lock.h.
CREATE VIEW fence.fence_holders AS
WITH l AS (SELECT * FROM fence_internal.advisory_lock)
SELECT l.pid, a.usename AS role, a.application_name, n.namespace COLLATE "C", n.key COLLATE "C",
  CASE WHEN l.tag = 20452 THEN 'many'
    WHEN (l.pid, n.owner_hash) IN (SELECT pid, hash FROM l WHERE tag = 20450) THEN 'current'
    WHEN (l.pid, l.hash) IN (SELECT pid, hash FROM l WHERE tag = 20449 AND mode = 'ExclusiveLock') THEN 'claiming'
    ELSE 'superseded' END AS state,
  a.xact_start AS since,
  CASE WHEN a.wait_event_type = 'Client' THEN a.state_change END AS idle_since,
  n.space, n.shard
FROM l
LEFT JOIN fence_internal.lock_names(ARRAY(SELECT hash FROM l WHERE tag = 20449 AND mode = 'AccessShareLock'), false) AS n
  ON l.tag = 20449 AND n.hash = l.hash
LEFT JOIN pg_catalog.pg_stat_activity AS a ON a.pid = l.pid
WHERE l.mode = 'AccessShareLock' AND (n.hash IS NOT NULL OR l.tag = 20452);
COMMENT ON VIEW fence.fence_holders IS
'Open transactions that have asserted a key, a delegation or a shard. Each row shows whether the assertion is that of the current owner, and how long the transaction has been open and idle. A transaction with more than 64 keys shows its first 64 and one more row with the state many.';

CREATE FUNCTION fence.fence_drain(namespace text, key text, epoch bigint, writer text, timeout_ms bigint)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_drain';
COMMENT ON FUNCTION fence.fence_drain(text, text, bigint, text, bigint) IS
'Waits up to timeout_ms for the open transactions that had asserted the key under a superseded epoch when the call began, and returns false on timeout. The caller must own the key or its shard.';
CREATE FUNCTION fence.fence_evict(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_evict';
COMMENT ON FUNCTION fence.fence_evict(text, text, bigint, text) IS
'Terminates the other sessions that have asserted the key and stay idle in their transaction for fence.evict_after, including the owner''s own, and returns their number. It spares a committing session and an uncommitted acquire, campaign or depose that is still safe from eviction, and only a superuser can evict a superuser. The caller must own the key or its shard.';
-- What is wrong with the protection of the user's tables. Reads the catalogs in the caller's
-- snapshot and takes no lock on what it looks at.

CREATE FUNCTION fence_internal.function_faults()
RETURNS TABLE(name text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  -- P48: this script replaces nothing itself, and a test looks for the words.
  SELECT p.proname::text, format('CREATE OR %s FUNCTION fence_internal.%I() RETURNS trigger LANGUAGE c AS %L, %L',
    'REPLACE', p.proname, as_made.probin, 'fence_pg_' || p.proname)
  FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_language AS l ON l.oid = p.prolang,
    pg_catalog.pg_proc AS as_made
  WHERE as_made.oid = 'fence.fence_version()'::regprocedure
    AND p.oid IN ('fence_internal.guard()'::regprocedure, 'fence_internal.guard_access()'::regprocedure,
      'fence_internal.check_row()'::regprocedure, 'fence_internal.refuse_truncate()'::regprocedure)
    AND (l.lanname, p.prosrc, p.probin, p.prosecdef, p.proconfig IS NULL) IS DISTINCT FROM
      ('c', 'fence_pg_' || p.proname, as_made.probin, false, true);
END;
COMMENT ON FUNCTION fence_internal.function_faults() IS 'Returns the Fence trigger functions that have been replaced';

-- definition_of in protection_triggers.cc writes the argument.
CREATE FUNCTION fence_internal.declaration(trigger oid) RETURNS jsonb
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  g pg_catalog.record;
BEGIN
  SELECT t.tgname, t.tgnargs, nullif(convert_from(rtrim(t.tgargs, E'\\x00'), 'UTF8'), '')::jsonb AS argument INTO g
  FROM pg_trigger AS t WHERE t.oid = trigger AND t.tgnargs <= 1 AND (t.tgname, t.tgfoid) IN (
    ('fence_rows', 'fence_internal.check_row()'::regprocedure), ('fence_truncate', 'fence_internal.refuse_truncate()'::regprocedure));
  IF NOT FOUND THEN
    RETURN NULL;
  ELSIF g.argument IS NULL THEN
    RETURN CASE g.tgname WHEN 'fence_truncate' THEN '{}' END;
  ELSIF g.tgname = 'fence_truncate' THEN
    RETURN to_jsonb(d) FROM jsonb_to_record(g.argument) AS d(columns text[], inserts text);
  END IF;
  RETURN to_jsonb(d) FROM jsonb_to_record(g.argument) AS d(namespace text, key_columns text[], key text, by text, subscriber text);
EXCEPTION WHEN data_exception THEN
  RETURN NULL;
END
$$;
COMMENT ON FUNCTION fence_internal.declaration(oid) IS
'Returns the settings in the argument of a trigger, or NULL if it is not one that Fence would write';

CREATE FUNCTION fence_internal.registration(protected oid) RETURNS jsonb STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT jsonb_build_object('namespace', p.namespace, 'key_columns', p.key_columns, 'key', p.key, 'by', p.authority,
    'subscriber', p.subscriber, 'columns', s.columns, 'inserts', s.inserts)
  FROM fence_internal.protected AS p JOIN fence_internal.protected_settings AS s ON s.relation = p.relation WHERE p.relation = $1;
END;
COMMENT ON FUNCTION fence_internal.registration(oid) IS 'Returns the registered settings of a protected table';

-- A table's settings are stored twice: in its triggers, which a schema-diff tool replaces, and in
-- its registration, which that tool takes for data. Each edition has defined `declaration` and
-- `registration`, which return them as objects with the argument names of fence_protect and
-- fence_protect_columns.

-- A partition's row triggers are left out, because the server keeps them equal to the root's.
CREATE FUNCTION fence_internal.declared_settings(protected oid, part oid)
RETURNS TABLE(trigger name, setting text, value jsonb, decides boolean) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT g.tgname, s.key, s.value,
    $1 = $2 AND (g.tgname = 'fence_truncate') = (s.key IN ('columns', 'inserts'))
  FROM pg_catalog.pg_trigger AS g,
    jsonb_each(CASE WHEN $1 = $2 AND g.tgname = 'fence_truncate'
        THEN '{"columns": null, "inserts": "owner"}'::jsonb ELSE '{}' END
      || fence_internal.declaration(g.oid)) AS s
  WHERE g.tgrelid = $2 AND g.tgparentid = 0;
END;
COMMENT ON FUNCTION fence_internal.declared_settings(oid, oid) IS
'Returns the settings in the triggers of a protected table or of its partition. decides is false'
' where a trigger only repeats a setting';

-- Triggers can come from a database with other columns or shard spaces. Counting the columns that
-- fit also finds a repeated name.
CREATE FUNCTION fence_internal.refused_settings(protected oid, settings jsonb)
RETURNS text[] STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT CASE WHEN octet_length(s.namespace) BETWEEN 1 AND 255
        AND CASE WHEN s.key IS NULL
          THEN cardinality(s.key_columns) BETWEEN 1 AND 32
          ELSE octet_length(s.key) BETWEEN 1 AND 1024 END
        AND cardinality(s.key_columns) = fit.key_columns AND (s.key IS NULL OR fit.key_columns = 0)
        AND s.subscriber IN ('refuse', 'apply')
        AND (s.by IN ('epoch', 'delegation', 'any') OR s.by = 'shard' AND EXISTS (
          SELECT FROM fence_internal.namespace AS n  -- only the extension has the column
          WHERE n.namespace = s.namespace AND to_jsonb(n) ->> 'shard_space' IS NOT NULL))
      THEN '{}'::text[] ELSE '{namespace, key_columns, key, by, subscriber}' END
    || CASE WHEN s.inserts IN ('owner', 'anyone')
        AND coalesce(cardinality(s.columns), 0) = fit.columns
      THEN '{}'::text[] ELSE '{columns, inserts}' END
  FROM jsonb_to_record($2) AS s(namespace text, key_columns text[], key text, by text,
      subscriber text, columns text[], inserts text),
    LATERAL (
      SELECT count(*) FILTER (WHERE a.attname = ANY (s.key_columns) AND a.attnotnull
          AND (t.oid = ANY ('{int2, int4, int8, text, varchar, uuid, bool}'::regtype[])
            OR t.typtype = 'd' AND NOT fence_internal.is_extension())),
        count(*) FILTER (WHERE a.attname = ANY (s.columns) AND a.attgenerated = '')
      FROM pg_catalog.pg_attribute AS a JOIN pg_catalog.pg_type AS t ON t.oid = a.atttypid
      WHERE a.attrelid = $1 AND a.attnum > 0) AS fit(key_columns, columns);
END;
COMMENT ON FUNCTION fence_internal.refused_settings(oid, jsonb) IS
'Returns the argument names of fence_protect or fence_protect_columns if the table does not fit'
' the settings for that call';

-- The triggers count, because a migration has asked for them. The registration counts where they
-- contradict each other or do not fit the table, and where it comes from a publisher.
CREATE FUNCTION fence_internal.repaired_settings(protected oid) RETURNS jsonb STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT r || (d.settings - fence_internal.refused_settings($1, r || d.settings))
  FROM fence_internal.registration($1) AS r,
    (SELECT coalesce(jsonb_object_agg(s.setting, s.value), '{}')
      FROM (SELECT s.setting, jsonb_agg(s.value) -> 0 AS value
        FROM fence_internal.declared_settings($1, $1) AS s WHERE s.decides
        GROUP BY s.setting HAVING count(DISTINCT s.value) = 1) AS s
      WHERE NOT EXISTS (
        SELECT FROM pg_catalog.pg_subscription_rel AS p
        WHERE p.srrelid = 'fence_internal.protected'::regclass)) AS d(settings);
END;
COMMENT ON FUNCTION fence_internal.repaired_settings(oid) IS
'Returns the settings that the repairs of fence_doctor give a protected table';

-- With the table's settings, or these instead.
CREATE FUNCTION fence_internal.protect_call(protected oid, key_columns text[] DEFAULT NULL, subscriber text DEFAULT NULL, authority text DEFAULT NULL)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT format('SELECT fence.fence_protect(%L, %L', format('%I.%I', n.nspname, c.relname), p.namespace)
    || CASE WHEN p.key IS NULL OR $2 IS NOT NULL THEN format(', %L', to_jsonb(coalesce($2, p.key_columns))) ELSE format(', key => %L', p.key) END
    || CASE WHEN coalesce($4, p.by) <> 'epoch' THEN format(', by => %L', coalesce($4, p.by)) ELSE '' END
    || CASE WHEN coalesce($3, p.subscriber) <> 'refuse' THEN format(', subscriber => %L', coalesce($3, p.subscriber)) ELSE '' END
    || ')'
  FROM jsonb_to_record(fence_internal.repaired_settings($1)) AS p(namespace text, key_columns text[], key text, by text, subscriber text),
    pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  WHERE c.oid = $1;
END;
COMMENT ON FUNCTION fence_internal.protect_call(oid, text[], text, text) IS
'Returns the fence_protect call that protects a table again, with its settings or the given ones';

-- What fence_doctor finds of protected tables and Fence's own. Each edition has defined
-- protect_call and protected_settings, and included declarations.sql.

CREATE FUNCTION fence_internal.name_to_store(relation oid) RETURNS text
STABLE LANGUAGE sql SET quote_all_identifiers = off
RETURN (pg_identify_object('pg_catalog.pg_class'::regclass, relation, 0)).identity;
COMMENT ON FUNCTION fence_internal.name_to_store(oid) IS
'Returns the qualified name of a table, whatever the session''s settings';

-- Quotes do not count: releases before 0.5.0 followed quote_all_identifiers, and each major version
-- has its own keywords. They also stored a number for a table that had been dropped.
CREATE FUNCTION fence_internal.name_parts(stored text) RETURNS text[] IMMUTABLE LANGUAGE sql
RETURN CASE WHEN stored !~ '^[0-9]' THEN parse_ident(stored) END;
COMMENT ON FUNCTION fence_internal.name_parts(text) IS
'Returns the schema and the name in the stored name of a table';

-- The tables that are protected, and their partitions at any depth.
-- Reads pg_inherits, because pg_partition_tree would lock every partition.
CREATE VIEW fence_internal.protected_part AS
WITH RECURSIVE tree(protected, part) AS (
  SELECT p.relation::oid, p.relation::oid FROM fence_internal.protected AS p
  UNION ALL
  SELECT t.protected, i.inhrelid FROM tree AS t
  JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part AND NOT i.inhdetachpending
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid AND c.relispartition)
SELECT t.protected, t.part, format('%I.%I', n.nspname, c.relname) AS name, c.relkind,
  c.relpersistence, c.relhastriggers,
  format('%I.%I', root_n.nspname, root.relname) AS protected_name
FROM tree AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
JOIN pg_catalog.pg_class AS root ON root.oid = t.protected
JOIN pg_catalog.pg_namespace AS root_n ON root_n.oid = root.relnamespace;
COMMENT ON VIEW fence_internal.protected_part IS
'Protected tables and their partitions. Each protected table also appears as a part of itself';

CREATE FUNCTION fence_internal.shape_faults(own_triggers name[])
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT t.protected, t.part, 'unlogged', format('table %s', t.name), NULL,
    format('ALTER TABLE %s SET LOGGED', t.name)
  FROM fence_internal.protected_part AS t WHERE t.relpersistence <> 'p'
  UNION ALL
  SELECT t.protected, t.part, 'triggers_unseen', format('table %s', t.name), NULL,
    format('UPDATE pg_catalog.pg_class SET relhastriggers = true WHERE oid = %L::regclass', t.name)
  FROM fence_internal.protected_part AS t
  WHERE NOT t.relhastriggers
    AND EXISTS (SELECT FROM pg_catalog.pg_trigger AS g WHERE g.tgrelid = t.part)
  UNION ALL
  SELECT t.protected, i.inhrelid, 'child', format('table %I.%I', n.nspname, c.relname), t.name,
    format('ALTER TABLE %I.%I NO INHERIT %s', n.nspname, c.relname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid AND NOT c.relispartition
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'f')
  UNION ALL
  SELECT t.protected, i.inhrelid, 'detach_pending', format('table %I.%I', n.nspname, c.relname),
    t.name,
    format(
      'ALTER TABLE %s DETACH PARTITION %I.%I FINALIZE; DROP TRIGGER fence_truncate ON %2$I.%3$I',
      t.name, n.nspname, c.relname)
  FROM fence_internal.protected_part AS t
  JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part AND i.inhdetachpending
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  UNION ALL
  SELECT t.protected, t.part, CASE c.relkind WHEN 'p' THEN 'attached' ELSE 'parent' END,
    format('table %s', t.name), format('%I.%I', n.nspname, c.relname),
    CASE c.relkind
      WHEN 'p' THEN format('ALTER TABLE %I.%I DETACH PARTITION %s', n.nspname, c.relname, t.name)
      ELSE format('ALTER TABLE %s NO INHERIT %I.%I', t.name, n.nspname, c.relname) END
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhrelid = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhparent
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE t.part = t.protected
  UNION ALL
  SELECT t.protected, t.part, 'foreign_partition', format('foreign table %s', t.name),
    t.protected_name, format('ALTER TABLE %I.%I DETACH PARTITION %s', n.nspname, c.relname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhrelid = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhparent
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  WHERE t.relkind = 'f' AND t.part <> t.protected
  UNION ALL
  -- That of a partition goes with the one that it was made for.
  SELECT t.protected, t.part, 'foreign_trigger', format('trigger %I on %s', g.tgname, t.name), NULL,
    format('DROP TRIGGER %I ON %s', g.tgname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_trigger AS g ON g.tgrelid = t.part
  WHERE NOT g.tgisinternal AND g.tgparentid = 0 AND g.tgname <> ALL ($1)
  UNION ALL
  SELECT t.protected, t.part, 'rule', format('rule %I on %s', r.rulename, t.name), NULL,
    format('DROP RULE %I ON %s', r.rulename, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = t.part;
END;
COMMENT ON FUNCTION fence_internal.shape_faults(name[]) IS
'Returns findings about the persistence, inheritance, rules and user triggers of protected tables';

CREATE FUNCTION fence_internal.column_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE LANGUAGE sql
BEGIN ATOMIC
  -- Leaving the column out of the list would open it to everyone, if it was only renamed.
  SELECT t.protected, t.part, 'column_missing', format('table %s', t.name),
    string_agg(quote_ident(c.name), ', ' ORDER BY c.place),
    format('SELECT fence.fence_protect_columns(%L, NULL, %L)', t.name, s.inserts)
  FROM fence_internal.protected_settings AS s
  JOIN fence_internal.protected_part AS t ON t.protected = s.relation AND t.part = s.relation
  CROSS JOIN LATERAL unnest(s.columns) WITH ORDINALITY AS c(name, place)
  LEFT JOIN pg_catalog.pg_attribute AS a
    ON a.attrelid = t.part AND a.attname = c.name AND a.attnum > 0 AND a.attgenerated = ''
  WHERE a.attnum IS NULL GROUP BY t.protected, t.part, t.name, s.inserts
  -- Otherwise the triggers have a new list, and this repair would undo that of trigger_differs.
  HAVING fence_internal.repaired_settings(t.protected) -> 'columns' @> jsonb_agg(c.name);
END;
COMMENT ON FUNCTION fence_internal.column_faults() IS
'Returns findings about the columns that fence_protect_columns has listed';

-- The planner expects so many settings that it would compile the query, which takes seconds.
CREATE FUNCTION fence_internal.declaration_faults(of oid)
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text)
STABLE ROWS 1 LANGUAGE sql SET jit = off
BEGIN ATOMIC
  SELECT d.protected, d.protected, 'trigger_differs', format('table %s', d.name),
    format('%s (the repair %s)', d.words,
      CASE WHEN s = d.registered THEN 'restores the triggers' ELSE 'follows the triggers' END),
    concat_ws('; ',
      -- fence_protect blocks readers, so it is left out if the other call is enough.
      CASE WHEN NOT (lists AND d.only_lists) THEN fence_internal.protect_call(d.protected) END,
      CASE WHEN lists THEN format('SELECT fence.fence_protect_columns(%L, %L, %L)', d.name,
        s ->> 'columns', s ->> 'inserts') END)
  FROM (
    SELECT d.protected, d.name, d.registered, bool_and(d.only_lists) AS only_lists,
      string_agg(format('%s is %s in %s but registered as %s', d.setting, d.value, d.triggers[1],
          d.registered -> d.setting), '; ' ORDER BY d.setting, d.value) AS words
    FROM (
      SELECT t.protected, t.protected_name AS name, r AS registered, d.setting, d.value,
        bool_and(d.decides AND d.trigger = 'fence_truncate') AS only_lists,
        array_agg(concat_ws(' on ', d.trigger, CASE WHEN t.part <> t.protected THEN t.name END)
          ORDER BY t.part <> t.protected, t.name, d.trigger) AS triggers
      FROM fence_internal.protected_part AS t, fence_internal.registration(t.protected) AS r,
        fence_internal.declared_settings(t.protected, t.part) AS d
      WHERE ($1 IS NULL OR t.protected = $1) AND d.value <> r -> d.setting
        -- The order of the listed columns means nothing.
        AND NOT (d.setting = 'columns' AND d.value @> (r -> 'columns')
          AND d.value <@ (r -> 'columns'))
      GROUP BY 1, 2, 3, 4, 5) AS d
    GROUP BY 1, 2, 3) AS d,
    fence_internal.repaired_settings(d.protected) AS s,
    LATERAL (SELECT (s -> 'columns', s -> 'inserts')
      <> (d.registered -> 'columns', d.registered -> 'inserts')) AS changed(lists);
END;
COMMENT ON FUNCTION fence_internal.declaration_faults(oid) IS
'Returns a finding if the triggers and the registration of a protected table disagree, for all'
' tables if NULL';

-- Not among the protection_faults, because the DDL guard refuses every statement on a table that
-- has one of those.
CREATE FUNCTION fence_internal.protection_choices()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'mode_warn', format('table %s', t.name), NULL,
    format('SELECT fence.fence_protect_mode(%L, ''refuse'')', t.name)
  FROM fence_internal.protected_settings AS s
  JOIN fence_internal.protected_part AS t ON t.protected = s.relation AND t.part = s.relation
  WHERE s.mode = 'warn'
  UNION ALL
  SELECT 'constant_key', format('table %s', t.name), quote_ident(p.key),
    fence_internal.protect_call(p.relation, ARRAY[p.key])
  FROM fence_internal.protected AS p
  JOIN fence_internal.protected_part AS t ON t.protected = p.relation AND t.part = p.relation
  JOIN pg_catalog.pg_attribute AS a ON a.attrelid = t.part AND a.attname = p.key AND a.attnum > 0;
END;
COMMENT ON FUNCTION fence_internal.protection_choices() IS
'Returns fence_doctor findings about how tables were chosen to be protected';

CREATE FUNCTION fence_internal.is_rebuilt_index(index oid) RETURNS boolean STABLE LANGUAGE sql
RETURN (SELECT c.relname ~ '_cc(new|old)[0-9]*$|^index_[0-9]+$' FROM pg_catalog.pg_class AS c
  WHERE c.oid = index);
COMMENT ON FUNCTION fence_internal.is_rebuilt_index(oid) IS
'Returns whether an index has a temporary name from REINDEX CONCURRENTLY or pg_repack';

CREATE FUNCTION fence_internal.own_part_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  -- But for those that REINDEX CONCURRENTLY makes or leaves behind.
  SELECT 'own_index', format('index fence_internal.%I', c.relname), NULL,
    format('REINDEX INDEX fence_internal.%I', c.relname)
  FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid
    AND NOT fence_internal.is_rebuilt_index(c.oid)
  UNION ALL
  SELECT 'own_rule', format('rule %I on fence_internal.%I', r.rulename, c.relname), NULL,
    format('DROP RULE %I ON fence_internal.%I', r.rulename, c.relname)
  FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = c.oid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p');
END;
COMMENT ON FUNCTION fence_internal.own_part_faults() IS
'Returns findings about indexes and rules on Fence''s tables';

CREATE FUNCTION fence_internal.tool_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'update_outstanding', 'extension fence', e.extversion, 'ALTER EXTENSION fence UPDATE'
  FROM pg_catalog.pg_extension AS e
  WHERE e.extname = 'fence' AND e.extversion <> fence.fence_version()
  UNION ALL
  SELECT 'index_left_over', format('index %s', i.indexrelid::regclass), NULL,
    format('DROP INDEX %s', i.indexrelid::regclass)
  FROM pg_catalog.pg_class AS own
  JOIN pg_catalog.pg_index AS i ON i.indrelid IN (own.oid, own.reltoastrelid)
  WHERE own.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid
    AND fence_internal.is_rebuilt_index(i.indexrelid)
    AND NOT EXISTS (
      SELECT FROM pg_catalog.pg_stat_progress_create_index AS p
      WHERE p.datname = current_database() AND p.relid IN (own.oid, own.reltoastrelid));
END;
COMMENT ON FUNCTION fence_internal.tool_faults() IS
'Returns fence_doctor findings about an unfinished upgrade or index rebuild';

CREATE FUNCTION fence_internal.protected_table_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid, NULL::oid, 'gone', format('table %s', p.protected_as), NULL, format('SELECT fence.fence_unprotect(%s)', p.relation::oid)
  FROM fence_internal.protected AS p
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_class AS c WHERE c.oid = p.relation)
  UNION ALL
  SELECT t.protected, t.part, CASE WHEN to_regclass(p.protected_as) IS NULL THEN 'renamed' ELSE 'impostor' END,
    format('table %s', t.name), p.protected_as, fence_internal.protect_call(t.protected)
  FROM fence_internal.protected_part AS t JOIN fence_internal.protected AS p ON p.relation = t.protected
  WHERE t.part = t.protected AND parse_ident(t.name) <> fence_internal.name_parts(p.protected_as)
  UNION ALL
  SELECT * FROM fence_internal.shape_faults('{fence_rows, fence_truncate}');
END;
COMMENT ON FUNCTION fence_internal.protected_table_faults() IS 'Returns findings about protected tables themselves';

-- By the number that a key column had when the table was protected.
CREATE FUNCTION fence_internal.key_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT k.protected, k.protected, w.kind, format('table %s', k.table_name), w.detail, w.repair
  FROM (
    SELECT t.protected, t.name AS table_name, key.name, a.attname, format_type(a.atttypid, a.atttypmod) AS type, o.collisdeterministic,
      -- From 18 on a NOT NULL constraint can be NOT VALID; SET NOT NULL validates it.
      a.attnotnull AND NOT EXISTS (SELECT FROM pg_catalog.pg_constraint AS n
        WHERE n.conrelid = t.protected AND n.contype = 'n' AND n.conkey[1] = a.attnum AND NOT n.convalidated) AS never_null,
      a.atttypid = ANY ('{int2,int4,int8,text,varchar,uuid,bool}'::regtype[]) AS type_is_exact,
      EXISTS (SELECT FROM pg_catalog.pg_attribute AS other WHERE other.attrelid = t.protected AND other.attname = key.name AND NOT other.attisdropped) AS name_is_there,
      (SELECT array_agg(coalesce(now.attname, each.name) ORDER BY each.place) FROM unnest(p.key_columns, p.key_attributes) WITH ORDINALITY AS each(name, number, place)
        LEFT JOIN pg_catalog.pg_attribute AS now ON now.attrelid = t.protected AND now.attnum = each.number AND NOT now.attisdropped) AS present_names
    FROM fence_internal.protected AS p JOIN fence_internal.protected_part AS t ON t.protected = p.relation AND t.part = p.relation
    CROSS JOIN LATERAL unnest(p.key_columns, p.key_attributes) AS key(name, number)
    LEFT JOIN pg_catalog.pg_attribute AS a ON a.attrelid = t.protected AND a.attnum = key.number AND NOT a.attisdropped
    LEFT JOIN pg_catalog.pg_collation AS o ON o.oid = a.attcollation
  ) AS k CROSS JOIN LATERAL (
    SELECT 'key_dropped' AS kind, quote_ident(k.name) AS detail,
      CASE WHEN k.name_is_there THEN fence_internal.protect_call(k.protected)
        ELSE format('SELECT fence.fence_unprotect(%L)', k.table_name) END AS repair
    -- Unless the triggers have a new key, which the repair of trigger_differs applies.
    WHERE CASE WHEN k.attname IS NULL THEN fence_internal.repaired_settings(k.protected) -> 'key_columns' ? k.name END
    UNION ALL
    SELECT 'key_renamed', format('%I is now named %I', k.name, k.attname), fence_internal.protect_call(k.protected, k.present_names)
    WHERE k.attname <> k.name
    UNION ALL
    SELECT 'key_type', format('%I is of type %s', k.attname, k.type || CASE WHEN k.type_is_exact THEN ' with a nondeterministic collation' ELSE '' END),
      format('ALTER TABLE %s ALTER COLUMN %I TYPE text COLLATE "default"', k.table_name, k.attname)
    WHERE NOT k.type_is_exact OR NOT k.collisdeterministic
    UNION ALL
    SELECT 'key_nullable', quote_ident(k.attname), format('ALTER TABLE %s ALTER COLUMN %I SET NOT NULL', k.table_name, k.attname)
    WHERE NOT k.never_null
  ) AS w;
END;
COMMENT ON FUNCTION fence_internal.key_faults() IS 'Returns findings about the key columns of protected tables';

-- tgtype: 29 is after INSERT, UPDATE and DELETE of each row, 34 before TRUNCATE. A constraint
-- trigger cannot be put in the place of one by a role that has no more than TRIGGER.
CREATE FUNCTION fence_internal.protection_trigger_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT t.protected, t.part,
    CASE WHEN g.oid IS NULL THEN 'trigger_missing' WHEN as_made.yes THEN 'trigger_weak' ELSE 'trigger_hollow' END,
    format('trigger %s on %s', wanted.name, t.name), NULL,
    CASE WHEN as_made.yes THEN format('ALTER TABLE %s ENABLE ALWAYS TRIGGER %I', t.name, wanted.name)
      ELSE fence_internal.protect_call(t.protected) END
  FROM fence_internal.protected_part AS t
  CROSS JOIN (VALUES ('fence_rows', 29, 'fence_internal.check_row()'::regprocedure, true),
    ('fence_truncate', 34, 'fence_internal.refuse_truncate()'::regprocedure, false)) AS wanted(name, type, function, is_constraint)
  LEFT JOIN pg_catalog.pg_trigger AS g ON g.tgrelid = t.part AND g.tgname = wanted.name
  CROSS JOIN LATERAL (SELECT coalesce((g.tgtype, g.tgfoid, g.tgattr::text, g.tgqual IS NULL, g.tgdeferrable, g.tgconstraint <> 0) =
    (wanted.type::smallint, wanted.function::oid, '', true, false, wanted.is_constraint)
    -- A dump of 0.1.0 has no arguments, and fence_adopt adds them.
    AND (g.tgparentid <> 0 OR fence_internal.declaration(g.oid) IS NOT NULL OR g.tgnargs = 0 AND t.protected IN (
      SELECT p.relation FROM fence_internal.protected AS p WHERE p.install <> ALL (SELECT i.install FROM fence_internal.install AS i))),
    false)) AS as_made(yes)
  WHERE t.relkind <> 'f' AND NOT (as_made.yes AND g.tgenabled = 'A')
  UNION ALL
  SELECT NULL, s.part, CASE WHEN s.has_rows THEN 'unregistered' ELSE 'detached' END, format('table %s', s.name),
    'all writes are refused', s.repair
  FROM (
    SELECT g.tgrelid AS part, format('%I.%I', n.nspname, c.relname) AS name, bool_or(g.tgfoid = 'fence_internal.check_row()'::regprocedure) AS has_rows,
      CASE WHEN bool_or(g.tgnargs = 1 AND g.tgname = 'fence_rows') THEN 'SELECT fence.fence_install()'
        ELSE string_agg(format('DROP TRIGGER %I ON %I.%I', g.tgname, n.nspname, c.relname), '; ' ORDER BY g.tgname) END AS repair
    FROM pg_catalog.pg_trigger AS g JOIN pg_catalog.pg_class AS c ON c.oid = g.tgrelid JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    WHERE g.tgfoid IN ('fence_internal.check_row()'::regprocedure, 'fence_internal.refuse_truncate()'::regprocedure) AND g.tgparentid = 0
      AND NOT EXISTS (SELECT FROM fence_internal.protected_part AS t WHERE t.part = g.tgrelid)
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_inherits AS i WHERE i.inhrelid = g.tgrelid AND i.inhdetachpending)
      -- The partitions of an unregistered table are mended with it.
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger AS clone WHERE clone.tgrelid = g.tgrelid AND clone.tgparentid <> 0
        AND clone.tgfoid = 'fence_internal.check_row()'::regprocedure)
    GROUP BY g.tgrelid, n.nspname, c.relname
  ) AS s;
END;
COMMENT ON FUNCTION fence_internal.protection_trigger_faults() IS
'Returns findings about Fence''s triggers on protected tables';

CREATE FUNCTION fence_internal.protection_faults(of regclass DEFAULT NULL)
RETURNS TABLE(protected regclass, part regclass, kind text, severity text, object text, problem text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.protected::regclass, f.part::regclass, w.kind, w.severity, f.object, format(w.problem, f.detail), f.repair
  FROM (
    SELECT * FROM fence_internal.protected_table_faults()
    UNION ALL SELECT * FROM fence_internal.key_faults()
    UNION ALL SELECT * FROM fence_internal.column_faults()
    UNION ALL SELECT * FROM fence_internal.declaration_faults($1)
    UNION ALL SELECT * FROM fence_internal.protection_trigger_faults()
    UNION ALL SELECT NULL, NULL, 'function', format('function fence_internal.%s()', p.name), NULL, p.repair
    FROM fence_internal.function_faults() AS p WHERE p.name IN ('check_row', 'refuse_truncate')
  ) AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind
  WHERE $1 IS NULL OR $1 IN (f.protected, f.part) OR f.kind = 'function';
END;
COMMENT ON FUNCTION fence_internal.protection_faults(regclass) IS
'Returns findings and repairs for one protected table, given by its root or a partition, or for all if NULL. protected is NULL for a finding that belongs to no protected table';
-- fence_verify: what stands in Fence's tables and cannot be, or should be looked at. Plain
-- SQL over the tables, in the caller's snapshot. Nothing here repairs anything.

CREATE FUNCTION fence_internal.record_hash(namespace text, key text)
RETURNS bigint IMMUTABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_record_hash';
COMMENT ON FUNCTION fence_internal.record_hash(text, text) IS 'Returns the hash of a namespace and key that is used in lock tags';
CREATE FUNCTION fence_internal.table_fault(own regclass)
RETURNS text STABLE STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_table_fault';
COMMENT ON FUNCTION fence_internal.table_fault(regclass) IS
'Returns why Fence refuses to use one of its tables, or NULL if the table is intact';

-- A row says which life of the key it belongs to by its epoch; -1 is of the present one.
CREATE VIEW fence_internal.live_record AS
SELECT r.namespace, r.key, r.epoch, r.writer, r.born, r.tail_at_claim, r.reset_last,
  greatest(r.trimmed, (SELECT max(m.trimmed) FROM fence_internal.trim_mark AS m
    WHERE m.namespace = r.namespace AND m.key = r.key AND (m.epoch = -1 OR m.epoch >= r.born))) AS trimmed
FROM fence_internal.record AS r WHERE r.deleted_at IS NULL;
COMMENT ON VIEW fence_internal.live_record IS 'Ownership records of undeleted keys, with the highest trimmed idx of each log';
CREATE VIEW fence_internal.live_entry AS
SELECT r.namespace, r.key, e.idx, e.epoch, r.epoch AS record_epoch, r.reset_last, r.trimmed
FROM fence_internal.live_record AS r JOIN fence_internal.entry AS e ON e.namespace = r.namespace AND e.key = r.key
WHERE e.idx > r.trimmed AND (e.epoch = -1 OR e.epoch >= r.born);
COMMENT ON VIEW fence_internal.live_entry IS 'Entries that are visible to readers';

-- Citus numbers its shards from 102008 on; partitions have four digits at most.
CREATE FUNCTION fence_internal.shard_suffix(own name) RETURNS text IMMUTABLE LANGUAGE sql
RETURN coalesce(substring(own::text, '_[0-9]{5,}$'), '');
COMMENT ON FUNCTION fence_internal.shard_suffix(name) IS
'Returns the suffix in the names of a Citus shard and its triggers, or an empty string for other tables';

-- What a trigger is for stands in its tgtype: 31 is before INSERT, UPDATE and DELETE of each
-- row, 34 before TRUNCATE. repair: the SQL that mends it; NULL: there is none.
CREATE FUNCTION fence_internal.own_guard_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('trigger %s on fence_internal.%s', f.name, f.table_name), ' (run fence_verify after the repair)',
    CASE WHEN f.kind = 'own_trigger_hollow' THEN format('DROP TRIGGER %I ON fence_internal.%I; ', f.name, f.table_name) ELSE '' END
    || CASE WHEN f.kind <> 'own_trigger_weak' THEN format('CREATE TRIGGER %I BEFORE %s ON fence_internal.%I FOR EACH %s EXECUTE FUNCTION %s(); ',
      f.name, f.events, f.table_name, f.each, f.function) ELSE '' END
    || format('ALTER TABLE fence_internal.%I ENABLE ALWAYS TRIGGER %I', f.table_name, f.name)
  FROM (
    SELECT c.relname AS table_name, wanted.*, own.function,
      CASE WHEN t.oid IS NULL THEN 'own_trigger_missing' WHEN t.tgenabled <> 'A' THEN 'own_trigger_weak' ELSE 'own_trigger_hollow' END AS kind
    FROM pg_catalog.pg_class AS c
    CROSS JOIN LATERAL (VALUES ('guard_rows' || fence_internal.shard_suffix(c.relname), 31, 'INSERT OR UPDATE OR DELETE', 'ROW'),
      ('guard_truncate' || fence_internal.shard_suffix(c.relname), 34, 'TRUNCATE', 'STATEMENT')) AS wanted(name, type, events, each)
    CROSS JOIN LATERAL (SELECT CASE c.relname WHEN 'access' THEN 'fence_internal.guard_access' ELSE 'fence_internal.guard' END) AS own(function)
    LEFT JOIN pg_catalog.pg_trigger AS t ON t.tgrelid = c.oid AND t.tgname = wanted.name
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (t.tgenabled, t.tgtype, t.tgfoid, t.tgattr::text, t.tgqual IS NULL) IS DISTINCT FROM
        ('A'::"char", wanted.type::smallint, own.function::regproc::oid, '', true)
  ) AS f
  UNION ALL
  SELECT CASE WHEN fence_internal.is_fired(t.oid) THEN 'own_trigger_observer' ELSE 'own_trigger_foreign' END, format('trigger %I on fence_internal.%I', t.tgname, c.relname), NULL,
    format('DROP TRIGGER %I ON fence_internal.%I', t.tgname, c.relname)
  FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_trigger AS t ON t.tgrelid = c.oid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p')
    AND t.tgname !~ format('^guard_(rows|truncate)%s$', fence_internal.shard_suffix(c.relname)) AND NOT t.tgisinternal AND t.tgparentid = 0
  UNION ALL
  SELECT 'own_function', format('function fence_internal.%s()', f.name), NULL, f.repair
  FROM fence_internal.function_faults() AS f WHERE f.name IN ('guard', 'guard_access');
END;
COMMENT ON FUNCTION fence_internal.own_guard_faults() IS 'Returns findings about the triggers on Fence''s tables';

-- A foreign part is named in what the calls say of it.
CREATE FUNCTION fence_internal.foreign_part_repair(own regclass, fault text)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.repair FROM (
    SELECT format('constraint %I of %I.%I', o.conname, n.nspname, c.relname) AS part,
      format('ALTER TABLE %I.%I DROP CONSTRAINT %I', n.nspname, c.relname, o.conname) AS repair
    FROM pg_catalog.pg_constraint AS o JOIN pg_catalog.pg_class AS c ON c.oid = o.conrelid
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    WHERE $1 IN (o.conrelid, o.confrelid) AND o.coninhcount = 0
    UNION ALL
    SELECT format('index %I.%I', n.nspname, c.relname), format('DROP INDEX %I.%I', n.nspname, c.relname)
    FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    WHERE i.indrelid = $1 AND NOT c.relispartition
    UNION ALL
    SELECT format('table %I.%I, which inherits from fence_internal.%I', n.nspname, c.relname, own.relname),
      format('ALTER TABLE %I.%I NO INHERIT fence_internal.%I', n.nspname, c.relname, own.relname)
    FROM pg_catalog.pg_inherits AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    JOIN pg_catalog.pg_class AS own ON own.oid = i.inhparent
    WHERE i.inhparent = $1
  ) AS p
  WHERE position('have the ' || fence_internal.escaped(p.part) || ', which Fence did not make' IN $2) > 0 LIMIT 1;
END;
COMMENT ON FUNCTION fence_internal.foreign_part_repair(regclass, text) IS
'Returns the SQL that removes the extra object named by fence_internal.table_fault, or NULL for other faults';

CREATE FUNCTION fence_internal.own_table_faults()
RETURNS TABLE(kind text, severity text, object text, problem text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT w.kind, w.severity, f.object, format(w.problem, f.detail), f.repair
  FROM (
    SELECT * FROM fence_internal.own_guard_faults()
    UNION ALL
    SELECT * FROM fence_internal.own_part_faults()
    UNION ALL
    SELECT 'own_fault', format('table fence_internal.%I', c.relname), f.fault, fence_internal.foreign_part_repair(c.oid, f.fault)
    FROM pg_catalog.pg_class AS c, fence_internal.table_fault(c.oid) AS f(fault)
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p') AND f.fault IS NOT NULL
    UNION ALL
    -- What a home knows of its keys is forgotten together, and on purpose (homes.sql).
    SELECT CASE c.relpersistence WHEN 'p' THEN 'own_logged' ELSE 'own_unlogged' END, format('table fence_internal.%I', c.relname), NULL,
      format('ALTER TABLE fence_internal.%I SET %s', c.relname, CASE c.relpersistence WHEN 'p' THEN 'UNLOGGED' ELSE 'LOGGED' END)
    FROM pg_catalog.pg_class AS c
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (c.relpersistence = 'p') = (c.relname IN ('life', 'delegation', 'request', 'campaign'))
    UNION ALL
    -- Also what a crash has not taken from there.
    SELECT 'own_logged', format('sequence fence_internal.%I', c.relname), NULL, format('ALTER SEQUENCE fence_internal.%I SET UNLOGGED', c.relname)
      || CASE c.relname WHEN 'life_began' THEN '; ALTER SEQUENCE fence_internal.life_began RESTART' ELSE '' END
    FROM pg_catalog.pg_class AS c
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'S' AND c.relpersistence = 'p'
  ) AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind;
END;
COMMENT ON FUNCTION fence_internal.own_table_faults() IS 'Returns findings about Fence''s tables, for fence_verify and fence_doctor';

-- Planned for the names at hand, so that one key is not looked for in all of the tables; and not in
-- SQL, whose parameters Citus does not plan.
CREATE FUNCTION fence_internal.verify_records(of_namespace text, of_key text)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  RETURN QUERY
  SELECT 'error', 'record', p.problem, r.namespace, r.key, NULL::bigint
  FROM fence_internal.record AS r, LATERAL (VALUES
    ('epoch is invalid', r.epoch < -1 OR (r.epoch = -1 AND r.writer <> E'\\x00000000000000000000000000000000')),
    ('writer is invalid', octet_length(r.writer) <> 16),
    ('stored log position is invalid', least(r.tail_at_claim, r.trimmed, r.reset_last) < -1),
    ('hash does not match the namespace and key', r.hash <> fence_internal.record_hash(r.namespace, r.key))
  ) AS p(problem, holds)
  WHERE p.holds AND ($1 IS NULL OR r.namespace = $1) AND ($2 IS NULL OR r.key = $2);
  RETURN QUERY
  SELECT 'error', 'record', 'log ends before the last idx noted in the ownership record', r.namespace, r.key, r.tail_at_claim
  FROM fence_internal.live_record AS r
  WHERE ($1 IS NULL OR r.namespace = $1) AND ($2 IS NULL OR r.key = $2)
    AND r.tail_at_claim > r.trimmed AND NOT EXISTS (
      SELECT FROM fence_internal.entry AS e
      WHERE e.namespace = r.namespace AND e.key = r.key AND e.idx >= r.tail_at_claim AND (e.epoch = -1 OR e.epoch >= r.born));
  RETURN QUERY
  SELECT 'error', 'namespace', CASE WHEN n.floor < -1 THEN 'floor is invalid' ELSE 'mode is invalid' END, n.namespace, NULL::text, NULL::bigint
  FROM fence_internal.namespace AS n
  WHERE ($1 IS NULL OR n.namespace = $1) AND $2 IS NULL
    AND (n.floor < -1 OR n.mode NOT IN ('required', 'unfenced', 'optional'));
  RETURN QUERY
  SELECT 'error', 'lease', 'epoch, writer or duration is invalid', l.namespace, l.key, NULL::bigint
  FROM fence_internal.lease AS l
  WHERE ($1 IS NULL OR l.namespace = $1) AND ($2 IS NULL OR l.key = $2)
    AND (l.epoch < 0 OR octet_length(l.writer) <> 16 OR l.length_ms NOT BETWEEN 100 AND 86400000);
  RETURN QUERY
  SELECT 'error', 'handover', 'epoch or label is invalid', h.namespace, h.key, NULL::bigint
  FROM fence_internal.handover AS h
  WHERE ($1 IS NULL OR h.namespace = $1) AND ($2 IS NULL OR h.key = $2) AND (h.epoch < 0 OR
    octet_length(h.label) > 255);
  RETURN QUERY
  SELECT DISTINCT 'error', 'history', 'a number, cause or label is invalid', h.namespace, h.key,
    NULL::bigint
  FROM fence_internal.history AS h
  WHERE ($1 IS NULL OR h.namespace = $1) AND ($2 IS NULL OR h.key = $2)
    AND (least(h.seq, h.epoch, h.held_ms, h.lease_ms, h.silent_ms, h.next_epoch, h.evicted) < 0
      OR h.seq = 9223372036854775807
      OR h.cause NOT IN ('deposed', 'failover', 'expired', 'released', 'superseded')
      OR greatest(octet_length(h.label), octet_length(h.next_label)) > 255);
  RETURN QUERY
  SELECT 'error', o.object, 'key has no ownership record', o.namespace, o.key, o.idx
  FROM (
    SELECT 'entry' AS object, e.namespace, e.key, min(e.idx) AS idx FROM fence_internal.entry AS e
    WHERE ($1 IS NULL OR e.namespace = $1) AND ($2 IS NULL OR e.key = $2) GROUP BY e.namespace, e.key
    UNION ALL SELECT DISTINCT 'value', v.namespace, v.key, NULL::bigint FROM fence_internal.value AS v
    WHERE ($1 IS NULL OR v.namespace = $1) AND ($2 IS NULL OR v.key = $2)
    UNION ALL SELECT DISTINCT 'trim mark', m.namespace, m.key, NULL::bigint FROM fence_internal.trim_mark AS m
    WHERE ($1 IS NULL OR m.namespace = $1) AND ($2 IS NULL OR m.key = $2)
    UNION ALL SELECT 'lease', l.namespace, l.key, NULL::bigint FROM fence_internal.lease AS l
    WHERE ($1 IS NULL OR l.namespace = $1) AND ($2 IS NULL OR l.key = $2)
  ) AS o
  WHERE NOT EXISTS (SELECT FROM fence_internal.record AS r WHERE r.namespace = o.namespace AND r.key = o.key);
END
$$;
COMMENT ON FUNCTION fence_internal.verify_records(text, text) IS
'Returns fence_verify findings about ownership records and rows that lack one';

-- Of each kind the first one of a key, so that a log that counts in steps says it once.
CREATE FUNCTION fence_internal.verify_entries(of_namespace text, of_key text)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  RETURN QUERY
  SELECT p.severity, 'entry', p.problem, e.namespace, e.key, min(p.idx)
  FROM (
    SELECT l.namespace, l.key, l.idx, l.epoch, l.record_epoch, l.reset_last,
      lag(l.idx, 1, CASE WHEN l.trimmed >= 0 THEN l.trimmed END) OVER earlier AS previous_idx,
      max(l.epoch) FILTER (WHERE l.idx > l.reset_last) OVER earlier AS highest_epoch
    FROM fence_internal.live_entry AS l
    WHERE ($1 IS NULL OR l.namespace = $1) AND ($2 IS NULL OR l.key = $2)
    WINDOW earlier AS (PARTITION BY l.namespace, l.key ORDER BY l.idx, l.epoch)
  ) AS e, LATERAL (VALUES
    ('error', 'epoch is above the epoch of the ownership record', CASE WHEN e.epoch > e.record_epoch AND e.idx > e.reset_last THEN e.idx END),
    ('error', 'idx is stored more than once', CASE WHEN e.idx = e.previous_idx THEN e.idx END),
    ('info', 'log has a gap at this idx that no trim explains', CASE WHEN e.idx - 1 > e.previous_idx THEN e.previous_idx + 1 END),
    ('info', 'epoch is below that of an earlier idx, which a later owner filled in',
      CASE WHEN e.epoch <> -1 AND e.epoch < e.highest_epoch AND e.idx > e.reset_last THEN e.idx END)
  ) AS p(severity, problem, idx)
  WHERE p.idx IS NOT NULL GROUP BY p.severity, p.problem, e.namespace, e.key;
  RETURN QUERY
  SELECT 'error', 'entry', 'idx or epoch is invalid', e.namespace, e.key, min(e.idx)
  FROM fence_internal.entry AS e
  WHERE ($1 IS NULL OR e.namespace = $1) AND ($2 IS NULL OR e.key = $2) AND (e.idx < 0 OR e.epoch < -1)
  GROUP BY e.namespace, e.key;
END
$$;
COMMENT ON FUNCTION fence_internal.verify_entries(text, text) IS 'Returns fence_verify findings about entries';

-- Keeps the plan of what is asked of the catalogs.
CREATE FUNCTION fence_internal.verify(of_namespace text, of_key text)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN QUERY SELECT t.severity, t.object, t.problem, NULL::text, NULL::text, NULL::bigint FROM fence_internal.own_table_faults() AS t;
  RETURN QUERY SELECT * FROM fence_internal.verify_records(of_namespace, of_key);
  RETURN QUERY SELECT * FROM fence_internal.verify_entries(of_namespace, of_key);
END
$$;
COMMENT ON FUNCTION fence_internal.verify(text, text) IS 'Returns all fence_verify findings, using the caller''s privileges';

-- With the rights of the owner, who alone may read the tables: EXECUTE on it is the right to
-- call it, as with the calls in C. It takes two texts and writes nothing.
CREATE FUNCTION fence.fence_verify(namespace text DEFAULT NULL, key text DEFAULT NULL)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
BEGIN ATOMIC
  SELECT * FROM fence_internal.verify($1, $2);
END;
COMMENT ON FUNCTION fence.fence_verify(text, text) IS
'Checks Fence''s stored data for a namespace and key (all if NULL), and returns one row for each problem, with the first affected idx. Severity error means damage, info means something unusual, and no rows means that nothing was found. For administrators; it only reads the caller''s snapshot.';
-- What fence_doctor finds of record locks.
CREATE FUNCTION fence_internal.home_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'counter_set_back', 'sequence fence_internal.delegation_counter', h.highest::text,
    format('SELECT setval(''fence_internal.delegation_counter'', %s)', h.highest)
  FROM fence_internal.home_state() AS h WHERE h.counter < h.highest
  UNION ALL
  SELECT 'membership_staged', 'membership', h.epoch::text, format('SELECT fence.membership_activate(%s)', h.epoch)
  FROM fence_internal.home_state() AS h WHERE NOT h.active AND h.sound AND fence.membership_current()->'homes' <> '[]'
  UNION ALL
  -- Where there are others, each must be told the same.
  SELECT 'membership_empty', 'membership', h.epoch::text, format('-- install a membership that lists the homes on every home; if this is the only one: SELECT fence.membership_install(%s, %L)',
    h.epoch + 1, jsonb_build_array(fence.membership_current()->'home'))
  FROM fence_internal.home_state() AS h WHERE h.sound AND fence.membership_current()->'homes' = '[]'
  UNION ALL
  SELECT 'membership_strange', 'membership', NULL, '-- run the same version of Fence on all homes, then call fence.membership_install with a higher epoch on each'
  FROM fence_internal.home_state() AS h WHERE NOT h.sound;
END;
COMMENT ON FUNCTION fence_internal.home_faults() IS 'Returns fence_doctor findings about the membership and the token counter';
-- What fence_doctor finds of the server's settings and of replication.

-- A setting as the server has it, without what the caller's session, role or database makes of
-- it: where that hides it, as the files say, which an owner who is no superuser may not read.
CREATE FUNCTION fence_internal.server_setting(name text) RETURNS text STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  found pg_catalog.record;
  written pg_catalog.text;
BEGIN
  SELECT s.setting, s.boot_val, s.source INTO found FROM pg_settings AS s WHERE s.name = $1;
  IF found.source IN ('default', 'environment variable', 'configuration file', 'command line',
    'override')
  THEN
    RETURN found.setting;
  END IF;
  IF has_table_privilege('pg_file_settings', 'SELECT')
    AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE')
  THEN
    SELECT f.setting INTO written FROM pg_file_settings AS f
    WHERE lower(f.name) = lower($1) AND f.applied ORDER BY f.seqno DESC LIMIT 1;
  END IF;
  RETURN coalesce(written, found.boot_val);
END
$$;
COMMENT ON FUNCTION fence_internal.server_setting(text) IS
'Returns the server-wide value of a setting, ignoring session, role and database overrides,'
' or NULL if it does not exist';

-- Providers refuse ALTER SYSTEM, and give the installer no superuser.
CREATE FUNCTION fence_internal.set_call(name text, value text) RETURNS text STABLE LANGUAGE sql
RETURN format(CASE WHEN fence_internal.is_extension() OR has_parameter_privilege($1, 'ALTER SYSTEM')
  THEN 'ALTER SYSTEM SET %s = %s; SELECT pg_reload_conf()'
  ELSE '-- set %s = %s in the server''s or the provider''s configuration' END, $1, $2);
COMMENT ON FUNCTION fence_internal.set_call(text, text) IS
'Returns the repair that changes a setting of the server';

CREATE FUNCTION fence_internal.setting_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT s.name, format('setting %s', s.name), NULL::text, fence_internal.set_call(s.name, s.wanted)
  FROM (VALUES
    ('fsync', '^off$', 'on'), ('full_page_writes', '^off$', 'on'),
    ('hot_standby_feedback', '^on$', 'off'), ('vacuum_defer_cleanup_age', '[^0]', '0'),
    ('old_snapshot_threshold', '^[^-]', '-1'),
    ('synchronous_commit', '^(off|false|no|0)$', 'on')) AS s(name, is_weak, wanted)
  WHERE lower(fence_internal.server_setting(s.name)) ~ s.is_weak
    -- Neon runs without fsync, because its storage keeps the WAL and the pages.
    AND NOT (s.name IN ('fsync', 'full_page_writes')
      AND coalesce(current_setting('neon.timeline_id', true), '') <> '')
  UNION ALL
  SELECT 'event_triggers_off', 'setting event_triggers', NULL,
    fence_internal.set_call('event_triggers', 'on')
  WHERE lower(fence_internal.server_setting('event_triggers')) ~ '^(off|false|no|0)$';
END;
COMMENT ON FUNCTION fence_internal.setting_faults() IS
'Returns fence_doctor findings about server settings';

-- Logical subscribers and WAL archivers cannot be promoted. The body is a string, because a stored
-- dependency on a statistics view can stop an upgrade to another major version.
CREATE FUNCTION fence_internal.standbys(OUT names text, OUT configured text, OUT repair text)
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT s.names, nullif(fence_internal.server_setting('synchronous_standby_names'), ''),
    fence_internal.set_call('synchronous_standby_names',
      quote_literal(format('ANY 1 (%s)', s.names)))
  FROM (SELECT string_agg(DISTINCT quote_ident(r.application_name), ', ')
    FROM pg_stat_replication AS r
    WHERE r.state = 'streaming' AND r.application_name NOT IN ('pg_basebackup', 'pg_receivewal')
      AND NOT EXISTS (
        SELECT FROM pg_replication_slots AS l
        WHERE l.active_pid = r.pid AND l.slot_type = 'logical')) AS s(names)
$$;
COMMENT ON FUNCTION fence_internal.standbys() IS
'Returns the connected standbys, the configured synchronous ones,'
' and the repair that makes a commit wait for one';

CREATE FUNCTION fence_internal.replication_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'no_synchronous_standby', 'setting synchronous_standby_names', NULL, s.repair
  FROM fence_internal.standbys() AS s
  WHERE s.names IS NOT NULL AND s.configured IS NULL AND NOT pg_is_in_recovery()
  UNION ALL
  SELECT 'subscription', format('table %s', t.name), quote_ident(s.subname),
    fence_internal.protect_call(p.relation, NULL, 'apply')
  FROM fence_internal.protected AS p
  JOIN fence_internal.protected_part AS t ON t.protected = p.relation
  JOIN pg_catalog.pg_subscription_rel AS r ON r.srrelid = t.part
  JOIN pg_catalog.pg_subscription AS s ON s.oid = r.srsubid
  WHERE p.subscriber = 'refuse'
    AND NOT (EXISTS (
        SELECT FROM pg_catalog.pg_subscription_rel AS own
        WHERE own.srrelid = 'fence_internal.record'::regclass)
      AND fence.fence_capabilities()->'fencing' = 'false');
END;
COMMENT ON FUNCTION fence_internal.replication_faults() IS
'Returns fence_doctor findings about standbys and subscriptions';

CREATE FUNCTION fence_internal.lineage_faults(capabilities jsonb)
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, 'database', NULL, f.repair FROM (VALUES
    ('not_adopted', 'was restored', 'SELECT fence.fence_adopt()'),
    ('subscriber', 'is a subscriber', '-- ' || (ARRAY['ZF007',
      'lineage_changed: Fence refuses writes because this database is a subscriber and has not'
      ' been adopted',
      'stop the publisher''s writers, wait until the subscription has caught up, then run SELECT'
      ' fence.fence_adopt()'])[3])) AS f(kind, words, repair)
  WHERE strpos($1->>'reason', f.words) > 0;
END;
COMMENT ON FUNCTION fence_internal.lineage_faults(jsonb) IS
'Returns the fence_doctor finding for the reason in fence_capabilities why writes are refused';
-- What fence_doctor finds of roles: who could get round the fence, and who could hold it up.
-- A writer is a role that can log in and was given fence_grant_writer, itself or by what it is
-- a member of, whether it inherits the right or has to SET ROLE for it.

-- Each role is a member of itself here: a join finds both, where an OR would go through all of
-- it for each row.
-- Reads pg_auth_members, because pg_has_role is always true for a superuser.
CREATE VIEW fence_internal.membership(member, role) AS
WITH RECURSIVE direct(member, role) AS (
  SELECT a.member, a.roleid FROM pg_catalog.pg_auth_members AS a
  -- The owner of the database is the one member of pg_database_owner.
  UNION ALL SELECT d.datdba, r.oid FROM pg_catalog.pg_database AS d, pg_catalog.pg_roles AS r
  WHERE d.datname = current_database() AND r.rolname = 'pg_database_owner'
), m(member, role) AS (
  SELECT r.oid, r.oid FROM pg_catalog.pg_roles AS r
  UNION
  SELECT m.member, d.role FROM m JOIN direct AS d ON d.member = m.role
)
SELECT m.member, m.role FROM m;
COMMENT ON VIEW fence_internal.membership IS
'Direct and indirect role memberships. Each role also appears as a member of itself';

CREATE VIEW fence_internal.writer AS
SELECT r.oid, r.rolname AS name, r.rolsuper AS is_superuser, reach.creates_roles,
  NOT reach.is_superuser AS is_bound
FROM pg_catalog.pg_roles AS r
JOIN (SELECT m.member, bool_or(s.rolsuper) AS is_superuser,
      bool_or(s.rolcreaterole) AS creates_roles, bool_or(a.role IS NOT NULL) AS may_write
    FROM fence_internal.membership AS m JOIN pg_catalog.pg_roles AS s ON s.oid = m.role
    LEFT JOIN fence_internal.access AS a
      ON a.role = m.role AND a.may_write
        -- The installer of the SQL edition may have joined a writer to evict it, and brings its own
        -- members.
        AND (a.role = m.member OR fence_internal.is_extension()
          OR NOT (pg_has_role(m.member, fence_internal.fence_owner(), 'MEMBER')
            AND a.role <> fence_internal.fence_owner()
            AND pg_has_role(fence_internal.fence_owner(), a.role, 'MEMBER')))
    GROUP BY m.member) AS reach
  ON reach.member = r.oid
WHERE r.rolcanlogin AND reach.may_write;
COMMENT ON VIEW fence_internal.writer IS
'Login roles that may write. is_bound means that the role cannot act as a superuser,'
' and creates_roles includes CREATEROLE obtained through membership';

-- From 16 on a role is a member by the grant of a certain role, which has to be named.
CREATE FUNCTION fence_internal.leave_call(member oid, role oid)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT string_agg(format('REVOKE %I FROM %I', pg_get_userbyid(a.roleid),
        pg_get_userbyid(a.member))
      || CASE
        WHEN current_setting('server_version_num')::integer >= 160000
          THEN format(' GRANTED BY %I', pg_get_userbyid(a.grantor))
        ELSE '' END,
    '; ')
  FROM pg_catalog.pg_auth_members AS a
  WHERE a.member = $1
    AND EXISTS (
      SELECT FROM fence_internal.membership AS m WHERE m.member = a.roleid AND m.role = $2);
END;
COMMENT ON FUNCTION fence_internal.leave_call(oid, oid) IS
'Returns the REVOKE statements that end a role''s direct and indirect membership in another role';

CREATE FUNCTION fence_internal.stop_writing_call(writer oid)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT string_agg(DISTINCT CASE
      WHEN a.role = $1 THEN format('SELECT fence.fence_revoke_writer(%L)', pg_get_userbyid($1))
      ELSE fence_internal.leave_call($1, a.role) END,
    '; ')
  FROM fence_internal.access AS a
  JOIN fence_internal.membership AS m ON m.member = $1 AND m.role = a.role WHERE a.may_write;
END;
COMMENT ON FUNCTION fence_internal.stop_writing_call(oid) IS
'Returns the statements that remove a role''s write access,'
' whether granted directly or through membership';

CREATE FUNCTION fence_internal.writer_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('role %I', f.name), f.detail, f.repair
  FROM (
    -- 10 made the cluster, and stays a superuser.
    SELECT 'writer_superuser' AS kind, w.name, NULL AS detail,
      CASE
        WHEN w.oid IN (10, e.owner) THEN fence_internal.stop_writing_call(w.oid)
        ELSE format('ALTER ROLE %I NOSUPERUSER', w.name) END AS repair
    FROM fence_internal.writer AS w, fence_internal.fence_owner() AS e(owner) WHERE w.is_superuser
    UNION ALL
    SELECT 'writer_becomes_superuser', w.name, quote_ident(r.rolname),
      fence_internal.leave_call(w.oid, r.oid)
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
    JOIN pg_catalog.pg_roles AS r ON r.oid = m.role WHERE r.rolsuper AND NOT w.is_superuser
    UNION ALL
    SELECT 'writer_leaves_database', w.name, quote_ident(r.rolname),
      fence_internal.leave_call(w.oid, r.oid)
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
    JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
    WHERE r.rolname IN ('pg_execute_server_program', 'pg_write_server_files') AND w.is_bound
    UNION ALL
    SELECT 'writer_creates_roles', w.name, NULL,
      (SELECT string_agg(CASE r.oid
            WHEN w.oid THEN format('ALTER ROLE %I NOCREATEROLE', w.name)
            ELSE fence_internal.leave_call(w.oid, r.oid) END,
          '; ')
        FROM fence_internal.membership AS m JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
        WHERE m.member = w.oid AND r.rolcreaterole)
    FROM fence_internal.writer AS w
    WHERE w.is_bound AND w.creates_roles AND current_setting('server_version_num')::integer < 160000
    UNION ALL
    SELECT 'writer_owns_fence', w.name, NULL,
      CASE w.oid
        WHEN e.owner THEN fence_internal.stop_writing_call(w.oid)
        ELSE fence_internal.leave_call(w.oid, e.owner) END
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
    JOIN fence_internal.fence_owner() AS e(owner) ON e.owner = m.role WHERE w.is_bound
    UNION ALL
    -- These memberships reach Fence's tables without a grant. Fence's owner has that anyway.
    SELECT k.kind, r.rolname, k.detail, fence_internal.leave_call(r.oid, m.role)
    FROM fence_internal.fence_owner() AS e(owner),
      LATERAL (VALUES
        ('write_all_data', to_regrole('pg_write_all_data')::oid,
          CASE
            WHEN fence_internal.is_extension()
              THEN 'lock any table, write to any unprotected table and reset the token counter'
            ELSE 'change Fence''s tables directly, and so bypass the check' END),
        ('read_all_data', to_regrole('pg_read_all_data')::oid, NULL),
        ('administrator', e.owner, quote_ident(pg_get_userbyid(e.owner)))) AS k(kind, role, detail)
    JOIN fence_internal.membership AS m ON m.role = k.role
    JOIN pg_catalog.pg_roles AS r ON r.oid = m.member
    WHERE r.rolcanlogin AND NOT r.rolsuper AND r.oid <> e.owner
      AND (k.kind <> 'administrator'
        OR r.oid NOT IN (SELECT w.oid FROM fence_internal.writer AS w))) AS f;
END;
COMMENT ON FUNCTION fence_internal.writer_faults() IS
'Returns fence_doctor findings about role attributes and memberships';

-- A role from which a writer has its right to write must not own what it writes to; the members
-- of another one need not be members.
CREATE FUNCTION fence_internal.should_leave(writer oid, owner oid)
RETURNS boolean STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT $1 <> $2 AND $2 <> to_regrole('pg_database_owner')::oid
    AND NOT EXISTS (SELECT FROM fence_internal.access AS a WHERE a.may_write AND a.role = $2);
END;
COMMENT ON FUNCTION fence_internal.should_leave(oid, oid) IS
'Returns true if the repair should remove a writer from the owning role rather than change the'
' owner of the table or schema';

-- Grantee 0 is PUBLIC: everybody.
CREATE VIEW fence_internal.grantee(role, grantee) AS
SELECT m.member, m.role FROM fence_internal.membership AS m
UNION ALL SELECT r.oid, 0 FROM pg_catalog.pg_roles AS r;
COMMENT ON VIEW fence_internal.grantee IS
'Grantees through which each role receives privileges, including PUBLIC';

CREATE FUNCTION fence_internal.privilege_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'writer_owns_table', format('role %I', w.name), t.protected_name,
    string_agg(DISTINCT CASE
        WHEN fence_internal.should_leave(w.oid, c.relowner)
          THEN fence_internal.leave_call(w.oid, c.relowner)
        WHEN c.relowner = e.owner THEN fence_internal.stop_writing_call(w.oid)
        ELSE format('ALTER TABLE %s OWNER TO %I', t.name, pg_get_userbyid(e.owner)) END,
      '; ')
  FROM fence_internal.fence_owner() AS e(owner), fence_internal.writer AS w
  JOIN fence_internal.membership AS m ON m.member = w.oid
  JOIN pg_catalog.pg_class AS c ON c.relowner = m.role
  JOIN fence_internal.protected_part AS t ON t.part = c.oid WHERE w.is_bound
  GROUP BY w.name, t.protected_name
  UNION ALL
  SELECT 'writer_owns_schema', format('role %I', w.name), quote_ident(n.nspname),
    CASE
      WHEN fence_internal.should_leave(w.oid, n.nspowner)
        THEN fence_internal.leave_call(w.oid, n.nspowner)
      ELSE format('ALTER SCHEMA %I OWNER TO %I', n.nspname, pg_get_userbyid(e.owner)) END
  FROM fence_internal.fence_owner() AS e(owner), fence_internal.writer AS w
  JOIN fence_internal.membership AS m ON m.member = w.oid
  JOIN pg_catalog.pg_namespace AS n ON n.nspowner = m.role
  WHERE w.is_bound AND n.nspowner <> e.owner
    AND EXISTS (
      SELECT FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
      WHERE c.relnamespace = n.oid)
  UNION ALL
  SELECT 'writer_privilege', format('role %I', w.name),
    format('%s on %s', string_agg(DISTINCT a.privilege_type, ', '), t.protected_name),
    string_agg(DISTINCT format('REVOKE %s ON %s FROM %s', a.privilege_type, t.name,
        CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END),
      '; ')
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
  CROSS JOIN aclexplode(c.relacl) AS a JOIN fence_internal.grantee AS m ON m.grantee = a.grantee
  JOIN fence_internal.writer AS w ON w.oid = m.role
  WHERE w.is_bound AND a.privilege_type IN ('TRUNCATE', 'TRIGGER') AND a.grantee <> c.relowner
  GROUP BY w.name, t.protected_name
  UNION ALL
  -- Whoever owns the table can do more, and writers are named above.
  SELECT 'trigger_privilege',
    CASE a.grantee WHEN 0 THEN 'role PUBLIC' ELSE format('role %I', pg_get_userbyid(a.grantee)) END,
    t.protected_name,
    string_agg(format('REVOKE TRIGGER ON %s FROM %s', t.name,
          CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END),
        '; '
      ORDER BY t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part
  CROSS JOIN aclexplode(c.relacl) AS a
  WHERE a.privilege_type = 'TRIGGER' AND a.grantee <> c.relowner
    AND a.grantee NOT IN (
      SELECT m.grantee FROM fence_internal.grantee AS m
      JOIN fence_internal.writer AS w ON w.oid = m.role WHERE w.is_bound)
  GROUP BY a.grantee, t.protected_name
  UNION ALL
  SELECT 'parameter', format('role %I', r.rolname), p.parname,
    string_agg(DISTINCT format('REVOKE ALL ON PARAMETER %s FROM %s', p.parname,
        CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END),
      '; ')
  FROM pg_catalog.pg_parameter_acl AS p CROSS JOIN aclexplode(p.paracl) AS a
  JOIN fence_internal.grantee AS m ON m.grantee = a.grantee
  JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
  WHERE r.rolcanlogin AND NOT r.rolsuper AND r.oid <> fence_internal.fence_owner()
    AND (p.parname = 'session_replication_role'
      OR p.parname = 'event_triggers' AND fence_internal.is_extension())
  GROUP BY r.rolname, p.parname;
END;
COMMENT ON FUNCTION fence_internal.privilege_faults() IS
'Returns fence_doctor findings about object ownership and privileges';

-- As a session of the role begins in this database, unless its client says otherwise.
CREATE FUNCTION fence_internal.role_setting(role oid, name text)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT substr(c.setting, length($2) + 2)
  FROM pg_catalog.pg_db_role_setting AS s, unnest(s.setconfig) AS c(setting)
  WHERE s.setrole IN ($1, 0)
    AND s.setdatabase IN (0,
      (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database()))
    AND starts_with(c.setting, $2 || '=')
  ORDER BY s.setrole <> 0 DESC, s.setdatabase <> 0 DESC LIMIT 1;
END;
COMMENT ON FUNCTION fence_internal.role_setting(oid, text) IS
'Returns the value of a setting that applies to a role in this database,'
' or NULL if the server''s value applies';

CREATE FUNCTION fence_internal.milliseconds(written text)
RETURNS numeric IMMUTABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT round(f.found[1]::numeric * CASE f.found[4]
    WHEN 'us' THEN 0.001
    WHEN 's' THEN 1000
    WHEN 'min' THEN 60000
    WHEN 'h' THEN 3600000
    WHEN 'd' THEN 86400000
    ELSE 1 END)
  FROM (SELECT regexp_match($1,
    E'^\\s*[+]{0,1}(([0-9]+[.]{0,1}[0-9]*|[.][0-9]+)([eE][+-]{0,1}[0-9]+){0,1})'
    '\\s*(us|ms|s|min|h|d|)\\s*$'))
    AS f(found);
END;
COMMENT ON FUNCTION fence_internal.milliseconds(text) IS
'Converts a time setting to milliseconds, or returns NULL if its format is not recognized';

-- The narrowest form of ALTER ROLE: it goes before all others.
CREATE FUNCTION fence_internal.role_setting_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  WITH server AS MATERIALIZED (
    SELECT s.name, fence_internal.server_setting(s.name) AS value
    FROM (VALUES
      ('idle_in_transaction_session_timeout'), ('statement_timeout'), ('lock_timeout'),
      ('synchronous_commit')) AS s(name))
  SELECT f.kind, format('role %I', w.name), w.lock::text,
    format('ALTER ROLE %I IN DATABASE %I SET %s', w.name, current_database(), f.wanted)
  FROM (SELECT r.name,
      fence_internal.milliseconds(
        max(r.value) FILTER (WHERE r.setting = 'idle_in_transaction_session_timeout')) AS idle,
      fence_internal.milliseconds(
        max(r.value) FILTER (WHERE r.setting = 'statement_timeout')) AS statement,
      fence_internal.milliseconds(max(r.value) FILTER (WHERE r.setting = 'lock_timeout')) AS lock,
      lower(max(r.value) FILTER (WHERE r.setting = 'synchronous_commit')) AS commit
    FROM (SELECT w.name, server.name AS setting,
        coalesce(fence_internal.role_setting(w.oid, server.name), server.value) AS value
      FROM fence_internal.writer AS w CROSS JOIN server) AS r
    GROUP BY r.name) AS w
  CROSS JOIN LATERAL (
    SELECT 'idle_timeout' AS kind, 'idle_in_transaction_session_timeout = ''1min''' AS wanted
    WHERE w.idle = 0
    UNION ALL SELECT 'statement_timeout', 'statement_timeout = ''5min''' WHERE w.statement = 0
    UNION ALL
    SELECT 'timeout_order', format('lock_timeout = %s', least(2 * w.idle, 2147483647))
    WHERE w.lock > 0 AND w.idle >= w.lock
    UNION ALL
    SELECT 'writer_asynchronous', 'synchronous_commit = on'
    WHERE w.commit IN ('off', 'false', 'no', '0')
      AND (SELECT lower(s.value) FROM server AS s WHERE s.name = 'synchronous_commit') NOT IN (
        'off', 'false', 'no', '0')) AS f;
END;
COMMENT ON FUNCTION fence_internal.role_setting_faults() IS
'Returns fence_doctor findings about the settings of writer roles in this database';
-- What fence_doctor finds of keys that pile up. SQLite's doctor_keys.cc has the same rule.

-- It reads about 256 pages of records, however many there are.
CREATE FUNCTION fence_internal.idle_key_faults()
RETURNS TABLE(kind text, object text, detail text, repair text)
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  samples pg_catalog.numeric := pg_relation_size('fence_internal.record') / (256 * 8192.0);
BEGIN
  IF samples < 4 THEN  -- too small for so many keys
    RETURN;
  END IF;
  -- Each LIMIT keeps the planner from reading a whole table for a join.
  RETURN QUERY
  SELECT 'keys_idle', format('namespace %s', n.namespace) COLLATE "default",
    round(n.idle * samples, -4)::text,
    CASE WHEN n.claimed
      THEN '-- none: keys of this namespace are claimed at chosen epochs, which a higher floor'
        ' could refuse'
      ELSE '-- remove them with "fence sweep", unless the application chooses epochs in this'
        ' namespace: the raised floor refuses low ones' END
  FROM (SELECT r.namespace, bool_or(r.epoch >= 0 AND h.at IS NULL) AS claimed,
      count(*) FILTER (WHERE h.at < now() - interval '7 days' AND r.trimmed < 0
        AND (SELECT true FROM fence_internal.entry AS e
          WHERE (e.namespace, e.key) = (r.namespace, r.key) LIMIT 1) IS NULL
        AND (SELECT true FROM fence_internal.value AS v
          WHERE (v.namespace, v.key) = (r.namespace, r.key) AND v.value IS NOT NULL
            AND v.name <> ALL (
              '{fence.tick, fence.attempted, fence.finished, fence.skipped, fence.step}')
          LIMIT 1) IS NULL) AS idle
    FROM fence_internal.record AS r TABLESAMPLE SYSTEM (100 / samples) REPEATABLE (0)
    LEFT JOIN LATERAL (SELECT one.at FROM fence_internal.handover AS one
      WHERE (one.namespace, one.key, one.epoch) = (r.namespace, r.key, r.epoch) LIMIT 1) AS h
      ON true
    GROUP BY r.namespace) AS n
  -- Below 100,000 by the sample's error. A few rows of a huge table prove nothing.
  WHERE n.idle * samples >= 85000 AND n.idle >= 10;
END $$;
COMMENT ON FUNCTION fence_internal.idle_key_faults() IS
'Returns fence_doctor findings about namespaces with many old keys that hold no data';
CREATE FUNCTION fence_internal.standby_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, 'policy', coalesce(s.names, s.configured), f.repair
  FROM fence_internal.standbys() AS s, (SELECT EXISTS (SELECT FROM fence_internal.policy)) AS p(quorum),
    LATERAL (VALUES
      ('policy_local', NOT p.quorum AND coalesce(s.names, s.configured) IS NOT NULL,
        'SELECT fence.fence_policy_set(''quorum'')'),
      ('quorum_without_standby', p.quorum AND (s.configured IS NULL OR current_setting('max_wal_senders') = '0'),
        CASE WHEN s.names IS NULL THEN 'SELECT fence.fence_policy_set(''local'')' ELSE s.repair END)
    ) AS f(kind, applies, repair)
  WHERE f.applies AND NOT pg_is_in_recovery();
END;
COMMENT ON FUNCTION fence_internal.standby_faults() IS 'Returns fence_doctor findings about standbys and the policy';
-- What is left of refusals when their transactions are rolled back. Kept beside the
-- tables, so that a refused transaction can leave it; lost when the server restarts.

CREATE FUNCTION fence_internal.refusals()
RETURNS TABLE(number bigint, at timestamptz, pid integer, role oid, application_name text, code text, namespace text, key text,
  asserted_epoch bigint, asserted_writer text, stored_epoch bigint, stored_writer text)
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_refusals';
COMMENT ON FUNCTION fence_internal.refusals() IS 'Returns the latest refusals in the namespaces that the caller may read';
CREATE FUNCTION fence_internal.stat()
RETURNS TABLE(code text, name text, count bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_stat';
COMMENT ON FUNCTION fence_internal.stat() IS 'Returns the number of errors with each ZF code in this database';

CREATE VIEW fence.fence_refusals AS
SELECT r.at, r.pid, pg_catalog.pg_get_userbyid(r.role) AS role, r.application_name, r.code, r.namespace, r.key,
  r.asserted_epoch, r.asserted_writer, r.stored_epoch, r.stored_writer
FROM fence_internal.refusals() AS r ORDER BY r.number;
COMMENT ON VIEW fence.fence_refusals IS
'The latest 512 refusals of ownership and the latest 128 writes to protected tables without an assertion, oldest first, with the session and the asserted and stored owner. Writers appear as fingerprints. Rows survive a rollback but not a server restart.';

CREATE VIEW fence.fence_stat AS
SELECT s.code, s.name, s.count FROM fence_internal.stat() AS s;
COMMENT ON VIEW fence.fence_stat IS
'Number of times that each ZF error was raised in this database since the server started. count is NULL if Fence cannot store the counters, and the server log then gives the reason.';
-- A row applies to every function and view of its name. Without one, a function is for
-- administrators.
--
--   access      which grant includes it: 'read' (readers and writers) or 'write' (writers)
--   overloaded  it also takes integers and UUIDs as its key, writer, executor and shard
--               (overloads.sql)
--   routed      Citus runs it on the node of its key (distribution.sql)
CREATE FUNCTION fence_internal.traits()
RETURNS TABLE(name name, access text, overloaded boolean, routed boolean)
IMMUTABLE LANGUAGE sql
BEGIN ATOMIC
  VALUES
    -- Leases
    ('fence_acquire',              'write', true,  true),
    ('try_fence_acquire',          'write', true,  true),
    ('fence_lock',                 'write', true,  true),
    ('try_fence_lock',             'write', true,  true),
    ('fence_renew',                'write', true,  true),
    ('fence_release',              'write', true,  true),
    ('fence_campaign',             'write', true,  true),
    ('fence_resign',               'write', true,  true),
    ('fence_depose',               'write', true,  true),
    ('fence_renew_many',           'write', false, false),
    ('fence_leases',               'read',  false, false),
    ('fence_candidates',           'read',  false, false),
    ('fence_history',              'read',  false, false),
    -- Scheduled jobs
    ('fence_once',                 'write', true,  true),
    ('fence_finish',               'write', true,  true),
    ('fence_step',                 'write', true,  false),
    -- Logs and values
    ('oplog_metadata_upsert',      'write', true,  true),
    ('try_oplog_metadata_upsert',  'write', true,  true),
    ('oplog_metadata_upsert_many', 'write', true,  false),
    ('fenced_append',              'write', true,  true),
    ('fenced_append_text',         'write', true,  true),
    ('fenced_append_many',         'write', true,  true),
    ('fenced_drop_prefix',         'write', true,  true),
    ('fenced_delete',              'write', true,  true),
    ('fenced_put',                 'write', true,  true),
    ('fenced_put_text',            'write', true,  true),
    ('fenced_remove',              'write', true,  true),
    ('fenced_publish',             'write', false, true),
    ('fence_drain',                'write', true,  true),
    ('fence_evict',                'write', true,  true),
    ('fence_check',                'read',  true,  true),
    ('oplog_read',                 'read',  true,  true),
    ('oplog_keys',                 'read',  false, false),
    ('oplog_metadata',             'read',  false, false),
    ('oplog_entries',              'read',  false, false),
    ('oplog_status',               'read',  false, false),
    ('fenced_values',              'read',  false, false),
    ('fence_holders',              'read',  false, false),
    -- Protected tables. An assertion counts on the node where it is made.
    ('fence_assert',               'write', true,  false),
    ('fence_assert_many',          'write', true,  false),
    ('fence_assert_keys',          'write', true,  false),
    ('fence_assert_shard',         'write', true,  false),
    ('fence_key',                  'read',  false, false),
    ('fence_protected',            'read',  false, false),
    ('fence_protected_settings',   'read',  false, false),
    -- Shards
    ('executor_register',          'write', true,  false),
    ('executor_renew',             'write', true,  false),
    ('executor_deregister',        'write', true,  false),
    ('shard_release',              'write', true,  false),
    ('shard_rebalance',            'write', false, false),
    ('shard_of',                   'read',  true,  false),
    ('fence_shard',                'read',  true,  false),
    ('shard_assignments',          'read',  false, false),
    ('executors',                  'read',  false, false),
    -- Record locks
    ('delegation_grant',           'write', true,  false),
    ('delegation_renew',           'write', true,  false),
    ('delegation_renew_all',       'write', true,  false),
    ('delegation_release',         'write', true,  false),
    ('delegation_release_all',     'write', true,  false),
    ('delegation_recall',          'write', true,  false),
    ('delegation_assert',          'write', true,  false),
    ('delegation_accept',          'write', true,  false),
    ('delegation_pending',         'write', true,  false),
    ('home_of',                    'read',  true,  false),
    ('membership_current',         'read',  false, false),
    ('delegations',                'read',  false, false),
    ('delegation_waiters',         'read',  false, false),
    -- Administration and diagnosis
    ('fence_reset',                NULL,    false, true),
    ('fence_fingerprint',          'read',  true,  false),
    ('fence_version',              'read',  false, false),
    ('fence_capabilities',         'read',  false, false),
    ('fence_namespaces',           'read',  false, false),
    ('fence_refusals',             'read',  false, false),
    ('fence_stat',                 'read',  false, false),
    -- Internal functions that views call, or that dumps grant
    ('may_read',                   'read',  false, false),
    ('assignments',                'read',  false, false),
    ('entries',                    'read',  false, false),
    ('extent',                     'read',  false, false),
    ('values',                     'read',  false, false),
    ('refusals',                   'read',  false, false),
    ('stat',                       'read',  false, false);
END;
COMMENT ON FUNCTION fence_internal.traits() IS
'Returns who may use each function and view, which have overloads, and which Citus routes';
-- Keys spread over the nodes of Citus (docs/operations/citus.md). In PL/pgSQL, which looks for the catalogs of
-- Citus only when it runs. The pragmas keep plpgsql_check from looking for them.

CREATE FUNCTION fence_internal.key_tables() RETURNS regclass[] STABLE LANGUAGE sql
RETURN ARRAY['fence_internal.record', 'fence_internal.entry', 'fence_internal.value', 'fence_internal.trim_mark',
  'fence_internal.lease', 'fence_internal.history']::regclass[];
COMMENT ON FUNCTION fence_internal.key_tables() IS
'Returns the tables whose rows belong to keys, starting with the ownership records';

CREATE FUNCTION fence_internal.placements()
RETURNS TABLE(whole oid, first_hash integer, last_hash integer, shard bigint, node_group integer, node text, placed_by xid)
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
    RETURN;
  END IF;
  PERFORM 'PRAGMA:disable:check';
  -- 'h': by hash. 's': replicated by the server alone, so each shard has one placement.
  PERFORM FROM pg_dist_partition AS d JOIN pg_class AS c ON c.oid = d.logicalrelid
  WHERE d.logicalrelid = ANY (fence_internal.key_tables()) AND c.relkind = 'r' AND NOT c.relrowsecurity
    AND d.partmethod = 'h' AND d.repmodel = 's' AND column_to_column_name(d.logicalrelid, d.partkey) = 'key'
  GROUP BY d.colocationid HAVING count(*) = cardinality(fence_internal.key_tables());
  IF FOUND THEN
    RETURN QUERY
    SELECT s.logicalrelid::oid, s.shardminvalue::integer, s.shardmaxvalue::integer, s.shardid, p.groupid,
      CASE WHEN p.groupid <> here.groupid THEN format('%s:%s', n.nodename, n.nodeport) END, p.xmin
    FROM pg_dist_local_group AS here, pg_dist_shard AS s
    JOIN pg_dist_placement AS p ON p.shardid = s.shardid AND p.shardstate = 1
    LEFT JOIN pg_dist_node AS n ON n.groupid = p.groupid AND n.noderole = 'primary'
    WHERE s.logicalrelid = ANY (fence_internal.key_tables()) ORDER BY 1, 2;
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.placements() IS
'Returns the Citus placements of Fence''s tables, with node NULL for the local node. Returns no rows unless the tables are distributed and colocated';

CREATE FUNCTION fence_internal.refuse_distribution(why text)
RETURNS void STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_refuse_distribution';
COMMENT ON FUNCTION fence_internal.refuse_distribution(text) IS 'Raises ZF012 with the reason why the keys cannot be distributed';

-- Floors, shard spaces and protected tables would stay behind, and a worker's own records be hidden.
CREATE FUNCTION fence_internal.check_unused() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM 'PRAGMA:disable:check';
  PERFORM fence_internal.refuse_distribution(CASE WHEN success THEN
    'a node already has keys, a purged or shard-bound namespace, or a table protected by epoch, shard or any' ELSE result END)
  FROM run_command_on_all_nodes($query$SELECT EXISTS (SELECT FROM fence_internal.record
    UNION ALL SELECT FROM fence_internal.namespace WHERE floor >= 0 OR shard_space IS NOT NULL
    UNION ALL SELECT FROM fence_internal.protected WHERE authority <> 'delegation')$query$) WHERE result <> 'f';
END
$$;
COMMENT ON FUNCTION fence_internal.check_unused() IS
'Raises ZF012 if any node has committed data that prevents distributing the keys';

-- Not the overloads, which are inlined.
CREATE FUNCTION fence_internal.key_functions() RETURNS SETOF regprocedure STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.oid::regprocedure FROM fence_internal.traits() AS t JOIN pg_catalog.pg_proc AS p ON p.proname = t.name
  WHERE t.routed AND p.pronamespace = 'fence'::regnamespace AND p.probin IS NOT NULL;
END;
COMMENT ON FUNCTION fence_internal.key_functions() IS 'Returns the functions that Citus routes to the node of their key';

CREATE FUNCTION fence_internal.plan_key_call(internal)
RETURNS internal STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_plan_key_call';
COMMENT ON FUNCTION fence_internal.plan_key_call(internal) IS 'Planner support function that keeps Citus from routing a NULL key';

CREATE FUNCTION fence.fence_distribute() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF to_regclass('pg_dist_partition') IS NULL THEN
    PERFORM fence_internal.refuse_distribution('Citus is not installed in this database');
  END IF;
  IF EXISTS (SELECT FROM fence_internal.placements()) THEN
    RAISE NOTICE 'keys are already distributed';
    RETURN;
  END IF;
  PERFORM fence_internal.check_unused();
  PERFORM 'PRAGMA:disable:check';
  SET LOCAL citus.enable_unsafe_triggers = on;  -- the guards
  SET LOCAL citus.multi_shard_modify_mode = sequential;  -- as functions need it
  PERFORM create_distributed_table('fence_internal.record', 'key', colocate_with => 'none');
  -- Else Citus would put the user's tables into that group, and fail for their collation.
  PERFORM update_distributed_table_colocation('fence_internal.record', 'none');
  PERFORM create_distributed_table(one, 'key', colocate_with => 'fence_internal.record')
  FROM unnest((fence_internal.key_tables())[2:]) AS one;
  PERFORM FROM fence_internal.placements();
  IF NOT FOUND THEN
    PERFORM fence_internal.refuse_distribution('the entry table is partitioned or has row security, or citus.shard_replication_factor is not 1');
  END IF;
  LOCK fence_internal.record IN EXCLUSIVE MODE;  -- on all nodes, now
  PERFORM fence_internal.check_unused();
  -- Citus makes it on every node, also on later ones, and leaves it on one that loses its metadata:
  -- which must not take its empty tables for the truth (relations.cc).
  CREATE VIEW fence_internal.distributed AS SELECT true AS distributed;
  PERFORM create_distributed_function(one, 'key', colocate_with => 'fence_internal.record')
  FROM fence_internal.key_functions() AS one;
END
$$;
COMMENT ON FUNCTION fence.fence_distribute() IS
'Permanently distributes the keys over the Citus nodes in citus.shard_count shards, and routes each single-key call to its node. A superuser must call it on the coordinator before the first claim. Raises ZF012 if the keys cannot be distributed.';
-- A schema-only copy has the triggers of protected tables, but not the registry's rows. fence_protect
-- leaves each table's settings in the arguments of its triggers for this purpose.
CREATE FUNCTION fence.fence_install() RETURNS integer
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
BEGIN ATOMIC
  WITH registered AS (INSERT INTO fence_internal.protected
  SELECT g.tgrelid, d.namespace, d.key_columns, d.key, d.by, d.subscriber, fence_internal.name_to_store(g.tgrelid),
    ARRAY(SELECT coalesce(a.attnum, 0::smallint) FROM unnest(d.key_columns) WITH ORDINALITY AS k(name, place)
      LEFT JOIN pg_catalog.pg_attribute AS a ON a.attrelid = g.tgrelid AND a.attname = k.name ORDER BY k.place),
    i.install
  FROM fence_internal.install AS i, pg_catalog.pg_trigger AS g,
    jsonb_to_record(fence_internal.declaration(g.oid)) AS d(namespace text, key_columns text[], key text, by text, subscriber text)
  WHERE g.tgname = 'fence_rows' AND g.tgparentid = 0 AND d.namespace IS NOT NULL
  ON CONFLICT DO NOTHING RETURNING relation, protected_as)
  INSERT INTO fence_internal.protected_setting
  SELECT r.relation, r.protected_as, d.columns, d.inserts, 'refuse'
  FROM registered AS r JOIN pg_catalog.pg_trigger AS g ON (g.tgrelid, g.tgname) = (r.relation::oid, 'fence_truncate'),
    jsonb_to_record(fence_internal.declaration(g.oid)) AS d(columns text[], inserts text)
  WHERE d.inserts IS NOT NULL
  ON CONFLICT DO NOTHING;
  -- As in fence_protect, a table replaces a dropped one of its name.
  SELECT fence.fence_unprotect(p.relation) FROM fence_internal.protected AS p
  WHERE p.relation NOT IN (SELECT c.oid FROM pg_catalog.pg_class AS c) AND fence_internal.name_parts(p.protected_as) IN (
    SELECT fence_internal.name_parts(fence_internal.name_to_store(other.relation)) FROM fence_internal.protected AS other);
  SELECT (fence.fence_capabilities()->>'format')::integer;
END;
COMMENT ON FUNCTION fence.fence_install() IS
'Completes a schema-only copy by registering each table that has the triggers of fence_protect, with its original settings but in mode refuse. It changes nothing in other databases, and returns the storage format. For administrators.';

CREATE FUNCTION fence_internal.erase_state() RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_test_reset';
COMMENT ON FUNCTION fence_internal.erase_state() IS 'Does all of fence_test_reset but the completion of a schema-only copy';

CREATE FUNCTION fence.fence_test_reset() RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
  PERFORM fence_internal.erase_state();
  PERFORM fence.fence_install();
END
$$;
COMMENT ON FUNCTION fence.fence_test_reset() IS
'Readies a test database: adopts a clone, completes a schema-only copy, and removes all keys, logs, values, leases, floors, executors and record locks, so that epochs restart at 1. Protection, grants, namespace settings, shard spaces and scopes stay. Raises ZF012 unless a word in the database''s name begins with test, or if the transaction has used a key. For administrators.';
CREATE FUNCTION fence_internal.begin_access(role name, namespace text)
RETURNS regrole LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_begin_access';
COMMENT ON FUNCTION fence_internal.begin_access(name, text) IS
'Validates the arguments and returns the role. It serializes grants and revokes until the transaction ends';
-- The grants of readers and writers. Under Citus the rights are those of each node, and so are
-- the GRANTs that go with them. The SQL edition includes this file.

CREATE FUNCTION fence_internal.privileges(may_write boolean)
RETURNS TABLE(privilege text, object text, acl aclitem[], owner oid) STABLE LANGUAGE sql
SET search_path = pg_catalog, pg_temp AS $$
  WITH granted AS (
    SELECT * FROM fence_internal.traits() AS t
    WHERE t.access = 'read' OR t.access = 'write' AND may_write)
  SELECT 'USAGE', 'SCHEMA fence', n.nspacl, n.nspowner FROM pg_namespace AS n
  WHERE n.nspname = 'fence'
  UNION ALL
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure), p.proacl, p.proowner
  FROM granted AS g JOIN pg_proc AS p ON p.proname = g.name
  WHERE p.pronamespace IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
  UNION ALL
  -- SELECT on fenced_append is for RETURNING; it shows nothing.
  SELECT w.privilege, format('TABLE %s', c.oid::regclass), c.relacl, c.relowner FROM granted AS g
  JOIN pg_class AS c ON c.relname = g.name, unnest('{SELECT, INSERT}'::text[]) AS w(privilege)
  WHERE c.relnamespace = 'fence'::regnamespace AND (w.privilege = 'SELECT' OR g.access = 'write')
$$;
COMMENT ON FUNCTION fence_internal.privileges(boolean) IS
'Returns the privileges that a reader or a writer is granted';

CREATE FUNCTION fence_internal.grant_access(role name, namespace text, may_write boolean)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
SET citus.enable_ddl_propagation = off AS $$
DECLARE
  grantee pg_catalog.regrole := fence_internal.begin_access(role, namespace);
BEGIN
  INSERT INTO fence_internal.access(role, namespace, may_write)
  SELECT grantee, grant_access.namespace, grant_access.may_write
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.access AS a
    WHERE a.role = grantee AND a.may_write = grant_access.may_write
      AND (a.namespace = grant_access.namespace
        OR a.namespace IS NULL AND grant_access.namespace IS NULL));
  -- Only what is missing: each GRANT leaves a dead catalog row, which the next one has to pass.
  EXECUTE coalesce((
      SELECT string_agg(format('GRANT %s ON %s TO %I', o.privilege, o.object, role), ';')
      FROM fence_internal.privileges(may_write) AS o
      WHERE (o.acl @> makeaclitem(grantee, o.owner, o.privilege, false)) IS NOT TRUE),
    '');
END
$$;
COMMENT ON FUNCTION fence_internal.grant_access(name, text, boolean) IS
'Implements fence_grant_writer and fence_grant_reader';

-- With its last right a role loses what the server gave it for Fence, so that it can be
-- dropped.
CREATE FUNCTION fence_internal.revoke_access(role name, namespace text, may_write boolean)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
SET citus.enable_ddl_propagation = off AS $$
DECLARE
  grantee pg_catalog.regrole := fence_internal.begin_access(role, namespace);
BEGIN
  DELETE FROM fence_internal.access AS a
  WHERE NOT EXISTS (SELECT FROM pg_roles AS r WHERE r.oid = a.role);
  DELETE FROM fence_internal.access AS a
  WHERE a.role = grantee AND a.may_write = revoke_access.may_write
    AND (revoke_access.namespace IS NULL OR a.namespace = revoke_access.namespace);
  IF NOT FOUND THEN
    RAISE NOTICE 'role % does not have this grant', fence_internal.escaped(role);
  END IF;
  IF EXISTS (SELECT FROM fence_internal.access AS a
      WHERE a.role = grantee AND a.may_write = revoke_access.may_write AND a.namespace IS NULL) THEN
    RAISE NOTICE 'role % still has a grant for all namespaces', fence_internal.escaped(role);
  END IF;
  -- The owner's rights come from no grant.
  PERFORM FROM fence_internal.access AS a WHERE a.role = grantee
  UNION ALL
  SELECT FROM pg_class AS c
  WHERE c.oid = 'fence_internal.access'::regclass AND c.relowner = grantee;
  IF NOT FOUND THEN
    EXECUTE format('REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM %I', role);
    EXECUTE format('REVOKE ALL ON ALL TABLES IN SCHEMA fence FROM %I', role);
    EXECUTE format('REVOKE ALL ON SCHEMA fence FROM %I', role);
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.revoke_access(name, text, boolean) IS
'Implements fence_revoke_writer and fence_revoke_reader, and removes the grants of dropped roles';

CREATE FUNCTION fence.fence_revoke_writer(role name, namespace text DEFAULT NULL)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.revoke_access(role, namespace, true)$$;
COMMENT ON FUNCTION fence.fence_revoke_writer(name, text) IS
'Revokes a role''s write access to a namespace, or to all namespaces if NULL.'
' Open sessions lose it at their next statement. Call it before DROP ROLE.';

CREATE FUNCTION fence.fence_revoke_reader(role name)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.revoke_access(role, NULL, false)$$;
COMMENT ON FUNCTION fence.fence_revoke_reader(name) IS
'Revokes the read access that fence_grant_reader gave to a role.';

CREATE FUNCTION fence.fence_grant_writer(role name, namespace text DEFAULT NULL)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.grant_access(role, namespace, true)$$;
COMMENT ON FUNCTION fence.fence_grant_writer(name, text) IS
'Lets a role read, claim and write the keys of a namespace (all namespaces if NULL),'
' and use its record locks and shard space. For superusers and the extension''s owner.';

CREATE FUNCTION fence.fence_grant_reader(role name)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
SELECT fence_internal.grant_access(role, NULL, false)$$;
COMMENT ON FUNCTION fence.fence_grant_reader(name) IS
'Lets a role read all namespaces. For superusers and the extension''s owner.';

CREATE VIEW fence.fence_grants AS
SELECT pg_catalog.pg_get_userbyid(a.role) AS role, a.namespace, a.may_write
FROM fence_internal.access AS a;
COMMENT ON VIEW fence.fence_grants IS
'Roles that may read or write each namespace (NULL means all).'
' Superusers and the extension''s owner always may, and only they can read this view.';
-- Replication tools such as pglogical need a primary key on every table. Before 0.6.0, the table
-- access and the SQL edition's warned had none. An upgrade adds them only if that disturbs no
-- session (migrations/portable/add-primary-keys.sql), so all other code must work without them.

CREATE FUNCTION fence_internal.keyless_tables() RETURNS SETOF regclass STABLE LANGUAGE sql
SET search_path = pg_catalog, pg_temp AS $$
  SELECT c.oid::regclass FROM pg_class AS c
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relname IN ('access', 'warned')
    AND NOT EXISTS (SELECT FROM pg_index AS i WHERE i.indrelid = c.oid AND i.indisprimary)
  ORDER BY c.relname
$$;
COMMENT ON FUNCTION fence_internal.keyless_tables() IS
'Returns the tables to which add_primary_keys would add a primary key';

-- Calls queue behind the wait for a lock. The timeout is below the default deadlock_timeout, so
-- that in a deadlock this call fails, and not the writer.
CREATE FUNCTION fence_internal.add_primary_keys(wait boolean DEFAULT true)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '400ms' AS $$
DECLARE
  one pg_catalog.regclass;
  -- The SQL edition's trigger would take the DELETE below for a revocation.
  switch_trigger pg_catalog.text := (
    SELECT 'ALTER TABLE fence_internal.access %s TRIGGER forget_grantee' FROM pg_trigger AS g
    WHERE (g.tgrelid, g.tgname) = ('fence_internal.access'::regclass, 'forget_grantee'));
BEGIN
  FOR one IN SELECT fence_internal.keyless_tables() LOOP
    EXECUTE format('LOCK %s IN ACCESS EXCLUSIVE MODE %s', one,
      CASE WHEN NOT wait THEN 'NOWAIT' END);
  END LOOP;
  FOR one IN SELECT fence_internal.keyless_tables() LOOP
    IF one = 'fence_internal.access'::regclass THEN
      -- ADD COLUMN with this default would rewrite the table, which older snapshots then see
      -- empty. The rows are inserted again, not updated, so that a subscriber gets the same ids.
      EXECUTE concat_ws(';', format(switch_trigger, 'DISABLE'),
        'ALTER TABLE fence_internal.access ADD COLUMN id uuid',
        'ALTER TABLE fence_internal.access ALTER COLUMN id SET DEFAULT gen_random_uuid()',
        'WITH gone AS (DELETE FROM fence_internal.access WHERE true RETURNING *)'
        ' INSERT INTO fence_internal.access SELECT role, namespace, may_write FROM gone',
        'ALTER TABLE fence_internal.access ADD PRIMARY KEY (id)',
        format(switch_trigger, 'ENABLE ALWAYS'));
    ELSE
      EXECUTE format('DELETE FROM %s AS w USING %1$s AS same'
          ' WHERE (w.relation, w.at) = (same.relation, same.at) AND w.ctid > same.ctid;'
          ' ALTER TABLE %1$s ADD PRIMARY KEY (relation, at)',
        one);
    END IF;
    EXECUTE format('ALTER TABLE %s REPLICA IDENTITY DEFAULT', one);
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.add_primary_keys(boolean) IS
'Adds the primary keys that an upgrade has left out. Raises 55P03 if a table stays in use';
-- fence_doctor, and the checks that only the extension makes. A finder returns kind, object, detail and repair.

-- As tables.sql gives it to pg_extension_config_dump.
CREATE VIEW fence_internal.dumped(relation, condition) AS
VALUES ('record', ''), ('trim_mark', ''), ('value', ''), ('namespace', ''), ('lineage', ''),
  ('shard_space', ''), ('shard', ''), ('executor', ''), ('history', ''),
  ('home', ''), ('incarnation', ''), ('external_scope', ''), ('token_floor', ''), ('lease', ''), ('policy', ''), ('handover', ''),
  ('protected', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)'),
  ('protected_setting', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)'),
  ('access', 'WHERE role OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_roles)')
UNION ALL
SELECT c.relname::text COLLATE "default", '' FROM pg_catalog.pg_class AS c
WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r' AND c.relname ~ '^entry(_[0-9]+)?$'
  AND fence_internal.shard_suffix(c.relname) = '';
COMMENT ON VIEW fence_internal.dumped IS 'Fence tables whose rows pg_dump includes, with the condition that selects the rows';

CREATE FUNCTION fence_internal.extension_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('table fence_internal.%I', f.relname), NULL, f.repair
  FROM (
    SELECT 'not_member' AS kind, c.relname, format('ALTER EXTENSION fence ADD TABLE fence_internal.%I', c.relname) AS repair
    FROM pg_catalog.pg_extension AS e, pg_catalog.pg_class AS c
    WHERE e.extname = 'fence' AND c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (c.relname = 'install' OR c.relname IN (SELECT d.relation FROM fence_internal.dumped AS d))
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend AS p WHERE p.classid = 'pg_catalog.pg_class'::regclass AND p.objid = c.oid
        AND p.refclassid = 'pg_catalog.pg_extension'::regclass AND p.refobjid = e.oid AND p.deptype = 'e')
    UNION ALL
    SELECT CASE WHEN place.n IS NULL THEN 'not_dumped' ELSE 'dumped_otherwise' END, c.relname,
      CASE WHEN place.n IS NULL THEN format('UPDATE pg_catalog.pg_extension SET extconfig = array_append(extconfig, %L::regclass::oid),'
          ' extcondition = array_append(extcondition, %L) WHERE extname = ''fence''', 'fence_internal.' || c.relname, d.condition)
        ELSE format('UPDATE pg_catalog.pg_extension SET extcondition[array_position(extconfig, %L::regclass::oid)] = %L WHERE extname = ''fence''',
          'fence_internal.' || c.relname, d.condition) END
    FROM pg_catalog.pg_extension AS e, fence_internal.dumped AS d
    JOIN pg_catalog.pg_class AS c ON c.relnamespace = 'fence_internal'::regnamespace AND c.relname = d.relation,
      LATERAL (SELECT array_position(e.extconfig, c.oid)) AS place(n)
    WHERE e.extname = 'fence' AND (place.n IS NULL OR e.extcondition[place.n] IS DISTINCT FROM d.condition)
    UNION ALL
    SELECT 'policies_lost', c.relname, 'ALTER TABLE fence_internal.entry ENABLE ROW LEVEL SECURITY'
    FROM pg_catalog.pg_class AS c
    WHERE c.oid = 'fence_internal.entry'::regclass AND NOT c.relrowsecurity
      AND EXISTS (SELECT FROM aclexplode(c.relacl) AS a WHERE a.privilege_type = 'INSERT' AND a.grantee <> c.relowner)
    UNION ALL
    SELECT 'install_dumped', c.relname, format('UPDATE pg_catalog.pg_extension SET extconfig = array_remove(extconfig, i.oid),'
      ' extcondition = extcondition[:array_position(extconfig, i.oid) - 1] || extcondition[array_position(extconfig, i.oid) + 1:]'
      ' FROM (SELECT %L::regclass::oid) AS i(oid) WHERE extname = ''fence''', 'fence_internal.install')
    FROM pg_catalog.pg_extension AS e JOIN pg_catalog.pg_class AS c ON c.oid = ANY (e.extconfig)
    WHERE e.extname = 'fence' AND c.oid = 'fence_internal.install'::regclass
  ) AS f
  UNION ALL
  SELECT 'event_trigger_missing', format('event trigger %s', g.name), g.harm,
    format('CREATE EVENT TRIGGER %1$s ON ddl_command_end WHEN TAG IN (%2$s) EXECUTE FUNCTION fence_internal.%3$s();'
      ' ALTER EVENT TRIGGER %1$s ENABLE ALWAYS; ALTER EXTENSION fence ADD EVENT TRIGGER %1$s', g.name, g.tags, g.function)
  FROM (VALUES
    ('fence_names', '''CREATE TABLE'', ''CREATE TABLE AS'', ''SELECT INTO'', ''ALTER TABLE'', ''ALTER INDEX'', ''CREATE SCHEMA'', ''ALTER SCHEMA''', 'guard_names', 'an unprotected table can take the name of a protected one'),
    ('fence_partitions', '''CREATE TABLE'', ''ALTER TABLE'', ''CREATE SCHEMA''', 'guard_partitions', 'new partitions of protected tables can be truncated (run fence_doctor again after the repair)'),
    ('fence_triggers', '''CREATE TRIGGER'', ''CREATE RULE''', 'guard_triggers', 'any role with the TRIGGER privilege can replace fence_truncate')
  ) AS g(name, tags, function, harm)
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname = g.name)
  UNION ALL
  -- Those of fence_guard_ddl are all or none.
  SELECT 'event_trigger_missing', format('event trigger %s', g.name), 'some DDL that weakens protected tables is not refused', 'SELECT fence.fence_guard_ddl(true)'
  FROM (VALUES ('fence_guard_ddl'), ('fence_guard_detach'), ('fence_guard_drop'), ('fence_guard_rewrite')) AS g(name)
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname = g.name)
    AND EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname IN ('fence_guard_ddl', 'fence_guard_detach', 'fence_guard_drop', 'fence_guard_rewrite'))
  UNION ALL
  SELECT 'event_trigger_weak', format('event trigger %s', t.evtname), NULL, format('ALTER EVENT TRIGGER %I ENABLE ALWAYS', t.evtname)
  FROM pg_catalog.pg_event_trigger AS t
  WHERE t.evtname IN ('fence_names', 'fence_partitions', 'fence_triggers', 'fence_guard_ddl', 'fence_guard_detach', 'fence_guard_drop', 'fence_guard_rewrite') AND t.evtenabled <> 'A';
END;
COMMENT ON FUNCTION fence_internal.extension_faults() IS
'Returns fence_doctor findings about the extension''s dump settings and event triggers';

CREATE FUNCTION fence_internal.namespace_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'mode_' || n.mode, format('namespace %s', n.namespace), NULL, n.repair
  FROM (SELECT *, format('SELECT fence.fence_namespace_set(%L, ''required'', %s, %L)', s.namespace, s.identical_repeat::text, s.shard_space) AS repair
    FROM fence_internal.namespace AS s) AS n
  WHERE n.mode IN ('optional', 'unfenced')
  UNION ALL
  SELECT 'protected_unfenced', format('table %s', t.name), n.namespace,
    format('SELECT fence.fence_namespace_set(%L, ''required'', %s, %L)', n.namespace, n.identical_repeat::text, n.shard_space)
  FROM fence_internal.protected AS p JOIN fence_internal.namespace AS n ON n.namespace = p.namespace AND n.mode = 'unfenced'
  JOIN fence_internal.protected_part AS t ON t.part = p.relation AND t.protected = p.relation;
END;
COMMENT ON FUNCTION fence_internal.namespace_faults() IS 'Returns fence_doctor findings about namespaces';

-- The numbers are tag_waiter and any_waiter_tag() in key_lock.h. Only a waiter for a record lock has the second.
CREATE FUNCTION fence_internal.waiter_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT 'long_acquire', format('process %s', a.pid), date_trunc('second', a.query_start)::text,
    '-- poll with fence_campaign, or pass a shorter wait_ms'
  FROM pg_stat_activity AS a JOIN pg_locks AS l ON l.pid = a.pid AND l.locktype = 'advisory'
  WHERE a.datname = current_database() AND a.state = 'active' AND a.query_start < clock_timestamp() - interval '1 minute'
  GROUP BY a.pid, a.query_start HAVING bool_or(l.objsubid = 20454) AND NOT bool_or((l.objsubid, l.objid) = (20452, 4))
$$;
COMMENT ON FUNCTION fence_internal.waiter_faults() IS 'Returns fence_doctor findings about sessions that wait in fence_acquire';

-- A process cannot be started or stopped from here: then what to do is printed as a comment.
CREATE FUNCTION fence_internal.shard_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'space_missing', format('namespace %s', n.namespace), n.shard_space,
    coalesce((SELECT string_agg(fence_internal.protect_call(p.relation, authority => 'epoch'), '; ') FROM fence_internal.protected AS p
      WHERE p.namespace = n.namespace AND p.authority IN ('shard', 'any')) || '; ', '')
    || format('SELECT fence.fence_namespace_set(%L, %L, %s)', n.namespace, n.mode, n.identical_repeat::text)
  FROM fence_internal.namespace AS n
  WHERE NOT EXISTS (SELECT FROM fence_internal.shard_space AS s WHERE s.space = n.shard_space) AND n.shard_space IS NOT NULL
  UNION ALL
  SELECT 'protected_unbound', format('table %s', t.name), p.namespace, fence_internal.protect_call(p.relation, authority => 'epoch')
  FROM fence_internal.protected AS p JOIN fence_internal.protected_part AS t ON t.part = p.relation AND t.protected = p.relation
  WHERE p.authority = 'shard'
    AND NOT EXISTS (SELECT FROM fence_internal.namespace AS n WHERE n.namespace = p.namespace AND n.shard_space IS NOT NULL)
  UNION ALL
  SELECT 'address_shared', format('shard space %s', e.space), e.address, '-- stop all but one of the processes that register with this address'
  FROM fence_internal.executors() AS e JOIN fence_internal.shard_space AS s ON s.space = e.space
  WHERE e.replacements >= 2 AND e.remaining_ms > 0
  UNION ALL
  SELECT CASE WHEN o.living THEN 'shards_ownerless' ELSE 'space_unattended' END, format('shard space %s', o.space),
    format(CASE o.shards WHEN 1 THEN '%s shard' ELSE '%s shards' END, o.shards),
    CASE WHEN o.living THEN format('SELECT fence.shard_rebalance(%L)', o.space)
      ELSE '-- start an executor, and executor_register will assign the shards to it' END
  FROM (
    SELECT a.space, l.living, count(*) AS shards
    FROM fence_internal.assignments() AS a JOIN fence_internal.shard_space AS s ON s.space = a.space
    CROSS JOIN LATERAL (SELECT a.space IN (SELECT e.space FROM fence_internal.executors() AS e
      WHERE e.remaining_ms > 0 OR e.remaining_ms IS NULL) AS living) AS l
    WHERE CASE WHEN l.living THEN a.ownerless_ms > s.lease_ms ELSE coalesce(a.remaining_ms, 0) = 0 END
    GROUP BY a.space, l.living
  ) AS o
  UNION ALL
  -- Far above all epochs that anybody means, and with as many left.
  SELECT 'shard_at_ceiling', format('shard %s of the space %s', s.shard, s.space), NULL,
    format('ALTER TABLE fence_internal.shard DISABLE TRIGGER guard_rows; UPDATE fence_internal.shard SET epoch = least(epoch, %1$s), seen = %1$s'
      ' WHERE space = %2$L AND shard = %3$s; ALTER TABLE fence_internal.shard ENABLE ALWAYS TRIGGER guard_rows',
      4611686018427387904, s.space, s.shard)
  FROM fence_internal.shard AS s WHERE s.seen = 9223372036854775807;
END;
COMMENT ON FUNCTION fence_internal.shard_faults() IS
'Returns fence_doctor findings about shard spaces and the namespaces bound to them';

-- As admin/public.sql grants them. pg_init_privs would know, but pg_upgrade loses its rows.
CREATE FUNCTION fence_internal.public_privileges() RETURNS TABLE(privilege text, object text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure) FROM pg_catalog.pg_proc AS p
  WHERE p.pronamespace = 'fence_internal'::regnamespace AND p.proname IN ('check_row', 'lock_names');
END;
COMMENT ON FUNCTION fence_internal.public_privileges() IS 'Returns the internal privileges that Fence grants to PUBLIC';

-- What fence_doctor finds of the owners of Fence's own objects and the privileges on them. Each
-- edition has defined public_privileges.

-- A column with privileges of its own repeats its table. A user's object in one of Fence's schemas
-- is left out if the extension's members tell it apart.
CREATE FUNCTION fence_internal.own_objects()
RETURNS TABLE(class oid, id oid, kind text, identity text, name text, owner oid, acl aclitem[])
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  SELECT o.class, o.id, o.kind, o.identity, o.name, o.owner, o.acl
  FROM (SELECT p.tableoid, p.oid, p.pronamespace,
        CASE p.prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, p.oid::regprocedure::text,
        n.nspname || '.' || p.proname, p.proowner, coalesce(p.proacl, acldefault('f', p.proowner))
      FROM pg_proc AS p JOIN pg_namespace AS n ON n.oid = p.pronamespace
    UNION ALL
    SELECT c.tableoid, c.oid, c.relnamespace,
      CASE c.relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, c.oid::regclass::text,
      n.nspname || '.' || c.relname, c.relowner, a.acl
    FROM pg_class AS c
    JOIN pg_namespace AS n ON n.oid = c.relnamespace,
      LATERAL (SELECT c.relacl
        UNION ALL
        SELECT t.attacl FROM pg_attribute AS t
        WHERE t.attrelid = c.oid AND t.attacl IS NOT NULL AND NOT t.attisdropped) AS a(acl)
    WHERE c.relkind IN ('r', 'p', 'v', 'f', 'S')
    UNION ALL
    SELECT t.tableoid, t.oid, t.typnamespace, 'DOMAIN', t.oid::regtype::text,
      n.nspname || '.' || t.typname, t.typowner, coalesce(t.typacl, acldefault('T', t.typowner))
    FROM pg_type AS t JOIN pg_namespace AS n ON n.oid = t.typnamespace WHERE t.typtype = 'd'
    UNION ALL
    SELECT n.tableoid, n.oid, n.oid, 'SCHEMA', n.nspname::text, 'schema ' || n.nspname, n.nspowner,
      n.nspacl
    FROM pg_namespace AS n) AS o(class, id, schema, kind, identity, name, owner, acl)
  WHERE o.schema IN ('fence'::regnamespace, 'fence_internal'::regnamespace)
    AND (NOT fence_internal.is_extension()
      OR EXISTS (
        SELECT FROM pg_depend AS d WHERE (d.classid, d.objid, d.deptype) = (o.class, o.id, 'e')))
$$;
COMMENT ON FUNCTION fence_internal.own_objects() IS
'Returns Fence''s schemas, functions, domains and relations';

CREATE FUNCTION fence_internal.owner_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT DISTINCT 'other_owner', format('%s %s', i.type, i.identity),
    quote_ident(pg_get_userbyid(o.owner)),
    format('ALTER %s %s OWNER TO %I', i.type, i.identity, pg_get_userbyid(e.owner))
  FROM fence_internal.fence_owner() AS e(owner)
  JOIN fence_internal.own_objects() AS o ON o.owner <> e.owner,
    pg_identify_object(o.class, o.id, 0) AS i;
END;
COMMENT ON FUNCTION fence_internal.owner_faults() IS
'Returns fence_doctor findings about the owners of Fence''s objects';

CREATE FUNCTION fence_internal.first_names(names text[]) RETURNS text STABLE LANGUAGE sql
RETURN concat_ws(' and ', array_to_string(names[1:3], ', '),
  nullif(greatest(cardinality(names) - 3, 0), 0) || ' more');
COMMENT ON FUNCTION fence_internal.first_names(text[]) IS
'Lists the first three names, and counts the others';

-- One finding for each grantee that has more than Fence gives to PUBLIC or to a writer. The calls
-- of readers and writers check fence_grants themselves, so a privilege on them opens nothing. A
-- missing USAGE on the schema excuses nothing, because a member may have it through another role.
CREATE FUNCTION fence_internal.grant_faults()
RETURNS TABLE(kind text, object text, detail text, repair text)
STABLE LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  WITH harmless AS MATERIALIZED (
      SELECT p.privilege, p.object FROM fence_internal.privileges(true) AS p
      UNION ALL SELECT p.privilege, p.object FROM fence_internal.public_privileges() AS p),
    held AS (SELECT a.grantee, o.kind, o.identity, o.name, a.privilege_type AS privilege,
        CASE a.grantee
          WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END AS role,
        nullif(a.grantor, o.owner)::regrole AS grantor,
        -- The manual recommends these, or they only report.
        o.name = ANY ('{fence.fence_protect, fence.fence_unprotect, fence.fence_protect_columns,'
              ' fence.fence_protect_mode, fence.fence_override, fence.fence_test_reset,'
              ' fence.fence_sweep, fence.fence_doctor, fence.fence_verify}')
          OR (o.name, a.privilege_type) = ('fence.fence_grants', 'SELECT')
          OR (o.name, a.privilege_type) = ('fence_internal.entry', 'INSERT')
            AND fence_internal.is_extension() AS is_usual,
        -- fence-from-sql-edition.sql leaves all of these to the former installer, as a writer of
        -- all namespaces.
        o.name = ANY ('{fence.fence_purge, fence.fence_install, fence.fence_adopt,'
            ' fence.fence_declare_restore, fence.fence_lineage_accept}') AS is_installers
      FROM fence_internal.own_objects() AS o, aclexplode(o.acl) AS a
      -- Most rows, before they are multiplied.
      WHERE ('EXECUTE', o.kind || ' ' || o.identity) NOT IN (TABLE harmless)
        AND (a.privilege_type, o.kind || ' ' || o.identity) NOT IN (TABLE harmless)
        AND (o.kind, a.privilege_type) <> ('SCHEMA', 'USAGE')
        AND a.grantee NOT IN (o.owner, fence_internal.fence_owner())),
    grantee AS (
      SELECT h.grantee, h.role,
        h.grantee <> 0
          AND (bool_and(h.is_usual)
            OR bool_and(h.is_usual OR h.is_installers)
              AND count(DISTINCT h.name) FILTER (WHERE h.is_installers) = 5
              AND fence_internal.is_extension()
              AND h.grantee IN (
                SELECT a.role::oid FROM fence_internal.access AS a
                WHERE a.may_write AND a.namespace IS NULL)) AS is_usual,
        ARRAY(SELECT one.name FROM held AS one WHERE one.grantee = h.grantee
          -- The tables first, because only three names are shown.
          GROUP BY one.name
          ORDER BY bool_and(one.is_usual),
            bool_or(one.kind = 'TABLE' AND one.name LIKE 'fence_internal.%') DESC,
            one.name COLLATE "C") AS names
      FROM held AS h GROUP BY h.grantee, h.role),
    revocation AS (
      -- The owner cannot revoke what another role has granted, but can take that role's right to
      -- grant it.
      SELECT h.grantee,
        format('REVOKE %s%s ON %s %s FROM %s CASCADE',
          CASE WHEN h.grantor IS NOT NULL THEN 'GRANT OPTION FOR ' END, h.privileges, h.kind,
          string_agg(h.identity, ', ' ORDER BY h.identity COLLATE "C"),
          coalesce(h.grantor::text, h.role)) AS statement
      FROM (SELECT grantee, role, grantor, kind, identity,
          string_agg(DISTINCT privilege, ', ') AS privileges
        FROM held GROUP BY grantee, role, grantor, kind, identity) AS h
      GROUP BY h.grantee, h.role, h.grantor, h.kind, h.privileges)
  SELECT CASE WHEN g.is_usual THEN 'grant_usual' ELSE 'grant_unsafe' END, 'role ' || g.role,
    fence_internal.first_names(g.names),
    (SELECT string_agg(r.statement, '; ' ORDER BY r.statement COLLATE "C") FROM revocation AS r
      WHERE r.grantee = g.grantee)
  FROM grantee AS g
  UNION ALL
  -- After a restore without privileges. Only the SQL edition gives PUBLIC a schema.
  SELECT 'privileges_lost', 'schema fence', NULL,
    CASE
      WHEN fence_internal.is_extension()
        THEN 'SELECT fence_internal.grant_access(r.rolname, a.namespace, a.may_write)'
          ' FROM fence_internal.access AS a JOIN pg_catalog.pg_roles AS r ON r.oid = a.role'
      ELSE 'SELECT fence_internal.set_privileges()' END
  WHERE NOT (fence_internal.is_extension()
      OR has_schema_privilege('public', 'fence_internal', 'USAGE'))
    OR EXISTS (
      SELECT FROM fence_internal.access AS a JOIN pg_roles AS r ON r.oid = a.role
      WHERE NOT has_schema_privilege(r.oid, 'fence', 'USAGE'))
  UNION ALL
  -- A schema's USAGE is the finding above, whose repair grants the rest too.
  SELECT 'public_lacks', 'role PUBLIC', fence_internal.first_names(array_agg(DISTINCT m.name)),
    string_agg(format('GRANT %s ON %s TO PUBLIC', m.privilege, m.object), '; '
      ORDER BY m.object COLLATE "C")
  FROM (SELECT p.privilege, p.object, o.name FROM fence_internal.public_privileges() AS p
    JOIN fence_internal.own_objects() AS o ON p.object = o.kind || ' ' || o.identity
    WHERE starts_with(o.name, 'fence_internal.') GROUP BY p.privilege, p.object, o.name
    HAVING NOT coalesce(bool_or(o.acl @> makeaclitem(0, o.owner, p.privilege, false)), false)) AS m
  WHERE fence_internal.is_extension() OR has_schema_privilege('public', 'fence_internal', 'USAGE')
  HAVING count(*) > 0
$$;
COMMENT ON FUNCTION fence_internal.grant_faults() IS
'Returns fence_doctor findings about privileges on Fence''s administrative functions and internal'
' objects';

-- With the rights of the owner, as fence_verify; it takes no argument and writes nothing.
CREATE FUNCTION fence.fence_doctor()
RETURNS TABLE(severity text, object text, problem text, repair text) STABLE
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off
BEGIN ATOMIC
  WITH own AS MATERIALIZED (SELECT * FROM fence_internal.own_table_faults())
  SELECT f.severity, f.object, f.problem, f.repair
  FROM (
    SELECT o.severity, o.object, o.problem, o.repair FROM own AS o WHERE o.repair IS NOT NULL
    UNION ALL SELECT p.severity, p.object, p.problem, p.repair FROM fence_internal.protection_faults() AS p
    UNION ALL
    SELECT w.severity, r.object, format(w.problem, r.detail), r.repair
    FROM (
      SELECT * FROM fence_internal.extension_faults()
      UNION ALL SELECT * FROM fence_internal.setting_faults()
      UNION ALL SELECT * FROM fence_internal.standby_faults()
      UNION ALL SELECT * FROM fence_internal.replication_faults()
      -- fence_capabilities raises if one of Fence's tables is damaged.
      UNION ALL SELECT * FROM fence_internal.lineage_faults(
        CASE WHEN NOT EXISTS (SELECT FROM own AS o WHERE o.severity = 'error') THEN fence.fence_capabilities() END)
      UNION ALL SELECT * FROM fence_internal.namespace_faults()
      UNION ALL SELECT * FROM fence_internal.idle_key_faults() WHERE NOT EXISTS (SELECT FROM own AS o WHERE o.severity = 'error')
      UNION ALL SELECT * FROM fence_internal.protection_choices()
      UNION ALL SELECT * FROM fence_internal.waiter_faults()
      UNION ALL SELECT * FROM fence_internal.shard_faults()
      UNION ALL SELECT * FROM fence_internal.home_faults()
      UNION ALL SELECT * FROM fence_internal.tool_faults()
      UNION ALL SELECT * FROM fence_internal.writer_faults()
      UNION ALL SELECT * FROM fence_internal.privilege_faults()
      UNION ALL SELECT * FROM fence_internal.owner_faults()
      UNION ALL SELECT * FROM fence_internal.grant_faults()
      UNION ALL SELECT * FROM fence_internal.role_setting_faults()
    ) AS r JOIN fence_internal.weakness AS w ON w.kind = r.kind
  ) AS f
  ORDER BY array_position('{error,warning,info}', f.severity), f.object COLLATE "C", f.problem COLLATE "C";
END;
COMMENT ON FUNCTION fence.fence_doctor() IS
'Returns one finding for each condition that weakens the protection, with SQL that repairs it. Severity error means that the protection does not hold, warning that it could be removed or a likely failure would be costly, and info that the condition may be intended. For administrators; it changes nothing and also runs on a standby.';
-- What follows from the definitions. An upgrade runs it again.

-- Only on new tables, because CREATE TRIGGER would wait for the writers of the others.
DO $$
DECLARE
  one pg_catalog.text;
  guard pg_catalog.text;
BEGIN
  FOR one IN SELECT relname FROM pg_catalog.pg_class
      WHERE relnamespace = 'fence_internal'::regnamespace AND relkind = 'r' AND NOT relhastriggers ORDER BY oid LOOP
    guard := CASE one WHEN 'access' THEN 'guard_access' ELSE 'guard' END;
    EXECUTE pg_catalog.format('CREATE TRIGGER guard_rows BEFORE INSERT OR UPDATE OR DELETE'
      ' ON fence_internal.%I FOR EACH ROW EXECUTE FUNCTION fence_internal.%I()', one, guard);
    EXECUTE pg_catalog.format('CREATE TRIGGER guard_truncate BEFORE TRUNCATE'
      ' ON fence_internal.%I FOR EACH STATEMENT EXECUTE FUNCTION fence_internal.%I()', one, guard);
    EXECUTE pg_catalog.format('ALTER TABLE fence_internal.%I ENABLE ALWAYS TRIGGER guard_rows', one); -- layer: always_trigger
    EXECUTE pg_catalog.format('ALTER TABLE fence_internal.%I ENABLE ALWAYS TRIGGER guard_truncate', one); -- layer: always_trigger
  END LOOP;
END
$$;

-- A function that an upgrade replaces loses its SUPPORT.
DO $$
BEGIN
  EXECUTE (SELECT pg_catalog.string_agg(pg_catalog.format('ALTER FUNCTION %s SUPPORT fence_internal.plan_key_call', one), ';')
    FROM fence_internal.key_functions() AS one);
END
$$;

-- Drivers send integers and UUIDs with their types, and PostgreSQL casts neither to text, nor a
-- bigint to an integer. Each function that traits.sql marks gets an overload for every other type
-- of its key, writer, executor and shard. The planner inlines it. An untyped argument still
-- resolves to text, which is the preferred string type. An upgrade runs this again, and creates
-- only the overloads that are missing or whose defaults have changed.
DO $$
DECLARE
  one pg_catalog.record;
  quoting pg_catalog.text := current_setting('quote_all_identifiers');
BEGIN
  -- Or the patterns below would not match.
  PERFORM set_config('quote_all_identifiers', 'off', true);
  FOR one IN
    SELECT p.proname, p.proretset, p.provolatile, p.oid::regprocedure AS base,
      pg_get_function_result(p.oid) AS result, a.arguments,
      (SELECT string_agg(format('$%s::%s', t.place, t.type::regtype), ', ' ORDER BY t.place)
        FROM unnest(p.proargtypes::oid[]) WITH ORDINALITY AS t(type, place)) AS call
    FROM fence_internal.traits() AS f
    JOIN pg_proc AS p ON p.proname = f.name,
      LATERAL (SELECT DISTINCT regexp_replace(regexp_replace(regexp_replace(
          regexp_replace(pg_get_function_arguments(p.oid), k.pattern, k.replacement),
          E'\\m(writer|holder) text\\M', E'\\1 ' || w.type),
          -- Neither an array type nor an integer type is preferred, so an untyped argument would be
          -- ambiguous. The first argument decides.
          '^namespace text(, keys (bigint|uuid))', E'namespace character varying\\1'),
          '^space text(, shard bigint)', E'space character varying\\1')
        FROM (VALUES ('^', ''),
            (E'\\m(key|keys) text\\M|\\m(shard) integer\\M', E'\\1\\2 bigint'),
            (E'\\m(key|keys|executor) text\\M', E'\\1 uuid')) AS k(pattern, replacement),
          unnest('{text,uuid}'::text[]) AS w(type)) AS a(arguments)
    WHERE f.overloaded AND p.pronamespace = 'fence'::regnamespace
      AND a.arguments NOT IN (
        SELECT pg_get_function_arguments(made.oid) FROM pg_proc AS made
        WHERE (made.proname, made.pronamespace) = (p.proname, p.pronamespace))
  LOOP
    EXECUTE format('CREATE OR REPLACE FUNCTION fence.%I(%s) RETURNS %s %s LANGUAGE sql'
        ' BEGIN ATOMIC SELECT %s fence.%1$I(%6$s); END',
      one.proname, one.arguments, one.result,
      CASE one.provolatile WHEN 'i' THEN 'IMMUTABLE PARALLEL SAFE' WHEN 's' THEN 'STABLE' END,
      CASE WHEN one.proretset THEN '* FROM' END, one.call);
    EXECUTE format('COMMENT ON FUNCTION fence.%I(%s) IS %L', one.proname,
      regexp_replace(one.arguments, ' DEFAULT [^,]*', '', 'g'), format('As %s', one.base));
  END LOOP;
  PERFORM set_config('quote_all_identifiers', quoting, true);
END
$$;
-- Functions by default, the rest where ALTER DEFAULT PRIVILEGES gave it.
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM PUBLIC; -- layer: nothing_public
REVOKE ALL ON ALL TABLES IN SCHEMA fence, fence_internal FROM PUBLIC; -- layer: nothing_public
REVOKE ALL ON SCHEMA fence, fence_internal FROM PUBLIC; -- layer: nothing_public

-- ALTER DEFAULT PRIVILEGES may also have given them, and the sequences, to any other role.
DO $$
BEGIN
  EXECUTE coalesce((SELECT string_agg(DISTINCT format('REVOKE ALL ON %s SCHEMA fence, fence_internal FROM %s', o.objects,
      CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END), ';')
    FROM pg_default_acl AS d JOIN (VALUES ('f', 'ALL FUNCTIONS IN'), ('r', 'ALL TABLES IN'), ('S', 'ALL SEQUENCES IN'), ('n', ''))
      AS o(type, objects) ON o.type = d.defaclobjtype::text, aclexplode(d.defaclacl) AS a
    WHERE pg_get_userbyid(d.defaclrole) = current_user AND a.grantee <> d.defaclrole), '');
END
$$;

-- The server clones this trigger onto a new partition with the rights of whoever makes it. Nobody
-- can name the function without USAGE on its schema, and on a table that is not protected it
-- refuses to work.
GRANT EXECUTE ON FUNCTION fence_internal.check_row() TO PUBLIC;
-- Nor can anybody name this one, and it returns only what the caller may read. Two views call it,
-- also for the roles of a restored dump of 0.1.0, which does not grant it.
GRANT EXECUTE ON FUNCTION fence_internal.lock_names(bigint[], boolean) TO PUBLIC;
-- A restore builds an index on this one as the table's owner, before it restores any grant.
GRANT EXECUTE ON FUNCTION fence.fence_key("any") TO PUBLIC;
-- The same, and a CHECK calls it as whoever inserts the row.
GRANT EXECUTE ON FUNCTION fence.fence_shard(text, integer), fence.fence_shard(bigint, integer),
  fence.fence_shard(uuid, integer) TO PUBLIC;
