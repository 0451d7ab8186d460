-- A duplicate changes nothing while the lease of its original could still run.
CREATE TABLE kept(token text);
SELECT delegation_grant('s', 'k', :w1, 30000, 0, 'r1');
SELECT delegation_grant('s', 'k', :w1, 60000, 0, 'r2');
INSERT INTO kept SELECT token FROM delegations;
SELECT delegation_grant('s', 'k', :w1, 30000, 0, 'r1');
SELECT delegation_release('s', 'k', :w1, (SELECT token FROM kept));

-- It does not take the lock again, and its answer has no time left.
SELECT delegation_grant('s', 'k', :w1, 30000, 0, 'r1');
SELECT count(*) FROM delegations;

-- Nor does it wait for the next holder.
SELECT delegation_grant('s', 'k', :w2, 30000, 0, 'r1');
SELECT delegation_grant('s', 'k', :w1, 60000, 30000, 'r2');
SELECT token FROM delegations;

-- The same id for another key is another request.
SELECT delegation_grant('s', 'other', :w1, 30000, 0, 'r1');

-- An integer key is the key with its decimal text.
SELECT delegation_grant('s', 42, :w1, 30000, 0);
SELECT key FROM delegations ORDER BY key;
SELECT delegation_recall('s', 42);
