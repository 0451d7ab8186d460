-- Shards and leases: calls and what they answer, one session after the other. What time and
-- other sessions have to do with it: regress/pg/shard/test_shards.py.

\set e1 'e1e1e1e1-0000-4000-8000-000000000001'
\set e2 'e1e1e1e1-0000-4000-8000-000000000002'
\set e4 'e1e1e1e1-0000-4000-8000-000000000004'
\set w1 'a1a1a1a1-0000-4000-8000-000000000001'
\set w2 'a1a1a1a1-0000-4000-8000-000000000002'
SET search_path = fence, public;
-- The times are not the same in two runs.
CREATE FUNCTION public.shown(answer jsonb) RETURNS TABLE(shards text, revoke text, incarnation text, revision text, lease boolean)
LANGUAGE sql AS $$
SELECT (SELECT string_agg((s->>'shard') || ':' || (s->>'epoch'), ' ' ORDER BY n) FROM jsonb_array_elements(answer->'shards') WITH ORDINALITY AS a(s, n)),
  (SELECT string_agg((s->>'shard') || ':' || (s->>'epoch'), ' ' ORDER BY n) FROM jsonb_array_elements(answer->'revoke') WITH ORDINALITY AS a(s, n)),
  answer->>'incarnation', answer->>'revision', (answer->>'remaining_ms')::bigint BETWEEN 50000 AND 60000
$$;
CREATE VIEW public.owners AS SELECT space, shard, epoch, address,
  CASE WHEN ownerless_ms >= 0 THEN 'ownerless' WHEN remaining_ms = 0 THEN 'lapsed' ELSE 'owned' END AS state,
  revoke_ms >= 0 AS asked_back FROM shard_assignments;

-- A space: fixed shards, times that may change.
SELECT shard_space_create('s', 4);
SELECT shard_space_create('s', 4, 60000, 3600000);
SELECT shards, lease_ms, revoke_ms, incarnation, revision FROM fence_internal.shard_space WHERE space = 's';
SELECT * FROM owners WHERE space = 's' ORDER BY shard;
SELECT shard_of('s', 'a'), shard_of('s', 'order-17'), shard_of('s', '日本');

-- L47: first assigned at 0; an epoch rises with each change of the owner and with nothing else.
SELECT executor_register('s', 'E1E1E1E1000040008000000000000001', :'w1', 'a:1')->>'executor' AS spelled;
SELECT * FROM shown(executor_register('s', :'e1', :'w1', 'a:1'));
SELECT * FROM owners WHERE space = 's' ORDER BY shard;
SELECT * FROM shown(executor_register('s', :'e2', :'w2', 'b:1', '[{"shard": 0, "epoch": "7"}]'));
SELECT shard_rebalance('s');
SELECT * FROM shown(executor_renew('s', :'e1'));
SELECT * FROM shown(executor_renew('s', :'e2', NULL, NULL));
SELECT space, shard, epoch, executor, writer, address, remaining_ms > 50000 AS live, ownerless_ms IS NULL AS owned, revoke_ms < 3600000 AS asked_back, next
FROM shard_assignments WHERE space = 's' ORDER BY shard;
SELECT space, executor, writer, address, remaining_ms > 50000 AS live, shards, revoking, replacements FROM executors WHERE space = 's' ORDER BY address;
SELECT fence_fingerprint(:'e1') AS executor, fence_fingerprint(:'w1') AS writer;
-- What is not its own, or is no shard, is left alone.
SELECT shard_release('s', :'e1', '[0, "1", 1.0, 77, -1, 3, "12345678901234567890"]');
SELECT * FROM owners WHERE space = 's' ORDER BY shard;

