-- Deadlocks of the callers that wait for a key. They wait in short attempts or poll, so the server
-- seldom checks them, and does not know that each of them waits for the key's holder.

-- Whether the session waits for itself, directly or behind others. The walk stops at a waiter for a
-- key whose pid is above highest_pid. A waiter's ticket must match its waiting lock, or an
-- application's locks could pass for them.
CREATE FUNCTION fence_internal.waits_for_itself(process integer, highest_pid integer)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (
    WITH RECURSIVE held AS MATERIALIZED (TABLE fence_internal.lock),
    walk(pid, is_start) AS (
      SELECT process, true
      UNION
      SELECT unnest(CASE
          WHEN key.holders IS NULL THEN pg_blocking_pids(w.pid)
          WHEN w.pid <= coalesce(highest_pid, w.pid) THEN key.holders END), false
      FROM walk AS w, LATERAL (
        SELECT array_agg(h.pid) FROM held AS h
        WHERE h.pid <> w.pid AND NOT h.is_ticket AND h.id = ANY (ARRAY(
          SELECT l.id # 1 FROM held AS l
          WHERE l.pid = w.pid AND NOT l.is_ticket AND (l.id # 1) & 2147483647 = ANY (ARRAY(
            SELECT t.queue FROM held AS t WHERE t.pid = w.pid AND t.is_ticket))))) AS key(holders))
    SELECT FROM walk AS w WHERE w.pid = process AND NOT w.is_start);
END $$;

-- Whether this waiter is in a deadlock, and has the highest pid among the waiters in it, so that
-- only one of them gives up.
CREATE FUNCTION fence_internal.is_deadlocked() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.waits_for_itself(pg_backend_pid(), pg_backend_pid());
END $$;

-- It must see the cycle twice, because a holder can commit during the walk and return as a waiter.
CREATE FUNCTION fence_internal.check_deadlock(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.is_deadlocked() AND fence_internal.is_deadlocked() THEN
    RAISE deadlock_detected
        USING MESSAGE = format('deadlock detected while waiting for key "%s/%s"%s',
            fence_internal.plain(me.ns, @shown_name_bytes),
            fence_internal.plain(me.key, @shown_name_bytes),
            fence_internal.held_by(fence_internal.lockers(me))),
      HINT = 'retry the transaction; to avoid this, lock keys in sorted order and before any row';
  END IF;
END $$;

-- For the first waiter. A deadlock of any waiter includes the key's holder, so the others need not
-- read pg_locks until the first has found that holder in one.
CREATE FUNCTION fence_internal.announce_deadlock(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key)) THEN
    PERFORM pg_advisory_xact_lock_shared(fence_internal.deadlock_lock(me.ns, me.key))
    FROM unnest(fence_internal.lockers(me)) AS holder(pid)
    WHERE fence_internal.waits_for_itself(holder.pid, NULL);
  END IF;
END $$;
