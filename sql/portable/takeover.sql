-- Taking a key without being told an epoch, and fence_acquire and fence_lock, which wait to do so.

-- [no search_path]
CREATE FUNCTION fence_internal.owners_label(r fence_internal.record)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT h.label FROM fence_internal.handover AS h
    WHERE (h.namespace, h.key, h.epoch) = (r.namespace, r.key, r.epoch) AND r.deleted_at IS NULL);
END $$;

-- This transaction's assertion of the key, or all NULL. After a claim, renewal or release it passes
-- the line, which may be waiting for it.
-- [no search_path]
CREATE FUNCTION fence_internal.own_assertion(me fence_internal.claimant,
  OUT a fence_internal.assertion)
LANGUAGE plpgsql AS $$
BEGIN
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    SELECT * INTO a FROM fence_internal.assertion AS one
    WHERE (one.xact, one.namespace, one.key) = (pg_current_xact_id(), me.ns, me.key);
  END IF;
END $$;

-- One attempt to lock a key that has no running lease. Returns its record, and otherwise holds no
-- lock. began and most_ms are as for lock_key.
-- [no search_path]
CREATE FUNCTION fence_internal.lock_if_free(me fence_internal.claimant, began timestamptz,
  most_ms bigint, OUT locked boolean, OUT r fence_internal.record)
LANGUAGE plpgsql AS $$
BEGIN
  IF pg_try_advisory_xact_lock(fence_internal.key_lock(me.ns, me.key))
    OR fence_internal.lock_key(me, 'take', began, most_ms)
  THEN
    IF pg_current_xact_id_if_assigned() IS NOT NULL THEN  -- a takeover that must fail evicts nobody
      PERFORM fence_internal.check_earlier_assertion(me);
    END IF;
    IF fence_internal.is_free(fence_internal.renewing_lock()) OR fence_internal.lock_lease(me) THEN
      r := fence_internal.read_record(me);
      locked := fence_internal.lease_left_ms(r) = 0;
    END IF;
  END IF;
  IF locked IS NOT TRUE THEN
    RAISE lock_not_available;  -- only a rollback releases the lock
  END IF;
EXCEPTION WHEN lock_not_available THEN
  locked := false;
END $$;

-- Under the key's lock. It writes the lease even if that is 0, because fence_renew_many may have
-- read the record already, and would notice the takeover only in the lease's row.
-- [no search_path]
CREATE FUNCTION fence_internal.take_over(me fence_internal.claimant, r fence_internal.record,
  writer text, lease_ms bigint, label text, evicted bigint, OUT minted bigint, OUT last bigint)
LANGUAGE plpgsql AS $$
DECLARE
  recorded boolean;
BEGIN
  me.epoch := greatest(r.epoch,
    (SELECT n.floor FROM fence_internal.namespace AS n WHERE n.namespace = me.ns),
    pg_sequence_last_value('fence_internal.term_began'), 0);
  IF me.epoch = 9223372036854775807 THEN
    PERFORM fence_internal.refuse_owner(@epochs_used_up, ROW(me.ns, me.key, NULL, NULL), r);
  END IF;
  me.epoch := me.epoch + 1;
  recorded := r.key IS NULL OR fence_internal.record_takeover(me, r, label, evicted);
  last := fence_internal.take_key(me, r, writer);
  WITH leased AS (
    INSERT INTO fence_internal.lease VALUES (me.ns, me.key, me.epoch, clock_timestamp(), lease_ms)
    ON CONFLICT (namespace, key)
    DO UPDATE SET epoch = excluded.epoch, renewed_at = excluded.renewed_at,
      length_ms = excluded.length_ms)
  INSERT INTO fence_internal.handover
  VALUES (me.ns, me.key, me.epoch, clock_timestamp(), false, nullif(label, ''))
  ON CONFLICT (namespace, key)
  DO UPDATE SET epoch = excluded.epoch, at = excluded.at, released = false, label = excluded.label;
  minted := CASE
    WHEN fence_internal.keep_lock(fence_internal.deadline_lock(lease_ms)) THEN me.epoch END;
END $$;

CREATE FUNCTION fence_internal.is_ownerless(r fence_internal.record) RETURNS boolean LANGUAGE sql
RETURN r.key IS NOT NULL AND r.writer IS NULL;

