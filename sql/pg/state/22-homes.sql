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

-- The five that follow come and go together: a crash, a failover and a base backup empty them. So a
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
COMMENT ON TABLE fence_internal.request IS 'The answers to grants that had a request_id, kept until their leases end';
COMMENT ON COLUMN fence_internal.request.mark IS 'Hash of scope, key, holder and request_id';
COMMENT ON COLUMN fence_internal.request.flushed IS 'The grant waited for the disk and for standbys, so a duplicate does too';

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
