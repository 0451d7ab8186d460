-- Only functions of earlier releases call these. An upgrade cannot drop them, because a call that is in
-- progress would fail with XX000.

CREATE FUNCTION fence_internal.evict(pids integer[], OUT evicted integer[], OUT due_ms bigint) LANGUAGE plpgsql AS $$
BEGIN
  SELECT e.evicted, e.due_ms INTO evicted, due_ms FROM fence_internal.evict(NULL, pids) AS e;
END $$;

CREATE FUNCTION fence_internal.evict_holders(me fence_internal.claimant) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.evict_holders(me, 0);
END $$;
