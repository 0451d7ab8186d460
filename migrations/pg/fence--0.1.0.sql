\echo Use "CREATE EXTENSION fence" to load this file. \quit
-- Made here and not before: an attacker who owned a schema could plant functions in
-- it, or drop all of it.
CREATE SCHEMA fence;
COMMENT ON SCHEMA fence IS 'Ownership fences: the calls and views for users';
CREATE SCHEMA fence_internal;
COMMENT ON SCHEMA fence_internal IS 'Ownership fences: tables and helpers that no user touches';

DO $$
BEGIN
  IF pg_catalog.getdatabaseencoding() <> 'UTF8' THEN
    RAISE EXCEPTION 'configuration: the database has encoding %, Fence needs UTF8',
      pg_catalog.getdatabaseencoding()
      USING ERRCODE = 'ZF012', HINT = 'CREATE DATABASE ... ENCODING ''UTF8'' TEMPLATE template0';
  END IF;
END
$$;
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
COMMENT ON COLUMN fence_internal.record.hash IS 'Of namespace and key: what stands in lock tags';
COMMENT ON COLUMN fence_internal.record.epoch IS 'Ownership epoch; of a key without owner its floor, -1 if none';
COMMENT ON COLUMN fence_internal.record.writer IS 'Hash of the owner, or of who deleted the key; zeros: nobody';
COMMENT ON COLUMN fence_internal.record.deleted_at IS 'NULL while the key lives';
COMMENT ON COLUMN fence_internal.record.tail_at_claim IS 'Greatest idx ever stored by others than the owner of the epoch, -1 if none';
COMMENT ON COLUMN fence_internal.record.trimmed IS 'Up to here the log is trimmed, -1 if not';
COMMENT ON COLUMN fence_internal.record.born IS 'First epoch of this life of the key';
COMMENT ON COLUMN fence_internal.record.reset_last IS 'Greatest idx ever stored when fence_reset lowered the epoch, -1 if never: entries up to there may have any epoch';
COMMENT ON COLUMN fence_internal.record.published IS 'Checksum of where fenced_publish moved the log of a deleted key';
COMMENT ON COLUMN fence_internal.record.timeline IS 'Timeline of the server when the epoch began';
COMMENT ON COLUMN fence_internal.record.lineage IS 'Generation of fence_internal.lineage when the epoch began';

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
COMMENT ON TABLE fence_internal.entry IS 'Entries of the logs';
COMMENT ON COLUMN fence_internal.entry.epoch IS 'Under which the entry was stored; -1: unfenced';

-- Up to which idx the owner of an epoch has trimmed. A row of its own for each epoch:
-- no owner ever waits for a row that another one has touched.
CREATE TABLE fence_internal.trim_mark(
  namespace text COLLATE "C" NOT NULL,
  key text COLLATE "C" NOT NULL,
  epoch bigint NOT NULL,
  trimmed bigint NOT NULL,
  PRIMARY KEY (namespace, key, epoch)
);
COMMENT ON TABLE fence_internal.trim_mark IS 'Up to which idx each epoch trimmed; the commit of a trim notes it in the record';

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
COMMENT ON TABLE fence_internal.value IS 'Named values of keys';

-- Namespaces that differ from the default: mode required, nothing else.
CREATE TABLE fence_internal.namespace(
  namespace text COLLATE "C" NOT NULL PRIMARY KEY,
  mode text NOT NULL,
  identical_repeat boolean NOT NULL,
  shard_space text COLLATE "C",
  floor bigint NOT NULL
) WITH (fillfactor = 50);
COMMENT ON TABLE fence_internal.namespace IS 'Modes of namespaces, and their floors';
COMMENT ON COLUMN fence_internal.namespace.floor IS 'Highest epoch of keys whose records were purged, -1 if none';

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
COMMENT ON TABLE fence_internal.lineage IS 'Databases that this state has lived in: fence_adopt and fence_lineage_accept add to it';
COMMENT ON COLUMN fence_internal.lineage.timeline IS 'Of the server when the row was made';
COMMENT ON COLUMN fence_internal.lineage.accepted_from IS 'Claims that counted on this timeline count on; NULL: none do';
COMMENT ON COLUMN fence_internal.lineage.entry_partitions IS 'In how many tables the entries stood there';
CREATE TABLE fence_internal.install(
  install uuid NOT NULL PRIMARY KEY
);
COMMENT ON TABLE fence_internal.install IS 'The install of this very database; never dumped';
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
COMMENT ON TABLE fence_internal.protected IS 'Tables that fence_protect protects';
COMMENT ON COLUMN fence_internal.protected.key_columns IS 'The columns whose text is the key of a row; none where key is given';
COMMENT ON COLUMN fence_internal.protected.key IS 'The key that every row belongs to; NULL: key_columns say it';
COMMENT ON COLUMN fence_internal.protected.protected_as IS 'What the table was called, with its schema, when it was protected';
COMMENT ON COLUMN fence_internal.protected.key_attributes IS 'The numbers that key_columns had when the table was protected';
COMMENT ON COLUMN fence_internal.protected.install IS 'Where it was protected, or adopted last; in another database a restore may still bring its rows';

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
COMMENT ON TABLE fence_internal.shard_space IS 'Spaces of shards that shard_space_create made';
COMMENT ON COLUMN fence_internal.shard_space.shards IS 'How many shards it has, fixed for good';
COMMENT ON COLUMN fence_internal.shard_space.lease_ms IS 'For how long a lease is granted';
COMMENT ON COLUMN fence_internal.shard_space.revoke_ms IS 'How long an owner has to give a shard back that it is asked for';
COMMENT ON COLUMN fence_internal.shard_space.incarnation IS 'Rises when all owned shards were minted anew';
COMMENT ON COLUMN fence_internal.shard_space.revision IS 'Rises with each change of the shards';
COMMENT ON COLUMN fence_internal.shard_space.due_ms IS 'When there is something to do for whoever renews next';
COMMENT ON COLUMN fence_internal.shard_space.boot IS 'Run of the machine (boot_id) whose clock the times are of';
COMMENT ON COLUMN fence_internal.shard_space.timeline IS 'Timeline of the server when the epochs were minted';
COMMENT ON COLUMN fence_internal.shard_space.lineage IS 'Generation of fence_internal.lineage when the epochs were minted';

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
COMMENT ON TABLE fence_internal.shard IS 'Who owns which shard, at which epoch';
COMMENT ON COLUMN fence_internal.shard.epoch IS 'Minted last, -1 if never';
COMMENT ON COLUMN fence_internal.shard.seen IS 'Highest epoch minted, recorded, claimed or seen in a refusal; what is minted lies above it';
COMMENT ON COLUMN fence_internal.shard.owner IS 'Hash of the executor that owns it; zeros: nobody';
COMMENT ON COLUMN fence_internal.shard.writer IS 'Hash of the writer of that executor; zeros: nobody';
COMMENT ON COLUMN fence_internal.shard.next IS 'Hash of the executor that is to have it, while its owner is asked to give it back; zeros: nobody';
COMMENT ON COLUMN fence_internal.shard.since_ms IS 'When it was asked back, or lost its owner';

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
COMMENT ON TABLE fence_internal.executor IS 'Leases of executors, and those that have ended lately';
COMMENT ON COLUMN fence_internal.executor.executor IS 'Hash of the lease''s UUID';
COMMENT ON COLUMN fence_internal.executor.tenure IS 'live; lapsed: it owns nothing, and may register again; ended: given up, it never comes back; replaced: likewise, by another process at its address';
COMMENT ON COLUMN fence_internal.executor.deadline_ms IS 'When the lease lapses; of one that has ended, when it may be forgotten';
COMMENT ON COLUMN fence_internal.executor.replacements IS 'How often in a row the executor at the address was replaced';
COMMENT ON COLUMN fence_internal.executor.replaced_ms IS 'When the first of these replacements came';

-- Who may do what beside superusers and the owner; namespace NULL: all of them.
CREATE TABLE fence_internal.access(
  role regrole NOT NULL,
  namespace text COLLATE "C",
  may_write boolean NOT NULL,
  UNIQUE (role, namespace, may_write)
);
-- It has no primary key, since a namespace may be NULL; without either nothing could be
-- deleted where it is published.
ALTER TABLE fence_internal.access REPLICA IDENTITY FULL;
COMMENT ON TABLE fence_internal.access IS 'What fence_grant_writer and fence_grant_reader gave';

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
  part text;
BEGIN
  IF parts = 1 THEN
    RETURN;
  END IF;
  UPDATE fence_internal.lineage SET entry_partitions = parts;
  ALTER TABLE fence_internal.entry RENAME TO entry_0;
  ALTER INDEX fence_internal.entry_pkey RENAME TO entry_0_pkey;
  CREATE TABLE fence_internal.entry(LIKE fence_internal.entry_0 INCLUDING ALL) PARTITION BY HASH (key);
  COMMENT ON TABLE fence_internal.entry IS 'Entries of the logs';
  FOR i IN 0 .. parts - 1 LOOP
    part := pg_catalog.format('fence_internal.entry_%s', i);
    IF i > 0 THEN
      EXECUTE pg_catalog.format('CREATE TABLE %s(LIKE fence_internal.entry INCLUDING ALL)', part);
      PERFORM pg_catalog.pg_extension_config_dump(part::regclass, ''); -- layer: dumped
    END IF;
    EXECUTE pg_catalog.format('ALTER TABLE fence_internal.entry ATTACH PARTITION %s FOR VALUES WITH (MODULUS %s, REMAINDER %s)', part, parts, i);
    EXECUTE pg_catalog.format('COMMENT ON TABLE %s IS %L', part, 'A partition of the entries');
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
COMMENT ON TABLE fence_internal.home IS 'What this database is called as a home of record locks, and the membership it goes by';
COMMENT ON COLUMN fence_internal.home.epoch IS 'Newest epoch of the membership that this database was told of';
COMMENT ON COLUMN fence_internal.home.active IS 'False: staged, and nobody arbitrates here';
COMMENT ON COLUMN fence_internal.home.homes IS 'Names in byte order, each behind its length in one byte';
COMMENT ON COLUMN fence_internal.home.participants IS 'Likewise, the nodes that may hold; NULL: any node may';
COMMENT ON COLUMN fence_internal.home.ring IS 'Version of the hash by which keys find their homes';
COMMENT ON COLUMN fence_internal.home.protocol IS 'Version of the protocol of locks';
COMMENT ON COLUMN fence_internal.home.ended_waits IS 'How often fence_purge has ended all waits for delegations';

-- No row or one. Raised at the beginning of each life of this home, before its first grant.
CREATE TABLE fence_internal.incarnation(
  incarnation bigint NOT NULL PRIMARY KEY
);
COMMENT ON TABLE fence_internal.incarnation IS 'Highest incarnation that tokens were granted under in this database';

-- The four that follow come and go together: a crash, a failover and a base backup empty them. So a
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
COMMENT ON TABLE fence_internal.life IS 'The life of this home: where all of it is as the server is now, its grants count';
COMMENT ON COLUMN fence_internal.life.clean IS 'A key without a row had no holder who did not release it';
COMMENT ON COLUMN fence_internal.life.forgotten IS 'No delegation that was deleted had a higher counter';
COMMENT ON COLUMN fence_internal.life.control IS 'Inode and time of birth of the server''s control file: a copy has others';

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
COMMENT ON TABLE fence_internal.delegation IS 'The newest delegation of each key, also when it is over';
COMMENT ON COLUMN fence_internal.delegation.hash IS 'Of scope and key, as it stands in lock tags';
COMMENT ON COLUMN fence_internal.delegation.holder IS 'Hash of the holder''s UUID';
COMMENT ON COLUMN fence_internal.delegation.first IS 'Counter of the token that it began with';
COMMENT ON COLUMN fence_internal.delegation.counter IS 'Counter of its newest token';
COMMENT ON COLUMN fence_internal.delegation.recalled_ms IS 'When its holder was asked to give it back; 0: never';
COMMENT ON COLUMN fence_internal.delegation.recovery IS 'What its holder was told: the one before did not release in this life';
COMMENT ON COLUMN fence_internal.delegation.acquired IS 'Full number of the transaction that granted it; a snapshot that does not see that is too old to write by it';
COMMENT ON COLUMN fence_internal.delegation.flush_to IS 'Position of the WAL up to which its holder may have committed without a flush (0: nothing); the next grant sees to it that this is flushed';
COMMENT ON COLUMN fence_internal.delegation.request IS 'request_id of the grant';

-- Outside transactions: what they have given or noted stays also where a grant is refused.
CREATE UNLOGGED SEQUENCE fence_internal.delegation_counter CACHE 1;
COMMENT ON SEQUENCE fence_internal.delegation_counter IS 'Counter of tokens';
CREATE UNLOGGED SEQUENCE fence_internal.life_began CACHE 1;
COMMENT ON SEQUENCE fence_internal.life_began IS 'When the first grant of this life was asked for (lower 40 bits), and who noted it';

CREATE TABLE fence_internal.external_scope(
  scope text COLLATE "C" NOT NULL PRIMARY KEY,
  longest_ms bigint NOT NULL,
  incarnation bigint NOT NULL
);
COMMENT ON TABLE fence_internal.external_scope IS 'Scopes whose delegations guard effects outside this database';
COMMENT ON COLUMN fence_internal.external_scope.longest_ms IS 'The longest lease that was granted there: a new life waits it out';
COMMENT ON COLUMN fence_internal.external_scope.incarnation IS 'The life that noted that, and does not wait it out itself';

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
COMMENT ON TABLE fence_internal.token_floor IS 'Keys whose home is another database: the highest token that was accepted for them here';
COMMENT ON COLUMN fence_internal.token_floor.acquired IS 'Full number of the transaction that accepted it';

SELECT pg_catalog.pg_extension_config_dump('fence_internal.home', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.incarnation', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.external_scope', ''); -- layer: dumped
SELECT pg_catalog.pg_extension_config_dump('fence_internal.token_floor', ''); -- layer: dumped
-- Nobody writes to Fence's tables but its functions, which go past triggers. ALWAYS:
-- session_replication_role must not switch them off.
CREATE FUNCTION fence_internal.guard() RETURNS trigger
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_guard';
COMMENT ON FUNCTION fence_internal.guard() IS
'Trigger: refuses every write but the INSERT of missing rows by the owner of the table, as a restore makes it. ZF005';
CREATE FUNCTION fence_internal.guard_access() RETURNS trigger
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_guard_access';
COMMENT ON FUNCTION fence_internal.guard_access() IS
'Trigger: lets the owner of the table add and remove rows and refuses all else (ZF005), and tells the sessions that rights have changed';

DO $$
DECLARE
  one text;
  guard text;
BEGIN
  FOR one IN SELECT relname FROM pg_catalog.pg_class
      WHERE relnamespace = 'fence_internal'::regnamespace AND relkind = 'r' ORDER BY oid LOOP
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
-- Claims and appends. Arguments that cannot be are ZF010; refusals carry a JSON detail.