-- L53: what is claimed raises what is minted next, at once where a refusal says that another
-- has that epoch; out of range, or of others' shards, it says nothing.
SELECT shard_space_create('l53', 2);
SELECT * FROM shown(executor_register('l53', :'e1', :'w1', 'a:1'));
SELECT * FROM shown(executor_renew('l53', :'e1', '[{"shard": 0, "epoch": "41"}, {"shard": 2, "epoch": 7}, {"shard": "1", "epoch": -1}, {"shard": 1, "epoch": "9223372036854775806"}, {"shard": 1, "epoch": "many"}]'));
SELECT shard, epoch, seen FROM fence_internal.shard WHERE space = 'l53' ORDER BY shard;
SELECT * FROM shown(executor_renew('l53', :'e1', '[]', '[{"shard": 0, "epoch": 42, "other_writer": true}, {"shard": 1, "epoch": 0}, {"shard": 1, "epoch": 9.0, "other_writer": null}]'));
SELECT * FROM shown(executor_register('l53', :'e2', :'w2', 'b:1'));
SELECT * FROM shown(executor_renew('l53', :'e2', '[{"shard": 0, "epoch": 1000}]', '[{"shard": 1, "epoch": 1000}]'));
SELECT shard, epoch, seen FROM fence_internal.shard WHERE space = 'l53' ORDER BY shard;
-- A shard whose epoch cannot rise stays where it is while the others move.
SELECT * FROM shown(executor_renew('l53', :'e1', '[{"shard": 0, "epoch": "4611686018427387904"}]'));
SELECT * FROM shown(executor_renew('l53', :'e1', '[]', '[{"shard": 0, "epoch": "4611686018427387904"}]'));
SELECT * FROM shown(executor_renew('l53', :'e1', '[]', '[{"shard": 0, "epoch": "4611686018427387904", "other_writer": true}]'));
\set VERBOSITY terse
ALTER TABLE fence_internal.shard DISABLE TRIGGER guard_rows;
UPDATE fence_internal.shard SET seen = 9223372036854775807 WHERE space = 'l53' AND shard = 0;
ALTER TABLE fence_internal.shard ENABLE ALWAYS TRIGGER guard_rows;
SELECT shard_release('l53', :'e1', '[0, 1]');
SELECT shard, address, state FROM owners WHERE space = 'l53' ORDER BY shard;
SELECT executor_deregister('l53', :'e1');
SELECT shard, address, state FROM owners WHERE space = 'l53' ORDER BY shard;

-- L54: given shards that were set back. The second owner of the epoch is refused, and says so.
SELECT shard_space_create('l54', 1);
SELECT * FROM shown(executor_register('l54', :'e1', :'w1', 'a:1'));
ALTER TABLE fence_internal.shard DISABLE TRIGGER guard_rows;
UPDATE fence_internal.shard SET epoch = -1, seen = -1, owner = decode(repeat('00', 16), 'hex'), writer = decode(repeat('00', 16), 'hex') WHERE space = 'l54';
ALTER TABLE fence_internal.shard ENABLE ALWAYS TRIGGER guard_rows;
SELECT oplog_metadata_upsert('l54', 'k', 0, :'w1');
SELECT * FROM shown(executor_register('l54', :'e2', :'w2', 'b:1'));
SELECT oplog_metadata_upsert('l54', 'k', 0, :'w2');
SELECT * FROM shown(executor_renew('l54', :'e1', '[]', '[{"shard": 0, "epoch": 0, "other_writer": true}]'));
SELECT * FROM shown(executor_renew('l54', :'e2', '[]', '[{"shard": 0, "epoch": 0, "other_writer": true}]'));
SELECT oplog_metadata_upsert('l54', 'k', 1, :'w2');
SELECT fenced_append('l54', 'k', 0, :'w1', 1, 'late');

-- All are given back to who had them, above the epochs that they had there.
SELECT shard_space_create('back', 3);
SELECT * FROM shown(executor_register('back', :'e1', :'w1', 'a:1', '[{"shard": 2, "epoch": "8"}, {"shard": 1, "epoch": 3}, {"shard": 3, "epoch": 9}]'));
SELECT executor_deregister('back', :'e1');
SELECT * FROM owners WHERE space = 'back' ORDER BY shard;
SELECT * FROM shown(executor_register('back', :'e2', :'w1', 'a:1'));

