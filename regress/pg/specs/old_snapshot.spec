# P1, P3, P4: a snapshot from before the claim does not make a stale append good, and the
# refusal is ZF001 at the call, not 40001. Caught and rolled back to a savepoint, it still
# dooms the transaction.
# marks: quick
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }

session a
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_look { SELECT epoch FROM fence.oplog_metadata; }
step a_append { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'p'); }
step a_savepoint { SAVEPOINT s; }
step a_back { ROLLBACK TO s; }
step a_good { SELECT fence.fenced_append('n', 'k', 2, owner(2), 7, 'p'); }
step a_code { DO $$ BEGIN PERFORM fence.fenced_append('n', 'k', 1, owner(1), 6, 'p'); EXCEPTION WHEN OTHERS THEN RAISE NOTICE '%', SQLSTATE; END $$; }
step a_commit { COMMIT; }

session b
setup { SET statement_timeout = '10s'; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }

session r
step r_log { SELECT idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }

permutation b_claim a_append r_log
permutation a_rc a_look b_claim a_look a_append a_commit r_log
permutation a_rr a_look b_claim a_look a_append a_commit r_log
permutation a_ser a_look b_claim a_look a_append a_commit r_log
# Swallowed.
permutation a_rc a_look b_claim a_code a_commit r_log
permutation a_rr a_look b_claim a_code a_commit r_log
permutation a_ser a_look b_claim a_code a_commit r_log
permutation a_rc a_look b_claim a_savepoint a_append a_back a_good a_back a_commit r_log
permutation a_rr a_look b_claim a_savepoint a_append a_back a_good a_back a_commit r_log
permutation a_ser a_look b_claim a_savepoint a_append a_back a_good a_back a_commit r_log
# The new owner is not bothered by its own old snapshot.
permutation a_rc a_look b_claim a_good a_commit r_log
permutation a_rr a_look b_claim a_good a_commit r_log
permutation a_ser a_look b_claim a_good a_commit r_log