CREATE FUNCTION fence.oplog_metadata_upsert(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_claim';
COMMENT ON FUNCTION fence.oplog_metadata_upsert(text, text, bigint, text) IS
'Claims the key: epoch (0..2^63-1) must exceed the stored one, or equal it with the same writer (a UUID of this process; only its hash is kept). Returns the greatest idx ever stored, NULL if none, read after ownership was taken. Holds an exclusive lock of the key to its end, waits for commits under way, and is durable whatever synchronous_commit says. ZF001 lower, ZF002 other writer, ZF012 inside a transaction';

CREATE FUNCTION fence.try_oplog_metadata_upsert(namespace text, key text, epoch bigint, writer text)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_try_claim';
COMMENT ON FUNCTION fence.try_oplog_metadata_upsert(text, text, bigint, text) IS
'As oplog_metadata_upsert, but answers {"owned": true, "last"} or {"owned": false, ...} with the members of the detail instead of raising ZF001 and ZF002';

CREATE FUNCTION fence.oplog_metadata_upsert_many(namespace text, claims jsonb, writer text)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_claim_many';
COMMENT ON FUNCTION fence.oplog_metadata_upsert_many(text, jsonb, text) IS
'Claims many keys with one flush, all or none: [{"key", "epoch"}] in, [{"key", "last"}] out, in that order. Errors and locks as oplog_metadata_upsert';

CREATE FUNCTION fence.fenced_append(namespace text, key text, epoch bigint, writer text, idx bigint, payload bytea)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append';
COMMENT ON FUNCTION fence.fenced_append(text, text, bigint, text, bigint, bytea) IS
'Stores one entry at idx (0..2^63-1) if (epoch, writer) equals the record of the key, now and again when the transaction commits; returns idx. The same idx, bytes and epoch again is a success. Judges by what is committed, whatever the snapshot; waits for no claim and for no other owner. ZF001 stale epoch, ZF002 other writer, ZF003 never claimed, ZF004 epoch above the record, ZF013 idx taken';

CREATE FUNCTION fence.fenced_append_many(namespace text, key text, epoch bigint, writer text, idxs bigint[], payloads bytea[], expected_last bigint DEFAULT NULL)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append_many';
COMMENT ON FUNCTION fence.fenced_append_many(text, text, bigint, text, bigint[], bytea[], bigint) IS
'Stores a batch, all or nothing, and returns how many entries were new. expected_last: the idx with which the log must end, -1 if it must be empty, NULL not to compare (ZF013 otherwise). Else as fenced_append';

CREATE FUNCTION fence.oplog_read(namespace text, key text, from_idx bigint DEFAULT 0, to_idx bigint DEFAULT NULL, max bigint DEFAULT 1000)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_read';
COMMENT ON FUNCTION fence.oplog_read(text, text, bigint, bigint, bigint) IS
'Entries of idx from_idx..to_idx (both included; NULL: no bound), ascending, at most max of them (NULL: 1000). Sees what the caller''s snapshot sees, takes no lock and asserts nothing';

CREATE FUNCTION fence.fence_check(namespace text, key text, epoch bigint, writer text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_check';
COMMENT ON FUNCTION fence.fence_check(text, text, bigint, text) IS
'True while (epoch, writer) owns the key, by what is committed now; raises as fenced_append would, but asserts nothing and dooms nothing. For use before an effect outside the database';

CREATE FUNCTION fence.fence_fingerprint(writer text)
RETURNS text IMMUTABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_fingerprint';
COMMENT ON FUNCTION fence.fence_fingerprint(text) IS
'What views and errors show of this writer: 8 hex digits of its hash';

CREATE FUNCTION fence.fence_version()
RETURNS text IMMUTABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_version';
COMMENT ON FUNCTION fence.fence_version() IS 'Version of the library that is loaded';

CREATE FUNCTION fence.fence_capabilities()
RETURNS jsonb STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_capabilities';
COMMENT ON FUNCTION fence.fence_capabilities() IS
'Engine, versions, format of the tables, and whether this database fences';

-- The bulk form: INSERT INTO fence.fenced_append ... VALUES, COPY, INSERT ... SELECT. A
-- foreign table, and not a view with a trigger: session_replication_role would switch the
-- trigger off, and pg_upgrade cannot make an ALWAYS trigger of a view.
CREATE FUNCTION fence_internal.append_table()
RETURNS fdw_handler LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_append_table';
COMMENT ON FUNCTION fence_internal.append_table() IS 'Handler of the foreign table fence.fenced_append';
CREATE FOREIGN DATA WRAPPER fence_appends HANDLER fence_internal.append_table NO VALIDATOR;
COMMENT ON FOREIGN DATA WRAPPER fence_appends IS 'Appends the rows that are inserted; for fence.fenced_append only';
CREATE SERVER fence_appends FOREIGN DATA WRAPPER fence_appends;
COMMENT ON SERVER fence_appends IS 'This database; for fence.fenced_append only';
CREATE FOREIGN TABLE fence.fenced_append(
  namespace text,
  key text,
  epoch bigint,
  writer text,
  idx bigint,
  payload bytea
) SERVER fence_appends;
COMMENT ON FOREIGN TABLE fence.fenced_append IS
'INSERT into it what fenced_append takes: all rows of a statement or none. It shows nothing';
-- Shards and leases: who owns what. Times come and go as milliseconds, and are counted by
-- CLOCK_BOOTTIME of the machine: the wall clock has no part in them.

CREATE FUNCTION fence.shard_space_create(space text, shards bigint, lease_ms bigint DEFAULT 60000, revoke_ms bigint DEFAULT 5000)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_space_create';
COMMENT ON FUNCTION fence.shard_space_create(text, bigint, bigint, bigint) IS
'Makes a space of shards 0..shards-1 (1 to 16384, fixed for good); its name follows the rule of namespaces. lease_ms: for how long a lease is granted (100 to 86400000). revoke_ms: how long a live owner has to give a shard back that it is asked for (0 to 3600000). Repeated with the same number of shards it sets both times anew; a lease that is out keeps its deadline, and a longer one holds from the next renewal on. A transaction of its own, flushed, under the lock of the space. ZF010, ZF012 another number of shards, ZF007. For administrators';

CREATE FUNCTION fence.shard_of(space text, key text)
RETURNS integer STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_shard_of';
COMMENT ON FUNCTION fence.shard_of(text, text) IS
'The shard that a key belongs to: the hash of the key alone, modulo the number of shards. Takes no lock. ZF010, ZF012 no such space';

CREATE FUNCTION fence.executor_register(space text, executor text, writer text, address text, previous jsonb DEFAULT '[]')
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_register';
COMMENT ON FUNCTION fence.executor_register(text, text, text, text, jsonb) IS
'Grants a lease. executor: a UUID of this lease, drawn anew for each; writer: of this process; both are capabilities, of which only hashes are stored. address: where it is to be found, 1 to 255 bytes; whoever was registered there before is replaced, and its shards move. previous: [{"shard", "epoch"}] that it held before, which it gets first where nobody owns them. The same executor again, by the same writer and address, refreshes its lease. Returns {"executor", "remaining_ms", "incarnation", "revision", "shards": [{"shard", "epoch"}], "revoke": [those of them that are asked back]}, 64-bit numbers as decimal strings. A transaction of its own, flushed where a shard moves, under the lock of the space: it ends a session that holds that up and waits for its client for fence.evict_after, and holds up no renewal. ZF010; ZF012 no such space, the lease of another writer or at another address, or the third replacement of one address within a lease; ZF021 the lease of this UUID has ended; ZF011 1000 executors';

CREATE FUNCTION fence.executor_renew(space text, executor text, claimed jsonb DEFAULT '[]', fenced jsonb DEFAULT '[]')
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew';
COMMENT ON FUNCTION fence.executor_renew(text, text, jsonb, jsonb) IS
'Renews a lease from now on, and returns what executor_register does: what it owns now. claimed: [{"shard", "epoch"}] that it believes to hold; fenced: [{"shard", "epoch", "other_writer"}] that it met in refusals. Both count for its own shards only, and raise epochs; what is out of range in them is left out. A transaction of its own under the lock of this executor alone; that of the space is waited for only where a report says something new or the epochs do not count here any more (ZF007), and else only tried, where something is due in the space. ZF010, ZF012 no such space, ZF021 the lease is unknown, has lapsed (at the moment of its deadline it has) or ended: register again';

CREATE FUNCTION fence.executor_deregister(space text, executor text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_deregister';
COMMENT ON FUNCTION fence.executor_deregister(text, text) IS
'Ends a lease for good and gives up all its shards. Returns whether it held one: false where the executor, or the space, is not known, or the lease has lapsed or ended, so that it fails no shutdown. A transaction of its own, under the lock of the space. ZF010, ZF012 in an open transaction';

CREATE FUNCTION fence.shard_release(space text, executor text, shards jsonb)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release';
COMMENT ON FUNCTION fence.shard_release(text, text, jsonb) IS
'Gives up shards, once their work is drained: each goes to whom it is meant for, else to another executor with the fewest. shards: [0, 1], of which those that are not its own are left alone. Returns how many it gave up. A transaction of its own, flushed, under the lock of the space. ZF010, ZF012 no such space, ZF021 as executor_renew';

CREATE FUNCTION fence.shard_rebalance(space text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_rebalance';
COMMENT ON FUNCTION fence.shard_rebalance(text) IS
'Spreads the shards over live executors with the fewest moves. A shard with a live owner is first asked back (revoke in what it is answered), and moves when it is released, when the lease lapses, or after revoke_ms. Returns how many are on their way. A transaction of its own, flushed, under the lock of the space. ZF010, ZF012 no such space';

CREATE FUNCTION fence_internal.assignments()
RETURNS TABLE(space text, shard integer, epoch bigint, executor text, writer text, address text, remaining_ms bigint, ownerless_ms bigint,
  revoke_ms bigint, next text, mark bigint, claimant_mark bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assignments';
COMMENT ON FUNCTION fence_internal.assignments() IS
'The shards of all spaces that the caller may see, with the hashes that stand in the lock tags of who has asserted a shard and of its owner';
CREATE FUNCTION fence_internal.executors()
RETURNS TABLE(space text, executor text, writer text, address text, remaining_ms bigint, shards bigint, revoking bigint, replacements bigint)
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_executors';
COMMENT ON FUNCTION fence_internal.executors() IS 'The leases of all spaces that the caller may see';

CREATE VIEW fence.shard_assignments AS
SELECT a.space, a.shard, a.epoch, a.executor, a.writer, a.address, a.remaining_ms, a.ownerless_ms, a.revoke_ms, a.next
FROM fence_internal.assignments() AS a;
COMMENT ON VIEW fence.shard_assignments IS
'Who owns which shard, at which epoch (NULL: it never had an owner); executors and writers as fingerprints. remaining_ms: of the owner''s lease, 0 where it has lapsed, NULL where the times are of another run of a machine; ownerless_ms: for how long nobody has owned it (NULL: it is owned); revoke_ms: for how long it has been asked back (NULL: it is not), and next: for whom';

CREATE VIEW fence.executors AS
SELECT e.space, e.executor, e.writer, e.address, e.remaining_ms, e.shards, e.revoking, e.replacements
FROM fence_internal.executors() AS e;
COMMENT ON VIEW fence.executors IS
'The leases, those that have lapsed and were not yet taken notice of included (remaining_ms 0; NULL where the times are of another run of a machine): how many shards each owns, how many of these are asked back, and how often within a lease the executor at the address was replaced';
-- Trims, values, deletes, publishing; lists of keys. All but oplog_keys judge by what is
-- committed, whatever the snapshot, and wait for no other owner.

CREATE FUNCTION fence.fenced_drop_prefix(namespace text, key text, epoch bigint, writer text, through_idx bigint)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_drop_prefix';
COMMENT ON FUNCTION fence.fenced_drop_prefix(text, text, bigint, text, bigint) IS
'Trims the log: entries of idx up to through_idx (0..2^63-1) go, and no idx up to there that the log had reached is ever stored again (ZF013). The key and its last idx stay. Returns how many entries went. Errors as fenced_append; another trim of the same owner is waited for';

CREATE FUNCTION fence.fenced_delete(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_delete';
COMMENT ON FUNCTION fence.fenced_delete(text, text, bigint, text) IS
'Deletes the key with its entries and values; its epoch stays as the floor above which it can be claimed anew. Returns how many entries went; 0 where this owner has deleted it already. A transaction of its own, flushed, under the lock of a claim. ZF001 to ZF004 as fenced_append, ZF012 inside a transaction';

CREATE FUNCTION fence.fenced_put(namespace text, key text, epoch bigint, writer text, name text, value bytea)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_put';
COMMENT ON FUNCTION fence.fenced_put(text, text, bigint, text, text, bytea) IS
'Stores a small value of the key under a name (1 to 255 bytes), in place of an earlier one. False: this epoch has stored that very value already. Errors as fenced_append; another change by the same owner is waited for';

CREATE FUNCTION fence.fenced_remove(namespace text, key text, epoch bigint, writer text, name text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_remove';
COMMENT ON FUNCTION fence.fenced_remove(text, text, bigint, text, text) IS
'Removes the value of that name; false: there was none. Errors as fenced_append';

CREATE FUNCTION fence.fenced_publish(namespace text, key text, epoch bigint, writer text, staged_namespace text, staged_key text, expected_last bigint)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_publish';
COMMENT ON FUNCTION fence.fenced_publish(text, text, bigint, text, text, text, bigint) IS
'Moves the entries of a staged key, which must be exactly idx 1..expected_last (else ZF013), to the key, if that never had an entry, and deletes the staged key. True for the one publisher that did it, and for its repeat; false: the key has a log. The caller owns the key and, if anybody does, the staged one. A transaction of its own, flushed. Errors as fenced_append, ZF012 inside a transaction';

CREATE FUNCTION fence.oplog_keys(namespace text, prefix text DEFAULT '', after text DEFAULT NULL, max bigint DEFAULT 1000)
RETURNS TABLE(key text) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_keys';
COMMENT ON FUNCTION fence.oplog_keys(text, text, text, bigint) IS
'Keys of the namespace that are not deleted, in byte order: those that begin with prefix, taken literally, and stand behind after (NULL: from the first on), at most max of them (NULL: 1000). Sees what the caller''s snapshot sees, takes no lock';
-- Record locks by delegation: a holder has a key for a time, and what it protects is written under
-- its token only. Times come and go as milliseconds of CLOCK_BOOTTIME of the machine.

CREATE FUNCTION fence.delegation_grant(scope text, key text, holder text, lease_ms bigint, wait_ms bigint, request_id text DEFAULT NULL, node text DEFAULT NULL, membership_epoch bigint DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_grant';
COMMENT ON FUNCTION fence.delegation_grant(text, text, text, bigint, bigint, text, text, bigint) IS
'Gives the holder (a UUID of the process, a capability) the exclusive right to a key, for lease_ms (100 to 300000). Waits at most wait_ms (0 to 30000) for its turn, first come, first served; the holder before is asked to give it back (delegation_pending) and loses it after fence.recall_grace. The same holder again: a newer token and a later deadline; the same request_id: the same answer, until its deadline. node and membership_epoch: of who asks, compared with the membership. Returns {"token", "remaining_ms", "recovery": true unless the holder before released it in this life of the home, "home"}. A transaction of its own that waits for no flush, but where it takes the key from another holder. ZF010; ZF012 in an open transaction; ZF014 another database is the home; ZF015 another membership; ZF018 the node is not listed; ZF011 too many; ZF017 a new life waits out old delegations (external scopes); ZF016 still held';

CREATE FUNCTION fence.delegation_renew(scope text, key text, holder text, token text, lease_ms bigint)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_delegation';
COMMENT ON FUNCTION fence.delegation_renew(text, text, text, text, bigint) IS
'A newer token, and lease_ms from now on; returns what delegation_grant does. Older tokens of the same tenure stay good, so work in flight is not refused. A transaction of its own, without a flush; goes on beside the holder''s commits. ZF008 the delegation is lost; ZF016 somebody waits for the key, or has recalled it; ZF010, ZF012 in an open transaction';

CREATE FUNCTION fence.delegation_renew_all(holder text, lease_ms bigint)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_renew_all';
COMMENT ON FUNCTION fence.delegation_renew_all(text, bigint) IS
'The same for all delegations of a holder: [{"scope", "key", "token", "remaining_ms"}], without those that are lost, recalled or waited for. ZF010, ZF012 in an open transaction';

CREATE FUNCTION fence.delegation_release(scope text, key text, holder text, token text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_delegation';
COMMENT ON FUNCTION fence.delegation_release(text, text, text, text) IS
'Gives a key back: with the commit of the transaction, whose writes under the token still count, and not at all where it is rolled back, or the savepoint. False, and no effect, unless it is the newest token of the holder''s present tenure. Wakes who waits for the key. ZF010';

CREATE FUNCTION fence.delegation_release_all(holder text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_release_all';
COMMENT ON FUNCTION fence.delegation_release_all(text) IS
'The same for all delegations of a holder; returns how many. ZF010';

CREATE FUNCTION fence.delegation_recall(scope text, key text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_recall';
COMMENT ON FUNCTION fence.delegation_recall(text, text) IS
'Asks the holder to give a key back: by NOTIFY fence_recall with its fingerprint, and in delegation_pending. After fence.recall_grace its token is refused. Repeated: nothing more. False: nobody holds it. A transaction of its own, which waits for commits under the token (at most fence.commit_wait, then 55P03). ZF010, ZF012 in an open transaction, ZF014, ZF015';

CREATE FUNCTION fence.delegation_assert(scope text, key text, holder text, token text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assert_delegation';
COMMENT ON FUNCTION fence.delegation_assert(text, text, text, text) IS
'Says for this transaction, from here on, that its writes to rows of the key, in tables protected by delegation or any with the scope as namespace, are made by the holder, who must have the key now and when the transaction commits. token: any of the present tenure. Assert first and read then: what was read before may be older than the delegation. A savepoint that is rolled back takes it along. Waits for the transactions that have asserted the key under an earlier tenure (at most fence.evict_after and fence.commit_wait), and ends those that wait for their clients for fence.evict_after. Outside a transaction block ZF012; ZF008 the delegation is lost: then the transaction cannot commit any more; 40001 under REPEATABLE READ and SERIALIZABLE where the snapshot is older than the delegation: try again';

CREATE FUNCTION fence.delegation_accept(scope text, key text, holder text, token text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_accept';
COMMENT ON FUNCTION fence.delegation_accept(text, text, text, text) IS
'For data in a database that is not the home of the key: from here on it is written under this token only, and never again under a lower one. Call it once for each token that is to write here, before delegation_assert. False: it was accepted before. A transaction of its own, flushed; waits for the commits under the token before. ZF008 a newer token was accepted, or the token is of another membership; ZF012 this database is the home of the key, or a transaction is open; ZF010';

CREATE FUNCTION fence.delegation_pending(holder text)
RETURNS TABLE(scope text, key text, token text) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_pending';
COMMENT ON FUNCTION fence.delegation_pending(text) IS
'Which keys of the holder others wait for, or have recalled: release them soon. Takes no lock. ZF010';

CREATE FUNCTION fence.delegation_scope_set(scope text, effects text DEFAULT 'database')
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_scope_set';
COMMENT ON FUNCTION fence.delegation_scope_set(text, text) IS
'Where the effects are that the delegations of a scope guard. database: here; tokens of an earlier life are refused, so after a crash or a failover the next grant comes at once. external: also elsewhere; then it comes when the longest lease that was granted there has passed, and fence.lease_skew (ZF017 until then). A transaction of its own, flushed. ZF010, ZF012 in an open transaction. For administrators';

CREATE FUNCTION fence.membership_drain_status()
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_drain_status';
COMMENT ON FUNCTION fence.membership_drain_status() IS
'Whether this home is done: {"complete", "waiting_for": "leaving" while it still grants, "delegations" while some are neither released nor over, "quarantine" while an earlier life may have left some that count outside, else null, "outstanding", "remaining_ms", "holders": [{"holder", "delegations", "remaining_ms"}]}. For administrators';

CREATE FUNCTION fence_internal.delegations()
RETURNS TABLE(scope text, key text, holder text, token text, remaining_ms bigint, recalled boolean, recovery boolean, held boolean,
  hash bigint, holder_hash bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_delegations';
COMMENT ON FUNCTION fence_internal.delegations() IS
'The newest delegation of each key that the caller may see, whether it is held now, and the hashes that stand in the lock tags of who has asserted the key and of its holder';

CREATE FUNCTION fence_internal.home_state()
RETURNS TABLE(epoch bigint, active boolean, sound boolean, counter bigint, highest bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_state';
COMMENT ON FUNCTION fence_internal.home_state() IS
'The membership, whether this version can go by it, the counter of tokens, and the highest one that was given (NULL on a standby)';

CREATE VIEW fence.delegations AS
SELECT d.scope, d.key, d.holder, d.token, d.remaining_ms, d.recalled, d.recovery FROM fence_internal.delegations() AS d WHERE d.held;
COMMENT ON VIEW fence.delegations IS
'Who holds which key: fingerprint of the holder, newest token, what is left of it, whether it is asked back, and whether the holder before did not release it. Empty on a standby: they are not replicated';

-- 20454: tag_waiter of lock_tags.h.
CREATE VIEW fence.delegation_waiters AS
SELECT d.scope, d.key, l.pid, a.usename AS role, a.application_name,
  (pg_catalog.date_part('epoch', pg_catalog.clock_timestamp() - a.query_start) * 1000)::bigint AS waited_ms
FROM pg_catalog.pg_locks AS l
JOIN fence_internal.delegations() AS d ON (l.classid::bigint << 32 | l.objid::bigint) = d.hash
LEFT JOIN pg_catalog.pg_stat_activity AS a ON a.pid = l.pid
WHERE l.locktype = 'advisory' AND l.objsubid = 20454 AND l.granted
  AND l.database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database());
COMMENT ON VIEW fence.delegation_waiters IS 'Sessions that wait for a key, and for how long';
-- Keys of several columns.

CREATE FUNCTION fence.fence_key(VARIADIC columns "any")
RETURNS text IMMUTABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_key';
COMMENT ON FUNCTION fence.fence_key("any") IS
'The key that these columns make together: their texts with / between them, and a \ before each / and \ inside one. No two lists of columns make the same key. Takes smallint, integer, bigint, text, varchar, uuid, boolean and domains over them; anything else, NULL, and a key of more than 255 bytes or none are ZF010';
-- What administrators do: the owner of Fence, superusers, and whom they grant EXECUTE.

CREATE FUNCTION fence.fence_namespace_set(namespace text, mode text, identical_repeat boolean DEFAULT false, shard_space text DEFAULT NULL)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_namespace_set';
COMMENT ON FUNCTION fence.fence_namespace_set(text, text, boolean, text) IS
'Sets how writes to a namespace are fenced. mode required (what holds where nothing is set): each states an epoch; unfenced: none does; optional: both. identical_repeat: the same bytes at the same idx are a repeat whatever their epoch. shard_space: the space whose shards the keys belong to, NULL for none; then a key is claimed at the epoch of its shard, by the shard''s owner, only, and what was recorded before is minted past. A transaction of its own, flushed; waits for commits under way, and transactions that wrote under another mode fail at their commit (ZF012)';

CREATE FUNCTION fence.fence_purge(namespace text, older_than_ms bigint)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_purge';
COMMENT ON FUNCTION fence.fence_purge(text, bigint) IS
'Forgets keys that were deleted at least older_than_ms milliseconds ago (0: all), at most 1000 a call; the highest of their floors becomes one of the namespace, above which every key without a record must be claimed. Returns how many: call it until that is 0. Leaves keys out that somebody is at. Where sessions wait for record locks of the scope of that name, all waits for record locks end with ZF016. A transaction of its own, flushed';

CREATE FUNCTION fence.fence_reset(namespace text, key text, epoch bigint)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_reset';
COMMENT ON FUNCTION fence.fence_reset(text, text, bigint) IS
'For a key that was claimed too high by mistake: lowers its epoch, takes it from its owner and keeps its log; the next claim must exceed epoch. Returns the epoch that it had. A transaction of its own, flushed, under the lock of a claim, with a line in the server''s log. ZF003 never claimed, ZF010 not lower, 55P03 an open transaction has asserted the key';

CREATE FUNCTION fence_internal.may_read(namespace text)
RETURNS boolean STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_may_read';
COMMENT ON FUNCTION fence_internal.may_read(text) IS 'Whether the caller may read the namespace';

-- A barrier: a cheap function of the caller's in WHERE would be shown the other rows first,
-- and an operator the statistics. The other views stand on what filters by itself.
CREATE VIEW fence.fence_namespaces WITH (security_barrier) AS
SELECT n.namespace, n.mode, n.identical_repeat, n.shard_space, nullif(n.floor, -1) AS floor
FROM fence_internal.namespace AS n WHERE fence_internal.may_read(n.namespace);
COMMENT ON VIEW fence.fence_namespaces IS
'Namespaces for which something was set, or from which keys were purged: floor is the highest epoch of those';
-- Who arbitrates record locks.

CREATE FUNCTION fence.membership_install(epoch bigint, homes jsonb, participants jsonb DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_install';
COMMENT ON FUNCTION fence.membership_install(bigint, jsonb, jsonb) IS
'membership_stage and membership_activate in one transaction: for one database, or where no record lock is in use. ZF010; ZF015 where the epoch was seen already with other names, or a higher one was; ZF012 in an open transaction. For administrators';

CREATE FUNCTION fence.membership_stage(epoch bigint, homes jsonb, participants jsonb DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_stage';
COMMENT ON FUNCTION fence.membership_stage(bigint, jsonb, jsonb) IS
'Names the databases that are to arbitrate record locks, and ends the membership before: from the commit on this database grants nothing, and every token is refused, until membership_activate. epoch: 1 to 2^63-1, above every one that was seen; homes: a JSON array of at most 1024 names, those that are missing leave; participants: likewise, the nodes that may hold delegations, NULL: any. The same epoch with other names: only those stay that both have. Returns what membership_current does. A transaction of its own, flushed; waits for the commits under way (at most fence.commit_wait, then 55P03). ZF010, ZF012 in an open transaction, ZF015 the epoch is too low, or in force with other names. For administrators';

CREATE FUNCTION fence.membership_activate(epoch bigint, digest text DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_activate';
COMMENT ON FUNCTION fence.membership_activate(bigint, text) IS
'Puts in force the membership that is staged with that epoch; call it when it is staged on every home, old and new ones, and pass the digest that one of them shows (NULL: not compared), so that all go by the same names. Repeated: nothing. ZF015 where another epoch is staged, or other names. For administrators';

CREATE FUNCTION fence.membership_current()
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_membership_current';
COMMENT ON FUNCTION fence.membership_current() IS
'{"epoch", "state": "active" or "staged", "homes", "participants": null where any node may hold, "home": what this database is called, "digest": equal on all homes that have the same membership}. Takes no lock';

CREATE FUNCTION fence.home_set_name(name text)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_set_name';
COMMENT ON FUNCTION fence.home_set_name(text) IS
'What this database is called as a home of record locks (at first: local), 1 to 255 bytes, another one for each home. With another name than before the membership ends, and only one with a higher epoch takes its place. Returns what membership_current does. For administrators';

CREATE FUNCTION fence.home_of(scope text, key text)
RETURNS text STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_home_of';
COMMENT ON FUNCTION fence.home_of(text, text) IS
'The home that arbitrates the record lock: of all homes the one with the highest hash of home, scope and key. NULL while no membership is in force, or where it has no homes. Takes no lock. ZF010';
-- After a restore, a copy or a failover: what an administrator says about the state.

CREATE FUNCTION fence.fence_adopt()
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_adopt';
COMMENT ON FUNCTION fence.fence_adopt() IS
'The state lives in this database from now on: ends the ZF007 of every write in a restored, copied or upgraded database. No claim of before counts: each key has to be claimed at a higher epoch. Returns the generation in force; where the state lives here already that is all it does (NOTICE). Puts triggers of Fence that a restore has weakened back to ALWAYS, also those on protected tables. A transaction of its own (ZF012), flushed. Call it only when nobody writes to the original any more, or when the two may part';

CREATE FUNCTION fence.fence_lineage_accept()
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_lineage_accept';
COMMENT ON FUNCTION fence.fence_lineage_accept() IS
'After a planned switchover to a standby that had received everything: claims that counted on the timeline before count on. Without it each key has to be claimed at a higher epoch (ZF007). Returns the generation in force; NOTICE where there is nothing to accept. A transaction of its own (ZF012), flushed. After a failover or a recovery to an earlier time it would bring back owners that were superseded';
-- Tables of users: protected by triggers that no setting of a session switches off, and the
-- assertions that open them, a transaction at a time.

CREATE FUNCTION fence_internal.check_row() RETURNS trigger
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_check_row';
COMMENT ON FUNCTION fence_internal.check_row() IS
'Trigger of protected tables, after each row: refuses the change unless the transaction has asserted the key of the row, and of what the row becomes. ZF005; ZF012 on a table that is not protected';
CREATE FUNCTION fence_internal.refuse_truncate() RETURNS trigger
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_refuse_truncate';
COMMENT ON FUNCTION fence_internal.refuse_truncate() IS
'Trigger of protected tables, before TRUNCATE: refuses it. ZF005';

CREATE FUNCTION fence.fence_protect(relation regclass, namespace text, key_columns jsonb DEFAULT '[]', key text DEFAULT NULL, by text DEFAULT 'epoch', subscriber text DEFAULT 'refuse')
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_protect';
COMMENT ON FUNCTION fence.fence_protect(regclass, text, jsonb, text, text, text) IS
'Protects a table: from the commit on no row of it is changed unless the transaction has asserted its key in the namespace, and TRUNCATE is refused (ZF005). The key of a row: the text of its column in key_columns (a JSON array of names; several: fence_key of them), or the constant key. Key columns are smallint, integer, bigint, text, varchar (of a deterministic collation), uuid or boolean, and NOT NULL. by: what must be asserted, epoch (of the key), shard (that the key belongs to, in the shard space of the namespace) or any (of the two). subscriber: refuse or apply what arrives by logical replication. With all partitions, also later ones. Repeated: puts triggers back that are missing or weakened, and takes over what is given. Locks the table exclusively to the end of the transaction. For the owner of the table, given EXECUTE. ZF012 where a table cannot be protected';

CREATE FUNCTION fence.fence_unprotect(relation regclass)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_unprotect';
COMMENT ON FUNCTION fence.fence_unprotect(regclass) IS
'Takes fence_protect back, for the owner of the table, given EXECUTE; also for the number of a table that was dropped. Locks the table exclusively to the end of the transaction. ZF012 where it is not protected';

CREATE FUNCTION fence.fence_assert(namespace text, key text, epoch bigint, writer text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assert';
COMMENT ON FUNCTION fence.fence_assert(text, text, bigint, text) IS
'Says for this transaction, from here on, that its writes to rows of the key are made as (epoch, writer), who must own the key now and when the transaction commits. A savepoint that is rolled back takes its assertions along. Judges by what is committed, whatever the snapshot; blocks no claim. Outside a transaction block ZF012, as are two epochs of one key; ZF001 stale epoch, ZF002 other writer, ZF003 never claimed, ZF004 epoch above the record: then the transaction cannot commit any more';

CREATE FUNCTION fence.fence_assert_many(namespace text, keys jsonb, epoch bigint, writer text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assert_many';
COMMENT ON FUNCTION fence.fence_assert_many(text, jsonb, bigint, text) IS
'The same for many keys (a JSON array of texts) that are owned at one epoch by one writer: all or none';

CREATE FUNCTION fence.fence_assert_shard(space text, shard integer, epoch bigint, writer text)
RETURNS void LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_assert_shard';
COMMENT ON FUNCTION fence.fence_assert_shard(text, integer, bigint, text) IS
'Says for this transaction, from here on, that its writes to rows of the shard''s keys, in tables protected by shard or any, are made as (epoch, writer), who must own the shard now and when the transaction commits. shard: from 0; epoch: what executor_register or executor_renew answered for it. A savepoint that is rolled back takes its assertions along. Judges by what is committed, whatever the snapshot; holds up no move of the shard. Outside a transaction block ZF012, as are two epochs of one shard and an unknown space; ZF010 no such shard; ZF001 stale epoch, ZF002 other writer or no owner, ZF004 epoch above the shard''s, ZF007 minted before a failover: then the transaction cannot commit any more';

-- A barrier: as with fence_namespaces.
CREATE VIEW fence.fence_protected WITH (security_barrier) AS
SELECT p.relation, p.namespace, p.key_columns, p.key, p.authority AS by, p.subscriber
FROM fence_internal.protected AS p WHERE fence_internal.may_read(p.namespace);
COMMENT ON VIEW fence.fence_protected IS
'The tables that are protected: namespace, the columns of the key or the constant one, by what, and what becomes of replicated changes';
-- An event trigger that is always there: it gives partitions that come later their guard against
-- TRUNCATE, which the server does not clone.

CREATE FUNCTION fence_internal.attached_partition(command pg_ddl_command) RETURNS text
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_attached_partition';
COMMENT ON FUNCTION fence_internal.attached_partition(pg_ddl_command) IS
'The name, without a schema, of the partition that the command attaches, or NULL';

-- By statements the event triggers here would be called again for each of them, one inside the
-- other.
CREATE FUNCTION fence_internal.complete_triggers(protected oid, restore boolean) RETURNS void
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_complete_triggers';
COMMENT ON FUNCTION fence_internal.complete_triggers(oid, boolean) IS
'Gives each partition of a protected table that has none the trigger that refuses TRUNCATE. restore: and puts the triggers that are enabled back to ALWAYS';

-- With the rights of Fence's owner: who makes a partition may not read the registry. Only at what
-- makes a partition: a restore makes the triggers of the others itself, after the tables.
CREATE FUNCTION fence_internal.guard_partitions() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  made record;
BEGIN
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
  RAISE WARNING 'the library of Fence is missing' USING HINT = 'fence_doctor names partitions that can be truncated';
END
$$;
COMMENT ON FUNCTION fence_internal.guard_partitions() IS
'Event trigger: new partitions of protected tables refuse TRUNCATE, too';
CREATE EVENT TRIGGER fence_partitions ON ddl_command_end WHEN TAG IN ('CREATE TABLE', 'ALTER TABLE', 'CREATE SCHEMA')
EXECUTE FUNCTION fence_internal.guard_partitions();
ALTER EVENT TRIGGER fence_partitions ENABLE ALWAYS;
COMMENT ON EVENT TRIGGER fence_partitions IS 'New partitions of protected tables refuse TRUNCATE, too';
-- What fence_doctor can say, each kind once: what a finder calls by another name is not
-- reported. error: the protection does not hold; warning: somebody could undo it, or a
-- failure that is to be expected costs something; info: perhaps it is meant so. %s is what
-- a finder says beside the kind.

CREATE VIEW fence_internal.weakness(kind, severity, problem) AS
VALUES
  -- Fence's own tables, which fence_verify looks at, too (52-verify.sql).
  ('own_trigger_missing', 'error', 'is missing'),
  ('own_trigger_weak', 'error', 'is not ENABLE ALWAYS, so some sessions write past it'),
  ('own_trigger_hollow', 'error', 'is not as Fence made it, so some writes pass'),
  ('own_trigger_foreign', 'error', 'is not Fence''s own'),
  ('own_function', 'error', 'is not as Fence made it, so some writes pass'),
  ('own_index', 'error', 'is not valid: REINDEX'),
  ('own_fault', 'error', '%s'),
  ('own_rule', 'error', 'is not Fence''s own'),
  ('own_unlogged', 'error', 'is not logged: a crash empties it'),
  ('own_logged', 'warning', 'is logged: a grant costs a flush, and what stands there outlives what belongs to it'),
  -- Protected tables (51-protection-faults.sql).
  ('gone', 'error', 'is protected and does not exist any more'),
  ('renamed', 'warning', 'was %s when it was protected: who writes to that name does not reach it'),
  ('impostor', 'error', 'was %s when it was protected, and another relation has that name now'),
  ('key_dropped', 'error', 'has lost its key column %s'),
  ('key_renamed', 'error', 'has a key column that is not what it was: %s'),
  ('key_type', 'error', 'has a key column without an exact text: %s'),
  ('key_nullable', 'error', 'has a key column that may be NULL: %s'),
  ('trigger_missing', 'error', 'is missing, so writes pass'),
  ('trigger_weak', 'error', 'is not ENABLE ALWAYS, so some sessions write past it'),
  ('trigger_hollow', 'error', 'is not as Fence made it, so some writes pass'),
  ('triggers_unseen', 'error', 'its triggers do not fire: pg_class.relhastriggers is false'),
  ('function', 'error', 'is not as Fence made it, so some writes pass'),
  ('unlogged', 'error', 'is not logged: a crash empties it'),
  ('child', 'error', 'inherits from the protected table %s, which shows its rows, and is not protected'),
  ('parent', 'warning', 'inherits from %s, by which others see its rows and change its shape'),
  ('attached', 'warning', 'is a partition of %s, which is not protected'),
  ('foreign_partition', 'error', 'is a foreign table and a part of the protected table %s: who writes there directly is not seen'),
  ('rule', 'error', 'is a rule on a protected table: it can divert or swallow writes'),
  ('foreign_trigger', 'info', 'is a trigger on a protected table that is not Fence''s: it can change or swallow writes'),
  ('detach_pending', 'warning', 'has left %s by DETACH PARTITION CONCURRENTLY, which was not finished'),
  ('detached', 'warning', 'is no part of a protected table any more, and still carries its trigger against TRUNCATE'),
  ('unregistered', 'warning', 'carries triggers of Fence and is not protected: no write passes'),
  -- The rest: 53-doctor.sql and 54-doctor-roles.sql.
  ('not_member', 'error', 'does not belong to the extension any more'),
  ('policies_lost', 'warning', 'grants INSERT, as row security needs, and has none: a dump leaves its policies behind'),
  ('not_dumped', 'error', 'is left out of dumps: what it holds would be forgotten in a restored database'),
  ('dumped_otherwise', 'error', 'is dumped with another condition than Fence gave it'),
  ('install_dumped', 'error', 'is dumped, so that a restored copy would pass for the original'),
  ('other_owner', 'error', 'belongs to %s and not to the owner of the extension'),
  ('event_trigger_missing', 'error', 'is missing: %s'),
  ('event_trigger_weak', 'error', 'is not ENABLE ALWAYS, so some sessions pass it by'),
  ('event_triggers_off', 'error', 'is off: event triggers of Fence do not fire'),
  ('fsync', 'error', 'is off: a crash of the machine can take back claims and entries, or destroy them'),
  ('full_page_writes', 'error', 'is off: a crash of the machine can destroy claims and entries'),
  ('synchronous_commit', 'info', 'is off: a crash can take back acknowledged entries, not claims'),
  ('hot_standby_feedback', 'info', 'is on: a query on a standby keeps dead versions of hot records on the primary'),
  ('vacuum_defer_cleanup_age', 'info', 'is set: dead versions of hot records stay longer'),
  ('old_snapshot_threshold', 'info', 'is set: long reads fail, and long-held dead versions are not what they cure (needs a restart)'),
  ('no_synchronous_standby', 'warning', 'is empty while a standby follows: a failover can lose acknowledged claims and entries'),
  ('mode_optional', 'info', 'is optional: a write that states no epoch is taken, also a late one'),
  ('mode_unfenced', 'info', 'is unfenced: every write is taken, also a late one'),
  ('protected_unfenced', 'error', 'is protected under the namespace %s, whose mode is unfenced: nobody can assert its rows'),
  ('subscription', 'warning', 'receives changes by the subscription %s, which is stopped at the first of them'),
  ('space_missing', 'error', 'is bound to the shard space %s, which does not exist: no key of it can be claimed'),
  ('protected_unbound', 'error', 'is protected by shard under the namespace %s, which is bound to no shard space: nobody can assert its rows'),
  ('address_shared', 'warning', 'has an executor at %s that was replaced twice within a lease: two processes share the address, or one restarts in a loop'),
  ('shards_ownerless', 'warning', 'has %s that nobody has owned for longer than a lease, while an executor lives'),
  ('shard_at_ceiling', 'warning', 'has used up its epochs: it stays with its owner, also when that is gone (keys that were claimed at 9223372036854775807 need fence_reset as well)'),
  ('space_unattended', 'info', 'has %s without a live owner, and no executor lives: start one'),
  ('counter_set_back', 'error', 'was set back below %s, which is the counter of a token: grants fail with ZF019'),
  ('membership_staged', 'info', 'is staged with epoch %s and not active: until then nobody gets a record lock here'),
  ('membership_empty', 'info', 'has no homes with epoch %s: nobody gets a record lock'),
  ('membership_strange', 'error', 'was stored by a version that hashes or locks differently, or cannot be'),
  ('writer_superuser', 'warning', 'is a writer and a superuser: no right and no trigger holds it'),
  ('writer_becomes_superuser', 'warning', 'is a writer and a member of the superuser %s'),
  ('writer_leaves_database', 'warning', 'is a writer and a member of %s: it can change files of the server'),
  ('writer_creates_roles', 'warning', 'is a writer and can make itself a member of any role that is no superuser (CREATEROLE)'),
  ('writer_owns_extension', 'warning', 'is a writer and owns the extension, or is a member of its owner'),
  ('writer_owns_table', 'warning', 'is a writer and can switch off the triggers of the protected table %s, as its owner or a member of the owner'),
  ('writer_owns_schema', 'warning', 'is a writer and can drop the protected tables in the schema %s, as its owner or a member of the owner'),
  ('writer_privilege', 'warning', 'is a writer and has the privilege %s'),
  ('write_all_data', 'warning', 'is a member of pg_write_all_data: it can lock every table, write to every one that is not guarded, and set back the counter of tokens'),
  ('parameter', 'warning', 'may set %s, and so switch off triggers that are not ALWAYS'),
  ('idle_timeout', 'warning', 'has no idle_in_transaction_session_timeout: frozen in a transaction it holds up others by its row locks'),
  ('statement_timeout', 'warning', 'has no statement_timeout: a statement that hangs holds up others by its locks'),
  ('timeout_order', 'info', 'gives up a lock (lock_timeout, %s ms) before a frozen holder of it is ended (idle_in_transaction_session_timeout)'),
  ('writer_asynchronous', 'info', 'has synchronous_commit off: a crash can take back its acknowledged entries, not its claims');
COMMENT ON VIEW fence_internal.weakness IS 'What fence_doctor can say, each kind once, with its severity and its words';
-- Event triggers for fence_guard_ddl to switch on: they refuse DDL that would take rows, triggers
-- or the key away from a protected table. In SQL as far as can be: DDL must go on where the
-- library is missing.

CREATE FUNCTION fence_internal.raise_error(code text, message text, hint text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RAISE EXCEPTION '%', message USING ERRCODE = code, HINT = hint,
    DETAIL = format('{"code":"%s","namespace":null,"key":null,"asserted_epoch":null,"stored_epoch":null,'
      '"asserted_writer":null,"stored_writer":null,"already_stored":null,"deleted":null}', code);
END
$$;
COMMENT ON FUNCTION fence_internal.raise_error(text, text, text) IS
'An error of class ZF about no key, with the members that every one of them has';

-- A superuser goes on, so that nobody is ever locked out, and is told.
CREATE FUNCTION fence_internal.refuse_ddl(problem text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  actor name := CASE current_setting('role') WHEN 'none' THEN session_user ELSE current_setting('role') END;
  message text := format('guard_broken: the statement weakens the protection of a table: %s', problem);
BEGIN
  IF (SELECT r.rolsuper FROM pg_roles AS r WHERE r.rolname = actor) THEN
    RAISE WARNING '%', message USING ERRCODE = 'ZF020', HINT = 'fence_doctor names what is left to be mended';
  ELSE
    PERFORM fence_internal.raise_error('ZF020', message, 'in one transaction: fence_unprotect, the change, fence_protect again; or have a superuser do it');
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.refuse_ddl(text) IS
'ZF020 for the statement that is at work; a warning where a superuser runs it';

CREATE FUNCTION fence_internal.protected_root(relation oid) RETURNS SETOF oid STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid FROM fence_internal.protected AS p
  WHERE p.relation = $1 OR p.relation IN (SELECT up.relid FROM pg_catalog.pg_partition_ancestors($1) AS up(relid));
END;
COMMENT ON FUNCTION fence_internal.protected_root(oid) IS 'The protected table that a table is or is a partition of';

-- The protected tables that a table belongs to: itself, as a partition, or as a plain child; and
-- those that are partitions of it, since what changes it changes them.
CREATE FUNCTION fence_internal.protected_by(relation oid) RETURNS SETOF oid STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid FROM fence_internal.protected AS p
  WHERE p.relation IN (SELECT fence_internal.protected_root($1))
    OR p.relation IN (SELECT i.inhparent FROM pg_catalog.pg_inherits AS i WHERE i.inhrelid = $1)
    OR $1 IN (SELECT up.relid FROM pg_catalog.pg_partition_ancestors(p.relation) AS up(relid));
END;
COMMENT ON FUNCTION fence_internal.protected_by(oid) IS 'The protected tables that a table is, is a partition of, inherits from, or has for partitions';

CREATE FUNCTION fence_internal.protected_in(schema oid) RETURNS SETOF oid STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.relation::oid FROM fence_internal.protected AS p JOIN pg_catalog.pg_class AS c ON c.oid = p.relation
  WHERE c.relnamespace = $1;
END;
COMMENT ON FUNCTION fence_internal.protected_in(oid) IS 'The protected tables in a schema';

-- The statement has named the partition; its schema is the caller's business, so all of that name
-- are looked at.
CREATE FUNCTION fence_internal.check_attached(parent oid, name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  part regclass;
  filled boolean;
BEGIN
  FOR part IN
    SELECT t.relid FROM pg_inherits AS i JOIN pg_class AS attached ON attached.oid = i.inhrelid,
    LATERAL pg_partition_tree(attached.oid) AS t JOIN pg_class AS c ON c.oid = t.relid
    WHERE i.inhparent = parent AND attached.relname = name AND c.relkind = 'r'
  LOOP
    EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s)', part) INTO filled;
    IF filled THEN
      PERFORM fence_internal.refuse_ddl(format('%s brings rows whose keys nobody has asserted', part));
    END IF;
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.check_attached(oid, text) IS 'Refuses what was attached to a table and is not empty';

CREATE FUNCTION fence_internal.detached_partition(command pg_ddl_command) RETURNS text
STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_detached_partition';
COMMENT ON FUNCTION fence_internal.detached_partition(pg_ddl_command) IS
'The name, without a schema, of the partition that the command takes out of its table, or NULL';
CREATE FUNCTION fence_internal.detaching_concurrently() RETURNS text[]
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_detaching_concurrently';
COMMENT ON FUNCTION fence_internal.detaching_concurrently() IS
'The table out of which the client''s statement takes a partition CONCURRENTLY, or NULL: its schema, as far as that says one, and its name';

CREATE FUNCTION fence_internal.check_protection(protected oid) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  fault record;
BEGIN
  BEGIN
    -- ENABLE TRIGGER ALL, as pg_restore --disable-triggers ends, leaves them at less than ALWAYS.
    PERFORM fence_internal.complete_triggers(protected, true);
  EXCEPTION WHEN undefined_file THEN
    NULL; -- the library is missing: what is not complete is found now
  END;
  FOR fault IN SELECT * FROM fence_internal.protection_faults(protected) AS f WHERE f.severity <> 'info' LOOP
    PERFORM fence_internal.refuse_ddl(format('%s %s', fault.object, fault.problem));
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.check_protection(oid) IS 'Refuses a statement that leaves the protection of a table weaker than fence_protect makes it';

CREATE FUNCTION fence_internal.guard_ddl() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  changed record;
  attached text;
  detached text;
BEGIN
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
      EXCEPTION WHEN OTHERS THEN
        PERFORM fence_internal.refuse_ddl('the library of Fence cannot be used, so nobody can tell');
      END;
      IF changed.protected NOT IN (SELECT fence_internal.protected_root(changed.objid)) THEN
        NULL;  -- a table that has the protected one for its partition
      ELSIF detached IS NOT NULL THEN
        PERFORM fence_internal.refuse_ddl(format('%I leaves %s, and its rows the protection', detached, changed.protected::regclass));
      ELSIF attached IS NOT NULL THEN
        PERFORM fence_internal.check_attached(changed.objid, attached);
      END IF;
    END IF;
    PERFORM fence_internal.check_protection(changed.protected);
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_ddl() IS 'Event trigger of fence_guard_ddl: after statements that change tables';

-- DETACH PARTITION ... CONCURRENTLY commits half-way, and what comes then is too late. Before it,
-- only the name of the table is known: where the statement says no schema, in any.
CREATE FUNCTION fence_internal.guard_detach() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  name text[];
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
    PERFORM fence_internal.refuse_ddl(format('a partition leaves %I, and its rows the protection', name[2]));
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_detach() IS 'Event trigger of fence_guard_ddl: before ALTER TABLE';

-- What is dropped is gone: a table is recognized by the trigger that went along with it. Of a
-- partitioned one each column and trigger goes once a partition; it is looked at once.
CREATE FUNCTION fence_internal.guard_drop() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  dropped record;
  touched oid[] := '{}';
  protected oid;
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
      PERFORM fence_internal.refuse_ddl(format('%s goes with all of its rows', dropped.name));
    END IF;
  END LOOP;
  FOR protected IN SELECT DISTINCT unnest(touched) LOOP
    PERFORM fence_internal.check_protection(protected);
  END LOOP;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_drop() IS 'Event trigger of fence_guard_ddl: after statements that drop something';

-- 1: the table becomes unlogged, or logged; 4: a column is computed anew.
CREATE FUNCTION fence_internal.guard_rewrite() RETURNS event_trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF pg_event_trigger_table_rewrite_reason() & 5 <> 0 THEN
    PERFORM fence_internal.refuse_ddl(format('it rewrites the rows of %s', p.protected::regclass))
    FROM fence_internal.protected_by(pg_event_trigger_table_rewrite_oid()) AS p(protected);
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.guard_rewrite() IS 'Event trigger of fence_guard_ddl: before a table is rewritten';

CREATE FUNCTION fence.fence_guard_ddl(enabled boolean) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  guard record;
BEGIN
  IF enabled IS NULL THEN
    PERFORM fence_internal.raise_error('ZF010', 'out_of_range: enabled is NULL', 'pass true or false');
  END IF;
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
'Switches event triggers on (or off) that refuse DDL by which the owner of a protected table would weaken it: ATTACH of a table with rows, DETACH, DISABLE TRIGGER, DROP, RENAME, rules, inheritance, ALTER TYPE, SET UNLOGGED (ZF020). A superuser is warned and goes on. For administrators';
-- What users look at. Each shows the namespaces that the caller may read. They stand on
-- functions and a foreign table of Fence's own, so that a serializable reader makes no
-- good append or claim fail.

CREATE FUNCTION fence_internal.record_table()
RETURNS fdw_handler LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_record_table';
COMMENT ON FUNCTION fence_internal.record_table() IS 'Handler of the foreign table fence_internal.records';
CREATE FOREIGN DATA WRAPPER fence_records HANDLER fence_internal.record_table NO VALIDATOR;
COMMENT ON FOREIGN DATA WRAPPER fence_records IS 'Reads Fence''s records of this database; for fence_internal.records only';
CREATE SERVER fence_records FOREIGN DATA WRAPPER fence_records;
COMMENT ON SERVER fence_records IS 'This database; for fence_internal.records only';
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
'Ownership records that the caller may read, with the writer''s fingerprint (NULL: nobody owns the key) and the hashes that stand in the lock tags of the key and of its owner';
CREATE FUNCTION fence_internal.entries(namespace text, key text)
RETURNS TABLE(idx bigint, epoch bigint, payload bytea) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_entries';
COMMENT ON FUNCTION fence_internal.entries(text, text) IS 'All entries of a key, ascending';
CREATE FUNCTION fence_internal.extent(namespace text, key text)
RETURNS TABLE(first_idx bigint, last_idx bigint, length bigint) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_extent';
COMMENT ON FUNCTION fence_internal.extent(text, text) IS 'Where the log of a key begins and ends (trimmed entries count), and how many entries it has';
CREATE FUNCTION fence_internal."values"(namespace text, key text)
RETURNS TABLE(name text, epoch bigint, value bytea) STABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_values';
COMMENT ON FUNCTION fence_internal."values"(text, text) IS 'The named values of a key';

CREATE VIEW fence.oplog_metadata AS
SELECT namespace, key, epoch, writer FROM fence_internal.records WHERE NOT deleted AND writer IS NOT NULL;
COMMENT ON VIEW fence.oplog_metadata IS 'Who owns each key: epoch and the fingerprint of the writer';

CREATE VIEW fence.oplog_entries AS
SELECT r.namespace, r.key, e.idx, e.epoch, e.payload
FROM fence_internal.records AS r, LATERAL fence_internal.entries(r.namespace, r.key) AS e;
COMMENT ON VIEW fence.oplog_entries IS 'The entries of all logs; name a namespace and key, or use oplog_read';

CREATE VIEW fence.oplog_status AS
SELECT r.namespace, r.key, r.epoch, r.writer, e.first_idx, e.last_idx, e.length, r.deleted
FROM fence_internal.records AS r, LATERAL fence_internal.extent(r.namespace, r.key) AS e;
COMMENT ON VIEW fence.oplog_status IS
'Each key, deleted ones included: owner (or floor), first and last idx, number of entries. last_idx counts trimmed entries';

CREATE VIEW fence.fenced_values AS
SELECT r.namespace, r.key, v.name, v.epoch, v.value
FROM fence_internal.records AS r, LATERAL fence_internal."values"(r.namespace, r.key) AS v;
COMMENT ON VIEW fence.fenced_values IS 'The named values of all keys, with the epoch under which each was stored (NULL: unfenced)';

-- 20449, 20450 and 20452: tag_key, tag_claimant and many_tag() of lock_tags.h.
CREATE VIEW fence.fence_holders AS
SELECT l.pid, a.usename AS role, a.application_name, coalesce(r.namespace, d.scope) AS namespace, coalesce(r.key, d.key) AS key,
  CASE WHEN l.objsubid = 20452 THEN 'many' WHEN EXISTS (
    SELECT FROM pg_catalog.pg_locks AS own
    WHERE own.pid = l.pid AND own.locktype = 'advisory' AND own.database = l.database AND own.objsubid = 20450
      AND (own.classid::bigint << 32 | own.objid::bigint) IN (r.claimant_hash, s.claimant_mark, CASE WHEN d.held THEN d.holder_hash END)
  ) THEN 'current' ELSE 'superseded' END AS state,
  a.xact_start AS since,
  CASE WHEN a.wait_event_type = 'Client' THEN a.state_change END AS idle_since,
  s.space, s.shard
FROM pg_catalog.pg_locks AS l
LEFT JOIN fence_internal.records AS r
  ON l.objsubid = 20449 AND (l.classid::bigint << 32 | l.objid::bigint) = r.hash
LEFT JOIN fence_internal.assignments() AS s
  ON l.objsubid = 20449 AND (l.classid::bigint << 32 | l.objid::bigint) = s.mark
LEFT JOIN fence_internal.delegations() AS d
  ON l.objsubid = 20449 AND (l.classid::bigint << 32 | l.objid::bigint) = d.hash
LEFT JOIN pg_catalog.pg_stat_activity AS a ON a.pid = l.pid
WHERE l.locktype = 'advisory' AND l.mode = 'AccessShareLock' AND l.granted
  AND (l.objsubid = 20449 AND (r.hash IS NOT NULL OR s.mark IS NOT NULL OR d.hash IS NOT NULL) OR l.objsubid = 20452)
  AND l.database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database());
COMMENT ON VIEW fence.fence_holders IS
'Open transactions that have asserted a key, by its epoch or by a delegation, or a shard (space and shard; NULL: a key): whether under its current owner, since when they are open, and since when they wait for their client. Of one with more than 64 keys the first 64, and a row without a key (state many) for the others';

CREATE FUNCTION fence.fence_drain(namespace text, key text, epoch bigint, writer text, timeout_ms bigint)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_drain';
COMMENT ON FUNCTION fence.fence_drain(text, text, bigint, text, bigint) IS
'As current owner: waits at most timeout_ms until no transaction is left that had asserted the key under a superseded epoch when the call began. False: the time ran out. Takes no lock';
CREATE FUNCTION fence.fence_evict(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_evict';
COMMENT ON FUNCTION fence.fence_evict(text, text, bigint, text) IS
'As current owner: ends the sessions that have asserted the key, superseded ones and the owner''s own others, which wait for their client for all of fence.evict_after; returns how many. Never ends one that commits, nor a superuser''s unless the caller is one';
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
COMMENT ON FUNCTION fence_internal.function_faults() IS 'Trigger functions of Fence that somebody has replaced';

-- The tables that are protected, and their partitions at any depth.
CREATE VIEW fence_internal.protected_part AS
WITH RECURSIVE tree(protected, part) AS (
  SELECT p.relation::oid, p.relation::oid FROM fence_internal.protected AS p
  UNION ALL
  SELECT t.protected, i.inhrelid
  FROM tree AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part AND NOT i.inhdetachpending
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid AND c.relispartition
)
SELECT t.protected, t.part, format('%I.%I', n.nspname, c.relname) AS name, c.relkind, c.relpersistence, c.relhastriggers,
  format('%I.%I', root_n.nspname, root.relname) AS protected_name
FROM tree AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
JOIN pg_catalog.pg_class AS root ON root.oid = t.protected JOIN pg_catalog.pg_namespace AS root_n ON root_n.oid = root.relnamespace;
COMMENT ON VIEW fence_internal.protected_part IS 'Protected tables and their partitions: a protected table is a part of itself';

-- With the settings that are registered, or these instead.
CREATE FUNCTION fence_internal.protect_call(protected oid, key_columns text[] DEFAULT NULL, subscriber text DEFAULT NULL, authority text DEFAULT NULL)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT format('SELECT fence.fence_protect(%L, %L', format('%I.%I', n.nspname, c.relname), p.namespace)
    || CASE WHEN p.key IS NULL THEN format(', %L', to_jsonb(coalesce($2, p.key_columns))) ELSE format(', key => %L', p.key) END
    || CASE WHEN coalesce($4, p.authority) <> 'epoch' THEN format(', by => %L', coalesce($4, p.authority)) ELSE '' END
    || CASE WHEN coalesce($3, p.subscriber) <> 'refuse' THEN format(', subscriber => %L', coalesce($3, p.subscriber)) ELSE '' END
    || ')'
  FROM fence_internal.protected AS p JOIN pg_catalog.pg_class AS c ON c.oid = p.relation
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  WHERE p.relation = $1;
END;
COMMENT ON FUNCTION fence_internal.protect_call(oid, text[], text, text) IS 'The call of fence_protect that protects a table again as it is registered, or with other settings';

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
  WHERE t.part = t.protected AND t.name <> p.protected_as
  UNION ALL
  SELECT t.protected, t.part, 'unlogged', format('table %s', t.name), NULL, format('ALTER TABLE %s SET LOGGED', t.name)
  FROM fence_internal.protected_part AS t WHERE t.relpersistence <> 'p'
  UNION ALL
  SELECT t.protected, t.part, 'triggers_unseen', format('table %s', t.name), NULL,
    format('UPDATE pg_catalog.pg_class SET relhastriggers = true WHERE oid = %L::regclass', t.name)
  FROM fence_internal.protected_part AS t WHERE NOT t.relhastriggers
    AND EXISTS (SELECT FROM pg_catalog.pg_trigger AS g WHERE g.tgrelid = t.part)
  UNION ALL
  SELECT t.protected, i.inhrelid, 'child', format('table %I.%I', n.nspname, c.relname), t.name,
    format('ALTER TABLE %I.%I NO INHERIT %s', n.nspname, c.relname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid AND NOT c.relispartition
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'f')
  UNION ALL
  SELECT t.protected, i.inhrelid, 'detach_pending', format('table %I.%I', n.nspname, c.relname), t.name,
    format('ALTER TABLE %s DETACH PARTITION %I.%I FINALIZE; DROP TRIGGER fence_truncate ON %2$I.%3$I', t.name, n.nspname, c.relname)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.part AND i.inhdetachpending
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  UNION ALL
  SELECT t.protected, t.part, CASE c.relkind WHEN 'p' THEN 'attached' ELSE 'parent' END, format('table %s', t.name), format('%I.%I', n.nspname, c.relname),
    CASE c.relkind WHEN 'p' THEN format('ALTER TABLE %I.%I DETACH PARTITION %s', n.nspname, c.relname, t.name)
      ELSE format('ALTER TABLE %s NO INHERIT %I.%I', t.name, n.nspname, c.relname) END
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhrelid = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhparent
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE t.part = t.protected
  UNION ALL
  SELECT t.protected, t.part, 'foreign_partition', format('foreign table %s', t.name), t.protected_name,
    format('ALTER TABLE %I.%I DETACH PARTITION %s', n.nspname, c.relname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_inherits AS i ON i.inhrelid = t.part
  JOIN pg_catalog.pg_class AS c ON c.oid = i.inhparent
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE t.relkind = 'f' AND t.part <> t.protected;
END;
COMMENT ON FUNCTION fence_internal.protected_table_faults() IS 'What is wrong with protected tables as such';

-- By the number that a key column had when the table was protected.
CREATE FUNCTION fence_internal.key_faults()
RETURNS TABLE(protected oid, part oid, kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT k.protected, k.protected, w.kind, format('table %s', k.table_name), w.detail, w.repair
  FROM (
    SELECT t.protected, t.name AS table_name, key.name, a.attname, a.attnotnull, format_type(a.atttypid, a.atttypmod) AS type, o.collisdeterministic,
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
    WHERE k.attname IS NULL
    UNION ALL
    SELECT 'key_renamed', format('%I is called %I now', k.name, k.attname), fence_internal.protect_call(k.protected, k.present_names)
    WHERE k.attname <> k.name
    UNION ALL
    SELECT 'key_type', format('%I is of type %s', k.attname, k.type || CASE WHEN k.type_is_exact THEN ' of a collation that takes different texts for equal' ELSE '' END),
      format('ALTER TABLE %s ALTER COLUMN %I TYPE text COLLATE "default"', k.table_name, k.attname)
    WHERE NOT k.type_is_exact OR NOT k.collisdeterministic
    UNION ALL
    SELECT 'key_nullable', quote_ident(k.attname), format('ALTER TABLE %s ALTER COLUMN %I SET NOT NULL', k.table_name, k.attname)
    WHERE NOT k.attnotnull
  ) AS w;
END;
COMMENT ON FUNCTION fence_internal.key_faults() IS 'What is wrong with the key columns of protected tables';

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
    (wanted.type::smallint, wanted.function::oid, '', true, false, wanted.is_constraint), false)) AS as_made(yes)
  WHERE t.relkind <> 'f' AND NOT (as_made.yes AND g.tgenabled = 'A')
  UNION ALL
  -- That of a partition goes with the one that it was made for.
  SELECT t.protected, t.part, 'foreign_trigger', format('trigger %I on %s', g.tgname, t.name), NULL, format('DROP TRIGGER %I ON %s', g.tgname, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_trigger AS g ON g.tgrelid = t.part
  WHERE NOT g.tgisinternal AND g.tgparentid = 0 AND g.tgname NOT IN ('fence_rows', 'fence_truncate')
  UNION ALL
  SELECT t.protected, t.part, 'rule', format('rule %I on %s', r.rulename, t.name), NULL, format('DROP RULE %I ON %s', r.rulename, t.name)
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = t.part
  UNION ALL
  SELECT NULL, s.part, CASE WHEN s.has_rows THEN 'unregistered' ELSE 'detached' END, format('table %s', s.name), NULL, s.repair
  FROM (
    SELECT g.tgrelid AS part, format('%I.%I', n.nspname, c.relname) AS name, bool_or(g.tgfoid = 'fence_internal.check_row()'::regprocedure) AS has_rows,
      string_agg(format('DROP TRIGGER %I ON %I.%I', g.tgname, n.nspname, c.relname), '; ' ORDER BY g.tgname) AS repair
    FROM pg_catalog.pg_trigger AS g JOIN pg_catalog.pg_class AS c ON c.oid = g.tgrelid JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    WHERE g.tgfoid IN ('fence_internal.check_row()'::regprocedure, 'fence_internal.refuse_truncate()'::regprocedure) AND g.tgparentid = 0
      AND NOT EXISTS (SELECT FROM fence_internal.protected_part AS t WHERE t.part = g.tgrelid)
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_inherits AS i WHERE i.inhrelid = g.tgrelid AND i.inhdetachpending)
    GROUP BY g.tgrelid, n.nspname, c.relname
  ) AS s;
END;
COMMENT ON FUNCTION fence_internal.protection_trigger_faults() IS 'What is wrong with the triggers of protected tables, and what else stands beside them';

CREATE FUNCTION fence_internal.protection_faults(of regclass DEFAULT NULL)
RETURNS TABLE(protected regclass, part regclass, kind text, severity text, object text, problem text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.protected::regclass, f.part::regclass, w.kind, w.severity, f.object, format(w.problem, f.detail), f.repair
  FROM (
    SELECT * FROM fence_internal.protected_table_faults()
    UNION ALL SELECT * FROM fence_internal.key_faults()
    UNION ALL SELECT * FROM fence_internal.protection_trigger_faults()
    UNION ALL SELECT NULL, NULL, 'function', format('function fence_internal.%s()', p.name), NULL, p.repair
    FROM fence_internal.function_faults() AS p WHERE p.name IN ('check_row', 'refuse_truncate')
  ) AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind
  WHERE $1 IS NULL OR $1 IN (f.protected, f.part) OR f.kind = 'function';
END;
COMMENT ON FUNCTION fence_internal.protection_faults(regclass) IS
'What is wrong with the protection of a table, named by its root or a part of it (NULL: of all), with the SQL that repairs it. protected is NULL where what is found belongs to no protected table';
-- fence_verify: what stands in Fence's tables and cannot be, or should be looked at. Plain
-- SQL over the tables, in the caller's snapshot. Nothing here repairs anything.

CREATE FUNCTION fence_internal.record_hash(namespace text, key text)
RETURNS bigint IMMUTABLE LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_record_hash';
COMMENT ON FUNCTION fence_internal.record_hash(text, text) IS 'The hash of a record''s name that stands in lock tags';
CREATE FUNCTION fence_internal.table_fault(own regclass)
RETURNS text STABLE STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_table_fault';
COMMENT ON FUNCTION fence_internal.table_fault(regclass) IS 'Why the calls refuse one of Fence''s tables; NULL: they do not';

-- A row says which life of the key it belongs to by its epoch; -1 is of the present one.
CREATE VIEW fence_internal.live_record AS
SELECT r.namespace, r.key, r.epoch, r.writer, r.born, r.tail_at_claim, r.reset_last,
  greatest(r.trimmed, (SELECT max(m.trimmed) FROM fence_internal.trim_mark AS m
    WHERE m.namespace = r.namespace AND m.key = r.key AND (m.epoch = -1 OR m.epoch >= r.born))) AS trimmed
FROM fence_internal.record AS r WHERE r.deleted_at IS NULL;
COMMENT ON VIEW fence_internal.live_record IS 'Records of keys that are not deleted, with up to where their logs are trimmed';
CREATE VIEW fence_internal.live_entry AS
SELECT r.namespace, r.key, e.idx, e.epoch, r.epoch AS record_epoch, r.reset_last, r.trimmed
FROM fence_internal.live_record AS r JOIN fence_internal.entry AS e ON e.namespace = r.namespace AND e.key = r.key
WHERE e.idx > r.trimmed AND (e.epoch = -1 OR e.epoch >= r.born);
COMMENT ON VIEW fence_internal.live_entry IS 'Entries that a reader sees';

-- Citus numbers its shards from 102008 on; partitions have four digits at most.
CREATE FUNCTION fence_internal.shard_suffix(own name) RETURNS text IMMUTABLE LANGUAGE sql
RETURN coalesce(substring(own::text, '_[0-9]{5,}$'), '');
COMMENT ON FUNCTION fence_internal.shard_suffix(name) IS 'What the names of a shard of Citus and of its triggers end with; empty for other tables';

-- What a trigger is for stands in its tgtype: 31 is before INSERT, UPDATE and DELETE of each
-- row, 34 before TRUNCATE. repair: the SQL that mends it; NULL: there is none.
CREATE FUNCTION fence_internal.own_guard_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('trigger %s on fence_internal.%s', f.name, f.table_name), NULL,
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
  SELECT 'own_trigger_foreign', format('trigger %I on fence_internal.%I', t.tgname, c.relname), NULL,
    format('DROP TRIGGER %I ON fence_internal.%I', t.tgname, c.relname)
  FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_trigger AS t ON t.tgrelid = c.oid
  WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p')
    AND t.tgname !~ format('^guard_(rows|truncate)%s$', fence_internal.shard_suffix(c.relname)) AND NOT t.tgisinternal AND t.tgparentid = 0
  UNION ALL
  SELECT 'own_function', format('function fence_internal.%s()', f.name), NULL, f.repair
  FROM fence_internal.function_faults() AS f WHERE f.name IN ('guard', 'guard_access');
END;
COMMENT ON FUNCTION fence_internal.own_guard_faults() IS 'What is wrong with the guards of Fence''s own tables';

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
  WHERE position('have the ' || p.part || ', which Fence did not make' IN $2) > 0 LIMIT 1;
END;
COMMENT ON FUNCTION fence_internal.foreign_part_repair(regclass, text) IS 'The SQL that takes away what fence_internal.table_fault says that Fence did not make; NULL: it says something else';

CREATE FUNCTION fence_internal.own_table_faults()
RETURNS TABLE(kind text, severity text, object text, problem text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT w.kind, w.severity, f.object, format(w.problem, f.detail), f.repair
  FROM (
    SELECT * FROM fence_internal.own_guard_faults()
    UNION ALL
    -- But for those that REINDEX CONCURRENTLY makes or leaves behind.
    SELECT 'own_index', format('index fence_internal.%I', c.relname), NULL, format('REINDEX INDEX fence_internal.%I', c.relname)
    FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indexrelid
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND NOT i.indisvalid AND c.relname !~ '_cc(new|old)[0-9]*$'
    UNION ALL
    SELECT 'own_fault', format('table fence_internal.%I', c.relname), f.fault, fence_internal.foreign_part_repair(c.oid, f.fault)
    FROM pg_catalog.pg_class AS c, fence_internal.table_fault(c.oid) AS f(fault)
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p') AND f.fault IS NOT NULL
    UNION ALL
    SELECT 'own_rule', format('rule %I on fence_internal.%I', r.rulename, c.relname), NULL,
      format('DROP RULE %I ON fence_internal.%I', r.rulename, c.relname)
    FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_rewrite AS r ON r.ev_class = c.oid
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind IN ('r', 'p')
    UNION ALL
    -- What a home knows of its keys is forgotten together, and on purpose (22-homes.sql).
    SELECT CASE c.relpersistence WHEN 'p' THEN 'own_logged' ELSE 'own_unlogged' END, format('table fence_internal.%I', c.relname), NULL,
      format('ALTER TABLE fence_internal.%I SET %s', c.relname, CASE c.relpersistence WHEN 'p' THEN 'UNLOGGED' ELSE 'LOGGED' END)
    FROM pg_catalog.pg_class AS c
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r'
      AND (c.relpersistence = 'p') = (c.relname IN ('life', 'delegation'))
    UNION ALL
    -- Also what a crash has not taken from there.
    SELECT 'own_logged', format('sequence fence_internal.%I', c.relname), NULL, format('ALTER SEQUENCE fence_internal.%I SET UNLOGGED', c.relname)
      || CASE c.relname WHEN 'life_began' THEN '; ALTER SEQUENCE fence_internal.life_began RESTART' ELSE '' END
    FROM pg_catalog.pg_class AS c
    WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'S' AND c.relpersistence = 'p'
  ) AS f JOIN fence_internal.weakness AS w ON w.kind = f.kind;
END;
COMMENT ON FUNCTION fence_internal.own_table_faults() IS 'What is wrong with Fence''s own tables, for fence_verify and fence_doctor';

-- Planned for the names at hand, so that one key is not looked for in all of the tables; and not in
-- SQL, whose parameters Citus does not plan.
CREATE FUNCTION fence_internal.verify_records(of_namespace text, of_key text)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  RETURN QUERY
  SELECT 'error', 'record', p.problem, r.namespace, r.key, NULL::bigint
  FROM fence_internal.record AS r, LATERAL (VALUES
    ('its epoch cannot be', r.epoch < -1 OR (r.epoch = -1 AND r.writer <> '\x00000000000000000000000000000000')),
    ('its writer cannot be', octet_length(r.writer) <> 16),
    ('a mark of its log cannot be', least(r.tail_at_claim, r.trimmed, r.reset_last) < -1),
    ('its hash is not that of its name', r.hash <> fence_internal.record_hash(r.namespace, r.key))
  ) AS p(problem, holds)
  WHERE p.holds AND ($1 IS NULL OR r.namespace = $1) AND ($2 IS NULL OR r.key = $2);
  RETURN QUERY
  SELECT 'error', 'record', 'the log ends before the idx that the record says it reached', r.namespace, r.key, r.tail_at_claim
  FROM fence_internal.live_record AS r
  WHERE ($1 IS NULL OR r.namespace = $1) AND ($2 IS NULL OR r.key = $2)
    AND r.tail_at_claim > r.trimmed AND NOT EXISTS (
      SELECT FROM fence_internal.entry AS e
      WHERE e.namespace = r.namespace AND e.key = r.key AND e.idx >= r.tail_at_claim AND (e.epoch = -1 OR e.epoch >= r.born));
  RETURN QUERY
  SELECT 'error', 'namespace', CASE WHEN n.floor < -1 THEN 'its floor cannot be' ELSE 'its mode cannot be' END, n.namespace, NULL::text, NULL::bigint
  FROM fence_internal.namespace AS n
  WHERE ($1 IS NULL OR n.namespace = $1) AND $2 IS NULL
    AND (n.floor < -1 OR n.mode NOT IN ('required', 'unfenced', 'optional'));
  RETURN QUERY
  SELECT 'error', o.object, 'has no record', o.namespace, o.key, o.idx
  FROM (
    SELECT 'entry' AS object, e.namespace, e.key, min(e.idx) AS idx FROM fence_internal.entry AS e
    WHERE ($1 IS NULL OR e.namespace = $1) AND ($2 IS NULL OR e.key = $2) GROUP BY e.namespace, e.key
    UNION ALL SELECT DISTINCT 'value', v.namespace, v.key, NULL::bigint FROM fence_internal.value AS v
    WHERE ($1 IS NULL OR v.namespace = $1) AND ($2 IS NULL OR v.key = $2)
    UNION ALL SELECT DISTINCT 'trim mark', m.namespace, m.key, NULL::bigint FROM fence_internal.trim_mark AS m
    WHERE ($1 IS NULL OR m.namespace = $1) AND ($2 IS NULL OR m.key = $2)
  ) AS o
  WHERE NOT EXISTS (SELECT FROM fence_internal.record AS r WHERE r.namespace = o.namespace AND r.key = o.key);
END
$$;
COMMENT ON FUNCTION fence_internal.verify_records(text, text) IS 'What fence_verify says of records, and of what has none';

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
    ('error', 'its epoch is above that of the record', CASE WHEN e.epoch > e.record_epoch AND e.idx > e.reset_last THEN e.idx END),
    ('error', 'its idx is stored twice', CASE WHEN e.idx = e.previous_idx THEN e.idx END),
    ('info', 'nothing stands at this idx, and no trim made the gap', CASE WHEN e.idx - 1 > e.previous_idx THEN e.previous_idx + 1 END),
    ('info', 'its epoch is below that of an earlier idx: a later owner stored there',
      CASE WHEN e.epoch <> -1 AND e.epoch < e.highest_epoch AND e.idx > e.reset_last THEN e.idx END)
  ) AS p(severity, problem, idx)
  WHERE p.idx IS NOT NULL GROUP BY p.severity, p.problem, e.namespace, e.key;
  RETURN QUERY
  SELECT 'error', 'entry', 'its idx or epoch cannot be', e.namespace, e.key, min(e.idx)
  FROM fence_internal.entry AS e
  WHERE ($1 IS NULL OR e.namespace = $1) AND ($2 IS NULL OR e.key = $2) AND (e.idx < 0 OR e.epoch < -1)
  GROUP BY e.namespace, e.key;
END
$$;
COMMENT ON FUNCTION fence_internal.verify_entries(text, text) IS 'What fence_verify says of entries';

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
COMMENT ON FUNCTION fence_internal.verify(text, text) IS 'What fence_verify says, for who may read the tables';

-- With the rights of the owner, who alone may read the tables: EXECUTE on it is the right to
-- call it, as with the calls in C. It takes two texts and writes nothing.
CREATE FUNCTION fence.fence_verify(namespace text DEFAULT NULL, key text DEFAULT NULL)
RETURNS TABLE(severity text, object text, problem text, namespace text, key text, idx bigint) STABLE
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
  SELECT * FROM fence_internal.verify($1, $2);
END;
COMMENT ON FUNCTION fence.fence_verify(text, text) IS
'What stands in Fence''s tables and cannot be (severity error), or should be looked at (info); NULL: of all namespaces, of all keys. Of each problem the first idx of a key. Reads the caller''s snapshot, takes no lock, changes nothing; for administrators. No row: nothing found';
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
  SELECT 'membership_empty', 'membership', h.epoch::text, format('-- name the homes in each of them; where this is the only one: SELECT fence.membership_install(%s, %L)',
    h.epoch + 1, jsonb_build_array(fence.membership_current()->'home'))
  FROM fence_internal.home_state() AS h WHERE h.sound AND fence.membership_current()->'homes' = '[]'
  UNION ALL
  SELECT 'membership_strange', 'membership', NULL, '-- run the same version of Fence on all homes, then call fence.membership_install with a higher epoch on each'
  FROM fence_internal.home_state() AS h WHERE NOT h.sound;
END;
COMMENT ON FUNCTION fence_internal.home_faults() IS 'What fence_doctor finds of record locks: membership and tokens';
-- What fence_doctor finds in the database and the server: kind, object, detail, repair. What it
-- finds of roles: 54-doctor-roles.sql.

-- As 20-tables.sql gives it to pg_extension_config_dump.
CREATE VIEW fence_internal.dumped(relation, condition) AS
VALUES ('record', ''), ('trim_mark', ''), ('value', ''), ('namespace', ''), ('lineage', ''),
  ('shard_space', ''), ('shard', ''), ('executor', ''),
  ('home', ''), ('incarnation', ''), ('external_scope', ''), ('token_floor', ''),
  ('protected', 'WHERE relation OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_class)'),
  ('access', 'WHERE role OPERATOR(pg_catalog.=) ANY (SELECT oid FROM pg_catalog.pg_roles)')
UNION ALL
SELECT c.relname::text COLLATE "default", '' FROM pg_catalog.pg_class AS c
WHERE c.relnamespace = 'fence_internal'::regnamespace AND c.relkind = 'r' AND c.relname ~ '^entry(_[0-9]+)?$'
  AND fence_internal.shard_suffix(c.relname) = '';
COMMENT ON VIEW fence_internal.dumped IS 'Fence''s tables whose rows a dump takes along, and which of them';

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
  SELECT 'event_trigger_missing', 'event trigger fence_partitions', 'partitions that come later do not refuse TRUNCATE',
    'CREATE EVENT TRIGGER fence_partitions ON ddl_command_end WHEN TAG IN (''CREATE TABLE'', ''ALTER TABLE'', ''CREATE SCHEMA'')'
    ' EXECUTE FUNCTION fence_internal.guard_partitions(); ALTER EVENT TRIGGER fence_partitions ENABLE ALWAYS;'
    ' ALTER EXTENSION fence ADD EVENT TRIGGER fence_partitions'
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname = 'fence_partitions')
  UNION ALL
  -- Those of fence_guard_ddl are all or none.
  SELECT 'event_trigger_missing', format('event trigger %s', g.name), 'DDL that it refuses passes', 'SELECT fence.fence_guard_ddl(true)'
  FROM (VALUES ('fence_guard_ddl'), ('fence_guard_detach'), ('fence_guard_drop'), ('fence_guard_rewrite')) AS g(name)
  WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname = g.name)
    AND EXISTS (SELECT FROM pg_catalog.pg_event_trigger AS t WHERE t.evtname IN ('fence_guard_ddl', 'fence_guard_detach', 'fence_guard_drop', 'fence_guard_rewrite'))
  UNION ALL
  SELECT 'event_trigger_weak', format('event trigger %s', t.evtname), NULL, format('ALTER EVENT TRIGGER %I ENABLE ALWAYS', t.evtname)
  FROM pg_catalog.pg_event_trigger AS t
  WHERE t.evtname IN ('fence_partitions', 'fence_guard_ddl', 'fence_guard_detach', 'fence_guard_drop', 'fence_guard_rewrite') AND t.evtenabled <> 'A'
  UNION ALL
  SELECT 'other_owner', format('%s %s', i.type, i.identity), quote_ident(pg_get_userbyid(o.owner)),
    format('ALTER %s %s OWNER TO %I', i.type, i.identity, pg_get_userbyid(e.extowner))
  FROM pg_catalog.pg_extension AS e JOIN pg_catalog.pg_depend AS p ON p.refclassid = 'pg_catalog.pg_extension'::regclass AND p.refobjid = e.oid AND p.deptype = 'e'
  JOIN (
    SELECT 'pg_catalog.pg_class'::regclass AS class, c.oid, c.relowner AS owner FROM pg_catalog.pg_class AS c
    UNION ALL SELECT 'pg_catalog.pg_proc'::regclass, f.oid, f.proowner FROM pg_catalog.pg_proc AS f
    UNION ALL SELECT 'pg_catalog.pg_namespace'::regclass, n.oid, n.nspowner FROM pg_catalog.pg_namespace AS n
  ) AS o ON o.class = p.classid AND o.oid = p.objid,
    pg_identify_object(p.classid, p.objid, 0) AS i
  WHERE e.extname = 'fence' AND o.owner <> e.extowner;
END;
COMMENT ON FUNCTION fence_internal.extension_faults() IS 'What fence_doctor finds of the extension itself: dumps, event triggers, owners';

-- A setting as the server has it, without what the caller's session, role or database makes of
-- it: where that hides it, as the files say, which an owner who is no superuser may not read.
CREATE FUNCTION fence_internal.server_setting(name text) RETURNS text STABLE
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  found record;
  written text;
BEGIN
  SELECT s.setting, s.boot_val, s.source INTO found FROM pg_settings AS s WHERE s.name = $1;
  IF found.source IN ('default', 'environment variable', 'configuration file', 'command line', 'override') THEN
    RETURN found.setting;
  END IF;
  IF has_table_privilege('pg_file_settings', 'SELECT') AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE') THEN
    SELECT f.setting INTO written FROM pg_file_settings AS f WHERE lower(f.name) = lower($1) AND f.applied ORDER BY f.seqno DESC LIMIT 1;
  END IF;
  RETURN coalesce(written, found.boot_val);
END
$$;
COMMENT ON FUNCTION fence_internal.server_setting(text) IS 'A setting as the server has it for who sets nothing; NULL: there is no such setting';

CREATE FUNCTION fence_internal.setting_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT s.name, format('setting %s', s.name), NULL::text, format('ALTER SYSTEM SET %s = %s; SELECT pg_reload_conf()', s.name, s.wanted)
  FROM (VALUES ('fsync', '^off$', 'on'), ('full_page_writes', '^off$', 'on'), ('hot_standby_feedback', '^on$', 'off'),
    ('vacuum_defer_cleanup_age', '[^0]', '0'), ('old_snapshot_threshold', '^[^-]', '-1'),
    ('synchronous_commit', '^(off|false|no|0)$', 'on')) AS s(name, is_weak, wanted)
  WHERE lower(fence_internal.server_setting(s.name)) ~ s.is_weak
  UNION ALL
  SELECT 'event_triggers_off', 'setting event_triggers', NULL, 'ALTER SYSTEM SET event_triggers = on; SELECT pg_reload_conf()'
  WHERE lower(fence_internal.server_setting('event_triggers')) ~ '^(off|false|no|0)$'
  UNION ALL
  -- Who follows by logical replication is no standby, nor is who only keeps the log.
  SELECT 'no_synchronous_standby', 'setting synchronous_standby_names', NULL,
    format('ALTER SYSTEM SET synchronous_standby_names = %L; SELECT pg_reload_conf()', format('ANY 1 (%s)', s.names))
  FROM (
    SELECT string_agg(DISTINCT quote_ident(r.application_name), ', ') AS names FROM pg_catalog.pg_stat_replication AS r
    WHERE r.state = 'streaming' AND r.application_name NOT IN ('pg_basebackup', 'pg_receivewal')
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_replication_slots AS l WHERE l.active_pid = r.pid AND l.slot_type = 'logical')
  ) AS s
  WHERE s.names IS NOT NULL AND fence_internal.server_setting('synchronous_standby_names') = '' AND NOT pg_is_in_recovery();
END;
COMMENT ON FUNCTION fence_internal.setting_faults() IS 'What fence_doctor finds of the settings of the server';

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
  JOIN fence_internal.protected_part AS t ON t.part = p.relation AND t.protected = p.relation
  UNION ALL
  SELECT 'subscription', format('table %s', t.name), quote_ident(s.subname), fence_internal.protect_call(p.relation, NULL, 'apply')
  FROM fence_internal.protected AS p JOIN fence_internal.protected_part AS t ON t.protected = p.relation
  JOIN pg_catalog.pg_subscription_rel AS r ON r.srrelid = t.part JOIN pg_catalog.pg_subscription AS s ON s.oid = r.srsubid
  WHERE p.subscriber = 'refuse';
END;
COMMENT ON FUNCTION fence_internal.namespace_faults() IS 'What fence_doctor finds of namespaces and of what arrives by replication';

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
      ELSE '-- start an executor: executor_register gives them to it' END
  FROM (
    SELECT a.space, l.living, count(*) AS shards
    FROM fence_internal.assignments() AS a JOIN fence_internal.shard_space AS s ON s.space = a.space
    CROSS JOIN LATERAL (SELECT EXISTS (SELECT FROM fence_internal.executors() AS e
      WHERE e.space = a.space AND (e.remaining_ms > 0 OR e.remaining_ms IS NULL)) AS living OFFSET 0) AS l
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
COMMENT ON FUNCTION fence_internal.shard_faults() IS 'What fence_doctor finds of shard spaces and of what is bound to them';
-- What fence_doctor finds of roles: who could get round the fence, and who could hold it up.
-- A writer is a role that can log in and was given fence_grant_writer, itself or by what it is
-- a member of, whether it inherits the right or has to SET ROLE for it.

-- Each role is a member of itself here: a join finds both, where an OR would go through all of
-- it for each row.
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
COMMENT ON VIEW fence_internal.membership IS 'Which role is a member of which, through any number of others, or none: of itself';

CREATE VIEW fence_internal.writer AS
SELECT r.oid, r.rolname AS name, r.rolsuper AS is_superuser, reach.creates_roles, NOT reach.is_superuser AS is_bound
FROM pg_catalog.pg_roles AS r
JOIN (
  SELECT m.member, bool_or(s.rolsuper) AS is_superuser, bool_or(s.rolcreaterole) AS creates_roles, bool_or(a.role IS NOT NULL) AS may_write
  FROM fence_internal.membership AS m JOIN pg_catalog.pg_roles AS s ON s.oid = m.role
  LEFT JOIN fence_internal.access AS a ON a.role = m.role AND a.may_write
  GROUP BY m.member
) AS reach ON reach.member = r.oid
WHERE r.rolcanlogin AND reach.may_write;
COMMENT ON VIEW fence_internal.writer IS 'Roles that can log in and may write; is_bound: no superuser, and no way to be one; creates_roles: also through what it is a member of';

-- From 16 on a role is a member by the grant of a certain role, which has to be named.
CREATE FUNCTION fence_internal.leave_call(member oid, role oid)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT string_agg(format('REVOKE %I FROM %I', pg_get_userbyid(a.roleid), pg_get_userbyid(a.member))
    || CASE WHEN current_setting('server_version_num')::integer >= 160000 THEN format(' GRANTED BY %I', pg_get_userbyid(a.grantor)) ELSE '' END, '; ')
  FROM pg_catalog.pg_auth_members AS a
  WHERE a.member = $1 AND EXISTS (SELECT FROM fence_internal.membership AS m WHERE m.member = a.roleid AND m.role = $2);
END;
COMMENT ON FUNCTION fence_internal.leave_call(oid, oid) IS 'The REVOKE of all memberships by which a role is a member of another one';

CREATE FUNCTION fence_internal.stop_writing_call(writer oid)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT string_agg(DISTINCT CASE WHEN a.role = $1 THEN format('SELECT fence.fence_revoke_writer(%L)', pg_get_userbyid($1))
    ELSE fence_internal.leave_call($1, a.role) END, '; ')
  FROM fence_internal.access AS a JOIN fence_internal.membership AS m ON m.member = $1 AND m.role = a.role
  WHERE a.may_write;
END;
COMMENT ON FUNCTION fence_internal.stop_writing_call(oid) IS 'What takes the right to write from a role, given to it or to what it is a member of';

CREATE FUNCTION fence_internal.writer_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT f.kind, format('role %I', f.name), f.detail, f.repair
  FROM (
    -- 10 made the cluster, and stays a superuser.
    SELECT 'writer_superuser' AS kind, w.name, NULL AS detail,
      CASE WHEN w.oid IN (10, e.extowner) THEN fence_internal.stop_writing_call(w.oid) ELSE format('ALTER ROLE %I NOSUPERUSER', w.name) END AS repair
    FROM fence_internal.writer AS w, pg_catalog.pg_extension AS e WHERE w.is_superuser AND e.extname = 'fence'
    UNION ALL
    SELECT 'writer_becomes_superuser', w.name, quote_ident(r.rolname), fence_internal.leave_call(w.oid, r.oid)
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
    WHERE r.rolsuper AND NOT w.is_superuser
    UNION ALL
    SELECT 'writer_leaves_database', w.name, quote_ident(r.rolname), fence_internal.leave_call(w.oid, r.oid)
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
    WHERE r.rolname IN ('pg_execute_server_program', 'pg_write_server_files') AND w.is_bound
    UNION ALL
    SELECT 'writer_creates_roles', w.name, NULL, (
      SELECT string_agg(CASE r.oid WHEN w.oid THEN format('ALTER ROLE %I NOCREATEROLE', w.name) ELSE fence_internal.leave_call(w.oid, r.oid) END, '; ')
      FROM fence_internal.membership AS m JOIN pg_catalog.pg_roles AS r ON r.oid = m.role WHERE m.member = w.oid AND r.rolcreaterole)
    FROM fence_internal.writer AS w
    WHERE w.is_bound AND w.creates_roles AND current_setting('server_version_num')::integer < 160000
    UNION ALL
    SELECT 'writer_owns_extension', w.name, NULL, CASE w.oid WHEN e.extowner THEN fence_internal.stop_writing_call(w.oid) ELSE fence_internal.leave_call(w.oid, e.extowner) END
    FROM fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
    JOIN pg_catalog.pg_extension AS e ON e.extowner = m.role
    WHERE w.is_bound AND e.extname = 'fence'
    UNION ALL
    SELECT 'write_all_data', r.rolname, NULL, fence_internal.leave_call(r.oid, m.role)
    FROM pg_catalog.pg_roles AS r JOIN fence_internal.membership AS m ON m.member = r.oid
    WHERE r.rolcanlogin AND NOT r.rolsuper AND m.role = to_regrole('pg_write_all_data')::oid
  ) AS f;
END;
COMMENT ON FUNCTION fence_internal.writer_faults() IS 'What fence_doctor finds of what roles are';

-- A role from which a writer has its right to write must not own what it writes to; the members
-- of another one need not be members.
CREATE FUNCTION fence_internal.should_leave(writer oid, owner oid)
RETURNS boolean STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT $1 <> $2 AND $2 <> to_regrole('pg_database_owner')::oid
    AND NOT EXISTS (SELECT FROM fence_internal.access AS a WHERE a.may_write AND a.role = $2);
END;
COMMENT ON FUNCTION fence_internal.should_leave(oid, oid) IS 'Whether a writer rather leaves the role that owns a table or schema than the owner changes';

-- Grantee 0 is PUBLIC: everybody.
CREATE VIEW fence_internal.grantee(role, grantee) AS
SELECT m.member, m.role FROM fence_internal.membership AS m
UNION ALL SELECT r.oid, 0 FROM pg_catalog.pg_roles AS r;
COMMENT ON VIEW fence_internal.grantee IS 'As whom a role is granted something';

CREATE FUNCTION fence_internal.privilege_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT 'writer_owns_table', format('role %I', w.name), t.protected_name, string_agg(DISTINCT
    CASE WHEN fence_internal.should_leave(w.oid, c.relowner) THEN fence_internal.leave_call(w.oid, c.relowner)
      WHEN c.relowner = e.extowner THEN fence_internal.stop_writing_call(w.oid)
      ELSE format('ALTER TABLE %s OWNER TO %I', t.name, pg_get_userbyid(e.extowner)) END, '; ')
  FROM pg_catalog.pg_extension AS e, fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
  JOIN pg_catalog.pg_class AS c ON c.relowner = m.role JOIN fence_internal.protected_part AS t ON t.part = c.oid
  WHERE w.is_bound AND e.extname = 'fence'
  GROUP BY w.name, t.protected_name
  UNION ALL
  SELECT 'writer_owns_schema', format('role %I', w.name), quote_ident(n.nspname),
    CASE WHEN fence_internal.should_leave(w.oid, n.nspowner) THEN fence_internal.leave_call(w.oid, n.nspowner)
      ELSE format('ALTER SCHEMA %I OWNER TO %I', n.nspname, pg_get_userbyid(e.extowner)) END
  FROM pg_catalog.pg_extension AS e, fence_internal.writer AS w JOIN fence_internal.membership AS m ON m.member = w.oid
  JOIN pg_catalog.pg_namespace AS n ON n.nspowner = m.role
  WHERE w.is_bound AND e.extname = 'fence' AND n.nspowner <> e.extowner AND EXISTS (
    SELECT FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part WHERE c.relnamespace = n.oid)
  UNION ALL
  SELECT 'writer_privilege', format('role %I', w.name), format('%s on %s', string_agg(DISTINCT a.privilege_type, ', '), t.protected_name),
    string_agg(DISTINCT format('REVOKE %s ON %s FROM %s', a.privilege_type, t.name,
      CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END), '; ')
  FROM fence_internal.protected_part AS t JOIN pg_catalog.pg_class AS c ON c.oid = t.part CROSS JOIN aclexplode(c.relacl) AS a
  JOIN fence_internal.grantee AS m ON m.grantee = a.grantee JOIN fence_internal.writer AS w ON w.oid = m.role
  WHERE w.is_bound AND a.privilege_type IN ('TRUNCATE', 'TRIGGER') AND a.grantee <> c.relowner
  GROUP BY w.name, t.protected_name
  UNION ALL
  SELECT 'parameter', format('role %I', r.rolname), p.parname, string_agg(DISTINCT format('REVOKE ALL ON PARAMETER %s FROM %s', p.parname,
    CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END), '; ')
  FROM pg_catalog.pg_parameter_acl AS p CROSS JOIN aclexplode(p.paracl) AS a
  JOIN fence_internal.grantee AS m ON m.grantee = a.grantee JOIN pg_catalog.pg_roles AS r ON r.oid = m.role
  WHERE r.rolcanlogin AND NOT r.rolsuper AND p.parname IN ('session_replication_role', 'event_triggers')
  GROUP BY r.rolname, p.parname;
END;
COMMENT ON FUNCTION fence_internal.privilege_faults() IS 'What fence_doctor finds of what roles own and were granted';

-- As a session of the role begins in this database, unless its client says otherwise.
CREATE FUNCTION fence_internal.role_setting(role oid, name text)
RETURNS text STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT substr(c.setting, length($2) + 2)
  FROM pg_catalog.pg_db_role_setting AS s, unnest(s.setconfig) AS c(setting)
  WHERE s.setrole IN ($1, 0) AND s.setdatabase IN (0, (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database()))
    AND starts_with(c.setting, $2 || '=')
  ORDER BY s.setrole <> 0 DESC, s.setdatabase <> 0 DESC LIMIT 1;
END;
COMMENT ON FUNCTION fence_internal.role_setting(oid, text) IS 'A setting as it was written for a role in this database, for the database or for all; NULL: the server''s';

CREATE FUNCTION fence_internal.milliseconds(written text)
RETURNS numeric IMMUTABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT round(f.found[1]::numeric * CASE f.found[2]
    WHEN 'us' THEN 0.001 WHEN 's' THEN 1000 WHEN 'min' THEN 60000 WHEN 'h' THEN 3600000 WHEN 'd' THEN 86400000 ELSE 1 END)
  FROM (SELECT regexp_match($1, '^\s*\+?((?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]+)?)\s*(us|ms|s|min|h|d|)\s*$')) AS f(found);
END;
COMMENT ON FUNCTION fence_internal.milliseconds(text) IS 'What a setting that is a time says; NULL: it is written in no usual way';

-- The narrowest form of ALTER ROLE: it goes before all others.
CREATE FUNCTION fence_internal.role_setting_faults()
RETURNS TABLE(kind text, object text, detail text, repair text) STABLE LANGUAGE sql
BEGIN ATOMIC
  WITH server AS MATERIALIZED (
    SELECT s.name, fence_internal.server_setting(s.name) AS value
    FROM (VALUES ('idle_in_transaction_session_timeout'), ('statement_timeout'), ('lock_timeout'), ('synchronous_commit')) AS s(name)
  )
  SELECT f.kind, format('role %I', w.name), w.lock::text, format('ALTER ROLE %I IN DATABASE %I SET %s', w.name, current_database(), f.wanted)
  FROM (
    SELECT r.name,
      fence_internal.milliseconds(max(r.value) FILTER (WHERE r.setting = 'idle_in_transaction_session_timeout')) AS idle,
      fence_internal.milliseconds(max(r.value) FILTER (WHERE r.setting = 'statement_timeout')) AS statement,
      fence_internal.milliseconds(max(r.value) FILTER (WHERE r.setting = 'lock_timeout')) AS lock,
      lower(max(r.value) FILTER (WHERE r.setting = 'synchronous_commit')) AS commit
    FROM (
      SELECT w.name, server.name AS setting, coalesce(fence_internal.role_setting(w.oid, server.name), server.value) AS value
      FROM fence_internal.writer AS w CROSS JOIN server
    ) AS r GROUP BY r.name
  ) AS w CROSS JOIN LATERAL (
    SELECT 'idle_timeout' AS kind, 'idle_in_transaction_session_timeout = ''1min''' AS wanted WHERE w.idle = 0
    UNION ALL SELECT 'statement_timeout', 'statement_timeout = ''5min''' WHERE w.statement = 0
    UNION ALL SELECT 'timeout_order', format('lock_timeout = %s', least(2 * w.idle, 2147483647)) WHERE w.lock > 0 AND w.idle >= w.lock
    UNION ALL SELECT 'writer_asynchronous', 'synchronous_commit = on'
    WHERE w.commit IN ('off', 'false', 'no', '0')
      AND (SELECT lower(s.value) FROM server AS s WHERE s.name = 'synchronous_commit') NOT IN ('off', 'false', 'no', '0')
  ) AS f;
END;
COMMENT ON FUNCTION fence_internal.role_setting_faults() IS 'What fence_doctor finds of the settings that writers have in this database';

-- With the rights of the owner, as fence_verify; it takes no argument and writes nothing.
CREATE FUNCTION fence.fence_doctor()
RETURNS TABLE(severity text, object text, problem text, repair text) STABLE
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
  SELECT f.severity, f.object, f.problem, f.repair
  FROM (
    SELECT o.severity, o.object, o.problem, o.repair FROM fence_internal.own_table_faults() AS o WHERE o.repair IS NOT NULL
    UNION ALL SELECT p.severity, p.object, p.problem, p.repair FROM fence_internal.protection_faults() AS p
    UNION ALL
    SELECT w.severity, r.object, format(w.problem, r.detail), r.repair
    FROM (
      SELECT * FROM fence_internal.extension_faults()
      UNION ALL SELECT * FROM fence_internal.setting_faults()
      UNION ALL SELECT * FROM fence_internal.namespace_faults()
      UNION ALL SELECT * FROM fence_internal.shard_faults()
      UNION ALL SELECT * FROM fence_internal.home_faults()
      UNION ALL SELECT * FROM fence_internal.writer_faults()
      UNION ALL SELECT * FROM fence_internal.privilege_faults()
      UNION ALL SELECT * FROM fence_internal.role_setting_faults()
    ) AS r JOIN fence_internal.weakness AS w ON w.kind = r.kind
  ) AS f
  ORDER BY array_position('{error,warning,info}', f.severity), f.object COLLATE "C", f.problem COLLATE "C";
END;
COMMENT ON FUNCTION fence.fence_doctor() IS
'What could undo the protection or let it cost: one row a weakness, with the SQL that takes it away (severity error: the protection does not hold; warning: somebody could undo it, or a failure that is to be expected costs something; info: perhaps it is meant so). Reads the caller''s snapshot, changes nothing; for administrators, also on a standby. No row: nothing found';
-- What is left of refusals when their transactions are rolled back. Kept beside the
-- tables, so that a refused transaction can leave it; lost when the server restarts.

CREATE FUNCTION fence_internal.refusals()
RETURNS TABLE(number bigint, at timestamptz, pid integer, role oid, application_name text, code text, namespace text, key text,
  asserted_epoch bigint, asserted_writer text, stored_epoch bigint, stored_writer text)
LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_refusals';
COMMENT ON FUNCTION fence_internal.refusals() IS
'The newest refusals in this database, of the namespaces that the caller may read';
CREATE FUNCTION fence_internal.stat()
RETURNS TABLE(code text, name text, count bigint) LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_stat';
COMMENT ON FUNCTION fence_internal.stat() IS 'How often each error came in this database';

CREATE VIEW fence.fence_refusals AS
SELECT r.at, r.pid, pg_catalog.pg_get_userbyid(r.role) AS role, r.application_name, r.code, r.namespace, r.key,
  r.asserted_epoch, r.asserted_writer, r.stored_epoch, r.stored_writer
FROM fence_internal.refusals() AS r ORDER BY r.number;
COMMENT ON VIEW fence.fence_refusals IS
'The newest 512 refused claims, writes and assertions, newest last: who, what was asserted and what was stored then, writers as fingerprints. Whatever became of the transaction; lost when the server restarts';

CREATE VIEW fence.fence_stat AS
SELECT s.code, s.name, s.count FROM fence_internal.stat() AS s;
COMMENT ON VIEW fence.fence_stat IS
'How often each error of class ZF was raised in this database since the server started. NULL where nothing can be kept (see the server''s log)';
-- Keys spread over the nodes of Citus (docs/citus.md). In PL/pgSQL, which looks for the catalogs of
-- Citus only when it runs.

CREATE FUNCTION fence_internal.key_tables() RETURNS regclass[] STABLE LANGUAGE sql
RETURN ARRAY['fence_internal.record', 'fence_internal.entry', 'fence_internal.value', 'fence_internal.trim_mark']::regclass[];
COMMENT ON FUNCTION fence_internal.key_tables() IS 'The tables whose rows belong to keys, that of the records first';

CREATE FUNCTION fence_internal.placements()
RETURNS TABLE(whole oid, first_hash integer, last_hash integer, shard bigint, node_group integer, node text, placed_by xid)
STABLE LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
    RETURN;
  END IF;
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
'Where Citus has the shards of Fence''s tables; node is NULL for this one. No rows where they are not distributed together';

CREATE FUNCTION fence_internal.refuse_distribution(why text)
RETURNS void STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_refuse_distribution';
COMMENT ON FUNCTION fence_internal.refuse_distribution(text) IS 'Raises ZF012';

-- Floors, shard spaces and protected tables would stay behind, and a worker's own records be hidden.
CREATE FUNCTION fence_internal.check_unused() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM fence_internal.refuse_distribution(CASE WHEN success THEN
    'a node has had keys, has a namespace in a shard space, or a table that keys protect' ELSE result END)
  FROM run_command_on_all_nodes($query$SELECT EXISTS (SELECT FROM fence_internal.record
    UNION ALL SELECT FROM fence_internal.namespace WHERE floor >= 0 OR shard_space IS NOT NULL
    UNION ALL SELECT FROM fence_internal.protected WHERE authority <> 'delegation')$query$) WHERE result <> 'f';
END
$$;
COMMENT ON FUNCTION fence_internal.check_unused() IS 'ZF012 where a node has committed something that keeps the keys from being distributed';

-- An assertion counts where it is made, and fence_verify reads all nodes.
CREATE FUNCTION fence_internal.key_functions() RETURNS SETOF regprocedure STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT p.oid::regprocedure FROM pg_catalog.pg_proc AS p
  WHERE p.pronamespace = 'fence'::regnamespace AND p.proargnames[1:2] = '{namespace,key}'
    AND p.proname NOT IN ('fence_assert', 'fence_verify');
END;
COMMENT ON FUNCTION fence_internal.key_functions() IS 'The functions that Citus passes on to the node of their key';

CREATE FUNCTION fence_internal.plan_key_call(internal)
RETURNS internal STRICT LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_plan_key_call';
COMMENT ON FUNCTION fence_internal.plan_key_call(internal) IS 'Planner support of these: keeps a key that is NULL from Citus';
DO $$
BEGIN
  EXECUTE (SELECT pg_catalog.string_agg(pg_catalog.format('ALTER FUNCTION %s SUPPORT fence_internal.plan_key_call', one), ';')
    FROM fence_internal.key_functions() AS one);
END
$$;

CREATE FUNCTION fence.fence_distribute() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF to_regclass('pg_dist_partition') IS NULL THEN
    PERFORM fence_internal.refuse_distribution('Citus is not installed in this database');
  END IF;
  IF EXISTS (SELECT FROM fence_internal.placements()) THEN
    RAISE NOTICE 'the keys are distributed already';
    RETURN;
  END IF;
  PERFORM fence_internal.check_unused();
  SET LOCAL citus.enable_unsafe_triggers = on;  -- the guards
  SET LOCAL citus.multi_shard_modify_mode = sequential;  -- as functions need it
  PERFORM create_distributed_table('fence_internal.record', 'key', colocate_with => 'none');
  -- Else Citus would put the user's tables into that group, and fail for their collation.
  PERFORM update_distributed_table_colocation('fence_internal.record', 'none');
  PERFORM create_distributed_table(one, 'key', colocate_with => 'fence_internal.record')
  FROM unnest((fence_internal.key_tables())[2:]) AS one;
  PERFORM FROM fence_internal.placements();
  IF NOT FOUND THEN
    PERFORM fence_internal.refuse_distribution('the entries have partitions or row security, or citus.shard_replication_factor is not 1');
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
'Spreads the keys over the nodes of Citus, in citus.shard_count shards, and has each call about one key passed on to its node. For superusers, on the coordinator, before the first claim; it cannot be undone. ZF012';
-- Who may use it. Nothing is PUBLIC's. Under Citus the rights are those of each node, and so are the
-- GRANTs that go with them.

CREATE FUNCTION fence_internal.begin_access(role name, namespace text)
RETURNS regrole LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_begin_access';
COMMENT ON FUNCTION fence_internal.begin_access(name, text) IS
'The role, if the arguments can be. Grants and revokes come one after the other from here on, to the end of the transaction';

CREATE FUNCTION fence_internal.grant_access(role name, namespace text, may_write boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET citus.enable_ddl_propagation = off AS $$
DECLARE
  grantee regrole := fence_internal.begin_access(role, namespace);
  reads text := 'fence.oplog_read(text, text, bigint, bigint, bigint), fence.fence_check(text, text, bigint, text),'
    ' fence.fence_fingerprint(text), fence.fence_key("any"), fence.fence_version(), fence.fence_capabilities(),'
    ' fence.oplog_keys(text, text, text, bigint), fence_internal.may_read(text), fence.shard_of(text, text),'
    ' fence_internal.assignments(), fence_internal.executors(),'
    ' fence_internal.entries(text, text), fence_internal.extent(text, text),'
    ' fence_internal."values"(text, text),'
    ' fence_internal.refusals(), fence_internal.stat(),'
    ' fence.home_of(text, text), fence.membership_current(), fence_internal.delegations()';
  writes text := 'fence.oplog_metadata_upsert(text, text, bigint, text),'
    ' fence.try_oplog_metadata_upsert(text, text, bigint, text),'
    ' fence.oplog_metadata_upsert_many(text, jsonb, text),'
    ' fence.fenced_append(text, text, bigint, text, bigint, bytea),'
    ' fence.fenced_append_many(text, text, bigint, text, bigint[], bytea[], bigint),'
    ' fence.fenced_drop_prefix(text, text, bigint, text, bigint), fence.fenced_delete(text, text, bigint, text),'
    ' fence.fenced_put(text, text, bigint, text, text, bytea), fence.fenced_remove(text, text, bigint, text, text),'
    ' fence.fenced_publish(text, text, bigint, text, text, text, bigint),'
    ' fence.fence_drain(text, text, bigint, text, bigint), fence.fence_evict(text, text, bigint, text),'
    ' fence.fence_assert(text, text, bigint, text), fence.fence_assert_many(text, jsonb, bigint, text),'
    ' fence.fence_assert_shard(text, integer, bigint, text),'
    ' fence.executor_register(text, text, text, text, jsonb), fence.executor_renew(text, text, jsonb, jsonb),'
    ' fence.executor_deregister(text, text), fence.shard_release(text, text, jsonb), fence.shard_rebalance(text),'
    ' fence.delegation_grant(text, text, text, bigint, bigint, text, text, bigint),'
    ' fence.delegation_renew(text, text, text, text, bigint), fence.delegation_renew_all(text, bigint),'
    ' fence.delegation_release(text, text, text, text), fence.delegation_release_all(text),'
    ' fence.delegation_recall(text, text), fence.delegation_assert(text, text, text, text),'
    ' fence.delegation_accept(text, text, text, text), fence.delegation_pending(text)';
BEGIN
  INSERT INTO fence_internal.access(role, namespace, may_write)
  SELECT grantee, grant_access.namespace, grant_access.may_write
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.access AS a
    WHERE a.role = grantee AND a.namespace IS NOT DISTINCT FROM grant_access.namespace
      AND a.may_write = grant_access.may_write);
  EXECUTE format('GRANT USAGE ON SCHEMA fence TO %I', role);
  EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %I', reads, role);
  EXECUTE format('GRANT SELECT ON fence.oplog_metadata, fence.oplog_entries, fence.oplog_status,'
    ' fence.fenced_values, fence.fence_namespaces, fence.fence_protected, fence.fence_holders, fence.fence_refusals,'
    ' fence.fence_stat, fence.shard_assignments, fence.executors, fence.delegations, fence.delegation_waiters TO %I', role);
  IF may_write THEN
    EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %I', writes, role);
    -- SELECT for RETURNING; it shows nothing.
    EXECUTE format('GRANT INSERT, SELECT ON fence.fenced_append TO %I', role);
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.grant_access(name, text, boolean) IS
'What fence_grant_writer and fence_grant_reader do';

-- With its last right a role loses what the server gave it for Fence, so that it can be
-- dropped.
CREATE FUNCTION fence_internal.revoke_access(role name, namespace text, may_write boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET citus.enable_ddl_propagation = off AS $$
DECLARE
  grantee regrole := fence_internal.begin_access(role, namespace);
BEGIN
  DELETE FROM fence_internal.access AS a WHERE NOT EXISTS (SELECT FROM pg_roles AS r WHERE r.oid = a.role);
  DELETE FROM fence_internal.access AS a
  WHERE a.role = grantee AND a.may_write = revoke_access.may_write
    AND (revoke_access.namespace IS NULL OR a.namespace = revoke_access.namespace);
  IF NOT FOUND THEN
    RAISE NOTICE 'role % had no such right', role;
  END IF;
  IF EXISTS (SELECT FROM fence_internal.access AS a
      WHERE a.role = grantee AND a.may_write = revoke_access.may_write AND a.namespace IS NULL) THEN
    RAISE NOTICE 'role % still has that right for all namespaces', role;
  END IF;
  -- The owner's rights come from no grant.
  PERFORM FROM fence_internal.access AS a WHERE a.role = grantee
  UNION ALL SELECT FROM pg_class AS c WHERE c.oid = 'fence_internal.access'::regclass AND c.relowner = grantee;
  IF NOT FOUND THEN
    EXECUTE format('REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM %I', role);
    EXECUTE format('REVOKE ALL ON ALL TABLES IN SCHEMA fence FROM %I', role);
    EXECUTE format('REVOKE ALL ON SCHEMA fence FROM %I', role);
  END IF;
END
$$;
COMMENT ON FUNCTION fence_internal.revoke_access(name, text, boolean) IS
'What fence_revoke_writer and fence_revoke_reader do; forgets roles that were dropped, too';

CREATE FUNCTION fence.fence_revoke_writer(role name, namespace text DEFAULT NULL) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$SELECT fence_internal.revoke_access(role, namespace, true)$$;
COMMENT ON FUNCTION fence.fence_revoke_writer(name, text) IS
'Takes back what fence_grant_writer gave for the namespace (NULL: for every one). Sessions notice at their next statement. Call it before DROP ROLE';

CREATE FUNCTION fence.fence_revoke_reader(role name) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$SELECT fence_internal.revoke_access(role, NULL, false)$$;
COMMENT ON FUNCTION fence.fence_revoke_reader(name) IS 'Takes back what fence_grant_reader gave';

CREATE FUNCTION fence.fence_grant_writer(role name, namespace text DEFAULT NULL) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$SELECT fence_internal.grant_access(role, namespace, true)$$;
COMMENT ON FUNCTION fence.fence_grant_writer(name, text) IS
'Lets the role claim keys of the namespace (NULL: of all), append to them and read them, and hold leases in the shard space that it is bound to (NULL: in all), and nothing else of Fence. For its owner and superusers';

CREATE FUNCTION fence.fence_grant_reader(role name) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$SELECT fence_internal.grant_access(role, NULL, false)$$;
COMMENT ON FUNCTION fence.fence_grant_reader(name) IS
'Lets the role read all logs. For the owner of Fence and superusers';

CREATE VIEW fence.fence_grants AS
SELECT pg_catalog.pg_get_userbyid(a.role) AS role, a.namespace, a.may_write FROM fence_internal.access AS a;
COMMENT ON VIEW fence.fence_grants IS
'Who may read, or write, which namespace (NULL: all) beside superusers and the owner of Fence, who alone see this';

-- Functions by default, the rest where ALTER DEFAULT PRIVILEGES gave it.
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA fence, fence_internal FROM PUBLIC; -- layer: nothing_public
REVOKE ALL ON ALL TABLES IN SCHEMA fence, fence_internal FROM PUBLIC; -- layer: nothing_public
REVOKE ALL ON SCHEMA fence, fence_internal FROM PUBLIC; -- layer: nothing_public
-- The server clones this trigger onto a new partition with the rights of whoever makes it. Nobody
-- can name the function without USAGE on its schema, and on a table that is not protected it
-- refuses to work.
GRANT EXECUTE ON FUNCTION fence_internal.check_row() TO PUBLIC;
