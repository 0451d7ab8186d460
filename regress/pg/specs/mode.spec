# The mode of a namespace changes while writers run: what was written under another mode is
# not committed. In mode optional, writers with and without an epoch do not overlook each
# other.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.fence_namespace_set('n', 'optional'); }
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
teardown { DROP EXTENSION fence; CREATE EXTENSION fence; }

session a
step a_begin { BEGIN; }
step a_append { SELECT fence.fenced_append('n', 'k', 1, owner(1), 5, 'fenced'); }
step a_commit { COMMIT; }
step a_rollback { ROLLBACK; }

session u
step u_begin { BEGIN; }
step u_append { SELECT fence.fenced_append('n', 'k', NULL, NULL, 5, 'unfenced'); }
step u_other { SELECT fence.fenced_append('n', 'k', NULL, NULL, 6, 'unfenced'); }
step u_commit { COMMIT; }

session s
setup { SET statement_timeout = '10s'; }
step s_required { SELECT fence.fence_namespace_set('n', 'required'); }
step s_unfenced { SELECT fence.fence_namespace_set('n', 'unfenced'); }
step s_optional { SELECT fence.fence_namespace_set('n', 'optional'); }
step s_repeat { SELECT fence.fence_namespace_set('n', 'optional', true); }
step s_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }

session r
step r_log { SELECT idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }
step r_mode { SELECT mode, identical_repeat FROM fence.fence_namespaces; }

# Nobody waits for a writer that is not committing.
permutation a_begin a_append s_required a_commit r_log r_mode
permutation a_begin a_append s_unfenced a_commit r_log r_mode
permutation u_begin u_append s_required u_commit r_log r_mode
permutation u_begin u_append s_unfenced u_commit r_log r_mode
# What it was and is again is no change, and neither is identical_repeat.
permutation a_begin a_append s_unfenced s_optional a_commit r_log r_mode
permutation a_begin a_append s_repeat a_commit r_log r_mode
# The new mode holds at once.
permutation s_required u_append r_log
permutation s_unfenced a_append r_log
# With and without an epoch at one idx: one of them.
permutation a_begin a_append u_append a_commit r_log
permutation a_begin a_append u_append a_rollback r_log
permutation u_begin u_append a_append u_commit r_log
permutation u_begin u_append u_commit a_append r_log
permutation u_begin u_other a_append u_commit r_log
# A claim passes a writer with an epoch.
permutation a_begin a_append s_claim a_commit r_log
