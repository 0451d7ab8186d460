-- The fence. A write checks the record, but only to refuse a superseded owner early, and adds a row
-- to the table assertion. That row's deferred trigger makes the deciding check under the key's
-- shared lock, which the server holds until the commit is visible. A claim takes that lock
-- exclusively.

-- Then each statement of a function sees all that was committed before it got a lock.
CREATE FUNCTION fence_internal.reads_latest() RETURNS boolean STABLE LANGUAGE sql
RETURN current_setting('transaction_isolation') IN ('read committed', 'read uncommitted');

-- Makes this transaction survive a crash, whatever synchronous_commit says.
CREATE FUNCTION fence_internal.flush_at_commit() RETURNS boolean LANGUAGE sql
RETURN current_setting('synchronous_commit') <> 'off'
  OR set_config('synchronous_commit', 'local', true) IS NOT NULL;

-- A call that finds its work done confirms an earlier commit, which may not have reached the disk
-- or a synchronous standby yet. So its own commit must wait as synchronous_commit says. The server
-- waits only if the transaction has an ID and has written WAL. setval gives it both, locks no row,
-- and sends nothing to logical decoding.
CREATE SEQUENCE fence_internal.wal_marker;
CREATE FUNCTION fence_internal.commit_like_a_write() RETURNS bigint LANGUAGE sql
RETURN setval('fence_internal.wal_marker', 1);

-- Why the caller does not own the key, or NULL. These are the rules of judge_owner in
-- core/state/ownership.cc.
CREATE FUNCTION fence_internal.judge_owner(r fence_internal.record, me fence_internal.claimant)
RETURNS text[] LANGUAGE sql
RETURN CASE
  WHEN r.epoch IS NULL THEN @never_claimed
  WHEN r.deleted_at IS NOT NULL THEN @key_deleted
  WHEN r.writer IS NULL THEN @key_ownerless
  WHEN r.site <> fence_internal.site() THEN @outdated_claim
  WHEN me.epoch < r.epoch THEN CASE WHEN me.writer = r.writer THEN @left_epoch ELSE @stale_write END
  WHEN me.epoch > r.epoch THEN @ahead_of_record
  WHEN me.writer <> r.writer THEN @written_by_other END;

CREATE FUNCTION fence_internal.refuse_owner(reason text[], me fence_internal.claimant,
  r fence_internal.record, facts jsonb DEFAULT '{}')
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.refuse(reason, me.ns, me.key, jsonb_build_object(
    'asserted_epoch', me.epoch, 'asserted_writer', fence_internal.fingerprint(me.writer),
    'stored_epoch', r.epoch, 'stored_writer', fence_internal.fingerprint(r.writer),
    'deleted', CASE reason[1] WHEN 'ZF003' THEN r.deleted_at IS NOT NULL END) || facts);
END $$;

-- All NULL if the key has no record.
-- [no search_path]
CREATE FUNCTION fence_internal.read_record(me fence_internal.claimant, OUT r fence_internal.record)
LANGUAGE plpgsql AS $$
BEGIN
  SELECT * INTO r FROM fence_internal.record AS one
  WHERE (one.namespace, one.key) = (me.ns, me.key);
END $$;

-- The status of the transaction that a row's xmin or xmax names, or NULL if it is below oldest.
CREATE FUNCTION fence_internal.status_since(id xid, oldest xid8)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  later_by bigint := (id::text::bigint - oldest::text::bigint) & 4294967295;
BEGIN
  RETURN CASE WHEN id <> 0 AND later_by < 2147483648
    THEN pg_xact_status((oldest::text::bigint + later_by)::text::xid8) END;
EXCEPTION WHEN invalid_parameter_value THEN  -- no transaction has that id yet
  RETURN NULL;
END $$;

-- Whether the transaction that last updated or locked a row has committed, and may have done so
-- after the snapshot. A multixact's number, which this takes for a transaction id, at worst gives a
-- wrong true.
CREATE FUNCTION fence_internal.committed_since_snapshot(id xid) RETURNS boolean LANGUAGE sql
RETURN fence_internal.status_since(id, pg_snapshot_xmin(pg_current_snapshot()))
  IS NOT DISTINCT FROM 'committed';

