-- Producers insert an event in the transaction that causes it. They need no key.
-- SHARDS in relay.ts must be 16 too. A truncation by VACUUM would lock out the producers.
CREATE TABLE outbox(
  id bigint GENERATED ALWAYS AS IDENTITY,
  account text NOT NULL,
  cents integer NOT NULL,
  shard integer NOT NULL GENERATED ALWAYS AS (fence.fence_shard(account, 16)) STORED,
  PRIMARY KEY (shard, id)) WITH (vacuum_truncate = off);

-- The projection: the sum of each account's events.
CREATE TABLE balance(account text PRIMARY KEY, shard integer NOT NULL, cents bigint NOT NULL);
SELECT fence.fence_protect('balance', 'relay', '["shard"]');

CREATE ROLE producer LOGIN;
GRANT INSERT (account, cents) ON outbox TO producer;

CREATE ROLE relay LOGIN;
GRANT SELECT, DELETE ON outbox TO relay;
GRANT SELECT, INSERT, UPDATE ON balance TO relay;
SELECT fence.fence_grant_writer('relay', 'relay');
ALTER ROLE relay SET idle_in_transaction_session_timeout = '1min';
ALTER ROLE relay SET statement_timeout = '1min';
