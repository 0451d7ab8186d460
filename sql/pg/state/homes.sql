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
