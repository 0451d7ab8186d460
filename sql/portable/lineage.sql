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
BEGIN
  IF pg_is_in_recovery() THEN  -- a plan made now could outlive a promotion
    RAISE read_only_sql_transaction USING MESSAGE = 'cannot use ownership on a standby';
  END IF;
  BEGIN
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

-- The database that may write. A schema-only copy has no row, and a data-only restore adds to those
-- it finds.
CREATE TABLE fence_internal.lineage(generation bigint, home bigint, PRIMARY KEY (generation, home));
CREATE VIEW fence_internal.not_adopted AS
SELECT FROM fence_internal.lineage AS l
WHERE l.generation = (SELECT max(generation) FROM fence_internal.lineage)
  AND l.home <> fence_internal.current_home()
LIMIT 1;

-- The last timeline seen, and the Unix time in microseconds at which that promotion or an adoption
-- was seen. They are sequences because the first caller to notice is usually refused, and rolls
-- back.
CREATE SEQUENCE fence_internal.timeline MINVALUE 0;
CREATE SEQUENCE fence_internal.term_began MINVALUE 0;
CREATE SEQUENCE fence_internal.wait_began MINVALUE 0;  -- the same, until fence_lineage_accept

CREATE FUNCTION fence_internal.begin_term() RETURNS void LANGUAGE sql AS $$
  SELECT setval('fence_internal.wait_began',
    setval('fence_internal.term_began',
      greatest((extract(epoch FROM clock_timestamp()) * 1000000)::bigint, t.last_value + 1)))
  FROM fence_internal.term_began AS t;
  SELECT setval('fence_internal.timeline', fence_internal.current_timeline())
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
    PERFORM fence_internal.begin_term();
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

-- A timeline whose number is one less is the parent, or a sibling whose claims never got here.
CREATE FUNCTION fence.fence_lineage_accept() RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fence_internal.check_unrestricted(), fence_internal.check_home(NULL);
  UPDATE fence_internal.record AS r SET site = fence_internal.site()
  WHERE r.site = fence_internal.current_home() # (fence_internal.current_timeline() - 1);
  PERFORM setval('fence_internal.wait_began', 0);
  RETURN fence.fence_adopt();
END $$;
