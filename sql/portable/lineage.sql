-- Restores and promotions. A claim is valid only at the site where it was made, which is a database
-- and a WAL timeline. What the server refuses to tell counts as 0, and fence_doctor reports it.
--
-- These functions are declared IMMUTABLE so that the planner evaluates them once, instead of
-- reading the control file for each write. That is sound because a primary's backend never sees
-- them change.

CREATE FUNCTION fence_internal.system_identifier() RETURNS bigint IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN (pg_control_system()).system_identifier;
EXCEPTION WHEN OTHERS THEN
  RETURN 0;
END $$;

CREATE FUNCTION fence_internal.current_timeline() RETURNS bigint IMMUTABLE LANGUAGE plpgsql AS $$
DECLARE
  aurora regprocedure;
  instance text;
BEGIN
  IF pg_is_in_recovery() THEN  -- a plan made now could outlive a promotion
    RAISE read_only_sql_transaction USING MESSAGE = 'cannot use ownership on a standby';
  END IF;
  BEGIN
    -- Aurora refuses the WAL functions. After a failover or a restore, another instance writes.
    aurora := to_regprocedure('aurora_db_instance_identifier()');
    IF aurora IS NOT NULL THEN
      EXECUTE 'SELECT ' || aurora INTO instance;
      RETURN hashtextextended(instance, 0) & 9223372036854775807;
    END IF;
    RETURN ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint;
  EXCEPTION WHEN OTHERS THEN
    RETURN 0;
  END;
END $$;

-- On Neon a branch or a restore changes only this parameter. Claims of 0.2.0 were made without it,
-- so the branch on which that version was upgraded counts as none.
CREATE SEQUENCE fence_internal.upgraded_branch MINVALUE -9223372036854775808;
CREATE FUNCTION fence_internal.current_branch() RETURNS bigint STABLE LANGUAGE sql
RETURN hashtextextended(nullif(current_setting('neon.timeline_id', true), ''), 0);

CREATE FUNCTION fence_internal.current_home() RETURNS bigint IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  RETURN hashtextextended(concat_ws('/', fence_internal.system_identifier(),
      'fence_internal.record'::regclass::oid,
      (SELECT d.oid FROM pg_database AS d WHERE d.datname = current_database()),
      nullif(fence_internal.current_branch(),
        pg_sequence_last_value('fence_internal.upgraded_branch'))),
    0);
END $$;

CREATE FUNCTION fence_internal.site() RETURNS bigint IMMUTABLE LANGUAGE sql
RETURN fence_internal.current_home() # fence_internal.current_timeline();

-- For views. NULL on a standby.
-- [PUBLIC may execute] It returns only a hash.
CREATE FUNCTION fence_internal.site_of_primary()
RETURNS bigint STABLE SECURITY DEFINER SET enable_seqscan = off LANGUAGE plpgsql AS $$
BEGIN
  IF pg_is_in_recovery() THEN  -- not in one expression with site(), which the planner evaluates
    RETURN NULL;
  END IF;
  RETURN fence_internal.site();
END $$;

-- The database that may write. A schema-only copy has no row, and a data-only restore adds to those
-- it finds.
CREATE TABLE fence_internal.lineage(generation bigint, home bigint, PRIMARY KEY (generation, home));
CREATE VIEW fence_internal.not_adopted AS
SELECT FROM fence_internal.lineage AS l
WHERE l.generation = (SELECT max(generation) FROM fence_internal.lineage)
  AND l.home <> fence_internal.current_home()
LIMIT 1;

-- The last timeline seen, and the Unix time in microseconds of that promotion or of an adoption.
-- They are sequences because the first caller to notice is usually refused, and rolls back.
-- term_began is also the floor of epochs, so it only rises, and a wrong clock leaves it in the
-- future.
CREATE SEQUENCE fence_internal.timeline MINVALUE 0;
CREATE SEQUENCE fence_internal.term_began MINVALUE 0;
CREATE SEQUENCE fence_internal.wait_began MINVALUE 0;  -- the same, until fence_lineage_accept

-- The earliest time at which this server is known to have been promoted. Its start, and whatever it
-- replayed as a standby, can be long before that.
CREATE FUNCTION fence_internal.promoted_by() RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE
  earliest timestamptz := clock_timestamp();
BEGIN
  BEGIN
    -- The control file has the time rounded down to a second.
    earliest := least(earliest, (
        SELECT c.checkpoint_time + interval '1 s' FROM pg_control_checkpoint() AS c
        WHERE c.timeline_id = fence_internal.current_timeline()));
  EXCEPTION WHEN OTHERS THEN  -- the provider refuses it
  END;
  -- A standby has no launcher. Only a member of pg_read_all_stats sees when it started.
  RETURN least(earliest, (
      SELECT min(a.backend_start) FROM pg_stat_activity AS a
      WHERE a.backend_type = 'autovacuum launcher'));
EXCEPTION WHEN OTHERS THEN
  RETURN earliest;
END $$;

-- Restarts the leases and the wait as of that time. Several first callers can be here at once.
CREATE FUNCTION fence_internal.begin_term(began timestamptz) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  began_us bigint := extract(epoch FROM began) * 1000000;
  last_us bigint := coalesce(pg_sequence_last_value('fence_internal.term_began'), 0);
  now_us bigint := extract(epoch FROM clock_timestamp()) * 1000000;
  -- The step leaves room for the epochs of the last term, as in core/state/term.cc.
  floor_us bigint := CASE
    WHEN began_us >= last_us THEN began_us
    WHEN now_us >= last_us THEN now_us
    ELSE last_us + 1000000000 END;
