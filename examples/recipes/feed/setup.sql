-- An event that the feed cannot take would block it for ever, so its writer is refused instead.
-- array_send gives the size without compression. A call of advance_feed moves at most 100 batches.
CREATE DOMAIN event_batch AS bytea[]
  CONSTRAINT at_most_1000_events CHECK (cardinality(VALUE) <= 1000)
  CONSTRAINT at_most_1_mb CHECK (octet_length(array_send(VALUE)) <= 1000000)
  CONSTRAINT no_null_event CHECK (array_position(VALUE, NULL) IS NULL);

-- The events that are not in the feed yet. A truncation by VACUUM would lock out the writers.
CREATE TABLE unsent(
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  payloads event_batch NOT NULL) WITH (vacuum_truncate = off);

-- Moves the oldest committed events to the feed, and returns their number. Call it in autocommit.
-- The table consists mostly of deleted rows, which only a plain index scan learns to skip.
CREATE FUNCTION advance_feed() RETURNS bigint LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET client_min_messages = warning AS $$
DECLARE
  feed record;
  events bytea[];
BEGIN
  PERFORM FROM unsent ORDER BY id LIMIT 1;
  IF NOT FOUND THEN
    RETURN 0;
  END IF;
  SELECT owned, epoch, writer, coalesce(last, 0) AS last INTO feed
  FROM jsonb_to_record(fence.try_fence_acquire('feeds', 'orders', lease_ms => 0))
    AS taken(owned boolean, epoch bigint, writer text, last bigint);
  IF NOT feed.owned THEN
    RETURN 0;
  END IF;
  WITH oldest AS (
    DELETE FROM unsent WHERE id = ANY (ARRAY(SELECT id FROM unsent ORDER BY id LIMIT 100))
    RETURNING id, payloads)
  SELECT coalesce(array_agg(payload ORDER BY id, n), '{}') INTO events
  FROM oldest, unnest(payloads) WITH ORDINALITY AS event(payload, n);
  RETURN fence.fenced_append_many('feeds', 'orders', feed.epoch, feed.writer,
    ARRAY(SELECT generate_series(feed.last + 1, feed.last + cardinality(events))), events);
END $$;

-- The projection, and its cursor: the last entry of the feed that it has applied.
CREATE TABLE summary(order_id text PRIMARY KEY, events text NOT NULL);
CREATE TABLE summary_cursor(idx bigint NOT NULL, epoch bigint);
INSERT INTO summary_cursor VALUES (0, NULL);
SELECT fence.fence_protect('summary', 'projections', key => 'summary');
SELECT fence.fence_protect('summary_cursor', 'projections', key => 'summary');

CREATE ROLE shop LOGIN;
GRANT INSERT ON unsent TO shop;
SELECT fence.fence_grant_writer('shop', 'orders');

CREATE ROLE projector LOGIN;
GRANT SELECT, DELETE ON unsent TO projector;
GRANT SELECT, INSERT, UPDATE, DELETE ON summary, summary_cursor TO projector;
SELECT fence.fence_grant_writer('projector', 'feeds');
SELECT fence.fence_grant_writer('projector', 'projections');
SELECT fence.fence_grant_reader('projector');  -- A rebuild reads the orders' own logs.

ALTER ROLE shop SET idle_in_transaction_session_timeout = '1min';
ALTER ROLE shop SET statement_timeout = '2min';
ALTER ROLE projector SET idle_in_transaction_session_timeout = '1min';
ALTER ROLE projector SET statement_timeout = '2min';
