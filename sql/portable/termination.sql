-- Which sessions are paused, and terminating them. eviction.sql decides which are in the way.

-- Not a view, because Azure does not upgrade a server on which an object depends on
-- pg_stat_activity.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.sessions()
RETURNS TABLE(pid integer, role name, application_name text, since timestamptz,
  idle_since timestamptz)
STABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  SELECT a.pid, a.usename, a.application_name, a.xact_start,
    CASE a.wait_event_type WHEN 'Client' THEN a.state_change END
  FROM pg_stat_activity AS a;
EXCEPTION WHEN insufficient_privilege THEN
  RETURN;
END $$;

-- For a session that waits for its client in the middle of a statement, to send it a result or for
-- the data of a COPY. Nothing tells when that wait began, so this watches it for after_ms, and
-- returns false as soon as it makes progress. A superseded owner is not watched, because its
-- transaction could not commit anyway. With an epoch in me, a holder may be the current owner.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.is_stalled(me fence_internal.claimant, process integer,
  statement_began timestamptz, after_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := clock_timestamp();
  superseded boolean := me.epoch IS NULL AND (
    SELECT bool_or(l.held = fence_internal.holder_lock(me.ns, me.key, 0))
      AND NOT bool_or(l.id = fence_internal.key_lock(me.ns, me.key))
    FROM fence_internal.hold AS l WHERE l.pid = process);
  first_bytes bigint;
  bytes bigint;
BEGIN
  LOOP
    PERFORM pg_stat_clear_snapshot();
    -- A COPY that has left its view may be receiving rows.
    SELECT coalesce(c.bytes_processed, 0) INTO bytes
    FROM pg_stat_activity AS a LEFT JOIN pg_stat_progress_copy AS c USING (pid)
    WHERE (a.pid, a.state_change) = (process, statement_began) AND a.xact_start <= began
      AND (a.wait_event = 'ClientWrite'
        OR a.wait_event = 'ClientRead' AND (superseded OR c.pid IS NOT NULL));
    first_bytes := coalesce(first_bytes, bytes);
    IF NOT FOUND OR bytes <> first_bytes THEN
      RETURN false;
    END IF;
    EXIT WHEN superseded OR (fence_internal.ms_since(began) < after_ms) IS NOT TRUE;
    -- A session whose client reads all the time runs only for moments in between.
    PERFORM pg_sleep(0.001);
  END LOOP;
  RETURN true;
END $$;

-- Whether the session has neither begun nor ended a statement since state_change. The server reads
-- a wait event later than the state, so a long statement that ends in between looks like a long
-- wait for the client.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.is_unchanged(process integer, state_change timestamptz)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_stat_clear_snapshot();
  RETURN EXISTS (SELECT FROM pg_stat_activity AS a
    WHERE (a.pid, a.state_change) = (process, is_unchanged.state_change));
END $$;

-- Terminates those sessions that had waited for their client for after_ms at listed_at, which must
-- be a time before the pids were read. They have begun no statement since, so each still has the
-- lock for which it was listed, in the same transaction. With an after_ms of NULL, it only tells
-- which it can reach.
--
-- spared are those that it could evict later, and due_ms is the time until the next of them is due,
-- or NULL. unreached are those that a warning must name: neither the current role nor the login
-- role may see and signal them, or they wait for their client but have not been found stalled.
--
-- The log gets a WARNING, which the client does not. With LOG it would also get the statement, and
-- so the writer.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.terminate_idle(me fence_internal.claimant, pids integer[],
  listed_at timestamptz, after_ms bigint,
  OUT evicted integer[], OUT spared integer[], OUT due_ms bigint, OUT unreached integer[])
SET client_min_messages = error LANGUAGE plpgsql AS $$
DECLARE
  one record;
BEGIN
  unreached := pids;
  FOR attempt IN 1..2 LOOP
    EXIT WHEN unreached = '{}' OR attempt = 2 AND current_setting('role') = 'none';
    BEGIN
      -- After SET ROLE, a session still belongs to the role that logged in. The server refuses this
      -- in a SECURITY DEFINER function.
      PERFORM CASE attempt WHEN 2 THEN set_config('role', 'none', true) END,
        pg_stat_clear_snapshot();
      FOR one IN
        SELECT a.pid, a.xact_start, a.state_change,
          CASE
            -- The server wakes an idle session now and then, such as to update its caches.
            WHEN a.state LIKE 'idle%' OR a.wait_event IN ('ClientRead', 'ClientWrite')
              THEN fence_internal.ms_between(greatest(a.state_change, a.xact_start), listed_at)
          END AS idle_ms,
          a.state NOT LIKE 'idle%' AND (a.wait_event = 'ClientWrite'
            OR a.pid IN (SELECT c.pid FROM pg_stat_progress_copy AS c)
            -- A COPY leaves that view when a trigger rolls back a subtransaction.
            OR a.query ~* E'(^|;|\n|[*]/)\\s*copy\\s') AS in_statement
        FROM pg_stat_activity AS a JOIN pg_roles AS r ON r.oid = a.usesysid
        WHERE a.pid = ANY (unreached) AND a.state_change IS NOT NULL
          AND (pg_has_role(r.oid, 'USAGE') OR pg_has_role('pg_signal_backend', 'USAGE'))
          AND r.rolsuper
            <= (SELECT own.rolsuper FROM pg_roles AS own WHERE own.rolname = current_user)
          AND has_function_privilege('pg_terminate_backend(integer, bigint)', 'EXECUTE')
        ORDER BY in_statement  -- is_stalled would keep the others waiting
      LOOP
        IF one.xact_start IS NULL THEN
          NULL;  -- its transaction has ended
        ELSIF (one.idle_ms >= after_ms) IS NOT TRUE THEN
          spared := spared || one.pid;
          due_ms := least(due_ms, after_ms - one.idle_ms);
        ELSIF NOT fence_internal.is_unchanged(one.pid, one.state_change) THEN
          spared := spared || one.pid;
        ELSIF one.in_statement
          AND NOT fence_internal.is_stalled(me, one.pid, one.state_change, after_ms)
        THEN
          CONTINUE;
        ELSIF pg_terminate_backend(one.pid) THEN
          evicted := evicted || one.pid;
          RAISE WARNING 'fence terminated process %, which was idle in a transaction for % ms,'
              ' so that process % can use key %',
            one.pid, one.idle_ms, pg_backend_pid(),
            fence_internal.escaped(to_json(me.ns || '/' || me.key)::text);
        END IF;
        unreached := array_remove(unreached, one.pid);
      END LOOP;
      RAISE no_data_found;  -- the rollback restores the role
    EXCEPTION WHEN no_data_found OR insufficient_privilege THEN  -- fence_doctor reports the second
    END;
  END LOOP;
END $$;
