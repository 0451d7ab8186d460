-- Record locks by delegation: who has a key, by which token, and how it is given back. W1 to W5 are
-- holders. No lease lapses here: tests that wait for it belong to each engine.
CREATE TABLE kept (name TEXT NOT NULL PRIMARY KEY, token TEXT NOT NULL);

-- A free key is granted. The same holder again: in place, with a greater token.
SELECT delegation_grant('s', 'k', :w1, 30000, 0);
INSERT INTO kept SELECT 'first', token FROM delegations;
SELECT scope, key, holder, recalled, recovery FROM delegations;
SELECT CASE WHEN remaining_ms > 20000 AND remaining_ms <= 30000 THEN 'in time' END FROM delegations;
SELECT delegation_grant('s', 'k', '{11111111111141118111111111111111}', 30000, 0);
SELECT delegation_renew('s', 'k', :w1, (SELECT token FROM kept WHERE name = 'first'), 40000);
INSERT INTO kept SELECT 'last', token FROM delegations;
SELECT name FROM kept ORDER BY CAST(token AS TEXT);

-- R12: another one is told who has it.
SELECT delegation_grant('s', 'k', :w2, 30000, 0);
SELECT delegation_renew('s', 'k', :w2, (SELECT token FROM kept WHERE name = 'last'), 30000);
SELECT delegation_release('s', 'k', :w2, (SELECT token FROM kept WHERE name = 'last'));
-- R44, pains 43, 68: given back by the newest token only. What is wrong is an answer, not an error.
SELECT delegation_release('s', 'k', :w1, (SELECT token FROM kept WHERE name = 'first'));
SELECT delegation_release('s', 'k', :w1, 'no token');
SELECT delegation_release('s', 'k', :w1, '');
SELECT delegation_release('s', 'k', :w1, (SELECT 'ffffffffffffffff' || substr(token, 17) FROM delegations));
SELECT delegation_release('s', 'k', :w1, NULL);
SELECT delegation_release('s', 'none', :w1, (SELECT token FROM kept WHERE name = 'last'));
SELECT delegation_release('s', 'k', :w1, (SELECT token FROM kept WHERE name = 'last'));
SELECT delegation_release('s', 'k', :w1, (SELECT token FROM kept WHERE name = 'last'));
SELECT count(*) FROM delegations;
-- And by no token that is over is it renewed.
SELECT delegation_renew('s', 'k', :w1, (SELECT token FROM kept WHERE name = 'last'), 30000);
SELECT delegation_renew('s', 'k', :w1, 'no token', 30000);
SELECT delegation_renew('s', 'k', :w1, NULL, 30000);
SELECT delegation_renew('s', 'none', :w1, (SELECT token FROM kept WHERE name = 'last'), 30000);

-- R45: the next holder. Tokens go on rising.
SELECT delegation_grant('s', 'k', :w2, 30000, 0);
SELECT holder, recovery FROM delegations;
SELECT CASE WHEN (SELECT token FROM kept WHERE name = 'last') < token THEN 'greater' END FROM delegations;
SELECT delegation_renew('s', 'k', :w1, (SELECT token FROM kept WHERE name = 'last'), 30000);
SELECT delegation_renew('s', 'k', :w2, (SELECT token FROM kept WHERE name = 'last'), 30000);
SELECT delegation_release_all(:w2);
SELECT delegation_release_all(:w2);

-- A request that comes twice is granted once, also when it comes late.
SELECT delegation_grant('s', 'once', :w1, 30000, 0, 'request 1');
SELECT delegation_grant('s', 'once', :w1, 30000, 0, 'request 1');
SELECT delegation_release('s', 'once', :w1, (SELECT token FROM delegations WHERE key = 'once'));
SELECT delegation_grant('s', 'once', :w1, 30000, 0, 'request 1');
SELECT count(*) FROM delegations;
SELECT delegation_grant('s', 'once', :w1, 30000, 0, 'request 2');
SELECT count(*) FROM delegations;
SELECT delegation_grant('s', 'once', :w2, 30000, 0, 'request 2');

-- Asked back: its holder sees it, and does not get it longer.
SELECT delegation_recall('s', 'none');
SELECT delegation_grant('s', 'back', :w3, 30000, 0);
SELECT scope, key FROM delegation_pending(:w3);
SELECT delegation_recall('s', 'back');
SELECT delegation_recall('s', 'back');
SELECT scope, key FROM delegation_pending(:w3);
SELECT count(*) FROM delegation_pending(:w1);
SELECT delegation_renew('s', 'back', :w3, (SELECT token FROM delegation_pending(:w3)), 30000);
SELECT delegation_release('s', 'back', :w3, (SELECT token FROM delegation_pending(:w3)));
SELECT delegation_recall('s', 'back');
SELECT count(*) FROM delegation_waiters;

