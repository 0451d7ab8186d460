-- Leases on keys. They decide who may acquire, and no write reads them, so the clock cannot let two
-- owners write.

-- After a promotion or adoption a lease runs its full length again, because renewals may be lost. A restart loses
-- none, since each is flushed.
CREATE FUNCTION fence_internal.ms_left(l fence_internal.lease, term_began_us bigint) RETURNS bigint LANGUAGE sql
RETURN greatest(0, l.length_ms - greatest(0, fence_internal.ms_since(greatest(l.renewed_at, to_timestamp(term_began_us / 1e6::float8)))));

-- What is left of the lease of the record's owner. It counts a renewal or release that this transaction has not yet committed.
CREATE FUNCTION fence_internal.lease_left_ms(r fence_internal.record) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  left_ms bigint;
BEGIN
  IF r.writer IS NULL OR r.deleted_at IS NOT NULL THEN
    RETURN 0;
  END IF;
  SELECT fence_internal.ms_left(l, pg_sequence_last_value('fence_internal.term_began')) INTO left_ms
  FROM fence_internal.lease AS l WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch);
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    left_ms := coalesce((SELECT CASE WHEN a.released THEN 0 ELSE greatest(a.lease_ms, left_ms) END FROM fence_internal.assertion AS a
      WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), r.namespace, r.key)), left_ms);
  END IF;
  RETURN coalesce(left_ms, 0);
END $$;

-- Under the key's lock. A longer lease stays, which the locked row decides, since two sessions may renew at once.
CREATE FUNCTION fence_internal.extend_lease(me fence_internal.claimant, lease_ms bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO fence_internal.lease AS l VALUES (me.ns, me.key, me.epoch, clock_timestamp(), lease_ms)
  ON CONFLICT (namespace, key) DO UPDATE SET epoch = me.epoch, renewed_at = excluded.renewed_at, length_ms = lease_ms
  WHERE l.epoch <> me.epoch OR fence_internal.ms_left(l, pg_sequence_last_value('fence_internal.term_began')) <= lease_ms;
END $$;

-- For how long a key that was not claimed at this site may have a lease that a failover or restore has lost.
CREATE FUNCTION fence_internal.missed_ms(r fence_internal.record) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  began_us bigint := coalesce(pg_sequence_last_value('fence_internal.wait_began'), 0);
BEGIN
  IF began_us = 0 OR r.site = fence_internal.site() THEN
    RETURN 0;
  END IF;
  RETURN greatest(0, fence_internal.setting_ms('failover_wait') - greatest(0, fence_internal.ms_since(to_timestamp(began_us / 1e6))));
END $$;

-- Whether no earlier waiter is left. One that has the key keeps its ticket until it commits, and counts
-- as gone, so that the next one evicts it if it is paused.
CREATE FUNCTION fence_internal.is_first(me fence_internal.claimant, own_ticket integer) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  -- The waiters may be waiting for this very transaction.
  RETURN EXISTS (SELECT FROM fence_internal.assertion AS a
    WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id_if_assigned(), me.ns, me.key))
    OR NOT EXISTS (SELECT FROM fence_internal.lock AS l GROUP BY l.pid
      HAVING bool_or(l.is_ticket AND l.queue = fence_internal.queue(me.ns, me.key) AND l.ticket < coalesce(own_ticket, 2147483647))
        AND NOT bool_or(l.id = fence_internal.key_lock(me.ns, me.key)));
END $$;

-- How much longer an acquire waits. While no lease runs, another claim is waited for until a paused one would have been evicted.
CREATE FUNCTION fence_internal.patience_ms(began timestamptz, wait_ms bigint, left_ms bigint) RETURNS bigint LANGUAGE sql
RETURN greatest(wait_ms, CASE left_ms WHEN 0 THEN fence_internal.setting_ms('evict_after') + 300 END) - fence_internal.ms_since(began);

