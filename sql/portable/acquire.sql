-- fence_acquire and try_fence_acquire, whose steps fence_lock shares.

-- After lock_in_turn. Evicts the key's holders, and removes the places of the campaigns that were
-- passed. rest is what is left of that eviction.
-- [no search_path]
CREATE FUNCTION fence_internal.clear_key(asked fence_internal.request, turn fence_internal.turn,
  OUT evicted bigint, OUT rest fence_internal.eviction[])
LANGUAGE plpgsql AS $$
BEGIN
  evicted := 0;
  IF fence_internal.was_asserted(asked.me, (turn.r).holder) THEN
    SELECT * INTO evicted, rest FROM fence_internal.begin_on_holders(asked.me, NULL,
      least(asked.wait_ms - fence_internal.ms_since(asked.began),
        fence_internal.setting_ms('commit_wait')));
  END IF;
  IF turn.ahead IS NOT NULL THEN
    PERFORM fence_internal.leave_line(asked.me, fence_internal.free_ms(turn.r));
  END IF;
END $$;

-- For try_fence_acquire. Raises ZF016 if the key has changed hands between these two records.
-- Its callers first compare the whole rows, which is cheaper, and for which two NULLs are equal.
-- [no search_path]
CREATE FUNCTION fence_internal.check_same_hands(asked fence_internal.request,
  earlier fence_internal.record, later fence_internal.record)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.changed_hands(asked.me, earlier, later) THEN
    PERFORM fence_internal.admit(asked.me, 'own'),
      fence_internal.refuse_turn(asked.me, later, fence_internal.read_standing(asked, later, 0));
  END IF;
END $$;

-- Waits for the key, whose record was r, and takes it. due_ms is as for lock_in_turn, and
-- remaining_ms is only reported. If try_fence_lock gives up, the result is false.
-- [no search_path]
CREATE FUNCTION fence_internal.serve_request(asked fence_internal.request, r fence_internal.record,
  due_ms bigint, remaining_ms bigint)
RETURNS fence_internal.outcome LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := asked.me;
  minted text;
  evicted bigint := 0;
  rest fence_internal.eviction[];
  turn fence_internal.turn;
  cleared record;
  taken record;
BEGIN
  IF NOT (fence_internal.is_ownerless(r) AND fence_internal.lock_if_idle(r)) THEN
    PERFORM fence_internal.admit(me, 'own'),
      CASE WHEN NOT fence_internal.reads_latest() THEN fence_internal.check_isolation(me) END;
    asked.began := least(asked.began, asked.arrival);
    IF asked.is_try AND asked.is_lock THEN
      turn := fence_internal.lock_or_skip(asked, r, due_ms IS NULL);
    ELSE
      turn := fence_internal.lock_in_turn(asked, r, due_ms);
    END IF;
    IF NOT turn.locked THEN
      RETURN ROW(CASE WHEN turn.skipped THEN jsonb 'false' END, turn.rest);
    ELSIF asked.is_try AND NOT asked.is_lock AND r <> turn.r THEN
      PERFORM fence_internal.check_same_hands(asked, r, turn.r);
    END IF;
    r := turn.r;
    cleared := fence_internal.clear_key(asked, turn);
    evicted := cleared.evicted;
    rest := cleared.rest;
  END IF;
  IF asked.is_lock THEN
    me.epoch := fence_internal.next_epoch(me, r);
    minted := fence_internal.lock_writer(me.ns, me.key, me.epoch);
  ELSE
    minted := gen_random_uuid();
  END IF;
  me.writer := fence_internal.writer_hash(minted);
  taken := fence_internal.take_over(me, r, minted, asked.lease_ms,
    current_setting('application_name'), evicted);
  IF turn.ticket IS NOT NULL AND NOT asked.is_lock THEN  -- over TCP, only the second send fails
    RAISE INFO 'fence_acquire has claimed the key';
  END IF;
  RETURN ROW(jsonb_build_object('epoch', taken.minted::text, 'writer', minted,
    'last', taken.last::text, 'remaining_ms', remaining_ms), rest);
