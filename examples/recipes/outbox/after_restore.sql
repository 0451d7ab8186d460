-- Transaction IDs from another cluster mean nothing here, so this puts the waiting events before
-- all future ones. Run it before any producer or relay starts: it would take an event that was
-- written here for one that is handled, and delete it.
BEGIN;
SELECT fence.fence_override('checkpoint');
DELETE FROM outbox USING checkpoint
WHERE outbox.shard = checkpoint.shard AND (outbox.tx, outbox.id) <= (checkpoint.tx, checkpoint.id);
UPDATE outbox SET tx = '0';
UPDATE checkpoint SET tx = '0', id = 0;
COMMIT;