-- Raises 40001 if the record has changed since the transaction's snapshot. The row lock that finds
-- this out is rolled back, because it would block a successor. A read-only transaction cannot lock,
-- and reads xmax instead. Since no lock on a record is ever committed without an update, a
-- committed xmax means a change.
CREATE FUNCTION fence_internal.check_snapshot(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF fence_internal.reads_latest() THEN
    RETURN;
  ELSIF NOT current_setting('transaction_read_only')::boolean THEN
    PERFORM FROM fence_internal.record AS r WHERE (r.namespace, r.key) = (me.ns, me.key)
    FOR SHARE SKIP LOCKED;
    RAISE transaction_rollback;
  ELSIF EXISTS (
    SELECT FROM fence_internal.record AS r
    WHERE (r.namespace, r.key) = (me.ns, me.key) AND r.xmax <> r.xmin
      AND fence_internal.committed_since_snapshot(r.xmax))
  THEN
    RAISE serialization_failure
      USING MESSAGE = 'could not serialize access due to concurrent update';
  END IF;
EXCEPTION WHEN transaction_rollback THEN
  IF SQLSTATE <> '40000' THEN
    RAISE;
  END IF;
END $$;

-- Returns the record if the caller owns it. stored is what an append tells a superseded owner.
-- [no search_path]
CREATE FUNCTION fence_internal.check_owner(me fence_internal.claimant, stored boolean DEFAULT NULL)
RETURNS fence_internal.record LANGUAGE plpgsql AS $$
DECLARE
  r fence_internal.record := fence_internal.read_record(me);
  reason text[] := fence_internal.judge_owner(r, me);
BEGIN
  IF reason IS NOT NULL THEN
    PERFORM fence_internal.check_home(me.ns);
    IF reason[1] = 'ZF004' THEN  -- the caller's own claim may be newer than the snapshot
      PERFORM fence_internal.check_snapshot(me);
    END IF;
    PERFORM fence_internal.refuse_owner(reason, me, r,
      jsonb_build_object('already_stored', CASE reason[1] WHEN 'ZF001' THEN stored END));
  END IF;
  RETURN r;
END $$;

-- A transaction must not commit the work of two owners of a key, unless it made the later claim
-- itself.
CREATE FUNCTION fence_internal.check_epoch(me fence_internal.claimant)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
  PERFORM fence_internal.refuse(@two_epochs, me.ns, me.key,
    jsonb_build_object('asserted_epoch', me.epoch, 'stored_epoch', a.epoch))
  FROM fence_internal.assertion AS a
  WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id_if_assigned(), me.ns, me.key)
    AND a.epoch <> me.epoch AND NOT a.claimed;
END $$;

-- Like check_owner, for a write. idxs and payloads are those of an append.
-- [no search_path]
CREATE FUNCTION fence_internal.check_write(me fence_internal.claimant, idxs bigint[] DEFAULT NULL,
  payloads bytea[] DEFAULT NULL)
RETURNS fence_internal.record LANGUAGE plpgsql AS $$
DECLARE
  r fence_internal.record := fence_internal.read_record(me);
BEGIN
  IF fence_internal.judge_owner(r, me) IS NULL THEN
    RETURN r;
  END IF;
  PERFORM fence_internal.check_epoch(me);
  RETURN fence_internal.check_owner(me,
    (SELECT bool_and(EXISTS (
        SELECT FROM fence_internal.log_entry AS e
        WHERE (e.namespace, e.key, e.idx, e.epoch, e.payload)
          = (me.ns, me.key, b.idx, me.epoch, b.payload)))
      FROM unnest(idxs, payloads) AS b(idx, payload)));
END $$;

-- Whether the caller owns the key, and repeats the arguments of its claim. The claim has checked
-- them and the grant that it stored, so such a call needs no other check.
CREATE FUNCTION fence_internal.repeats_claim(r fence_internal.record, epoch bigint, writer text)
RETURNS boolean LANGUAGE sql
RETURN r.epoch = epoch AND r.spelled = sha256(textsend(writer)) AND r.writer IS NOT NULL
  AND r.deleted_at IS NULL AND r.site = fence_internal.site()
  AND pg_has_role(fence_internal.caller(), r.grantee, 'USAGE');

-- Returns the record if the caller may write the key and owns it.
-- [no search_path]
CREATE FUNCTION fence_internal.admit_owner(ns text, key text, epoch bigint, writer text)
RETURNS fence_internal.record LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
  r fence_internal.record;
  me fence_internal.claimant;
BEGIN
  SELECT * INTO r FROM fence_internal.record AS one
  WHERE (one.namespace, one.key) = (ns COLLATE "C", key COLLATE "C");
  IF fence_internal.repeats_claim(r, epoch, writer) THEN
    RETURN r;
  END IF;
  me := fence_internal.arguments(ns, key, epoch, writer);
  PERFORM fence_internal.admit(me, 'own');
  RETURN fence_internal.check_write(me);
END $$;