-- All of a holder's, in the order of their names.
SELECT delegation_grant('t', 'b', :w4, 30000, 0);
SELECT delegation_grant('s', 'c', :w4, 30000, 0);
SELECT delegation_grant('s', 'a', :w4, 30000, 0);
SELECT delegation_renew_all(:w4, 60000);
SELECT delegation_renew_all(:w5, 60000);
SELECT delegation_release_all(:w4);

-- Not in a transaction: its client could be frozen there and hold up the key. A release may be.
SELECT delegation_grant('s', 'k', :w1, 30000, 0);
BEGIN;
SAVEPOINT s;
SELECT delegation_grant('s', 'other', :w1, 30000, 0);
ROLLBACK TO s;
SELECT delegation_renew('s', 'k', :w1, 'any', 30000);
ROLLBACK TO s;
SELECT delegation_renew_all(:w1, 30000);
ROLLBACK TO s;
SELECT delegation_recall('s', 'k');
ROLLBACK TO s;
SELECT delegation_release('s', 'k', :w1, (SELECT token FROM delegations WHERE key = 'k'));
ROLLBACK TO s;
COMMIT;
SELECT key FROM delegations WHERE key = 'k';
BEGIN;
SELECT delegation_release('s', 'k', :w1, (SELECT token FROM delegations WHERE key = 'k'));
ROLLBACK;
SELECT key FROM delegations WHERE key = 'k';
BEGIN;
SELECT delegation_release('s', 'k', :w1, (SELECT token FROM delegations WHERE key = 'k'));
COMMIT;
SELECT key FROM delegations WHERE key = 'k';

-- Scopes whose effects are external: the first life has nothing to wait for.
SELECT delegation_scope_set('outside', 'external');
SELECT delegation_grant('outside', 'k', :w1, 60000, 0);
SELECT delegation_scope_set('outside');
SELECT delegation_scope_set('outside', 'elsewhere');

-- What is no argument.
SELECT delegation_grant(NULL, 'k', :w1, 30000, 0);
SELECT delegation_grant('s', '', :w1, 30000, 0);
SELECT delegation_grant('s', 'k', 'me', 30000, 0);
SELECT delegation_grant('s', 'k', NULL, 30000, 0);
SELECT delegation_grant('s', 'k', :w1, 99, 0);
SELECT delegation_grant('s', 'k', :w1, 300001, 0);
SELECT delegation_grant('s', 'k', :w1, NULL, 0);
SELECT delegation_grant('s', 'k', :w1, 30000, -1);
SELECT delegation_grant('s', 'k', :w1, 30000, 30001);
SELECT delegation_grant('s', 'k', :w1, 30000, NULL);
SELECT delegation_grant('s', 'k', :w1, 30000, 0, '');
SELECT delegation_grant('s', 'k', :w1, 30000, 0, NULL, '');
SELECT delegation_grant('s', 'k', :w1, 30000, 0, NULL, NULL, 0);
SELECT delegation_renew('s', 'k', :w1, 'any', 99);
SELECT delegation_release('s', 'k', 'me', 'any');
SELECT delegation_recall('s', NULL);

-- A key has up to 1,024 bytes.
SELECT delegation_grant('long', :k1024, :w1, 30000, 0);
SELECT delegation_grant('long', :k1025, :w1, 30000, 0);
SELECT delegation_grant('long', :k1024, :w2, 30000, 20);
SELECT length(key) FROM delegations WHERE scope = 'long';

-- M2: no token but a live one renews.
SELECT delegation_renew('s', 'once', :w1, (SELECT substr(token, 2) FROM delegations WHERE key = 'once'), 30000);
SELECT delegation_renew('s', 'once', :w1, (SELECT token || '0' FROM delegations WHERE key = 'once'), 30000);
SELECT delegation_renew('s', 'once', :w1, (SELECT substr(token, 1, 34) || '7fffffffffffffff' FROM delegations WHERE key = 'once'), 30000);
SELECT delegation_renew('s', 'once', :w1, '7fffffffffffffff-7fffffffffffffff-7fffffffffffffff', 30000);
SELECT delegation_renew('s', 'once', :w1, 'ffffffffffffffff-ffffffffffffffff-ffffffffffffffff', 30000);
SELECT delegation_renew('s', 'once', :w1, '', 30000);

-- R6: scopes and keys are compared byte by byte.
SELECT delegation_grant('s', 'ONCE', :w2, 30000, 0);
SELECT delegation_grant('s', 'once ', :w2, 30000, 0);
SELECT delegation_grant('S', 'once', :w2, 30000, 0);

-- R11: the holder can ask again for a longer lease.
SELECT delegation_grant('S', 'once', :w2, 60000, 0);
