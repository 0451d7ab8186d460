# Between the last write under an asserted shard and its COMMIT the shard moves. The move does not
# wait, the COMMIT is refused, and nothing of it is kept. P5, M17, L59 for shards.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.shard_space_create('s', 1); }
setup { SELECT fence.fence_namespace_set('n', 'required', false, 's'); }
setup { SELECT fence.executor_register('s', owner(1), owner(1), 'a') -> 'shards' -> 0 ->> 'epoch' AS epoch; }
setup
{
  CREATE TABLE derived (a int);
  CREATE TABLE job (id text PRIMARY KEY, v int);
  INSERT INTO job VALUES ('k', 0);
  SELECT fence.fence_protect('job', 'n', '["id"]', by => 'shard');
}
teardown { DROP TABLE derived, job; DROP EXTENSION fence; CREATE EXTENSION fence; }

session a
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_assert { SELECT fence.fence_assert_shard('s', 0, 0, owner(1)); }
step a_code { DO $$ BEGIN PERFORM fence.fence_assert_shard('s', 0, 0, owner(1)); EXCEPTION WHEN OTHERS THEN RAISE NOTICE '%', SQLSTATE; END $$; }
step a_look { SELECT epoch, v FROM fence.shard_assignments, job; }
step a_update { UPDATE job SET v = v + 1; }
step a_insert { INSERT INTO derived VALUES (1); }
step a_savepoint { SAVEPOINT s; }
step a_back { ROLLBACK TO s; }
step a_release { RELEASE s; }
step a_commit { COMMIT; }
step a_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 0, owner(1)); }

session b
setup { SET statement_timeout = '10s'; }
# The same address: the shard is this one's, at epoch 1.
step b_take { SELECT fence.executor_register('s', owner(2), owner(2), 'a') -> 'shards' -> 0 ->> 'epoch' AS epoch; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(2)); }
step b_write { BEGIN; SELECT fence.fence_assert_shard('s', 0, 1, owner(2)); UPDATE job SET v = v + 100; COMMIT; }

session r
step r_job { SELECT id, v FROM job; }
step r_derived { SELECT count(*) FROM derived; }

permutation a_rc a_assert a_update a_insert b_take a_commit r_job r_derived
permutation a_rr a_assert a_update a_insert b_take a_commit r_job r_derived
permutation a_ser a_assert a_update a_insert b_take a_commit r_job r_derived
# An assertion with nothing written is judged as well.
permutation a_rc a_assert a_insert b_take a_commit r_derived
# A snapshot from before the move makes no stale assertion good.
permutation a_rr a_look b_take a_assert a_update a_commit r_job
permutation a_ser a_look b_take a_assert a_update a_commit r_job
# Swallowed.
permutation a_rc b_take a_code a_update a_insert a_commit r_job r_derived
# Savepoints.
permutation a_rc a_savepoint a_assert a_back a_update b_take a_commit r_job
permutation a_rc a_savepoint a_assert a_update a_release b_take a_commit r_job
permutation a_rc a_assert a_savepoint a_assert a_update a_back a_update b_take a_commit r_job
permutation a_rc a_savepoint a_assert a_update a_back a_insert b_take a_commit r_job r_derived
# Without a move all is kept, and the successor writes after it.
permutation a_rc a_assert a_update a_commit b_take b_write r_job
# A claim by who owned the shard: refused from the move on, also of a key that nobody has claimed.
permutation a_claim b_take a_claim b_claim
permutation b_take a_claim b_claim
