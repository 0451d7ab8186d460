-- fence_renew_many. It takes the renewing lock, and then tests each key's locks without keeping
-- them. Whoever else writes a lease takes one of those locks, and then tests the renewing lock. So
-- at least one of the two notices the other: the renewer leaves the key out, or the other waits for
-- the lease's row in lock_lease.

CREATE FUNCTION fence_internal.may_renew(key_lock bigint) RETURNS boolean LANGUAGE sql
RETURN NOT fence_internal.is_claimed(key_lock)
  AND fence_internal.is_free(fence_internal.lease_lock(key_lock));

-- Takes the renewing lock as keep_lock would, and returns true. These renewals may leave no
-- deferred trigger (see admit), so this is also the probe of is_restricted. It needs no rollback,
-- as the transaction cannot be prepared.
-- [no search_path]
CREATE FUNCTION fence_internal.begin_renewing() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  UNLISTEN fence_is_restricted;
  RETURN pg_advisory_xact_lock_shared(fence_internal.renewing_lock()) IS NOT NULL;
EXCEPTION WHEN insufficient_privilege THEN
  PERFORM fence_internal.check_unrestricted();  -- for its message
  RAISE;
END $$;

-- A row names the subtransaction that has written or locked it, but pg_locks shows that ID only
-- until its savepoint is released. So the renewer shows it by a lock; see renewers. Returns true.
CREATE FUNCTION fence_internal.show_renewer(id xid) RETURNS boolean LANGUAGE sql
RETURN id = pg_current_xact_id()::xid OR fence_internal.keep_lock(fence_internal.renewer_lock(id));

-- What is wrong with an element of owners, or NULL. These are the rules of take_owner in
-- core/json/json_list.cc.
CREATE FUNCTION fence_internal.owner_fault(element jsonb) RETURNS text LANGUAGE sql
RETURN coalesce(fence_internal.claim_fault(element),
  CASE
    WHEN fence_internal.string_fault(element->'namespace', @longest_name) IS NOT NULL
      THEN 'has no namespace that is a string of 1 to @longest_name bytes'
    WHEN jsonb_typeof(element->'writer') IS DISTINCT FROM 'string'
        OR fence_internal.writer_hash(element->>'writer') IS NULL
      THEN 'has no writer that is a UUID' END);

-- An element of owners that has no fault.
CREATE FUNCTION fence_internal.listed_owner(element jsonb)
RETURNS fence_internal.claimant LANGUAGE sql
RETURN ROW(element->>'namespace', fence_internal.json_key(element->'key'),
  fence_internal.json_epoch(element->'epoch'),
  fence_internal.writer_hash(element->>'writer'))::fence_internal.claimant;

-- Renews the leases of owners that repeat the arguments of their claims, as in repeats_claim, and
-- returns their places in the array. The lock on the row makes the server check its epoch again
-- after a takeover. The LATERALs fix the order of the joins, because the plan may be cached while
-- the tables are small.
CREATE FUNCTION fence_internal.renew_plain(owners jsonb, lease_ms bigint)
RETURNS SETOF bigint SET enable_memoize = off LANGUAGE plpgsql AS $$
DECLARE
  caller oid := quote_ident(fence_internal.caller())::regrole;
  term_began_us bigint := pg_sequence_last_value('fence_internal.term_began');
