# Claims of other keys, and M22: two transactions write two keys in opposite order. None
# waits for another; those whose key was taken are refused, for one key as for both.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup { SELECT fence.oplog_metadata_upsert('n', 'l', 1, owner(1)); }

session a
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_k { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'p'); }
step a_l { SELECT fence.fenced_append('n', 'l', 1, owner(1), 6, 'p'); }
step a_commit { COMMIT; }

session b
step b_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step b_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step b_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step b_l { SELECT fence.fenced_append('n', 'l', 1, owner(1), 7, 'p'); }
step b_k { SELECT fence.fenced_append('n', 'k', 1, owner(1), 7, 'p'); }
step b_commit { COMMIT; }

session c
setup { SET statement_timeout = '10s'; }
step c_claim_l { SELECT fence.oplog_metadata_upsert('n', 'l', 2, owner(2)); }
step c_claim_both { SELECT fence.oplog_metadata_upsert_many('n', jsonb_build_array(jsonb_build_object('key', 'k', 'epoch', 2), jsonb_build_object('key', 'l', 'epoch', 2)), owner(2)); }

session d
step d_begin { BEGIN; }
step d_k { SELECT fence.fenced_append('n', 'k', 1, owner(1), 8, 'p'); }
step d_claim_l { SELECT fence.oplog_metadata_upsert('n', 'l', 2, owner(2)); }
step d_commit { COMMIT; }

session r
step r_log { SELECT key, idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }

permutation a_rc a_k c_claim_l a_commit r_log
permutation a_rr a_k c_claim_l a_commit r_log
permutation a_ser a_k c_claim_l a_commit r_log
permutation a_rc a_k a_l c_claim_l a_commit r_log
permutation a_rr a_k a_l c_claim_l a_commit r_log
permutation a_ser a_k a_l c_claim_l a_commit r_log
permutation a_rc b_rc a_k b_l a_l b_k c_claim_both a_commit b_commit r_log
permutation a_rr b_rr a_k b_l a_l b_k c_claim_both a_commit b_commit r_log
permutation a_ser b_ser a_k b_l a_l b_k c_claim_both a_commit b_commit r_log
permutation a_rc b_rc a_k b_l a_l b_k a_commit c_claim_both b_commit r_log
permutation a_rr b_rr a_k b_l a_l b_k a_commit c_claim_both b_commit r_log
permutation a_ser b_ser a_k b_l a_l b_k a_commit c_claim_both b_commit r_log
# M10: a claim of one key commits with a write to another.
permutation d_begin d_k d_claim_l d_commit r_log
