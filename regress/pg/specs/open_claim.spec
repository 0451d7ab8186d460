# Claims inside a transaction. Session o is the old owner (epoch 1), n claims epoch 2, r is a rival.
# Nobody is ended here: txn/test_open_claims.py has the rules that depend on time.
# marks: quick
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
  SELECT count(fence.oplog_metadata_upsert('n', k, 1, owner(1))) FROM (SELECT 'k' UNION SELECT generate_series(1, 70)::text) AS keys(k);
}
setup { SELECT fence.shard_space_create('space', 1) IS NULL AS no_space; }
teardown { DO $$ BEGIN PERFORM fence.fence_namespace_set('n', 'required', false, NULL); END $$; }

session o
setup { SET fence.evict_after = '1h'; SET lock_timeout = '20s'; }
step o_begin { BEGIN; }
step o_append { SELECT fence.fenced_append('n', 'k', 1, owner(1), 1, 'old'); }
step o_many { SELECT fence.fence_assert_keys('n', ARRAY(SELECT generate_series(1, 70)), 1, owner(1)); }
step o_renew { SELECT fence.fence_renew('n', 'k', 1, owner(1), 3600000); }
step o_release { SELECT fence.fence_release('n', 'k', 1, owner(1)); }
step o_savepoint { SAVEPOINT s; }
step o_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 3, owner(3)); }
step o_undo { ROLLBACK TO s; }
step o_commit { COMMIT; }

session n
setup { SET fence.evict_after = '1h'; SET lock_timeout = '20s'; }
step n_begin { BEGIN; }
step n_repeatable { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step n_savepoint { SAVEPOINT s; }
step n_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step n_claim_new { SELECT fence.oplog_metadata_upsert('n', 'new', 2, owner(2)); }
step n_reopen { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
step n_acquire { SELECT fence.try_fence_acquire('n', 'k')->'owned' AS owned; }
step n_delete { SELECT fence.fenced_delete('n', 'k', 1, owner(1)); }
step n_append { SELECT fence.fenced_append('n', 'k', 2, owner(2), 2, 'new'); }
step n_stale { SELECT fence.fenced_append('n', 'k', 1, owner(1), 3, 'stale'); }
step n_undo { ROLLBACK TO s; }
step n_commit { COMMIT; }

session r
setup { SET fence.evict_after = '1h'; SET lock_timeout = '20s'; }
step r_claim { SELECT fence.try_oplog_metadata_upsert('n', 'k', 2, owner(9))->'owned' AS owned; }
step r_acquire { SELECT fence.try_fence_acquire('n', 'k')->'owned' AS owned; }
step r_wait { SELECT fence.try_fence_acquire('n', 'k', wait_ms => 60000)->'owned' AS owned; }
step r_optional { SELECT fence.fence_namespace_set('n', 'optional'); }
step r_bind { SELECT fence.fence_namespace_set('n', 'required', false, 'space'); }
step r_log { SELECT m.epoch AS owner, e.idx, e.epoch FROM fence.oplog_status AS m LEFT JOIN fence.oplog_read('n', 'k') AS e ON true WHERE m.key = 'k'; }

# The old owner's commit waits for the claim, and shares its fate.
permutation o_begin o_append n_begin n_claim n_append o_commit n_commit r_log
permutation o_begin o_append n_begin n_savepoint n_claim n_append o_commit n_undo n_commit r_log
permutation n_begin n_claim o_append n_commit r_log
permutation n_begin n_delete o_append n_commit r_log
permutation o_begin o_append o_many n_begin n_claim o_commit n_commit r_log
# So does a rival.
permutation n_begin n_claim r_claim n_commit
permutation n_begin n_savepoint n_claim r_claim n_undo n_commit
permutation n_begin n_acquire r_acquire n_commit
permutation n_begin n_savepoint n_acquire r_wait n_undo n_commit
# A claim checks the assertion that it replaces, and ROLLBACK TO restores that.
permutation o_begin o_append o_claim o_commit r_log
permutation o_begin o_append n_claim o_claim o_commit r_log
permutation o_begin o_append o_savepoint o_claim o_undo n_claim o_commit r_log
# The claim blocks no other key and no change of the namespace, which its commit then notices.
permutation n_begin n_claim o_begin o_many o_commit r_optional n_commit r_log
permutation n_begin n_claim r_bind n_commit r_log
# Above READ COMMITTED only a takeover is refused.
permutation n_repeatable n_claim_new n_reopen n_claim n_commit
permutation n_repeatable n_acquire n_commit
# A re-open blocks nobody, and is checked at commit.
permutation n_begin n_reopen o_append r_claim n_commit r_log
# A refusal on a claimed key dooms the transaction until the claim is rolled back.
permutation n_begin n_savepoint n_claim n_stale n_undo n_claim n_commit r_log
permutation n_begin n_claim n_savepoint n_stale n_undo n_commit r_log
# A renewal or release counts from its commit, and locks nothing before.
permutation o_begin o_renew o_commit r_acquire
permutation o_begin o_savepoint o_renew o_undo o_commit r_acquire
permutation o_begin o_renew r_claim o_commit
permutation o_begin o_release r_claim o_commit
permutation o_renew o_begin o_release o_append r_acquire o_commit r_acquire r_log
permutation o_renew o_begin o_savepoint o_release o_undo o_commit r_acquire
permutation n_begin n_claim o_release n_commit r_log n_append
