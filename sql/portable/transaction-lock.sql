-- fence_lock and try_fence_lock, which take a key for one transaction.

-- Only pg_locks shows a holder's deadline, and reading it takes longer the more keys are held. So a
-- holder also takes a lock that a try can name, from the key and the number of the current period.
-- A period lasts 15 s times 4 to the power of scale.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.current_period(scale float8) RETURNS bigint LANGUAGE sql
RETURN floor(date_part('epoch', clock_timestamp()) / (15 * 4 ^ scale));

-- For the key's holder, before its deadline lock. It chooses the longest period that fits into its
-- lease twice, so the lease outlasts this period and the next. If a try is just testing the lock,
-- the holder goes without it.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.show_period(ns text, key text, lease_ms bigint)
RETURNS boolean LANGUAGE sql
RETURN pg_try_advisory_xact_lock(fence_internal.key_lock(ns, key)
  # fence_internal.current_period(floor(ln(lease_ms / 30000::float8) / ln(4::float8))));

-- Whether another session shows that it has the key, and is within its lease. False proves nothing.
-- The scales are those of all valid leases, with the usual ones first. The tests take shared locks,
-- so that two tries never take each other for a holder.
-- [no search_path]
CREATE FUNCTION fence_internal.has_recent_period(key_lock bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  scale float8;
  period bigint;
BEGIN
  FOREACH scale IN ARRAY '{0, 1, -1, 2, 3, -2, 4, 5, -3, -4, -5}'::float8[] LOOP
    period := fence_internal.current_period(scale);
    IF fence_internal.is_claimed(key_lock # period)
      OR fence_internal.is_claimed(key_lock # (period - 1))
    THEN
      RETURN true;
    END IF;
  END LOOP;
  RETURN false;
END $$;

-- Whether a lock or a try of this transaction has made the record. The epoch in the writer's hash
-- tells a lock from a later claim that passed the lock's writer.
CREATE FUNCTION fence_internal.is_locked_here(r fence_internal.record) RETURNS boolean LANGUAGE sql
RETURN r.spelled = sha256(textsend(fence_internal.lock_writer(r.namespace, r.key, r.epoch)));

-- Raises the errors that do not depend on whether the key is free. Returns whether this transaction
-- has taken the key, and owns it still. r is the key's record.
-- [no search_path]
CREATE FUNCTION fence_internal.check_lock(me fence_internal.claimant, r fence_internal.record,
  lease_ms bigint, wait_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  a fence_internal.assertion;
BEGIN
  -- A key that has a record has a valid name.
  IF (lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms AND r.key IS NOT NULL
    AND wait_ms BETWEEN 0 AND @most_key_lease_ms AND fence_internal.reads_latest()) IS NOT TRUE
  THEN
    PERFORM fence_internal.arguments(me.ns, me.key),
      fence_internal.require(lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms,
        @bad_lock_lease_ms, me.ns, me.key),
      fence_internal.require(wait_ms BETWEEN 0 AND @most_key_lease_ms, @bad_lease_wait_ms, me.ns,
        me.key),
      fence_internal.require(fence_internal.reads_latest(), @lock_isolation, me.ns, me.key);
  END IF;
  IF pg_current_xact_id_if_assigned() IS NULL THEN
    RETURN NOT fence_internal.note_statement();
  END IF;
  SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;  -- An append then has its assertion.
  a := fence_internal.own_assertion(me);
  PERFORM fence_internal.require(a.claimed IS NOT FALSE, @lock_of_asserted, me.ns, me.key);
  IF r.writer IS NULL OR r.deleted_at IS NOT NULL OR a.released THEN
    RETURN false;
  ELSIF a.claimed OR NOT fence_internal.is_locked_here(r) THEN
    RETURN a.claimed IS TRUE;
  END IF;
  -- A deferred trigger calls after the commit has deleted the assertion. A session can choose its
  -- secret, so only the uncommitted record proves that it has the key's lock.
  PERFORM fence_internal.replace_assertion(ROW(me.ns, me.key, r.epoch, r.writer))
  FROM fence_internal.record AS one WHERE (one.namespace, one.key) = (me.ns, me.key)
    AND fence_internal.status_since(one.xmin, pg_current_xact_id()) = 'in progress';
  RETURN FOUND;
END $$;

-- For a further lock or try of a key that the transaction has. Only its deadline counts, which is
-- rounded up as by further_lock_deadline in core/lease/lease.cc. One that lay beyond the longest
-- lease would not be honoured.
CREATE FUNCTION fence_internal.lock_again(me fence_internal.claimant, lease_ms bigint)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  units bigint :=
    2 ^ floor(ln(least(greatest(fence_internal.ms_since(now()) / 512, 1), 1024)) / ln(2));
BEGIN
  PERFORM fence_internal.admit(me, 'own'), fence_internal.keep_lock(
    fence_internal.deadline_lock(least(lease_ms, @most_key_lease_ms - 64 * units)) | (units - 1));
END $$;

-- For a further lock, the evictions are empty instead of NULL.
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
  -- In one expression, every lock would also set up the second call.
  IF fence_internal.check_lock(me, r, lease_ms, wait_ms) THEN
    IF fence_internal.is_locked_here(r) THEN
      PERFORM fence_internal.lock_again(me, lease_ms);
      RETURN ROW(jsonb_build_object('epoch', r.epoch::text,
          'writer', fence_internal.lock_writer(me.ns, me.key, r.epoch),
          'last', nullif(fence_internal.log_end(r), -1)::text, 'remaining_ms', lease_ms),
        '{}'::fence_internal.eviction[]);
    END IF;
  END IF;
  RETURN fence_internal.serve_request(
    ROW(me, true, false, 0::bigint, wait_ms, began, clock_timestamp()), r, due_ms, lease_ms);
END $$;

-- It stores what an acquire without a lease does. Only the deadline lock shows its lease, which
-- begins after the evictions. Its last block repeats keep_lock, which the server would plan anew
-- for each change of the search_path. A further lock already has its deadline, and skips that.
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
      IF pg_catalog.array_ndims(done.evictions) IS NULL THEN
        RETURN done.result;
      END IF;
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  BEGIN
    RETURN CASE WHEN fence_internal.show_period(namespace, key, lease_ms) IS NOT NULL
      AND pg_catalog.pg_advisory_xact_lock_shared(fence_internal.deadline_lock(lease_ms))
        IS NOT NULL THEN done.result END;
  EXCEPTION WHEN OTHERS THEN
    RAISE;
  END;
END $$;

-- Whether another transaction holds the key and keeps it. One that is past its lease and has been
-- idle for evict_after is terminated. If the installer cannot do that, rest names it.
--
-- Only a claimant with a deadline lock is a holder. A sweep or a rival's attempt has the key's lock
-- too, but may leave the key free.
CREATE FUNCTION fence_internal.look_at_holder(me fence_internal.claimant, OUT stays boolean,
  OUT rest fence_internal.eviction[])
LANGUAGE plpgsql AS $$
DECLARE
  wanted bigint := fence_internal.key_lock(me.ns, me.key);
  listed_at timestamptz := clock_timestamp();
  after_ms bigint;
  holder record;
  round record;
BEGIN
  SELECT l.pid, max(l.id) FILTER (WHERE l.id <> wanted) AS deadline INTO holder
  FROM fence_internal.hold AS l
  WHERE l.pid <> pg_backend_pid() AND (l.id = wanted OR fence_internal.is_deadline_lock(l.id))
  GROUP BY l.pid HAVING bool_or(l.id = wanted) AND bool_or(l.id <> wanted);
  stays := FOUND;
  IF holder.deadline < fence_internal.deadline_lock(0) THEN
    after_ms := fence_internal.setting_ms('evict_after');
    round := fence_internal.terminate_idle(me, ARRAY[holder.pid], listed_at, after_ms);
    stays := round.spared IS NOT NULL OR round.unreached <> '{}';
    rest := CASE WHEN round.unreached <> '{}' THEN ARRAY[ROW(me, round.unreached, listed_at,
      after_ms, NULL, fence_internal.grace_ms())::fence_internal.eviction] END;
  END IF;
END $$;

-- Whether another transaction has taken or released the key between these two reads of its record.
-- A sweep does not count, because it removes only keys that are not in use.
CREATE FUNCTION fence_internal.changed_hands(me fence_internal.claimant,
  earlier fence_internal.record, later fence_internal.record)
RETURNS boolean LANGUAGE sql
RETURN later.key IS NOT NULL
  AND (earlier.epoch, earlier.writer, earlier.deleted_at)
    IS DISTINCT FROM (later.epoch, later.writer, later.deleted_at)
  AND (fence_internal.own_assertion(me)).claimed IS NOT TRUE;

-- lock_in_turn for a try. Unless it locks the key, it keeps no lock. Only the first call looks at
-- the holder, because the wrapper calls again only after it has dealt with that session.
--
-- The takeover stays outside the block below, where it would take a subtransaction ID. More than 64
-- of those in one transaction slow every session of the server.
CREATE FUNCTION fence_internal.lock_or_skip(asked fence_internal.request, r fence_internal.record,
  first_try boolean, OUT turn fence_internal.turn)
LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := asked.me;
  s fence_internal.standing := fence_internal.read_standing(asked, r, 1);
  place fence_internal.queue_place;
  holder record;
BEGIN
  turn.locked := false;
  turn.skipped := true;
  IF s.left_ms > 0 THEN
    RETURN;
  END IF;
  place := fence_internal.find_place(me, s.ahead);
  IF place.earlier IS NOT NULL OR s.ahead > 0 AND place.passes_line IS NOT TRUE THEN
    RETURN;
  ELSIF first_try AND fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key)) THEN
    holder := fence_internal.look_at_holder(me);
    IF holder.stays THEN
      turn.rest := holder.rest;
      RETURN;
    END IF;
  END IF;
  BEGIN
    turn := fence_internal.lock_in_turn(asked, r, NULL);
    IF turn.locked AND fence_internal.changed_hands(me, r, turn.r) THEN
      turn.locked := false;
      turn.skipped := true;
    END IF;
    IF NOT turn.locked THEN
      RAISE SQLSTATE 'ZF016';  -- only a rollback releases its locks
    END IF;
  EXCEPTION WHEN SQLSTATE 'ZF016' THEN
  END;
END $$;

-- The result is that of fence_lock if this call has taken the key, and otherwise true or false.
--
-- A statement that has chosen a row by its snapshot must not get the key of that row if another
-- holder has come and gone since. This function is STABLE only so that its own query has that
-- snapshot. What it calls is VOLATILE, and reads the latest record.
-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.try_for_transaction(invoker fence_internal.invoker, namespace text,
  key text, lease_ms bigint, began timestamptz, due_ms bigint)
RETURNS fence_internal.outcome STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, 0::bigint, NULL::bytea);
  r fence_internal.record := fence_internal.read_record(me);
  wanted bigint := fence_internal.key_lock(namespace, key);
  seen fence_internal.record;
BEGIN
  IF NOT fence_internal.may_call(invoker, 'fence.try_fence_lock(text, text, bigint)') THEN
    PERFORM fence_internal.refuse_call('fence.try_fence_lock(text, text, bigint)');
  END IF;
  IF fence_internal.check_lock(me, r, lease_ms, 0) THEN
    PERFORM fence_internal.lock_again(me, lease_ms);
    RETURN ROW(jsonb 'true', NULL::fence_internal.eviction[]);
  ELSIF fence_internal.is_claimed(wanted) AND fence_internal.has_recent_period(wanted) THEN
    PERFORM fence_internal.admit(me, 'own');
    RETURN ROW(jsonb 'false', NULL::fence_internal.eviction[]);
  END IF;
  SELECT * INTO seen FROM fence_internal.record AS one
  WHERE (one.namespace, one.key) = (me.ns, me.key);
  IF fence_internal.changed_hands(me, seen, r) THEN
    PERFORM fence_internal.admit(me, 'own');
    RETURN ROW(jsonb 'false', NULL::fence_internal.eviction[]);
  END IF;
  RETURN fence_internal.serve_request(
    ROW(me, true, true, 0::bigint, 0::bigint, began, clock_timestamp()), r, due_ms, lease_ms);
END $$;

-- It is STABLE to pass the statement's snapshot on. The argument began is VOLATILE, so the planner
-- never evaluates the call early or only once.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.try_as_caller(namespace text, key text, lease_ms bigint,
  began timestamptz)
RETURNS boolean STABLE LANGUAGE plpgsql AS $$
DECLARE
  due_ms bigint;
  done fence_internal.outcome;
  round record;
BEGIN
  LOOP
    done := fence_internal.try_for_transaction(current_user, namespace, key, lease_ms, began,
      due_ms);
    IF done.evictions IS NOT NULL THEN
      round := fence_internal.evict_as_caller(done.evictions);
      due_ms := round.due_ms;
      CONTINUE WHEN done.result = 'false' AND round.evicted > 0;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  IF jsonb_typeof(done.result) = 'boolean' THEN
    RETURN done.result;
  END IF;
  BEGIN
    RETURN fence_internal.show_period(namespace, key, lease_ms) IS NOT NULL
      AND pg_advisory_xact_lock_shared(fence_internal.deadline_lock(lease_ms)) IS NOT NULL;
  EXCEPTION WHEN OTHERS THEN  -- see keep_lock
    RAISE;
  END;
END $$;

-- Unless the planner inlines this function, it takes a new snapshot. So it uses each argument once,
-- and never has a SET clause; see fence_pin_search_path.
CREATE FUNCTION fence.try_fence_lock(namespace text, key text,
  lease_ms bigint DEFAULT @default_key_lease_ms)
RETURNS boolean LANGUAGE sql
RETURN fence_internal.try_as_caller(namespace, key, lease_ms, clock_timestamp());
