-- Campaigns: waiting for a key by polling, with a place in its line.

CREATE FUNCTION fence.fence_campaign(namespace text, key text, writer text, lease_ms bigint DEFAULT 30000, label text DEFAULT NULL)
RETURNS jsonb LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_campaign';
COMMENT ON FUNCTION fence.fence_campaign(text, text, text, bigint, text) IS
'Takes a key for lease_ms (100 to 86400000) if it is free and the writer is first in line, and returns {"owned": true, "epoch", "last", "remaining_ms"}. Otherwise it keeps a place in line, without waiting, and returns {"owned": false, "position", "remaining_ms", "label"}. A repeat by the owner renews its lease. Raises ZF010 for a label of more than 255 bytes, and ZF012 where fence_acquire does.';

CREATE FUNCTION fence.fence_resign(namespace text, key text, writer text)
RETURNS boolean LANGUAGE c AS 'MODULE_PATHNAME', 'fence_pg_resign';
COMMENT ON FUNCTION fence.fence_resign(text, text, text) IS
'Releases the key if the writer owns it, as fence_release does, or leaves its line. Returns false if it did neither.';

CREATE FOREIGN TABLE fence_internal.lease_owners(
  namespace text COLLATE "C", key text COLLATE "C", "position" bigint, label text, since timestamptz, epoch bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.lease_owners IS 'Owners in fence_candidates that the caller may read';
CREATE FOREIGN TABLE fence_internal.lease_waiters(
  namespace text COLLATE "C", key text COLLATE "C", "position" bigint, label text, since timestamptz, epoch bigint
) SERVER fence_records;
COMMENT ON FOREIGN TABLE fence_internal.lease_waiters IS 'Waiters in fence_candidates that the caller may read, without their positions';
-- The condition is always true. It shows the planner that position = 0 needs no waiter.
CREATE VIEW fence.fence_candidates AS
SELECT namespace, key, "position", label, since, epoch FROM (
  SELECT *, false AS waits FROM fence_internal.lease_owners
  UNION ALL
  SELECT *, true FROM (
    SELECT namespace, key, row_number() OVER (PARTITION BY namespace, key ORDER BY since), label, since, epoch
    FROM fence_internal.lease_waiters) AS waiter) AS candidate
WHERE NOT waits OR "position" > 0;
COMMENT ON VIEW fence.fence_candidates IS
'The owner of each running lease at position 0, and the campaigns that wait for a key from position 1, each with its label and since when it has owned or waited.';
