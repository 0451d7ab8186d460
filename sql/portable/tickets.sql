-- The queue of the callers of fence_acquire and fence_lock. Each holds a numbered lock, its ticket,
-- until its transaction ends. Reading pg_locks takes longer the more sessions wait, so a waiter
-- reads it when it arrives, and again only when the waiter before it has left or won.

-- All NULL if nobody waits.
CREATE TYPE fence_internal.queue_place AS (
  ticket integer,        -- the caller's own, or NULL until it has joined the queue
  highest integer,       -- the highest ticket, also of a session that has won
  earlier integer,       -- the ticket of the nearest earlier waiter, or NULL if the caller is first
  passes_line boolean);  -- whether no campaign is ahead of the caller, whatever the line says

-- A session that has the key keeps its ticket until it commits. It counts as gone, so that the next
-- one evicts it if it is paused. Its deadline lock tells it from one that has the key's lock only
-- for an attempt.
--
-- Only a session's highest ticket is its own. It holds an earlier one for an instant after it has
-- waited for that.
CREATE FUNCTION fence_internal.read_queue(me fence_internal.claimant,
  OUT place fence_internal.queue_place)
LANGUAGE plpgsql AS $$
DECLARE
  wanted bigint := fence_internal.key_lock(me.ns, me.key);
  turn bigint := fence_internal.turn_lock(me.ns, me.key);
  own_queue bigint := fence_internal.queue(me.ns, me.key);
BEGIN
  WITH sessions AS (
    SELECT l.pid, max(l.ticket) FILTER (WHERE l.is_ticket AND l.queue = own_queue) AS ticket,
      bool_or(l.id = wanted) AS has_key, bool_or(l.id = turn) AS has_turn,
      bool_or(fence_internal.is_deadline_lock(l.id)) AS has_deadline
    FROM fence_internal.lock AS l GROUP BY l.pid)
  -- The others wait for a session that has the key's lock, so that session passes them all.
  SELECT CASE WHEN NOT own.has_key THEN own.ticket END, (SELECT max(s.ticket) FROM sessions AS s),
    (SELECT max(s.ticket) FROM sessions AS s
      WHERE own.has_key IS NOT TRUE AND s.ticket < coalesce(own.ticket, 2147483647)
        AND NOT (s.has_key AND s.has_deadline)),
    own.has_key OR own.has_turn
  INTO place FROM (SELECT) AS one LEFT JOIN sessions AS own ON own.pid = pg_backend_pid();
END $$;

-- The place of a caller that has just arrived, and has this many campaigns ahead of it.
--
-- Those who wait may be waiting for this very transaction, which must then pass them. Its assertion
-- shows that until the commit deletes the row. A deferred trigger can still call after that, and
-- then only the key's lock shows it.
-- [no search_path]
CREATE FUNCTION fence_internal.find_place(me fence_internal.claimant, ahead bigint,
  OUT place fence_internal.queue_place)
LANGUAGE plpgsql AS $$
DECLARE
  a fence_internal.assertion;
BEGIN
  IF fence_internal.is_free(fence_internal.waiting_lock(me.ns, me.key))
    AND (ahead > 0 AND pg_current_xact_id_if_assigned() IS NOT NULL) IS NOT TRUE
  THEN
    RETURN;
  END IF;
  a := fence_internal.own_assertion(me);
  IF a.claimed OR a.released OR a.lease_ms > 0 THEN
    place.passes_line := true;
    RETURN;
  END IF;
  place := fence_internal.read_queue(me);
  IF a.key IS NOT NULL THEN
    place.earlier := NULL;
  END IF;
END $$;

-- Whether no other session has the ticket; see is_free.
CREATE FUNCTION fence_internal.is_free_ticket(me fence_internal.claimant, ticket integer)
RETURNS boolean LANGUAGE sql
RETURN CASE WHEN pg_try_advisory_lock(fence_internal.queue(me.ns, me.key), ticket)
  THEN pg_advisory_unlock(fence_internal.queue(me.ns, me.key), ticket) ELSE false END;

-- Takes the first free ticket above the highest that the caller has seen. A number that it has to
-- skip belongs to a session that arrived at the same time. In rare cases two sessions still get one
-- number, and the key's lock then orders them. The ticket is only tried, because a third session
-- may already be waiting for it.
CREATE FUNCTION fence_internal.join_queue(me fence_internal.claimant,
  INOUT place fence_internal.queue_place)
LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_advisory_xact_lock_shared(fence_internal.waiting_lock(me.ns, me.key));
  place.ticket := coalesce(place.highest, 0) + 1;
  WHILE NOT (fence_internal.is_free_ticket(me, place.ticket)
    AND pg_try_advisory_xact_lock_shared(fence_internal.queue(me.ns, me.key), place.ticket))
  LOOP
    place.earlier := place.ticket;
    place.ticket := place.ticket + 1;
  END LOOP;
  -- A transaction that has asserted the key stays first, because the others may wait for it.
  IF place.earlier IS NOT NULL AND (fence_internal.own_assertion(me)).key IS NOT NULL THEN
    place.earlier := NULL;
  END IF;
END $$;

-- Whether the session with that ticket has neither left nor won.
CREATE FUNCTION fence_internal.is_waiting(me fence_internal.claimant, ticket integer)
RETURNS boolean LANGUAGE sql
RETURN NOT fence_internal.is_free_ticket(me, ticket)
  AND fence_internal.is_free(fence_internal.won_lock(me.ns, me.key, ticket));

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

-- Returns true as soon as nobody has the ticket, and gives up after at most most_ms. A winner keeps
-- its ticket until its transaction ends, so nothing would wake the next waiter if that winner
-- paused. The wait therefore ends early enough to evict it, and also stays below the usual
-- deadlock_timeout.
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
