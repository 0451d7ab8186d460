-- The deferred triggers that check a transaction's assertions as it commits.

-- False if the deferred trigger that calls this may have been fired by SET CONSTRAINTS, from the
-- client's statement or a nested one, or by PREPARE TRANSACTION. A wrong true only locks the key
-- early.
-- [no search_path]
CREATE FUNCTION fence_internal.is_commit() RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  stack text COLLATE "C";
BEGIN
  GET DIAGNOSTICS stack = PG_CONTEXT;
  RETURN stack NOT LIKE E'%\n%\n%'
    AND (current_query() COLLATE "C" ILIKE ANY ('{%constraints%, %prepare%}')) IS NOT TRUE;
END $$;

-- The text without its comments and constants, and with only the first word of each quoted name.
CREATE FUNCTION fence_internal.bare_sql(query text) RETURNS text STABLE LANGUAGE sql
RETURN regexp_replace(query COLLATE "C", concat_ws('|',
  E'--[^\n\r]*', '/[*]([^*]|[*]+[^*/])*[*]+/',
  '''[^'']*''', E'\\m[eE]''([^''\\\\]|\\\\.|'''')*''', E'"(\\w*)[^"]*"',
  '[$][$]([$]{0,1}[^$])*[$][$]', E'[$]\\w+[$].*[$]\\w+[$]'), E' \\3 ', 'g');

-- Whether the client's message ends its first transaction with PREPARE TRANSACTION. Only the text
-- tells that from a commit.
-- [no search_path]
CREATE FUNCTION fence_internal.is_prepare() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF (current_query() COLLATE "C" ILIKE '%prepare%transaction%') IS NOT TRUE THEN
    RETURN false;
  END IF;
  RETURN (regexp_match(fence_internal.bare_sql(current_query()) COLLATE "C",
    -- A nested comment has left its end.
    E'(^|;|[*]/)\\s*(commit\\M|end\\M|prepare\\s+transaction\\s*(;|$))', 'i'))[2] ILIKE 'prepare%';
END $$;

-- For a call that holds locks until the commit, but asserts no key. Its row in the table assertion
-- names no key, and only fires check_at_commit. Returns true.
-- [no search_path]
CREATE FUNCTION fence_internal.forbid_prepare() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO fence_internal.assertion(namespace, key, epoch, writer, claimed)
  VALUES ('', '', 0, 'none', true) ON CONFLICT DO NOTHING;
  RETURN true;
END $$;

-- Otherwise the server refuses PREPARE TRANSACTION itself, as it does by default.
CREATE FUNCTION fence_internal.allows_prepare() RETURNS boolean STABLE LANGUAGE sql
RETURN current_setting('max_prepared_transactions') <> '0';

-- The deciding check. Both triggers first try it in one statement, which is enough if the key's
-- lock is free and the caller is the owner.
-- [no search_path]
CREATE FUNCTION fence_internal.confirm(me fence_internal.claimant, releases boolean)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  began timestamptz := clock_timestamp();
  locked boolean := false;
BEGIN
  WHILE NOT locked LOOP
    locked :=
      fence_internal.lock_key(me, CASE WHEN releases THEN 'release' ELSE 'commit' END, began);
    PERFORM fence_internal.check_owner(me);
    IF NOT fence_internal.reads_latest() THEN  -- an old snapshot still shows the superseded record
      PERFORM fence_internal.check_snapshot(me);
    END IF;
  END LOOP;
END $$;

-- An append that is its transaction's first write adds no row to the table assertion, which would
-- be a quarter of its cost. Its entry has this deferred trigger instead. If the trigger cannot
-- confirm the owner at once, it adds the row. Code that needs the row earlier fires the trigger
-- with SET CONSTRAINTS.
CREATE FUNCTION fence_internal.check_entry() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
  stack text;
BEGIN
  -- No query runs at a driver's Sync. Nor does one in autovacuum, where an index's function could
  -- fire this early, and so leave no deferred trigger to refuse; see admit.
  GET DIAGNOSTICS stack = PG_CONTEXT;
  IF (current_query() IS NULL AND strpos(stack, E'\n') = 0 OR fence_internal.is_commit())
    AND fence_internal.reads_latest()
    AND pg_try_advisory_xact_lock_shared(fence_internal.key_lock(NEW.namespace, NEW.key))
  THEN
    PERFORM FROM fence_internal.record AS r
    WHERE r.namespace = NEW.namespace AND r.key = NEW.key AND r.epoch = NEW.epoch
      AND r.writer IS NOT NULL AND r.deleted_at IS NULL AND r.site = fence_internal.site();
    IF FOUND THEN
      RETURN NULL;
    END IF;
  END IF;
  -- The commit must check the earliest epoch that the transaction used.
  INSERT INTO fence_internal.assertion AS a(namespace, key, epoch, writer)
  VALUES (NEW.namespace, NEW.key, NEW.epoch, NEW.writer)
  ON CONFLICT (xact, namespace, key)
  DO UPDATE SET epoch = NEW.epoch, writer = NEW.writer, claimed = false WHERE a.epoch <> NEW.epoch;
  RETURN NULL;
