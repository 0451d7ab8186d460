-- fence_sweep, and what it shares with fence_purge.

-- Locks the key, and then keeps fence_renew_many from its lease. Returns false if that would mean a
-- wait, or if the record no longer has this epoch. The caller keeps the locks; see keep_lock.
CREATE FUNCTION fence_internal.lock_for_removal(me fence_internal.claimant)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  LOCK fence_internal.record IN ROW EXCLUSIVE MODE;  -- first, as in fence_test_reset
  IF NOT pg_try_advisory_xact_lock(fence_internal.key_lock(me.ns, me.key)) THEN
    RETURN false;
  -- If another call has removed the key, try_lock_lease would leave a lease without a record.
  ELSIF (fence_internal.read_record(me)).epoch IS DISTINCT FROM me.epoch THEN
    RETURN false;
  ELSIF fence_internal.is_free(fence_internal.renewing_lock()) THEN
    RETURN true;
  END IF;
  -- Unlike try_lock_lease, this takes no subtransaction ID for each key.
  PERFORM FROM fence_internal.lease AS l WHERE (l.namespace, l.key) = (me.ns, me.key)
  FOR UPDATE SKIP LOCKED;
  RETURN FOUND OR fence_internal.try_lock_lease(me, 1);
END $$;

-- Under those locks, removes what is left of a key whose record has been deleted.
CREATE FUNCTION fence_internal.forget_key(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.erase(me);
  DELETE FROM fence_internal.handover AS h WHERE (h.namespace, h.key) = (me.ns, me.key);
  DELETE FROM fence_internal.released AS k WHERE (k.namespace, k.key) = (me.ns, me.key);
  DELETE FROM fence_internal.history AS h WHERE (h.namespace, h.key) = (me.ns, me.key);
END $$;

-- Waits for another open sweep or purge only if the floor must rise. The SET clause restores the
-- caller's timeout.
CREATE FUNCTION fence_internal.raise_floor(ns text, epoch bigint, wait_ms bigint)
RETURNS void SET lock_timeout = 1 LANGUAGE plpgsql AS $$
BEGIN
  PERFORM set_config('lock_timeout', wait_ms::text, true);
  INSERT INTO fence_internal.namespace AS n SELECT ns, epoch
  WHERE NOT EXISTS (
    SELECT FROM fence_internal.namespace AS one WHERE one.namespace = ns AND one.floor >= epoch)
  ON CONFLICT (namespace) DO UPDATE SET floor = greatest(n.floor, excluded.floor);
EXCEPTION WHEN lock_not_available THEN
  RAISE lock_not_available
      USING MESSAGE = format('could not raise the floor of namespace "%s" within %s ms, because'
          ' another sweep or purge has not committed',
        fence_internal.plain(ns, @shown_name_bytes), wait_ms),
    HINT = 'retry; if that session is paused, end it with pg_terminate_backend';
END $$;

-- With jobs, a job's values do not count. fence.started does, or a job with an interval would run
-- early.
CREATE FUNCTION fence_internal.has_values(r fence_internal.record, jobs boolean)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (
    SELECT FROM fence_internal.value AS v
    WHERE (v.namespace, v.key) = (r.namespace, r.key) AND v.epoch > r.buried AND v.value IS NOT NULL
      AND NOT (jobs AND v.name IN (
        'fence.tick', 'fence.attempted', 'fence.finished', 'fence.skipped', 'fence.step'))
      AND v.epoch = (SELECT max(latest.epoch) FROM fence_internal.value AS latest
        WHERE (latest.namespace, latest.key, latest.name) = (v.namespace, v.key, v.name)));
END $$;

-- How long ago the lease of the record's owner ended. Negative while it runs, and NULL without one.
CREATE FUNCTION fence_internal.ms_since_lease(r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  term_began_us bigint := pg_sequence_last_value('fence_internal.term_began');
BEGIN
  RETURN (SELECT fence_internal.ms_since(fence_internal.lease_began(l, term_began_us)) - l.length_ms
    FROM fence_internal.lease AS l
    WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch) AND l.length_ms > 0
      AND r.writer IS NOT NULL);
END $$;

-- The epoch of the key whose handover is h if a sweep may remove it, or NULL. These are the rules
-- of core/lease/sweep.cc. Each is read only if those before it hold.
CREATE FUNCTION fence_internal.sweepable_epoch(h fence_internal.handover, age_ms bigint,
  jobs boolean)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(h.namespace, h.key, NULL, NULL);
  r fence_internal.record;
BEGIN
  IF fence_internal.ms_between(h.at, clock_timestamp()) < age_ms THEN
    RETURN NULL;
  END IF;
  r := fence_internal.read_record(me);
  RETURN CASE
    WHEN r.epoch IS DISTINCT FROM h.epoch THEN NULL
    -- After a failover, epochs come from the clock. Above such a floor they would repeat.
    WHEN r.epoch > extract(epoch FROM clock_timestamp()) * 1000000 THEN NULL
    WHEN fence_internal.ms_between(r.deleted_at, clock_timestamp()) < age_ms THEN NULL
    WHEN fence_internal.log_end(r) >= 0 THEN NULL
    WHEN fence_internal.has_values(r, jobs) THEN NULL
    WHEN fence_internal.ms_since_lease(r) < age_ms THEN NULL
    WHEN fence_internal.has_holders(r.holder) THEN NULL
    WHEN (fence_internal.own_assertion(me)).key IS NOT NULL THEN NULL
    ELSE r.epoch END;
END $$;

CREATE FUNCTION fence.fence_sweep(namespace text, older_than_ms bigint, after text,
  jobs boolean DEFAULT false)
RETURNS jsonb SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant :=
    ROW(fence_internal.checked(namespace, @longest_name, @bad_namespace), NULL, 0, NULL);
  h fence_internal.handover;
  examined integer := 0;
  removed integer := 0;
  locks boolean := false;
  highest bigint;
BEGIN
  PERFORM fence_internal.require(older_than_ms >= 0, @bad_sweep_age, me.ns),
    CASE WHEN octet_length(after) > 0
      THEN fence_internal.checked(after, @longest_key, @bad_sweep_after, me.ns) END,
    fence_internal.require(jobs IS NOT NULL, @bad_jobs, me.ns);
  PERFORM fence_internal.admit(me, 'own');
  PERFORM fence_internal.check_isolation(me, 'sweep keys'), fence_internal.check_home(me.ns);
  FOR h IN
    SELECT * FROM fence_internal.handover AS one
    WHERE one.namespace = me.ns AND one.key > coalesce(after, '') COLLATE "C"
    ORDER BY one.key LIMIT @most_swept
  LOOP
    examined := examined + 1;
    me.key := h.key;
    -- Before the lock too, so that it never delays the owner of a key that stays.
    me.epoch := fence_internal.sweepable_epoch(h, older_than_ms, jobs);
    CONTINUE WHEN me.epoch IS NULL;
    locks := locks OR fence_internal.forbid_prepare();
    CONTINUE WHEN NOT fence_internal.lock_for_removal(me);
    SELECT * INTO h FROM fence_internal.handover AS one
    WHERE (one.namespace, one.key) = (me.ns, me.key);
    CONTINUE WHEN fence_internal.sweepable_epoch(h, older_than_ms, jobs) IS NULL;
    -- A revocation locks records without their keys.
    DELETE FROM fence_internal.record
    WHERE ctid = (
        SELECT r.ctid FROM fence_internal.record AS r
        WHERE (r.namespace, r.key) = (me.ns, me.key) FOR UPDATE SKIP LOCKED);
    CONTINUE WHEN NOT FOUND;
    PERFORM fence_internal.forget_key(me), fence_internal.leave_line(me, NULL);
    highest := greatest(highest, me.epoch);
    removed := removed + 1;
  END LOOP;
  IF removed > 0 THEN
    PERFORM fence_internal.raise_floor(me.ns, highest, fence_internal.lock_wait_ms());
  END IF;
  RETURN jsonb_build_object('removed', removed,
    'next', CASE examined WHEN @most_swept THEN me.key END);
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;