BEGIN
  -- What not_in_future has noted is from an earlier term. A floor in the future stands for began.
  PERFORM setval('fence_internal.future_time', 0),
    setval('fence_internal.term_began', floor_us),
    setval('fence_internal.wait_began', began_us),
    fence_internal.not_in_future(to_timestamp(floor_us / 1e6), 0),
    setval('fence_internal.future_time_seen', began_us),
    setval('fence_internal.timeline', fence_internal.current_timeline());
END $$;

CREATE FUNCTION fence_internal.begin_term() RETURNS void LANGUAGE sql AS $$
  SELECT fence_internal.begin_term(clock_timestamp())
$$;

-- Why nothing may be written in this database before an adoption, or NULL.
-- [no search_path]
CREATE FUNCTION fence_internal.judge_home() RETURNS text[] LANGUAGE plpgsql AS $$
BEGIN
  RETURN CASE WHEN fence_internal.mirrored_subscription() IS NOT NULL THEN @subscriber
    WHEN EXISTS (SELECT FROM fence_internal.not_adopted) THEN @foreign_database END;
END $$;

-- Precedes a change of ownership. A key that was claimed at this site has passed it.
-- [no search_path]
CREATE FUNCTION fence_internal.check_home(ns text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  reason text[] := fence_internal.judge_home();
BEGIN
  IF reason IS NOT NULL THEN
    PERFORM fence_internal.refuse(reason, ns);
  ELSIF current_setting('transaction_read_only')::boolean THEN
    RETURN;
  ELSIF NOT EXISTS (SELECT FROM fence_internal.lineage) THEN
    PERFORM fence_internal.refuse(
      ARRAY['ZF012', 'configuration: this schema-only copy of Fence has not been completed',
      'run SELECT fence.fence_install() as the installer'],
      ns);
  ELSIF pg_sequence_last_value('fence_internal.timeline')
    IS DISTINCT FROM fence_internal.current_timeline()
  THEN
    PERFORM fence_internal.begin_term(fence_internal.promoted_by());
  END IF;
END $$;

-- Begins a generation if this database is a copy or is declared to be one, and returns the latest.
CREATE FUNCTION fence_internal.adopt(declared boolean) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted();
  -- first, because a worker that copies a table has a lock on lineage.
  PERFORM fence_internal.check_subscription_complete();
  LOCK fence_internal.lineage IN EXCLUSIVE MODE;
  IF declared OR fence_internal.judge_home() IS NOT NULL THEN
    PERFORM fence_internal.begin_term(),
      fence_internal.end_mirroring(),
      fence_internal.flush_at_commit();
    INSERT INTO fence_internal.lineage
    SELECT coalesce(max(l.generation), 1) + 1, fence_internal.current_home()
    FROM fence_internal.lineage AS l;
    -- A declared restore keeps its site, so each claim must lose it, including those that
    -- fence_lineage_accept would revive. The lock waits for open claims, whose records the UPDATE
    -- would not see.
    LOCK fence_internal.record IN SHARE ROW EXCLUSIVE MODE;
    UPDATE fence_internal.record AS r SET site = 0
    WHERE r.site IN (fence_internal.site(),
      fence_internal.current_home() # (fence_internal.current_timeline() - 1));
  END IF;
  RETURN (SELECT coalesce(max(l.generation), 1) FROM fence_internal.lineage AS l);
EXCEPTION WHEN OTHERS THEN  -- see keep_lock
  RAISE;
END $$;

CREATE FUNCTION fence.fence_adopt() RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  RETURN fence_internal.adopt(false);
END $$;

CREATE FUNCTION fence.fence_declare_restore() RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_isolation(ROW(NULL, NULL, NULL, NULL), 'declare a restore');
  RETURN fence_internal.adopt(true);
END $$;

-- A timeline whose number is one less is the parent, or a sibling whose claims never got here. On
-- Aurora no record has that number, so this only ends the wait.
CREATE FUNCTION fence.fence_lineage_accept() RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted(), fence_internal.check_home(NULL);
  -- A member's lease keeps only what the promotion gave it, so that fence_candidates omits the
  -- member until it renews. Whoever has locked such a lease is taking its key.
  WITH revived AS (
    UPDATE fence_internal.record AS r SET site = fence_internal.site()
    WHERE r.site = fence_internal.current_home() # (fence_internal.current_timeline() - 1)
    RETURNING r.namespace, r.key, r.epoch, r.writer)
  UPDATE fence_internal.lease AS l
  SET renewed_at = least(l.renewed_at,
    clock_timestamp() - least(l.length_ms, @most_key_lease_ms) * interval '1 ms')
  WHERE l.ctid = ANY (ARRAY(
      SELECT one.ctid FROM revived JOIN fence_internal.lease AS one USING (namespace, key, epoch)
      WHERE revived.key ^@ 'member/' AND revived.writer IS NOT NULL
      FOR NO KEY UPDATE OF one SKIP LOCKED));
  PERFORM setval('fence_internal.wait_began', 0);
  RETURN fence.fence_adopt();
END $$;
