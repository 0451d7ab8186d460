-- When a lease or the wait after a failover began, and what is left of it on the wall clock.

-- The latest time that was found far in the future, and when that was, in Unix microseconds. They
-- are sequences because the caller that notices is usually refused, and rolls back. Each term
-- notes them again.
CREATE SEQUENCE fence_internal.future_time MINVALUE 0;
CREATE SEQUENCE fence_internal.future_time_seen MINVALUE 0;

-- A wait of length_ms that begins still later than that began before the clock was set back. It
-- counts from when this was first seen, or it would never end. Other times are returned unchanged.
-- Any role may call this, so it notes the latest stored time and never the argument.
-- [PUBLIC may execute] It only notes a stored time.
CREATE FUNCTION fence_internal.not_in_future(began timestamptz, length_ms bigint)
RETURNS timestamptz SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  began_us bigint := extract(epoch FROM began) * 1000000;
  now_us bigint := extract(epoch FROM clock_timestamp()) * 1000000;
  latest_us bigint;
BEGIN
  IF (began_us > now_us + greatest(length_ms, 0) * 1000) IS NOT TRUE THEN
    RETURN began;
  ELSIF (began_us <= pg_sequence_last_value('fence_internal.future_time')
    AND pg_sequence_last_value('fence_internal.future_time_seen') <= now_us) IS NOT TRUE
  THEN
    IF current_setting('transaction_read_only')::boolean THEN
      RETURN began;
    END IF;
    SELECT greatest(extract(epoch FROM max(l.renewed_at)) * 1000000,
      pg_sequence_last_value('fence_internal.term_began'),
      pg_sequence_last_value('fence_internal.wait_began')) INTO latest_us
    FROM fence_internal.lease AS l;
    IF (began_us <= latest_us) IS NOT TRUE THEN
      RETURN began;
    END IF;
    PERFORM setval('fence_internal.future_time_seen', now_us),
      setval('fence_internal.future_time', latest_us);
  END IF;
  RETURN to_timestamp(pg_sequence_last_value('fence_internal.future_time_seen') / 1e6);
END $$;

-- After a promotion or adoption a lease runs its full length again, because renewals may be lost. A
-- restart loses none, since each is flushed.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.lease_began(l fence_internal.lease, term_began_us bigint)
RETURNS timestamptz LANGUAGE sql
RETURN CASE
  WHEN greatest(l.renewed_at, to_timestamp(term_began_us / 1e6::float8)) <= clock_timestamp()
    THEN greatest(l.renewed_at, to_timestamp(term_began_us / 1e6::float8))
  ELSE greatest(fence_internal.not_in_future(l.renewed_at, l.length_ms),
    fence_internal.not_in_future(to_timestamp(term_began_us / 1e6::float8), l.length_ms)) END;

-- Unless term_began_us is a variable or a column, the server cannot inline lease_began, and plans
-- it for each statement.
-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.ms_left(l fence_internal.lease, term_began_us bigint)
RETURNS bigint LANGUAGE sql
RETURN greatest(0, l.length_ms
  - greatest(0, fence_internal.ms_since(fence_internal.lease_began(l, term_began_us))));

-- For how long a key that was not claimed at this site may have a lease that a failover or restore
-- has lost.
-- [no search_path]
CREATE FUNCTION fence_internal.missed_ms(r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  began_us bigint := coalesce(pg_sequence_last_value('fence_internal.wait_began'), 0);
  wait_ms bigint;
BEGIN
  IF began_us = 0 OR r.site = fence_internal.site() THEN
    RETURN 0;
  END IF;
  wait_ms := fence_internal.setting_ms('failover_wait');
  RETURN greatest(0, wait_ms - greatest(0,
    fence_internal.ms_since(fence_internal.not_in_future(to_timestamp(began_us / 1e6), wait_ms))));
END $$;