BEGIN
  RETURN QUERY
  WITH due AS (
    SELECT e.place, locked.ctid
    FROM jsonb_array_elements(owners) WITH ORDINALITY AS e(element, place),
      LATERAL (SELECT r.namespace, r.key, r.epoch, fence_internal.key_lock(r.namespace, r.key)
        FROM fence_internal.record AS r
        WHERE r.namespace = e.element->>'namespace' COLLATE "C"
          AND r.key = e.element->>'key' COLLATE "C"
          AND jsonb_typeof(e.element->'namespace') = 'string'
          AND (jsonb_typeof(e.element->'key') = 'string' OR r.key ~ '^[0-9]{1,18}$')
          AND r.epoch::text = e.element->>'epoch'
          AND r.spelled = sha256(textsend(e.element->>'writer')) AND r.writer IS NOT NULL
          AND r.deleted_at IS NULL AND r.site = fence_internal.site()
          AND pg_has_role(caller, r.grantee, 'USAGE')
        OFFSET 0) AS o,
      LATERAL (SELECT one.ctid FROM fence_internal.lease AS one
        WHERE (one.namespace, one.key, one.epoch) = (o.namespace, o.key, o.epoch)
          AND fence_internal.may_renew(o.key_lock)
        FOR NO KEY UPDATE SKIP LOCKED) AS locked),
  renewed AS (
    UPDATE fence_internal.lease AS l
    SET renewed_at = clock_timestamp(),
      length_ms = greatest(lease_ms,
        CASE WHEN l.length_ms > lease_ms THEN fence_internal.ms_left(l, term_began_us) END)
    WHERE l.ctid = ANY (ARRAY(SELECT due.ctid FROM due))
    RETURNING fence_internal.show_renewer(l.xmin))
  -- The UPDATE leaves out a locked row that is newer than the statement's snapshot.
  SELECT due.place FROM due
  WHERE (SELECT count(*) FROM renewed) = (SELECT count(*) FROM due)
    OR (SELECT true FROM fence_internal.lease AS l WHERE l.ctid = due.ctid);
END $$;

-- Returns the SQLSTATE that says why the lease was not renewed, '' if the key has no row to renew,
-- or NULL.
-- [no search_path]
CREATE FUNCTION fence_internal.renew_one(me fence_internal.claimant, lease_ms bigint, away text[])
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  unlocked boolean := fence_internal.may_renew(fence_internal.key_lock(me.ns, me.key));
  code text := CASE
    WHEN fence_internal.grantee(me.ns, true) IS NULL THEN '42501'
    ELSE coalesce(away[1], (fence_internal.judge_owner(fence_internal.read_record(me), me))[1],
      CASE WHEN NOT unlocked THEN 'ZF016' END) END;
BEGIN
  IF code IS NOT NULL OR lease_ms = 0 THEN
    RETURN code;
  END IF;
  PERFORM FROM fence_internal.lease AS l
  WHERE (l.namespace, l.key) = (me.ns, me.key) AND l.epoch <= me.epoch
  FOR NO KEY UPDATE SKIP LOCKED;
  IF FOUND THEN
    PERFORM fence_internal.extend_lease(me, lease_ms);
    -- If a longer lease stays, the row is only locked.
    PERFORM fence_internal.show_renewer(CASE WHEN l.xmax = 0 THEN l.xmin ELSE l.xmax END)
    FROM fence_internal.lease AS l WHERE (l.namespace, l.key) = (me.ns, me.key);
    RETURN NULL;
  END IF;
  RETURN CASE
    WHEN EXISTS (SELECT FROM fence_internal.lease AS l WHERE (l.namespace, l.key) = (me.ns, me.key))
      THEN 'ZF016'
    ELSE '' END;
END $$;

-- Inserts first leases, and returns the owners that got one. An insert cannot skip another
-- session's uncommitted one, so all of them are then left to the next call. A subtransaction for
-- each would slow down the whole server.
--
-- Others cannot see whose insert they wait for, so it keeps the lease locks of up to 64 keys.
CREATE FUNCTION fence_internal.start_leases(owners fence_internal.claimant[], lease_ms bigint)
RETURNS TABLE(ns text, key text) SET lock_timeout = 20 LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  WITH started AS (
    INSERT INTO fence_internal.lease AS l
    SELECT r.namespace, r.key, r.epoch, clock_timestamp(), lease_ms FROM unnest(owners) AS o
    JOIN fence_internal.record AS r
      ON (r.namespace, r.key, r.epoch) = (o.ns, o.key, o.epoch) AND r.deleted_at IS NULL
    ON CONFLICT DO NOTHING RETURNING l.namespace, l.key)
  SELECT s.namespace, s.key FROM (SELECT *, row_number() OVER () AS place FROM started) AS s
  WHERE CASE WHEN s.place > 64 THEN true ELSE
    fence_internal.keep_lock(fence_internal.lease_lock(fence_internal.key_lock(s.namespace, s.key)))
    END;
EXCEPTION WHEN lock_not_available THEN
  RETURN;
END $$;

