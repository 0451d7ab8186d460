-- Eviction. Any role may see and terminate its own sessions, and an old and a new owner usually log
-- in as the same role. So a call that evicts has a wrapper and a body, as callers.sql describes.
-- The body decides whom to evict, evicts those that the installer can, and returns the rest with
-- its result. The wrapper passes that to evict_as_caller.
--
-- A body that is blocked by such a session returns no result, and is called again.

-- What is left to evict. It needs no protection, because it is carried out with the privileges of
-- whoever presents it.
CREATE TYPE fence_internal.eviction AS (
  me fence_internal.claimant,  -- the key; the epoch only if the caller does not have the key's lock
  pids integer[],              -- NULL means the key's holders, which are waited for
  listed_at timestamptz,       -- a time before the pids were read
  after_ms bigint,             -- evict_after; NULL means that the pids are only named
  busy_ms bigint,              -- see end_holders, and with pids begin_on_rival
  grace_ms bigint);            -- see warn_of; NULL means no warning

CREATE TYPE fence_internal.outcome AS (result jsonb, evictions fence_internal.eviction[]);

-- [PUBLIC may execute] It tells only what fence_evict would.
CREATE FUNCTION fence_internal.is_superseded(invoker fence_internal.invoker, namespace text,
  key text, epoch bigint)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, epoch, NULL);
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.fence_evict(text, text, bigint, text)'),
    fence_internal.admit(me, 'own');
  IF (fence_internal.read_record(me)).epoch > me.epoch THEN
    RETURN true;
  END IF;
  PERFORM fence_internal.check_snapshot(me);
  RETURN false;
END $$;

-- Evicts the key's holders, waiting for those that are idle but not yet due, and until they have
-- released their locks. evicted is their number.
--
-- For busy_ms it also waits for busy holders that may have locked the application's rows. They can
-- still pause, and no function runs while the successor's UPDATE waits for such a row.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.end_holders(me fence_internal.claimant, after_ms bigint,
  busy_ms bigint, OUT evicted bigint, OUT unreached integer[])
LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := clock_timestamp();
  last_busy timestamptz := began;
  listed_at timestamptz;
  pids integer[];
  ended integer[] := '{}';
  round record;
BEGIN
  LOOP
    unreached := '{}';
    listed_at := clock_timestamp();
    pids := ARRAY(SELECT l.pid FROM fence_internal.hold AS l
      WHERE l.held = fence_internal.holder_lock(me.ns, me.key, 0) AND l.pid <> pg_backend_pid()
      EXCEPT SELECT fence_internal.honoured_claimants(me));
    -- fence_evict does not lock the key. So the record is read after the list, which then has no
    -- successor.
    EXIT WHEN pids = '{}' OR me.epoch IS NOT NULL
      AND fence_internal.is_superseded(current_user, me.ns, me.key, me.epoch);
    round := fence_internal.terminate_idle(me,
      ARRAY(SELECT unnest(pids) EXCEPT SELECT unnest(ended)), listed_at, after_ms);
    ended := ended || round.evicted;
    unreached := round.unreached;
    IF fence_internal.ms_since(began) < busy_ms
      AND EXISTS (
        SELECT FROM pg_locks AS l JOIN pg_class AS c ON c.oid = l.relation
        WHERE l.pid = ANY (round.spared) AND l.mode <> 'AccessShareLock' AND c.relkind = 'r'
          AND c.relnamespace <> 'fence_internal'::regnamespace
          AND NOT fence_internal.waits_for_us(ARRAY[l.pid]))
    THEN
      last_busy := clock_timestamp();
    ELSIF round.due_ms IS NULL AND NOT pids && ended
      OR fence_internal.ms_between(last_busy, listed_at) > after_ms + 300
    THEN
      EXIT;
    END IF;
    PERFORM pg_sleep(least(10 + fence_internal.ms_since(began) / 50, 50) / 1000.0);
  END LOOP;
  evicted := cardinality(ended);
END $$;

-- Another role's healthy transaction looks like a paused one, but ends sooner than this.
CREATE FUNCTION fence_internal.grace_ms() RETURNS bigint IMMUTABLE LANGUAGE sql RETURN 250;

-- A body's part of end_holders. epoch is NULL if the caller has the key's exclusive lock.
CREATE FUNCTION fence_internal.begin_on_holders(me fence_internal.claimant, epoch bigint,
  busy_ms bigint, OUT evicted bigint, OUT rest fence_internal.eviction[])
LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := clock_timestamp();
  after_ms bigint := fence_internal.setting_ms('evict_after');
  unreached integer[];
