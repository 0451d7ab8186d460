-- How fence_acquire and fence_lock wait for a key. A caller that cannot lock it at once joins the
-- queue of tickets.sql, waits until it is first, and then waits for the key.

CREATE TYPE fence_internal.request AS (
  me fence_internal.claimant,
  is_lock boolean,       -- whether the caller is fence_lock or try_fence_lock
  is_try boolean,        -- whether it is try_fence_lock, or try_fence_acquire without a wait
  lease_ms bigint,       -- the lease to store, which is 0 for a lock
  wait_ms bigint,
  began timestamptz,     -- when wait_ms began to count, as the wrapper says
  arrival timestamptz);  -- the campaigns that joined the line before then are ahead

-- What a caller must wait for, apart from the queue and the key's lock.
CREATE TYPE fence_internal.standing AS (
  left_ms bigint,    -- the rest of the owner's lease, or of the wait after a failover
  missed_ms bigint,  -- the rest of that wait alone
  ahead bigint);     -- the number of campaigns, or NULL if the line has no row

-- How a wait has ended.
CREATE TYPE fence_internal.turn AS (
  locked boolean,                  -- whether the caller has the key's lock, and no lease runs
  r fence_internal.record,         -- the record, read under that lock
  ticket integer,                  -- NULL unless the caller has waited, and 0 for a try
  ahead bigint,                    -- as in standing
  rest fence_internal.eviction[],  -- if not locked, the claims that the installer cannot evict
  skipped boolean);                -- whether try_fence_lock has given up

-- r is the key's record, and ahead the number of campaigns that the caller found last. Once none is
-- left, the line is not read again.
-- [no search_path]
CREATE FUNCTION fence_internal.read_standing(asked fence_internal.request, r fence_internal.record,
  ahead bigint)
RETURNS fence_internal.standing LANGUAGE plpgsql AS $$
DECLARE
  missed_ms bigint := 0;
  left_ms bigint;
BEGIN
  IF r.site IS DISTINCT FROM fence_internal.site() THEN
    PERFORM fence_internal.check_home((asked.me).ns);
    missed_ms := fence_internal.missed_ms(r);
    -- A key that is used without leases has none to miss.
    IF missed_ms > 0 AND asked.lease_ms = 0 THEN
      PERFORM FROM fence_internal.lease AS l
      WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch) AND l.length_ms > 0;
      missed_ms := CASE WHEN FOUND THEN missed_ms ELSE 0 END;
    END IF;
  END IF;
  left_ms := greatest(fence_internal.lease_left_ms(r), missed_ms);
  IF ahead > 0 THEN
    ahead := fence_internal.places_ahead(asked.me, asked.arrival, NULL);
    IF ahead > 0 AND left_ms = 0 THEN
      ahead := fence_internal.places_ahead(asked.me, asked.arrival, fence_internal.free_ms(r));
    END IF;
  END IF;
  RETURN ROW(left_ms, missed_ms, ahead);
END $$;

CREATE FUNCTION fence_internal.has_turn(s fence_internal.standing) RETURNS boolean LANGUAGE sql
RETURN s.left_ms = 0 AND coalesce(s.ahead, 0) = 0;

-- For a caller in the queue. Once no campaign is ahead of it, later campaigns must wait for it.
CREATE FUNCTION fence_internal.show_turn(me fence_internal.claimant, ahead bigint)
RETURNS void LANGUAGE sql
RETURN CASE WHEN coalesce(ahead, 0) = 0
  THEN pg_advisory_xact_lock_shared(fence_internal.turn_lock(me.ns, me.key)) END;

-- How much longer an acquire waits. While left_ms is 0, another claim is waited for until a paused
-- one would have been evicted.
CREATE FUNCTION fence_internal.patience_ms(began timestamptz, wait_ms bigint, left_ms bigint)
RETURNS bigint LANGUAGE sql
RETURN greatest(wait_ms,
    CASE left_ms WHEN 0 THEN fence_internal.setting_ms('evict_after') + 300 END)
  - fence_internal.ms_since(began);