-- The locks of the transactions that have waited for their client for evict_after, or that have
-- written and are hidden from the installer. Without such a transaction, pg_locks is not read.
CREATE FUNCTION fence_internal.paused_locks() RETURNS fence_internal.lock[] LANGUAGE plpgsql AS $$
DECLARE
  due timestamptz := clock_timestamp()
    - fence_internal.setting_ms('evict_after') * interval '1 ms';
  pids integer[];
BEGIN
  BEGIN
    PERFORM pg_stat_clear_snapshot();
    pids := ARRAY(SELECT a.pid FROM pg_stat_activity AS a
      WHERE a.pid <> pg_backend_pid() AND CASE
        WHEN a.state_change IS NULL THEN a.backend_xid IS NOT NULL
        ELSE a.xact_start IS NOT NULL AND a.wait_event_type = 'Client'
          AND a.state_change <= due END);
  EXCEPTION WHEN insufficient_privilege THEN  -- then any session may be paused
  END;
  IF pids = '{}' THEN
    RETURN NULL;
  END IF;
  RETURN ARRAY(SELECT l FROM fence_internal.lock AS l
    WHERE coalesce(l.pid = ANY (pids), l.pid <> pg_backend_pid()) AND NOT l.is_ticket);
EXCEPTION WHEN insufficient_privilege THEN  -- fence_doctor reports it
  RETURN NULL;
END $$;

-- Evicts the transactions that asserted these keys under an earlier owner and have paused since,
-- without waiting. The takeover has left alone those that were busy, and nothing else runs while
-- the owner's UPDATE waits for their rows. Returns the rest, or NULL.
-- [no search_path]
CREATE FUNCTION fence_internal.begin_on_earlier_owners(owners jsonb)
RETURNS fence_internal.eviction[] LANGUAGE plpgsql AS $$
DECLARE
  -- Only for a small batch does testing each key's locks cost less than reading all sessions.
  suspects boolean := jsonb_array_length(owners) > @most_probed_keys;
  element jsonb;
  listed_at timestamptz;
  paused fence_internal.lock[];
  me fence_internal.claimant;
  pids integer[];
  rest fence_internal.eviction[];
BEGIN
  FOR place IN 0..jsonb_array_length(owners) - 1 LOOP
    EXIT WHEN suspects;
    element := owners->place;
    SELECT fence_internal.has_earlier_holders(r.holder) INTO suspects
    FROM fence_internal.record AS r
    WHERE r.namespace = element->>'namespace' COLLATE "C"
      AND r.key = fence_internal.json_key(element->'key') COLLATE "C";
  END LOOP;
  IF suspects THEN
    listed_at := clock_timestamp();
    paused := fence_internal.paused_locks();
  END IF;
  IF cardinality(paused) > 0 THEN
    FOR element IN
      SELECT e FROM jsonb_array_elements(owners) AS e
      WHERE fence_internal.holder_lock(e->>'namespace', fence_internal.json_key(e->'key'), 0) IN (
        SELECT l.held FROM unnest(paused) AS l)
    LOOP
      me := fence_internal.listed_owner(element);
      -- The record is read after the locks, so no successor is among these. One that has not
      -- committed has the key's lock.
      SELECT ARRAY(SELECT l.pid FROM unnest(paused) AS l
          WHERE l.held = r.holder & ~65535 AND l.id <> r.holder
        EXCEPT SELECT l.pid FROM unnest(paused) AS l
        WHERE l.id = fence_internal.key_lock(me.ns, me.key))
      INTO pids FROM fence_internal.read_record(me) AS r
      WHERE fence_internal.judge_owner(r, me) IS NULL
        AND fence_internal.grantee(me.ns, true) IS NOT NULL;
      CONTINUE WHEN (pids <> '{}') IS NOT TRUE;
      -- fence_renew may have skipped admit, and may have a snapshot from before its successor.
      PERFORM fence_internal.check_unrestricted(), fence_internal.check_snapshot(me);
      -- A renewal has no time for the grace, so that counts from the takeover.
      rest := rest || fence_internal.begin_on_listed(me, pids, listed_at,
        CASE WHEN NOT EXISTS (
            SELECT FROM fence_internal.handover AS h
            WHERE (h.namespace, h.key, h.epoch) = (me.ns, me.key, me.epoch)
              AND abs(fence_internal.ms_since(h.at)) < fence_internal.grace_ms())
          THEN 0 END);
    END LOOP;
  END IF;
  RETURN rest;
