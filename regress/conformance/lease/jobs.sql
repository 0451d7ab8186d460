-- fence_once, fence_step and fence_finish with ticks. test_once.py has what needs a clock or a step.

-- The first poll wins, and so does its repeat. Others wait in line.
SELECT fence_once('n', 'k', :w1, 9, NULL, 30000, 'a:1');
SELECT fence_once('n', 'k', :w1, 9);
SELECT fence_once('n', 'k', :w2, 9);
SELECT fence_once('n', 'k', :w3, 10, 0);

-- A mark shares the fate of its transaction.
BEGIN;
SELECT fence_finish('n', 'k', 1, :w1, '9/');
ROLLBACK;
SELECT fence_once('n', 'k', :w2, 9);
SELECT fence_finish('n', 'k', 1, :w1, '9/');
SELECT name, epoch, CASE WHEN name = 'fence.tick' THEN value END FROM fenced_values ORDER BY 1;

-- A tick that is done leaves the line, and releases the key.
SELECT fence_once('n', 'k', :w2, 9);
SELECT fence_once('n', 'k', :w4, 8);
SELECT position FROM fence_candidates ORDER BY 1;
SELECT fence_once('n', 'k', :w1, 9);
SELECT fence_once('n', 'k', :w3, 10);

-- With steps, a run that has finished says so, also after a loss. Any other is refused.
SELECT fence_finish('n', 'k', 1, :w1, '9/', 'failed');
SELECT fence_finish('n', 'k', 1, :w1, '9/');
SELECT fence_finish('n', 'k', 1, :w1, '10/', '');
SELECT fence_finish('n', 'k', 2, :w1, '10/', 'failed');
SELECT fence_finish('n', 'never', 1, :w1, '10/', '');

-- Neither a failure nor a step of another server counts. Empty text is no steps.
SELECT fence_finish('n', 'k', 2, :w3, '10/', 'failed');
SELECT fence_finish('n', 'k', 2, :w3, '10/', ' 1.3.3  1.999999999999999999.999999999999999999 ');
SELECT fence_once('n', 'k', :w3, 10);
SELECT fence_finish('n', 'k', 2, :w3, '10/', '');

-- One owner may go on to the next tick, which has not finished.
SELECT fence_once('n', 'k', :w3, 11);
SELECT fence_finish('n', 'k', 2, :w3, '11/', 'failed');

-- A step asserts the key, and finishing leaves no trace of it.
BEGIN;
SELECT CASE WHEN fence_step('n', 'k', 2, :w3, 'failed 1.3.3') LIKE '% %' THEN 2 ELSE 1 END;
SELECT fence_finish('n', 'k', 2, :w3, '11/');
COMMIT;
SELECT name, epoch FROM fenced_values ORDER BY 1;
BEGIN;
SELECT fence_step('n', 'k', 1, :w1);
ROLLBACK;

-- The late repeat of a finish does not take the tick back.
SELECT fence_finish('n', 'k', 2, :w3, '10/');
SELECT fence_once('n', 'k', :w2, 11);

-- Ticks have a sign, and a key may be an integer.
SELECT fence_once('n', 7, :w1, -9223372036854775807);
SELECT fence_finish('n', 7, 1, :w1, '-5/');
SELECT fence_once('n', 7, :w2, -6);
SELECT fence_finish('n', 7, 1, :w1, '9223372036854775807/');
SELECT fence_once('n', 7, :w2, 9223372036854775807);

-- A stored tick that is far ahead of a Unix time is reported. A counter may be anywhere.
SELECT fenced_put_text('n', 7, 1, :w1, 'fence.tick', '1700000000000');
SELECT fence_once('n', 7, :w2, 1700000060);
SELECT fence_once('n', 7, :w2, 999999999);
SELECT fence_once('n', 7, :w2, 1600000000000);

-- So is a mark that is needed and is no integer.
SELECT fenced_put_text('n', 7, 1, :w1, 'fence.tick', '9223372036854775808');
SELECT fence_once('n', 7, :w2, 1);
SELECT fence_once('n', 7, :w2, NULL, 1000);
SELECT fenced_put_text('n', 7, 1, :w1, 'fence.tick', '-007');
SELECT fenced_put_text('n', 7, 1, :w1, 'fence.started', '12 ');
SELECT fence_once('n', 7, :w2, -7);
SELECT fence_once('n', 7, :w2, -7, 1000);

-- A deleted key has no marks.
SELECT fenced_delete('n', 7, 1, :w1);
SELECT fence_once('n', 7, :w2, -7);

-- A malformed argument changes nothing.
SELECT fence_once('n', 'new', :w1);
SELECT fence_once('n', 'new', :w1, NULL, 0);
SELECT fence_once('n', 'new', :w1, 1, -1);
SELECT fence_once('n', 'new', 'nobody', 1);
SELECT fence_once('n', 'k', :w3, 11, NULL, 99);
SELECT fence_once('n', 'k', :w3, 11, NULL, 30000, :k256);
SELECT fence_once('n', 'k', :w3, 11, NULL, 30000, NULL, -1);
SELECT fence_once('n', 'k', :w3, 11, NULL, 30000, NULL, NULL);
SELECT fence_finish('n', 'k', 2, :w3, NULL);
SELECT fence_finish('n', 'k', 2, :w3, '');
SELECT fence_finish('n', 'k', 2, :w3, '12');
SELECT fence_finish('n', 'k', 2, :w3, '/');
SELECT fence_finish('n', 'k', 2, :w3, '12/x');
SELECT fence_finish('n', 'k', 2, :w3, '12/1/');
SELECT fence_finish('n', 'k', 2, :w3, '9223372036854775808/1');
SELECT fence_finish('n', 'k', 2, :w3, '12/', 'done');
SELECT fence_finish('n', 'k', 2, :w3, '12/', '1.2');
SELECT fence_finish('n', 'k', 2, :w3, '12/', '1.2.03');
SELECT fence_finish('n', 'k', 2, :w3, '12/', '1.2.1000000000000000000');
SELECT fence_finish('n', 'k', 2, 'nobody', '11/', '');
SELECT fence_finish('n', 'k', NULL, :w3, '12/');
BEGIN;
SELECT fence_step('n', 'k', 2, :w3, 'failed,failed');
ROLLBACK;
SELECT key, epoch FROM fence_leases ORDER BY 1;
SELECT key, value FROM fenced_values WHERE name = 'fence.tick';

-- A tick's first attempt lists the job. Epochs that jump are noted, unless an attempt has failed.
SELECT oplog_metadata_upsert('jumps', 'purged', 10, :w1);
SELECT fence_release('jumps', 'purged', 10, :w1);
SELECT fence_purge('jumps', 0);
SELECT fence_once('jumps', 'k', :w1, 1);
SELECT name, epoch, value FROM fenced_values WHERE namespace = 'jumps' ORDER BY 1;
SELECT oplog_metadata_upsert('jumps', 'purged', 20, :w1);
SELECT fence_release('jumps', 'purged', 20, :w1);
SELECT fence_purge('jumps', 0);
SELECT fence_resign('jumps', 'k', :w1);
SELECT fence_once('jumps', 'k', :w2, 1);
SELECT name, epoch, value FROM fenced_values WHERE namespace = 'jumps' ORDER BY 1;