-- The short path of an acquire or campaign. If the key was released at this site, and nobody uses
-- it or waits for it, there is nothing to wait for and nobody to evict. Then this locks it, with r
-- still its record. Otherwise it holds no lock. A revocation leaves the role in a released record,
-- so the grant that decides is the one that take_key reads.
-- [no search_path]
CREATE FUNCTION fence_internal.lock_if_idle(r fence_internal.record)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF pg_current_xact_id_if_assigned() IS NOT NULL OR NOT fence_internal.reads_latest()
    OR current_setting('transaction_read_only') = 'on'
  THEN
    RETURN false;
  END IF;
  PERFORM FROM fence_internal.campaign AS c WHERE (c.namespace, c.key) = (r.namespace, r.key);
  IF NOT FOUND AND r.site = fence_internal.site()
    AND pg_has_role(fence_internal.caller(), r.grantee, 'USAGE')
    AND fence_internal.is_free(fence_internal.waiting_lock(r.namespace, r.key))
    AND pg_try_advisory_xact_lock(fence_internal.key_lock(r.namespace, r.key))
    AND fence_internal.is_free(fence_internal.renewing_lock())
    AND NOT fence_internal.has_holders(r.holder)
  THEN
    PERFORM FROM fence_internal.record AS one
    WHERE (one.namespace, one.key, one.epoch) = (r.namespace, r.key, r.epoch)
      AND one.writer IS NULL;
    IF FOUND THEN
      RETURN true;
    END IF;
  END IF;
  RAISE lock_not_available;  -- only a rollback releases the lock
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END $$;

-- How much longer an acquire waits. While left_ms is 0, another claim is waited for until a paused
-- one would have been evicted.
CREATE FUNCTION fence_internal.patience_ms(began timestamptz, wait_ms bigint, left_ms bigint)
RETURNS bigint LANGUAGE sql
RETURN greatest(wait_ms,
    CASE left_ms WHEN 0 THEN fence_internal.setting_ms('evict_after') + 300 END)
  - fence_internal.ms_since(began);

-- How many notices a waiter owes its client by now: at first one a second, and later one for each
-- tenth of the time waited. The 95 of a day fit into the socket of a client that has stopped
-- reading. A full socket would block the waiter, and with it the key's queue.
CREATE FUNCTION fence_internal.notices_due(began timestamptz) RETURNS integer LANGUAGE sql
RETURN floor(ln(1 + greatest(fence_internal.ms_since(began), 0) / 1e4::float8) / ln(1.1::float8));

-- Waits for the caller's turn, locks the key, and evicts its holders. Returns its record, and the
-- rest of that eviction. Behind a claim that the installer cannot evict, it returns that instead,
-- and has not locked the key. The wrapper then calls again, with the due_ms of its own attempt.
--
-- lease_ms is NULL for fence_lock. That sends no notices, because it stores no lease that could
-- outlive its client. Its caller often has other locks, so it looks for a deadlock instead.
-- [no search_path]
CREATE FUNCTION fence_internal.await_turn(me fence_internal.claimant, lease_ms bigint,
  wait_ms bigint, began timestamptz, due_ms bigint, OUT locked boolean, OUT r fence_internal.record,
  OUT evicted bigint, OUT rest fence_internal.eviction[], OUT ticket integer)
LANGUAGE plpgsql AS $$
DECLARE
  arrival timestamptz := clock_timestamp();
  told integer := 0;
  free_since timestamptz;
  patience_ms bigint := 1;
  missed_ms bigint := 0;
  left_ms bigint;
  ahead bigint := 1;  -- campaigns; once none is left, the line is not read again
  has_turn boolean;
  blocks boolean := false;  -- on a ticket; whoever is first once stays so
  earlier integer;          -- that ticket, while it is known to be a waiter's
  polls_since timestamptz := began;
  attempt record;
