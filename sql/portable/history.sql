-- The history of each key. Nothing reads it to decide a write. A key's rows are written only under
-- its exclusive lock, and only together with its record.

-- The rows of fence_history.
CREATE TABLE fence_internal.history(
  namespace text COLLATE "C", key text COLLATE "C", seq bigint,
  at timestamptz NOT NULL, cause text NOT NULL, epoch bigint NOT NULL, label text,
  since timestamptz, held_ms bigint, lease_ms bigint, silent_ms bigint,
  next_epoch bigint, next_label text, role text, evicted bigint NOT NULL,
  PRIMARY KEY (namespace, key, seq));

-- What a release has overwritten in the table handover. The key's next owner moves it to the
-- history, so that a key which is used once leaves none. Valid while the record has this epoch.
CREATE TABLE fence_internal.released(
  namespace text COLLATE "C", key text COLLATE "C", epoch bigint NOT NULL, label text,
  since timestamptz, PRIMARY KEY (namespace, key));

-- Never negative, and without overflow whatever a damaged row says.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.ms_between(earlier timestamptz, later timestamptz)
RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN CASE
  WHEN isfinite(earlier) AND isfinite(later)
    THEN greatest(0, floor((extract(epoch FROM later) - extract(epoch FROM earlier)) * 1000)) END;

-- Describes an ownership that ends by a 'depose', 'release' or 'takeover', or returns nothing if it
-- gets no row. l is all NULL if it has no lease. These are the rules of core/lease/history.cc.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.end_of(ending text, outdated boolean, since timestamptz,
  l fence_internal.lease, lease_began timestamptz, ended_at timestamptz)
RETURNS TABLE(cause text, held_ms bigint, lease_ms bigint, silent_ms bigint, lease_end timestamptz)
STABLE LANGUAGE sql
BEGIN ATOMIC
  SELECT e.cause, e.held_ms, l.length_ms, e.silent_ms, t.lease_end
  FROM (SELECT lease_began + least(l.length_ms, @most_key_lease_ms) * interval '1 ms'
      WHERE l.length_ms > 0 OR ending = 'depose') AS t(lease_end),
    LATERAL (SELECT
      CASE
        WHEN ending = 'depose' THEN 'deposed'
        WHEN outdated THEN 'failover'
        WHEN t.lease_end <= ended_at THEN 'expired'
        WHEN ending = 'release' THEN 'released'
        ELSE 'superseded' END AS cause,
      fence_internal.ms_between(since, least(t.lease_end, ended_at)) AS held_ms,
      -- A failover may have lost later renewals.
      CASE WHEN lease_began <= l.renewed_at
        THEN fence_internal.ms_between(lease_began, ended_at) END AS silent_ms) AS e
  WHERE e.cause <> 'released' OR e.held_ms >= @least_recorded_hold_ms;
END;

-- The releases that wait for a successor, as rows of the history. A release leaves its lease in
-- place, and a later failover does not restart that.
CREATE VIEW fence_internal.kept_history AS
SELECT k.namespace, k.key, NULL::bigint AS seq, h.at, e.cause, k.epoch, k.label, k.since, e.held_ms,
  e.lease_ms, e.silent_ms, NULL::bigint AS next_epoch, NULL::text AS next_label,
  NULL::text AS role, 0::bigint AS evicted
FROM fence_internal.released AS k
JOIN fence_internal.handover AS h USING (namespace, key, epoch)
JOIN fence_internal.lease AS l USING (namespace, key, epoch),
  (SELECT to_timestamp(last_value / 1e6::float8) FROM fence_internal.term_began) AS t(term),
  fence_internal.end_of('release', false, k.since, l,
    greatest(l.renewed_at, CASE WHEN t.term <= h.at THEN t.term END), h.at) AS e
WHERE h.released;

-- It is VOLATILE for the same reason as setting_ms.
-- [no search_path]
CREATE FUNCTION fence_internal.history_rows() RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT s.value FROM fence_internal.setting_value AS s WHERE s.name = 'history_rows');
END $$;

-- Numbers and stores the row, and trims the key's rows that share its quota.
-- [no search_path]
CREATE FUNCTION fence_internal.add_history(ended fence_internal.history)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  most bigint := fence_internal.history_rows();
BEGIN
  IF most <= 0 THEN
    RETURN;
  END IF;
  SELECT least(h.seq, 9223372036854775806) INTO ended.seq FROM fence_internal.history AS h
  WHERE (h.namespace, h.key) = (ended.namespace, ended.key) ORDER BY h.seq DESC LIMIT 1;
  ended.seq := greatest(ended.seq, 0) + 1;
  ended.at := clock_timestamp();
  ended.role := fence_internal.caller();
  INSERT INTO fence_internal.history VALUES (ended.*) ON CONFLICT DO NOTHING;
  IF ended.seq > most THEN
    DELETE FROM fence_internal.history
    WHERE ctid = ANY (ARRAY(
        SELECT h.ctid FROM fence_internal.history AS h
        WHERE (h.namespace, h.key) = (ended.namespace, ended.key)
          AND (h.cause = 'released') = (ended.cause = 'released')
          AND h.seq <= (
            SELECT newer.seq FROM fence_internal.history AS newer
            WHERE (newer.namespace, newer.key) = (ended.namespace, ended.key)
              AND (newer.cause = 'released') = (ended.cause = 'released')
            ORDER BY newer.seq DESC OFFSET most LIMIT 1)
        FOR UPDATE SKIP LOCKED));
  END IF;