-- Has the commit check the owner in the record r, and store a renewal or release. The row of an
-- earlier assertion stays, because the commit must check that one. Returns true.
-- [no search_path]
CREATE FUNCTION fence_internal.add_assertion(r fence_internal.record, findable boolean,
  renewed_ms bigint DEFAULT 0, releases boolean DEFAULT false)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO fence_internal.assertion(namespace, key, epoch, writer, released, lease_ms)
  VALUES (r.namespace, r.key, r.epoch, r.writer, releases, renewed_ms) ON CONFLICT DO NOTHING;
  IF FOUND THEN
    -- Only is_free can delay it.
    RETURN NOT findable OR fence_internal.keep_lock(r.holder);
  END IF;
  PERFORM fence_internal.refuse(@two_epochs, r.namespace, r.key,
    jsonb_build_object('asserted_epoch', r.epoch, 'stored_epoch', a.epoch))
  FROM fence_internal.assertion AS a
  WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), r.namespace, r.key)
    AND a.epoch <> r.epoch AND NOT a.claimed;
  IF releases OR renewed_ms > 0 THEN
    UPDATE fence_internal.assertion AS a
    SET released = a.released OR releases, lease_ms = greatest(a.lease_ms, renewed_ms)
    WHERE (a.xact, a.namespace, a.key) = (pg_current_xact_id(), r.namespace, r.key)
      AND (releases OR a.lease_ms < renewed_ms);
  END IF;
  RETURN true;
END $$;

-- The short path of admit_owner and add_assertion, in one statement. It returns false and does
-- nothing unless this is the transaction's first write, and the caller repeats its claim.
-- [no search_path]
CREATE FUNCTION fence_internal.assert_at_once(ns text, key text, epoch bigint, writer text,
  releases boolean)
RETURNS boolean LANGUAGE plpgsql AS $$
#variable_conflict use_variable
BEGIN
  IF pg_current_xact_id_if_assigned() IS NULL AND current_setting('transaction_read_only') = 'off'
  THEN
    INSERT INTO fence_internal.assertion(namespace, key, epoch, writer, released)
    SELECT r.namespace, r.key, r.epoch, r.writer, releases FROM fence_internal.record AS r
    WHERE (r.namespace, r.key) = (ns COLLATE "C", key COLLATE "C")
      AND CASE WHEN fence_internal.repeats_claim(r, epoch, writer)
        THEN fence_internal.keep_lock(r.holder) END;
  END IF;
  RETURN FOUND;
END $$;

-- Asserts the key.
-- [no search_path]
CREATE FUNCTION fence_internal.own(me fence_internal.claimant, idxs bigint[] DEFAULT NULL,
  payloads bytea[] DEFAULT NULL, findable boolean DEFAULT true)
RETURNS fence_internal.record LANGUAGE plpgsql AS $$
DECLARE
  r fence_internal.record := fence_internal.check_write(me, idxs, payloads);
  added boolean := fence_internal.add_assertion(r, findable);
BEGIN
  RETURN r;
END $$;

CREATE FUNCTION fence.fence_assert(namespace text, key text, epoch bigint, writer text) RETURNS void
SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  added boolean;
BEGIN
  -- In one expression, each transaction would also set up the two calls that it does not make.
  IF fence_internal.note_statement()
    AND NOT fence_internal.assert_at_once(namespace, key, epoch, writer, false)
  THEN
    added := fence_internal.add_assertion(
      fence_internal.admit_owner(namespace, key, epoch, writer), true);
  END IF;
END $$;

-- Only the first 64 keys can be found for eviction, to leave room in the lock table for the commit.
-- Without the setting, the server would plan each call that has few keys.
CREATE FUNCTION fence.fence_assert_many(namespace text, keys jsonb, epoch bigint, writer text)
RETURNS void SECURITY DEFINER SET plan_cache_mode = force_generic_plan LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant :=
    ROW(fence_internal.checked(namespace, @longest_name, @bad_namespace), NULL, NULL, NULL);
  names text[];
  findable text[] COLLATE "C";
  holders bigint[];
  admitted boolean;
  locked bigint;