CREATE FUNCTION fence.fence_acquire(namespace text, key text, lease_ms bigint DEFAULT @default_key_lease_ms, wait_ms bigint DEFAULT 0) RETURNS jsonb
SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  minted text := gen_random_uuid();
  me fence_internal.claimant := fence_internal.arguments(namespace, key, 0, minted);
  began timestamptz := clock_timestamp();
  told timestamptz := began;
  free_since timestamptz;
  patience_ms bigint;
  r fence_internal.record;
  missed_ms bigint := 0;
  left_ms bigint;
  ticket integer;
  last bigint;
BEGIN
  PERFORM fence_internal.require(lease_ms = 0 OR lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms, @bad_key_lease_ms, me.ns, me.key),
    fence_internal.require(wait_ms BETWEEN 0 AND @most_key_lease_ms, @bad_lease_wait_ms, me.ns, me.key),
    fence_internal.admit(me, 'own'), fence_internal.check_isolation(me);
  LOOP
    r := fence_internal.read_record(me);
    IF r.site = fence_internal.site() THEN
      missed_ms := 0;
    ELSE
      PERFORM fence_internal.check_home(me.ns);
      missed_ms := fence_internal.missed_ms(r);
    END IF;
    left_ms := greatest(fence_internal.lease_left_ms(r), missed_ms);
    free_since := CASE left_ms WHEN 0 THEN coalesce(free_since, clock_timestamp()) END;
    IF left_ms = 0 AND (fence_internal.is_free(fence_internal.waiting_lock(me.ns, me.key)) OR fence_internal.is_first(me, ticket)) THEN
      BEGIN
        IF pg_try_advisory_xact_lock(fence_internal.key_lock(me.ns, me.key)) OR fence_internal.lock_key(me, 'claim', free_since,
          fence_internal.ms_since(free_since) + fence_internal.patience_ms(began, wait_ms, 0)) THEN
          r := fence_internal.read_record(me);
          EXIT WHEN fence_internal.lease_left_ms(r) = 0;
          RAISE lock_not_available;  -- the owner has renewed, and only a rollback releases the lock
        END IF;
      EXCEPTION WHEN lock_not_available THEN
        CONTINUE;
      END;
    END IF;
    patience_ms := fence_internal.patience_ms(began, wait_ms, left_ms);
    IF patience_ms <= 0 THEN
      PERFORM fence_internal.refuse_owner(CASE left_ms WHEN 0 THEN @being_claimed WHEN missed_ms THEN @lease_missed
        ELSE @lease_running END, ROW(me.ns, me.key, NULL, NULL), r, jsonb_build_object('n', left_ms, 'remaining_ms', left_ms));
    ELSIF ticket IS NULL THEN
      PERFORM pg_advisory_xact_lock_shared(fence_internal.waiting_lock(me.ns, me.key));
      ticket := (SELECT coalesce(max(l.ticket), 0) + 1 FROM fence_internal.lock AS l
        WHERE l.is_ticket AND l.queue = fence_internal.queue(me.ns, me.key));
      PERFORM pg_advisory_xact_lock_shared(fence_internal.queue(me.ns, me.key), ticket);
    ELSIF fence_internal.ms_since(told) >= 1000 THEN
      -- Only a failed send tells a function that its client has gone. Such a waiter would keep the key idle for a whole lease.
      RAISE NOTICE 'fence_acquire is waiting for the key';
      told := clock_timestamp();
    END IF;
    -- Nothing can wake a function, so it polls, less often the longer it has waited.
    PERFORM pg_sleep(least(greatest(left_ms, 2), patience_ms, 2 + fence_internal.ms_since(began) / 10, 50) / 1000.0);
  END LOOP;
  IF ticket IS NOT NULL THEN
    RAISE NOTICE 'fence_acquire has finished waiting for the key';
  END IF;

  IF fence_internal.has_holders(r.holder) THEN
    PERFORM fence_internal.evict_holders(me, least(wait_ms - fence_internal.ms_since(began), fence_internal.setting_ms('commit_wait')));
  END IF;
  me.epoch := greatest(r.epoch, (SELECT n.floor FROM fence_internal.namespace AS n WHERE n.namespace = me.ns),
    pg_sequence_last_value('fence_internal.term_began'), 0);
  IF me.epoch = 9223372036854775807 THEN
    PERFORM fence_internal.refuse_owner(@epochs_used_up, ROW(me.ns, me.key, NULL, NULL), r);
  END IF;
  me.epoch := me.epoch + 1;
  last := fence_internal.take(me, minted);
  IF lease_ms > 0 THEN
    PERFORM fence_internal.extend_lease(me, lease_ms);
  END IF;
  IF ticket IS NOT NULL THEN  -- over TCP, only the second send fails
    RAISE NOTICE 'fence_acquire has claimed the key';
  END IF;
  RETURN jsonb_build_object('epoch', me.epoch::text, 'writer', minted, 'last', last::text, 'remaining_ms', lease_ms);
