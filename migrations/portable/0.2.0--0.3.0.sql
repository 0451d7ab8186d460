-- The SQL edition from 0.2.0 to 0.3.0. Each object is a copy of the one in sql/portable/, where it is
-- explained, with the settings that privileges.sql gives it.

CREATE OR REPLACE FUNCTION fence.fence_version() RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE sql
SET search_path = pg_catalog, pg_temp AS $$SELECT '0.3.0'$$;

ALTER FUNCTION fence_internal.plain STABLE;
ALTER FUNCTION fence_internal.refuse STABLE;
ALTER FUNCTION fence_internal.require STABLE;
ALTER FUNCTION fence_internal.name_fault STABLE;
ALTER FUNCTION fence_internal.checked STABLE;
EXECUTE (SELECT string_agg(format('ALTER FUNCTION %s PARALLEL SAFE', p.oid::regprocedure), ';') FROM pg_proc AS p
  WHERE p.pronamespace = 'fence'::regnamespace AND p.proname IN ('fence_key', 'fence_fingerprint'));

CREATE OR REPLACE FUNCTION fence.fence_fingerprint(writer text) RETURNS text IMMUTABLE PARALLEL SAFE SECURITY DEFINER LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$
BEGIN
  PERFORM fence_internal.require(writer COLLATE "C" ~* '^(([0-9a-f]{4}-{0,1}){7}[0-9a-f]{4}|[{]([0-9a-f]{4}-{0,1}){7}[0-9a-f]{4}[}])$', @bad_writer);
  RETURN fence_internal.fingerprint(sha256(uuid_send(writer::uuid)));
END $$;

DROP FUNCTION fence_internal.evict, fence_internal.evict_holders;

CREATE FUNCTION fence_internal.evict(me fence_internal.claimant, pids integer[],
  OUT evicted integer[], OUT spared integer[], OUT due_ms bigint) SET client_min_messages = error LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  after_ms bigint := fence_internal.setting_ms('evict_after');
  one record;
BEGIN
  PERFORM pg_stat_clear_snapshot();
  FOR one IN
    SELECT a.pid, CASE WHEN a.wait_event = 'ClientRead' AND a.pid NOT IN (SELECT c.pid FROM pg_stat_progress_copy AS c)
      THEN fence_internal.ms_since(a.state_change) END AS idle_ms
    FROM pg_stat_activity AS a JOIN pg_roles AS r ON r.oid = a.usesysid
    WHERE a.pid = ANY (pids) AND a.state_change IS NOT NULL
      AND (pg_has_role(r.oid, 'USAGE') OR pg_has_role('pg_signal_backend', 'USAGE'))
      AND r.rolsuper <= (SELECT own.rolsuper FROM pg_roles AS own WHERE own.rolname = current_user)
  LOOP
    IF one.idle_ms IS NULL OR one.idle_ms < after_ms THEN
      spared := spared || one.pid;
      due_ms := least(due_ms, after_ms - one.idle_ms);
    ELSIF pg_terminate_backend(one.pid) THEN
      evicted := evicted || one.pid;
      RAISE WARNING 'fence terminated process %, which was idle in a transaction for % ms, so that process % can use key %',
        one.pid, one.idle_ms, pg_backend_pid(), fence_internal.escaped(to_json(me.ns || '/' || me.key)::text);
    END IF;
  END LOOP;
END $$;

CREATE FUNCTION fence_internal.evict_holders(me fence_internal.claimant, busy_ms bigint DEFAULT 0) RETURNS bigint LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  began timestamptz := clock_timestamp();
  last_busy timestamptz := began;
  pids integer[];
  ended integer[] := '{}';
  round record;
BEGIN
  LOOP
    pids := ARRAY(SELECT l.pid FROM fence_internal.lock AS l
      WHERE l.held = fence_internal.holder_lock(me.ns, me.key, 0) AND l.pid <> pg_backend_pid());
    EXIT WHEN pids = '{}';
    round := fence_internal.evict(me, ARRAY(SELECT unnest(pids) EXCEPT SELECT unnest(ended)));
    ended := ended || round.evicted;
    IF fence_internal.ms_since(began) < busy_ms AND EXISTS (SELECT FROM pg_locks AS l JOIN pg_class AS c ON c.oid = l.relation
      WHERE l.pid = ANY (round.spared) AND l.mode <> 'AccessShareLock' AND c.relkind = 'r'
        AND c.relnamespace <> 'fence_internal'::regnamespace AND pg_backend_pid() <> ALL (pg_blocking_pids(l.pid))) THEN
      last_busy := clock_timestamp();
    ELSIF round.due_ms IS NULL AND NOT pids && ended
      OR fence_internal.ms_since(last_busy) > fence_internal.setting_ms('evict_after') + 300 THEN
      EXIT;
    END IF;
    PERFORM pg_sleep(least(10 + fence_internal.ms_since(began) / 50, 50) / 1000.0);
  END LOOP;
  RETURN cardinality(ended);
END $$;

-- ALTER DEFAULT PRIVILEGES may have given the new functions to others than PUBLIC too.
REVOKE ALL ON FUNCTION fence_internal.evict, fence_internal.evict_holders FROM PUBLIC;
EXECUTE coalesce((SELECT string_agg(format('REVOKE ALL ON FUNCTION %s FROM %s', p.oid::regprocedure, a.grantee::regrole), ';')
  FROM pg_proc AS p, aclexplode(p.proacl) AS a
  WHERE p.pronamespace = 'fence_internal'::regnamespace AND p.proname IN ('evict', 'evict_holders') AND a.grantee <> p.proowner), '');