BEGIN
  me := ROW(me.ns, me.key, epoch, NULL);
  SELECT * INTO evicted, unreached FROM fence_internal.end_holders(me, after_ms, busy_ms);
  IF unreached <> '{}' THEN
    rest := ARRAY[ROW(me, NULL, NULL, after_ms, busy_ms - fence_internal.ms_since(began),
      fence_internal.grace_ms())::fence_internal.eviction];
  END IF;
END $$;

-- A body's part of evicting these sessions without a wait. Returns the rest, or NULL.
CREATE FUNCTION fence_internal.begin_on_listed(me fence_internal.claimant, pids integer[],
  listed_at timestamptz, grace_ms bigint)
RETURNS fence_internal.eviction[] LANGUAGE plpgsql AS $$
DECLARE
  after_ms bigint := fence_internal.setting_ms('evict_after');
BEGIN
  me := ROW(me.ns, me.key, NULL, NULL);
  pids := (fence_internal.terminate_idle(me, pids, listed_at, after_ms)).unreached;
  RETURN CASE WHEN pids <> '{}'
    THEN ARRAY[ROW(me, pids, listed_at, after_ms, NULL, grace_ms)::fence_internal.eviction] END;
END $$;

-- After a failed attempt to lock the key, those that lock_key could not evict. With of_lease, also
-- those of lock_lease, but none while a lease runs.
CREATE FUNCTION fence_internal.begin_on_claimants(me fence_internal.claimant, of_lease boolean)
RETURNS fence_internal.eviction[] LANGUAGE plpgsql AS $$
DECLARE
  listed_at timestamptz := clock_timestamp();
  pids integer[];
  is_known boolean := true;
BEGIN
  BEGIN
    IF NOT pg_try_advisory_xact_lock(fence_internal.key_lock(me.ns, me.key)) THEN
      pids := fence_internal.lockers(me);
    ELSIF of_lease AND NOT (fence_internal.is_free(fence_internal.renewing_lock())
      OR fence_internal.try_lock_lease(me, 1))
    THEN
      pids := ARRAY(SELECT fence_internal.renewers(me));
      is_known := pids <> '{}';
    END IF;
    RAISE no_data_found;  -- only a rollback releases the locks
  EXCEPTION WHEN no_data_found THEN
  END;
  IF pids IS NULL OR of_lease AND fence_internal.lease_left_ms(fence_internal.read_record(me)) > 0
  THEN
    RETURN NULL;
  ELSIF NOT is_known THEN  -- any paused renewer may have the row, so they are only named
    RETURN (SELECT ARRAY[ROW(ROW(me.ns, me.key, NULL, NULL), array_agg(l.pid), listed_at, NULL,
        NULL, fence_internal.grace_ms())::fence_internal.eviction]
      FROM unnest(fence_internal.paused_locks()) AS l WHERE l.id = fence_internal.renewing_lock()
      HAVING count(*) > 0);
  END IF;
  RETURN fence_internal.begin_on_listed(me,
    ARRAY(SELECT unnest(pids) EXCEPT SELECT fence_internal.honoured()), listed_at,
    fence_internal.grace_ms());
END $$;

-- Names those sessions whose transaction still uses the key after grace_ms. A connection names each
-- transaction about once in ten seconds. It remembers them in a setting that decides nothing else.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.warn_of(me fence_internal.claimant, pids integer[], grace_ms bigint)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := clock_timestamp();
  now_s bigint := floor(date_part('epoch', began));
  -- The Unix time of the first warning, and the transactions.
  told text[] COLLATE "C" :=
    string_to_array(current_setting('fence_internal.told', true), ' ');
  xacts text[];
  pid integer;
BEGIN
  IF (told[1] BETWEEN (now_s - 9)::text AND now_s::text) IS NOT TRUE THEN
    told := ARRAY[now_s::text];
  END IF;
  LOOP
    SELECT array_agg(DISTINCT l.pid), array_agg(DISTINCT l.xact) INTO pids, xacts
    FROM fence_internal.hold AS l
    WHERE l.pid = ANY (pids) AND l.xact <> ALL (told) AND (xacts IS NULL OR l.xact = ANY (xacts))
      AND (l.held = fence_internal.holder_lock(me.ns, me.key, 0)
        OR l.id IN (fence_internal.key_lock(me.ns, me.key), fence_internal.renewing_lock()))
      AND l.pid NOT IN (SELECT fence_internal.honoured_claimants(me));
    IF pids IS NULL THEN
      RETURN;
    END IF;
    EXIT WHEN (fence_internal.ms_since(began) < grace_ms) IS NOT TRUE;
    PERFORM pg_sleep(least(2 + fence_internal.ms_since(began) / 2, 25) / 1000.0);
  END LOOP;
  FOREACH pid IN ARRAY pids LOOP
    RAISE WARNING 'fence cannot evict process %, whose open transaction may block the owner of'
        ' key %',
      pid, fence_internal.escaped(to_json(me.ns || '/' || me.key)::text)
      USING ERRCODE = '01Z01',
      HINT = format('if it is paused, run SELECT pg_terminate_backend(%s) as its role; to let Fence'
          ' do that, have all owners log in as one role, or GRANT pg_signal_backend,'
          ' pg_monitor TO %s; docs/operations/eviction.md lists other causes, such as a'
          ' COPY that may be alive',
        pid,
        (SELECT fence_internal.escaped(n.nspowner::regrole::text) FROM pg_namespace AS n
          WHERE n.nspname = 'fence_internal'));
  END LOOP;
  PERFORM set_config('fence_internal.told', array_to_string(told || xacts, ' '), false);
