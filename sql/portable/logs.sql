-- Entries and values.

-- Stores a batch of valid entries and returns how many were new.
CREATE FUNCTION fence_internal.append(me fence_internal.claimant, idxs bigint[], payloads bytea[],
  expected_last bigint)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  r fence_internal.record := fence_internal.own(me, idxs, payloads);
  log record;
  stored bigint;
  conflict record;
BEGIN
  IF expected_last IS NOT NULL THEN
    PERFORM fence_internal.check_isolation(me, 'check expected_last of %1$s'),
      fence_internal.lock_owner(me);
  END IF;
  log := fence_internal.log_range(me);
  -- The index finds only this epoch's entries. Those of earlier owners end at the record's tail.
  INSERT INTO fence_internal.entry
  SELECT b.idx, me.epoch, me.ns, me.key, b.payload FROM unnest(idxs, payloads) AS b(idx, payload)
  WHERE b.idx > log.trimmed
    AND (b.idx > r.tail
      OR (SELECT e.idx FROM fence_internal.entry AS e
        WHERE (e.namespace, e.key, e.idx) = (me.ns, me.key, b.idx) AND e.epoch > r.buried
        LIMIT 1) IS NULL)
  ORDER BY b.idx
  ON CONFLICT DO NOTHING;
  GET DIAGNOSTICS stored = ROW_COUNT;
  IF stored < cardinality(idxs) THEN
    SELECT b.idx,
      CASE
        WHEN e.epoch IS NULL THEN @below_trim
        WHEN e.payload <> b.payload THEN @other_bytes
        ELSE @other_epoch END AS reason
    INTO conflict FROM unnest(idxs, payloads) AS b(idx, payload)
    LEFT JOIN LATERAL (
        SELECT * FROM fence_internal.entry AS e
        WHERE (e.namespace, e.key, e.idx) = (me.ns, me.key, b.idx) AND e.epoch > r.buried
          AND e.idx > log.trimmed
        LIMIT 1) AS e
      ON true
    WHERE (e.epoch, e.payload) IS DISTINCT FROM (me.epoch, b.payload) ORDER BY b.idx LIMIT 1;
    IF FOUND THEN  -- check the owner again, because the conflict may be with a successor
      PERFORM fence_internal.refuse_owner(conflict.reason, me,
        fence_internal.own(me, idxs, payloads), jsonb_build_object('n', conflict.idx));
    END IF;
    PERFORM fence_internal.commit_like_a_write();
  END IF;
  IF stored > 0 AND expected_last <> log.last THEN
    PERFORM fence_internal.refuse_owner(@not_the_last, me, fence_internal.own(me),
      jsonb_build_object('n', log.last));
  END IF;
  RETURN stored;
END $$;

-- It takes the payload's size, because the planner copies each variable that a statement names, and
-- could run out of memory before an oversized payload is refused.
CREATE FUNCTION fence_internal.check_append(me fence_internal.claimant, idx bigint, size integer)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.require(idx >= 0, @bad_idx, me.ns, me.key),
    fence_internal.require(size IS NOT NULL, @bad_payload, me.ns, me.key),
    fence_internal.require(size <= @longest_pg_payload, @long_payload, me.ns, me.key,
      @longest_pg_payload);
END $$;

CREATE FUNCTION fence_internal.append_one(me fence_internal.claimant, idx bigint,
  payload bytea) RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_append(me, idx, octet_length(payload)),
    fence_internal.admit(me, 'write');
  IF fence_internal.append(me, ARRAY[idx], ARRAY[payload], NULL) = 0 THEN
    PERFORM fence_internal.note_resend(me, idx);
  END IF;
END $$;

-- The usual case is one statement on one record, since each further one costs about as much as the
-- INSERT. It is the owner appending a new entry. Anything else stores nothing, and goes to
-- append_one.
CREATE FUNCTION fence.fenced_append(namespace text, key text, epoch bigint, writer text, idx bigint,
  payload bytea)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
#variable_conflict use_variable
DECLARE
  first_write boolean := pg_current_xact_id_if_assigned() IS NULL;
