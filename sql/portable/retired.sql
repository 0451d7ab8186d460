-- Only functions of earlier releases use these. An upgrade cannot drop them, because a call that is
-- in progress would fail with XX000. Nor can it replace a view that calls read, because they would
-- wait for it.

CREATE VIEW fence_internal.running_lease AS
SELECT r.namespace, r.key, r.epoch, r.writer,
  greatest(0,
    l.length_ms
      - greatest(0,
        fence_internal.ms_since(greatest(l.renewed_at, pg_postmaster_start_time(),
          (SELECT to_timestamp(t.last_value / 1e6)
            FROM fence_internal.term_began AS t))))) AS remaining_ms
FROM fence_internal.record AS r JOIN fence_internal.lease AS l USING (namespace, key, epoch)
WHERE r.writer IS NOT NULL AND r.deleted_at IS NULL;

CREATE FUNCTION fence_internal.remaining_ms(me fence_internal.claimant)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.lease_left_ms(fence_internal.read_record(me));
END $$;

CREATE FUNCTION fence_internal.evict(me fence_internal.claimant, pids integer[],
  OUT evicted integer[], OUT spared integer[], OUT due_ms bigint)
LANGUAGE plpgsql AS $$
BEGIN
  SELECT t.evicted, t.spared, t.due_ms INTO evicted, spared, due_ms
  FROM fence_internal.terminate_idle(me, pids, clock_timestamp(),
    fence_internal.setting_ms('evict_after')) AS t;
END $$;

CREATE FUNCTION fence_internal.evict(pids integer[], OUT evicted integer[], OUT due_ms bigint)
LANGUAGE plpgsql AS $$
BEGIN
  SELECT e.evicted, e.due_ms INTO evicted, due_ms FROM fence_internal.evict(NULL, pids) AS e;
END $$;

CREATE FUNCTION fence_internal.evict_holders(me fence_internal.claimant)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.evict_holders(me, 0);
END $$;

CREATE VIEW fence_internal.config AS
SELECT d.name,
  coalesce((SELECT s.value FROM fence_internal.setting AS s WHERE s.name = d.name),
    d.fallback) AS value,
  d.lowest, d.highest
FROM (VALUES (@evict_after), (@commit_wait), (@failover_wait)) AS d(
  name, fallback, lowest, highest);

CREATE FUNCTION fence_internal.judge_claim(me fence_internal.claimant)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.is_takeover(me, fence_internal.read_record(me));
END $$;

CREATE FUNCTION fence_internal.take_next(me fence_internal.claimant, r fence_internal.record,
  writer text, lease_ms bigint, label text, OUT minted bigint, OUT last bigint)
LANGUAGE plpgsql AS $$
BEGIN
  SELECT t.minted, t.last INTO minted, last
  FROM fence_internal.take_over(me, r, writer, lease_ms, label, 0) AS t;
END $$;

CREATE FUNCTION fence_internal.take(me fence_internal.claimant, given_writer text)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.take_key(me, fence_internal.read_record(me), given_writer);
END $$;

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.has_listed_enough(target oid) RETURNS boolean LANGUAGE sql
RETURN NOT fence_internal.may_list();

CREATE FUNCTION fence_internal.evict_holders(me fence_internal.claimant, busy_ms bigint)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN (fence_internal.begin_on_holders(me, me.epoch, busy_ms)).evicted;
END $$;

CREATE FUNCTION fence_internal.evict_earlier_owners(owners jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.begin_on_earlier_owners(owners);
END $$;

CREATE FUNCTION fence_internal.take_ticket(me fence_internal.claimant, OUT ticket integer)
LANGUAGE plpgsql AS $$
BEGIN
  ticket := (fence_internal.join_queue(me, fence_internal.read_queue(me))).ticket;
END $$;

CREATE FUNCTION fence_internal.earlier_ticket(me fence_internal.claimant, own_ticket integer)
RETURNS integer LANGUAGE plpgsql AS $$
BEGIN
  RETURN (fence_internal.read_queue(me)).earlier;
END $$;

CREATE FUNCTION fence_internal.is_first(me fence_internal.claimant, own_ticket integer)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN (fence_internal.find_place(me, 0)).earlier IS NULL;
END $$;

-- [no search_path]
CREATE FUNCTION fence_internal.await_turn(me fence_internal.claimant, lease_ms bigint,
  wait_ms bigint, began timestamptz, due_ms bigint, OUT locked boolean, OUT r fence_internal.record,
  OUT evicted bigint, OUT rest fence_internal.eviction[], OUT ticket integer)
LANGUAGE plpgsql AS $$
DECLARE
  asked fence_internal.request :=
    ROW(me, lease_ms IS NULL, false, coalesce(lease_ms, 0), wait_ms, began, clock_timestamp());
  turn fence_internal.turn :=
    fence_internal.lock_in_turn(asked, fence_internal.read_record(me), due_ms);
BEGIN
  locked := turn.locked;
  r := turn.r;
  rest := turn.rest;
  ticket := turn.ticket;
  IF locked THEN
    SELECT * INTO evicted, rest FROM fence_internal.clear_key(asked, turn);
  END IF;
END $$;

-- [no search_path]
CREATE FUNCTION fence_internal.take_in_turn(me fence_internal.claimant, r fence_internal.record,
  lease_ms bigint, wait_ms bigint, began timestamptz, due_ms bigint, remaining_ms bigint)
RETURNS fence_internal.outcome LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.serve_request(
    ROW(me, lease_ms IS NULL, false, coalesce(lease_ms, 0), wait_ms, began, clock_timestamp()), r,
    due_ms, remaining_ms);
END $$;

CREATE FUNCTION fence_internal.await_key(me fence_internal.claimant, wait_ms bigint,
  OUT r fence_internal.record, OUT evicted bigint, OUT ticket integer)
LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := clock_timestamp();
  awaited record := fence_internal.await_turn(me, NULL, wait_ms, began, NULL);
BEGIN
  WHILE NOT awaited.locked LOOP
    awaited := fence_internal.await_turn(me, NULL, wait_ms, began, 1000);
  END LOOP;
  r := awaited.r;
  evicted := awaited.evicted;
  ticket := awaited.ticket;
END $$;

CREATE FUNCTION fence_internal.renew_at_once(ns text, key text, epoch bigint, writer text,
  lease_ms bigint)
RETURNS boolean LANGUAGE sql RETURN false;

-- [PUBLIC may execute] It has only its caller's privileges.
CREATE FUNCTION fence_internal.with_lock_timeout(statements text)
RETURNS void LANGUAGE sql RETURN fence_internal.run_in_tries(NULL, statements);