END $$;
-- The condition exempts restored rows. A transaction id would not, because another cluster repeats
-- it.
CREATE CONSTRAINT TRIGGER check_entry AFTER INSERT ON fence_internal.entry
DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.xact_start = now())
EXECUTE FUNCTION fence_internal.check_entry();
ALTER TABLE fence_internal.entry ENABLE ALWAYS TRIGGER check_entry;

CREATE FUNCTION fence_internal.check_at_commit()
RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$
DECLARE
  ignored boolean;  -- an assignment costs less than PERFORM
BEGIN
  -- Fired early, the trigger defers itself again. It does so once for each statement, or a commit
  -- would loop.
  IF NOT fence_internal.is_commit() THEN
    IF fence_internal.is_prepare() THEN
      PERFORM fence_internal.refuse(@not_prepared);
    ELSIF NEW.deferred_at IS DISTINCT FROM statement_timestamp() THEN
      SET CONSTRAINTS fence_internal.check_at_commit DEFERRED;
      UPDATE fence_internal.assertion SET deferred_at = statement_timestamp() WHERE ctid = NEW.ctid;
      RETURN NULL;
    END IF;
    -- The transaction may go on, so a cursor must not own the key's lock; see keep_lock.
    PERFORM fence_internal.confirm(ROW(a.namespace, a.key, a.epoch, a.writer), a.released)
    FROM fence_internal.assertion AS a WHERE a.ctid = NEW.ctid AND NOT a.claimed;
  END IF;
  DELETE FROM fence_internal.assertion WHERE ctid = NEW.ctid;
  IF NOT FOUND THEN  -- the row was updated, and its new version has its own event
    RETURN NULL;
  ELSIF NOT NEW.claimed AND fence_internal.reads_latest()
    AND fence_internal.try_lock_key(fence_internal.key_lock(NEW.namespace, NEW.key), NEW.released)
  THEN
    PERFORM FROM fence_internal.record AS r
    WHERE r.namespace = NEW.namespace AND r.key = NEW.key AND r.epoch = NEW.epoch
      AND r.writer = NEW.writer AND r.deleted_at IS NULL AND r.site = fence_internal.site();
  ELSE
    FOUND := NEW.claimed;  -- a claim has had the key's exclusive lock since it was checked
  END IF;
  IF NOT FOUND THEN
    PERFORM fence_internal.confirm(ROW(NEW.namespace, NEW.key, NEW.epoch, NEW.writer),
      NEW.released);
  END IF;
  IF fence_internal.has_notes() THEN
    PERFORM fence_internal.check_transaction(NEW);
  END IF;

  IF NEW.trimmed >= 0 THEN
    UPDATE fence_internal.record AS r SET trimmed = greatest(r.trimmed, NEW.trimmed)
    WHERE (r.namespace, r.key) = (NEW.namespace, NEW.key);
  END IF;
  IF NEW.released THEN
    IF NOT fence_internal.end_brief_hold(NEW) THEN
      PERFORM fence_internal.keep_release(ROW(NEW.namespace, NEW.key, NEW.epoch, NEW.writer)),
        fence_internal.end_ownership(NEW.namespace, NEW.key);
    END IF;
  ELSIF NEW.lease_ms > 0 THEN
    IF pg_advisory_xact_lock_shared(
        fence_internal.lease_lock(fence_internal.key_lock(NEW.namespace, NEW.key))) IS NULL
      OR NOT fence_internal.is_free(fence_internal.renewing_lock())
    THEN
      PERFORM fence_internal.await_renewer(ROW(NEW.namespace, NEW.key, NEW.epoch, NEW.writer));
    END IF;
    ignored := fence_internal.extend_lease(ROW(NEW.namespace, NEW.key, NEW.epoch, NEW.writer),
      NEW.lease_ms) IS NULL;
  ELSIF NOT NEW.claimed THEN
    RETURN NULL;
  END IF;
  ignored := fence_internal.flush_at_commit();
  RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER check_at_commit AFTER INSERT OR UPDATE ON fence_internal.assertion
DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION fence_internal.check_at_commit();
ALTER TABLE fence_internal.assertion ENABLE ALWAYS TRIGGER check_at_commit;
