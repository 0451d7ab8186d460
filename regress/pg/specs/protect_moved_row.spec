# A statement that waits for a row finds it changed when it goes on. What counts is the key that the
# row has then: here another owner's, though the statement still matches it.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup { SELECT fence.oplog_metadata_upsert('n', 'other', 1, owner(1)); }
setup
{
  CREATE TABLE job (id text NOT NULL, n int, v int);
  INSERT INTO job VALUES ('k', 1, 0);
  SELECT fence.fence_protect('job', 'n', '["id"]');
}
teardown { DROP TABLE job; }

session a
step a_begin { BEGIN; }
step a_assert { SELECT fence.fence_assert_many('n', '["k", "other"]', 1, owner(1)); }
step a_move { UPDATE job SET id = 'other' WHERE n = 1; }
step a_change { UPDATE job SET v = 1 WHERE n = 1; }
step a_commit { COMMIT; }
step a_rollback { ROLLBACK; }

session b
setup { SET statement_timeout = '10s'; }
step b_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step b_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step b_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step b_assert { SELECT fence.fence_assert('n', 'k', 1, owner(1)); }
step b_update { UPDATE job SET v = v + 10 WHERE n = 1; }
step b_delete { DELETE FROM job WHERE n = 1; }
step b_commit { COMMIT; }

session r
step r_job { SELECT * FROM job; }

permutation a_begin a_assert a_move b_rc b_assert b_update a_commit b_commit r_job
permutation a_begin a_assert a_move b_rc b_assert b_delete a_commit b_commit r_job
permutation a_begin a_assert a_move b_rr b_assert b_update a_commit b_commit r_job
permutation a_begin a_assert a_move b_ser b_assert b_update a_commit b_commit r_job
permutation a_begin a_assert a_move b_rc b_assert b_update a_rollback b_commit r_job
permutation a_begin a_assert a_change b_rc b_assert b_update a_commit b_commit r_job
