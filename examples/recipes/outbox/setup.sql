-- Producers insert an event in the transaction that causes it. They need no key.
CREATE TABLE outbox(
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  tx xid8 NOT NULL DEFAULT pg_current_xact_id(),
  account text NOT NULL,
  cents integer NOT NULL,
  shard integer NOT NULL GENERATED ALWAYS AS (fence.fence_shard(account, 16)) STORED);
CREATE INDEX ON outbox(shard, tx, id);

-- The last event that each shard has handled. SHARDS in relay.ts must be 16 too.
CREATE TABLE checkpoint(shard integer PRIMARY KEY, tx xid8 NOT NULL, id bigint NOT NULL);
INSERT INTO checkpoint SELECT shard, '0', 0 FROM generate_series(0, 15) AS shard;
SELECT fence.fence_protect('checkpoint', 'relay', '["shard"]');

-- The projection: the sum of each account's events.
CREATE TABLE balance(account text PRIMARY KEY, shard integer NOT NULL, cents bigint NOT NULL);
SELECT fence.fence_protect('balance', 'relay', '["shard"]');

CREATE ROLE producer LOGIN;
GRANT INSERT (account, cents) ON outbox TO producer;

CREATE ROLE relay LOGIN;
GRANT SELECT ON outbox TO relay;
GRANT SELECT, INSERT, UPDATE ON checkpoint, balance TO relay;
SELECT fence.fence_grant_writer('relay', 'relay');
ALTER ROLE relay SET idle_in_transaction_session_timeout = '1min';
ALTER ROLE relay SET statement_timeout = '1min';