-- Raises ZF016 for the key whose record is r.
CREATE FUNCTION fence_internal.refuse_turn(me fence_internal.claimant, r fence_internal.record,
  s fence_internal.standing)
RETURNS void LANGUAGE sql
RETURN fence_internal.refuse_owner(
  CASE s.left_ms
    WHEN 0 THEN @being_claimed WHEN s.missed_ms THEN @lease_missed ELSE @lease_running END,
  ROW(me.ns, me.key, NULL, NULL), r,
  jsonb_build_object('n', s.left_ms, 'remaining_ms', s.left_ms,
    'label', CASE WHEN s.left_ms > 0 THEN fence_internal.owners_label(r) END));

-- Returns for how many more milliseconds the caller may wait, or raises ZF016. After wait_ms, a
-- caller whose turn has come still waits for a claim that could be evicted.
CREATE FUNCTION fence_internal.check_patience(asked fence_internal.request, r fence_internal.record,
  s fence_internal.standing, has_turn boolean)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  patience_ms bigint := asked.wait_ms - fence_internal.ms_since(asked.began);
BEGIN
  IF patience_ms > 0 THEN
    RETURN patience_ms;
  ELSIF has_turn THEN
    patience_ms := fence_internal.patience_ms(asked.began, 0, 0);
    IF patience_ms > 0 AND NOT fence_internal.is_honoured(asked.me) THEN
      RETURN patience_ms;
    END IF;
  END IF;
  PERFORM fence_internal.refuse_turn(asked.me, r, s);
  RETURN 0;
END $$;

-- For a waiter that nothing can wake. It polls less often the longer it has done so.
CREATE FUNCTION fence_internal.pause(polls_since timestamptz, most_ms bigint)
RETURNS void LANGUAGE sql
RETURN pg_sleep(least(most_ms, 2 + fence_internal.ms_since(polls_since) / 10, 50) / 1000.0);

-- How many notices a waiter owes its client by now: at first one a second, and later one for each
-- tenth of the time waited. The 95 of a day fit into the socket of a client that has stopped
-- reading. A full socket would block the waiter, and with it the key's queue.
CREATE FUNCTION fence_internal.notices_due(began timestamptz) RETURNS integer LANGUAGE sql
RETURN floor(ln(1 + greatest(fence_internal.ms_since(began), 0) / 1e4::float8) / ln(1.1::float8));

-- What a waiter does whenever a notice is due. done is the last result, or at first notices_due.
--
-- Only a failed send tells a function that its client has gone, and such a caller of fence_acquire
-- would keep the key idle for a whole lease. The notices have the level INFO, which is sent
-- whatever client_min_messages says. fence_lock stores no lease, so it sends nothing. Its caller
-- often has other locks, so it looks for a deadlock instead.
CREATE FUNCTION fence_internal.check_wait(asked fence_internal.request, is_first boolean,
  done integer)
RETURNS integer LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := asked.me;
BEGIN
  IF fence_internal.notices_due(asked.began) <= done THEN
    RETURN done;
  ELSIF is_first THEN
    PERFORM fence_internal.announce_deadlock(me);
  END IF;
  IF NOT asked.is_lock THEN
    RAISE INFO 'fence_acquire is waiting for the key';
  ELSIF is_first OR NOT fence_internal.is_free(fence_internal.deadlock_lock(me.ns, me.key)) THEN
    PERFORM fence_internal.check_deadlock(me);
  END IF;
  RETURN fence_internal.notices_due(asked.began);
END $$;

-- Waits until no earlier waiter is left, and returns the number of campaigns that are still ahead.
--
-- It blocks on the earlier ticket if it can. A caller of fence_acquire polls if that could complete
-- a deadlock, so that this wait causes no 40P01. Any caller polls while a campaign is ahead,
-- to see it leave, and after wait_ms, so that it is refused as soon as the key has an owner.
CREATE FUNCTION fence_internal.wait_until_first(asked fence_internal.request, earlier integer,
  ahead bigint)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := asked.me;
  may_block boolean := asked.is_lock OR NOT fence_internal.may_block_owner();
  polls_since timestamptz := clock_timestamp();
  checks integer := fence_internal.notices_due(asked.began);
  has_left boolean := false;
  rest_ms bigint;
  r fence_internal.record;
  s fence_internal.standing;
