-- Claims and deletes. They hold the key's exclusive lock until their transaction ends.

-- A snapshot from before the lock could miss the commit that the lock waited for. Unlike the
-- extension, SQL cannot read past it, not even in autocommit mode.
CREATE FUNCTION fence_internal.check_isolation(me fence_internal.claimant,
  action text DEFAULT 'take %1$s')
RETURNS void LANGUAGE sql
RETURN fence_internal.require(fence_internal.reads_latest(),
  ARRAY['ZF012',
    'configuration: the SQL edition cannot ' || action
      || ' at isolation level REPEATABLE READ or SERIALIZABLE',
    'make this call in a READ COMMITTED transaction; other writes may use any level'],
  me.ns, me.key);

-- Raises the refusal that the commit would, if this transaction has asserted the key and lost it.
CREATE FUNCTION fence_internal.check_earlier_assertion(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
  PERFORM fence_internal.check_owner(ROW(a.namespace, a.key, a.epoch, a.writer))
  FROM fence_internal.assertion AS a
  WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id_if_assigned(), me.ns, me.key)
    AND NOT a.claimed;
END $$;

-- Under the exclusive lock, before the record changes. An earlier assertion is checked before it is
-- replaced, or rows written under a lost epoch would commit.
-- [no search_path]
CREATE FUNCTION fence_internal.replace_assertion(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN  -- otherwise it has appended nothing
    SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
  END IF;
  INSERT INTO fence_internal.assertion(namespace, key, epoch, writer, claimed)
  VALUES (me.ns, me.key, me.epoch, me.writer, true)
  ON CONFLICT DO NOTHING;
  IF NOT FOUND THEN
    PERFORM fence_internal.check_earlier_assertion(me);
    UPDATE fence_internal.assertion AS a
    SET epoch = me.epoch, writer = me.writer, claimed = true, released = false, lease_ms = 0
    WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), me.ns, me.key);
  END IF;
END $$;

-- Returns the same trimmed and last as the view log. If most logs are short, the planner computes
-- that view's max() by reading a long log whole, and an upgrade must not replace the view.
-- [no search_path]
CREATE FUNCTION fence_internal.log_range(me fence_internal.claimant, OUT trimmed bigint,
  OUT last bigint) LANGUAGE plpgsql AS $$
BEGIN
  SELECT l.trimmed,
    coalesce((
        SELECT e.idx FROM fence_internal.entry AS e
        WHERE (e.namespace, e.key) = (me.ns, me.key) AND e.epoch > l.buried AND e.idx > l.trimmed
        ORDER BY e.idx DESC LIMIT 1),
      l.trimmed)
  INTO trimmed, last FROM fence_internal.log AS l WHERE (l.namespace, l.key) = (me.ns, me.key);
END $$;

-- The last idx ever stored, or -1.
-- [no search_path]
CREATE FUNCTION fence_internal.last_idx(me fence_internal.claimant)
RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  RETURN coalesce((fence_internal.log_range(me)).last, -1);
END $$;

