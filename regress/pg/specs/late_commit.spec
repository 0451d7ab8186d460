# P2, P5, M4: the writer stands between its last fenced statement and COMMIT when its
# successor claims the key and writes the same idx. Neither waits; the COMMIT is refused,
# and of the transaction nothing is kept.
# marks: quick
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup { CREATE TABLE derived (a int); }
teardown { DROP TABLE derived; }

session a
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_append { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'old'); }
step a_derived { INSERT INTO derived VALUES (1); }
step a_savepoint { SAVEPOINT s; }
step a_back { ROLLBACK TO s; }
step a_release { RELEASE s; }
step a_commit { COMMIT; }

session b
setup { SET statement_timeout = '10s'; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step b_append { SELECT fence.fenced_append('n', 'k', 2, owner(2), 6, 'new'); }

session r
step r_log { SELECT idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }
step r_derived { SELECT count(*) FROM derived; }

permutation a_rc a_append a_derived b_claim b_append a_commit r_log r_derived
permutation a_rr a_append a_derived b_claim b_append a_commit r_log r_derived
permutation a_ser a_append a_derived b_claim b_append a_commit r_log r_derived
# Its own savepoint does not matter, released or rolled back with the locks taken in it.
permutation a_rc a_savepoint a_append a_release b_claim b_append a_commit r_log
permutation a_rr a_savepoint a_append a_release b_claim b_append a_commit r_log
permutation a_ser a_savepoint a_append a_release b_claim b_append a_commit r_log
permutation a_rc a_savepoint a_append a_back a_append b_claim b_append a_commit r_log
permutation a_rr a_savepoint a_append a_back a_append b_claim b_append a_commit r_log
permutation a_ser a_savepoint a_append a_back a_append b_claim b_append a_commit r_log
permutation a_rc a_append a_savepoint a_append a_back b_claim b_append a_commit r_log
permutation a_rr a_append a_savepoint a_append a_back b_claim b_append a_commit r_log
permutation a_ser a_append a_savepoint a_append a_back b_claim b_append a_commit r_log
# With the savepoint goes all that was fenced: the rest may be committed.
permutation a_rc a_savepoint a_append a_back a_derived b_claim a_commit r_log r_derived
permutation a_rr a_savepoint a_append a_back a_derived b_claim a_commit r_log r_derived
permutation a_ser a_savepoint a_append a_back a_derived b_claim a_commit r_log r_derived