END $$;

-- The same for the owner in one record.
CREATE FUNCTION fence_internal.begin_on_predecessors(r fence_internal.record, writer text)
RETURNS fence_internal.eviction[] LANGUAGE sql
RETURN CASE WHEN fence_internal.has_earlier_holders(r.holder)
  THEN fence_internal.begin_on_earlier_owners(jsonb_build_array(jsonb_build_object(
    'namespace', r.namespace, 'key', r.key, 'epoch', r.epoch, 'writer', writer))) END;

-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.renew_many(invoker fence_internal.invoker, owners jsonb,
  lease_ms bigint)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  renewed bigint[] := '{}';
  away text[];
  one record;
  fault text;
  me fence_internal.claimant;
  places bigint[];
  others fence_internal.claimant[];
  codes text[];
  rest fence_internal.eviction[];
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.fence_renew_many(jsonb, bigint)'),
    fence_internal.check_list(owners, 'owners', @most_renewed, NULL, @owners, NULL);
  IF (lease_ms = 0 OR lease_ms BETWEEN @least_key_lease_ms AND @most_key_lease_ms) IS NOT TRUE THEN
    PERFORM fence_internal.refuse(@bad_key_lease_ms);
  ELSIF current_setting('transaction_read_only') = 'on' THEN
    PERFORM fence_internal.admit(NULL, 'own');
  ELSIF NOT fence_internal.reads_latest() THEN
    PERFORM fence_internal.check_isolation(NULL, 'renew many leases');
  END IF;
  PERFORM fence_internal.begin_renewing(), fence_internal.flush_at_commit(),
    CASE WHEN fence_internal.allows_prepare() THEN fence_internal.forbid_prepare() END;
  IF lease_ms > 0 THEN
    renewed := ARRAY(SELECT fence_internal.renew_plain(owners, lease_ms));
  END IF;
  IF cardinality(renewed) = jsonb_array_length(owners) THEN
    RETURN ROW('[]'::jsonb, fence_internal.begin_on_earlier_owners(owners));
  END IF;

  away := fence_internal.judge_home();
  FOR one IN
    SELECT owners->(e.place::integer - 1) AS element, e.place
    FROM (SELECT generate_series(1, jsonb_array_length(owners))
      EXCEPT SELECT unnest(renewed)) AS e(place)
    ORDER BY e.place
  LOOP
    fault := fence_internal.owner_fault(one.element);
    IF fault IS NOT NULL THEN
      PERFORM fence_internal.refuse(@owners,
        facts => jsonb_build_object('f', format('element %s of owners %s', one.place, fault)));
    END IF;
    me := fence_internal.listed_owner(one.element);
    places := array_append(places, one.place);
    others := array_append(others, me);
    codes := array_append(codes, fence_internal.renew_one(me, lease_ms, away));
  END LOOP;
  rest := CASE WHEN lease_ms > 0 THEN fence_internal.begin_on_earlier_owners(owners) END;
  RETURN ROW((WITH other AS (
        SELECT *
        FROM ROWS FROM (unnest(places), unnest(codes), unnest(others)) AS o(
          place, code, ns, key, epoch, writer)),
      unstarted AS (
        SELECT ns, key FROM other WHERE code = ''
        EXCEPT SELECT *
        FROM fence_internal.start_leases(
          ARRAY(SELECT ROW(ns, key, epoch, writer)::fence_internal.claimant FROM other
          WHERE code = ''),
          lease_ms))
    SELECT coalesce(jsonb_agg(
        jsonb_build_object('index', place - 1, 'code', coalesce(nullif(code, ''), 'ZF016'))
        ORDER BY place),
      '[]')
    FROM other WHERE code <> '' OR code = '' AND (ns, key) IN (TABLE unstarted)), rest);
END $$;

-- [no search_path] It qualifies every name.
CREATE FUNCTION fence.fence_renew_many(owners jsonb, lease_ms bigint DEFAULT @default_key_lease_ms)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  done fence_internal.outcome := fence_internal.renew_many(current_user, owners, lease_ms);
BEGIN
  IF done.evictions IS NOT NULL THEN
    PERFORM fence_internal.evict_as_caller(done.evictions);
  END IF;
  RETURN done.result;
END $$;
