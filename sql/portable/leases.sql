-- Leases on keys. They decide who may acquire, and no write reads them, so the clock cannot let two
-- owners write.

-- What is left of the lease of the record's owner. It counts a renewal or release that this
-- transaction has not yet committed.
-- [no search_path]
CREATE FUNCTION fence_internal.lease_left_ms(r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  term_began_us bigint;
  left_ms bigint;
BEGIN
  IF r.writer IS NULL OR r.deleted_at IS NOT NULL THEN
    RETURN 0;
  END IF;
  term_began_us := pg_sequence_last_value('fence_internal.term_began');
  SELECT fence_internal.ms_left(l, term_began_us) INTO left_ms FROM fence_internal.lease AS l
  WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch);
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    left_ms := coalesce((
        SELECT CASE WHEN a.released THEN 0 ELSE greatest(a.lease_ms, left_ms) END
        FROM fence_internal.assertion AS a
        WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), r.namespace, r.key)),
      left_ms);
  END IF;
  RETURN coalesce(left_ms, 0);
END $$;

-- Under the key's lock. A longer lease stays, which the locked row decides, since two sessions may
-- renew at once.
-- [no search_path]
CREATE FUNCTION fence_internal.extend_lease(me fence_internal.claimant, lease_ms bigint)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  term_began_us bigint;
BEGIN
  -- No more is left of a lease than its length.
  UPDATE fence_internal.lease AS l
  SET epoch = me.epoch, renewed_at = clock_timestamp(), length_ms = lease_ms
  WHERE (l.namespace, l.key) = (me.ns, me.key) AND l.length_ms <= lease_ms;
  IF FOUND THEN
    RETURN;
  END IF;
  term_began_us := pg_sequence_last_value('fence_internal.term_began');
  INSERT INTO fence_internal.lease AS l
  VALUES (me.ns, me.key, me.epoch, clock_timestamp(), lease_ms)
  ON CONFLICT (namespace, key)
  DO UPDATE SET epoch = me.epoch, renewed_at = excluded.renewed_at, length_ms = lease_ms
  WHERE l.epoch <> me.epoch OR fence_internal.ms_left(l, term_began_us) <= lease_ms;
END $$;

-- Locks the row of the lease, which fence_renew_many may hold, inserting a void one if there is
-- none. The SET clause restores the caller's timeout.
CREATE FUNCTION fence_internal.try_lock_lease(me fence_internal.claimant, wait_ms integer)
RETURNS boolean SET lock_timeout = 1 LANGUAGE plpgsql AS $$
BEGIN
  PERFORM set_config('lock_timeout', wait_ms::text, true);
  INSERT INTO fence_internal.lease VALUES (me.ns, me.key, -1, clock_timestamp(), 0)
  ON CONFLICT (namespace, key) DO UPDATE SET epoch = -1 WHERE false;
  RETURN true;
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END $$;

-- The session whose fence_renew_many has locked that row, if it is known. Any other renewer may be
-- healthy, and must not be evicted in its place.
CREATE FUNCTION fence_internal.renewers(me fence_internal.claimant)
RETURNS SETOF integer LANGUAGE plpgsql AS $$
DECLARE
  locker xid := (SELECT l.xmax FROM fence_internal.lease AS l
    WHERE (l.namespace, l.key) = (me.ns, me.key));
BEGIN
  RETURN QUERY
  SELECT l.pid FROM fence_internal.hold AS l WHERE l.pid <> pg_backend_pid() GROUP BY l.pid
  HAVING bool_or(l.id = fence_internal.renewing_lock())
    AND (bool_or(l.id = coalesce(fence_internal.renewer_lock(locker),
        fence_internal.lease_lock(fence_internal.key_lock(me.ns, me.key))))
      OR l.pid IN (SELECT x.pid FROM pg_locks AS x
        WHERE x.transactionid = locker AND x.granted AND x.mode = 'ExclusiveLock'));
END $$;

-- Locks that row after a brief wait, or after evicting an idle renewer.
CREATE FUNCTION fence_internal.lock_lease(me fence_internal.claimant)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  listed_at timestamptz;
BEGIN
  IF fence_internal.try_lock_lease(me, 20) THEN
    RETURN true;
  END IF;
  listed_at := clock_timestamp();
  RETURN CASE
    WHEN (fence_internal.terminate_idle(me,
      ARRAY(SELECT fence_internal.renewers(me) EXCEPT SELECT fence_internal.honoured()),
      listed_at, fence_internal.setting_ms('evict_after'))).evicted IS NULL THEN false
    ELSE fence_internal.try_lock_lease(me, 300) END;
