-- The line of campaigns that wait for a key. These are the rules of core/lease/campaign.cc. Nobody
-- waits for the row of a place. free_ms is for how long the key has been free, or NULL while it is
-- held.

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.place_counts(seen timestamptz, free_ms bigint)
RETURNS boolean LANGUAGE sql
RETURN abs(fence_internal.ms_since(seen))
  < CASE WHEN free_ms >= @passed_after_ms THEN @passed_after_ms ELSE @place_lasts_ms END;

-- Given that no lease runs.
-- [no search_path]
CREATE FUNCTION fence_internal.free_ms(r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN coalesce(CASE
      WHEN r.deleted_at IS NOT NULL THEN abs(fence_internal.ms_since(r.deleted_at))
      WHEN r.writer IS NULL
        THEN (SELECT abs(fence_internal.ms_since(h.at)) FROM fence_internal.handover AS h
          WHERE (h.namespace, h.key, h.epoch) = (r.namespace, r.key, r.epoch))
      ELSE (SELECT greatest(0, fence_internal.ms_since(l.renewed_at) - l.length_ms)
        FROM fence_internal.lease AS l
        WHERE (l.namespace, l.key, l.epoch) = (r.namespace, r.key, r.epoch)) END,
    @passed_after_ms);
END $$;

-- How many campaigns a caller that arrived at this time must wait for, or NULL if the line has no
-- row.
-- [no search_path]
CREATE FUNCTION fence_internal.places_ahead(me fence_internal.claimant, arrival timestamptz,
  free_ms bigint)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT sum((c.since < arrival AND fence_internal.place_counts(c.seen, free_ms))::integer)
    FROM fence_internal.campaign AS c WHERE (c.namespace, c.key) = (me.ns, me.key));
END $$;

-- Removes the caller's place, and returns whether it had one. It also removes the places that no
-- longer count, because passed waiters would count again once the key is held.
CREATE FUNCTION fence_internal.leave_line(me fence_internal.claimant, free_ms bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  had_place boolean;
BEGIN
  WITH gone AS (DELETE FROM fence_internal.campaign
    WHERE ctid = ANY (ARRAY(
        SELECT c.ctid FROM fence_internal.campaign AS c
        WHERE (c.namespace, c.key) = (me.ns, me.key)
          AND (c.writer = me.writer OR NOT fence_internal.place_counts(c.seen, free_ms))
        FOR UPDATE SKIP LOCKED))
    RETURNING writer, seen)
  SELECT EXISTS (
    SELECT FROM gone WHERE writer = me.writer AND fence_internal.place_counts(seen, NULL))
  INTO had_place;
  RETURN had_place;
END $$;

-- For the views, which cannot read an unlogged table on a standby. Both run as the views' user.
-- [PUBLIC may select] It shows only the namespaces that current_user may read.
CREATE VIEW fence_internal.readable_place WITH (security_barrier) AS
SELECT c.namespace, c.key, c.label, c.since FROM fence_internal.campaign AS c
WHERE fence_internal.place_counts(c.seen, NULL)
  AND EXISTS (SELECT FROM fence_internal.readable WHERE namespace IN ('', c.namespace));
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.places()
RETURNS SETOF fence_internal.readable_place STABLE LANGUAGE plpgsql AS $$
BEGIN
  IF NOT pg_is_in_recovery() THEN
    RETURN QUERY TABLE fence_internal.readable_place;
  END IF;
END $$;