END $$;

-- Adds the row of the owner in r, if it gets one, before its lease and handover are overwritten.
-- renewed_ms is a renewal that this transaction has not yet stored.
-- [no search_path]
CREATE FUNCTION fence_internal.record_end(r fence_internal.record, ending text, evicted bigint,
  next_epoch bigint DEFAULT NULL, next_label text DEFAULT NULL, renewed_ms bigint DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  l fence_internal.lease;
  term_began_us bigint := pg_sequence_last_value('fence_internal.term_began');
  lease_began timestamptz;
  ended_at timestamptz;
  ended fence_internal.history;
BEGIN
  SELECT * INTO l FROM fence_internal.lease AS one
  WHERE (one.namespace, one.key, one.epoch) = (r.namespace, r.key, r.epoch) AND one.length_ms > 0;
  IF renewed_ms > 0 AND renewed_ms >= fence_internal.ms_left(l, term_began_us) THEN
    l := ROW(r.namespace, r.key, r.epoch, clock_timestamp(), renewed_ms);
  END IF;
  IF l.key IS NOT NULL THEN
    lease_began := fence_internal.lease_began(l, term_began_us);
  END IF;
  ended_at := clock_timestamp();
  SELECT r.namespace, r.key, NULL, NULL, e.cause, r.epoch, h.label, h.at, e.held_ms, e.lease_ms,
    e.silent_ms, next_epoch, nullif(next_label, ''), NULL, evicted
  INTO ended
  FROM (SELECT) AS always
  LEFT JOIN fence_internal.handover AS h
    ON (h.namespace, h.key, h.epoch) = (r.namespace, r.key, r.epoch),
    fence_internal.end_of(ending, r.site <> fence_internal.site(), h.at, l, lease_began,
      ended_at) AS e;
  IF FOUND THEN
    LOCK fence_internal.record IN ROW EXCLUSIVE MODE;  -- first, as in fence_test_reset
    PERFORM fence_internal.add_history(ended);
  END IF;
END $$;

-- Before me takes the key whose record is r. Returns true.
-- [no search_path]
CREATE FUNCTION fence_internal.record_takeover(me fence_internal.claimant, r fence_internal.record,
  label text, evicted bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  asserted fence_internal.assertion;
  ended fence_internal.history;
BEGIN
  IF r.writer IS NULL THEN
    PERFORM FROM fence_internal.released AS k WHERE (k.namespace, k.key) = (me.ns, me.key);
    IF FOUND THEN
      LOCK fence_internal.record IN ROW EXCLUSIVE MODE;  -- first, as in fence_test_reset
      SELECT * INTO ended FROM fence_internal.kept_history AS k
      WHERE (k.namespace, k.key, k.epoch) = (r.namespace, r.key, r.epoch);
      IF FOUND THEN
        ended.next_epoch := me.epoch;
        ended.next_label := nullif(label, '');
        ended.evicted := evicted;
        PERFORM fence_internal.add_history(ended);
      END IF;
      DELETE FROM fence_internal.released
      WHERE ctid = (
          SELECT k.ctid FROM fence_internal.released AS k
          WHERE (k.namespace, k.key) = (me.ns, me.key) FOR UPDATE SKIP LOCKED);
    END IF;
  ELSIF r.deleted_at IS NULL THEN
    IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
      asserted := fence_internal.own_assertion(me);
    END IF;
    IF r.writer <> me.writer OR asserted.released THEN
      PERFORM FROM fence_internal.lease AS l
      WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch) AND l.length_ms > 0;
      IF FOUND OR asserted.lease_ms > 0 THEN
        PERFORM fence_internal.record_end(r,
          CASE WHEN asserted.released THEN 'release' ELSE 'takeover' END, evicted, me.epoch, label,
          asserted.lease_ms);
      END IF;
    END IF;
  END IF;
  RETURN true;
END $$;

-- Before a release overwrites the handover. It leaves out what end_of would. Above READ COMMITTED
-- it does not read the lease, which may be stale, and whose renewal could then fail this commit.
-- [no search_path]
CREATE FUNCTION fence_internal.keep_release(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  h fence_internal.handover;
  term_began_us bigint := pg_sequence_last_value('fence_internal.term_began');
  counts boolean := true;
BEGIN
  SELECT * INTO h FROM fence_internal.handover AS one
  WHERE (one.namespace, one.key, one.epoch) = (me.ns, me.key, me.epoch);
  IF fence_internal.reads_latest() THEN
    SELECT h.at <= clock_timestamp() - @least_recorded_hold_ms * interval '1 ms'
      OR fence_internal.ms_left(l, term_began_us) = 0
    INTO counts FROM fence_internal.lease AS l
    WHERE (l.namespace, l.key, l.epoch) = (me.ns, me.key, me.epoch) AND l.length_ms > 0;
  END IF;
  IF counts AND h.released IS NOT TRUE AND fence_internal.history_rows() > 0 THEN
    LOCK fence_internal.record IN ROW EXCLUSIVE MODE;  -- first, as in fence_test_reset
    INSERT INTO fence_internal.released VALUES (me.ns, me.key, me.epoch, h.label, h.at)
    ON CONFLICT (namespace, key)
    DO UPDATE SET epoch = excluded.epoch, label = excluded.label, since = excluded.since;
  END IF;
END $$;
