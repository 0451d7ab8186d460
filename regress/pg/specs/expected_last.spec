# Two appends of one owner that compare the end of the log come one after the other. The
# one that waited and has lost its key meanwhile learns that, not something about the end.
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
step a_append { SELECT fence.fenced_append_many('n', 'k', 1, owner(1), ARRAY[1]::bigint[], ARRAY['a']::bytea[], -1); }
step a_commit { COMMIT; }
step a_rollback { ROLLBACK; }

session b
step b_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step b_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step b_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step b_append { SELECT fence.fenced_append_many('n', 'k', 1, owner(1), ARRAY[1]::bigint[], ARRAY['b']::bytea[], -1); }
step b_next { SELECT fence.fenced_append_many('n', 'k', 1, owner(1), ARRAY[2]::bigint[], ARRAY['b']::bytea[], 1); }
step b_commit { COMMIT; }

session c
setup { SET statement_timeout = '10s'; }
step c_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step c_append { SELECT fence.fenced_append('n', 'k', 2, owner(2), 1, 'new'); }

session r
step r_log { SELECT idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }

permutation a_rc a_append b_append a_commit r_log
permutation a_rc a_append b_append a_rollback r_log
permutation a_rc a_append b_next a_commit r_log
permutation a_rc a_append b_next a_rollback r_log
permutation a_rc b_rc a_append b_next a_commit b_commit r_log
permutation a_rr b_rr a_append b_next a_commit b_commit r_log
permutation a_ser b_ser a_append b_next a_commit b_commit r_log
permutation a_rc b_rc a_append b_append c_claim c_append a_rollback b_commit r_log
permutation a_rr b_rr a_append b_append c_claim c_append a_rollback b_commit r_log
permutation a_ser b_ser a_append b_append c_claim c_append a_rollback b_commit r_log
permutation a_rc a_append b_append c_claim c_append a_commit r_log