END $$;

-- Raises the errors of an acquire's arguments.
-- [no search_path]
CREATE FUNCTION fence_internal.check_acquire(me fence_internal.claimant, lease_ms bigint,
  wait_ms bigint)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.arguments(me.ns, me.key),
    fence_internal.require(
      lease_ms = 0 OR lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms,
      @bad_key_lease_ms, me.ns, me.key),
    fence_internal.require(wait_ms BETWEEN 0 AND @most_key_lease_ms, @bad_lease_wait_ms, me.ns,
      me.key);
END $$;

-- Whether an acquire can skip check_acquire. A key that has a record r has a valid name.
CREATE FUNCTION fence_internal.is_usual_acquire(r fence_internal.record, lease_ms bigint,
  wait_ms bigint)
RETURNS boolean IMMUTABLE LANGUAGE sql
RETURN ((lease_ms = 0 OR lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms)
  AND wait_ms BETWEEN 0 AND @most_key_lease_ms AND r.key IS NOT NULL) IS TRUE;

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
  IF NOT fence_internal.is_usual_acquire(r, lease_ms, wait_ms) THEN
    PERFORM fence_internal.check_acquire(me, lease_ms, wait_ms);
  END IF;
  RETURN fence_internal.serve_request(
    ROW(me, false, false, lease_ms, wait_ms, began, clock_timestamp()), r, due_ms, lease_ms);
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

-- This and the next two functions pass the statement's snapshot on, as those of try_fence_lock do.
-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.try_acquire(invoker fence_internal.invoker, namespace text, key text,
  lease_ms bigint, wait_ms bigint, began timestamptz, due_ms bigint)
RETURNS fence_internal.outcome STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, 0::bigint, NULL::bytea);
  asked fence_internal.request :=
    ROW(me, false, wait_ms = 0, lease_ms, wait_ms, began, clock_timestamp());
  r fence_internal.record := fence_internal.read_record(me);
  seen fence_internal.record;
BEGIN
  IF NOT fence_internal.may_call(invoker, 'fence.try_fence_acquire(text, text, bigint, bigint)')
  THEN
    PERFORM fence_internal.refuse_call('fence.try_fence_acquire(text, text, bigint, bigint)');
  END IF;
  IF NOT fence_internal.is_usual_acquire(r, lease_ms, wait_ms) THEN
    PERFORM fence_internal.check_acquire(me, lease_ms, wait_ms);
  END IF;
  IF asked.is_try THEN
    SELECT * INTO seen FROM fence_internal.record AS one
    WHERE (one.namespace, one.key) = (me.ns, me.key);
    IF seen <> r THEN
      PERFORM fence_internal.check_same_hands(asked, seen, r);
    END IF;
  END IF;
  RETURN fence_internal.serve_request(asked, r, due_ms, lease_ms);
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.try_acquire_as_caller(namespace text, key text, lease_ms bigint,
  wait_ms bigint, began timestamptz)
RETURNS jsonb STABLE LANGUAGE plpgsql AS $$
DECLARE
  due_ms bigint;
  done fence_internal.outcome;
  detail text;
BEGIN
  LOOP
    done :=
      fence_internal.try_acquire(current_user, namespace, key, lease_ms, wait_ms, began, due_ms);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  RETURN done.result || '{"owned": true}';
EXCEPTION WHEN SQLSTATE 'ZF016' THEN
  GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
  RETURN detail::jsonb || '{"owned": false}';
END $$;

CREATE FUNCTION fence.try_fence_acquire(namespace text, key text,
  lease_ms bigint DEFAULT @default_key_lease_ms, wait_ms bigint DEFAULT 0)
RETURNS jsonb LANGUAGE sql
RETURN fence_internal.try_acquire_as_caller(namespace, key, lease_ms, wait_ms, clock_timestamp());