BEGIN
  PERFORM fence_internal.check_list(keys, 'keys', @most_asserted_keys,
    ARRAY(SELECT fence_internal.string_fault(k.element, @longest_key)
      FROM fence_internal.elements(keys) AS k WHERE fence_internal.fits(keys, @most_asserted_keys)),
    @keys, me.ns);
  me := fence_internal.identify(me.ns, NULL, epoch, writer);
  -- An assignment costs less than PERFORM.
  admitted := fence_internal.note_statement() AND fence_internal.admit(me, 'own') IS NULL;
  names := ARRAY(SELECT fence_internal.json_key(k.element) FROM fence_internal.elements(keys) AS k);
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    SET CONSTRAINTS fence_internal.check_entry IMMEDIATE;
    PERFORM fence_internal.check_epoch(ROW(me.ns, k.key, me.epoch, me.writer))
    FROM unnest(names) AS k(key)
    WHERE (SELECT a.epoch <> me.epoch AND NOT a.claimed FROM fence_internal.assertion AS a
      WHERE (a.xact, a.namespace, a.key)
        = (pg_current_xact_id_if_assigned(), me.ns, k.key COLLATE "C"));
  END IF;
  -- check_write raises the refusal for a key that the caller does not own.
  holders := ARRAY(
    SELECT coalesce(
      (SELECT r.holder FROM fence_internal.record AS r
        WHERE (r.namespace, r.key) = (me.ns, k.key COLLATE "C")
          AND fence_internal.judge_owner(r, me) IS NULL),
      (fence_internal.check_write(ROW(me.ns, k.key, me.epoch, me.writer))).holder)
    FROM unnest(names) AS k(key));
  findable := names[1:64];
  WITH added AS (
    INSERT INTO fence_internal.assertion(namespace, key, epoch, writer)
    SELECT me.ns, unnest(names), me.epoch, me.writer ON CONFLICT DO NOTHING RETURNING key)
  SELECT count(fence_internal.keep_lock(holders[array_position(findable, added.key)]))
  INTO locked FROM added;
END $$;

CREATE FUNCTION fence.fence_assert_keys(namespace text, keys text[], epoch bigint, writer text)
RETURNS void LANGUAGE sql
RETURN fence.fence_assert_many(namespace, to_jsonb(keys), epoch, writer);

CREATE FUNCTION fence.fence_check(namespace text, key text, epoch bigint, writer text)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
BEGIN
  PERFORM fence_internal.admit(me, 'check'),
    fence_internal.check_owner(me),
    CASE WHEN NOT fence_internal.reads_latest() THEN fence_internal.check_snapshot(me) END;
  RETURN true;
END $$;

-- [PUBLIC may execute] It checks what its released function does.
CREATE FUNCTION fence_internal.evict_others(invoker fence_internal.invoker, namespace text,
  key text, epoch bigint, writer text)
RETURNS fence_internal.outcome SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  begun record;
BEGIN
  PERFORM fence_internal.require_call(invoker, 'fence.fence_evict(text, text, bigint, text)'),
    fence_internal.admit(me, 'own'),
    fence_internal.check_owner(me),
    fence_internal.check_snapshot(me);
  PERFORM FROM fence_internal.hold AS l WHERE l.held = fence_internal.holder_lock(me.ns, me.key, 0);
  IF NOT FOUND THEN
    RETURN ROW('0'::jsonb, NULL::fence_internal.eviction[]);
  END IF;
  begun := fence_internal.begin_on_holders(me, me.epoch, 0);
  RETURN ROW(to_jsonb(begun.evicted), begun.rest);
END $$;

-- [no search_path] It qualifies every name.
CREATE FUNCTION fence.fence_evict(namespace text, key text, epoch bigint, writer text)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  done fence_internal.outcome :=
    fence_internal.evict_others(current_user, namespace, key, epoch, writer);
BEGIN
  IF done.evictions IS NOT NULL THEN
    RETURN pg_catalog.int8pl(pg_catalog.int8(done.result),
      (fence_internal.evict_as_caller(done.evictions)).evicted);
  END IF;
  RETURN pg_catalog.int8(done.result);
END $$;

CREATE FUNCTION fence.fence_drain(namespace text, key text, epoch bigint, writer text,
  timeout_ms bigint)
RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  me fence_internal.claimant := fence_internal.arguments(namespace, key, epoch, writer);
  began timestamptz := clock_timestamp();
  r fence_internal.record;
BEGIN
  PERFORM fence_internal.require(timeout_ms >= 0, @bad_timeout, me.ns, me.key),
    fence_internal.admit(me, 'own');
  r := fence_internal.check_owner(me);
  PERFORM fence_internal.check_snapshot(me);
  WHILE EXISTS (
    SELECT FROM fence_internal.lock AS l
    WHERE l.held = fence_internal.holder_lock(me.ns, me.key, 0) AND l.id <> r.holder
      AND l.pid <> pg_backend_pid())
  LOOP
    IF fence_internal.ms_since(began) >= timeout_ms THEN
      RETURN false;
    END IF;
    PERFORM pg_sleep(0.01);
  END LOOP;
  RETURN true;
END $$;
