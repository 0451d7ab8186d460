# M24: no entry is acknowledged and then lies below a trim. One session of the owner trims
# while another appends below what is trimmed.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup { SELECT fence.fenced_append_many('n', 'k', 1, owner(1), ARRAY[1,5], ARRAY['a','e']::bytea[]); }

session a
step a_begin { BEGIN; }
step a_append { SELECT fence.fenced_append('n', 'k', 1, owner(1), 3, 'c'); }
step a_commit { COMMIT; }
step a_last { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'f'); }
step a_save { SAVEPOINT s; }
step a_undo { ROLLBACK TO s; }

session b
step b_begin { BEGIN; }
step b_trim { SELECT fence.fenced_drop_prefix('n', 'k', 1, owner(1), 4); }
step b_far { SELECT fence.fenced_drop_prefix('n', 'k', 1, owner(1), 100); }
step b_commit { COMMIT; }
step b_rollback { ROLLBACK; }

session c
step c_trim { SELECT fence.fenced_drop_prefix('n', 'k', 1, owner(1), 2); }

session r
step r_log { SELECT idx, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }
step r_status { SELECT first_idx, last_idx, length FROM fence.oplog_status; }

# Appended and not committed, when the trim commits: the COMMIT says no.
permutation a_begin a_append b_trim a_commit r_log r_status
# But not where a savepoint has taken back what lies below the trim; one idx, only, that is there.
permutation a_begin a_last a_save a_append a_undo b_trim a_commit r_log r_status
permutation a_begin a_save a_append a_undo a_append b_trim a_commit r_log
# The trim is not committed when the entry is: the trim takes it along.
permutation b_begin b_trim a_append b_commit r_log r_status
permutation a_begin a_append b_begin b_trim a_commit b_commit r_log r_status
permutation a_begin a_append b_begin b_trim b_commit a_commit r_log r_status
permutation b_begin b_trim b_rollback a_append r_log r_status
# Behind the trim, at once.
permutation b_trim a_append r_log
# A trim never reaches beyond the log: what comes next is not lost.
permutation b_far r_status a_append
# Two trims of one owner come one after the other, and the mark never goes back.
permutation b_begin b_trim c_trim b_commit r_log r_status
permutation b_begin b_trim c_trim b_rollback r_log r_status
