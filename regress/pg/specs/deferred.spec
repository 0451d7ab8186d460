# P6: deferred triggers run before the check at commit, so SET CONSTRAINTS cannot move
# the check forward, and what a trigger appends during the commit is checked like the rest.
# marks: quick
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup
{
  CREATE TABLE job (idx int);
  CREATE FUNCTION append_job() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    PERFORM fence.fenced_append('n', 'k', 1, owner(1), NEW.idx, 'trigger');
    RETURN NULL;
  END $$;
  CREATE CONSTRAINT TRIGGER append_job AFTER INSERT ON job DEFERRABLE INITIALLY DEFERRED
  FOR EACH ROW EXECUTE FUNCTION append_job();
}
teardown { DROP TABLE job; DROP FUNCTION append_job; }

session a
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_append { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, 'p'); }
step a_job { INSERT INTO job VALUES (7); }
step a_now { SET CONSTRAINTS ALL IMMEDIATE; }
step a_commit { COMMIT; }

session b
setup { SET statement_timeout = '10s'; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }

session r
step r_log { SELECT idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }
step r_jobs { SELECT count(*) FROM job; }

permutation a_rc a_job a_commit r_log
permutation a_rr a_job a_commit r_log
permutation a_ser a_job a_commit r_log
permutation a_rc a_append a_job a_now b_claim a_commit r_log r_jobs
permutation a_rr a_append a_job a_now b_claim a_commit r_log r_jobs
permutation a_ser a_append a_job a_now b_claim a_commit r_log r_jobs
permutation a_rc a_job b_claim a_commit r_log r_jobs
permutation a_rr a_job b_claim a_commit r_log r_jobs
permutation a_ser a_job b_claim a_commit r_log r_jobs
permutation a_rc a_append a_job b_claim a_commit r_log r_jobs
permutation a_rr a_append a_job b_claim a_commit r_log r_jobs
permutation a_ser a_append a_job b_claim a_commit r_log r_jobs