BEGIN
  IF due_ms IS NOT NULL THEN  -- the caller keeps its place, which its locks show
    SELECT max(l.ticket)
        FILTER (WHERE l.is_ticket AND l.queue = fence_internal.queue(me.ns, me.key)),
      CASE WHEN bool_or(l.id = fence_internal.turn_lock(me.ns, me.key)) THEN 0 ELSE 1 END
    INTO ticket, ahead FROM fence_internal.lock AS l WHERE l.pid = pg_backend_pid();
    free_since := began;
    patience_ms := fence_internal.patience_ms(began, wait_ms, 0);
    told := fence_internal.notices_due(began);
  END IF;
  LOOP
    r := fence_internal.read_record(me);
    IF r.site = fence_internal.site() THEN
      missed_ms := 0;
    ELSE
      PERFORM fence_internal.check_home(me.ns);
      missed_ms := fence_internal.missed_ms(r);
      -- A key that is used without leases has none to miss.
      IF missed_ms > 0 AND coalesce(lease_ms, 0) = 0 THEN
        PERFORM FROM fence_internal.lease AS l
        WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch) AND l.length_ms > 0;
        missed_ms := CASE WHEN FOUND THEN missed_ms ELSE 0 END;
      END IF;
    END IF;
    left_ms := greatest(fence_internal.lease_left_ms(r), missed_ms);
    IF ahead > 0 THEN
      ahead := fence_internal.places_ahead(me, arrival, NULL);
      IF ahead > 0 AND left_ms = 0 THEN
        ahead := fence_internal.places_ahead(me, arrival, fence_internal.free_ms(r));
      END IF;
    END IF;
    has_turn := left_ms = 0 AND (coalesce(ahead, 0) = 0 OR fence_internal.later_has_turn(me, ticket)
      OR (SELECT a.claimed OR a.released OR a.lease_ms > 0
        FROM fence_internal.own_assertion(me) AS a) IS TRUE);
    IF has_turn AND earlier IS NULL
      AND (fence_internal.is_free(fence_internal.waiting_lock(me.ns, me.key))
        OR fence_internal.is_first(me, ticket))
    THEN
      free_since := coalesce(free_since, clock_timestamp());
      attempt := fence_internal.lock_if_free(me, free_since,
        fence_internal.ms_since(free_since) + greatest(least(patience_ms, due_ms), 20));
      EXIT WHEN attempt.locked;
      CONTINUE WHEN fence_internal.lease_left_ms(fence_internal.read_record(me)) > 0;
      rest := fence_internal.begin_on_claimants(me, true);
    ELSE
      -- An attempt lasts as long as those before it, so the time in the queue must not count.
      free_since := NULL;
    END IF;
    -- Nothing wakes an attempt when the lease of an uncommitted claim ends.
    due_ms := CASE WHEN has_turn AND fence_internal.is_honoured(me) THEN 1000 END;
    patience_ms := fence_internal.patience_ms(began, wait_ms,
      CASE WHEN has_turn AND due_ms IS NULL THEN 0 ELSE 1 END);
    IF patience_ms <= 0 THEN
      PERFORM fence_internal.refuse_owner(
        CASE left_ms
          WHEN 0 THEN @being_claimed WHEN missed_ms THEN @lease_missed ELSE @lease_running END,
        ROW(me.ns, me.key, NULL, NULL), r,
        jsonb_build_object('n', left_ms, 'remaining_ms', left_ms,
          'label', CASE WHEN left_ms > 0 THEN fence_internal.owners_label(r) END));
    ELSIF ticket IS NULL THEN
      ticket := fence_internal.take_ticket(me);
      blocks := ticket > 1 AND rest IS NULL AND NOT fence_internal.may_block_owner();
    END IF;
    IF coalesce(ahead, 0) = 0 THEN
      PERFORM pg_advisory_xact_lock_shared(fence_internal.turn_lock(me.ns, me.key));
      -- After wait_ms it polls, so that it is refused as soon as the key has an owner.
      earlier := CASE WHEN blocks AND fence_internal.ms_since(began) < wait_ms
        THEN coalesce(earlier, fence_internal.earlier_ticket(me, ticket)) END;
      blocks := earlier IS NOT NULL;
    END IF;
    IF earlier IS NULL THEN
      -- Nothing can wake it, so it polls, less often the longer it has done so.
      PERFORM pg_sleep(least(CASE WHEN has_turn OR left_ms > 0 THEN greatest(left_ms, 2) END,
        patience_ms, 2 + fence_internal.ms_since(polls_since) / 10, 50) / 1000.0);
    ELSIF fence_internal.await_ticket(me, earlier, wait_ms - fence_internal.ms_since(began))
      OR fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key))
    THEN
      earlier := NULL;
      polls_since := clock_timestamp();
    END IF;
    -- Only a failed send tells a function that its client has gone. Such a waiter would keep the
    -- key idle for a whole lease.
    IF fence_internal.notices_due(began) > told THEN
      IF lease_ms IS NULL THEN
        PERFORM fence_internal.check_deadlock(me);
      ELSE
        RAISE NOTICE 'fence_acquire is waiting for the key';
      END IF;
      told := fence_internal.notices_due(began);
    END IF;
    IF blocks THEN
      PERFORM fence_internal.check_statement_timeout(began);
    END IF;
    IF rest IS NOT NULL THEN
      locked := false;
      RETURN;
    END IF;
  END LOOP;
  IF ticket IS NOT NULL AND lease_ms IS NOT NULL THEN
    RAISE NOTICE 'fence_acquire has finished waiting for the key';
    -- The notice before this one may be minutes old. If the client has gone since, its host needs a
    -- moment to reset the connection, so that the next notice fails.
    IF fence_internal.ms_since(began) > 10000 THEN
      PERFORM pg_sleep(0.01);
    END IF;
  END IF;

  locked := true;
  r := attempt.r;
  evicted := 0;
  IF fence_internal.was_asserted(me, r.holder) THEN
    SELECT * INTO evicted, rest FROM fence_internal.begin_on_holders(me, NULL,
      least(wait_ms - fence_internal.ms_since(began), fence_internal.setting_ms('commit_wait')));
  END IF;
  IF ahead IS NOT NULL THEN
    PERFORM fence_internal.leave_line(me, fence_internal.free_ms(r));
  END IF;