BEGIN
  LOOP
    -- Others that have waited for the same ticket hold it in turn, and would pass for its waiter.
    IF has_left OR NOT fence_internal.is_waiting(me, earlier) THEN
      earlier := (fence_internal.read_queue(me)).earlier;
      EXIT WHEN earlier IS NULL;
      has_left := false;
    END IF;
    rest_ms := asked.wait_ms - fence_internal.ms_since(asked.began);
    IF ahead > 0 OR rest_ms <= 0 THEN
      r := fence_internal.read_record(me);
      s := fence_internal.read_standing(asked, r, ahead);
      ahead := s.ahead;
      PERFORM fence_internal.show_turn(me, ahead), fence_internal.pause(polls_since,
        fence_internal.check_patience(asked, r, s, fence_internal.has_turn(s)));
    ELSIF may_block THEN
      has_left := fence_internal.await_ticket(me, earlier, rest_ms);
      PERFORM fence_internal.check_statement_timeout(asked.began);
    ELSE
      PERFORM fence_internal.pause(polls_since, rest_ms);
    END IF;
    checks := fence_internal.check_wait(asked, false, checks);
  END LOOP;
  RETURN ahead;
END $$;

-- lock_if_free for the first waiter, for at most most_ms. A later waiter that blocks the holder
-- also blocks on the tickets before it, so the server can find a cycle that only passes through
-- this session. Ending this one would not end that deadlock.
CREATE FUNCTION fence_internal.attempt_as_first(me fence_internal.claimant, free_since timestamptz,
  most_ms bigint, OUT locked boolean, OUT r fence_internal.record)
LANGUAGE plpgsql AS $$
DECLARE
  attempt record;
BEGIN
  attempt := fence_internal.lock_if_free(me, free_since,
    fence_internal.ms_since(free_since) + greatest(most_ms, 20));
  locked := attempt.locked;
  r := attempt.r;
EXCEPTION WHEN deadlock_detected THEN
  IF fence_internal.waits_for_itself(pg_backend_pid(), NULL) THEN
    RAISE;
  END IF;
  locked := false;
END $$;

-- Waits for the lease to end, for the earlier campaigns, and for the key's lock. due_ms is as for
-- lock_in_turn.
CREATE FUNCTION fence_internal.wait_as_first(asked fence_internal.request, ticket integer,
  ahead bigint, due_ms bigint)
RETURNS fence_internal.turn LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := asked.me;
  polls_since timestamptz := clock_timestamp();
  checks integer := fence_internal.notices_due(asked.began);
  -- An attempt lasts as long as those before it, so the time in the queue must not count.
  free_since timestamptz := CASE WHEN due_ms IS NOT NULL THEN asked.began END;
  most_ms bigint := least(due_ms, fence_internal.patience_ms(asked.began, asked.wait_ms, 0));
  r fence_internal.record;
  s fence_internal.standing := ROW(NULL::bigint, NULL::bigint, ahead);
  attempt record;
  rest fence_internal.eviction[];
