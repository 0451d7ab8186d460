-- Who arbitrates record locks: one home for each key, and a membership that only moves forward.

-- A fresh database is the home of all keys, and is called local.
SELECT membership_current();
SELECT home_of('s', 'k'), home_of('t', 'k'), home_of('s', 'another');
SELECT delegation_grant('s', 'k', :w1, 25000, 0);

-- R1, R59: the order of names does not matter, nor does one that comes twice. The same again: nothing.
SELECT membership_install(2, '["west", "local", "east"]');
SELECT membership_install(2, '["east", "west", "local", "east"]');
SELECT membership_stage(2, '["local", "east", "west"]');
SELECT membership_activate(2);
-- Which home a key has is the same everywhere.
SELECT home_of('s', 'k1'), home_of('s', 'k2'), home_of('s', 'k3'), home_of('s', 'k4'), home_of('s', 'k5'), home_of('s', 'k6');
SELECT home_of('t', 'k1'), home_of('t', 'k2'), home_of('t', 'k3'), home_of('t', 'k4'), home_of('t', 'k5'), home_of('t', 'k6');
SELECT home_of('ab', 'c'), home_of('a', 'bc'), home_of('s', 'ключ');
-- R56: other names under that epoch, or an older one: refused.
SELECT membership_install(2, '["west", "local"]');
SELECT membership_install(1, '["local"]');
SELECT membership_stage(1, '["local"]');
SELECT membership_stage(2, '["west", "local"]');
SELECT membership_activate(1);
SELECT membership_activate(3);

-- R3, R54: requests go to the key's home.
SELECT delegation_grant('s', 'k1', :w1, 25000, 0);
SELECT delegation_grant('s', 'k2', :w1, 25000, 0);
SELECT delegation_grant('s', 'k3', :w1, 25000, 0);
SELECT delegation_grant('s', 'k4', :w1, 25000, 0);
SELECT delegation_recall('s', 'k1');
SELECT delegation_recall('s', 'k2');
SELECT delegation_recall('s', 'k3');
SELECT delegation_renew('s', 'k3', :w1, 'any', 25000);

-- R55, R60: staged, from then on nothing is active. Whoever is left out by one of several coordinators leaves.
SELECT membership_stage(5, '["local", "west"]');
SELECT home_of('s', 'k1');
SELECT delegation_grant('s', 'k1', :w1, 25000, 0);
SELECT delegation_recall('s', 'k1');
SELECT membership_stage(5, '["local", "east"]');
SELECT membership_stage(5, '["local", "east", "west"]');
SELECT membership_activate(4);
SELECT membership_activate(6);
SELECT membership_activate(5);
SELECT membership_activate(5);
SELECT membership_current();
SELECT home_of('s', 'k1'), home_of('s', 'k2');

-- With participants only these may hold.
SELECT membership_install(6, '["local"]', '["n2", "n1"]');
SELECT delegation_grant('s', 'k1', :w1, 25000, 0);
SELECT delegation_grant('s', 'k1', :w1, 25000, 0, NULL, 'n3');
SELECT delegation_grant('s', 'k1', :w1, 25000, 0, NULL, 'n1', 5);
SELECT delegation_grant('s', 'k1', :w1, 25000, 0, NULL, 'n1', 6);
SELECT delegation_grant('s', 'k1', :w1, 25000, 0, NULL, 'n2');
SELECT membership_stage(7, '["local"]', '["n1", "n2", "n3"]');
SELECT membership_stage(7, '["local"]', '["n2", "n3"]');
SELECT membership_stage(7, '["local"]');
SELECT membership_activate(7);

-- R4: nobody arbitrates.
SELECT membership_install(8, '[]');
SELECT home_of('s', 'k1');
SELECT delegation_grant('s', 'k1', :w1, 25000, 0);

-- Under another name the membership ends.
SELECT membership_install(9, '["local"]');
SELECT home_set_name('local');
SELECT home_set_name('north');
SELECT home_of('s', 'k1');
SELECT delegation_grant('s', 'k1', :w1, 25000, 0);
SELECT membership_install(9, '["north"]');
SELECT membership_stage(9, '["north"]');
SELECT membership_activate(9);
SELECT delegation_grant('s', 'k1', :w1, 25000, 0);
SELECT membership_install(10, '["north"]');
SELECT delegation_grant('s', 'k1', :w1, 25000, 0);

-- Each is a transaction of its own.
BEGIN;
SAVEPOINT s;
SELECT membership_install(11, '["north"]');
ROLLBACK TO s;
SELECT membership_stage(11, '["north"]');
ROLLBACK TO s;
SELECT membership_activate(11);
ROLLBACK TO s;
SELECT home_set_name('south');
ROLLBACK TO s;
SELECT membership_current();
COMMIT;

-- What is no argument.
SELECT membership_install(0, '["a"]');
SELECT membership_stage(0, '["a"]');
SELECT membership_stage(-1, '["a"]');
SELECT membership_install(NULL, '["a"]');
SELECT membership_install(11, NULL);
SELECT membership_install(11, '["a", ""]');
SELECT membership_install(11, '["a", 1]');
SELECT membership_install(11, '["a"]', '[null]');
SELECT membership_activate(0);
SELECT membership_activate(NULL);
SELECT home_set_name(NULL);
SELECT home_set_name('');
SELECT home_of(NULL, 'k');
SELECT home_of('s', '');

-- May this database be taken away?
SELECT membership_drain_status();
SELECT membership_install(11, '["south"]');
SELECT membership_drain_status();

-- R2, R3: keys spread evenly, and only those of a home that leaves move.
SELECT membership_install(12, '["a", "b", "north"]');
CREATE TABLE three AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 600)
SELECT 'k' || i AS id, home_of('s', 'k' || i) AS home FROM n;
SELECT membership_install(13, '["a", "north"]');
SELECT home, home_of('s', id), count(*) FROM three GROUP BY 1, 2 ORDER BY 1, 2;

-- R55, R58: a delegation is not renewed or asserted after a change of membership, but is released.
SELECT membership_install(14, '["north"]');
SELECT delegation_grant('s', 'held', :w2, 25000, 0);
CREATE TABLE kept AS SELECT token FROM delegations WHERE key = 'held';
SELECT membership_stage(15, '["north"]');
SELECT delegation_renew('s', 'held', :w2, (SELECT token FROM kept), 25000);
BEGIN;
SELECT delegation_assert('s', 'held', :w2, (SELECT token FROM kept));
ROLLBACK;
SELECT delegation_release('s', 'held', :w2, (SELECT token FROM kept));
SELECT membership_activate(15);
SELECT delegation_renew('s', 'held', :w2, (SELECT token FROM kept), 25000);
BEGIN;
SELECT delegation_assert('s', 'held', :w2, (SELECT token FROM kept));
ROLLBACK;
SELECT delegation_grant('s', 'held', :w3, 25000, 0);
SELECT count(*) FROM delegations, kept WHERE delegations.token > kept.token;

-- R54, R56: a request under another epoch, a repeated change and the same name end no delegation.
SELECT delegation_grant('s', 'held', :w2, 25000, 0, NULL, NULL, 16);
SELECT delegation_grant('s', 'held', :w2, 25000, 0, NULL, NULL, 9223372036854775807);
SELECT membership_stage(15, '["north"]');
SELECT membership_install(15, '["north", "north"]');
SELECT home_set_name('north');
SELECT holder, recalled FROM delegations;
BEGIN;
SELECT delegation_assert('s', 'held', :w3, (SELECT token FROM delegations));
COMMIT;
SELECT membership_stage(9223372036854775807, '["north"]');
