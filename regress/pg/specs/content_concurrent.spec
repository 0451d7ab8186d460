# M18: the writer stands in an open transaction after a trim, a put and a remove, when its
# successor claims the key and does the same. The successor waits for nothing; the COMMIT is
# refused, and what the successor did stands. M25: the same over a whole life of the key.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup
{
  SELECT fence.fenced_append_many('n', 'k', 1, owner(1), ARRAY[1,2,3,4], ARRAY['a','b','c','d']::bytea[]),
    fence.fenced_put('n', 'k', 1, owner(1), 'state', 'begun'),
    fence.fenced_put('n', 'k', 1, owner(1), 'cursor', '1');
}

session a
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_trim { SELECT fence.fenced_drop_prefix('n', 'k', 1, owner(1), 3); }
step a_put { SELECT fence.fenced_put('n', 'k', 1, owner(1), 'state', 'old'); }
step a_remove { SELECT fence.fenced_remove('n', 'k', 1, owner(1), 'cursor'); }
step a_append { SELECT fence.fenced_append('n', 'k', 1, owner(1), 5, 'old'); }
step a_commit { COMMIT; }
step a_rollback { ROLLBACK; }

session b
setup { SET statement_timeout = '10s'; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step b_trim { SELECT fence.fenced_drop_prefix('n', 'k', 2, owner(2), 2); }
step b_put { SELECT fence.fenced_put('n', 'k', 2, owner(2), 'state', 'new'); }
step b_remove { SELECT fence.fenced_remove('n', 'k', 2, owner(2), 'cursor'); }
step b_delete { SELECT fence.fenced_delete('n', 'k', 2, owner(2)); }
step b_again { SELECT fence.oplog_metadata_upsert('n', 'k', 3, owner(3)); }
step b_first { SELECT fence.fenced_append('n', 'k', 3, owner(3), 1, 'first'); }

session r
step r_log { SELECT idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }
step r_values { SELECT name, epoch, convert_from(value, 'UTF8') AS value FROM fence.fenced_values ORDER BY name; }
step r_status { SELECT epoch, first_idx, last_idx, length, deleted FROM fence.oplog_status; }

# Whoever else is at the row of a value is not waited for: an administrator, say.
session h
step h_begin { BEGIN; }
step h_row { SELECT name FROM fence_internal.value WHERE name = 'state' FOR UPDATE; }
step h_commit { COMMIT; }

permutation a_rc a_trim a_put a_remove b_claim b_trim b_put b_remove a_commit r_log r_values r_status
permutation a_rr a_trim a_put a_remove b_claim b_trim b_put b_remove a_commit r_log r_values r_status
permutation a_ser a_trim a_put a_remove b_claim b_trim b_put b_remove a_commit r_log r_values r_status
# Each alone dooms as well.
permutation a_rc a_trim b_claim a_commit r_log r_status
permutation a_rc a_put b_claim a_commit r_values
permutation a_rc a_remove b_claim a_commit r_values
# And each is refused at once when the successor is there already.
permutation b_claim a_rc a_trim a_commit r_log
permutation b_claim a_rc a_put a_commit r_values
permutation b_claim a_rc a_remove a_commit r_values
# M25.
permutation a_rc a_append a_put b_claim b_delete b_again b_first a_commit r_log r_values r_status
permutation a_rr a_append a_put b_claim b_delete b_again b_first a_commit r_log r_values r_status
permutation a_ser a_append a_put b_claim b_delete b_again b_first a_commit r_log r_values r_status
permutation a_rc a_trim a_remove b_claim b_delete b_again b_first a_rollback r_log r_values r_status
permutation h_begin h_row a_put h_commit a_put r_values
