# P1, P3, P4, pain 12 of protected tables: a snapshot from before the claim makes no stale assertion
# good, and the answer is ZF001 where the server would say 40001. Its own owner gets 40001 for a
# row that the predecessor has changed since, as from any table.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup
{
  CREATE TABLE job (id text PRIMARY KEY, v int);
  INSERT INTO job VALUES ('k', 0);
  SELECT fence.fence_protect('job', 'n', '["id"]');
}
teardown { DROP TABLE job; }

session a
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_look { SELECT epoch, v FROM fence.oplog_metadata, job; }
step a_old { SELECT fence.fence_assert('n', 'k', 1, owner(1)); }
step a_new { SELECT fence.fence_assert('n', 'k', 2, owner(2)); }
step a_code { DO $$ BEGIN PERFORM fence.fence_assert('n', 'k', 1, owner(1)); EXCEPTION WHEN OTHERS THEN RAISE NOTICE '%', SQLSTATE; END $$; }
step a_update { UPDATE job SET v = v + 1; }
step a_commit { COMMIT; }

session b
setup { SET statement_timeout = '10s'; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step b_late { BEGIN; SELECT fence.fence_assert('n', 'k', 1, owner(1)); UPDATE job SET v = v + 10; COMMIT; }
step b_new { BEGIN; SELECT fence.fence_assert('n', 'k', 2, owner(2)); UPDATE job SET v = v + 100; COMMIT; }

session r
step r_job { SELECT id, v FROM job; }

permutation a_rc a_look b_claim b_new a_old a_update a_commit r_job
permutation a_rr a_look b_claim b_new a_old a_update a_commit r_job
permutation a_ser a_look b_claim b_new a_old a_update a_commit r_job
# Swallowed.
permutation a_rc a_look b_claim b_new a_code a_update a_commit r_job
permutation a_rr a_look b_claim b_new a_code a_update a_commit r_job
permutation a_ser a_look b_claim b_new a_code a_update a_commit r_job
# Asserted while it was true, with a snapshot from then: the row is gone for it, or the commit.
permutation a_rc a_old a_look b_claim b_new a_update a_commit r_job
permutation a_rr a_old a_look b_claim b_new a_update a_commit r_job
permutation a_ser a_old a_look b_claim b_new a_update a_commit r_job
# The new owner with a snapshot from before its claim: its own row.
permutation a_rc a_look b_claim a_new a_update a_commit r_job
permutation a_rr a_look b_claim a_new a_update a_commit r_job
permutation a_ser a_look b_claim a_new a_update a_commit r_job
# And one that the predecessor has changed behind it.
permutation a_rc a_look b_late b_claim a_new a_update a_commit r_job
permutation a_rr a_look b_late b_claim a_new a_update a_commit r_job
permutation a_ser a_look b_late b_claim a_new a_update a_commit r_job
