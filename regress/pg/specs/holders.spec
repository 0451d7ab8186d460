# fence_holders names who has asserted a key, and whether it still owns it. fence_drain waits
# for those that do not, and for no others.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }

session a
setup { SET application_name = 'a'; }
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_append { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'p'); }
step a_rollback { ROLLBACK; }

session b
setup { SET application_name = 'b'; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step b_begin { BEGIN; }
step b_append { SELECT fence.fenced_append('n', 'k', 2, owner(2), 6, 'new'); }
step b_lock { SELECT fence.fence_lock('n', 'k') ->> 'epoch' AS epoch; }
step b_commit { COMMIT; }

session c
step c_look { SELECT application_name, namespace, key, state, since IS NOT NULL AS since FROM fence.fence_holders ORDER BY application_name; }
step c_drain { SELECT fence.fence_drain('n', 'k', 2, owner(2), 60000); }
step c_drain_short { SELECT fence.fence_drain('n', 'k', 2, owner(2), 30); }
step c_drain_stale { SELECT fence.fence_drain('n', 'k', 1, owner(1), 30); }

permutation c_look a_rc a_append c_look b_claim c_look b_begin b_append c_look a_rollback c_look b_commit c_look
permutation c_look a_rr a_append c_look b_claim c_look b_begin b_append c_look a_rollback c_look b_commit c_look
permutation c_look a_ser a_append c_look b_claim c_look b_begin b_append c_look a_rollback c_look b_commit c_look
# The committed record does not name a holder that has only locked the key, but it can commit.
permutation b_begin b_lock c_look b_commit
# Nobody is there; only the owner is; a zombie stays; a stale caller asks.
permutation b_claim c_drain c_drain_stale
permutation b_claim b_begin b_append c_drain b_commit
permutation a_rc a_append b_claim c_drain_short a_rollback
permutation a_rr a_append b_claim c_drain_short a_rollback
permutation a_ser a_append b_claim c_drain_short a_rollback