END $$;

-- Takes the key, whose record was r. The other arguments are as for await_turn.
-- [no search_path]
CREATE FUNCTION fence_internal.take_in_turn(me fence_internal.claimant, r fence_internal.record,
  lease_ms bigint, wait_ms bigint, began timestamptz, due_ms bigint, remaining_ms bigint)
RETURNS fence_internal.outcome LANGUAGE plpgsql AS $$
DECLARE
  minted text := gen_random_uuid();
  evicted bigint := 0;
  ticket integer;
  rest fence_internal.eviction[];
  awaited record;
  taken record;
BEGIN
  me.writer := fence_internal.writer_hash(minted);
  IF NOT (fence_internal.is_ownerless(r) AND fence_internal.lock_if_idle(r)) THEN
    PERFORM fence_internal.admit(me, 'own'),
      CASE WHEN NOT fence_internal.reads_latest() THEN fence_internal.check_isolation(me) END;
    awaited := fence_internal.await_turn(me, lease_ms, wait_ms, least(began, clock_timestamp()),
      due_ms);
    rest := awaited.rest;
    IF NOT awaited.locked THEN
      RETURN ROW(NULL::jsonb, rest);
    END IF;
    r := awaited.r;
    evicted := awaited.evicted;
    ticket := awaited.ticket;
  END IF;
  taken := fence_internal.take_over(me, r, minted, coalesce(lease_ms, 0),
    current_setting('application_name'), evicted);
  IF ticket IS NOT NULL AND lease_ms IS NOT NULL THEN  -- over TCP, only the second send fails
    RAISE NOTICE 'fence_acquire has claimed the key';
  END IF;
  RETURN ROW(jsonb_build_object('epoch', taken.minted::text, 'writer', minted,
    'last', taken.last::text, 'remaining_ms', remaining_ms), rest);
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.acquire(invoker fence_internal.invoker, namespace text, key text,
  lease_ms bigint, wait_ms bigint, began timestamptz, due_ms bigint)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, 0::bigint, NULL::bytea);
  r fence_internal.record := fence_internal.read_record(me);
