# P64 (documented): a session that has asserted nothing may lock rows of a protected table, or all of
# it, as the server lets it. That holds up who writes these rows; no claim, no append and no assertion.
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

session h
step h_begin { BEGIN; }
step h_row { SELECT v FROM job FOR UPDATE; }
step h_table { LOCK TABLE job; }
step h_update { UPDATE job SET v = 9; }
step h_rollback { ROLLBACK; }

session b
setup { SET statement_timeout = '10s'; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step b_append { SELECT fence.fenced_append('n', 'k', 2, owner(2), 1, 'new'); }
step b_assert { BEGIN; SELECT fence.fence_assert('n', 'k', 2, owner(2)); }
step b_update { UPDATE job SET v = 2; }
step b_commit { COMMIT; }

session c
step c_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 3, owner(3)); }

session r
step r_job { SELECT id, v FROM job; }

permutation h_begin h_row b_claim b_append b_assert b_update h_rollback b_commit r_job
permutation h_begin h_table b_claim b_append b_assert b_update h_rollback b_commit r_job
# Another owner comes while that write waits.
permutation h_begin h_row b_claim b_assert b_update c_claim h_rollback b_commit r_job
# Who has locked it may not write it.
permutation h_begin h_row h_update h_rollback r_job
