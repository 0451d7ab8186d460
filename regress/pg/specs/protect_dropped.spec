# The table is dropped while fence_protect and fence_unprotect wait for it.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE TABLE job (id text NOT NULL);
  CREATE TABLE kept (id text NOT NULL);
  SELECT fence.fence_protect('kept', 'n', '["id"]');
}
teardown { DROP EXTENSION fence; CREATE EXTENSION fence; }

session a
setup { BEGIN; }
step a_drop { DROP TABLE job, kept; }
step a_commit { COMMIT; }

session b
step b_protect
{
  DO $$
  BEGIN
    PERFORM fence.fence_protect('job', 'n', '["id"]');
  EXCEPTION WHEN undefined_table THEN
    RAISE NOTICE 'it is gone';
  END $$;
}
step b_unprotect
{
  DO $$
  BEGIN
    PERFORM fence.fence_unprotect('kept');
  EXCEPTION WHEN undefined_table THEN
    RAISE NOTICE 'it is gone';
  END $$;
}

permutation a_drop b_protect a_commit
permutation a_drop b_unprotect a_commit