BEGIN
  IF NOT fence_internal.may_call(invoker, 'fence.fence_acquire(text, text, bigint, bigint)') THEN
    PERFORM fence_internal.refuse_call('fence.fence_acquire(text, text, bigint, bigint)');
  END IF;
  -- A key that has a record has a valid name.
  IF (lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms
    AND wait_ms BETWEEN 0 AND @most_key_lease_ms AND r.key IS NOT NULL) IS NOT TRUE
  THEN
    PERFORM fence_internal.arguments(namespace, key),
      fence_internal.require(
        lease_ms = 0 OR lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms,
        @bad_key_lease_ms, me.ns, me.key),
      fence_internal.require(wait_ms BETWEEN 0 AND @most_key_lease_ms, @bad_lease_wait_ms, me.ns,
        me.key);
  END IF;
  RETURN fence_internal.take_in_turn(me, r, lease_ms, wait_ms, began, due_ms, lease_ms);
END $$;

-- [no search_path] It qualifies every name.
CREATE FUNCTION fence.fence_acquire(namespace text, key text,
  lease_ms bigint DEFAULT @default_key_lease_ms, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := pg_catalog.clock_timestamp();
  due_ms bigint;
  done fence_internal.outcome;
BEGIN
  LOOP
    done := fence_internal.acquire(current_user, namespace, key, lease_ms, wait_ms, began, due_ms);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  RETURN done.result;
END $$;

CREATE FUNCTION fence.try_fence_acquire(namespace text, key text,
  lease_ms bigint DEFAULT @default_key_lease_ms, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  detail text;
BEGIN
  RETURN fence.fence_acquire(namespace, key, lease_ms, wait_ms)
    || jsonb_build_object('owned', true);
EXCEPTION WHEN SQLSTATE 'ZF016' THEN
  GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
  RETURN detail::jsonb || jsonb_build_object('owned', false);
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.lock_for_transaction(invoker fence_internal.invoker, namespace text,
  key text, lease_ms bigint, wait_ms bigint, began timestamptz, due_ms bigint)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, 0::bigint, NULL::bytea);
  r fence_internal.record := fence_internal.read_record(me);
BEGIN
  IF NOT fence_internal.may_call(invoker, 'fence.fence_lock(text, text, bigint, bigint)') THEN
    PERFORM fence_internal.refuse_call('fence.fence_lock(text, text, bigint, bigint)');
  END IF;
  -- A key that has a record has a valid name.
  IF (lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms AND r.key IS NOT NULL
    AND wait_ms BETWEEN 0 AND @most_key_lease_ms AND fence_internal.reads_latest()) IS NOT TRUE
  THEN
    PERFORM fence_internal.arguments(namespace, key),
      fence_internal.require(lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms,
        @bad_lock_lease_ms, me.ns, me.key),
      fence_internal.require(wait_ms BETWEEN 0 AND @most_key_lease_ms, @bad_lease_wait_ms, me.ns,
        me.key),
      fence_internal.require(fence_internal.reads_latest(), @lock_isolation, me.ns, me.key);
  END IF;
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;  -- An append then has its assertion.
    PERFORM fence_internal.require((fence_internal.own_assertion(me)).claimed IS NOT FALSE,
      @lock_of_asserted, me.ns, me.key);
  END IF;
  RETURN fence_internal.take_in_turn(me, r, NULL, wait_ms, began, due_ms, lease_ms);
END $$;

-- It stores what an acquire without a lease does. Only the deadline lock shows its lease, which
-- begins after the evictions. Its last block repeats keep_lock, which the server would plan anew
-- for each change of the search_path.
-- [no search_path] It qualifies every name.
CREATE FUNCTION fence.fence_lock(namespace text, key text,
  lease_ms bigint DEFAULT @default_key_lease_ms, wait_ms bigint DEFAULT @default_lock_wait_ms)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := pg_catalog.clock_timestamp();
  due_ms bigint;
  done fence_internal.outcome;
BEGIN
  LOOP
    done := fence_internal.lock_for_transaction(current_user, namespace, key, lease_ms, wait_ms,
      began, due_ms);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  BEGIN
    RETURN CASE WHEN pg_catalog.pg_advisory_xact_lock_shared(fence_internal.deadline_lock(lease_ms))
      IS NOT NULL THEN done.result END;
  EXCEPTION WHEN OTHERS THEN
    RAISE;
  END;
END $$;