END $$;

CREATE FUNCTION fence.try_fence_acquire(namespace text, key text, lease_ms bigint DEFAULT @default_key_lease_ms, wait_ms bigint DEFAULT 0) RETURNS jsonb
LANGUAGE plpgsql AS $$
DECLARE
  detail text;
BEGIN
  RETURN fence.fence_acquire(namespace, key, lease_ms, wait_ms) || jsonb_build_object('owned', true);
EXCEPTION WHEN SQLSTATE 'ZF016' THEN
  GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
  RETURN detail::jsonb || jsonb_build_object('owned', false);
END $$;

-- A renewal and a release are stored at commit, so that a paused transaction locks no row that its successor needs.
CREATE FUNCTION fence.fence_renew(namespace text, key text, epoch bigint, writer text, lease_ms bigint DEFAULT @default_key_lease_ms) RETURNS jsonb
SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant;
  r fence_internal.record;
  left_ms bigint;
  added boolean;
BEGIN
  IF epoch IS NULL OR (lease_ms = 0 OR lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms) IS NOT TRUE THEN
    me := fence_internal.arguments(namespace, key, epoch, writer);
    PERFORM fence_internal.require(me.writer IS NOT NULL, @bad_writer, me.ns, me.key),
      fence_internal.require(lease_ms = 0 OR lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms, @bad_key_lease_ms, me.ns, me.key);
  END IF;
  r := fence_internal.admit_owner(namespace, key, epoch, writer);
  left_ms := fence_internal.lease_left_ms(r);
  added := fence_internal.add_assertion(r, true, lease_ms);
  RETURN jsonb_build_object('remaining_ms', greatest(lease_ms, left_ms));
END $$;

CREATE FUNCTION fence.fence_release(namespace text, key text, epoch bigint, writer text) RETURNS boolean
SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  began timestamptz := clock_timestamp();
  locked boolean := false;
  r fence_internal.record := fence_internal.read_record(me);
BEGIN
  IF (r.epoch = me.epoch AND r.writer = me.writer AND r.deleted_at IS NULL AND r.site = fence_internal.site()
    AND pg_has_role(fence_internal.caller(), r.grantee, 'USAGE')) IS NOT TRUE THEN
    PERFORM fence_internal.admit(me, 'own'), fence_internal.check_home(me.ns);
  END IF;
  LOOP
    IF ((r.epoch, r.writer) = (me.epoch, me.writer) AND r.deleted_at IS NULL) IS NOT TRUE THEN
      PERFORM fence_internal.check_snapshot(me);
      RETURN false;
    ELSIF r.site = fence_internal.site() THEN
      RETURN fence_internal.add_assertion(r, true, releases => true);
    ELSIF locked THEN  -- an owner from before a failover may end its lease, but must not get an assertion
      UPDATE fence_internal.record AS one SET writer = NULL WHERE (one.namespace, one.key) = (me.ns, me.key);
      RETURN true;
    END IF;
    locked := fence_internal.lock_key(me, 'release', began);
    r := fence_internal.read_record(me);
  END LOOP;
END $$;
