-- A transaction that finishes a run again must not store its other writes again.

CREATE TABLE payment (cents INTEGER);
SELECT fence_once('n', 'k', :w1, 7);
BEGIN;
SELECT fence_finish('n', 'k', 1, :w1, '7/');
INSERT INTO payment VALUES (1);
COMMIT;

-- The commit is refused, whether the write comes before or after the call, and after two calls.
BEGIN;
SELECT fence_finish('n', 'k', 1, :w1, '7/');
INSERT INTO payment VALUES (100);
COMMIT;
BEGIN;
UPDATE payment SET cents = 200;
SELECT fence_finish('n', 'k', 1, :w1, '7/', NULL);
SELECT fence_finish('n', 'k', 1, :w1, '7/');
COMMIT;

-- The run is still done.
SELECT fence_finish('n', 'k', 1, :w1, '7/', 'failed');

-- A repeat without writes passes. Values are no rows of the application.
SELECT fence_finish('n', 'k', 1, :w1, '7/');
BEGIN;
SELECT fence_finish('n', 'k', 1, :w1, '7/');
SELECT fenced_put('n', 'k', 1, :w1, 'name', 'value');
SELECT sum(cents) FROM payment;
COMMIT;

-- So does any call with steps.
BEGIN;
SELECT fence_finish('n', 'k', 1, :w1, '7/', '');
SELECT fence_finish('n', 'k', 1, :w1, '7/', 'failed');
INSERT INTO payment VALUES (2);
COMMIT;

-- A repeat that ROLLBACK TO has undone does not count. RELEASE keeps it.
BEGIN;
SAVEPOINT s;
SELECT fence_finish('n', 'k', 1, :w1, '7/');
ROLLBACK TO s;
INSERT INTO payment VALUES (3);
COMMIT;
BEGIN;
SAVEPOINT s;
SELECT fence_finish('n', 'k', 1, :w1, '7/');
RELEASE s;
INSERT INTO payment VALUES (300);
COMMIT;

-- The owner's next tick is no repeat. Nor is the transaction's own mark, even if a savepoint or a
-- call with steps has stored it.
BEGIN;
SAVEPOINT s;
SELECT fence_finish('n', 'k', 1, :w1, '8/');
RELEASE s;
INSERT INTO payment VALUES (4);
SELECT fence_finish('n', 'k', 1, :w1, '8/');
COMMIT;
BEGIN;
SELECT fence_finish('n', 'k', 1, :w1, '9/', '');
SELECT fence_finish('n', 'k', 1, :w1, '9/');
INSERT INTO payment VALUES (5);
COMMIT;

-- Nor is a retry after ROLLBACK or ROLLBACK TO.
BEGIN;
SELECT fence_finish('n', 'k', 1, :w1, '10/');
INSERT INTO payment VALUES (400);
ROLLBACK;
BEGIN;
SAVEPOINT s;
SELECT fence_finish('n', 'k', 1, :w1, '10/');
INSERT INTO payment VALUES (500);
ROLLBACK TO s;
SELECT fence_finish('n', 'k', 1, :w1, '10/');
INSERT INTO payment VALUES (6);
COMMIT;

-- A mark that ROLLBACK TO has undone hides no repeat, and neither does that of an earlier tick or
-- of another key.
SELECT fence_once('n', 'other', :w1, 10);
BEGIN;
SAVEPOINT s;
SELECT fence_finish('n', 'k', 1, :w1, '11/');
ROLLBACK TO s;
SELECT fence_finish('n', 'k', 1, :w1, '9/');
SELECT fence_finish('n', 'other', 1, :w1, '10/');
SELECT fence_finish('n', 'k', 1, :w1, '10/');
INSERT INTO payment VALUES (600);
COMMIT;

-- A run with an interval is known by its date.
BEGIN;
SELECT fence_finish('n', 'other', 1, :w1, '/5000');
SELECT fence_finish('n', 'other', 1, :w1, '/5000');
INSERT INTO payment VALUES (7);
COMMIT;
BEGIN;
SELECT fence_finish('n', 'other', 1, :w1, '/5000');
INSERT INTO payment VALUES (700);
COMMIT;
BEGIN;
SELECT fence_finish('n', 'other', 1, :w1, '/6000');
INSERT INTO payment VALUES (8);
COMMIT;

-- The error names the first repeat of either kind.
SELECT fenced_append('n', 'k', 1, :w1, 1, 'paid');
BEGIN;
SELECT fenced_append('n', 'k', 1, :w1, 1, 'paid');
SELECT fence_finish('n', 'k', 1, :w1, '10/');
INSERT INTO payment VALUES (800);
COMMIT;
BEGIN;
SELECT fence_finish('n', 'k', 1, :w1, '10/');
SELECT fenced_append('n', 'k', 1, :w1, 1, 'paid');
INSERT INTO payment VALUES (900);
COMMIT;

SELECT cents FROM payment ORDER BY cents;
