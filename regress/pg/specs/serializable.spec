# M23: a SERIALIZABLE reader of the views that writes rows of its own, beside an append and
# a claim. Neither fails with 40001 because of it, nor it because of them.
# marks: quick
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup { CREATE TABLE note (a int, b text); }
teardown { DROP TABLE note; }

session a
step a_begin { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_read { SELECT (SELECT count(*) FROM fence.oplog_entries) AS entries, (SELECT max(epoch) FROM fence.oplog_metadata) AS epoch, (SELECT max(last_idx) FROM fence.oplog_status) AS last, (SELECT count(*) FROM fence.oplog_read('n', 'k')) AS read; }
step a_write { INSERT INTO note VALUES (1, 'a'); }
step a_commit { COMMIT; }

session b
step b_begin { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step b_read { SELECT count(*) FROM note; }
step b_append { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'p'); }
step b_commit { COMMIT; }

session c
step c_serializable { SET default_transaction_isolation = 'serializable'; }
step c_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step c_append { SELECT fence.fenced_append('n', 'k', 2, owner(2), 7, 'p'); }

session r
step r_log { SELECT idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }

# Each would be a dangerous pair, did the views take predicate locks.
permutation a_begin b_begin a_read b_read a_write b_append a_commit b_commit r_log
permutation a_begin b_begin a_read b_read b_append b_commit a_write a_commit r_log
permutation a_begin b_begin a_read b_read a_write b_append c_serializable c_claim a_commit b_commit r_log
permutation a_begin a_read a_write c_serializable c_claim c_append a_read a_commit r_log