-- The same without reading the record again. Only under the exclusive lock, which keeps a trim from
-- committing in between.
-- [no search_path]
CREATE FUNCTION fence_internal.log_end(r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  last bigint;
BEGIN
  SELECT e.idx INTO last FROM fence_internal.entry AS e
  WHERE (e.namespace, e.key) = (r.namespace, r.key) AND e.epoch > r.buried AND e.idx > r.trimmed
  ORDER BY e.idx DESC LIMIT 1;
  RETURN greatest(last, r.trimmed,
    CASE WHEN pg_current_xact_id_if_assigned() IS NOT NULL
      THEN fence_internal.pending_trim(r.namespace, r.key) END);
END $$;

-- Makes a revocation and an adoption wait for this claim, whose record they would not see. Returns
-- false if a revocation is under way; see forget_grantee.
-- [no search_path]
CREATE FUNCTION fence_internal.show_claim() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  LOCK fence_internal.record IN ROW EXCLUSIVE MODE;
  RETURN pg_try_advisory_xact_lock_shared(fence_internal.revoke_lock());
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

-- Under the exclusive lock, with r the key's record. Makes the caller the owner and returns the
-- last idx, or NULL.
-- [no search_path]
CREATE FUNCTION fence_internal.take_key(me fence_internal.claimant, r fence_internal.record,
  given_writer text)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  last bigint := CASE WHEN r.key IS NULL THEN -1 ELSE fence_internal.log_end(r) END;
  spelling bytea := sha256(textsend(given_writer));
  role oid := CASE
    WHEN fence_internal.show_claim() THEN fence_internal.grantee(me.ns, true) END;
  asserted boolean := fence_internal.replace_assertion(me) IS NULL;  -- costs less than PERFORM
BEGIN
  IF role IS NULL THEN  -- see lock_if_idle
    PERFORM fence_internal.admit(me, 'own');
  END IF;
  UPDATE fence_internal.record AS one
  SET (epoch, writer, deleted_at, tail, site, spelled, grantee, holder)
    = (me.epoch, me.writer, NULL, last, fence_internal.site(), spelling, role,
      fence_internal.next_holder_lock(me, one.holder))
  WHERE (one.namespace, one.key) = (me.ns, me.key);
  IF NOT FOUND THEN
    INSERT INTO fence_internal.record
    VALUES (me.ns, me.key, me.epoch, me.writer, NULL, last, -1, me.epoch - 1, fence_internal.site(),
      spelling, role, fence_internal.next_holder_lock(me, NULL));
  END IF;
  RETURN nullif(last, -1);
END $$;

-- An owner's calls trust the role in the record, so a revocation must clear it. The lock waits for
-- open claims, whose records the UPDATE would not see.
CREATE FUNCTION fence_internal.forget_grantee() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_isolation(ROW(NULL, NULL, NULL, NULL), 'revoke a grant'),
    pg_advisory_xact_lock(fence_internal.revoke_lock());
  UPDATE fence_internal.record AS r SET grantee = NULL
  WHERE r.grantee = OLD.role AND r.namespace = coalesce(OLD.namespace, r.namespace)
    AND r.writer IS NOT NULL AND r.deleted_at IS NULL;
  RETURN NULL;
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;
CREATE TRIGGER forget_grantee AFTER UPDATE OR DELETE ON fence_internal.access FOR EACH ROW
WHEN (OLD.may_write) EXECUTE FUNCTION fence_internal.forget_grantee();
ALTER TABLE fence_internal.access ENABLE ALWAYS TRIGGER forget_grantee;

-- True for a takeover, false if the caller is the owner already. These are the rules of judge_claim
-- in core/state/ownership.cc.
-- [no search_path]
CREATE FUNCTION fence_internal.is_takeover(me fence_internal.claimant, r fence_internal.record)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  reason text[];
BEGIN
  IF r.epoch IS NULL THEN
    r.epoch := (SELECT n.floor FROM fence_internal.namespace AS n WHERE n.namespace = me.ns);
  END IF;
  IF me.epoch > coalesce(r.epoch, -1) THEN
    RETURN true;
  END IF;
  reason := CASE
    WHEN r.key IS NULL THEN @claim_below_namespace_floor
    WHEN r.deleted_at IS NOT NULL THEN @claim_below_floor
    WHEN r.writer IS NULL THEN @claim_below_used
    WHEN me.epoch < r.epoch THEN @stale_claim
    WHEN r.site <> fence_internal.site() THEN @outdated_claim
    WHEN me.writer <> r.writer THEN @claimed_by_other END;
  IF reason IS NOT NULL THEN
    PERFORM fence_internal.refuse_owner(reason, me, r,
      jsonb_build_object('deleted', CASE reason[1] WHEN 'ZF001' THEN r.deleted_at IS NOT NULL END));
  END IF;
  RETURN false;
END $$;

-- The check comes before the lock too, so that a stale claim never queues, and a re-open only
-- asserts.
CREATE FUNCTION fence_internal.claim(me fence_internal.claimant, writer text)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := clock_timestamp();
  locked boolean := false;
  r fence_internal.record := fence_internal.read_record(me);
  recorded boolean;
BEGIN
  WHILE fence_internal.is_takeover(me, r) LOOP
    IF locked THEN
      recorded := r.key IS NULL OR fence_internal.record_takeover(me, r, NULL, 0);
      RETURN fence_internal.take_key(me, r, writer);
    END IF;
    PERFORM fence_internal.check_isolation(me);
    locked := fence_internal.lock_key(me, 'claim', began);
    r := fence_internal.read_record(me);
  END LOOP;
  PERFORM fence_internal.own(me), fence_internal.commit_like_a_write();
  RETURN nullif(fence_internal.last_idx(me), -1);
END $$;

CREATE FUNCTION fence.oplog_metadata_upsert(namespace text, key text, epoch bigint, writer text)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
BEGIN
  PERFORM fence_internal.admit(me, 'own'), fence_internal.check_home(me.ns);
  RETURN fence_internal.claim(me, writer);
END $$;

CREATE FUNCTION fence.try_oplog_metadata_upsert(namespace text, key text, epoch bigint, writer text)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  detail text;
BEGIN
  RETURN jsonb_build_object('owned', true,
    'last', fence.oplog_metadata_upsert(namespace, key, epoch, writer)::text);
EXCEPTION WHEN SQLSTATE 'ZF001' OR SQLSTATE 'ZF002' THEN
  GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
  RETURN detail::jsonb || jsonb_build_object('owned', false);
END $$;

-- The epoch in a JSON number or decimal string, or NULL.
CREATE FUNCTION fence_internal.json_epoch(given jsonb) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  number numeric := CASE
    WHEN jsonb_typeof(given) = 'number' OR given #>> '{}' ~ '^(0|[1-9][0-9]{0,18})$'
      THEN given #>> '{}' END;
BEGIN
  RETURN
    CASE WHEN number BETWEEN 0 AND 9223372036854775807 AND number = trunc(number) THEN number END;
END $$;

CREATE FUNCTION fence_internal.json_key(given jsonb) RETURNS text LANGUAGE sql
RETURN CASE jsonb_typeof(given) WHEN 'number' THEN given::bigint::text ELSE given #>> '{}' END;

-- What is wrong with an element of claims, or NULL. These are the rules of take_claim in
-- core/json/json_list.cc.
CREATE FUNCTION fence_internal.claim_fault(element jsonb) RETURNS text LANGUAGE sql
RETURN CASE
  WHEN jsonb_typeof(element) <> 'object' THEN 'is not an object'
  WHEN fence_internal.string_fault(element->'key', @longest_key) IS NOT NULL
    THEN 'has no key that is a string of 1 to @longest_key bytes or a 64-bit integer'
  WHEN fence_internal.json_epoch(element->'epoch') IS NULL
    THEN 'has no epoch that is an integer from 0 to 9223372036854775807' END;

-- The keys are checked in the caller's order, and locked in byte order so that two calls cannot
-- deadlock.
CREATE FUNCTION fence.oplog_metadata_upsert_many(namespace text, claims jsonb, writer text)
RETURNS jsonb SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant :=
    ROW(fence_internal.checked(namespace, @longest_name, @bad_namespace), NULL, NULL, NULL);
  claimants fence_internal.claimant[];
  keys text[];
  repeated bigint;
BEGIN
  me := fence_internal.identify(me.ns, NULL, 0, writer);
  PERFORM fence_internal.check_list(claims, 'claims', @most_claims,
    ARRAY(SELECT fence_internal.claim_fault(c.element) FROM fence_internal.elements(claims) AS c
      WHERE fence_internal.fits(claims, @most_claims)),
    @claims, me.ns);
  keys := ARRAY(
    SELECT fence_internal.json_key(c.element->'key') FROM fence_internal.elements(claims) AS c);
  repeated := (SELECT min(second) FROM (SELECT (array_agg(k.place ORDER BY k.place))[2]
    FROM unnest(keys) WITH ORDINALITY AS k(key, place) GROUP BY k.key) AS places(second));
  PERFORM fence_internal.require(repeated IS NULL, @repeated_claim, me.ns, NULL, repeated);
  PERFORM fence_internal.admit(me, 'own'), fence_internal.check_home(me.ns);
  claimants := ARRAY(
    SELECT ROW(me.ns, c.key, fence_internal.json_epoch(c.element->'epoch'),
      me.writer)::fence_internal.claimant
    FROM ROWS FROM (unnest(keys), jsonb_array_elements(claims)) AS c(key, element));
  PERFORM fence_internal.is_takeover(c, fence_internal.read_record(c)) FROM unnest(claimants) AS c;
  RETURN (SELECT coalesce(
      jsonb_agg(jsonb_build_object('key', t.key, 'last', t.last::text) ORDER BY t.ordinality), '[]')
    FROM (SELECT c.key, c.ordinality,
        fence_internal.claim(ROW(c.ns, c.key, c.epoch, c.writer), $3) AS last
      FROM unnest(claimants) WITH ORDINALITY AS c ORDER BY c.key) AS t);
END $$;

CREATE FUNCTION fence.fenced_delete(namespace text, key text, epoch bigint, writer text)
RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  began timestamptz := clock_timestamp();
  locked boolean := false;
  r fence_internal.record;
  entries bigint;
BEGIN
  PERFORM fence_internal.admit(me, 'write'), fence_internal.check_home(me.ns);
  LOOP
    r := fence_internal.read_record(me);
    IF r.deleted_at IS NOT NULL AND (r.epoch, r.writer) = (me.epoch, me.writer) THEN
      PERFORM fence_internal.commit_like_a_write();
      RETURN 0;
    END IF;
    PERFORM fence_internal.check_owner(me), fence_internal.check_isolation(me, 'delete %1$s');
    EXIT WHEN locked;
    locked := fence_internal.lock_key(me, 'take', began);
  END LOOP;
  PERFORM fence_internal.replace_assertion(me);
  SELECT count(*) INTO entries FROM fence_internal.log_entry AS e
  WHERE (e.namespace, e.key) = (me.ns, me.key);
  UPDATE fence_internal.record AS one
  SET deleted_at = clock_timestamp(), buried = me.epoch, trimmed = -1
  WHERE (one.namespace, one.key) = (me.ns, me.key);
  UPDATE fence_internal.assertion AS a SET trimmed = -1
    WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), me.ns, me.key) AND a.trimmed >= 0;
  PERFORM fence_internal.erase(me);
  RETURN entries;
END $$;
