# P2, P5, M4 of protected tables: between the last write of the owner and its COMMIT the key is
# claimed. The claim does not wait, the COMMIT is refused, and nothing of it is kept. What the
# successor writes to the same row (P44) waits for it, and finds the row as it was.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup
{
  CREATE TABLE derived (a int);
  CREATE TABLE job (id text PRIMARY KEY, v int);
  INSERT INTO job VALUES ('k', 0);
  SELECT fence.fence_protect('job', 'n', '["id"]');
}
teardown { DROP TABLE derived, job; }

session a
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_assert { SELECT fence.fence_assert('n', 'k', 1, owner(1)); }
step a_update { UPDATE job SET v = v + 1; }
step a_insert { INSERT INTO derived VALUES (1); }
step a_savepoint { SAVEPOINT s; }
step a_back { ROLLBACK TO s; }
step a_release { RELEASE s; }
step a_commit { COMMIT; }

session b
setup { SET statement_timeout = '10s'; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step b_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step b_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step b_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step b_assert { SELECT fence.fence_assert('n', 'k', 2, owner(2)); }
step b_update { UPDATE job SET v = v + 100; }
step b_commit { COMMIT; }

session r
step r_job { SELECT id, v FROM job; }
step r_derived { SELECT count(*) FROM derived; }

permutation a_rc a_assert a_update a_insert b_claim a_commit r_job r_derived
permutation a_rr a_assert a_update a_insert b_claim a_commit r_job r_derived
permutation a_ser a_assert a_update a_insert b_claim a_commit r_job r_derived
# An assertion with nothing written is judged as well: something else may rest on it.
permutation a_rc a_assert a_insert b_claim a_commit r_derived
permutation a_rr a_assert a_insert b_claim a_commit r_derived
permutation a_ser a_assert a_insert b_claim a_commit r_derived
# Written by the successor before that COMMIT.
permutation a_rc a_assert a_update b_claim b_rc b_assert b_update a_commit b_commit r_job
permutation a_rr a_assert a_update b_claim b_rr b_assert b_update a_commit b_commit r_job
permutation a_ser a_assert a_update b_claim b_ser b_assert b_update a_commit b_commit r_job
# A savepoint that is rolled back lets go of the locks, and of the assertion with them.
permutation a_rc a_savepoint a_assert a_back a_update b_claim a_commit r_job
permutation a_rc a_savepoint a_assert a_update a_back a_assert a_update b_claim a_commit r_job
permutation a_rr a_savepoint a_assert a_update a_back a_assert a_update b_claim a_commit r_job
permutation a_ser a_savepoint a_assert a_update a_back a_assert a_update b_claim a_commit r_job
permutation a_rc a_savepoint a_assert a_release a_update b_claim a_commit r_job
permutation a_rr a_savepoint a_assert a_release a_update b_claim a_commit r_job
permutation a_ser a_savepoint a_assert a_release a_update b_claim a_commit r_job
permutation a_rc a_assert a_savepoint a_assert a_update a_back a_update b_claim a_commit r_job
permutation a_rr a_assert a_savepoint a_assert a_update a_back a_update b_claim a_commit r_job
permutation a_ser a_assert a_savepoint a_assert a_update a_back a_update b_claim a_commit r_job
# With the savepoint goes all that was asserted: the rest may be committed.
permutation a_rc a_savepoint a_assert a_update a_back a_insert b_claim a_commit r_job r_derived
permutation a_rr a_savepoint a_assert a_update a_back a_insert b_claim a_commit r_job r_derived
permutation a_ser a_savepoint a_assert a_update a_back a_insert b_claim a_commit r_job r_derived