BEGIN
  WHILE rest IS NULL LOOP
    r := fence_internal.read_record(me);
    s := fence_internal.read_standing(asked, r, s.ahead);
    PERFORM fence_internal.show_turn(me, s.ahead);
    IF fence_internal.has_turn(s) OR s.left_ms = 0 AND fence_internal.later_has_turn(me, ticket)
    THEN
      free_since := coalesce(free_since, clock_timestamp());
      attempt := fence_internal.attempt_as_first(me, free_since, most_ms);
      IF attempt.locked THEN
        RETURN ROW(true, attempt.r, ticket, s.ahead, rest, false);
      END IF;
      CONTINUE WHEN fence_internal.lease_left_ms(fence_internal.read_record(me)) > 0;
      rest := fence_internal.begin_on_claimants(me, true);
      -- Nothing wakes an attempt when the lease of an uncommitted claim ends, or at a deadlock.
      most_ms := least(fence_internal.check_patience(asked, r, s, true), CASE
        WHEN asked.is_lock AND fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key))
          OR fence_internal.is_honoured(me)
        THEN 1000 END);
      PERFORM fence_internal.pause(polls_since, least(2, most_ms));
    ELSE
      free_since := NULL;
      PERFORM fence_internal.pause(polls_since,
        least(nullif(s.left_ms, 0), fence_internal.check_patience(asked, r, s, false)));
    END IF;
    checks := fence_internal.check_wait(asked, true, checks);
  END LOOP;
  RETURN ROW(false, r, ticket, s.ahead, rest, false);
END $$;

-- For a waiter that has locked the key.
CREATE FUNCTION fence_internal.end_wait(asked fence_internal.request, ticket integer)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.keep_lock(fence_internal.won_lock((asked.me).ns, (asked.me).key, ticket));
  IF NOT asked.is_lock THEN
    RAISE INFO 'fence_acquire has finished waiting for the key';
    -- The notice before this one may be minutes old. If the client has gone since, its host needs a
    -- moment to reset the connection, so that the next notice fails.
    IF fence_internal.ms_since(asked.began) > 10000 THEN
      PERFORM pg_sleep(0.01);
    END IF;
  END IF;
END $$;

-- Waits for the caller's turn, and locks the key, whose record was r. Behind a claim that the
-- installer cannot evict, it returns that instead. The wrapper then calls again, with the due_ms of
-- its own attempt, and the caller's locks show the place that it has kept.
-- [no search_path]
CREATE FUNCTION fence_internal.lock_in_turn(asked fence_internal.request, r fence_internal.record,
  due_ms bigint)
RETURNS fence_internal.turn LANGUAGE plpgsql AS $$
DECLARE
  s fence_internal.standing := fence_internal.read_standing(asked, r, 1);
  place fence_internal.queue_place;
  attempt record;
  turn fence_internal.turn;
BEGIN
  IF due_ms IS NOT NULL THEN
    place := fence_internal.read_queue(asked.me);
  ELSIF s.left_ms = 0 OR asked.wait_ms > 0 THEN
    place := fence_internal.find_place(asked.me, s.ahead);
  END IF;
  IF place.passes_line AND s.ahead > 0 THEN
    s.ahead := 0;
  END IF;
  -- Most waits are so brief that the queue would cost more than they do.
  IF fence_internal.has_turn(s) AND place.earlier IS NULL AND place.ticket IS NULL THEN
    attempt := fence_internal.lock_if_free(asked.me, clock_timestamp(), 20);
    IF attempt.locked THEN
      RETURN ROW(true, attempt.r, place.ticket, s.ahead, turn.rest, false);
    END IF;
    r := fence_internal.read_record(asked.me);
    s := fence_internal.read_standing(asked, r, s.ahead);
  END IF;
  IF place.ticket IS NULL THEN
    PERFORM fence_internal.check_patience(asked, r, s, fence_internal.has_turn(s));
    -- A try may give up although the key is free, so other tries must not take it for a waiter.
    IF asked.is_try THEN
      place.ticket := 0;
    ELSE
      place := fence_internal.join_queue(asked.me, place);
    END IF;
  END IF;
  IF place.earlier IS NOT NULL THEN
    PERFORM fence_internal.show_turn(asked.me, s.ahead);
    s.ahead := fence_internal.wait_until_first(asked, place.earlier, s.ahead);
  END IF;
  turn := fence_internal.wait_as_first(asked, place.ticket, s.ahead, due_ms);
  IF turn.locked THEN
    PERFORM fence_internal.end_wait(asked, place.ticket);
  END IF;
  RETURN turn;
END $$;