BEGIN
  IF octet_length(payload) > @longest_pg_payload THEN
    PERFORM fence_internal.check_append(fence_internal.arguments(namespace, key, epoch, writer),
      idx, @longest_pg_payload + 1);
  END IF;
  INSERT INTO fence_internal.entry
  SELECT idx, epoch, namespace, key, payload, CASE WHEN first_write THEN now() END,
    CASE WHEN first_write THEN r.writer END
  FROM fence_internal.record AS r
  WHERE (r.namespace, r.key, r.epoch, r.spelled, r.site) = (namespace COLLATE "C", key COLLATE "C",
        epoch, sha256(textsend(writer)), fence_internal.site())
    AND r.writer IS NOT NULL AND r.deleted_at IS NULL
    AND idx > greatest(r.tail, r.trimmed,
        CASE WHEN NOT first_write THEN fence_internal.pending_trim(namespace, key) END)
    AND CASE
      WHEN payload IS NULL THEN false  -- as a condition of its own, it would cost a plan node
      WHEN pg_has_role(fence_internal.caller(), r.grantee, 'USAGE')
          OR fence_internal.grantee(namespace, true) IS NOT NULL
        THEN fence_internal.keep_lock(r.holder) END
  ON CONFLICT DO NOTHING;
  IF FOUND AND first_write THEN
    RETURN idx;
  ELSIF NOT FOUND THEN
    PERFORM fence_internal.append_one(fence_internal.arguments(namespace, key, epoch, writer), idx,
      payload);
  ELSE
    INSERT INTO fence_internal.assertion(namespace, key, epoch, writer)
      VALUES (namespace, key, epoch, fence_internal.writer_hash(writer)) ON CONFLICT DO NOTHING;
    -- If the key was asserted already, no new deferred trigger is left to refuse; see admit. This
    -- is the probe of is_restricted. It needs no rollback, as the transaction cannot be prepared.
    UNLISTEN fence_is_restricted;
  END IF;
  RETURN idx;
END $$;

CREATE FUNCTION fence.fenced_append_text(namespace text, key text, epoch bigint, writer text,
  idx bigint, payload text)
RETURNS bigint LANGUAGE sql
RETURN fence.fenced_append(namespace, key, epoch, writer, idx, convert_to(payload, 'UTF8'));

-- Whether a batch is plainly valid: it has consecutive idxs, and payloads of at most 1 MB in all.
-- The stored size of an array may be that of a compressed one.
-- [no search_path]
CREATE FUNCTION fence_internal.is_run(idxs bigint[], payloads bytea[])
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF pg_column_size(payloads) <= 1048576 AND array_ndims(payloads) = 1
    AND cardinality(payloads) <= @most_batch_entries
    AND idxs[1] BETWEEN 0 AND 9223372036854775807 - @most_batch_entries
  THEN
    PERFORM WHERE array_position(payloads, NULL) IS NULL
      AND octet_length(array_send(payloads)) <= 1048576
      AND idxs = ARRAY(SELECT generate_series(idxs[1], idxs[1] + cardinality(payloads) - 1));
  END IF;
  RETURN FOUND;
END $$;

-- The short path of append, for such a batch under an asserted key that has no pending trim. It
-- stores all entries or returns false. ON CONFLICT would search the index twice for each.
-- [no search_path]
CREATE FUNCTION fence_internal.append_run(me fence_internal.claimant, idxs bigint[],
  payloads bytea[])
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO fence_internal.entry
  SELECT unnest(idxs), me.epoch, me.ns, me.key, unnest(payloads) FROM fence_internal.record AS r
  WHERE (r.namespace, r.key, r.epoch) = (me.ns, me.key, me.epoch)
    AND idxs[1] > greatest(r.tail, r.trimmed);
  RETURN FOUND;
EXCEPTION WHEN unique_violation THEN
  RETURN false;
END $$;

-- Without the setting, the server would plan each small batch.
CREATE FUNCTION fence.fenced_append_many(namespace text, key text, epoch bigint, writer text,
  idxs bigint[], payloads bytea[], expected_last bigint DEFAULT NULL)
RETURNS bigint SECURITY DEFINER SET plan_cache_mode = force_generic_plan LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := ROW(namespace, key, epoch, NULL::bytea);
  batch record;
  repeated bigint;
