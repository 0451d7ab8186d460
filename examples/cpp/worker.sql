-- The schema of worker.cc, for both engines. On PostgreSQL, search_path must include fence.

-- A lease of 3 s keeps the demonstration short. In production, leave it at the default of 60 s.
SELECT shard_space_create('workers', 16, 3000);
SELECT fence_namespace_set('accounts', 'required', false, 'workers');

CREATE TABLE request(account text, seq bigint, cents bigint NOT NULL, PRIMARY KEY (account, seq));
-- It has no unique key, so only Fence keeps an invocation from being stored twice.
CREATE TABLE ledger(account text NOT NULL, seq bigint NOT NULL, balance bigint NOT NULL, epoch bigint);
SELECT fence_protect('ledger', 'accounts', '["account"]');