-- ZF012: no such space, and in an open transaction; it fails the statement only.
SELECT executor_register('none', :'e1', :'w1', 'a:1');
DO $$BEGIN PERFORM executor_renew('s', 'e1e1e1e1-0000-4000-8000-000000000001'); END$$;
SELECT executor_renew('s', e) FROM (VALUES (:'e1'), (:'e1')) AS twice(e);
SET default_transaction_read_only = on;
SELECT executor_renew('s', :'e1');
SELECT shard_space_create('s', 4);
SELECT shard_of('s', 'a'), (SELECT count(*) FROM shard_assignments WHERE space = 's') AS shards;
RESET default_transaction_read_only;

-- Rights: what a role may write to says which spaces it may hold leases in.
CREATE ROLE shards_bound;
CREATE ROLE shards_other;
CREATE ROLE shards_all;
CREATE ROLE shards_reader;
CREATE ROLE shards_nobody;
SELECT fence_namespace_set('shards_ns', 'required', false, 's');
SELECT fence_grant_writer('shards_bound', 'shards_ns'), fence_grant_writer('shards_other', 'elsewhere'), fence_grant_writer('shards_all'), fence_grant_reader('shards_reader');
SET ROLE shards_bound;
SELECT (executor_renew('s', :'e1') IS NOT NULL) AS renewed, shard_of('s', 'a'), shard_rebalance('s') >= 0 AS rebalanced;
SELECT executor_renew('s', :'e1') IS NOT NULL AS renewed;
SELECT shard_rebalance('s') >= 0 AS rebalanced;
SELECT DISTINCT space FROM shard_assignments;
SELECT DISTINCT space FROM executors;
SELECT executor_renew('l53', :'e1');
SELECT executor_deregister('none', :'e1');
SELECT shard_of('l53', 'a');
SELECT shard_space_create('s', 4);
SET ROLE shards_other;
SELECT executor_renew('s', :'e1');
SELECT executor_register('s', :'e4', :'w1', 'a:1');
SELECT executor_deregister('s', :'e1');
SELECT shard_release('s', :'e1', '[]');
SELECT shard_rebalance('s');
SELECT shard_of('s', 'a');
SELECT count(*) AS assignments FROM shard_assignments;
SELECT count(*) AS executors FROM executors;
SET ROLE shards_all;
SELECT executor_renew('s', :'e1') IS NOT NULL AS renewed;
SELECT executor_deregister('none', :'e1');
SELECT count(DISTINCT space) AS spaces FROM shard_assignments;
SELECT shard_space_create('s', 4);
SET ROLE shards_reader;
SELECT shard_of('s', 'a'), count(DISTINCT space) AS spaces FROM shard_assignments;
SELECT executor_renew('s', :'e1');
SET ROLE shards_nobody;
SELECT count(*) FROM fence.shard_assignments;
SELECT fence.executor_renew('s', :'e1');
RESET ROLE;
-- A function of the caller's is shown no row that the view does not have.
CREATE FUNCTION public.leak(text) RETURNS boolean LANGUAGE plpgsql COST 0.0000001 AS $$BEGIN RAISE NOTICE 'leaked %', $1; RETURN true; END$$;
SET ROLE shards_other;
SELECT count(*) FROM shard_assignments WHERE public.leak(space);
RESET ROLE;

-- Nobody else writes to the tables.
UPDATE fence_internal.shard SET epoch = 0;
DELETE FROM fence_internal.executor;
TRUNCATE fence_internal.shard_space;
SELECT * FROM fence_verify() WHERE severity = 'error';

-- Only hashes are stored.
SELECT count(*) FROM fence_internal.executor AS e, fence_internal.shard AS s, fence_internal.shard_space AS p
WHERE concat(e, s, p) ~* '(e1e1e1e1|a1a1a1a1)-?0000';

DROP FUNCTION public.leak(text);
SELECT fence_revoke_writer('shards_bound'), fence_revoke_writer('shards_other'), fence_revoke_writer('shards_all'), fence_revoke_reader('shards_reader');
SELECT fence_namespace_set('shards_ns', 'required', false, NULL);
DROP ROLE shards_bound, shards_other, shards_all, shards_reader, shards_nobody;
DROP VIEW public.owners;
DROP FUNCTION public.shown(jsonb);