BEGIN
  -- Only a transaction's first write, because many subtransactions would slow down the server.
  IF expected_last IS NULL AND pg_current_xact_id_if_assigned() IS NULL
    AND fence_internal.is_run(idxs, payloads)
    AND fence_internal.assert_at_once(namespace, key, epoch, writer, false)
    AND fence_internal.append_run(me, idxs, payloads)
  THEN
    RETURN cardinality(idxs);
  END IF;
  me := fence_internal.arguments(namespace, key, epoch, writer);
  PERFORM fence_internal.require(
      idxs IS NOT NULL AND payloads IS NOT NULL
      AND coalesce(greatest(array_ndims(idxs), array_ndims(payloads)), 1) = 1,
      @bad_array, me.ns, me.key),
    fence_internal.require(
      greatest(cardinality(idxs), cardinality(payloads)) <= @most_batch_entries, @many_entries,
      me.ns, me.key, @most_batch_entries);
  SELECT min(b.place) FILTER (WHERE coalesce(b.idx, -1) < 0
      AND b.place <= cardinality(idxs)) AS bad_idx,
    min(b.place) FILTER (WHERE b.payload IS NULL
      AND b.place <= cardinality(payloads)) AS bad_payload,
    coalesce(max(octet_length(b.payload)), 0) AS longest,
    coalesce(sum(octet_length(b.payload) + @payload_header_size), 0) AS bytes
  INTO batch FROM unnest(idxs, payloads) WITH ORDINALITY AS b(idx, payload, place);
  repeated := (SELECT i FROM unnest(idxs) AS i GROUP BY i HAVING count(*) > 1 ORDER BY i LIMIT 1);
  PERFORM fence_internal.require(batch.bad_idx IS NULL, @bad_idxs, me.ns, me.key, batch.bad_idx),
    fence_internal.require(batch.bad_payload IS NULL, @bad_payloads, me.ns, me.key,
      batch.bad_payload),
    fence_internal.require(cardinality(idxs) = cardinality(payloads), @different_lengths, me.ns,
      me.key),
    fence_internal.require(batch.longest <= @longest_pg_payload, @long_payload, me.ns, me.key,
      @longest_pg_payload),
    fence_internal.require(batch.bytes <= @longest_batch, @long_batch, me.ns, me.key,
      @longest_batch),
    fence_internal.require(repeated IS NULL, @repeated_idx, me.ns, me.key, repeated),
    fence_internal.require(coalesce(expected_last, -1) >= -1, @bad_expected_last, me.ns, me.key),
    fence_internal.admit(me, 'write');
  RETURN CASE cardinality(idxs)
    WHEN 0 THEN 0 ELSE fence_internal.append(me, idxs, payloads, expected_last) END;
END $$;

CREATE FUNCTION fence.fenced_append_new(namespace text, key text, epoch bigint, writer text,
  idxs bigint[], payloads bytea[], expected_last bigint DEFAULT NULL)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  stored bigint :=
    fence.fenced_append_many(namespace, key, epoch, writer, idxs, payloads, expected_last);
  me fence_internal.claimant;
BEGIN
  IF stored < cardinality(idxs) THEN
    me := fence_internal.arguments(namespace, key, epoch, writer);
    PERFORM fence_internal.refuse_owner(@not_new, me, fence_internal.own(me, idxs, payloads),
      jsonb_build_object('n', cardinality(idxs) - stored, 'already_stored', stored = 0));
  END IF;
  RETURN stored;
END $$;

CREATE VIEW fence.fenced_append(namespace, key, epoch, writer, idx, payload) AS
SELECT NULL::text, NULL::text, NULL::bigint, NULL::text, NULL::bigint, NULL::bytea WHERE false;
COMMENT ON VIEW fence.fenced_append IS
'Appends each inserted row as the function fenced_append does. The view always appears empty.';
CREATE FUNCTION fence_internal.append_row() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.idx :=
    fence.fenced_append(NEW.namespace, NEW.key, NEW.epoch, NEW.writer, NEW.idx, NEW.payload);
  RETURN NEW;
END $$;
CREATE TRIGGER append_row INSTEAD OF INSERT ON fence.fenced_append FOR EACH ROW
EXECUTE FUNCTION fence_internal.append_row();