END $$;

-- The wrapper evicts after the takeover, and that may outlast the new lease. So this starts the
-- lease again, and adds the evictions to the history. Only this transaction can see its assertion,
-- so a row with the same xmin is one that it wrote, and that nobody else has seen. A caller could
-- overstate the count of its own takeover, which decides nothing.
-- [PUBLIC may execute] It does nothing unless this transaction has taken the key.
CREATE FUNCTION fence_internal.finish_takeover(namespace text, key text, evicted bigint)
RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
  a record;
  lease_ms bigint;
BEGIN
  PERFORM fence_internal.check_unrestricted();
  SELECT one.xmin, one.* INTO a FROM fence_internal.assertion AS one
  WHERE (one.xact, one.namespace, one.key)
      = (pg_current_xact_id_if_assigned(), namespace COLLATE "C", key COLLATE "C")
    AND one.claimed;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF evicted > 0 THEN
    UPDATE fence_internal.history AS h SET evicted = h.evicted + evicted
    WHERE (h.namespace, h.key) = (a.namespace, a.key) AND h.xmin = a.xmin
      AND coalesce(h.next_epoch, h.epoch) = a.epoch
      AND (h.cause = 'deposed') = (a.writer = '');  -- see depose
    UPDATE fence_internal.handover AS h SET at = clock_timestamp()
    WHERE (h.namespace, h.key, h.epoch) = (a.namespace, a.key, a.epoch) AND h.xmin = a.xmin;
    -- An evicted session may have locked the winner's place.
    PERFORM fence_internal.leave_line(ROW(a.namespace, a.key, a.epoch, a.writer), NULL);
  END IF;
  UPDATE fence_internal.lease AS l SET renewed_at = clock_timestamp()
  WHERE (l.namespace, l.key, l.epoch) = (a.namespace, a.key, a.epoch) AND l.xmin = a.xmin
  RETURNING l.length_ms INTO lease_ms;
  PERFORM fence_internal.keep_lock(fence_internal.deadline_lock(
    CASE WHEN a.writer = '' THEN @depose_honoured_ms ELSE lease_ms END));
END $$;

-- The wrapper's part. evicted counts the sessions that it has terminated. due_ms is when to look at
-- the other sessions again, which is at most a second from now.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.evict_as_caller(evictions fence_internal.eviction[],
  OUT evicted bigint, OUT due_ms bigint)
LANGUAGE plpgsql AS $$
DECLARE
  e fence_internal.eviction;
  round record;
BEGIN
  evicted := 0;
  due_ms := 1000;
  FOREACH e IN ARRAY coalesce(evictions, '{}') LOOP
    BEGIN
      IF e.pids IS NULL THEN
        round := fence_internal.end_holders(e.me, e.after_ms, e.busy_ms);
        evicted := evicted + round.evicted;
      ELSIF e.after_ms IS NULL THEN
        SELECT e.pids AS unreached INTO round;
      ELSE
        round := fence_internal.terminate_idle(e.me, e.pids, e.listed_at, e.after_ms);
        evicted := evicted + coalesce(cardinality(round.evicted), 0);
        due_ms := least(due_ms, round.due_ms);
      END IF;
      IF round.unreached <> '{}' AND e.grace_ms IS NOT NULL THEN
        PERFORM fence_internal.warn_of(e.me, round.unreached, e.grace_ms);
      END IF;
    EXCEPTION WHEN insufficient_privilege THEN  -- the provider refuses pg_locks
      RAISE WARNING 'fence cannot evict the transactions that may block the owner of key %: %',
        fence_internal.escaped(to_json((e.me).ns || '/' || (e.me).key)::text), SQLERRM
        USING ERRCODE = '01Z01', HINT = 'grant that privilege to the role of this session';
    END;
    IF e.pids IS NULL AND (e.me).epoch IS NULL THEN
      PERFORM fence_internal.finish_takeover((e.me).ns, (e.me).key, evicted);
    END IF;
  END LOOP;
END $$;
