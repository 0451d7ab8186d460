-- fence_campaign, which waits in line between its calls, and fence_depose.

-- take_over with the result of a campaign.
-- [no search_path]
CREATE FUNCTION fence_internal.elect(me fence_internal.claimant, r fence_internal.record,
  writer text, lease_ms bigint, label text, evicted bigint)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  taken record := fence_internal.take_over(me, r, writer, lease_ms, label, evicted);
BEGIN
  RETURN jsonb_build_object('owned', true, 'epoch', taken.minted::text, 'last', taken.last::text,
    'remaining_ms', lease_ms);
END $$;

-- One brief attempt to lock the key, which evicts a claimant that is due. It keeps no lock.
CREATE FUNCTION fence_internal.outlasts_claim(me fence_internal.claimant)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.lock_key(me, 'take', clock_timestamp() - interval '20 ms', 40) THEN
    RAISE no_data_found;  -- only a rollback releases the lock
  END IF;
  RETURN false;
EXCEPTION WHEN no_data_found THEN
  RETURN true;
END $$;

-- A campaign does not wait for a claim, so it returns one to the wrapper only at its first try.
-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.run_campaign(invoker fence_internal.invoker, namespace text,
  key text, writer text, lease_ms bigint, label text, first_try boolean)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, 0, writer);
  r fence_internal.record;
  asserted fence_internal.assertion;
  left_ms bigint;
  missed_ms bigint;
  free_ms bigint;
  owns boolean;
  place record;
  ahead bigint;
  attempt record;
  evicted bigint := 0;
  rest fence_internal.eviction[];
BEGIN
  PERFORM fence_internal.require_call(invoker,
      'fence.fence_campaign(text, text, text, bigint, text)'),
    fence_internal.require(lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms,
      @bad_campaign_lease_ms, me.ns, me.key),
    CASE WHEN label <> ''
      THEN fence_internal.checked(label, @longest_name, @bad_label, me.ns, me.key) END;
  r := fence_internal.read_record(me);
  IF fence_internal.is_ownerless(r) AND fence_internal.lock_if_idle(r) THEN
    RETURN ROW(fence_internal.elect(me, r, writer, lease_ms, label, 0), rest);
  END IF;
  PERFORM fence_internal.admit(me, 'own'),
    CASE WHEN NOT fence_internal.reads_latest() THEN fence_internal.check_isolation(me) END;
  -- The claim of a rival that has paused before its commit would keep the owner from renewing.
  IF r.writer = me.writer AND fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key)) THEN
    IF NOT fence_internal.outlasts_claim(me) AND first_try THEN
      rest := fence_internal.begin_on_claimants(me, false);
      IF rest IS NOT NULL THEN
        RETURN ROW(NULL::jsonb, rest);
      END IF;
    END IF;
    r := fence_internal.read_record(me);
  END IF;
  asserted := fence_internal.own_assertion(me);
  IF r.site IS DISTINCT FROM fence_internal.site() THEN
    PERFORM fence_internal.check_home(me.ns);
    missed_ms := nullif(fence_internal.missed_ms(r), 0);
  END IF;
  -- This follows check_home, which restarts the leases after a promotion.
  left_ms := greatest(fence_internal.lease_left_ms(r), missed_ms);
  owns := (r.writer = me.writer AND r.deleted_at IS NULL AND r.site = fence_internal.site()) IS TRUE
    AND asserted.released IS NOT TRUE;
  -- With another session's open claim, the commit of the renewal would have to wait.
  IF owns AND NOT fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key)) THEN
    PERFORM fence_internal.add_assertion(r, true, lease_ms), fence_internal.leave_line(me, NULL),
      fence_internal.commit_like_a_write();
    rest := fence_internal.begin_on_predecessors(r, writer);
    RETURN ROW(jsonb_build_object('owned', true, 'epoch', r.epoch::text,
      'last', nullif(fence_internal.last_idx(me), -1)::text,
      'remaining_ms', greatest(lease_ms, left_ms)), rest);
  END IF;

  SELECT c.ctid, c.since, c.seen INTO place FROM fence_internal.campaign AS c
  WHERE (c.namespace, c.key, c.writer) = (me.ns, me.key, me.writer)
    AND fence_internal.place_counts(c.seen, NULL)
  ORDER BY c.since LIMIT 1;
  free_ms := CASE left_ms WHEN 0 THEN fence_internal.free_ms(r) END;
  ahead := fence_internal.places_ahead(me, coalesce(place.since, 'infinity'), free_ms);
  -- A caller of fence_acquire keeps the turn lock until it commits, and may have to be evicted
  -- before that.
  IF left_ms = 0 AND NOT owns
    AND (asserted.claimed OR asserted.released OR asserted.lease_ms > 0
      OR coalesce(ahead, 0) = 0
        AND (fence_internal.is_free(fence_internal.turn_lock(me.ns, me.key))
          OR fence_internal.is_claimed(fence_internal.key_lock(me.ns, me.key))))
  THEN
    -- As if it had waited already, so that it evicts a claimant that is due.
    attempt := fence_internal.lock_if_free(me, clock_timestamp() - interval '20 ms', 40);
    IF attempt.locked THEN
      r := attempt.r;
      IF fence_internal.was_asserted(me, r.holder) THEN
        SELECT * INTO evicted, rest
        FROM fence_internal.begin_on_holders(me, NULL, fence_internal.setting_ms('evict_after'));
      END IF;
      IF ahead IS NOT NULL THEN  -- only now, because an evicted session may have locked the place
        PERFORM fence_internal.leave_line(me, free_ms);
      END IF;
      RETURN ROW(fence_internal.elect(me, r, writer, lease_ms, label, evicted), rest);
    ELSIF first_try THEN
      rest := fence_internal.begin_on_claimants(me, true);
      IF rest IS NOT NULL THEN
        RETURN ROW(NULL::jsonb, rest);
      END IF;
    END IF;
  END IF;

  IF place.since IS NULL THEN
    -- A key that is held for months is never taken.
    PERFORM fence_internal.leave_line(me, NULL) WHERE ahead IS NOT NULL;
    INSERT INTO fence_internal.campaign
    VALUES (me.ns, me.key, clock_timestamp(), me.writer, clock_timestamp(), nullif(label, ''));
  -- Behind an open claim the key counts as free, so later callers would pass a silent place.
  ELSIF abs(fence_internal.ms_since(place.seen))
    >= (CASE left_ms WHEN 0 THEN @free_refresh_ms ELSE @held_refresh_ms END)
  THEN
    UPDATE fence_internal.campaign SET seen = clock_timestamp()
    WHERE ctid = (
        SELECT c.ctid FROM fence_internal.campaign AS c WHERE c.ctid = place.ctid
        FOR UPDATE SKIP LOCKED);
  END IF;
  RETURN ROW(jsonb_build_object('owned', false, 'position', coalesce(ahead, 0) + 1,
    'remaining_ms', left_ms, 'label', CASE WHEN left_ms > 0 THEN fence_internal.owners_label(r) END)
    || CASE left_ms WHEN missed_ms THEN jsonb '{"failover": true}' ELSE '{}' END, rest);