-- Removes what a trim through that idx has hidden, or without an idx all that a deleted key has
-- left. It skips the rows that a paused predecessor has locked, and never locks a successor's.
CREATE FUNCTION fence_internal.erase(me fence_internal.claimant, through_idx bigint DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  DELETE FROM fence_internal.entry
  WHERE ctid = ANY (ARRAY(
      SELECT e.ctid FROM fence_internal.entry AS e
      WHERE (e.namespace, e.key) = (me.ns, me.key)
        AND e.idx <= coalesce(through_idx, 9223372036854775807) AND e.epoch <= me.epoch
      FOR UPDATE SKIP LOCKED));
  IF through_idx IS NULL THEN
    DELETE FROM fence_internal.value
    WHERE ctid = ANY (ARRAY(
        SELECT v.ctid FROM fence_internal.value AS v WHERE (v.namespace, v.key) = (me.ns, me.key)
        FOR UPDATE SKIP LOCKED));
    PERFORM fence_internal.await_renewer(me);
    DELETE FROM fence_internal.lease AS l WHERE (l.namespace, l.key) = (me.ns, me.key);
  END IF;
END $$;

CREATE FUNCTION fence.fenced_drop_prefix(namespace text, key text, epoch bigint, writer text,
  through_idx bigint)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  reached bigint;
  entries bigint;
BEGIN
  PERFORM fence_internal.require(through_idx >= 0, @bad_through, me.ns, me.key),
    fence_internal.admit(me, 'write'), fence_internal.own(me), fence_internal.lock_owner(me);
  SELECT least(through_idx, l.last) INTO reached FROM fence_internal.log_range(me) AS l
  WHERE least(through_idx, l.last) > l.trimmed;
  IF NOT FOUND THEN
    PERFORM fence_internal.commit_like_a_write();
    RETURN 0;
  END IF;
  SELECT count(*) INTO entries FROM fence_internal.log_entry AS e
  WHERE (e.namespace, e.key) = (me.ns, me.key) AND e.idx <= reached;
  UPDATE fence_internal.assertion AS a SET trimmed = reached
  WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), me.ns, me.key);
  PERFORM fence_internal.erase(me, reached);
  RETURN entries;
END $$;

-- Stores a value, or removes it if bytes is NULL. Returns whether that changed anything.
CREATE FUNCTION fence_internal.set_value(me fence_internal.claimant, value_name text, bytes bytea)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  wanted text COLLATE "C" := value_name;
  r fence_internal.record;
  old fence_internal.value;
BEGIN
  PERFORM fence_internal.admit(me, 'write');
  r := fence_internal.own(me);
  PERFORM fence_internal.lock_owner(me);
  SELECT * INTO old FROM fence_internal.value AS v
  WHERE (v.namespace, v.key, v.name) = (me.ns, me.key, wanted) AND v.epoch > r.buried
  ORDER BY v.epoch DESC LIMIT 1;
  IF old.value IS NOT DISTINCT FROM bytes AND (bytes IS NULL OR old.epoch = me.epoch) THEN
    PERFORM fence_internal.commit_like_a_write();
    RETURN false;
  END IF;
  INSERT INTO fence_internal.value VALUES (me.ns, me.key, wanted, me.epoch, bytes)
    ON CONFLICT (namespace, key, name, epoch) DO UPDATE SET value = bytes;
  DELETE FROM fence_internal.value
  WHERE ctid = ANY (ARRAY(
      SELECT v.ctid FROM fence_internal.value AS v
      WHERE (v.namespace, v.key, v.name) = (me.ns, me.key, wanted) AND v.epoch < me.epoch
      FOR UPDATE SKIP LOCKED));
  IF bytes IS NULL AND NOT EXISTS (SELECT FROM fence_internal.value AS v
    WHERE (v.namespace, v.key, v.name) = (me.ns, me.key, wanted) AND v.epoch < me.epoch) THEN
    DELETE FROM fence_internal.value AS v
    WHERE (v.namespace, v.key, v.name, v.epoch) = (me.ns, me.key, wanted, me.epoch);
  END IF;
  RETURN true;
END $$;

CREATE FUNCTION fence.fenced_put(namespace text, key text, epoch bigint, writer text, name text,
  value bytea)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  size integer := octet_length(value);  -- see check_append
BEGIN
  PERFORM fence_internal.checked(name, @longest_name, @bad_value_name, me.ns, me.key),
    fence_internal.require(size IS NOT NULL, @bad_value, me.ns, me.key),
    fence_internal.require(size <= @longest_pg_payload, @long_payload, me.ns, me.key,
      @longest_pg_payload);
  RETURN fence_internal.set_value(me, name, value);
END $$;

CREATE FUNCTION fence.fenced_put_text(namespace text, key text, epoch bigint, writer text,
  name text, value text)
RETURNS boolean LANGUAGE sql
RETURN fence.fenced_put(namespace, key, epoch, writer, name, convert_to(value, 'UTF8'));

CREATE FUNCTION fence.fenced_remove(namespace text, key text, epoch bigint, writer text, name text)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
BEGIN
  RETURN fence_internal.set_value(me,
    fence_internal.checked(name, @longest_name, @bad_value_name, me.ns, me.key), NULL);
END $$;
