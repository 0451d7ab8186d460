-- Messages for many keys, which several workers share. To be run once by a superuser, in a database
-- with CREATE EXTENSION fence.

-- What is to be done. Anybody may add to it, so it is not protected. What was done is the log of
-- the key: an entry for each message, whose idx is the message's id.
CREATE TABLE message (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  key text NOT NULL CHECK (octet_length(key) BETWEEN 1 AND 1024),  -- as Fence takes them
  body text NOT NULL
);

-- The number of shards is fixed for good: some times as many as there will ever be workers. The
-- lease can be set anew by the same call.
SELECT fence.shard_space_create('workers', 64, lease_ms => 10000);
SELECT fence.fence_namespace_set('messages', 'required', shard_space => 'workers');

CREATE ROLE message_worker LOGIN;
GRANT SELECT ON message TO message_worker;
SELECT fence.fence_grant_writer('message_worker', 'messages');
ALTER ROLE message_worker SET idle_in_transaction_session_timeout = '1min';
ALTER ROLE message_worker SET statement_timeout = '5min';
