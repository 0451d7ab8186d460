-- Taking a key without being told an epoch.

-- [no search_path]
CREATE FUNCTION fence_internal.owners_label(r fence_internal.record)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT h.label FROM fence_internal.handover AS h
    WHERE (h.namespace, h.key, h.epoch) = (r.namespace, r.key, r.epoch) AND r.deleted_at IS NULL);
END $$;

-- This transaction's assertion of the key, or all NULL. After a claim, renewal or release it passes
-- the line, which may be waiting for it.
-- [no search_path]
CREATE FUNCTION fence_internal.own_assertion(me fence_internal.claimant,
  OUT a fence_internal.assertion)
LANGUAGE plpgsql AS $$
BEGIN
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    SELECT * INTO a FROM fence_internal.assertion AS one
    WHERE (one.xact, one.namespace, one.key) = (pg_current_xact_id(), me.ns, me.key);
  END IF;
END $$;

-- One attempt to lock a key that has no running lease. Returns its record, and otherwise holds no
-- lock. began and most_ms are as for lock_key.
-- [no search_path]
CREATE FUNCTION fence_internal.lock_if_free(me fence_internal.claimant, began timestamptz,
  most_ms bigint, OUT locked boolean, OUT r fence_internal.record)
LANGUAGE plpgsql AS $$
BEGIN
  IF pg_try_advisory_xact_lock(fence_internal.key_lock(me.ns, me.key))
    OR fence_internal.lock_key(me, 'take', began, most_ms)
  THEN
    IF pg_current_xact_id_if_assigned() IS NOT NULL THEN  -- a takeover that must fail evicts nobody
      PERFORM fence_internal.check_earlier_assertion(me);
    END IF;
    IF fence_internal.is_free(fence_internal.renewing_lock()) OR fence_internal.lock_lease(me) THEN
      r := fence_internal.read_record(me);
      locked := fence_internal.lease_left_ms(r) = 0;
    END IF;
  END IF;
  IF locked IS NOT TRUE THEN
    RAISE lock_not_available;  -- only a rollback releases the lock
  END IF;
EXCEPTION WHEN lock_not_available THEN
  locked := false;
END $$;

-- Under the key's lock, with r its record.
-- [no search_path]
CREATE FUNCTION fence_internal.next_epoch(me fence_internal.claimant, r fence_internal.record)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  highest bigint := greatest(r.epoch,
    (SELECT n.floor FROM fence_internal.namespace AS n WHERE n.namespace = me.ns),
    pg_sequence_last_value('fence_internal.term_began'), 0);
BEGIN
  IF highest = 9223372036854775807 THEN
    PERFORM fence_internal.refuse_owner(@epochs_used_up, ROW(me.ns, me.key, NULL, NULL), r);
  END IF;
  RETURN highest + 1;
END $$;

-- The writer with which this transaction locks the key at that epoch, as a version 4 UUID.
--
-- Tables hold only the hashes of writers, so the transaction's secret is in a local setting, which
-- its first use makes. After RESET ALL a lock therefore takes a new epoch. A session that sets it
-- only chooses its own writers, as it may in a claim.
CREATE FUNCTION fence_internal.lock_writer(ns text, key text, epoch bigint)
RETURNS text LANGUAGE sql
RETURN overlay(overlay(left(encode(sha256(convert_to(concat_ws(' ',
    coalesce(nullif(current_setting('fence_internal.secret', true), ''),
      set_config('fence_internal.secret', gen_random_uuid()::text, true)),
    epoch, octet_length(ns), ns, key), 'UTF8')), 'hex'), 32)
  PLACING '4' FROM 13) PLACING '8' FROM 17)::uuid::text;

-- Under the key's lock. It writes the lease even if that is 0, because fence_renew_many may have
-- read the record already, and would notice the takeover only in the lease's row. The caller's
-- epoch is 0, unless it has needed next_epoch for its writer.
-- [no search_path]
CREATE FUNCTION fence_internal.take_over(me fence_internal.claimant, r fence_internal.record,
  writer text, lease_ms bigint, label text, evicted bigint, OUT minted bigint, OUT last bigint)
LANGUAGE plpgsql AS $$
DECLARE
  recorded boolean;
BEGIN
  IF me.epoch = 0 THEN
    me.epoch := fence_internal.next_epoch(me, r);
  END IF;
  recorded := r.key IS NULL OR fence_internal.record_takeover(me, r, label, evicted);
  last := fence_internal.take_key(me, r, writer);
  WITH leased AS (
    INSERT INTO fence_internal.lease VALUES (me.ns, me.key, me.epoch, clock_timestamp(), lease_ms)
    ON CONFLICT (namespace, key)
    DO UPDATE SET epoch = excluded.epoch, renewed_at = excluded.renewed_at,
      length_ms = excluded.length_ms)
  INSERT INTO fence_internal.handover
  VALUES (me.ns, me.key, me.epoch, clock_timestamp(), false, nullif(label, ''))
  ON CONFLICT (namespace, key)
  DO UPDATE SET epoch = excluded.epoch, at = excluded.at, released = false, label = excluded.label;
  minted := CASE
    WHEN fence_internal.keep_lock(fence_internal.deadline_lock(lease_ms)) THEN me.epoch END;
END $$;

CREATE FUNCTION fence_internal.is_ownerless(r fence_internal.record) RETURNS boolean LANGUAGE sql
RETURN r.key IS NOT NULL AND r.writer IS NULL;

-- The short path of an acquire or campaign. If the key was released at this site, and nobody uses
-- it or waits for it, there is nothing to wait for and nobody to evict. Then this locks it, with r
-- still its record. Otherwise it holds no lock. A revocation leaves the role in a released record,
-- so the grant that decides is the one that take_key reads.
-- [no search_path]
CREATE FUNCTION fence_internal.lock_if_idle(r fence_internal.record)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF pg_current_xact_id_if_assigned() IS NOT NULL OR NOT fence_internal.reads_latest()
    OR current_setting('transaction_read_only') = 'on'
  THEN
    RETURN false;
  END IF;
  PERFORM FROM fence_internal.campaign AS c WHERE (c.namespace, c.key) = (r.namespace, r.key);
  IF NOT FOUND AND r.site = fence_internal.site()
    AND pg_has_role(fence_internal.caller(), r.grantee, 'USAGE')
    AND fence_internal.is_free(fence_internal.waiting_lock(r.namespace, r.key))
    AND pg_try_advisory_xact_lock(fence_internal.key_lock(r.namespace, r.key))
    AND fence_internal.is_free(fence_internal.renewing_lock())
    AND NOT fence_internal.has_holders(r.holder)
  THEN
    PERFORM FROM fence_internal.record AS one
    WHERE (one.namespace, one.key, one.epoch) = (r.namespace, r.key, r.epoch)
      AND one.writer IS NULL;
    IF FOUND THEN
      RETURN true;
    END IF;
  END IF;
  RAISE lock_not_available;  -- only a rollback releases the lock
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END $$;