CREATE OR REPLACE FUNCTION fence_internal.lock_key(me fence_internal.claimant, purpose text, began timestamptz, most_ms bigint DEFAULT NULL)
RETURNS boolean LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  wanted bigint := fence_internal.key_lock(me.ns, me.key);
  callers_timeout text;
  waited_ms bigint;
  slice_ms bigint;
  pids integer[];
BEGIN
  IF (CASE purpose WHEN 'commit' THEN pg_try_advisory_xact_lock_shared(wanted) ELSE pg_try_advisory_xact_lock(wanted) END) THEN
    RETURN true;
  END IF;
  callers_timeout := current_setting('lock_timeout');
  waited_ms := fence_internal.ms_since(began);
  slice_ms := coalesce(most_ms, least(fence_internal.setting_ms('commit_wait'),
    nullif(extract(epoch FROM callers_timeout::interval) * 1000, 0))) - waited_ms;
  IF slice_ms <= 0 AND most_ms IS NULL THEN
    RAISE lock_not_available USING MESSAGE = format('could not lock key "%s/%s" within %s ms',
      fence_internal.plain(me.ns, 64), fence_internal.plain(me.key, 64), waited_ms),
      HINT = 'retry, and run fence_doctor to see whether Fence can evict paused sessions';
  END IF;
  IF waited_ms >= 20 THEN  -- pg_locks is too expensive for an ordinary wait
    pids := ARRAY(SELECT l.pid FROM fence_internal.lock AS l WHERE l.id = wanted AND l.pid <> pg_backend_pid());
    -- The server would let the new owner lose, whose wait for our row began first.
    IF purpose <> 'claim' AND EXISTS (SELECT FROM unnest(pids) AS p(pid) WHERE pg_backend_pid() = ANY (pg_blocking_pids(p.pid))) THEN
      RAISE deadlock_detected USING MESSAGE = 'deadlock detected between this commit and a claim of its key',
        HINT = 'retry the transaction';
    END IF;
    slice_ms := least(slice_ms, (fence_internal.evict(me, pids)).due_ms);
  END IF;
  BEGIN
    PERFORM set_config('lock_timeout',
      greatest(1, least(slice_ms, greatest(waited_ms, 20), CASE WHEN purpose <> 'claim' THEN 100 END))::text, true);
    PERFORM CASE purpose WHEN 'commit' THEN pg_advisory_xact_lock_shared(wanted) ELSE pg_advisory_xact_lock(wanted) END;
    PERFORM set_config('lock_timeout', callers_timeout, true);
    RETURN true;
  EXCEPTION WHEN lock_not_available THEN
    -- If both timeouts are pending, the server reports only the earlier one.
    IF purpose = 'claim' AND clock_timestamp() - statement_timestamp() > nullif(current_setting('statement_timeout')::interval, '0') THEN
      RAISE query_canceled USING MESSAGE = 'canceling statement due to statement timeout';
    END IF;
    RETURN false;
  END;
END $$;

CREATE OR REPLACE FUNCTION fence.fence_acquire(namespace text, key text, lease_ms bigint DEFAULT 30000, wait_ms bigint DEFAULT 0) RETURNS jsonb
SECURITY DEFINER LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$
DECLARE
  minted text := gen_random_uuid();
  me fence_internal.claimant := fence_internal.arguments(namespace, key, 0, minted);
  began timestamptz := clock_timestamp();
  told timestamptz := began;
  free_since timestamptz;
  patience_ms bigint;
  r fence_internal.record;
  left_ms bigint;
  ticket integer;
  last bigint;
BEGIN
  PERFORM fence_internal.require(lease_ms = 0 OR lease_ms BETWEEN 100 AND 86400000, @bad_key_lease_ms, me.ns, me.key),
    fence_internal.require(wait_ms BETWEEN 0 AND 86400000, @bad_lease_wait_ms, me.ns, me.key),
    fence_internal.admit(me, 'own'), fence_internal.check_home(me.ns), fence_internal.check_isolation(me);
  LOOP
    r := fence_internal.read_record(me);
    left_ms := greatest(fence_internal.remaining_ms(me), fence_internal.missed_ms(r));
    free_since := CASE left_ms WHEN 0 THEN coalesce(free_since, clock_timestamp()) END;
    -- While no lease runs, another claim is waited for until a paused one would have been evicted.
    patience_ms := greatest(wait_ms, CASE left_ms WHEN 0
      THEN fence_internal.setting_ms('evict_after') + 300 END) - fence_internal.ms_since(began);
    IF left_ms = 0 AND (r.epoch IS NULL AND ticket IS NULL OR fence_internal.is_first(me, ticket)) THEN
      BEGIN
        IF fence_internal.lock_key(me, 'claim', free_since, fence_internal.ms_since(free_since) + patience_ms) THEN
          EXIT WHEN fence_internal.remaining_ms(me) = 0;
          RAISE lock_not_available;  -- the owner has renewed, and only a rollback releases the lock
        END IF;
      EXCEPTION WHEN lock_not_available THEN
        CONTINUE;
      END;
    END IF;
    IF patience_ms <= 0 THEN
      PERFORM fence_internal.refuse_owner(CASE left_ms WHEN 0 THEN @being_claimed WHEN fence_internal.missed_ms(r) THEN @lease_missed
        ELSE @lease_running END, ROW(me.ns, me.key, NULL, NULL), r, jsonb_build_object('n', left_ms, 'remaining_ms', left_ms));
    ELSIF ticket IS NULL THEN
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

  r := fence_internal.read_record(me);
  IF r.epoch IS NOT NULL THEN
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
