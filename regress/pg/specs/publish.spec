# A publish does not wait for another session of the owner that is storing in the final
# key: it holds the staged key, which somebody else may want to claim.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup { SELECT fence.oplog_metadata_upsert('n', 'stage', 1, owner(1)); }
setup { SELECT fence.fenced_append_many('n', 'stage', 1, owner(1), ARRAY[1,2,3], ARRAY['a','b','c']::bytea[]); }

session a
step a_begin { BEGIN; }
step a_same { SELECT fence.fenced_append('n', 'k', 1, owner(1), 1, 'a'); }
step a_last { SELECT fence.fenced_append('n', 'k', 1, owner(1), 3, 'x'); }
step a_behind { SELECT fence.fenced_append('n', 'k', 1, owner(1), 4, 'd'); }
step a_first { SELECT fence.fenced_append_many('n', 'k', 1, owner(1), ARRAY[7], ARRAY['g']::bytea[], expected_last => -1); }
step a_commit { COMMIT; }
step a_rollback { ROLLBACK; }

session b
step b_publish { SELECT fence.fenced_publish('n', 'k', 1, owner(1), 'n', 'stage', 3); }
step b_done { }

session c
setup { SET statement_timeout = '10s'; }
step c_stage { SELECT fence.oplog_metadata_upsert('n', 'stage', 2, owner(2)); }
step c_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }

session r
step r_log { SELECT key, idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries ORDER BY key, idx; }

permutation a_begin a_same b_publish c_stage a_commit r_log
permutation a_begin a_last b_publish a_rollback b_publish r_log
permutation a_begin a_last b_publish a_commit b_publish r_log
permutation a_begin a_behind b_publish a_commit r_log
permutation a_begin a_same c_claim b_publish a_commit r_log
# An append that expects an empty log, and a publish, which needs one: only one succeeds.
permutation a_begin a_first b_publish(*) b_done a_commit b_publish r_log
