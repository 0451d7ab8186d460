# P6 of protected tables: what deferred triggers write during the commit is judged like the rest, and
# SET CONSTRAINTS brings only the triggers forward, not the check.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup
{
  CREATE TABLE job (id text PRIMARY KEY, v int);
  INSERT INTO job VALUES ('k', 0);
  SELECT fence.fence_protect('job', 'n', '["id"]');
  CREATE TABLE work (asserts boolean);
  CREATE FUNCTION write_job() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    IF NEW.asserts THEN
      PERFORM fence.fence_assert('n', 'k', 1, owner(1));
    END IF;
    UPDATE job SET v = v + 1;
    RETURN NULL;
  END $$;
  CREATE CONSTRAINT TRIGGER write_job AFTER INSERT ON work DEFERRABLE INITIALLY DEFERRED
  FOR EACH ROW EXECUTE FUNCTION write_job();
}
teardown { DROP TABLE job, work; DROP FUNCTION write_job; }

session a
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_assert { SELECT fence.fence_assert('n', 'k', 1, owner(1)); }
step a_work { INSERT INTO work VALUES (false); }
step a_asserts { INSERT INTO work VALUES (true); }
step a_now { SET CONSTRAINTS ALL IMMEDIATE; }
step a_commit { COMMIT; }

session b
setup { SET statement_timeout = '10s'; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }

session r
step r_job { SELECT id, v FROM job; }
step r_work { SELECT count(*) FROM work; }

permutation a_rc a_assert a_work a_commit r_job
permutation a_rr a_asserts a_commit r_job
permutation a_ser a_work a_commit r_job r_work
permutation a_rc a_assert a_work a_now b_claim a_commit r_job r_work
permutation a_rr a_assert a_work a_now b_claim a_commit r_job r_work
permutation a_ser a_assert a_work a_now b_claim a_commit r_job r_work
permutation a_rc a_assert a_work b_claim a_commit r_job r_work
permutation a_rr a_assert a_work b_claim a_commit r_job r_work
permutation a_ser a_assert a_work b_claim a_commit r_job r_work
permutation a_rc a_asserts b_claim a_commit r_job r_work
permutation a_rr a_asserts b_claim a_commit r_job r_work
permutation a_ser a_asserts b_claim a_commit r_job r_work