END $$;

-- Before the lease is written under the key's exclusive lock or its lease lock. Raises 55P03 after
-- commit_wait.
CREATE FUNCTION fence_internal.await_renewer(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := clock_timestamp();
BEGIN
  WHILE NOT (fence_internal.is_free(fence_internal.renewing_lock())
    OR fence_internal.lock_lease(me))
  LOOP
    -- Each attempt ends before the server would check for a deadlock.
    IF fence_internal.waits_for_us(ARRAY(SELECT fence_internal.renewers(me))) THEN
      RAISE deadlock_detected
          USING MESSAGE = 'deadlock detected with a session that is renewing this lease',
        HINT = 'retry the transaction';
    ELSIF fence_internal.ms_since(began) > fence_internal.setting_ms('commit_wait') THEN
      RAISE lock_not_available
          USING MESSAGE = concat('could not lock a lease that another session is renewing',
            fence_internal.held_by(ARRAY(SELECT fence_internal.renewers(me)))),
        HINT = 'retry; if that process is paused, end it with pg_terminate_backend';
    END IF;
  END LOOP;
END $$;

-- Under the key's exclusive lock. Leaves the key without an owner, if it has one.
-- [no search_path]
CREATE FUNCTION fence_internal.end_ownership(ns text, of_key text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  ended bigint;
BEGIN
  UPDATE fence_internal.record AS r SET writer = NULL
  WHERE (r.namespace, r.key) = (ns COLLATE "C", of_key COLLATE "C") AND r.writer IS NOT NULL
    AND r.deleted_at IS NULL
  RETURNING r.epoch INTO ended;
  IF FOUND THEN
    INSERT INTO fence_internal.handover VALUES (ns, of_key, ended, clock_timestamp(), true)
    ON CONFLICT (namespace, key)
    DO UPDATE SET epoch = ended, at = excluded.at, released = true, label = NULL;
  END IF;
END $$;

-- The short path of keep_release and end_ownership, once the commit has confirmed the owner. It is
-- for a hold that gets no row of history, because it was brief and its lease surely runs. Otherwise
-- it returns false and does nothing.
-- [no search_path]
CREATE FUNCTION fence_internal.end_brief_hold(a fence_internal.assertion)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF NOT a.claimed AND fence_internal.reads_latest() THEN
    LOCK fence_internal.record IN ROW EXCLUSIVE MODE;  -- first, as in fence_test_reset
    UPDATE fence_internal.handover AS h SET at = clock_timestamp(), released = true, label = NULL
    WHERE (h.namespace, h.key, h.epoch) = (a.namespace, a.key, a.epoch)
      AND h.at > clock_timestamp() - @least_recorded_hold_ms * interval '1 ms'
      AND (SELECT l.renewed_at <= clock_timestamp()
          AND fence_internal.ms_since(l.renewed_at) < l.length_ms
        FROM fence_internal.lease AS l
        WHERE (l.namespace, l.key, l.epoch) = (a.namespace, a.key, a.epoch));
  END IF;
  IF FOUND THEN
    UPDATE fence_internal.record AS r SET writer = NULL
    WHERE (r.namespace, r.key) = (a.namespace, a.key);
  END IF;
  RETURN FOUND;
END $$;

-- A rival may have won the key and paused before its commit. The commit of a renewal waits for that
-- claim, but can evict it only with the installer's privileges. If those are not enough, this
-- returns the eviction for the wrapper, and otherwise NULL. Its busy_ms says how soon a paused
-- rival is due, unless the commit would not wait that long either.
CREATE FUNCTION fence_internal.begin_on_rival(me fence_internal.claimant)
RETURNS fence_internal.eviction[] LANGUAGE plpgsql AS $$
DECLARE
  listed_at timestamptz := clock_timestamp();
  after_ms bigint := fence_internal.setting_ms('evict_after');
  pids integer[];
  honoured_ms bigint;
  due_ms bigint;
BEGIN
  -- fence_renew may have skipped admit, and may have a snapshot from before its successor.
  PERFORM fence_internal.check_unrestricted(), fence_internal.check_snapshot(me);
  pids := (fence_internal.terminate_idle(me, fence_internal.lockers(me), listed_at, NULL))
    .unreached;
  honoured_ms := fence_internal.honoured_ms(pids);
  due_ms := coalesce(honoured_ms, 0) + after_ms + 300;
  RETURN CASE WHEN pids <> '{}' THEN ARRAY[ROW(ROW(me.ns, me.key, NULL, NULL),
    CASE WHEN honoured_ms IS NULL THEN pids ELSE '{}' END, listed_at, after_ms,
    CASE WHEN due_ms <= fence_internal.lock_wait_ms() THEN due_ms END,
    fence_internal.grace_ms())::fence_internal.eviction] END;
END $$;

-- A renewal and a release are stored at commit, so that a paused transaction locks no row that its
-- successor needs.
-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.renew(invoker fence_internal.invoker, namespace text, key text,
  epoch bigint, writer text, lease_ms bigint)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
  me fence_internal.claimant;
  r fence_internal.record;
  left_ms bigint;
  added boolean;
  rest fence_internal.eviction[];
BEGIN
  IF NOT fence_internal.may_call(invoker, 'fence.fence_renew(text, text, bigint, text, bigint)')
  THEN
    PERFORM fence_internal.refuse_call('fence.fence_renew(text, text, bigint, text, bigint)');
  -- Like assert_at_once, for a renewal that is at least as long as the stored lease, comes before
  -- that ends, and has nobody to evict.
  ELSIF pg_current_xact_id_if_assigned() IS NULL
    AND current_setting('transaction_read_only') = 'off'
    AND lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms
  THEN
    INSERT INTO fence_internal.assertion(namespace, key, epoch, writer, lease_ms)
    SELECT one.namespace, one.key, one.epoch, one.writer, lease_ms FROM fence_internal.record AS one
    WHERE (one.namespace, one.key) = (namespace COLLATE "C", key COLLATE "C")
      AND CASE WHEN fence_internal.repeats_claim(one, epoch, writer) AND lease_ms >= (
          SELECT l.length_ms FROM fence_internal.lease AS l
          WHERE (l.namespace, l.key) = (namespace COLLATE "C", key COLLATE "C")
            AND clock_timestamp() < l.renewed_at + l.length_ms * interval '1 ms')
          AND NOT fence_internal.has_earlier_holders(one.holder)
        THEN fence_internal.keep_lock(one.holder) END;
  END IF;
  IF FOUND THEN
    RETURN ROW(jsonb_build_object('remaining_ms', lease_ms), rest);
  ELSIF epoch IS NULL
    OR (lease_ms = 0 OR lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms) IS NOT TRUE
  THEN
    me := fence_internal.arguments(namespace, key, epoch, writer);
    PERFORM fence_internal.require(me.writer IS NOT NULL, @bad_writer, me.ns, me.key),
      fence_internal.require(
        lease_ms = 0 OR lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms,
        @bad_key_lease_ms, me.ns, me.key);
  END IF;
  r := fence_internal.admit_owner(namespace, key, epoch, writer);
  left_ms := fence_internal.lease_left_ms(r);
  added := fence_internal.add_assertion(r, true, lease_ms);
  IF lease_ms > 0 THEN
    rest := CASE WHEN fence_internal.is_claimed(fence_internal.key_lock(r.namespace, r.key))
        THEN fence_internal.begin_on_rival(ROW(r.namespace, r.key, r.epoch, r.writer)) END
      || fence_internal.begin_on_predecessors(r, writer);
  END IF;
  RETURN ROW(jsonb_build_object('remaining_ms', greatest(lease_ms, left_ms)), rest);
END $$;

-- The wrapper's part. Behind a rival it repeats the renewal until that is due, so that each
-- eviction follows a check of the owner. Returns the last result.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.finish_renewal(done fence_internal.outcome, namespace text, key text,
  epoch bigint, writer text, lease_ms bigint)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := clock_timestamp();
  due_ms bigint := done.evictions[1].busy_ms;
BEGIN
  LOOP
    PERFORM fence_internal.evict_as_caller(done.evictions);
    EXIT WHEN done.evictions[1].busy_ms IS NULL
      OR (fence_internal.ms_since(began) < due_ms) IS NOT TRUE;
    PERFORM pg_sleep(0.05);
    done := fence_internal.renew(current_user, namespace, key, epoch, writer, lease_ms);
  END LOOP;
  RETURN done.result;
END $$;

-- [no search_path] It qualifies every name.
CREATE FUNCTION fence.fence_renew(namespace text, key text, epoch bigint, writer text,
  lease_ms bigint DEFAULT @default_key_lease_ms)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  done fence_internal.outcome :=
    fence_internal.renew(current_user, namespace, key, epoch, writer, lease_ms);
BEGIN
  IF done.evictions IS NOT NULL THEN
    RETURN fence_internal.finish_renewal(done, namespace, key, epoch, writer, lease_ms);
  END IF;
  RETURN done.result;
END $$;

-- One attempt to wait for another session's claim or depose. It keeps no lock, which would block a
-- successor if the caller paused.
CREATE FUNCTION fence_internal.await_claim(me fence_internal.claimant, began timestamptz)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted();  -- the wait may evict, which no error takes back
  IF fence_internal.lock_key(me, 'commit', began) THEN
    RAISE no_data_found;  -- only a rollback releases the lock
  END IF;
  RETURN false;
EXCEPTION WHEN no_data_found THEN
  RETURN true;
END $$;

CREATE FUNCTION fence.fence_release(namespace text, key text, epoch bigint, writer text)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant;
  began timestamptz;
  -- Always tested before the record is read. A claim that commits between a read and a later test
  -- would show in neither.
  claimed boolean := fence_internal.is_claimed(fence_internal.key_lock(namespace, key));
  locked boolean := false;
  r fence_internal.record;
BEGIN
  IF NOT claimed AND fence_internal.assert_at_once(namespace, key, epoch, writer, true) THEN
    RETURN true;
  END IF;
  me := fence_internal.arguments(namespace, key, epoch, writer);
  began := clock_timestamp();
  r := fence_internal.read_record(me);
  IF (r.epoch = me.epoch AND r.writer = me.writer AND r.deleted_at IS NULL
    AND r.site = fence_internal.site()
    AND pg_has_role(fence_internal.caller(), r.grantee, 'USAGE')) IS NOT TRUE
  THEN
    PERFORM fence_internal.admit(me, 'own'), fence_internal.check_home(me.ns);
  END IF;
  LOOP
    IF fence_internal.judge_owner(r, me) IS NOT NULL THEN
      PERFORM fence_internal.check_late_release(me, r);
    END IF;
    IF ((r.epoch, r.writer) = (me.epoch, me.writer) AND r.deleted_at IS NULL) IS NOT TRUE THEN
      PERFORM fence_internal.check_snapshot(me), fence_internal.commit_like_a_write();
      RETURN false;
    ELSIF r.site = fence_internal.site() THEN
      -- The commit would have to wait anyway. Waiting now makes the result true to what happens.
      IF NOT claimed THEN
        RETURN fence_internal.add_assertion(r, true, releases => true);
      END IF;
      claimed := NOT fence_internal.await_claim(me, began);
    -- An owner from before a failover may end its lease, but must not get an assertion.
    ELSIF locked THEN
      PERFORM fence_internal.record_end(r, 'release', 0),
        fence_internal.end_ownership(me.ns, me.key), fence_internal.forbid_prepare();
      RETURN true;
    ELSE
      locked := fence_internal.lock_key(me, 'release', began);
    END IF;
    r := fence_internal.read_record(me);
  END LOOP;
END $$;

CREATE FUNCTION fence.fence_resign(namespace text, key text, writer text)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, 0, writer);
  r fence_internal.record := fence_internal.read_record(me);
  released boolean := false;
BEGIN
  -- Clients repeat this call without end, so with nothing to release it waits for no standby.
  IF r.writer = me.writer AND r.deleted_at IS NULL THEN
    released := fence.fence_release(namespace, key, r.epoch, writer);
  ELSE
    PERFORM fence_internal.admit(me, 'own'),
      fence_internal.check_home(me.ns),
      fence_internal.check_snapshot(me);
  END IF;
  RETURN fence_internal.leave_line(me, NULL) OR released;
END $$;
