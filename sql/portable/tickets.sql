-- The queue of the callers of fence_acquire and fence_lock. Each holds a numbered lock, its ticket,
-- until its transaction ends.

-- Two callers that arrive at once may share a number. The lock is only tried, because a third may
-- already be waiting for it.
CREATE FUNCTION fence_internal.take_ticket(me fence_internal.claimant, OUT ticket integer)
LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_advisory_xact_lock_shared(fence_internal.waiting_lock(me.ns, me.key));
  ticket := (SELECT coalesce(max(l.ticket), 0) FROM fence_internal.lock AS l
    WHERE l.is_ticket AND l.queue = fence_internal.queue(me.ns, me.key));
  LOOP
    ticket := ticket + 1;
    EXIT WHEN pg_try_advisory_xact_lock_shared(fence_internal.queue(me.ns, me.key), ticket);
  END LOOP;
END $$;

-- The ticket of the nearest earlier waiter, or NULL. One that has the key keeps its ticket until it
-- commits, and counts as gone, so that the next one evicts it if it is paused. Its deadline lock
-- tells it from one that has the key's lock only for an attempt.
CREATE FUNCTION fence_internal.earlier_ticket(me fence_internal.claimant, own_ticket integer)
RETURNS integer LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT max(waiter.ticket) FROM (
      SELECT max(l.ticket)
        FILTER (WHERE l.is_ticket AND l.queue = fence_internal.queue(me.ns, me.key)
          AND l.ticket < coalesce(own_ticket, 2147483647))
      FROM fence_internal.lock AS l GROUP BY l.pid
      HAVING NOT (bool_or(l.id = fence_internal.key_lock(me.ns, me.key))
        AND bool_or(l.id >> 40 = fence_internal.deadline_lock(0) >> 40))) AS waiter(ticket));
END $$;

CREATE FUNCTION fence_internal.is_first(me fence_internal.claimant, own_ticket integer)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN (fence_internal.own_assertion(me)).key IS NOT NULL
    OR fence_internal.earlier_ticket(me, own_ticket) IS NULL;
END $$;

-- Whether a later caller of fence_acquire has no campaign ahead of it. The campaigns then wait for
-- that one, and it waits for this one.
CREATE FUNCTION fence_internal.later_has_turn(me fence_internal.claimant, own_ticket integer)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN NOT fence_internal.is_free(fence_internal.turn_lock(me.ns, me.key))
    AND EXISTS (
      SELECT FROM fence_internal.lock AS l GROUP BY l.pid
      HAVING bool_or(l.is_ticket AND l.queue = fence_internal.queue(me.ns, me.key)
          AND l.ticket > own_ticket)
        AND bool_or(l.id = fence_internal.turn_lock(me.ns, me.key)));
END $$;

-- Whether this session has written, or has locked a row, a table or an advisory lock of the
-- application. The key's owner may need that, and a wait for a ticket would complete a deadlock.
CREATE FUNCTION fence_internal.may_block_owner() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN pg_current_xact_id_if_assigned() IS NOT NULL
    OR EXISTS (
      SELECT FROM pg_locks AS l
      WHERE l.pid = pg_backend_pid() AND CASE l.locktype
        WHEN 'advisory' THEN l.mode = 'ExclusiveLock'
        WHEN 'relation' THEN l.mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')
        END);
END $$;

-- Returns true as soon as nobody has the ticket. It gives up after at most most_ms, and early
-- enough to evict a winner that has paused, and to stay below the usual deadlock_timeout.
CREATE FUNCTION fence_internal.await_ticket(me fence_internal.claimant, ticket integer,
  most_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM set_config('lock_timeout',
    greatest(1, least(most_ms, fence_internal.setting_ms('evict_after'), 500))::text, true);
  PERFORM pg_advisory_xact_lock(fence_internal.queue(me.ns, me.key), ticket);
  RAISE no_data_found;  -- only a rollback releases the lock
EXCEPTION
  WHEN no_data_found THEN
    RETURN true;
  WHEN lock_not_available OR deadlock_detected THEN
    RETURN false;
END $$;

-- Whether this waiter waits for itself, and has the highest pid among the waiters on the way, so
-- that only one of them gives up. A waiter polls, so the server does not know that it waits for the
-- key's holder. Its ticket must match its waiting lock, or an application's locks could pass for
-- them.
CREATE FUNCTION fence_internal.is_deadlocked() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (
    WITH RECURSIVE held AS MATERIALIZED (TABLE fence_internal.lock),
    walk(pid, is_start) AS (
      SELECT pg_backend_pid(), true
      UNION
      SELECT unnest(CASE
          WHEN key.holders IS NULL THEN pg_blocking_pids(w.pid)
          WHEN w.pid <= pg_backend_pid() THEN key.holders END), false
      FROM walk AS w, LATERAL (
        SELECT array_agg(h.pid) FROM held AS h
        WHERE h.pid <> w.pid AND NOT h.is_ticket AND h.id = ANY (ARRAY(
          SELECT l.id # 1 FROM held AS l
          WHERE l.pid = w.pid AND NOT l.is_ticket AND (l.id # 1) & 2147483647 = ANY (ARRAY(
            SELECT t.queue FROM held AS t WHERE t.pid = w.pid AND t.is_ticket))))) AS key(holders))
    SELECT FROM walk AS w WHERE w.pid = pg_backend_pid() AND NOT w.is_start);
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
