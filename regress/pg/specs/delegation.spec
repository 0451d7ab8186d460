# R19, R20, R21, R32: the holder of a record lock is at any point of a transaction when another of its
# sessions gives the key back, and the next one gets it. Neither waits; what it has not committed by
# then is refused. Its own release counts with its commit.
setup
{
  DO $$ BEGIN PERFORM fence.fence_test_reset(); END $$;
  CREATE OR REPLACE FUNCTION owner(epoch int) RETURNS text IMMUTABLE LANGUAGE sql
  AS $$ SELECT '00000000-0000-0000-0000-' || lpad(epoch::text, 12, '0') $$;
  CREATE TABLE account (id text PRIMARY KEY, v text);
  SELECT fence.fence_protect('account', 'locks', '["id"]', by => 'delegation');
}
teardown { DROP TABLE account; }

session a
setup { SELECT set_config('my.token', fence.delegation_grant('locks', 'k', owner(1), 60000, 0) ->> 'token', false) <> '' AS granted; }
step a_rc { BEGIN ISOLATION LEVEL READ COMMITTED; }
step a_rr { BEGIN ISOLATION LEVEL REPEATABLE READ; }
step a_ser { BEGIN ISOLATION LEVEL SERIALIZABLE; }
step a_assert { SELECT fence.delegation_assert('locks', 'k', owner(1), current_setting('my.token')); }
step a_write { INSERT INTO account VALUES ('k', 'a'); }
step a_release { SELECT fence.delegation_release('locks', 'k', owner(1), current_setting('my.token')); }
step a_commit { COMMIT; }

session b
setup { SET statement_timeout = '10s'; }
step b_release { SELECT fence.delegation_release('locks', 'k', owner(1), (SELECT token FROM fence.delegations)); }
step b_grant { SELECT fence.delegation_grant('locks', 'k', owner(2), 60000, 0) ->> 'recovery' AS recovery; }

session r
step r_look { SELECT (SELECT v FROM account) AS written, (SELECT count(*) FROM fence.delegations) AS held; }

permutation a_rc b_release b_grant a_assert a_write a_commit r_look
permutation a_rc a_assert b_release b_grant a_write a_commit r_look
permutation a_rc a_assert a_write b_release b_grant a_commit r_look
permutation a_rr a_assert a_write b_release b_grant a_commit r_look
permutation a_ser a_assert a_write b_release b_grant a_commit r_look
# Given back, and nobody has come yet.
permutation a_rc a_assert a_write b_release a_commit r_look
# By the transaction itself: the next one has to wait for its end.
permutation a_rc a_assert a_write a_release b_grant a_commit b_grant r_look
permutation a_rr a_assert a_write a_release b_grant a_commit b_grant r_look
permutation a_ser a_assert a_write a_release b_grant a_commit b_grant r_look
# By both.
permutation a_rc a_assert a_write a_release b_release b_grant a_commit r_look
permutation a_rc a_assert a_write b_release a_release b_grant a_commit r_look
