# Grants and revokes come one after the other, and each sees what the one before it has
# committed. Who asks for a right does not wait for them.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE ROLE grants_one;
  CREATE ROLE grants_two;
}
setup { SELECT fence.fence_grant_writer('grants_two', 'own'); }
setup { SELECT fence.oplog_metadata_upsert('own', 'k', 1, '11111111-1111-4111-8111-111111111111'); }
teardown
{
  DROP EXTENSION fence CASCADE;
  CREATE EXTENSION fence;
  DROP ROLE grants_one, grants_two;
}

session a
step a_begin { BEGIN; }
step a_grant { SELECT fence.fence_grant_writer('grants_one', 'q'); }
step a_reader { SELECT fence.fence_grant_reader('grants_one'); }
step a_revoke { SELECT fence.fence_revoke_writer('grants_two'); }
step a_commit { COMMIT; }
step a_rollback { ROLLBACK; }

session b
step b_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step b_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step b_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step b_look { SELECT count(*) FROM fence.fence_grants; }
step b_grant { SELECT fence.fence_grant_writer('grants_one', 'q'); }
step b_grant_two { SELECT fence.fence_grant_writer('grants_two', 'q'); }
step b_revoke { SELECT fence.fence_revoke_writer('grants_one'); }
step b_both { SELECT fence.fence_grant_writer('grants_two', 'r'), fence.fence_revoke_writer('grants_two', 'r'); }
step b_commit { COMMIT; }

session c
step c_append { SET ROLE grants_two; SELECT fence.fenced_append('own', 'k', 1, '11111111-1111-4111-8111-111111111111', 1, 'x'); RESET ROLE; }
step c_look { SELECT role, namespace, may_write, has_schema_privilege(role, 'fence', 'USAGE') AS usage FROM fence.fence_grants ORDER BY role, namespace; }

# Two roles; one role and one namespace; a reader.
permutation a_begin a_grant b_grant_two a_commit c_look
permutation a_begin a_grant b_grant a_commit c_look
permutation a_begin a_grant b_grant a_rollback c_look
permutation a_begin a_reader b_grant a_commit c_look
# A revoke takes back the grant that was open; one of another role.
permutation a_begin a_grant b_revoke a_commit c_look
permutation a_begin a_grant b_revoke a_rollback c_look
permutation a_begin a_revoke b_grant a_commit c_look
permutation a_begin a_revoke b_grant_two a_commit c_look
permutation b_rc b_look a_grant b_revoke b_commit c_look
# Snapshots that lack the grant: 40001, and nothing is lost without a word.
permutation b_rr b_look a_grant b_revoke b_commit c_look
permutation b_ser b_look a_grant b_revoke b_commit c_look
permutation b_rr b_look a_revoke b_grant_two b_commit c_look
permutation a_begin a_grant b_rr b_grant a_commit b_commit c_look
permutation b_rr b_look b_both b_grant b_commit c_look
permutation b_ser b_look b_both b_grant b_commit c_look
# Nobody waits for its right.
permutation a_begin a_grant c_append a_commit
