# M21: a statement that has appended and then waits for a row that somebody else holds. A
# claim does not wait for it; it is refused when it commits. Alone or in a block.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
}
setup { SELECT fence.oplog_metadata_upsert('n', 'k', 1, owner(1)); }
setup
{
  CREATE TABLE job (id int PRIMARY KEY, done int);
  INSERT INTO job VALUES (1, 0);
  CREATE FUNCTION append_and_update() RETURNS void LANGUAGE plpgsql AS $$
  BEGIN
    PERFORM fence.fenced_append('n', 'k', 1, owner(1), 6, 'p');
    UPDATE job SET done = done + 1 WHERE id = 1;
  END $$;
  CREATE FUNCTION update_and_give() RETURNS bytea LANGUAGE plpgsql AS $$
  BEGIN
    INSERT INTO job VALUES (2, 0);
    RETURN 'p';
  END $$;
  CREATE FUNCTION update_later() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    UPDATE job SET done = done + 1 WHERE id = 1;
    RETURN NULL;
  END $$;
  CREATE CONSTRAINT TRIGGER update_later AFTER INSERT ON job DEFERRABLE INITIALLY DEFERRED
  FOR EACH ROW EXECUTE FUNCTION update_later();
}
teardown { DROP TABLE job; DROP FUNCTION append_and_update, update_and_give, update_later; }

session h
step h_begin { BEGIN; }
step h_row { SELECT done FROM job WHERE id = 1 FOR UPDATE; }
step h_commit { COMMIT; }

session a
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_both { SELECT append_and_update(); }
step a_later { SELECT fence.fenced_append('n', 'k', 1, owner(1), 6, update_and_give()); }
step a_commit { COMMIT; }

session b
setup { SET statement_timeout = '10s'; }
step b_claim { SELECT fence.oplog_metadata_upsert('n', 'k', 2, owner(2)); }
step b_append { SELECT fence.fenced_append('n', 'k', 2, owner(2), 6, 'new'); }

session r
step r_log { SELECT idx, epoch, convert_from(payload, 'UTF8') AS payload FROM fence.oplog_entries; }
step r_job { SELECT id, done FROM job ORDER BY id; }

permutation h_begin h_row a_both b_claim b_append h_commit r_log r_job
permutation h_begin h_row a_rc a_both b_claim b_append h_commit a_commit r_log r_job
permutation h_begin h_row a_rr a_both b_claim b_append h_commit a_commit r_log r_job
permutation h_begin h_row a_ser a_both b_claim b_append h_commit a_commit r_log r_job
# The wait comes in a deferred trigger, while the statement commits.
permutation h_begin h_row a_later b_claim b_append h_commit r_log r_job
