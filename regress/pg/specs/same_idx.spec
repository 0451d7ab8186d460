# Two connections of one owner write the same idx: the second waits for the first one's
# transaction, then it is a repeat, a conflict or the one that is stored. M19: a successor
# waits for neither, and the waiting one is then refused.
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
step a_append { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'x'); }
step a_commit { COMMIT; }
step a_rollback { ROLLBACK; }
step a_savepoint { SAVEPOINT s; }
step a_back { ROLLBACK TO s; }

session b
step b_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step b_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step b_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step b_same { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'x'); }
step b_other { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'y'); }
step b_commit { COMMIT; }

session d
step d_same { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'x'); }

session c
setup { SET statement_timeout = '10s'; }
step c_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step c_append { SELECT fence.fenced_append('n', 'k', 2, owner(2), 6, 'new'); }

session r
step r_log { SELECT idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }

# A session that is called again is waited for, so that the log is read at the end.
permutation a_rc a_append b_same a_commit r_log
permutation a_rc a_append b_same a_rollback b_same r_log
permutation a_rc a_append b_other a_commit r_log
permutation a_rc a_append b_other a_rollback b_other r_log
permutation a_rc b_rc a_append b_same a_commit b_commit r_log
permutation a_rr b_rr a_append b_same a_commit b_commit r_log
permutation a_ser b_ser a_append b_same a_commit b_commit r_log
permutation a_rc b_rc a_append b_other a_commit b_commit r_log
permutation a_rr b_rr a_append b_other a_commit b_commit r_log
permutation a_ser b_ser a_append b_other a_commit b_commit r_log
permutation a_rc a_savepoint a_append b_same a_back a_commit b_same r_log
# M19.
permutation a_rc a_append b_same c_claim c_append a_commit r_log
permutation a_rr a_append b_same c_claim c_append a_commit r_log
permutation a_ser a_append b_same c_claim c_append a_commit r_log
permutation a_rc b_rc a_append b_same c_claim c_append a_rollback b_commit r_log
permutation a_rr b_rr a_append b_same c_claim c_append a_rollback b_commit r_log
permutation a_ser b_ser a_append b_same c_claim c_append a_rollback b_commit r_log
# Three of them: those that wait for the first do not wait for each other in a circle.
permutation a_rc a_append b_same d_same(b_same) a_rollback b_same d_same r_log
permutation a_rc a_append b_same d_same(b_same) a_commit b_same d_same r_log