END $$;

-- [no search_path] It qualifies every name.
CREATE FUNCTION fence.fence_campaign(namespace text, key text, writer text,
  lease_ms bigint DEFAULT @default_key_lease_ms, label text DEFAULT NULL)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  due_ms bigint;
  done fence_internal.outcome;
BEGIN
  LOOP
    done := fence_internal.run_campaign(current_user, namespace, key, writer, lease_ms, label,
      due_ms IS NULL);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  RETURN done.result;
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.depose(invoker fence_internal.invoker, namespace text, key text,
  epoch bigint, began timestamptz, due_ms bigint)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key);
  locked boolean;
  r fence_internal.record;
  owned boolean;
  asserted fence_internal.assertion;
  evicted bigint := 0;
  rest fence_internal.eviction[];
BEGIN
  began := least(began, clock_timestamp());
  PERFORM fence_internal.require_call(invoker, 'fence.fence_depose(text, text, bigint)'),
    fence_internal.require(coalesce(epoch, 0) >= 0, @bad_epoch, me.ns, me.key);
  me := ROW(me.ns, me.key, 0, '');
  PERFORM fence_internal.admit(me, 'own'),
    fence_internal.check_isolation(me, 'depose the owner of %1$s'),
    fence_internal.check_home(me.ns);
  BEGIN
    -- The epoch is checked before the lock too, so that a stale caller neither waits nor evicts.
    LOOP
      r := fence_internal.read_record(me);
      IF epoch <> coalesce(r.epoch, -1) THEN
        RAISE no_data_found;
      END IF;
      EXIT WHEN locked;
      rest := CASE WHEN NOT locked THEN fence_internal.begin_on_claimants(me, false) END;
      IF rest IS NOT NULL THEN
        RETURN ROW(NULL::jsonb, rest);
      END IF;
      -- The wrapper's victim may be due before the attempt would end.
      due_ms := fence_internal.ms_since(began) + due_ms + 20;
      locked := fence_internal.lock_key(me, 'take', began,
        CASE WHEN due_ms IS NOT NULL AND due_ms < fence_internal.lock_wait_ms() THEN due_ms END);
      due_ms := NULL;
    END LOOP;
  EXCEPTION WHEN no_data_found THEN  -- only a rollback releases the lock
    PERFORM fence_internal.commit_like_a_write();
    RETURN ROW(to_jsonb(false), rest);
  END;
  me.epoch := coalesce(r.epoch, 0);
  owned := r.writer IS NOT NULL AND r.deleted_at IS NULL;
  asserted := fence_internal.own_assertion(me);
  -- The assertion opens the key's protected rows. A write to the log checks the record, too.
  PERFORM fence_internal.replace_assertion(me);
  IF fence_internal.was_asserted(me, r.holder) THEN
    SELECT * INTO evicted, rest
    FROM fence_internal.begin_on_holders(me, NULL, fence_internal.setting_ms('evict_after'));
  END IF;
  PERFORM CASE WHEN owned
      THEN fence_internal.record_end(r, 'depose', evicted, renewed_ms => asserted.lease_ms) END,
    CASE WHEN NOT owned THEN fence_internal.commit_like_a_write() END,
    fence_internal.end_ownership(me.ns, me.key),
    fence_internal.keep_lock(fence_internal.deadline_lock(@depose_honoured_ms));
  RAISE LOG '%',
    fence_internal.escaped(format(
      'role %s called fence_depose for key %s in namespace %s, which %s',
      to_json(fence_internal.caller()), to_json(me.key), to_json(me.ns),
      CASE WHEN owned THEN 'was owned at epoch ' || r.epoch ELSE 'had no owner' END));
  RETURN ROW(to_jsonb(owned), rest);
END $$;

-- [no search_path] It qualifies every name.
CREATE FUNCTION fence.fence_depose(namespace text, key text, epoch bigint DEFAULT NULL)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := pg_catalog.clock_timestamp();
  due_ms bigint;
  done fence_internal.outcome;
BEGIN
  LOOP
    done := fence_internal.depose(current_user, namespace, key, epoch, began, due_ms);
    IF done.evictions IS NOT NULL THEN
      due_ms := (fence_internal.evict_as_caller(done.evictions)).due_ms;
    END IF;
    EXIT WHEN done.result IS NOT NULL;
  END LOOP;
  RETURN pg_catalog.bool(done.result);
END $$;
